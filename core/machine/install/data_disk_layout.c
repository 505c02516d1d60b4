/* See data_disk_layout.h. */
#include "machine/install/data_disk_layout.h"

#include "lib/base/mem.h"
#include "machine/install/blank.h"
#include "machine/install/volume.h"

#define UNFINISHED_TEXT "Keelson is formatting this disk.\n"

enum { MIB = 1 << 20, SECTOR_MIN = 512, SECTOR_MAX = 4096, GUID_AT = sizeof UNFINISHED_TEXT };

static uint64_t bytes_of(const struct gpt_disk *disk)
{
    return disk->sectors * disk->sector_bytes;
}

static bool is_large_enough(const struct gpt_disk *disk)
{
    return bytes_of(disk) >= (uint64_t)DATA_DISK_MIN_MIB * MIB;
}

static bool read_first_sector(const struct gpt_disk *disk, uint8_t sector[SECTOR_MAX])
{
    return disk->sector_bytes >= SECTOR_MIN && disk->sector_bytes <= SECTOR_MAX &&
           disk->read(disk->ctx, 0, sector, disk->sector_bytes) == 0;
}

static void make_unfinished_sector(const uint8_t guid[GPT_GUID], uint8_t sector[SECTOR_MAX])
{
    memset(sector, 0, SECTOR_MAX);
    memcpy(sector, UNFINISHED_TEXT, sizeof UNFINISHED_TEXT);
    memcpy(sector + GUID_AT, guid, GPT_GUID);
}

/* The GUID and the disk's size decide every byte of the table. */
static void plan(const struct gpt_disk *disk, const uint8_t guid[GPT_GUID],
                 struct data_disk_layout *l)
{
    const uint64_t first = MIB / disk->sector_bytes;
    *l = (struct data_disk_layout){
        .table.first_usable = first,
        .partition = {.first = first, .last = volume_usable_end(disk) - 1, .name = PARTITION_DATA},
        .number = 1};
    memcpy(l->partition.type, gpt_type_linux, GPT_GUID);
    memcpy(l->partition.guid, guid, GPT_GUID);
    memcpy(l->table.disk_guid, guid, GPT_GUID);
    l->table.disk_guid[GPT_GUID - 1] ^= 0xff;
    gpt_set(&l->table, l->number, &l->partition);
}

static void move_to_half(const struct gpt_disk *disk, struct data_disk_layout *l)
{
    static const uint8_t linux_raid[GPT_GUID] = {0x0f, 0x88, 0x9d, 0xa1, 0xfc, 0x05, 0x3b, 0x4d,
                                                 0xa0, 0x06, 0x74, 0x3f, 0x0f, 0x84, 0x91, 0x1e};
    l->table.first_usable = l->partition.first = MIRROR_PARTITION_AT / disk->sector_bytes;
    memcpy(l->partition.type, linux_raid, GPT_GUID);
    memcpy(l->partition.name, PARTITION_MIRROR, sizeof PARTITION_MIRROR);
    memset(l->table.entries[l->number - 1], 0, GPT_ENTRY_BYTES);
    gpt_set(&l->table, l->number, &l->partition);
}

static uint64_t data_bytes(const struct gpt_disk *disk, const struct data_disk_layout *l)
{
    return (l->partition.last + 1) * disk->sector_bytes - MIRROR_DATA_AT;
}

/* A copy of what lies before and behind the partition. As a disk, it reads as zeros, and a write
 * clears each sector that has those bytes already. */
struct margins {
    uint8_t *bytes;
    uint64_t tail_at;
    size_t sector_bytes;
};

static int read_zeros(void *ctx, uint64_t offset, void *p, size_t n)
{
    (void)ctx;
    (void)offset;
    memset(p, 0, n);
    return 0;
}

static int clear_equal(void *ctx, uint64_t offset, const void *p, size_t n)
{
    const struct margins *m = ctx;
    uint8_t *copy = m->bytes + (offset < MIB ? offset : MIB + offset - m->tail_at);
    for (size_t at = 0; at < n; at += m->sector_bytes)
        if (memcmp(copy + at, (const uint8_t *)p + at, m->sector_bytes) == 0)
            memset(copy + at, 0, m->sector_bytes);
    return 0;
}

static int sync_nothing(void *ctx)
{
    (void)ctx;
    return 0;
}

static bool has_only_its_table(const struct gpt_disk *disk, const struct data_disk_layout *l)
{
    const uint64_t tail_at = (l->partition.last + 1) * disk->sector_bytes;
    const size_t tail_bytes = (size_t)(bytes_of(disk) - tail_at);
    CLEANUP_FREE uint8_t *bytes = mem_alloc(MIB + tail_bytes);
    struct margins m = {bytes, tail_at, disk->sector_bytes};
    const struct gpt_disk copy = {read_zeros, clear_equal,   sync_nothing,
                                  &m,         disk->sectors, disk->sector_bytes};
    struct data_disk_layout as_half = *l;
    struct mirror_half half;
    char id[GPT_GUID_TEXT];
    move_to_half(disk, &as_half);
    if (!bytes || disk->read(disk->ctx, 0, bytes, MIB) < 0 ||
        disk->read(disk->ctx, tail_at, bytes + MIB, tail_bytes) < 0 ||
        gpt_write(&copy, &l->table, NULL) < 0 || gpt_write(&copy, &as_half.table, NULL) < 0)
        return false;
    if (mirror_half_read(disk, &half) && !half.whole &&
        cstr_eq(half.id, gpt_guid_format(l->partition.guid, id)))
        memset(bytes + MIRROR_SUPERBLOCK_AT, 0, disk->sector_bytes);
    for (size_t at = disk->sector_bytes; at < MIB + tail_bytes; at += disk->sector_bytes)
        if (!blank_bytes(bytes + at, disk->sector_bytes))
            return false;
    return true;
}

static bool read_unfinished(const struct gpt_disk *disk, struct data_disk_layout *l)
{
    uint8_t first[SECTOR_MAX], expected[SECTOR_MAX];
    if (!is_large_enough(disk) || !read_first_sector(disk, first))
        return false;
    make_unfinished_sector(first + GUID_AT, expected);
    plan(disk, first + GUID_AT, l);
    return memcmp(first, expected, disk->sector_bytes) == 0 && has_only_its_table(disk, l);
}

static bool read_table(const struct gpt_disk *disk, const char *name,
                       struct data_disk_layout *ret_layout)
{
    uint8_t first[SECTOR_MAX];
    struct data_disk_layout l;
    if (!read_first_sector(disk, first) || !gpt_is_protective_mbr(first) ||
        gpt_read(disk, &l.table, NULL) < 0 || !(l.number = gpt_find(&l.table, name, &l.partition)))
        return false;
    *ret_layout = l;
    return true;
}

bool data_disk_layout_read(const struct gpt_disk *disk, struct data_disk_layout *ret_layout)
{
    return read_table(disk, PARTITION_DATA, ret_layout);
}

bool data_disk_layout_read_half(const struct gpt_disk *disk, struct data_disk_layout *ret_layout,
                                struct mirror_half *ret_half, char ret_id[GPT_GUID_TEXT])
{
    uint8_t guid[GPT_GUID];
    struct data_disk_layout l;
    if (!read_table(disk, PARTITION_MIRROR, &l) ||
        l.partition.first * disk->sector_bytes != MIRROR_PARTITION_AT ||
        !mirror_half_read(disk, ret_half))
        return false;
    gpt_guid_format(gpt_guid_to_uuid(ret_half->array, guid), ret_id);
    *ret_layout = l;
    return true;
}

struct gpt_partition data_disk_layout_half_data(const struct gpt_disk *disk,
                                                const struct data_disk_layout *layout)
{
    struct gpt_partition data = layout->partition;
    data.first = MIRROR_DATA_AT / disk->sector_bytes;
    return data;
}

static enum data_disk_content inspect_formatted(const struct gpt_disk *disk,
                                                const struct data_disk_layout *l, struct sha256 *h)
{
    struct volume_ext4 fs = {0};
    if (volume_read_ext4(disk, &l->partition, &fs, NULL) == -E_IO)
        return DATA_DISK_UNREADABLE;
    const uint32_t mount_time = (uint32_t)fs.mounts; /* e2fsck changes the count */
    sha256_update(h, l->table.entries, sizeof l->table.entries);
    sha256_update(h, fs.uuid, sizeof fs.uuid);
    sha256_update(h, &mount_time, sizeof mount_time);
    return DATA_DISK_FORMATTED;
}

struct data_disk_inspection data_disk_layout_inspect(const struct gpt_disk *disk)
{
    struct data_disk_inspection found = {0};
    struct data_disk_layout l;
    struct mirror_half half;
    struct sha256 h;
    sha256_init(&h);
    if (data_disk_layout_read(disk, &l)) {
        found.content = inspect_formatted(disk, &l, &h);
        gpt_guid_format(l.partition.guid, found.id);
    } else if (data_disk_layout_read_half(disk, &l, &half, found.id)) {
        const int64_t update[] = {half.number, half.events, half.time_s};
        found.content = DATA_DISK_HALF;
        sha256_update(&h, half.id, sizeof half.id);
        sha256_update(&h, update, sizeof update);
    } else if (read_unfinished(disk, &l)) {
        found.content = DATA_DISK_UNFINISHED;
        sha256_update(&h, l.partition.guid, GPT_GUID);
        gpt_guid_format(l.partition.guid, found.id);
    } else {
        const int blank = blank_check(disk, BLANK_QUICK, &h);
        found.content = blank < 0 ? DATA_DISK_UNREADABLE
                        : blank   ? DATA_DISK_BLANK
                                  : DATA_DISK_FOREIGN;
    }
    sha256_final(&h, found.digest);
    return found;
}

int data_disk_layout_begin(const struct gpt_disk *disk, struct data_disk_layout *ret_layout,
                           struct err *err)
{
    uint8_t first[SECTOR_MAX], guid[GPT_GUID];
    struct data_disk_layout l;
    if (!is_large_enough(disk))
        return err_set(err, E_NO_SPACE, "it is too small: the minimum is %d MiB",
                       DATA_DISK_MIN_MIB);
    if (!read_unfinished(disk, &l)) {
        crypto_random(guid, GPT_GUID);
        gpt_guid_from_random(guid);
        plan(disk, guid, &l);
    }
    make_unfinished_sector(l.partition.guid, first);
    int rc = blank_erase_ends(disk, first, err);
    if (rc < 0 || (rc = gpt_write(disk, &l.table, err)) < 0)
        return rc;
    *ret_layout = l;
    return 0;
}

int data_disk_layout_finish(const struct gpt_disk *disk, struct err *err)
{
    uint8_t first[SECTOR_MAX] = {0};
    gpt_make_protective_mbr(disk, first);
    return volume_write_durably(disk, 0, first, disk->sector_bytes, err);
}

int data_disk_layout_grow(const struct gpt_disk *disk, struct data_disk_layout *layout,
                          struct err *err)
{
    struct gpt_partition other;
    if (!is_large_enough(disk) || layout->partition.last + 1 >= volume_usable_end(disk))
        return 0;
    for (unsigned number = 1; number <= GPT_ENTRIES; number++)
        if (number != layout->number && gpt_get(&layout->table, number, &other))
            return 0;
    layout->partition.last = volume_usable_end(disk) - 1;
    gpt_set(&layout->table, layout->number, &layout->partition);
    return gpt_write(disk, &layout->table, err);
}

int data_disk_layout_convert(const struct gpt_disk *disk, struct data_disk_layout *layout,
                             int64_t now_s, struct err *err)
{
    struct mirror_half half = {
        .whole = true, .size_bytes = data_bytes(disk, layout), .created = (uint64_t)now_s};
    if (layout->partition.first * disk->sector_bytes != MIRROR_DATA_AT ||
        layout->table.first_usable != layout->partition.first)
        return err_set(err, E_UNSUPPORTED,
                       "another program has changed its partition table. Copy its volumes to a new "
                       "data disk");
    gpt_guid_to_uuid(layout->partition.guid, half.array);
    const int rc = mirror_half_write(disk, &half, layout->partition.guid, half.size_bytes, err);
    if (rc < 0)
        return rc;
    move_to_half(disk, layout);
    return gpt_write(disk, &layout->table, err);
}

uint64_t data_disk_layout_room_bytes(const struct gpt_disk *disk)
{
    return is_large_enough(disk) ? volume_usable_end(disk) * disk->sector_bytes - MIRROR_DATA_AT
                                 : 0;
}

int data_disk_layout_make_half(const struct gpt_disk *disk, struct data_disk_layout *layout,
                               const struct mirror_half *source, int number, struct err *err)
{
    struct mirror_half half = *source;
    half.number = number;
    half.whole = false;
    move_to_half(disk, layout);
    int rc = mirror_half_write(disk, &half, layout->partition.guid, data_bytes(disk, layout), err);
    if (rc < 0 || (rc = gpt_write(disk, &layout->table, err)) < 0)
        return rc;
    return data_disk_layout_finish(disk, err);
}
