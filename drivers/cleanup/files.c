/* Files and directories. See lib/port/host_cleanup.h. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/cleanup/cleanup_int.h"
#include "kernel-glue/abi/path.h"

const char *cleanup_next_name(struct str *rest)
{
    struct str name;
    return rest->n && str_split(rest, 0, &name) ? name.p : NULL;
}

int cleanup_read(int dir_fd, const char *path, struct buf *out)
{
    char bytes[16 * 1024];
    ssize_t n = 0;
    const int fd = openat(dir_fd, path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return -err_from_errno(errno);
    while (!out->failed && (n = read(fd, bytes, sizeof bytes)) > 0)
        buf_append(out, bytes, (size_t)n);
    const int rc = out->failed ? -E_TOO_LARGE : n < 0 ? -err_from_errno(errno) : 0;
    close(fd);
    return rc;
}

bool cleanup_same_file(int dir_fd, const char *path, int other_fd, const char *other_path)
{
    struct stat a, b;
    return fstatat(dir_fd, path, &a, 0) == 0 && fstatat(other_fd, other_path, &b, 0) == 0 &&
           a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

void cleanup_note(int *first_rc, int rc, const struct err *why, struct err *err)
{
    if (rc < 0 && *first_rc == 0)
        *first_rc = err_set(err, -rc, "%s", why->text);
}

int host_list_directory(int dir_fd, struct buf *out, struct err *err)
{
    const int fd = openat(dir_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    if (!dir) {
        const int rc = err_set_errno(err, "cannot list a directory");
        if (fd >= 0)
            close(fd);
        return rc;
    }
    for (const struct dirent *e; (e = readdir(dir));)
        if (!cstr_eq(e->d_name, ".") && !cstr_eq(e->d_name, ".."))
            buf_append(out, e->d_name, strlen(e->d_name) + 1);
    closedir(dir);
    return out->failed ? err_set(err, E_NOMEM, "cannot list a directory: out of memory") : 0;
}

static int empty_mount_point(int dir_fd, const char *path)
{
    CLEANUP_BUF struct buf names = {0};
    buf_init(&names, CLEANUP_LIST_MAX_BYTES);
    const int fd = openat(dir_fd, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return -err_from_errno(errno);
    int rc = host_list_directory(fd, &names, NULL);
    struct str rest = buf_str(&names);
    for (const char *name; (name = cleanup_next_name(&rest));) {
        const int one = cstr_eq(name, "lost+found") ? 0 : path_remove_tree(fd, name);
        rc = rc < 0 ? rc : one;
    }
    close(fd);
    return rc;
}

int host_remove_path(int dir_fd, const char *path, struct err *err)
{
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    char parent[PATH_MAX] = ".";
    if (slash && !str_copy(parent, sizeof parent, str_make(path, (size_t)(name - path))))
        return err_set(err, E_TOO_LARGE, "%s: the path is too long", path);
    const int fd = openat(dir_fd, parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : err_set_errno(err, "cannot remove %s", path);
    int rc = path_remove_tree(fd, name);
    if (rc == -E_BUSY)
        rc = empty_mount_point(fd, name);
    close(fd);
    return rc == 0 ? 0
                   : err_set(err, -rc, "cannot remove %s: %s", path,
                             rc == -E_BUSY ? "something is mounted in it" : err_text(rc));
}

void host_remove_if_empty(int dir_fd, const char *path)
{
    unlinkat(dir_fd, path, AT_REMOVEDIR);
}
