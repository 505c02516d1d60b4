/*
 * See local.h. Containers may write in the directory while its owners change: each entry is opened
 * first, without following links, and changed through its descriptor.
 */
#include "drivers/volume/local.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/quota.h"

enum { DEPTH = 200 }; /* as many descriptors are open at once */

/* What path is called right below the directory `below`, or NULL. */
static const char *name_below(const char *below, const char *path)
{
    size_t n = strlen(below);
    if (strncmp(path, below, n) != 0 || path[n] != '/' || !path[n + 1] || path[n + 1] == '.' ||
        strchr(path + n + 1, '/'))
        return NULL;
    return path + n + 1;
}

static int make(int volumes_fd, const char *name)
{
    int fd, rc;
    if (mkdirat(volumes_fd, name, 0700) < 0)
        return errno == EEXIST ? 0 : -err_from_errno(errno);
    rc = path_open_plain(volumes_fd, name, O_RDONLY | O_DIRECTORY, true, &fd);
    if (rc < 0)
        return rc;
    (void)!quota_tree_begin(fd); /* where the file system counts; else its size is a promise only */
    if (fchmod(fd, 0777) < 0 || fsync(fd) < 0 || fsync(volumes_fd) < 0)
        rc = -err_from_errno(errno);
    close(fd);
    return rc;
}

int local_volume_open(int volumes_fd, const char *below, const struct runtime_volume *v, int *ret_fd, struct err *err)
{
    const char *name = name_below(below, v->path);
    if (v->path[0] != '/' || (v->make && !name))
        return err_set(err, E_INVALID, "%s: volumes are created below %s only", v->path, below);
    if (v->make && make(volumes_fd, name) < 0)
        return err_set_errno(err, "making %s", v->path);
    int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (root < 0)
        return err_set_errno(err, "/");
    int rc = path_open_in(root, v->path, O_RDONLY | O_DIRECTORY, 0, ret_fd);
    int code = errno;
    close(root);
    if (rc < 0 && code == ENOTDIR)
        return err_set(err, E_INVALID, "%s is not a directory; mount disks and partitions manually", v->path);
    if (rc < 0)
        return err_set(err, -rc, "path \"%s\" does not exist", v->path);
    rc = name && v->size_limit_bytes > 0 ? quota_tree_limit(*ret_fd, v->size_limit_bytes) : 0;
    if (rc < 0 && rc != -E_UNSUPPORTED) {
        close(*ret_fd);
        return err_set(err, -rc, "limit of %s: %s", v->path, err_text(rc));
    }
    return 0;
}

static int give_one(int fd, const struct stat *st, gid_t group)
{
    char path[PATH_FD_TEXT];
    mode_t mode = st->st_mode & 07777, more = S_ISDIR(st->st_mode) ? 02770 : 0660;
    if (fchownat(fd, "", (uid_t)-1, group, AT_EMPTY_PATH) < 0)
        return -err_from_errno(errno);
    return S_ISLNK(st->st_mode) || fchmodat(AT_FDCWD, path_of_fd(fd, path), mode | more, 0) == 0
               ? 0
               : -err_from_errno(errno);
}

static int give_tree(int dir_fd, gid_t group, int depth);

static int give_entry(int dir_fd, const char *name, gid_t group, int depth)
{
    struct stat st;
    int fd, child, rc = path_open_plain(dir_fd, name, O_PATH | O_NOFOLLOW, true, &fd);
    if (rc < 0)
        return errno == ENOENT || errno == EXDEV ? 0 : rc; /* gone meanwhile, or another mount */
    rc = fstat(fd, &st) < 0 ? -err_from_errno(errno) : give_one(fd, &st, group);
    if (rc == 0 && S_ISDIR(st.st_mode) && (rc = path_open_plain(fd, ".", O_RDONLY | O_DIRECTORY, true, &child)) == 0)
        rc = give_tree(child, group, depth + 1);
    close(fd);
    return rc;
}

/* Takes dir_fd. */
static int give_tree(int dir_fd, gid_t group, int depth)
{
    DIR *d = depth < DEPTH ? fdopendir(dir_fd) : NULL;
    struct dirent *e;
    int rc = 0;
    if (!d) {
        close(dir_fd);
        return depth < DEPTH ? -E_NOMEM : -E_LIMIT;
    }
    while (rc == 0 && (e = readdir(d)))
        if (!cstr_eq(e->d_name, ".") && !cstr_eq(e->d_name, ".."))
            rc = give_entry(dirfd(d), e->d_name, group, depth);
    closedir(d);
    return rc;
}

int local_volume_give(int dir_fd, int64_t group, bool once)
{
    struct stat st;
    if (group < 0)
        return 0;
    if (fstat(dir_fd, &st) < 0)
        return -err_from_errno(errno);
    if (once && st.st_gid == (gid_t)group && (st.st_mode & 02770) == 02770)
        return 0;
    int copy = openat(dir_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc = copy < 0 ? -err_from_errno(errno) : give_tree(copy, (gid_t)group, 0);
    return rc < 0 ? rc : give_one(dir_fd, &st, (gid_t)group); /* last: it says that all is done */
}

int local_volume_remove(int volumes_fd, const char *name)
{
    int rc = path_remove_tree(volumes_fd, name);
    return rc < 0 ? rc : fsync(volumes_fd) < 0 ? -err_from_errno(errno) : 0;
}
