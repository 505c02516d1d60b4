/* Admits requests to what the clients of one front share, and reports shortages to control. */
#include "controlplane/frontend/front_int.h"
#include "lib/base/str_buffer.h"
#include "lib/net/conn_claim.h"

enum {
    BACKEND_CONNECTIONS = 4096,
    MEASURE_EVERY_BYTES = 4 * 1024 * 1024,
    MEASURE_BYTES_PER_CALL = 1024,          /* measuring visits each of them */
    QUEUE_COUNTED_FROM_BYTES = 1024 * 1024, /* a short queue needs no holders */
};

static void report(void *ctx, const char *pool_name, const char *message)
{
    struct front *f = ctx;
    unsigned char buffer[2 * CLIENT_POOL_MESSAGE_BYTES];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, FRONT_PRESSURE, 0);
    imsg_put_cstr(&m, FRONT_TAG_TARGET, pool_name);
    imsg_put_cstr(&m, FRONT_TAG_PROBLEM, message);
    if (f->control)
        (void)!role_link_send(f->control, &m);
}

struct client_pool_reporter front_pools_reporter(struct front *f)
{
    return (struct client_pool_reporter){report, f};
}

static void refuse(struct front_call *c, const struct client_pool *pool, int rc)
{
    char text[CLIENT_POOL_MESSAGE_BYTES];
    front_cancel(c);
    if (rc == -E_NOMEM)
        front_put_off(c, 503, "ServiceUnavailable", "out of memory");
    else
        front_put_off(c, 429, "TooManyRequests", client_pool_refusal(pool, c->holder.text, text));
}

/* Without Retry-After: the backend may have acted on it. */
static void evict_backend(struct share_claim *claim)
{
    struct front_call *c = LIST_OF(claim, struct front_call, backends);
    char text[CLIENT_POOL_MESSAGE_BYTES];
    front_refuse(c, 429, "TooManyRequests",
                 client_pool_refusal(&c->front->backends, c->holder.text, text));
}

void front_pools_init(struct front *f)
{
    static const struct client_pool_type backends = {"requests to kubelets and pods",
                                                     "close unused log and proxy streams",
                                                     BACKEND_CONNECTIONS, evict_backend};
    static const struct client_pool_type queue = {
        "requests queued in a front end", "send fewer requests at once", FRONT_QUEUE_FULL, NULL};
    const struct client_pool_reporter reporter = front_pools_reporter(f);
    conn_pools_init(http_server_pools(f->server), f->loop, reporter);
    client_pool_init(&f->backends, &backends, f->loop, reporter);
    client_pool_init(&f->queue, &queue, f->loop, reporter);
}

void front_pools_identify(struct front_call *c, const struct imsg_in *m)
{
    struct conn_pools *pools = http_server_pools(c->front->server);
    struct str name;
    if (!c->request || !imsg_get(m, FRONT_TAG_HOLDER, &name) ||
        !str_copy(c->holder.text, sizeof c->holder.text, name))
        return;
    const int rc = conn_pools_identify(pools, http_request_conn(c->request), c->holder.text);
    if (rc == 0)
        return;
    http_request_reconnect(c->request);
    if (c->held || cstr_eq(c->method, "GET")) /* control has already begun a write */
        refuse(c, &pools->authenticated, rc);
}

bool front_pools_admit_backend(struct front_call *c)
{
    struct client_pool *pool = &c->front->backends;
    const int rc = client_pool_take(pool, c->holder.text, 1, &c->backends);
    if (rc < 0)
        refuse(c, pool, rc);
    return rc == 0;
}

bool front_pools_admit_tunneled(struct front_call *c, struct client_pool *streams)
{
    const int rc = conn_claim_take(streams, c->kubelet, c->holder.text);
    if (rc < 0)
        refuse(c, streams, rc);
    return rc == 0;
}

bool front_pools_admit_queued(struct front_call *c)
{
    struct client_pool *pool = &c->front->queue;
    const size_t used = role_link_queued(c->front->control);
    const uint64_t sent = used ? share_held(&pool->shares, str_of(c->holder.text)) : 0;
    if (holder_allows(c->holder.text, pool->shares.capacity, used, sent < used ? sent : used, 0))
        return true;
    client_pool_report(pool, NULL);
    refuse(c, pool, -E_TOO_MANY);
    return false;
}

void front_pools_count_queued(struct front_call *c, size_t bytes)
{
    if (role_link_queued(c->front->control) >= QUEUE_COUNTED_FROM_BYTES)
        client_pool_set(&c->front->queue, c->holder.text, c->queued.amount + bytes, &c->queued);
}

void front_pools_count_sent(struct front *f, size_t bytes)
{
    f->unmeasured_bytes += bytes;
    if (f->unmeasured_bytes < MEASURE_EVERY_BYTES + f->streams.count * MEASURE_BYTES_PER_CALL)
        return;
    f->unmeasured_bytes = 0;
    http_server_limit_unsent(f->server);
}
