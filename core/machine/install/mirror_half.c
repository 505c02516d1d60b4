/* See mirror_half.h. Offsets are those of mdp_superblock_1 and of bitmap_super_s. */
#include "machine/install/mirror_half.h"

#include "lib/base/mem.h"
#include "lib/codec/little_endian.h"
#include "machine/install/volume.h"

#define MAGIC        0xa92b4efcU
#define BITMAP_MAGIC 0x6d746962U

enum {
    AT_VERSION = 4,
    AT_FEATURES = 8,
    AT_ARRAY = 16,
    AT_NAME = 32,
    AT_CREATED = 64,
    AT_LEVEL = 72,
    AT_SIZE = 80,
    AT_RAID_DISKS = 92,
    AT_BITMAP_OFFSET = 96,
    AT_DATA_OFFSET = 128,
    AT_DATA_SIZE = 136,
    AT_OWN_OFFSET = 144,
    AT_NUMBER = 160,
    AT_UUID = 168,
    AT_UPDATED = 192,
    AT_EVENTS = 200,
    AT_RESYNC_OFFSET = 208,
    AT_CHECKSUM = 216,
    AT_NUMBERS = 220,
    AT_ROLES = 256,
};

enum {
    BITMAP_AT_ARRAY = 8,
    BITMAP_AT_EVENTS = 24,
    BITMAP_AT_SIZE = 40,
    BITMAP_AT_CHUNK = 52,
    BITMAP_AT_DELAY = 56,
};

enum { FEATURE_BITMAP = 1, FEATURE_RECOVERY_OFFSET = 2, ROLE_SPARE = 0xffff, HALVES = 2 };
enum { BLOCK = 4096, UNIT = 512, DATA_OFFSET = (MIRROR_DATA_AT - MIRROR_PARTITION_AT) / UNIT };
enum { BITMAP_VERSION = 4, BITMAP_DELAY_S = 5, CHUNK_MIN = 64 << 20, CHUNKS_MAX = 1 << 22 };

static uint32_t checksum(const uint8_t *sb)
{
    const size_t size = AT_ROLES + 2 * le_get(sb + AT_NUMBERS, 4);
    uint64_t sum = 0;
    for (size_t at = 0; at < size; at += 4)
        sum += at == AT_CHECKSUM ? 0 : le_get(sb + at, size - at < 4 ? 2 : 4);
    return (uint32_t)(sum + (sum >> 32));
}

bool mirror_half_read(const struct gpt_disk *disk, struct mirror_half *ret_half)
{
    uint8_t sb[BLOCK], guid[GPT_GUID];
    if (disk->read(disk->ctx, MIRROR_SUPERBLOCK_AT, sb, sizeof sb) < 0)
        return false;
    const uint64_t numbers = le_get(sb + AT_NUMBERS, 4), number = le_get(sb + AT_NUMBER, 4);
    if (le_get(sb, 4) != MAGIC || le_get(sb + AT_VERSION, 4) != 1 ||
        numbers > (BLOCK - AT_ROLES) / 2 || number >= numbers ||
        le_get(sb + AT_CHECKSUM, 4) != checksum(sb) || le_get(sb + AT_LEVEL, 4) != 1 ||
        le_get(sb + AT_RAID_DISKS, 4) != HALVES || le_get(sb + AT_DATA_OFFSET, 8) != DATA_OFFSET)
        return false;
    struct mirror_half h = {.number = (int)number,
                            .partner = -1,
                            .unused_number = (int)numbers,
                            .dirty = le_get(sb + AT_RESYNC_OFFSET, 8) != UINT64_MAX,
                            .events = (int64_t)(le_get(sb + AT_EVENTS, 8) & INT64_MAX / 2),
                            .time_s = (int64_t)le_get(sb + AT_UPDATED, 5),
                            .size_bytes = le_get(sb + AT_SIZE, 8) * UNIT,
                            .created = le_get(sb + AT_CREATED, 8)};
    for (size_t i = 0; i < numbers; i++) {
        const bool active = le_get(sb + AT_ROLES + 2 * i, 2) < HALVES;
        if (i == number)
            h.whole = active && !(le_get(sb + AT_FEATURES, 4) & FEATURE_RECOVERY_OFFSET);
        else if (active)
            h.partner = (int)i;
    }
    memcpy(h.array, sb + AT_ARRAY, GPT_GUID);
    gpt_guid_format(gpt_guid_to_uuid(sb + AT_UUID, guid), h.id);
    *ret_half = h;
    return true;
}

/* No bit is set: the kernel copies everything to a spare. */
static void make_bitmap(uint8_t *bitmap, const struct mirror_half *h)
{
    uint64_t chunk_bytes = CHUNK_MIN;
    while (h->size_bytes / chunk_bytes > CHUNKS_MAX)
        chunk_bytes *= 2;
    le_put(bitmap, 4, BITMAP_MAGIC);
    le_put(bitmap + AT_VERSION, 4, BITMAP_VERSION);
    memcpy(bitmap + BITMAP_AT_ARRAY, h->array, GPT_GUID);
    le_put(bitmap + BITMAP_AT_EVENTS, 8, 1);
    le_put(bitmap + BITMAP_AT_SIZE, 8, h->size_bytes / UNIT);
    le_put(bitmap + BITMAP_AT_CHUNK, 4, chunk_bytes);
    le_put(bitmap + BITMAP_AT_DELAY, 4, BITMAP_DELAY_S);
}

int mirror_half_write(const struct gpt_disk *disk, const struct mirror_half *h,
                      const uint8_t guid[GPT_GUID], uint64_t data_bytes, struct err *err)
{
    static const char name[] = "keelson";
    const size_t size = h->whole ? MIRROR_DATA_AT - MIRROR_SUPERBLOCK_AT : BLOCK;
    CLEANUP_FREE uint8_t *sb = mem_zalloc(size);
    if (!sb)
        return err_set(err, E_NOMEM, "out of memory");
    le_put(sb, 4, MAGIC);
    le_put(sb + AT_VERSION, 4, 1);
    le_put(sb + AT_FEATURES, 4, FEATURE_BITMAP);
    memcpy(sb + AT_ARRAY, h->array, GPT_GUID);
    memcpy(sb + AT_NAME, name, sizeof name);
    le_put(sb + AT_CREATED, 8, h->created);
    le_put(sb + AT_LEVEL, 4, 1);
    le_put(sb + AT_SIZE, 8, h->size_bytes / UNIT);
    le_put(sb + AT_RAID_DISKS, 4, HALVES);
    le_put(sb + AT_BITMAP_OFFSET, 4, BLOCK / UNIT);
    le_put(sb + AT_DATA_OFFSET, 8, DATA_OFFSET);
    le_put(sb + AT_DATA_SIZE, 8, data_bytes / UNIT);
    le_put(sb + AT_OWN_OFFSET, 8, (MIRROR_SUPERBLOCK_AT - MIRROR_PARTITION_AT) / UNIT);
    le_put(sb + AT_NUMBER, 4, (uint64_t)h->number);
    gpt_guid_to_uuid(guid, sb + AT_UUID);
    le_put(sb + AT_UPDATED, 8, h->created);
    le_put(sb + AT_EVENTS, 8, h->whole);
    le_put(sb + AT_RESYNC_OFFSET, 8, UINT64_MAX);
    le_put(sb + AT_NUMBERS, 4, (uint64_t)h->number + 1);
    for (size_t i = 0; i <= (size_t)h->number; i++)
        le_put(sb + AT_ROLES + 2 * i, 2, h->whole && i == (size_t)h->number ? 0 : ROLE_SPARE);
    le_put(sb + AT_CHECKSUM, 4, checksum(sb));
    if (h->whole)
        make_bitmap(sb + BLOCK, h);
    return volume_write_durably(disk, MIRROR_SUPERBLOCK_AT, sb, size, err);
}
