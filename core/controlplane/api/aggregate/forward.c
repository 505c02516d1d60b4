/* A client's request, answered by another API server. */
#include "controlplane/api/aggregate/aggregate.h"
#include "controlplane/api/aggregate/path.h"
#include "controlplane/api/audit/audit.h"
#include "controlplane/api/metrics/usage.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/percent.h"
#include "lib/ipc/disable.h"
#include "lib/ipc/front_link.h"
#include "lib/net/dial.h"
#include "lib/net/http/url_proxy.h"

enum { UNSENT_BYTES = 512 * 1024 };

struct forward {
    struct api_request *r;
    struct url_request *out;
    struct dial *dial; /* of an upgrade, to an external name */
};

static void forward_free(struct api_request *r)
{
    struct forward *f = r->state;
    r->state = NULL;
    if (!f)
        return;
    url_request_cancel(f->out);
    dial_free(f->dial);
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

/* NULL: answered. */
static struct forward *forward_new(struct api_request *r)
{
    struct forward *f = r->arena.failed ? NULL : mem_zalloc(sizeof *f);
    if (!f) {
        fail_memory(r);
        return NULL;
    }
    f->r = r;
    r->state = f;
    r->on_cancel = forward_free;
    return f;
}

static void forward(struct api_request *r, struct aggregate *g)
{
    const struct aggregate_headers headers = aggregate_headers_of_request(r);
    const char *target = aggregate_path_target(&r->arena, &r->url);
    struct forward *f = forward_new(r);
    struct err err = {0};
    if (!f)
        return;
    const struct url_request_options o = {.method = r->method,
                                          .target = target,
                                          .body = r->body,
                                          .stall_ms = -1, /* any response may be a stream */
                                          .on_head = on_head,
                                          .on_body = on_body,
                                          .end = on_end,
                                          .ctx = f};
    r->on_drained = on_drained;
    if (outbound_start(g, &r->user, headers, o, &f->out, &err) < 0)
        unavailable(r, err.text);
}

/* /apis/GROUP/VERSION and all below it, and its schemas. */
static bool path_of(const struct url *u, struct str *ret_group, struct str *ret_version)
{
    const struct str schemas = STR("/openapi/v3");
    if (u->is_resource) {
        *ret_group = u->group;
        *ret_version = u->version;
        return u->group.n != 0;
    }
    const size_t skipped = str_starts(u->path, schemas) ? schemas.n : 0;
    return aggregate_path_group(str_make(u->path.p + skipped, u->path.n - skipped), ret_group, ret_version);
}

/* NULL also for a resource whose APIService came after the request: it was read by other rules. */
static struct aggregate *server_of(struct api_request *r)
{
    struct str group, version;
    if ((r->url.is_resource && !r->url.aggregated) || !path_of(&r->url, &group, &version))
        return NULL;
    return aggregate_serving(r->api, group, version);
}

/* ---- upgrades ---- */

static void hand_over(struct api_request *r, struct aggregate *g, const struct net_addr *at)
{
    const struct aggregate_headers headers = aggregate_headers_with_user(&r->arena, aggregate_headers_of_request(r), &r->user);
    const char *name = arena_printf(&r->arena, STR_FMT "." STR_FMT ".svc", STR_ARG(g->service), STR_ARG(g->ns));
    const char *target = aggregate_path_target(&r->arena, &r->url);
    const struct front_aggregated aggregated = {.ca_pem = g->insecure ? STR("") : g->ca_pem,
                                                .cert_pem = buf_str(&r->api->proxy_cert_pem),
                                                .key_pem = buf_str(&r->api->proxy_key_pem),
                                                .headers = headers.at,
                                                .header_count = headers.count};
    char host[NET_ADDR_TEXT];
    if (r->arena.failed)
        fail_memory(r);
    else if (!g->insecure && !g->ca_pem.n) /* the transport has no default roots */
        unavailable(r, "a connection upgrade needs spec.caBundle in the APIService");
    else
        request_proxy(r, &(struct api_proxy_target){.host = net_addr_format(at, false, host), .port = at->port,
                                                    .server_name = name, .target = target,
                                                    .aggregated = &aggregated});
}

static void on_dialed(void *ctx, int fd, const struct net_addr *peer)
{
    struct api_request *r = ctx;
    struct aggregate *g = server_of(r);
    const struct net net = url_client_net(r->api->http);
    net.ops->close(net.ctx, fd);
    request_enter(r);
    if (g)
        hand_over(r, g, peer);
    else
        fail_no_route(r);
    request_leave(r);
}

static void on_dial_failed(void *ctx, const struct err *err)
{
    struct api_request *r = ctx;
    request_enter(r);
    unavailable(r, err->text);
    request_leave(r);
}

/* The transport looks up no names, so it gets the address of the name that accepts a connection. */
static void dial_external(struct api_request *r, const struct endpoint *at)
{
    const struct dial_options o = {.loop = r->api->loop, .net = url_client_net(r->api->http),
                                   .names = url_client_names(r->api->http), .host = at->external_name,
                                   .port = at->addr.port, .timeout_ms = URL_CONNECT_MS,
                                   .connected = on_dialed, .failed = on_dial_failed, .ctx = r};
    struct forward *f = api_pool_take_stream(r, API_POOL_AGGREGATED) == 0 ? forward_new(r) : NULL;
    const int rc = f ? dial_start(&o, &f->dial) : 0;
    if (rc < 0)
        unavailable(r, err_text(rc));
}

static bool needs_proxy(const struct api_request *r, const struct endpoint *at)
{
    struct http_url url = {.https = true, .port = at->addr.port};
    return str_copy(url.host, sizeof url.host, str_of(at->external_name)) && url_proxy_of(r->api->http, &url);
}

static void forward_upgrade(struct api_request *r, struct aggregate *g)
{
    const char *reason;
    struct endpoint at;
    struct err err = {0};
    if (aggregate_place(g, &r->arena, &at, &reason, &err) < 0)
        unavailable(r, err.text);
    else if (at.external_name && needs_proxy(r, &at))
        fail_status(r, 503, "ServiceUnavailable", NULL,
                    "a connection upgrade cannot pass through the outbound proxy: add %s to outbound.no_proxy",
                    at.external_name);
    else if (at.external_name)
        dial_external(r, &at);
    else
        hand_over(r, g, &at.addr);
}

/* ---- which requests ---- */

bool aggregate_owns_target(struct api_request *r)
{
    struct str path, query, group = r->url.group, version = r->url.version;
    if (r->url.is_resource)
        return group.n && aggregate_serving(r->api, group, version);
    if (list_empty(aggregates_all(r->api)))
        return false;
    url_split(r->url.target, &path, &query);
    return percent_decode(&r->arena, path, false, &path) == 0 && aggregate_path_group(path, &group, &version) &&
           aggregate_serving(r->api, group, version);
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
    const struct aggregate *g = server_of(r);
    if (str_starts(r->url.path, STR("/openapi/v3/")))
        return g && g->openapi.has_v3;
    return str_is(group, METRICS_GROUP) && str_is(version, "v1beta1") ? !stays_here(r, g) : g != NULL;
}

void aggregate_forward(struct api_request *r)
{
    struct aggregate *g = server_of(r);
    if (!g)
        fail_no_route(r);
    else if (!g->available)
        fail_status(r, 503, "ServiceUnavailable", NULL, "service unavailable: see kubectl describe apiservice %s", g->name);
    else if (aggregate_upgrade_of(r).n)
        forward_upgrade(r, g);
    else if (api_pool_take_stream(r, API_POOL_AGGREGATED) == 0)
        forward(r, g);
}
