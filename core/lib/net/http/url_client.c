/* The client's settings, TLS contexts and idle connections. See url_client_int.h. */
#include "lib/base/assert.h"
#include "lib/net/http/url_client_int.h"
#include "lib/net/http/url_proxy.h"

enum { ROOTS_BYTES = 8 * 1024 * 1024, SETTINGS_BYTES = 4 * 1024 * 1024 };

struct url_tls {
    struct url_client *client;
    unsigned refs;
    bool retired; /* by its owner: its connections are no longer pooled */
    struct url_tls_options o;
    struct tls_context *context; /* NULL until it is needed */
    struct loop_timer unused;    /* the public roots take megabytes once they are parsed */
    size_t pem_bytes;
    char pem[]; /* the texts of o */
};

struct idle {
    struct url_client *client;
    struct list link;
    struct url_route route;
    struct conn *conn;
    bool local;
};

/* ---- the pool ---- */

static struct conn *unlink_idle(struct idle *i)
{
    struct conn *conn = i->conn;
    list_remove(&i->link);
    i->client->idle_count--;
    mem_free(i);
    return conn;
}

static void on_idle_data(void *ctx, struct str bytes)
{
    (void)bytes;
    conn_free(unlink_idle(ctx));
}

static void on_idle_closed(void *ctx, int rc, const char *message)
{
    (void)rc, (void)message;
    conn_free(unlink_idle(ctx));
}

static bool same_route(const struct url_route *a, const struct url_route *b)
{
    return a->https == b->https && a->port == b->port && a->tls == b->tls && a->proxy == b->proxy &&
           a->address.family == b->address.family && a->address.port == b->address.port &&
           (!a->address.family || net_addr_same_ip(&a->address, &b->address)) &&
           cstr_eq(a->host, b->host) && cstr_eq(a->server_name, b->server_name);
}

void url_pool_put(struct url_client *c, const struct url_route *route, struct conn *conn,
                  bool local)
{
    static const struct conn_handlers handlers = {.data = on_idle_data, .closed = on_idle_closed};
    struct idle *i;
    size_t same = 0;
    LIST_EACH (i, &c->idle, link)
        same += same_route(&i->route, route);
    const bool wanted = same < URL_MAX_IDLE_PER_KEY && !(route->tls && route->tls->retired);
    i = wanted ? mem_alloc(sizeof *i) : NULL;
    if (!i) {
        conn_free(conn);
        return;
    }
    *i = (struct idle){.client = c, .route = *route, .conn = conn, .local = local};
    list_push_front(&c->idle, &i->link);
    conn_set_handlers(conn, &handlers, i);
    conn_pause(conn, false);
    conn_deadline(conn, URL_IDLE_MS);
    if (++c->idle_count > URL_MAX_IDLE)
        conn_free(unlink_idle(LIST_OF(c->idle.prev, struct idle, link)));
}

struct conn *url_pool_take(struct url_client *c, const struct url_route *route, bool *ret_local)
{
    struct idle *i;
    LIST_EACH (i, &c->idle, link)
        if (same_route(&i->route, route)) {
            *ret_local = i->local;
            return unlink_idle(i);
        }
    return NULL;
}

void url_pool_clear(struct url_client *c, const struct url_route *route)
{
    bool local;
    for (struct conn *conn; (conn = url_pool_take(c, route, &local));)
        conn_free(conn);
}

/* Those that use t; for NULL, the plain ones. */
static void close_idle(struct url_client *c, const struct url_tls *t)
{
    struct idle *i, *next;
    LIST_EACH_SAFE (i, next, &c->idle, link)
        if (i->route.tls == t)
            conn_free(unlink_idle(i));
}

/* ---- TLS settings ---- */

static bool uses_default_roots(const struct url_tls *t)
{
    return !t->o.insecure && !t->o.pin.n && (!t->o.ca_pem.n || t->o.with_default_roots);
}

static int collect_roots(const struct url_tls *t, struct buf *out, struct err *err)
{
    const struct url_client_options *o = &t->client->o;
    if (uses_default_roots(t)) {
        int rc = o->public_roots ? o->public_roots(o->ctx, out, err) : 0;
        if (rc < 0)
            return rc;
        buf_putc(out, '\n');
        buf_append_str(out, o->extra_roots_pem);
        buf_putc(out, '\n');
    }
    buf_append_str(out, t->o.ca_pem);
    if (out->failed)
        return err_set(err, E_NOMEM, "out of memory for the CA certificates");
    if (!str_trim(buf_str(out)).n)
        return err_set(err, E_UNSUPPORTED,
                       "https requires CA certificates, and this node has none: install "
                       "ca-certificates, or set outbound.ca");
    return 0;
}

static void release_context(void *ctx)
{
    struct url_tls *t = ctx;
    tls_context_release(t->context);
    t->context = NULL;
}

static int make_context(struct url_tls *t, struct err *err)
{
    CLEANUP_BUF struct buf roots = {0};
    buf_init(&roots, ROOTS_BYTES);
    int rc = t->o.insecure || t->o.pin.n ? 0 : collect_roots(t, &roots, err);
    const struct tls_config config = {.peer = t->o.insecure ? TLS_PEER_NONE : TLS_PEER_REQUIRED,
                                      .trust_pem = buf_str(&roots),
                                      .trust_pin = t->o.pin,
                                      .cert_chain_pem = t->o.cert_chain_pem,
                                      .key_pem = t->o.key_pem};
    return rc < 0 ? rc : tls_context_new(&config, &t->context, err);
}

int url_tls_context(struct url_tls *t, struct tls_context **ret_context, struct err *err)
{
    int rc = t->context ? 0 : make_context(t, err);
    if (rc < 0)
        return rc;
    if (uses_default_roots(t))
        loop_timer_set(t->client->o.loop, &t->unused, URL_IDLE_MS);
    *ret_context = t->context;
    return 0;
}

static void keep_pem(struct url_tls *t, struct str *pem)
{
    if (pem->n)
        pem->p = memcpy(t->pem + t->pem_bytes, pem->p, pem->n);
    t->pem_bytes += pem->n;
}

int url_tls_new(struct url_client *c, const struct url_tls_options *o, struct url_tls **ret_tls,
                struct err *err)
{
    struct url_tls *t =
        mem_zalloc(sizeof *t + o->ca_pem.n + o->cert_chain_pem.n + o->key_pem.n + o->pin.n);
    if (!t)
        return err_set(err, E_NOMEM, "out of memory");
    t->client = c;
    t->refs = 1;
    t->o = *o;
    keep_pem(t, &t->o.ca_pem);
    keep_pem(t, &t->o.cert_chain_pem);
    keep_pem(t, &t->o.key_pem);
    keep_pem(t, &t->o.pin);
    loop_timer_init(&t->unused, release_context, t);
    c->tls_count++;
    int rc = uses_default_roots(t) ? 0 : make_context(t, err);
    if (rc < 0)
        url_tls_unref(t);
    else
        *ret_tls = t;
    return rc;
}

struct url_tls *url_tls_ref(struct url_tls *t)
{
    t->refs++;
    return t;
}

void url_tls_unref(struct url_tls *t)
{
    if (!t || --t->refs)
        return;
    t->client->tls_count--;
    loop_timer_cancel(t->client->o.loop, &t->unused);
    release_context(t);
    mem_free_secret(t, sizeof *t + t->pem_bytes);
}

void url_tls_free(struct url_tls *t)
{
    if (!t)
        return;
    t->retired = true;
    close_idle(t->client, t);
    url_tls_unref(t);
}

bool url_tls_has_identity(const struct url_tls *t)
{
    return t->o.cert_chain_pem.n > 0;
}

/* ---- the client ---- */

static int take_proxy(struct url_client *c, bool https, const char *text, struct err *err)
{
    if (!text || !text[0])
        return 0;
    c->proxies[https] = mem_alloc(sizeof *c->proxies[https]);
    int rc = c->proxies[https] ? http_proxy_parse(str_of(text), c->proxies[https], err)
                               : err_set(err, E_NOMEM, "out of memory");
    return rc < 0 ? err_wrap(err, rc, "the %s proxy", https ? "HTTPS" : "HTTP") : 0;
}

int url_client_new(const struct url_client_options *o, struct url_client **ret_client,
                   struct err *err)
{
    struct url_client *c = mem_zalloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    list_init(&c->idle);
    arena_init(&c->arena, SETTINGS_BYTES);
    c->o = *o;
    c->o.http_proxy = c->o.https_proxy = NULL;
    if (o->no_proxy)
        c->o.no_proxy = arena_strdup(&c->arena, o->no_proxy);
    if (o->extra_roots_pem.n)
        c->o.extra_roots_pem = arena_str(&c->arena, o->extra_roots_pem);
    int rc = c->arena.failed ? err_set(err, E_NOMEM, "out of memory")
                             : take_proxy(c, false, o->http_proxy, err);
    if (rc == 0)
        rc = take_proxy(c, true, o->https_proxy, err);
    if (rc == 0)
        rc = url_tls_new(c, &(struct url_tls_options){0}, &c->default_tls, err);
    if (rc < 0)
        url_client_free(c);
    else
        *ret_client = c;
    return rc;
}

const struct http_proxy *url_proxy_of(const struct url_client *c, const struct http_url *url)
{
    const struct http_proxy *proxy = c->proxies[url->https];
    return proxy && !http_proxy_bypassed(str_of(c->o.no_proxy), url) ? proxy : NULL;
}

struct net url_client_net(const struct url_client *c)
{
    return c->o.net;
}

struct resolve_source url_client_names(const struct url_client *c)
{
    return c->o.names;
}

void url_client_free(struct url_client *c)
{
    if (!c)
        return;
    close_idle(c, NULL);
    url_tls_free(c->default_tls);
    ASSERT(c->tls_count == 0); /* each request holds one too */
    for (size_t i = 0; i < 2; i++)
        if (c->proxies[i])
            mem_free_secret(c->proxies[i], sizeof *c->proxies[i]);
    arena_done(&c->arena);
    mem_free(c);
}
