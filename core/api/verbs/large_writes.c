/* See large_writes.h. */
#include "api/verbs/large_writes.h"

#include "api/object.h"
#include "api/server.h"

enum { LARGE_BYTES = 32 * 1024, RETRY_MS = 5 };

bool request_is_large(struct api_request *r)
{
    if (r->body.n >= LARGE_BYTES)
        return true;
    if (!r->kind || !r->url.name.n || cstr_eq(r->method, "GET"))
        return false;
    const struct str key = object_key(&r->arena, r->resource, r->url.ns, r->url.name);
    const struct store_value *v = key.n ? store_get(r->api->store, key) : NULL;
    return v && v->size >= LARGE_BYTES;
}

static bool take_turn(struct api *api)
{
    struct large_writes *all = &api->large_writes;
    if (all->turn_taken)
        return false;
    if (store_pending_bytes(api->store) >= STORE_PENDING_BYTES / 2) {
        loop_timer_set(api->loop, &all->retry, RETRY_MS);
        return false;
    }
    all->turn_taken = true;
    next_turn_schedule(&all->next);
    return true;
}

static void begin_next(void *ctx)
{
    struct api *api = ctx;
    struct api_request *r = LIST_FIRST(&api->large_writes.waiting, struct api_request, turn_link);
    api->large_writes.turn_taken = false;
    if (!r || !take_turn(api))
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
    if (!request_is_large(r) || (list_empty(&all->waiting) && take_turn(r->api))) {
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
