/*
 * Which nodes report which others as silent, from the annotation of their Leases. A report counts:
 *
 *  - if it has appeared since the silent node last renewed its own Lease. A witness that keeps
 *    naming a node that renews is wrong about it, or cut off from it.
 *  - while the witness is seen to renew its Lease. That of a dead witness keeps its last report.
 *
 * All times are the observer's, so no node's clock matters.
 */
#ifndef CTL_NODE_WITNESSES_H
#define CTL_NODE_WITNESSES_H

#include "lib/base/map.h"
#include "lib/codec/json.h"

struct node_witnesses { /* starts zeroed */
    struct map renewed; /* by node -> int64_t: when it was last seen to renew */
    struct map reports; /* by silent node -> struct map: by witness -> int64_t: since when */
};

void node_witnesses_done(struct node_witnesses *w);

/* A node's Lease has changed. old NULL: it is seen for the first time; new NULL: it is deleted.
 * `named` is called for each node that it reports now. -E_NOMEM: a report is missing. */
int node_witnesses_note(struct node_witnesses *w, const struct json *old, const struct json *new,
                        int64_t now_ms, void (*named)(void *ctx, struct str node),
                        void *ctx) MUST_CHECK;

/* For how long `needed` (1 or 2) witnesses that have renewed within max_age_ms have been reporting
 * the node. Negative: fewer do. */
int64_t node_witnesses_agreed_ms(const struct node_witnesses *w, const char *node, unsigned needed,
                                 int64_t max_age_ms, int64_t now_ms);

#endif
