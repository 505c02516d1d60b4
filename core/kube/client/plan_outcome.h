/* What follows when a plan (controller.h) fails, besides its events and its key's backoff. */
#ifndef CLIENT_PLAN_OUTCOME_H
#define CLIENT_PLAN_OUTCOME_H

#include "kube/client/controller.h"

/* The write that was added last creates what a user has described, such as a pod from a template,
 * and has a plan_event_failed. If a quota, a policy or validation refuses it, that is the user's to
 * fix, and health does not report it (failing_keys.h). */
void plan_may_be_refused(struct plan *p);

/* fn is called with the controller's ctx if the reconcile or any of its writes fails, to give back
 * what the reconcile has reserved. A plan has one. */
void plan_on_failure(struct plan *p, void (*fn)(void *ctx, const char *key));

/* Whether plan_failure says only that the API server was busy or out of reach. */
bool plan_failure_is_transient(const struct plan *p);

#endif
