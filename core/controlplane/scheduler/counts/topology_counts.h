/*
 * Per-domain pod counts for inter-pod affinity and topology spread: how many pods in each topology
 * domain match a term or constraint, and how many pods there have that term. kube-scheduler
 * computes these in PreFilter; here they are updated on each change. Pods with the same query share
 * one instance, whatever their class, and it lives as long as one of them does. Classes and counts
 * are linked through label indexes when the later of the two is created.
 */
#ifndef SCHED_COUNTS_TOPOLOGY_COUNTS_H
#define SCHED_COUNTS_TOPOLOGY_COUNTS_H

#include "controlplane/scheduler/counts/scope.h"
#include "controlplane/scheduler/counts/term_set.h"

enum { SCHED_BY_NODE = INT32_MAX }; /* in place of a topology: each node by itself */

struct sched_query {
    struct sched_term_set *terms;
    uint32_t topology;
    bool staying;              /* without pods that are being deleted */
    struct sched_scope *scope; /* NULL: on all nodes */
    /* The effect of the querying pods on the selected ones. If either is set, the querying pods are
     * counted in `asking`. */
    bool repels;
    int64_t weight;
};

struct sched_topology_counts {
    struct sched_query query;
    struct sched_domain_counts selected, asking;
    uint64_t id;
    struct list members, askers; /* sched_tie.counts_link */
    struct selector_index_entry *places;
};

struct sched_tie {
    struct list class_link, counts_link;
    struct sched_class *class;
    struct sched_topology_counts *topology_counts;
    const void *purpose;
};

/* The counts for a query. The class holds them until it gets others for the same purpose, which is
 * any unique address. NULL: out of memory. */
struct sched_topology_counts *sched_topology_counts_get(struct sched_state *s,
                                                        struct sched_class *class,
                                                        const void *purpose,
                                                        const struct sched_query *query) MUST_CHECK;
/* Recounts if a change was missed after an allocation failure. False: the counts are still wrong.
 */
bool sched_topology_counts_repair(struct sched_state *s, struct sched_topology_counts *c);
uint32_t sched_topology_counts_domain(const struct sched_topology_counts *c,
                                      const struct sched_node *node);
/* Changes whenever a node's count may have changed although the node has not. */
uint64_t sched_topology_counts_digest(const struct sched_state *s,
                                      const struct sched_topology_counts *c,
                                      const struct sched_domain_counts *t);

/* ---- for class.c and state.c ---- */
/* Links a class to the counts that select it: when it is new, and when the labels of its namespace
 * change. */
int sched_topology_counts_add_class(struct sched_state *s, struct sched_class *class) MUST_CHECK;
void sched_topology_counts_remove_class(struct sched_state *s, struct sched_class *class);
/* Applies a change of a share's pod count and terminating count. */
void sched_topology_counts_update(const struct sched_share *share, int count, int ending);

#endif
