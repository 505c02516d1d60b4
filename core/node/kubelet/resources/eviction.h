/*
 * The eviction manager (node-pressure eviction). Under disk pressure, deleted volumes are purged
 * first, and then terminated pods and unused images are reclaimed. Then one pod at a time is
 * evicted, and the node is measured again once that pod is cleaned up. Critical pods are never
 * evicted, nor under disk pressure pods that hold too little of the disk to matter.
 */
#ifndef NODE_RESOURCES_EVICTION_H
#define NODE_RESOURCES_EVICTION_H

#include "kube/health/pressure.h"
#include "node/kubelet/types.h"

enum { EVICTION_POD_GRACE_S = 30 }; /* of a soft eviction, by default */

int eviction_new(struct node *n, const struct json *settings,
                 struct eviction **ret_eviction) MUST_CHECK;
void eviction_free(struct eviction *e);                                /* accepts NULL */
void eviction_sync(struct eviction *e, const struct machine_usage *u); /* at each tick */
bool eviction_condition(const struct eviction *e, enum pressure_condition condition);
/* Of that condition. If no pod is worth evicting, it says what holds the disk. */
const char *eviction_message(const struct eviction *e, enum pressure_condition condition);
/* -E_FORBIDDEN for a new pod that would make a pressure worse. */
int eviction_admit_pod(struct step *s, struct err *err) MUST_CHECK;

/* ephemeral.c: evicts a pod that has more on the disk than its own limits say. */
bool ephemeral_is_limited(const struct json *spec);
void ephemeral_check(struct pod *p);

#endif
