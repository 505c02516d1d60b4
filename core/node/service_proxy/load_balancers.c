/* See load_balancers.h. */
#include "node/service_proxy/load_balancers.h"

#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/disable.h"
#include "lib/net/http/http_server.h"
#include "node/service_proxy/table.h"

enum { RETRY_MS = 1000, BACKLOG = 64, NAME_BYTES = 64, RESPONSE_BYTES = 1024 };

struct balancer {
    const struct proxy_options *o;
    const struct proxy_health *proxy_health;
    char namespace[NAME_BYTES], name[NAME_BYTES];
    size_t local_endpoints;
    struct addresses *addresses;
    struct address_offers offers;
    uint16_t health_port; /* 0: none */
    bool health6;         /* on IPv6, too */
    struct http_server *health[2];
    struct loop_timer listen;
    bool logged; /* that the port is not to be had */
};

/* ---- the health check ---- */

static void request_begins(void *ctx, struct http_request *r, const struct http_head *head)
{
    (void)head;
    http_request_set_ctx(r, ctx);
}

static void request_body(void *ctx, struct http_request *r, struct str bytes)
{
    (void)ctx, (void)r, (void)bytes;
}

static void request_aborted(void *ctx, struct http_request *r)
{
    (void)ctx, (void)r;
}

/* At any path, in the form of kube-proxy. */
static void response(void *ctx, struct http_request *r)
{
    const struct balancer *b = ctx;
    struct buf body CLEANUP_BUF = {0};
    const bool healthy = proxy_health_ok(b->proxy_health);
    char count[24];
    snprintf(count, sizeof count, "%zu", b->local_endpoints);
    const struct http_header headers[] = {
        {STR("content-type"), STR("application/json")},
        {STR("x-content-type-options"), STR("nosniff")},
        {STR("x-load-balancing-endpoint-weight"), str_of(count)},
    };
    buf_init(&body, RESPONSE_BYTES);
    buf_puts(&body, "{\"service\":{\"namespace\":");
    json_write_string(&body, str_of(b->namespace));
    buf_puts(&body, ",\"name\":");
    json_write_string(&body, str_of(b->name));
    buf_printf(&body, "},\"localEndpoints\":%s,\"serviceProxyHealthy\":%s}\n", count,
               healthy ? "true" : "false");
    http_request_close_after(r);
    http_reply(r, b->local_endpoints && healthy ? 200 : 503, headers,
               sizeof headers / sizeof headers[0], (int64_t)buf_len(&body));
    http_reply_write(r, buf_str(&body));
    http_reply_end(r);
}

static int listen_on(struct balancer *b, uint8_t family, struct http_server **ret_server)
{
    static const struct http_server_handlers handlers = {.begin = request_begins,
                                                         .body = request_body,
                                                         .complete = response,
                                                         .aborted = request_aborted};
    struct http_server_options o = {
        .loop = b->o->client->loop, .net = b->o->net, .handlers = &handlers, .ctx = b};
    const struct net_addr any = {.family = family, .port = b->health_port};
    int rc = o.net.ops->listen(o.net.ctx, &any, BACKLOG, &o.listen_fd);
    if (rc == 0 && (rc = http_server_new(&o, ret_server)) < 0)
        o.net.ops->close(o.net.ctx, o.listen_fd);
    return rc;
}

static void start_listening(void *ctx)
{
    struct balancer *b = ctx;
    int rc = b->health[0] ? 0 : listen_on(b, 4, &b->health[0]);
    if (rc == 0 && b->health6)
        rc = listen_on(b, 6, &b->health[1]);
    if (rc < 0 && !b->logged)
        log_err("service %s/%s: healthCheckNodePort %u: %s; will retry", b->namespace, b->name,
                b->health_port, err_text(rc));
    b->logged = rc < 0;
    if (rc < 0)
        loop_timer_set(b->o->client->loop, &b->listen, RETRY_MS);
}

static void set_health_port(struct balancer *b, uint16_t port, bool six)
{
    if (port == b->health_port && six == b->health6)
        return;
    loop_timer_cancel(b->o->client->loop, &b->listen);
    for (int i = 0; i < 2; i++) {
        if (b->health[i])
            http_server_free(b->health[i]);
        b->health[i] = NULL;
    }
    b->health6 = six;
    b->health_port = port;
    if (port) /* later, since a service that had the port may go in this same turn */
        loop_timer_set(b->o->client->loop, &b->listen, 0);
}

/* ---- services ---- */

/* An endpoint may be in several slices, and is there once for each family. */
static int count_local(struct balancer *b, const struct json *const *slices, size_t count)
{
    struct map seen[2] = {0};
    int rc = 0;
    for (size_t i = 0; i < count; i++)
        for (const struct json *e = json_first(json_get(slices[i], "endpoints")); e && rc == 0;
             e = e->next)
            if (cstr_eq(json_path_cstr(e, "nodeName"), b->o->node_name) &&
                json_path_bool(e, "conditions.ready", true))
                rc = map_set(&seen[cstr_eq(json_path_cstr(slices[i], "addressType"), "IPv6")],
                             json_str(json_first(json_get(e, "addresses"))), b, NULL);
    if (rc == 0)
        b->local_endpoints = seen[seen[1].count > seen[0].count].count;
    map_done(&seen[0], NULL);
    map_done(&seen[1], NULL);
    return rc;
}

static void balancer_free(void *value)
{
    struct balancer *b = value;
    if (!b)
        return;
    set_health_port(b, 0, false);
    addresses_withdraw(b->addresses, &b->offers);
    mem_free(b);
}

int balancers_set(struct balancers *all, struct str key, const struct json *service,
                  const struct json *const *slices, size_t slice_count)
{
    if (!cstr_eq(json_path_cstr(service, "spec.type"), "LoadBalancer")) {
        balancer_free(map_remove(&all->by_service, key));
        return 0;
    }
    struct balancer *b = map_get(&all->by_service, key);
    if (!b) {
        b = mem_zalloc(sizeof *b);
        if (!b || map_set(&all->by_service, key, b, NULL) < 0) {
            mem_free(b);
            return -E_NOMEM;
        }
        b->o = all->o;
        b->proxy_health = all->health;
        b->addresses = &all->addresses;
        STR_MUST_COPY(b->namespace, sizeof b->namespace,
                      json_path_str(service, "metadata.namespace"));
        STR_MUST_COPY(b->name, sizeof b->name, json_path_str(service, "metadata.name"));
        loop_timer_init(&b->listen, start_listening, b);
    }
    int rc = count_local(b, slices, slice_count);
    if (rc < 0)
        return rc;
    if (!disable_has(all->o->disabled, PART_SERVICE_PROXY))
        set_health_port(b, (uint16_t)json_path_i64(service, "spec.healthCheckNodePort", 0),
                        table_has_family(service, 6));
    const bool serves = b->local_endpoints ||
                        !cstr_eq(json_path_cstr(service, "spec.externalTrafficPolicy"), "Local");
    const bool announces = serves && !disable_has(all->o->disabled, PART_LOAD_BALANCERS);
    return addresses_offer(b->addresses, &b->offers, announces ? service : NULL);
}

void balancers_done(struct balancers *all)
{
    map_done(&all->by_service, balancer_free);
    addresses_done(&all->addresses);
}
