/*
 * Port 53 of the cluster DNS address. The server's sockets have another port, so that a name server
 * of the host can bind 0.0.0.0:53.
 *
 * The port is rewritten without NAT: after all other input chains, and back before connection
 * tracking. Firewalls, other vendors' policies and conntrack therefore see only port 53, and flows
 * survive a change to or from a release whose sockets have that port. Kernels that forbid such
 * rewriting in a user namespace get DNAT instead.
 *
 * The chains are part of RULES_TABLE, which every release replaces when it starts.
 */
#ifndef DRIVERS_RULES_DNS_PORT_H
#define DRIVERS_RULES_DNS_PORT_H

#include "kernel-glue/netlink/nft.h"
#include "lib/port/rules.h"

/* Part of a new table. Call it when the NAT chains "prerouting" and "output" exist and are still
 * empty: it also keeps host ports from capturing queries. Does nothing if t->dns has another
 * family. If a Service of the table has that address, the Service gets the queries instead.
 */
void dns_port_put(struct nft *n, const struct rules_table *t);
/* Adds the mapping to a table that exists and lacks it. */
int dns_port_ensure(const struct net_addr *dns, struct err *err) MUST_CHECK;

#endif
