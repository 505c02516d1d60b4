/* Tunnel types and endpoints for pod traffic between nodes. */
#ifndef PORT_TUNNEL_H
#define PORT_TUNNEL_H

#include "lib/port/net_prefix.h"

enum tunnel_kind {
    TUNNEL_AUTO, /* none to a node on the same link, else VXLAN */
    TUNNEL_VXLAN,
    TUNNEL_IPIP,
    TUNNEL_UDP,
    TUNNEL_WIREGUARD,
    TUNNEL_GRE,
    TUNNEL_KINDS
};

static inline const char *tunnel_name(enum tunnel_kind kind)
{
    static const char *const names[TUNNEL_KINDS] = {"auto", "vxlan",     "ipip",
                                                    "udp",  "wireguard", "gre"};
    return names[kind];
}

/* TUNNEL_KINDS: there is none of that name. */
static inline enum tunnel_kind tunnel_named(struct str name)
{
    enum tunnel_kind kind = 0;
    while (kind < TUNNEL_KINDS && !str_is(name, tunnel_name(kind)))
        kind++;
    return kind;
}

enum { TUNNEL_KEY_BYTES = 32, TUNNEL_KEY_TEXT = 45 /* in base64, with a NUL */ };

struct tunnel_key { /* of WireGuard; all zero: none */
    uint8_t bytes[TUNNEL_KEY_BYTES];
};

static inline struct str tunnel_key_str(const struct tunnel_key *k)
{
    return str_make(k->bytes, sizeof k->bytes);
}

static inline bool tunnel_key_same(const struct tunnel_key *a, const struct tunnel_key *b)
{
    return str_eq(tunnel_key_str(a), tunnel_key_str(b));
}

static inline bool tunnel_key_given(const struct tunnel_key *k)
{
    return !tunnel_key_same(k, &(struct tunnel_key){0});
}

/* A node as others reach it. [0] is IPv4, which tunnels run on; [1] is IPv6, or has family 0. */
struct tunnel_end {
    struct net_prefix pods[2];
    struct net_addr address[2];
    struct tunnel_key key; /* the public one, as it is announced */
};

#endif
