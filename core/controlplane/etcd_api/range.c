/* See range.h. */
#include "controlplane/etcd_api/range.h"

#include <stdlib.h>

const char *range_problem(const struct msg_range *q)
{
    if (!q->key.n)
        return "etcdserver: key is not provided";
    if (q->sort > SORT_DESCEND || q->target > TARGET_VALUE)
        return "etcdserver: invalid sort option";
    return NULL;
}

struct gather {
    const struct msg_range *q;
    struct buf *out;            /* unsorted: written at once */
    struct store_value **found; /* sorted: gathered */
    size_t count, capacity;
    bool more, failed;
};

static bool passes(const struct msg_range *q, const struct store_value *v)
{
    return !((q->min_mod && v->mod_revision < q->min_mod) || (q->max_mod && v->mod_revision > q->max_mod) ||
             (q->min_create && v->create_revision < q->min_create) ||
             (q->max_create && v->create_revision > q->max_create));
}

static bool write_one(void *ctx, struct store_value *v)
{
    struct gather *g = ctx;
    if (!passes(g->q, v))
        return true;
    if (g->q->limit > 0 && (int64_t)g->count == g->q->limit) {
        g->more = true;
        return false;
    }
    g->count++;
    msg_put_kv(g->out, 2, v, g->q->keys_only);
    return !g->out->failed;
}

static bool gather_one(void *ctx, struct store_value *v)
{
    struct gather *g = ctx;
    if (!passes(g->q, v))
        return true;
    if (g->count == g->capacity) {
        size_t capacity = g->capacity ? 2 * g->capacity : 256;
        struct store_value **more = mem_realloc(g->found, capacity * sizeof(*more));
        if (!more) {
            g->failed = true;
            return false;
        }
        g->found = more;
        g->capacity = capacity;
    }
    g->found[g->count++] = v;
    return true;
}

static int64_t number_of(const struct store_value *v, uint64_t target)
{
    return target == TARGET_VERSION  ? v->version
           : target == TARGET_CREATE ? v->create_revision
                                     : v->mod_revision;
}

/* Equal ones stay in the order of their keys. */
static int compare(const void *x, const void *y, void *target)
{
    const struct store_value *a = *(struct store_value *const *)x, *b = *(struct store_value *const *)y;
    uint64_t of = *(const uint64_t *)target;
    if (of == TARGET_VALUE) {
        int order = str_cmp(space_value(a), space_value(b));
        if (order)
            return order;
    } else if (of != TARGET_KEY && number_of(a, of) != number_of(b, of)) {
        return number_of(a, of) < number_of(b, of) ? -1 : 1;
    }
    return str_cmp(space_key(a), space_key(b));
}

static void write_sorted(struct gather *g)
{
    uint64_t target = g->q->target;
    size_t n = g->count;
    qsort_r(g->found, n, sizeof *g->found, compare, &target);
    if (g->q->limit > 0 && (uint64_t)g->q->limit < n) {
        n = (size_t)g->q->limit;
        g->more = true;
    }
    for (size_t i = 0; i < n && !g->out->failed; i++) {
        size_t at = g->q->sort == SORT_DESCEND ? g->count - 1 - i : i;
        msg_put_kv(g->out, 2, g->found[at], g->q->keys_only);
    }
}

int range_answer(struct arena *a, const struct view *v, const struct msg_range *q, struct buf *out)
{
    struct space_range r;
    struct gather g = {.q = q, .out = out};
    int rc = space_range(a, q->key, q->end, &r);
    if (rc)
        return rc;
    if (!q->count_only) {
        bool sorted = q->target == TARGET_KEY ? q->sort != SORT_DESCEND : false;
        view_range(v, &r, sorted ? write_one : gather_one, &g);
        if (g.found && !g.failed)
            write_sorted(&g);
        mem_free(g.found);
    }
    protowire_put_bool(out, 3, g.more);
    protowire_put_u64(out, 4, view_count(v, &r));
    return g.failed ? -E_NOMEM : 0;
}
