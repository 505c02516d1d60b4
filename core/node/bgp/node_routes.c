/* See node_routes.h. */
#include "node/bgp/node_routes.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/map.h"
#include "lib/port/file.h"
#include "node/bgp/rib.h"

#define PRESERVED_FILE "bgp-sessions"
enum { GATHER_MS = 20, LOST_MS = 200, RETRY_MS = 30 * 1000 };
enum { ROUTES_MAX = ROUTE_FEED_PEERS * BGP_PEER_PREFIXES };

struct route {
    struct net_prefix to;
    struct net_addr next_hop; /* family 0: withdrawn */
    bool stale;               /* of the speaker's previous link */
};

struct bgp_node_routes {
    struct bgp_node_options o;
    struct net_prefix own[2];
    struct map routes, changed; /* by the prefix as text; both to struct route */
    struct loop_timer timer, resync;
    bool converged; /* the kernel is to have no other routes */
    bool in_step, requesting;
    uint8_t preserved;
    struct err failure;
};

static void schedule(struct bgp_node_routes *r)
{
    if (!loop_timer_armed(&r->timer))
        loop_timer_set(r->o.loop, &r->timer, GATHER_MS);
}

static void resync(void *ctx)
{
    struct bgp_node_routes *r = ctx;
    r->in_step = false;
    schedule(r);
}

static bool lies_in(const struct net_prefix *p, const struct net_prefix *by_family)
{
    const struct net_prefix *o = &by_family[p->addr.family == 6];
    return o->addr.family && p->bits >= o->bits && net_prefix_contains(o, &p->addr);
}

/* ---- to the runtime ---- */

static void applied(void *ctx, const struct runtime_result *result)
{
    struct bgp_node_routes *r = ctx;
    r->requesting = false;
    if (result->rc < 0 && !loop_timer_armed(&r->resync))
        loop_timer_set(r->o.loop, &r->resync, RETRY_MS);
    if (result->rc < 0 && r->o.feed && !cstr_eq(result->message, r->failure.text)) {
        log_err("routes from BGP: %s", result->message);
        r->o.warn(r->o.ctx, "FailedBGPRoute", result->message);
    }
    err_set(&r->failure, E_UNAVAILABLE, "%s", result->rc < 0 ? result->message : "");
    if (!r->in_step || r->changed.count)
        schedule(r);
}

static void apply(void *ctx)
{
    struct bgp_node_routes *r = ctx;
    const struct map *from = r->in_step ? &r->changed : &r->routes;
    struct runtime_routes all = {.learned = true, .partial = r->in_step || !r->converged};
    struct map_iter it;
    struct str key;
    void *value;
    if (r->requesting || !r->own[0].addr.family)
        return;
    CLEANUP_FREE struct runtime_route *at = mem_calloc(from->count + 1, sizeof *at);
    if (!at) {
        loop_timer_set(r->o.loop, &r->resync, RETRY_MS);
        return;
    }
    for (map_iter_init(from, &it); map_iter_next(from, &it, &key, &value);) {
        const struct route *route = value;
        const bool six = route->to.addr.family == 6;
        struct runtime_route *one = &at[all.count++];
        one->peer.pods[six] = route->to;
        one->peer.address[six] = route->next_hop;
        one->gone = !route->next_hop.family || lies_in(&route->to, r->own);
    }
    for (map_iter_init(&r->changed, &it); map_iter_next(&r->changed, &it, &key, &value);)
        if (!((struct route *)value)->next_hop.family)
            mem_free(map_remove(&r->routes, key));
    map_done(&r->changed, NULL);
    map_init(&r->changed);
    all.at = at;
    r->in_step = r->requesting = true;
    r->o.runtime->ops->routes_apply(r->o.runtime->self, &all, applied, r);
}

/* ---- from the speaker, which is not trusted ---- */

static void set_route(struct bgp_node_routes *r, struct route fresh)
{
    char text[NET_PREFIX_TEXT];
    const struct str key = str_of(net_prefix_format(&fresh.to, text));
    struct route *route = map_get(&r->routes, key);
    if (!route && (r->routes.count >= ROUTES_MAX || !(route = mem_alloc(sizeof *route)) ||
                   map_set(&r->routes, key, route, NULL) < 0)) {
        mem_free(route);
        log_err("the route to %s from BGP is not installed: out of memory", text);
        return;
    }
    *route = fresh;
    r->in_step &= map_set(&r->changed, key, route, NULL) == 0;
    schedule(r);
}

static void receive_route(struct bgp_node_routes *r, const struct imsg_in *m)
{
    struct route route = {0};
    struct str text;
    if (!imsg_get(m, ROUTE_FEED_PREFIX, &text) || net_prefix_parse(text, &route.to) < 0 ||
        !lies_in(&route.to, r->o.cluster))
        return;
    route.to.addr = net_prefix_base(&route.to);
    if (imsg_get(m, ROUTE_FEED_NEXT_HOP, &text) &&
        (net_addr_parse(text, false, &route.next_hop) < 0 ||
         route.next_hop.family != route.to.addr.family))
        return;
    set_route(r, route);
}

static void record_sessions(struct bgp_node_routes *r, uint8_t peers)
{
    struct err err = {0};
    if (!(peers & ~r->preserved))
        return;
    r->preserved |= peers;
    if (file_write_atomic(r->o.data_fd, PRESERVED_FILE, str_make(&r->preserved, 1), 0600, &err) < 0)
        log_warn("BGP peers will drop this node's routes at its next restart: %s", err.text);
}

static void receive(void *ctx, const struct imsg_in *m)
{
    struct bgp_node_routes *r = ctx;
    struct map_iter it;
    uint64_t peers;
    void *value;
    if (m->type == ROUTE_FEED_LEARNED)
        receive_route(r, m);
    if (m->type == ROUTE_FEED_SESSIONS && imsg_get_u64(m, ROUTE_FEED_PRESERVED, &peers))
        record_sessions(r, (uint8_t)peers);
    if (m->type != ROUTE_FEED_CONVERGED)
        return;
    for (map_iter_init(&r->routes, &it); map_iter_next(&r->routes, &it, NULL, &value);)
        if (((struct route *)value)->stale)
            set_route(r, (struct route){.to = ((struct route *)value)->to});
    r->converged = true;
    resync(r);
}

/* For each new link, over which the speaker then sends all that it has. */
static void describe(void *ctx, struct imsg_out *m)
{
    struct bgp_node_routes *r = ctx;
    char text[NET_PREFIX_TEXT];
    struct map_iter it;
    void *value;
    imsg_put_u64(m, ROUTE_FEED_PRESERVED, r->preserved);
    for (int i = 0; i < 2; i++)
        if (r->o.cluster[i].addr.family)
            imsg_put_cstr(m, ROUTE_FEED_CLUSTER_CIDR, net_prefix_format(&r->o.cluster[i], text));
    for (map_iter_init(&r->routes, &it); map_iter_next(&r->routes, &it, NULL, &value);)
        ((struct route *)value)->stale = true;
}

/* ---- life ---- */

void bgp_node_routes_set_own(struct bgp_node_routes *r, const struct net_prefix *pods)
{
    if (!r)
        return;
    r->own[pods->addr.family == 6] = *pods;
    resync(r);
}

void bgp_node_routes_lost(struct bgp_node_routes *r, const struct net_prefix *to)
{
    char text[NET_PREFIX_TEXT];
    if (r && (to ? map_has(&r->routes, str_of(net_prefix_format(to, text))) : r->routes.count > 0))
        loop_timer_set(r->o.loop, &r->resync, LOST_MS);
}

int bgp_node_routes_new(const struct bgp_node_options *o, struct bgp_node_routes **ret_routes)
{
    static const struct route_feed_handlers handlers = {describe, receive};
    struct bgp_node_routes *r = mem_alloc(sizeof *r);
    char record[8];
    size_t n;
    if (!r)
        return -E_NOMEM;
    *r = (struct bgp_node_routes){.o = *o, .converged = !o->feed};
    if (file_read(o->data_fd, PRESERVED_FILE, record, sizeof record, &n, NULL) == 0) {
        if (o->network_exists)
            r->preserved = (uint8_t)record[0];
        else if (file_remove(o->data_fd, PRESERVED_FILE) < 0)
            log_warn("cannot remove the file " PRESERVED_FILE);
    }
    loop_timer_init(&r->timer, apply, r);
    loop_timer_init(&r->resync, resync, r);
    route_feed_listen(o->feed, &handlers, r);
    *ret_routes = r;
    return 0;
}

void bgp_node_routes_free(struct bgp_node_routes *r)
{
    if (!r)
        return;
    route_feed_listen(r->o.feed, NULL, NULL);
    loop_timer_cancel(r->o.loop, &r->timer);
    loop_timer_cancel(r->o.loop, &r->resync);
    map_done(&r->changed, NULL);
    map_done(&r->routes, mem_free);
    mem_free(r);
}
