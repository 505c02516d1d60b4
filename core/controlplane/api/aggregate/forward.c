/* A client's request, answered by another API server. */
#include "controlplane/api/aggregate/aggregate.h"
#include "controlplane/api/audit/audit.h"
#include "controlplane/api/metrics/usage.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/ipc/disable.h"
#include "lib/ipc/front_link.h"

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
    struct forward *f = ctx;
    struct api_request *r = f->r;
    struct api_header headers[LIMIT_HEADER_COUNT];
    size_t n = 0;
    (void)result;
    headers[n++] = (struct api_header){STR(API_HEADER_AGGREGATED), STR("1")};
    for (size_t i = 0; i < head->header_count && n < LIMIT_HEADER_COUNT; i++)
        if (aggregate_response_header_passes(head, head->headers[i].name))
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

static void forward(struct api_request *r, struct aggregate *g)
{
    const struct aggregate_headers headers = aggregate_headers_of_request(r);
    struct forward *f = r->arena.failed ? NULL : mem_zalloc(sizeof *f);
    struct err err = {0};
    if (!f) {
        fail_memory(r);
        return;
    }
    f->r = r;
    const struct url_request_options o = {.method = r->method,
                                          .target = r->url.target.p,
                                          .body = r->body,
                                          .stall_ms = -1, /* any response may be a stream */
                                          .on_head = on_head,
                                          .on_body = on_body,
                                          .end = on_end,
                                          .ctx = f};
    r->state = f;
    r->on_cancel = forward_free;
    r->on_drained = on_drained;
    if (outbound_start(g, &r->user, headers, o, &f->out, &err) < 0)
        unavailable(r, err.text);
}

static void hand_over_upgrade(struct api_request *r, struct aggregate *g)
{
    const struct aggregate_headers headers = aggregate_headers_with_user(&r->arena, aggregate_headers_of_request(r), &r->user);
    const char *name = arena_printf(&r->arena, STR_FMT "." STR_FMT ".svc", STR_ARG(g->service), STR_ARG(g->ns)), *reason;
    const struct front_aggregated aggregated = {.ca_pem = g->insecure ? STR("") : g->ca_pem,
                                                .cert_pem = buf_str(&r->api->proxy_cert_pem),
                                                .key_pem = buf_str(&r->api->proxy_key_pem),
                                                .headers = headers.at,
                                                .header_count = headers.count};
    char host[NET_ADDR_TEXT];
    struct net_addr at;
    struct err err = {0};
    if (r->arena.failed)
        fail_memory(r);
    else if (!g->insecure && !g->ca_pem.n) /* the transport has no default roots */
        unavailable(r, "a connection upgrade needs spec.caBundle in the APIService");
    else if (aggregate_place(g, &at, &reason, &err) < 0)
        unavailable(r, err.text);
    else
        request_proxy(r, &(struct api_proxy_target){.host = net_addr_format(&at, false, host), .port = at.port,
                                                    .server_name = name, .target = r->url.target.p,
                                                    .aggregated = &aggregated});
}

/* /apis/GROUP/VERSION and all below it, and its schemas. */
static bool path_of(const struct url *u, struct str *ret_group, struct str *ret_version)
{
    struct str rest = u->path;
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
    return str_split(&rest, '/', ret_group) && str_split(&rest, '/', ret_version);
}

/* Of what is served here only metrics.k8s.io passes to another server, while that is available. None but
 * ours selects by node, as costs do; they do so also while ours is disabled. */
static bool stays_here(struct api_request *r, const struct aggregate *g)
{
    if (disable_has(r->api->disabled, PART_METRICS_API))
        return cstr_eq(r->user.name, USAGE_SAMPLER) && url_param(&r->url, "machine").n;
    return !g || str_find(url_param(&r->url, "fieldSelector"), STR("spec.nodeName")) >= 0;
}

bool aggregate_requested(struct api_request *r)
{
    struct str group, version;
    if (!path_of(&r->url, &group, &version))
        return false;
    const struct aggregate *g = aggregate_serving(r->api, group, version);
    if (str_starts(r->url.path, STR("/openapi/v3/")))
        return g && g->openapi.has_v3;
    return str_is(group, METRICS_GROUP) && str_is(version, "v1beta1") ? !stays_here(r, g) : g != NULL;
}

void aggregate_forward(struct api_request *r)
{
    struct str group, version;
    struct aggregate *g = path_of(&r->url, &group, &version) ? aggregate_serving(r->api, group, version) : NULL;
    if (!g)
        fail_no_route(r);
    else if (!g->available)
        fail_status(r, 503, "ServiceUnavailable", NULL, "service unavailable: see kubectl describe apiservice %s", g->name);
    else if (aggregate_upgrade_of(r).n)
        hand_over_upgrade(r, g);
    else if (api_pool_take_stream(r, API_POOL_AGGREGATED) == 0)
        forward(r, g);
}
