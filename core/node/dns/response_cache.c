/* See response_cache.h. */
#include "node/dns/response_cache.h"

#include "lib/base/mem.h"

enum { MAX_BYTES = 2 * 1024 * 1024 };

static void entry_free(void *entry)
{
    struct cached_response *a = entry;
    if (a)
        share_release(&a->claim);
    mem_free(a);
}

void response_cache_init(struct response_cache *all)
{
    *all = (struct response_cache){.bytes.capacity = MAX_BYTES};
}

void response_cache_clear(struct response_cache *all)
{
    map_done(&all->by_key, entry_free);
    response_cache_init(all);
}

struct cached_response *response_cache_get(struct response_cache *all, struct str key)
{
    struct cached_response *a = map_get(&all->by_key, key);
    if (a) {
        list_remove(&a->claim.link);
        list_push_back(&a->claim.holder->claims, &a->claim.link);
    }
    return a;
}

struct cached_response *response_cache_put(struct response_cache *all, struct str holder,
                                           struct str key, struct str message)
{
    struct cached_response *a;
    const size_t cost = sizeof *a + 2 * key.n + message.n;
    entry_free(map_remove(&all->by_key, key));
    while (all->bytes.used && all->bytes.used + cost > all->bytes.capacity) {
        a = LIST_OF(share_largest(&all->bytes)->claims.next, struct cached_response, claim.link);
        entry_free(map_remove(&all->by_key, a->key));
    }
    if (!(a = mem_alloc(sizeof *a + key.n + message.n)))
        return NULL;
    *a = (struct cached_response){.key = {a->bytes, key.n},
                                  .message = {a->bytes + key.n, message.n}};
    memcpy(a->bytes, key.p, key.n);
    memcpy(a->bytes + key.n, message.p, message.n);
    if (share_charge(&all->bytes, holder, cost, &a->claim) == 0 &&
        map_set(&all->by_key, key, a, NULL) == 0)
        return a;
    entry_free(a);
    return NULL;
}
