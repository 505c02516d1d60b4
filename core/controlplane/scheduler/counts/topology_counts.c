/* See topology_counts.h. Invariant: unless marked as failed, each count is the sum of the shares,
 * on known nodes, of the pod classes linked to it. */
#include "controlplane/scheduler/counts/topology_counts.h"

#include "lib/base/limits.h"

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

/* In sched_class.ties. */
static struct str tie_key(const void *const *address)
{
    return str_make((const void *)address, sizeof *address);
}

/* Without a purpose: the class is selected. */
static bool tie_new(struct sched_topology_counts *c, struct sched_class *class, const void *purpose)
{
    struct sched_tie *tie = mem_alloc(sizeof *tie);
    const void *key = purpose ? purpose : c;
    if (!tie || map_set(&class->ties, tie_key(&key), tie, NULL) < 0) {
        mem_free(tie);
        return false;
    }
    *tie = (struct sched_tie){.class = class, .topology_counts = c, .purpose = purpose};
    list_push_back(purpose ? &class->asks : &class->selected_by, &tie->class_link);
    list_push_back(purpose ? &c->askers : &c->members, &tie->counts_link);
    count_class(tie, 1);
    return true;
}

static void tie_free(struct sched_tie *tie)
{
    const void *key = tie->purpose ? tie->purpose : tie->topology_counts;
    map_remove(&tie->class->ties, tie_key(&key));
    count_class(tie, -1);
    list_remove(&tie->class_link);
    list_remove(&tie->counts_link);
    mem_free(tie);
}

/* False: out of memory. */
static bool match(struct sched_topology_counts *c, struct sched_class *class)
{
    const void *key = c;
    if (!sched_term_set_matches(c->query.terms, class) || map_has(&class->ties, tie_key(&key)) ||
        tie_new(c, class, NULL))
        return true;
    c->selected.failed = true;
    return false;
}

/* ---- finding the classes of new counts ---- */

static void offer_class(void *topology_counts, void *class)
{
    match(topology_counts, class);
}

/* ns: "" for all. */
static void search_in(struct sched_state *s, struct sched_topology_counts *c, const char *ns)
{
    char name[LABELS_VALUE];
    size_t count;
    const struct selector *selector = &c->query.terms->leading->selector;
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
    const struct sched_term *t = c->query.terms->leading;
    enum { INDEXED_NAMESPACES = 8 }; /* each has an entry for each value of the selector */
    const bool everywhere = t->selects_namespaces || json_count(t->namespaces) > INDEXED_NAMESPACES;
    if (everywhere || !t->namespaces) {
        search_in(s, c, everywhere ? "" : c->query.terms->namespace->name);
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

struct query_key {
    int64_t numbers[6];
};

static struct str key_of(const struct sched_query *q, struct query_key *room)
{
    *room = (struct query_key){{q->topology, q->staying, q->repels, q->weight,
                                q->scope ? (int64_t)q->scope->id : 0, (int64_t)q->terms->id}};
    return str_make(room, sizeof *room);
}

static void free_if_unused(struct sched_state *s, struct sched_topology_counts *c)
{
    if (!list_empty(&c->askers))
        return;
    while (!list_empty(&c->members))
        tie_free(LIST_OF(c->members.next, struct sched_tie, counts_link));
    forget_counts(s, c);
    map_remove(&s->counts_by_query, key_of(&c->query, &(struct query_key){0}));
    sched_scope_unref(s, c->query.scope);
    sched_term_set_unref(s, c->query.terms);
    mem_free(c);
}

static struct sched_topology_counts *
topology_counts_new(struct sched_state *s, const struct sched_query *q, struct str key)
{
    struct sched_topology_counts *c = mem_alloc(sizeof *c);
    if (!c)
        return NULL;
    *c = (struct sched_topology_counts){.query = *q, .id = ++s->last_id};
    list_init(&c->members);
    list_init(&c->askers);
    q->terms->refs++;
    if (q->scope)
        q->scope->refs++;
    if (map_set(&s->counts_by_query, key, c, NULL) < 0) {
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
    struct query_key room;
    const struct str key = key_of(query, &room);
    struct sched_topology_counts *c = map_get(&s->counts_by_query, key);
    struct sched_tie *tie = map_get(&class->ties, tie_key(&purpose));
    if (tie && tie->topology_counts == c)
        return sched_topology_counts_repair(s, c) ? c : NULL;
    if (tie)
        release(s, tie);
    if (!c && !(c = topology_counts_new(s, query, key)))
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
    map_done(&class->ties, NULL);
}
