/* See census.h. What is kept holds for one sched_state.layout, and is dropped when met in another.
 */
#include "sched/census.h"

enum { DOMAINS_A_SHARE = 64 }; /* with more, walking the shares is cheaper than keeping counts */

struct sched_census {
    struct sched_census *next;
    uint64_t layout;
    uint32_t topology;
    bool staying;
    int32_t counts[];
};

static size_t domain_of(const struct sched_node *node, uint32_t topology)
{
    return topology == SCHED_BY_NODE ? node->index : node->domains[topology];
}

void sched_census_forget(struct sched_class *class)
{
    while (class->census) {
        struct sched_census *c = class->census;
        class->census = c->next;
        mem_free(c);
    }
}

static struct sched_census *kept(const struct sched_state *s, struct sched_class *class)
{
    if (class->census && class->census->layout != s->layout)
        sched_census_forget(class);
    return class->census;
}

void sched_census_moved(const struct sched_state *s, const struct sched_share *share, int count,
                        int ending)
{
    for (struct sched_census *c = kept(s, share->class); c && share->node->known; c = c->next)
        c->counts[domain_of(share->node, c->topology)] += count - (c->staying ? ending : 0);
}

static void walk(const struct sched_class *class, uint32_t topology, bool staying, int32_t *counts)
{
    const struct sched_share *share;
    LIST_EACH(share, &class->shares, class_link)
    if (share->node->known)
        counts[domain_of(share->node, topology)] +=
            (int32_t)(share->count - (staying ? share->ending : 0));
}

void sched_census_add(const struct sched_state *s, struct sched_class *class, uint32_t topology,
                      bool staying, int32_t *counts)
{
    size_t domains = topology == SCHED_BY_NODE ? s->known_count : s->topologies[topology].top;
    struct sched_census *c = kept(s, class);
    while (c && (c->topology != topology || c->staying != staying))
        c = c->next;
    if (!c) {
        if (class->share_count * DOMAINS_A_SHARE >= domains)
            c = mem_zalloc(sizeof *c + domains * sizeof c->counts[0]);
        if (!c) {
            walk(class, topology, staying, counts);
            return;
        }
        *c = (struct sched_census){class->census, s->layout, topology, staying};
        class->census = c;
        walk(class, topology, staying, c->counts);
    }
    for (size_t i = 0; i < domains; i++)
        counts[i] += c->counts[i];
}
