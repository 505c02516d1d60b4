/* The addresses in EndpointSlices that traffic may be sent to. */
#ifndef PORT_ENDPOINT_ADDRESS_H
#define PORT_ENDPOINT_ADDRESS_H

#include "lib/port/net.h"

bool net_addr_is_mapped(const struct net_addr *addr); /* in ::ffff:0:0/96 */
/* The IPv4 address of an IPv4 client of a listener at [::]; any other is unchanged. */
struct net_addr net_addr_unmapped(const struct net_addr *addr);

/* False for what the API server has not checked against loopback and link-local addresses
 * (CVE-2021-25737): an FQDN that looks like an IP address, and a stored IPv4-mapped address. */
bool endpoint_address_parse(struct str address_type, struct str text, struct net_addr *ret_addr);

#endif
