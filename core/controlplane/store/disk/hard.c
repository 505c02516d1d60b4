/* Two slots, written one after the other. See hard.h. */
#include "controlplane/store/disk/hard.h"

#include <string.h>

#include "controlplane/store/crc32c.h"
#include "controlplane/store/disk/format.h"

enum { SLOT_BYTES = 88, SLOT_STRIDE = 4096, VERSION = 4, JOINS = 1, ALONE = 2, REMOVED = 4 };
static const char magic[8] = {'K', 'E', 'E', 'L', 'H', 'R', 'D', '1'};

static uint32_t slot_crc(const char *p)
{
    return crc32c(crc32c(0, p, 12), p + 16, SLOT_BYTES - 16);
}

static void slot_encode(char *p, const struct hard_file *s)
{
    memcpy(p, magic, 8);
    put_u32(p + 8, VERSION);
    put_u64(p + 16, s->log_id);
    put_u64(p + 24, s->sequence);
    put_u64(p + 32, s->hard.term);
    put_u64(p + 40, s->hard.vote);
    put_u64(p + 48, (s->joins ? JOINS : 0) | (s->alone ? ALONE : 0) | (s->removed ? REMOVED : 0));
    put_u64(p + 56, s->lost_term);
    put_u64(p + 64, s->others);
    put_u64(p + 72, s->member_id);
    put_u64(p + 80, s->former_id);
    put_u32(p + 12, slot_crc(p));
}

/* 0, -E_CORRUPT, or -E_UNSUPPORTED for a good slot of another version. */
static int slot_decode(const char *p, struct hard_file *ret_slot)
{
    if (memcmp(p, magic, 8) != 0 || get_u32(p + 12) != slot_crc(p))
        return -E_CORRUPT;
    if (get_u32(p + 8) != VERSION)
        return -E_UNSUPPORTED;
    uint64_t flags = get_u64(p + 48);
    *ret_slot = (struct hard_file){.log_id = get_u64(p + 16),
                                   .sequence = get_u64(p + 24),
                                   .hard = {.term = get_u64(p + 32), .vote = get_u64(p + 40)},
                                   .joins = flags & JOINS,
                                   .alone = flags & ALONE,
                                   .removed = flags & REMOVED,
                                   .lost_term = get_u64(p + 56),
                                   .others = get_u64(p + 64),
                                   .member_id = get_u64(p + 72),
                                   .former_id = get_u64(p + 80)};
    return 0;
}

/* Both, one durable after the other. */
static int slots_write(struct disk *d, struct disk_file *file, const struct hard_file *s, struct err *err)
{
    char bytes[SLOT_BYTES];
    slot_encode(bytes, s);
    for (uint64_t i = 0; i < 2; i++) {
        int rc = d->ops->write(d->ctx, file, i * SLOT_STRIDE, bytes, SLOT_BYTES);
        if (rc)
            return err_set(err, -rc, "store file hard: writing at %llu: %s",
                           (unsigned long long)(i * SLOT_STRIDE), err_text(rc));
        rc = d->ops->sync(d->ctx, file);
        if (rc)
            return err_set(err, -rc, "store file hard: fsync: %s", err_text(rc));
    }
    return 0;
}

int hard_create(struct disk *d, uint64_t log_id, bool joins, struct err *err)
{
    struct disk_file *file = NULL;
    int rc = d->ops->open(d->ctx, "hard.tmp", true, &file);
    if (rc)
        return err_set(err, -rc, "store file hard.tmp: open: %s", err_text(rc));
    struct hard_file s = {.log_id = log_id, .member_id = log_id, .sequence = 1, .joins = joins};
    rc = slots_write(d, file, &s, err);
    d->ops->close(d->ctx, file);
    if (rc)
        return rc;
    rc = d->ops->rename(d->ctx, "hard.tmp", "hard");
    if (!rc)
        rc = d->ops->sync_dir(d->ctx);
    return rc ? err_set(err, -rc, "store file hard: rename: %s", err_text(rc)) : 0;
}

static int slots_read(struct disk *d, struct disk_file *file, struct hard_file *ret_slot, struct err *err)
{
    struct hard_file best = {0};
    int good = 0, first_rc[2];
    for (uint64_t i = 0; i < 2; i++) {
        char bytes[SLOT_BYTES];
        struct hard_file s = {0};
        size_t n = 0;
        int rc = d->ops->read(d->ctx, file, i * SLOT_STRIDE, bytes, SLOT_BYTES, &n);
        if (rc)
            return err_set(err, -rc, "store file hard: reading: %s", err_text(rc));
        first_rc[i] = n == SLOT_BYTES ? slot_decode(bytes, &s) : -E_CORRUPT;
        if (first_rc[i] == 0 && (!good || s.sequence > best.sequence)) {
            best = s;
            good++;
        }
    }
    if (first_rc[0] == -E_UNSUPPORTED || first_rc[1] == -E_UNSUPPORTED)
        return err_set(err, E_UNSUPPORTED,
                       "store file hard, offset 8: unknown format version; use the release that wrote it, or a "
                       "newer one");
    if (!good)
        return err_set(err, E_CORRUPT,
                       "store file hard, offset 0: both copies of term and vote are corrupt; "
                       "restore the store directory from a backup, or move it away to start empty");
    *ret_slot = best;
    return 0;
}

int hard_open(struct disk *d, struct hard_file *ret_file, struct err *err)
{
    struct disk_file *file = NULL;
    int rc = d->ops->open(d->ctx, "hard", false, &file);
    if (rc)
        return err_set(err, -rc, "store file hard: open: %s", err_text(rc));
    struct hard_file s = {0};
    rc = slots_read(d, file, &s, err);
    if (!rc) /* it may be what a failed sync left in the machine's cache, and now it will be acted upon */
        rc = slots_write(d, file, &s, err);
    if (rc) {
        d->ops->close(d->ctx, file);
        return rc;
    }
    s.file = file;
    *ret_file = s;
    return 0;
}

/* *f, as it was, when that fails. What never changes while others read it is left alone. */
static int save(struct disk *d, struct hard_file *f, struct hard_file *next, struct err *err)
{
    next->sequence++;
    int rc = slots_write(d, f->file, next, err);
    if (rc)
        return rc;
    f->sequence = next->sequence;
    f->hard = next->hard;
    f->lost_term = next->lost_term;
    f->others = next->others;
    f->removed = next->removed;
    return 0;
}

int hard_save(struct disk *d, struct hard_file *f, struct raft_hard hard, uint64_t others, bool removed,
              struct err *err)
{
    struct hard_file s = *f;
    s.hard = hard;
    s.others = others;
    s.removed = removed;
    return save(d, f, &s, err);
}

int hard_save_lost(struct disk *d, struct hard_file *f, struct err *err)
{
    struct hard_file s = *f;
    s.lost_term = f->hard.term;
    s.hard = (struct raft_hard){.term = f->hard.term + 1};
    return save(d, f, &s, err);
}

int hard_save_alone(struct disk *d, struct hard_file *f, uint64_t member_id, struct err *err)
{
    struct hard_file s = *f;
    s.former_id = f->member_id;
    s.member_id = member_id;
    s.hard = (struct raft_hard){.term = f->hard.term + 1};
    s.lost_term = 0;
    s.joins = s.removed = false;
    s.alone = true;
    int rc = save(d, f, &s, err);
    if (!rc)
        *f = s;
    return rc;
}

int hard_save_begun(struct disk *d, struct hard_file *f, struct err *err)
{
    struct hard_file s = *f;
    s.alone = false;
    s.others = 0;
    int rc = save(d, f, &s, err);
    if (!rc)
        f->alone = false;
    return rc;
}

void hard_close(struct disk *d, struct hard_file *f)
{
    if (f->file)
        d->ops->close(d->ctx, f->file);
    f->file = NULL;
}
