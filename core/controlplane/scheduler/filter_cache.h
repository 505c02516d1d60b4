/*
 * Cache of per-node Filter results, for pods that fit on few nodes or none. The first such pod is
 * checked against all nodes. Later pods that are equivalent for those filters (sched_plugin.basis)
 * are checked only against nodes that passed or have changed since. A cache covers the first N
 * filter plugins of a cycle; the rest run every time.
 */
#ifndef SCHED_FILTER_CACHE_H
#define SCHED_FILTER_CACHE_H

#include "controlplane/scheduler/cycle.h"

enum sched_filter_result {
    SCHED_PASSED,
    SCHED_PREEMPTIBLE, /* preempting other pods may help */
    SCHED_FILTER_RESULTS,
};

/* The cache that saves this cycle the most work, brought up to date; or NULL. */
struct sched_filter_cache *sched_filter_cache_find(struct sched_cycle *c);
/* After a search that found `found` nodes: creates a cache that would have avoided most of its
 * rejections, if that can improve on `had` (which may be NULL). */
struct sched_filter_cache *
sched_filter_cache_new(struct sched_cycle *c, const struct sched_filter_cache *had, size_t found);
/* Frees all but the `kept` most recently used. */
void sched_filter_caches_trim(struct sched_state *s, size_t kept);

/* These treat NULL as a cache without nodes. */
size_t sched_filter_cache_count(const struct sched_filter_cache *v,
                                enum sched_filter_result result);
/* Iterates round-robin over the nodes with this result; there must be at least one. */
struct sched_node *sched_filter_cache_next(struct sched_filter_cache *v,
                                           enum sched_filter_result result);
/* Adds the reasons of the rejected nodes to `to`, and the rejecting plugins to the cycle. */
void sched_filter_cache_refusals(const struct sched_filter_cache *v, struct sched_cycle *c,
                                 struct sched_reasons *to);
/* Records that preemption cannot help on a node, according to plugin `part` (SCHED_PLUGINS: none).
 * True: the node is skipped until it changes. */
bool sched_filter_cache_give_up(struct sched_filter_cache *v, const struct sched_node *node,
                                size_t part, const struct sched_reasons *why);
/* Adds the reasons of all such nodes, and returns their number. */
size_t sched_filter_cache_given_up(const struct sched_filter_cache *v, struct sched_reasons *to);

/* A hash shared by pods that the rejecting plugins treat alike; 0: unknown. */
uint64_t sched_refusal_hash(struct sched_cycle *c);

#endif
