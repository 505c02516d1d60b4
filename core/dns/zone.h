/* The cluster's names: a pure function from caches and a question to an answer. */
#ifndef DNS_ZONE_H
#define DNS_ZONE_H

#include "client/cache.h"
#include "wire/dns.h"

struct zone {
    const char *domain;
    struct net_addr self; /* the name server's own address */
    struct cache *services, *slices, *namespaces;
};

/* Adds the indexes that zone_answer needs. */
int zone_init(struct zone *z) MUST_CHECK;
bool zone_synced(const struct zone *z);
/* Is the name ours (the domain, or the reverse name of an address that we know)? */
bool zone_owns(const struct zone *z, const struct dns_query *q);
/* The answer lives in the arena. An external name may lead out of the cluster: *ret_elsewhere is the name
 * of which the question's type is to be asked there (in the arena), and else NULL. -E_NOMEM. */
int zone_answer(const struct zone *z, struct arena *a, const struct dns_query *q,
                struct dns_answer *ret_answer, const char **ret_elsewhere) MUST_CHECK;

#endif
