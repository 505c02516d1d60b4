/*
 * Services with ClientIP affinity: the kernel writes down which backend it gave to whom (the set `clients`),
 * and a client's time begins anew with each connection. When the whole table is replaced, what
 * the old one knew is carried over, of services that are still sticky and backends that are still theirs.
 */
#ifndef DRIVERS_RULES_CLIENTS_H
#define DRIVERS_RULES_CLIENTS_H

#include "base/buf.h"
#include "kernel-glue/netlink/nft.h"
#include "port/rules.h"

struct clients {
    uint8_t family; /* 4, 6 */
    struct buf kept;
};

/* What the kernel knows now, as far as `t` lets it stand; for a partial `t`, what it does not let stand.
 * Done is for failures, too. */
int clients_collect(struct clients *c, uint8_t family, const char *table, const struct rules_table *t,
                    struct err *err) MUST_CHECK;
void clients_done(struct clients *c);

/* The set, with what was collected. */
void clients_put(const struct clients *c, struct nft *n);
/* Takes what was collected out of the set that is there. */
void clients_remove(const struct clients *c, struct nft *n);
/* Rules that lead a client to its backend, or to any, which is then its own. They pass only who can not be
 * remembered. */
void clients_lead(struct nft *n, const char *chain, const struct rules_service *s, const struct net_addr *backends,
                  size_t count);

#endif
