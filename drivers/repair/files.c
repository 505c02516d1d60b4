/* See files.h. */
#include "drivers/repair/files.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "drivers/repair/output.h"
#include "drivers/repair/pack.h"
#include "drivers/runtime/usage.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

enum { ROW_ARENA_BYTES = 256 * 1024, READ_BYTES = 64 * 1024 };

/* The directory that holds the location, and the name in it. For a root: itself, and ".". */
static int open_parent(const struct location *l, int *ret_fd, const char **ret_name,
                       struct err *err)
{
    char parent[PATH_MAX];
    const char *slash = strrchr(l->below, '/');
    STR_MUST_COPY(parent, sizeof parent,
                  str_make(l->below, slash ? (size_t)(slash - l->below) : 0));
    *ret_name = slash ? slash + 1 : l->below[0] ? l->below : ".";
    return location_open_below(l, parent, O_RDONLY | O_DIRECTORY, ret_fd, err);
}

static int open_status(const struct location *l, int *ret_parent_fd, const char **ret_name,
                       struct stat *ret_st, struct err *err)
{
    const int rc = open_parent(l, ret_parent_fd, ret_name, err);
    if (rc == 0 && fstatat(*ret_parent_fd, *ret_name, ret_st, AT_SYMLINK_NOFOLLOW) < 0)
        return err_set_errno(err, "%.300s", l->path);
    return rc;
}

static const char *type_name(mode_t mode)
{
    switch (mode & S_IFMT) {
    case S_IFREG:
        return "file";
    case S_IFDIR:
        return "directory";
    case S_IFLNK:
        return "symlink";
    case S_IFIFO:
        return "fifo";
    case S_IFSOCK:
        return "socket";
    default:
        return "device";
    }
}

static int list_entry(int dir_fd, const char *name, int out_fd, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    char target[PATH_MAX], modified[TIME_TEXT];
    int64_t usage[4] = {0}, modified_us;
    struct stat st;
    arena_init(&a, ROW_ARENA_BYTES);
    if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT ? 0 : err_set_errno(err, "%s", name);
    const int rc = S_ISDIR(st.st_mode) ? usage_of_tree(dir_fd, name, usage) : 0;
    time_format(__builtin_mul_overflow(st.st_mtime, 1000000, &modified_us) ? 0 : modified_us,
                modified);
    struct json *row = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, row, "name", name);
    json_set_cstr(&a, row, "type", type_name(st.st_mode));
    json_set_i64(&a, row, "mode", st.st_mode & 07777);
    json_set_i64(&a, row, "uid", st.st_uid);
    json_set_i64(&a, row, "gid", st.st_gid);
    json_set_cstr(&a, row, "modified", modified);
    json_set_i64(&a, row, "sizeBytes", st.st_size);
    if (rc == 0)
        json_set_i64(&a, row, "usedBytes", usage[USAGE_DISK_BYTES] + st.st_blocks * 512);
    const ssize_t n = S_ISLNK(st.st_mode) ? readlinkat(dir_fd, name, target, sizeof target) : 0;
    if (n > 0)
        json_set_str(&a, row, "target", str_make(target, (size_t)n));
    const int written = output_row(out_fd, &a, row, err);
    return written < 0 || rc == 0 ? written
                                  : err_set(err, -rc, "cannot measure %s: %s", name, err_text(rc));
}

int files_list(const struct location *l, int out_fd, struct err *err)
{
    CLEANUP_FD int parent_fd = -1, fd = -1;
    const char *name;
    struct stat st;
    int rc = open_status(l, &parent_fd, &name, &st, err);
    if (rc < 0 || !S_ISDIR(st.st_mode))
        return rc < 0 ? rc : list_entry(parent_fd, name, out_fd, err);
    if ((rc = location_open_below(l, l->below, O_RDONLY | O_DIRECTORY, &fd, err)) < 0)
        return rc;
    DIR *dir = path_open_dir(fd, ".");
    while (dir && rc != -E_CLOSED && (name = path_next_name(dir))) {
        const int listed = list_entry(fd, name, out_fd, err); /* the others may be readable */
        rc = listed < 0 ? listed : rc;
    }
    if (rc == 0 && (!dir || errno))
        rc = err_set_errno(err, "%.300s", l->path);
    if (dir)
        closedir(dir);
    return rc;
}

/* Up to the size that it had at first, so that a file that keeps growing has an end. */
static int copy_file(const struct location *l, int fd, off_t size, int out_fd, struct err *err)
{
    char bytes[READ_BYTES];
    int rc = 0;
    for (ssize_t n = 1; rc == 0 && size > 0 && n > 0; size -= n) {
        if ((n = read(fd, bytes, size < READ_BYTES ? (size_t)size : READ_BYTES)) < 0)
            return err_set_errno(err, "%.300s", l->path);
        rc = output_write(out_fd, str_make(bytes, (size_t)n), err);
    }
    return rc;
}

int files_read(const struct location *l, int out_fd, struct pack_report *report, struct err *err)
{
    CLEANUP_FD int fd = -1;
    struct stat st;
    const int rc = location_open_below(l, l->below, O_RDONLY | O_NONBLOCK | O_NOCTTY, &fd, err);
    if (rc < 0)
        return rc;
    if (fstat(fd, &st) < 0)
        return err_set_errno(err, "%.300s", l->path);
    if (S_ISDIR(st.st_mode))
        return pack_directory(fd, out_fd, report, err);
    if (!S_ISREG(st.st_mode))
        return err_set(err, E_INVALID, "%.300s is neither a regular file nor a directory", l->path);
    return copy_file(l, fd, st.st_size, out_fd, err);
}

static int remove_tree(const struct location *l, int dir_fd, const char *name, struct err *err)
{
    const int rc = path_remove_tree(dir_fd, name);
    if (rc == 0)
        return 0;
    return err_set(err, E_CONFLICT, "%.200s: cannot remove all of %.200s: %s", l->path, name,
                   errno == EBUSY || errno == EXDEV ? "something is mounted in it"
                                                    : strerror(errno));
}

static int remove_contents(const struct location *l, struct err *err)
{
    CLEANUP_FD int fd = -1;
    int rc = location_open_below(l, l->below, O_RDONLY | O_DIRECTORY, &fd, err);
    if (rc < 0)
        return rc;
    DIR *dir = path_open_dir(fd, ".");
    for (const char *name; dir && rc == 0 && (name = path_next_name(dir));)
        rc = remove_tree(l, fd, name, err);
    if (rc == 0 && (!dir || errno || fsync(fd) < 0))
        rc = err_set_errno(err, "%.300s", l->path);
    if (dir)
        closedir(dir);
    return rc;
}

int files_remove(const struct location *l, enum files_removal removal, struct err *err)
{
    CLEANUP_FD int parent_fd = -1;
    const char *name;
    struct stat st;
    if (l->is_replica)
        return err_set(err, E_FORBIDDEN,
                       "%.300s belongs to a copy of a replicated volume; delete its claim instead",
                       l->path);
    if (removal == FILES_REMOVE_CONTENTS)
        return remove_contents(l, err);
    if (!l->below[0])
        return err_set(err, E_INVALID, "%.300s itself cannot be removed; --contents empties it",
                       l->path);
    int rc = open_status(l, &parent_fd, &name, &st, err);
    if (rc == 0 && removal == FILES_REMOVE_TREE)
        rc = remove_tree(l, parent_fd, name, err);
    else if (rc == 0 && unlinkat(parent_fd, name, S_ISDIR(st.st_mode) ? AT_REMOVEDIR : 0) < 0)
        rc = errno == ENOTEMPTY
                 ? err_set(err, E_CONFLICT, "%.300s is not empty: use --recursive or --contents",
                           l->path)
                 : err_set_errno(err, "%.300s", l->path);
    if (rc == 0 && fsync(parent_fd) < 0)
        rc = err_set_errno(err, "%.300s", l->path);
    return rc;
}
