/* openat2(2), which libc lacks, and what is built on it. See path.h. */
#include "kernel-glue/abi/path.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "kernel-glue/abi/path_walk.h"

void path_close(const int *fd)
{
    int code = errno;
    if (*fd >= 0)
        close(*fd);
    errno = code;
}

static int open2(int root_fd, const char *path, int flags, mode_t mode, unsigned long resolve, int *ret_fd)
{
    struct open_how how = {
        .flags = (unsigned)flags | O_CLOEXEC,
        .mode = flags & O_CREAT ? mode : 0,
        .resolve = resolve,
    };
    long fd;
    do /* EAGAIN: a rename elsewhere made the kernel unsure whether ".." stayed inside */
        fd = syscall(SYS_openat2, root_fd, path, &how, sizeof how);
    while (fd < 0 && (errno == EINTR || errno == EAGAIN));
    if (fd < 0)
        return -err_from_errno(errno);
    *ret_fd = (int)fd;
    return 0;
}

int path_open_in(int root_fd, const char *path, int flags, mode_t mode, int *ret_fd)
{
    return open2(root_fd, path, flags, mode, RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS, ret_fd);
}

int path_open_plain(int root_fd, const char *path, int flags, bool one_mount, int *ret_fd)
{
    unsigned long resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS | RESOLVE_NO_SYMLINKS;
    return open2(root_fd, path, flags, 0, one_mount ? resolve | RESOLVE_NO_XDEV : resolve, ret_fd);
}

static bool dots(const char *name)
{
    return name[0] == '.' && (!name[1] || (name[1] == '.' && !name[2]));
}

DIR *path_open_dir(int root_fd, const char *path)
{
    int fd = -1;
    DIR *d = path_open_plain(root_fd, path, O_RDONLY | O_DIRECTORY, true, &fd) < 0 ? NULL : fdopendir(fd);
    if (!d)
        path_close(&fd);
    return d;
}

const char *path_next_name(DIR *d)
{
    const struct dirent *e;
    errno = 0;
    while ((e = readdir(d)) && dots(e->d_name))
        ;
    return e ? e->d_name : NULL;
}

const char *path_below(const char *directory, const char *path)
{
    size_t n = strcmp(directory, "/") == 0 ? 0 : strlen(directory);
    if (strncmp(path, directory, n) != 0 || (path[n] && path[n] != '/'))
        return NULL;
    return path[n] ? path + n + 1 : path + n;
}

/* struct statx, which libc and the kernel's headers cannot both declare. */
struct file_status {
    uint32_t mask, block_size;
    uint64_t attributes;
    uint32_t links, uid, gid;
    uint16_t mode, padding;
    uint64_t inode, size, blocks, attributes_mask, times[8];
    uint32_t rdev_major, rdev_minor, dev_major, dev_minor;
    uint64_t rest[14];
};
_Static_assert(sizeof(struct file_status) == 256, "statx(2)");

enum { BIRTH_TIME = 0x800 };

static int cached_status(int dir_fd, const char *name, struct file_status *ret_status)
{
    enum { NO_AUTOMOUNT = 0x800, DONT_SYNC = 0x4000, BASIC_STATS = 0x7ff };
    int flags = AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW | NO_AUTOMOUNT | DONT_SYNC;
    return syscall(SYS_statx, dir_fd, name, flags, BASIC_STATS | BIRTH_TIME, ret_status) < 0 ? -err_from_errno(errno) : 0;
}

/* Of a struct statx_timestamp. */
static int64_t time_ns(const uint64_t time[2])
{
    return (int64_t)(time[0] * 1000000000 + (uint32_t)time[1]);
}

int path_stat_times(int dir_fd, const char *name, struct stat *ret_st, struct path_times *ret_times)
{
    struct file_status s = {0};
    const int rc = cached_status(dir_fd, name, &s);
    if (rc < 0)
        return rc;
    *ret_st = (struct stat){.st_mode = s.mode, .st_dev = makedev(s.dev_major, s.dev_minor), .st_ino = s.inode,
                            .st_nlink = s.links, .st_blocks = (blkcnt_t)s.blocks};
    *ret_times = (struct path_times){time_ns(s.times + 4), s.mask & BIRTH_TIME ? time_ns(s.times + 2) : 0};
    return 0;
}

int path_stat_cached(int dir_fd, const char *name, struct stat *ret_st)
{
    struct path_times times;
    return path_stat_times(dir_fd, name, ret_st, &times);
}

bool path_is_mount_root(int fd)
{
    enum { MOUNT_ROOT = 0x2000 };
    struct file_status s = {0};
    return cached_status(fd, "", &s) == 0 && s.attributes & MOUNT_ROOT;
}

bool path_is_encrypted(int fd)
{
    enum { ENCRYPTED = 0x800 };
    struct file_status s = {0};
    return cached_status(fd, "", &s) == 0 && s.attributes & ENCRYPTED;
}

int64_t path_birth_time_s(int dir_fd, const char *name)
{
    struct file_status s = {0};
    return syscall(SYS_statx, dir_fd, name, 0, BIRTH_TIME, &s) == 0 && s.mask & BIRTH_TIME ? (int64_t)s.times[2] : 0;
}

/* ---- making ---- */

enum { MADE_LINKS = 10 }; /* links to what is not there yet, one leading to the next */

struct made {
    mode_t mode;
    uid_t uid;
    gid_t gid;
};

static int missing(int rc, int code)
{
    errno = code;
    return rc;
}

/* Where a link leads that nothing is behind, spelled from the root: "<its directory>/<its text>". */
static int dangling(int root_fd, const char *path, char ret_path[PATH_MAX])
{
    const char *slash = strrchr(path, '/');
    size_t n = slash ? (size_t)(slash - path) + 1 : 0;
    int fd, rc = path_open_in(root_fd, path, O_PATH | O_NOFOLLOW, 0, &fd);
    if (rc < 0)
        return rc;
    ssize_t got = readlinkat(fd, "", ret_path + n, PATH_MAX - n);
    int code = errno;
    close(fd);
    if (got <= 0 || n + (size_t)got >= PATH_MAX)
        return got < 0 ? missing(-err_from_errno(code), code) : missing(-E_LIMIT, ENAMETOOLONG);
    ret_path[n + (size_t)got] = 0;
    if (ret_path[n] == '/')
        memmove(ret_path, ret_path + n, (size_t)got + 1);
    else
        memcpy(ret_path, path, n);
    return 0;
}

/* Mode and owner through the directory's descriptor: by its name somebody may have put a link. */
static int dress(int parent_fd, const char *name, const struct made *how)
{
    struct stat st;
    int fd = openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC), rc = 0;
    if (fd < 0)
        return -err_from_errno(errno);
    if (((how->uid || how->gid) && fchown(fd, how->uid, how->gid) < 0) || fstat(fd, &st) < 0 ||
        fchmod(fd, how->mode | (st.st_mode & S_ISGID)) < 0) /* a directory may have it from its parent */
        rc = -err_from_errno(errno);
    int code = errno;
    close(fd);
    return missing(rc, code);
}

static int make_dirs(int root_fd, const char *path, const struct made *how, unsigned links, int *ret_fd);

/* Makes one directory that openat2 said is missing: its parent is resolved first, so that the name
 * is made where the path leads and nowhere else. A link that leads to nothing gets what it names. */
static int make_one(int root_fd, char *path, const struct made *how, unsigned links)
{
    char *slash = strrchr(path, '/'), target[PATH_MAX];
    const char *name = slash ? slash + 1 : path;
    int parent, fd, rc = 0;
    if (strcmp(name, "..") == 0 || strcmp(name, ".") == 0 || !name[0])
        return missing(-E_NOT_FOUND, ENOENT);
    if (slash)
        *slash = 0;
    rc = path_open_in(root_fd, slash && path[0] ? path : ".", O_PATH | O_DIRECTORY, 0, &parent);
    if (slash)
        *slash = '/';
    if (rc < 0)
        return rc;
    if (mkdirat(parent, name, how->mode & 0777) == 0)
        rc = dress(parent, name, how);
    else if (errno != EEXIST)
        rc = -err_from_errno(errno);
    else if (path_open_in(root_fd, path, O_PATH | O_DIRECTORY, 0, &fd) == 0) /* somebody was quicker */
        close(fd);
    else if (links == MADE_LINKS)
        rc = missing(-E_LIMIT, ELOOP);
    else if ((rc = dangling(root_fd, path, target)) == 0 &&
             (rc = make_dirs(root_fd, target, how, links + 1, &fd)) == 0)
        close(fd);
    int code = errno;
    close(parent);
    return missing(rc, code);
}

static int make_dirs(int root_fd, const char *path, const struct made *how, unsigned links, int *ret_fd)
{
    char copy[PATH_MAX];
    size_t n = strlen(path);
    if (n >= sizeof copy)
        return missing(-E_LIMIT, ENAMETOOLONG);
    while (n > 1 && path[n - 1] == '/')
        n--;
    memcpy(copy, path, n);
    copy[n] = 0;
    if (path_open_in(root_fd, n ? copy : ".", O_PATH | O_DIRECTORY, 0, ret_fd) == 0)
        return 0;
    for (size_t at = 1; at <= n && errno == ENOENT; at++) {
        if ((copy[at] != '/' && copy[at] != 0) || copy[at - 1] == '/')
            continue;
        char keep = copy[at];
        int fd, rc = 0;
        copy[at] = 0;
        if (path_open_in(root_fd, copy, O_PATH | O_DIRECTORY, 0, &fd) == 0)
            close(fd);
        else if (errno == ENOENT)
            rc = make_one(root_fd, copy, how, links);
        else
            rc = -err_from_errno(errno);
        if (rc < 0)
            return rc;
        copy[at] = keep;
        errno = ENOENT;
    }
    return path_open_in(root_fd, n ? copy : ".", O_PATH | O_DIRECTORY, 0, ret_fd);
}

int path_make_dirs(int root_fd, const char *path, mode_t mode, uid_t uid, gid_t gid, int *ret_fd)
{
    const struct made how = {mode, uid, gid};
    return make_dirs(root_fd, path, &how, 0, ret_fd);
}

static int make_parents(int root_fd, const char *path)
{
    char copy[PATH_MAX];
    const char *slash = strrchr(path, '/');
    int parent, rc = 0;
    if (!slash || slash == path)
        return 0;
    if (!str_copy(copy, sizeof copy, str_make(path, (size_t)(slash - path))))
        return missing(-E_LIMIT, ENAMETOOLONG);
    if ((rc = path_make_dirs(root_fd, copy, 0755, 0, 0, &parent)) == 0)
        close(parent);
    return rc;
}

int path_make_file(int root_fd, const char *path, mode_t mode, int *ret_fd)
{
    char at[PATH_MAX], next[PATH_MAX];
    int fd, rc = path_open_in(root_fd, path, O_PATH, 0, ret_fd);
    if (rc == 0 || errno != ENOENT)
        return rc;
    if (!str_copy(at, sizeof at, str_of(path)))
        return missing(-E_LIMIT, ENAMETOOLONG);
    for (unsigned links = 0; links <= MADE_LINKS; links++) {
        if ((rc = make_parents(root_fd, at)) < 0)
            return rc;
        /* Through the kernel's resolver again: a link at the end must not lead out. */
        rc = path_open_in(root_fd, at, O_WRONLY | O_CREAT | O_NOCTTY | O_NONBLOCK, mode, &fd);
        if (rc == 0) {
            close(fd);
            return path_open_in(root_fd, path, O_PATH, 0, ret_fd);
        }
        /* A link into a directory that is missing too. */
        if (errno != ENOENT || (rc = dangling(root_fd, at, next)) < 0)
            return rc;
        memcpy(at, next, strlen(next) + 1);
    }
    return missing(-E_LIMIT, ELOOP);
}

/* ---- removal ---- */

/* One entry of dir: removed when it is a file or an empty directory. PATH_WALK_ENTER: it has contents. */
static int remove_entry(void *removed_any, int dir_fd, const char *name)
{
    if (unlinkat(dir_fd, name, 0) == 0 ||
        ((errno == EISDIR || errno == EPERM) && unlinkat(dir_fd, name, AT_REMOVEDIR) == 0) || errno == ENOENT) {
        *(bool *)removed_any = true;
        return 0;
    }
    return errno == ENOTEMPTY || errno == EEXIST ? PATH_WALK_ENTER : -err_from_errno(errno);
}

static int remove_emptied(void *removed_any, int dir_fd, const char *name, const struct stat *before)
{
    (void)before;
    return remove_entry(removed_any, dir_fd, name);
}

int path_remove_tree(int dir_fd, const char *name)
{
    bool removed_any = true;
    const struct path_walk how = {.visit = remove_entry, .leave = remove_emptied, .ctx = &removed_any};
    int rc;
    /* One round is enough unless the tree changes meanwhile. */
    while ((rc = remove_entry(&removed_any, dir_fd, name)) == PATH_WALK_ENTER) {
        if (!removed_any)
            return missing(-E_BUSY, EBUSY);
        removed_any = false;
        CLEANUP_FD int top = -1; /* path_walk would resolve ".." to dir_fd itself */
        rc = open2(dir_fd, name, O_PATH | O_DIRECTORY, 0, RESOLVE_NO_XDEV | RESOLVE_NO_SYMLINKS | RESOLVE_BENEATH, &top);
        if (rc < 0)
            return errno == EXDEV ? -E_BUSY : rc;
        if ((rc = path_walk(top, ".", &how)) < 0)
            break;
    }
    return rc;
}

const char *path_of_fd(int fd, char ret_text[PATH_FD_TEXT])
{
    snprintf(ret_text, PATH_FD_TEXT, "/proc/self/fd/%d", fd);
    return ret_text;
}

int path_exchange(int dir_fd, const char *a, const char *b)
{
    return syscall(SYS_renameat2, dir_fd, a, dir_fd, b, RENAME_EXCHANGE) < 0 ? -err_from_errno(errno) : 0;
}

static int add_flag(int fd, int flag)
{
    int flags = 0;
    if (syscall(SYS_ioctl, fd, FS_IOC_GETFLAGS, &flags) < 0)
        return -err_from_errno(errno);
    if (flags & flag)
        return 0;
    flags |= flag;
    return syscall(SYS_ioctl, fd, FS_IOC_SETFLAGS, &flags) < 0 ? -err_from_errno(errno) : 0;
}

void path_disable_copy_on_write(int dir_fd)
{
    add_flag(dir_fd, FS_NOCOW_FL);
}

int path_make_synchronous(int fd)
{
    return add_flag(fd, FS_SYNC_FL);
}
