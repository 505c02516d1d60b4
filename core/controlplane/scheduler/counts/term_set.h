/* The terms that a pod must all match to be counted (topology_counts.h). Equal sets are shared, so
 * that terms with many topology keys are kept and matched once, not once for each key. */
#ifndef SCHED_COUNTS_TERM_SET_H
#define SCHED_COUNTS_TERM_SET_H

#include "controlplane/scheduler/state.h"

struct sched_term_set {
    uint32_t refs;
    uint64_t id;
    const struct sched_state *state;
    const struct sched_term *terms; /* only their selectors are used */
    size_t count;
    const struct sched_term *leading;        /* the one to index by */
    const struct sched_namespace *namespace; /* of the querying pod, for terms without namespaces */
    struct {
        uint64_t class, regrouped;
        bool matches;
    } last; /* the last result of sched_term_set_matches */
    struct str key;
    struct arena arena;
};

/* With a reference; NULL: out of memory. count: at least 1. The terms are copied. */
struct sched_term_set *sched_term_set_get(struct sched_state *s, const struct sched_class *querying,
                                          const struct sched_term *terms, size_t count) MUST_CHECK;
void sched_term_set_unref(struct sched_state *s, struct sched_term_set *set); /* accepts NULL */
bool sched_term_set_matches(struct sched_term_set *set, const struct sched_class *class);

#endif
