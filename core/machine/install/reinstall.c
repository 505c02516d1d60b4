/* See reinstall.h. */
#include "machine/install/reinstall.h"

#include <strings.h>

#include "lib/port/disk_layout.h"
#include "machine/boot_slots/slots.h"
#include "machine/install/volume.h"

#define CONFIG_PATH      "keelson.yaml"
#define LOADER_DIRECTORY "EFI/BOOT/"
#define KERNEL_DIRECTORY "EFI/Linux"

enum { SECTOR_MAX = 4096, LISTING_BYTES = 1 << 20, CONFIG_MAX_BYTES = 1 << 20 };
enum { DIRECTORIES_BYTES = 128 << 10 };

static bool has_prefix(const char *path, const char *prefix)
{
    return strncasecmp(path, prefix, strlen(prefix)) == 0;
}

static bool is_loader(const void *ctx, const char *path)
{
    (void)ctx;
    return has_prefix(path, LOADER_DIRECTORY);
}

static bool is_kernel(const char *path)
{
    return has_prefix(path, KERNEL_DIRECTORY "/");
}

/* `keelson migrate` leaves a system image beside the kernel image. */
static bool is_of_release(const void *ctx, const char *path)
{
    return is_loader(ctx, path) || is_kernel(path) || has_prefix(path, "loader/") ||
           has_prefix(path, "system/");
}

static void find_newest_good(const struct reinstall *r, const struct gpt_partition *partition,
                             struct slot *newest)
{
    CLEANUP_BUF struct buf names;
    const struct fat_place place = volume_of(r->disk, partition);
    struct slot found = {0};
    buf_init(&names, LISTING_BYTES);
    if (!partition->first || fat_list(&place, KERNEL_DIRECTORY, &names, NULL) < 0)
        return;
    for (struct str rest = buf_str(&names), name; str_split(&rest, '\n', &name);)
        if (slot_parse_name(name, &found) && found.state == SLOT_GOOD &&
            (!newest->state || found.generation > newest->generation))
            *newest = found;
}

/* The rule of an upgrade, as far as the slots still tell the node's release. */
static int check_skew(const struct reinstall *r, struct err *err)
{
    struct release_version installed, own;
    struct slot newest = {0};
    find_newest_good(r, &r->layout.esp, &newest);
    find_newest_good(r, &r->layout.boot, &newest);
    if (!newest.state)
        return 0;
    const int rc = release_version_parse(str_of(r->version), &own, err);
    if (rc < 0)
        return rc;
    if (release_version_parse(str_of(newest.version), &installed, NULL) < 0 ||
        release_version_check_skew(&installed, &own, NULL) < 0)
        return err_set(err, E_INVALID,
                       "the node has release %s, which is more than one minor version from %s: use "
                       "the ISO of its release",
                       newest.version, r->version);
    return 0;
}

static int measure_esp(struct reinstall *r, uint64_t *ret_bytes, struct err *err)
{
    CLEANUP_BUF struct buf config;
    const struct fat_place esp = volume_of(r->disk, &r->layout.esp);
    buf_init(&config, CONFIG_MAX_BYTES);
    int rc = fat_get(&esp, CONFIG_PATH, &config, NULL);
    if (rc == 0 || rc == -E_NOT_FOUND)
        rc = fat_free_bytes_after_purge(&esp, is_of_release, NULL, ret_bytes, NULL);
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "out of memory");
    r->formats_esp = rc < 0;
    if (r->formats_esp)
        *ret_bytes = fat_capacity_bytes(esp.size_bytes, r->disk->sector_bytes);
    return 0;
}

static int check_room(struct reinstall *r, struct err *err)
{
    uint64_t room = 0, kernel = 0, others = DIRECTORIES_BYTES + r->config.n;
    const int rc = measure_esp(r, &room, err);
    if (rc < 0)
        return rc;
    for (const struct reinstall_file *f = r->files; f < r->files + r->file_count; f++)
        *(is_kernel(f->path) ? &kernel : &others) += f->content.n;
    const uint64_t boot_bytes = volume_of(r->disk, &r->layout.boot).size_bytes;
    r->uses_slot_b =
        kernel + others > room && r->layout.boot.first &&
        kernel + DIRECTORIES_BYTES <= fat_capacity_bytes(boot_bytes, r->disk->sector_bytes);
    const uint64_t needed = others + (r->uses_slot_b ? 0 : kernel);
    if (needed > room)
        return err_set(err, E_NO_SPACE,
                       "this release needs %llu KiB on " PARTITION_ESP ", which has room for %llu "
                       "KiB: use the ISO of the node's release",
                       (unsigned long long)needed >> 10, (unsigned long long)room >> 10);
    return 0;
}

int reinstall_check(struct reinstall *r, struct err *err)
{
    struct target_layout *l = &r->layout;
    struct gpt_partition boot;
    *l = (struct target_layout){0};
    int rc = gpt_read(r->disk, &l->table, err);
    if (rc < 0)
        return rc;
    const unsigned number = gpt_find(&l->table, PARTITION_STATE, &l->state);
    if (!number || !gpt_find(&l->table, PARTITION_ESP, &l->esp) ||
        r->disk->sector_bytes > SECTOR_MAX)
        return err_set(err, E_INVALID,
                       "it has no partitions " PARTITION_ESP " and " PARTITION_STATE);
    if (gpt_find(&l->table, PARTITION_BOOT, &boot))
        l->boot = boot;
    if (l->state.last > gpt_last_usable(r->disk) || l->boot.last > gpt_last_usable(r->disk))
        return err_set(err, E_NO_SPACE,
                       "its partitions end beyond the disk: copy it to one that is at least as "
                       "large as the original");
    if (r->new_cluster) {
        l->state.attributes &= ~STATE_ATTRIBUTE_IN_USE;
        gpt_set(&l->table, number, &l->state);
    }
    rc = check_skew(r, err);
    return rc < 0 ? rc : check_room(r, err);
}

static bool has_file(const struct reinstall *r, const struct fat_place *place,
                     const struct reinstall_file *file)
{
    CLEANUP_BUF struct buf stored;
    buf_init(&stored, file->content.n + 1);
    return r->disk->sync(r->disk->ctx) == 0 && fat_get(place, file->path, &stored, NULL) == 0 &&
           str_eq(buf_str(&stored), file->content);
}

static int put_file(const struct reinstall *r, const struct reinstall_file *file, struct err *err)
{
    const struct gpt_partition *partition =
        r->uses_slot_b && is_kernel(file->path) ? &r->layout.boot : &r->layout.esp;
    const struct fat_place place = volume_of(r->disk, partition);
    if (has_file(r, &place, file))
        return 0;
    int rc = fat_put(&place, file->path, file->content, r->now_s, err);
    if (rc == 0 && !has_file(r, &place, file))
        rc = err_set(err, E_IO, "it differs from what was written: replace the disk");
    return rc < 0 ? err_wrap(err, rc, "%s: %s", partition->name, file->path) : 0;
}

static int put_config(const struct reinstall *r, struct err *err)
{
    return r->config.n ? put_file(r, &(struct reinstall_file){CONFIG_PATH, r->config}, err) : 0;
}

static int clear_esp(const struct reinstall *r, struct err *err)
{
    const struct fat_place esp = volume_of(r->disk, &r->layout.esp);
    if (r->formats_esp) {
        const int rc = volume_format(r->disk, &r->layout.esp, PARTITION_ESP, err);
        return rc < 0 ? rc : put_config(r, err);
    }
    int rc = fat_purge(&esp, is_loader, NULL, err);
    if (rc == 0)
        rc = fat_purge(&esp, is_of_release, NULL, err);
    return rc < 0 ? err_wrap(err, rc, PARTITION_ESP) : 0;
}

int reinstall_clear(const struct reinstall *r, struct err *err)
{
    uint8_t without_code[SECTOR_MAX] = {0};
    gpt_make_protective_mbr(r->disk, without_code);
    int rc = volume_write_durably(r->disk, 0, without_code, r->disk->sector_bytes, err);
    if (rc < 0 || (rc = clear_esp(r, err)) < 0 || !r->layout.boot.first)
        return rc;
    return volume_format(r->disk, &r->layout.boot, VOLUME_BOOT_LABEL, err);
}

static int put_files(const struct reinstall *r, bool loaders, struct err *err)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < r->file_count; i++)
        if (is_loader(NULL, r->files[i].path) == loaders)
            rc = put_file(r, &r->files[i], err);
    return rc;
}

int reinstall_write(const struct reinstall *r, struct err *err)
{
    int rc = put_config(r, err);
    if (rc < 0 || (rc = put_files(r, false, err)) < 0 ||
        (rc = target_finish(r->disk, &r->layout, r->booted_by_bios, err)) < 0)
        return rc;
    return put_files(r, true, err);
}
