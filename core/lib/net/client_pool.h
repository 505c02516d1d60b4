/*
 * Something that a server's clients share: the rule of lib/base/share.h with the holders and
 * reserves of holder.h, eviction of the largest holder, and a report that names it. share_release
 * frees a claim.
 */
#ifndef WIRE_CLIENT_POOL_H
#define WIRE_CLIENT_POOL_H

#include "lib/base/share.h"
#include "lib/loop/loop.h"
#include "lib/net/holder.h"

enum { CLIENT_POOL_MESSAGE_BYTES = 400 };

struct client_pool_type {
    const char *name;   /* a plural, such as "watches" */
    const char *remedy; /* for the client */
    uint64_t capacity;
    /* Ends what has the claim, which is already released. NULL: claims end soon by themselves. */
    void (*evict)(struct share_claim *claim);
};

struct client_pool_reporter {
    /* At most once a second for each pool. NULL: the log, once a minute. */
    void (*report)(void *ctx, const char *pool_name, const char *message);
    void *ctx;
};

struct client_pool {
    const struct client_pool_type *type;
    struct loop *loop;
    struct client_pool_reporter reporter;
    struct share_pool shares;
    int64_t next_report_ms;
};

void client_pool_init(struct client_pool *p, const struct client_pool_type *type, struct loop *loop,
                      struct client_pool_reporter reporter);
void client_pool_clear(struct client_pool *p); /* releases all claims */

/* Adds to a claim. Without room, it evicts the oldest claims of a larger holder. An address evicts
 * its own too, since the newcomer may be another client. `holder` must not point into the pool.
 * -E_TOO_MANY leaves the claim as it was. -E_NOMEM. */
int client_pool_take(struct client_pool *p, const char *holder, uint64_t amount,
                     struct share_claim *claim) MUST_CHECK;
/* Records what is held already, as the holder's newest claim. Without memory it is not counted. */
void client_pool_set(struct client_pool *p, const char *holder, uint64_t amount,
                     struct share_claim *claim);
/* Evicts from the largest holders until no more than `used` is held, or only reserves are. */
void client_pool_shrink(struct client_pool *p, uint64_t used);

/* For an owner that applies holder_allows itself. largest: NULL if the claims show it. */
void client_pool_report(struct client_pool *p, const char *largest);
/* The message for a refused client. It names no other holder. Returns `text`. */
const char *client_pool_refusal(const struct client_pool *p, const char *holder,
                                char text[CLIENT_POOL_MESSAGE_BYTES]);

#endif
