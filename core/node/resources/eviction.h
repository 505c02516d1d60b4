/*
 * Keeping the machine alive when it is short of something. Of the disk, what ended pods and unused
 * images take goes first. Then one pod at a time is evicted, and the machine is measured again when
 * that one is cleared away. Critical pods are never chosen.
 */
#ifndef NODE_RESOURCES_EVICTION_H
#define NODE_RESOURCES_EVICTION_H

#include "node/resources/pressure.h"
#include "node/types.h"

int eviction_new(struct node *n, const struct json *settings,
                 struct eviction **ret_eviction) MUST_CHECK;
void eviction_free(struct eviction *e);                                /* accepts NULL */
void eviction_look(struct eviction *e, const struct machine_usage *u); /* at each tick */
bool eviction_condition(const struct eviction *e, enum pressure_condition condition);
/* -E_FORBIDDEN for a new pod that would make a pressure worse. */
int eviction_lets_in(struct step *s, struct err *err) MUST_CHECK;

/* ephemeral.c: evicts a pod that has more on the disk than its own limits say. */
bool ephemeral_is_limited(const struct json *spec);
void ephemeral_check(struct pod *p);

#endif
