/* The spare files. See reserve.h. A spare that fails is removed and made again. */
#include "controlplane/store/disk/reserve_int.h"

#include <stdio.h>

#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"

enum {
    NAME_BYTES = 32,
    KEYS_BYTES = 32 * 1024,
    STEP_BYTES = 1024 * 1024,
    LOW_FILES = 4,   /* room for fewer files than this is low */
    GROWTH_PART = 8, /* a spare snapshot is larger by this part, so that it seldom has to grow */
};

struct name {
    char text[NAME_BYTES];
};

static struct name name_of(enum reserve_kind kind, unsigned n, bool used)
{
    static const char *const kinds[RESERVE_KINDS] = {
        [RESERVE_LOG] = "log", [RESERVE_SNAPSHOT] = "snapshot", [RESERVE_KEYS] = "keys"};
    struct name name;
    STR_MUST_FORMAT(name.text, sizeof name.text, "spare-%s-%u%s", kinds[kind], n,
                    used ? ".used" : "");
    return name;
}

static uint64_t free_bytes(const struct reserve *r)
{
    uint64_t bytes = 0;
    return r->disk.ops->free_bytes(r->disk.ctx, &bytes) == 0 ? bytes : 0;
}

static int size_of(struct reserve *r, const char *name, uint64_t *ret_size)
{
    struct disk_file *f = NULL;
    int rc = r->disk.ops->open(r->disk.ctx, name, false, &f);
    if (rc < 0)
        return rc;
    rc = r->disk.ops->size(r->disk.ctx, f, ret_size);
    r->disk.ops->close(r->disk.ctx, f);
    return rc;
}

static void drop(struct reserve *r, enum reserve_kind kind, unsigned n)
{
    struct spare *s = &r->spares[kind][n];
    (void)r->disk.ops->unlink(r->disk.ctx, name_of(kind, n, s->used).text);
    *s = (struct spare){0};
}

/* ---- zeroing and allocating ---- */

int reserve_write_zeros(struct reserve *r, struct disk_file *f, uint64_t from, uint64_t to)
{
    static const char zeros[16 * 1024];
    int rc = 0;
    for (uint64_t at = from; rc == 0 && at < to; at += sizeof zeros)
        rc = r->disk.ops->write(r->disk.ctx, f, at, zeros,
                                to - at < sizeof zeros ? (size_t)(to - at) : sizeof zeros);
    return rc;
}

static bool is_clean(const struct spare *s)
{
    return !s->used && s->zeroed_to == s->size;
}

static int zero_piece(struct reserve *r, enum reserve_kind kind, unsigned n)
{
    struct spare *s = &r->spares[kind][n];
    const struct disk *d = &r->disk;
    const uint64_t to = s->size - s->zeroed_to > STEP_BYTES ? s->zeroed_to + STEP_BYTES : s->size;
    struct disk_file *f = NULL;
    int rc = d->ops->open(d->ctx, name_of(kind, n, s->used).text, false, &f);
    if (rc == 0) {
        rc = reserve_write_zeros(r, f, s->zeroed_to, to);
        rc = rc < 0 ? rc : d->ops->sync(d->ctx, f);
        d->ops->close(d->ctx, f);
    }
    if (rc == 0 && to == s->size && s->used)
        rc = d->ops->rename(d->ctx, name_of(kind, n, true).text, name_of(kind, n, false).text);
    if (rc == 0) {
        s->zeroed_to = to;
        s->used = s->used && to < s->size;
    } else if (rc != -E_NOMEM) {
        drop(r, kind, n);
    }
    return rc;
}

static int allocate(struct reserve *r, enum reserve_kind kind, unsigned n, uint64_t size)
{
    struct spare *s = &r->spares[kind][n];
    const struct disk *d = &r->disk;
    struct disk_file *f = NULL;
    int rc = d->ops->open(d->ctx, name_of(kind, n, false).text, true, &f);
    if (rc < 0)
        return rc;
    rc = size ? d->ops->allocate(d->ctx, f, size) : 0;
    if (rc == 0 && size > s->size)
        rc = d->ops->sync(d->ctx, f);
    d->ops->close(d->ctx, f);
    if (!s->exists)
        (void)d->ops->sync_dir(d->ctx); /* if the name is lost, the spare is made again */
    s->exists = s->allocated = true;
    if (rc < 0 && rc != -E_UNSUPPORTED)
        return rc;
    s->size = size;
    if (rc == 0) /* otherwise writing the zeros allocates them */
        s->zeroed_to = size;
    return 0;
}

static bool spare_step(struct reserve *r, enum reserve_kind kind, unsigned n)
{
    const struct spare *s = &r->spares[kind][n];
    const uint64_t needed = r->needed_bytes[kind];
    const uint64_t wanted = needed + (kind == RESERVE_SNAPSHOT ? needed / GROWTH_PART : 0);
    if (!is_clean(s))
        return zero_piece(r, kind, n) == 0;
    if (s->size < needed && free_bytes(r) >= wanted - s->size)
        return allocate(r, kind, n, wanted) == 0;
    return s->exists && !s->allocated && allocate(r, kind, n, s->size) == 0;
}

bool reserve_step(struct reserve *r)
{
    for (unsigned n = 0; n < RESERVE_SPARES; n++)
        for (enum reserve_kind kind = 0; kind < RESERVE_KINDS; kind++)
            if (spare_step(r, kind, n))
                return true;
    return false;
}

/* ---- taking and releasing ---- */

static unsigned largest(const struct reserve *r, enum reserve_kind kind)
{
    _Static_assert(RESERVE_SPARES == 2, "one of two is chosen");
    const struct spare *s = r->spares[kind];
    if (s[0].size == s[1].size)
        return !s[0].exists || (s[1].exists && !is_clean(&s[0]));
    return s[1].size > s[0].size;
}

int reserve_take(struct reserve *r, enum reserve_kind kind, const char *name)
{
    const unsigned n = largest(r, kind);
    struct spare *s = &r->spares[kind][n];
    int rc = 0;
    while (rc == 0 && !is_clean(s))
        rc = zero_piece(r, kind, n);
    if (!s->exists)
        return -E_NOT_FOUND;
    if (rc < 0)
        return rc;
    rc = r->disk.ops->rename(r->disk.ctx, name_of(kind, n, false).text, name);
    if (rc == 0 || rc == -E_NOT_FOUND)
        *s = (struct spare){0};
    return rc < 0 ? rc : r->disk.ops->sync_dir(r->disk.ctx);
}

int reserve_release(struct reserve *r, enum reserve_kind kind, const char *name)
{
    const unsigned n = !largest(r, kind);
    struct spare *s = &r->spares[kind][n];
    uint64_t size = 0;
    if (s->size >= r->needed_bytes[kind] || size_of(r, name, &size) < 0 ||
        (s->exists && size <= s->size))
        return r->disk.ops->unlink(r->disk.ctx, name);
    if (s->exists)
        drop(r, kind, n);
    if (r->disk.ops->rename(r->disk.ctx, name, name_of(kind, n, true).text) < 0)
        return r->disk.ops->unlink(r->disk.ctx, name);
    const int rc = r->disk.ops->sync_dir(r->disk.ctx);
    if (rc == 0)
        *s = (struct spare){.exists = true, .used = true, .size = size};
    return rc;
}

/* ---- how much there is ---- */

void reserve_set_snapshot_bytes(struct reserve *r, uint64_t bytes)
{
    r->needed_bytes[RESERVE_SNAPSHOT] = bytes + r->slack_bytes;
}

uint64_t reserve_missing_bytes(const struct reserve *r)
{
    uint64_t missing = 0;
    for (enum reserve_kind kind = 0; kind < RESERVE_KINDS; kind++)
        for (unsigned n = 0; n < RESERVE_SPARES; n++)
            if (r->spares[kind][n].size < r->needed_bytes[kind])
                missing += r->needed_bytes[kind] - r->spares[kind][n].size;
    return missing;
}

bool reserve_is_low(const struct reserve *r, enum reserve_kind kind)
{
    return free_bytes(r) < r->needed_bytes[kind] + LOW_FILES * r->needed_bytes[RESERVE_LOG];
}

struct reserve_room reserve_room(const struct reserve *r)
{
    struct reserve_room room = {.snapshot_bytes =
                                    r->spares[RESERVE_SNAPSHOT][largest(r, RESERVE_SNAPSHOT)].size};
    for (unsigned n = 0; n < RESERVE_SPARES; n++)
        room.segments += r->spares[RESERVE_LOG][n].size >= r->needed_bytes[RESERVE_LOG];
    room.needs_compaction = room.segments < RESERVE_SPARES && reserve_is_low(r, RESERVE_LOG);
    return room;
}

/* ---- opening ---- */

static int find(struct reserve *r, enum reserve_kind kind, unsigned n)
{
    uint64_t size = 0;
    int rc = size_of(r, name_of(kind, n, true).text, &size);
    const bool used = rc == 0;
    if (used) /* a power cut may have undone the removal of its predecessor */
        (void)r->disk.ops->unlink(r->disk.ctx, name_of(kind, n, false).text);
    else if (rc == -E_NOT_FOUND)
        rc = size_of(r, name_of(kind, n, false).text, &size);
    if (rc == 0)
        r->spares[kind][n] = (struct spare){
            .exists = true, .used = used, .size = size, .zeroed_to = used ? 0 : size};
    return rc == -E_NOT_FOUND ? 0 : rc;
}

static bool any_used(const struct reserve *r)
{
    bool used = false;
    for (enum reserve_kind kind = 0; kind < RESERVE_KINDS; kind++)
        for (unsigned n = 0; n < RESERVE_SPARES; n++)
            used |= r->spares[kind][n].used;
    return used;
}

int reserve_open(struct disk *disk, uint64_t segment_file_bytes, uint64_t slack_bytes,
                 struct reserve **ret_reserve)
{
    struct reserve *r = mem_alloc(sizeof *r);
    int rc = 0;
    if (!r)
        return -E_NOMEM;
    *r = (struct reserve){.disk = *disk,
                          .slack_bytes = slack_bytes,
                          .needed_bytes = {[RESERVE_LOG] = segment_file_bytes,
                                           [RESERVE_SNAPSHOT] = slack_bytes,
                                           [RESERVE_KEYS] = KEYS_BYTES}};
    for (enum reserve_kind kind = 0; kind < RESERVE_KINDS; kind++)
        for (unsigned n = 0; rc == 0 && n < RESERVE_SPARES; n++)
            rc = find(r, kind, n);
    if (rc == 0 && any_used(r)) /* its process may have ended before the name was durable */
        rc = disk->ops->sync_dir(disk->ctx);
    if (rc < 0) {
        mem_free(r);
        return rc;
    }
    *disk = (struct disk){&reserve_disk_ops, r};
    *ret_reserve = r;
    return 0;
}
