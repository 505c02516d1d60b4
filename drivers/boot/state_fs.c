/*
 * See state_fs.h.
 *
 * The journal is replaced in two steps of tune2fs, which a power cut can leave half done. The
 * journal is then still too small or missing, and either leads to a check before anything else.
 */
#include "drivers/boot/state_fs.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "drivers/boot/disk_layout.h"
#include "drivers/boot/ext4_tools.h"
#include "drivers/boot/modules.h"
#include "drivers/boot/tool.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/codec/ext4.h"
#include "lib/codec/little_endian.h"
#include "lib/port/file.h"

#define PENDING_LOG "/run/" EXT4_REPAIR_LOG /* until the partition is mounted */

enum { MIB = 1 << 20, BLOCK = 4096 };
enum { COMPAT_JOURNAL = 0x4, RO_COMPAT_PROJECT = 0x2000 };

struct superblock {
    uint64_t blocks, partition_blocks, journal_mib;
    bool unused, has_errors, has_projects;
};

static int read_superblock(struct superblock *ret_super, struct err *err)
{
    uint8_t p[1024];
    uint64_t bytes;
    unsigned sector_bytes;
    int fd = open(DEVICE_STATE, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return err_set_errno(err, "cannot open the state partition");
    bool readable = disks_geometry(fd, &bytes, &sector_bytes) == 0 &&
                    pread(fd, p, sizeof p, EXT4_SUPERBLOCK_AT) == sizeof p;
    close(fd);
    if (!readable || le_get(p + EXT4_AT_MAGIC, 2) != EXT4_MAGIC)
        return err_set(err, E_CORRUPT, "its superblock is %s", readable ? "damaged" : "unreadable");
    *ret_super = (struct superblock){
        .blocks = le_get(p + EXT4_AT_BLOCKS_HIGH, 4) << 32 | le_get(p + EXT4_AT_BLOCKS_LOW, 4),
        .partition_blocks = bytes / BLOCK,
        .journal_mib = le_get(p + EXT4_AT_COMPAT, 4) & COMPAT_JOURNAL
                           ? le_get(p + EXT4_AT_JOURNAL_SIZE, 4) / MIB
                           : 0,
        .unused = le_get(p + EXT4_AT_MOUNT_COUNT, 2) == 0 && le_get(p + EXT4_AT_MOUNT_TIME, 4) == 0,
        .has_errors = le_get(p + EXT4_AT_STATE, 2) != EXT4_STATE_CLEAN ||
                      le_get(p + EXT4_AT_ERROR_COUNT, 4) != 0,
        .has_projects = le_get(p + EXT4_AT_RO_COMPAT, 4) & RO_COMPAT_PROJECT,
    };
    return 0;
}

static int add_journal(uint64_t mib, struct err *err)
{
    char size[32];
    snprintf(size, sizeof size, "size=%llu", (unsigned long long)mib);
    const char *const argv[] = {"/sbin/tune2fs", "-J", size, DEVICE_STATE, NULL};
    return tool_run_logged(argv, err) == 0 ? 0 : -E_IO;
}

static int replace_journal(const struct superblock *super, struct err *err)
{
    static const char *const remove[] = {"/sbin/tune2fs", "-O", "^has_journal", DEVICE_STATE, NULL};
    struct err why = {0};
    if ((super->journal_mib && tool_run_logged(remove, &why) != 0) ||
        add_journal(ext4_tools_journal_mib(super->blocks), &why) < 0)
        log_warn("cannot enlarge the journal of the state partition: %s", why.text);
    struct superblock now;
    int rc = read_superblock(&now, err);
    return rc < 0 || now.journal_mib ? rc : add_journal(ext4_tools_journal_mib(0), err);
}

static int unmount(const char *where, int result, struct err *err)
{
    int rc = disks_unmount(where);
    return rc < 0 ? err_set(err, -rc, "cannot unmount %s: %s", where, err_text(rc)) : result;
}

/* Replays the journal, which may bring errors of the last boot to light. */
static int mount_clean(const char *where, struct superblock *super, struct err *err)
{
    /* Disks of release 157a2ff have no project quotas, and refuse the option. */
    const char *options = super->has_projects ? "errors=remount-ro,prjquota" : "errors=remount-ro";
    int rc = disks_mount(DEVICE_STATE, "ext4", where, false, options, err);
    if (rc < 0)
        return -E_CORRUPT;
    if ((rc = read_superblock(super, err)) == 0 && super->has_errors)
        rc = err_set(err, E_CORRUPT, "the kernel has found errors in it");
    return rc < 0 ? unmount(where, rc, err) : 0;
}

static int check_disk_size(struct err *err)
{
    struct block_device d;
    int rc = block_device_open(&d, DEVICE_DISK, O_RDONLY, err);
    if (rc < 0)
        return rc;
    block_device_close(&d);
    return d.disk.sectors * d.disk.sector_bytes < (uint64_t)DISK_MIN_MIB * MIB
               ? disk_layout_too_small(&d, err)
               : 0;
}

static int grow(const char *where, struct superblock *super, uint64_t max_blocks, struct err *err)
{
    uint64_t blocks = super->partition_blocks < max_blocks ? super->partition_blocks : max_blocks;
    if (super->blocks >= blocks)
        return 0;
    int rc = disks_grow_ext4(where, blocks, err);
    if (rc == 0) {
        super->blocks = blocks;
    } else if (super->blocks >= (uint64_t)DISK_MIN_MIB / 2 * MIB / BLOCK) {
        log_warn("state partition: %s", err->text); /* it is large enough to run */
        return 0;
    }
    return rc < 0 ? unmount(where, -E_CORRUPT, err) : 0;
}

static bool wants_larger_journal(const char *where, const struct superblock *super)
{
    struct statvfs fs;
    uint64_t mib = ext4_tools_journal_mib(super->blocks);
    return super->journal_mib < mib && statvfs(where, &fs) == 0 &&
           fs.f_bavail / (MIB / BLOCK) > 2 * mib;
}

static int mount_and_grow(const char *where, bool checked, struct err *err)
{
    static const char *const modules[] = {"ext4", "quota_v2", NULL};
    struct superblock super;
    int rc = modules_load(modules, err);
    if (rc < 0 || (rc = read_superblock(&super, err)) < 0)
        return rc;
    bool unused = super.unused;
    if (unused && (rc = check_disk_size(err)) < 0)
        return rc;
    if (super.has_errors || (!super.journal_mib && !checked))
        return err_set(err, E_CORRUPT,
                       super.has_errors ? "the kernel has found errors in it"
                                        : "it has no journal");
    if (!super.journal_mib &&
        ((rc = replace_journal(&super, err)) < 0 || (rc = read_superblock(&super, err)) < 0))
        return rc;
    ext4_tools_enable_encryption("/sbin/tune2fs", DEVICE_STATE);
    /* The journal first: tune2fs reads all bitmaps, and a small journal slows the growth down. */
    if ((rc = mount_clean(where, &super, err)) < 0 ||
        (rc = grow(where, &super, EXT4_LARGEST_JOURNAL_FROM_MIB * (MIB / BLOCK), err)) < 0)
        return rc;
    if (wants_larger_journal(where, &super)) {
        if (!unused && !checked)
            return unmount(where, err_set(err, E_CORRUPT, "its journal is to be enlarged"), err);
        if ((rc = unmount(where, 0, err)) < 0 || (rc = replace_journal(&super, err)) < 0 ||
            (rc = mount_clean(where, &super, err)) < 0)
            return rc;
    }
    return grow(where, &super, UINT64_MAX, err);
}

static void record_repair(const char *where)
{
    const bool has_log = file_exists(FILE_HERE, PENDING_LOG);
    CLEANUP_FREE char *log = has_log ? mem_alloc(EXT4_REPAIR_LOG_BYTES + 1) : NULL;
    struct err err = {0};
    size_t n = 0;
    if (log && file_read(FILE_HERE, PENDING_LOG, log, EXT4_REPAIR_LOG_BYTES + 1, &n, &err) < 0)
        n = 0;
    ext4_tools_record_repair(DEVICE_STATE, where, n ? str_make(log, n) : STR(""));
    if (has_log && (err.code || file_remove(FILE_HERE, PENDING_LOG) < 0))
        log_warn("cannot move " PENDING_LOG " to the state partition");
}

int state_fs_mount(const char *where, bool checked, struct err *err)
{
    const int rc = mount_and_grow(where, checked, err);
    if (rc == 0)
        record_repair(where);
    return rc;
}

int state_fs_check(bool *ret_repaired, struct err *err)
{
    CLEANUP_BUF struct buf log;
    struct superblock super;
    struct err why = {0};
    buf_init(&log, EXT4_REPAIR_LOG_BYTES);
    const bool has_errors = read_superblock(&super, &why) < 0 || super.has_errors;
    const int rc = ext4_tools_check("/sbin/e2fsck", DEVICE_STATE, &log, ret_repaired, err);
    if ((has_errors || (rc == 0 && *ret_repaired)) && !file_exists(FILE_HERE, PENDING_LOG) &&
        file_write_atomic(FILE_HERE, PENDING_LOG, buf_str(&log), 0600, &why) < 0)
        log_warn("cannot record the repair of the state partition: %s", why.text);
    return rc;
}

int state_fs_create(const char *device, uint64_t size_bytes, struct err *err)
{
    const struct ext4_new fs = {
        .device = device, .size_bytes = size_bytes, .label = PARTITION_STATE, .uuid = "random"};
    return ext4_tools_create(&fs, err);
}
