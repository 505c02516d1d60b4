/* See replaced.h. */
#include "drivers/volume/replaced.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "drivers/volume/encryption.h"
#include "drivers/volume/part.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/quota.h"
#include "lib/base/field.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/repair.h"
#include "lib/port/replaced_volume.h"

enum { FIELD_NUMBER = 100, FIELD_INODE, FIELD_IS_UNDO }; /* besides those of the request */
enum { ACTION_MAX_BYTES = 2 * PATH_MAX + DELETED_VOLUME_RECORD_MAX_BYTES };
enum { NAME_BYTES = NAME_MAX + 1, SUFFIX_MAX_BYTES = 64 };
/* The same files take a few more or fewer blocks each time that they are written. */
enum { SIZE_TOLERANCE_BYTES = 1 << 20 };

struct action {
    const struct deleted_volume_call *call;
    int dir_fd;
    char volume[NAME_BYTES], pending_file[NAME_BYTES], last_file[NAME_BYTES], staging[NAME_BYTES];
    char kept[NAME_BYTES], kept_dir[NAME_BYTES]; /* without and with DELETED_VOLUME_SUFFIX */
    /* What its file says: */
    struct str request, record;
    char part[PATH_MAX];
    uint64_t number;
    uint64_t inode; /* 0: nothing moves into the volume */
    bool is_undo;
    char file[ACTION_MAX_BYTES];
};

/* ---- the description of an action ---- */

/* False: the name is too long. */
static bool action_init(struct action *x, int dir_fd, struct str volume)
{
    *x = (struct action){.dir_fd = dir_fd};
    if (!str_copy(x->volume, NAME_BYTES - SUFFIX_MAX_BYTES, volume))
        return false;
    STR_MUST_FORMAT(x->pending_file, NAME_BYTES, "%s" REPLACED_VOLUME_PENDING_SUFFIX, x->volume);
    STR_MUST_FORMAT(x->last_file, NAME_BYTES, "%s" REPLACED_VOLUME_LAST_SUFFIX, x->volume);
    STR_MUST_FORMAT(x->staging, NAME_BYTES, "%s" REPAIR_IMPORT_SUFFIX, x->volume);
    return true;
}

static void set_number(struct action *x, uint64_t number)
{
    x->number = number;
    STR_MUST_FORMAT(x->kept, NAME_BYTES, "%s" REPLACED_VOLUME_INFIX "%llu", x->volume,
                    (unsigned long long)number);
    STR_MUST_FORMAT(x->kept_dir, NAME_BYTES, "%s" DELETED_VOLUME_SUFFIX, x->kept);
}

static struct str text_field(struct str fields, uint8_t tag)
{
    struct str value;
    return field_get(fields, tag, &value) ? value : STR("");
}

/* 1: it has been read; 0: there is no such file. A damaged one has the number 0, which no
 * directory has. */
static int load(struct action *x, const char *file, struct err *err)
{
    size_t n = 0;
    const int rc = file_read(x->dir_fd, file, x->file, sizeof x->file, &n, err);
    if (rc < 0 && rc != -E_NOT_FOUND && rc != -E_TOO_LARGE)
        return rc;
    const struct str fields = str_make(x->file, rc < 0 ? 0 : n);
    x->request = text_field(fields, REPLACED_VOLUME_REQUEST);
    x->record = text_field(fields, REPLACED_VOLUME_RECORD);
    x->inode = field_get_u64(fields, FIELD_INODE, 0);
    x->is_undo = field_get_u64(fields, FIELD_IS_UNDO, 0);
    const bool fits = str_copy(x->part, sizeof x->part, text_field(fields, REPLACED_VOLUME_PART));
    set_number(x, fits ? field_get_u64(fields, FIELD_NUMBER, 0) : 0);
    return rc != -E_NOT_FOUND;
}

static int save(const struct action *x, struct err *err)
{
    CLEANUP_BUF struct buf fields;
    buf_init(&fields, ACTION_MAX_BYTES - 1);
    field_put(&fields, REPLACED_VOLUME_REQUEST, x->request);
    field_put(&fields, REPLACED_VOLUME_RECORD, x->record);
    field_put_cstr(&fields, REPLACED_VOLUME_PART, x->part);
    field_put_u64(&fields, FIELD_INODE, x->inode);
    field_put_u64(&fields, FIELD_IS_UNDO, x->is_undo);
    field_put_u64(&fields, FIELD_NUMBER, x->number); /* last, so that a short file lacks it */
    if (fields.failed)
        return err_set(err, E_NOMEM, "cannot describe the restore of %s", x->volume);
    return file_write_atomic(x->dir_fd, x->pending_file, buf_str(&fields), 0600, err);
}

/* ---- directories ---- */

/* ret_inode is 0 if there is no such entry. */
static int find_inode(int dir_fd, const char *entry, uint64_t *ret_inode, struct err *err)
{
    struct stat st = {0};
    if (fstatat(dir_fd, entry, &st, AT_SYMLINK_NOFOLLOW) < 0 && errno != ENOENT)
        return err_set_errno(err, "%s", entry);
    *ret_inode = st.st_ino;
    return 0;
}

static int open_unlocked(int dir_fd, const char *entry, int *ret_fd, struct err *err)
{
    if (path_open_plain(dir_fd, entry, O_RDONLY | O_DIRECTORY, true, ret_fd) < 0)
        return err_set_errno(err, "%s", entry);
    return volume_encryption_check_unlocked(*ret_fd, entry, err);
}

/* The version that `directory` has: itself, or its entry for the part. */
static int find_version(const struct action *x, const char *directory, uint64_t *ret_inode,
                        struct err *err)
{
    CLEANUP_FD int fd = -1;
    if (!x->part[0])
        return find_inode(x->dir_fd, directory, ret_inode, err);
    const int rc = open_unlocked(x->dir_fd, directory, &fd, err);
    return rc < 0 ? rc : find_inode(fd, volume_part_name(x->part), ret_inode, err);
}

static int act_on_kept(int dir_fd, enum deleted_volume_action action, const char *kept,
                       struct str record, struct err *err)
{
    const struct deleted_volume_call call = {
        .action = action, .dir_fd = dir_fd, .name = kept, .record = record};
    return deleted_volume_perform(&call, NULL, err);
}

/* Either entry may be absent, or both. */
static int swap(int kept_fd, const char *kept, int live_fd, const char *live, struct err *err)
{
    char path[PATH_MAX], fd_text[PATH_FD_TEXT];
    uint64_t incoming = 0, outgoing = 0;
    int rc = find_inode(kept_fd, kept, &incoming, err);
    if (rc < 0 || (rc = find_inode(live_fd, live, &outgoing, err)) < 0)
        return rc;
    STR_MUST_FORMAT(path, sizeof path, "%s/%.255s", path_of_fd(live_fd, fd_text), live);
    if (incoming && outgoing)
        rc = path_exchange(kept_fd, kept, path);
    else if (incoming)
        rc = file_rename(kept_fd, kept, path);
    else if (outgoing)
        rc = file_rename(kept_fd, path, kept);
    if (rc < 0 || fsync(live_fd) < 0 || fsync(kept_fd) < 0)
        return err_set_errno(err, "cannot replace %s", live);
    return 0;
}

static int swap_part(const struct action *x, struct err *err)
{
    CLEANUP_FD int volume_fd = -1, parent_fd = -1, kept_fd = -1;
    const char *name = volume_part_name(x->part);
    int rc = open_unlocked(x->dir_fd, x->volume, &volume_fd, err);
    if (rc < 0 || (rc = volume_part_open_parent(volume_fd, x->part, &parent_fd, err)) < 0 ||
        (rc = open_unlocked(x->dir_fd, x->kept_dir, &kept_fd, err)) < 0)
        return rc;
    if (x->is_undo)
        rc = volume_part_count(volume_fd, kept_fd, VOLUME_PART_WITH_VOLUME, x->call->progress, err);
    return rc < 0 ? rc : swap(kept_fd, name, parent_fd, name, err);
}

/* ---- after the exchange, or instead of it ---- */

/* A failure leaves the volume less room until what is kept goes, which is no reason to fail. */
static void count_apart(const struct action *x)
{
    CLEANUP_FD int volume_fd = -1, kept_fd = -1;
    struct err err = {0};
    if (x->part[0] &&
        (open_unlocked(x->dir_fd, x->volume, &volume_fd, &err) < 0 ||
         open_unlocked(x->dir_fd, x->kept_dir, &kept_fd, &err) < 0 ||
         volume_part_count(volume_fd, kept_fd, VOLUME_PART_APART, x->call->progress, &err) < 0))
        log_warn("%s may count against the size of its volume: %s", x->kept_dir, err.text);
}

static int complete(const struct action *x, struct err *err)
{
    count_apart(x);
    const int rc = act_on_kept(x->dir_fd, DELETED_VOLUME_SET_RECORD, x->kept, x->record, err);
    if (rc == 0 &&
        (file_rename(x->dir_fd, x->pending_file, x->last_file) < 0 || fsync(x->dir_fd) < 0))
        return err_set_errno(err, "cannot record the restore of %s", x->volume);
    return rc;
}

static int revert(const struct action *x, struct err *err)
{
    int rc = 0;
    if (x->is_undo)
        count_apart(x);
    else
        rc = act_on_kept(x->dir_fd, DELETED_VOLUME_PURGE, x->kept, STR(""), err);
    if (rc == 0 && (unlinkat(x->dir_fd, x->pending_file, 0) < 0 || fsync(x->dir_fd) < 0))
        return err_set_errno(err, "cannot remove %s", x->pending_file);
    return rc;
}

/* Pods may have changed the volume since, so this asks the directory that they cannot reach. That
 * is absent only before the exchange, or after it has become a volume that was missing. */
static int was_exchanged(const struct action *x, bool *ret_exchanged, struct err *err)
{
    uint64_t directory = 0, inode = 0;
    int rc = find_inode(x->dir_fd, x->kept_dir, &directory, err);
    if (rc == 0)
        rc = directory ? find_version(x, x->kept_dir, &inode, err)
                       : find_inode(x->dir_fd, x->volume, &inode, err);
    if (rc < 0)
        return rc;
    *ret_exchanged = directory ? inode != x->inode : inode && inode == x->inode;
    return 0;
}

static int recover(struct action *x, struct err *err)
{
    bool exchanged = false;
    int rc = load(x, x->pending_file, err);
    if (rc <= 0 || (rc = was_exchanged(x, &exchanged, err)) < 0)
        return rc;
    return exchanged ? complete(x, err) : revert(x, err);
}

/* ---- before it ---- */

static int64_t size_bytes(const struct action *x)
{
    return (int64_t)field_get_u64(x->call->record, REPLACED_VOLUME_SIZE, 0);
}

/* The staged part counts for the volume already. */
static int check_part_fits(const struct action *x, struct err *err)
{
    CLEANUP_FD int volume_fd = -1, parent_fd = -1;
    const char *name = volume_part_name(x->part);
    struct quota_amount used, limit;
    int64_t leaving[DISK_UNITS] = {0};
    struct stat st = {0};
    int rc = open_unlocked(x->dir_fd, x->volume, &volume_fd, err);
    if (rc < 0 || (rc = volume_part_open_parent(volume_fd, x->part, &parent_fd, err)) < 0)
        return rc;
    if (size_bytes(x) <= 0 || quota_tree_read(volume_fd, &used, &limit) < 0 ||
        used.bytes <= size_bytes(x))
        return 0;
    if (fstatat(parent_fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISDIR(st.st_mode))
        x->call->measure(x->call->ctx, parent_fd, name, leaving);
    const int64_t excess = used.bytes - leaving[DISK_BYTES] - st.st_blocks * 512 - size_bytes(x);
    if (excess > SIZE_TOLERANCE_BYTES)
        return err_set(err, E_TOO_LARGE,
                       "with the backup's %.300s, the volume would exceed its size by %lldMi: "
                       "expand the claim, or remove other files",
                       x->part, (long long)(excess >> 20));
    return 0;
}

/* x describes the last completed action, and then this one. */
static int prepare_replace(struct action *x, struct err *err)
{
    uint64_t taken = 0;
    int rc;
    if (!str_copy(x->part, sizeof x->part, text_field(x->call->record, REPLACED_VOLUME_PART)))
        return err_set(err, E_LIMIT, "spec.path is too long");
    do {
        set_number(x, x->number + 1);
        rc = find_inode(x->dir_fd, x->kept_dir, &taken, err);
    } while (rc == 0 && taken);
    if (rc < 0 || (rc = find_version(x, x->staging, &x->inode, err)) < 0)
        return rc;
    if (!x->inode && x->part[0])
        return err_set(err, E_NOT_FOUND, "that backup does not have the path %s", x->part);
    if (!x->inode)
        return err_set(err, E_NOT_FOUND, "the restored files in %s are gone", x->staging);
    return x->part[0] ? check_part_fits(x, err) : 0;
}

static int prepare_undo(struct action *x, struct err *err)
{
    uint64_t directory = 0;
    const int rc = find_inode(x->dir_fd, x->kept_dir, &directory, err);
    if (rc == 0 && !directory)
        return err_set(err, E_NOT_FOUND,
                       "the node keeps nothing that a restore has replaced in this volume");
    return rc < 0 ? rc : find_version(x, x->kept_dir, &x->inode, err);
}

/* ---- actions ---- */

static int exchange(struct action *x, struct err *err)
{
    x->is_undo = x->call->action == DELETED_VOLUME_UNDO;
    x->request = text_field(x->call->record, REPLACED_VOLUME_REQUEST);
    x->record = text_field(x->call->record, REPLACED_VOLUME_RECORD);
    int rc = x->is_undo ? prepare_undo(x, err) : prepare_replace(x, err);
    if (rc < 0 || (rc = save(x, err)) < 0)
        return rc;
    if (!x->is_undo &&
        (file_rename(x->dir_fd, x->staging, x->kept_dir) < 0 || fsync(x->dir_fd) < 0))
        return err_set_errno(err, "cannot rename %s", x->staging);
    rc = x->part[0] ? swap_part(x, err) : swap(x->dir_fd, x->kept_dir, x->dir_fd, x->volume, err);
    return rc < 0 ? rc : complete(x, err);
}

static int exchange_once(struct action *x, struct err *err)
{
    const struct str request = text_field(x->call->record, REPLACED_VOLUME_REQUEST);
    struct err why = {0};
    uint64_t volume = 0;
    int rc = deleted_volume_restore(x->dir_fd, x->volume, err);
    if ((rc < 0 && rc != -E_EXISTS) || (rc = recover(x, err)) < 0 ||
        (rc = load(x, x->last_file, err)) < 0 ||
        (rc = find_inode(x->dir_fd, x->volume, &volume, err)) < 0)
        return rc;
    if (volume && request.n && str_eq(request, x->request))
        return 0;
    if ((rc = exchange(x, err)) < 0 && recover(x, &why) < 0)
        log_warn("after a failed restore of the volume %s: %s", x->volume, why.text);
    return rc;
}

int replaced_volume_exchange(const struct deleted_volume_call *call, char ret_kept[NAME_MAX + 1],
                             struct err *err)
{
    struct action x;
    if (!action_init(&x, call->dir_fd, str_of(call->name)))
        return err_set(err, E_LIMIT, "the name of the volume %s is too long", call->name);
    x.call = call;
    const int rc = exchange_once(&x, err);
    if (call->action == DELETED_VOLUME_REPLACE && path_remove_tree(x.dir_fd, x.staging) < 0)
        log_warn("cannot remove %s", x.staging);
    if (rc == 0)
        STR_MUST_COPY(ret_kept, NAME_BYTES, str_of(x.kept));
    return rc;
}

void replaced_volumes_recover(const struct deleted_volume_call *call)
{
    const struct str suffix = STR(REPLACED_VOLUME_PENDING_SUFFIX);
    DIR *dir = path_open_dir(call->dir_fd, ".");
    for (const char *entry; dir && (entry = path_next_name(dir));) {
        struct action x;
        struct err err = {0};
        if (!str_ends(str_of(entry), suffix) ||
            !action_init(&x, call->dir_fd, str_make(entry, strlen(entry) - suffix.n)))
            continue;
        x.call = call;
        if (recover(&x, &err) < 0)
            log_warn("the interrupted restore of the volume %s: %s", x.volume, err.text);
    }
    if (dir)
        closedir(dir);
}

void replaced_volume_put_part(int dir_fd, const char *kept, struct buf *fields)
{
    const char *infix = strstr(kept, REPLACED_VOLUME_INFIX);
    struct action x;
    struct err err = {0};
    if (!infix || !action_init(&x, dir_fd, str_make(kept, (size_t)(infix - kept))))
        return;
    if (load(&x, x.last_file, &err) < 0)
        log_warn("the last restore of the volume %s: %s", x.volume, err.text);
    else if (cstr_eq(x.kept, kept))
        field_put_cstr(fields, DELETED_VOLUME_FIELD_UNDO_PART, x.part);
}

int replaced_volume_forget(int dir_fd, const char *name, struct err *err)
{
    const struct str suffix = STR(DELETED_VOLUME_SUFFIX);
    struct action x;
    char prefix[NAME_BYTES], kept[NAME_BYTES];
    int rc = 0;
    if (!action_init(&x, dir_fd, str_of(name)))
        return 0;
    STR_MUST_FORMAT(prefix, sizeof prefix, "%s" REPLACED_VOLUME_INFIX, name);
    DIR *dir = path_open_dir(dir_fd, ".");
    if (!dir)
        return err_set_errno(err, "cannot list the volumes");
    for (const char *entry; rc == 0 && (entry = path_next_name(dir));)
        if (str_starts(str_of(entry), str_of(prefix)) && str_ends(str_of(entry), suffix) &&
            str_copy(kept, sizeof kept, str_make(entry, strlen(entry) - suffix.n)))
            rc = act_on_kept(dir_fd, DELETED_VOLUME_PURGE, kept, STR(""), err);
    closedir(dir);
    if (rc < 0)
        return rc;
    (void)unlinkat(dir_fd, x.pending_file, 0); /* or else the next listing does */
    (void)unlinkat(dir_fd, x.last_file, 0);
    return 0;
}
