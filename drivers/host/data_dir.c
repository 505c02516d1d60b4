/* See data_dir.h. */
#include "drivers/host/data_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/xattr.h>

#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

#define DEFAULT_ACL "system.posix_acl_default"

/* Those in which new files are created for pods. A star is any name. */
static const struct directory {
    const char *pattern;
    mode_t min_mode;
} directories[] = {
    {"cni", 0},
    {"images", 0},
    {"images/*", 0},
    {"kubelet", 0},
    {"kubelet/*", 0},
    {"kubelet/pods/*", 0750},
    {"kubelet/pods/*/volumes", 0750},
    {"kubelet/pods/*/volumes/*", 0750},
    {"logs", 0},
    {"logs/*", 0},
    {"pods", 0},
    {"pods/*", 0},
    {"pods/*/*", 0},
    {"pods/*/images/*/*/upper", 0755}, /* the root of an image volume */
    {"run", 0},
    {"run/pods", 0},
    {"volumes", 0},
};

struct repair {
    struct directory directory;
    bool inherited; /* otherwise an ACL is the administrator's own */
};

static void repair_one(int fd, const struct repair *r)
{
    struct stat st;
    if (fstat(fd, &st) < 0)
        return;
    const mode_t mode =
        (st.st_mode & ~(mode_t)(r->inherited ? S_ISGID : 0)) | r->directory.min_mode;
    if ((mode != st.st_mode && fchmod(fd, mode & 07777) < 0) ||
        (r->inherited && fremovexattr(fd, DEFAULT_ACL) < 0 && errno != ENODATA && errno != ENOTSUP))
        log_warn("cannot reset the permissions of %s in the data directory: %s",
                 r->directory.pattern, strerror(errno));
}

static void repair_matches(int fd, struct str pattern, const struct repair *r)
{
    struct str part;
    if (!str_split(&pattern, '/', &part)) {
        repair_one(fd, r);
        return;
    }
    DIR *list = path_open_dir(fd, ".");
    for (const char *name; list && (name = path_next_name(list));) {
        CLEANUP_FD int child = -1;
        if ((str_is(part, "*") || str_is(part, name)) &&
            path_open_plain(fd, name, O_RDONLY | O_DIRECTORY, true, &child) == 0)
            repair_matches(child, pattern, r);
    }
    if (list)
        closedir(list);
}

/* The target of a link is never created: its disk may not be mounted yet. */
static int open_or_create(const char *path, int *ret_fd, struct err *err)
{
    struct stat st;
    if (lstat(path, &st) < 0 || !S_ISLNK(st.st_mode))
        return file_make_dir(FILE_HERE, path, 0711, (uid_t)-1, ret_fd, err);
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return err_set(err, E_NOT_FOUND,
                       "%s is a link to a missing directory: mount its disk, or create it", path);
    if (fd < 0)
        return err_set_errno(err, "%s: open", path);
    *ret_fd = fd;
    return 0;
}

/* A directory can only have read locks, so this takes one and then looks for another. An flock
 * would get in the way of the operations that take one. -E_BUSY: it has let go again. */
static int try_lock(int fd)
{
    struct flock other = {.l_type = F_WRLCK};
    if (fcntl(fd, F_OFD_SETLK, &(struct flock){.l_type = F_RDLCK}) < 0 ||
        fcntl(fd, F_OFD_GETLK, &other) < 0)
        return errno == EAGAIN ? -E_BUSY : -E_UNSUPPORTED;
    if (other.l_type == F_UNLCK)
        return 0;
    fcntl(fd, F_OFD_SETLK, &(struct flock){.l_type = F_UNLCK});
    return -E_BUSY;
}

/* Its descriptor stays open. It waits a moment, since a killed run has the lock until it exits. */
static int lock(int dir_fd, const char *path, struct err *err)
{
    enum { TRIES = 40, PAUSE_MS = 50 };
    int fd, rc = file_open_dir(dir_fd, ".", &fd, err);
    if (rc < 0)
        return rc;
    for (int i = 0; (rc = try_lock(fd)) == -E_BUSY && i < TRIES; i++)
        poll(NULL, 0, PAUSE_MS);
    if (rc == -E_UNSUPPORTED)
        log_warn("cannot lock %s, so a second Keelson on it would not be refused: %s", path,
                 strerror(errno));
    if (rc < 0)
        fd_close(fd);
    return rc != -E_BUSY ? 0
                         : err_set(err, E_BUSY,
                                   "another Keelson uses the data directory %s: stop it, or use "
                                   "another directory or volume",
                                   path);
}

int data_dir_open(const char *path, int *ret_fd, struct err *err)
{
    struct stat st;
    int fd;
    int rc = open_or_create(path, &fd, err);
    if (rc < 0)
        return rc;
    if ((rc = lock(fd, path, err)) < 0) {
        fd_close(fd);
        return rc;
    }
    const bool inherited =
        (fstat(fd, &st) == 0 && st.st_mode & S_ISGID) || fgetxattr(fd, DEFAULT_ACL, NULL, 0) > 0;
    for (size_t i = 0; i < sizeof directories / sizeof directories[0]; i++)
        if (inherited || directories[i].min_mode)
            repair_matches(fd, str_of(directories[i].pattern),
                           &(struct repair){directories[i], inherited});
    repair_one(fd, &(struct repair){{".", 0}, inherited}); /* last, so an interruption repeats it */
    *ret_fd = fd;
    return 0;
}
