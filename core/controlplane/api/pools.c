/* See pools.h. */
#include "controlplane/api/pools.h"

#include "controlplane/api/local.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"

enum {
    MIN_WATCHES = 16384,
    QUOTA_BYTES_PER_WATCH = 4096,
    AGGREGATED_REQUESTS = 2048,
    WEBHOOK_CALLS = 512,
    SIGNATURES = 192, /* with the reserve, fewer than controlplane/keys/keys_client.c queues */
    OIDC_WAITING_BYTES = 64 * 1024 * 1024,
    MIN_REQUEST_BYTES = 32 * 1024 * 1024,
    QUOTA_BYTES_PER_REQUEST_BYTE = 4,
};

/* Without Retry-After: an aggregated server may have acted on it. */
static void evict_stream(struct share_claim *claim)
{
    struct api_request *r = LIST_OF(claim, struct api_request, stream_claim);
    request_enter(r);
    if (r->head_sent)
        request_abort(r);
    else
        fail_status(r, 429, "TooManyRequests", NULL,
                    "%s has more open requests than its share: close unused ones", r->holder.text);
    request_leave(r);
}

#define SEND_FEWER "send fewer requests at once"

static const struct client_pool_type types[API_POOLS] = {
    [API_POOL_WATCHES] = {"watches", "close unused watches", MIN_WATCHES, evict_stream},
    [API_POOL_AGGREGATED] = {"requests to aggregated APIs", "close unused watches",
                             AGGREGATED_REQUESTS, evict_stream},
    [API_POOL_WEBHOOK_CALLS] = {"webhook calls", SEND_FEWER, WEBHOOK_CALLS, NULL},
    [API_POOL_SIGNATURES] = {"token requests", "reuse tokens until they expire", SIGNATURES, NULL},
    [API_POOL_OIDC_BYTES] = {"requests waiting for the OIDC issuer or an auth webhook", SEND_FEWER,
                             OIDC_WAITING_BYTES, NULL},
    [API_POOL_REQUEST_BYTES] = {"writes of large objects", SEND_FEWER, MIN_REQUEST_BYTES, NULL},
    [API_POOL_RESPONSE_BYTES] = {"responses with large objects", "read its responses", 0, NULL},
    [API_POOL_FLOW_QUEUES] = {"requests queued by priority and fairness", SEND_FEWER, 0, NULL},
    [API_POOL_CONSOLE_SESSIONS] = {"web console sessions", "log out of unused sessions", 0, NULL},
    [API_POOL_AUDIT_BYTES] = {"audit events waiting for the disk", SEND_FEWER, 0, NULL},
};

static void report(void *ctx, const char *pool_name, const char *message)
{
    api_problem_note(ctx, pool_name, message);
}

static void raise_capacity(struct client_pool *pool, uint64_t capacity)
{
    if (capacity > pool->shares.capacity)
        pool->shares.capacity = capacity;
}

void api_pools_init(struct api *api)
{
    struct store_stats stats;
    for (size_t i = 0; i < API_POOLS; i++)
        client_pool_init(&api->pools[i], &types[i], api->loop,
                         (struct client_pool_reporter){report, api});
    store_stats(api->store, &stats);
    raise_capacity(&api->pools[API_POOL_WATCHES], stats.quota_bytes / QUOTA_BYTES_PER_WATCH);
    raise_capacity(&api->pools[API_POOL_REQUEST_BYTES],
                   stats.quota_bytes / QUOTA_BYTES_PER_REQUEST_BYTE);
}

void api_pools_done(struct api *api)
{
    for (size_t i = 0; i < API_POOLS; i++)
        client_pool_clear(&api->pools[i]);
}

void api_pools_identify(struct api_request *r)
{
    if (api_local_sent(r)) {
        r->holder = r->url.ns.n ? holder_of_namespace(r->url.ns)
                                : (struct holder_name){HOLDER_CONTROL_PLANE};
    } else if (!cstr_eq(r->user.name, "system:anonymous")) {
        r->holder = holder_of_user(r->user.name, r->user.groups, r->user.group_count);
        if (r->ops->identified)
            r->ops->identified(r->ctx, r->holder.text);
    }
}

int api_pool_refuse(struct api_request *r, enum api_pool_id id)
{
    struct client_pool *pool = &r->api->pools[id];
    char text[CLIENT_POOL_MESSAGE_BYTES];
    client_pool_report(pool, NULL);
    return fail_code(r, -E_TOO_MANY, client_pool_refusal(pool, r->holder.text, text));
}

int api_pool_take(struct api_request *r, enum api_pool_id id, struct share_claim *claim)
{
    const int rc = client_pool_take(&r->api->pools[id], r->holder.text, 1, claim);
    return rc == -E_TOO_MANY ? api_pool_refuse(r, id) : rc < 0 ? fail_memory(r) : 0;
}

int api_pool_take_stream(struct api_request *r, enum api_pool_id id)
{
    return api_local_sent(r) ? 0 : api_pool_take(r, id, &r->stream_claim);
}
