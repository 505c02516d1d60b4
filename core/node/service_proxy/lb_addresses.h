/*
 * Announces LoadBalancer IPs from this node: by ARP and NDP on their subnet (l2_announcer.h), and
 * by BGP together with the node's pod CIDRs.
 */
#ifndef PROXY_LB_ADDRESSES_H
#define PROXY_LB_ADDRESSES_H

#include "lib/base/map.h"
#include "node/service_proxy/proxy.h"

struct addresses { /* the caller sets o, and zeroes the rest */
    const struct proxy_options *o;
    struct map l2_announcers;
    char pod_ranges[2][NET_ADDR_TEXT];
    bool excluded; /* from load balancers, by the Node's label */
};

struct address_offers { /* of one Service, by family; zeroed: none */
    struct address_offer {
        struct net_addr addr;
        struct l2_announcer *l2_announcer; /* NULL: on no link of this node */
        int group_fd;                      /* with a segment: hears solicitations for it; or -1 */
    } of[2];
};

/* Offers those addresses of the Service that are from a pool; NULL: none. After a failure, call
 * again. */
int addresses_offer(struct addresses *all, struct address_offers *offers,
                    const struct json *service) MUST_CHECK;
void addresses_withdraw(struct addresses *all, struct address_offers *offers);
/* This node's Node. 1: every Service is to be offered again; 0; -E_NOMEM. */
int addresses_set_node(struct addresses *all, const struct json *node) MUST_CHECK;
void addresses_done(struct addresses *all);

#endif
