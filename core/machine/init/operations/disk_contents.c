/* Lists what the disks hold, except the system disk and network disks. See existing_disks.h. */
#include <sys/stat.h>

#include "drivers/boot/disk_layout.h"
#include "drivers/boot/sysfs.h"
#include "drivers/host/inventory.h"
#include "drivers/install/raw_disk.h"
#include "machine/init/operations/existing_disks.h"
#include "machine/install/superblock.h"

static void put_text(struct arena *a, struct json *object, const char *key, const char *text)
{
    if (text && text[0])
        json_set_cstr(a, object, key, text);
}

static const char *raid_type_of(struct arena *a, const char *name)
{
    CLEANUP_RAW_DISK struct raw_disk device = {.fd = -1};
    const char *path = arena_printf(a, "/dev/%s", name);
    if (!path || raw_disk_open(&device, path, RAW_DISK_READ, NULL) < 0)
        return NULL;
    return superblock_raid_type(&device.io);
}

/* The metadata at the end of a disk may also be that of its last partition. */
static bool is_raid_member(struct arena *a, const char *name, const char *const *partitions)
{
    bool is_member = *partitions && raid_type_of(a, name);
    for (; is_member && *partitions; partitions++)
        is_member = !raid_type_of(a, sysfs_name(*partitions));
    return is_member;
}

/* name: of the disk, or of one of its partitions. */
static struct json *describe(struct arena *a, const struct json *disk, const char *name,
                             bool in_raid)
{
    CLEANUP_RAW_DISK struct raw_disk device = {.fd = -1};
    struct superblock s = {.obstacle = "cannot be read"};
    struct json *found = json_new(a, JSON_OBJECT);
    const char *path = arena_printf(a, "/dev/%s", name);
    if (path && raw_disk_open(&device, path, RAW_DISK_READ, NULL) == 0 &&
        superblock_read(&device.io, &s) == 0)
        json_set_i64(a, found, "sizeBytes", (int64_t)(device.io.sectors * device.io.sector_bytes));
    put_text(a, found, "device", path);
    put_text(a, found, "disk", json_path_cstr(disk, "name"));
    put_text(a, found, "label", s.label);
    put_text(a, found, "message", in_raid ? "is on a disk that " SUPERBLOCK_IN_RAID : s.obstacle);
    put_text(a, found, "serial", json_path_cstr(disk, "serial"));
    put_text(a, found, "type", s.type);
    put_text(a, found, "uuid", s.uuid);
    return found;
}

struct json *disk_contents_list(struct operation_call *call, const char *only)
{
    struct arena *a = call->arena;
    struct json *contents = json_new(a, JSON_ARRAY);
    struct stat data = {0};
    const char *boot = *sysfs_list(a, DEVICE_DISK);
    stat(call->data_dir, &data);
    for (const struct json *d = json_first(inventory_disks(a, "", data.st_dev)); d; d = d->next) {
        const char *name = json_path_cstr(d, "name"),
                   *link = arena_printf(a, "/sys/block/%s", name);
        if (only && !cstr_eq(name, only))
            continue;
        const char *dir = link ? *sysfs_list(a, link) : NULL;
        const char *pattern = dir ? arena_printf(a, "%s/%s*", dir, name) : NULL;
        if (!pattern || disk_is_remote(dir) || str_starts(str_of(name), STR("sr")) ||
            json_path_bool(d, "system", false) || (boot && cstr_eq(sysfs_name(boot), name)))
            continue;
        const char *const *partition = sysfs_list(a, pattern);
        const bool in_raid = is_raid_member(a, name, partition);
        if (!*partition)
            json_append(a, contents, describe(a, d, name, false));
        for (; *partition; partition++)
            json_append(a, contents, describe(a, d, sysfs_name(*partition), in_raid));
    }
    return contents;
}

int operation_disk_contents(struct operation_call *call, struct err *err)
{
    (void)err;
    struct json *contents = disk_contents_list(call, NULL);
    while (json_count(contents) > INVENTORY_DEVICES_MAX)
        json_remove_at(contents, INVENTORY_DEVICES_MAX);
    json_set(call->arena, call->result, "contents", contents);
    return 0;
}
