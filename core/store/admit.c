/*
 * Whether there is room for a command: asked before it is part of the log, never when it is applied.
 * Replicas apply what the log holds, so that they stay alike whatever room each has.
 *
 * The disk's room is every replica's own; the quota of memory is the leader's to keep.
 */
#include "store/replace.h"
#include "store/store_int.h"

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

struct change {
    bool any, only_deletes, adds, adds_optional;
    uint64_t bytes;
    int64_t growth;
    int64_t unreserved_growth; /* of the keys that have no claim to the reserve */
    bool adds_unreserved;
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

static bool may_use_reserve(const struct store *s, struct str key)
{
    for (const struct store_reserved *r = s->o.quota_reserved; r && r->prefix; r++)
        if (str_starts(key, str_of(r->prefix)))
            return used_without_excess(s) < s->o.quota_bytes + s->o.quota_bytes / RESERVE * r->percent / 100;
    return false;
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
    c->adds_optional = c->adds_optional || (!before && !is_essential(s, op->key));
    const int64_t after = (int64_t)(op->key.n + op->value.n + STORE_KEY_COST);
    c->growth += after;
    if (after - before > RESERVED_GROWTH_BYTES || !may_use_reserve(s, op->key)) {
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
        s->ask_space = true;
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
    if (c->growth <= 0)
        return 0;
    /* Large writes that all passed at once would use up the reserve. */
    if (used < s->o.quota_bytes)
        return c->growth > LARGE_BYTES && used + unapplied_bytes(s) >= s->o.quota_bytes ? -E_BUSY : 0;
    if (c->unreserved_growth > SMALL_GROWTH_BYTES && used >= s->o.quota_bytes + s->o.quota_bytes / RESERVE / GROWTH_SHARE)
        return -E_QUOTA;
    return c->adds_unreserved || used >= end || c->unreserved_growth > (int64_t)((end - used) / A_LITTLE) ? -E_QUOTA : 0;
}

/* Where somebody else orders commands, each store looks after its own memory, and has no disk. */
static bool disk_good(const struct store *s)
{
    return !store_disk_full(s);
}

static bool quota_good(const struct store *s, uint64_t command_bytes)
{
    bool decides = s->o.order.ops || s->raft.role == RAFT_LEADER;
    return !s->o.quota_bytes || !decides || (store_used(s) < s->o.quota_bytes && command_bytes <= LARGE_BYTES);
}

static int admit(struct store *s, const struct change *c)
{
    int rc = disk_good(s) ? 0 : disk_check(s, c);
    return rc || quota_good(s, c->bytes) ? rc : quota_check(s, c);
}

int store_admit(struct store *s, const struct command *command)
{
    struct change c = {.only_deletes = true};
    uint64_t bytes = 0;
    for (size_t i = 0; i < command->op_count; i++)
        bytes += command->ops[i].value.n;
    if (disk_good(s) && quota_good(s, bytes))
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
    if (disk_good(s) && quota_good(s, command.n))
        return 0;
    update_excess(s);
    int rc = command_read(command, &r);
    while (!rc && command_next_compare(&r, &compare) > 0)
        ;
    while (!rc && command_next_op(&r, &op) > 0)
        measure(s, &op, &c);
    return rc ? rc : admit(s, &c);
}
