/* See blank.h. */
#include "machine/install/blank.h"

#include "lib/base/mem.h"
#include "machine/install/volume.h"

enum { PIECE_BYTES = 4096 };

/* In words, because the C library's memcmp compares single bytes. */
bool blank_bytes(const uint8_t *p, size_t n)
{
    const uint64_t erased = n && p[0] ? UINT64_MAX : 0;
    uint64_t word = erased;
    for (size_t at = 0; at < n && word == erased; at += sizeof word)
        __builtin_memcpy(&word, p + at, sizeof word);
    return word == erased;
}

static int check_range(const struct gpt_disk *disk, uint64_t at, uint8_t *p, size_t n,
                       struct sha256 *digest)
{
    if (disk->read(disk->ctx, at, p, n) < 0)
        return -E_IO;
    if (blank_bytes(p, n))
        return 1;
    for (size_t done = 0; digest && done < n; done += PIECE_BYTES) {
        const uint64_t place = at + done;
        const size_t piece = n - done < PIECE_BYTES ? n - done : PIECE_BYTES;
        if (blank_bytes(p + done, piece))
            continue;
        sha256_update(digest, &place, sizeof place);
        sha256_update(digest, p + done, piece);
    }
    return 0;
}

int blank_check(const struct gpt_disk *disk, struct blank_samples samples, struct sha256 *digest)
{
    const uint64_t size = disk->sectors * disk->sector_bytes;
    const size_t n = size < BLANK_END_BYTES ? (size_t)size : BLANK_END_BYTES;
    CLEANUP_FREE uint8_t *p = mem_alloc(n);
    if (!p)
        return -E_NOMEM;
    const int first = check_range(disk, 0, p, n, digest);
    const int last = first < 0 ? first : check_range(disk, size - n, p, n, digest);
    int blank = last < 0 ? last : first && last;
    uint64_t step = size / samples.count / samples.bytes * samples.bytes;
    step = step ? step : samples.bytes;
    for (uint64_t at = step; blank > 0 && at + samples.bytes <= size; at += step)
        blank = check_range(disk, at, p, samples.bytes, digest);
    return blank;
}

int blank_erase_ends(const struct gpt_disk *disk, const uint8_t *first_sector, struct err *err)
{
    const uint64_t size = disk->sectors * disk->sector_bytes;
    CLEANUP_FREE void *zeros = mem_zalloc(BLANK_END_BYTES);
    if (!zeros)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = volume_write_durably(disk, 0, first_sector, disk->sector_bytes, err);
    if (rc == 0)
        rc = volume_write_durably(disk, disk->sector_bytes, zeros, BLANK_END_BYTES, err);
    return rc < 0 ? rc
                  : volume_write_durably(disk, size - BLANK_END_BYTES, zeros, BLANK_END_BYTES, err);
}
