/* See esp.h. */
#include "machine/config/disk_image/esp.h"

#include "lib/codec/ext4.h"
#include "lib/codec/gpt.h"
#include "lib/port/crypto.h"
#include "lib/port/disk_layout.h"

enum { SECTOR = 512, MIB_SECTORS = 2048, FLASHED_PARTITIONS = 2, STATE_PARTITION = 2 };

static int read_at(void *ctx, uint64_t at, void *to, size_t n)
{
    const struct fat_place *p = ctx;
    size_t got;
    int rc = p->disk->ops->read(p->disk->ctx, p->file, at, to, n, &got);
    return rc == 0 && got < n ? -E_EOF : rc;
}

static int write_at(void *ctx, uint64_t at, const void *from, size_t n)
{
    const struct fat_place *p = ctx;
    return p->disk->ops->write(p->disk->ctx, p->file, at, from, n);
}

static int flush(void *ctx)
{
    const struct fat_place *p = ctx;
    return p->disk->ops->sync(p->disk->ctx, p->file);
}

static int read_table(struct fat_place *place, struct gpt_disk *disk, struct gpt *table,
                      struct err *err)
{
    uint64_t size;
    int rc = place->disk->ops->size(place->disk->ctx, place->file, &size);
    if (rc < 0)
        return err_set(err, -rc, "%s", err_text(rc));
    *disk = (struct gpt_disk){read_at, write_at, flush, place, size / SECTOR, SECTOR};
    rc = gpt_read(disk, table, err);
    if (rc != -E_NOT_FOUND)
        return rc;
    return err_set(err, E_NOT_FOUND,
                   "is not a disk image with a GPT: name an unpacked .img or an .iso. A qcow2 "
                   "takes its configuration from a NoCloud volume");
}

int esp_find(struct fat_place *place, struct err *err)
{
    struct gpt_disk disk;
    struct gpt table;
    struct gpt_partition p;
    int rc = read_table(place, &disk, &table, err);
    if (rc < 0)
        return rc;
    for (unsigned number = 1; number <= GPT_ENTRIES; number++) {
        if (!gpt_get(&table, number, &p) || memcmp(p.type, gpt_type_esp, GPT_GUID) != 0)
            continue;
        if (p.last >= disk.sectors)
            return err_set(err, E_CORRUPT,
                           "its EFI system partition does not lie within it: the image is cut off");
        place->at = p.first * SECTOR;
        place->size_bytes = (p.last - p.first + 1) * SECTOR;
        return 0;
    }
    return err_set(err, E_NOT_FOUND, "has no EFI system partition");
}

static bool has_booted(const struct gpt *table)
{
    struct gpt_partition p;
    for (unsigned number = 1; number <= GPT_ENTRIES; number++)
        if (gpt_get(table, number, &p) && !cstr_eq(p.name, BACKUP_PARTITION) &&
            (number > FLASHED_PARTITIONS || p.attributes))
            return true;
    return false;
}

/* Release 0.1.0 leaves no mark in the partition table. */
static bool state_was_mounted(struct fat_place *place, const struct gpt *table)
{
    struct gpt_partition p;
    uint32_t mount_time = 0;
    return gpt_get(table, STATE_PARTITION, &p) &&
           read_at(place, p.first * SECTOR + EXT4_SUPERBLOCK_AT + EXT4_AT_MOUNT_TIME, &mount_time,
                   sizeof mount_time) == 0 &&
           mount_time;
}

int esp_check_unused(struct fat_place *place, struct err *err)
{
    struct gpt_disk disk;
    struct gpt table;
    const int rc = read_table(place, &disk, &table, err);
    if (rc == 0 && (has_booted(&table) || state_was_mounted(place, &table)))
        return err_set(err, E_EXISTS, "a machine has booted from it: use a new copy of the image");
    return rc;
}

static void new_guid(uint8_t guid[GPT_GUID])
{
    crypto_random(guid, GPT_GUID);
    gpt_guid_from_random(guid);
}

int esp_renew_guids(struct fat_place *place, struct err *err)
{
    struct gpt_disk disk;
    struct gpt table;
    struct gpt_partition p;
    int rc = read_table(place, &disk, &table, err);
    if (rc < 0 || has_booted(&table))
        return rc;
    new_guid(table.disk_guid);
    for (unsigned number = 1; number <= GPT_ENTRIES; number++) {
        if (!gpt_get(&table, number, &p))
            continue;
        new_guid(p.guid);
        gpt_set(&table, number, &p);
    }
    rc = gpt_write(&disk, &table, err);
    return rc == -E_NO_SPACE ? err_wrap(err, rc, "the image is cut off") : rc;
}

int esp_is_of_iso(struct fat_place *place, struct err *err)
{
    struct gpt_disk disk;
    struct gpt table;
    struct gpt_partition p;
    const int rc = read_table(place, &disk, &table, err);
    return rc < 0 ? rc : !gpt_find(&table, PARTITION_STATE, &p);
}

static int resize(struct fat_place *place, struct gpt_disk *disk, uint64_t sectors, struct err *err)
{
    const int rc = place->disk->ops->truncate(place->disk->ctx, place->file, sectors * SECTOR);
    disk->sectors = sectors;
    return rc < 0 ? err_set(err, -rc, "cannot resize it: %s", err_text(rc)) : 0;
}

/* Behind the whole file: an ISO has data outside its partition. */
int esp_append_backup(struct fat_place *place, const struct backup_partition_source *backup,
                      struct err *err)
{
    struct gpt_disk disk;
    struct gpt table;
    struct gpt_partition p = {.name = BACKUP_PARTITION};
    int rc = read_table(place, &disk, &table, err);
    if (rc < 0)
        return rc;
    const uint64_t former_sectors = disk.sectors;
    if (!gpt_find(&table, BACKUP_PARTITION, &p)) {
        p.first = (disk.sectors + MIB_SECTORS - 1) / MIB_SECTORS * MIB_SECTORS;
        memcpy(p.type, gpt_type_linux, GPT_GUID);
        new_guid(p.guid);
    } else if ((rc = backup_partition_erase(&disk, &p, err)) < 0) {
        return rc;
    }
    p.last = p.first + backup_partition_bytes(backup->size_bytes) / SECTOR - 1;
    gpt_set(&table, BACKUP_PARTITION_NUMBER, &p);
    if ((rc = resize(place, &disk, p.last + 1 + MIB_SECTORS, err)) < 0)
        return rc;
    if ((rc = backup_partition_write(&disk, p.first, backup, err)) == 0)
        return gpt_write(&disk, &table, err);
    struct err again = {0};
    return resize(place, &disk, former_sectors, &again) < 0 ? err_wrap(err, rc, "%s", again.text)
                                                            : rc;
}
