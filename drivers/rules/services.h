/* The Service dispatch chains and maps of the proxy's nftables table (rules.c). */
#ifndef DRIVERS_RULES_SERVICES_H
#define DRIVERS_RULES_SERVICES_H

#include "drivers/rules/match.h"

/* The chains "dispatch" and "refuse" with their maps, and hairpin.h's sets. pods: this node's. */
void services_put_frame(struct nft *n, const struct family *f, const struct net_prefix *pods);
/* The difference between t->former and t->services. rebuild: this batch has emptied the table. A
 * lack of memory fails the batch. */
void services_put(struct nft *n, const struct family *f, const struct rules_table *t, bool rebuild);
/* Equal for services that use the same chains. */
uint64_t services_shape(const struct rules_service *s);

#endif
