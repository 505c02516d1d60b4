/* See disk_layout.h. */
#include "drivers/boot/disk_layout.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/codec/backup_partition.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"

enum { MIB = 1 << 20 };

#define CLEANUP_DEVICE __attribute__((cleanup(block_device_close)))

static uint64_t sectors_of(const struct block_device *d, uint64_t mib)
{
    return mib * MIB / d->disk.sector_bytes;
}

bool disk_layout_slots_share_esp(const struct block_device *d)
{
    struct gpt_partition p;
    return !gpt_find(&d->table, PARTITION_BOOT, &p) && gpt_find(&d->table, PARTITION_ESP, &p) &&
           disk_esp_has_both_slots(d->disk.sector_bytes,
                                   (p.last - p.first + 1) * d->disk.sector_bytes);
}

static uint64_t new_boot_sectors(const struct block_device *d)
{
    return disk_layout_slots_share_esp(d) ? 0 : sectors_of(d, DISK_BOOT_MIB);
}

int disk_layout_too_small(const struct block_device *d, struct err *err)
{
    return err_set(err, E_NO_SPACE,
                   "the disk %s is too small: it has %llu MiB, and the minimum is %d MiB", d->path,
                   (unsigned long long)(d->disk.sectors / sectors_of(d, 1)), DISK_MIN_MIB);
}

/* No partition but `except` has a sector from `first` up to before `end`. */
static bool is_free(const struct gpt *table, uint64_t first, uint64_t end, unsigned except)
{
    struct gpt_partition p;
    for (unsigned number = 1; number <= GPT_ENTRIES; number++)
        if (number != except && gpt_get(table, number, &p) && p.last >= first && p.first < end)
            return false;
    return true;
}

static int tell_kernel(struct block_device *d, unsigned number, struct err *err)
{
    struct gpt_partition p;
    if (!gpt_get(&d->table, number, &p))
        return 0;
    return disks_set_partition(d->fd, number, p.first * d->disk.sector_bytes,
                               (p.last - p.first + 1) * d->disk.sector_bytes, err);
}

/* Copies whole MiB up to that many sectors, less if the source ends, and flushes. */
static int copy_to_disk(struct block_device *d, int source_fd, uint64_t offset, uint64_t first,
                        uint64_t sectors, struct err *err)
{
    CLEANUP_FREE char *piece = mem_alloc(MIB);
    int rc = piece ? 0 : -E_NOMEM;
    ssize_t n = 1;
    for (uint64_t done = 0; rc == 0 && n > 0 && done < sectors * d->disk.sector_bytes;
         done += (uint64_t)n) {
        n = pread(source_fd, piece, MIB, (off_t)(offset + done));
        rc = n < 0 ? -E_IO
                   : d->disk.write(d->disk.ctx, first * d->disk.sector_bytes + done, piece,
                                   (size_t)n);
    }
    if (rc == 0)
        rc = d->disk.sync(d->disk.ctx);
    return rc < 0 ? err_set(err, -rc, "cannot write " PARTITION_BOOT ": %s", err_text(rc)) : 0;
}

static uint64_t usable_end(const struct block_device *d)
{
    return (gpt_last_usable(&d->disk) + 1) / sectors_of(d, 1) * sectors_of(d, 1);
}

/* Behind the space that the node's own partitions may take. */
static uint64_t own_end(const struct block_device *d, uint64_t end)
{
    struct gpt_partition backup;
    return gpt_find(&d->table, BACKUP_PARTITION, &backup) ? backup.first : end;
}

/* In a flashed image it follows the state partition, which must grow before it can be restored. */
static int move_backup(struct block_device *d, struct err *err)
{
    struct gpt_partition from;
    struct backup_partition_source backup;
    const unsigned number = gpt_find(&d->table, BACKUP_PARTITION, &from);
    if (!number || from.last + 1 >= usable_end(d))
        return 0;
    int rc = backup_partition_open(&d->disk, &from, &backup, err);
    if (rc < 0) /* the restore reports a damaged one */
        return rc == -E_CORRUPT ? 0 : rc;
    const uint64_t sectors =
        disk_backup_bytes(backup_partition_bytes(backup.size_bytes)) / d->disk.sector_bytes;
    if (usable_end(d) - (from.last + 1) < sectors ||
        !is_free(&d->table, from.last + 1, UINT64_MAX, 0)) {
        log_warn("%s has no room to move " BACKUP_PARTITION ", so " PARTITION_STATE
                 " cannot grow: a restore needs a larger disk",
                 d->path);
        return 0;
    }
    struct gpt_partition to = from;
    to.first = usable_end(d) - sectors;
    to.last = usable_end(d) - 1;
    gpt_set(&d->table, number, &to);
    if ((rc = backup_partition_write(&d->disk, to.first, &backup, err)) < 0 ||
        (rc = gpt_write(&d->disk, &d->table, err)) < 0)
        return rc;
    return backup_partition_erase(&d->disk, &from, err);
}

/* On a disk that was enlarged KEELSON-BOOT is in the way: it is copied to the new end first. */
static int extend(struct block_device *d, unsigned state_number, struct gpt_partition *state,
                  struct err *err)
{
    struct gpt_partition boot;
    uint64_t end = own_end(d, usable_end(d));
    unsigned boot_number = gpt_find(&d->table, PARTITION_BOOT, &boot);
    uint64_t size = boot_number ? boot.last - boot.first + 1 : new_boot_sectors(d);
    if (end <= state->last + 1 + size ||
        !is_free(&d->table, state->last + 1, own_end(d, UINT64_MAX), boot_number))
        return 0;
    if (boot_number) {
        if (boot.last >= end - size || size % sectors_of(d, 1))
            return 0;
        int rc = copy_to_disk(d, d->fd, boot.first * d->disk.sector_bytes, end - size, size, err);
        if (rc < 0)
            return rc;
        boot.first = end - size;
        boot.last = end - 1;
        gpt_set(&d->table, boot_number, &boot);
    }
    state->last = end - size - 1;
    gpt_set(&d->table, state_number, state);
    d->table.needs_write = true;
    return 0;
}

static int link_devices(const struct block_device *d, unsigned esp, unsigned state, struct err *err)
{
    char path[BLOCK_PATH];
    int rc = block_device_link(DEVICE_DISK, d->path, err);
    if (rc == 0)
        rc = block_device_link(DEVICE_ESP, block_device_partition(d, esp, path), err);
    return rc < 0 ? rc
                  : block_device_link(DEVICE_STATE, block_device_partition(d, state, path), err);
}

int disk_layout_prepare(const char *path, uint64_t *ret_attributes, struct err *err)
{
    CLEANUP_DEVICE struct block_device d;
    struct gpt_partition state, other;
    int rc = block_device_open(&d, path, O_RDWR | O_EXCL, err);
    if (rc < 0 && (errno == EROFS || errno == EACCES)) /* write-protected */
        rc = block_device_open(&d, path, O_RDONLY | O_EXCL, err);
    if (rc < 0)
        return rc;
    unsigned esp = gpt_find(&d.table, PARTITION_ESP, &other),
             number = gpt_find(&d.table, PARTITION_STATE, &state);
    if (!esp || !number)
        return err_set(err, E_NOT_FOUND,
                       "%s has no partitions " PARTITION_ESP " and " PARTITION_STATE, d.path);
    if (!is_free(&d.table, gpt_last_usable(&d.disk) + 1, UINT64_MAX, 0))
        return d.disk.sectors < sectors_of(&d, DISK_MIN_MIB)
                   ? disk_layout_too_small(&d, err)
                   : err_set(err, E_NO_SPACE,
                             "the partitions of %s end beyond the disk: copy it to one that is "
                             "at least as large as the original",
                             d.path);
    if ((rc = move_backup(&d, err)) == 0)
        rc = extend(&d, number, &state, err);
    if (rc == 0 && d.table.needs_write)
        rc = gpt_write(&d.disk, &d.table, err);
    const unsigned ours[] = {gpt_find(&d.table, BACKUP_PARTITION, &other),
                             gpt_find(&d.table, PARTITION_BOOT, &other), esp, number};
    for (size_t i = 0; rc == 0 && i < sizeof ours / sizeof ours[0]; i++)
        rc = tell_kernel(&d, ours[i], err);
    if (rc == 0 && (rc = link_devices(&d, esp, number, err)) == 0)
        *ret_attributes = state.attributes;
    return rc < 0 ? err_wrap(err, rc, "%s", d.path) : 0;
}

/* Steps that change the table may run at the same time: it is read under a lock. */
static int open_locked(struct block_device *d, unsigned *ret_number,
                       struct gpt_partition *ret_state, struct err *err)
{
    int rc = block_device_open(d, DEVICE_DISK, O_RDWR, err);
    if (rc == 0)
        rc = flock(d->fd, LOCK_EX) < 0 ? err_set_errno(err, "%s", d->path)
                                       : gpt_read(&d->disk, &d->table, err);
    if (rc == 0 && !(*ret_number = gpt_find(&d->table, PARTITION_STATE, ret_state)))
        rc = err_set(err, E_NOT_FOUND, "%s has no partition " PARTITION_STATE, d->path);
    return rc;
}

int disk_layout_change_attributes(uint64_t set, uint64_t clear, struct err *err)
{
    CLEANUP_DEVICE struct block_device d;
    struct gpt_partition state;
    unsigned number;
    int rc = open_locked(&d, &number, &state, err);
    if (rc < 0 || state.attributes == ((state.attributes & ~clear) | set))
        return rc;
    state.attributes = (state.attributes & ~clear) | set;
    gpt_set(&d.table, number, &state);
    return gpt_write(&d.disk, &d.table, err);
}

int disk_layout_open_backup(int *ret_fd, struct err *err)
{
    CLEANUP_DEVICE struct block_device d;
    struct gpt_partition partition;
    struct backup_partition_source backup;
    int rc = block_device_open(&d, DEVICE_DISK, O_RDONLY, err);
    if (rc < 0)
        return rc;
    const unsigned number = gpt_find(&d.table, BACKUP_PARTITION, &partition);
    if (!number)
        return err_set(err, E_NOT_FOUND,
                       "%s has no partition " BACKUP_PARTITION
                       ": prepare a new image with keelson restore, or remove restore from "
                       "keelson.yaml for an empty cluster",
                       d.path);
    rc = backup_partition_open(&d.disk, &partition, &backup, err);
    return rc < 0 ? rc : block_device_open_partition(&d, number, O_RDONLY, ret_fd, err);
}

static int erase_backup(struct err *err)
{
    CLEANUP_DEVICE struct block_device d;
    struct gpt_partition backup;
    const int rc = block_device_open(&d, DEVICE_DISK, O_RDWR, err);
    if (rc < 0 || !gpt_find(&d.table, BACKUP_PARTITION, &backup))
        return rc;
    return backup_partition_erase(&d.disk, &backup, err) < 0 ? -E_IO : 1;
}

/* Erasing may take minutes, so it does not hold the lock. */
int disk_layout_remove_backup(struct err *err)
{
    CLEANUP_DEVICE struct block_device d = {.fd = -1};
    struct gpt_partition p;
    unsigned number;
    int rc = erase_backup(err);
    if (rc <= 0 || (rc = open_locked(&d, &number, &p, err)) < 0 ||
        !(number = gpt_find(&d.table, BACKUP_PARTITION, &p)))
        return rc;
    memset(d.table.entries[number - 1], 0, GPT_ENTRY_BYTES);
    return gpt_write(&d.disk, &d.table, err);
}

int disk_layout_add_boot_partition(const char *template_path, struct err *err)
{
    CLEANUP_DEVICE struct block_device d;
    struct gpt_partition state, other, boot = {.name = PARTITION_BOOT};
    unsigned number;
    int fd, rc = open_locked(&d, &number, &state, err);
    if (rc < 0 || !new_boot_sectors(&d) || gpt_find(&d.table, PARTITION_BOOT, &other))
        return rc;
    boot.first = state.last + 1;
    boot.last = state.last + new_boot_sectors(&d);
    while (gpt_get(&d.table, number, &other))
        number++;
    if (number > GPT_ENTRIES || boot.last >= own_end(&d, gpt_last_usable(&d.disk) + 1) ||
        !is_free(&d.table, boot.first, own_end(&d, UINT64_MAX), 0)) {
        log_info("%s has no room for " PARTITION_BOOT, d.path);
        return 0;
    }
    if ((rc = file_open(FILE_HERE, template_path, &fd, err)) < 0)
        return rc;
    rc = copy_to_disk(&d, fd, 0, boot.first, boot.last - boot.first + 1, err);
    close(fd);
    memcpy(boot.type, gpt_type_xbootldr, GPT_GUID);
    crypto_random(boot.guid, GPT_GUID);
    gpt_guid_from_random(boot.guid);
    gpt_set(&d.table, number, &boot);
    if (rc == 0)
        rc = gpt_write(&d.disk, &d.table, err);
    return rc < 0 ? rc : tell_kernel(&d, number, err);
}
