/* See backup_partition.h. */
#include "lib/codec/backup_partition.h"

#include "lib/base/mem.h"
#include "lib/codec/little_endian.h"

#define MAGIC "KEELPAR1"

enum { MIB = 1 << 20, PIECE_BYTES = MIB, SIZE_AT = 8, SIZE_BYTES = 8 };
enum { HEADER_BYTES = BACKUP_PARTITION_HEADER_BYTES };

static int failed(int rc, const char *verb, struct err *err)
{
    return err_set(err, -rc, "cannot %s the backup: %s", verb, err_text(rc));
}

static size_t piece_at(uint64_t size_bytes, uint64_t done)
{
    return size_bytes - done < PIECE_BYTES ? (size_t)(size_bytes - done) : PIECE_BYTES;
}

bool backup_partition_parse(struct str start, uint64_t *ret_size_bytes)
{
    if (start.n < SIZE_AT + SIZE_BYTES || !str_starts(start, STR(MAGIC)))
        return false;
    *ret_size_bytes = le_get((const uint8_t *)start.p + SIZE_AT, SIZE_BYTES);
    return true;
}

uint64_t backup_partition_bytes(uint64_t size_bytes)
{
    return (HEADER_BYTES + size_bytes + MIB - 1) / MIB * MIB;
}

int backup_partition_open(const struct gpt_disk *disk, const struct gpt_partition *partition,
                          struct backup_partition_source *ret_source, struct err *err)
{
    char start[SIZE_AT + SIZE_BYTES];
    uint64_t size = 0;
    if (partition->last >= disk->sectors)
        return err_set(err, E_CORRUPT, BACKUP_PARTITION " ends beyond the disk: it is cut off");
    const uint64_t at = partition->first * disk->sector_bytes;
    const uint64_t room = (partition->last - partition->first + 1) * disk->sector_bytes;
    const int rc = disk->read(disk->ctx, at, start, sizeof start);
    if (rc < 0)
        return failed(rc, "read", err);
    if (!backup_partition_parse(str_make(start, sizeof start), &size) || room < HEADER_BYTES ||
        size > room - HEADER_BYTES)
        return err_set(err, E_CORRUPT,
                       BACKUP_PARTITION " holds no backup: write the whole image to the disk");
    *ret_source = (struct backup_partition_source){disk->read, disk->ctx, at + HEADER_BYTES, size};
    return 0;
}

static int copy(const struct gpt_disk *disk, uint64_t at,
                const struct backup_partition_source *source, char *piece, struct err *err)
{
    for (uint64_t done = 0; done < source->size_bytes; done += PIECE_BYTES) {
        const size_t n = piece_at(source->size_bytes, done);
        int rc = source->read(source->ctx, source->at + done, piece, n);
        if (rc < 0)
            return failed(rc, "read", err);
        if ((rc = disk->write(disk->ctx, at + done, piece, n)) < 0)
            return failed(rc, "write", err);
    }
    const int rc = disk->sync(disk->ctx);
    return rc < 0 ? failed(rc, "write", err) : 0;
}

static int compare(const struct gpt_disk *disk, uint64_t at,
                   const struct backup_partition_source *source, char *pieces, struct err *err)
{
    for (uint64_t done = 0; done < source->size_bytes; done += PIECE_BYTES) {
        const size_t n = piece_at(source->size_bytes, done);
        int rc = source->read(source->ctx, source->at + done, pieces, n);
        if (rc < 0 || (rc = disk->read(disk->ctx, at + done, pieces + PIECE_BYTES, n)) < 0)
            return failed(rc, "read", err);
        if (memcmp(pieces, pieces + PIECE_BYTES, n) != 0)
            return err_set(err, E_IO, "the copy of the backup differs: the disk is faulty");
    }
    return 0;
}

int backup_partition_write(const struct gpt_disk *disk, uint64_t first,
                           const struct backup_partition_source *source, struct err *err)
{
    const uint64_t at = first * disk->sector_bytes;
    uint8_t header[HEADER_BYTES] = MAGIC;
    CLEANUP_FREE char *pieces = mem_calloc(2, PIECE_BYTES);
    if (!pieces)
        return err_set(err, E_NOMEM, "out of memory");
    le_put(header + SIZE_AT, SIZE_BYTES, source->size_bytes);
    int rc = disk->write(disk->ctx, at, header, sizeof header);
    if (rc < 0)
        return failed(rc, "write", err);
    rc = copy(disk, at + HEADER_BYTES, source, pieces, err);
    return rc < 0 ? rc : compare(disk, at + HEADER_BYTES, source, pieces, err);
}

static int write_zeros(const struct gpt_disk *disk, uint64_t at, uint64_t size_bytes)
{
    CLEANUP_FREE char *zeros = mem_zalloc(PIECE_BYTES);
    int rc = zeros ? 0 : -E_NOMEM;
    for (uint64_t done = 0; rc == 0 && done < size_bytes; done += PIECE_BYTES)
        rc = disk->write(disk->ctx, at + done, zeros, piece_at(size_bytes, done));
    return rc < 0 ? rc : disk->sync(disk->ctx);
}

int backup_partition_erase(const struct gpt_disk *disk, const struct gpt_partition *partition,
                           struct err *err)
{
    struct backup_partition_source backup = {0};
    int rc = backup_partition_open(disk, partition, &backup, NULL);
    if (rc == -E_CORRUPT)
        return 0;
    if (rc == 0 && (rc = write_zeros(disk, backup.at, backup.size_bytes)) == 0)
        rc = write_zeros(disk, backup.at - HEADER_BYTES, HEADER_BYTES);
    return rc < 0 ? failed(rc, "erase", err) : 0;
}
