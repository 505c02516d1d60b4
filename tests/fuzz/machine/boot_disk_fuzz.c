/* What a booting node reads of other people's making: a disk's partition table, a backup's
 * partition, a boot entry. */
#include <zlib.h>

#include "drivers/boot/efi_boot.h"
#include "lib/base/assert.h"
#include "lib/codec/backup_partition.h"
#include "lib/codec/little_endian.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SECTOR = 512, SECTORS = 256, HEADER_BYTES = 92 };

static int read_at(void *ctx, uint64_t offset, void *p, size_t n)
{
    ASSERT(offset <= SECTOR * SECTORS - n);
    memcpy(p, (uint8_t *)ctx + offset, n);
    return 0;
}

static int write_at(void *ctx, uint64_t offset, const void *p, size_t n)
{
    ASSERT(offset <= SECTOR * SECTORS - n);
    memcpy((uint8_t *)ctx + offset, p, n);
    return 0;
}

static int flush(void *ctx)
{
    (void)ctx;
    return 0;
}

/* The input is the header and, right after it, the entries. Checksums are made to fit. */
static void read_table(const uint8_t *data, size_t size)
{
    static uint8_t bytes[SECTOR * SECTORS];
    const struct gpt_disk disk = {read_at, write_at, flush, bytes, SECTORS, SECTOR};
    uint8_t *header = bytes + SECTOR, *entries = header + SECTOR;
    struct gpt table, again;
    struct gpt_partition p;
    if (size < HEADER_BYTES || size > HEADER_BYTES + sizeof table.entries)
        return;
    memset(bytes, 0, sizeof bytes);
    memcpy(header, data, HEADER_BYTES);
    memcpy(entries, data + HEADER_BYTES, size - HEADER_BYTES);
    le_put(header + 88, 4, crc32(0, entries, sizeof table.entries));
    le_put(header + 16, 4, 0);
    le_put(header + 16, 4, crc32(0, header, HEADER_BYTES));
    if (gpt_read(&disk, &table, NULL) < 0)
        return;
    for (unsigned number = 1; number <= GPT_ENTRIES; number++)
        ASSERT(!gpt_get(&table, number, &p) || (p.first <= p.last && strlen(p.name) < GPT_NAME));
    if (gpt_write(&disk, &table, NULL) < 0)
        return;
    ASSERT(gpt_read(&disk, &again, NULL) == 0 && !again.needs_write);
    ASSERT(memcmp(table.entries, again.entries, sizeof table.entries) == 0);
}

/* The input is the start of the partition. */
static void erase_backup(const uint8_t *data, size_t size)
{
    static uint8_t bytes[SECTOR * SECTORS];
    const struct gpt_disk disk = {read_at, write_at, flush, bytes, SECTORS, SECTOR};
    const struct gpt_partition p = {.last = SECTORS - 1};
    struct backup_partition_source backup;
    memset(bytes, 0, SECTOR);
    if (size)
        memcpy(bytes, data, size < SECTOR ? size : SECTOR);
    ASSERT(backup_partition_erase(&disk, &p, NULL) == 0);
    ASSERT(backup_partition_open(&disk, &p, &backup, NULL) == -E_CORRUPT);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct disk_place place = efi_boot_parse_option(str_make(data, size), "");
    ASSERT(disk_place_match(&place, &place) >= PLACE_POSSIBLE);
    read_table(data, size);
    erase_backup(data, size);
    return 0;
}
