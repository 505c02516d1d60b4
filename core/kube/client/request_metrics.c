/* See request_metrics.h. */
#include "kube/client/request_metrics.h"

#include "lib/base/str_buffer.h"

static const char *const methods[REQUEST_METHODS] = {"GET", "POST", "PUT", "PATCH", "DELETE"};
static const char *const by_code[] = {"code", "method", NULL};
static const char *const by_verb[] = {"verb", NULL};
static const double seconds[] = {0.005, 0.025, 0.1, 0.25, 0.5, 1, 2, 4, 8, 15, 30, 60, 0};

static const struct metric_spec requests_total = {"rest_client_requests_total",
                                                  "Number of requests to the API by status code.",
                                                  METRIC_COUNTER, by_code, NULL},
                                request_duration = {
                                    "rest_client_request_duration_seconds",
                                    "Latency of requests to the API, without watches.",
                                    METRIC_HISTOGRAM, by_verb, seconds};

void status_counts_add(struct status_counts *c, int status)
{
    for (size_t i = 0; i < c->size; i++)
        if (c->at[i].status == status) {
            c->at[i].count++;
            return;
        }
    struct status_count *more = mem_realloc(c->at, (c->size + 1) * sizeof *more);
    if (!more)
        return;
    c->at = more;
    c->at[c->size++] = (struct status_count){status, 1};
}

void request_metrics_done(struct request_metrics *m)
{
    for (size_t i = 0; i < REQUEST_METHODS; i++)
        mem_free(m->responses[i].at);
    *m = (struct request_metrics){0};
}

static size_t method_index(const char *method)
{
    size_t i = REQUEST_METHODS - 1;
    while (i && !cstr_eq(method, methods[i]))
        i--;
    return i;
}

void request_metrics_add(struct request_metrics *m, const char *method, int status,
                         int64_t duration_ns)
{
    const size_t i = method_index(method);
    status_counts_add(&m->responses[i], status);
    if (duration_ns != -1)
        histogram_observe_ns(&m->durations[i], &request_duration, duration_ns);
}

void request_metrics_write(const struct request_metrics *m, struct buf *out)
{
    metrics_write_head(out, &requests_total);
    for (size_t i = 0; i < REQUEST_METHODS; i++)
        for (size_t k = 0; k < m->responses[i].size; k++) {
            const struct status_count *c = &m->responses[i].at[k];
            char code[16];
            STR_MUST_FORMAT(code, sizeof code, "%d", c->status);
            const struct str labels[] = {str_of(c->status ? code : "<error>"), str_of(methods[i])};
            metrics_write_value(out, &requests_total, labels, (double)c->count);
        }
    metrics_write_head(out, &request_duration);
    for (size_t i = 0; i < REQUEST_METHODS; i++)
        metrics_write_histogram(out, &request_duration, (struct str[]){str_of(methods[i])},
                                &m->durations[i]);
}

/* ---- the transport ---- */

struct counted_call {
    struct list link;
    struct counting_client *owner;
    struct client_call *inner;
    struct client_handlers handlers;
    void *ctx;
    const char *method;
    int64_t began_ns;
    int status;
    bool watch;
};

static void call_free(struct counted_call *c)
{
    list_remove(&c->link);
    mem_free(c);
}

static void on_head(void *ctx, int status)
{
    struct counted_call *c = ctx;
    c->status = status;
    if (c->watch)
        request_metrics_add(&c->owner->metrics, c->method, status, -1);
    if (c->handlers.head)
        c->handlers.head(c->ctx, status);
}

static void on_data(void *ctx, struct str bytes)
{
    const struct counted_call *c = ctx;
    if (c->handlers.data)
        c->handlers.data(c->ctx, bytes);
}

static void on_end(void *ctx, int rc, const char *message)
{
    const struct counted_call c = *(struct counted_call *)ctx;
    call_free(ctx);
    if (!c.watch || !c.status)
        request_metrics_add(&c.owner->metrics, c.method, c.status,
                            c.watch ? -1 : loop_now_ns(c.owner->client.loop) - c.began_ns);
    c.handlers.end(c.ctx, rc, message);
}

static int counting_send(void *self, const struct client_request *r,
                         const struct client_handlers *h, void *ctx, struct client_call **ret_call)
{
    static const struct client_handlers handlers = {on_head, on_data, on_end, NULL};
    struct counting_client *owner = self;
    struct counted_call *c = mem_alloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    *c = (struct counted_call){.owner = owner,
                               .handlers = *h,
                               .ctx = ctx,
                               .method = methods[method_index(r->method)],
                               .began_ns = loop_now_ns(owner->client.loop),
                               .watch = r->timeout_ms < 0};
    list_push_back(&owner->calls, &c->link);
    const int rc = owner->inner->ops->send(owner->inner->self, r, &handlers, c, &c->inner);
    if (rc < 0)
        call_free(c);
    else if (ret_call)
        *ret_call = (struct client_call *)c;
    return rc;
}

static void counting_cancel(void *self, struct client_call *call)
{
    const struct counting_client *owner = self;
    struct counted_call *c = (struct counted_call *)call;
    owner->inner->ops->cancel(owner->inner->self, c->inner);
    call_free(c);
}

static void counting_close(void *self)
{
    struct counting_client *owner = self;
    for (struct counted_call *c; (c = LIST_FIRST(&owner->calls, struct counted_call, link));)
        counting_cancel(owner, (struct client_call *)c);
    request_metrics_done(&owner->metrics);
}

void counting_client_init(struct counting_client *c, struct client *inner)
{
    static const struct client_transport_ops ops = {counting_send, counting_cancel, counting_close};
    *c = (struct counting_client){.client = {&ops, c, inner->loop}, .inner = inner};
    list_init(&c->calls);
}
