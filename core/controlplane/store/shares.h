/*
 * Divides the store's quota among holders (holder.h) by the rule of lib/base/share.h. Every replica
 * counts, and the one that admits a command decides (admit.c). Nothing here is stored or affects
 * how a command is applied.
 *
 * A holder that is over its share keeps an allowance for the writes that keep its workloads
 * running: it may grow by that much beyond the size at which it was first found to be over.
 */
#ifndef STORE_SHARES_H
#define STORE_SHARES_H

#include "controlplane/store/store.h"
#include "lib/base/buf.h"
#include "lib/base/map.h"

/* Appends ", of which namespace shop uses 60.0 MiB" for the largest holder, and what `namespace`
 * uses if it is another. */
void store_shares_describe(const struct store *s, struct str namespace, struct buf *out);
/* Whether the largest holder is over its share, or would be with a recently refused write. */
bool store_shares_exceeded(const struct store *s);

/* ---- for the store's own files ---- */

struct store_share {
    uint64_t bytes;
    uint64_t allowance_from; /* 0: it was not found to be over its share */
    uint64_t admitted_bytes; /* of growth that is not applied yet, or whose command failed */
    int64_t admitted_ms;
};

struct store_shares {
    struct map holders; /* name -> struct store_share, while it holds anything */
    bool incomplete;    /* memory ran out, so they are counted again */
    uint64_t refused_bytes;
    int64_t reported_until_ms;
};

void shares_clear(struct store_shares *shares);
void shares_recount(struct store *s);
/* After the change. Either may be NULL. */
void shares_count(struct store *s, const struct store_value *old, const struct store_value *new);

#endif
