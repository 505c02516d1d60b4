/* Owner, mode, extended attributes and times of what a layer holds. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "drivers/image/unpack_int.h"
#include "kernel-glue/abi/own_users.h"

/* File capabilities, ACLs and what users put there. Overlay's own would forge whiteouts and redirects;
 * trusted.* and other security.* mean this machine's policies, not the image's. */
bool unpack_xattr_wanted(const char *name)
{
    struct str s = str_of(name);
    if (str_is(s, "security.capability") || str_starts(s, STR("system.posix_acl_")))
        return true;
    return str_starts(s, STR("user.")) && !str_starts(s, STR("user.overlay."));
}

bool unpack_volume_xattr_wanted(const char *name)
{
    return unpack_xattr_wanted(name) || str_starts(str_of(name), STR("user."));
}

/* What is created below a directory with a default ACL inherits it. Setting one without entries removes it. */
static int set_volume_xattrs(struct unpack *u, int fd, const struct tar_entry *e, struct err *err)
{
    static const char access[] = "system.posix_acl_access", inherited[] = "system.posix_acl_default";
    static const uint8_t empty[] = {2, 0, 0, 0};
    if (u->has_default_acl && (fsetxattr(fd, access, empty, sizeof empty, 0) < 0 ||
                               (e->type == TAR_DIRECTORY && fsetxattr(fd, inherited, empty, sizeof empty, 0) < 0)))
        return err_set_errno(err, "cannot remove an inherited ACL");
    for (const struct tar_xattr *x = e->xattrs; x < e->xattrs + e->xattr_count; x++) {
        if (unpack_volume_xattr_wanted(x->name) && fsetxattr(fd, x->name, x->value.p, x->value.n, 0) < 0)
            return err_set_errno(err, "cannot set attribute %s", x->name);
        u->has_default_acl |= cstr_eq(x->name, inherited);
    }
    return 0;
}

static int set_xattrs(int fd, const struct tar_entry *e, struct err *err)
{
    for (size_t i = 0; i < e->xattr_count; i++) {
        const struct tar_xattr *x = &e->xattrs[i];
        if (!unpack_xattr_wanted(x->name) || fsetxattr(fd, x->name, x->value.p, x->value.n, 0) == 0)
            continue;
        if (errno != EOPNOTSUPP && errno != EPERM && errno != EINVAL)
            return err_set_errno(err, "cannot set attribute %s", x->name);
    }
    return 0;
}

static int owner_failed(const struct tar_entry *e, struct err *err)
{
    return own_users_explain(err, err_set_errno(err, "cannot set the owner %u:%u", (unsigned)e->uid, (unsigned)e->gid));
}

int unpack_attributes(struct unpack *u, int fd, const struct tar_entry *e, struct err *err)
{
    if (u->o->bare)
        return 0;
    /* In this order: changing the owner clears set-id bits and capabilities, and an ACL changes the mode. */
    if (fchown(fd, e->uid, e->gid) < 0)
        return owner_failed(e, err);
    int rc = u->o->volume ? set_volume_xattrs(u, fd, e, err) : set_xattrs(fd, e, err);
    if (rc == 0 && fchmod(fd, e->mode) < 0)
        return err_set_errno(err, "cannot set the mode");
    if (rc < 0 || (e->type == TAR_DIRECTORY && !u->o->volume))
        return rc;
    const struct timespec times[2] = {{e->mtime_s, e->mtime_ns}, {e->mtime_s, e->mtime_ns}};
    if (futimens(fd, times) < 0 && errno != EINVAL)
        return err_set_errno(err, "cannot set the time");
    return 0;
}

int unpack_attributes_at(int dir_fd, const char *name, const struct tar_entry *e, struct err *err)
{
    const struct timespec times[2] = {{e->mtime_s, e->mtime_ns}, {e->mtime_s, e->mtime_ns}};
    if (fchownat(dir_fd, name, e->uid, e->gid, AT_SYMLINK_NOFOLLOW) < 0)
        return owner_failed(e, err);
    if (e->type != TAR_SYMLINK && fchmodat(dir_fd, name, e->mode, 0) < 0)
        return err_set_errno(err, "cannot set the mode");
    if (utimensat(dir_fd, name, times, AT_SYMLINK_NOFOLLOW) < 0 && errno != EINVAL)
        return err_set_errno(err, "cannot set the time");
    return 0;
}

int unpack_keep_times(struct unpack *u, const struct tar_entry *e, struct err *err)
{
    if (u->o->volume)
        return 0;
    struct unpack_times t = {e->mtime_s, e->mtime_ns, (uint32_t)strlen(u->path) + 1};
    buf_append(&u->times, &t, sizeof t);
    buf_append(&u->times, u->path, t.path_bytes);
    return u->times.failed ? err_set(err, E_LIMIT, "too many directories in one layer") : 0;
}

/* Last of all, because everything written into a directory changes its time. A directory that was
 * replaced meanwhile is passed over. */
void unpack_set_times(struct unpack *u)
{
    struct str rest = buf_str(&u->times);
    while (rest.n) {
        struct unpack_times t;
        memcpy(&t, rest.p, sizeof t);
        const char *path = rest.p + sizeof t;
        const struct timespec times[2] = {{t.s, t.ns}, {t.s, t.ns}};
        int fd;
        if (unpack_open(u, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, &fd) == 0) {
            futimens(fd, times);
            close(fd);
        }
        rest = str_make(rest.p + sizeof t + t.path_bytes, rest.n - sizeof t - t.path_bytes);
    }
}

static int compare(const void *a, const void *b)
{
    const struct str *x = a, *y = b;
    int first = memcmp(x->p, y->p, x->n < y->n ? x->n : y->n);
    return first ? first : x->n < y->n ? -1 : x->n > y->n;
}

/* In order: what is above comes first. */
int unpack_tell_implied(struct unpack *u, struct err *err)
{
    struct buf out CLEANUP_BUF;
    struct str *all CLEANUP_FREE = mem_calloc(u->implied.count + 1, sizeof *all);
    struct map_iter it;
    void *value;
    size_t n = 0;
    buf_init(&out, UNPACK_TIMES_BYTES);
    if (!all)
        return err_set(err, E_NOMEM, "out of memory");
    map_iter_init(&u->implied, &it);
    while (map_iter_next(&u->implied, &it, &all[n], &value))
        n++;
    qsort(all, n, sizeof *all, compare);
    for (size_t i = 0; i < n; i++) {
        buf_append_str(&out, all[i]);
        buf_putc(&out, 0);
    }
    if (out.failed)
        return err_set(err, E_LIMIT, "too many directories in one layer");
    return write(u->o->implied_fd, out.data, buf_len(&out)) == (ssize_t)buf_len(&out)
               ? 0 : err_set_errno(err, "cannot write the list of directories");
}
