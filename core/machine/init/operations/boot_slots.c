/* See boot_slots.h. The FAT volumes are used without mounting them. */
#include "machine/init/operations/boot_slots.h"

#include <fcntl.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "drivers/boot/bios_boot.h"
#include "drivers/boot/crash_record.h"
#include "drivers/boot/disk_layout.h"
#include "drivers/boot/efi_boot.h"
#include "drivers/boot/system_image.h"
#include "drivers/install/boot_entry.h"
#include "kernel-glue/boot/early.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/port/disk_dir.h"
#include "lib/port/file.h"
#include "machine/boot_slots/arguments.h"
#include "machine/install/efi_image.h"
#include "machine/install/secure_boot.h"

#define CHAINLOADER_FILE "/lib/chainloader.efi"

enum { CHAINLOADER_MAX_BYTES = 64 << 10 };

/* The file of a partition is a pointer to its descriptor. */
static int fd_of(const struct disk_file *file)
{
    return *(const int *)(const void *)file;
}

static int partition_read(void *ctx, struct disk_file *file, uint64_t at, void *p, size_t n,
                          size_t *ret_n)
{
    (void)ctx;
    if (pread(fd_of(file), p, n, (off_t)at) != (ssize_t)n)
        return -E_IO;
    *ret_n = n;
    return 0;
}

static int partition_write(void *ctx, struct disk_file *file, uint64_t at, const void *p, size_t n)
{
    (void)ctx;
    return pwrite(fd_of(file), p, n, (off_t)at) == (ssize_t)n ? 0 : -E_IO;
}

static int partition_sync(void *ctx, struct disk_file *file)
{
    (void)ctx;
    return fsync(fd_of(file)) < 0 ? -E_IO : 0;
}

static const struct disk_ops partition_ops = {
    .read = partition_read, .write = partition_write, .sync = partition_sync};
static const struct disk partitions = {.ops = &partition_ops};

static void close_partitions(struct boot_slots *b)
{
    for (int i = 0; i < SLOT_COUNT; i++) {
        if (b->partition_fds[i] >= 0)
            close(b->partition_fds[i]);
        b->partition_fds[i] = -1;
    }
}

static int open_partition(const struct block_device *d, struct slot *slot, int flags, int *fd,
                          struct err *err)
{
    struct gpt_partition p;
    unsigned number = gpt_find(&d->table, slot->partition, &p);
    if (!number)
        return 0;
    int rc = block_device_open_partition(d, number, flags, fd, err);
    if (rc == -E_BUSY)
        return err_wrap(err, rc, "%s is in use, perhaps by a pod that has it mounted",
                        slot->partition);
    if (rc < 0)
        return err_wrap(err, rc, "%s", slot->partition);
    slot->volume = (struct fat_place){.disk = &partitions,
                                      .file = (void *)fd,
                                      .size_bytes = (p.last - p.first + 1) * d->disk.sector_bytes};
    return 0;
}

static int read_partitions(struct boot_slots *b, bool write, struct err *err)
{
    struct block_device d;
    close_partitions(b);
    int rc = block_device_open(&d, DEVICE_DISK, O_RDONLY, err);
    int volumes = rc == 0 && !disk_layout_slots_share_esp(&d) ? SLOT_COUNT : 1;
    for (int i = 0; rc == 0 && i < volumes; i++)
        rc = open_partition(&d, &b->slots.at[i], write ? O_RDWR | O_EXCL : O_RDONLY,
                            &b->partition_fds[i], err);
    if (rc == 0 && volumes == 1)
        b->slots.at[1] = (struct slot){
            .partition = PARTITION_ESP, .volume = b->slots.at[0].volume, .shares_volume = true};
    block_device_close(&d);
    return rc < 0 ? rc : slots_read(&b->slots, err);
}

static int read_identity(struct boot_slots *b, struct err *err)
{
    char text[128];
    size_t n;
    int rc = file_read(FILE_HERE, SYSTEM_VERITY_FILE, text, sizeof text, &n, err);
    if (rc < 0)
        return rc;
    STR_MUST_FORMAT(b->system_name, sizeof b->system_name, "%.*s", (int)sizeof b->system_name - 1,
                    text);
    rc = file_read(FILE_HERE, "/proc/sys/kernel/random/boot_id", text, sizeof text, &n, err);
    if (rc == 0)
        STR_MUST_COPY(b->boot_id, sizeof b->boot_id, str_trim(str_make(text, n)));
    return rc;
}

/* Leaves *content as it is if there is no such file. */
static int read_optional(struct arena *a, const char *path, size_t max_bytes, struct str *content,
                         struct err *err)
{
    size_t n = 0;
    if (!file_exists(FILE_HERE, path))
        return 0;
    char *p = arena_alloc(a, max_bytes);
    const int rc = p ? file_read(FILE_HERE, path, p, max_bytes, &n, err)
                     : err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        *content = str_make(p, n);
    return rc;
}

static int open_system(struct boot_slots *b, const char *state_dir, struct err *err)
{
    const char *path = arena_printf(b->slots.arena, "%s/system", state_dir);
    int rc = path ? file_make_dir(FILE_HERE, path, 0755, (uid_t)-1, &b->lock_fd, err) : -E_NOMEM;
    if (rc < 0)
        return rc;
    if (flock(b->lock_fd, LOCK_EX) < 0 || disk_dir_open(b->lock_fd, &b->system) < 0)
        return err_set_errno(err, "%s", path);
    return 0;
}

static int check_signature(struct str kernel, struct err *err)
{
    CLEANUP_FREE char *db = mem_alloc(EFI_DB_MAX_BYTES), *dbx = mem_alloc(EFI_DB_MAX_BYTES);
    size_t db_bytes, dbx_bytes;
    if (!db || !dbx)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_read(FILE_HERE, EFI_DB_FILE, db, EFI_DB_MAX_BYTES, &db_bytes, err);
    if (rc < 0 ||
        (rc = file_read(FILE_HERE, EFI_DBX_FILE, dbx, EFI_DB_MAX_BYTES, &dbx_bytes, err)) < 0)
        return rc;
    return secure_boot_check(kernel, str_make(db, db_bytes), str_make(dbx, dbx_bytes), err);
}

static int find_command_line(struct str kernel, struct str *ret_text, struct err *err)
{
    struct efi_image image;
    const int rc = efi_image_parse(kernel, &image, err);
    if (rc == 0)
        *ret_text = image.command_line;
    return rc;
}

enum slots_boot boot_slots_booted_with(void)
{
    char value[8];
    if (!early_cmdline(SLOTS_ARGUMENTS_KEY, value, sizeof value))
        return SLOTS_NO_ARGUMENTS;
    return cstr_eq(value, "trial") ? SLOTS_TRIAL_ARGUMENTS : SLOTS_GOOD_ARGUMENTS;
}

/* With the drivers of the kernel image alone, a node can pass every other check. */
int boot_slots_confirm(struct slots *s, struct err *err)
{
    if (!file_exists(FILE_HERE, SYSTEM_DIR "/share"))
        return err_set(err, E_CORRUPT, "its system image is missing or damaged");
    return slots_confirm(s, err);
}

static void init(struct boot_slots *b, struct arena *a)
{
    *b = (struct boot_slots){
        .slots = {.arena = a,
                  .at = {{.partition = PARTITION_ESP}, {.partition = PARTITION_BOOT}},
                  .running_version = keelson_version,
                  .running_system_name = b->system_name,
                  .boot_id = b->boot_id,
                  .now_s = time(NULL),
                  .find_crash = crash_record_find,
                  .check_kernel = efi_boot_is_secure() ? check_signature : NULL,
                  .find_command_line = find_command_line,
                  .choose_entry = bios_boot_is_used() ? NULL : boot_entry_choose,
                  .secure_boot = efi_boot_is_secure(),
                  .booted_with = boot_slots_booted_with(),
                  .legacy_bios = bios_boot_is_used()},
        .lock_fd = -1,
        .partition_fds = {-1, -1}};
}

int boot_slots_take_try(struct arena *a, bool *ret_on_trial, struct err *err)
{
    struct boot_slots b;
    init(&b, a);
    int rc = read_partitions(&b, false, err);
    *ret_on_trial = slots_on_trial(&b.slots) || b.slots.booted_with == SLOTS_TRIAL_ARGUMENTS;
    if (rc == 0 && slots_have_try_left(&b.slots) && (rc = read_partitions(&b, true, err)) == 0 &&
        slots_have_try_left(&b.slots))
        rc = slots_take_try(&b.slots, err);
    close_partitions(&b);
    return rc;
}

int boot_slots_open(struct boot_slots *b, struct arena *a, const char *state_dir, bool write,
                    struct err *err)
{
    init(b, a);
    b->slots.system = &b->system;
    if (!file_exists(FILE_HERE, DEVICE_DISK))
        return err_set(err, E_UNSUPPORTED,
                       "this node runs without a disk, so it has no boot slots");
    int rc = read_identity(b, err);
    if (b->slots.legacy_bios) /* where the chainloader, an EFI program, is of no use */
        b->slots.check_kernel = slots_bios_check_kernel;
    else if (rc == 0)
        rc = read_optional(a, CHAINLOADER_FILE, CHAINLOADER_MAX_BYTES, &b->slots.chainloader, err);
    if (rc == 0)
        rc = read_optional(a, EFI_ENTRIES_FILE, EFI_ENTRIES_MAX_BYTES, &b->slots.loader_entries,
                           err);
    if (rc < 0 || (rc = open_system(b, state_dir, err)) < 0 ||
        (rc = read_partitions(b, write, err)) < 0)
        return rc;
    if (!write && slots_settle_renames(&b->slots))
        rc = read_partitions(b, true, err);
    return rc < 0 ? rc : slots_settle(&b->slots, err);
}

void boot_slots_close(struct boot_slots *b)
{
    close_partitions(b);
    if (b->system.ops)
        b->system.ops->done(b->system.ctx);
    if (b->lock_fd >= 0)
        close(b->lock_fd);
}

bool boot_slots_expect_trial(const char *state_dir)
{
    char path[256];
    struct disk system;
    int fd;
    if (boot_slots_booted_with() == SLOTS_TRIAL_ARGUMENTS)
        return true;
    STR_MUST_FORMAT(path, sizeof path, "%s/system", state_dir);
    if (file_open_dir(FILE_HERE, path, &fd, NULL) < 0)
        return false;
    int rc = disk_dir_open(fd, &system);
    close(fd);
    if (rc < 0)
        return false;
    bool pending = slots_attempt_is_pending(&system, keelson_version);
    system.ops->done(system.ctx);
    return pending;
}
