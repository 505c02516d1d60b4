/* The cluster's names: a pure function from caches and a question to an answer. */
#ifndef DNS_ZONE_H
#define DNS_ZONE_H

#include "kube/client/cache.h"
#include "lib/port/net_prefix.h"
#include "lib/net/dns.h"

enum { ZONE_CIDRS = 4 };

struct zone {
    const char *domain;
    struct net_addr self; /* the name server's own address */
    struct cache *services, *slices, *namespaces;
    struct net_prefix cidrs[ZONE_CIDRS]; /* of pods and Services; family 0: none */
    struct cache *service_cidrs;         /* NULL until zone_exceeds_cidrs */
};

/* Adds the indexes that zone_answer needs. */
int zone_init(struct zone *z) MUST_CHECK;
bool zone_synced(const struct zone *z);
/* Whether a Service has a cluster IP outside `cidrs`, which is then of an added ServiceCIDR. */
bool zone_exceeds_cidrs(const struct zone *z);
/* Is the name ours? Those of the domain are, and the reverse names of addresses that we know. So is a
 * name above one of the latter, if all of its addresses lie in one of the cluster's CIDRs. */
bool zone_owns(const struct zone *z, const struct dns_query *q);
/* The answer lives in the arena. An external name may lead out of the cluster: *ret_elsewhere is the name
 * of which the question's type is to be asked there (in the arena), and else NULL. -E_NOMEM. */
int zone_answer(const struct zone *z, struct arena *a, const struct dns_query *q,
                struct dns_answer *ret_answer, const char **ret_elsewhere) MUST_CHECK;

#endif
