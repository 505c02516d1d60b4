/* See tree_copy.h. */
#include "drivers/volume/tree_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "drivers/volume/file_copy.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"

enum { LEFT_OUT = 0, COPIED = 1, REPLACED = 2 }; /* what becomes of an entry */
enum { KEY_BYTES = 40, SHOWN_PATH_BYTES = 200, DIRECTORY = O_RDONLY | O_DIRECTORY | O_NOATIME };
enum { RECENT_S = 2 }; /* timestamps may have a resolution of one second */
enum { FEW_LINKS = 8, MAX_TRIES = 100 };
enum { LEASE_POLL_MS = 10, LEASE_WAIT_MS = 60 * 1000 }; /* the kernel breaks a lease after 45 s */
enum { MAGIC_EXT4 = 0xef53, MAGIC_XFS = 0x58465342 };
#define MAGIC_BTRFS 0x9123683eU

struct pass {
    const struct tree_copy *how;
    struct err *err;
    bool trusts_ctime;
    struct timespec mark; /* the atime of copies that the next pass must read again; 0: none */
    int lease_wait_ms;    /* so far */
    char path[SHOWN_PATH_BYTES]; /* for messages */
    char link[PATH_MAX];
    struct file_copy file;
};

struct entry {
    int from_dir, to_dir;
    const char *name;
    struct stat st;
};

/* It has gone or been replaced, or it is a mount point. */
static bool is_out_of_reach(void)
{
    return errno == ENOENT || errno == ELOOP || errno == ENOTDIR || errno == EXDEV;
}

static int remove_copy(struct pass *p, int dir_fd, const char *name)
{
    return path_remove_tree(dir_fd, name) < 0 ? err_set_errno(p->err, "cannot remove a copy") : 0;
}

/* ---- files ---- */

static bool same_time(struct timespec a, struct timespec b)
{
    return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

/* Only a time in nanoseconds differs from every ctime, and from the marks of other passes. */
static struct timespec new_mark(int index_fd)
{
    struct timespec mark = {0};
    struct stat st;
    clock_gettime(CLOCK_REALTIME, &mark);
    mark.tv_sec -= RECENT_S;
    mark.tv_nsec |= 1;
    return futimens(index_fd, (struct timespec[]){mark, mark}) == 0 && fstat(index_fd, &st) == 0 &&
                   same_time(st.st_atim, mark)
               ? mark
               : (struct timespec){0};
}

/* A pass reads a file once, not once for each name. While pods run, a new file may reuse the inode
 * number, so one with few names is read again. */
static bool is_current(const struct pass *p, const struct stat *copy, const struct stat *st)
{
    if (p->mark.tv_nsec && same_time(copy->st_atim, p->mark))
        return !((copy->st_mode ^ st->st_mode) & S_IFMT) &&
               (p->how->last || st->st_nlink > FEW_LINKS);
    return copy->st_mode == st->st_mode && copy->st_size == st->st_size &&
           same_time(copy->st_atim, st->st_ctim);
}

/* Whether the next change will alter the ctime. A write to a mapped page does so only if the page
 * is clean. */
static bool arm_ctime(const struct pass *p, int fd, const struct stat *st)
{
    enum {
        CLEAN = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER
    };
    return !p->how->last && p->trusts_ctime && llabs(time(NULL) - st->st_ctim.tv_sec) >= RECENT_S &&
           (!S_ISREG(st->st_mode) || sync_file_range(fd, 0, 0, CLEAN) == 0);
}

static int create_copy(struct pass *p, int from_fd, const struct stat *st, const char *key)
{
    if (!S_ISLNK(st->st_mode))
        return mknodat(p->how->index_fd, key, (st->st_mode & S_IFMT) | 0600, st->st_rdev);
    const ssize_t n = readlinkat(from_fd, "", p->link, sizeof p->link - 1);
    p->link[n < 0 ? 0 : n] = 0;
    return n < 0 ? -1 : symlinkat(p->link, p->how->index_fd, key);
}

/* old: what the index has under the key, or NULL. */
static int update_copy(struct pass *p, int from_fd, struct stat st, const char *key,
                       const struct stat *old)
{
    const bool regular = S_ISREG(st.st_mode), keeps = regular && old && S_ISREG(old->st_mode);
    const int index_fd = p->how->index_fd;
    CLEANUP_FD int to_fd = -1;
    if ((!keeps && old && unlinkat(index_fd, key, 0) < 0) ||
        (!keeps && create_copy(p, from_fd, &st, key) < 0) ||
        path_open_plain(index_fd, key, regular ? O_RDWR | O_NOATIME : O_PATH | O_NOFOLLOW, true,
                        &to_fd) < 0)
        return err_set_errno(p->err, "cannot create its copy");
    st.st_atim = st.st_ctim;
    if (!arm_ctime(p, from_fd, &st))
        st.st_atim = p->mark.tv_nsec ? p->mark : (struct timespec){st.st_ctim.tv_sec - RECENT_S, 0};
    const int rc = regular ? file_copy_content(&p->file, from_fd, to_fd, p->err) : 0;
    return rc < 0 ? rc : file_copy_attributes(&p->file, from_fd, &st, to_fd, p->err);
}

/* The first try asks the holder of a lease to release it, which a paused pod cannot do. */
static int open_for_reading(struct pass *p, int path_fd, int *ret_fd)
{
    enum { FLAGS = O_RDONLY | O_NONBLOCK | O_NOATIME | O_CLOEXEC };
    char text[PATH_FD_TEXT];
    int fd;
    while ((fd = open(path_of_fd(path_fd, text), FLAGS)) < 0) {
        if (errno != EWOULDBLOCK)
            return err_set_errno(p->err, "cannot open");
        if (p->how->last || (p->lease_wait_ms += LEASE_POLL_MS) > LEASE_WAIT_MS)
            return err_set(p->err, E_UNAVAILABLE, "a process holds a lease on it");
        const int rc = p->how->step(p->how->ctx, 0, p->err);
        if (rc < 0)
            return rc;
        usleep(LEASE_POLL_MS * 1000);
    }
    *ret_fd = fd;
    return 0;
}

/* It is opened for reading only once it is known to be a regular file. */
static int update_index(struct pass *p, const struct entry *e, const char *key,
                        const struct stat *old)
{
    CLEANUP_FD int path_fd = -1, read_fd = -1;
    struct stat st;
    if (path_open_plain(e->from_dir, e->name, O_PATH | O_NOFOLLOW, true, &path_fd) < 0 ||
        fstat(path_fd, &st) < 0)
        return is_out_of_reach() ? LEFT_OUT : err_set_errno(p->err, "cannot open");
    if (st.st_ino != e->st.st_ino || (st.st_mode ^ e->st.st_mode) & S_IFMT)
        return REPLACED;
    int rc = S_ISREG(st.st_mode) ? open_for_reading(p, path_fd, &read_fd) : 0;
    if (rc == 0 && fstat(path_fd, &st) < 0) /* the holder of a lease may have written to it */
        rc = err_set_errno(p->err, "cannot open");
    if (rc == 0)
        rc = update_copy(p, read_fd >= 0 ? read_fd : path_fd, st, key, old);
    return rc < 0 ? rc : COPIED;
}

static int copy_leaf(struct pass *p, const struct entry *e)
{
    const int index_fd = p->how->index_fd;
    char key[KEY_BYTES];
    struct stat copy, there;
    int rc;
    /* Subvolumes of Btrfs have the same inode numbers. */
    STR_MUST_FORMAT(key, sizeof key, "%llx-%llx", (unsigned long long)e->st.st_dev,
                    (unsigned long long)e->st.st_ino);
    const bool known = fstatat(index_fd, key, &copy, AT_SYMLINK_NOFOLLOW) == 0;
    if (!known || !is_current(p, &copy, &e->st)) {
        if ((rc = update_index(p, e, key, known ? &copy : NULL)) != COPIED)
            return rc;
        if (fstatat(index_fd, key, &copy, AT_SYMLINK_NOFOLLOW) < 0)
            return err_set_errno(p->err, "cannot find its copy");
    }
    const bool taken = fstatat(e->to_dir, e->name, &there, AT_SYMLINK_NOFOLLOW) == 0;
    if (taken && there.st_ino == copy.st_ino)
        return COPIED;
    if (taken && (rc = remove_copy(p, e->to_dir, e->name)) < 0)
        return rc;
    return linkat(index_fd, key, e->to_dir, e->name, 0) < 0
               ? err_set_errno(p->err, "cannot link its copy")
               : COPIED;
}

/* ---- directories ---- */

/* Removes what the source no longer has. */
static int prune(struct pass *p, int from_fd, int to_fd, size_t copied)
{
    struct stat st;
    size_t count = 0;
    int fd = -1, rc = 0;
    DIR *dir = path_open_plain(to_fd, ".", DIRECTORY, true, &fd) == 0 ? fdopendir(fd) : NULL;
    if (!dir) {
        path_close(&fd);
        return err_set_errno(p->err, "cannot list its copy");
    }
    while (path_next_name(dir))
        count++;
    if (!errno && count != copied) {
        rewinddir(dir);
        for (const char *name; rc == 0 && (name = path_next_name(dir));)
            if (path_stat_cached(from_fd, name, &st) == -E_NOT_FOUND)
                rc = remove_copy(p, to_fd, name);
    }
    if (rc == 0 && errno)
        rc = err_set_errno(p->err, "cannot list its copy");
    closedir(dir);
    return rc;
}

static int copy_directory(struct pass *p, int from_fd, int to_fd, unsigned depth);

/* NOLINTNEXTLINE(misc-no-recursion): up to TREE_COPY_DEPTH_MAX */
static int copy_subdirectory(struct pass *p, const struct entry *e, unsigned depth)
{
    CLEANUP_FD int to_fd = -1;
    int from_fd, rc;
    if (depth > TREE_COPY_DEPTH_MAX)
        return err_set(p->err, E_LIMIT, "it lies more than %d directories deep",
                       TREE_COPY_DEPTH_MAX);
    if (path_open_plain(e->to_dir, e->name, DIRECTORY, true, &to_fd) < 0) {
        if ((rc = remove_copy(p, e->to_dir, e->name)) < 0)
            return rc;
        if (mkdirat(e->to_dir, e->name, 0700) < 0 ||
            path_open_plain(e->to_dir, e->name, DIRECTORY, true, &to_fd) < 0)
            return err_set_errno(p->err, "cannot create its copy");
    }
    if (path_open_plain(e->from_dir, e->name, DIRECTORY, true, &from_fd) < 0)
        return is_out_of_reach() ? LEFT_OUT : err_set_errno(p->err, "cannot open");
    rc = copy_directory(p, from_fd, to_fd, depth);
    return rc < 0 ? rc : COPIED;
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static int copy_entry(struct pass *p, struct entry *e, unsigned depth)
{
    int rc = p->how->step(p->how->ctx, 0, p->err);
    if (rc < 0)
        return rc;
    if (fstatat(e->from_dir, e->name, &e->st, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT) < 0)
        rc = errno == ENOENT ? LEFT_OUT : err_set_errno(p->err, "cannot open");
    else if (S_ISDIR(e->st.st_mode))
        rc = copy_subdirectory(p, e, depth + 1);
    else
        rc = S_ISSOCK(e->st.st_mode) ? LEFT_OUT : copy_leaf(p, e);
    return rc == LEFT_OUT ? remove_copy(p, e->to_dir, e->name) : rc;
}

/* Closes from_fd. After a failure, p->path names the entry. */
/* NOLINTNEXTLINE(misc-no-recursion) */
static int copy_directory(struct pass *p, int from_fd, int to_fd, unsigned depth)
{
    const size_t length = strlen(p->path);
    struct entry e = {.from_dir = from_fd, .to_dir = to_fd};
    size_t copied = 0;
    int rc = 0;
    DIR *dir = fdopendir(from_fd);
    if (!dir) {
        path_close(&from_fd);
        return err_set_errno(p->err, "cannot list");
    }
    while (rc >= 0 && (e.name = path_next_name(dir))) {
        str_shorten_append(p->path, sizeof p->path, "/%s", e.name);
        rc = REPLACED;
        for (int tries = 0; rc == REPLACED; tries++)
            rc = tries < MAX_TRIES ? copy_entry(p, &e, depth)
                                   : err_set(p->err, E_UNAVAILABLE, "it is replaced too often");
        if (rc >= 0)
            p->path[length] = 0;
        copied += rc == COPIED;
    }
    if (rc >= 0 && ((errno && errno != ENOENT) || fstat(from_fd, &e.st) < 0))
        rc = err_set_errno(p->err, "cannot list");
    if (rc >= 0 && (rc = prune(p, from_fd, to_fd, copied)) == 0)
        rc = file_copy_attributes(&p->file, from_fd, &e.st, to_fd, p->err);
    closedir(dir);
    return rc;
}

int tree_copy_pass(const struct tree_copy *how, struct err *err)
{
    CLEANUP_FREE struct pass *p = mem_zalloc(sizeof *p);
    const uint32_t magic = (uint32_t)mount_magic(how->from_fd);
    int from_fd;
    if (!p)
        return err_set(err, E_NOMEM, "out of memory");
    p->how = how;
    p->err = err;
    p->trusts_ctime = magic == MAGIC_EXT4 || magic == MAGIC_XFS || magic == MAGIC_BTRFS;
    p->mark = new_mark(how->index_fd);
    p->path[0] = '.';
    p->file.step = how->step;
    p->file.ctx = how->ctx;
    const int rc = path_open_plain(how->from_fd, ".", DIRECTORY, true, &from_fd) < 0
                       ? err_set_errno(err, "cannot open")
                       : copy_directory(p, from_fd, how->to_fd, 0);
    return rc < 0 ? err_wrap(err, rc, "%s", p->path) : 0;
}
