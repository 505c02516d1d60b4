/* See fetch.h. One timer serves as the deadline and to defer completion. */
#include "ctl/ingress/fetch.h"

#include "wire/resolve.h"

enum { BODY_BYTES = 128 * 1024 };

static void disconnect(struct fetch *f)
{
    resolve_cancel(f->resolve);
    http_call_free(f->call);
    f->resolve = NULL;
    f->call = NULL;
}

static void notify(void *ctx)
{
    struct fetch *f = ctx;
    disconnect(f);
    f->failures += f->failure.code != 0;
    f->done(f->ctx, f->failure.code ? f->failure.text : NULL);
}

static void on_end(void *ctx, int rc, const char *message)
{
    struct fetch *f = ctx;
    disconnect(f);
    err_clear(&f->failure);
    if (rc < 0)
        err_set(&f->failure, -rc, "%s: %s", f->host, message);
    loop_timer_set(f->loop, &f->end, 0);
}

static void on_head(void *ctx, const struct http_head *head)
{
    struct fetch *f = ctx;
    struct str nonce = http_header_get(head, "replay-nonce"),
               location = http_header_get(head, "location");
    f->status = head->status;
    str_copy(f->location, sizeof f->location, location.n ? location : STR(""));
    if (nonce.n && f->url.https)
        str_copy(f->nonce, sizeof f->nonce, nonce);
}

static void on_body(void *ctx, struct str bytes)
{
    struct fetch *f = ctx;
    buf_append_str(&f->body, bytes);
    if (f->body.failed)
        on_end(f, -E_TOO_LARGE, "its response is too large");
}

static void on_resolved(void *ctx, int rc, const struct net_addr *addrs, size_t count)
{
    static const struct http_call_handlers handlers = {
        .head = on_head, .body = on_body, .end = on_end};
    const struct http_header headers[] = {{STR("User-Agent"), STR("keelson")},
                                          {STR("Content-Type"), STR("application/jose+json")}};
    struct fetch *f = ctx;
    const bool posts = buf_len(&f->body);
    struct conn_options to = {.loop = f->loop,
                              .net = f->net,
                              .tls = f->url.https ? f->tls : NULL,
                              .server_name = f->url.host};
    struct http_call_options o = {.loop = f->loop,
                                  .method = posts ? "POST" : "GET",
                                  .target = f->url.target,
                                  .host = f->host,
                                  .headers = headers,
                                  .header_count = 1 + posts,
                                  .body = buf_str(&f->body),
                                  .handlers = &handlers,
                                  .ctx = f};
    struct conn *c = NULL;
    f->resolve = NULL;
    if (rc < 0 || !count) {
        on_end(f, -E_NOT_FOUND, "the host name cannot be resolved");
    } else if ((rc = conn_connect(&to, &addrs[f->failures % count], &c)) < 0 ||
               (rc = http_call_new(&o, c, &f->call)) < 0) {
        conn_free(c);
        on_end(f, rc, err_text(rc));
    }
    buf_done(&f->body);
}

void fetch_start(struct fetch *f, const struct http_url *url, const char *host, struct str body,
                 int limit_ms)
{
    struct resolve_options o = {.loop = f->loop, .net = f->net, .done = on_resolved, .ctx = f};
    for (size_t i = 0; i < f->machine->resolver_count && i < RESOLVE_RESOLVERS; i++)
        o.resolvers[o.resolver_count++] = f->machine->resolvers[i];
    f->url = *url;
    http_url_host(url, f->host);
    if (host)
        str_copy(f->host, sizeof f->host, str_of(host));
    buf_done(&f->body);
    buf_append_str(&f->body, body);
    err_set(&f->failure, E_TIMEOUT, "%s does not respond", f->host);
    loop_timer_set(f->loop, &f->end, limit_ms);
    int rc = f->body.failed ? -E_NOMEM : resolve_start(&o, url->host, url->port, &f->resolve);
    if (rc < 0)
        on_end(f, rc, err_text(rc));
}

void fetch_init(struct fetch *f)
{
    buf_init(&f->body, BODY_BYTES);
    loop_timer_init(&f->end, notify, f);
}

void fetch_done(struct fetch *f)
{
    disconnect(f);
    loop_timer_cancel(f->loop, &f->end);
    buf_done(&f->body);
}
