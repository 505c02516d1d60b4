/*
 * Finds the state of one of the appliance's data disks, and its next step. See data_disks_int.h.
 * While a disk is mounted and its selector is unchanged, no disk is read.
 */
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#include "drivers/boot/disk_layout.h"
#include "drivers/boot/sysfs.h"
#include "drivers/host/inventory.h"
#include "drivers/install/disk_search.h"
#include "drivers/install/raw_disk.h"
#include "machine/init/operations/data_disks_int.h"
#include "machine/init/operations/existing_disks.h"
#include "machine/install/existing_disk_choice.h"
#include "machine/install/volume.h"

/* The directory in /sys of the partition that is mounted; NULL: it is gone. */
static const char *mounted_partition(struct data_disk *d)
{
    struct arena *a = d->call->arena;
    struct stat st;
    const char *link =
        stat(d->mount_point, &st) < 0
            ? NULL
            : arena_printf(a, "/sys/dev/block/%u:%u", major(st.st_dev), minor(st.st_dev));
    return link ? *sysfs_list(a, link) : NULL;
}

bool data_disk_is_read_only(struct data_disk *d)
{
    struct arena *a = d->call->arena;
    const char *partition = mounted_partition(d);
    const char *ext4 =
        partition ? arena_printf(a, "/proc/fs/ext4/%s", sysfs_name(partition)) : NULL;
    return ext4 && strstr(sysfs_text(a, ext4, "options"), "\nnorecovery");
}

const char *data_disk_failure(struct data_disk *d)
{
    struct arena *a = d->call->arena;
    struct statvfs fs;
    const char *partition = mounted_partition(d);
    const char *ext4 = partition ? arena_printf(a, "/sys/fs/ext4/%s", sysfs_name(partition)) : NULL;
    if (!ext4)
        return a->failed ? NULL : "the disk has been disconnected";
    const char *errors = sysfs_text(a, ext4, "errors_count");
    if ((errors[0] && !cstr_eq(errors, "0")) || statvfs(d->mount_point, &fs) < 0 ||
        (fs.f_flag & ST_RDONLY))
        return "the kernel has found errors in its file system";
    return NULL;
}

static void read_id(struct arena *a, struct data_disk_candidate *c)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct data_disk_layout layout;
    struct mirror_half *half = arena_alloc(a, sizeof *half);
    /* A member of a running array may be failing, and then takes minutes to answer. */
    const char *arrays = arena_printf(a, "/sys/block/%s/*/holders/md_*", sysfs_name(c->path));
    if (c->is_system || !half || !arrays || *sysfs_list(a, arrays) ||
        raw_disk_open(&disk, c->path, RAW_DISK_READ, NULL) < 0)
        return;
    if (data_disk_layout_read(&disk.io, &layout))
        gpt_guid_format(layout.partition.guid, c->id);
    else if (data_disk_layout_read_half(&disk.io, &layout, half, c->id))
        c->half = half;
}

static void find_owners(struct data_disk *d)
{
    struct data_disk_record r;
    for (size_t i = 0; i < d->machine.count; i++)
        d->machine.disks[i].owner = NULL;
    for (const struct json *m = json_first(d->all); m; m = m->next) {
        if (m == d->config || data_disk_record_read(d->call, m->key.p, &r, NULL) < 0 || !r.id[0])
            continue;
        for (size_t i = 0; i < d->machine.count; i++)
            if (cstr_eq(d->machine.disks[i].id, r.id))
                d->machine.disks[i].owner = m->key.p;
    }
}

/* Disks that storage drivers attach over the network are not among them. */
static void list_disks(struct data_disk *d)
{
    struct arena *a = d->call->arena;
    struct stat data = {0};
    struct data_disk_candidate *disks = arena_alloc(a, INVENTORY_DEVICES_MAX * sizeof *disks);
    size_t count = 0;
    const char *boot = *sysfs_list(a, DEVICE_DISK);
    stat(d->call->data_dir, &data);
    for (const struct json *j = json_first(inventory_disks(a, "", data.st_dev)); j; j = j->next) {
        const char *name = json_path_cstr(j, "name"), *path = arena_printf(a, "/dev/%s", name);
        const char *link = arena_printf(a, "/sys/block/%s", name);
        const char *dir = link ? *sysfs_list(a, link) : NULL;
        if (!disks || !path || !dir || disk_is_remote(dir) || str_starts(str_of(name), STR("sr")))
            continue;
        disks[count++] = (struct data_disk_candidate){
            .path = path,
            .model = json_path_cstr(j, "model"),
            .serial = json_path_cstr(j, "serial"),
            .wwid = json_path_cstr(j, "wwid"),
            .size_bytes = (uint64_t)json_path_i64(j, "sizeBytes", 0),
            .is_system = json_path_bool(j, "system", false) || cstr_eq(path, boot),
            .read_only = json_path_bool(j, "readOnly", false)};
    }
    d->machine = (struct data_disk_candidates){disks, count};
}

static bool may_be_own(struct data_disk *d, const struct data_disk_candidate *c)
{
    for (size_t i = 0; i < MIRROR_MEMBERS; i++)
        if (d->record.mirror.members[i].id &&
            cstr_eq(d->record.mirror.members[i].serial, c->serial))
            return true;
    return data_disk_selects(d, json_get(d->config, "disk"), c) ||
           data_disk_selects(d, json_get(d->config, "mirror"), c);
}

static void read_disks(struct data_disk *d, bool all)
{
    if (!d->machine.disks)
        list_disks(d);
    for (size_t i = 0; i < d->machine.count; i++) {
        struct data_disk_candidate *c = &d->machine.disks[i];
        if (!c->is_read && (all || may_be_own(d, c))) {
            read_id(d->call->arena, c);
            c->is_read = true;
        }
    }
    find_owners(d);
}

void data_disk_list(struct data_disk *d)
{
    read_disks(d, true);
}

void data_disk_list_own(struct data_disk *d)
{
    read_disks(d, false);
}

bool data_disk_selects(struct data_disk *d, const struct json *selector,
                       const struct data_disk_candidate *disk)
{
    struct disk_selector s;
    if (!selector || disk->is_system || disk_selector_parse(&selector, &s))
        return false;
    disk_search_resolve(d->call->arena, s.path, sizeof s.path);
    return disk_selector_matches(&s, disk->path, disk->size_bytes, disk->model, disk->serial);
}

const char *data_disk_find_existing(struct data_disk *d, const struct data_disk_candidate *disk)
{
    const struct json *contents =
        json_first(d->existing) ? disk_contents_list(d->call, sysfs_name(disk->path)) : NULL;
    for (const struct json *found = json_first(contents); found; found = found->next)
        for (const struct json *entry = json_first(d->existing); entry; entry = entry->next)
            if (existing_disk_selects(entry, found))
                return entry->key.p;
    return NULL;
}

static bool selector_has_changed(const struct data_disk *d)
{
    return !json_equal(json_get(d->config, "disk"), d->record.selector);
}

struct data_disk_request data_disk_request_of(struct data_disk *d)
{
    struct arena *a = d->call->arena;
    return (struct data_disk_request){.name = d->name,
                                      .machine_id = sysfs_text(a, "/etc", "machine-id"),
                                      .wipe = json_path_cstr(d->config, "wipe"),
                                      .import = json_path_cstr(d->config, "import"),
                                      .bound_id = d->record.id,
                                      .bound_serial = d->record.serial,
                                      .former_id = d->record.former_id,
                                      .selector_changed = selector_has_changed(d),
                                      .mirrored = mirror_record_exists(&d->record.mirror),
                                      .formats = d->record.formats};
}

static const struct data_disk_candidate *choose(struct data_disk *d, struct data_disk_request *r,
                                                struct err *err)
{
    struct arena *a = d->call->arena;
    const struct json *selector = json_get(d->config, "disk");
    *r = data_disk_request_of(d);
    const char *expected = disk_selector_parse(&selector, &r->selector);
    if (expected) {
        err_set(err, E_INVALID, "disk: expected %s", expected);
        return NULL;
    }
    disk_search_resolve(a, r->selector.path, sizeof r->selector.path);
    data_disk_list(d);
    return data_disk_choose(d->machine.disks, d->machine.count, r, err);
}

static void plan_mounted(struct data_disk *d, bool locked)
{
    struct arena *a = d->call->arena;
    struct data_disk_request request;
    const bool read_only = data_disk_is_read_only(d);
    const char *why = !d->config  ? "it is no longer in the configuration"
                      : read_only ? NULL
                                  : data_disk_failure(d);
    const char *partition = mounted_partition(d);
    const bool is_array = partition && strstr(partition, "/virtual/block/md_");
    const bool changed =
        !why && !is_array && !mirror_record_exists(&d->record.mirror) && selector_has_changed(d);
    const struct data_disk_candidate *chosen = changed ? choose(d, &request, NULL) : NULL;
    if (!why && (!d->record.id[0] || (changed && (!chosen || !cstr_eq(chosen->id, d->record.id)))))
        why = "the selector no longer selects this disk";
    if (!why && is_array && !read_only)
        why = mirror_plan_mounted(d, locked);
    if (why) {
        d->step = DATA_DISK_STEP_UNMOUNT;
        data_disk_report(d, "Unmounting", "%s", why);
        return;
    }
    const char *up = partition && !is_array ? arena_printf(a, "%s/..", partition) : NULL;
    const char *disk = up ? *sysfs_list(a, up) : NULL;
    if (disk)
        json_set_cstr(a, d->status, "device", arena_printf(a, "/dev/%s", sysfs_name(disk)));
    if (changed)
        d->step = DATA_DISK_STEP_RECORD;
    if (!is_array && !read_only && json_get(d->config, "mirror"))
        mirror_report_plain(d, json_path_cstr(d->status, "device"));
    if (read_only)
        data_disk_report(d, "Failed", DATA_DISK_READ_ONLY);
    else
        data_disk_report_mounted(d, d->record.id);
}

/* e2fsck would destroy whatever else has been put into the partition. */
void data_disk_plan_mount(struct data_disk *d, const char *path,
                          const struct gpt_partition *partition, const char *id, bool in_use,
                          enum data_disk_step step)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct volume_ext4 fs;
    uint8_t guid[GPT_GUID];
    char found[GPT_GUID_TEXT];
    if (!partition || raw_disk_open(&disk, path, RAW_DISK_READ, NULL) < 0 ||
        volume_read_ext4(&disk.io, partition, &fs, NULL) < 0 ||
        !cstr_eq(gpt_guid_format(gpt_guid_to_uuid(fs.uuid, guid), found), id)) {
        data_disk_report(d, "Failed",
                         "the partition on %s does not start with the data disk's file system. "
                         "Repair it on another machine, or erase it with its wipeCode",
                         path);
    } else if (fs.has_errors && in_use) {
        data_disk_report(d, "Failed", DATA_DISK_STILL_IN_USE);
    } else {
        d->step = step;
        json_set_cstr(d->call->arena, d->status, "phase", fs.has_errors ? "Checking" : "Mounting");
    }
}

static void plan_plain(struct data_disk *d)
{
    struct arena *a = d->call->arena;
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct data_disk_request request;
    struct err why = {0};
    if (!(d->disk = choose(d, &request, &why))) {
        data_disk_report(d, why.code == E_NOT_FOUND ? "Missing" : "Refused", "%s", why.text);
        const char *expected = d->record.id[0] ? d->record.id : d->record.former_id;
        if (why.code == E_NOT_FOUND && expected[0])
            json_set_cstr(a, d->status, "id", expected);
        return;
    }
    const bool in_use = raw_disk_is_claimed(d->disk->path);
    d->found = raw_disk_open(&disk, d->disk->path, RAW_DISK_READ, NULL) < 0
                   ? (struct data_disk_inspection){.content = DATA_DISK_UNREADABLE}
                   : data_disk_layout_inspect(&disk.io);
    request.existing = data_disk_find_existing(d, d->disk);
    d->decision = data_disk_decide(d->disk, &d->found, in_use, &request);
    json_set_cstr(a, d->status, "device", d->disk->path);
    if (d->found.id[0])
        json_set_cstr(a, d->status, "id", d->found.id);
    if (d->decision.wipe_code[0])
        json_set_cstr(a, d->status, "wipeCode", d->decision.wipe_code);
    if (d->decision.action == DATA_DISK_REFUSE) {
        data_disk_report(d, d->decision.refusal.code == E_IO ? "Failed" : "Refused", "%s",
                         d->decision.refusal.text);
    } else if (d->decision.action == DATA_DISK_MOUNT) {
        struct data_disk_layout l;
        data_disk_plan_mount(d, d->disk->path,
                             data_disk_layout_read(&disk.io, &l) ? &l.partition : NULL, d->found.id,
                             in_use, DATA_DISK_STEP_MOUNT);
    } else {
        d->step = DATA_DISK_STEP_FORMAT;
        json_set_cstr(a, d->status, "phase", "Formatting");
    }
}

static void plan_unmounted(struct data_disk *d)
{
    plan_plain(d);
    if (d->step != DATA_DISK_STEP_FORMAT ||
        !cstr_eq(json_path_cstr(d->config, "wipe"), d->decision.wipe_code))
        mirror_plan_unmounted(d);
}

void data_disk_plan(struct data_disk *d, bool locked)
{
    struct err why = {0};
    d->step = DATA_DISK_STEP_NONE;
    if (data_disk_record_read(d->call, d->name, &d->record, &why) < 0)
        data_disk_report(d, "Failed", "%s", why.text);
    else if (data_disk_is_mounted(d->mount_point))
        plan_mounted(d, locked);
    else if (!locked)
        data_disk_report(d, "Pending", "waiting until work on a data disk has finished");
    else if (d->config)
        plan_unmounted(d);
}
