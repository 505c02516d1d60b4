/* See etcd.h. */
#include "controlplane/etcd_api/etcd_int.h"

struct msg_header etcd_header(const struct etcd *e)
{
    const struct store_value *id = store_get(e->store, STR(SPACE_CLUSTER));
    return (struct msg_header){.cluster = id && id->size == 8 ? (uint64_t)space_i64(store_value_bytes(id).p) : 0,
                               .member = store_id(e->store),
                               .term = store_term(e->store),
                               .revision = store_revision(e->store)};
}

struct etcd_problem etcd_problem_of(int rc)
{
    static const struct {
        int rc;
        struct etcd_problem problem;
    } table[] = {
        {0, {GRPC_OK, ""}},
        {-E_NO_SPACE, {GRPC_RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded"}},
        {-E_QUOTA, {GRPC_RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded"}},
        {-E_BUSY, {GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests"}},
        {-E_LIMIT, {GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests"}},
        {-E_UNAVAILABLE, {GRPC_UNAVAILABLE, "etcdserver: no leader"}},
        {-E_TIMEOUT, {GRPC_UNAVAILABLE, "etcdserver: request timed out"}},
        {-E_CLOSED, {GRPC_UNAVAILABLE, "etcdserver: server stopped"}},
        {-E_TOO_LARGE, {GRPC_INVALID_ARGUMENT, "etcdserver: request is too large"}},
        {-E_SYNTAX, {GRPC_INTERNAL, "malformed protobuf"}},
        {-E_EXPIRED, {GRPC_OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted"}},
        {-E_BAD_REQUEST, {GRPC_OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision"}},
        {-E_NOMEM, {GRPC_INTERNAL, "out of memory"}},
    };
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++)
        if (table[i].rc == rc)
            return table[i].problem;
    return (struct etcd_problem){GRPC_UNKNOWN, err_text(rc)};
}

int64_t etcd_compacted(const struct etcd *e)
{
    const struct store_value *v = store_get(e->store, STR(SPACE_COMPACTED));
    return v && v->size == 8 ? space_i64(store_value_bytes(v).p) : 0;
}

bool etcd_turn_is_full(const struct etcd *e, struct etcd_turn *turn)
{
    if (turn->at_ns != loop_now_ns(e->o.loop))
        *turn = (struct etcd_turn){loop_now_ns(e->o.loop), 0};
    return turn->bytes >= ETCD_TURN_BYTES;
}

int64_t etcd_oldest(const struct etcd *e)
{
    int64_t kept = store_compacted_under(e->store, STR(SPACE_ALL)), asked = etcd_compacted(e);
    return kept > asked ? kept : asked;
}

struct etcd_problem etcd_revision_problem(const struct etcd *e, int64_t revision)
{
    return etcd_problem_of(revision > store_revision(e->store) ? -E_BAD_REQUEST
                           : revision < etcd_oldest(e)         ? -E_EXPIRED
                                                               : 0);
}

/* ---- beginning and end ---- */

enum { PROGRESS_MS = 10 * 60 * 1000 };

static void on_progress(void *ctx)
{
    struct etcd *e = ctx;
    loop_timer_set(e->o.loop, &e->progress, PROGRESS_MS);
    watch_streams_progress(e);
}

static void named(struct job *j, const struct store_result *r)
{
    (void)r; /* refused: another replica, or an earlier start, named it */
    job_finish(j, (struct etcd_problem){GRPC_OK, ""}, NULL);
}

/* The cluster's id: whoever comes first makes it. */
void etcd_name_cluster(struct etcd *e)
{
    struct store_compare first = {.kind = STORE_COMPARE_MOD_REVISION, .key = STR(SPACE_CLUSTER)};
    struct store_op op = {.key = STR(SPACE_CLUSTER)};
    char value[8];
    if (store_get(e->store, STR(SPACE_CLUSTER)))
        return;
    struct job *j = job_new(e, NULL);
    if (!j)
        return;
    space_put_i64(value, (int64_t)(prng_next(&e->prng) | 1));
    op.value = str_make(value, sizeof value);
    job_txn(j, &first, 1, &op, 1, named);
}

static const struct grpc_method methods[] = {
    {"/etcdserverpb.KV/Range", kv_range, NULL, NULL, kv_gone},
    {"/etcdserverpb.KV/Put", kv_put, NULL, NULL, kv_gone},
    {"/etcdserverpb.KV/Txn", kv_txn, NULL, NULL, kv_gone},
    {"/etcdserverpb.KV/DeleteRange", kv_delete, NULL, NULL, kv_gone},
    {"/etcdserverpb.KV/Compact", kv_compact, NULL, NULL, job_gone},
    {"/etcdserverpb.Watch/Watch", watch_message, watch_ended, watch_drained, watch_gone},
    {"/etcdserverpb.Lease/LeaseGrant", lease_grant, NULL, NULL, job_gone},
    {"/etcdserverpb.Lease/LeaseRevoke", lease_revoke_call, NULL, NULL, job_gone},
    {"/etcdserverpb.Lease/LeaseKeepAlive", lease_keep_alive, lease_keep_alive_ended, NULL,
     lease_keep_alive_gone},
    {"/etcdserverpb.Lease/LeaseTimeToLive", lease_time_to_live, NULL, NULL, job_gone},
    {"/etcdserverpb.Lease/LeaseLeases", lease_leases, NULL, NULL, job_gone},
    {"/etcdserverpb.Maintenance/Alarm", maintenance_alarm, NULL, NULL, job_gone},
    {"/etcdserverpb.Maintenance/Status", maintenance_status, NULL, NULL, job_gone},
    {"/etcdserverpb.Maintenance/Defragment", maintenance_defragment, NULL, NULL, job_gone},
    {"/etcdserverpb.Maintenance/HashKV", maintenance_hash_kv, NULL, NULL, job_gone},
    {"/etcdserverpb.Maintenance/Snapshot", maintenance_snapshot, NULL, NULL, job_gone},
    {"/etcdserverpb.Maintenance/MoveLeader", maintenance_move_leader, NULL, NULL, job_gone},
    {"/etcdserverpb.Cluster/MemberList", cluster_member_list, NULL, NULL, job_gone},
    {"/etcdserverpb.Cluster/MemberAdd", cluster_member_add, NULL, NULL, job_gone},
    {"/etcdserverpb.Cluster/MemberRemove", cluster_member_remove, NULL, NULL, job_gone},
    {"/etcdserverpb.Cluster/MemberPromote", cluster_member_promote, NULL, NULL, job_gone},
    {NULL, NULL, NULL, NULL, NULL},
};

int etcd_new(const struct etcd_options *o, struct etcd **ret_etcd)
{
    struct etcd *e = mem_zalloc(sizeof *e);
    if (!e)
        return -E_NOMEM;
    e->o = *o;
    e->store = o->store;
    list_init(&e->works);
    list_init(&e->postponed);
    loop_timer_init(&e->resume, works_resume, e);
    list_init(&e->jobs);
    list_init(&e->streams);
    loop_timer_init(&e->progress, on_progress, e);
    prng_init(&e->prng, o->seed);
    int rc = leases_new(e, &e->leases);
    if (rc == 0)
        rc = grpc_server_new(o->loop, o->net, o->listen_fd, methods, "etcdserver", e, &e->grpc);
    if (rc) {
        etcd_free(e);
        return rc;
    }
    loop_timer_set(o->loop, &e->progress, PROGRESS_MS);
    etcd_name_cluster(e);
    *ret_etcd = e;
    return 0;
}

void etcd_free(struct etcd *e)
{
    if (!e)
        return;
    grpc_server_free(e->grpc);
    works_leave(e);
    jobs_leave(e);
    leases_free(e->leases);
    loop_timer_cancel(e->o.loop, &e->progress);
    mem_free(e);
}
