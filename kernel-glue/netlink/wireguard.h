/* Keys and peers of a WireGuard link (linux/wireguard.h), by generic netlink. */
#ifndef KERNEL_GLUE_NETLINK_WIREGUARD_H
#define KERNEL_GLUE_NETLINK_WIREGUARD_H

#include "lib/base/buf.h"
#include "lib/port/tunnel.h"

struct wireguard {
    int fd;
    uint16_t family;
};

struct wireguard_keys {
    struct tunnel_key secret, public;
};

struct wireguard_peer {
    struct tunnel_key key;
    struct net_prefix pods; /* the IPv4 network among its allowed IPs; family 0: none */
    bool met;               /* a handshake has come about */
};

int wireguard_open(struct wireguard *w, struct err *err) MUST_CHECK; /* the caller closes w->fd */

/* peers, unless NULL, gets a struct wireguard_peer for each. The cost grows with their number. */
int wireguard_get(const struct wireguard *w, const char *link, struct buf *peers,
                  struct wireguard_keys *ret_keys, struct err *err) MUST_CHECK;
/* Another key ends all sessions. */
int wireguard_set(const struct wireguard *w, const char *link, const struct tunnel_key *secret,
                  uint16_t port, struct err *err) MUST_CHECK;
/* It may speak as its pods and as itself. Unless there is a session, a handshake begins at once.
 * former, unless all zero, is removed in the same step; it may be the same key. */
int wireguard_peer_set(const struct wireguard *w, const char *link, const struct tunnel_end *peer,
                       const struct tunnel_key *former, uint16_t port, struct err *err) MUST_CHECK;
/* 0 also when there is none. */
int wireguard_peer_remove(const struct wireguard *w, const char *link, const struct tunnel_key *key,
                          struct err *err) MUST_CHECK;

#endif
