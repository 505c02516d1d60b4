/* See view.h. */
#include "controlplane/etcd_api/view.h"

#include <stdlib.h>

static void undo(struct view *v, const struct store_event *e)
{
    struct str key = store_value_key(e->value ? e->value : e->previous);
    if (v->seen++ < v->skip || v->failed || !str_starts(key, STR(SPACE_KEYS)))
        return;
    if (v->undo_count == v->undo_capacity) {
        size_t capacity = v->undo_capacity ? 2 * v->undo_capacity : 64;
        struct view_undo *more = mem_realloc(v->undos, capacity * sizeof *more);
        if (!more) {
            v->failed = true;
            return;
        }
        v->undos = more;
        v->undo_capacity = capacity;
    }
    v->undos[v->undo_count] = (struct view_undo){key, e->previous, v->undo_count};
    v->undo_count++;
}

static int undo_after(struct view *v, int64_t revision)
{
    struct store_cursor cursor = {.after = revision};
    struct store_event e;
    int rc;
    if (revision > store_revision(v->store))
        return -E_BAD_REQUEST;
    while ((rc = store_cursor_peek(v->store, STR(SPACE_ALL), &cursor, &e)) > 0 || rc == -E_AGAIN)
        if (rc > 0) {
            undo(v, &e);
            cursor.sequence++;
        }
    return rc;
}

static int by_key(const void *a, const void *b)
{
    const struct view_undo *x = a, *y = b;
    int order = str_cmp(x->key, y->key);
    return order ? order : x->order < y->order ? -1 : 1;
}

/* Of several changes of a key the first says how it was before all of them. */
static void settle(struct view *v)
{
    size_t kept = 0;
    if (v->undo_count > 1)
        qsort(v->undos, v->undo_count, sizeof v->undos[0], by_key);
    for (size_t i = 0; i < v->undo_count; i++)
        if (kept == 0 || !str_eq(v->undos[kept - 1].key, v->undos[i].key))
            v->undos[kept++] = v->undos[i];
    v->undo_count = kept;
}

int view_open(struct store *s, int64_t revision, uint64_t events, struct view *ret_view)
{
    struct view v = {.store = s, .skip = events};
    int rc = 0;
    if (revision != store_revision(s))
        rc = undo_after(&v, revision);
    if (!rc && v.failed)
        rc = -E_NOMEM;
    if (!rc)
        rc = store_snapshot_take(s, &v.snap);
    if (rc) {
        mem_free(v.undos);
        return rc;
    }
    settle(&v);
    *ret_view = v;
    return 0;
}

void view_close(struct view *v)
{
    store_snapshot_release(v->snap);
    mem_free(v->undos);
    *v = (struct view){0};
}

/* Position of the first undo whose key is not less. */
static size_t find(const struct view *v, struct str key)
{
    size_t low = 0, high = v->undo_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (str_cmp(v->undos[middle].key, key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct walk {
    const struct view *view;
    const struct space_range *range;
    size_t at; /* next undo */
    bool (*fn)(void *ctx, struct store_value *value);
    void *ctx;
    bool stopped;
};

/* Undone values with keys less than `key` (NULL: all that are left). */
static void before(struct walk *w, const struct str *key)
{
    const struct view *v = w->view;
    while (!w->stopped && w->at < v->undo_count && space_range_has(w->range, v->undos[w->at].key) &&
           (!key || str_cmp(v->undos[w->at].key, *key) < 0)) {
        struct store_value *value = v->undos[w->at++].value;
        w->stopped = value && !w->fn(w->ctx, value);
    }
}

static bool step(void *ctx, struct store_value *value)
{
    struct walk *w = ctx;
    struct str key = store_value_key(value);
    before(w, &key);
    if (w->stopped)
        return false;
    if (w->at < w->view->undo_count && str_eq(w->view->undos[w->at].key, key))
        value = w->view->undos[w->at++].value;
    w->stopped = value && !w->fn(w->ctx, value);
    return !w->stopped;
}

struct store_value *view_get(const struct view *v, struct str stored_key)
{
    size_t at = find(v, stored_key);
    if (at < v->undo_count && str_eq(v->undos[at].key, stored_key))
        return v->undos[at].value;
    return store_snapshot_get(v->snap, stored_key);
}

void view_range(const struct view *v, const struct space_range *r,
                bool (*fn)(void *ctx, struct store_value *value), void *ctx)
{
    struct walk w = {.view = v, .range = r, .at = find(v, r->from), .fn = fn, .ctx = ctx};
    if (r->one) {
        struct store_value *value = view_get(v, r->from);
        if (value)
            fn(ctx, value);
        return;
    }
    if (str_cmp(r->from, r->to) >= 0)
        return;
    store_snapshot_range(v->snap, r->from, r->to, step, &w);
    if (!w.stopped)
        before(&w, NULL);
}

uint64_t view_count(const struct view *v, const struct space_range *r)
{
    if (r->one)
        return view_get(v, r->from) != NULL;
    uint64_t n = store_snapshot_count(v->snap, r->from, r->to);
    for (size_t i = find(v, r->from); i < v->undo_count && space_range_has(r, v->undos[i].key); i++) {
        n += v->undos[i].value != NULL;
        n -= store_snapshot_get(v->snap, v->undos[i].key) != NULL;
    }
    return n;
}
