/* Creates FAT32 volumes with clusters of one sector, which suits boot partitions. See fat.h. */
#include "lib/codec/little_endian.h"
#include "machine/config/disk_image/fat_int.h"

enum { MIB = 1 << 20, RESERVED_SECTORS = 32, TABLES = 2, INFO_SECTOR = 1, BACKUP_SECTOR = 6 };
enum { CLUSTERS_MIN = 65525, ROOT = 2, MEDIA_FIXED = 0xf8, SIZE_MAX_MIB = 4096 };
enum { MEDIA_AT = 21, TRACK_SECTORS_AT = 24, HEADS_AT = 26, HIDDEN_AT = 28, BACKUP_AT = 50 };
enum { DRIVE_AT = 64, EXTENDED_AT = 66, VOLUME_ID_AT = 67, LABEL_AT = 71, TYPE_AT = 82 };

static uint64_t table_sectors(uint64_t size_bytes, unsigned sector_bytes)
{
    return ((size_bytes / sector_bytes + ROOT) * 4 + sector_bytes - 1) / sector_bytes;
}

static uint64_t cluster_count(uint64_t size_bytes, unsigned sector_bytes)
{
    return size_bytes / sector_bytes - RESERVED_SECTORS -
           TABLES * table_sectors(size_bytes, sector_bytes);
}

uint64_t fat_min_bytes(unsigned sector_bytes)
{
    uint64_t bytes = MIB;
    while (cluster_count(bytes, sector_bytes) < CLUSTERS_MIN)
        bytes += MIB;
    return bytes;
}

uint64_t fat_capacity_bytes(uint64_t size_bytes, unsigned sector_bytes)
{
    return (cluster_count(size_bytes, sector_bytes) - 1) * sector_bytes;
}

static void put_label(uint8_t *to, const char *label)
{
    memset(to, ' ', FAT_SHORT_NAME);
    memcpy(to, label, strnlen(label, FAT_SHORT_NAME));
}

static void make_boot_sector(uint8_t *p, const struct fat_place *place, unsigned sector_bytes,
                             const char *label, uint32_t volume_id)
{
    memcpy(p, "\xeb\x58\x90KEELSON ", FAT_SECTOR_BYTES_AT);
    le_put(p + FAT_SECTOR_BYTES_AT, 2, sector_bytes);
    p[FAT_CLUSTER_SECTORS_AT] = 1;
    le_put(p + FAT_RESERVED_AT, 2, RESERVED_SECTORS);
    p[FAT_TABLES_AT] = TABLES;
    p[MEDIA_AT] = MEDIA_FIXED;
    le_put(p + TRACK_SECTORS_AT, 2, 32);
    le_put(p + HEADS_AT, 2, 8);
    le_put(p + HIDDEN_AT, 4, place->at / sector_bytes);
    le_put(p + FAT_SECTORS_AT, 4, place->size_bytes / sector_bytes);
    le_put(p + FAT_TABLE_SECTORS_AT, 4, table_sectors(place->size_bytes, sector_bytes));
    le_put(p + FAT_ROOT_AT, 4, ROOT);
    le_put(p + FAT_INFO_AT, 2, INFO_SECTOR);
    le_put(p + BACKUP_AT, 2, BACKUP_SECTOR);
    p[DRIVE_AT] = 0x80;
    p[EXTENDED_AT] = 0x29;
    le_put(p + VOLUME_ID_AT, 4, volume_id);
    put_label(p + LABEL_AT, label);
    memcpy(p + TYPE_AT, "FAT32   ", 8);
    le_put(p + FAT_SIGNATURE_AT, 2, 0xaa55);
}

static void make_info_sector(uint8_t *p, uint64_t free_clusters)
{
    le_put(p, 4, FAT_INFO_LEAD);
    le_put(p + FAT_INFO_MAGIC_AT, 4, FAT_INFO_MAGIC);
    le_put(p + FAT_INFO_FREE_AT, 4, free_clusters);
    le_put(p + FAT_INFO_NEXT_AT, 4, UINT32_MAX);
    le_put(p + FAT_SIGNATURE_AT, 2, 0xaa55);
}

static int write_durably(struct fat *f, uint64_t at, const uint8_t *p, size_t n)
{
    int rc = fat_write(f, at, p, n);
    return rc < 0 ? rc : fat_sync(f);
}

int fat_format(const struct fat_place *place, unsigned sector_bytes, const char *label,
               uint32_t volume_id, struct err *err)
{
    struct fat f = {.place = place, .err = err};
    if (place->size_bytes < fat_min_bytes(sector_bytes) ||
        place->size_bytes > (uint64_t)SIZE_MAX_MIB * MIB)
        return err_set(err, E_UNSUPPORTED, "a boot partition must have %llu to %d MiB",
                       (unsigned long long)fat_min_bytes(sector_bytes) / MIB, SIZE_MAX_MIB);
    size_t sector = sector_bytes, table = table_sectors(place->size_bytes, sector_bytes) * sector;
    size_t root_at = RESERVED_SECTORS * sector + TABLES * table;
    CLEANUP_FREE uint8_t *head = mem_zalloc(root_at + sector);
    if (!head)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = write_durably(&f, 0, head, sector);
    make_boot_sector(head, place, sector_bytes, label, volume_id);
    make_info_sector(head + INFO_SECTOR * sector,
                     cluster_count(place->size_bytes, sector_bytes) - 1);
    memcpy(head + BACKUP_SECTOR * sector, head, 2 * sector);
    for (size_t copy = 0; copy < TABLES; copy++) {
        uint8_t *p = head + RESERVED_SECTORS * sector + copy * table;
        le_put(p, 4, (FAT_CHAIN_END & ~0xff) | MEDIA_FIXED);
        le_put(p + 4, 4, FAT_CHAIN_END);
        le_put(p + 4 * ROOT, 4, FAT_CHAIN_END);
    }
    put_label(head + root_at, label);
    head[root_at + FAT_ATTRIBUTES_AT] = FAT_VOLUME_LABEL;
    if (rc == 0)
        rc = write_durably(&f, sector, head + sector, root_at);
    return rc < 0 ? rc : write_durably(&f, 0, head, sector);
}
