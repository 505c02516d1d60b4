/*
 * By what pods without constraints of their own are spread: the selectors of their services and of the
 * ReplicaSet, StatefulSet or ReplicationController that made them.
 */
#ifndef SCHED_PLUGINS_SPREAD_DEFAULT_H
#define SCHED_PLUGINS_SPREAD_DEFAULT_H

#include "controlplane/scheduler/plugin.h"

struct spread_default;

int spread_default_new(struct cache_set *caches, struct spread_default **ret_d) MUST_CHECK;
void spread_default_free(struct spread_default *d);
/* All of them must match; their number, 0: nothing is known by which to spread. Valid until the next call,
 * or a change of a Service. */
size_t spread_default_selectors(struct spread_default *d, const struct sched_class *class,
                                const struct selector **ret_selectors);

#endif
