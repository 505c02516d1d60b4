/*
 * Whether there is room for a command: asked before it is part of the log, never when it is applied.
 * Replicas apply what the log holds, so that they stay alike whatever room each has.
 *
 * The disk's room is every replica's own; the quota of memory is the leader's to keep.
 */
#include "lib/base/share.h"
#include "controlplane/store/holder.h"
#include "controlplane/store/replace.h"
#include "controlplane/store/store_int.h"

enum {
    ASK_SPACE_MS = 1000,
    RESERVE = 4,  /* this part of the quota is kept for changes that must go on */
    A_LITTLE = 256, /* and this part of what is left of it is the most that one may take */
    GROWTH_SHARE = 5, /* from this part of the reserve on, other keys grow by SMALL_GROWTH_BYTES at most */
    RESERVED_GROWTH_BYTES = 128 * 1024, /* the most that a write of store_options.quota_reserved may add */
    EXHAUSTED_PERCENT = 80, /* of the reserve */
    LARGE_BYTES = 8 * 1024,
    SMALL_GROWTH_BYTES = 2048, /* a deletion timestamp, or the status of a pod that has ended */
};

/* Allowances (shares.h), as parts of the room up to the end of the reserve. That room shrinks as they
 * are used, so the largest is less than what a lone holder leaves free of the quota. */
enum { CREATE_PART = 64, UPDATE_PART = 16, WORKLOAD_PART = 6, LEASE_PART = 5 };
enum {
    SMALL_HOLDER_PART = 4, /* one that holds less than this part of that room needs no allowance */
    REPLACE_PART = 64,     /* of the quota: the most that deletions add to an allowance */
    APPLIED_MS = 2000,     /* by when an external etcd is taken to have applied a command */
};

struct change {
    bool any, only_deletes, adds, adds_optional;
    uint64_t bytes;
    int64_t growth;
    int64_t unreserved_growth; /* of the keys that have no claim to the reserve */
    bool adds_unreserved;
    struct store_op largest; /* the put that grows the most: its holder answers for the command */
    int64_t largest_growth;
};

uint64_t store_used(const struct store *s)
{
    return s->value_bytes + tree_total(s->root) * STORE_KEY_COST - s->area_bytes;
}

static int64_t cost_at(const struct store *s, struct str key)
{
    const struct store_value *v = tree_get(s->root, key);
    return v ? (int64_t)store_value_quota_bytes(v) : 0;
}

static bool is_essential(const struct store *s, struct str key)
{
    for (const char *const *p = s->o.essential_prefixes; p && *p; p++)
        if (str_starts(key, str_of(*p)))
            return true;
    return false;
}

/* A leader can inherit more than it would have admitted: the quota was lowered, or the data comes from a
 * larger machine. The reserve then begins above that excess, so that the cluster can be repaired. */
static void update_excess(struct store *s)
{
    const uint64_t over = store_used(s) > s->o.quota_bytes ? store_used(s) - s->o.quota_bytes : 0;
    const bool inherited = s->applied_term >= s->excess_next_term;
    s->excess_next_term = s->applied_term + 1;
    if (over < s->excess_bytes || (inherited && over - s->excess_bytes >= s->o.quota_bytes / RESERVE * EXHAUSTED_PERCENT / 100))
        s->excess_bytes = over;
}

static uint64_t used_without_excess(const struct store *s)
{
    return store_used(s) - s->excess_bytes;
}

/* Up to that percentage of the reserve. */
static uint64_t room_until(const struct store *s, unsigned percent)
{
    const uint64_t end = s->o.quota_bytes + s->o.quota_bytes / RESERVE * percent / 100;
    return end > used_without_excess(s) ? end - used_without_excess(s) : 0;
}

/* 0: the write has no claim to the reserve. */
static uint64_t reserved_room(const struct store *s, struct str key, int64_t growth)
{
    for (const struct store_reserved *r = s->o.quota_reserved; r && r->prefix; r++)
        if (str_starts(key, str_of(r->prefix)))
            return growth > RESERVED_GROWTH_BYTES ? 0 : room_until(s, r->percent);
    return 0;
}

/* Against the state as it is; of a deleted range nothing is counted. */
static void measure(const struct store *s, const struct store_op *op, struct change *c)
{
    int64_t before = op->end.n ? 0 : cost_at(s, op->key);
    c->any = true;
    if (replace_is_in_area(op->key)) { /* it needs disk space, but has a quota of its own */
        c->bytes += op->key.n + op->value.n;
        c->only_deletes = c->only_deletes && op->is_delete;
        c->adds_optional = c->adds_optional || !op->is_delete;
        return;
    }
    c->growth -= before;
    c->bytes += op->key.n + op->value.n;
    if (op->is_delete)
        return;
    c->only_deletes = false;
    c->adds = c->adds || !before;
    c->adds_optional = c->adds_optional || (!before && store_disk_full(s) && !is_essential(s, op->key));
    const int64_t after = (int64_t)(op->key.n + op->value.n + STORE_KEY_COST);
    c->growth += after;
    if (after - before > c->largest_growth) {
        c->largest = *op;
        c->largest_growth = after - before;
    }
    if (store_used(s) >= s->o.quota_bytes && !reserved_room(s, op->key, after - before)) {
        c->unreserved_growth += after - before;
        c->adds_unreserved = c->adds_unreserved || !before;
    }
}

/* Half of the slack is kept for small updates. If no snapshot fits anyway, only a delete can help. */
static bool snapshot_fits(const struct store *s, const struct change *c)
{
    int64_t left = (int64_t)s->room.snapshot_bytes - (int64_t)store_snapshot_bytes(s);
    if (!c->adds && c->growth <= SMALL_GROWTH_BYTES)
        return c->growth <= left || left < 0;
    return c->growth + (int64_t)(s->pending_bytes + s->o.reserve_slack_bytes / 2) <= left;
}

/* Deletes pass longer than puts: they are what makes room. */
static bool fits_on_full_disk(const struct store *s, const struct change *c)
{
    uint64_t bytes = s->pending_bytes + c->bytes;
    if (c->only_deletes)
        return s->free_bytes >= s->o.min_free_bytes / 2 || bytes < s->room.log_bytes;
    return !c->adds_optional && bytes + JOURNAL_RESERVE_BYTES < s->room.log_bytes && snapshot_fits(s, c);
}

static int disk_check(struct store *s, const struct change *c)
{
    if (!c->any || fits_on_full_disk(s, c))
        return 0;
    if (loop_now_ms(s->o.loop) - s->asked_space_ms >= ASK_SPACE_MS) {
        s->asked_space_ms = loop_now_ms(s->o.loop);
        s->empty_job_due = true;
        replica_flush_soon(s);
    }
    return -E_NO_SPACE;
}

static uint64_t unapplied_bytes(const struct store *s)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < s->proposal_count; i++)
        bytes += s->proposals[i]->size;
    for (uint64_t i = s->applied + 1; !s->o.order.ops && i <= raft_last_index(&s->raft); i++)
        bytes += raft_entry_at(&s->raft, i)->size;
    return bytes > s->pending_bytes ? bytes : s->pending_bytes;
}

static int quota_check(const struct store *s, const struct change *c)
{
    uint64_t used = used_without_excess(s), end = s->o.quota_bytes + s->o.quota_bytes / RESERVE;
    /* Large writes that all passed at once would use up the reserve. */
    if (used < s->o.quota_bytes)
        return c->growth > LARGE_BYTES && used + unapplied_bytes(s) >= s->o.quota_bytes ? -E_BUSY : 0;
    if (c->unreserved_growth > SMALL_GROWTH_BYTES && used >= s->o.quota_bytes + s->o.quota_bytes / RESERVE / GROWTH_SHARE)
        return -E_QUOTA;
    return c->adds_unreserved || used >= end || c->unreserved_growth > (int64_t)((end - used) / A_LITTLE) ? -E_QUOTA : 0;
}

/* The size to which this write may take a holder that is over its share. */
static uint64_t allowance_end(const struct store *s, const struct change *c, struct store_share *share)
{
    const struct store_value *old = tree_get(s->root, c->largest.key);
    uint64_t room = reserved_room(s, c->largest.key, c->largest_growth), part = CREATE_PART;
    if (!share->allowance_from)
        share->allowance_from = share->bytes;
    if (share->allowance_from > share->bytes + s->o.quota_bytes / REPLACE_PART)
        share->allowance_from = share->bytes + s->o.quota_bytes / REPLACE_PART;
    if (!old && c->growth <= LARGE_BYTES && store_key_limits_holder(c->largest.key)) {
        room = room_until(s, 100);
        part = WORKLOAD_PART;
    }
    if (!room && (!old || c->growth > SMALL_GROWTH_BYTES))
        return 0;
    if (old) {
        const enum store_update update = store_update_of(old, c->largest.value);
        if (update == STORE_UPDATE_ESSENTIAL)
            return UINT64_MAX;
        room = room_until(s, 100);
        part = update == STORE_UPDATE_LEASE ? LEASE_PART : update == STORE_UPDATE_WORKLOAD ? WORKLOAD_PART : UPDATE_PART;
    }
    const uint64_t end = share->allowance_from + room / part;
    return end > room / SMALL_HOLDER_PART ? end : room / SMALL_HOLDER_PART;
}

static bool fits_share(const struct store *s, const struct change *c, struct store_share *share, uint64_t admitted)
{
    const uint64_t held = share->bytes + admitted, growth = (uint64_t)c->growth;
    return share_allows(s->o.quota_bytes, store_used(s) + admitted, held, growth) ||
           held + growth <= allowance_end(s, c, share);
}

/* A command whose compare failed was admitted, and is never counted as applied. */
static void forget_failed(const struct store *s, struct store_share *share)
{
    uint64_t max = 0;
    if (!s->o.order.ops)
        max = 2 * unapplied_bytes(s); /* which leaves out STORE_KEY_COST */
    else if (loop_now_ms(s->o.loop) - share->admitted_ms < APPLIED_MS)
        max = UINT64_MAX;
    if (share->admitted_bytes > max)
        share->admitted_bytes = max;
}

static int share_check(struct store *s, const struct change *c)
{
    if (s->shares.incomplete)
        shares_recount(s);
    const struct str holder = store_holder(c->largest.key, c->largest.value);
    struct store_share first = {0}, *share = map_get(&s->shares.holders, holder);
    if (!holder.n)
        return 0;
    share = share ? share : &first;
    if (!fits_share(s, c, share, share->admitted_bytes)) {
        if (!fits_share(s, c, share, 0)) {
            s->shares.refused_bytes = (uint64_t)c->growth;
            s->shares.reported_until_ms = loop_now_ms(s->o.loop) + SHARE_REPORTED_MS;
            return -E_QUOTA;
        }
        forget_failed(s, share);
        if (!fits_share(s, c, share, share->admitted_bytes))
            return -E_BUSY;
    }
    share->admitted_bytes += (uint64_t)c->growth;
    share->admitted_ms = loop_now_ms(s->o.loop);
    return 0;
}

/* Where somebody else orders commands, each store looks after its own memory, and has no disk. */
static bool disk_good(const struct store *s)
{
    return !store_disk_full(s);
}

static bool enforces_quota(const struct store *s)
{
    return s->o.quota_bytes && (s->o.order.ops || s->raft.role == RAFT_LEADER);
}

static int admit(struct store *s, const struct change *c)
{
    int rc = disk_good(s) ? 0 : disk_check(s, c);
    if (rc || !enforces_quota(s) || c->growth <= 0)
        return rc;
    rc = quota_check(s, c);
    return rc ? rc : share_check(s, c);
}

int store_admit(struct store *s, const struct command *command)
{
    struct change c = {.only_deletes = true};
    if (disk_good(s) && !enforces_quota(s))
        return 0;
    update_excess(s);
    for (size_t i = 0; i < command->op_count; i++)
        measure(s, &command->ops[i], &c);
    return admit(s, &c);
}

int store_admit_bytes(struct store *s, struct str command)
{
    struct command_reader r;
    struct store_compare compare;
    struct store_op op;
    struct change c = {.only_deletes = true};
    if (disk_good(s) && !enforces_quota(s))
        return 0;
    update_excess(s);
    int rc = command_read(command, &r);
    while (!rc && command_next_compare(&r, &compare) > 0)
        ;
    while (!rc && command_next_op(&r, &op) > 0)
        measure(s, &op, &c);
    return rc ? rc : admit(s, &c);
}
