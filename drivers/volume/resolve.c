/*
 * See resolve.h. A container may change a volume's links at any time. So a subPath is first
 * resolved to a path without links, and that is opened inside the volume, following none.
 */
#include "drivers/volume/resolve.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

/* O_DIRECTORY makes the kernel trigger an automount at the last component. */
static int open_following(int dir_fd, const char *path)
{
    const int fd = openat(dir_fd, path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    return fd < 0 && errno == ENOTDIR ? openat(dir_fd, path, O_PATH | O_CLOEXEC) : fd;
}

/* Copies the longest part of path that exists, perhaps as a dangling link; *ret_rest follows it. */
static int find_existing(int dir_fd, const char *path, char ret_existing[PATH_MAX],
                         struct str *ret_rest, struct err *err)
{
    struct stat st;
    size_t n = strlen(path);
    if (!str_copy(ret_existing, PATH_MAX, str_of(path)))
        return err_set(err, E_LIMIT, "the path is too long");
    while (n && fstatat(dir_fd, ret_existing, &st, AT_SYMLINK_NOFOLLOW) < 0) {
        if (errno != ENOENT)
            return err_set_errno(err, "%s", ret_existing);
        while (n && path[--n] != '/')
            ;
        ret_existing[n] = 0;
    }
    if (!n)
        STR_MUST_COPY(ret_existing, PATH_MAX, path[0] == '/' ? STR("/") : STR("."));
    *ret_rest = str_of(path + n);
    return 0;
}

static int open_failure(const char *path, struct err *err)
{
    return errno == ENOENT ? err_set(err, E_NOT_FOUND,
                                     "the target of the symbolic link %s does not exist", path)
                           : err_set_errno(err, "%s", path);
}

/* An NFS export with root_squash, or a file system without owners, may refuse both changes. */
static int make_directory(int parent_fd, const char *name, const struct stat *model, int *ret_fd)
{
    char text[PATH_FD_TEXT];
    struct stat st;
    const bool made = mkdirat(parent_fd, name, model->st_mode & 0777) == 0;
    if (!made && errno != EEXIST)
        return -err_from_errno(errno);
    const int rc = path_open_plain(parent_fd, name, O_PATH | O_DIRECTORY, false, ret_fd);
    if (rc == 0 && made && fstat(*ret_fd, &st) == 0) {
        if (model->st_uid || model->st_gid)
            (void)!fchownat(*ret_fd, "", model->st_uid, model->st_gid, AT_EMPTY_PATH);
        chmod(path_of_fd(*ret_fd, text), (model->st_mode & 03777) | (st.st_mode & S_ISGID));
    }
    return rc;
}

/* Takes fd. */
static int make_directories(int fd, struct str names, const struct stat *model, int *ret_fd,
                            struct err *err)
{
    for (struct str part; str_split(&names, '/', &part);) {
        char name[NAME_MAX + 1];
        if (!part.n)
            continue;
        CLEANUP_FD const int parent_fd = fd;
        if (!str_copy(name, sizeof name, part) || str_is(part, ".."))
            return err_set(err, E_INVALID, "cannot create a directory with that name");
        if (make_directory(parent_fd, name, model, &fd) < 0)
            return err_set_errno(err, "cannot create the directory %s", name);
    }
    *ret_fd = fd;
    return 0;
}

int resolve_host_path(const char *path, bool create, int *ret_fd, struct err *err)
{
    char existing[PATH_MAX];
    struct str rest = {0};
    int fd = open_following(AT_FDCWD, path);
    if (fd >= 0) {
        *ret_fd = fd;
        return 0;
    }
    if (errno != ENOENT || !create)
        return err_set_errno(err, "%s", path);
    int rc = find_existing(AT_FDCWD, path, existing, &rest, err);
    if (rc == 0 && (fd = open_following(AT_FDCWD, existing)) < 0)
        rc = open_failure(existing, err);
    if (rc == 0)
        rc = make_directories(fd, rest, &(struct stat){.st_mode = 0755}, ret_fd, err);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
}

static int open_inside(int volume_fd, const char *path, int *ret_fd, struct err *err)
{
    char volume[PATH_MAX], real[PATH_MAX];
    CLEANUP_FD const int target_fd = open_following(volume_fd, path);
    if (target_fd < 0)
        return open_failure(path, err);
    if (!file_real_path(volume_fd, volume, sizeof volume) ||
        !file_real_path(target_fd, real, sizeof real))
        return err_set(err, E_LIMIT, "the path is too long");
    const char *inside = path_below(volume, real);
    if (!inside)
        return err_set(err, E_FORBIDDEN, "a symbolic link leads outside of the volume");
    if (path_open_plain(volume_fd, inside[0] ? inside : ".", O_PATH, false, ret_fd) < 0)
        return err_set_errno(err, "%s", inside);
    return 0;
}

int resolve_sub_path(int volume_fd, const char *sub, int *ret_fd, struct err *err)
{
    char existing[PATH_MAX];
    struct str rest = {0};
    struct stat model;
    int fd = -1;
    if (fstat(volume_fd, &model) < 0)
        return err_set_errno(err, "the volume's root");
    int rc = find_existing(volume_fd, sub, existing, &rest, err);
    if (rc == 0)
        rc = open_inside(volume_fd, existing, &fd, err);
    return rc < 0 ? rc : make_directories(fd, rest, &model, ret_fd, err);
}
