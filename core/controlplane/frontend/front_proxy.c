/*
 * Fetching an answer from a kubelet or an aggregated API server, or through a proxy subresource from a pod: the request goes on
 * without the client's credentials (to a kubelet with our own certificate); after an upgrade bytes
 * are spliced both ways, and after anything else but 101 the client's connection ends with the
 * answer, so that nothing can be smuggled behind it (CVE-2018-1002105). Redirects are never followed:
 * a kubelet's are refused (CVE-2020-8559), those of a proxied server are the client's business, with
 * Location as the client sees that server.
 */
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "controlplane/frontend/front_int.h"

enum { PAGE_BYTES = 64 * 1024 * 1024 }; /* of a piece whose links have become longer */

/* ---- tunnels ---- */

struct front_tunnel {
    struct conn *a, *b; /* client, kubelet */
    struct front_call *guarded; /* which owns it; or NULL */
};

static void tunnel_free(struct front_tunnel *t)
{
    conn_free(t->a);
    conn_free(t->b);
    mem_free(t);
}

static void tunnel_end(struct front_tunnel *t)
{
    if (t->guarded)
        front_call_free(t->guarded);
    else
        tunnel_free(t);
}

static void pass(struct conn *from, struct conn *to, struct front_tunnel *t, struct str bytes)
{
    int rc = conn_write(to, bytes);
    if (rc == -E_CLOSED) /* `closed` follows, after what that side has sent */
        return;
    if (rc < 0) {
        tunnel_end(t);
        return;
    }
    if (conn_unsent(to) > CONN_HIGH)
        conn_pause(from, true);
}

static void a_data(void *ctx, struct str bytes)
{
    struct front_tunnel *t = ctx;
    pass(t->a, t->b, t, bytes);
}

static void b_data(void *ctx, struct str bytes)
{
    struct front_tunnel *t = ctx;
    pass(t->b, t->a, t, bytes);
}

static void a_drained(void *ctx)
{
    conn_pause(((struct front_tunnel *)ctx)->b, false);
}

static void b_drained(void *ctx)
{
    conn_pause(((struct front_tunnel *)ctx)->a, false);
}

/* One side has closed: what is queued for the other still goes out. */
static void a_closed(void *ctx, int rc, const char *message)
{
    struct front_tunnel *t = ctx;
    (void)rc;
    (void)message;
    conn_free(t->a);
    t->a = NULL;
    if (!t->b)
        tunnel_end(t);
    else
        conn_finish(t->b);
}

static void b_closed(void *ctx, int rc, const char *message)
{
    struct front_tunnel *t = ctx;
    (void)rc;
    (void)message;
    conn_free(t->b);
    t->b = NULL;
    if (!t->a)
        tunnel_end(t);
    else
        conn_finish(t->a);
}

static void a_data_or_nothing(void *ctx, struct str bytes)
{
    struct front_tunnel *t = ctx;
    if (t->b)
        a_data(t, bytes);
}

static void b_data_or_nothing(void *ctx, struct str bytes)
{
    struct front_tunnel *t = ctx;
    if (t->a)
        b_data(t, bytes);
}

static void a_drained_if_both(void *ctx)
{
    if (((struct front_tunnel *)ctx)->b)
        a_drained(ctx);
}

static void b_drained_if_both(void *ctx)
{
    if (((struct front_tunnel *)ctx)->a)
        b_drained(ctx);
}

static const struct conn_handlers a_handlers = {NULL, a_data_or_nothing, a_drained_if_both,
                                                a_closed};
static const struct conn_handlers b_handlers = {NULL, b_data_or_nothing, b_drained_if_both,
                                                b_closed};

/* ---- the fetched answer ---- */

static bool hop_header(struct str name)
{
    return str_is(name, "connection") || str_is(name, "transfer-encoding") ||
           str_is(name, "content-length") || str_is(name, "keep-alive") || str_is(name, "date");
}

static size_t passed_headers(const struct http_head *head, struct http_header *out, bool upgrade)
{
    size_t n = 0;
    for (size_t i = 0; i < head->header_count && n < FRONT_HEADERS; i++)
        if (!hop_header(head->headers[i].name) ||
            (upgrade && str_is(head->headers[i].name, "connection")))
            out[n++] = head->headers[i];
    return n;
}

/* "/a" or "http://HOST/a" of the proxied server: the proxy's prefix in front. Others stay. */
static struct str seen_location(const struct front_call *c, struct str at, struct buf *out)
{
    struct str path = at, host = str_of(c->host), prefix = str_of(c->prefix);
    static const char *const schemes[] = {"http://", "https://"};
    for (size_t i = 0; i < 2; i++) {
        size_t n = strlen(schemes[i]);
        if (str_starts(at, str_of(schemes[i])) && str_starts(str_make(at.p + n, at.n - n), host))
            path = str_make(at.p + n + host.n, at.n - n - host.n);
    }
    if (!path.n || path.p[0] != '/' || (path.n > 1 && path.p[1] == '/') || str_starts(path, prefix))
        return at;
    buf_printf(out, STR_FMT STR_FMT, STR_ARG(prefix), STR_ARG(path));
    return out->failed ? at : buf_str(out);
}

static void seen_link(void *ctx, struct str url, struct buf *out)
{
    struct buf seen CLEANUP_BUF;
    buf_init(&seen, LIMIT_HEADER_BYTES);
    buf_append_str(out, seen_location(ctx, url, &seen));
}

/* HTML that a browser will ask more for. What is compressed is left alone: it was not asked for so. */
static int read_page(struct front_call *c, const struct http_head *head)
{
    struct str type = http_header_get(head, "content-type"), encoding = http_header_get(head, "content-encoding");
    size_t n = 0;
    while (n < type.n && type.p[n] != ';')
        n++;
    if (!c->prefix || !str_eq_nocase(str_trim(str_make(type.p, n)), STR("text/html")) || encoding.n ||
        http_header_get(head, "location").n || cstr_eq(c->method, "HEAD"))
        return 0;
    if (!(c->page = mem_alloc(sizeof *c->page)))
        return -E_NOMEM;
    page_init(c->page, seen_link, c);
    return 0;
}

static void fetch_head(void *ctx, const struct http_head *head)
{
    struct front_call *c = ctx;
    struct http_header headers[FRONT_HEADERS];
    size_t n = passed_headers(head, headers, head->status == 101);
    struct buf location CLEANUP_BUF;

    buf_init(&location, LIMIT_HEADER_BYTES);
    for (size_t i = 0; c->prefix && i < n; i++)
        if (str_is(headers[i].name, "location"))
            headers[i].value = seen_location(c, headers[i].value, &location);

    if (head->status == 101 && c->upgrade) {
        struct front_tunnel *t = mem_zalloc(sizeof *t);
        struct http_request *r = c->request;
        struct http_call *fetch = c->fetch;
        if (!t) {
            front_refuse(c, 503, "ServiceUnavailable", "out of memory");
            return;
        }
        c->request = NULL;
        c->fetch = NULL;
        t->a = http_request_upgrade(r, headers, n, &a_handlers, t);
        t->b = http_call_upgrade(fetch, &b_handlers, t);
        http_call_free(fetch);
        if (c->guarded) {
            share_release(&c->backends);
            c->tunnel = t;
            t->guarded = c;
        } else {
            front_call_free(c);
        }
        if (!t->a || !t->b) {
            tunnel_end(t);
            return;
        }
        conn_set_linger(t->a, CONN_RELAYED_LINGER_MS);
        conn_set_linger(t->b, CONN_RELAYED_LINGER_MS);
        conn_keep_input(t->b);
        return;
    }
    if (!c->prefix && head->status >= 300 && head->status < 400 && head->status != 304) {
        front_refuse(c, 502, "InternalError",
                     "the backend responded with a redirect, which is not followed");
        return;
    }
    if (read_page(c, head) < 0) {
        front_refuse(c, 503, "ServiceUnavailable", "out of memory");
        return;
    }
    c->answered = true;
    if (c->upgrade)
        http_request_close_after(c->request);
    front_isolation_reply(c, head->status, headers, n, c->page ? -1 : head->content_length);
}

/* -E_NOMEM: c is gone, and its client knows that this was not all. */
static int write_page(struct front_call *c, struct str bytes, bool last)
{
    struct http_request *r = c->request;
    struct buf out CLEANUP_BUF;
    buf_init(&out, PAGE_BYTES);
    page_write(c->page, bytes, &out);
    if (last)
        page_end(c->page, &out);
    if (out.failed) {
        c->request = NULL;
        front_call_free(c);
        http_reply_abort(r);
        return -E_NOMEM;
    }
    http_reply_write(r, buf_str(&out));
    return 0;
}

static void fetch_body(void *ctx, struct str bytes)
{
    struct front_call *c = ctx;
    if (!c->request)
        return;
    front_pools_count_sent(c->front, bytes.n);
    if (!c->page)
        http_reply_write(c->request, bytes);
    else if (write_page(c, bytes, false) < 0)
        return;
    if (http_reply_unsent(c->request) > CONN_HIGH)
        http_call_pause(c->fetch, true);
}

/* As upstream: clients of a proxy subresource try again after a 503. */
static void refuse_unreachable(struct front_call *c, const char *why)
{
    char text[800];
    const bool proxied = c->prefix && !c->upgrade;
    str_shorten_format(text, sizeof text, "%s: %s",
                       proxied ? "error trying to reach service" : "error dialing backend", why);
    front_refuse(c, proxied ? 503 : 502, proxied ? "ServiceUnavailable" : "InternalError", text);
}

static void fetch_end(void *ctx, int rc, const char *message)
{
    struct front_call *c = ctx;
    struct http_request *r = c->request;
    if (rc < 0 || !c->answered) {
        refuse_unreachable(c, message[0] ? message : "no response");
        return;
    }
    if (r && c->page && write_page(c, (struct str){0}, true) < 0)
        return;
    c->request = NULL;
    front_call_free(c);
    if (r)
        http_reply_end(r);
}

static void fetch_drained(void *ctx)
{
    struct front_call *c = ctx;
    if (c->request && !c->complete)
        http_request_pause(c->request, false);
}

/* ---- sending the request on ---- */

/* Who asks for a page gets it plain, so that its links can be read. */
static bool asks_for_page(struct front_call *c)
{
    struct str rest = buf_str(&c->head), name, value;
    while (c->prefix && rest.p && rest.n && str_split(&rest, 0, &name) && str_split(&rest, 0, &value))
        if (str_is(name, "accept") && str_find(value, STR("text/html")) >= 0)
            return true;
    return false;
}

/* Each group of a user is a header for an aggregated API server, so FRONT_HEADERS is no bound. */
static struct http_header *alloc_headers(const struct front_call *c)
{
    enum { ADDED = 3 };
    const struct str head = buf_str(&c->head);
    size_t texts = 0;
    for (size_t i = 0; i < head.n; i++)
        texts += !head.p[i];
    return c->head.failed ? NULL : mem_calloc(texts / 2 + ADDED, sizeof(struct http_header));
}

static size_t kept_headers(struct front_call *c, struct http_header *out)
{
    struct str rest = buf_str(&c->head), name, value;
    size_t n = 0;
    const bool plain = asks_for_page(c);
    while (rest.p && rest.n && str_split(&rest, 0, &name) &&
           str_split(&rest, 0, &value)) {
        if (plain && str_is(name, "accept-encoding"))
            continue;
        if (!(c->prefix ? str_is(name, "x-forwarded-for") ||
                              str_is(name, "x-forwarded-uri")
                        : str_is(name, "cookie")))
            out[n++] = (struct http_header){name, value};
    }
    if (c->prefix) {
        out[n++] = (struct http_header){STR("x-forwarded-for"), str_of(c->from)};
        out[n++] = (struct http_header){STR("x-forwarded-uri"), str_of(c->uri)};
    }
    if (c->upgrade)
        out[n++] = (struct http_header){STR("connection"), STR("Upgrade")};
    return n;
}

static void kubelet_opened(void *ctx)
{
    static const struct http_call_handlers handlers = {fetch_head, fetch_body, fetch_end,
                                                       fetch_drained};
    struct front_call *c = ctx;
    struct conn *conn = c->kubelet;
    CLEANUP_FREE struct http_header *headers = alloc_headers(c);
    size_t n = headers ? kept_headers(c, headers) : 0;
    bool streamed = c->held && c->has_body && !c->upgrade; /* control has consumed any other */
    struct http_call_options o = {.loop = c->front->loop,
                                  .method = c->method,
                                  .target = c->target,
                                  .host = c->host,
                                  .headers = headers,
                                  .header_count = n,
                                  .streamed = streamed,
                                  .stream_length = c->body_length,
                                  .handlers = &handlers,
                                  .ctx = c};
    if (revocation_list_has_peer(&c->front->revocations, conn)) {
        front_refuse(c, 502, "InternalError", "error dialing backend: " REVOKED_MESSAGE);
        return;
    }
    c->kubelet = NULL;
    conn_allow_backpressure(conn); /* a command reads its stdin when it likes */
    int rc = headers ? http_call_new(&o, conn, &c->fetch) : -E_NOMEM;
    if (rc < 0) {
        conn_free(conn);
        refuse_unreachable(c, err_text(rc));
        return;
    }
    if (streamed && buf_len(&c->early))
        (void)!http_call_write(c->fetch, buf_str(&c->early));
    buf_done(&c->early);
    if (streamed && c->complete)
        (void)!http_call_write_end(c->fetch);
    http_request_pause(c->request, false);
}

static void kubelet_closed(void *ctx, int rc, const char *message)
{
    struct front_call *c = ctx;
    char text[700];
    str_shorten_format(text, sizeof text, "dial %s: %s", c->host, message[0] ? message : err_text(rc));
    refuse_unreachable(c, text);
}

/* What went through other proxies before, and this client. */
static char *forwarded_for(struct front_call *c)
{
    struct buf b CLEANUP_BUF;
    struct str rest = buf_str(&c->head), name, value;
    char addr[NET_ADDR_TEXT];
    size_t n;
    buf_init(&b, LIMIT_HEADER_BYTES);
    while (rest.p && rest.n && str_split(&rest, 0, &name) && str_split(&rest, 0, &value))
        if (str_is(name, "x-forwarded-for"))
            buf_printf(&b, STR_FMT ", ", STR_ARG(value));
    buf_puts(&b, net_addr_format(http_request_peer(c->request), false, addr));
    return buf_take(&b, &n);
}

/* Where the client sees what it asks for, without the query. */
static char *forwarded_uri(const char *prefix, const char *target)
{
    struct buf b CLEANUP_BUF;
    size_t n;
    buf_init(&b, LIMIT_HEADER_BYTES);
    buf_printf(&b, "%s%.*s", prefix, (int)strcspn(target, "?"), target);
    return buf_take(&b, &n);
}

static int remember(struct front_call *c, const struct front_place *to, const struct net_addr *at)
{
    char text[NET_ADDR_TEXT];
    c->host = mem_strdup(net_addr_format(at, true, text));
    c->target = mem_strdup(to->target);
    if (to->prefix) {
        c->prefix = mem_strdup(to->prefix);
        c->from = forwarded_for(c);
        c->uri = forwarded_uri(to->prefix, to->target);
    }
    return c->host && c->target && (!to->prefix || (c->prefix && c->from && c->uri)) ? 0 : -E_NOMEM;
}

/* Pods' and services' https is not verified: nobody says whose certificate it should be. */
static struct tls_context *choose_tls(struct front *f, const char *server_name)
{
    struct tls_config any = {.peer = TLS_PEER_NONE};
    struct err err = {0};
    if (server_name[0])
        return f->kubelet_client;
    if (!f->any_server && tls_context_new(&any, &f->any_server, &err) < 0)
        return NULL;
    return f->any_server;
}

static void dial(struct front_call *c, const struct front_place *to, struct tls_context *tls)
{
    static const struct conn_handlers handlers = {kubelet_opened, NULL, NULL, kubelet_closed};
    struct front *f = c->front;
    struct net_addr at;

    if (net_addr_parse(str_of(to->host), false, &at) < 0) {
        front_refuse(c, 502, "InternalError",
                     "the backend address is not an IP address");
        return;
    }
    at.port = to->port;
    if (to->server_name && !tls) {
        front_refuse(c, 503, "ServiceUnavailable", "no certificate for the kubelet yet");
        return;
    }
    struct conn_options o = {.loop = f->loop,
                             .net = f->net,
                             .tls = tls,
                             .group = &f->connections,
                             .server_name = to->server_name && to->server_name[0] ? to->server_name : NULL,
                             .handlers = &handlers,
                             .ctx = c};
    int rc = remember(c, to, &at);
    struct client_pool *streams = to->aggregated ? NULL : reverse_tunnels_resolve(f->reverse_tunnels, o.server_name, &at);
    if (rc == 0)
        rc = conn_connect(&o, &at, &c->kubelet);
    if (rc == -E_UNAVAILABLE)
        kubelet_closed(c, rc, "connection refused or host unreachable");
    else if (rc < 0)
        refuse_unreachable(c, err_text(rc));
    else if (streams)
        front_pools_admit_tunneled(c, streams);
}

void front_proxy(struct front_call *c, const struct front_place *to)
{
    const struct front_aggregated *g = to->aggregated;
    if (!g) {
        dial(c, to, to->server_name ? choose_tls(c->front, to->server_name) : NULL);
        return;
    }
    const struct tls_config config = {.peer = g->ca_pem.n ? TLS_PEER_REQUIRED : TLS_PEER_NONE, .trust_pem = g->ca_pem,
                                      .cert_chain_pem = g->cert_pem, .key_pem = g->key_pem};
    struct tls_context *tls = NULL;
    struct err err = {0};
    if (tls_context_new(&config, &tls, &err) < 0)
        refuse_unreachable(c, err.text);
    else
        dial(c, to, tls);
    tls_context_release(tls);
}

void front_proxy_body(struct front_call *c, struct str bytes)
{
    if (c->upgrade)
        return;      /* a request for an upgrade has no body worth passing on */
    if (!c->fetch) { /* was read together with the head */
        buf_append_str(&c->early, bytes);
        if (c->early.failed) {
            front_cancel(c);
            front_refuse(c, 503, "ServiceUnavailable", "out of memory");
        }
        return;
    }
    if (http_call_write(c->fetch, bytes) == 0 && http_call_unsent(c->fetch) > CONN_HIGH)
        http_request_pause(c->request, true);
}

void front_proxy_complete(struct front_call *c)
{
    if (c->fetch && c->has_body && !c->upgrade)
        (void)!http_call_write_end(c->fetch);
}

void front_proxy_drained(struct front_call *c)
{
    if (c->fetch)
        http_call_pause(c->fetch, false);
}

void front_proxy_stop(struct front_call *c)
{
    http_call_free(c->fetch);
    c->fetch = NULL;
    conn_free(c->kubelet);
    c->kubelet = NULL;
    if (c->tunnel)
        tunnel_free(c->tunnel);
    c->tunnel = NULL;
}
