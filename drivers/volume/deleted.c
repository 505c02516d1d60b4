/* See deleted.h. */
#include "drivers/volume/deleted.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "drivers/volume/replaced.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/field.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/deleted_volume_metadata.h"
#include "lib/port/file.h"
#include "lib/port/repair.h"
#include "lib/port/replaced_volume.h"

struct names {
    char deleted[NAME_MAX + 1], record[NAME_MAX + 1], purging[NAME_MAX + 1], staging[NAME_MAX + 1];
};

/* False: the name is too long, so no such volume is kept. */
static bool names_init(struct names *n, const char *name)
{
    return str_format(n->deleted, sizeof n->deleted, "%s" DELETED_VOLUME_SUFFIX, name) &&
           str_format(n->record, sizeof n->record, "%s" DELETED_VOLUME_RECORD_SUFFIX, name) &&
           str_format(n->purging, sizeof n->purging, "%s" DELETED_VOLUME_PURGING_SUFFIX, name) &&
           str_format(n->staging, sizeof n->staging, "%s" REPAIR_IMPORT_SUFFIX, name);
}

static bool strip_suffix(const char *entry, struct str suffix, char ret_name[NAME_MAX + 1])
{
    const struct str text = str_of(entry);
    return text.n > suffix.n && str_ends(text, suffix) &&
           str_copy(ret_name, NAME_MAX + 1, str_make(entry, text.n - suffix.n));
}

static bool is_deleted(const char *entry, char ret_name[NAME_MAX + 1], struct names *ret_names)
{
    return strip_suffix(entry, STR(DELETED_VOLUME_SUFFIX), ret_name) &&
           names_init(ret_names, ret_name);
}

/* An I/O error does not count as absence. */
static bool is_absent(int dir_fd, const char *entry)
{
    struct stat st;
    return fstatat(dir_fd, entry, &st, AT_SYMLINK_NOFOLLOW) < 0 && errno == ENOENT;
}

static int rename_durably(int dir_fd, const char *from, const char *to)
{
    const int rc = file_rename(dir_fd, from, to);
    return rc == 0 && fsync(dir_fd) < 0 ? -err_from_errno(errno) : rc;
}

static int remove_durably(int dir_fd, const char *entry, struct err *err)
{
    int rc = path_remove_tree(dir_fd, entry);
    if (rc == 0 && fsync(dir_fd) < 0)
        rc = -err_from_errno(errno);
    return rc < 0 ? err_set(err, -rc, "cannot remove %s: %s", entry, err_text(rc)) : 0;
}

static int purge(int dir_fd, const struct names *n, struct err *err)
{
    int rc = remove_durably(dir_fd, n->purging, err);
    if (rc < 0)
        return rc;
    rc = rename_durably(dir_fd, n->deleted, n->purging);
    if (rc == -E_NO_SPACE && unlinkat(dir_fd, n->record, 0) == 0) /* frees a block and a name */
        rc = rename_durably(dir_fd, n->deleted, n->purging);
    if (rc < 0 && rc != -E_NOT_FOUND)
        return err_set(err, -rc, "cannot rename %s: %s", n->deleted, err_text(rc));
    (void)unlinkat(dir_fd, n->record, 0);
    return remove_durably(dir_fd, n->purging, err);
}

int deleted_volume_restore(int dir_fd, const char *name, struct err *err)
{
    struct names n;
    if (!names_init(&n, name) || is_absent(dir_fd, n.deleted))
        return 0;
    if (!is_absent(dir_fd, name))
        return is_absent(dir_fd, n.deleted) ? 0 : err_set(err, E_EXISTS, "%s exists", name);
    const int rc = rename_durably(dir_fd, n.deleted, name);
    if (rc == -E_NOT_FOUND) /* a purge or another restore was faster */
        return 0;
    if (rc < 0)
        return err_set(err, -rc, "cannot restore %s: %s", n.deleted, err_text(rc));
    (void)unlinkat(dir_fd, n.record, 0);
    log_info("the deleted volume %s has been restored", name);
    return 0;
}

/* The first check is repeated, because a restore may rename it between the two. */
bool deleted_volume_is_gone(int dir_fd, const char *name)
{
    struct names n;
    return is_absent(dir_fd, name) && names_init(&n, name) && is_absent(dir_fd, n.deleted) &&
           is_absent(dir_fd, name);
}

void deleted_volume_abandon_staging(int dir_fd, const char *name)
{
    struct names n, staged;
    if (!names_init(&n, name) || !names_init(&staged, n.staging) || is_absent(dir_fd, n.staging))
        return;
    const int rc = file_rename(dir_fd, n.staging, staged.purging);
    if (rc < 0)
        log_warn("cannot remove %s: %s", n.staging, err_text(rc));
}

static void put_volume(const struct deleted_volume_call *c, const char *name, const struct names *n,
                       struct buf *fields)
{
    char record[DELETED_VOLUME_FILE_MAX_BYTES + 1];
    int64_t used[DISK_UNITS] = {0};
    struct err ignored = {0};
    size_t record_bytes = 0;
    if (file_read(c->dir_fd, n->record, record, sizeof record, &record_bytes, &ignored) < 0)
        record_bytes = 0;
    c->measure(c->ctx, c->dir_fd, n->deleted, used);
    field_put_u64(fields, DELETED_VOLUME_FIELD_BYTES, (uint64_t)used[DISK_BYTES]);
    field_put_u64(fields, DELETED_VOLUME_FIELD_INODES, (uint64_t)used[DISK_INODES]);
    field_put(fields, DELETED_VOLUME_FIELD_RECORD, str_make(record, record_bytes));
    replaced_volume_put_part(c->dir_fd, name, fields);
    field_put_cstr(fields, DELETED_VOLUME_FIELD_NAME, name);
}

/* A full disk must not hold up the deletion, so the volume does without a record. */
static void set_record(const struct deleted_volume_call *c, const struct names *n)
{
    struct err err = {0};
    if (!is_absent(c->dir_fd, n->deleted) &&
        file_write_atomic(c->dir_fd, n->record, c->record, 0600, &err) < 0)
        log_warn("the deleted volume %s: %s", c->name, err.text);
}

static int keep(const struct deleted_volume_call *c, const struct names *n, struct buf *fields,
                struct err *err)
{
    int rc = remove_durably(c->dir_fd, n->staging, err); /* left by a power cut */
    if (rc < 0)
        return rc;
    if (!is_absent(c->dir_fd, c->name) && !is_absent(c->dir_fd, n->deleted) &&
        (rc = purge(c->dir_fd, n, err)) < 0)
        return rc;
    rc = rename_durably(c->dir_fd, c->name, n->deleted);
    if (rc == -E_NO_SPACE) {
        log_warn("the deleted volume %s is not kept: its disk is full", c->name);
        return remove_durably(c->dir_fd, c->name, err);
    }
    if (rc < 0 && rc != -E_NOT_FOUND)
        return err_set(err, -rc, "cannot rename %s: %s", c->name, err_text(rc));
    set_record(c, n);
    if (!is_absent(c->dir_fd, n->deleted))
        put_volume(c, c->name, n, fields);
    return 0;
}

static int exchange(const struct deleted_volume_call *c, struct buf *fields, struct err *err)
{
    char kept[NAME_MAX + 1];
    struct names n;
    const int rc = replaced_volume_exchange(c, kept, err);
    if (rc == 0 && names_init(&n, kept) && !is_absent(c->dir_fd, n.deleted))
        put_volume(c, kept, &n, fields);
    return rc;
}

static int purge_with_replaced(const struct deleted_volume_call *c, const struct names *n,
                               struct err *err)
{
    const bool is_last = !strstr(c->name, REPLACED_VOLUME_INFIX) && is_absent(c->dir_fd, c->name);
    const int rc = is_last ? replaced_volume_forget(c->dir_fd, c->name, err) : 0;
    return rc < 0 ? rc : purge(c->dir_fd, n, err);
}

static bool is_left_over(int dir_fd, const char *entry)
{
    char name[NAME_MAX + 1];
    struct names n;
    if (strip_suffix(entry, STR(REPLACED_VOLUME_PENDING_SUFFIX), name) ||
        strip_suffix(entry, STR(REPLACED_VOLUME_LAST_SUFFIX), name))
        return names_init(&n, name) && is_absent(dir_fd, name) && is_absent(dir_fd, n.deleted);
    if (strip_suffix(entry, STR(DELETED_VOLUME_RECORD_SUFFIX), name))
        return names_init(&n, name) && is_absent(dir_fd, n.deleted);
    return strip_suffix(entry, STR(DELETED_VOLUME_PURGING_SUFFIX), name) ||
           strip_suffix(entry, STR(DELETED_VOLUME_RECORD_SUFFIX ".new"), name);
}

static int list(const struct deleted_volume_call *c, struct buf *fields, struct err *err)
{
    replaced_volumes_recover(c);
    DIR *dir = path_open_dir(c->dir_fd, ".");
    for (const char *entry; dir && (entry = path_next_name(dir));) {
        char name[NAME_MAX + 1];
        struct names n;
        struct err failure = {0};
        if (is_deleted(entry, name, &n))
            put_volume(c, name, &n, fields);
        else if (is_left_over(c->dir_fd, entry) && remove_durably(c->dir_fd, entry, &failure) < 0)
            log_warn("%s", failure.text);
    }
    const int rc = errno ? err_set_errno(err, "cannot list the deleted volumes") : 0;
    if (dir)
        closedir(dir);
    return rc;
}

int deleted_volume_perform(const struct deleted_volume_call *call, struct buf *fields,
                           struct err *err)
{
    struct names n;
    if (call->action == DELETED_VOLUME_LIST)
        return list(call, fields, err);
    if (call->action == DELETED_VOLUME_REPLACE || call->action == DELETED_VOLUME_UNDO)
        return exchange(call, fields, err);
    if (!names_init(&n, call->name))
        return call->action == DELETED_VOLUME_KEEP ? remove_durably(call->dir_fd, call->name, err)
                                                   : 0;
    switch (call->action) {
    case DELETED_VOLUME_KEEP:
        return keep(call, &n, fields, err);
    case DELETED_VOLUME_SET_RECORD:
        set_record(call, &n);
        return 0;
    case DELETED_VOLUME_RESTORE:
        return deleted_volume_restore(call->dir_fd, call->name, err);
    case DELETED_VOLUME_PURGE:
        return purge_with_replaced(call, &n, err);
    case DELETED_VOLUME_DISCARD:
        return remove_durably(call->dir_fd, n.staging, err);
    default:
        return err_set(err, E_BAD_REQUEST, "unknown action on a deleted volume");
    }
}

int deleted_volumes_count(int dir_fd, struct disk_space *space)
{
    DIR *dir = path_open_dir(dir_fd, ".");
    space->deleted_count = space->purging_count = 0;
    for (const char *entry; dir && (entry = path_next_name(dir));) {
        char name[NAME_MAX + 1];
        struct names n;
        space->deleted_count += is_deleted(entry, name, &n);
        space->purging_count += strip_suffix(entry, STR(DELETED_VOLUME_PURGING_SUFFIX), name) ||
                                strip_suffix(entry, STR(REPLACED_VOLUME_PENDING_SUFFIX), name);
    }
    const int rc = errno ? -err_from_errno(errno) : 0;
    if (dir)
        closedir(dir);
    return rc;
}
