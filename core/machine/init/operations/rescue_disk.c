/* See rescue_disk.h. */
#include "machine/init/operations/rescue_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "drivers/boot/block_device.h"
#include "drivers/boot/ext4_tools.h"
#include "drivers/boot/modules.h"
#include "drivers/boot/sysfs.h"
#include "drivers/boot/system_image.h"
#include "drivers/install/disk_search.h"
#include "drivers/install/install_source.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/operation.h"
#include "lib/port/disk_layout.h"
#include "lib/port/file.h"
#include "lib/port/stored_format.h"
#include "lib/release/version.h"
#include "machine/config/config.h"
#include "machine/init/operations/data_disks_int.h"
#include "machine/install/target.h"
#include "machine/install/volume.h"

#define RESCUE_DIR "/run/keelson-rescue"
#define DISK_LINK  RESCUE_DIR "/disk"
#define LOCK_FILE  RESCUE_DIR "/lock"
#define STATE_DIR  RESCUE_DIR "/state"

#define CLEANUP_DEVICE __attribute__((cleanup(block_device_close)))

enum { LOCK_TRIES = 100, LOCK_PAUSE_US = 100 * 1000, ARENA_BYTES = 1 << 20 };

static bool holds_node(const char *device, bool in_use)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct gpt table;
    struct gpt_partition state;
    return raw_disk_open(&disk, device, RAW_DISK_READ, NULL) == 0 &&
           target_inspect(&disk.io, &(struct installer_id){0}) == TARGET_KEELSON &&
           gpt_read(&disk.io, &table, NULL) == 0 && gpt_find(&table, PARTITION_STATE, &state) &&
           (!in_use || (state.attributes & STATE_ATTRIBUTE_IN_USE));
}

int rescue_disk_choose(const char *const *devices, const char **ret_path, struct err *err)
{
    CLEANUP_FD int fd = -1;
    const char *found = NULL;
    for (int pass = 0; pass < 2; pass++)
        for (const char *const *device = devices; *device && !found; device++)
            if (holds_node(*device, pass == 0))
                found = *device;
    int rc = found ? block_device_link(DISK_LINK, found, err) : 0;
    if (rc == 0 && found)
        rc = file_make_dir(FILE_HERE, STATE_DIR, 0755, (uid_t)-1, &fd, err);
    if (rc == 0)
        *ret_path = found;
    return rc;
}

const char *rescue_disk_path(struct arena *a)
{
    return *sysfs_list(a, DISK_LINK);
}

/* *fd is -1 at first. It is no directory, which would lead out of a confinement. */
static int lock(int *fd, int kind, struct err *err)
{
    const int rc = *fd < 0 ? file_open_append(FILE_HERE, LOCK_FILE, 0600, fd, err) : 0;
    if (rc < 0)
        return rc;
    for (int left = LOCK_TRIES; left; left--) {
        if (flock(*fd, kind | LOCK_NB) == 0)
            return 0;
        usleep(LOCK_PAUSE_US);
    }
    return kind == LOCK_EX
               ? err_set(err, E_BUSY, "the rescue page is using the disk: wait for its downloads")
               : err_set(err, E_UNAVAILABLE, "the disk is being checked or written: wait for that");
}

int rescue_disk_lock(struct operation_call *call, bool exclusive, struct err *err)
{
    return lock(&call->lock_fd, exclusive ? LOCK_EX : LOCK_SH, err);
}

/* The kernel ignores a disk whose first table is damaged. */
static int add_partition(const struct block_device *d, unsigned number,
                         const struct gpt_partition *p, char ret_path[BLOCK_PATH], struct err *err)
{
    static const char *const modules[] = {"ext4", "quota_v2", NULL};
    const uint64_t sector_bytes = d->disk.sector_bytes;
    block_device_partition(d, number, ret_path);
    const int rc = modules_load(modules, err);
    return rc < 0 || file_exists(FILE_HERE, ret_path)
               ? rc
               : disks_set_partition(d->fd, number, p->first * sector_bytes,
                                     (p->last - p->first + 1) * sector_bytes, err);
}

/* A reset erases the passphrase before the volumes, and the next boot completes it. */
static int find_state(char ret_path[BLOCK_PATH], struct err *err)
{
    CLEANUP_DEVICE struct block_device d;
    struct gpt_partition state;
    const int rc = block_device_open(&d, DISK_LINK, O_RDONLY, err);
    if (rc < 0)
        return rc;
    const unsigned number = gpt_find(&d.table, PARTITION_STATE, &state);
    if (!number)
        return err_set(err, E_NOT_FOUND, "%s has no partition " PARTITION_STATE, d.path);
    if (state.attributes & STATE_ATTRIBUTE_RESET)
        return err_set(err, E_CONFLICT,
                       "the node on %s has been reset, so it has nothing to rescue", d.path);
    return add_partition(&d, number, &state, ret_path, err);
}

static int unmount(const char *where, struct err *err)
{
    int rc = 0;
    while (rc == 0 && data_disk_is_mounted(where))
        rc = disks_unmount(where);
    return rc < 0 ? err_set(err, -rc, "cannot unmount %s: %s", where, err_text(rc)) : 0;
}

static int unmount_all(struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct err why = {0};
    arena_init(&a, ARENA_BYTES);
    for (const char *const *dir = sysfs_list(&a, STATE_DIR "/" DATA_DISKS_DIR "/*/"); *dir; dir++)
        if (unmount(*dir, &why) < 0) /* if it is mounted, the next call fails */
            log_warn("%s", why.text);
    return unmount(STATE_DIR, err);
}

int rescue_disk_check_idle(struct err *err)
{
    CLEANUP_FD int fd = -1;
    return file_exists(FILE_HERE, STATE_DIR) ? lock(&fd, LOCK_EX, err) : 0;
}

int rescue_disk_release(struct err *err)
{
    int fd = -1; /* open until this process ends */
    if (!file_exists(FILE_HERE, STATE_DIR))
        return 0;
    const int rc = lock(&fd, LOCK_EX, err);
    return rc < 0 ? rc : unmount_all(err);
}

/* A newer release may keep the passphrase where this one does not look. */
static int read_format(struct operation_call *call, struct err *err)
{
    const size_t prefix = strlen(STORED_FORMAT_FILE_PREFIX);
    uint64_t newest = 1, format;
    CLEANUP_FD int fd = -1;
    DIR *dir = file_open_dir(FILE_HERE, STATE_DIR, &fd, NULL) < 0 ? NULL : path_open_dir(fd, ".");
    for (const char *name; dir && (name = path_next_name(dir));)
        if (strncmp(name, STORED_FORMAT_FILE_PREFIX, prefix) == 0 &&
            str_to_u64(str_of(name + prefix), &format) == 0 && format > newest)
            newest = format;
    const int rc = !dir || errno ? err_set_errno(err, "cannot read the state partition") : 0;
    if (dir)
        closedir(dir);
    if (rc == 0 && newest > RELEASE_FORMAT_READS_MAX)
        return err_set(err, E_UNSUPPORTED,
                       "the node has stored format %llu, and Keelson %s reads up to %d: use the "
                       "ISO of the node's release",
                       (unsigned long long)newest, keelson_version, RELEASE_FORMAT_READS_MAX);
    if (rc == 0)
        call->stored_format = (uint32_t)newest;
    return rc;
}

static void mount_read_only(const char *partition)
{
    struct err why = {0};
    if (!data_disk_is_mounted(STATE_DIR) &&
        ext4_tools_mount_read_only(partition, STATE_DIR, &why) < 0)
        log_err("cannot open the node's state partition: %s", why.text);
}

/* After a mount. */
static int check_format(struct operation_call *call, struct err *err)
{
    struct err why = {0};
    const int rc = read_format(call, err);
    if (rc < 0 && unmount(STATE_DIR, &why) < 0)
        log_warn("%s", why.text);
    return rc;
}

static int mount_for_login(struct operation_call *call, struct err *err)
{
    char partition[BLOCK_PATH];
    int rc = lock(&call->lock_fd, LOCK_EX, err);
    if (rc < 0 || (rc = find_state(partition, err)) < 0)
        return rc;
    mount_read_only(partition);
    rc = check_format(call, err);
    return rc < 0 ? rc : lock(&call->lock_fd, LOCK_SH, err);
}

int rescue_disk_enter(struct operation_call *call, enum machine_operation operation,
                      struct err *err)
{
    call->on_installer = call->appliance &&
                         (operation_get(operation)->callers >> ROLE_RESCUE & 1) &&
                         install_source_is_memory();
    if (!call->on_installer || operation == OPERATION_RESCUE_IDENTITY)
        return 0;
    if (!file_exists(FILE_HERE, DISK_LINK))
        return err_set(err, E_NOT_FOUND, "no disk of this machine holds a Keelson node");
    call->data_dir = STATE_DIR;
    int rc = lock(&call->lock_fd, LOCK_SH, err);
    if (rc == 0 && operation == OPERATION_RESCUE_LOGIN && !data_disk_is_mounted(STATE_DIR))
        rc = mount_for_login(call, err);
    return rc < 0 ? rc : read_format(call, err);
}

static bool has_errors(const char *partition)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct volume_ext4 fs;
    return raw_disk_open(&disk, partition, RAW_DISK_READ, NULL) < 0 ||
           volume_read_ext4(&disk.io, &(struct gpt_partition){0}, &fs, NULL) < 0 || fs.has_errors;
}

/* Replaying the journal may bring errors to light. */
static int mount_clean(const char *partition, struct err *err)
{
    int rc = has_errors(partition)
                 ? 0
                 : disks_mount(partition, "ext4", STATE_DIR, false, "errors=remount-ro", err);
    if (rc < 0 || !has_errors(partition))
        return rc;
    rc = unmount(STATE_DIR, err);
    return rc < 0 ? rc
                  : err_set(err, E_CONFLICT,
                            "the state partition has errors. Reinstalling the node repairs them");
}

static int check_and_mount(const char *partition, struct err *err)
{
    CLEANUP_BUF struct buf log;
    bool repaired;
    buf_init(&log, EXT4_REPAIR_LOG_BYTES);
    log_warn("checking %s", partition);
    int rc = ext4_tools_check(SYSTEM_DIR "/sbin/e2fsck", partition, &log, &repaired, err);
    if (rc < 0)
        return err_wrap(err, rc, "the state partition cannot be repaired, so replace the disk");
    if ((rc = mount_clean(partition, err)) == 0)
        ext4_tools_record_repair(partition, STATE_DIR, buf_str(&log));
    return rc;
}

int rescue_disk_make_writable(struct operation_call *call, bool may_check, struct err *err)
{
    char partition[BLOCK_PATH];
    int rc = lock(&call->lock_fd, LOCK_EX, err);
    if (rc < 0 || (rc = find_state(partition, err)) < 0 || (rc = unmount_all(err)) < 0)
        return rc;
    if (ext4_tools_refuses_writes(partition))
        rc = err_set(err, E_CONFLICT,
                     "the disk refuses writes: download its volumes and backups, and replace it");
    else if ((rc = mount_clean(partition, err)) < 0 && may_check)
        rc = check_and_mount(partition, err);
    if (rc < 0)
        mount_read_only(partition);
    return rc < 0 ? rc : check_format(call, err);
}

int rescue_disk_read_config(struct arena *a, struct str *ret_text, struct err *err)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    CLEANUP_BUF struct buf text;
    struct gpt table;
    struct gpt_partition esp;
    buf_init(&text, CONFIG_FILE_MOST);
    int rc = raw_disk_open(&disk, DISK_LINK, RAW_DISK_READ, err);
    if (rc < 0 || (rc = gpt_read(&disk.io, &table, err)) < 0)
        return rc;
    if (!gpt_find(&table, PARTITION_ESP, &esp))
        return err_set(err, E_CORRUPT, "the disk has no partition " PARTITION_ESP);
    const struct fat_place place = volume_of(&disk.io, &esp);
    if ((rc = fat_get(&place, "keelson.yaml", &text, err)) < 0)
        return rc;
    const struct str copy = arena_str(a, buf_str(&text));
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_text = copy;
    return 0;
}

/* 1: it is another disk. */
static int mount_if_data_disk(const char *device, const char *id, const char *mount_point,
                              struct err *err)
{
    CLEANUP_DEVICE struct block_device d;
    struct data_disk_layout l;
    char guid[GPT_GUID_TEXT], partition[BLOCK_PATH];
    if (block_device_open(&d, device, O_RDONLY, NULL) < 0 || !data_disk_layout_read(&d.disk, &l) ||
        !cstr_eq(gpt_guid_format(l.partition.guid, guid), id))
        return 1;
    const int rc = add_partition(&d, l.number, &l.partition, partition, err);
    return rc < 0 ? rc : ext4_tools_mount_read_only(partition, mount_point, err);
}

static const char *old_half_mark(struct arena *a, const char *name)
{
    const char *path = arena_printf(a, "/run/old-half-%s", name);
    return path ? path : "";
}

bool rescue_disk_may_be_old(struct operation_call *call, const char *name)
{
    return file_exists(FILE_HERE, old_half_mark(call->arena, name));
}

/* Reading destroys nothing, so a half that is alone is opened even if it is out of date. */
static int mount_half(struct data_disk *d, struct err *err)
{
    struct mirror_disk halves[MIRROR_HALVES_MAX];
    const struct data_disk_candidate *disks[MIRROR_HALVES_MAX];
    size_t count = 0, whole = 0, last = 0;
    data_disk_list(d);
    for (size_t i = 0; i < d->machine.count && count < MIRROR_HALVES_MAX; i++) {
        const struct data_disk_candidate *c = disks[count] = &d->machine.disks[i];
        if (!c->half || !cstr_eq(c->id, d->record.id))
            continue;
        whole += c->half->whole;
        last = c->half->whole ? count : last;
        halves[count++] =
            (struct mirror_disk){c->serial, d->record.selector, c->half, false, false};
    }
    const struct mirror_plan plan = mirror_plan_start(&d->record.mirror, halves, count, true);
    if (!count)
        return err_set(err, E_NOT_FOUND, "this data disk is not attached");
    if (!whole)
        return err_set(err, E_NOT_FOUND, "only an unfinished half of this mirror is attached");
    if (!plan.source && whole > 1)
        return err_set(err, E_CONFLICT,
                       "the halves of this mirror have run apart. Detach one to read the other");
    const char *path = disks[plan.source ? (size_t)(plan.source - halves) : last]->path;
    const char *mark = old_half_mark(d->call->arena, d->name);
    int rc = plan.source ? 0 : file_write_atomic(FILE_HERE, mark, STR(""), 0600, err);
    if (rc < 0)
        return rc;
    if (plan.source && file_exists(FILE_HERE, mark) && file_remove(FILE_HERE, mark) < 0)
        log_warn("cannot remove %s", mark);
    rc = mirror_mount_read_only(d->call->arena, path, d->mount_point, err);
    if (rc == 0 || !plan.other || !plan.other->half->whole)
        return rc;
    return mirror_mount_read_only(d->call->arena, disks[plan.other - halves]->path, d->mount_point,
                                  err);
}

int rescue_disk_mount_data(struct operation_call *call, const char *name, const char *mount_point,
                           struct err *err)
{
    struct data_disk d = {.call = call, .name = name, .mount_point = mount_point};
    int rc = data_disk_record_read(call, name, &d.record, err);
    if (rc < 0)
        return rc;
    for (const char *const *device = disk_search_list(call->arena);
         device && *device && !mirror_record_exists(&d.record.mirror); device++)
        if ((rc = mount_if_data_disk(*device, d.record.id, mount_point, err)) <= 0)
            return rc;
    return mount_half(&d, err);
}
