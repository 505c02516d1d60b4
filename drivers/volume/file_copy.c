/* See file_copy.h. */
#include "drivers/volume/file_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"

enum { APPEND_BYTES = 1024 * 1024 };

struct files {
    int from, to;
    off_t old_size; /* of `to` */
};

static off_t min_offset(off_t a, off_t b)
{
    return a < b ? a : b;
}

/* The bytes that are now equal; 0 at the end of the source. */
static ssize_t update_chunk(struct file_copy *c, const struct files *f, off_t at, size_t bytes)
{
    const ssize_t n = pread(f->from, c->from, bytes, at);
    const ssize_t had = n > 0 ? pread(f->to, c->to, (size_t)n, at) : n;
    if (had < 0 || (had == n && memcmp(c->from, c->to, (size_t)n) == 0))
        return had;
    return pwrite(f->to, c->from, (size_t)n, at);
}

static int copy_data(struct file_copy *c, const struct files *f, off_t at, off_t end,
                     struct err *err)
{
    for (bool in_kernel = true; at < end;) {
        const bool appends = in_kernel && at >= f->old_size;
        const off_t bytes = min_offset(end - at, appends ? APPEND_BYTES : FILE_COPY_CHUNK_BYTES);
        const int rc = c->step(c->ctx, bytes, err);
        off_t in = at, out = at;
        if (rc < 0)
            return rc;
        /* XFS and Btrfs share the blocks. Between file systems, the call is refused. */
        const ssize_t n = appends ? copy_file_range(f->from, &in, f->to, &out, (size_t)bytes, 0)
                                  : update_chunk(c, f, at, (size_t)bytes);
        if (n > 0)
            at += n;
        else if (appends)
            in_kernel = false;
        else
            return n < 0 ? err_set_errno(err, "cannot copy its data") : 0;
    }
    return 0;
}

int file_copy_content(struct file_copy *c, int from_fd, int to_fd, struct err *err)
{
    struct stat from, to;
    int rc = 0;
    if (fstat(from_fd, &from) < 0 || fstat(to_fd, &to) < 0 ||
        (to.st_size != from.st_size && ftruncate(to_fd, from.st_size) < 0))
        return err_set_errno(err, "cannot set the size of its copy");
    const struct files f = {from_fd, to_fd, to.st_size};
    for (off_t at = 0; rc == 0 && at < from.st_size;) {
        off_t data = lseek(from_fd, at, SEEK_DATA);
        const off_t hole = data < 0 ? data : lseek(from_fd, data, SEEK_HOLE);
        if (hole < 0 && errno != ENXIO)
            return err_set_errno(err, "cannot find its holes");
        data = hole < 0 ? from.st_size : min_offset(data, from.st_size);
        if (data > at && at < f.old_size &&
            fallocate(to_fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, at, data - at) < 0)
            return err_set_errno(err, "cannot make a hole in its copy");
        at = min_offset(hole > data ? hole : data + 1, from.st_size);
        rc = copy_data(c, &f, data, at, err);
    }
    return rc;
}

bool file_copy_keeps_xattr(const char *name)
{
    static const char *const prefixes[] = {"security.selinux",  "security.SMACK64",
                                           "security.apparmor", "security.ima",
                                           "security.evm",      "trusted.keelson."};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (str_starts(str_of(name), str_of(prefixes[i])))
            return false;
    return true;
}

static int list_xattrs(struct file_copy *c, const char *path, const char **ret_end, struct err *err)
{
    const ssize_t size = listxattr(path, c->names, sizeof c->names);
    *ret_end = c->names + (size < 0 ? 0 : size);
    return size < 0 && errno != EOPNOTSUPP ? err_set_errno(err, "cannot list extended attributes")
                                           : 0;
}

static int copy_xattrs(struct file_copy *c, const char *from, const char *to, struct err *err)
{
    const char *end;
    int rc = list_xattrs(c, to, &end, err);
    for (const char *name = c->names; name < end; name += strlen(name) + 1)
        if (file_copy_keeps_xattr(name) && getxattr(from, name, NULL, 0) < 0 &&
            removexattr(to, name) < 0)
            return err_set_errno(err, "cannot remove the attribute %s", name);
    if (rc < 0 || (rc = list_xattrs(c, from, &end, err)) < 0)
        return rc;
    for (const char *name = c->names; name < end; name += strlen(name) + 1) {
        if (!file_copy_keeps_xattr(name))
            continue;
        const ssize_t n = getxattr(from, name, c->from, FILE_COPY_XATTR_BYTES);
        if (n < 0 ? errno != ENODATA : setxattr(to, name, c->from, (size_t)n, 0) < 0)
            return err_set_errno(err, "cannot copy the attribute %s", name);
    }
    return 0;
}

static bool same_time(struct timespec a, struct timespec b)
{
    return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

/* A new owner clears capabilities and the set-ID bits, and an ACL changes the mode. */
int file_copy_attributes(struct file_copy *c, int from_fd, const struct stat *st, int to_fd,
                         struct err *err)
{
    char from[PATH_FD_TEXT], to[PATH_FD_TEXT];
    struct stat now;
    if (fstat(to_fd, &now) < 0 || ((now.st_uid != st->st_uid || now.st_gid != st->st_gid) &&
                                   fchownat(to_fd, "", st->st_uid, st->st_gid, AT_EMPTY_PATH) < 0))
        return err_set_errno(err, "cannot copy its owner");
    const int rc = copy_xattrs(c, path_of_fd(from_fd, from), path_of_fd(to_fd, to), err);
    if (rc < 0)
        return rc;
    if (fstat(to_fd, &now) < 0 ||
        (now.st_mode != st->st_mode && !S_ISLNK(now.st_mode) && chmod(to, st->st_mode & 07777) < 0))
        return err_set_errno(err, "cannot copy its mode");
    if ((!same_time(now.st_atim, st->st_atim) || !same_time(now.st_mtim, st->st_mtim)) &&
        utimensat(AT_FDCWD, to, (struct timespec[]){st->st_atim, st->st_mtim}, 0) < 0)
        return err_set_errno(err, "cannot copy its times");
    return 0;
}
