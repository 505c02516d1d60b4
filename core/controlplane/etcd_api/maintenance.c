/* The methods of Maintenance. */
#include "controlplane/etcd_api/etcd_int.h"

enum {
    ALARM_GET = 0,
    ALARM_ACTIVATE = 1,
    ALARM_NOSPACE = 1,
};
/* Of etcd, whose API this is: clients look here for what they may use. */
#define API_VERSION "3.5.16"

static const struct etcd_problem fine = {GRPC_OK, ""};

static bool out_of_space(const struct etcd *e)
{
    struct store_stats stats;
    store_stats(e->store, &stats);
    return store_disk_full(e->store) || stats.quota_reached;
}

/* Alarms are the store's own: they come and go with their cause. */
void maintenance_alarm(void *ctx, struct grpc_call *c, struct str m)
{
    struct etcd *e = ctx;
    struct buf out CLEANUP_BUF;
    uint64_t numbers[5];
    job_answer_init(e, &out);
    if (msg_numbers_decode(m, numbers) < 0) {
        grpc_finish(c, GRPC_INTERNAL, "malformed protobuf");
        return;
    }
    if (numbers[1] == ALARM_ACTIVATE) {
        grpc_finish(c, GRPC_UNIMPLEMENTED, "alarms can only be raised by the store itself");
        return;
    }
    if (numbers[1] == ALARM_GET && out_of_space(e)) {
        uint64_t id = store_id(e->store);
        protowire_put_head(&out, 2, protowire_u64_size(id) + protowire_u64_size(ALARM_NOSPACE));
        protowire_put_u64(&out, 1, id);
        protowire_put_u64(&out, 2, ALARM_NOSPACE);
    }
    grpc_answer(c, &out);
}

void maintenance_status(void *ctx, struct grpc_call *c, struct str m)
{
    struct etcd *e = ctx;
    struct buf out CLEANUP_BUF;
    struct store_stats stats;
    const struct raft_member *self = raft_members_find(store_members(e->store), store_id(e->store));
    (void)m;
    store_stats(e->store, &stats);
    job_answer_init(e, &out);
    protowire_put_bytes(&out, 2, STR(API_VERSION));
    protowire_put_u64(&out, 3, stats.log_bytes + stats.value_bytes);
    protowire_put_u64(&out, 4, store_leader(e->store));
    protowire_put_u64(&out, 5, store_last_index(e->store));
    protowire_put_u64(&out, 6, store_term(e->store));
    protowire_put_u64(&out, 7, store_applied(e->store));
    if (!store_leader(e->store))
        protowire_put_bytes(&out, 8, STR("etcdserver: no leader"));
    if (out_of_space(e))
        protowire_put_bytes(&out, 8, STR("alarm:NOSPACE"));
    protowire_put_u64(&out, 9, stats.value_bytes);
    protowire_put_bool(&out, 10, self && self->learner);
    grpc_answer(c, &out);
}

/* There is nothing to defragment: values lie in memory, and the log is written anew from time to time. */
void maintenance_defragment(void *ctx, struct grpc_call *c, struct str m)
{
    struct buf out CLEANUP_BUF;
    (void)m;
    job_answer_init(ctx, &out);
    grpc_answer(c, &out);
}

static void mix(uint64_t *h, struct str bytes)
{
    for (size_t i = 0; i < bytes.n; i++)
        *h = (*h ^ (unsigned char)bytes.p[i]) * 0x100000001b3u;
    *h = (*h ^ bytes.n) * 0x100000001b3u;
}

static bool mix_value(void *ctx, struct store_value *v)
{
    uint64_t *h = ctx;
    int64_t numbers[] = {v->create_revision, v->mod_revision, v->version};
    mix(h, store_value_key(v));
    mix(h, store_value_bytes(v));
    mix(h, str_make((const char *)numbers, sizeof numbers));
    return true;
}

/* Of the keys as they were at a revision: equal on replicas that hold the same. */
void maintenance_hash_kv(void *ctx, struct grpc_call *c, struct str m)
{
    struct etcd *e = ctx;
    struct buf out CLEANUP_BUF;
    struct arena a CLEANUP_ARENA;
    struct space_range all;
    struct view v;
    uint64_t numbers[5], hash = 0xcbf29ce484222325u;
    struct etcd_problem p = fine;
    job_answer_init(e, &out);
    arena_init(&a, 1024);
    int rc = msg_numbers_decode(m, numbers);
    int64_t revision = rc || (int64_t)numbers[1] <= 0 ? store_revision(e->store) : (int64_t)numbers[1];
    p = rc ? etcd_problem_of(rc) : etcd_revision_problem(e, revision);
    if (!p.status)
        p = etcd_problem_of(space_range(&a, STR(""), STR("\0"), &all));
    if (!p.status)
        p = etcd_problem_of(view_open(e->store, revision, 0, &v));
    if (p.status) {
        grpc_finish(c, p.status, p.message);
        return;
    }
    view_range(&v, &all, mix_value, &hash);
    view_close(&v);
    protowire_put_u64(&out, 2, (uint32_t)(hash ^ hash >> 32));
    protowire_put_i64(&out, 3, etcd_oldest(e));
    protowire_put_i64(&out, 4, revision);
    grpc_answer(c, &out);
}

void maintenance_snapshot(void *ctx, struct grpc_call *c, struct str m)
{
    (void)ctx;
    (void)m;
    grpc_finish(c, GRPC_UNIMPLEMENTED,
                "this store has no etcd database file: take backups through the Kubernetes API");
}

void maintenance_move_leader(void *ctx, struct grpc_call *c, struct str m)
{
    struct etcd *e = ctx;
    struct buf out CLEANUP_BUF;
    uint64_t numbers[5];
    job_answer_init(e, &out);
    int rc = msg_numbers_decode(m, numbers);
    if (!rc)
        rc = store_transfer(e->store, numbers[1]);
    struct etcd_problem p = etcd_problem_of(rc);
    if (rc == -E_UNAVAILABLE)
        p = (struct etcd_problem){GRPC_FAILED_PRECONDITION, "etcdserver: not leader"};
    else if (rc == -E_BAD_REQUEST)
        p = (struct etcd_problem){GRPC_FAILED_PRECONDITION, "etcdserver: bad leader transferee"};
    if (p.status)
        grpc_finish(c, p.status, p.message);
    else
        grpc_answer(c, &out);
}
