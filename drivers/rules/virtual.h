/*
 * Services whose backend IPVS chooses. The packet filter still says who may connect, refuses and
 * masquerades. IPVS sees only what is delivered to the node, so packets to its targets are marked,
 * and a routing rule delivers what is marked. No service's address is put on a link: the node
 * answers no ARP for it, and its own ports are not open there.
 *
 * The order is virtual_prepare, the commit of the table, virtual_apply. A service is in IPVS only
 * while the filter guards it, and when the mode changes, one of the two serves it at any moment.
 */
#ifndef DRIVERS_RULES_VIRTUAL_H
#define DRIVERS_RULES_VIRTUAL_H

#include "drivers/rules/bisect.h"
#include "drivers/rules/match.h"

#define VIRTUAL_SET "virtual"
/* What IPVS forwards passes the output hook, and has the mark there until this priority. */
enum { VIRTUAL_MARK = 0x2000, VIRTUAL_UNMARK_PRIORITY = -140 };

/* The set and its chains, for a new table with a scheduler. */
void virtual_put_frame(struct nft *n, const struct family *f);
/* Removes the services that go, and makes those that the filter's `table` has served so far. With
 * `anew` and a scheduler, sets the kernel up. Both calls: -E_UNSUPPORTED without IPVS or the
 * scheduler. */
int virtual_prepare(const char *table, const struct family *f, const struct rules_table *t,
                    bool anew, struct err *err) MUST_CHECK;
/* A service or backend that IPVS rejects is reported, and the others are applied. rejected: NULL
 * makes it a failure. */
int virtual_apply(const struct family *f, const struct rules_table *t,
                  const struct rejections *rejected, struct err *err) MUST_CHECK;

#endif
