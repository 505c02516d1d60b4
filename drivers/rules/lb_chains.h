/*
 * Load-balancing chains, which choose a connection's backend. A chain names no Service: it looks
 * the packet's destination up in maps, so all Services of one shape share it. Its number encodes
 * that shape.
 *
 *   backends   (target, index) -> backend; with affinity (target, tag) -> backend
 *   tags       (target, index) -> tag, a name for the backend that does not change with its index
 *   clients    (target, client) -> tag, written by the kernel (affinity.h)
 *
 * `inside-backends` and `inside-tags` are the same for rules_service.inside.
 */
#ifndef DRIVERS_RULES_LB_CHAINS_H
#define DRIVERS_RULES_LB_CHAINS_H

#include "drivers/rules/match.h"

enum { LB_CHAINS_MARK = 0x4000 }; /* of packets that are to be masqueraded */

extern const char *const lb_chains_backends[2], *const lb_chains_tags[2]; /* by `inside` */

void lb_chains_put_maps(struct nft *n, const struct family *f);
uint32_t lb_chains_number(const struct rules_service *s, bool inside);
/* rebuild: this batch has emptied the table. Otherwise nothing is put if the kernel has the LB
 * chain. cluster: the range of all pods. */
void lb_chains_put(struct nft *n, const struct family *f, uint32_t number,
                   const struct net_prefix *cluster, bool rebuild);
/* Part of the open rule: to the LB chain whose number is in REG_KEY. */
void lb_chains_go(struct nft *n);

#endif
