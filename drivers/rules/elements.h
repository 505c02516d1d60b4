/*
 * Incremental updates of nftables set and map elements. The code that puts them runs twice: for
 * the old state (with `former` set), then for the new; only the difference is sent. Out of memory
 * fails the batch.
 */
#ifndef DRIVERS_RULES_ELEMENTS_H
#define DRIVERS_RULES_ELEMENTS_H

#include "kernel-glue/netlink/nft.h"
#include "lib/base/map.h"

enum { ELEMENT_BYTES = 64 }; /* of a key, and of data */

struct elements {
    struct nft *n;
    bool former;
    struct map had;
};

/* set: static text. True if the kernel is told of the element. */
bool elements_put(struct elements *e, const char *set, struct str key, struct str data);
/* Removes the former ones that were not put again, and frees. */
void elements_finish(struct elements *e);

#endif
