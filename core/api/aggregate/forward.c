/* A client's request, answered by another API server. */
#include "api/aggregate/aggregate.h"
#include "api/audit/audit.h"
#include "api/metrics/usage.h"
#include "api/server.h"
#include "api/status.h"
#include "link/disable.h"

enum { UNSENT_BYTES = 512 * 1024 };

struct forward {
    struct api_request *r;
    struct url_request *out;
};

static void forward_free(struct api_request *r)
{
    struct forward *f = r->state;
    r->state = NULL;
    if (!f)
        return;
    url_request_cancel(f->out);
    mem_free(f);
}

static void on_head(void *ctx, const struct http_head *head, const struct url_result *result)
{
    static const char *const kept[] = {"content-type", "content-length", "etag", "last-modified", "vary", "warning", "retry-after", "www-authenticate", "cache-control"};
    struct forward *f = ctx;
    struct api_request *r = f->r;
    struct api_header headers[LIMIT_HEADER_COUNT];
    size_t n = 0;
    (void)result;
    headers[n++] = (struct api_header){STR(API_HEADER_AGGREGATED), STR("1")};
    for (size_t i = 0; i < head->header_count && n < LIMIT_HEADER_COUNT; i++)
        for (size_t k = 0; k < sizeof kept / sizeof kept[0]; k++)
            if (str_is(head->headers[i].name, kept[k]))
                headers[n++] = (struct api_header){head->headers[i].name, head->headers[i].value};
    request_enter(r);
    if (head->status >= 300 && head->status < 400 && head->status != 304) { /* CVE-2022-3172 */
        fail_status(r, 502, "", NULL,
                    "the backend attempted to redirect this request, which is not permitted");
        request_leave(r);
        return;
    }
    r->head_sent = true;
    r->status = head->status;
    audit_head(r);
    if (!r->ops->head(r->ctx, head->status, headers, n))
        request_gone(r);
    request_leave(r);
}

static void on_body(void *ctx, struct str bytes)
{
    struct forward *f = ctx;
    struct api_request *r = f->r;
    if (r->ended)
        return;
    request_enter(r);
    int64_t waiting = r->ops->body(r->ctx, bytes);
    if (waiting < 0)
        request_gone(r);
    else if (waiting > UNSENT_BYTES)
        url_request_pause(f->out, true);
    request_leave(r);
}

static void on_drained(struct api_request *r)
{
    struct forward *f = r->state;
    if (f && f->out)
        url_request_pause(f->out, false);
}

static void unavailable(struct api_request *r, const char *why)
{
    fail_status(r, 503, "ServiceUnavailable", NULL, "error trying to reach service: %s", why);
}

static void on_end(void *ctx, const struct url_result *result)
{
    struct forward *f = ctx;
    struct api_request *r = f->r;
    f->out = NULL;
    request_enter(r);
    if (result->rc < 0 && !r->head_sent)
        unavailable(r, result->message);
    else if (result->rc < 0)
        request_abort(r);
    else
        request_end(r);
    request_leave(r);
}

static const char *target_of(struct api_request *r)
{
    return r->url.target.p;
}

static void forward(struct api_request *r, struct aggregate *g)
{
    struct forward *f = mem_zalloc(sizeof *f);
    struct err err = {0};
    const char *target = target_of(r);
    if (!f || !target) {
        mem_free(f);
        fail_memory(r);
        return;
    }
    f->r = r;
    struct outbound_options o = {.user = &r->user,
                                 .content_type = r->content_type,
                                 .accept = r->accept_header,
                                 .user_agent = r->user_agent,
                                 .request = {.method = r->method,
                                             .target = target,
                                             .body = r->body,
                                             .stall_ms = -1, /* any response may be a stream */
                                             .on_head = on_head,
                                             .on_body = on_body,
                                             .end = on_end,
                                             .ctx = f}};
    r->state = f;
    r->on_cancel = forward_free;
    r->on_drained = on_drained;
    if (outbound_start(g, &o, &f->out, &err) < 0)
        unavailable(r, err.text);
}

/* /apis/GROUP/VERSION and all below it, and its schemas. */
static bool path_of(const struct url *u, struct str *ret_group, struct str *ret_version)
{
    struct str rest = u->path, part;
    if (u->is_resource) {
        *ret_group = u->group;
        *ret_version = u->version;
        return u->group.n != 0;
    }
    if (str_starts(rest, STR("/openapi/v3/apis/")))
        rest = str_make(rest.p + 11, rest.n - 11);
    if (!str_starts(rest, STR("/apis/")))
        return false;
    rest = str_make(rest.p + 6, rest.n - 6);
    return str_split(&rest, '/', ret_group) && str_split(&rest, '/', ret_version) &&
           (!str_split(&rest, '/', &part) || !part.n);
}

/* Of what is served here only metrics.k8s.io passes to another server, while that is available. None but
 * ours selects by node, as costs do; they do so also while ours is disabled. */
static bool stays_here(struct api_request *r, const struct aggregate *g)
{
    if (disable_has(r->api->disabled, PART_METRICS_API))
        return cstr_eq(r->user.name, USAGE_SAMPLER) && url_param(&r->url, "machine").n;
    return !g || !g->available || str_find(url_param(&r->url, "fieldSelector"), STR("spec.nodeName")) >= 0;
}

bool aggregate_handle(struct api_request *r)
{
    struct str group, version;
    if (!path_of(&r->url, &group, &version))
        return false;
    bool metrics = str_is(group, METRICS_GROUP) && str_is(version, "v1beta1");
    if (r->resource && !metrics)
        return false;
    struct aggregate *g = aggregate_find(r->api, group, version);
    if (metrics ? stays_here(r, g) : !g)
        return false;
    if (!g)
        fail_no_route(r);
    else if (!g->available)
        fail_status(r, 503, "ServiceUnavailable", NULL, "service unavailable");
    else if (api_pool_take_stream(r, API_POOL_AGGREGATED) == 0)
        forward(r, g);
    return true;
}
