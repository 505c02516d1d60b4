/* See volume.h. */
#include "machine/install/volume.h"

#include "lib/base/str_buffer.h"
#include "lib/codec/ext4.h"
#include "lib/codec/little_endian.h"
#include "lib/port/crypto.h"

enum { MIB = 1 << 20, LOG_BLOCK_SIZE_MAX = 6 };

/* The "file" of these operations is the disk. */
static int read_at(void *ctx, struct disk_file *file, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    const struct gpt_disk *disk = (const void *)file;
    (void)ctx;
    *ret_n = n;
    return disk->read(disk->ctx, at, p, n);
}

static int write_at(void *ctx, struct disk_file *file, uint64_t at, const void *p, size_t n)
{
    const struct gpt_disk *disk = (const void *)file;
    (void)ctx;
    return disk->write(disk->ctx, at, p, n);
}

static int flush(void *ctx, struct disk_file *file)
{
    const struct gpt_disk *disk = (const void *)file;
    (void)ctx;
    return disk->sync(disk->ctx);
}

struct fat_place volume_of(const struct gpt_disk *disk, const struct gpt_partition *partition)
{
    static const struct disk_ops ops = {.read = read_at, .write = write_at, .sync = flush};
    static const struct disk port = {.ops = &ops};
    return (struct fat_place){
        .disk = &port,
        .file = (void *)disk,
        .at = partition->first * disk->sector_bytes,
        .size_bytes = (partition->last - partition->first + 1) * disk->sector_bytes,
    };
}

int volume_format(const struct gpt_disk *disk, const struct gpt_partition *partition,
                  const char *label, struct err *err)
{
    const struct fat_place place = volume_of(disk, partition);
    int rc = fat_format(&place, disk->sector_bytes, label, le_get(partition->guid, 4), err);
    return rc < 0 ? err_wrap(err, rc, "%s", partition->name) : 0;
}

struct gpt_partition volume_new_partition(const char *name, const uint8_t type[GPT_GUID],
                                          uint64_t first, uint64_t sectors)
{
    struct gpt_partition p = {.first = first, .last = first + sectors - 1};
    STR_MUST_COPY(p.name, sizeof p.name, str_of(name));
    memcpy(p.type, type, GPT_GUID);
    crypto_random(p.guid, GPT_GUID);
    gpt_guid_from_random(p.guid);
    return p;
}

uint64_t volume_usable_end(const struct gpt_disk *disk)
{
    uint64_t mib = MIB / disk->sector_bytes;
    return (gpt_last_usable(disk) + 1) / mib * mib;
}

int volume_write_durably(const struct gpt_disk *disk, uint64_t at, const void *p, size_t n,
                         struct err *err)
{
    int rc = disk->write(disk->ctx, at, p, n);
    if (rc == 0)
        rc = disk->sync(disk->ctx);
    return rc < 0 ? err_set(err, -rc, "cannot write at byte %llu: %s", (unsigned long long)at,
                            err_text(rc))
                  : 0;
}

int volume_read_ext4(const struct gpt_disk *disk, const struct gpt_partition *partition,
                     struct volume_ext4 *ret_fs, struct err *err)
{
    uint8_t p[1024];
    int rc = disk->read(disk->ctx, partition->first * disk->sector_bytes + EXT4_SUPERBLOCK_AT, p,
                        sizeof p);
    if (rc < 0)
        return err_set(err, -rc, "cannot read %s: %s", partition->name, err_text(rc));
    if (le_get(p + EXT4_AT_MAGIC, 2) != EXT4_MAGIC ||
        le_get(p + EXT4_AT_LOG_BLOCK_SIZE, 4) > LOG_BLOCK_SIZE_MAX)
        return err_set(err, E_CORRUPT, "%s has no ext4 file system: check it with e2fsck",
                       partition->name);
    uint64_t block_bytes = 1024ULL << le_get(p + EXT4_AT_LOG_BLOCK_SIZE, 4);
    *ret_fs = (struct volume_ext4){
        .size_bytes =
            (le_get(p + EXT4_AT_BLOCKS_HIGH, 4) << 32 | le_get(p + EXT4_AT_BLOCKS_LOW, 4)) *
            block_bytes,
        .free_bytes = (le_get(p + EXT4_AT_FREE_HIGH, 4) << 32 | le_get(p + EXT4_AT_FREE_LOW, 4)) *
                      block_bytes,
        .mounts = le_get(p + EXT4_AT_MOUNT_COUNT, 2) << 32 | le_get(p + EXT4_AT_MOUNT_TIME, 4),
        .has_errors = le_get(p + EXT4_AT_STATE, 2) != EXT4_STATE_CLEAN ||
                      le_get(p + EXT4_AT_ERROR_COUNT, 4) != 0,
    };
    memcpy(ret_fs->uuid, p + EXT4_AT_UUID, sizeof ret_fs->uuid);
    return 0;
}
