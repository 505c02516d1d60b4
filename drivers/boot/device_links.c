/* See device_links.h. */
#include "drivers/boot/device_links.h"

#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "drivers/boot/device_names.h"
#include "drivers/boot/disk_layout.h"
#include "drivers/boot/disk_writes.h"
#include "drivers/boot/sysfs.h"
#include "drivers/boot/system_image.h"
#include "drivers/boot/tool.h"
#include "drivers/boot/udev_data.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/map.h"
#include "lib/port/file.h"

enum { ARENA_BYTES = 64 << 20, RECORD_BYTES = 64 << 10 };
enum { BLKID_NOT_FOUND = 2, SIGNATURE_AREA_BYTES = 256 << 10 };

struct update {
    struct arena arena;
    struct map wanted; /* paths of links and records */
    struct buf record; /* of the device at hand */
    int rc;            /* the first failure; the other links are made all the same */
    struct err *err;
    struct disk_writes writes;
    bool on_boot_disk; /* whose partitions only the node writes */
};

static void add_link(struct update *u, const char *dir, const char *name, const char *suffix,
                     const char *device)
{
    char now[PATH_MAX] = "";
    if (!name || strlen(name) + strlen(suffix) > NAME_MAX)
        return;
    const char *link = arena_printf(&u->arena, "/dev/%s/%s%s", dir, name, suffix);
    const char *target = arena_printf(&u->arena, "%s../%s", strchr(dir, '/') ? "../" : "", device);
    if (link && map_get(&u->wanted, str_of(link)))
        return;
    struct err *err = u->rc < 0 ? NULL : u->err;
    int rc = link && target && map_set(&u->wanted, str_of(link), u, NULL) == 0
                 ? 0
                 : err_set(err, E_NOMEM, "out of memory");
    if (rc == 0 && (readlink(link, now, sizeof now - 1) < 0 || !cstr_eq(now, target)))
        rc = block_device_link(link, target, err);
    if (rc == 0)
        udev_data_put_link(&u->record, link + strlen("/dev/"));
    if (u->rc == 0)
        u->rc = rc;
}

static void add_names(struct update *u, bool disk, const struct device_names *names,
                      const char *suffix, const char *device)
{
    for (const char *const *id = names->ids; *id; id++)
        add_link(u, disk ? "disk/by-id" : "serial/by-id", *id, suffix, device);
    add_link(u, disk ? "disk/by-path" : "serial/by-path", names->path, suffix, device);
}

static const char blkid[] = SYSTEM_DIR "/sbin/blkid";

/* Empty if the content has no such tag; without a pointer if blkid failed. */
static struct str probe(struct update *u, const char *tag, const char *path)
{
    const char *const argv[] = {blkid, "-c/dev/null", "-ovalue", "-s", tag, path, NULL};
    CLEANUP_BUF struct buf value;
    buf_init(&value, 8192);
    const int status = tool_run(argv, &value, NULL);
    if (status != 0 && status != BLKID_NOT_FOUND)
        return (struct str){0};
    return status == 0 ? arena_str(&u->arena, str_trim(buf_str(&value))) : STR("");
}

static void add_content_name(struct update *u, const char *dir, const char *tag, const char *path)
{
    const char *name = device_names_escape(&u->arena, probe(u, tag, path));
    add_link(u, dir, name, "", sysfs_name(path));
    udev_data_put(&u->record, cstr_eq(tag, "UUID") ? "ID_FS_UUID" : "ID_FS_LABEL", name);
    udev_data_put(&u->record, cstr_eq(tag, "UUID") ? "ID_FS_UUID_ENC" : "ID_FS_LABEL_ENC", name);
}

/* Whether both ends of the device, where formats keep their signatures, read as zeros. */
static bool is_blank(int fd)
{
    static const char zeros[4096];
    char block[sizeof zeros];
    const off_t size = lseek(fd, 0, SEEK_END);
    for (off_t at = 0; at < size; at += (off_t)sizeof block) {
        if (at == SIGNATURE_AREA_BYTES && at < size - SIGNATURE_AREA_BYTES)
            at = size - SIGNATURE_AREA_BYTES;
        const ssize_t n = pread(fd, block, sizeof block, at);
        if (n <= 0 || memcmp(block, zeros, (size_t)n))
            return false;
    }
    return size > 0;
}

/* With a version 1.2 superblock, as a half of a mirror has. */
static bool is_raid_member(int fd)
{
    static const uint8_t magic[] = {0xfc, 0x4e, 0x2b, 0xa9};
    uint8_t found[sizeof magic];
    return pread(fd, found, sizeof found, 4096) == sizeof found &&
           !memcmp(found, magic, sizeof magic);
}

/* Returns whether the content could be probed. This blkid knows few formats, and not Ceph's. */
static bool add_content(struct update *u, const char *device)
{
    static const char bluestore[] = "bluestore block device";
    char start[sizeof bluestore - 1];
    const uint64_t written = disk_writes_count(device);
    enum disk_content content = DISK_BLANK;
    const char *path = arena_printf(&u->arena, "/dev/%s", device);
    CLEANUP_FD int fd =
        path && file_exists(FILE_HERE, blkid) ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0 || read(fd, start, sizeof start) != sizeof start)
        return false;
    const struct str type =
        memcmp(start, bluestore, sizeof start) ? probe(u, "TYPE", path) : STR("ceph_bluestore");
    if (!type.n && is_raid_member(fd)) {
        content = DISK_RECOGNIZED;
        udev_data_put(&u->record, "ID_FS_TYPE", "linux_raid_member");
    } else if (type.n) {
        content = DISK_RECOGNIZED;
        udev_data_put(&u->record, "ID_FS_TYPE", device_names_escape(&u->arena, type));
        add_content_name(u, "disk/by-uuid", "UUID", path);
        add_content_name(u, "disk/by-label", "LABEL", path);
    } else if (!is_blank(fd)) {
        content = DISK_UNKNOWN;
        udev_data_put(&u->record, "ID_FS_TYPE", "unknown");
    }
    if (!u->on_boot_disk)
        disk_writes_add(&u->writes, device, written, content);
    return type.p != NULL;
}

/* dir: of a disk or a partition, in /sys. */
static void add_record(struct update *u, const char *dir)
{
    struct err *err = u->rc < 0 ? NULL : u->err;
    const char *path =
        arena_printf(&u->arena, UDEV_DATA_DIR "/b%s", sysfs_text(&u->arena, dir, "dev"));
    const int rc = path && !u->arena.failed && map_set(&u->wanted, str_of(path), u, NULL) == 0
                       ? udev_data_write(&u->record, path, err)
                       : err_set(err, E_NOMEM, "out of memory");
    if (u->rc == 0)
        u->rc = rc;
}

struct disk_facts {
    const char *dir;
    struct device_names names;
    bool readable;
    const struct gpt *table; /* or NULL */
};

static void begin_device(struct update *u, const struct disk_facts *d, const char *suffix,
                         const char *device)
{
    char guid[GPT_GUID_TEXT];
    buf_clear(&u->record);
    add_names(u, true, &d->names, suffix, device);
    udev_data_put_disk(&u->record, &u->arena, d->dir, &d->names);
    if (d->table) {
        udev_data_put(&u->record, "ID_PART_TABLE_TYPE", "gpt");
        udev_data_put(&u->record, "ID_PART_TABLE_UUID", gpt_guid_format(d->table->disk_guid, guid));
    }
}

/* False: dir is no partition. */
static bool add_partition(struct update *u, const struct disk_facts *d, const char *dir)
{
    struct gpt_partition p;
    char guid[GPT_GUID_TEXT];
    const char *device = sysfs_name(dir), *number = sysfs_text(&u->arena, dir, "partition"),
               *suffix = arena_printf(&u->arena, "-part%s", number);
    if (!number[0] || !suffix)
        return false;
    begin_device(u, d, suffix, device);
    udev_data_put(&u->record, "ID_PART_ENTRY_NUMBER", number);
    if (d->table && gpt_get(d->table, (unsigned)atoi(number), &p)) {
        const char *label = device_names_escape(&u->arena, str_of(p.name));
        add_link(u, "disk/by-partuuid", gpt_guid_format(p.guid, guid), "", device);
        add_link(u, "disk/by-partlabel", label, "", device);
        udev_data_put(&u->record, "ID_PART_ENTRY_SCHEME", "gpt");
        udev_data_put(&u->record, "ID_PART_ENTRY_NAME", label);
        udev_data_put(&u->record, "ID_PART_ENTRY_UUID", guid);
        udev_data_put(&u->record, "ID_PART_ENTRY_TYPE", gpt_guid_format(p.type, guid));
    }
    if (d->readable && add_content(u, device))
        add_record(u, dir);
    return true;
}

static void add_disk(struct update *u, const char *dir)
{
    struct arena *a = &u->arena;
    struct block_device device;
    const char *name = sysfs_name(dir), *path = arena_printf(a, "/dev/%s", name);
    const char *pattern = arena_printf(a, "%s/%s*", dir, name);
    if (!path || !pattern || strstr(dir, "/virtual/block/") || !file_exists(FILE_HERE, path))
        return;
    const bool has_medium = !cstr_eq(sysfs_text(a, dir, "size"), "0");
    struct disk_facts d = {.dir = dir,
                           .names = device_names_of_disk(a, dir),
                           .readable = has_medium && !disk_is_remote(dir)};
    bool has_partitions = false;
    if (d.readable) {
        d.table = block_device_open(&device, path, O_RDONLY, NULL) == 0 ? &device.table : NULL;
        block_device_close(&device);
    }
    for (const char *const *part = sysfs_list(a, pattern); has_medium && *part; part++)
        has_partitions |= add_partition(u, &d, *part);
    begin_device(u, &d, "", name);
    if (!has_medium || (d.readable && (has_partitions || add_content(u, name))))
        add_record(u, dir);
}

/* A hypervisor's channels to its agents, and GPUs. */
static void add_other_devices(struct update *u)
{
    struct arena *a = &u->arena;
    for (const char *const *dir = sysfs_list(a, "/sys/class/virtio-ports/*"); *dir; dir++)
        add_link(u, "virtio-ports", device_names_escape(a, str_of(sysfs_text(a, *dir, "name"))), "",
                 sysfs_name(*dir));
    for (const char *const *dir = sysfs_list(a, "/sys/class/drm/*"); *dir; dir++) {
        const char *name = sysfs_name(*dir), *device = arena_printf(a, "dri/%s", name);
        if (device && !strchr(name, '-') && sysfs_text(a, *dir, "dev")[0]) /* not a connector */
            add_link(u, "dri/by-path", device_names_path(a, *dir),
                     name[0] == 'r' ? "-render" : "-card", device);
    }
}

static void remove_others(struct update *u, const char *pattern)
{
    glob_t links;
    if (glob(pattern, 0, NULL, &links) != 0)
        return;
    for (size_t i = 0; i < links.gl_pathc; i++)
        if (!map_get(&u->wanted, str_of(links.gl_pathv[i])))
            unlink(links.gl_pathv[i]);
    globfree(&links);
}

int device_links_lock(struct err *err)
{
    const int fd = open("/dev", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && flock(fd, LOCK_EX) == 0)
        return fd;
    const int rc = err_set_errno(err, "cannot lock /dev");
    if (fd >= 0)
        close(fd);
    return rc;
}

int device_links_update(struct err *err)
{
    CLEANUP_FD int lock = device_links_lock(err);
    if (lock < 0)
        return lock;
    struct update u = {.err = err};
    arena_init(&u.arena, ARENA_BYTES);
    map_init(&u.wanted);
    buf_init(&u.record, RECORD_BYTES);
    disk_writes_begin(&u.writes);
    const char *boot = *sysfs_list(&u.arena, DEVICE_DISK);
    const char *const *disks = sysfs_list(&u.arena, "/sys/block/*");
    for (int first = 1; first >= 0; first--) {
        u.on_boot_disk = first;
        for (const char *const *dir = disks; *dir; dir++)
            if (first == (boot && cstr_eq(sysfs_name(*dir), sysfs_name(boot))))
                add_disk(&u, *dir);
    }
    for (const char *const *dir = sysfs_list(&u.arena, "/sys/class/tty/tty[UA]*"); *dir; dir++) {
        struct device_names names = device_names_of_serial_port(&u.arena, *dir);
        add_names(&u, false, &names, "", sysfs_name(*dir));
    }
    add_other_devices(&u);
    remove_others(&u, "/dev/virtio-ports/*");
    remove_others(&u, "/dev/dri/by-path/*");
    remove_others(&u, "/dev/disk/by-*/*");
    remove_others(&u, "/dev/serial/by-*/*");
    remove_others(&u, UDEV_DATA_DIR "/b*");
    const int rc = disk_writes_end(&u.writes, u.rc < 0 ? NULL : err);
    buf_done(&u.record);
    map_done(&u.wanted, NULL);
    arena_done(&u.arena);
    return u.rc < 0 ? u.rc : rc;
}
