/* See memory_disk.h. */
#include "memory_disk.h"

#include <sys/mman.h>

#include "lib/base/assert.h"
#include "lib/base/prng.h"

static uint64_t size_of(const struct memory_disk *d)
{
    return d->io.sectors * d->io.sector_bytes;
}

static bool has_power(struct memory_disk *d)
{
    d->off |= d->cut_in && --d->cut_in == 0;
    return !d->off;
}

static int read_at(void *ctx, uint64_t at, void *p, size_t n)
{
    struct memory_disk *d = ctx;
    if (d->off || d->unreadable || at + n > size_of(d))
        return -E_IO;
    memcpy(p, d->bytes + at, n);
    return 0;
}

static int write_at(void *ctx, uint64_t at, const void *p, size_t n)
{
    struct memory_disk *d = ctx;
    const size_t sector = d->io.sector_bytes;
    ASSERT(at + n <= size_of(d));
    if (!has_power(d))
        return -E_IO;
    d->writes++;
    for (size_t done = 0, part; done < n; done += part) {
        uint64_t here = at + done, start = here / sector * sector;
        part = start + sector - here < n - done ? start + sector - here : n - done;
        if (memcmp(d->bytes + here, (const char *)p + done, part) == 0)
            continue;
        buf_append(&d->undo, &start, sizeof start);
        buf_append(&d->undo, d->bytes + start, sector);
        memcpy(d->bytes + here, (const char *)p + done, part);
    }
    if (d->bad_at && d->bad_at - at < n)
        d->bytes[d->bad_at] ^= 1;
    return 0;
}

static int flush(void *ctx)
{
    struct memory_disk *d = ctx;
    if (!has_power(d))
        return -E_IO;
    buf_clear(&d->undo);
    return 0;
}

void memory_disk_init(struct memory_disk *d, uint64_t mib, unsigned sector_bytes)
{
    *d = (struct memory_disk){
        .io = {read_at, write_at, flush, d, mib * MIB / sector_bytes, sector_bytes},
        .bytes = mmap(NULL, mib * MIB, PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0)};
    ASSERT(d->bytes != MAP_FAILED);
    buf_init(&d->undo, 64 * MIB);
}

void memory_disk_done(struct memory_disk *d)
{
    munmap(d->bytes, size_of(d));
    buf_done(&d->undo);
}

void memory_disk_power_on(struct memory_disk *d, uint64_t seed)
{
    struct prng prng;
    uint64_t at;
    const size_t record = sizeof at + d->io.sector_bytes;
    prng_init(&prng, seed);
    ASSERT(!d->undo.failed);
    for (size_t end = buf_len(&d->undo); end; end -= record) {
        memcpy(&at, d->undo.data + end - record, sizeof at);
        if (prng_below(&prng, 2))
            memcpy(d->bytes + at, d->undo.data + end - d->io.sector_bytes, d->io.sector_bytes);
    }
    buf_clear(&d->undo);
    d->off = false;
    d->cut_in = 0;
}
