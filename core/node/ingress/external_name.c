/*
 * Resolves backends that are given by DNS name, such as ExternalName Services. Names are polled at
 * the node's cluster DNS, whose cache honors the TTL. While resolution fails, the last addresses
 * stay in use. Loopback and link-local addresses are never accepted.
 */
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"
#include "lib/ipc/cluster_net.h"
#include "lib/net/resolve.h"
#include "node/ingress/ingress_int.h"

enum { AGAIN_MS = 5000, AGAIN_IF_NONE_MS = 1000 };

struct name {
    struct ingress *ingress;
    struct resolve *resolve;
    struct loop_timer again;
    bool reported; /* that it has no address */
    uint16_t port;
    char *host, text[]; /* the host follows the text */
};

/* Those of one family. Returns how many. */
static size_t put_addresses(struct buf *out, const struct net_addr *addrs, size_t count)
{
    char text[NET_ADDR_TEXT];
    size_t taken = 0;
    buf_printf(out, "[{\"ports\":{\"\":%u},\"addresses\":[[", count ? addrs[0].port : 0);
    for (size_t i = 0; i < count && addrs[i].family == addrs[0].family; i++)
        if (!net_addr_is_local(&addrs[i]))
            json_format(out, "%s\"%s\"", taken++ ? "," : "",
                        net_addr_format(&addrs[i], false, text));
    buf_puts(out, "]]}]");
    return taken;
}

static bool route_uses(const struct route *r, const char *name)
{
    bool used = str_is(r->external_auth_backend.service, name);
    for (const struct backend *b = r->backends; b < r->backends + r->backend_count; b++)
        used |= b->choice ? route_uses(b->choice, name) : str_is(b->service, name);
    return used;
}

/* False: no route has it yet. */
static bool report_missing(const struct name *n, const char *why)
{
    struct ingress *g = n->ingress;
    struct map_iter it;
    char text[384];
    void *value;
    bool any = false;
    str_shorten_format(text, sizeof text, "looking up the backend %s: %s", n->host, why);
    for (map_iter_init(&g->table.sets, &it); map_iter_next(&g->table.sets, &it, NULL, &value);) {
        const struct route_set *s = value;
        bool used = false;
        for (size_t i = 0; i < s->route_count && !used; i++)
            used = route_uses(&s->routes[i], n->text);
        if (used)
            ingress_report(g, s, "BackendNotResolved", text);
        any |= used;
    }
    return any;
}

static void on_response(void *ctx, int rc, const struct net_addr *addrs, size_t count)
{
    struct name *n = ctx;
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, FEED_TEXT_BYTES);
    bool missing = !put_addresses(&text, addrs, count);
    if (rc == 0 || rc == -E_NOT_FOUND)
        missing |= text.failed || endpoints_found(n->ingress, str_of(n->text), buf_str(&text)) < 0;
    n->reported = missing &&
                  (n->reported ||
                   report_missing(n, rc < 0 ? err_text(rc)
                                            : "loopback and link-local addresses are not allowed"));
    n->resolve = NULL;
    loop_timer_set(n->ingress->loop, &n->again, missing ? AGAIN_IF_NONE_MS : AGAIN_MS);
}

static void request(void *ctx)
{
    struct name *n = ctx;
    const struct resolve_options o = {
        .loop = n->ingress->loop,
        .net = n->ingress->env->net,
        .resolvers = {cluster_net_dns(&n->ingress->env->start.cluster)},
        .resolver_count = 1,
        .done = on_response,
        .ctx = n};
    int rc = resolve_start(&o, n->host, n->port, &n->resolve);
    if (rc < 0)
        on_response(n, rc, NULL, 0);
}

int external_name_follow(struct ingress *g, struct str name)
{
    struct str port = name, host;
    uint64_t number;
    if (map_has(&g->names, name) || !str_split(&port, ':', &host) || str_to_u64(port, &number) < 0)
        return 0;
    struct name *n = mem_zalloc(sizeof *n + name.n + 1 + host.n + 1);
    if (!n || map_set(&g->names, name, n, NULL) < 0) {
        mem_free(n);
        return -E_NOMEM;
    }
    n->ingress = g;
    n->port = (uint16_t)number;
    n->host = n->text + name.n + 1;
    STR_MUST_COPY(n->host, host.n + 1, host);
    STR_MUST_COPY(n->text, name.n + 1, name);
    loop_timer_init(&n->again, request, n);
    request(n);
    return 0;
}

void external_name_forget(struct ingress *g, struct str name)
{
    struct name *n = map_remove(&g->names, name);
    if (!n)
        return;
    resolve_cancel(n->resolve);
    loop_timer_cancel(g->loop, &n->again);
    mem_free(n);
}
