/*
 * A pick is the chain that chooses a connection's backend. It names no service: it looks the
 * packet's target up in maps, so all services of one shape share it. Its number says all about it.
 *
 *   backends   (target, index) -> backend; with affinity (target, tag) -> backend
 *   tags       (target, index) -> tag, a name for the backend that does not change with its index
 *   clients    (target, client) -> tag, written by the kernel (clients.h)
 *
 * `inside-backends` and `inside-tags` are the same for rules_service.inside.
 */
#ifndef DRIVERS_RULES_PICKS_H
#define DRIVERS_RULES_PICKS_H

#include "drivers/rules/match.h"

enum { PICKS_MARK = 0x4000 }; /* of packets that are to be masqueraded */

extern const char *const picks_backends[2], *const picks_tags[2]; /* by `inside` */

void picks_put_maps(struct nft *n, const struct family *f);
uint32_t picks_number(const struct rules_service *s, bool inside);
/* anew: this batch has emptied the table. Otherwise nothing is put if the kernel has the pick.
 * cluster: the range of all pods. */
void picks_put(struct nft *n, const struct family *f, uint32_t number,
               const struct net_prefix *cluster, bool anew);
/* Part of the open rule: to the pick whose number is in REG_KEY. */
void picks_go(struct nft *n);

#endif
