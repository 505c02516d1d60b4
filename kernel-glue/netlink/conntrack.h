/* The table of tracked connections, by netlink: forgetting flows. */
#ifndef KERNEL_GLUE_NETLINK_CONNTRACK_H
#define KERNEL_GLUE_NETLINK_CONNTRACK_H

#include "lib/base/err.h"
#include "lib/port/net.h"

struct conntrack_flow {
    uint8_t protocol;
    struct net_addr from, to, answers_from; /* as sent; who really answers */
    bool replied;                           /* a packet has come back */
};

/* Spares the reading of other flows, as far as the kernel can. */
struct conntrack_filter {
    uint8_t family;
    uint8_t protocol;   /* 0: all flows of the family */
    struct net_addr to; /* family 0: any address; port 0: any port */
    bool unreplied;     /* only flows without a reply */
};

/* Forgets the flows that `stale` says so of. 0 also where the kernel tracks no connections. */
int conntrack_forget(const struct conntrack_filter *filter,
                     bool (*stale)(void *ctx, const struct conntrack_flow *f), void *ctx,
                     struct err *err) MUST_CHECK;

#endif
