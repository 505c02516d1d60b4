/*
 * Which paths a node checks: cluster DNS and the API's Service where Keelson provides them, its own
 * pod network, and its successors in the ring of Ready nodes that advertise an address
 * (kube/health/paths.h), by name. So each node is checked by as many peers as it checks, whatever
 * the size of the cluster.
 */
#ifndef NODE_NETWORK_PATH_TARGETS_H
#define NODE_NETWORK_PATH_TARGETS_H

#include "node/kubelet/node.h"
#include "node/kubelet/types.h"

enum { PATH_PEERS = 3, PATH_SERVERS = 9, PATH_NAME_BYTES = 272 };
enum { PATH_TARGETS = 5 + 2 * PATH_PEERS + PATH_SERVERS };

enum path_kind {
    PATH_TO_DNS,
    PATH_TO_API,
    PATH_TO_PEER,
    PATH_TO_SERVER,
    PATH_TO_KUBELET,  /* only from the host */
    PATH_TO_OWN_PODS, /* likewise, as probes and the ingress proxy connect */
};

struct path_target {
    enum path_kind kind;
    char name[PATH_NAME_BYTES]; /* see kube/health/paths.h */
    struct net_addr to;
    struct net_addr from_host; /* tried from the host after a failure; of a peer, its kubelet */
    /* Of a peer; a kubelet has only the first */
    char peer[PATH_NAME_BYTES];
    uint32_t mtu; /* the smaller of the two nodes' */
    enum tunnel_kind tunnel;
    uint16_t other_port; /* its network.tunnel_port, if the path uses that and ours differs; or 0 */
};

struct path_targets {
    struct path_target at[PATH_TARGETS];
    size_t count;
};

/* Indexes the Nodes. */
int path_targets_prepare(struct node *n) MUST_CHECK;
uint16_t path_targets_tunnel_port(const struct node *n);
/* Where a peer's kernel responds: its kubelet's port, and its check namespace in IPv4 or IPv6, as
 * its record (kube/health/paths.h) has it. False: the Node has no such address. */
bool path_targets_find_kubelet(const struct json *node, struct net_addr *ret_addr);
bool path_targets_find_pod(const struct node *n, const struct json *node, const struct json *record,
                           uint32_t six, struct net_addr *ret_addr);
/* own: the addresses of the check namespace. mtu: of this node's pods. */
void path_targets_choose(struct node *n, struct node_path_limits limits,
                         const struct net_addr own[2], uint32_t mtu,
                         struct path_targets *ret_targets);
/* On a control plane node, adds one kubelet of the ring, for the host to check: that of `turn` if
 * it `stays`, or else the next. turn: a node's name or "", which is updated. */
void path_targets_add_kubelet(struct node *n, char turn[PATH_NAME_BYTES], bool stays,
                              struct path_targets *all);
/* Adds the endpoints of the API's Service, if that is a target and has several. */
void path_targets_add_servers(const struct cache *slices, struct path_targets *all);

#endif
