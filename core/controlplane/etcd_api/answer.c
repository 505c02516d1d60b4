/*
 * Answers of KV. A command's own events say what it replaced; what it read in between is the state
 * with its later events taken back (view.h).
 */
#include "controlplane/etcd_api/etcd_int.h"
#include "controlplane/etcd_api/range.h"

struct answer {
    struct work *work;
    struct etcd *etcd;
    int64_t revision;
    struct store_event *events; /* of this command */
    size_t event_count, event_capacity;
    size_t at; /* events of the operations so far */
    int rc;
};

static void collect(void *ctx, const struct store_event *e)
{
    struct answer *a = ctx;
    if (a->event_count < a->event_capacity)
        a->events[a->event_count++] = *e;
}

static void put_revision(struct answer *a, struct buf *out)
{
    msg_put_header(out, &(struct msg_header){.revision = a->revision});
}

static void answer_range(struct answer *a, const struct msg_range *q, struct buf *out)
{
    struct view v;
    if (q->revision > 0)
        a->rc = view_open(a->etcd->store, q->revision, 0, &v);
    else if (a->event_count)
        a->rc = view_open(a->etcd->store, a->revision - 1, a->at, &v);
    else
        a->rc = view_open(a->etcd->store, store_revision(a->etcd->store), 0, &v);
    if (a->rc)
        return;
    a->rc = range_answer(&a->work->plan, &v, q, out);
    view_close(&v);
}

static void answer_put(struct answer *a, const struct msg_put *put, struct buf *out)
{
    const struct store_event *e = a->at < a->event_count ? &a->events[a->at++] : NULL;
    if (put->prev_kv && e && e->previous)
        msg_put_kv(out, 2, e->previous, false);
}

static void answer_delete(struct answer *a, const struct msg_delete *del, struct buf *out)
{
    struct space_range r;
    size_t from = a->at;
    a->rc = space_range(&a->work->plan, del->key, del->end, &r);
    if (a->rc)
        return;
    while (a->at < a->event_count && !a->events[a->at].value &&
           space_range_has(&r, store_value_key(a->events[a->at].previous)))
        a->at++;
    protowire_put_u64(out, 2, a->at - from);
    for (size_t i = from; del->prev_kv && i < a->at; i++)
        msg_put_kv(out, 3, a->events[i].previous, false);
}

static void answer_txn(struct answer *a, const struct msg_txn *t, struct buf *out);

static void answer_op(struct answer *a, const struct msg_op *op, struct buf *out)
{
    switch (op->kind) {
    case OP_RANGE:
        answer_range(a, &op->range, out);
        break;
    case OP_PUT:
        answer_put(a, &op->put, out);
        break;
    case OP_DELETE:
        answer_delete(a, &op->del, out);
        break;
    case OP_TXN:
        answer_txn(a, op->txn, out);
        break;
    case OP_NONE:
        break;
    }
}

/* A ResponseOp holds the answer as the field that the request was in. */
static void answer_txn(struct answer *a, const struct msg_txn *t, struct buf *out)
{
    struct buf inner CLEANUP_BUF;
    buf_init(&inner, GRPC_ANSWER_MAX);
    protowire_put_bool(out, 2, t->holds);
    for (const struct msg_op *op = t->ops[t->holds]; op && !a->rc; op = op->next) {
        buf_clear(&inner);
        put_revision(a, &inner);
        answer_op(a, op, &inner);
        if (inner.failed) {
            a->rc = -E_TOO_LARGE;
            return;
        }
        size_t n = buf_len(&inner);
        protowire_put_head(out, 3, 1 + protowire_varint_size(n) + n);
        protowire_put_bytes_always(out, (uint32_t)op->kind, buf_str(&inner));
    }
}

struct etcd_problem answer_make(struct work *w, const struct store_result *r, struct buf *out)
{
    struct answer a = {.work = w, .etcd = w->etcd, .revision = store_revision(w->etcd->store)};
    struct msg_header header = etcd_header(w->etcd);
    if (r && r->changes) {
        a.revision = r->revision;
        a.event_capacity = r->changes;
        a.events = mem_calloc(a.event_capacity, sizeof *a.events);
        a.rc = a.events ? store_changes(w->etcd->store, r->revision - 1, collect, &a) : -E_NOMEM;
    }
    header.revision = a.revision;
    msg_put_header(out, &header);
    if (!a.rc)
        answer_op(&a, &w->op, out);
    mem_free(a.events);
    return etcd_problem_of(a.rc);
}
