/*
 * Tunnel interfaces to other nodes; one interface of each type serves all peers. A node's endpoint
 * has the network address of its IPv4 pod CIDR and its pods' IPv6 gateway, and MAC addresses derive
 * from IP addresses (netif_mac), so nodes need to exchange only keys.
 */
#ifndef DRIVERS_NETIF_TUNNEL_H
#define DRIVERS_NETIF_TUNNEL_H

#include "kernel-glue/netlink/links.h"
#include "kernel-glue/netlink/wireguard.h"
#include "lib/base/map.h"
#include "lib/port/runtime.h"

#define TUNNEL_LINKS          "keelson-" /* how their names begin */
#define TUNNEL_VXLAN_LINK     TUNNEL_LINKS "vxlan"
#define TUNNEL_IPIP_LINK      TUNNEL_LINKS "ipip"
#define TUNNEL_GRE_LINK       TUNNEL_LINKS "gre"
#define TUNNEL_UDP_LINK       TUNNEL_LINKS "udp"
#define TUNNEL_WIREGUARD_LINK TUNNEL_LINKS "wg"
#define TUNNEL_NEXT_KEY_LINK  TUNNEL_LINKS "wg-next"
enum { TUNNEL_PORT = 4789, TUNNEL_ID = 107, TUNNEL_WIREGUARD_PORT = 51871 };

/* For one round of changes. */
struct tunnels {
    int fd; /* rtnetlink */
    const struct runtime_routes *routes;
    struct link_facts links[TUNNEL_KINDS];
    unsigned used, made; /* kinds, in this round */
    unsigned carrying;   /* those of `used` that are not only probed */
    uint32_t card_mtu;   /* the least of those that lead to this round's peers; 0: none */
    struct wireguard wireguard;
    struct map met; /* keys of the peers that have shaken hands, once `met_read` */
    bool met_read;
};

int tunnels_begin(struct tunnels *t, const struct runtime_routes *routes,
                  struct err *err) MUST_CHECK;
void tunnels_end(struct tunnels *t);
/* Packets of that kind are taken from now on. */
int tunnel_open(struct tunnels *t, enum tunnel_kind kind, struct err *err) MUST_CHECK;
/* The route to peer->pods[family] leads through it. */
int tunnel_route(struct tunnels *t, enum tunnel_kind kind, const struct tunnel_end *peer,
                 int family, struct err *err) MUST_CHECK;
/* Removes what tunnels other than `kept` know of the node with that range. */
int tunnels_forget(const struct tunnels *t, enum tunnel_kind kept, const struct net_prefix *range,
                   struct err *err) MUST_CHECK;
/* Gives the links their MTU, and after a whole round removes those that are of no use. */
int tunnels_settle(struct tunnels *t, struct err *err) MUST_CHECK;
/* The least of all that are there, and of `most` unless that is 0. */
uint32_t tunnels_mtu(int fd, uint32_t most);

/* ---- tunnel_keys.c: WireGuard's. Secret keys are in the kernel and nowhere else. ---- */
/* The link has a key from now on; if a new one waits and is announced, that one. */
int tunnel_keys_take(struct tunnels *t, struct err *err) MUST_CHECK;
/* The public key to announce: a new one that waits, which `turn` makes, else that in use. */
int tunnel_keys_offer(struct tunnels *t, bool turn, struct tunnel_key *ret_key,
                      struct err *err) MUST_CHECK;
/* Of one route, whichever way it leads: the peer may send by WireGuard before we do. */
int tunnel_keys_of_peer(struct tunnels *t, const struct runtime_route *r,
                        struct err *err) MUST_CHECK;
/* Removes the peers that no route of the round has, and with the tunnel the key that waits. */
int tunnel_keys_sweep(struct tunnels *t, struct err *err) MUST_CHECK;

#endif
