/* Formats, checks, mounts and unmounts a data disk. See data_disks_int.h. */
#include <ctype.h>
#include <time.h>
#include <unistd.h>

#include "drivers/boot/device_links.h"
#include "drivers/boot/ext4_tools.h"
#include "drivers/boot/modules.h"
#include "drivers/boot/system_image.h"
#include "drivers/install/disk_search.h"
#include "drivers/install/raw_disk.h"
#include "drivers/volume/data_disk_dir.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disk_users.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/port/file.h"
#include "machine/init/operations/data_disks_int.h"
#include "machine/install/blank.h"
#include "machine/install/volume.h"

#define E2FSCK SYSTEM_DIR "/sbin/e2fsck"

void data_disk_deserve_event(struct data_disk *d, const char *reason, const char *message)
{
    json_set_cstr(d->call->arena, d->call->result, "reason", reason);
    json_set_cstr(d->call->arena, d->call->result, "message", message ? message : "");
}

static uint64_t partition_bytes(const struct gpt_disk *disk, const struct data_disk_layout *l)
{
    return (l->partition.last + 1 - l->partition.first) * disk->sector_bytes;
}

/* The kernel refuses to read the table again while a partition is open. */
static int check_unused(const struct raw_disk *disk, struct err *err)
{
    CLEANUP_FD int lock = device_links_lock(err); /* an update opens every disk */
    if (lock < 0)
        return lock;
    const int user = disk_users_find(disk->fd);
    if (user)
        return err_set(err, E_CONFLICT, "it is in use: process %d has it open", user);
    if (disks_reread_partitions(disk->fd) == -E_BUSY)
        return err_set(err, E_CONFLICT, "it is in use: one of its partitions is open");
    return 0;
}

static int check_blank(const struct data_disk *d, const struct gpt_disk *disk, struct err *err)
{
    const int blank = blank_check(disk, BLANK_THOROUGH, NULL);
    if (blank < 0)
        return err_set(err, -blank, "cannot read it: %s", err_text(blank));
    return blank ? 0
                 : err_set(err, E_EXISTS, "it holds data. To erase it, set %s: %s",
                           d->step == DATA_DISK_STEP_FORMAT ? "wipe" : "mirror_wipe",
                           d->decision.wipe_code);
}

/* What has been decided is checked once more while nothing else can claim the disk. */
int data_disk_erase(struct data_disk *d, struct data_disk_layout *ret_layout, struct err *err)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    int rc = raw_disk_open(&disk, d->disk->path, RAW_DISK_EXCLUSIVE, err);
    if (rc < 0)
        return rc;
    if (d->decision.action == DATA_DISK_FORMAT_IF_BLANK && (rc = check_blank(d, &disk.io, err)) < 0)
        return rc;
    const struct data_disk_inspection now = data_disk_layout_inspect(&disk.io);
    if (now.content != d->found.content || memcmp(now.digest, d->found.digest, SHA256_BYTES) != 0)
        return err_set(err, E_BUSY, "its content has changed");
    rc = check_unused(&disk, err);
    return rc < 0 ? rc : data_disk_layout_begin(&disk.io, ret_layout, err);
}

static int format(struct data_disk *d, const char *path, struct err *err)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {
        .fd = -1}; /* while it is open, the path is this disk's */
    struct data_disk_layout layout;
    char id[GPT_GUID_TEXT];
    int rc = raw_disk_open(&disk, path, RAW_DISK_WRITE, err);
    if (rc < 0)
        return rc;
    if (d->decision.action == DATA_DISK_FORMAT_IF_BLANK)
        disk_search_settle(d->call->arena);
    d->machine.disks = NULL;
    data_disk_plan(d, true);
    if (d->call->arena->failed || d->step != DATA_DISK_STEP_FORMAT || !cstr_eq(d->disk->path, path))
        return err_set(err, E_BUSY, "the disks have changed");
    if ((rc = data_disk_erase(d, &layout, err)) < 0 ||
        (rc = data_disk_record_bind(d, gpt_guid_format(layout.partition.guid, id),
                                    d->record.formats + 1, err)) < 0)
        return rc;
    const struct ext4_new fs = {.device = path,
                                .offset_bytes = layout.partition.first * disk.io.sector_bytes,
                                .size_bytes = partition_bytes(&disk.io, &layout),
                                .label = PARTITION_DATA,
                                .uuid = id};
    if ((rc = ext4_tools_create(&fs, err)) < 0)
        return rc;
    if (disk.io.sync(disk.io.ctx) < 0)
        return err_set(err, E_IO, "cannot flush it");
    if ((rc = data_disk_layout_finish(&disk.io, err)) < 0)
        return rc;
    if (disks_reread_partitions(disk.fd) < 0)
        log_info("%s: the kernel gets its partition when it is mounted", path);
    data_disk_deserve_event(d, "DataDiskFormatted",
                            arena_printf(d->call->arena, "formatted %s as disk %s", path, id));
    return 0;
}

int data_disk_make_mount_point(const char *path, struct err *err)
{
    int fd, rc = file_make_dir(FILE_HERE, path, 0755, (uid_t)-1, &fd, err);
    if (rc < 0)
        return rc;
    if ((rc = disks_set_immutable(fd)) < 0)
        log_warn("cannot make %s immutable: %s", path, err_text(rc));
    close(fd);
    return 0;
}

/* Replays the journal, which may bring errors to light. */
static int mount_clean(struct data_disk *d, const char *partition, struct err *err)
{
    const int rc =
        disks_mount(partition, "ext4", d->mount_point, false, "errors=remount-ro,prjquota", err);
    const char *failure = rc == 0 ? data_disk_failure(d) : NULL;
    if (failure && disks_detach(d->mount_point) < 0)
        log_warn("cannot unmount %s", d->mount_point);
    return failure ? err_set(err, E_CORRUPT, "%s", failure) : rc;
}

static int check_and_mount(struct data_disk *d, const char *partition, bool has_errors,
                           struct err *err)
{
    CLEANUP_BUF struct buf log;
    bool repaired;
    buf_init(&log, EXT4_REPAIR_LOG_BYTES);
    if (!has_errors)
        ext4_tools_enable_encryption(SYSTEM_DIR "/sbin/tune2fs", partition);
    if (!has_errors && mount_clean(d, partition, err) == 0) {
        ext4_tools_record_repair(partition, d->mount_point, STR(""));
        return 0;
    }
    if (raw_disk_is_claimed(partition))
        return err_set(err, E_CONFLICT, "%s", DATA_DISK_STILL_IN_USE);
    if (ext4_tools_refuses_writes(partition)) {
        data_disk_deserve_event(d, "DataDiskReadOnly", DATA_DISK_READ_ONLY);
        return ext4_tools_mount_read_only(partition, d->mount_point, err);
    }
    int rc = ext4_tools_check(E2FSCK, partition, &log, &repaired, err);
    if (rc < 0)
        return rc;
    if (repaired)
        data_disk_deserve_event(d, "DataDiskRepaired", "e2fsck has repaired its file system");
    if ((rc = mount_clean(d, partition, err)) == 0)
        ext4_tools_record_repair(partition, d->mount_point,
                                 has_errors || repaired ? buf_str(&log) : STR(""));
    return rc;
}

const char *data_disk_partition_path(struct arena *a, const char *disk, unsigned number)
{
    return arena_printf(a, "%s%s%u", disk,
                        isdigit((unsigned char)disk[strlen(disk) - 1]) ? "p" : "", number);
}

/* After a format, the kernel may still have the earlier partitions. */
int data_disk_update_kernel(const struct raw_disk *disk, const struct data_disk_layout *l,
                            struct err *err)
{
    const int rc =
        disks_set_partition(disk->fd, l->number, l->partition.first * disk->io.sector_bytes,
                            partition_bytes(&disk->io, l), err);
    return rc < 0 && disks_reread_partitions(disk->fd) < 0 ? rc : 0;
}

int data_disk_mount(struct data_disk *d, const char *device, uint64_t size_bytes, struct err *err)
{
    static const char *const modules[] = {"ext4", "quota_v2", NULL};
    struct raw_disk disk;
    struct volume_ext4 fs;
    struct err why = {0};
    int rc = raw_disk_open(&disk, device, RAW_DISK_READ, err);
    if (rc == 0)
        rc = volume_read_ext4(&disk.io, &(struct gpt_partition){.name = "it"}, &fs, err);
    raw_disk_close(&disk);
    if (rc < 0 || (rc = modules_load(modules, err)) < 0 ||
        (rc = data_disk_make_mount_point(d->mount_point, err)) < 0 ||
        (rc = check_and_mount(d, device, fs.has_errors, err)) < 0)
        return rc;
    const uint64_t blocks = size_bytes / EXT4_TOOLS_BLOCK_BYTES;
    if (blocks > fs.size_bytes / EXT4_TOOLS_BLOCK_BYTES && !data_disk_is_read_only(d) &&
        disks_grow_ext4(d->mount_point, blocks, &why) < 0)
        data_disk_deserve_event(d, "DataDiskNotGrown", why.text);
    return 0;
}

/* False: it is still a plain disk, and is mounted as one. */
static bool convert(struct data_disk *d, struct data_disk_layout l)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct err why = {0};
    if (mirror_find_obstacle(d, d->disk->path)) {
        disk_search_settle(d->call->arena);
        d->machine.disks = NULL;
        if (mirror_find_obstacle(d, d->disk->path))
            return false; /* the status says why */
    }
    if (raw_disk_open(&disk, d->disk->path, RAW_DISK_EXCLUSIVE, &why) < 0 ||
        data_disk_layout_convert(&disk.io, &l, time(NULL), &why) < 0) {
        data_disk_deserve_event(d, "DataDiskNotMirrored", why.text);
        return disk.fd >= 0 && !data_disk_layout_read(&disk.io, &l);
    }
    data_disk_deserve_event(d, "MirrorCreated", "it is now the first half of a mirror");
    return true;
}

static int mount_disk(struct data_disk *d, struct err *err)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct data_disk_layout l;
    char id[GPT_GUID_TEXT];
    const char *path = d->disk->path;
    int rc = raw_disk_open(&disk, path, d->disk->read_only ? RAW_DISK_READ : RAW_DISK_WRITE, err);
    if (rc < 0)
        return rc;
    if (!data_disk_layout_read(&disk.io, &l) ||
        !cstr_eq(gpt_guid_format(l.partition.guid, id), d->found.id))
        return err_set(err, E_BUSY, "the disks have changed");
    const char *partition = data_disk_partition_path(d->call->arena, path, l.number);
    if (!partition)
        return err_set(err, E_NOMEM, "out of memory");
    if ((rc = data_disk_record_bind(d, id, d->record.formats, err)) < 0 ||
        (rc = data_disk_layout_grow(&disk.io, &l, err)) < 0)
        return rc;
    if (mirror_is_due(d) && convert(d, l))
        return 0;
    rc = data_disk_update_kernel(&disk, &l, err);
    return rc < 0 ? rc : data_disk_mount(d, partition, partition_bytes(&disk.io, &l), err);
}

/* Running containers keep their own mounts of it. */
static int unmount(struct data_disk *d, struct err *err)
{
    const int rc = disks_detach(d->mount_point);
    if (rc < 0)
        return err_set(err, -rc, "cannot unmount %s: %s", d->mount_point, err_text(rc));
    data_disk_deserve_event(d, "DataDiskUnmounted",
                            arena_printf(d->call->arena, "unmounted, because %s",
                                         json_path_cstr(d->status, "message")));
    if (mirror_record_exists(&d->record.mirror))
        mirror_stop_if_unused(d);
    return 0;
}

static int create_directory(struct data_disk *d, struct err *err)
{
    char id[DATA_DISK_ID_BYTES];
    crypto_uuid(id);
    return data_disk_dir_create(d->mount_point, d->call->appliance ? d->record.id : id, err);
}

int data_disk_take_step(struct data_disk *d, struct err *err)
{
    const char *path = d->disk ? d->disk->path : "";
    int rc;
    switch (d->step) {
    case DATA_DISK_STEP_FORMAT:
        rc = format(d, path, err);
        return rc < 0 ? err_wrap(err, rc, "cannot format %s", path) : 0;
    case DATA_DISK_STEP_MOUNT:
        rc = mount_disk(d, err);
        return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
    case DATA_DISK_STEP_CREATE_DIRECTORY:
        return create_directory(d, err);
    case DATA_DISK_STEP_RECORD:
        return data_disk_record_bind(d, d->record.id, d->record.formats, err);
    case DATA_DISK_STEP_UNMOUNT:
        return unmount(d, err);
    case DATA_DISK_STEP_MOUNT_MIRROR:
    case DATA_DISK_STEP_STOP_MIRROR:
    case DATA_DISK_STEP_CHANGE_MIRROR:
    case DATA_DISK_STEP_CHECK_MIRROR:
        return mirror_take_step(d, err);
    case DATA_DISK_STEP_NONE:
        break;
    }
    return 0;
}
