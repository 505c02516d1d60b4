/* See links.h. */
#include "drivers/volume/links.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"

#define DATA      "..data/"
#define TEMPORARY "..mount_point_tmp"

enum { MAX_COPY_BYTES = 4 * 1024 * 1024 }; /* more than any API object */

static int status(bool failed)
{
    return failed ? -err_from_errno(errno) : 0;
}

static void close_keeping_errno(int fd)
{
    const int code = errno;
    close(fd);
    errno = code;
}

static bool is_dots(const char *name)
{
    return cstr_eq(name, ".") || cstr_eq(name, "..");
}

/* The file type bits; 0: nothing is there. */
static mode_t type_at(int dir, const char *name)
{
    struct stat st;
    return fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) < 0 ? 0 : st.st_mode & S_IFMT;
}

static int open_payload(int volume, const char *path, int flags, int *ret_fd)
{
    char full[PATH_MAX];
    errno = ENAMETOOLONG;
    if (!str_format(full, sizeof full, DATA "%s", path))
        return status(true);
    return path_open_in(volume, full, flags, 0, ret_fd);
}

int links_open_payload(int volume_fd, const char *path, int *ret_fd)
{
    return open_payload(volume_fd, path, O_PATH, ret_fd);
}

/* What the link at `path` points to: "../..data/a/b" for "a/b". */
static bool target_of(const char *path, char ret_target[PATH_MAX])
{
    size_t n = 0;
    for (const char *p = strchr(path, '/'); p && n + sizeof "../" < PATH_MAX;
         p = strchr(p + 1, '/'))
        n += (size_t)snprintf(ret_target + n, PATH_MAX - n, "../");
    errno = ENAMETOOLONG;
    return str_format(ret_target + n, PATH_MAX - n, DATA "%s", path);
}

static int make_link(int dir, const char *name, const char *path)
{
    char target[PATH_MAX];
    return status(!target_of(path, target) || symlinkat(target, dir, name) < 0);
}

static bool is_link_to_payload(int dir, const char *name, const char *path)
{
    char wanted[PATH_MAX], found[PATH_MAX];
    const ssize_t n = readlinkat(dir, name, found, sizeof found);
    return n > 0 && target_of(path, wanted) && str_is(str_make(found, (size_t)n), wanted);
}

/* The first entry on a path that is not a real directory, or else the last. */
struct entry {
    int dir; /* the caller closes it */
    const char *name;
    char path[PATH_MAX]; /* as far as the entry */
    mode_t type;
    bool last;
};

static int find_entry(int volume, const char *path, struct entry *e)
{
    errno = ENAMETOOLONG;
    if (!str_copy(e->path, sizeof e->path, str_of(path)))
        return status(true);
    int rc = path_open_plain(volume, ".", O_PATH | O_DIRECTORY, false, &e->dir);
    for (char *name = e->path; rc == 0;) {
        char *slash = strchr(name, '/');
        const int parent = e->dir;
        if (slash)
            *slash = 0;
        e->name = name;
        e->type = type_at(parent, name);
        e->last = !slash;
        if (!slash || e->type != S_IFDIR)
            break;
        rc = path_open_plain(parent, name, O_PATH | O_DIRECTORY, false, &e->dir);
        close_keeping_errno(parent);
        *slash = '/';
        name = slash + 1;
    }
    return rc;
}

/* ---- updates ---- */

bool links_file_holds(int dir_fd, const char *path, struct str content)
{
    char piece[4096];
    size_t at = 0;
    int fd;
    bool same = true;
    ssize_t n = 0;
    if (path_open_plain(dir_fd, path, O_RDONLY, true, &fd) < 0)
        return false;
    while (same && (n = read(fd, piece, sizeof piece)) > 0) {
        same = (size_t)n <= content.n - at && memcmp(piece, content.p + at, (size_t)n) == 0;
        at += same ? (size_t)n : 0;
    }
    close(fd);
    return same && n == 0 && at == content.n;
}

/* Replacing the file would detach what is mounted on it. */
static int rewrite(int volume, const struct entry *e, const struct runtime_file *f)
{
    struct stat st;
    if (links_file_holds(e->dir, e->name, f->content) && fstatat(e->dir, e->name, &st, 0) == 0 &&
        !(st.st_mode & LINKS_MOUNT_POINT))
        return 0;
    int fd, rc = links_open_payload(volume, f->path, &fd);
    if (rc < 0)
        return rc;
    rc = status(fstat(fd, &st) < 0);
    close_keeping_errno(fd);
    if (rc < 0 || (rc = path_open_plain(e->dir, e->name, O_WRONLY, true, &fd)) < 0)
        return rc;
    rc = status(fchown(fd, st.st_uid, st.st_gid) < 0 || fchmod(fd, st.st_mode & 0777) < 0 ||
                (f->content.n && write(fd, f->content.p, f->content.n) != (ssize_t)f->content.n) ||
                ftruncate(fd, (off_t)f->content.n) < 0);
    close_keeping_errno(fd);
    return rc;
}

static int make_visible(int volume, const struct runtime_file *f)
{
    struct entry e;
    int rc = find_entry(volume, f->path, &e);
    if (rc < 0)
        return rc;
    if (!e.type)
        rc = make_link(e.dir, e.name, e.path);
    else if (e.type == S_IFREG && e.last)
        rc = rewrite(volume, &e, f);
    close_keeping_errno(e.dir);
    return rc;
}

static bool in_payload(int volume, const char *path)
{
    int fd;
    if (links_open_payload(volume, path, &fd) < 0)
        return errno != ENOENT && errno != ENOTDIR;
    close(fd);
    return true;
}

static int empty_file(int dir, const char *name)
{
    if (links_file_holds(dir, name, STR("")))
        return 0;
    int fd, rc = path_open_plain(dir, name, O_WRONLY | O_TRUNC, true, &fd);
    if (rc == 0)
        close(fd);
    return rc;
}

/* Below the real directory `path`, which is "" for the volume and is restored on return. */
static int remove_stale(int volume, char path[PATH_MAX], uint64_t *progress)
{
    const size_t length = strlen(path);
    DIR *d = path_open_dir(volume, length ? path : ".");
    int rc = status(!d);
    for (const struct dirent *e; d && rc == 0 && (e = readdir(d)); ++*progress) {
        if (is_dots(e->d_name) || (!length && strncmp(e->d_name, "..", 2) == 0))
            continue;
        const mode_t type = type_at(dirfd(d), e->d_name);
        if (!str_format(path + length, PATH_MAX - length, "%s%s", length ? "/" : "", e->d_name)) {
            rc = -E_LIMIT;
            break;
        }
        if (type == S_IFDIR)
            rc = remove_stale(volume, path, progress);
        else if (!in_payload(volume, path))
            rc = type == S_IFREG ? empty_file(dirfd(d), e->d_name)
                                 : status(unlinkat(dirfd(d), e->d_name, 0) < 0);
    }
    path[length] = 0;
    if (d)
        closedir(d);
    return rc;
}

int links_update(int volume_fd, const struct runtime_volume *v, uint64_t *progress, struct err *err)
{
    char path[PATH_MAX] = "";
    for (size_t i = 0; i < v->file_count; i++, ++*progress)
        if (make_visible(volume_fd, &v->files[i]) < 0)
            return err_set_errno(err, "volume file %s", v->files[i].path);
    return remove_stale(volume_fd, path, progress) < 0
               ? err_set_errno(err, "volume %s: removing deleted keys", v->name)
               : 0;
}

/* ---- mount points ---- */

/* Makes TEMPORARY beside the entry: a directory with a link for each entry of the payload's. */
static int copy_directory(const struct entry *e, int payload, const struct stat *st)
{
    char path[PATH_MAX + NAME_MAX + 1];
    int copy,
        rc = path_make_dirs(e->dir, TEMPORARY, st->st_mode & 03777, st->st_uid, st->st_gid, &copy);
    if (rc < 0)
        return rc;
    DIR *d = path_open_dir(payload, ".");
    rc = status(!d);
    for (const struct dirent *child; d && rc == 0 && (child = readdir(d));) {
        STR_MUST_FORMAT(path, sizeof path, "%s/%s", e->path, child->d_name);
        rc = is_dots(child->d_name) ? 0 : make_link(copy, child->d_name, path);
    }
    if (d)
        closedir(d);
    close_keeping_errno(copy);
    return rc;
}

/* The same for a file. */
static int copy_file(const struct entry *e, int payload, const struct stat *st)
{
    char piece[4096];
    ssize_t n = 0;
    int copy, rc = path_open_in(e->dir, TEMPORARY, O_WRONLY | O_CREAT | O_EXCL, 0600, &copy);
    if (rc < 0)
        return rc;
    for (off_t at = 0; rc == 0 && at < st->st_size && (n = read(payload, piece, sizeof piece)) > 0;
         at += n)
        rc = status(write(copy, piece, (size_t)n) != n);
    if (rc == 0)
        rc = status(n < 0 || fchown(copy, st->st_uid, st->st_gid) < 0 ||
                    fchmod(copy, st->st_mode & 0777) < 0);
    close_keeping_errno(copy);
    return rc;
}

/* Replaces a link into the payload by a real directory or file with the same contents. */
static int replace_link(int volume, const struct entry *e)
{
    struct stat st;
    int payload, rc = links_open_payload(volume, e->path, &payload);
    if (rc < 0)
        return rc;
    rc = status(fstat(payload, &st) < 0);
    close_keeping_errno(payload);
    if (rc < 0)
        return rc;
    errno = EINVAL; /* in an emptyDir a container may have imitated the layout */
    if (!S_ISDIR(st.st_mode) && !(S_ISREG(st.st_mode) && st.st_size <= MAX_COPY_BYTES))
        return status(true);
    if ((rc = path_remove_tree(e->dir, TEMPORARY)) < 0 ||
        (rc = open_payload(volume, e->path, O_RDONLY | O_NONBLOCK | O_NOCTTY, &payload)) < 0)
        return rc;
    rc = S_ISDIR(st.st_mode) ? copy_directory(e, payload, &st) : copy_file(e, payload, &st);
    close_keeping_errno(payload);
    if (rc == 0 && S_ISDIR(st.st_mode)) /* rename(2) puts no directory over a link */
        rc = status(unlinkat(e->dir, e->name, 0) < 0);
    return rc < 0 ? rc : status(renameat(e->dir, TEMPORARY, e->dir, e->name) < 0);
}

int links_make_mount_point(int dir_fd, const char *path, bool is_dir)
{
    struct entry e;
    int fd, rc = 0;
    for (bool linked = true; rc == 0 && linked && (rc = find_entry(dir_fd, path, &e)) == 0;) {
        linked = is_link_to_payload(e.dir, e.name, e.path);
        if (linked)
            rc = replace_link(dir_fd, &e);
        close_keeping_errno(e.dir);
        linked &= !e.last;
    }
    if (rc == 0)
        rc = is_dir ? path_make_dirs(dir_fd, path, 0755, 0, 0, &fd)
                    : path_make_file(dir_fd, path, 0444 | LINKS_MOUNT_POINT, &fd);
    if (rc == 0)
        close(fd);
    return rc;
}
