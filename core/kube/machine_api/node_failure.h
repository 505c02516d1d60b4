/* The periods after a node's failure, and which nodes may get the short ones. See
 * docs/operate/node-failure.md. */
#ifndef MACHINE_API_NODE_FAILURE_H
#define MACHINE_API_NODE_FAILURE_H

#include "kube/machine_api/dns_endpoints.h"

/* An annotation of a Node whose pods need not wait for it, which is one without
 * pods.offline_restart. Release 0.4.0 does not remove it after a rollback, so it counts only while
 * it equals the Node's osImage. */
#define NODE_FAST_FAILOVER "machine.keelson.dev/fast-failover"

/* The reason of the condition Ready of a Node that was marked on the reports of other nodes. */
#define NODE_UNRESPONSIVE "NodeUnresponsive"

/* The default of api.default_toleration_seconds, and upstream's. */
enum { DEFAULT_TOLERATION_SECONDS = 300 };

static inline bool node_lacks_offline_restart(const struct json *node)
{
    const struct json *annotations = json_path(node, "metadata.annotations");
    const struct str release = json_str(json_get(annotations, NODE_FAST_FAILOVER));
    return release.n && str_eq(release, json_path_str(node, "status.nodeInfo.osImage"));
}

static inline bool node_allows_fast_failover(const struct json *node)
{
    return node_lacks_offline_restart(node) &&
           !json_str(json_get(json_path(node, "metadata.annotations"), NODE_BEHIND_NAT)).n;
}

#endif
