/* See review_cache.h. */
#include "controlplane/api/auth/webhook/review_cache.h"

#include "lib/base/mem.h"

enum { OVERHEAD_BYTES = 192 }; /* of an entry and its place in the map */

struct entry {
    struct list link;
    int64_t expires_ms;
    uint8_t digest[SHA256_BYTES];
    size_t size;
    char text[];
};

void review_cache_init(struct review_cache *c)
{
    *c = (struct review_cache){0};
    list_init(&c->by_use);
}

void review_cache_done(struct review_cache *c)
{
    map_done(&c->by_digest, mem_free);
}

static void drop(struct review_cache *c, const uint8_t digest[SHA256_BYTES])
{
    struct entry *e = map_remove(&c->by_digest, str_make(digest, SHA256_BYTES));
    if (!e)
        return;
    c->bytes -= OVERHEAD_BYTES + e->size;
    list_remove(&e->link);
    mem_free(e);
}

struct str review_cache_get(struct review_cache *c, const uint8_t digest[SHA256_BYTES],
                            int64_t now_ms)
{
    struct entry *e = map_get(&c->by_digest, str_make(digest, SHA256_BYTES));
    if (!e || now_ms >= e->expires_ms)
        return STR("");
    list_remove(&e->link);
    list_push_back(&c->by_use, &e->link);
    return str_make(e->text, e->size);
}

void review_cache_expire(struct review_cache *c, int64_t now_ms)
{
    for (struct entry *e;
         (e = LIST_FIRST(&c->by_use, struct entry, link)) && now_ms >= e->expires_ms;)
        drop(c, e->digest);
}

void review_cache_put(struct review_cache *c, const uint8_t digest[SHA256_BYTES], struct str text,
                      int64_t expires_ms)
{
    drop(c, digest);
    struct entry *e = mem_alloc(sizeof *e + text.n);
    if (!e || map_set(&c->by_digest, str_make(digest, SHA256_BYTES), e, NULL) < 0) {
        mem_free(e);
        return;
    }
    *e = (struct entry){.expires_ms = expires_ms, .size = text.n};
    memcpy(e->digest, digest, SHA256_BYTES);
    memcpy(e->text, text.p, text.n);
    list_push_back(&c->by_use, &e->link);
    c->bytes += OVERHEAD_BYTES + text.n;
    while (c->bytes > REVIEW_CACHE_BYTES)
        drop(c, LIST_OF(c->by_use.next, struct entry, link)->digest);
}
