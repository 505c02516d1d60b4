/*
 * Anti-spoofing filter on the pod bridge. A frame from a pod's veth must have the pod's MAC
 * address, and be IP from one of its addresses to the gateway (where policies apply), or ARP or
 * NDP for its own addresses. All else is dropped, router advertisements too.
 */
#ifndef DRIVERS_RULES_ANTISPOOF_H
#define DRIVERS_RULES_ANTISPOOF_H

#include "lib/base/err.h"
#include "lib/port/net.h"

struct antispoof_macs {
    uint8_t pod[6], gateway[6];
};

/* link: the pod's on the node. -E_UNSUPPORTED: the kernel cannot filter on a bridge. */
int antispoof_set(const char *link, const struct antispoof_macs *macs, const struct net_addr *addrs,
                  size_t count, struct err *err) MUST_CHECK;

struct antispoof_pod {
    char link[16];
    struct antispoof_macs macs;
    const struct net_addr *addrs;
    size_t count;
};
/* Replaces the whole filter in one transaction. */
int antispoof_replace(const struct antispoof_pod *pods, size_t count, struct err *err) MUST_CHECK;
int antispoof_remove(const char *link, struct err *err) MUST_CHECK; /* 0 when there is none */

#endif
