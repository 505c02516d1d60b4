/* See walk.h. */
#include "controlplane/api/verbs/walk.h"

#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/verbs/list_items.h"

enum { CACHE_LINE_BYTES = 64, PREFETCHED_BYTES = 2048 };

bool walk_init(struct walk *w, struct api_request *r, const struct selection *selection)
{
    w->request = r;
    w->selection = selection;
    w->from = w->prefix = object_key(&r->arena, r->resource, r->url.ns, STR(""));
    if (!w->prefix.p)
        return false;
    if (selection->key_name.n && (!selection->namespaced || r->url.ns.n)) {
        w->from = object_key(&r->arena, r->resource, r->url.ns, selection->key_name);
        w->to = str_make(w->from.p, w->from.n + 1); /* with its NUL: the next possible key */
    } else {
        const struct str parts[] = {str_make(w->prefix.p, w->prefix.n - 1), STR("0")};
        w->to = arena_join(&r->arena, parts, 2);
    }
    return w->to.p != NULL;
}

struct batch {
    struct walk *walk;
    struct store_value *values[CONVERSION_BATCH];
    size_t count;
};

static bool gather(void *ctx, struct store_value *v)
{
    struct batch *b = ctx;
    struct paced *p = b->walk->request->paced;
    if (list_item_selected(p, b->walk->selection, v)) {
        b->values[b->count++] = v;
        p->cost += v->size;
    }
    return b->count < CONVERSION_BATCH && p->cost < 2 * CONVERSION_BATCH_BYTES;
}

static void convert_next(struct walk *w)
{
    struct api_request *r = w->request;
    struct batch b = {.walk = w};
    store_snapshot_range(w->snapshot, w->from, w->to, gather, &b);
    r->paced->rests = conversion_prepare(r, r->resource, b.values, b.count, paced_wake,
                                         w->conversion_failed) != 0;
}

struct pass {
    struct walk *walk;
    bool (*visit)(struct api_request *r, struct store_value *v);
    struct store_value *stopped_at;
    struct store_value *ahead; /* is being fetched from memory, and is visited next */
    bool selects, unconverted;
};

static bool take(struct pass *pass, struct store_value *v)
{
    const struct walk *w = pass->walk;
    struct api_request *r = w->request;
    if (r->paced->out.failed || !paced_has_time(r->paced))
        return false;
    r->paced->cost += PACER_VISIT_COST;
    if (pass->selects && !list_item_selected(r->paced, w->selection, v))
        return true;
    pass->unconverted =
        w->conversion_failed && !conversion_ready(r->resource, store_value_bytes(v));
    return !pass->unconverted && pass->visit(r, v);
}

static bool each(void *ctx, struct store_value *v)
{
    struct pass *pass = ctx;
    if (!take(pass, v))
        pass->stopped_at = v;
    return !pass->stopped_at;
}

/* Visits each object while the next is on its way to the CPU's cache. */
static bool each_prefetched(void *ctx, struct store_value *v)
{
    struct pass *pass = ctx;
    struct store_value *before = pass->ahead;
    const size_t size = v->key_size + (v->delta_size ? v->delta_size : v->size);
    for (size_t at = 0; at < size && at < PREFETCHED_BYTES; at += CACHE_LINE_BYTES)
        __builtin_prefetch(v->bytes + at, 0, 2);
    pass->ahead = v;
    return !before || each(pass, before);
}

bool walk_some(struct walk *w, bool (*visit)(struct api_request *r, struct store_value *v))
{
    struct pass pass = {.walk = w, .visit = visit, .selects = selection_any(w->selection)};
    store_snapshot_range(w->snapshot, w->from, w->to,
                         w->prefetches && !pass.selects ? each_prefetched : each, &pass);
    if (pass.ahead && !pass.stopped_at)
        each(&pass, pass.ahead);
    if (!pass.stopped_at)
        return !w->request->paced->out.failed;
    const struct str key = store_value_key(pass.stopped_at);
    w->from = str_make(memcpy(w->resume, key.p, key.n), key.n);
    if (pass.unconverted)
        convert_next(w);
    return false;
}
