/* network.node_ip: which of the machine's addresses come first, and so are the node's. */
#ifndef CONFIG_NODE_IP_H
#define CONFIG_NODE_IP_H

#include "lib/port/net_prefix.h"

struct node_ip {
    struct net_prefix wanted[2]; /* IPv4, then IPv6; an address is a prefix of full length */
    size_t count;
};

/* An address or a CIDR of IPv4, the primary family, or that and one of IPv6 with a comma, in
 * either order. Empty text selects nothing. */
bool node_ip_parse(struct str text, struct node_ip *ret_selector);
bool node_ip_ok(struct str text);
bool node_ip_matches(const struct node_ip *selector, const struct net_addr *addr);

#endif
