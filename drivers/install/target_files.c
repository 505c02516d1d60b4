/* See target_files.h. */
#include "drivers/install/target_files.h"

#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "drivers/boot/block_device.h"
#include "drivers/boot/state_fs.h"
#include "drivers/boot/sysfs.h"
#include "drivers/boot/system_image.h"
#include "drivers/install/install_source.h"
#include "drivers/install/tree_copy.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/str_buffer.h"
#include "lib/base/version.h"
#include "lib/port/file.h"

#define SOURCE "/run/keelson-install/source"
#define TARGET "/run/keelson-install/target"

enum { ARENA_BYTES = 1 << 20, BUSY_TRIES = 300, BUSY_PAUSE_US = 100000 };

int target_files_check_source(struct err *err)
{
    CLEANUP_ARENA struct arena a;
    char pattern[PATH_MAX];
    arena_init(&a, ARENA_BYTES);
    STR_MUST_FORMAT(pattern, sizeof pattern, SOURCE "/EFI/Linux/keelson-*%s.efi", keelson_version);
    int rc = system_image_verify(err);
    if (rc < 0 || (rc = install_source_mount_esp(SOURCE, err)) < 0)
        return rc;
    if (!*sysfs_list(&a, pattern))
        rc = err_set(err, E_NOT_FOUND, "the kernel image of this release is missing");
    return tree_unmount(SOURCE, rc, err);
}

/* Busy while blkid looks at one of the former partitions. */
static int forget_partitions(const struct raw_disk *disk, struct err *err)
{
    int rc = disks_reread_partitions(disk->fd);
    for (int i = 0; i < BUSY_TRIES && rc == -E_BUSY; i++) {
        usleep(BUSY_PAUSE_US);
        rc = disks_reread_partitions(disk->fd);
    }
    return rc < 0 ? err_set(err, -rc, "cannot remove its partitions: %s", err_text(rc)) : 0;
}

static int add_partition(const struct raw_disk *disk, const struct gpt *table, unsigned number,
                         uint64_t *ret_bytes, struct err *err)
{
    struct gpt_partition p;
    if (!gpt_get(table, number, &p))
        return err_set(err, E_INTERNAL, "partition %u is missing", number);
    *ret_bytes = (p.last - p.first + 1) * disk->io.sector_bytes;
    return disks_set_partition(disk->fd, number, p.first * disk->io.sector_bytes, *ret_bytes, err);
}

/* Mounting again empties the cache. On success the partition stays mounted. */
static int copy_verified(const char *from, const char *device, const char *type, const char *to,
                         struct err *err)
{
    int rc = tree_mount(device, type, TARGET, false, err);
    if (rc < 0 || (rc = tree_unmount(TARGET, tree_copy(from, to, err), err)) < 0 ||
        (rc = tree_mount(device, type, TARGET, false, err)) < 0)
        return rc;
    rc = tree_compare(from, to, err);
    return rc < 0 ? tree_unmount(TARGET, rc, err) : 0;
}

static int write_esp(const char *device, struct str config, struct err *err)
{
    int rc = install_source_mount_esp(SOURCE, err);
    if (rc < 0)
        return rc;
    if ((rc = copy_verified(SOURCE, device, "vfat", TARGET, err)) == 0) {
        rc = file_replace_secret(FILE_HERE, TARGET "/keelson.yaml", config, 0600, err);
        rc = tree_unmount(TARGET, rc, err);
    }
    return tree_unmount(SOURCE, rc, err);
}

static int write_state(const char *device, uint64_t bytes, const char *state_dir, struct err *err)
{
    char system[PATH_MAX];
    STR_MUST_FORMAT(system, sizeof system, "%s/system", state_dir);
    int rc = state_fs_create(device, bytes, err);
    if (rc < 0 || (rc = copy_verified(system, device, "ext4", TARGET "/system", err)) < 0)
        return rc;
    return tree_unmount(TARGET, 0, err);
}

int target_files_write(struct raw_disk *disk, const char *path, const struct gpt *table,
                       const char *state_dir, struct str config, struct err *err)
{
    struct block_device names;
    char device[BLOCK_PATH];
    uint64_t bytes = 0;
    STR_MUST_COPY(names.path, sizeof names.path, str_of(path));
    while (disks_unmount(TARGET) == 0)
        continue;
    int rc = forget_partitions(disk, err);
    if (rc < 0 || (rc = add_partition(disk, table, 1, &bytes, err)) < 0 ||
        (rc = write_esp(block_device_partition(&names, 1, device), config, err)) < 0 ||
        (rc = add_partition(disk, table, 2, &bytes, err)) < 0)
        return rc;
    return write_state(block_device_partition(&names, 2, device), bytes, state_dir, err);
}
