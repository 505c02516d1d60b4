/* Services, their endpoints, and load balancing among them. A removed endpoint gets no new
 * requests; requests in flight keep a reference until they finish. */
#include "base/str_buffer.h"
#include "codec/json_index.h"
#include "ingress/ingress_int.h"

enum { SHUN_MS = 2000 };

struct service_port {
    size_t count, turn;
    struct endpoint *endpoints[];
};

struct slice {
    struct json_index ports;
    const struct json *addresses;
};

struct service {
    struct arena arena;
    struct str host; /* by which it was found, or empty */
    struct slice *slices;
    size_t slice_count;
    struct map
        ports; /* those that were used, by name: all would take its ports times its addresses */
    bool stale;
};

void endpoint_unref(struct endpoint *e)
{
    if (!e || --e->refs)
        return;
    map_remove(&e->ingress->endpoints, str_of(e->key));
    mem_free(e);
}

static struct endpoint *endpoint_new(struct ingress *g, struct str text, struct str key)
{
    struct endpoint *e = mem_zalloc(sizeof *e + key.n + 1);
    uint8_t digest[SHA256_BYTES];
    if (!e || net_addr_parse(text, true, &e->addr) < 0 ||
        !str_copy(e->text, sizeof e->text, text) || map_set(&g->endpoints, key, e, NULL) < 0) {
        mem_free(e);
        return NULL;
    }
    e->ingress = g;
    STR_MUST_COPY(e->key, key.n + 1, key);
    e->host = e->key + text.n + 1;
    sha256_of(text, digest);
    hex_encode(e->id, digest, ENDPOINT_ID / 2);
    for (int tls = 0; tls < 2; tls++) {
        list_init(&e->idle[tls]);
        list_init(&e->sessions[tls]);
    }
    return e;
}

static void port_free(void *port)
{
    struct service_port *p = port;
    for (size_t i = 0; i < p->count; i++) {
        struct endpoint *e = p->endpoints[i];
        if (--e->listed == 0) {
            upstream_http1_close_idle(e);
            upstream_http2_close_idle(e);
        }
        endpoint_unref(e);
    }
    mem_free(p);
}

static void service_free(struct service *s)
{
    if (!s)
        return;
    map_done(&s->ports, port_free);
    for (size_t i = 0; i < s->slice_count; i++)
        json_index_done(&s->slices[i].ports);
    arena_done(&s->arena);
    mem_free(s);
}

static uint16_t number_in(struct slice *slice, struct str port)
{
    return (uint16_t)json_i64(json_index_get(&slice->ports, port), 0);
}

static int add_endpoints(struct ingress *g, struct service_port *p, struct str host,
                         const struct json *addresses, uint16_t number)
{
    struct buf key CLEANUP_BUF = {.max_bytes = FEED_TEXT_BYTES};
    char text[NET_ADDR_TEXT];
    struct net_addr addr;
    for (const struct json *j = json_first(addresses); j && number; j = j->next) {
        if (net_addr_parse(json_str(j), false, &addr) < 0)
            return -E_SYNTAX;
        addr.port = number;
        buf_clear(&key);
        buf_printf(&key, "%s " STR_FMT, net_addr_format(&addr, true, text), STR_ARG(host));
        struct endpoint *e = map_get(&g->endpoints, buf_str(&key));
        if (key.failed || (!e && !(e = endpoint_new(g, str_of(text), buf_str(&key)))))
            return -E_NOMEM;
        e->refs++;
        e->listed++;
        p->endpoints[p->count++] = e;
    }
    return 0;
}

/* NULL: out of memory. */
static struct service_port *port_of(struct ingress *g, struct service *s, struct str name)
{
    struct service_port *p = map_get(&s->ports, name);
    uint32_t lists = 0;
    size_t count = 0;
    int rc = 0;
    if (p)
        return p;
    for (; !count && lists < FEED_ADDRESS_LISTS; lists++)
        for (size_t i = 0; i < s->slice_count; i++)
            if (number_in(&s->slices[i], name))
                count += json_count(json_at(s->slices[i].addresses, lists));
    if (!(p = mem_zalloc(sizeof *p + count * sizeof(void *))))
        return NULL;
    for (size_t i = 0; i < s->slice_count && rc == 0; i++)
        rc = add_endpoints(g, p, s->host, json_at(s->slices[i].addresses, lists - 1),
                           number_in(&s->slices[i], name));
    if (rc == 0 && map_set(&s->ports, name, p, NULL) == 0)
        return p;
    port_free(p);
    return NULL;
}

/* Their connections stay open, and the first endpoint gets no more than its share. */
static int keep_used_ports(struct ingress *g, struct service *s, const struct service *former)
{
    struct map_iter it;
    struct str name;
    void *value;
    for (map_iter_init(&former->ports, &it); map_iter_next(&former->ports, &it, &name, &value);) {
        const struct service_port *before = value;
        if (!before->count)
            continue;
        struct service_port *p = port_of(g, s, name);
        if (!p)
            return -E_NOMEM;
        p->turn = before->turn;
    }
    return 0;
}

int endpoints_found(struct ingress *g, struct str name, struct str text)
{
    struct json *slices = NULL;
    struct service *former = map_get(&g->services, name);
    const ptrdiff_t colon = str_find_byte(name, ':');
    struct service *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    arena_init(&s->arena, LIMIT_RECONCILE_ARENA);
    s->stale = former && former->stale;
    int rc = json_parse(&s->arena, text, &json_options_trusted, &slices, NULL);
    s->host = arena_str(&s->arena, str_make(name.p, colon < 0 ? 0 : (size_t)colon));
    s->slices = arena_alloc(&s->arena, (json_count(slices) + 1) * sizeof *s->slices);
    if (s->arena.failed)
        rc = -E_NOMEM;
    for (const struct json *j = json_first(slices); j && rc == 0; j = j->next)
        s->slices[s->slice_count++] =
            (struct slice){json_index_of(json_get(j, "ports")), json_get(j, "addresses")};
    if (rc == 0 && former)
        rc = keep_used_ports(g, s, former);
    if (rc == 0)
        rc = map_set(&g->services, name, s, NULL);
    service_free(rc < 0 ? s : former);
    return rc;
}

static void forget(struct ingress *g, struct str service)
{
    external_name_forget(g, service);
    service_free(map_remove(&g->services, service));
}

int endpoints_put(struct ingress *g, struct str service, struct str text)
{
    if (!text.n) {
        forget(g, service);
        return 0;
    }
    int rc = map_has(&g->names, service) ? 0 : endpoints_found(g, service, text);
    if (rc < 0)
        return rc;
    ((struct service *)map_get(&g->services, service))->stale = false;
    return str_find_byte(service, ':') < 0 ? 0 : external_name_follow(g, service);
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
            forget(g, name);
}

void endpoints_done(struct ingress *g)
{
    struct map_iter it;
    void *e;
    endpoints_mark(g);
    endpoints_sweep(g);
    for (map_iter_init(&g->endpoints, &it); map_iter_next(&g->endpoints, &it, NULL, &e);) {
        ((struct endpoint *)e)->refs++; /* only sessions hold it by now */
        upstream_http2_close_idle(e);
        endpoint_unref(e);
    }
    map_done(&g->names, NULL);
    map_done(&g->services, NULL);
    map_done(&g->endpoints, NULL);
}

static bool is_available(const struct endpoint *e, const struct endpoint *failed)
{
    return e != failed && e->failed_until_ms <= loop_now_ms(e->ingress->loop);
}

static struct endpoint *choose(struct service_port *p, struct str id, const struct endpoint *failed)
{
    for (size_t i = 0; id.n && i < p->count; i++)
        if (str_is(id, p->endpoints[i]->id) && is_available(p->endpoints[i], failed))
            return p->endpoints[i];
    for (size_t i = 0; i < p->count && !is_available(p->endpoints[p->turn % p->count], failed); i++)
        p->turn++;
    return p->endpoints[p->turn++ % p->count];
}

struct endpoint *endpoint_pick(struct ingress *g, const struct backend *b, struct str id,
                               const struct endpoint *failed)
{
    struct service *s = map_get(&g->services, b->service);
    struct service_port *p = s ? port_of(g, s, b->port) : NULL;
    if (!p || !p->count)
        return NULL;
    struct endpoint *e = choose(p, id, failed);
    e->refs++;
    return e;
}

void endpoint_mark_failed(struct endpoint *e)
{
    e->failed_until_ms = loop_now_ms(e->ingress->loop) + SHUN_MS;
}
