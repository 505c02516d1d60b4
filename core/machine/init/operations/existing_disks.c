/*
 * Mounts the entries of `storage.existing_disks`. See existing_disks.h. Each name has:
 *
 *   EXISTING_DISKS_DIR/NAME        its mount point, which is immutable
 *   EXISTING_DISKS_DIR/NAME.json   its binding (machine/install/existing_disk_choice.h)
 *   /run/existing-NAME.json        {entry, sequence, status} of its last mount, written before it
 *
 * CONTENTS_RECORD has what the disks held when they were last read.
 */
#include "machine/init/operations/existing_disks.h"

#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "drivers/boot/foreign_fs.h"
#include "drivers/boot/sysfs.h"
#include "drivers/install/disk_search.h"
#include "drivers/install/raw_disk.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disks.h"
#include "lib/port/existing_disk.h"
#include "lib/port/file.h"
#include "machine/config/config.h"
#include "machine/init/operations/data_disks_int.h"
#include "machine/install/existing_disk_choice.h"
#include "machine/install/superblock.h"

#define CONTENTS_RECORD "/run/disk-contents.json"

enum { RECORD_BYTES = 64 << 10 };

struct existing_disk {
    struct operation_call *call;
    const struct json *contents; /* NULL: not read yet. This and the next are kept for all names */
    bool settled;
    const struct json *entry; /* NULL: it has been removed */
    const char *mount_point, *binding_path, *mount_record_path;
    struct json *status;
};

/* NULL in *ret_record: there is none. */
static int read_record(struct arena *a, const char *path, struct json **ret_record, struct err *err)
{
    char text[RECORD_BYTES];
    size_t n;
    *ret_record = NULL;
    int rc = file_read(FILE_HERE, path, text, sizeof text, &n, NULL);
    if (rc == 0)
        rc = json_parse(a, arena_str(a, str_make(text, n)), NULL, ret_record, NULL);
    if (rc == 0 || rc == -E_NOT_FOUND)
        return 0;
    return err_set(err, E_IO, "cannot read %s: %s. Remove this entry and add it again", path,
                   err_text(rc));
}

static int write_record(struct arena *a, const char *path, const struct json *record,
                        struct err *err)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, RECORD_BYTES);
    json_write(&text, record);
    return text.failed || a->failed ? err_set(err, E_NOMEM, "out of memory")
                                    : file_write_atomic(FILE_HERE, path, buf_str(&text), 0600, err);
}

/* The kernel's number for the medium that holds a device, which is never used again; or "". */
static const char *sequence_of(struct arena *a, const char *device)
{
    const char *dir = arena_printf(a, "/sys/class/block/%s", sysfs_name(device));
    const char *own = dir ? sysfs_text(a, dir, "diskseq") : "";
    return own[0] || !dir ? own : sysfs_text(a, dir, "../diskseq");
}

/* ext4 stops writing after an error, but does not become read-only. */
static bool has_stopped_writing(struct arena *a, const char *device, const struct statvfs *fs)
{
    const char *ext4 = arena_printf(a, "/sys/fs/ext4/%s", sysfs_name(device));
    const char *errors = ext4 ? sysfs_text(a, ext4, "errors_count") : "";
    return fs->f_flag & ST_RDONLY || (errors[0] && !cstr_eq(errors, "0"));
}

/* 1 if the mount is still the one that the entry calls for. */
static int check_mount(struct existing_disk *d, struct err *err)
{
    struct arena *a = d->call->arena;
    struct json *record;
    struct statvfs fs;
    struct stat root; /* reading it fails once XFS has shut down */
    const int rc = read_record(a, d->mount_record_path, &record, err);
    const char *device = json_path_cstr(record, "status.device");
    const char *sequence = sequence_of(a, device);
    if (rc < 0 || a->failed)
        return rc < 0 ? rc : err_set(err, E_NOMEM, "out of memory");
    if (!d->entry || !record || !json_equal(json_get(record, "entry"), d->entry) ||
        !cstr_eq(sequence, json_path_cstr(record, "sequence")))
        return 0;
    d->status = json_clone(a, json_get(record, "status"));
    if (statvfs(d->mount_point, &fs) < 0 || stat(d->mount_point, &root) < 0 ||
        (json_path_bool(d->entry, "writable", false) && has_stopped_writing(a, device, &fs)))
        return err_set(
            err, E_IO,
            "the kernel has found errors in its file system. Check it on another machine");
    json_set_i64(a, d->status, "capacityBytes", (int64_t)(fs.f_blocks * fs.f_frsize));
    return 1;
}

/* Without the record, the next poll reads the disks again. */
static void read_disks(struct existing_disk *d)
{
    d->contents = disk_contents_list(d->call, NULL);
    (void)!write_record(d->call->arena, CONTENTS_RECORD, d->contents, NULL);
}

/* A disk that appears late could make the first choice ambiguous. */
static const struct json *choose(struct existing_disk *d, const struct json *binding,
                                 struct err *err)
{
    if (!d->contents)
        read_disks(d);
    const struct json *found = existing_disk_choose(d->contents, d->entry, binding, err);
    if (!found || d->settled || existing_disk_is_bound(d->entry, binding))
        return found;
    disk_search_settle(d->call->arena);
    d->settled = true;
    read_disks(d);
    return existing_disk_choose(d->contents, d->entry, binding, err);
}

/* While it is open, the path stays this disk's. */
static int open_found(struct existing_disk *d, const struct json *found, struct raw_disk *device,
                      struct err *err)
{
    struct superblock s;
    if (raw_disk_open(device, json_path_cstr(found, "device"), RAW_DISK_READ, NULL) < 0 ||
        superblock_read(&device->io, &s) < 0 || !cstr_eq(s.uuid, json_path_cstr(found, "uuid")))
        return err_set(err, E_NOT_FOUND, "it has just been disconnected");
    if (cstr_eq(s.label, PARTITION_DATA))
        return err_set(err, E_CONFLICT, "it is a data disk. Import it in storage.data_disks");
    const bool writable = json_path_bool(d->entry, "writable", false);
    if (writable && s.held_by_windows)
        return err_set(err, E_CONFLICT, FOREIGN_FS_HIBERNATED);
    if (writable && s.needs_check)
        return err_set(err, E_CONFLICT,
                       "its file system needs a check. Do that on another machine, or set "
                       "writable: false");
    if (s.unclean && (!writable || cstr_eq(s.type, "exfat"))) /* which has no journal */
        json_set_cstr(d->call->arena, d->status, "message",
                      "it was not unmounted cleanly, so its last changes may be missing");
    return 0;
}

static int mount_found(struct existing_disk *d, const struct json *found,
                       const struct json *old_binding, struct err *err)
{
    struct arena *a = d->call->arena;
    CLEANUP_RAW_DISK struct raw_disk device = {.fd = -1};
    const char *path = json_path_cstr(found, "device"), *type = json_path_cstr(found, "type");
    const struct json *binding = existing_disk_binding(a, d->entry, found);
    struct json *record = json_new(a, JSON_OBJECT);
    json_set_cstr(a, d->status, "device", path);
    json_set_cstr(a, d->status, "type", type);
    int rc = open_found(d, found, &device, err);
    json_set(a, record, "entry", json_clone(a, d->entry));
    json_set_cstr(a, record, "sequence", sequence_of(a, path));
    json_set(a, record, "status", json_clone(a, d->status));
    if (rc == 0 && !existing_disk_is_bound(d->entry, old_binding))
        rc = write_record(a, d->binding_path, binding, err);
    if (rc == 0 && (rc = write_record(a, d->mount_record_path, record, err)) == 0)
        rc = foreign_fs_mount(path, type, d->mount_point,
                              json_path_bool(d->entry, "writable", false), err);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
}

/* Running containers keep their own mounts of what is unmounted. */
static int reconcile(struct existing_disk *d, struct err *err)
{
    struct json *binding;
    int rc;
    if (data_disk_is_mounted(d->mount_point)) {
        if ((rc = check_mount(d, err)) != 0)
            return rc;
        if (disks_detach(d->mount_point) < 0)
            return err_set_errno(err, "cannot unmount %s", d->mount_point);
    }
    if (!d->entry) {
        rc = file_exists(FILE_HERE, d->binding_path) ? file_remove(FILE_HERE, d->binding_path) : 0;
        return rc < 0 ? err_set(err, E_IO, "cannot remove %s: %s", d->binding_path, err_text(rc))
                      : 0;
    }
    if ((rc = data_disk_make_mount_point(d->mount_point, err)) < 0 ||
        (rc = read_record(d->call->arena, d->binding_path, &binding, err)) < 0)
        return rc;
    const struct json *found = choose(d, binding, err);
    if (!found)
        return err->code == E_NOT_FOUND ? -E_NOT_FOUND : -E_CONFLICT;
    if ((rc = mount_found(d, found, binding, err)) < 0 || (rc = check_mount(d, err)) != 0)
        return rc;
    return err_set(err, E_NOT_FOUND, "it has just been disconnected");
}

static const char *phase_of(int rc)
{
    if (rc > 0)
        return "Ready";
    if (rc == -E_NOT_FOUND)
        return "Missing";
    return rc == -E_CONFLICT ? "Refused" : "Failed";
}

static void visit(struct existing_disk *d, const char *name, const struct json *entry)
{
    struct arena *a = d->call->arena;
    struct err why = {0};
    d->entry = entry;
    d->mount_point = arena_printf(a, EXISTING_DISKS_DIR "/%s", name);
    d->binding_path = arena_printf(a, EXISTING_DISKS_DIR "/%s.json", name);
    d->mount_record_path = arena_printf(a, "/run/existing-%s.json", name);
    d->status = json_new(a, JSON_OBJECT);
    const int rc = a->failed ? 0 : reconcile(d, &why);
    if (rc == 0)
        return;
    json_set_cstr(a, d->status, "name", name);
    json_set_cstr(a, d->status, "path", d->mount_point);
    json_set_cstr(a, d->status, "phase", phase_of(rc));
    if (json_path_bool(entry, "writable", false))
        json_set_bool(a, d->status, "writable", true);
    if (rc < 0)
        json_set_cstr(a, d->status, "message", why.text);
    json_append(a, json_array_at(a, d->call->result, "disks"), d->status);
}

static void recall_contents(struct existing_disk *d)
{
    struct json *contents;
    if (json_path_bool(d->call->arguments, "unchanged", false) &&
        read_record(d->call->arena, CONTENTS_RECORD, &contents, NULL) == 0 && contents) {
        d->contents = contents;
        d->settled = true;
    } else {
        (void)!file_remove(FILE_HERE, CONTENTS_RECORD);
    }
}

int operation_existing_disks(struct operation_call *call, struct err *err)
{
    struct existing_disk d = {.call = call};
    const struct json *settings;
    CLEANUP_FD int lock_fd = -1;
    int rc = config_settings(call->arena, call->settings, &settings, err);
    if (rc < 0 ||
        (rc = file_make_dir(FILE_HERE, EXISTING_DISKS_DIR, 0755, (uid_t)-1, &lock_fd, err)) < 0)
        return rc;
    if (flock(lock_fd, LOCK_EX | LOCK_NB) < 0) /* an operation outlives a restart of its caller */
        return err_set(err, E_BUSY, "an existing disk is still being mounted");
    recall_contents(&d);
    const struct json *all = json_path(settings, "storage.existing_disks");
    for (const char *const *dir = sysfs_list(call->arena, EXISTING_DISKS_DIR "/*"); *dir; dir++)
        if (config_name_ok(str_of(sysfs_name(*dir))) && !json_get(all, sysfs_name(*dir)))
            visit(&d, sysfs_name(*dir), NULL);
    for (const struct json *entry = json_first(all); entry; entry = entry->next)
        visit(&d, entry->key.p, entry);
    return 0;
}
