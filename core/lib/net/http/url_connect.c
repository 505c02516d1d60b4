/*
 * A new connection along a route. See url_client_int.h.
 *
 *   DIALING --> [PROXY_TLS] --> [TUNNEL] --> OPENING --> opened
 *
 * PROXY_TLS is for an https proxy, and TUNNEL for an https URL through any proxy. OPENING is the
 * TLS handshake with the server, if there is one.
 */
#include "lib/base/str_buffer.h"
#include "lib/net/dial.h"
#include "lib/net/http/url_client_int.h"
#include "lib/net/socket_layer.h"
#include "lib/port/poll.h"

/* Addresses to try that accept a connection but complete no handshake. */
enum { MAX_SILENT_SERVERS = 3, AUTHORITY_BYTES = HTTP_HOST_BYTES + 16 };

enum state { DIALING, PROXY_TLS, TUNNEL, OPENING };

struct url_connect {
    struct url_connect_options o;
    struct loop *loop;
    enum state state;
    struct dial *dial;
    struct net_addr peer;
    unsigned servers;
    struct socket_layer *layer;
    struct loop_fd fd;       /* during PROXY_TLS and TUNNEL */
    struct loop_timer timer; /* likewise */
    struct buf request;      /* what is unsent of CONNECT */
    struct http1 *parser;
    int status; /* of the proxy's response */
    struct conn *conn;
};

static void disconnect(struct url_connect *k)
{
    loop_fd_remove(k->loop, &k->fd);
    loop_timer_cancel(k->loop, &k->timer);
    conn_free(k->conn);
    socket_layer_unref(k->layer);
    k->conn = NULL;
    k->layer = NULL;
}

void url_connect_free(struct url_connect *k)
{
    if (!k)
        return;
    disconnect(k);
    dial_free(k->dial);
    http1_free(k->parser);
    buf_done(&k->request);
    mem_free(k);
}

enum url_stage url_connect_stage(const struct url_connect *k)
{
    if (k->state == OPENING)
        return k->o.route->https ? URL_STAGE_TLS : URL_STAGE_CONNECT;
    if (k->o.route->proxy)
        return URL_STAGE_PROXY;
    return dial_resolved(k->dial) ? URL_STAGE_CONNECT : URL_STAGE_LOOKUP;
}

static const char *authority(const char *host, uint16_t port, char out[AUTHORITY_BYTES])
{
    STR_MUST_FORMAT(out, AUTHORITY_BYTES, strchr(host, ':') ? "[%s]:%u" : "%s:%u", host, port);
    return out;
}

static void fail(struct url_connect *k, int rc, const char *why)
{
    const struct url_route *route = k->o.route;
    char server[AUTHORITY_BYTES], proxy[AUTHORITY_BYTES] = "";
    struct err err = {0};
    authority(route->host, route->port, server);
    if (route->proxy)
        authority(route->proxy->host, route->proxy->port, proxy);
    const struct str repeated = STR("TLS handshake: ");
    err_set(&err, -rc, "%s", why + (str_starts(str_of(why), repeated) ? repeated.n : 0));
    if (k->state == OPENING)
        err_wrap(&err, rc, "%s %s%s%s", route->https ? "TLS handshake with" : "connection to",
                 server, proxy[0] ? " through the proxy " : "", proxy);
    else if (route->proxy)
        err_wrap(&err, rc, "cannot reach %s through the proxy %s%s", server, proxy,
                 k->state == PROXY_TLS ? ": TLS handshake with the proxy" : "");
    disconnect(k);
    k->o.failed(k->o.ctx, &err);
}

/* ---- the server ---- */

static void on_opened(void *ctx)
{
    struct url_connect *k = ctx;
    struct conn *conn = k->conn;
    k->conn = NULL;
    conn_allow_backpressure(conn);
    conn_keep_input(conn); /* a server may refuse an upload and close before it has read it */
    k->o.opened(k->o.ctx, conn, !k->o.route->proxy && net_addr_is_local(&k->peer));
}

static void on_closed(void *ctx, int rc, const char *message)
{
    struct url_connect *k = ctx;
    const bool silent = rc == 0 || rc == -E_CLOSED || rc == -E_TIMEOUT;
    if (silent && !k->o.route->proxy && k->servers < MAX_SILENT_SERVERS && dial_next(k->dial)) {
        disconnect(k);
        k->state = DIALING;
    } else if (rc == 0 || cstr_eq(message, err_text(E_CLOSED))) {
        fail(k, -E_CLOSED, "the server closed the connection");
    } else {
        fail(k, rc, message);
    }
}

static int open_conn(struct url_connect *k, struct err *err)
{
    static const struct conn_handlers handlers = {.opened = on_opened, .closed = on_closed};
    const struct url_route *route = k->o.route;
    struct conn_options o = {.loop = k->loop,
                             .net = socket_layer_net(k->layer),
                             .server_name = route->server_name,
                             .handshake_ms = (int)k->o.timeout_ms,
                             .bulk = !route->https,
                             .handlers = &handlers,
                             .ctx = k};
    k->state = OPENING;
    loop_fd_remove(k->loop, &k->fd);
    loop_timer_cancel(k->loop, &k->timer);
    int rc = route->https ? url_tls_context(route->tls, &o.tls, err) : 0;
    return rc < 0 ? rc : conn_connect(&o, &k->peer, &k->conn);
}

/* ---- the proxy ---- */

static void on_proxy_head(void *ctx, const struct http_head *head)
{
    struct url_connect *k = ctx;
    if (head->status >= 200 && !k->status)
        k->status = head->status;
}

static int begin_tunnel(struct url_connect *k, struct err *err)
{
    static const struct http1_handlers handlers = {.head = on_proxy_head};
    const struct url_route *route = k->o.route;
    char server[AUTHORITY_BYTES];
    if (!route->https)
        return open_conn(k, err);
    k->state = TUNNEL;
    authority(route->host, route->port, server);
    buf_printf(&k->request, "CONNECT %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: keelson\r\n", server,
               server);
    if (route->proxy->authorization[0])
        buf_printf(&k->request, "Proxy-Authorization: %s\r\n", route->proxy->authorization);
    buf_puts(&k->request, "\r\n");
    if (k->request.failed || http1_new(false, &handlers, k, &k->parser) < 0)
        return -E_NOMEM;
    http1_expect_no_body(k->parser);
    http1_allow_bare_lf(k->parser);
    loop_fd_set(k->loop, &k->fd, POLL_OUT);
    loop_timer_set(k->loop, &k->timer, k->o.timeout_ms);
    return 0;
}

static int send_connect(struct url_connect *k)
{
    const struct net net = socket_layer_net(k->layer);
    ssize_t n = net.ops->write(net.ctx, k->fd.fd, buf_str(&k->request).p, buf_len(&k->request));
    if (n < 0)
        return (int)n;
    buf_consume(&k->request, (size_t)n);
    loop_fd_set(k->loop, &k->fd, buf_len(&k->request) ? POLL_OUT : POLL_IN);
    return 0;
}

/* Nothing follows the head of a 2xx, since in TLS the client speaks first. */
static int read_connect_response(struct url_connect *k, struct err *err)
{
    const struct net net = socket_layer_net(k->layer);
    char bytes[SOCKET_LAYER_READ_BYTES];
    ssize_t n = net.ops->read(net.ctx, k->fd.fd, bytes, sizeof bytes);
    if (n == -E_AGAIN)
        return 0;
    if (n <= 0)
        return err_set(err, E_UNAVAILABLE, "it closed the connection without a response");
    for (size_t at = 0, taken; at < (size_t)n && !k->status; at += taken) {
        bool upgraded;
        int rc =
            http1_feed(k->parser, str_make(bytes + at, (size_t)n - at), &taken, &upgraded, err);
        if (!k->status && (rc < 0 || upgraded))
            return err_set(err, E_UNAVAILABLE, "its response to CONNECT is not valid HTTP");
    }
    if (k->status / 100 == 2)
        return open_conn(k, err);
    return k->status ? url_proxy_refusal(k->o.route->proxy, k->status, err) : 0;
}

int url_proxy_refusal(const struct http_proxy *proxy, int status, struct err *err)
{
    char text[URL_STATUS_TEXT];
    if (status != 407 && status != 401) /* tinyproxy sends 401 */
        return err_set(err, E_UNAVAILABLE, "it responded with %s", url_status_text(status, text));
    return err_set(err, E_UNAVAILABLE, "%s (HTTP %d)",
                   proxy->authorization[0] ? "it rejected the user name and password"
                                           : "it requires a user name and password in its URL",
                   status);
}

static int shake_proxy(struct url_connect *k, struct err *err)
{
    unsigned events = 0;
    int rc = socket_layer_handshake(k->layer, &events, err);
    if (rc == -E_AGAIN)
        loop_fd_set(k->loop, &k->fd, events);
    return rc < 0 ? rc : begin_tunnel(k, err);
}

static int begin_proxy(struct url_connect *k, int fd, struct err *err)
{
    const struct http_proxy *proxy = k->o.route->proxy;
    struct tls_context *context;
    int rc = loop_fd_add(k->loop, &k->fd, fd, POLL_OUT);
    if (rc < 0 || !proxy->https)
        return rc < 0 ? rc : begin_tunnel(k, err);
    k->state = PROXY_TLS;
    loop_timer_set(k->loop, &k->timer, k->o.timeout_ms);
    rc = url_tls_context(k->o.client->default_tls, &context, err);
    return rc < 0 ? rc : socket_layer_start_tls(k->layer, context, proxy->host);
}

static void check(struct url_connect *k, int rc, const struct err *err)
{
    if (rc < 0 && rc != -E_AGAIN)
        fail(k, rc, err->code ? err->text : err_text(rc));
}

static void on_proxy_ready(void *ctx, unsigned events)
{
    struct url_connect *k = ctx;
    struct err err = {0};
    (void)events;
    int rc = k->state == PROXY_TLS  ? shake_proxy(k, &err)
             : buf_len(&k->request) ? send_connect(k)
                                    : read_connect_response(k, &err);
    check(k, rc, &err);
}

static void on_proxy_timeout(void *ctx)
{
    fail(ctx, -E_TIMEOUT, "it did not respond");
}

/* ---- TCP ---- */

static void on_dialed(void *ctx, int fd, const struct net_addr *peer)
{
    struct url_connect *k = ctx;
    struct err err = {0};
    k->peer = *peer;
    k->servers++;
    int rc = socket_layer_new(k->o.client->o.net, fd, &k->layer);
    if (rc == 0)
        rc = k->o.route->proxy ? begin_proxy(k, fd, &err) : open_conn(k, &err);
    check(k, rc, &err);
}

static void on_dial_failed(void *ctx, const struct err *err)
{
    fail(ctx, -err->code, err->text);
}

static bool allow_local(void *ctx)
{
    struct url_connect *k = ctx;
    return k->o.route->proxy || k->o.allow_local(k->o.ctx);
}

int url_connect_start(const struct url_connect_options *o, struct url_connect **ret_connect)
{
    const struct url_route *route = o->route;
    struct url_connect *k = mem_zalloc(sizeof *k);
    if (!k)
        return -E_NOMEM;
    k->o = *o;
    k->loop = o->client->o.loop;
    loop_fd_init(&k->fd, on_proxy_ready, k);
    loop_timer_init(&k->timer, on_proxy_timeout, k);
    buf_init(&k->request, 2 * sizeof(struct http_proxy));
    const struct dial_options dial = {.loop = k->loop,
                                      .net = o->client->o.net,
                                      .names = o->client->o.names,
                                      .host = route->proxy ? route->proxy->host : route->host,
                                      .port = route->proxy ? route->proxy->port : route->port,
                                      .address = route->address,
                                      .timeout_ms = o->timeout_ms,
                                      .allow_local = allow_local,
                                      .connected = on_dialed,
                                      .failed = on_dial_failed,
                                      .ctx = k};
    int rc = dial_start(&dial, &k->dial);
    if (rc < 0)
        url_connect_free(k);
    else
        *ret_connect = k;
    return rc;
}
