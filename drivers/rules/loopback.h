/*
 * Lets a connection to a node port at 127.0.0.1 reach a backend on another node.
 *
 * The kernel routes loopback addresses only over links with route_localnet. On a NIC, that would
 * leave the node's loopback open to its neighbors whenever our rules are absent (CVE-2020-8558). So
 * the packets of such a connection carry another address while they are routed:
 *
 *   output       source 0.0.0.0, until it is masqueraded
 *   prerouting   a reply gets back the destination that it came with, after NAT
 *   input        and then the loopback address
 */
#ifndef DRIVERS_RULES_LOOPBACK_H
#define DRIVERS_RULES_LOOPBACK_H

#include "drivers/rules/match.h"

/* A connection's first packet must pass this chain just before its DNAT. */
#define LOOPBACK_CHAIN "from-loopback"

/* For the IPv4 table, which has the NAT chain "postrouting". The chain stays empty on a host
 * that lacks HOST_NFT_CT or HOST_NFT_REWRITE (lib/port/host_feature.h). */
void loopback_put(struct nft *n);
/* Part of the open rule: sets the source to 0.0.0.0. */
void loopback_clear_source(struct nft *n);

#endif
