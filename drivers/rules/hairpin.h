/*
 * The set "hairpin" has ADDRESS . ADDRESS for each pod of this node that is a backend: only such a
 * pod can be led back to itself here. A partial update does not show which other lists of backends
 * have a pod, so the set "hairpin-lists" records that as LIST ID . ADDRESS. No rule reads it.
 */
#ifndef DRIVERS_RULES_HAIRPIN_H
#define DRIVERS_RULES_HAIRPIN_H

#include "drivers/rules/match.h"
#include "lib/base/map.h"

/* The changes of one batch. Zero the maps. A failure fails the batch. */
struct hairpin {
    struct nft *n;
    const struct family *f;
    const struct net_prefix *pods; /* this node's */
    struct map leaving;            /* keys of "hairpin-lists" */
    struct map settled;            /* addresses that stay, or have been removed */
};

void hairpin_put_sets(struct nft *n, const struct family *f);
/* All former backends come before the new ones. */
void hairpin_put(struct hairpin *h, uint32_t list_id, const struct net_addr *backend, bool former);
/* Removes the pods that have left their last list, and frees. */
void hairpin_finish(struct hairpin *h);

#endif
