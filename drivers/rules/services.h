/* The part of the table (rules.c) that leads from services to their backends. */
#ifndef DRIVERS_RULES_SERVICES_H
#define DRIVERS_RULES_SERVICES_H

#include "drivers/rules/match.h"

enum { SERVICES_MARK = 0x4000 }; /* of packets that are to be masqueraded */

uint8_t services_family(const struct rules_service *s);
/* The chains "dispatch" (nat) and "check" (filter) with their maps, and the set "hairpin". */
void services_put_frame(struct nft *n, const struct family *f);
/* Removes t->former and adds t->services. anew: this batch has emptied the table. 0, -E_NOMEM. */
int services_put(struct nft *n, const struct family *f, const struct rules_table *t,
                 bool anew) MUST_CHECK;

#endif
