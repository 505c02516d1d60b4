/*
 * The CIDRs that cluster IPs come from: the cluster's own Service CIDR, and those of all
 * ServiceCIDRs that are neither being deleted nor marked as not ready. As upstream, a CIDR's first
 * address and the last of an IPv4 CIDR are never used, and its lowest addresses are chosen only
 * when the rest is taken.
 */
#ifndef API_KINDS_NETWORK_SERVICE_RANGES_H
#define API_KINDS_NETWORK_SERVICE_RANGES_H

#include "controlplane/api/write.h"
#include "lib/port/net_prefix.h"

struct service_range {
    struct service_range *next;
    struct net_prefix cidr;
    struct str key; /* of its ServiceCIDR; empty: the cluster's own */
    int64_t revision;
};

/* Those of one family, the cluster's own first, in the write's arena. NULL: that has failed. */
const struct service_range *service_ranges(struct write *w, bool six);
/* The first that has this address for a Service, or NULL. */
const struct service_range *service_ranges_find(const struct service_range *all,
                                                const struct net_addr *addr);
/* How many addresses they have for Services. Counting may stop at `enough`. */
uint64_t service_ranges_size(const struct service_range *all, uint64_t enough);
/* "10.96.0.0/12, 10.200.0.0/24" */
const char *service_ranges_text(struct arena *a, const struct service_range *all);
/* False: all are full. */
bool service_ranges_choose(struct write *w, const struct service_range *all,
                           bool (*is_free)(struct write *w, const struct net_addr *addr),
                           struct net_addr *ret_addr);
/* Makes the write start again if the ServiceCIDR changes before it is stored. */
void service_range_hold(struct write *w, const struct service_range *range);

#endif
