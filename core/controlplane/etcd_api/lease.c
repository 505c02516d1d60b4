/*
 * Leases. What is kept in the store is a lease's key (space.h) and, with each key of a client, the lease
 * it hangs on; the index here follows the store. Only the leader counts time; who begins to lead gives
 * every lease its whole time again.
 *
 * A lease ends in two steps: marked as going it takes no more keys (a put compares the lease's own
 * revision), then its keys are deleted, with the last of them the lease. Who leads finishes what an
 * earlier leader began.
 */
#include <stdlib.h>

#include "lib/base/log.h"
#include "controlplane/etcd_api/etcd_int.h"

enum {
    TICK_MS = 500,
    ENDING_MAX = 64,     /* expiring at once */
    KEYS_AT_ONCE = 1000, /* deleted by one command */
    EXPIRED = 1,         /* value of a job that no client asked for */
};

struct leases {
    struct etcd *etcd;
    struct map by_id; /* 8 bytes -> struct lease */
    struct store_watch *watch;
    struct loop_timer tick;
    int64_t next_due_ms; /* none is due before */
    unsigned ending;
    bool leading;
    bool incomplete; /* memory ran out: to be read anew */
};

static struct str id_key(const int64_t *id)
{
    return str_make((const char *)id, sizeof *id);
}

static void lease_free(void *p)
{
    struct lease *l = p;
    map_done(&l->keys, NULL);
    mem_free(l);
}

static struct lease *get(const struct leases *l, int64_t id)
{
    return map_get(&l->by_id, id_key(&id));
}

struct lease *lease_find(struct etcd *e, int64_t id)
{
    struct lease *lease = get(e->leases, id);
    return lease && lease->ttl && !lease->going ? lease : NULL;
}

void lease_each(struct etcd *e, void (*fn)(void *ctx, const struct lease *lease), void *ctx)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&e->leases->by_id, &it);
    while (map_iter_next(&e->leases->by_id, &it, &key, &value)) {
        const struct lease *lease = value;
        if (lease->ttl && !lease->going)
            fn(ctx, lease);
    }
}

void lease_renew(struct etcd *e, struct lease *lease)
{
    lease->deadline_ms = loop_now_ms(e->o.loop) + lease->ttl * 1000;
    if (lease->deadline_ms < e->leases->next_due_ms)
        e->leases->next_due_ms = lease->deadline_ms;
}

/* ---- following the store ---- */

/* A key may hang on a lease that is not read yet, or (after a restore of old data) on none: ttl 0. */
static struct lease *need(struct leases *l, int64_t id)
{
    struct lease *lease = get(l, id);
    if (lease)
        return lease;
    lease = mem_zalloc(sizeof *lease);
    if (lease)
        lease->id = id;
    if (!lease || map_set(&l->by_id, id_key(&id), lease, NULL)) {
        mem_free(lease);
        l->incomplete = true;
        return NULL;
    }
    return lease;
}

static void drop_if_unused(struct leases *l, struct lease *lease)
{
    int64_t id = lease->id;
    if (lease->ttl || lease->keys.count)
        return;
    map_remove(&l->by_id, id_key(&id));
    lease_free(lease);
}

static void take_lease(struct leases *l, struct str key, const struct store_value *v)
{
    uint64_t id = 0;
    if (key.n != SPACE_PREFIX + 8)
        return;
    for (int i = 0; i < 8; i++)
        id = id << 8 | (unsigned char)key.p[SPACE_PREFIX + i];
    struct lease *lease = v ? need(l, (int64_t)id) : get(l, (int64_t)id);
    if (!lease)
        return;
    if (!v) {
        lease->ttl = 0;
        drop_if_unused(l, lease);
        return;
    }
    if (v->size != SPACE_LEASE_VALUE)
        return;
    lease->ttl = space_i64(store_value_bytes(v).p);
    lease->going = !space_lease_alive(v);
    lease_renew(l->etcd, lease);
    if (lease->going)
        l->next_due_ms = 0;
}

static void take_key(struct leases *l, struct str key, int64_t before, int64_t now)
{
    struct str name = str_make(key.p + SPACE_PREFIX, key.n - SPACE_PREFIX);
    struct lease *lease;
    if (before == now)
        return;
    if (before && (lease = get(l, before))) {
        map_remove(&lease->keys, name);
        drop_if_unused(l, lease);
    }
    if (now && (lease = need(l, now)) && map_set(&lease->keys, name, lease, NULL))
        l->incomplete = true;
}

static void on_event(void *ctx, const struct store_event *e)
{
    struct leases *l = ctx;
    struct str key = store_value_key(e->value ? e->value : e->previous);
    if (str_starts(key, STR(SPACE_LEASES)))
        take_lease(l, key, e->value);
    else if (str_starts(key, STR(SPACE_KEYS)))
        take_key(l, key, e->previous ? space_lease(e->previous) : 0, e->value ? space_lease(e->value) : 0);
}

static bool read_one(void *ctx, struct store_value *v)
{
    struct store_event e = {.value = v};
    on_event(ctx, &e);
    return true;
}

static int read_all(struct leases *l)
{
    struct store_snapshot *snap;
    int rc = store_snapshot_take(l->etcd->store, &snap);
    if (rc)
        return rc;
    l->incomplete = false;
    store_snapshot_range(snap, STR("E"), STR("F"), read_one, l);
    store_snapshot_release(snap);
    return l->incomplete ? -E_NOMEM : 0;
}

/* ---- ending ---- */

static void revoke_end(struct job *j, struct etcd_problem p)
{
    struct lease *lease = get(j->etcd->leases, j->id);
    if (lease)
        lease->revoking = false;
    j->etcd->leases->ending -= j->value == EXPIRED;
    job_finish(j, p, NULL);
}

static void revoke_again(struct job *j, const struct store_result *r)
{
    if (r->rc && r->rc != -E_CONFLICT)
        revoke_end(j, etcd_problem_of(r->rc)); /* what is marked is finished by a later tick */
    else if (++j->tries > ETCD_TRIES && r->rc)
        revoke_end(j, etcd_problem_of(-E_TIMEOUT));
    else
        lease_revoke(j);
}

static void mark(struct job *j, const struct lease *lease, struct str key, const struct store_value *v)
{
    char value[SPACE_LEASE_VALUE];
    struct store_compare c = {.kind = STORE_COMPARE_MOD_REVISION, .key = key, .revision = v->mod_revision};
    struct store_op op = {.key = key, .value = str_make(value, sizeof value)};
    space_put_i64(value, lease->ttl);
    value[8] = LEASE_GOING;
    job_txn(j, &c, 1, &op, 1, revoke_again);
}

static int by_key(const void *a, const void *b)
{
    return str_cmp(((const struct store_op *)a)->key, ((const struct store_op *)b)->key);
}

/* Deletes keys, each only as it is now, in the order in which watchers of etcd see them go; and when they
 * are all, the lease. */
static void sweep(struct job *j, struct lease *lease, struct str key, const struct store_value *v)
{
    struct arena a CLEANUP_ARENA;
    struct map_iter it;
    struct str name, stored;
    void *value;
    size_t n = 0;
    arena_init(&a, 4 * 1024 * 1024);
    struct store_compare *compares = arena_alloc(&a, (KEYS_AT_ONCE + 1) * sizeof *compares);
    struct store_op *ops = arena_alloc(&a, (KEYS_AT_ONCE + 1) * sizeof *ops);
    int rc = compares && ops ? 0 : -E_NOMEM;
    map_iter_init(&lease->keys, &it);
    while (!rc && n < KEYS_AT_ONCE && map_iter_next(&lease->keys, &it, &name, &value)) {
        rc = space_key_make(&a, name, &stored);
        const struct store_value *now = rc ? NULL : store_get(j->etcd->store, stored);
        if (!now)
            continue;
        compares[n] = (struct store_compare){.kind = STORE_COMPARE_MOD_REVISION,
                                             .key = stored,
                                             .revision = now->mod_revision};
        ops[n++] = (struct store_op){.is_delete = true, .key = stored};
    }
    if (n)
        qsort(ops, n, sizeof *ops, by_key);
    if (!rc && v && n == lease->keys.count) {
        compares[n] = (struct store_compare){.kind = STORE_COMPARE_MOD_REVISION,
                                             .key = key,
                                             .revision = v->mod_revision};
        ops[n++] = (struct store_op){.is_delete = true, .key = key};
    }
    if (rc || n == 0)
        revoke_end(j, etcd_problem_of(rc ? rc : -E_INTERNAL));
    else
        job_txn(j, compares, n, ops, n, revoke_again);
}

void lease_revoke(struct job *j)
{
    struct leases *l = j->etcd->leases;
    struct lease *lease = get(l, j->id);
    struct arena a CLEANUP_ARENA;
    struct str key;
    arena_init(&a, 1024);
    if (!lease) {
        bool done = j->tries > 0;
        revoke_end(j, done ? (struct etcd_problem){GRPC_OK, ""}
                           : (struct etcd_problem){GRPC_NOT_FOUND, "etcdserver: requested lease not found"});
        return;
    }
    if (space_lease_key(&a, j->id, &key)) {
        revoke_end(j, etcd_problem_of(-E_NOMEM));
        return;
    }
    const struct store_value *v = store_get(j->etcd->store, key);
    lease->revoking = true;
    if (v && space_lease_alive(v))
        mark(j, lease, key, v);
    else
        sweep(j, lease, key, v);
}

/* ---- time ---- */

static void begin_leading(struct leases *l)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&l->by_id, &it);
    while (map_iter_next(&l->by_id, &it, &key, &value))
        lease_renew(l->etcd, value);
    l->next_due_ms = 0;
}

static void end_due(struct leases *l)
{
    int64_t now = loop_now_ms(l->etcd->o.loop);
    int64_t due[ENDING_MAX];
    unsigned count = 0;
    struct map_iter it;
    struct str key;
    void *value;
    l->next_due_ms = INT64_MAX;
    map_iter_init(&l->by_id, &it);
    while (map_iter_next(&l->by_id, &it, &key, &value)) {
        const struct lease *lease = value;
        bool over = lease->going || !lease->ttl || lease->deadline_ms <= now;
        if (over && !lease->revoking && l->ending + count < ENDING_MAX)
            due[count++] = lease->id;
        if (over)
            l->next_due_ms = 0;
        else if (lease->deadline_ms < l->next_due_ms)
            l->next_due_ms = lease->deadline_ms;
    }
    for (unsigned i = 0; i < count; i++) {
        struct job *j = job_new(l->etcd, NULL);
        if (!j)
            return;
        j->id = due[i];
        j->value = EXPIRED;
        l->ending++;
        lease_revoke(j);
    }
}

static void forget_all(struct leases *l)
{
    map_done(&l->by_id, lease_free);
    map_init(&l->by_id);
}

static void on_tick(void *ctx)
{
    struct leases *l = ctx;
    bool leading = store_leading(l->etcd->store);
    loop_timer_set(l->etcd->o.loop, &l->tick, TICK_MS);
    if (l->incomplete) {
        forget_all(l);
        if (read_all(l))
            return;
    }
    if (leading && !l->leading) {
        begin_leading(l);
        etcd_name_cluster(l->etcd);
    }
    l->leading = leading;
    if (leading && loop_now_ms(l->etcd->o.loop) >= l->next_due_ms)
        end_due(l);
}

/* ---- beginning and end ---- */

int leases_new(struct etcd *e, struct leases **ret_leases)
{
    struct leases *l = mem_zalloc(sizeof *l);
    if (!l)
        return -E_NOMEM;
    l->etcd = e;
    e->leases = l;
    loop_timer_init(&l->tick, on_tick, l);
    int rc = read_all(l);
    if (!rc)
        rc = store_watch_new(e->store, STR("E"), store_revision(e->store), on_event, l, &l->watch);
    if (rc) {
        leases_free(l);
        e->leases = NULL;
        return rc;
    }
    loop_timer_set(e->o.loop, &l->tick, TICK_MS);
    *ret_leases = l;
    return 0;
}

void leases_free(struct leases *l)
{
    if (!l)
        return;
    store_watch_free(l->watch);
    loop_timer_cancel(l->etcd->o.loop, &l->tick);
    forget_all(l);
    mem_free(l);
}
