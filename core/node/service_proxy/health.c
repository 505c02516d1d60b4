/* See health.h. */
#include "node/service_proxy/health.h"

#include "lib/base/log.h"
#include "lib/codec/json_format.h"
#include "lib/codec/time.h"
#include "lib/ipc/disable.h"
#include "lib/net/http/http_server.h"

#define TO_BE_DELETED_TAINT "ToBeDeletedByClusterAutoscaler"
enum { TIMEOUT_MS = 60 * 1000, RETRY_MS = 5000, BACKLOG = 64, RESPONSE_BYTES = 1024 };

void proxy_health_queued(struct proxy_health *h)
{
    if (!h->pending)
        h->pending_since_ms = loop_now_ms(h->o->client->loop);
    h->pending = true;
}

void proxy_health_updated(struct proxy_health *h)
{
    h->pending = false;
    h->updated_us = loop_realtime_ns(h->o->client->loop) / 1000;
}

void proxy_health_set_node(struct proxy_health *h, const struct json *node)
{
    h->node_eligible = node && !json_path_str(node, "metadata.deletionTimestamp").n;
    for (const struct json *j = json_first(json_path(node, "spec.taints")); j; j = j->next)
        h->node_eligible &= !cstr_eq(json_path_cstr(j, "key"), TO_BE_DELETED_TAINT);
}

bool proxy_health_ok(const struct proxy_health *h)
{
    return !h->pending || loop_now_ms(h->o->client->loop) - h->pending_since_ms < TIMEOUT_MS;
}

/* ---- the server ---- */

static const char *boolean(bool value)
{
    return value ? "true" : "false";
}

/* Returns the status code. */
static int describe(const struct proxy_health *h, bool with_node, struct buf *body)
{
    const bool healthy = proxy_health_ok(h), ok = healthy && (h->node_eligible || !with_node);
    char now[TIME_TEXT], updated[TIME_TEXT];
    time_format_micro(loop_realtime_ns(h->o->client->loop) / 1000, now);
    time_format_micro(h->updated_us, updated);
    json_format(body, "{\"lastUpdated\":\"%s\",\"currentTime\":\"%s\",", ok ? now : updated, now);
    if (with_node)
        buf_printf(body, "\"nodeEligible\":%s,", boolean(h->node_eligible));
    buf_printf(body, "\"healthy\":%s", boolean(healthy));
    for (int six = 0; h->updated_us && six <= (h->o->pod_range6.addr.family == 6); six++)
        json_format(body, "%s:{\"lastUpdated\":\"%s\",\"healthy\":%s}",
                    six ? ",\"IPv6\"" : ",\"status\":{\"IPv4\"", updated, boolean(healthy));
    buf_puts(body, h->updated_us ? "}}" : "}");
    return ok ? 200 : 503;
}

static void respond(struct http_request *r, int status, struct str type, struct str body)
{
    const struct http_header headers[] = {{STR("content-type"), type},
                                          {STR("x-content-type-options"), STR("nosniff")}};
    http_reply(r, status, headers, sizeof headers / sizeof headers[0], (int64_t)body.n);
    http_reply_write(r, body);
    http_reply_end(r);
}

static void request_begins(void *ctx, struct http_request *r, const struct http_head *head)
{
    struct proxy_health *h = ctx;
    struct str rest = head->target, path = STR("");
    str_split(&rest, '?', &path);
    http_request_set_ctx(r, &h->paths[str_is(path, "/healthz") ? HEALTH_HEALTHZ
                                      : str_is(path, "/livez") ? HEALTH_LIVEZ
                                                               : HEALTH_OTHER]);
}

static void request_body(void *ctx, struct http_request *r, struct str bytes)
{
    (void)ctx, (void)r, (void)bytes;
}

static void request_aborted(void *ctx, struct http_request *r)
{
    (void)ctx, (void)r;
}

static void request_complete(void *ctx, struct http_request *r)
{
    struct proxy_health *const *path = ctx, *h = *path;
    struct buf body CLEANUP_BUF;
    buf_init(&body, RESPONSE_BYTES);
    const int status = describe(h, path == &h->paths[HEALTH_HEALTHZ], &body);
    if (path == &h->paths[HEALTH_OTHER])
        respond(r, 404, STR("text/plain; charset=utf-8"), STR("404 page not found\n"));
    else
        respond(r, status, STR("application/json"), buf_str(&body));
}

static int listen_on(struct proxy_health *h, uint8_t family, uint16_t port)
{
    static const struct http_server_handlers handlers = {.begin = request_begins,
                                                         .body = request_body,
                                                         .complete = request_complete,
                                                         .aborted = request_aborted};
    struct http_server_options o = {
        .loop = h->o->client->loop, .net = h->o->net, .handlers = &handlers, .ctx = h};
    const struct net_addr any = {.family = family, .port = port};
    int rc = o.net.ops->listen(o.net.ctx, &any, BACKLOG, &o.listen_fd);
    if (rc == 0 && (rc = http_server_new(&o, &h->servers[family == 6])) < 0)
        o.net.ops->close(o.net.ctx, o.listen_fd);
    return rc;
}

static void start_listening(void *ctx)
{
    struct proxy_health *h = ctx;
    const uint16_t port = (uint16_t)json_path_i64(h->o->settings, "health_port", 0);
    int rc = port ? listen_on(h, 4, port) : 0;
    if (rc < 0 && !h->warned)
        log_warn("cannot listen on port %u: %s; free it or change services.health_port", port,
                 err_text(rc));
    h->warned = rc < 0;
    if (rc < 0)
        loop_timer_set(h->o->client->loop, &h->listen, RETRY_MS);
    else if (port && (rc = listen_on(h, 6, port)) < 0)
        log_info("port %u is open for IPv4 only: %s", port, err_text(rc));
}

void proxy_health_init(struct proxy_health *h, const struct proxy_options *o)
{
    *h = (struct proxy_health){.o = o, .paths = {h, h, h}};
    loop_timer_init(&h->listen, start_listening, h);
    if (!disable_has(o->disabled, PART_SERVICE_PROXY))
        start_listening(h);
}

void proxy_health_done(struct proxy_health *h)
{
    loop_timer_cancel(h->o->client->loop, &h->listen);
    for (int i = 0; i < 2; i++)
        if (h->servers[i])
            http_server_free(h->servers[i]);
}
