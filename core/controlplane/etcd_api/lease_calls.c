/* The methods of Lease. */
#include "lib/base/assert.h"
#include "controlplane/etcd_api/etcd_int.h"

enum { TTL_LEAST = 2, KEY_ARENA = 1024 };
#define TTL_MOST 9000000000

static const struct etcd_problem fine = {GRPC_OK, ""};

static struct job *begin(void *ctx, struct grpc_call *c, struct str m, uint64_t numbers[5])
{
    if (msg_numbers_decode(m, numbers) < 0) {
        grpc_finish(c, GRPC_INTERNAL, "malformed protobuf");
        return NULL;
    }
    return job_new(ctx, c);
}

/* ---- Grant ---- */

static void granted(struct job *j, const struct store_result *r)
{
    struct buf out CLEANUP_BUF;
    job_answer_init(j->etcd, &out);
    protowire_put_i64(&out, 2, j->id);
    protowire_put_i64(&out, 3, j->value);
    if (r->rc == -E_CONFLICT)
        job_finish(j, (struct etcd_problem){GRPC_FAILED_PRECONDITION, "etcdserver: lease already exists"}, NULL);
    else
        job_finish(j, etcd_problem_of(r->rc), &out);
}

void lease_grant(void *ctx, struct grpc_call *c, struct str m)
{
    struct etcd *e = ctx;
    struct arena a CLEANUP_ARENA;
    char value[SPACE_LEASE_VALUE] = {[8] = LEASE_ALIVE};
    struct store_compare none = {.kind = STORE_COMPARE_MOD_REVISION};
    struct store_op op = {.value = str_make(value, sizeof value)};
    uint64_t numbers[5];
    arena_init(&a, KEY_ARENA);
    struct job *j = begin(ctx, c, m, numbers);
    if (!j)
        return;
    j->value = (int64_t)numbers[1] < TTL_LEAST ? TTL_LEAST : (int64_t)numbers[1];
    j->id = (int64_t)numbers[2];
    while (j->id == 0)
        j->id = (int64_t)(prng_next(&e->prng) >> 1);
    if (j->value > TTL_MOST) {
        job_finish(j, (struct etcd_problem){GRPC_OUT_OF_RANGE, "etcdserver: too large lease TTL"}, NULL);
        return;
    }
    if (space_lease_key(&a, j->id, &op.key)) {
        job_finish(j, etcd_problem_of(-E_NOMEM), NULL);
        return;
    }
    none.key = op.key;
    space_put_i64(value, j->value);
    job_txn(j, &none, 1, &op, 1, granted);
}

/* ---- Revoke ---- */

static void revoke_ready(struct job *j, const struct store_result *r)
{
    if (r->rc)
        job_finish(j, etcd_problem_of(r->rc), NULL);
    else
        lease_revoke(j);
}

void lease_revoke_call(void *ctx, struct grpc_call *c, struct str m)
{
    uint64_t numbers[5];
    struct job *j = begin(ctx, c, m, numbers);
    if (!j)
        return;
    j->id = (int64_t)numbers[1];
    job_read(j, revoke_ready);
}

/* ---- KeepAlive: a stream; on the leader answered at once, elsewhere by touching the lease, which the
 * leader sees ---- */

static void keep_alive_answer(struct etcd *e, struct grpc_call *c, int64_t id, int64_t ttl)
{
    struct buf out CLEANUP_BUF;
    job_answer_init(e, &out);
    protowire_put_i64(&out, 2, id);
    protowire_put_i64(&out, 3, ttl);
    (void)!grpc_send(c, &out);
}

/* What a call's ctx is: jobs under way for it. They are few: one answer follows one request. */
static void touched(struct job *j, const struct store_result *r)
{
    if (j->call) {
        struct grpc_call *c = j->call;
        j->call = NULL;
        grpc_call_set_ctx(c, NULL);
        if (r->rc && r->rc != -E_CONFLICT) {
            struct etcd_problem p = etcd_problem_of(r->rc);
            grpc_finish(c, p.status, p.message);
        } else {
            keep_alive_answer(j->etcd, c, j->id, r->rc ? 0 : j->value);
        }
    }
    job_finish(j, fine, NULL);
}

static void touch(struct etcd *e, struct grpc_call *c, const struct lease *lease)
{
    struct arena a CLEANUP_ARENA;
    char value[SPACE_LEASE_VALUE] = {[8] = LEASE_ALIVE};
    struct store_compare there = {.kind = STORE_COMPARE_EXISTS};
    struct store_op op = {.value = str_make(value, sizeof value)};
    arena_init(&a, KEY_ARENA);
    if (grpc_call_ctx(c)) {
        grpc_finish(c, GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests");
        return;
    }
    struct job *j = job_new(e, c);
    if (!j)
        return;
    j->id = lease->id;
    j->value = lease->ttl;
    if (space_lease_key(&a, lease->id, &op.key)) {
        touched(j, &(struct store_result){-E_NOMEM, -1, 0, 0});
        return;
    }
    const struct store_value *v = store_get(e->store, op.key);
    there = (struct store_compare){.kind = STORE_COMPARE_MOD_REVISION,
                                   .key = op.key,
                                   .revision = v ? v->mod_revision : 0};
    space_put_i64(value, lease->ttl);
    job_txn(j, &there, 1, &op, 1, touched);
}

void lease_keep_alive(void *ctx, struct grpc_call *c, struct str m)
{
    struct etcd *e = ctx;
    uint64_t numbers[5];
    if (msg_numbers_decode(m, numbers) < 0) {
        grpc_finish(c, GRPC_INTERNAL, "malformed protobuf");
        return;
    }
    int64_t id = (int64_t)numbers[1];
    struct lease *lease = lease_find(e, id);
    if (!lease) {
        keep_alive_answer(e, c, id, 0);
    } else if (store_leading(e->store)) {
        lease_renew(e, lease);
        keep_alive_answer(e, c, id, lease->ttl);
    } else {
        touch(e, c, lease);
    }
}

void lease_keep_alive_ended(void *ctx, struct grpc_call *c)
{
    job_gone(ctx, c);
    grpc_finish(c, GRPC_OK, "");
}

void lease_keep_alive_gone(void *ctx, struct grpc_call *c)
{
    job_gone(ctx, c);
}

/* ---- TimeToLive, Leases ---- */

static void time_left(struct job *j, const struct store_result *r)
{
    struct etcd *e = j->etcd;
    struct buf out CLEANUP_BUF;
    const struct lease *lease = lease_find(e, j->id);
    job_answer_init(e, &out);
    if (r->rc) {
        job_finish(j, etcd_problem_of(r->rc), NULL);
        return;
    }
    if (!store_leading(e->store)) {
        job_finish(j, (struct etcd_problem){GRPC_FAILED_PRECONDITION, "etcdserver: not leader"}, NULL);
        return;
    }
    protowire_put_i64(&out, 2, j->id);
    if (!lease) {
        protowire_put_i64(&out, 3, -1);
        job_finish(j, fine, &out);
        return;
    }
    int64_t left = lease->deadline_ms - loop_now_ms(e->o.loop);
    protowire_put_i64(&out, 3, left > 0 ? left / 1000 : 0);
    protowire_put_i64(&out, 4, lease->ttl);
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&lease->keys, &it);
    while (j->value && map_iter_next(&lease->keys, &it, &key, &value))
        protowire_put_bytes_always(&out, 5, key);
    job_finish(j, fine, &out);
}

void lease_time_to_live(void *ctx, struct grpc_call *c, struct str m)
{
    uint64_t numbers[5];
    struct job *j = begin(ctx, c, m, numbers);
    if (!j)
        return;
    j->id = (int64_t)numbers[1];
    j->value = numbers[2] != 0;
    job_read(j, time_left);
}

static void put_status(void *ctx, const struct lease *lease)
{
    struct buf *out = ctx;
    uint64_t id = (uint64_t)lease->id;
    protowire_put_head(out, 2, protowire_u64_size(id));
    protowire_put_u64(out, 1, id);
}

static void list_leases(struct job *j, const struct store_result *r)
{
    struct buf out CLEANUP_BUF;
    job_answer_init(j->etcd, &out);
    lease_each(j->etcd, put_status, &out);
    job_finish(j, etcd_problem_of(r->rc), &out);
}

void lease_leases(void *ctx, struct grpc_call *c, struct str m)
{
    (void)m;
    struct job *j = job_new(ctx, c);
    if (j)
        job_read(j, list_leases);
}
