/*
 * Decides for `tunnel: auto` whether the route to a peer on the same link falls back to VXLAN. A
 * pure state machine, with one step for each round of probes.
 *
 *   direct --(1)--> standby --(2)--> tunneled, for each address family
 *          <--(4)--         <--(3)--
 *
 *   1. The peer responds at its node IP, but not on the direct route. VXLAN opens, for probes only.
 *   2. It responds through VXLAN, and still not on the direct route.
 *   3. It responds on the direct route again.
 *   4. Neither node needs the tunnel, or the peer is down.
 *
 * Each takes several rounds in a row. Silence alone moves no route. Probes are round trips that do
 * not depend on the current route, so both nodes come to the same result without negotiating.
 */
#ifndef NODE_NETWORK_FALLBACK_H
#define NODE_NETWORK_FALLBACK_H

#include <stdbool.h>
#include <stdint.h>

enum fallback_probe {
    FALLBACK_DIRECT4, /* between the two pod CIDRs, on the direct route */
    FALLBACK_DIRECT6,
    FALLBACK_NODE_IP,
    FALLBACK_VXLAN,        /* in both directions */
    FALLBACK_PEER_TUNNELS, /* responds while the peer routes this node's IPv4 pods through VXLAN */
    FALLBACK_PROBES
};

struct fallback { /* zeroed: direct */
    bool standby; /* also while tunneled */
    bool tunneled[2];
    bool urgent; /* a change may be due: the next round follows at once */
    /* Rounds in a row: with a silent direct route in use, and with evidence for a change. */
    uint8_t failures, standby_rounds, route_rounds[2];
};

/* The probes of the next round. These sets have a bit for each enum fallback_probe. */
unsigned fallback_probes(const struct fallback *f);
/* A probe that could not be sent is no evidence. */
struct fallback fallback_step(struct fallback f, unsigned sent, unsigned responded);

#endif
