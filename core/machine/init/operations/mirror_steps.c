/*
 * Assembles a mirrored data disk, and changes its members. See data_disks_int.h. Each step stores
 * its record first, so the array never has a member that the record lacks, and a power cut leaves
 * no member current that has missed a write because of a step.
 */
#include <stdio.h>
#include <sys/sysmacros.h>

#include "drivers/boot/device_links.h"
#include "drivers/boot/ext4_tools.h"
#include "drivers/boot/modules.h"
#include "drivers/boot/sysfs.h"
#include "drivers/install/disk_search.h"
#include "drivers/replica/replica.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disks.h"
#include "kernel-glue/boot/md.h"
#include "lib/base/log.h"
#include "lib/port/file.h"
#include "machine/init/operations/data_disks_int.h"

/* md resets sync_min to 0 when a check is complete. One that stops early must not leave 0. */
enum { CHECK_FIRST_SECTOR = 8 };

/* Gives the kernel the partition of a half, or only its file system, and returns the path.
 * expected: its superblock as it was planned with; or NULL. */
static int open_half(struct arena *a, const char *path, const struct mirror_half *expected,
                     bool only_data, const char **ret_partition, struct err *err)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct data_disk_layout l;
    struct mirror_half half;
    struct err why = {0};
    char id[GPT_GUID_TEXT];
    int rc = raw_disk_open(&disk, path, only_data ? RAW_DISK_READ : RAW_DISK_WRITE, err);
    if (rc < 0)
        return err_wrap(err, rc, "%s", path);
    if (!data_disk_layout_read_half(&disk.io, &l, &half, id) ||
        (expected && (!cstr_eq(half.id, expected->id) || half.events != expected->events)))
        return err_set(err, E_BUSY, "the disks have changed");
    if (only_data)
        l.partition = data_disk_layout_half_data(&disk.io, &l);
    else if (l.table.needs_write && gpt_write(&disk.io, &l.table, &why) < 0)
        log_warn("%s: %s", path, why.text);
    CLEANUP_FD const int lock = device_links_lock(err); /* an update opens every partition */
    if (lock < 0 || (rc = data_disk_update_kernel(&disk, &l, err)) < 0)
        return lock < 0 ? lock : err_wrap(err, rc, "%s", path);
    const char *partition = data_disk_partition_path(a, path, l.number);
    if (!partition)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_partition = partition;
    return 0;
}

int mirror_mount_read_only(struct arena *a, const char *disk, const char *mount_point,
                           struct err *err)
{
    static const char *const modules[] = {"ext4", "quota_v2", NULL};
    const char *partition;
    int rc = modules_load(modules, err);
    if (rc < 0 || (rc = open_half(a, disk, NULL, true, &partition, err)) < 0)
        return rc;
    return ext4_tools_mount_read_only(partition, mount_point, err);
}

static void stop_if_unused(const char *array)
{
    struct err why = {0};
    if (!raw_disk_is_claimed(array) && md_stop(array, &why) < 0)
        log_warn("cannot stop a mirror: %s", why.text);
}

void mirror_stop_if_unused(struct data_disk *d)
{
    stop_if_unused(mirror_array_path(d->call->arena, d->mirror.id ? d->mirror.id : d->record.id));
}

/* Also true if a record cannot be read. */
static bool may_be_bound(struct operation_call *call, const struct json *configured,
                         const char *array)
{
    struct data_disk_record r;
    for (const struct json *m = json_first(configured); m; m = m->next)
        if (data_disk_record_read(call, m->key.p, &r, NULL) < 0 ||
            cstr_eq(mirror_array_path(call->arena, r.id), array))
            return true;
    return false;
}

void mirror_stop_abandoned(struct operation_call *call, const struct json *configured)
{
    for (const char *const *array = sysfs_list(call->arena, MIRROR_ARRAYS); *array; array++)
        if (!may_be_bound(call, configured, *array))
            stop_if_unused(*array);
}

static int add_half(struct data_disk *d, const struct data_disk_candidate *c, struct err *err)
{
    const char *partition;
    const int rc = open_half(d->call->arena, c->path, c->half, false, &partition, err);
    return rc < 0 ? rc : md_add(d->mirror.array, partition, err);
}

/* If the kernel cannot take one of two halves, the other runs alone. */
static int add_halves(struct data_disk *d, struct err *err)
{
    const struct data_disk_candidate *source = d->mirror.source, *other = d->mirror.other;
    struct err why = {0};
    const int rc = add_half(d, source, err);
    const int other_rc = other ? add_half(d, other, &why) : rc;
    if (!other || (rc < 0) == (other_rc < 0))
        return rc;
    if (rc == 0)
        err_set(err, -other_rc, "%s", why.text);
    if (err->code == E_BUSY)
        return -E_BUSY;
    mirror_plan_without(d, rc < 0 ? source : other);
    if (d->step != DATA_DISK_STEP_MOUNT_MIRROR || d->mirror.source != (rc < 0 ? other : source))
        return rc < 0 ? rc : other_rc;
    log_warn("data disk %s: %s", d->name, err->text);
    err_clear(err);
    return 0;
}

static int assemble(struct data_disk *d, struct err *err)
{
    static const char *const modules[] = {"raid1", NULL};
    CLEANUP_FD int fd = -1;
    int rc = modules_load(modules, err);
    if (rc < 0 || (rc = md_create(d->mirror.array, &fd, err)) < 0 || (rc = add_halves(d, err)) < 0)
        return rc;
    /* So a full system disk does not keep both halves from running. */
    if (!d->mirror.plan.same_record && (rc = data_disk_record_mirror(d, err)) < 0)
        return rc;
    return md_run(d->mirror.array, err);
}

/* DRBD would take a copy that has gone back in time for the one that it last saw, and would send it
 * only the changes since then. This is mounted where the kubelet does not look. */
static int give_up_copies(struct data_disk *d, struct err *err)
{
    struct arena *a = d->call->arena;
    struct data_disk aside = *d;
    aside.mount_point = arena_printf(a, "%s/" DATA_DISKS_DIR "/.aside", d->call->data_dir);
    const char *pattern = arena_printf(
        a, "%s/" DATA_DISKS_DIR "/.aside/" DATA_DISK_DIRECTORY_PREFIX "*/*/", d->call->data_dir);
    int rc = a->failed ? err_set(err, E_NOMEM, "out of memory")
                       : data_disk_mount(&aside, d->mirror.array, 0, err);
    if (rc < 0)
        return rc;
    d->mirror.history.went_back = data_disk_is_read_only(&aside);
    for (const char *const *dir = sysfs_list(a, pattern);
         rc == 0 && !d->mirror.history.went_back && *dir; dir++)
        rc = replica_give_up_copy(*dir, err);
    while (disks_unmount(aside.mount_point) == 0)
        continue;
    if (rc == 0 && a->failed)
        rc = err_set(err, E_NOMEM, "out of memory");
    return rc < 0 ? rc : data_disk_record_mirror(d, err);
}

static int mount_mirror(struct data_disk *d, struct err *err)
{
    const struct data_disk_candidate *source = d->mirror.source;
    if (source && source->read_only) {
        data_disk_deserve_event(d, "DataDiskReadOnly", DATA_DISK_READ_ONLY);
        const int rc = cstr_eq(d->record.id, d->mirror.id) ? 0 : data_disk_record_mirror(d, err);
        return rc < 0 ? rc
                      : mirror_mount_read_only(d->call->arena, source->path, d->mount_point, err);
    }
    int rc = source ? assemble(d, err) : 0;
    if (rc == 0 && d->mirror.history.went_back)
        rc = give_up_copies(d, err);
    if (rc == 0)
        rc = data_disk_mount(d, d->mirror.array, source ? source->half->size_bytes : 0, err);
    if (rc < 0)
        mirror_stop_if_unused(d);
    return rc;
}

static int make_half(struct data_disk *d, char ret_id[GPT_GUID_TEXT], struct err *err)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {
        .fd = -1}; /* while it is open, the path is this disk's */
    struct data_disk_layout l;
    const char *path = d->disk->path;
    int rc = raw_disk_open(&disk, path, RAW_DISK_WRITE, err);
    if (rc < 0)
        return rc;
    if (d->decision.action == DATA_DISK_FORMAT_IF_BLANK)
        disk_search_settle(d->call->arena);
    d->machine.disks = NULL;
    data_disk_plan(d, true);
    if (d->call->arena->failed || d->step != DATA_DISK_STEP_CHANGE_MIRROR ||
        d->mirror.plan.step != MIRROR_STEP_ADD || !cstr_eq(d->disk->path, path))
        return err_set(err, E_BUSY, "the disks have changed");
    d->record.formats++; /* which ends its wipe code */
    if ((rc = data_disk_erase(d, &l, err)) < 0)
        return rc;
    gpt_guid_format(l.partition.guid, ret_id);
    return data_disk_layout_make_half(&disk.io, &l, &d->mirror.source_half, d->mirror.plan.number,
                                      err);
}

/* The member that is kept may have failed since the plan, which for a new disk is minutes old. */
static int remove_other(struct data_disk *d, struct err *err)
{
    const struct data_disk_mirror *m = &d->mirror;
    const dev_t other = m->devices[!m->plan.kept];
    struct md_member kept = {0};
    int rc = md_get_member(m->array, m->plan.record.members[m->plan.kept].number, &kept, err);
    /* An idle array does not notice that a member has been disconnected. */
    const char *link = arena_printf(d->call->arena, "/sys/dev/block/%u:%u", major(kept.device),
                                    minor(kept.device));
    if (rc == 0 && (!kept.in_sync || !link || !*sysfs_list(d->call->arena, link)))
        return err_set(err, E_BUSY, "the disks have changed");
    if (rc < 0 || (rc = data_disk_record_mirror(d, err)) < 0)
        return rc;
    return other ? md_remove(m->array, other, err) : 0;
}

static int join(struct data_disk *d, struct err *err)
{
    struct data_disk_mirror *m = &d->mirror;
    const char *path = d->disk->path, *partition;
    char *id = arena_alloc(d->call->arena, GPT_GUID_TEXT);
    if (!id)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = make_half(d, id, err);
    if (rc < 0)
        return err_wrap(err, rc, "cannot add %s", path);
    if ((rc = open_half(d->call->arena, path, NULL, false, &partition, err)) < 0 ||
        (rc = remove_other(d, err)) < 0)
        return rc;
    m->plan.record.members[!m->plan.kept] =
        (struct mirror_member){id, d->disk->serial, m->selector, m->plan.number, MIRROR_OUT};
    m->history.check_at = m->history.check_due_s = 0;
    m->history.mismatched_sectors = m->history.check_stopped = 0;
    if ((rc = data_disk_record_mirror(d, err)) < 0 || (rc = md_add(m->array, partition, err)) < 0)
        return rc;
    data_disk_deserve_event(d, "MirrorRebuilding",
                            arena_printf(d->call->arena, "copying it to %s", path));
    return 0;
}

static int record(struct data_disk *d, struct err *err)
{
    const struct data_disk_mirror *m = &d->mirror;
    for (size_t i = 0; i < MIRROR_MEMBERS; i++)
        if (m->plan.record.members[i].state == MIRROR_CURRENT &&
            d->record.mirror.members[i].state != MIRROR_CURRENT)
            data_disk_deserve_event(d, "MirrorSynchronized", "both halves are current");
    if (m->history.checked_s != d->record.history.checked_s)
        data_disk_deserve_event(d, "MirrorChecked", "both halves have been read");
    return data_disk_record_mirror(d, err);
}

static int put(struct data_disk *d, const char *attribute, const char *value, struct err *err)
{
    const char *path =
        arena_printf(d->call->arena, "/sys/block/%s/md/%s", sysfs_name(d->mirror.array), attribute);
    return path ? file_put(path, value, err) : err_set(err, E_NOMEM, "out of memory");
}

static int start_check(struct data_disk *d, struct err *err)
{
    struct mirror_history *h = &d->mirror.history;
    char sector[24];
    h->mismatched_before = h->mismatched_so_far = h->check_at ? h->mismatched_so_far : 0;
    h->check_at = h->check_at ? h->check_at : CHECK_FIRST_SECTOR;
    snprintf(sector, sizeof sector, "%lld", (long long)h->check_at);
    int rc = put(d, "sync_min", sector, err);
    if (rc < 0 || (rc = put(d, "sync_action", "check", err)) < 0)
        return rc;
    return data_disk_record_mirror(d, err);
}

int mirror_take_step(struct data_disk *d, struct err *err)
{
    if (d->step == DATA_DISK_STEP_MOUNT_MIRROR)
        return mount_mirror(d, err);
    if (d->step == DATA_DISK_STEP_STOP_MIRROR)
        return md_stop(d->mirror.array, err);
    if (d->step == DATA_DISK_STEP_CHECK_MIRROR)
        return start_check(d, err);
    if (d->mirror.plan.step == MIRROR_STEP_RECORD)
        return record(d, err);
    return d->mirror.plan.step == MIRROR_STEP_REMOVE ? remove_other(d, err) : join(d, err);
}
