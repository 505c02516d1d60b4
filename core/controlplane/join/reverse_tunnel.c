/*
 * For each server:   WAITING --timer--> ASKING --101--> OPEN       ASKING --204--> nothing more
 *                       ^----- failure ----'--------------'
 * See reverse_tunnel.h.
 */
#include "controlplane/join/reverse_tunnel.h"

#include "lib/base/backoff.h"
#include "lib/base/log.h"
#include "lib/net/http/http_client.h"
#include "lib/net/mux.h"

enum {
    RETRY_FIRST_MS = 100,
    RETRY_NEEDED_MS = 3000,
    RETRY_MOST_MS = 60 * 1000,
    ANSWER_MS = 10 * 1000
};

struct carrier {
    const struct reverse_tunnel_options *o;
    struct client_server server; /* family 0: this place is free */
    struct http_call *call;
    struct mux *mux;
    struct loop_timer retry;
    struct backoff backoff;
    bool needed; /* is known to be */
};

struct reverse_tunnel {
    struct reverse_tunnel_options o;
    struct carrier carriers[CLIENT_SERVERS];
};

static void carrier_close(struct carrier *t)
{
    loop_timer_cancel(t->o->loop, &t->retry);
    http_call_free(t->call);
    mux_free(t->mux);
    t->call = NULL;
    t->mux = NULL;
}

static void failed(void *ctx, const char *why)
{
    struct carrier *t = ctx;
    char text[NET_ADDR_TEXT];
    const int64_t most_ms = t->needed ? RETRY_NEEDED_MS : RETRY_MOST_MS;
    if (!t->backoff.failures)
        log_write(t->needed ? LOG_WARN : LOG_INFO,
                  "cannot open a reverse tunnel to the API server %s: %s; retrying",
                  net_addr_format(&t->server.addr, true, text), why);
    carrier_close(t);
    loop_timer_set(t->o->loop, &t->retry, backoff_next(&t->backoff, RETRY_FIRST_MS, most_ms));
}

static void on_head(void *ctx, const struct http_head *head)
{
    struct carrier *t = ctx;
    const struct mux_options o = {
        .loop = t->o->loop, .net = t->o->net, .target = t->o->kubelet, .closed = failed, .ctx = t};
    const int status = head->status;
    struct conn *conn = status == 101 ? http_call_upgrade(t->call, NULL, NULL) : NULL;
    carrier_close(t);
    if (conn && mux_new(&o, conn, &t->mux) == 0) {
        t->needed = true;
        backoff_reset(&t->backoff);
    } else if (status != 204) {
        conn_free(conn);
        failed(t, status == 101 ? "out of memory" : http_status_text(status));
        return;
    }
    t->o->decided(t->o->ctx);
}

static void on_end(void *ctx, int rc, const char *message)
{
    failed(ctx, message[0] ? message : err_text(rc));
}

static void ask(void *ctx)
{
    static const struct conn_handlers opening = {.closed = on_end};
    static const struct http_call_handlers handlers = {.head = on_head, .end = on_end};
    struct carrier *t = ctx;
    char own[NET_ADDR_TEXT], ip[NET_ADDR_TEXT], host[NET_ADDR_TEXT];
    const struct http_header headers[] = {
        {STR("connection"), STR("Upgrade")},
        {STR("upgrade"), STR(MUX_UPGRADE)},
        {STR(MUX_UNLESS_FROM), str_of(net_addr_format(&t->o->kubelet, false, own))},
    };
    const char *name =
        t->server.name[0] ? t->server.name : net_addr_format(&t->server.addr, false, ip);
    const struct conn_options to = {.loop = t->o->loop,
                                    .net = t->o->net,
                                    .tls = t->o->tls,
                                    .server_name = name,
                                    .handlers = &opening,
                                    .ctx = t};
    const struct http_call_options get = {.loop = t->o->loop,
                                          .method = "GET",
                                          .target = MUX_PATH,
                                          .host = net_addr_format(&t->server.addr, true, host),
                                          .headers = headers,
                                          .header_count = t->o->always ? 2 : 3,
                                          .timeout_ms = ANSWER_MS,
                                          .handlers = &handlers,
                                          .ctx = t};
    struct conn *conn = NULL;
    int rc = conn_connect(&to, &t->server.addr, &conn);
    if (rc < 0 || (rc = http_call_new(&get, conn, &t->call)) < 0) {
        conn_free(conn);
        failed(t, err_text(rc));
    }
}

static struct carrier *carrier_to(struct reverse_tunnel *w, const struct net_addr *addr)
{
    for (struct carrier *t = w->carriers; t < w->carriers + CLIENT_SERVERS; t++)
        if (net_addr_same_ip(&t->server.addr, addr) && t->server.addr.port == addr->port)
            return t;
    return NULL;
}

void reverse_tunnel_set_servers(struct reverse_tunnel *w, const struct client_server *servers,
                                size_t count)
{
    bool stays[CLIENT_SERVERS] = {0};
    struct carrier *t;
    for (size_t i = 0; i < count; i++)
        if ((t = carrier_to(w, &servers[i].addr)))
            stays[t - w->carriers] = true;
    for (size_t i = 0; i < CLIENT_SERVERS; i++)
        if (!stays[i] && w->carriers[i].server.addr.family) {
            carrier_close(&w->carriers[i]);
            w->carriers[i] = (struct carrier){0};
        }
    for (size_t i = 0; i < count; i++) {
        if (carrier_to(w, &servers[i].addr))
            continue;
        for (t = w->carriers; t->server.addr.family;)
            t++;
        *t = (struct carrier){.o = &w->o, .server = servers[i], .needed = w->o.always};
        loop_timer_init(&t->retry, ask, t);
        loop_timer_set(w->o.loop, &t->retry, 0);
    }
}

int reverse_tunnel_new(const struct reverse_tunnel_options *o, struct reverse_tunnel **ret_tunnel)
{
    struct reverse_tunnel *w = mem_zalloc(sizeof *w);
    if (!w)
        return -E_NOMEM;
    w->o = *o;
    *ret_tunnel = w;
    return 0;
}

bool reverse_tunnel_is_needed(const struct reverse_tunnel *w)
{
    for (size_t i = 0; w && i < CLIENT_SERVERS; i++)
        if (w->carriers[i].needed)
            return true;
    return false;
}

void reverse_tunnel_free(struct reverse_tunnel *w)
{
    if (w)
        reverse_tunnel_set_servers(w, NULL, 0);
    mem_free(w);
}
