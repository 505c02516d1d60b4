/* A request of KV on its way: plan, store, answer. See etcd_int.h. */
#include "controlplane/etcd_api/etcd_int.h"

static void work_free(struct work *w)
{
    list_remove(&w->link);
    arena_done(&w->arena);
    arena_done(&w->plan);
    mem_free(w);
}

static void finish(struct work *w, struct etcd_problem p)
{
    if (w->call) {
        grpc_call_set_ctx(w->call, NULL);
        grpc_finish(w->call, p.status, p.message);
    }
    work_free(w);
}

static void answer(struct work *w, const struct store_result *r)
{
    struct buf out CLEANUP_BUF;
    struct etcd_problem p;
    grpc_message_init(&out);
    if (!w->call) {
        work_free(w);
        return;
    }
    p = answer_make(w, r, &out);
    w->etcd->reads.bytes += buf_len(&out);
    if (p.status) {
        finish(w, p);
        return;
    }
    grpc_call_set_ctx(w->call, NULL);
    grpc_answer(w->call, &out);
    work_free(w);
}

static void go(struct work *w, bool fresh);

static void on_done(void *ctx, const struct store_result *r)
{
    struct work *w = ctx;
    if (!w->etcd)
        work_free(w);
    else if (r->rc == 0)
        answer(w, r);
    else if (r->rc != -E_CONFLICT)
        finish(w, etcd_problem_of(r->rc));
    else if (!w->call)
        work_free(w); /* not done, and nobody waits any more */
    else if (++w->tries > ETCD_TRIES)
        finish(w, (struct etcd_problem){GRPC_UNAVAILABLE, "etcdserver: request timed out"});
    else
        go(w, true); /* what is applied now came after the request */
}

static void on_ready(void *ctx, int rc)
{
    struct work *w = ctx;
    if (!w->etcd || !w->call)
        work_free(w);
    else if (rc)
        finish(w, etcd_problem_of(rc));
    else
        go(w, true);
}

/* fresh: the applied state holds all that was acknowledged before the request came. Only then may it
 * be read, or be the reason of a refusal; a command is guarded in itself. */
static void go(struct work *w, bool fresh)
{
    struct etcd_problem p = plan_make(w);
    int rc = 0;
    if (!p.status && w->op_count) {
        rc = store_txn(w->etcd->store, w->compares, w->compare_count, w->ops, w->op_count, on_done, w);
        if (rc)
            finish(w, etcd_problem_of(rc));
    } else if (!fresh) {
        rc = store_read(w->etcd->store, on_ready, w);
        if (rc)
            finish(w, etcd_problem_of(rc));
    } else if (p.status) {
        finish(w, p);
    } else if (etcd_turn_is_full(w->etcd, &w->etcd->reads)) {
        list_remove(&w->link);
        list_push_back(&w->etcd->postponed, &w->link);
        if (!loop_timer_armed(&w->etcd->resume))
            loop_timer_set(w->etcd->o.loop, &w->etcd->resume, 1);
    } else {
        answer(w, NULL);
    }
}

void works_resume(void *etcd)
{
    struct etcd *e = etcd;
    struct work *w;
    while (!etcd_turn_is_full(e, &e->reads) && (w = LIST_FIRST(&e->postponed, struct work, link))) {
        list_remove(&w->link);
        list_push_back(&e->works, &w->link);
        on_ready(w, 0);
    }
    if (!list_empty(&e->postponed))
        loop_timer_set(e->o.loop, &e->resume, 1);
}

static int decode(struct work *w, struct str message)
{
    struct str m = arena_str(&w->arena, message); /* what is planned anew needs it */
    if (!m.p)
        return -E_NOMEM;
    w->op.kind = w->kind;
    switch (w->kind) {
    case OP_RANGE:
        return msg_range_decode(m, &w->op.range);
    case OP_PUT:
        return msg_put_decode(m, &w->op.put);
    case OP_DELETE:
        return msg_delete_decode(m, &w->op.del);
    case OP_TXN:
        return msg_txn_decode(&w->arena, m, &w->op.txn);
    case OP_NONE:
        break;
    }
    return -E_SYNTAX;
}

void work_begin(struct etcd *e, struct grpc_call *c, enum msg_op_kind kind, struct str message)
{
    struct work *w = mem_zalloc(sizeof *w);
    if (!w) {
        grpc_finish(c, GRPC_INTERNAL, "out of memory");
        return;
    }
    w->etcd = e;
    w->call = c;
    w->kind = kind;
    arena_init(&w->arena, ETCD_WORK_ARENA);
    arena_init(&w->plan, ETCD_WORK_ARENA);
    list_push_back(&e->works, &w->link);
    grpc_call_set_ctx(c, w);
    int rc = decode(w, message);
    struct etcd_problem p = rc ? etcd_problem_of(rc) : plan_check(w);
    if (rc == -E_LIMIT)
        p = (struct etcd_problem){GRPC_INVALID_ARGUMENT, "etcdserver: too many operations in txn request"};
    if (p.status)
        finish(w, p);
    else
        go(w, kind == OP_RANGE && w->op.range.serializable);
}

void work_gone(struct etcd *e, struct grpc_call *c)
{
    struct work *w = grpc_call_ctx(c);
    (void)e;
    if (w)
        w->call = NULL;
}

void works_leave(struct etcd *e)
{
    loop_timer_cancel(e->o.loop, &e->resume);
    while (!list_empty(&e->postponed))
        work_free(LIST_FIRST(&e->postponed, struct work, link));
    while (!list_empty(&e->works)) {
        struct work *w = LIST_FIRST(&e->works, struct work, link);
        list_remove(&w->link);
        w->etcd = NULL;
        w->call = NULL;
    }
}
