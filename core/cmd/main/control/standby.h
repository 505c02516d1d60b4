/*
 * The standby scheduler of a follower. In a large cluster, reading all pods takes seconds, so a
 * follower keeps a scheduler that follows them and writes nothing. It has caches of its own, and
 * therefore does not wait for those of the controllers when its replica becomes the leader.
 *
 *   NONE --follows, and there are min_pods--> STANDBY --promote--> CATCHING UP --> ACTIVE
 *     ^                                                                 |            |
 *     +----------------------------- demote ----------------------------+------------+
 */
#ifndef MAIN_CONTROL_STANDBY_H
#define MAIN_CONTROL_STANDBY_H

#include "controlplane/api/api.h"
#include "controlplane/store/store.h"
#include "lib/ipc/role_env.h"

/* With fewer pods, a new leader fills its caches in a fraction of the time of an election. */
enum { STANDBY_MIN_PODS = 1000 };

struct sched;
struct standby;

struct standby_options { /* all of it outlives the standby */
    struct role_env *env;
    struct api *api;
    struct store *store;
    uint64_t min_pods;
};

int standby_new(const struct standby_options *o, struct standby **ret_standby,
                struct err *err) MUST_CHECK;
void standby_free(struct standby *s); /* accepts NULL */

/* The first election is over. Until then there is no standby: this replica may be about to win. */
void standby_enable(struct standby *s);

/* This replica leads. The scheduler places pods as soon as its caches have caught up, and is
 * borrowed until standby_demote. NULL: there is none, so the leader has to start its own. */
struct sched *standby_promote(struct standby *s);
/* Frees a promoted scheduler, whose decisions under way must not outlive the term. */
void standby_demote(struct standby *s);

#endif
