/*
 * See ownership.h. Containers may write in the directory meanwhile: each entry is opened first,
 * without following links, and changed through its descriptor.
 */
#include "drivers/volume/ownership.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "kernel-glue/abi/path_walk.h"

static mode_t added_mode(const struct stat *st, const struct ownership *how)
{
    return (how->read_only ? 0440 : 0660) | (S_ISDIR(st->st_mode) ? S_ISGID | 0110 : 0);
}

static bool is_applied(const struct stat *st, const struct ownership *how)
{
    return st->st_gid == (gid_t)how->group &&
           (st->st_mode & added_mode(st, how)) == added_mode(st, how);
}

/* Of a call that failed. EXDEV is another mount, and ENOENT and ESTALE a file that was deleted. */
static bool is_skipped(int error)
{
    static const int skipped[] = {EPERM,  EACCES, EROFS,  EOPNOTSUPP, ENOSYS,
                                  EINVAL, EXDEV,  ENOENT, ESTALE};
    for (size_t i = 0; i < sizeof skipped / sizeof skipped[0]; i++)
        if (error == skipped[i])
            return true;
    return false;
}

static int failure(void)
{
    return is_skipped(errno) ? 0 : -err_from_errno(errno);
}

static int apply_one(int fd, const struct stat *st, const struct ownership *how)
{
    char path[PATH_FD_TEXT];
    int rc = 0;
    ++*how->progress;
    if (is_applied(st, how))
        return 0;
    if (fchownat(fd, "", (uid_t)-1, (gid_t)how->group, AT_EMPTY_PATH) < 0)
        rc = failure();
    if (rc == 0 && !S_ISLNK(st->st_mode) &&
        chmod(path_of_fd(fd, path), (st->st_mode & 07777) | added_mode(st, how)) < 0)
        rc = failure();
    return rc;
}

static int apply_entry(void *how, int dir_fd, const char *name)
{
    CLEANUP_FD int fd = -1;
    struct stat st;
    if (path_open_plain(dir_fd, name, O_PATH | O_NOFOLLOW, true, &fd) < 0 || fstat(fd, &st) < 0)
        return failure();
    const int rc = apply_one(fd, &st, how);
    return rc == 0 && S_ISDIR(st.st_mode) ? PATH_WALK_ENTER : rc;
}

int ownership_apply(int dir_fd, const struct ownership *how)
{
    struct stat st;
    struct statvfs fs;
    if (how->group < 0 || (fstatvfs(dir_fd, &fs) == 0 && fs.f_flag & ST_RDONLY))
        return 0;
    if (fstat(dir_fd, &st) < 0)
        return -err_from_errno(errno);
    if (how->once && is_applied(&st, how))
        return 0;
    struct ownership ctx = *how;
    const int rc = path_walk(
        dir_fd, ".", &(struct path_walk){.visit = apply_entry, .skips = is_skipped, .ctx = &ctx});
    return rc < 0 ? rc : apply_one(dir_fd, &st, how); /* last: it says that all is done */
}
