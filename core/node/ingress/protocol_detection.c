/*
 * Protocol detection: handles a new connection until the HTTP server or a tunnel
 * takes it over. Every port but a TCPRoute's accepts plain HTTP and TLS, distinguished by the first
 * byte; a route applies to one of them.
 */
#include "lib/net/conn_stall.h"
#include "node/ingress/ingress_int.h"
#include "node/ingress/preread.h"
#include "node/ingress/target.h"

#define HTTP2_PREFACE STR("PRI * ")
enum { YEAR_S = 365 * 24 * 3600 };

struct detection {
    struct list link;
    struct listener *listener;
    struct conn *conn;
    struct net_addr peer;
    struct buf bytes;
    bool proxied; /* a PROXY header is still to come */
};

static void detection_free(struct detection *n)
{
    n->listener->detection_count--;
    list_remove(&n->link);
    conn_free(n->conn);
    buf_done(&n->bytes);
    mem_free(n);
}

/* settings: a route's, or NULL. */
static struct tls_context *context_of(struct str certificate, struct str key,
                                      const struct json *settings)
{
    static const char *const alpn[] = {"h2", "http/1.1", NULL};
    struct tls_config config = {.server = true,
                                .cert_chain_pem = certificate,
                                .key_pem = key,
                                .trust_pem = json_path_str(settings, "clientCA"),
                                .resume = true,
                                .alpn = json_path_bool(settings, "stream", false) ? NULL : alpn};
    struct tls_context *tls;
    if (json_get(settings, "clientCA"))
        config.peer = json_path_bool(settings, "clientOptional", false) ? TLS_PEER_OPTIONAL
                                                                        : TLS_PEER_REQUIRED;
    return tls_context_new(&config, &tls, NULL) < 0 ? NULL : tls;
}

/* For hosts without a certificate: its name tells whoever looks what is wrong. */
static struct tls_context *make_default_tls(struct ingress *g)
{
    const int64_t now_s = loop_realtime_ns(g->loop) / 1000000000;
    struct cert_profile profile = {.common_name = "Keelson has no certificate for this host",
                                   .use = CERT_USE_SERVER,
                                   .not_before_s = now_s,
                                   .not_after_s = now_s + YEAR_S};
    struct buf certificate CLEANUP_BUF = {0}, secret CLEANUP_BUF = {0};
    struct crypto_key *key;
    buf_init(&certificate, PREREAD_BYTES);
    buf_init(&secret, PREREAD_BYTES);
    if (crypto_key_generate(&key, NULL) < 0)
        return NULL;
    bool made = cert_issue(&profile, key, key, STR(""), &certificate, NULL) == 0 &&
                crypto_key_private_pem(key, &secret) == 0;
    crypto_key_free(key);
    return made ? context_of(buf_str(&certificate), buf_str(&secret), NULL) : NULL;
}

static struct tls_context *context_for(struct ingress *g, struct route *r)
{
    if (r && !r->tls)
        r->tls = context_of(json_path_str(r->json, "certificate"), json_path_str(r->json, "key"),
                            r->json);
    if (!r && !g->default_tls)
        g->default_tls = make_default_tls(g);
    return r ? r->tls : g->default_tls;
}

/* r: the route that gets the stream, or NULL. certificate: NULL for passthrough. */
static int hand_over_stream(struct detection *n, struct route *r, struct route *certificate,
                            struct str bytes)
{
    struct ingress *g = n->listener->ingress;
    if (!r || access_check_address(r, &n->peer))
        return -E_FORBIDDEN;
    struct tls_context *tls = certificate ? context_for(g, certificate) : NULL;
    const int rc = tls           ? conn_accept_tls(n->conn, tls, bytes)
                   : certificate ? -E_NOMEM
                                 : conn_unread(n->conn, bytes);
    if (rc == 0)
        tunnel_dial(g, r, n->conn);
    return rc;
}

static int hand_over_tls(struct detection *n, struct str bytes)
{
    struct ingress *g = n->listener->ingress;
    struct route_query q = {.layer = ROUTE_HANDSHAKE, .port = n->listener->port};
    struct arena a CLEANUP_ARENA = {0};
    char name[HOST_BYTES];
    arena_init(&a, PREREAD_BYTES);
    int rc = preread_server_name(bytes, name);
    if (rc < 0 || (rc = target_host(&a, str_of(name), &q.host)) < 0)
        return rc;
    q.scope = isolation_scope(n->listener, q.host);
    struct route *r = route_table_find(&g->table, &q);
    if (r ? !json_get(r->json, "certificate") : n->listener->scopes != NULL)
        return hand_over_stream(n, r, NULL, bytes);
    if (r && json_path_bool(r->json, "stream", false)) {
        q.layer = ROUTE_STREAM;
        return hand_over_stream(n, route_table_find(&g->table, &q), r, bytes);
    }
    struct tls_context *tls = context_for(g, r);
    rc = tls ? conn_accept_tls(n->conn, tls, bytes) : -E_NOMEM;
    if (rc == 0)
        rc = isolation_label(n->conn, q.scope, r);
    return rc < 0 ? rc
                  : http_server_take(n->listener->layers[ROUTE_HTTPS].server, n->conn, &n->peer,
                                     false);
}

static int hand_over_tcp(struct detection *n, struct str bytes)
{
    const struct listener *l = n->listener;
    struct route_query q = {.layer = ROUTE_STREAM,
                            .port = l->port,
                            .scope = isolation_scope(l, STR("")),
                            .host = STR("")};
    return hand_over_stream(n, route_table_find(&l->ingress->table, &q), NULL, bytes);
}

static int hand_over(struct detection *n)
{
    if (n->proxied) {
        int size = preread_proxy(buf_str(&n->bytes), &n->peer);
        if (size < 0)
            return size;
        buf_consume(&n->bytes, (size_t)size);
        n->proxied = false;
    }
    struct str bytes = buf_str(&n->bytes);
    if (n->listener->tcp)
        return hand_over_tcp(n, bytes);
    if (bytes.n < HTTP2_PREFACE.n)
        return -E_AGAIN;
    /* The metrics are long, and HTTP/2 could ask for them a hundred times in one packet. */
    if (bytes.p[0] == TLS_HANDSHAKE_RECORD && !n->listener->metrics)
        return hand_over_tls(n, bytes);
    int rc = conn_unread(n->conn, bytes);
    return rc < 0 ? rc
                  : http_server_take(n->listener->layers[ROUTE_HTTP].server, n->conn, &n->peer,
                                     str_starts(bytes, HTTP2_PREFACE) && !n->listener->metrics);
}

static void on_data(void *ctx, struct str bytes)
{
    struct detection *n = ctx;
    buf_append_str(&n->bytes, bytes);
    int rc = n->bytes.failed ? -E_TOO_LARGE : hand_over(n);
    if (rc == 0)
        n->conn = NULL;
    if (rc != -E_AGAIN)
        detection_free(n);
}

static void on_closed(void *ctx, int rc, const char *message)
{
    (void)rc, (void)message;
    detection_free(ctx);
}

void detection_start(struct listener *l, int fd, const struct net_addr *peer)
{
    static const struct conn_handlers handlers = {.data = on_data, .closed = on_closed};
    struct detection *n = mem_zalloc(sizeof *n);
    struct conn_options o = {.loop = l->ingress->loop,
                             .net = l->ingress->env->net,
                             .linger_ms = LINGER_MS,
                             .handlers = &handlers,
                             .ctx = n};
    if (!n || !listener_admits_client(l, peer, &o.group) || conn_adopt(&o, fd, &n->conn) < 0) {
        o.net.ops->close(o.net.ctx, fd);
        mem_free(n);
        return;
    }
    n->listener = l;
    n->peer = *peer;
    n->proxied = ranges_contain(&l->proxy_from, peer);
    buf_init(&n->bytes, PREREAD_BYTES);
    list_push_back(&l->detections, &n->link);
    l->detection_count++;
    conn_set_stall_ms(n->conn, PAUSED_CLIENT_MS);
    conn_deadline(n->conn, REQUEST_HEAD_MS);
    if (conn_pools_add(&l->ingress->connections, n->conn, peer) < 0)
        detection_free(n);
    else if (l->tcp) /* the backend may speak first */
        on_data(n, STR(""));
}

void detections_done(struct listener *l)
{
    while (!list_empty(&l->detections))
        detection_free(LIST_FIRST(&l->detections, struct detection, link));
}
