/*
 * How many of the pods that a term or a spread constraint selects are in each domain, and how many
 * pods there have that term. Pods that ask the same share one census, whatever their class; it
 * lives as long as one of them and follows each change. Classes and censuses find each other by
 * label, when the later of the two is made.
 */
#ifndef SCHED_COUNTS_CENSUS_H
#define SCHED_COUNTS_CENSUS_H

#include "sched/counts/scope.h"

enum { SCHED_BY_NODE = INT32_MAX }; /* in place of a topology: each node by itself */

struct sched_query {
    const struct sched_term *terms; /* a pod must meet all; of each only what selects is regarded */
    size_t term_count;              /* at least 1 */
    uint32_t topology;
    bool staying;              /* without pods that are being deleted */
    struct sched_scope *scope; /* NULL: on all nodes */
    /* What pods that ask it mean for those it selects. With either, they are counted in `asking`.
     */
    bool repels;
    int64_t weight;
};

struct sched_census {
    struct sched_query query;
    struct sched_tally selected, asking;
    uint64_t id;
    const struct sched_namespace *namespace; /* of who asks, where a term names none */
    struct arena arena;
    struct str key;
    struct list members, askers; /* sched_tie.census_link */
    struct shelved *places;
};

struct sched_tie {
    struct list class_link, census_link;
    struct sched_class *class;
    struct sched_census *census;
    const void *purpose;
};

/* The census of a query. The class holds it until it asks another for that purpose, which is any
 * address. NULL: out of memory. */
struct sched_census *sched_census_ask(struct sched_state *s, struct sched_class *class,
                                      const void *purpose,
                                      const struct sched_query *query) MUST_CHECK;
/* Counts anew if a change was missed for lack of memory. False: the counts are still wrong. */
bool sched_census_sound(struct sched_state *s, struct sched_census *c);
uint32_t sched_census_domain(const struct sched_census *c, const struct sched_node *node);
/* Differs whenever a node's number in one of its tallies may have changed though the node has not.
 */
uint64_t sched_census_digest(const struct sched_state *s, const struct sched_census *c,
                             const struct sched_tally *t);

/* ---- for class.c and state.c ---- */
/* Finds the censuses that select a class: when it is new, and when its namespace has other labels.
 */
int sched_census_enter(struct sched_state *s, struct sched_class *class) MUST_CHECK;
void sched_census_leave(struct sched_state *s, struct sched_class *class);
/* A share's count and ending change by so much. */
void sched_census_moved(const struct sched_share *share, int count, int ending);

#endif
