/*
 * InterPodAffinity: pods near pods, or away from them, by topology. Required terms filter, in both
 * directions: those of the pod, and the anti-affinity of the pods that are there. Preferred ones score, also in
 * both directions. Source: kubernetes.io, "Inter-pod affinity and anti-affinity".
 */
#include "controlplane/scheduler/counts/topology_counts.h"
#include "controlplane/scheduler/plugins/plugins.h"

/* An existing pod counts for affinity only when it meets all of its terms. */
static bool meets_all(const struct sched_class *own, const struct sched_class *other)
{
    for (size_t i = 0; i < own->affinity.count; i++)
        if (!sched_term_matches(&own->affinity.at[i], own->namespace, other))
            return false;
    return own->affinity.count > 0;
}

static bool sound(struct sched_cycle *c, const struct list *ties)
{
    const struct sched_tie *tie;
    LIST_EACH(tie, ties, class_link)
        if (!sched_topology_counts_repair(c->state, tie->topology_counts))
            return false;
    return true;
}

static uint32_t selected_at(const struct sched_term *t, const struct sched_node *node)
{
    return sched_domain_counts_get(&t->topology_counts->selected, node->domains[t->topology]);
}

static uint32_t asking_at(const struct sched_topology_counts *c, const struct sched_node *node)
{
    return sched_domain_counts_get(&c->asking, sched_topology_counts_domain(c, node));
}

/* ---- filter ---- */

static enum sched_verdict pre_filter(struct sched_part *p)
{
    const struct sched_class *own = p->cycle->pod.class;
    const struct sched_tie *tie;
    bool any = own->affinity.count || own->anti_affinity.count;
    if (!sound(p->cycle, &own->asks) || !sound(p->cycle, &own->selected_by)) {
        sched_reason(p, "out of memory");
        return SCHED_NEVER;
    }
    LIST_EACH(tie, &own->selected_by, class_link)
        any |= tie->topology_counts->query.repels;
    return any ? SCHED_YES : SCHED_SKIP;
}

/* The first of its kind may go anywhere if it meets its own affinity. */
static bool is_near(const struct sched_class *own, const struct sched_node *node)
{
    bool all = true, first = true;
    for (size_t i = 0; i < own->affinity.count; i++) {
        const struct sched_term *t = &own->affinity.at[i];
        if (node->domains[t->topology] == SCHED_NO_DOMAIN)
            return false;
        all = all && selected_at(t, node);
        first = first && !t->topology_counts->selected.domains;
    }
    return all || (first && meets_all(own, own));
}

static bool is_apart(const struct sched_class *own, const struct sched_node *node)
{
    for (size_t i = 0; i < own->anti_affinity.count; i++)
        if (selected_at(&own->anti_affinity.at[i], node))
            return false;
    return true;
}

static bool is_welcome(const struct sched_class *own, const struct sched_node *node)
{
    const struct sched_tie *tie;
    LIST_EACH(tie, &own->selected_by, class_link)
        if (tie->topology_counts->query.repels && asking_at(tie->topology_counts, node))
            return false;
    return true;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    const struct sched_class *own = p->cycle->pod.class;
    if (!is_near(own, node)) {
        sched_reason(p, "node(s) didn't match pod affinity rules");
        return SCHED_NEVER;
    }
    if (!is_apart(own, node)) {
        sched_reason(p, "node(s) didn't match pod anti-affinity rules");
        return SCHED_NO;
    }
    if (!is_welcome(own, node)) {
        sched_reason(p, "node(s) didn't satisfy existing pods anti-affinity rules");
        return SCHED_NO;
    }
    return SCHED_YES;
}

static uint64_t basis(struct sched_part *p, struct buf *key)
{
    const struct sched_class *own = p->cycle->pod.class;
    const struct sched_state *s = p->cycle->state;
    const struct sched_tie *tie;
    uint64_t digest = 0, repelling = 0; /* a sum: ties are in no order */
    for (size_t i = 0; i < own->affinity.count + own->anti_affinity.count; i++) {
        bool near = i < own->affinity.count;
        const struct sched_topology_counts *c = (near ? own->affinity.at[i] : own->anti_affinity.at[i - own->affinity.count]).topology_counts;
        buf_append(key, &c->id, sizeof c->id);
        digest = sched_digest(digest, sched_topology_counts_digest(s, c, &c->selected));
        if (near && c->selected.domains < 2) /* it is the first, or may be once victims have gone */
            digest = sched_digest(digest, c->selected.domains);
    }
    LIST_EACH(tie, &own->selected_by, class_link)
        if (tie->topology_counts->query.repels) {
            repelling += sched_digest(0, tie->topology_counts->id);
            digest += sched_digest(tie->topology_counts->id, sched_topology_counts_digest(s, tie->topology_counts, &tie->topology_counts->asking));
        }
    buf_append(key, &repelling, sizeof repelling);
    buf_putc(key, meets_all(own, own));
    return digest;
}

/* ---- scores ---- */

static enum sched_verdict pre_score(struct sched_part *p, struct sched_node *const *nodes, size_t count)
{
    const struct sched_class *own = p->cycle->pod.class;
    const struct sched_tie *tie;
    (void)nodes, (void)count;
    LIST_EACH(tie, &own->selected_by, class_link)
        if (tie->topology_counts->query.weight)
            return SCHED_YES;
    return own->preferred.count ? SCHED_YES : SCHED_SKIP;
}

static int64_t score(struct sched_part *p, const struct sched_node *node)
{
    const struct sched_class *own = p->cycle->pod.class;
    const struct sched_tie *tie;
    int64_t sum = 0;
    for (size_t i = 0; i < own->preferred.count; i++)
        sum += own->preferred.at[i].weight * selected_at(&own->preferred.at[i], node);
    LIST_EACH(tie, &own->selected_by, class_link)
        sum += tie->topology_counts->query.weight * asking_at(tie->topology_counts, node);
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
        if (sched_term_matches(&other->anti_affinity.at[i], other->namespace, waiting))
            return true;
    return meets_all(waiting, other); /* none is left: it may be the first again */
}

const struct sched_plugin sched_pod_affinity = {
    .name = "InterPodAffinity",
    .weight = 2,
    .changes = SCHED_NODE_CHANGED | SCHED_NODE_GONE | SCHED_POD_REMOVED | SCHED_POD_PLACED | SCHED_POD_CHANGED,
    .pre_filter = pre_filter,
    .filter = filter,
    .basis = basis,
    .pre_score = pre_score,
    .score = score,
    .normalise = normalise,
    .helps = helps,
};
