/* See superblock.h. The offsets are those of the structures in Linux's fs/ and drivers/md. */
#include "machine/install/superblock.h"

#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/utf8.h"

#define MD_MAGIC "\xfc\x4e\x2b\xa9"
#define MD_TYPE  "linux_raid_member"

enum { EXT4_AT = 1024, BTRFS_AT = 64 << 10, BLOCK = 4096, HEAD_BYTES = BTRFS_AT + BLOCK };

struct probe {
    const struct gpt_disk *device;
    uint64_t size_bytes;
    struct superblock found;
    uint8_t head[HEAD_BYTES];
};

static uint64_t number(const uint8_t *p, unsigned bytes)
{
    uint64_t value = 0;
    while (bytes--)
        value = value << 8 | p[bytes];
    return value;
}

static bool read_at(const struct probe *p, uint64_t at, void *to, size_t n)
{
    return at <= p->size_bytes && n <= p->size_bytes - at &&
           p->device->read(p->device->ctx, at, to, n) == 0;
}

static void set_label(struct superblock *s, const void *text, size_t max_bytes)
{
    const size_t n = strnlen(text, max_bytes);
    memcpy(s->label, text, n);
    s->label[n] = 0;
    for (size_t at = 0, length; at < n; at += length) {
        length = utf8_length(s->label + at, n - at);
        const uint32_t c = length ? utf8_decode(s->label + at, length) : 0;
        length = length ? length : 1;
        if (c < ' ' || (c >= 0x7f && c < 0xa0))
            memset(s->label + at, '?', length);
    }
}

static void set_utf16_label(struct superblock *s, const uint8_t *units, size_t count)
{
    char text[SUPERBLOCK_LABEL_BYTES + 4];
    size_t n = 0;
    for (size_t i = 0; i < count && i < SUPERBLOCK_LABEL_BYTES / 3; i++) {
        uint32_t c = (uint32_t)number(units + 2 * i, 2);
        const uint32_t next = i + 1 < count ? (uint32_t)number(units + 2 * i + 2, 2) : 0;
        if (c >> 10 == 0x36 && next >> 10 == 0x37) {
            c = 0x10000 + ((c & 0x3ff) << 10 | (next & 0x3ff));
            i++;
        }
        n += utf8_encode(text + n, c >> 11 == 0x1b ? '?' : c);
    }
    set_label(s, text, n < SUPERBLOCK_LABEL_BYTES ? n : SUPERBLOCK_LABEL_BYTES);
}

static void set_uuid(struct superblock *s, const uint8_t *uuid)
{
    uint8_t guid[GPT_GUID];
    gpt_guid_format(gpt_guid_to_uuid(uuid, guid), s->uuid); /* the conversion is its own inverse */
}

static void read_ext4(struct probe *p)
{
    enum { STATE_ERRORS = 2, NEEDS_RECOVERY = 4, IS_JOURNAL = 8 };
    const uint8_t *s = p->head + EXT4_AT;
    set_uuid(&p->found, s + 0x68);
    set_label(&p->found, s + 0x78, 16);
    p->found.unclean = s[0x60] & NEEDS_RECOVERY;
    p->found.needs_check = s[0x3a] & STATE_ERRORS || number(s + 0x194, 4);
    if (s[0x60] & IS_JOURNAL)
        p->found.obstacle = "is the journal of another file system";
}

static void read_xfs(struct probe *p)
{
    set_uuid(&p->found, p->head + 32);
    set_label(&p->found, p->head + 108, 12);
}

static void read_btrfs(struct probe *p)
{
    const uint8_t *s = p->head + BTRFS_AT;
    set_uuid(&p->found, s + 0x20);
    set_label(&p->found, s + 0x12b, 256);
    p->found.unclean = number(s + 0x60, 8); /* the root of the log tree */
    if (number(s + 0x88, 8) != 1)
        p->found.obstacle = "is part of a btrfs file system on several devices";
}

static void read_exfat(struct probe *p)
{
    enum { ENTRY = 32, LABEL = 0x83, LABEL_UNITS = 11, DIRTY = 2, CLUSTER_SHIFT_MAX = 25 };
    uint8_t entry[ENTRY];
    const uint8_t *s = p->head;
    const unsigned sector_shift = s[108], cluster_shift = sector_shift + s[109];
    snprintf(p->found.uuid, sizeof p->found.uuid, "%04X-%04X", (unsigned)number(s + 102, 2),
             (unsigned)number(s + 100, 2));
    p->found.unclean = s[106] & DIRTY;
    if (cluster_shift > CLUSTER_SHIFT_MAX)
        return;
    const uint64_t root =
        (number(s + 88, 4) << sector_shift) + ((number(s + 96, 4) - 2) << cluster_shift);
    for (unsigned at = 0; at < 1U << cluster_shift && at < 8 * BLOCK; at += ENTRY) {
        if (!read_at(p, root + at, entry, ENTRY) || !entry[0])
            return;
        if (entry[0] == LABEL && entry[1] <= LABEL_UNITS)
            set_utf16_label(&p->found, entry + 2, entry[1]);
    }
}

/* The last two bytes of each 512 are stored in an array in the record's header. */
static bool read_ntfs_record(const struct probe *p, uint64_t at, uint8_t *record, size_t size)
{
    if (size < 512 || size > BLOCK || !read_at(p, at, record, size) ||
        memcmp(record, "FILE", 4) != 0)
        return false;
    const size_t array = number(record + 4, 2);
    for (size_t i = 1; i <= size / 512 && array + 2 * i + 2 <= size; i++)
        memmove(record + 512 * i - 2, record + array + 2 * i, 2);
    return true;
}

/* Of the boot sector's sizes, one above 128 is a negative exponent. */
static uint64_t ntfs_size(uint8_t code, uint64_t unit, uint64_t exponent_unit)
{
    return code <= 128 ? code * unit : exponent_unit << ((256 - code) & 31);
}

/* The first attribute of this type in a record, or NULL. Its header lies within the record. */
static const uint8_t *find_ntfs_attribute(const uint8_t *record, size_t size, unsigned type)
{
    enum { HEADER = 24 };
    for (uint64_t at = number(record + 20, 2), length; at + HEADER <= size; at += length) {
        length = number(record + at + 4, 4);
        if (number(record + at, 4) > type || length < HEADER || length > size - at)
            return NULL;
        if (number(record + at, 4) == type)
            return record + at;
    }
    return NULL;
}

/* NULL unless the attribute is resident. */
static const uint8_t *ntfs_value(const uint8_t *attribute, size_t *ret_bytes)
{
    if (!attribute || attribute[8] ||
        number(attribute + 20, 2) + number(attribute + 16, 4) > number(attribute + 4, 4))
        return NULL;
    *ret_bytes = number(attribute + 16, 4);
    return attribute + number(attribute + 20, 2);
}

/* 0 unless the attribute is not resident. */
static uint64_t ntfs_first_cluster(const uint8_t *attribute)
{
    enum { RUNS_AT = 32, HEADER = 64 };
    const uint64_t length = attribute ? number(attribute + 4, 4) : 0;
    if (length < HEADER || !attribute[8] || number(attribute + RUNS_AT, 2) >= length)
        return 0;
    const uint8_t *run = attribute + number(attribute + RUNS_AT, 2);
    const unsigned count_bytes = *run & 15, cluster_bytes = *run >> 4;
    if (1 + count_bytes + cluster_bytes > attribute + length - run)
        return 0;
    return number(run + 1 + count_bytes, cluster_bytes);
}

/* The later of the log's two restart pages counts; an empty log has none. Since version 8, Windows
 * keeps the log at version 2 until it releases the volume. Linux's driver ntfs would discard a log
 * that is in use. False: it cannot be read. */
static bool read_ntfs_log(struct probe *p, uint64_t at)
{
    enum { AREA_AT = 24, MAJOR_VERSION_AT = 28, NO_CLIENT = 0xffff, CLEAN = 2 };
    uint8_t page[512];
    uint64_t latest = 0;
    for (unsigned i = 0; i < 2; i++) {
        if (!at || !read_at(p, at + (uint64_t)i * BLOCK, page, sizeof page))
            return false;
        const uint8_t *area = page + page[AREA_AT];
        if (memcmp(page, "RSTR", 4) != 0 || number(area, 8) < latest)
            continue;
        latest = number(area, 8);
        p->found.held_by_windows = page[MAJOR_VERSION_AT] >= 2;
        p->found.unclean = number(area + 12, 2) != NO_CLIENT && !(area[14] & CLEAN);
    }
    return true;
}

static void read_ntfs(struct probe *p)
{
    enum { LOG_RECORD = 2, VOLUME_RECORD = 3, NAME = 0x60, INFORMATION = 0x70, DATA = 0x80 };
    enum { FLAGS_AT = 10, DIRTY = 1 };
    uint8_t record[BLOCK];
    const uint8_t *s = p->head, *value;
    const uint64_t sector = number(s + 11, 2), cluster = ntfs_size(s[13], sector, sector);
    const uint64_t size = ntfs_size(s[64], cluster, 1), mft = number(s + 48, 8) * cluster;
    size_t n;
    snprintf(p->found.uuid, sizeof p->found.uuid, "%016llX", (unsigned long long)number(s + 72, 8));
    const bool has_log =
        read_ntfs_record(p, mft + LOG_RECORD * size, record, size) &&
        read_ntfs_log(p, ntfs_first_cluster(find_ntfs_attribute(record, size, DATA)) * cluster);
    if (read_ntfs_record(p, mft + VOLUME_RECORD * size, record, size)) {
        if ((value = ntfs_value(find_ntfs_attribute(record, size, NAME), &n)))
            set_utf16_label(&p->found, value, n / 2);
        if ((value = ntfs_value(find_ntfs_attribute(record, size, INFORMATION), &n)) &&
            n > FLAGS_AT)
            p->found.unclean |= value[FLAGS_AT] & DIRTY;
    }
    p->found.needs_check = p->found.unclean || !has_log;
}

static const struct signature {
    const char *type;
    unsigned at;
    const char *magic;
    void (*read)(struct probe *p);
} signatures[] = {
    {"xfs", 0, "XFSB", read_xfs},
    {"exfat", 3, "EXFAT   ", read_exfat},
    {"ntfs", 3, "NTFS    ", read_ntfs},
    {"btrfs", BTRFS_AT + 0x40, "_BHRfS_M", read_btrfs},
    {"ext4", EXT4_AT + 0x38, "\x53\xef", read_ext4},
    {"vfat", 82, "FAT32   ", NULL},
    {"vfat", 54, "FAT1", NULL},
    {"apfs", 32, "NXSB", NULL},
    {"swap", 4086, "SWAPSPACE2", NULL},
    {"crypto_LUKS", 0, "LUKS\xba\xbe", NULL},
    {"BitLocker", 3, "-FVE-FS-", NULL},
    {"LVM2_member", 512, "LABELONE", NULL},
    {"ceph_bluestore", 0, "bluestore block device", NULL},
};

/* The magic number of ext4 is short enough to occur by chance. */
static bool has_signature(const struct probe *p, const struct signature *s)
{
    const uint8_t *ext4 = p->head + EXT4_AT;
    return memcmp(p->head + s->at, s->magic, strlen(s->magic)) == 0 &&
           (s->read != read_ext4 || (number(ext4 + 0x18, 4) <= 6 && number(ext4 + 0x4c, 4) <= 1));
}

static bool has_at(const struct gpt_disk *device, uint64_t at, struct str magic)
{
    char found[32];
    return at < device->sectors * device->sector_bytes &&
           device->read(device->ctx, at, found, magic.n) == 0 &&
           memcmp(found, magic.p, magic.n) == 0;
}

/* md's metadata 1.0 and 0.90, and that of Intel RST. */
const char *superblock_raid_type(const struct gpt_disk *device)
{
    const uint64_t end = device->sectors * device->sector_bytes;
    if (has_at(device, (end - 8192) & ~4095ULL, STR(MD_MAGIC)) ||
        has_at(device, (end & ~65535ULL) - 65536, STR(MD_MAGIC)))
        return MD_TYPE;
    return has_at(device, end - 2ULL * device->sector_bytes, STR("Intel Raid ISM Cfg Sig. "))
               ? "isw_raid_member"
               : NULL;
}

int superblock_read(const struct gpt_disk *device, struct superblock *ret_found)
{
    struct probe p = {
        .device = device, .size_bytes = device->sectors * device->sector_bytes, .found.type = ""};
    if (!read_at(&p, 0, p.head, p.size_bytes < HEAD_BYTES ? p.size_bytes : HEAD_BYTES))
        return -E_IO;
    for (size_t i = 0; i < sizeof signatures / sizeof signatures[0]; i++) {
        if (!has_signature(&p, &signatures[i]))
            continue;
        if (p.found.type[0]) {
            p.found.obstacle = "has the signatures of two formats";
            break;
        }
        p.found.type = signatures[i].type;
        if (signatures[i].read)
            signatures[i].read(&p);
    }
    const bool starts_as_md = !memcmp(p.head, MD_MAGIC, 4) || !memcmp(p.head + BLOCK, MD_MAGIC, 4);
    const char *raid_type = starts_as_md ? MD_TYPE : superblock_raid_type(device);
    if (raid_type) {
        p.found.type = raid_type;
        p.found.obstacle = SUPERBLOCK_IN_RAID;
    }
    *ret_found = p.found;
    return 0;
}
