/*
 * What a replica does while its disk is full: it says so, compacts the log as soon as that frees a
 * segment for the reserve (disk/reserve.h), and lets another member lead. admit.c decides which
 * commands it still takes.
 */
#include "controlplane/store/store_int.h"
#include "lib/base/log.h"

enum {
    RECORD_BYTES = 32,     /* of a snapshot, beside key and value */
    BLOCK_HEAD_PART = 512, /* block heads take less than this part of it */
    HEAD_BYTES = 4096,
    COMPACT_AGAIN_MS = 2000,        /* after a snapshot that did not fit */
    TRANSFER_AFTER_MS = 15 * 1000,  /* the Event about it is written first */
    TRANSFER_AGAIN_MS = 600 * 1000, /* the others may be full too */
    TRANSFER_MAX_LAG_ENTRIES = 16,
};

uint64_t store_snapshot_bytes(const struct store *s)
{
    const uint64_t records = s->value_bytes + tree_total(s->root) * RECORD_BYTES;
    return HEAD_BYTES + records + records / BLOCK_HEAD_PART;
}

bool store_disk_full(const struct store *s)
{
    return !s->o.order.ops && s->free_bytes < s->o.min_free_bytes;
}

void full_disk_note(struct store *s)
{
    const bool full = store_disk_full(s);
    if (!s->worker.reserve || full == s->full_told)
        return;
    s->full_told = full;
    s->full_since_ms = loop_now_ms(s->o.loop);
    if (full)
        log_err(STORE_DISK_FULL);
    else
        log_info("the store's disk has room again");
}

bool full_disk_compaction_due(const struct store *s)
{
    return s->room.compact_index && s->applied >= s->room.compact_index &&
           (!s->snapshot_failed_ms ||
            loop_now_ms(s->o.loop) - s->snapshot_failed_ms >= COMPACT_AGAIN_MS);
}

/* In the order of IDs, so that leadership passes by every member until one has room. */
static uint64_t next_voter(const struct store *s)
{
    const struct raft_members *members = store_members(s);
    const uint64_t self = store_id(s);
    uint64_t next = 0;
    for (const struct raft_member *m = members->at; m < members->at + members->count; m++)
        if (!m->learner && m->id != self &&
            store_member_match(s, m->id) + TRANSFER_MAX_LAG_ENTRIES >= s->applied &&
            (!next || m->id - self < next - self))
            next = m->id;
    return next;
}

void full_disk_tick(struct store *s)
{
    const int64_t now_ms = loop_now_ms(s->o.loop);
    if (!s->leading)
        s->full_since_ms = now_ms;
    if (!s->full_told || now_ms - s->full_since_ms < TRANSFER_AFTER_MS ||
        now_ms < s->transfer_after_ms)
        return;
    const uint64_t to = next_voter(s);
    if (!to || store_transfer(s, to) < 0)
        return;
    s->transfer_after_ms = now_ms + TRANSFER_AGAIN_MS;
    log_info("handing over leadership to %016llx, because the disk is full",
             (unsigned long long)to);
}
