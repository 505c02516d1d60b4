/* Cache of complete DNS responses by message_key, limited to 2 MiB. When it is full, the largest
 * holder loses its least recently used entry. Every five minutes it drops the entries whose
 * until_ms has passed or is not set. */
#ifndef DNS_RESPONSE_CACHE_H
#define DNS_RESPONSE_CACHE_H

#include "lib/base/share.h"
#include "lib/loop/loop.h"

struct response_cache {
    struct map by_key;
    struct share_pool bytes;
    struct loop *loop;
    struct loop_timer sweep; /* armed while there are entries */
};

struct cached_response {
    struct share_claim claim;
    struct str key, message;
    int64_t until_ms, refresh_ms; /* the caller's */
    char bytes[];
};

void response_cache_init(struct response_cache *all, struct loop *loop);
void response_cache_clear(struct response_cache *all); /* frees everything; they may be used on */
/* Both are valid until the next put, clear or turn of the loop. NULL: there is none, or no memory
 * for it. */
struct cached_response *response_cache_get(struct response_cache *all, struct str key);
struct cached_response *response_cache_put(struct response_cache *all, struct str holder,
                                           struct str key, struct str message);

#endif
