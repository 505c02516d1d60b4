/* How a node learns its cluster's CIDRs and domain (lib/ipc/cluster_net.h). */
#ifndef JOIN_CLUSTER_LEARN_H
#define JOIN_CLUSTER_LEARN_H

#include "kube/client/client.h"
#include "lib/base/backoff.h"
#include "lib/ipc/role_env.h"

/* Passes the cluster's values to the supervisor. 0: this process has them already. -E_AGAIN: it is
 * about to be restarted with them. -E_CONFLICT, with the remedy: the node is new to the cluster and
 * its keelson.yaml has other values, so it must not become part of it. */
int cluster_adopt(struct role_env *env, const struct cluster_net *c, struct err *err) MUST_CHECK;
/* The same for the response to a GET of CLUSTER_NET_PATH; -E_UNAVAILABLE if it has no values. */
int cluster_adopt_response(struct role_env *env, const struct client_reply *reply,
                           struct err *err) MUST_CHECK;

/* Requests the values until it has them. Zeroed at first; the members are the module's. */
struct cluster_learner {
    struct role_env *env;
    struct client *client;
    struct client_call *call;
    struct loop_timer timer;
    struct backoff backoff;
    bool may_assume, refused;
    void (*ready)(void *ctx);
    void *ctx;
};

/* `ready` runs once, from the loop, when start.cluster turns out to be right, or with may_assume
 * when the API does not respond. A later call only requests the values again. */
void cluster_learner_start(struct cluster_learner *l, struct role_env *env, struct client *client,
                           bool may_assume, void (*ready)(void *ctx), void *ctx);
void cluster_learner_done(struct cluster_learner *l); /* before the client is freed */

#endif
