/* See forward.h. */
#include "node/dns/forward.h"

#include "lib/port/file.h"
#include "node/dns/response_cache.h"

enum { AUTHORITIES_BYTES = 4 * 1024 * 1024 };

struct domain {
    struct upstream *upstream;
    struct tls_context *tls; /* NULL: none of its own */
};

struct forward {
    struct forward_options o;
    struct upstream *machine;
    struct tls_context *public_tls; /* made when a domain needs it */
    struct map domains;             /* by name; the root is "" */
    struct map flights;             /* by key */
    struct response_cache response_cache;
    int64_t most_s;
};

struct flight {
    struct forward *forward;
    struct list waiters;
    struct net_addr client; /* the first, who is charged for it */
    struct str key;
    char key_bytes[MESSAGE_KEY];
};

/* ---- asking ---- */

static struct upstream *upstream_of(const struct forward *f, const char *name)
{
    for (;;) {
        const struct domain *d = map_get(&f->domains, str_of(name));
        if (d || !*name)
            return d ? d->upstream : f->machine;
        const char *dot = strchr(name, '.');
        name = dot ? dot + 1 : "";
    }
}

static void on_upstream_response(void *ctx, struct str response)
{
    struct flight *flight = ctx;
    struct forward *f = flight->forward;
    const int64_t said_s = message_lifetime_s(response);
    const int64_t life_ms = 1000 * (said_s < f->most_s ? said_s : f->most_s);
    const struct holder_name holder = holders_name(f->o.holders, &flight->client);
    struct cached_response *kept =
        life_ms ? response_cache_put(&f->response_cache, str_of(holder.text), flight->key, response)
                : NULL;
    if (kept) {
        kept->until_ms = loop_now_ms(f->o.loop) + life_ms;
        kept->refresh_ms = kept->until_ms - life_ms / 5;
    }
    map_remove(&f->flights, flight->key);
    for (struct forward_waiter *w;
         (w = LIST_FIRST(&flight->waiters, struct forward_waiter, link));) {
        list_remove(&w->link);
        w->done(w->ctx, response);
    }
    mem_free(flight);
}

static int flight_of(struct forward *f, const struct dns_query *q, const struct net_addr *client,
                     struct flight **ret_flight)
{
    char key[MESSAGE_KEY];
    struct flight *flight = map_get(&f->flights, message_key(q, key));
    if (!flight) {
        if (!(flight = mem_alloc(sizeof *flight)))
            return -E_NOMEM;
        flight->forward = f;
        flight->client = *client;
        flight->key = message_key(q, flight->key_bytes);
        list_init(&flight->waiters);
        int rc = map_set(&f->flights, flight->key, flight, NULL);
        if (rc < 0 || (rc = upstream_ask(upstream_of(f, q->name), q, client, on_upstream_response,
                                         flight)) < 0) {
            map_remove(&f->flights, flight->key);
            mem_free(flight);
            return rc;
        }
    }
    *ret_flight = flight;
    return 0;
}

int forward_ask(struct forward *f, const struct dns_query *q, const struct net_addr *client,
                struct forward_waiter *w)
{
    struct flight *flight;
    const int rc = flight_of(f, q, client, &flight);
    if (rc == 0)
        list_push_back(&flight->waiters, &w->link);
    return rc;
}

struct str forward_recall(struct forward *f, const struct dns_query *q,
                          const struct net_addr *client, uint32_t *ret_left_s)
{
    char key[MESSAGE_KEY];
    struct flight *flight;
    struct cached_response *a = response_cache_get(&f->response_cache, message_key(q, key));
    const int64_t now_ms = loop_now_ms(f->o.loop);
    if (!a || a->until_ms <= now_ms)
        return (struct str){0};
    if (a->refresh_ms <= now_ms && flight_of(f, q, client, &flight) == 0)
        a->refresh_ms = a->until_ms;
    *ret_left_s = (uint32_t)((a->until_ms - now_ms) / 1000);
    return a->message;
}

/* ---- servers ---- */

static void set_servers(const struct forward *f, struct upstream *u, const struct net_addr *all,
                        size_t count)
{
    struct net_addr others[UPSTREAM_SERVERS];
    size_t n = 0;
    for (size_t i = 0; i < count && n < UPSTREAM_SERVERS; i++)
        if (!net_addr_same_ip(&all[i], &f->o.self))
            others[n++] = all[i];
    upstream_set_servers(u, others, n);
}

void forward_set_resolvers(struct forward *f, const struct net_addr *resolvers, size_t count)
{
    set_servers(f, f->machine, resolvers, count);
}

static int trust(struct str pem, struct tls_context **ret_tls, struct err *err)
{
    const struct tls_config c = {.trust_pem = pem, .peer = TLS_PEER_REQUIRED};
    return tls_context_new(&c, ret_tls, err);
}

static int trust_public(struct forward *f, struct err *err)
{
    size_t n;
    int fd;
    if (f->public_tls)
        return 0;
    CLEANUP_FREE char *pem = mem_alloc(AUTHORITIES_BYTES);
    if (!pem)
        return -E_NOMEM;
    if (file_open_authorities(&fd) < 0)
        return err_set(
            err, E_NOT_FOUND,
            "dns.forward: this node has no public CA certificates: install ca-certificates, or set "
            "tls.ca");
    const int rc = file_read_fd(fd, pem, AUTHORITIES_BYTES, &n, err);
    f->o.net.ops->close(f->o.net.ctx, fd);
    return rc < 0 ? rc : trust(str_make(pem, n), &f->public_tls, err);
}

static int add_domain(struct forward *f, const struct json *given, struct err *err)
{
    const char *name = json_path_cstr(given, "domain");
    const struct str ca = json_path_str(given, "tls.ca");
    struct upstream_options o = {.loop = f->o.loop,
                                 .net = f->o.net,
                                 .holders = f->o.holders,
                                 .domain = cstr_eq(name, ".") ? "" : name,
                                 .tls_name = json_path_cstr(given, "tls.server_name")};
    struct net_addr servers[UPSTREAM_SERVERS];
    size_t n = 0;
    int rc = 0;
    struct domain *d = mem_zalloc(sizeof *d);
    if (!d || map_set(&f->domains, str_of(o.domain), d, NULL) < 0) {
        mem_free(d);
        return -E_NOMEM;
    }
    if (*o.tls_name) {
        rc = ca.n ? trust(ca, &d->tls, err) : trust_public(f, err);
        o.tls = ca.n ? d->tls : f->public_tls;
    }
    if (rc < 0 || (rc = upstream_new(&o, &d->upstream)) < 0)
        return rc;
    for (const struct json *j = json_first(json_get(given, "servers")); j && n < UPSTREAM_SERVERS;
         j = j->next)
        n += net_addr_parse(json_str(j), false, &servers[n]) == 0 ||
             net_addr_parse(json_str(j), true, &servers[n]) == 0;
    set_servers(f, d->upstream, servers, n);
    return 0;
}

/* ---- life ---- */

int forward_new(const struct forward_options *o, struct forward **ret_forward, struct err *err)
{
    const struct upstream_options plain = {
        .loop = o->loop, .net = o->net, .holders = o->holders, .domain = ""};
    struct forward *f = mem_zalloc(sizeof *f);
    if (!f)
        return -E_NOMEM;
    f->o = *o;
    f->most_s = json_path_i64(o->settings, "cache_seconds", 0);
    response_cache_init(&f->response_cache, o->loop);
    int rc = upstream_new(&plain, &f->machine);
    for (const struct json *j = json_first(json_get(o->settings, "forward")); j && rc == 0;
         j = j->next)
        rc = add_domain(f, j, err);
    if (rc < 0)
        forward_free(f);
    else
        *ret_forward = f;
    return rc;
}

static void domain_free(void *value)
{
    struct domain *d = value;
    upstream_free(d->upstream);
    if (d->tls)
        tls_context_free(d->tls);
    mem_free(d);
}

void forward_free(struct forward *f)
{
    if (!f)
        return;
    upstream_free(f->machine);
    map_done(&f->domains, domain_free);
    map_done(&f->flights, mem_free);
    if (f->public_tls)
        tls_context_free(f->public_tls);
    response_cache_clear(&f->response_cache);
    mem_free(f);
}
