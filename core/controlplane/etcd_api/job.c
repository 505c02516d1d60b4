/* Commands and reads of calls other than KV's. See etcd_int.h. */
#include "controlplane/etcd_api/etcd_int.h"

static void job_free(struct job *j)
{
    list_remove(&j->link);
    mem_free(j);
}

struct job *job_new(struct etcd *e, struct grpc_call *c)
{
    struct job *j = mem_zalloc(sizeof *j);
    if (!j) {
        if (c)
            grpc_finish(c, GRPC_INTERNAL, "out of memory");
        return NULL;
    }
    j->etcd = e;
    j->call = c;
    list_push_back(&e->jobs, &j->link);
    if (c)
        grpc_call_set_ctx(c, j);
    return j;
}

static void on_done(void *ctx, const struct store_result *r)
{
    struct job *j = ctx;
    if (j->etcd)
        j->then(j, r);
    else
        job_free(j);
}

void job_txn(struct job *j, const struct store_compare *compares, size_t compare_count,
             const struct store_op *ops, size_t op_count,
             void (*then)(struct job *j, const struct store_result *r))
{
    j->then = then;
    int rc = store_txn(j->etcd->store, compares, compare_count, ops, op_count, on_done, j);
    if (rc)
        then(j, &(struct store_result){rc, -1, 0, 0});
}

static void on_ready(void *ctx, int rc)
{
    struct job *j = ctx;
    on_done(j, &(struct store_result){rc, -1, j->etcd ? store_revision(j->etcd->store) : 0, 0});
}

void job_read(struct job *j, void (*then)(struct job *j, const struct store_result *r))
{
    j->then = then;
    int rc = store_read(j->etcd->store, on_ready, j);
    if (rc)
        then(j, &(struct store_result){rc, -1, 0, 0});
}

void job_answer_init(const struct etcd *e, struct buf *b)
{
    struct msg_header h = etcd_header(e);
    grpc_message_init(b);
    msg_put_header(b, &h);
}

void job_finish(struct job *j, struct etcd_problem p, struct buf *answer)
{
    struct buf plain CLEANUP_BUF;
    job_answer_init(j->etcd, &plain);
    if (j->call) {
        grpc_call_set_ctx(j->call, NULL);
        if (p.status)
            grpc_finish(j->call, p.status, p.message);
        else
            grpc_answer(j->call, answer ? answer : &plain);
    }
    job_free(j);
}

void job_gone(void *etcd, struct grpc_call *c)
{
    struct job *j = grpc_call_ctx(c);
    (void)etcd;
    if (j)
        j->call = NULL;
}

void jobs_leave(struct etcd *e)
{
    while (!list_empty(&e->jobs)) {
        struct job *j = LIST_FIRST(&e->jobs, struct job, link);
        list_remove(&j->link);
        j->etcd = NULL;
        j->call = NULL;
    }
}
