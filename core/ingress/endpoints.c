/* Services and their endpoints. One that leaves its Services gets no new request; those under way
 * hold it until they end. */
#include "ingress/ingress_int.h"

enum { SHUN_MS = 2000 };

struct service_port {
    struct str name;
    struct endpoint **endpoints;
    size_t count, turn;
    struct service_port *next;
};

struct service {
    struct arena arena;
    struct service_port *ports;
    bool stale;
};

void endpoint_unref(struct endpoint *e)
{
    if (!e || --e->refs)
        return;
    map_remove(&e->ingress->endpoints, str_of(e->text));
    mem_free(e);
}

static struct endpoint *endpoint_new(struct ingress *g, struct str text)
{
    struct endpoint *e = mem_zalloc(sizeof *e);
    uint8_t digest[SHA256_BYTES];
    if (!e || net_addr_parse(text, true, &e->addr) < 0 ||
        !str_copy(e->text, sizeof e->text, text) || map_set(&g->endpoints, text, e, NULL) < 0) {
        mem_free(e);
        return NULL;
    }
    e->ingress = g;
    sha256_of(text, digest);
    hex_encode(e->id, digest, ENDPOINT_ID / 2);
    for (int tls = 0; tls < 2; tls++) {
        list_init(&e->idle[tls]);
        list_init(&e->sessions[tls]);
    }
    return e;
}

static void service_free(struct service *s)
{
    if (!s)
        return;
    for (const struct service_port *p = s->ports; p; p = p->next)
        for (size_t i = 0; i < p->count; i++) {
            struct endpoint *e = p->endpoints[i];
            if (--e->listed == 0) {
                upstream1_close_idle(e);
                upstream2_close_idle(e);
            }
            endpoint_unref(e);
        }
    arena_done(&s->arena);
    mem_free(s);
}

static int add_port(struct ingress *g, struct service *s, const struct json *addresses)
{
    struct service_port *p = arena_zalloc(&s->arena, sizeof *p);
    if (!p || !(p->endpoints = arena_alloc(&s->arena, json_count(addresses) * sizeof(void *) + 1)))
        return -E_NOMEM;
    p->name = addresses->key;
    p->next = s->ports;
    s->ports = p;
    for (const struct json *j = json_first(addresses); j; j = j->next) {
        struct endpoint *e = map_get(&g->endpoints, json_str(j));
        if (!e && !(e = endpoint_new(g, json_str(j))))
            return -E_NOMEM;
        e->refs++;
        e->listed++;
        p->endpoints[p->count++] = e;
    }
    return 0;
}

int endpoints_put(struct ingress *g, struct str service, struct str text)
{
    struct json *ports = NULL;
    void *former = NULL;
    if (!text.n) {
        service_free(map_remove(&g->services, service));
        return 0;
    }
    struct service *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    arena_init(&s->arena, LIMIT_RECONCILE_ARENA);
    int rc = json_parse(&s->arena, text, &json_options_trusted, &ports, NULL);
    for (const struct json *j = json_first(ports); j && rc == 0; j = j->next)
        rc = add_port(g, s, j);
    if (rc == 0)
        rc = map_set(&g->services, service, s, &former);
    service_free(rc < 0 ? s : former);
    return rc;
}

void endpoints_mark(struct ingress *g)
{
    struct map_iter it;
    void *s;
    for (map_iter_init(&g->services, &it); map_iter_next(&g->services, &it, NULL, &s);)
        ((struct service *)s)->stale = true;
}

void endpoints_sweep(struct ingress *g)
{
    struct map_iter it;
    struct str name;
    void *s;
    for (map_iter_init(&g->services, &it); map_iter_next(&g->services, &it, &name, &s);)
        if (((struct service *)s)->stale)
            service_free(map_remove(&g->services, name));
}

void endpoints_done(struct ingress *g)
{
    struct map_iter it;
    void *e;
    endpoints_mark(g);
    endpoints_sweep(g);
    for (map_iter_init(&g->endpoints, &it); map_iter_next(&g->endpoints, &it, NULL, &e);) {
        ((struct endpoint *)e)->refs++; /* only sessions hold it by now */
        upstream2_close_idle(e);
        endpoint_unref(e);
    }
    map_done(&g->services, NULL);
    map_done(&g->endpoints, NULL);
}

static bool is_fit(const struct endpoint *e, const struct endpoint *failed)
{
    return e != failed && e->shunned_until_ms <= loop_now_ms(e->ingress->loop);
}

static struct endpoint *choose(struct service_port *p, struct str id, const struct endpoint *failed)
{
    for (size_t i = 0; id.n && i < p->count; i++)
        if (str_is(id, p->endpoints[i]->id) && is_fit(p->endpoints[i], failed))
            return p->endpoints[i];
    for (size_t i = 0; i < p->count && !is_fit(p->endpoints[p->turn % p->count], failed); i++)
        p->turn++;
    return p->endpoints[p->turn++ % p->count];
}

struct endpoint *endpoint_pick(struct ingress *g, const struct backend *b, struct str id,
                               const struct endpoint *failed)
{
    const struct service *s = map_get(&g->services, b->service);
    struct service_port *p = s ? s->ports : NULL;
    while (p && !str_eq(p->name, b->port))
        p = p->next;
    if (!p || !p->count)
        return NULL;
    struct endpoint *e = choose(p, id, failed);
    e->refs++;
    return e;
}

void endpoint_shun(struct endpoint *e)
{
    e->shunned_until_ms = loop_now_ms(e->ingress->loop) + SHUN_MS;
}

int endpoint_connect(struct endpoint *e, const struct backend *b, int64_t limit_ms,
                     const struct conn_handlers *handlers, void *ctx, struct conn **ret_conn)
{
    static const char *const alpn[2][2] = {{"http/1.1"}, {"h2"}};
    struct ingress *g = e->ingress;
    struct tls_context **tls = &g->backend_tls[b->http2];
    if (b->tls && !*tls &&
        tls_context_new(&(struct tls_config){.peer = TLS_PEER_NONE, .alpn = alpn[b->http2]}, tls,
                        NULL) < 0)
        return -E_NOMEM;
    struct conn_options o = {.loop = g->loop,
                             .net = g->env->net,
                             .tls = b->tls ? *tls : NULL,
                             .handshake_ms = (int)limit_ms,
                             .bulk = true,
                             .linger_ms = LINGER_MS,
                             .handlers = handlers,
                             .ctx = ctx};
    return conn_connect(&o, &e->addr, ret_conn);
}
