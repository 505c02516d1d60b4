/* How many pods of a class are in each domain of a topology. For a class that is on many nodes the
 * answer is kept and follows each change, so that placing a workload's next pod does not visit all
 * the nodes of those before it. */
#ifndef SCHED_CENSUS_H
#define SCHED_CENSUS_H

#include "sched/state.h"

enum { SCHED_BY_NODE = INT32_MAX }; /* in place of a topology: by sched_node.index */

/* Adds the class's pods on known nodes to counts, which has an element for each domain.
 * staying: without those that are being deleted. */
void sched_census_add(const struct sched_state *s, struct sched_class *class, uint32_t topology,
                      bool staying, int32_t *counts);
/* For state.c: a share's count and ending have changed by so much. */
void sched_census_moved(const struct sched_state *s, const struct sched_share *share, int count,
                        int ending);
void sched_census_forget(struct sched_class *class);

#endif
