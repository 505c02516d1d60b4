/* A sparse disk with a write cache. A sector is written whole or not at all. See storage.h. */
#include <sys/param.h>
#include <zlib.h>

#include "lib/base/mem.h"
#include "lib/port/disk_layout.h"
#include "machine/install/blank.h"
#include "tests/sim/boot/sim.h"

/* For partition tables, which are mostly zeros: the real CRC would take a quarter of a run. */
uLong crc32(uLong crc, const Bytef *p, uInt n)
{
    while (n > SECTOR_BYTES && blank_bytes(p + n - SECTOR_BYTES, SECTOR_BYTES))
        n -= SECTOR_BYTES;
    return crc32_z(crc, p, n);
}

static int read_at(void *ctx, uint64_t at, void *p, size_t n)
{
    const struct sim_disk *disk = ctx;
    memset(p, 0, n);
    for (const struct extent *e = disk->extents; e < disk->extents + disk->count; e++) {
        const uint64_t from = MAX(at, e->at), to = MIN(at + n, e->at + e->size);
        if (from < to && e->data)
            memcpy((char *)p + (from - at), e->data + (from - e->at), to - from);
        else if (from < to)
            memset((char *)p + (from - at), 0, to - from);
    }
    return 0;
}

static void append(struct sim_disk *disk, struct extent extent)
{
    REQUIRE(disk->count < EXTENTS_MAX, "the machine writes to its disk without end");
    if (extent.size)
        disk->extents[disk->count++] = extent;
}

static int write_at(void *ctx, uint64_t at, const void *p, size_t n)
{
    struct sim_disk *disk = ctx;
    const bool zeros = n % SECTOR_BYTES == 0 && !*(const char *)p && blank_bytes(p, n);
    REQUIRE(at + n <= disk->io.sectors * SECTOR_BYTES, "a write beyond the end of the disk");
    append(disk, (struct extent){at, n, zeros ? NULL : world_copy(str_make(p, n)).p});
    return 0;
}

/* Also forgets what has been overwritten, to keep reads fast. */
static int flush(void *ctx)
{
    struct sim_disk *disk = ctx;
    size_t kept = 0;
    for (size_t i = 0; i < disk->count; i++) {
        const struct extent e = disk->extents[i];
        bool overwritten = false;
        for (size_t k = MAX(i + 1, disk->flushed); k < disk->count; k++)
            overwritten |= disk->extents[k].at == e.at && disk->extents[k].size >= e.size;
        if (!overwritten)
            disk->extents[kept++] = e;
    }
    disk->flushed = disk->count = kept;
    return 0;
}

void disk_init(struct sim_disk *disk, uint64_t size_mib)
{
    disk->io = (struct gpt_disk){read_at,     write_at, flush, disk, size_mib * MIB / SECTOR_BYTES,
                                 SECTOR_BYTES};
}

/* Keeps the sectors before a random boundary, or those after it. */
static struct extent tear(struct extent e)
{
    const uint64_t sector = e.at / SECTOR_BYTES + sim_below(e.size / SECTOR_BYTES + 2);
    const uint64_t head = MIN(MAX(sector * SECTOR_BYTES, e.at) - e.at, e.size);
    return sim_below(2)
               ? (struct extent){e.at, head, e.data}
               : (struct extent){e.at + head, e.size - head, e.data ? e.data + head : NULL};
}

void disk_power_cut(struct sim_disk *disk, enum fault loss)
{
    const size_t count = disk->count;
    disk->count = disk->flushed;
    for (size_t i = disk->flushed; i < count; i++)
        if (loss == FAULT_TORN)
            append(disk, tear(disk->extents[i]));
        else if (loss == FAULT_NONE ||
                 (loss == FAULT_REORDERED && i == count - 1 && i > disk->flushed))
            append(disk, disk->extents[i]);
    flush(disk);
    if (disk->state.root)
        fs_power_cut(&disk->state, loss);
}

struct sim_disk *disk_booted(void)
{
    return &world.disks[world.boot_disk];
}

const char *disk_path(const struct sim_disk *disk)
{
    return disk == world.disks ? "/dev/vda" : "/dev/vdb";
}

bool disk_partition(struct sim_disk *disk, const char *name, struct gpt_partition *ret_partition)
{
    struct gpt table;
    REQUIRE(gpt_read(&disk->io, &table, NULL) == 0, "the disk has no partition table");
    return gpt_find(&table, name, ret_partition);
}

struct fat_place disk_esp(struct sim_disk *disk)
{
    struct gpt_partition esp;
    REQUIRE(disk_partition(disk, PARTITION_ESP, &esp), "the disk has no ESP");
    return volume_of(&disk->io, &esp);
}

void disk_add_device(struct sim_disk *disk, unsigned partition, uint64_t offset)
{
    char path[32];
    STR_MUST_FORMAT(path, sizeof path, "%s%.0u", disk_path(disk), partition);
    struct inode *device = fs_create(machine.root, path, S_IFBLK);
    inode_write(device, 0, path, strlen(path));
    device->device = mem_dup(&(struct device){disk, offset}, sizeof(struct device));
}

struct device device_of(const struct inode *inode)
{
    return inode->device ? *(struct device *)inode->device : (struct device){0};
}
