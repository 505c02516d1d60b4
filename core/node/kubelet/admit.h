/* May this pod run here? The scheduler thought so; the node decides on what it really has. */
#ifndef NODE_ADMIT_H
#define NODE_ADMIT_H

#include "node/kubelet/types.h"

/* 0, or -E_FORBIDDEN with upstream's reason ("OutOfcpu", "NodeAffinity") and message. One that was here before
 * is not asked again; a critical one ends others to make room. */
int admit_check(struct step *s, const char **ret_reason, struct err *err) MUST_CHECK;
/* May it have the requests that its spec has now? -E_AGAIN: not beside the other pods; -E_LIMIT: never here. */
int admit_resize(struct step *s, struct err *err) MUST_CHECK;
/* -E_LIMIT, with the remedy, if the admitted pods no longer fit because less is allocatable now. */
int admit_check_all(const struct node *n, struct err *err) MUST_CHECK;
/* -E_FORBIDDEN, with the remedy, if the settings would reject a pod that was already running when the kubelet
 * started. -E_AGAIN: a RuntimeClass is being fetched. */
int admit_check_recovered(struct node *n, struct err *err) MUST_CHECK;
bool admit_counts(const struct pod *p); /* its requests are taken from what the node has */
int admit_sysctls(struct step *s, struct err *err) MUST_CHECK; /* sysctls.c */

#endif
