/*
 * The tmpcopyup mount option: copies the covered directory into a new tmpfs, with owners and
 * modes.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/launch/launch.h"

enum { DEPTH = 128, OPEN = O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC };

static int copy_directory(int from_dir, int to_dir, const char *name, int depth);

static int copy_file(int from_dir, int to_dir, const char *name)
{
    int from = openat(from_dir, name, O_RDONLY | OPEN);
    if (from < 0)
        return -1;
    int to = openat(to_dir, name, O_WRONLY | O_CREAT | O_EXCL | OPEN, 0600);
    ssize_t n = -1;
    if (to >= 0) {
        do
            n = sendfile(to, from, NULL, INT_MAX);
        while (n > 0);
        close(to);
    }
    close(from);
    return n < 0 ? -1 : 0;
}

static int copy_link(int from_dir, int to_dir, const char *name)
{
    char target[PATH_MAX];
    ssize_t n = readlinkat(from_dir, name, target, sizeof target - 1);
    if (n < 0)
        return -1;
    target[n] = 0;
    return symlinkat(target, to_dir, name);
}

/* The target is not attached yet: nobody can change a name in it. */
static int copy_entry(int from, int to, const char *name, int depth)
{
    struct stat st;
    int rc;
    if (fstatat(from, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return -1;
    if (S_ISDIR(st.st_mode))
        rc = mkdirat(to, name, 0700) < 0 ? -1 : copy_directory(from, to, name, depth + 1);
    else if (S_ISREG(st.st_mode))
        rc = copy_file(from, to, name);
    else if (S_ISLNK(st.st_mode))
        rc = copy_link(from, to, name);
    else
        rc = mknodat(to, name, st.st_mode, st.st_rdev);
    /* EINVAL: an owner whom the user namespace does not have. */
    if (rc < 0 ||
        (fchownat(to, name, st.st_uid, st.st_gid, AT_SYMLINK_NOFOLLOW) < 0 && errno != EINVAL))
        return -1;
    return S_ISLNK(st.st_mode) ? 0 : fchmodat(to, name, st.st_mode & 07777, 0);
}

static int copy_directory(int from_dir, int to_dir, const char *name, int depth)
{
    const struct dirent *e;
    errno = ELOOP;
    int from = depth < DEPTH ? openat(from_dir, name, O_RDONLY | O_DIRECTORY | OPEN) : -1;
    DIR *d = from < 0 ? NULL : fdopendir(from);
    if (!d)
        return -1;
    int to = openat(to_dir, name, O_RDONLY | O_DIRECTORY | OPEN), rc = to < 0 ? -1 : 0;
    while (rc == 0 && (e = readdir(d)))
        if (!cstr_eq(e->d_name, ".") && !cstr_eq(e->d_name, ".."))
            rc = copy_entry(from, to, e->d_name, depth);
    if (to >= 0)
        close(to);
    closedir(d);
    return rc;
}

int launch_copy_up(int from_fd, int to_fd)
{
    return copy_directory(from_fd, to_fd, ".", 0);
}
