/*
 * InterPodAffinity: pods near pods, or away from them, by topology. Required terms filter, in both
 * directions: those of the pod, and the anti-affinity of the pods that are there. Preferred ones score, also in
 * both directions. Source: kubernetes.io, "Inter-pod affinity and anti-affinity".
 */
#include "sched/census.h"
#include "sched/plugins/plugins.h"

/* Pods that a term is about, by domain. */
struct tally {
    const struct sched_term *term;
    int32_t *counts;
    uint32_t domains;
};

struct filter_data {
    struct tally *near, *apart; /* as the pod's own required terms */
    int64_t near_total;
    bool near_itself;   /* the pod meets its own affinity: the first of its kind may go anywhere */
    int32_t **repelled; /* by topology, NULL: none: terms of pods there that keep this one off */
};

/* ---- counting ---- */

static void each_class(const struct sched_cycle *c, const struct sched_term *t,
                       void (*fn)(void *ctx, struct sched_class *), void *ctx)
{
    const struct sched_namespace *own = c->pod.class->namespace;
    struct sched_class *class;
    struct map_iter it;
    void *value;
    if (!t->namespaces && !t->selects_namespaces) {
        LIST_EACH(class, &own->classes, link)
            if (!list_empty(&class->shares) && selector_matches(&t->selector, class->labels))
                fn(ctx, class);
        return;
    }
    map_iter_init(&c->state->namespaces, &it);
    while (map_iter_next(&c->state->namespaces, &it, NULL, &value)) {
        const struct sched_namespace *n = value;
        LIST_EACH(class, &n->classes, link)
            if (!list_empty(&class->shares) && sched_term_matches(t, own, class))
                fn(ctx, class);
    }
}

/* An existing pod counts for affinity only when it meets all of its terms. */
static bool meets_all(const struct sched_class *own, const struct sched_class *other)
{
    for (size_t i = 0; i < own->affinity.count; i++)
        if (!sched_term_matches(&own->affinity.at[i], own->namespace, other))
            return false;
    return own->affinity.count > 0;
}

struct counting {
    const struct sched_state *state;
    struct filter_data *d;
    const struct sched_class *own;
    struct tally *apart; /* NULL: counting for affinity */
};

static void count_class(void *ctx, struct sched_class *class)
{
    struct counting *k = ctx;
    if (k->apart) {
        sched_census_add(k->state, class, k->apart->term->topology, false, k->apart->counts);
        return;
    }
    if (meets_all(k->own, class))
        for (size_t i = 0; i < k->own->affinity.count; i++)
            sched_census_add(k->state, class, k->d->near[i].term->topology, false, k->d->near[i].counts);
}

static int32_t *counts_new(const struct sched_cycle *c, uint32_t topology)
{
    return arena_zalloc(c->arena, c->state->topologies[topology].top * sizeof(int32_t));
}

static struct tally *tallies_new(const struct sched_cycle *c, const struct sched_terms *t)
{
    struct tally *all = arena_zalloc(c->arena, (t->count + 1) * sizeof *all);
    for (size_t i = 0; all && i < t->count; i++) {
        all[i].term = &t->at[i];
        all[i].domains = c->state->topologies[t->at[i].topology].top;
        all[i].counts = counts_new(c, t->at[i].topology);
        if (!all[i].counts)
            return NULL;
    }
    return all;
}

static bool repels(const struct sched_class *there, const struct sched_term *t, const struct sched_class *class)
{
    return sched_term_matches(t, there->namespace, class);
}

/* Anti-affinity of the pods that are there, against this one. */
static int count_repelled(const struct sched_cycle *c, struct filter_data *d)
{
    struct sched_class *there;
    LIST_EACH(there, &c->state->asking, asks_link)
        for (size_t i = 0; i < there->anti_affinity.count && !list_empty(&there->shares); i++) {
            const struct sched_term *t = &there->anti_affinity.at[i];
            if (!repels(there, t, c->pod.class))
                continue;
            if (!d->repelled[t->topology])
                d->repelled[t->topology] = counts_new(c, t->topology);
            if (!d->repelled[t->topology])
                return -E_NOMEM;
            sched_census_add(c->state, there, t->topology, false, d->repelled[t->topology]);
        }
    return 0;
}

/* ---- filter ---- */

/* Pods in nodes without the label count for nothing. */
static void settle_near(const struct sched_class *own, struct filter_data *d)
{
    d->near_total = 0;
    for (size_t i = 0; i < own->affinity.count; i++)
        for (uint32_t k = 1; k < d->near[i].domains; k++)
            d->near_total += d->near[i].counts[k];
}

static enum sched_verdict pre_filter(struct sched_part *p)
{
    struct sched_cycle *c = p->cycle;
    const struct sched_class *own = c->pod.class;
    if (list_empty(&c->state->asking))
        return SCHED_SKIP;
    struct filter_data *d = arena_zalloc(c->arena, sizeof *d);
    if (d) {
        d->near = tallies_new(c, &own->affinity);
        d->apart = tallies_new(c, &own->anti_affinity);
        d->repelled = arena_zalloc(c->arena, c->state->topology_count * sizeof *d->repelled);
    }
    if (!d || !d->near || !d->apart || !d->repelled || count_repelled(c, d) < 0) {
        sched_reason(p, "out of memory");
        return SCHED_NEVER;
    }
    struct counting k = {c->state, d, own, NULL};
    if (own->affinity.count)
        each_class(c, &own->affinity.at[0], count_class, &k);
    for (size_t i = 0; i < own->anti_affinity.count; i++) {
        k.apart = &d->apart[i];
        each_class(c, &own->anti_affinity.at[i], count_class, &k);
    }
    settle_near(own, d);
    d->near_itself = meets_all(own, own);
    p->data = d;
    bool any = own->affinity.count || own->anti_affinity.count;
    for (uint32_t i = 0; i < c->state->topology_count; i++)
        any |= d->repelled[i] != NULL;
    return any ? SCHED_YES : SCHED_SKIP;
}

static bool is_near(const struct sched_class *own, const struct filter_data *d, const struct sched_node *node)
{
    bool all = true;
    for (size_t i = 0; i < own->affinity.count; i++) {
        uint32_t domain = node->domains[d->near[i].term->topology];
        if (domain == SCHED_NO_DOMAIN)
            return false;
        all = all && d->near[i].counts[domain] > 0;
    }
    return all || (d->near_total == 0 && d->near_itself);
}

static bool is_apart(const struct sched_class *own, const struct filter_data *d, const struct sched_node *node)
{
    for (size_t i = 0; i < own->anti_affinity.count; i++) {
        uint32_t domain = node->domains[d->apart[i].term->topology];
        if (domain != SCHED_NO_DOMAIN && d->apart[i].counts[domain] > 0)
            return false;
    }
    return true;
}

static bool is_welcome(const struct sched_cycle *c, const struct filter_data *d, const struct sched_node *node)
{
    for (uint32_t i = 0; i < c->state->topology_count; i++)
        if (d->repelled[i] && node->domains[i] != SCHED_NO_DOMAIN && d->repelled[i][node->domains[i]] > 0)
            return false;
    return true;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    const struct sched_class *own = p->cycle->pod.class;
    const struct filter_data *d = p->data;
    if (!is_near(own, d, node)) {
        sched_reason(p, "node(s) didn't match pod affinity rules");
        return SCHED_NEVER;
    }
    if (!is_apart(own, d, node)) {
        sched_reason(p, "node(s) didn't match pod anti-affinity rules");
        return SCHED_NO;
    }
    if (!is_welcome(p->cycle, d, node)) {
        sched_reason(p, "node(s) didn't satisfy existing pods anti-affinity rules");
        return SCHED_NO;
    }
    return SCHED_YES;
}

static void moved(struct sched_part *p, const struct sched_class *class, const struct sched_node *node, int by,
                  bool ending)
{
    const struct sched_class *own = p->cycle->pod.class;
    struct filter_data *d = p->data;
    (void)ending; /* it is there until it is gone */
    if (meets_all(own, class)) {
        for (size_t i = 0; i < own->affinity.count; i++)
            d->near[i].counts[node->domains[d->near[i].term->topology]] += by;
        settle_near(own, d);
    }
    for (size_t i = 0; i < own->anti_affinity.count; i++)
        if (sched_term_matches(d->apart[i].term, own->namespace, class))
            d->apart[i].counts[node->domains[d->apart[i].term->topology]] += by;
    for (size_t i = 0; i < class->anti_affinity.count; i++) {
        const struct sched_term *t = &class->anti_affinity.at[i];
        if (!repels(class, t, own))
            continue;
        if (!d->repelled[t->topology]) /* of a nominated pod; without memory it counts for nothing */
            d->repelled[t->topology] = counts_new(p->cycle, t->topology);
        if (d->repelled[t->topology])
            d->repelled[t->topology][node->domains[t->topology]] += by;
    }
}

/* ---- scores ---- */

enum { HARD_WEIGHT = 1 }; /* of affinity that pods there require of this one: hardPodAffinityWeight */

enum { SHARE_COST = 8 };  /* visiting a share, in elements of an array */

struct score_data {
    int64_t **by_topology; /* then by domain; NULL: none */
};

struct scoring {
    const struct sched_cycle *cycle;
    struct score_data *d;
    const struct sched_term *term;
    bool any, failed;
};

static void weigh(struct scoring *s, struct sched_class *class, uint32_t topology, int64_t weight)
{
    const struct sched_share *share;
    const struct sched_cycle *c = s->cycle;
    if (list_empty(&class->shares) || weight == 0)
        return;
    if (!s->d->by_topology[topology])
        s->d->by_topology[topology] = arena_zalloc(c->arena, c->state->topologies[topology].top * sizeof(int64_t));
    int64_t *at = s->d->by_topology[topology];
    s->failed |= !at;
    uint32_t domains = c->state->topologies[topology].top;
    int32_t *counts = at && class->share_count * SHARE_COST > domains ? counts_new(c, topology) : NULL;
    if (counts) {
        sched_census_add(c->state, class, topology, false, counts);
        for (uint32_t i = SCHED_NO_DOMAIN + 1; i < domains; i++) {
            at[i] += weight * counts[i];
            s->any |= counts[i] != 0;
        }
        return;
    }
    LIST_EACH(share, &class->shares, class_link)
    {
        if (!at || !share->node->known || share->node->domains[topology] == SCHED_NO_DOMAIN)
            continue;
        at[share->node->domains[topology]] += weight * share->count;
        s->any = true;
    }
}

static void weigh_class(void *ctx, struct sched_class *class)
{
    struct scoring *s = ctx;
    weigh(s, class, s->term->topology, s->term->weight);
}

static enum sched_verdict pre_score(struct sched_part *p, struct sched_node *const *nodes, size_t count)
{
    struct sched_cycle *c = p->cycle;
    const struct sched_class *own = c->pod.class;
    struct sched_class *there;
    struct score_data *d = arena_zalloc(c->arena, sizeof *d);
    struct scoring s = {.cycle = c, .d = d};
    (void)nodes, (void)count;
    if (list_empty(&c->state->asking) || !d)
        return SCHED_SKIP;
    d->by_topology = arena_zalloc(c->arena, c->state->topology_count * sizeof *d->by_topology);
    if (!d->by_topology)
        return SCHED_SKIP;
    for (size_t i = 0; i < own->preferred.count; i++) {
        s.term = &own->preferred.at[i];
        each_class(c, s.term, weigh_class, &s);
    }
    LIST_EACH(there, &c->state->asking, asks_link)
    {
        for (size_t i = 0; i < there->affinity.count; i++)
            if (sched_term_matches(&there->affinity.at[i], there->namespace, own))
                weigh(&s, there, there->affinity.at[i].topology, HARD_WEIGHT);
        for (size_t i = 0; i < there->preferred.count; i++)
            if (sched_term_matches(&there->preferred.at[i], there->namespace, own))
                weigh(&s, there, there->preferred.at[i].topology, there->preferred.at[i].weight);
    }
    p->data = d;
    return s.any && !s.failed ? SCHED_YES : SCHED_SKIP;
}

static int64_t score(struct sched_part *p, const struct sched_node *node)
{
    const struct score_data *d = p->data;
    int64_t sum = 0;
    for (uint32_t i = 0; i < p->cycle->state->topology_count; i++)
        if (d->by_topology[i])
            sum += d->by_topology[i][node->domains[i]];
    return sum;
}

static void normalise(struct sched_part *p, struct sched_node *const *nodes, int64_t *scores, size_t count)
{
    int64_t min = INT64_MAX, max = INT64_MIN;
    (void)p, (void)nodes;
    for (size_t i = 0; i < count; i++) {
        min = scores[i] < min ? scores[i] : min;
        max = scores[i] > max ? scores[i] : max;
    }
    for (size_t i = 0; i < count; i++)
        scores[i] = max > min ? (int64_t)(SCHED_SCORE_MAX * ((double)(scores[i] - min) / (double)(max - min))) : 0;
}

/* ---- hints ---- */

/* A pod that came may be one to be near of; one that went, one to be away from. */
static bool helps(void *self, const struct sched_class *waiting, const struct sched_event *event)
{
    const struct sched_class *other = event->class;
    (void)self;
    if (event->change == SCHED_POD_PLACED)
        return meets_all(waiting, other);
    if (event->change != SCHED_POD_REMOVED)
        return true;
    for (size_t i = 0; i < waiting->anti_affinity.count; i++)
        if (sched_term_matches(&waiting->anti_affinity.at[i], waiting->namespace, other))
            return true;
    for (size_t i = 0; i < other->anti_affinity.count; i++)
        if (repels(other, &other->anti_affinity.at[i], waiting))
            return true;
    return meets_all(waiting, other); /* none is left: it may be the first again */
}

const struct sched_plugin sched_pod_affinity = {
    .name = "InterPodAffinity",
    .weight = 2,
    .changes = SCHED_NODE_CHANGED | SCHED_POD_REMOVED | SCHED_POD_PLACED | SCHED_POD_CHANGED,
    .pre_filter = pre_filter,
    .filter = filter,
    .moved = moved,
    .pre_score = pre_score,
    .score = score,
    .normalise = normalise,
    .helps = helps,
};
