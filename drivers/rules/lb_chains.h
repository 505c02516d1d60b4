/*
 * Load-balancing chains, which choose a connection's backend. A chain names no Service: it looks
 * the packet's destination up in maps, so all Services of one shape share it. Its number encodes
 * that shape.
 *
 *   lists      target -> ID of its list of backends; `inside-lists` for rules_service.inside
 *   backends   (list, index) -> backend; with affinity (list, tag) -> backend
 *   tags       (list, index) -> tag, a name for the backend that does not change with its index
 *   affinity   target -> affinity ID
 *   clients    (affinity ID, client) -> tag, written by the kernel (affinity.h)
 */
#ifndef DRIVERS_RULES_LB_CHAINS_H
#define DRIVERS_RULES_LB_CHAINS_H

#include "drivers/rules/match.h"

enum { LB_CHAINS_MARK = 0x4000 }; /* of packets that are to be masqueraded */

extern const char *const lb_chains_lists[2]; /* by `inside` */

void lb_chains_put_maps(struct nft *n, const struct family *f);
uint32_t lb_chains_number(const struct rules_service *s, bool inside);
/* rebuild: this batch has emptied the table. Otherwise nothing is put if the kernel has the LB
 * chain. cluster: the range of all pods. */
void lb_chains_put(struct nft *n, const struct family *f, uint32_t number,
                   const struct net_prefix *cluster, bool rebuild);
/* Part of the open rule: loads what the map has for the packet's target. */
void lb_chains_load_id(struct nft *n, const struct family *f, const char *map, bool node_port,
                       int reg);

#endif
