/* See target.h. */
#include "machine/install/target.h"

#include "lib/codec/backup_partition.h"
#include "lib/codec/little_endian.h"
#include "lib/port/disk_layout.h"
#include "machine/install/blank.h"
#include "machine/install/volume.h"

#define BIOS_LOADER_PATH "loader/bios/grub.img"

enum { MIB = 1 << 20, SECTOR_MAX = 4096 };
enum { BIOS_CODE_BYTES = 440, BIOS_CORE_SECTOR = 64 };
enum { BIOS_CORE_SECTOR_AT = 0x5c, BIOS_REST_SECTOR_AT = 0x1f4 };
enum { MBR_STATUS_AT = 446, MBR_ACTIVE = 0x80 };
enum { GUID_HALF = GPT_GUID / 2, STATE_MIN_MIB = DISK_MIN_MIB - DISK_ESP_MIB - DISK_BOOT_MIB - 2 };

static const uint8_t unfinished[SECTOR_MAX] = "Keelson is being installed on this disk.\n";

static struct installer_id digest_of(struct str first, struct str second)
{
    struct installer_id id;
    struct sha256 h;
    sha256_init(&h);
    sha256_update(&h, first.p, first.n);
    sha256_update(&h, second.p, second.n);
    sha256_final(&h, id.digest);
    return id;
}

struct installer_id installer_id_of(const uint8_t disk_guid[GPT_GUID], struct str config)
{
    return digest_of(str_make(disk_guid, GPT_GUID), config);
}

static void complete_guid(uint8_t guid[GPT_GUID], const struct installer_id *id)
{
    gpt_guid_from_random(guid);
    struct installer_id tag = digest_of(str_make(guid, GUID_HALF), str_make(id, sizeof *id));
    memcpy(guid + GUID_HALF, tag.digest, GUID_HALF);
    gpt_guid_from_random(guid);
}

static enum target_content inspect_samples(const struct gpt_disk *disk)
{
    const int blank = blank_check(disk, BLANK_QUICK, NULL);
    return blank < 0 ? TARGET_UNREADABLE : blank ? TARGET_BLANK : TARGET_FOREIGN;
}

enum target_content target_inspect(const struct gpt_disk *disk, const struct installer_id *id)
{
    uint8_t first[SECTOR_MAX], guid[GPT_GUID];
    struct gpt table;
    struct gpt_partition state = {0};
    if (disk->sector_bytes > SECTOR_MAX || disk->read(disk->ctx, 0, first, disk->sector_bytes) < 0)
        return TARGET_UNREADABLE;
    int rc = gpt_read(disk, &table, NULL);
    if (rc < 0 && rc != -E_NOT_FOUND)
        return TARGET_UNREADABLE;
    bool keelson = rc == 0 && gpt_find(&table, PARTITION_STATE, &state);
    bool own = false;
    if (keelson) {
        memcpy(guid, table.disk_guid, GPT_GUID);
        complete_guid(guid, id);
        own = memcmp(guid, table.disk_guid, GPT_GUID) == 0;
    }
    /* A firmware that needs no protective MBR may have booted it. */
    if (memcmp(first, unfinished, disk->sector_bytes) == 0 &&
        !(own && (state.attributes & STATE_ATTRIBUTE_IN_USE)))
        return TARGET_UNFINISHED;
    return own ? TARGET_INSTALLED : keelson ? TARGET_KEELSON : inspect_samples(disk);
}

static uint64_t fat_mib(const struct gpt_disk *disk, uint64_t bytes)
{
    uint64_t min = fat_min_bytes(disk->sector_bytes);
    return ((bytes > min ? bytes : min) + MIB - 1) / MIB;
}

int target_plan(const struct gpt_disk *disk, const struct installer_id *id, uint64_t esp_bytes,
                uint64_t backup_bytes, struct target_layout *ret_layout, struct err *err)
{
    uint64_t mib = MIB / disk->sector_bytes;
    uint64_t boot = disk_esp_has_both_slots(disk->sector_bytes, esp_bytes) ? 0 : DISK_BOOT_MIB;
    uint64_t esp = fat_mib(disk, esp_bytes + (DISK_BOOT_MIB - boot) * MIB);
    uint64_t backup =
        backup_bytes ? disk_backup_bytes(backup_partition_bytes(backup_bytes)) / MIB : 0;
    /* The restored store is at least as large as its backup. */
    uint64_t min_mib = 1 + esp + STATE_MIN_MIB + backup_bytes / MIB + boot + backup + 1;
    if (disk->sectors < min_mib * mib)
        return err_set(err, E_NO_SPACE, "it is too small: the minimum is %llu MiB",
                       (unsigned long long)min_mib);
    uint64_t backup_first = volume_usable_end(disk) - backup * mib;
    uint64_t state_first = (1 + esp) * mib, boot_first = backup_first - boot * mib;
    struct target_layout *l = ret_layout;
    *l = (struct target_layout){
        .table.first_usable = mib,
        .esp = volume_new_partition(PARTITION_ESP, gpt_type_esp, mib, esp * mib),
        .state = volume_new_partition(PARTITION_STATE, gpt_type_linux, state_first,
                                      boot_first - state_first),
    };
    crypto_random(l->table.disk_guid, GPT_GUID);
    complete_guid(l->table.disk_guid, id);
    gpt_set(&l->table, 1, &l->esp);
    gpt_set(&l->table, 2, &l->state);
    if (boot) {
        l->boot = volume_new_partition(PARTITION_BOOT, gpt_type_xbootldr, boot_first, boot * mib);
        gpt_set(&l->table, 3, &l->boot);
    }
    if (backup) {
        l->backup =
            volume_new_partition(BACKUP_PARTITION, gpt_type_linux, backup_first, backup * mib);
        gpt_set(&l->table, BACKUP_PARTITION_NUMBER, &l->backup);
    }
    return 0;
}

int target_begin(const struct gpt_disk *disk, const struct target_layout *layout, struct err *err)
{
    int rc = blank_erase_ends(disk, unfinished, err);
    if (rc < 0 || (rc = volume_format(disk, &layout->esp, PARTITION_ESP, err)) < 0)
        return rc;
    return layout->boot.first ? volume_format(disk, &layout->boot, VOLUME_BOOT_LABEL, err) : 0;
}

/* As image/boot/bios.sh does. The boot code goes to `first`, the disk's future first sector. */
static int write_bios_loader(const struct gpt_disk *disk, const struct target_layout *layout,
                             uint8_t *first, struct err *err)
{
    CLEANUP_BUF struct buf file;
    const struct fat_place esp = volume_of(disk, &layout->esp);
    struct err why = {0};
    buf_init(&file, MIB - BIOS_CORE_SECTOR * BIOS_SECTOR_BYTES);
    /* The ESP was written through its partition, so what is cached of the disk must go. */
    int rc = disk->sync(disk->ctx);
    if (rc < 0)
        return err_set(err, -rc, "cannot write: %s", err_text(rc));
    rc = fat_get(&esp, BIOS_LOADER_PATH, &file, &why);
    if (rc == -E_NOT_FOUND || disk->sector_bytes != BIOS_SECTOR_BYTES)
        return 0;
    if (rc < 0 || buf_len(&file) < (size_t)2 * BIOS_SECTOR_BYTES)
        return err_set(err, E_IO, BIOS_LOADER_PATH ": %s", rc < 0 ? why.text : "it is truncated");
    uint8_t *core = (uint8_t *)file.data + BIOS_SECTOR_BYTES;
    memcpy(first, file.data, BIOS_CODE_BYTES);
    le_put(first + BIOS_CORE_SECTOR_AT, 4, BIOS_CORE_SECTOR);
    le_put(core + BIOS_REST_SECTOR_AT, 4, BIOS_CORE_SECTOR + 1);
    return volume_write_durably(disk, (uint64_t)BIOS_CORE_SECTOR * BIOS_SECTOR_BYTES, core,
                                buf_len(&file) - BIOS_SECTOR_BYTES, err);
}

int target_finish(const struct gpt_disk *disk, const struct target_layout *layout,
                  bool booted_by_bios, struct err *err)
{
    uint8_t first[SECTOR_MAX] = {0};
    int rc = write_bios_loader(disk, layout, first, err);
    if (rc == 0)
        rc = gpt_write(disk, &layout->table, err);
    gpt_make_protective_mbr(disk, first);
    first[MBR_STATUS_AT] = booted_by_bios ? MBR_ACTIVE : 0;
    return rc < 0 ? rc : volume_write_durably(disk, 0, first, disk->sector_bytes, err);
}
