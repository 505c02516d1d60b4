/*
 * From a request to a command. Compares are decided here, on the applied state, and the command is
 * guarded by the revisions of the keys they looked at: if one of them has changed until it is applied,
 * nothing happens and the request is planned anew. See etcd_int.h.
 */
#include "lib/base/map.h"
#include "controlplane/etcd_api/etcd_int.h"
#include "controlplane/etcd_api/range.h"

static const struct etcd_problem fine = {GRPC_OK, ""};
static const struct etcd_problem no_memory = {GRPC_INTERNAL, "out of memory"};
static const struct etcd_problem too_many = {GRPC_INVALID_ARGUMENT,
                                             "etcdserver: too many operations in txn request"};

static struct etcd_problem invalid(const char *message)
{
    return (struct etcd_problem){GRPC_INVALID_ARGUMENT, message};
}

/* ---- what needs no state ---- */

static struct etcd_problem key_check(struct str key, struct str end)
{
    if (!key.n)
        return invalid("etcdserver: key is not provided");
    if (key.n > SPACE_KEY_MAX || end.n > SPACE_KEY_MAX)
        return invalid("etcdserver: key is too long: at most 1022 bytes");
    return fine;
}

static struct etcd_problem op_check(const struct msg_op *op)
{
    const char *wrong = NULL;
    struct etcd_problem p = fine;
    switch (op->kind) {
    case OP_RANGE:
        wrong = range_problem(&op->range);
        p = key_check(op->range.key, op->range.end);
        break;
    case OP_PUT:
        p = key_check(op->put.key, STR(""));
        if (op->put.ignore_value && op->put.value.n)
            wrong = "etcdserver: value is provided";
        else if (op->put.ignore_lease && op->put.lease)
            wrong = "etcdserver: lease is provided";
        break;
    case OP_DELETE:
        p = key_check(op->del.key, op->del.end);
        break;
    case OP_NONE:
        wrong = "etcdserver: key not found"; /* as etcd puts it: an operation without any */
        break;
    case OP_TXN:
        break;
    }
    return p.status || !wrong ? p : invalid(wrong);
}

/* A key may be put once on each way through a Txn, and not be deleted there too. */
static struct etcd_problem repeats(struct arena *a, struct msg_op *const *path, size_t count)
{
    struct map puts = {0};
    struct etcd_problem p = fine;
    for (size_t i = 0; i < count && !p.status; i++) {
        if (path[i]->kind != OP_PUT)
            continue;
        if (map_has(&puts, path[i]->put.key))
            p = invalid("etcdserver: duplicate key given in txn request");
        else if (map_set(&puts, path[i]->put.key, path[i], NULL))
            p = no_memory;
    }
    for (size_t i = 0; i < count && !p.status; i++) {
        struct space_range r;
        struct map_iter it;
        struct str key, stored;
        void *value;
        if (path[i]->kind != OP_DELETE || !puts.count)
            continue;
        if (space_range(a, path[i]->del.key, path[i]->del.end, &r))
            p = no_memory;
        map_iter_init(&puts, &it);
        while (!p.status && map_iter_next(&puts, &it, &key, &value))
            if (space_key_make(a, key, &stored))
                p = no_memory;
            else if (space_range_has(&r, stored))
                p = invalid("etcdserver: duplicate key given in txn request");
    }
    map_done(&puts, NULL);
    return p;
}

static struct etcd_problem txn_check(const struct msg_txn *t)
{
    struct etcd_problem p = fine;
    for (size_t i = 0; i < t->compare_count && !p.status; i++) {
        const struct msg_compare *c = &t->compares[i];
        p = key_check(c->key, c->end);
        if (!p.status && (c->result > RESULT_NOT_EQUAL || c->of > COMPARE_LEASE))
            p = invalid("etcdserver: invalid compare");
    }
    for (int which = 0; which < 2; which++)
        for (const struct msg_op *op = t->ops[which]; op && !p.status; op = op->next)
            p = op->kind == OP_TXN ? txn_check(op->txn) : op_check(op);
    return p;
}

struct etcd_problem plan_check(const struct work *w)
{
    return w->kind == OP_TXN ? txn_check(w->op.txn) : op_check(&w->op);
}

/* ---- compares ---- */

struct plan {
    struct work *work;
    struct etcd *etcd;
    struct view view;
    struct msg_op **path; /* operations that will be done, in order */
    size_t path_count;
};

static int order_of(int64_t a, int64_t b)
{
    return a < b ? -1 : a > b;
}

static bool holds(const struct msg_compare *c, const struct store_value *v)
{
    int order = 0;
    switch (c->of) {
    case COMPARE_VERSION:
        order = order_of(v ? v->version : 0, c->number);
        break;
    case COMPARE_CREATE:
        order = order_of(v ? v->create_revision : 0, c->number);
        break;
    case COMPARE_MOD:
        order = order_of(v ? v->mod_revision : 0, c->number);
        break;
    case COMPARE_LEASE:
        order = order_of(v ? space_lease(v) : 0, c->number);
        break;
    case COMPARE_VALUE:
        if (!v)
            return false; /* what does not exist has no value, not even another one */
        order = str_cmp(space_value(v), c->value);
        break;
    }
    switch (c->result) {
    case RESULT_EQUAL:
        return order == 0;
    case RESULT_GREATER:
        return order > 0;
    case RESULT_LESS:
        return order < 0;
    }
    return order != 0;
}

static bool guard(struct work *w, struct store_compare c)
{
    if (w->compare_count == STORE_OPS_MAX)
        return false;
    w->compares[w->compare_count++] = c;
    return true;
}

static bool guard_key(struct work *w, struct str stored_key, const struct store_value *v)
{
    return guard(w, (struct store_compare){.kind = STORE_COMPARE_MOD_REVISION,
                                           .key = stored_key,
                                           .revision = v ? v->mod_revision : 0});
}

struct ranged {
    struct plan *plan;
    const struct msg_compare *compare;
    bool holds, too_many, found;
};

static bool compare_one(void *ctx, struct store_value *v)
{
    struct ranged *r = ctx;
    r->found = true;
    r->holds = r->holds && holds(r->compare, v);
    r->too_many = !guard_key(r->plan->work, store_value_key(v), v);
    return !r->too_many;
}

static struct etcd_problem compare_decide(struct plan *p, const struct msg_compare *c, bool *ret_holds)
{
    struct space_range range;
    struct ranged r = {p, c, true, false, false};
    if (space_range(&p->work->plan, c->key, c->end, &range))
        return no_memory;
    if (range.one) {
        const struct store_value *v = store_get(p->etcd->store, range.from);
        *ret_holds = holds(c, v);
        return guard_key(p->work, range.from, v) ? fine : too_many;
    }
    view_range(&p->view, &range, compare_one, &r);
    if (str_cmp(range.from, range.to) < 0)
        r.too_many = r.too_many || !guard(p->work, (struct store_compare){.kind = STORE_COMPARE_RANGE,
                                                                          .key = range.from,
                                                                          .revision = store_revision(p->etcd->store),
                                                                          .end = range.to});
    *ret_holds = r.found ? r.holds : holds(c, NULL);
    return r.too_many ? too_many : fine;
}

/* All compares of a Txn and of those in it are decided before anything is done. */
static struct etcd_problem decide(struct plan *p, struct msg_txn *t)
{
    struct etcd_problem problem = fine;
    t->holds = true;
    for (size_t i = 0; i < t->compare_count && !problem.status && t->holds; i++)
        problem = compare_decide(p, &t->compares[i], &t->holds);
    for (struct msg_op *op = t->ops[t->holds]; op && !problem.status; op = op->next)
        if (op->kind == OP_TXN)
            problem = decide(p, op->txn);
        else
            p->path[p->path_count++] = op;
    return problem;
}

/* ---- operations ---- */

static struct etcd_problem lease_guard(struct plan *p, int64_t lease)
{
    struct str key;
    if (space_lease_key(&p->work->plan, lease, &key))
        return no_memory;
    const struct store_value *v = store_get(p->etcd->store, key);
    if (!v || !space_lease_alive(v))
        return (struct etcd_problem){GRPC_NOT_FOUND, "etcdserver: requested lease not found"};
    return guard_key(p->work, key, v) ? fine : too_many;
}

static struct etcd_problem put_plan(struct plan *p, const struct msg_put *put, struct store_op *op)
{
    struct work *w = p->work;
    struct etcd_problem problem = fine;
    struct str value = put->value;
    int64_t lease = put->lease;
    if (space_key_make(&w->plan, put->key, &op->key))
        return no_memory;
    if (put->ignore_value || put->ignore_lease) {
        const struct store_value *v = store_get(p->etcd->store, op->key);
        if (!v)
            return invalid("etcdserver: key not found");
        if (!guard_key(w, op->key, v))
            return too_many;
        value = put->ignore_value ? space_value(v) : value;
        lease = put->ignore_lease ? space_lease(v) : lease;
    }
    if (lease)
        problem = lease_guard(p, lease);
    if (!problem.status && space_value_make(&w->plan, value, lease, &op->value))
        return no_memory;
    return problem;
}

static struct etcd_problem op_plan(struct plan *p, const struct msg_op *m)
{
    struct work *w = p->work;
    struct store_op *op = &w->ops[w->op_count];
    struct space_range r;
    *op = (struct store_op){0};
    switch (m->kind) {
    case OP_RANGE:
        return m->range.revision > 0 ? etcd_revision_problem(p->etcd, m->range.revision) : fine;
    case OP_PUT:
        w->op_count++;
        return put_plan(p, &m->put, op);
    case OP_DELETE:
        if (space_range(&w->plan, m->del.key, m->del.end, &r))
            return no_memory;
        if (!r.one && str_cmp(r.from, r.to) >= 0)
            return fine;
        w->op_count++;
        *op = (struct store_op){.is_delete = true, .key = r.from, .end = r.one ? STR("") : r.to};
        return fine;
    case OP_TXN:
    case OP_NONE:
        break;
    }
    return fine;
}

static struct etcd_problem plan_all(struct plan *p)
{
    struct work *w = p->work;
    struct etcd_problem problem = fine;
    if (w->kind == OP_TXN) {
        problem = decide(p, w->op.txn);
        if (!problem.status)
            problem = repeats(&w->plan, p->path, p->path_count);
    } else {
        p->path[p->path_count++] = &w->op;
    }
    for (size_t i = 0; i < p->path_count && !problem.status; i++)
        problem = op_plan(p, p->path[i]);
    return problem;
}

struct etcd_problem plan_make(struct work *w)
{
    struct plan p = {.work = w, .etcd = w->etcd};
    bool simple = w->kind != OP_TXN;
    size_t compares = simple ? 2 : STORE_OPS_MAX, ops = simple ? 1 : MSG_TXN_OPS;
    w->compare_count = w->op_count = 0;
    arena_clear(&w->plan);
    w->compares = arena_alloc(&w->plan, compares * sizeof *w->compares);
    w->ops = arena_alloc(&w->plan, (ops + 1) * sizeof *w->ops);
    p.path = arena_alloc(&w->plan, ops * sizeof *p.path);
    if (!w->compares || !w->ops || !p.path)
        return no_memory;
    if (!simple) {
        int rc = view_open(w->etcd->store, store_revision(w->etcd->store), 0, &p.view);
        if (rc)
            return etcd_problem_of(rc);
    }
    struct etcd_problem problem = plan_all(&p);
    if (!simple)
        view_close(&p.view);
    return problem;
}
