/* See large_writes.h. */
#include "api/verbs/large_writes.h"

#include "api/flow/flow.h"
#include "api/local.h"
#include "api/object.h"
#include "api/server.h"
#include "api/status.h"

enum {
    LARGE_BYTES = 32 * 1024,
    RETRY_MS = 5,
    REQUESTS_MIN_BYTES = 32 * 1024 * 1024,
    REQUESTS_SHARE = 4, /* of the quota */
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

static bool is_too_much(const struct api *api, size_t request_bytes)
{
    struct store_stats stats;
    if (request_bytes < REQUESTS_MIN_BYTES)
        return false;
    store_stats(api->store, &stats);
    return request_bytes >= stats.quota_bytes / REQUESTS_SHARE;
}

int large_write_check_memory(struct api_request *r)
{
    if (!is_too_much(r->api, r->api->request_bytes - r->counted_bytes) || api_local_sent(r) ||
        !is_large(r))
        return 0;
    return fail_code(r, -E_TOO_MANY,
                     "too many writes of large objects are in progress, please try again later");
}

/* Requests that wait, here or for a seat, do not count: only a turn can free their memory. */
static bool has_memory(struct api *api)
{
    size_t bytes = api->request_bytes;
    struct api_request *r;
    if (!is_too_much(api, bytes))
        return true;
    LIST_EACH (r, &api->requests, link)
        if (!list_empty(&r->turn_link) || flow_waits(r))
            bytes -= r->counted_bytes;
    return !is_too_much(api, bytes);
}

static bool take_turn(struct api *api)
{
    struct large_writes *all = &api->large_writes;
    if (all->turn_taken)
        return false;
    if (store_pending_bytes(api->store) >= STORE_PENDING_BYTES / 2 || !has_memory(api)) {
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
    if (!is_large(r) || (list_empty(&all->waiting) && take_turn(r->api))) {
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
