/* The drivers and steps that need a real kernel, tool or store. */
#include <fcntl.h>

#include "drivers/boot/boot_disk.h"
#include "drivers/boot/crash_record.h"
#include "drivers/boot/device_links.h"
#include "drivers/boot/disk_writes.h"
#include "drivers/boot/ext4_tools.h"
#include "drivers/boot/modules.h"
#include "drivers/boot/state_fs.h"
#include "drivers/boot/sysfs.h"
#include "drivers/boot/system_image.h"
#include "drivers/boot/unmount.h"
#include "drivers/host/inventory.h"
#include "drivers/install/boot_entry.h"
#include "drivers/install/target_files.h"
#include "lib/codec/backup_partition.h"
#include "lib/port/file.h"
#include "machine/init/setup/setup_int.h"
#include "machine/install/blank.h"
#include "tests/sim/boot/process.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

static int attempt(enum point kind, const char *what, struct err *err)
{
    return fault_point(kind, what, "") ? err_set_errno(err, "%s", what) : 0;
}

int modules_load(const char *const *names, struct err *err)
{
    return attempt(POINT_CALL, "load modules", err);
}

int modules_load_for_all_devices(struct err *err)
{
    const int rc = attempt(POINT_CALL, "load all drivers", err);
    machine.has_drivers |= rc == 0;
    return rc;
}

bool disk_writes_poll(uint64_t poll)
{
    (void)poll;
    return false;
}

int device_links_update(struct err *err)
{
    return attempt(POINT_CALL, "link devices", err);
}

/* Patterns match nothing. */
const char *const *sysfs_list(struct arena *a, const char *pattern)
{
    struct inode *device = fs_find(machine.root, pattern);
    const char *const paths[] = {device ? inode_bytes(device) : NULL, NULL};
    return memcpy(arena_alloc(a, sizeof paths), paths, sizeof paths);
}

int boot_disk_find(const char *named, bool trial_known, char ret_path[BLOCK_PATH], struct err *err)
{
    if (machine.counted && !trial_known)
        return err_set(err, E_AGAIN, "this boot is a trial");
    if (fault_point(POINT_CALL, "find the boot disk", ""))
        return err_set(err, E_NOT_FOUND, "no disk has appeared");
    STR_MUST_COPY(ret_path, BLOCK_PATH, str_of(disk_path(disk_booted())));
    return 0;
}

int state_fs_mount(const char *where, bool checked, struct err *err)
{
    if (disk_booted()->state_has_errors)
        return err_set(err, E_CORRUPT, "the kernel has recorded errors");
    if (has_defect(DEFECT_STATE))
        return err_set(err, E_UNSUPPORTED, "the kernel has no ext4");
    const int rc = attempt(POINT_WRITE, "mount the state partition", err);
    if (rc == 0)
        fs_link(machine.root, where, disk_booted()->state.root);
    return rc;
}

/* Its faults pass. */
bool ext4_tools_refuses_writes(const char *device)
{
    return false;
}

int state_fs_check(bool *ret_repaired, struct err *err)
{
    REQUIRE(!fs_find(machine.root, "/state"), "e2fsck runs on a mounted file system");
    const int rc = attempt(POINT_WRITE, "e2fsck", err);
    disk_booted()->state_has_errors &= rc < 0;
    *ret_repaired = true;
    return rc;
}

void unmount_state(const char *state_dir)
{
    REQUIRE(machine.fault || !runtime_workload(), "the state partition is unmounted under a pod");
    fs_flush(&disk_booted()->state);
    machine.state_released = true;
}

int system_image_mount(const char *state_dir, struct err *err)
{
    if (!fs_find(machine.root, state_dir) || has_defect(DEFECT_SYSTEM_IMAGE))
        return err_set(err, E_CORRUPT, "the system image does not mount");
    const int rc = attempt(POINT_READ, "mount the system image", err);
    if (rc == 0)
        fs_put(machine.root, SYSTEM_DIR "/share/boot.fat", image_empty_fat());
    return rc;
}

int crash_record_start(struct err *err)
{
    return attempt(POINT_CALL, "have panics recorded", err);
}

int crash_record_prepare(struct err *err)
{
    const int rc = attempt(POINT_CALL, "load the software watchdog", err);
    machine.has_softdog |= rc == 0;
    return rc;
}

bool crash_record_has_watchdog_reset(void)
{
    return machine.has_drivers && world.hung_boot == world.boots - 1;
}

void crash_record_find(int64_t since_s, struct buf *out)
{
    if (world.crash)
        buf_puts(out, world.crash);
}

struct json *inventory_disks(struct arena *a, const char *root, dev_t system)
{
    struct json *list = json_new(a, JSON_ARRAY);
    for (int i = 0; i < DISK_COUNT && world.disks[i].io.sectors; i++) {
        struct json *disk = json_append(a, list, json_new(a, JSON_OBJECT));
        json_set_cstr(a, disk, "name", disk_path(&world.disks[i]) + strlen("/dev/"));
        json_set_i64(a, disk, "sizeBytes", (int64_t)world.disks[i].io.sectors * SECTOR_BYTES);
    }
    return list;
}

/* These two would move megabytes. tests/unit/machine/install has the real ones. */
int blank_check(const struct gpt_disk *disk, struct blank_samples samples, struct sha256 *digest)
{
    uint8_t first[SECTOR_BYTES];
    const int rc = disk->read(disk->ctx, 0, first, sizeof first);
    return rc < 0 ? rc : !device_of(fd_get(*(int *)disk->ctx)->inode).disk->count;
}

int fat_format(const struct fat_place *place, unsigned sector_bytes, const char *label,
               uint32_t volume_id, struct err *err)
{
    const struct str fat = image_empty_fat();
    return volume_write_durably((const void *)place->file, place->at, fat.p, fat.n, err);
}

int target_files_check_source(struct err *err)
{
    return attempt(POINT_READ, "verify the installer", err);
}

int target_files_write(struct raw_disk *disk, const char *path, const struct gpt *table,
                       const char *state_dir, struct str config, struct err *err)
{
    struct sim_disk *target = device_of(fd_get(disk->fd)->inode).disk;
    struct gpt_partition partition;
    REQUIRE(target != disk_booted() && !world.clusters, "the installer overwrites a disk in use");
    REQUIRE(gpt_get(table, 1, &partition), "the installer has planned no ESP");
    const struct fat_place esp = volume_of(&target->io, &partition);
    const int rc = attempt(POINT_WRITE, "copy the files", err);
    if (rc == 0)
        image_copy_files(target, &esp, config);
    return rc;
}

int boot_entry_select(unsigned number, const struct gpt_partition *esp, struct err *err)
{
    const int rc = attempt(POINT_CALL, "set the boot order", err);
    world.prefers_second_disk |= rc == 0;
    return rc;
}

static int set_variable(char *variable, const char *value, struct err *err)
{
    if (cstr_eq(variable, value))
        return 0;
    if (scenario->read_only_variables)
        return err_set(err, E_UNSUPPORTED, "the EFI variables are read-only");
    int rc = attempt(POINT_WRITE, "write an EFI variable", err);
    if (scenario->read_only_firmware && value[0]) /* or nothing could count a trial's boot */
        rc = 0;
    if (rc == 0)
        STR_MUST_COPY(variable, sizeof world.default_entry, str_of(value));
    return rc;
}

int boot_entry_choose(const char *once, const char *afterwards, struct err *err)
{
    const int rc = set_variable(world.one_shot_entry, once, err);
    return rc < 0 ? rc : set_variable(world.default_entry, afterwards, err);
}

/* A backup is the name of its cluster. */
static int restore_file(const struct setup *s, const char *path, struct err *err)
{
    struct inode *file = fd_get(s->fd)->inode;
    const struct device device = device_of(file);
    char start[BACKUP_PARTITION_HEADER_BYTES + 64];
    struct str backup = inode_content(file);
    uint64_t size = 0;
    if (device.disk) {
        device.disk->io.read(device.disk, device.offset, start, sizeof start);
        REQUIRE(backup_partition_parse(str_make(start, sizeof start), &size) && size <= 64,
                "the partition that is restored holds no backup");
        backup = str_make(start + BACKUP_PARTITION_HEADER_BYTES, size);
    }
    return file_write_atomic(FILE_HERE, path, backup, 0600, err);
}

int setup_restore_keys(struct setup *s, struct err *err)
{
    return restore_file(s, "/state/" KEYS_FILE, err);
}

int setup_restore_store(struct setup *s, struct err *err)
{
    int rc = restore_file(s, "/state/store/restoring", err);
    if (rc < 0 || (rc = restore_file(s, "/state/" STORE_FILE, err)) < 0)
        return rc;
    if (file_remove(FILE_HERE, "/state/store/restoring") < 0)
        return err_set_errno(err, "finish the restore");
    fs_flush(&disk_booted()->state);
    return 0;
}
