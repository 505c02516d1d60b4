/*
 * `cloud` of keelson.yaml: the kubelet's --cloud-provider=external, --provider-id and --node-ip.
 * With an external provider the Node is registered with a taint, and once it has addresses, only
 * the cloud controller manager changes them. Pods' hostIP follows them.
 */
#ifndef NODE_STATUS_CLOUD_H
#define NODE_STATUS_CLOUD_H

#include "node/kubelet/network/network.h"

struct cloud;

/* Listens to n->self. *ret_cloud is NULL without an external provider. */
int cloud_new(struct node *n, struct cloud **ret_cloud) MUST_CHECK;
void cloud_free(struct cloud *c); /* accepts NULL */

/* Adds to the Node that is about to be created. */
void cloud_register(const struct node *n, struct arena *a, struct json *node);
/* Adds to the merge patch for a Node that exists, whose JSON is `stored`. */
void cloud_reconcile(struct node *n, struct arena *a, struct str stored, struct json *patch);
/* Whether a status update must leave the addresses alone. current: the Node, or NULL if unknown. */
bool cloud_owns_addresses(const struct node *n, const struct json *current);
struct pod_addrs cloud_host_ips(const struct node *n); /* also without a provider */

#endif
