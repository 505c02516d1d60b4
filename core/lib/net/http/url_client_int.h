/*
 * Shared by the files of the HTTP client:
 *
 *   url_client.c   settings, TLS contexts and the pool
 *   url_connect.c  a new connection along a route
 *   url_request.c  a request, with its redirects, retries and timeouts
 */
#ifndef WIRE_HTTP_URL_CLIENT_INT_H
#define WIRE_HTTP_URL_CLIENT_INT_H

#include "lib/base/arena.h"
#include "lib/net/conn.h"
#include "lib/net/http/http_proxy.h"
#include "lib/net/http/url_client.h"

struct url_client {
    struct url_client_options o; /* its texts are in the arena */
    struct arena arena;
    struct http_proxy *proxies[2]; /* by http_url.https; or NULL */
    struct url_tls *default_tls;
    size_t tls_count;
    struct list idle; /* connections, newest first */
    size_t idle_count;
};

/* Everything that decides whether two requests can share a connection. */
struct url_route {
    bool https;
    char host[HTTP_HOST_BYTES], server_name[HTTP_HOST_BYTES];
    uint16_t port;
    struct net_addr address;        /* family 0: none */
    struct url_tls *tls;            /* NULL for http */
    const struct http_proxy *proxy; /* or NULL */
};

/* ---- url_client.c ---- */

struct url_tls *url_tls_ref(struct url_tls *t);
void url_tls_unref(struct url_tls *t); /* accepts NULL */
bool url_tls_has_identity(const struct url_tls *t);
/* For a connection that is created before the loop's next turn. */
int url_tls_context(struct url_tls *t, struct tls_context **ret_context,
                    struct err *err) MUST_CHECK;

/* Takes conn over. local: its peer has a loopback or link-local address. */
void url_pool_put(struct url_client *c, const struct url_route *route, struct conn *conn,
                  bool local);
/* The newest idle connection of that route, or NULL. Its handlers must be replaced at once. */
struct conn *url_pool_take(struct url_client *c, const struct url_route *route, bool *ret_local);
void url_pool_clear(struct url_client *c, const struct url_route *route);

/* ---- url_connect.c ---- */

struct url_connect;

struct url_connect_options {
    struct url_client *client;
    const struct url_route *route; /* kept */
    int64_t timeout_ms;
    bool (*allow_local)(void *ctx); /* not asked about a proxy */
    /* One of the two is called, from the loop, and may free the url_connect. conn is open and the
     * receiver's, who must replace its handlers at once. */
    void (*opened)(void *ctx, struct conn *conn, bool local);
    void (*failed)(void *ctx, const struct err *err);
    void *ctx;
};

int url_connect_start(const struct url_connect_options *o,
                      struct url_connect **ret_connect) MUST_CHECK;
void url_connect_free(struct url_connect *k); /* accepts NULL */
enum url_stage url_connect_stage(const struct url_connect *k);
/* Sets err to what a proxy's status other than 2xx means. */
int url_proxy_refusal(const struct http_proxy *proxy, int status, struct err *err);

/* ---- url_request.c ---- */

enum { URL_STATUS_TEXT = 64 };
const char *url_status_text(int status, char out[URL_STATUS_TEXT]); /* "HTTP 404 Not Found" */

#endif
