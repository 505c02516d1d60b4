/* See response_cache.h. */
#include "node/dns/response_cache.h"

#include "lib/base/mem.h"

enum { MAX_BYTES = 2 * 1024 * 1024, SWEEP_MS = 5 * 60 * 1000 };

static void entry_free(void *entry)
{
    struct cached_response *a = entry;
    if (a)
        share_release(&a->claim);
    mem_free(a);
}

static void sweep(void *ctx)
{
    struct response_cache *all = ctx;
    struct map_iter it;
    struct str key;
    void *entry;
    for (map_iter_init(&all->by_key, &it); map_iter_next(&all->by_key, &it, &key, &entry);)
        if (((struct cached_response *)entry)->until_ms <= loop_now_ms(all->loop))
            entry_free(map_remove(&all->by_key, key));
    if (all->by_key.count)
        loop_timer_set(all->loop, &all->sweep, SWEEP_MS);
    else
        response_cache_clear(all);
}

void response_cache_init(struct response_cache *all, struct loop *loop)
{
    *all = (struct response_cache){.bytes.capacity = MAX_BYTES, .loop = loop};
    loop_timer_init(&all->sweep, sweep, all);
}

void response_cache_clear(struct response_cache *all)
{
    map_done(&all->by_key, entry_free);
    loop_timer_cancel(all->loop, &all->sweep);
    response_cache_init(all, all->loop);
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
    if (!loop_timer_armed(&all->sweep))
        loop_timer_set(all->loop, &all->sweep, SWEEP_MS);
    if (share_charge(&all->bytes, holder, cost, &a->claim) == 0 &&
        map_set(&all->by_key, key, a, NULL) == 0)
        return a;
    entry_free(a);
    return NULL;
}
