/* Watches by prefix. See watch.h. */
#include "controlplane/store/watch.h"

#include <string.h>

#include "lib/base/assert.h"
#include "lib/base/mem.h"

struct watch_facet {
    struct list watches; /* store_watch.facet_link */
    size_t size;
    char text[];
};

struct watch_group {
    struct list watches, narrowed;
    struct map facets; /* of the narrowed ones: text -> struct watch_facet */
    store_facet_fn *facet_of;
    const void *facet_ctx;
    size_t prefix_size;
    char prefix[];
};

struct store_watch {
    struct list link;  /* of its group, or of dead */
    struct list catch; /* of catching; self-linked when live */
    struct watch_index *index;
    struct watch_group *group;
    struct watch_facet *facet; /* NULL: not narrowed */
    struct list facet_link;
    uint64_t next;
    bool dead;
    void (*fn)(void *ctx, const struct store_event *e);
    void *ctx;
};

void watch_index_init(struct watch_index *x, struct history *h)
{
    *x = (struct watch_index){.history = h};
    map_init(&x->groups);
    list_init(&x->catching);
    list_init(&x->dead);
}

bool store_watch_live(const struct store_watch *w)
{
    return !w->dead && list_empty(&w->catch);
}

struct watch_index *watch_index_of(struct store_watch *w)
{
    return w->index;
}

static struct str group_prefix(const struct watch_group *g)
{
    return str_make(g->prefix, g->prefix_size);
}

/* Position of the first entry whose length is at least `length`. */
static size_t length_find(const struct watch_index *x, size_t length)
{
    size_t at = 0;
    while (at < x->length_count && x->lengths[at].length < length)
        at++;
    return at;
}

static uint64_t ending_bit(struct str prefix)
{
    uint64_t ending = 0;
    if (prefix.n >= sizeof ending)
        memcpy(&ending, prefix.p + prefix.n - sizeof ending, sizeof ending);
    return 1ull << (ending * 0x9e3779b97f4a7c15u >> 58);
}

static int length_add(struct watch_index *x, struct str prefix)
{
    const size_t length = prefix.n;
    size_t at = length_find(x, length);
    if (at < x->length_count && x->lengths[at].length == length) {
        x->lengths[at].groups++;
        x->lengths[at].endings |= ending_bit(prefix);
        return 0;
    }
    if (x->length_count == x->length_capacity) {
        size_t capacity = x->length_capacity ? x->length_capacity * 2 : 16;
        struct watch_length *p = mem_realloc(x->lengths, capacity * sizeof(*p));
        if (!p)
            return -E_NOMEM;
        x->lengths = p;
        x->length_capacity = capacity;
    }
    memmove(&x->lengths[at + 1], &x->lengths[at], (x->length_count - at) * sizeof(x->lengths[0]));
    x->lengths[at] = (struct watch_length){(uint32_t)length, 1, ending_bit(prefix)};
    x->length_count++;
    return 0;
}

static void length_drop(struct watch_index *x, size_t length)
{
    size_t at = length_find(x, length);
    ASSERT(at < x->length_count && x->lengths[at].length == length);
    if (--x->lengths[at].groups > 0)
        return;
    x->length_count--;
    memmove(&x->lengths[at], &x->lengths[at + 1],
            (x->length_count - at) * sizeof(x->lengths[0]));
}

static int group_new(struct watch_index *x, struct str prefix, struct watch_group **ret_group)
{
    struct watch_group *g = mem_zalloc(sizeof(*g) + prefix.n);
    if (!g)
        return -E_NOMEM;
    list_init(&g->watches);
    list_init(&g->narrowed);
    g->prefix_size = prefix.n;
    if (prefix.n)
        memcpy(g->prefix, prefix.p, prefix.n);
    int rc = length_add(x, prefix);
    if (rc) {
        mem_free(g);
        return rc;
    }
    rc = map_set(&x->groups, group_prefix(g), g, NULL);
    if (rc) {
        length_drop(x, prefix.n);
        mem_free(g);
        return rc;
    }
    *ret_group = g;
    return 0;
}

static void group_drop_if_empty(struct watch_index *x, struct watch_group *g)
{
    if (!list_empty(&g->watches) || !list_empty(&g->narrowed))
        return;
    map_done(&g->facets, NULL);
    map_remove(&x->groups, group_prefix(g));
    length_drop(x, g->prefix_size);
    mem_free(g);
}

int watch_add(struct watch_index *x, struct str prefix, uint64_t next,
              void (*fn)(void *ctx, const struct store_event *e), void *ctx,
              struct store_watch **ret_watch)
{
    if (prefix.n > STORE_KEY_MAX)
        return -E_BAD_REQUEST;
    struct store_watch *w = mem_alloc(sizeof(*w));
    if (!w)
        return -E_NOMEM;
    struct watch_group *g = map_get(&x->groups, prefix);
    int rc = g ? 0 : group_new(x, prefix, &g);
    if (rc) {
        mem_free(w);
        return rc;
    }
    *w = (struct store_watch){.index = x, .group = g, .next = next, .fn = fn, .ctx = ctx};
    list_push_back(&g->watches, &w->link);
    list_init(&w->catch);
    if (!watch_catching(x))
        x->turn_next = x->history->next;
    if (next < x->history->next)
        list_push_back(&x->catching, &w->catch);
    *ret_watch = w;
    return 0;
}

void store_watch_narrow(struct store_watch *w, store_facet_fn *fn, const void *ctx, struct str facet)
{
    struct watch_group *g = w->group;
    struct watch_facet *f = map_get(&g->facets, facet);
    if (!f) {
        f = mem_alloc(sizeof(*f) + facet.n);
        if (!f || map_set(&g->facets, facet, f, NULL) < 0) {
            mem_free(f);
            return; /* it is told of everything */
        }
        list_init(&f->watches);
        f->size = facet.n;
        memcpy(f->text, facet.p, facet.n);
    }
    g->facet_of = fn;
    g->facet_ctx = ctx;
    w->facet = f;
    list_push_back(&f->watches, &w->facet_link);
    list_remove(&w->link);
    list_push_back(&g->narrowed, &w->link);
}

static void leave_group(struct store_watch *w)
{
    list_remove(&w->link);
    if (!w->facet)
        return;
    list_remove(&w->facet_link);
    if (list_empty(&w->facet->watches))
        mem_free(map_remove(&w->group->facets, str_make(w->facet->text, w->facet->size)));
}

static void reap(struct watch_index *x)
{
    while (x->depth == 0 && !list_empty(&x->dead)) {
        struct store_watch *w = LIST_FIRST(&x->dead, struct store_watch, catch);
        list_remove(&w->catch);
        leave_group(w);
        group_drop_if_empty(x, w->group);
        mem_free(w);
    }
}

void watch_remove(struct watch_index *x, struct store_watch *w)
{
    ASSERT(!w->dead);
    w->dead = true;
    list_remove(&w->catch);
    /* It stays in its group, where a dispatch may be walking, until nobody is. */
    list_push_back(&x->dead, &w->catch);
    reap(x);
}

void watch_index_done(struct watch_index *x)
{
    ASSERT(x->depth == 0);
    struct map_iter it;
    struct str prefix;
    void *value;
    map_iter_init(&x->groups, &it);
    while (map_iter_next(&x->groups, &it, &prefix, &value)) {
        struct watch_group *g = value;
        struct store_watch *w;
        while ((w = LIST_FIRST(&g->watches, struct store_watch, link)) ||
               (w = LIST_FIRST(&g->narrowed, struct store_watch, link))) {
            leave_group(w);
            mem_free(w);
        }
        map_done(&g->facets, NULL);
        mem_free(g);
    }
    map_done(&x->groups, NULL);
    mem_free(x->lengths);
}

static void tell(struct store_watch *w, uint64_t sequence, const struct store_event *e)
{
    /* Not those that catch up, nor those made by a callback for what comes later, nor twice. */
    if (w->dead || w->next > sequence || !list_empty(&w->catch))
        return;
    w->next = sequence + 1;
    w->fn(w->ctx, e);
}

static void facet_tell(struct watch_group *g, struct store_value *v, uint64_t sequence,
                       const struct store_event *e)
{
    struct store_watch *w;
    struct str text;
    if (!v || list_empty(&g->narrowed))
        return;
    if (g->facet_of(g->facet_ctx, v, &text) < 0) {
        LIST_EACH(w, &g->narrowed, link)
            tell(w, sequence, e);
        return;
    }
    struct watch_facet *f = map_get(&g->facets, text);
    if (f)
        LIST_EACH(w, &f->watches, facet_link)
            tell(w, sequence, e);
}

static void group_tell(struct watch_group *g, uint64_t sequence, const struct store_event *e)
{
    struct store_watch *w;
    LIST_EACH(w, &g->watches, link)
        tell(w, sequence, e);
    facet_tell(g, e->previous, sequence, e);
    facet_tell(g, e->value, sequence, e);
}

void watch_dispatch(struct watch_index *x, uint64_t from, uint64_t to)
{
    x->depth++;
    for (uint64_t sequence = from; sequence < to; sequence++) {
        struct store_event e = *history_at(x->history, sequence);
        struct str key = store_event_key(&e);
        for (size_t at = 0; at < x->length_count && x->lengths[at].length <= key.n;) {
            const struct str prefix = str_make(key.p, x->lengths[at].length);
            struct watch_group *g = x->lengths[at].endings & ending_bit(prefix) ? map_get(&x->groups, prefix) : NULL;
            if (g)
                group_tell(g, sequence, &e);
            /* A callback may add prefixes of new lengths. */
            at = g ? length_find(x, prefix.n + 1) : at + 1;
        }
    }
    x->depth--;
    reap(x);
}

static void catch_up_one(struct watch_index *x, struct store_watch *w)
{
    struct str prefix = group_prefix(w->group);
    for (unsigned i = 0; i < WATCH_CATCH_UP_EVENTS && w->next < x->history->next; i++) {
        struct store_event e = *history_at(x->history, w->next);
        w->next = e.sequence + 1;
        if (!str_starts(store_event_key(&e), prefix))
            continue;
        w->fn(w->ctx, &e);
        if (w->dead)
            return;
    }
    if (w->next == x->history->next)
        list_remove(&w->catch);
}

/* On average each watch advances by twice the events that were added since the last turn. */
static uint64_t watches_due(const struct watch_index *x)
{
    uint64_t count = 0;
    for (const struct list *l = x->catching.next; l != &x->catching; l = l->next)
        count++;
    return WATCH_CATCH_UP_WATCHES + count * 2 * (x->history->next - x->turn_next) / WATCH_CATCH_UP_EVENTS;
}

bool watch_catch_up(struct watch_index *x)
{
    const uint64_t due = watches_due(x);
    x->turn_next = x->history->next;
    /* The first ones, once each, and then they go to the back: a callback may add or remove any of them. */
    struct list round;
    list_init(&round);
    x->depth++;
    for (uint64_t n = 0; n < due && !list_empty(&x->catching); n++) {
        struct store_watch *w = LIST_FIRST(&x->catching, struct store_watch, catch);
        list_remove(&w->catch);
        list_push_back(&round, &w->catch);
        catch_up_one(x, w);
    }
    while (!list_empty(&round)) {
        struct list *l = round.next;
        list_remove(l);
        list_push_back(&x->catching, l);
    }
    x->depth--;
    reap(x);
    return watch_catching(x);
}

uint64_t watch_pinned(const struct watch_index *x)
{
    uint64_t pinned = x->history->next;
    const struct store_watch *w;
    LIST_EACH(w, &x->catching, catch)
        if (w->next < pinned)
            pinned = w->next;
    return pinned;
}

bool watch_index_empty(const struct watch_index *x)
{
    return x->length_count == 0;
}
