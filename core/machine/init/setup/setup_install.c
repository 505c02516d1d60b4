/* The installer's setup steps that select, write and boot a disk. See lib/port/boot.h. */
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "drivers/boot/bios_boot.h"
#include "drivers/boot/disk_layout.h"
#include "drivers/boot/sysfs.h"
#include "drivers/host/inventory.h"
#include "drivers/install/boot_entry.h"
#include "drivers/install/disk_search.h"
#include "drivers/install/install_source.h"
#include "drivers/install/target_files.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/backup_partition.h"
#include "lib/port/file.h"
#include "machine/init/init_int.h"
#include "machine/init/operations/rescue_disk.h"
#include "machine/init/setup/setup_int.h"
#include "machine/init/setup/setup_layers.h"
#include "machine/install/installed_config.h"
#include "machine/install/selection.h"
#include "machine/install/volume.h"

#define BOOT_RECORD INIT_STATE_DIR "/install-boot"
#define ESP_RECORD  "loader/install-boot" /* on the target, for an installer without a disk */

enum { ARENA_BYTES = 16 << 20, BOOT_ATTEMPTS = 2, RECORD_BYTES = 512 };

struct installer {
    struct arena arena;
    struct disk_selector selector;
    bool wipe, keep;
    struct buf config;
    struct installer_id id;
    const char *source;
    uint64_t esp_bytes;
    struct install_candidate disks[INVENTORY_DEVICES_MAX];
    size_t count;
    struct raw_disk medium;                /* open if it has a backup's partition */
    struct backup_partition_source backup; /* or all zeros */
    int upload_fd;                         /* that `backup` reads, if it is not on the medium */
};

static void installer_done(struct installer *in)
{
    arena_done(&in->arena);
    buf_done(&in->config);
    raw_disk_close(&in->medium);
}

#define CLEANUP_INSTALLER __attribute__((cleanup(installer_done)))

static int read_source(struct installer *in, struct err *err)
{
    CLEANUP_RAW_DISK struct raw_disk disk;
    struct gpt table;
    struct gpt_partition esp;
    int rc = raw_disk_open(&disk, DEVICE_DISK, RAW_DISK_READ, err);
    if (rc < 0 || (rc = gpt_read(&disk.io, &table, err)) < 0)
        return rc;
    if (!gpt_find(&table, PARTITION_ESP, &esp) ||
        !(in->source = *sysfs_list(&in->arena, DEVICE_DISK)))
        return err_set(err, E_NOT_FOUND, "it has changed");
    struct fat_place place = volume_of(&disk.io, &esp);
    if ((rc = fat_get(&place, "keelson.yaml", &in->config, err)) < 0)
        return rc;
    in->esp_bytes = place.size_bytes;
    in->id = installer_id_of(table.disk_guid, buf_str(&in->config));
    return 0;
}

static int read_memory_source(struct installer *in, struct err *err)
{
    static const uint8_t no_disk[GPT_GUID];
    char *text = arena_alloc(&in->arena, CONFIG_TEXT_MOST);
    size_t n;
    if (!text)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_read(FILE_HERE, INSTALLER_CONFIG, text, CONFIG_TEXT_MOST, &n, err);
    if (rc < 0)
        return rc;
    buf_append(&in->config, text, n);
    in->id = installer_id_of(no_disk, buf_str(&in->config));
    return in->config.failed ? err_set(err, E_NOMEM, "out of memory")
                             : install_source_esp_bytes(&in->esp_bytes, err);
}

static int installer_init(struct installer *in, const struct setup *s, struct err *err)
{
    struct json *settings;
    arena_init(&in->arena, ARENA_BYTES);
    buf_init(&in->config, CONFIG_TEXT_MOST);
    int rc = json_parse(&in->arena, str_of(s->in.settings), NULL, &settings, err);
    if (rc < 0)
        return rc;
    const struct json *disk = json_get(settings, "disk");
    const char *expected = disk_selector_parse(&disk, &in->selector);
    if (expected)
        return err_set(err, E_INVALID, "install.disk: expected %s", expected);
    in->wipe = json_path_bool(settings, "wipe", false);
    if (install_source_is_memory())
        return read_memory_source(in, err);
    rc = read_source(in, err);
    return rc < 0 ? err_wrap(err, rc, "the boot disk") : 0;
}

static bool is_source(const struct installer *in, const char *path)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct gpt_partition esp;
    return in->source ? cstr_eq(path, in->source)
                      : install_source_is_iso() && install_source_open_iso(&disk, path, &esp);
}

static enum target_content content_of(const struct installer *in, const char *path)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    if (raw_disk_open(&disk, path, RAW_DISK_READ, NULL) < 0)
        return TARGET_UNREADABLE;
    enum target_content content = target_inspect(&disk.io, &in->id);
    return content == TARGET_KEELSON && in->keep ? TARGET_INSTALLED : content;
}

static int find_disks(struct installer *in, struct err *err)
{
    disk_search_resolve(&in->arena, in->selector.path, sizeof in->selector.path);
    for (const struct json *d = json_first(inventory_disks(&in->arena, "", 0)); d; d = d->next) {
        const char *path = arena_printf(&in->arena, "/dev/%s", json_path_cstr(d, "name"));
        if (!path || str_starts(str_of(path), STR("/dev/sr")))
            continue;
        in->disks[in->count++] = (struct install_candidate){
            .path = path,
            .model = json_path_cstr(d, "model"),
            .serial = json_path_cstr(d, "serial"),
            .size_bytes = (uint64_t)json_path_i64(d, "sizeBytes", 0),
            .is_source = is_source(in, path),
            .read_only = json_path_bool(d, "readOnly", false),
            .content = content_of(in, path),
        };
    }
    return in->arena.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

int setup_install_list_disks(struct arena *a, struct json *result, struct err *err)
{
    CLEANUP_INSTALLER struct installer in = {.medium.fd = -1};
    arena_init(&in.arena, ARENA_BYTES);
    const int rc = find_disks(&in, err);
    if (rc == 0)
        json_set(a, result, "disks", selection_describe(a, in.disks, in.count));
    return rc;
}

static int open_medium(struct installer *in, struct err *err)
{
    struct gpt_partition esp;
    if (in->source)
        return raw_disk_open(&in->medium, DEVICE_DISK, RAW_DISK_READ, err);
    for (const char *const *device = disk_search_list(&in->arena); device && *device; device++) {
        if (install_source_open_iso(&in->medium, *device, &esp))
            return 0;
        raw_disk_close(&in->medium);
    }
    return err_set(err, E_UNAVAILABLE, "no drive holds the ISO any more: attach it again");
}

static int read_upload(void *ctx, uint64_t at, void *p, size_t n)
{
    return pread(*(const int *)ctx, p, n, (off_t)at) == (ssize_t)n ? 0 : -E_IO;
}

static int open_upload(struct installer *in, int fd, struct err *err)
{
    struct stat st;
    if (fstat(fd, &st) < 0)
        return err_set_errno(err, "the uploaded backup");
    in->upload_fd = fd;
    in->backup =
        (struct backup_partition_source){read_upload, &in->upload_fd, 0, (uint64_t)st.st_size};
    return 0;
}

/* upload_fd: a backup from the setup page, or -1. */
static int find_backup(struct installer *in, int upload_fd, struct err *err)
{
    struct gpt table;
    struct gpt_partition partition;
    if (upload_fd >= 0)
        return open_upload(in, upload_fd, err);
    if (!in->source && !install_source_is_iso())
        return 0;
    int rc = open_medium(in, err);
    if (rc < 0 || (rc = gpt_read(&in->medium.io, &table, err)) < 0 ||
        !gpt_find(&table, BACKUP_PARTITION, &partition))
        return rc;
    return backup_partition_open(&in->medium.io, &partition, &in->backup, err);
}

static int open_target(const struct installer *in, const char *path, enum raw_disk_access access,
                       struct raw_disk *disk, struct target_layout *ret_layout, struct err *err)
{
    int rc = raw_disk_open(disk, path, access, err);
    if (rc == 0 && disk->io.sector_bytes != BIOS_SECTOR_BYTES && bios_boot_is_used())
        rc = err_set(err, E_UNSUPPORTED,
                     "a legacy BIOS cannot boot a disk with %u-byte sectors: switch to UEFI",
                     disk->io.sector_bytes);
    if (rc == 0)
        rc = target_plan(&disk->io, &in->id, in->esp_bytes, in->backup.size_bytes, ret_layout, err);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
}

/* Gives up all rights. */
static int put_installed_config(struct installer *in, struct setup *s, struct err *err)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, CONFIG_TEXT_MOST);
    int fd, rc = setup_confine_parser(err);
    if (rc < 0 || (rc = installed_config(buf_str(&in->config), &text, err)) < 0 ||
        (rc = file_memory("keelson.yaml", buf_str(&text), &fd, err)) < 0)
        return rc;
    imsg_put_fd(s->result, fd);
    return 0;
}

int setup_install_select(struct setup *s, struct err *err)
{
    CLEANUP_INSTALLER struct installer in = {.keep = s->in.keep_nodes, .medium.fd = -1};
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    CLEANUP_BUF struct buf table;
    struct target_layout layout;
    struct err refusal = {0};
    buf_init(&table, CONSOLE_DETAILS_BYTES);
    int rc = installer_init(&in, s, err);
    if (rc < 0)
        return rc;
    disk_search_settle(&in.arena);
    if ((rc = find_disks(&in, err)) < 0 || (rc = find_backup(&in, s->fd, err)) < 0)
        return rc;
    selection_list(in.disks, in.count, &in.selector, &table);
    step_result_put(s->result, &(struct boot_result){.details = buf_str(&table)});
    const struct install_candidate *chosen =
        selection_choose(in.disks, in.count, &in.selector, in.wipe, &refusal);
    bool installed = chosen && chosen->content == TARGET_INSTALLED;
    if (!chosen ||
        (!installed &&
         open_target(&in, chosen->path, RAW_DISK_READ, &disk, &layout, &refusal) < 0) ||
        rescue_disk_check_idle(&refusal) < 0) {
        step_result_put(s->result, &(struct boot_result){.problem = str_of(refusal.text)});
        return 0;
    }
    raw_disk_close(&disk);
    raw_disk_close(&in.medium);
    step_result_put(s->result, &(struct boot_result){.path = str_of(chosen->path)});
    return installed ? 0 : put_installed_config(&in, s, err);
}

int setup_install_write(struct setup *s, struct err *err)
{
    CLEANUP_INSTALLER struct installer in = {.medium.fd = -1};
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    CLEANUP_FREE char *config = mem_alloc(CONFIG_TEXT_MOST);
    struct target_layout layout;
    size_t config_bytes;
    if (!config)
        return err_set(err, E_NOMEM, "out of memory");
    const char *path = s->in.path;
    int rc = installer_init(&in, s, err);
    if (rc < 0 || (rc = file_read_fd(s->fd, config, CONFIG_TEXT_MOST, &config_bytes, err)) < 0)
        return rc;
    if ((rc = target_files_check_source(err)) < 0)
        return err_wrap(err, rc, "nothing was written, because %s",
                        in.source ? "the boot disk must be flashed again"
                                  : "the installer is damaged, or did not fit into memory");
    if ((rc = find_backup(&in, s->secret_fd, err)) < 0 || (rc = rescue_disk_release(err)) < 0)
        return rc;
    /* Opened first, so that the name means the same disk while it is checked once more. */
    if ((rc = open_target(&in, path, RAW_DISK_WRITE, &disk, &layout, err)) < 0 ||
        (rc = find_disks(&in, err)) < 0)
        return rc;
    const struct install_candidate *chosen =
        selection_choose(in.disks, in.count, &in.selector, in.wipe, NULL);
    if (!chosen || !cstr_eq(chosen->path, path))
        return err_set(err, E_CONFLICT, "nothing was written, because the disks have changed");
    if (chosen->content == TARGET_INSTALLED)
        return 0;
    if ((rc = target_begin(&disk.io, &layout, err)) < 0 ||
        (rc = target_files_write(&disk, path, &layout.table,
                                 in.source ? INIT_STATE_DIR : INSTALLER_DIR,
                                 str_make(config, config_bytes), err)) < 0)
        return rc;
    if (layout.backup.first &&
        (rc = backup_partition_write(&disk.io, layout.backup.first, &in.backup, err)) < 0)
        return rc;
    return target_finish(&disk.io, &layout, bios_boot_is_used(), err);
}

/* A missing record is an empty one. */
static void read_record(const struct fat_place *esp, struct buf *out)
{
    char text[RECORD_BYTES];
    size_t n;
    if (install_source_is_memory()) {
        if (fat_get(esp, ESP_RECORD, out, NULL) < 0)
            buf_clear(out);
    } else if (file_read(FILE_HERE, BOOT_RECORD, text, sizeof text, &n, NULL) == 0) {
        buf_append(out, text, n);
    }
}

static int write_record(const struct fat_place *esp, struct str text, struct err *err)
{
    if (!install_source_is_memory())
        return file_write_atomic(FILE_HERE, BOOT_RECORD, text, 0600, err);
    if (fat_put(esp, ESP_RECORD, text, time(NULL), err) < 0) /* a node with a full ESP must boot */
        log_warn("this attempt to boot the disk is not counted: %s", err->text);
    return 0;
}

/* The record has a line for each attempt since the disk's state partition was last mounted. Giving
 * up clears it, so that the machine tries again when someone restarts it. */
static int count_attempt(const struct gpt *table, const struct fat_place *esp, uint64_t mounts,
                         struct err *err)
{
    char guid[GPT_GUID_TEXT], line[GPT_GUID_TEXT + 24];
    CLEANUP_BUF struct buf record;
    buf_init(&record, RECORD_BYTES);
    STR_MUST_FORMAT(line, sizeof line, "%s %llx\n", gpt_guid_format(table->disk_guid, guid),
                    (unsigned long long)mounts);
    read_record(esp, &record);
    if (!str_starts(buf_str(&record), str_of(line)))
        buf_clear(&record);
    bool exhausted = buf_len(&record) >= BOOT_ATTEMPTS * strlen(line);
    buf_puts(&record, line);
    int rc = write_record(esp, exhausted || record.failed ? STR("\n") : buf_str(&record), err);
    return rc == 0 && exhausted ? err_set(err, E_UNAVAILABLE, "the firmware does not boot it") : rc;
}

static bool has_boot_loader(const struct fat_place *esp)
{
    CLEANUP_BUF struct buf names;
    buf_init(&names, ARENA_BYTES);
    return fat_list(esp, "EFI/BOOT", &names, NULL) == 0 && buf_len(&names);
}

int setup_install_boot(struct setup *s, struct err *err)
{
    CLEANUP_RAW_DISK struct raw_disk disk;
    struct gpt table;
    struct gpt_partition esp, state;
    struct volume_ext4 fs = {0};
    struct err why = {0};
    int rc = raw_disk_open(&disk, s->in.path,
                           install_source_is_memory() ? RAW_DISK_WRITE : RAW_DISK_READ, err);
    if (rc < 0 || (rc = gpt_read(&disk.io, &table, err)) < 0)
        return rc;
    unsigned number = gpt_find(&table, PARTITION_ESP, &esp);
    if (!number || !gpt_find(&table, PARTITION_STATE, &state))
        return err_set(err, E_NOT_FOUND, "its partitions are missing");
    if (volume_read_ext4(&disk.io, &state, &fs, &why) < 0) /* the node repairs it */
        log_warn("%s", why.text);
    struct fat_place volume = volume_of(&disk.io, &esp);
    if (install_source_is_memory() && !has_boot_loader(&volume)) /* no attempt might be counted */
        return err_set(err, E_CORRUPT, "it has no boot loader");
    if ((rc = count_attempt(&table, &volume, fs.mounts, err)) < 0)
        return rc;
    if (!bios_boot_is_used() && boot_entry_select(number, &esp, &why) < 0)
        log_warn("no boot entry for %s, so the firmware's own order applies: %s", s->in.path,
                 why.text);
    return 0;
}
