/*
 * The endpoints of the Service kube-system/kube-dns, for service proxies other than ours.
 *
 * Every Node is an endpoint, with its first IPv4 InternalIP and CLUSTER_DNS_SOCKET_PORT. It is
 * ready if the Node is Ready and serves DNS there; behind NAT, only if no other is. The others are
 * listed too, because the servers take the list as the nodes that may query them.
 */
#ifndef CLIENT_DNS_ENDPOINTS_H
#define CLIENT_DNS_ENDPOINTS_H

#include "lib/codec/json.h"

/* An annotation of a Node that serves DNS at its address. Releases up to 0.2.0 do not remove it
 * after a rollback, so it counts only while it equals the Node's osImage. */
#define DNS_SERVED_ANNOTATION "machine.keelson.dev/cluster-dns"
/* An annotation of a Node that others cannot connect to, since it needs the reverse tunnel. */
#define NODE_BEHIND_NAT    "machine.keelson.dev/behind-nat"
#define DNS_SLICES_MANAGER "cluster-dns.keelson.dev"

static inline bool dns_slice_is_of_nodes(const struct json *slice)
{
    const struct json *labels = json_path(slice, "metadata.labels");
    return str_is(json_path_str(slice, "metadata.namespace"), "kube-system") &&
           str_is(json_str(json_get(labels, "endpointslice.kubernetes.io/managed-by")),
                  DNS_SLICES_MANAGER);
}

#endif
