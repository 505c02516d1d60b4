/* See gpt.h. */
#include "lib/codec/gpt.h"

#include <zlib.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/little_endian.h"

enum { SECTOR_MAX = 4096, TABLE_BYTES = GPT_ENTRIES * GPT_ENTRY_BYTES };
enum { /* offsets in a header */
       REVISION = 8,
       HEADER_SIZE = 12,
       HEADER_CRC = 16,
       SELF = 24,
       OTHER = 32,
       FIRST_USABLE = 40,
       LAST_USABLE = 48,
       DISK_GUID = 56,
       TABLE = 72,
       COUNT = 80,
       ENTRY_SIZE = 84,
       TABLE_CRC = 88,
       HEADER_BYTES = 92,
};
enum { GUID = 16, FIRST = 32, LAST = 40, ATTRIBUTES = 48, NAME = 56, NAME_UNITS = 36 }; /* entry */
enum { MBR_BYTES = 512, MBR_TYPE = 450, MBR_SECTORS = 458, MBR_PROTECTIVE = 0xee };
enum { MBR_FIRST_CHS = 447, MBR_LAST_CHS = 451, MBR_FIRST = 454, MBR_SIGNATURE = 510 };

[[gnu::nonstring]] const uint8_t gpt_type_esp[GPT_GUID] =
    "\x28\x73\x2a\xc1\x1f\xf8\xd2\x11\xba\x4b\x00\xa0\xc9\x3e\xc9\x3b";
[[gnu::nonstring]] const uint8_t gpt_type_xbootldr[GPT_GUID] =
    "\xff\xc2\x13\xbc\xe6\x59\x62\x42\xa3\x52\xb2\x75\xfd\x6f\x71\x72";
[[gnu::nonstring]] const uint8_t gpt_type_linux[GPT_GUID] =
    "\xaf\x3d\xc6\x0f\x83\x84\x72\x47\x8e\x79\x3d\x69\xd8\x47\x7d\xe4";

static uint64_t table_sectors(const struct gpt_disk *disk)
{
    return TABLE_BYTES / disk->sector_bytes;
}

uint64_t gpt_last_usable(const struct gpt_disk *disk)
{
    return disk->sectors - table_sectors(disk) - 2;
}

static uint64_t protective_size(const struct gpt_disk *disk)
{
    return disk->sectors - 1 < UINT32_MAX ? disk->sectors - 1 : UINT32_MAX;
}

static int read_copy(const struct gpt_disk *disk, uint64_t sector, struct gpt *table)
{
    uint8_t header[SECTOR_MAX];
    int rc = disk->read(disk->ctx, sector * disk->sector_bytes, header, disk->sector_bytes);
    if (rc < 0)
        return rc;
    uint64_t size = le_get(header + HEADER_SIZE, 4), crc = le_get(header + HEADER_CRC, 4);
    uint64_t at = le_get(header + TABLE, 8);
    le_put(header + HEADER_CRC, 4, 0);
    if (memcmp(header, "EFI PART", 8) != 0 || size < HEADER_BYTES || size > disk->sector_bytes ||
        crc != crc32(0, header, (unsigned)size) || le_get(header + SELF, 8) != sector ||
        le_get(header + COUNT, 4) != GPT_ENTRIES ||
        le_get(header + ENTRY_SIZE, 4) != GPT_ENTRY_BYTES ||
        at > disk->sectors - table_sectors(disk))
        return -E_NOT_FOUND;
    if ((rc = disk->read(disk->ctx, at * disk->sector_bytes, table->entries, TABLE_BYTES)) < 0)
        return rc;
    if (le_get(header + TABLE_CRC, 4) != crc32(0, table->entries[0], TABLE_BYTES))
        return -E_NOT_FOUND;
    memcpy(table->disk_guid, header + DISK_GUID, GPT_GUID);
    table->first_usable = le_get(header + FIRST_USABLE, 8);
    table->needs_write = le_get(header + OTHER, 8) != disk->sectors - 1;
    return 0;
}

int gpt_read(const struct gpt_disk *disk, struct gpt *ret_table, struct err *err)
{
    struct gpt primary, backup;
    uint8_t mbr[MBR_BYTES];
    if (disk->sector_bytes < MBR_BYTES || disk->sector_bytes > SECTOR_MAX ||
        disk->sectors < 2 * table_sectors(disk) + 3)
        return err_set(err, E_NOT_FOUND, "no GUID partition table");
    int rc = read_copy(disk, 1, &primary);
    bool has_backup = read_copy(disk, disk->sectors - 1, &backup) == 0;
    bool protective =
        disk->read(disk->ctx, 0, mbr, sizeof mbr) == 0 && mbr[MBR_TYPE] == MBR_PROTECTIVE;
    /* Without a protective MBR the backup is a leftover of what the disk held before. */
    if (rc < 0 && !(has_backup && protective))
        return rc == -E_NOT_FOUND
                   ? err_set(err, E_NOT_FOUND, "no GUID partition table")
                   : err_set(err, -rc, "cannot read the partition table: %s", err_text(rc));
    *ret_table = rc == 0 ? primary : backup;
    ret_table->needs_write |= rc < 0 || !has_backup ||
                              memcmp(primary.entries, backup.entries, TABLE_BYTES) != 0 ||
                              (protective && le_get(mbr + MBR_SECTORS, 4) != protective_size(disk));
    return 0;
}

static int write_copy(const struct gpt_disk *disk, const struct gpt *table, uint64_t self,
                      uint64_t other, uint64_t at)
{
    uint8_t header[SECTOR_MAX] = "EFI PART";
    le_put(header + REVISION, 4, 0x10000);
    le_put(header + HEADER_SIZE, 4, HEADER_BYTES);
    le_put(header + SELF, 8, self);
    le_put(header + OTHER, 8, other);
    le_put(header + FIRST_USABLE, 8, table->first_usable);
    le_put(header + LAST_USABLE, 8, gpt_last_usable(disk));
    memcpy(header + DISK_GUID, table->disk_guid, GPT_GUID);
    le_put(header + TABLE, 8, at);
    le_put(header + COUNT, 4, GPT_ENTRIES);
    le_put(header + ENTRY_SIZE, 4, GPT_ENTRY_BYTES);
    le_put(header + TABLE_CRC, 4, crc32(0, table->entries[0], TABLE_BYTES));
    le_put(header + HEADER_CRC, 4, crc32(0, header, HEADER_BYTES));
    int rc = disk->write(disk->ctx, at * disk->sector_bytes, table->entries, TABLE_BYTES);
    if (rc == 0)
        rc = disk->write(disk->ctx, self * disk->sector_bytes, header, disk->sector_bytes);
    return rc < 0 ? rc : disk->sync(disk->ctx);
}

void gpt_make_protective_mbr(const struct gpt_disk *disk, uint8_t *sector)
{
    le_put(sector + MBR_FIRST_CHS, 3, 0x200);
    sector[MBR_TYPE] = MBR_PROTECTIVE;
    le_put(sector + MBR_LAST_CHS, 3, 0xffffff);
    le_put(sector + MBR_FIRST, 4, 1);
    le_put(sector + MBR_SECTORS, 4, protective_size(disk));
    le_put(sector + MBR_SIGNATURE, 2, 0xaa55);
}

bool gpt_is_protective_mbr(const uint8_t *sector)
{
    return sector[MBR_TYPE] == MBR_PROTECTIVE;
}

static int resize_protective_mbr(const struct gpt_disk *disk)
{
    uint8_t mbr[MBR_BYTES];
    int rc = disk->read(disk->ctx, 0, mbr, sizeof mbr);
    if (rc < 0 || mbr[MBR_TYPE] != MBR_PROTECTIVE ||
        le_get(mbr + MBR_SECTORS, 4) == protective_size(disk))
        return rc;
    le_put(mbr + MBR_SECTORS, 4, protective_size(disk));
    rc = disk->write(disk->ctx, 0, mbr, sizeof mbr);
    return rc < 0 ? rc : disk->sync(disk->ctx);
}

int gpt_write(const struct gpt_disk *disk, const struct gpt *table, struct err *err)
{
    struct gpt_partition p;
    struct gpt old;
    uint64_t end = disk->sectors - 1, backup_at = gpt_last_usable(disk) + 1;
    for (unsigned number = 1; number <= GPT_ENTRIES; number++)
        if (gpt_get(table, number, &p) &&
            (p.first < 2 + table_sectors(disk) || p.last >= backup_at))
            return err_set(err, E_NO_SPACE, "partition %u does not fit the disk", number);
    /* The only valid copy is overwritten last. */
    int rc = read_copy(disk, 1, &old) == 0 ? 0 : write_copy(disk, table, 1, end, 2);
    if (rc == 0)
        rc = write_copy(disk, table, end, 1, backup_at);
    if (rc == 0)
        rc = write_copy(disk, table, 1, end, 2);
    if (rc == 0)
        rc = resize_protective_mbr(disk);
    return rc < 0 ? err_set(err, -rc, "cannot write the partition table: %s", err_text(rc)) : 0;
}

static bool is_used(const uint8_t *entry)
{
    return le_get(entry, 8) || le_get(entry + 8, 8);
}

static void decode_name(const uint8_t *units, char *name)
{
    for (int i = 0; i < NAME_UNITS; i++) {
        unsigned c = (unsigned)le_get(units + 2 * i, 2);
        if (c >= 0x800) {
            *name++ = (char)(0xe0 | c >> 12);
            *name++ = (char)(0x80 | (c >> 6 & 0x3f));
        } else if (c >= 0x80) {
            *name++ = (char)(0xc0 | c >> 6);
        }
        *name++ = (char)(c >= 0x80 ? 0x80 | (c & 0x3f) : c);
    }
    *name = 0;
}

bool gpt_get(const struct gpt *table, unsigned number, struct gpt_partition *ret_partition)
{
    if (number < 1 || number > GPT_ENTRIES)
        return false;
    const uint8_t *entry = table->entries[number - 1];
    struct gpt_partition p = {.first = le_get(entry + FIRST, 8),
                              .last = le_get(entry + LAST, 8),
                              .attributes = le_get(entry + ATTRIBUTES, 8)};
    if (!is_used(entry) || p.last < p.first)
        return false;
    memcpy(p.type, entry, GPT_GUID);
    memcpy(p.guid, entry + GUID, GPT_GUID);
    decode_name(entry + NAME, p.name);
    *ret_partition = p;
    return true;
}

void gpt_set(struct gpt *table, unsigned number, const struct gpt_partition *partition)
{
    uint8_t *entry = table->entries[number - 1];
    if (!is_used(entry)) {
        memset(entry, 0, GPT_ENTRY_BYTES);
        for (int i = 0; i < NAME_UNITS && partition->name[i]; i++)
            entry[NAME + 2 * i] = (uint8_t)partition->name[i];
    }
    memcpy(entry, partition->type, GPT_GUID);
    memcpy(entry + GUID, partition->guid, GPT_GUID);
    le_put(entry + FIRST, 8, partition->first);
    le_put(entry + LAST, 8, partition->last);
    le_put(entry + ATTRIBUTES, 8, partition->attributes);
}

unsigned gpt_find(const struct gpt *table, const char *name, struct gpt_partition *ret_partition)
{
    struct gpt_partition p;
    for (unsigned number = 1; number <= GPT_ENTRIES; number++)
        if (gpt_get(table, number, &p) && cstr_eq(p.name, name)) {
            *ret_partition = p;
            return number;
        }
    return 0;
}

const char *gpt_guid_format(const uint8_t guid[GPT_GUID], char ret_text[GPT_GUID_TEXT])
{
    char node[13];
    hex_encode(node, guid + 10, 6);
    STR_MUST_FORMAT(ret_text, GPT_GUID_TEXT, "%08x-%04x-%04x-%02x%02x-%s",
                    (unsigned)le_get(guid, 4), (uint16_t)le_get(guid + 4, 2),
                    (uint16_t)le_get(guid + 6, 2), guid[8], guid[9], node);
    return ret_text;
}

const uint8_t *gpt_guid_to_uuid(const uint8_t guid[GPT_GUID], uint8_t ret_uuid[GPT_GUID])
{
    static const uint8_t order[GPT_GUID] = {3, 2, 1, 0, 5, 4, 7, 6, 8, 9, 10, 11, 12, 13, 14, 15};
    for (int i = 0; i < GPT_GUID; i++)
        ret_uuid[i] = guid[order[i]];
    return ret_uuid;
}

void gpt_guid_from_random(uint8_t guid[GPT_GUID])
{
    guid[7] = (guid[7] & 0x0f) | 0x40;
    guid[8] = (guid[8] & 0x3f) | 0x80;
}
