/* See spend_try.h. */
#include "image/media/rpi4/spend_try.h"

enum { SECTOR_SIZE = 11, CLUSTER_SIZE = 13, RESERVED = 14, FATS = 16, FAT_SIZE = 36, ROOT = 44 };
enum { ATTRIBUTES = 11, CHECKSUM = 13, CLUSTER_HIGH = 20, CLUSTER_LOW = 26, ENTRY_BYTES = 32 };
enum { LONG_NAME = 0x0f, DIRECTORY = 0x10, LAST_PART = 0x40, DELETED = 0xe5 };
enum { SHORT_NAME_BYTES = 11, PART_UNITS = 13, ENTRIES_MAX = 65536 };
enum { CLUSTER_MASK = 0x0fffffff, CHAIN_END = 0x0ffffff8 };

/* A position in a directory. Offsets are bytes from the start of the volume. */
struct reader {
    const struct spend_volume *volume;
    uint64_t loaded_sector, fat_at, data_at, entry_at;
    uint32_t cluster_bytes, cluster, index;
    bool failed;
    /* The name of the file at entry_at, and where each unit of a long one is. */
    unsigned length;
    uint16_t name[SPEND_NAME_UNITS];
    uint64_t unit_at[SPEND_NAME_UNITS];
};

/* A little-endian number; 0 once a read has failed. */
static uint32_t get(struct reader *r, uint64_t at, unsigned bytes)
{
    uint32_t value = 0;
    while (bytes-- && !r->failed) {
        const uint64_t sector = (at + bytes) / SPEND_SECTOR_BYTES;
        r->failed = sector != r->loaded_sector && !r->volume->transfer(r->volume, sector, false);
        r->loaded_sector = sector;
        value = value << 8 | r->volume->bytes[(at + bytes) % SPEND_SECTOR_BYTES];
    }
    return r->failed ? 0 : value;
}

static bool next_entry(struct reader *r)
{
    const uint32_t offset = r->index * ENTRY_BYTES % r->cluster_bytes;
    if (r->index && !offset)
        r->cluster = get(r, r->fat_at + (uint64_t)r->cluster * 4, 4) & CLUSTER_MASK;
    if (r->cluster >= CHAIN_END)
        return false;
    r->failed |= r->cluster < 2 || r->index++ == ENTRIES_MAX;
    r->entry_at = r->data_at + (uint64_t)(r->cluster - 2) * r->cluster_bytes + offset;
    return get(r, r->entry_at, 1) != 0;
}

static void read_part(struct reader *r, unsigned number)
{
    static const uint8_t offsets[PART_UNITS] = {1, 3, 5, 7, 9, 14, 16, 18, 20, 22, 24, 28, 30};
    for (unsigned i = PART_UNITS; i--;) {
        const unsigned unit = (number - 1) * PART_UNITS + i;
        r->unit_at[unit] = r->entry_at + offsets[i];
        r->name[unit] = (uint16_t)get(r, r->unit_at[unit], 2);
        if (!r->name[unit])
            r->length = unit;
    }
}

static uint8_t short_name_checksum(struct reader *r)
{
    uint8_t sum = 0;
    for (unsigned i = 0; i < SHORT_NAME_BYTES; i++)
        sum = (uint8_t)((sum << 7 | sum >> 1) + get(r, r->entry_at + i, 1));
    return sum;
}

/* The length is 0 without a whole long name: a power cut can leave parts of one. */
static bool next_file(struct reader *r)
{
    unsigned previous = 0, checksum = 0;
    while (next_entry(r)) {
        const unsigned first = get(r, r->entry_at, 1), number = first & ~(unsigned)LAST_PART;
        if (first != DELETED && get(r, r->entry_at + ATTRIBUTES, 1) != LONG_NAME) {
            if (previous != 1 || checksum != short_name_checksum(r))
                r->length = 0;
            return true;
        }
        if (first & LAST_PART) {
            previous = number + 1;
            checksum = get(r, r->entry_at + CHECKSUM, 1);
            r->length = number * PART_UNITS;
        }
        previous = number + 1 == previous && number * PART_UNITS < SPEND_NAME_UNITS ? number : 0;
        if (previous)
            read_part(r, number);
    }
    return false;
}

static bool enter_directory(struct reader *r, const char *short_name)
{
    while (next_file(r)) {
        unsigned same = 0;
        while (short_name[same] && get(r, r->entry_at + same, 1) == (uint8_t)short_name[same])
            same++;
        if (short_name[same] || !(get(r, r->entry_at + ATTRIBUTES, 1) & DIRECTORY))
            continue;
        r->cluster = get(r, r->entry_at + CLUSTER_HIGH, 2) << 16;
        r->cluster |= get(r, r->entry_at + CLUSTER_LOW, 2);
        r->index = 0;
        return true;
    }
    return false;
}

/* Where the name has this ending, or 0. */
static unsigned find_ending(const struct reader *r, const char *ending)
{
    for (unsigned at = 1; at < r->length; at++)
        for (unsigned i = 0; at + i < r->length && ending[i] && r->name[at + i] == ending[i]; i++)
            if (!ending[i + 1] && at + i + 1 == r->length)
                return at;
    return 0;
}

/* Stops at the first such file in parent/child. Returns as find_ending. */
static unsigned find_file(struct reader *r, const char *parent, const char *child,
                          const char *ending)
{
    unsigned at = 0;
    r->index = 0;
    r->cluster = get(r, ROOT, 4);
    if (enter_directory(r, parent) && enter_directory(r, child))
        while (!at && next_file(r))
            at = find_ending(r, ending);
    return at;
}

static bool spend(struct reader *r, unsigned plus, uint16_t *ret_entry)
{
    if (get(r, r->unit_at[plus + 1], 1) != '1')
        return false;
    r->volume->bytes[r->unit_at[plus + 1] % SPEND_SECTOR_BYTES] = '0';
    if (!r->volume->transfer(r->volume, r->loaded_sector, true))
        return false;
    for (unsigned i = 0; i < r->length; i++)
        if (i != plus && i != plus + 1)
            *ret_entry++ = r->name[i];
    *ret_entry = 0;
    return true;
}

enum spend_result spend_try(const struct spend_volume *volume, uint16_t ret_entry[SPEND_NAME_UNITS])
{
    struct reader r; /* an initializer would need memset */
    r.volume = volume;
    r.loaded_sector = UINT64_MAX;
    r.failed = false;
    r.cluster_bytes = get(&r, CLUSTER_SIZE, 1) * SPEND_SECTOR_BYTES;
    r.fat_at = (uint64_t)get(&r, RESERVED, 2) * SPEND_SECTOR_BYTES;
    r.data_at = r.fat_at + (uint64_t)get(&r, FATS, 1) * get(&r, FAT_SIZE, 4) * SPEND_SECTOR_BYTES;
    if (get(&r, SECTOR_SIZE, 2) != SPEND_SECTOR_BYTES || !r.cluster_bytes)
        return SPEND_FAILED;
    unsigned plus = find_file(&r, "EFI        ", "LINUX      ", "+1.efi");
    if (!plus)
        plus = find_file(&r, "LOADER     ", "ENTRIES    ", "+1.conf");
    if (!plus)
        return r.failed ? SPEND_FAILED : SPEND_NOTHING;
    return spend(&r, plus, ret_entry) ? SPEND_DONE : SPEND_FAILED;
}
