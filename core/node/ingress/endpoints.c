/*
 * Services, their endpoints, and load balancing among them. A removed endpoint gets no new
 * requests; requests in flight keep a reference until they finish.
 *
 * A Service is kept as the feed's text, which is smaller than its stored EndpointSlices. Endpoints
 * exist for each address of each port, so a port's are loaded only when a request needs them, and
 * within the namespace's share of memory.
 */
#include "lib/base/str_buffer.h"
#include "lib/codec/json_index.h"
#include "node/ingress/ingress_int.h"

enum { SHUN_MS = 2000, TREE_BYTES = 12 * FEED_TEXT_BYTES };
enum { BYTES_PER_ENDPOINT = 320 }; /* with its key, and its entries in the map and in a port */

struct service_port {
    size_t count, turn;
    uint32_t list;               /* which of each slice's lists has its addresses */
    struct endpoint **endpoints; /* NULL: not loaded */
    struct share_claim bytes;
};

struct service {
    struct str text;
    struct str host;  /* by which it was found, or empty */
    struct map ports; /* those that were used, by name */
    bool stale;
    char storage[];
};

struct slice {
    struct json_index ports;
    const struct json *addresses;
};

struct slices { /* a Service's text, parsed; all-zero until it is needed */
    struct arena arena;
    struct slice *at;
    size_t count;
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

static void port_unload(struct service_port *p)
{
    for (size_t i = 0; p->endpoints && i < p->count && p->endpoints[i]; i++) {
        struct endpoint *e = p->endpoints[i];
        if (--e->listed == 0) {
            upstream_http1_close_idle(e);
            upstream_http2_close_idle(e);
        }
        endpoint_unref(e);
    }
    mem_free(p->endpoints);
    p->endpoints = NULL;
    share_release(&p->bytes);
}

void endpoints_evict(struct share_claim *claim)
{
    port_unload(LIST_OF(claim, struct service_port, bytes));
}

static void port_free(void *port)
{
    port_unload(port);
    mem_free(port);
}

static void service_free(struct service *s)
{
    if (s)
        map_done(&s->ports, port_free);
    mem_free(s);
}

static int slices_parse(struct slices *all, const struct service *s)
{
    struct json *list;
    if (all->at)
        return 0;
    arena_init(&all->arena, TREE_BYTES);
    const int rc = json_parse(&all->arena, s->text, &json_options_trusted, &list, NULL);
    if (rc < 0)
        return rc;
    if (!(all->at = arena_alloc(&all->arena, (json_count(list) + 1) * sizeof *all->at)))
        return -E_NOMEM;
    for (const struct json *j = json_first(list); j; j = j->next)
        all->at[all->count++] =
            (struct slice){json_index_of(json_get(j, "ports")), json_get(j, "addresses")};
    return 0;
}

static void slices_done(struct slices *all)
{
    for (size_t i = 0; i < all->count; i++)
        json_index_done(&all->at[i].ports);
    arena_done(&all->arena);
}

static uint16_t number_in(struct slice *slice, struct str port)
{
    return (uint16_t)json_i64(json_index_get(&slice->ports, port), 0);
}

/* Advances *next. */
static int add_endpoints(struct ingress *g, struct endpoint ***next, struct str host,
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
        *(*next)++ = e;
    }
    return 0;
}

/* NULL: out of memory. */
static struct service_port *port_of(struct service *s, struct slices *all, struct str name)
{
    struct service_port *p = map_get(&s->ports, name);
    if (p || slices_parse(all, s) < 0)
        return p;
    if (!(p = mem_zalloc(sizeof *p)) || map_set(&s->ports, name, p, NULL) < 0) {
        mem_free(p);
        return NULL;
    }
    for (uint32_t list = 0; !p->count && list < FEED_ADDRESS_LISTS; list++) {
        p->list = list;
        for (size_t i = 0; i < all->count; i++)
            if (number_in(&all->at[i], name))
                p->count += json_count(json_at(all->at[i].addresses, list));
    }
    return p;
}

/* -E_TOO_MANY: the holder has no room. Repeating that refusal parses nothing. */
static int port_load(struct ingress *g, struct service *s, struct slices *all, struct str name,
                     const char *holder)
{
    struct service_port *p = port_of(s, all, name);
    if (!p || !p->count)
        return p ? 0 : -E_NOMEM;
    int rc = client_pool_take(&g->endpoint_bytes, holder,
                              p->count * (BYTES_PER_ENDPOINT + 2 * s->host.n), &p->bytes);
    if (rc == 0)
        rc = slices_parse(all, s);
    if (rc == 0 && !(p->endpoints = mem_zalloc(p->count * sizeof(void *))))
        rc = -E_NOMEM;
    struct endpoint **next = p->endpoints;
    for (size_t i = 0; i < all->count && rc == 0; i++)
        rc = add_endpoints(g, &next, s->host, json_at(all->at[i].addresses, p->list),
                           number_in(&all->at[i], name));
    if (rc < 0)
        port_unload(p);
    return rc;
}

/* Their connections stay open, and the first endpoint gets no more than its share. A port that
 * fails here is tried again by its next request. */
static void keep_loaded_ports(struct ingress *g, struct service *s, const struct service *former)
{
    struct slices all = {0};
    struct holder_name holder;
    struct map_iter it;
    struct str name;
    void *value;
    for (map_iter_init(&former->ports, &it); map_iter_next(&former->ports, &it, &name, &value);) {
        struct service_port *before = value;
        if (!before->endpoints)
            continue;
        struct service_port *p = port_of(s, &all, name);
        if (!p)
            break;
        p->turn = before->turn;
        STR_MUST_COPY(holder.text, sizeof holder.text, str_of(before->bytes.holder->name));
        share_release(&before->bytes);
        (void)port_load(g, s, &all, name, holder.text);
    }
    slices_done(&all);
}

int endpoints_found(struct ingress *g, struct str name, struct str text)
{
    struct service *former = map_get(&g->services, name);
    const ptrdiff_t colon = str_find_byte(name, ':');
    const size_t host_size = colon < 0 ? 0 : (size_t)colon;
    struct service *s = mem_zalloc(sizeof *s + host_size + text.n + 1);
    if (!s || map_set(&g->services, name, s, NULL) < 0) {
        mem_free(s);
        return -E_NOMEM;
    }
    s->host = str_make(memcpy(s->storage, name.p, host_size), host_size);
    s->text = str_make(memcpy(s->storage + host_size, text.p, text.n), text.n);
    s->stale = former && former->stale;
    if (former)
        keep_loaded_ports(g, s, former);
    service_free(former);
    return 0;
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

static bool is_excluded(const struct endpoint *e, const struct endpoint_exclusion *excluded)
{
    while (excluded && !cstr_eq(excluded->id, e->id))
        excluded = excluded->next;
    return excluded != NULL;
}

static struct endpoint *choose(struct service_port *p, struct str id, const struct endpoint *failed,
                               const struct endpoint_exclusion *excluded)
{
    for (size_t i = 0; id.n && i < p->count; i++)
        if (str_is(id, p->endpoints[i]->id) && is_available(p->endpoints[i], failed) &&
            !is_excluded(p->endpoints[i], excluded))
            return p->endpoints[i];
    for (size_t i = 0; i < 2 * p->count; i++) { /* the second round accepts failed ones */
        struct endpoint *e = p->endpoints[p->turn++ % p->count];
        if (!is_excluded(e, excluded) && (i >= p->count || is_available(e, failed)))
            return e;
    }
    return NULL;
}

/* A DNS name counts against the namespace of the first route that uses it. */
static void load_for_route(struct ingress *g, struct route *r, const struct backend *b,
                           struct service *s)
{
    char text[384];
    struct slices all = {0};
    const ptrdiff_t slash = str_find_byte(b->service, '/');
    const struct holder_name holder =
        holder_of_namespace(slash < 0 ? r->set->namespace : str_make(b->service.p, (size_t)slash));
    const int rc = port_load(g, s, &all, b->port, holder.text);
    slices_done(&all);
    if (rc != -E_TOO_MANY || r->reported_endpoints)
        return;
    r->reported_endpoints = true;
    str_shorten_format(text, sizeof text,
                       "Service " STR_FMT " gets no traffic, because %s has used its share of the "
                       "proxy's endpoints: route to fewer addresses and ports",
                       STR_ARG(b->service), holder.text);
    ingress_report(g, r->set, "TooManyEndpoints", text);
}

struct endpoint *endpoint_pick(struct ingress *g, struct route *r, const struct backend *b,
                               struct str id, const struct endpoint *failed,
                               const struct endpoint_exclusion *excluded)
{
    struct service *s = map_get(&g->services, b->service);
    struct service_port *p = s ? map_get(&s->ports, b->port) : NULL;
    if (s && !(p && p->endpoints)) {
        load_for_route(g, r, b, s);
        p = map_get(&s->ports, b->port);
    }
    if (!p || !p->count || !p->endpoints)
        return NULL;
    struct endpoint *e = choose(p, id, failed, excluded);
    if (e)
        e->refs++;
    return e;
}

void endpoint_mark_failed(struct endpoint *e)
{
    e->failed_until_ms = loop_now_ms(e->ingress->loop) + SHUN_MS;
}
