/* A webhook's responses, by the digest of their reviews, so that it holds no token. Beyond
 * REVIEW_CACHE_BYTES, the least recently used ones are dropped. */
#ifndef API_AUTH_WEBHOOK_REVIEW_CACHE_H
#define API_AUTH_WEBHOOK_REVIEW_CACHE_H

#include "lib/base/list.h"
#include "lib/base/map.h"
#include "lib/port/crypto.h"

enum { REVIEW_CACHE_BYTES = 4 * 1024 * 1024 };

struct review_cache {
    struct map by_digest;
    struct list by_use;
    size_t bytes;
};

void review_cache_init(struct review_cache *c);
void review_cache_done(struct review_cache *c);
/* Valid until the next call. Empty: absent or expired. */
struct str review_cache_get(struct review_cache *c, const uint8_t digest[SHA256_BYTES],
                            int64_t now_ms);
/* Drops the least recently used entries as long as they have expired. */
void review_cache_expire(struct review_cache *c, int64_t now_ms);
/* Without memory, nothing is kept. */
void review_cache_put(struct review_cache *c, const uint8_t digest[SHA256_BYTES], struct str text,
                      int64_t expires_ms);

#endif
