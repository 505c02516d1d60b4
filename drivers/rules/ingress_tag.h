/*
 * Lets NetworkPolicies tell the ingress proxy from the rest of its node.
 *
 * Its connections to pods keep the node's address, which ipBlocks, backends and older nodes rely
 * on. The node tags their SYN with a value in the urgent pointer, which TCP ignores without the URG
 * flag, and drops any other SYN with this value that has its address, also by masquerading. So a
 * tagged SYN from a node's address is the proxy's.
 *
 * Connections to the proxy are recognized by the mark of the listening socket, whatever the port.
 *
 * A UDP socket cannot ask whether a datagram was sent to a Service, so those that were are marked.
 */
#ifndef DRIVERS_RULES_INGRESS_TAG_H
#define DRIVERS_RULES_INGRESS_TAG_H

#include "drivers/rules/match.h"

/* The chains of the table that masquerades. tag false: only the guard against forgery. */
void ingress_tag_put(struct nft *n, const struct family *f, const struct net_prefix *cluster,
                     bool tag);
/* Parts of the open rule: a tagged SYN; in the input hook, a packet for the proxy. */
void ingress_tag_match(struct nft *n);
void ingress_tag_match_listener(struct nft *n);
/* Part of the open rule: tags a packet of the proxy. */
void ingress_tag_set(struct nft *n);
/* After a table was rejected: whether the kernel lacks what tagging needs, or what
 * ingress_tag_match_listener does. The host check reports that (lib/port/host_feature.h). */
bool ingress_tag_unsupported(const struct family *f);
bool ingress_tag_listener_unsupported(const struct family *f);

#endif
