/* The life of a request, from its creation to its end. See request.h. */
#include "controlplane/api/request.h"

#include "controlplane/api/admission/quota_flight.h"
#include "controlplane/api/admission/system_writes.h"
#include "controlplane/api/audit/audit.h"
#include "controlplane/api/auth/oidc/oidc_auth.h"
#include "controlplane/api/auth/webhook/review.h"
#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/crd/crd.h"
#include "controlplane/api/flow/flow.h"
#include "controlplane/api/metrics.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/write_release.h"
#include "controlplane/api/write.h"
#include "controlplane/store/backup/in_place.h"
#include "lib/base/str_buffer.h"

enum { WARNINGS_BYTES = 16 * 1024 }; /* of one response; upstream's limit is 4,096 characters */
enum {
    HOLDERS_FROM_BYTES = 1024 * 1024
}; /* of all requests; below it, nobody needs to know whose */
#define WARNINGS_OMITTED "further warnings were omitted"

static bool refuse_head(void *ctx, int status, const struct api_header *headers, size_t count)
{
    (void)ctx, (void)status, (void)headers, (void)count;
    return false;
}

static void ignore_end(void *ctx)
{
    (void)ctx;
}

static const struct api_reply_ops no_client = {.head = refuse_head, .end = ignore_end};

static void request_free(struct api_request *r)
{
    write_done(r);
    crd_unref(r->crd);
    list_remove(&r->link);
    arena_done(&r->work);
    arena_done(&r->arena);
    mem_free(r);
}

static void count_memory(struct api_request *r)
{
    const size_t bytes = r->ended || !r->timeout_ms
                             ? 0
                             : r->arena.used_bytes + r->work.used_bytes + conversion_held_bytes(r);
    r->api->request_bytes += bytes - r->counted_bytes;
    r->counted_bytes = bytes;
    const size_t held = r->api->request_bytes < HOLDERS_FROM_BYTES ? 0 : bytes;
    if (held != r->memory_claim.amount)
        client_pool_set(&r->api->pools[API_POOL_REQUEST_BYTES], r->holder.text, held,
                        &r->memory_claim);
}

/* Takes an ended request out of the server. Frees nothing that a caller may still be using. */
static void detach(struct api_request *r)
{
    ASSERT(r->entered > 0);
    loop_timer_cancel(r->api->loop, &r->deadline);
    count_memory(r);
    share_release(&r->stream_claim);
    flow_end(r);
    if (r->ops != &no_client)
        api_metrics_request(r);
    audit_end(r);
    system_write_ended(r);
    list_remove(&r->link);
    list_remove(&r->turn_link);
    oidc_auth_release(r);
    auth_reviews_release(r);
    /* Nobody waits for its charges, and the store may answer after the api has gone. */
    if (r->write)
        quota_flight_end(r->write, false);
}

/* Does not wait for the store, which may respond after the api has gone. */
static void free_verb_state(struct api_request *r)
{
    void (*release)(struct api_request *) = r->on_cancel;
    r->on_cancel = NULL;
    if (release)
        release(r);
    conversion_release(r);
}

static void request_release(struct api_request *r)
{
    if (r->guarded) {
        r->guarded = false;
        list_remove(&r->link);
        return;
    }
    ASSERT(!r->ended);
    r->ended = true;
    detach(r);
}

void request_enter(struct api_request *r)
{
    r->entered++;
}

void request_leave(struct api_request *r)
{
    ASSERT(r->entered > 0);
    if (r->entered == 1 && r->ended)
        free_verb_state(r);
    if (--r->entered == 0 && r->ended && !r->in_store && !r->guarded) {
        request_free(r);
        return;
    }
    if (r->entered == 0 && r->in_store)
        write_release_trees(r);
    if (!r->ended)
        count_memory(r);
}

void request_end(struct api_request *r)
{
    if (r->ended)
        return;
    request_release(r);
    r->ops->end(r->ctx);
}

void request_abort(struct api_request *r)
{
    if (r->ended && !r->guarded)
        return;
    request_release(r);
    if (r->ops->abort)
        r->ops->abort(r->ctx);
    else
        r->ops->end(r->ctx);
}

void request_proxy(struct api_request *r, const struct api_proxy_target *to)
{
    struct api_proxy_target target = *to;
    r->ended = true;
    r->guarded = target.guarded = r->console_login && !to->gathered;
    r->ops->proxy(r->ctx, &target);
    detach(r);
    if (r->guarded)
        list_push_back(&r->api->guarded, &r->link);
}

void request_gone(struct api_request *r)
{
    if (r->ended && !r->guarded)
        return;
    request_enter(r);
    request_release(r);
    request_leave(r);
}

void api_request_cancel(struct api_request *r)
{
    if (r->outlasts_caller && !r->ended)
        r->ops = &no_client;
    else
        request_gone(r);
}

void api_request_drained(struct api_request *r)
{
    if (r->ended || !r->on_drained)
        return;
    request_enter(r);
    r->on_drained(r);
    request_leave(r);
}

void request_warn(struct api_request *r, const char *fmt, ...)
{
    char text[4096];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    size_t bytes = strlen(text);
    for (size_t i = 0; i < r->warning_count; i++) {
        if (cstr_eq(r->warnings[i], text) || cstr_eq(r->warnings[i], WARNINGS_OMITTED))
            return; /* of an attempt before */
        bytes += strlen(r->warnings[i]);
    }
    if (!r->warnings)
        r->warnings = arena_alloc(&r->arena, WARNINGS_MOST * sizeof *r->warnings);
    bool fits = r->warning_count + 1 < WARNINGS_MOST && bytes <= WARNINGS_BYTES;
    const char *copy = fits ? arena_strdup(&r->arena, text) : WARNINGS_OMITTED;
    if (copy && r->warnings)
        r->warnings[r->warning_count++] = copy;
}

static void on_store_done(void *ctx, const struct store_result *result)
{
    struct api_request *r = ctx;
    ASSERT(r->in_store);
    request_enter(r);
    r->in_store = false;
    if (!r->ended)
        r->on_stored(r, result);
    request_leave(r);
}

int request_txn(struct api_request *r, const struct store_compare *compares, size_t compare_count,
                const struct store_op *ops, size_t op_count,
                void (*on_stored)(struct api_request *r, const struct store_result *result))
{
    ASSERT(!r->in_store);
    r->on_stored = on_stored;
    r->in_store = true;
    typeof(store_txn) *txn = r->needs_leader ? store_txn_as_leader : store_txn;
    bool frozen = false;
    for (size_t i = 0; i < op_count; i++)
        frozen |= in_place_is_frozen(r->api->store, ops[i].key);
    /* Parts of a tree that could not be read looked empty to whatever decided on this command. */
    int rc = r->work.failed ? -E_NOMEM
             : frozen       ? -E_BUSY
             : auth_reviews_pending(r)
                 ? -E_AGAIN /* fail_status restarts the write */
                 : txn(r->api->store, compares, compare_count, ops, op_count, on_store_done, r);
    if (rc == 0) {
        auth_reviews_release(r); /* MAX_REVIEWS applies to each transaction */
        return 0;
    }
    r->in_store = false;
    for (size_t i = 0; i < op_count; i++)
        api_attached_free(ops[i].attached);
    return frozen ? fail_code(r, rc, "a backup is being restored: try again") : fail_store(r, rc);
}

/* What has begun to be answered goes on, as fast as its client reads, but takes no seats from
 * others any longer. */
static void on_deadline(void *ctx)
{
    struct api_request *r = ctx;
    if (r->ended)
        return;
    if (r->head_sent) {
        flow_end(r);
        return;
    }
    request_enter(r);
    if (flow_waits(r)) {
        flow_refuse(r, "time-out");
    } else {
        api_metrics_terminated(r, 504);
        fail_status(r, 504, "Timeout", json_new(&r->arena, JSON_OBJECT),
                    "Timeout: request did not complete within requested timeout - context "
                    "deadline exceeded");
    }
    request_leave(r);
}

struct api_request *request_new(struct api *api, const struct api_reply_ops *ops, void *ctx)
{
    struct api_request *r = mem_zalloc(sizeof *r);
    if (!r)
        return NULL;
    r->api = api;
    r->ops = ops;
    r->ctx = ctx;
    r->began_us = api_now_us(api);
    loop_timer_init(&r->deadline, on_deadline, r);
    arena_init(&r->arena, LIMIT_REQUEST_ARENA);
    arena_init(&r->work, LIMIT_REQUEST_ARENA);
    list_init(&r->turn_link);
    list_push_back(&api->requests, &r->link);
    request_enter(r);
    return r;
}

struct api_request *request_new_internal(struct api *api)
{
    struct api_request *r = request_new(api, &no_client, NULL);
    if (r) {
        r->method = "GET";
        r->holder = (struct holder_name){HOLDER_CONTROL_PLANE};
    }
    return r;
}
