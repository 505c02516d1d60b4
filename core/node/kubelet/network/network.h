/*
 * The pods' network of this node: its ranges are spec.podCIDRs of the Node object, which a controller
 * gives; until it is there and the runtime has made the bridge, only pods of the host's network are
 * begun. Addresses are given out of the range (ipam.h).
 */
#ifndef NODE_NETWORK_NETWORK_H
#define NODE_NETWORK_NETWORK_H

#include "node/kubelet/types.h"
#include "lib/port/net_prefix.h"

/* Listens to n->self. */
int network_new(struct node *n, struct network **ret_network) MUST_CHECK;
void network_free(struct network *w);
/* The runtime has (re)started and its state is read: makes the network as soon as it can. */
void network_start(struct network *w);
void network_lost(struct network *w); /* the runtime is gone */
/* The runtime's events of the same names. node: a struct node. */
void network_changed(void *node, unsigned parts);
void network_firewall_checked(void *node, const char *problem);
const char *network_firewall_problem(const struct network *w); /* "": none; NULL: not checked yet */
bool network_by_plugins(const struct network *w); /* CNI's, which give the addresses too */
bool network_up(const struct network *w);
/* What it waits for, as the node's condition says it. */
const char *network_waits_for(const struct network *w);

/* Two: IPv4, and IPv6 or family 0. NULL: not given yet. */
const struct net_prefix *network_range(const struct network *w);
/* Likewise, addresses that no pod has. Both have family 0 if a CIDR is full. */
void network_spare_addrs(struct network *w, struct net_addr ret_addrs[2]);

/* The pod's state of this module. spec may be NULL. */
int network_pod_new(struct pod *p, const struct json *spec) MUST_CHECK;
void network_pod_free(struct pod *p);

struct pod_addrs {
    const struct net_addr *at; /* at[0] can be read even if there is none */
    size_t count;
};

bool network_is_host(const struct pod *p);             /* hostNetwork */
struct pod_addrs network_addrs(const struct pod *p);   /* of its own sandbox */
struct pod_addrs network_pod_ips(const struct pod *p); /* the same, or with hostNetwork the node's */

/* An address of each family for the pod, if it has none. -E_AGAIN: the network is not there yet. -E_LIMIT. */
int network_give(struct network *w, struct pod *p) MUST_CHECK;
void network_adopt(struct pod *p, const struct net_addr *addrs, size_t count); /* it was found with them */
/* It gets the addresses of its status again, since the last known EndpointSlices have those. */
void network_recall(struct pod *p, const struct json *tree);
void network_release(struct pod *p);
void network_sandbox_changed(struct pod *p); /* it has begun or ceased to use its addresses */
/* It has an address of a former pod CIDR, which another node may have by now. Never with CNI plugins. */
bool network_is_outdated(const struct pod *p);
/* For runtime_pod.network_json. False: not now; if the pod is to blame, it has an event. */
bool network_annotations(struct step *s, struct str *ret_json);
void network_attached(struct pod *p, const char *answer); /* of pod_create */

/* hostIPs and podIPs have one address of each family, however many the machine has. */
bool network_first_of_family(const struct net_addr *addrs, size_t at);

#endif
