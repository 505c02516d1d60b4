/*
 * Checks with real packets that pods reach cluster DNS, the API's Service and other nodes' pods.
 * The packets come from the check namespace (lib/port/check_socket.h), which no NetworkPolicy
 * selects. From the host, a node checks its own pods, and a control plane node also the other
 * kubelets. Nodes with CNI plugins are not checked.
 *
 *   path_targets.h  which paths      path_verdict.h  when a failure counts
 *   packet_probe.h  one exchange     path_message.h  how it is described
 *
 * The results go into the Node (kube/health/paths.h), and change only when a verdict does.
 */
#ifndef NODE_NETWORK_PATH_CHECKS_H
#define NODE_NETWORK_PATH_CHECKS_H

#include "node/kubelet/types.h"

struct cache;
struct path_checks;

/* After routes_new. */
int path_checks_new(struct node *n, struct path_checks **ret_checks) MUST_CHECK;
void path_checks_free(struct path_checks *all);
/* The EndpointSlices, which name the API servers. Kept while the loop runs; may be NULL. */
void path_checks_set_slices(struct node *n, const struct cache *slices);

struct path_condition {
    bool works;
    const char *reason, *message; /* reason NULL: there is nothing to report */
};

/* HEALTH_PATHS_CONDITION, which also has what the runtime found in the host's firewall rules.
 * current: the Node, or NULL. The texts last until the end of the loop's turn. */
struct path_condition path_checks_condition(const struct path_checks *all, struct arena *a,
                                            const struct json *current);
/* Adds HEALTH_PATHS_ANNOTATION to a patch of the Node. False: the Node needs no change. */
bool path_checks_annotate(const struct path_checks *all, struct arena *a,
                          const struct json *current, struct json *patch);

#endif
