/* See large_writes.h. */
#include "controlplane/api/verbs/large_writes.h"

#include "controlplane/api/flow/flow.h"
#include "controlplane/api/local.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"

enum {
    LARGE_BYTES = 32 * 1024,
    RETRY_MS = 5,
};

static bool is_large(struct api_request *r)
{
    if (r->body.n >= LARGE_BYTES)
        return true;
    if (!r->kind || !r->url.name.n || cstr_eq(r->method, "GET"))
        return false;
    const struct str key = object_key(&r->arena, r->resource, r->url.ns, r->url.name);
    const struct store_value *v = key.n ? store_get(r->api->store, key) : NULL;
    return v && v->size >= LARGE_BYTES;
}

static const struct share_pool *pool_of(const struct api *api)
{
    return &api->pools[API_POOL_REQUEST_BYTES].shares;
}

/* A write grows after it was admitted. What the largest holder has beyond its share in that way
 * does not count against the others. */
static size_t capacity_for(const struct api_request *r)
{
    const struct share_pool *pool = pool_of(r->api);
    const size_t share = pool->capacity / (SHARE_FACTOR + 1) * SHARE_FACTOR;
    const struct share_holder *h =
        pool->used > share ? share_victim(pool, str_of(r->holder.text), 0) : NULL;
    return pool->capacity + (h && h->held > share ? h->held - share : 0);
}

int large_write_check_memory(struct api_request *r)
{
    const struct share_pool *pool = pool_of(r->api);
    const size_t used = r->api->request_bytes - r->counted_bytes;
    if (used < pool->capacity / 2 || api_local_sent(r))
        return 0;
    share_release(&r->memory_claim); /* until request_leave */
    const uint64_t held = share_held(pool, str_of(r->holder.text));
    if (holder_allows(r->holder.text, capacity_for(r), used, held, 0) || !is_large(r))
        return 0;
    return api_pool_refuse(r, API_POOL_REQUEST_BYTES);
}

/* Requests that wait, here or for a seat, do not count: only a turn can free their memory. */
static bool has_memory(struct api *api, size_t capacity)
{
    size_t bytes = api->request_bytes;
    struct api_request *r;
    if (bytes < capacity)
        return true;
    LIST_EACH (r, &api->requests, link)
        if (!list_empty(&r->turn_link) || flow_waits(r))
            bytes -= r->counted_bytes;
    return bytes < capacity;
}

static bool take_turn(struct api_request *r)
{
    struct api *api = r->api;
    struct large_writes *all = &api->large_writes;
    if (all->turn_taken)
        return false;
    if (store_pending_bytes(api->store) >= STORE_PENDING_BYTES / 2 ||
        !has_memory(api, capacity_for(r))) {
        loop_timer_set(api->loop, &all->retry, RETRY_MS);
        return false;
    }
    all->turn_taken = true;
    next_turn_schedule(&all->next);
    return true;
}

/* A holder of more than half of the memory goes last. */
static struct api_request *next_waiting(struct api *api)
{
    const struct share_pool *pool = pool_of(api);
    struct api_request *r;
    LIST_EACH (r, &api->large_writes.waiting, turn_link)
        if (!r->memory_claim.holder || r->memory_claim.holder->held <= pool->capacity / 2)
            return r;
    return LIST_FIRST(&api->large_writes.waiting, struct api_request, turn_link);
}

static void begin_next(void *ctx)
{
    struct api *api = ctx;
    struct api_request *r = next_waiting(api);
    api->large_writes.turn_taken = false;
    if (!r || !take_turn(r))
        return;
    list_remove(&r->turn_link);
    request_enter(r);
    r->on_turn(r);
    request_leave(r);
}

static void retry(void *ctx)
{
    next_turn_schedule(ctx);
}

void large_write_schedule(struct api_request *r, void (*begin)(struct api_request *r))
{
    struct large_writes *all = &r->api->large_writes;
    if (!is_large(r) || (list_empty(&all->waiting) && take_turn(r))) {
        begin(r);
        return;
    }
    r->on_turn = begin;
    list_push_back(&all->waiting, &r->turn_link);
}

void large_writes_init(struct api *api)
{
    struct large_writes *all = &api->large_writes;
    list_init(&all->waiting);
    next_turn_init(&all->next, api->loop, begin_next, api);
    loop_timer_init(&all->retry, retry, &all->next);
}

void large_writes_done(struct api *api)
{
    next_turn_cancel(&api->large_writes.next);
    loop_timer_cancel(api->loop, &api->large_writes.retry);
}
