/* The methods of Cluster. */
#include "lib/base/str_buffer.h"
#include "controlplane/etcd_api/etcd_int.h"

static const struct etcd_problem not_found = {GRPC_NOT_FOUND, "etcdserver: member not found"};

/* This member is known by name; of others the store knows where their replicas are reached. */
static void put_member(const struct etcd *e, struct buf *out, const struct raft_member *m)
{
    struct buf inner CLEANUP_BUF;
    char text[NET_ADDR_TEXT], url[sizeof m->address + 16];
    bool self = m->id == store_id(e->store);
    buf_init(&inner, 4096);
    protowire_put_u64(&inner, 1, m->id);
    protowire_put_bytes(&inner, 2, str_of(self ? e->o.name : m->address));
    STR_MUST_FORMAT(url, sizeof url, "https://%s", m->address);
    if (m->address[0])
        protowire_put_bytes(&inner, 3, str_of(url));
    STR_MUST_FORMAT(url, sizeof url, "http://%s", net_addr_format(&e->o.listen, true, text));
    if (self)
        protowire_put_bytes(&inner, 4, str_of(url));
    protowire_put_bool(&inner, 5, m->learner);
    protowire_put_bytes_always(out, 2, buf_str(&inner));
}

static void answer(struct job *j, const struct store_result *r)
{
    struct buf out CLEANUP_BUF;
    const struct raft_members *members = store_members(j->etcd->store);
    job_answer_init(j->etcd, &out);
    for (uint32_t i = 0; i < members->count; i++)
        put_member(j->etcd, &out, &members->at[i]);
    job_finish(j, etcd_problem_of(r->rc), &out);
}

void cluster_member_list(void *ctx, struct grpc_call *c, struct str m)
{
    uint64_t numbers[5];
    if (msg_numbers_decode(m, numbers) < 0) {
        grpc_finish(c, GRPC_INTERNAL, "malformed protobuf");
        return;
    }
    struct job *j = job_new(ctx, c);
    if (!j)
        return;
    if (numbers[1])
        job_read(j, answer);
    else
        answer(j, &(struct store_result){0, -1, 0, 0});
}

/* A member's id is made with its disk: nobody else can name it beforehand. */
void cluster_member_add(void *ctx, struct grpc_call *c, struct str m)
{
    (void)ctx;
    (void)m;
    grpc_finish(c, GRPC_FAILED_PRECONDITION,
                "etcdserver: members are added by joining a node to the cluster with a token");
}

static void changed(void *ctx, int rc)
{
    struct job *j = ctx;
    if (j->etcd)
        answer(j, &(struct store_result){rc, -1, 0, 0});
    else
        mem_free(j);
}

static void change(struct job *j, const struct raft_members *wanted)
{
    struct etcd *e = j->etcd;
    int rc = store_change_members(e->store, wanted, changed, j);
    struct etcd_problem p = etcd_problem_of(rc);
    if (rc == -E_UNAVAILABLE)
        p = (struct etcd_problem){GRPC_FAILED_PRECONDITION, "etcdserver: not leader"};
    else if (rc == -E_CONFLICT)
        p = (struct etcd_problem){GRPC_FAILED_PRECONDITION,
                                  "etcdserver: can only promote a learner member which is in sync with leader"};
    else if (rc == -E_BAD_REQUEST)
        p = (struct etcd_problem){GRPC_FAILED_PRECONDITION, "etcdserver: re-configuration failed"};
    else if (rc == -E_BUSY)
        p = (struct etcd_problem){GRPC_UNAVAILABLE, "etcdserver: another membership change is in progress"};
    if (p.status)
        job_finish(j, p, NULL);
}

/* The member that the request is about, in a copy of the membership. NULL: the call is finished. */
static struct job *begin(struct etcd *e, struct grpc_call *c, struct str m, struct raft_members *ret_members,
                         uint32_t *ret_at)
{
    uint64_t numbers[5];
    int rc = msg_numbers_decode(m, numbers);
    *ret_members = *store_members(e->store);
    for (*ret_at = 0; !rc && *ret_at < ret_members->count; ++*ret_at)
        if (ret_members->at[*ret_at].id == numbers[1])
            return job_new(e, c);
    struct etcd_problem p = rc ? etcd_problem_of(rc) : not_found;
    grpc_finish(c, p.status, p.message);
    return NULL;
}

void cluster_member_remove(void *ctx, struct grpc_call *c, struct str m)
{
    struct raft_members members;
    uint32_t at;
    struct job *j = begin(ctx, c, m, &members, &at);
    if (!j)
        return;
    members.at[at] = members.at[--members.count];
    if (members.count == 0)
        job_finish(j, (struct etcd_problem){GRPC_FAILED_PRECONDITION,
                                            "etcdserver: re-configuration failed due to not enough started members"},
                   NULL);
    else
        change(j, &members);
}

void cluster_member_promote(void *ctx, struct grpc_call *c, struct str m)
{
    struct raft_members members;
    uint32_t at;
    struct job *j = begin(ctx, c, m, &members, &at);
    if (!j)
        return;
    if (!members.at[at].learner) {
        job_finish(j, (struct etcd_problem){GRPC_FAILED_PRECONDITION,
                                            "etcdserver: can only promote a learner member"},
                   NULL);
        return;
    }
    members.at[at].learner = false;
    change(j, &members);
}
