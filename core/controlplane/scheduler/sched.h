/*
 * The scheduler: takes pods without a node in the order of their importance, chooses a node for each, makes
 * room by ending less important pods when there is none, and binds.
 *
 *            new, changed                 chosen, bound
 *   (pod) ------------------> ACTIVE ------------------------> TAKEN --seen bound--> (gone)
 *     |                        ^   \                             |
 *     | gates                  |    \ no node will do            | something went wrong
 *     v                        |     v                           v
 *   GATED --changed itself-----+   UNSCHEDULABLE               ERROR (1 s doubling to 10 s) --> ACTIVE
 *                              |     |
 *                              +-----+ something changed that a plugin says may help; within the pod's
 *                                      back-off it is BACKOFF, behind all that are active
 *
 * A pod bound here counts as placed at once ("assumed"), before its binding shows in the cache.
 *
 * Source: kubernetes.io, "Kubernetes Scheduler" and "Scheduling Framework".
 */
#ifndef SCHED_SCHED_H
#define SCHED_SCHED_H

#include "kube/client/cache.h"

struct sched;
struct url_client;

struct sched_options { /* all of it outlives the scheduler */
    struct client *client;
    struct cache_set *caches;
    const struct json *config; /* `scheduler` of keelson.yaml, checked; NULL: the default profile */
    struct url_client *http;   /* to reach extenders */
    const struct zone_files *zones; /* for device selectors; may be NULL */
    bool standby; /* it follows the caches, but tries no pod and writes nothing until sched_activate */
};

/* *ret_sched is NULL if the scheduler must not run (loop/activity.h). */
int sched_new(const struct sched_options *o, struct sched **ret_sched, struct err *err) MUST_CHECK;
void sched_free(struct sched *s);
/* Ends the standby. The caches must have seen all that the previous scheduler wrote (client/catch_up.h). */
void sched_activate(struct sched *s);
/* Whether the pods with these UIDs would be replaced on other nodes if they were deleted; the first get the room
 * first. Each element of ret_refusals becomes NULL if so, or else the reason. Accepts NULL for s. -E_NOMEM. */
int sched_try_moves(struct sched *s, struct arena *a, const char *const *uids, size_t count,
                    const char **ret_refusals) MUST_CHECK;
/* Appends scheduler_* in Prometheus' text format. Accepts NULL. */
void sched_write_metrics(const struct sched *s, struct buf *out);

#endif
