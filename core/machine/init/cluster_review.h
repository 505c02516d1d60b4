/* Tells the owner where a node does not fit its cluster's CIDRs and domain. The node runs anyway.
 */
#ifndef INIT_CLUSTER_REVIEW_H
#define INIT_CLUSTER_REVIEW_H

#include "lib/ipc/role_env.h"

enum cluster_problem { CLUSTER_CONFIGURATION, CLUSTER_OVERLAP, CLUSTER_PROBLEM__COUNT };

struct cluster_review { /* zeroed at first */
    bool done;
    struct err problems[CLUSTER_PROBLEM__COUNT];
};

/* For `node`, once start.cluster is the cluster's: reports to the log and the console. Later calls
 * do nothing. */
void cluster_review_run(struct cluster_review *r, struct role_env *env);
/* Calls warn for each problem that was found, once. */
void cluster_review_report(struct cluster_review *r,
                           void (*warn)(void *ctx, const char *reason, const char *message),
                           void *ctx);

#endif
