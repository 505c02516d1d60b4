/* See response_cache.h. */
#include "dns/response_cache.h"

#include "base/mem.h"

enum { MAX_BYTES = 2 * 1024 * 1024 };

static size_t cost(const struct cached_response *a)
{
    return sizeof *a + 2 * a->key.n + a->message.n;
}

static void drop(struct response_cache *all, struct cached_response *a)
{
    list_remove(&a->link);
    all->bytes -= cost(a);
    mem_free(a);
}

void response_cache_init(struct response_cache *all)
{
    *all = (struct response_cache){0};
    list_init(&all->by_use);
}

void response_cache_clear(struct response_cache *all)
{
    map_done(&all->by_key, mem_free);
    response_cache_init(all);
}

struct cached_response *response_cache_get(struct response_cache *all, struct str key)
{
    struct cached_response *a = map_get(&all->by_key, key);
    if (a) {
        list_remove(&a->link);
        list_push_back(&all->by_use, &a->link);
    }
    return a;
}

struct cached_response *response_cache_put(struct response_cache *all, struct str key,
                                           struct str message)
{
    struct cached_response *a = mem_alloc(sizeof *a + key.n + message.n);
    void *former = NULL;
    if (!a || map_set(&all->by_key, key, a, &former) < 0) {
        mem_free(a);
        return NULL;
    }
    if (former)
        drop(all, former);
    *a = (struct cached_response){.key = {a->bytes, key.n},
                                  .message = {a->bytes + key.n, message.n}};
    memcpy(a->bytes, key.p, key.n);
    memcpy(a->bytes + key.n, message.p, message.n);
    list_push_back(&all->by_use, &a->link);
    for (all->bytes += cost(a); all->bytes > MAX_BYTES;)
        drop(all, map_remove(&all->by_key,
                             LIST_OF(all->by_use.next, struct cached_response, link)->key));
    return a;
}
