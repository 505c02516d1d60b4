/* Reports what the runtime has found missing on the host (lib/port/host_feature.h): in the Node's
 * status, and as an event on each pod that it affects. */
#ifndef NODE_STATUS_HOST_FEATURES_H
#define NODE_STATUS_HOST_FEATURES_H

#include "lib/port/host_feature.h"
#include "node/kubelet/types.h"

struct host_findings { /* starts zeroed */
    char *text;        /* NULL until the runtime has reported */
    uint64_t missing;
};

struct host_findings *node_host_findings(const struct node *n); /* node.c keeps and frees them */

void host_features_checked(void *node, const char *findings); /* for runtime_events */
/* False also for a feature that this node's settings do not use. */
bool host_features_lack(const struct node *n, enum host_feature_id id);
/* No container can start, and none runs: being NotReady then disturbs nothing. */
bool host_features_prevent_ready(const struct node *n);
/* The features of at least this severity, as HEALTH_HOST_REASON describes; NULL: none. */
const char *host_features_message(const struct node *n, struct arena *a, enum host_severity min);
/* Warns the pod once of each feature. */
void host_features_sync(struct step *s);

#endif
