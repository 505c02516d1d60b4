/* See topology_counts.h. Invariant: unless marked as failed, each count is the sum of the shares,
 * on known nodes, of the pod classes linked to it. */
#include "sched/counts/topology_counts.h"

#include "base/limits.h"

uint32_t sched_topology_counts_domain(const struct sched_topology_counts *c,
                                      const struct sched_node *node)
{
    return c->query.topology == SCHED_BY_NODE ? node->id : node->domains[c->query.topology];
}

uint64_t sched_topology_counts_digest(const struct sched_state *s,
                                      const struct sched_topology_counts *c,
                                      const struct sched_domain_counts *t)
{
    const struct sched_topology *topology = &s->topologies[c->query.topology];
    return topology->nodes == topology->domains.count ? s->regrouped : ~t->digest;
}

/* ---- ties ---- */

static void count_share(const struct sched_tie *tie, const struct sched_node *node, int count,
                        int ending)
{
    struct sched_topology_counts *c = tie->topology_counts;
    const struct sched_query *q = &c->query;
    if (!node->known || (tie->purpose && !q->repels && !q->weight) ||
        (q->scope && !sched_scope_has(q->scope, node)))
        return;
    sched_domain_counts_add(tie->purpose ? &c->asking : &c->selected,
                            sched_topology_counts_domain(c, node),
                            q->staying ? count - ending : count);
}

void sched_topology_counts_update(const struct sched_share *share, int count, int ending)
{
    const struct sched_tie *tie;
    LIST_EACH (tie, &share->class->selected_by, class_link) {
        count_share(tie, share->node, count, ending);
    }
    LIST_EACH (tie, &share->class->asks, class_link) {
        count_share(tie, share->node, count, ending);
    }
}

static void count_class(const struct sched_tie *tie, int sign)
{
    const struct sched_share *share;
    LIST_EACH (share, &tie->class->shares, class_link) {
        count_share(tie, share->node, sign * (int)share->count, sign * (int)share->ending);
    }
}

/* Without a purpose: the class is selected. */
static bool tie_new(struct sched_topology_counts *c, struct sched_class *class, const void *purpose)
{
    struct sched_tie *tie = mem_alloc(sizeof *tie);
    if (!tie)
        return false;
    *tie = (struct sched_tie){.class = class, .topology_counts = c, .purpose = purpose};
    list_push_back(purpose ? &class->asks : &class->selected_by, &tie->class_link);
    list_push_back(purpose ? &c->askers : &c->members, &tie->counts_link);
    count_class(tie, 1);
    return true;
}

static void tie_free(struct sched_tie *tie)
{
    count_class(tie, -1);
    list_remove(&tie->class_link);
    list_remove(&tie->counts_link);
    mem_free(tie);
}

/* False: out of memory. */
static bool match(struct sched_topology_counts *c, struct sched_class *class)
{
    const struct sched_tie *tie;
    for (size_t i = 0; i < c->query.term_count; i++)
        if (!sched_term_matches(&c->query.terms[i], c->namespace, class))
            return true;
    LIST_EACH (tie, &class->selected_by, class_link) {
        if (tie->topology_counts == c)
            return true;
    }
    if (tie_new(c, class, NULL))
        return true;
    c->selected.failed = true;
    return false;
}

/* ---- finding the classes of new counts ---- */

/* Of the selectors of services and an owner, the last is the narrowest. */
static const struct sched_term *leading(const struct sched_topology_counts *c)
{
    return &c->query.terms[c->query.term_count - 1];
}

static void offer_class(void *topology_counts, void *class)
{
    match(topology_counts, class);
}

/* ns: "" for all. */
static void search_in(struct sched_state *s, struct sched_topology_counts *c, const char *ns)
{
    char name[LABELS_VALUE];
    size_t count;
    const struct selector *selector = &leading(c)->selector;
    const struct selector_term *t = selector_index_rarest(&s->class_index, "", selector, &count);
    if (selector->nothing)
        return;
    c->selected.failed |=
        selector_index_add_selector(&s->counts_index, ns, selector, c, &c->places) < 0;
    if (selector_index_count(&s->class_index, ns) < count) {
        selector_index_each(&s->class_index, ns, offer_class, c);
        return;
    }
    for (uint32_t i = 0; i < t->value_count; i++)
        selector_index_each(&s->class_index, labels_value(name, "", t->key, t->values[i]),
                            offer_class, c);
}

static void search(struct sched_state *s, struct sched_topology_counts *c)
{
    const struct sched_term *t = leading(c);
    if (t->selects_namespaces || !t->namespaces) {
        search_in(s, c, t->selects_namespaces ? "" : c->namespace->name);
        return;
    }
    for (const struct json *ns = json_first(t->namespaces); ns; ns = ns->next)
        search_in(s, c, json_cstr(ns));
}

static void forget_counts(struct sched_state *s, struct sched_topology_counts *c)
{
    selector_index_remove(&s->counts_index, &c->places);
    sched_domain_counts_clear(&c->selected);
    sched_domain_counts_clear(&c->asking);
}

bool sched_topology_counts_repair(struct sched_state *s, struct sched_topology_counts *c)
{
    const struct sched_tie *tie;
    if (!c->selected.failed && !c->asking.failed)
        return true;
    c->id = ++s->last_id; /* invalidates results derived from it */
    forget_counts(s, c);
    LIST_EACH (tie, &c->members, counts_link) {
        count_class(tie, 1);
    }
    LIST_EACH (tie, &c->askers, counts_link) {
        count_class(tie, 1);
    }
    search(s, c);
    return !c->selected.failed && !c->asking.failed;
}

/* ---- lifecycle ---- */

static void write_selector(struct buf *key, const struct selector *selector)
{
    buf_putc(key, selector->nothing ? '\t' : '\n');
    selector_write(key, selector);
}

static void write_key(struct buf *key, const struct sched_class *class, const struct sched_query *q)
{
    const int64_t numbers[] = {q->topology, q->staying, q->repels, q->weight,
                               q->scope ? (int64_t)q->scope->id : 0};
    buf_append(key, numbers, sizeof numbers);
    for (const struct sched_term *t = q->terms; t < q->terms + q->term_count; t++) {
        write_selector(key, &t->selector);
        buf_putc(key, '@');
        if (t->namespaces)
            json_write(key, t->namespaces);
        if (t->selects_namespaces)
            write_selector(key, &t->namespace_selector);
        else if (!t->namespaces)
            buf_puts(key, class->namespace->name);
        buf_putc(key, ';');
    }
}

static void *copy_of(struct arena *a, const void *from, size_t bytes)
{
    return arena_strndup(a, from, bytes);
}

static void own_selector(struct arena *a, struct selector *s)
{
    struct selector_term *terms = copy_of(a, s->terms, s->term_count * sizeof *terms);
    s->terms = terms;
    for (struct selector_term *t = terms; t && t < terms + s->term_count; t++) {
        struct str *values = copy_of(a, t->values, t->value_count * sizeof *values);
        t->key = arena_str(a, t->key);
        t->values = values;
        for (uint32_t i = 0; values && i < t->value_count; i++)
            values[i] = arena_str(a, values[i]);
    }
}

static void free_if_unused(struct sched_state *s, struct sched_topology_counts *c)
{
    if (!list_empty(&c->askers))
        return;
    while (!list_empty(&c->members))
        tie_free(LIST_OF(c->members.next, struct sched_tie, counts_link));
    forget_counts(s, c);
    map_remove(&s->counts_by_query, c->key);
    sched_scope_unref(s, c->query.scope);
    arena_done(&c->arena);
    mem_free(c);
}

static struct sched_topology_counts *topology_counts_new(struct sched_state *s,
                                                         const struct sched_class *class,
                                                         const struct sched_query *q,
                                                         struct str key)
{
    struct sched_topology_counts *c = mem_alloc(sizeof *c);
    if (!c)
        return NULL;
    *c = (struct sched_topology_counts){
        .query = *q, .id = ++s->last_id, .namespace = class->namespace};
    list_init(&c->members);
    list_init(&c->askers);
    arena_init(&c->arena, LIMIT_REQUEST_ARENA);
    if (q->scope)
        q->scope->refs++;
    struct sched_term *terms = copy_of(&c->arena, q->terms, q->term_count * sizeof *terms);
    for (struct sched_term *t = terms; t && t < terms + q->term_count; t++) {
        own_selector(&c->arena, &t->selector);
        own_selector(&c->arena, &t->namespace_selector);
        t->namespaces = t->namespaces ? json_clone(&c->arena, t->namespaces) : NULL;
    }
    c->query.terms = terms;
    c->key = arena_str(&c->arena, key);
    if (c->arena.failed || map_set(&s->counts_by_query, key, c, NULL) < 0) {
        free_if_unused(s, c);
        return NULL;
    }
    search(s, c);
    return c;
}

static void release(struct sched_state *s, struct sched_tie *tie)
{
    struct sched_topology_counts *c = tie->topology_counts;
    tie_free(tie);
    free_if_unused(s, c);
}

struct sched_topology_counts *sched_topology_counts_get(struct sched_state *s,
                                                        struct sched_class *class,
                                                        const void *purpose,
                                                        const struct sched_query *query)
{
    struct buf key CLEANUP_BUF = {0};
    struct sched_tie *tie;
    buf_init(&key, LIMIT_REQUEST_ARENA);
    write_key(&key, class, query);
    if (key.failed)
        return NULL;
    struct sched_topology_counts *c = map_get(&s->counts_by_query, buf_str(&key));
    LIST_EACH (tie, &class->asks, class_link) {
        if (tie->purpose != purpose)
            continue;
        if (tie->topology_counts == c)
            return sched_topology_counts_repair(s, c) ? c : NULL;
        release(s, tie);
        break;
    }
    if (!c && !(c = topology_counts_new(s, class, query, buf_str(&key))))
        return NULL;
    if (sched_topology_counts_repair(s, c) && tie_new(c, class, purpose))
        return c;
    free_if_unused(s, c);
    return NULL;
}

/* ---- finding the counts of a new class ---- */

struct entry {
    struct sched_class *class;
    int rc;
};

static void offer_topology_counts(void *entry, void *topology_counts)
{
    struct entry *e = entry;
    if (!match(topology_counts, e->class))
        e->rc = -E_NOMEM;
}

static void unselect(struct sched_class *class)
{
    while (!list_empty(&class->selected_by))
        tie_free(LIST_OF(class->selected_by.next, struct sched_tie, class_link));
}

int sched_topology_counts_add_class(struct sched_state *s, struct sched_class *class)
{
    struct entry e = {class, 0};
    unselect(class);
    selector_index_candidates(&s->counts_index, class->namespace->name, class->labels,
                              offer_topology_counts, &e);
    selector_index_candidates(&s->counts_index, "", class->labels, offer_topology_counts, &e);
    return e.rc;
}

void sched_topology_counts_remove_class(struct sched_state *s, struct sched_class *class)
{
    unselect(class);
    while (!list_empty(&class->asks))
        release(s, LIST_OF(class->asks.next, struct sched_tie, class_link));
}
