/* See migration.h. */
#include "machine/install/migration.h"

#include "lib/base/arch.h"
#include "lib/base/str_buffer.h"
#include "lib/port/disk_layout.h"
#include "machine/config/config.h"
#include "machine/install/efi_image.h"
#include "machine/install/volume.h"

#define OLD_VERSION   "0.1.0"
#define DEFAULT_PATH  "EFI/BOOT/" ARCH_EFI_LOADER
#define SLOT_DIR      "EFI/Linux"
#define FALLBACK_NAME "keelson-" OLD_VERSION ".efi"
#define TRIAL_NAME    "keelson-1-%s+1.efi"
#define ATTEMPT_PATH  "system/attempt"

enum { MIB = 1 << 20, PATH_BYTES = 128, LIST_BYTES = 1 << 16, OVERHEAD_BYTES = 16384 };
enum { STATE_RESERVE_BYTES = 16 * MIB };

static const char loader_conf[] = "timeout 0\nauto-entries no\n";

static unsigned long long mib_of(uint64_t bytes)
{
    return (bytes + MIB - 1) / MIB;
}

static bool lists(struct str names, const char *name)
{
    for (struct str line; str_split(&names, '\n', &line);)
        if (str_eq_nocase(line, str_of(name)))
            return true;
    return false;
}

static int read_table(struct migration *m, struct gpt_partition *ret_state, struct err *err)
{
    struct gpt_partition p;
    char magic[4];
    if (m->disk->read(m->disk->ctx, 0, magic, sizeof magic) == 0 &&
        memcmp(magic, "QFI\xfb", sizeof magic) == 0)
        return err_set(err, E_UNSUPPORTED,
                       "it is a qcow2 image: connect it with qemu-nbd and name that device");
    int rc = gpt_read(m->disk, &m->table, err);
    if (rc == -E_NOT_FOUND)
        return err_set(err, E_NOT_FOUND,
                       "it has no GUID partition table: name a whole disk or a raw disk image");
    if (rc < 0)
        return rc;
    if (!gpt_find(&m->table, PARTITION_ESP, &m->esp) ||
        !gpt_find(&m->table, PARTITION_STATE, ret_state))
        return err_set(err, E_NOT_FOUND,
                       "it is not a Keelson disk: it has no partitions " PARTITION_ESP
                       " and " PARTITION_STATE);
    for (unsigned number = 1; number <= GPT_ENTRIES; number++)
        if (gpt_get(&m->table, number, &p) && p.last > gpt_last_usable(m->disk))
            return err_set(err, E_CORRUPT, "it is truncated: partition %u ends beyond it", number);
    return 0;
}

static int check_attempt(const struct migration *m, const struct fat_place *boot, struct err *err)
{
    CLEANUP_BUF struct buf last;
    buf_init(&last, LIST_BYTES);
    if (!m->attempt || fat_get(boot, ATTEMPT_PATH, &last, NULL) < 0 ||
        !str_is(buf_str(&last), m->attempt))
        return 0;
    return err_set(err, E_CONFLICT,
                   "the new release did not pass its trial, and the node runs " OLD_VERSION
                   " again. To try again, delete this pod and create a new one");
}

/* The boot loader is in place. */
static int find_trial(struct migration *m, struct err *err)
{
    CLEANUP_BUF struct buf names;
    char trial[PATH_BYTES];
    struct fat_place esp = volume_of(m->disk, &m->esp);
    buf_init(&names, LIST_BYTES);
    int rc = fat_list(&esp, SLOT_DIR, &names, err);
    if (rc == -E_NOT_FOUND || (rc == 0 && !gpt_find(&m->table, PARTITION_BOOT, &m->boot) &&
                               !strstr(buf_cstr(&names), "keelson-")))
        return err_set(err, E_UNSUPPORTED,
                       DEFAULT_PATH " is neither Keelson's kernel image nor its boot loader");
    m->state = MIGRATION_DONE;
    if (rc < 0 || !lists(buf_str(&names), FALLBACK_NAME))
        return rc;
    m->state = MIGRATION_FAILED_BEFORE;
    if (!gpt_find(&m->table, PARTITION_BOOT, &m->boot))
        return 0;
    struct fat_place boot = volume_of(m->disk, &m->boot);
    buf_clear(&names);
    if ((rc = fat_list(&boot, SLOT_DIR, &names, err)) == -E_IO || rc == -E_NOMEM)
        return rc;
    STR_MUST_FORMAT(trial, sizeof trial, TRIAL_NAME, m->files->version);
    for (struct str rest = buf_str(&names), name; str_split(&rest, '\n', &name);) {
        if (str_is(name, trial))
            m->state = MIGRATION_PENDING;
        else if (str_ends(name, STR(".efi")) && str_find_byte(name, '+') < 0)
            m->state = MIGRATION_DONE;
    }
    return m->state == MIGRATION_FAILED_BEFORE ? check_attempt(m, &boot, err) : 0;
}

static int find_state(struct migration *m, struct err *err)
{
    CLEANUP_BUF struct buf file;
    struct fat_place esp = volume_of(m->disk, &m->esp);
    struct efi_image old;
    uint64_t free_bytes, needed = m->files->content[MIGRATION_LOADER].n + OVERHEAD_BYTES;
    buf_init(&file, MIGRATION_FILE_MAX_BYTES);
    int rc = fat_get(&esp, DEFAULT_PATH, &file, err);
    if (rc < 0)
        return err_wrap(err, rc, PARTITION_ESP);
    if ((rc = efi_image_parse(buf_str(&file), &old, err)) < 0)
        return err_wrap(err, rc, DEFAULT_PATH);
    if (!old.is_keelson)
        return find_trial(m, err);
    if (!str_is(old.version, OLD_VERSION))
        return err_set(err, E_UNSUPPORTED,
                       "its kernel image is not version " OLD_VERSION
                       ", the only one that is migrated: flash the disk and restore a backup");
    if (old.is_signed && !m->files->is_signed)
        return err_set(err, E_UNSUPPORTED,
                       "its kernel image is signed for Secure Boot: sign loader.efi and "
                       "keelson.efi with the same key, and update SHA256SUMS");
    m->state = MIGRATION_NEEDED;
    if ((rc = fat_free_bytes(&esp, &free_bytes, err)) == 0 && free_bytes < needed)
        return err_set(err, E_NO_SPACE,
                       PARTITION_ESP " is full: delete files from it until %llu KiB are free",
                       (unsigned long long)needed / 1024 + 1);
    return rc;
}

static int check_config(const struct migration *m, struct err *err)
{
    CLEANUP_BUF struct buf text;
    CLEANUP_FREE struct config *c = mem_alloc(sizeof *c);
    struct fat_place esp = volume_of(m->disk, &m->esp);
    buf_init(&text, CONFIG_FILE_MOST);
    int rc = c ? fat_get(&esp, "keelson.yaml", &text, err) : err_set(err, E_NOMEM, "out of memory");
    if (rc == 0 && (rc = config_parse("keelson.yaml", buf_str(&text), c, err)) < 0)
        return err_wrap(err, rc, "the new release would not start with this configuration");
    return rc == -E_NOT_FOUND ? 0 : rc;
}

/* At the disk's end. The state partition takes all before it, as it would at the next boot; it
 * gives up sectors only if its file system does not use them. */
static int add_boot_partition(struct migration *m, const struct volume_ext4 *fs, struct err *err)
{
    struct gpt_partition state, p;
    const uint64_t sector = m->disk->sector_bytes, size = DISK_BOOT_MIB * MIB / sector;
    uint64_t end = volume_usable_end(m->disk);
    unsigned state_number = gpt_find(&m->table, PARTITION_STATE, &state), unused = 0;
    for (unsigned number = GPT_ENTRIES; number >= 1; number--) {
        if (!gpt_get(&m->table, number, &p))
            unused = number;
        else if (p.last > state.last)
            return err_set(err, E_NO_SPACE,
                           "partition %u follows " PARTITION_STATE ", where " PARTITION_BOOT
                           " belongs: move its data to another disk and delete it",
                           number);
    }
    if (!unused)
        return err_set(err, E_NO_SPACE, "its partition table is full");
    uint64_t needed = state.first + fs->size_bytes / sector + size;
    if (end < needed)
        return err_set(err, E_NO_SPACE,
                       "it has no room for the second boot partition. Enlarge it to %llu MiB, copy "
                       "it to a disk of that size, or shrink the file system of " PARTITION_STATE
                       " by %llu MiB; then migrate before it boots again. See \"Disks without "
                       "room\" in docs/operate/migrate.md",
                       mib_of(needed * sector) + 1, mib_of((needed - end) * sector));
    m->boot = volume_new_partition(PARTITION_BOOT, gpt_type_xbootldr, end - size, size);
    state.last = m->boot.first - 1;
    gpt_set(&m->table, state_number, &state);
    gpt_set(&m->table, unused, &m->boot);
    m->table.needs_write = true;
    return 0;
}

static int check_space(const struct migration *m, const struct volume_ext4 *fs, struct err *err)
{
    struct gpt_partition state;
    const struct str *content = m->files->content;
    uint64_t boot_bytes = volume_of(m->disk, &m->boot).size_bytes;
    uint64_t needed = content[MIGRATION_KERNEL].n + content[MIGRATION_SYSTEM].n + OVERHEAD_BYTES;
    if (boot_bytes < fat_min_bytes(m->disk->sector_bytes) ||
        needed > fat_capacity_bytes(boot_bytes, m->disk->sector_bytes))
        return err_set(err, E_TOO_LARGE,
                       "the release (%llu MiB) does not fit " PARTITION_BOOT
                       ": migrate to one with fewer MODULES and FIRMWARE, then upgrade",
                       mib_of(needed));
    gpt_find(&m->table, PARTITION_STATE, &state);
    uint64_t partition_bytes = volume_of(m->disk, &state).size_bytes;
    if (fs->size_bytes > partition_bytes)
        return err_set(err, E_CORRUPT,
                       "the file system of " PARTITION_STATE " is larger than its partition");
    uint64_t free_bytes = (m->state_free_bytes ? *m->state_free_bytes : fs->free_bytes) +
                          partition_bytes - fs->size_bytes;
    needed = content[MIGRATION_SYSTEM].n + STATE_RESERVE_BYTES;
    if (free_bytes < needed)
        return err_set(err, E_NO_SPACE,
                       PARTITION_STATE " needs %llu MiB free for the system image, and has %llu: "
                                       "delete volumes or images, or enlarge the disk",
                       mib_of(needed), (unsigned long long)free_bytes / MIB);
    return 0;
}

int migration_check(struct migration *m, struct err *err)
{
    struct gpt_partition state;
    struct volume_ext4 fs;
    int rc = read_table(m, &state, err);
    if (rc < 0 || (rc = find_state(m, err)) < 0 || m->state == MIGRATION_PENDING ||
        m->state == MIGRATION_DONE)
        return rc;
    if ((rc = check_config(m, err)) < 0 || (rc = volume_read_ext4(m->disk, &state, &fs, err)) < 0)
        return rc;
    if (!gpt_find(&m->table, PARTITION_BOOT, &m->boot) &&
        (rc = add_boot_partition(m, &fs, err)) < 0)
        return rc;
    return check_space(m, &fs, err);
}

static int read_back(const struct fat_place *place, const char *path, struct str content,
                     struct err *err)
{
    CLEANUP_BUF struct buf file;
    buf_init(&file, content.n);
    int rc = fat_get(place, path, &file, err);
    if (rc == 0 && !str_eq(buf_str(&file), content))
        return err_set(err, E_IO, "%s differs from what was written: the disk is failing", path);
    return rc;
}

static int put_verified(const struct migration *m, const struct fat_place *place, const char *path,
                        struct str content, struct err *err)
{
    int rc = fat_put(place, path, content, m->now_s, err);
    return rc < 0 ? rc : read_back(place, path, content, err);
}

/* The kernel image is last: with it the slot can boot. */
static int fill_boot_partition(const struct migration *m, struct err *err)
{
    char system[PATH_BYTES], kernel[PATH_BYTES];
    const struct str *content = m->files->content;
    struct fat_place boot = volume_of(m->disk, &m->boot);
    STR_MUST_FORMAT(system, sizeof system, "system/%s.img", m->files->system_name);
    STR_MUST_FORMAT(kernel, sizeof kernel, SLOT_DIR "/" TRIAL_NAME, m->files->version);
    int rc = volume_format(m->disk, &m->boot, VOLUME_BOOT_LABEL, err);
    if (rc < 0)
        return rc;
    rc = put_verified(m, &boot, system, content[MIGRATION_SYSTEM], err);
    if (rc == 0 && m->attempt)
        rc = put_verified(m, &boot, ATTEMPT_PATH, str_of(m->attempt), err);
    if (rc == 0)
        rc = put_verified(m, &boot, kernel, content[MIGRATION_KERNEL], err);
    return rc < 0 ? err_wrap(err, rc, PARTITION_BOOT) : 0;
}

static int install_loader(const struct migration *m, struct err *err)
{
    struct fat_place esp = volume_of(m->disk, &m->esp);
    struct str loader = m->files->content[MIGRATION_LOADER];
    int rc = put_verified(m, &esp, "loader/loader.conf", str_of(loader_conf), err);
    if (rc == 0)
        rc = fat_put_keeping(&esp, DEFAULT_PATH, loader, SLOT_DIR "/" FALLBACK_NAME, m->now_s, err);
    return rc < 0 ? err_wrap(err, rc, PARTITION_ESP) : 0;
}

int migration_apply(struct migration *m, struct err *err)
{
    int rc = fill_boot_partition(m, err);
    if (rc == 0 && m->table.needs_write)
        rc = gpt_write(m->disk, &m->table, err);
    return rc == 0 && m->state == MIGRATION_NEEDED ? install_loader(m, err) : rc;
}
