/*
 * See routes.h. A node that is added, changed or deleted costs one route change, also while others
 * are rejected or unreachable. A full resync happens at start, when this node's tunnel offer
 * changes, when the kernel has lost routes, and while one fails: every 30 s, or when that node
 * changes.
 */
#include "node/kubelet/network/routes.h"

#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/peers.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/status/register.h"

enum { GATHER_MS = 20, RENEW_MS = 250, LOST_MS = 200, RETRY_MS = 30 * 1000, REFUSED_BYTES = 4096 };
enum { SWEEP_MS = 5000 };

struct routes {
    struct node *node;
    struct cache *nodes;
    struct cache_listener *listener; /* NULL: network.tunnel is none */
    struct tunnel_manager *tunnel_manager;
    struct peers peers;
    struct fallback_monitor monitor;
    struct loop_timer timer, retry, renew;
    bool running, requesting, requested_all, again;
    bool any, begun;
    bool settled; /* each peer has its route, or will have with peers.changes */
    bool lost;
    unsigned guarded; /* as the runtime has it */
    char *failure;    /* of the runtime's */
    char *refused;    /* what nodes claim and do not get */
};

/* ---- all again ---- */

struct entry {
    const struct object *node;
};

static bool take_node(void *ctx, struct object *o)
{
    struct entry **next = ctx;
    (*next)++->node = o;
    return true;
}

static int by_name(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    return strcmp(x->node->name, y->node->name);
}

/* Whether it means a change. */
static bool read_node(struct routes *r, const char *name, const struct object *o)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *node = o ? object_read(o, &a) : NULL;
    if ((r->peers.changes.failed |= a.failed))
        return true;
    if (!cstr_eq(name, r->node->o.node_name))
        return peers_set(&r->peers, name, node);
    const struct offer offer = offer_read(node);
    if (offer_same(&offer, &r->peers.offer))
        return false;
    r->peers.offer = offer;
    r->settled = false;
    return true;
}

/* The same nodes give the same routes whatever the order of the cache. */
static void settle(struct routes *r)
{
    struct peers *p = &r->peers;
    const size_t count = cache_count(r->nodes);
    const char *self = r->node->o.node_name;
    const struct tunnel_key key = p->own.self.key;
    const bool rekeyed = !list_empty(&p->rekeyed);
    const bool turned = rekeyed && p->key_rotated;
    CLEANUP_FREE struct entry *all = mem_calloc(count + 1, sizeof *all);
    struct entry *next = all;
    peers_clear(p);
    if ((p->changes.failed = !all))
        return;
    read_node(r, self, cache_get(r->nodes, "", self));
    tunnel_manager_describe(r->tunnel_manager, &p->offer, &p->own);
    for (int i = 0; i < 2; i++)
        p->ranges[i].shortest = p->own.cluster[i].bits;
    cache_each(r->nodes, take_node, &next);
    qsort(all, count, sizeof *all, by_name);
    for (size_t i = 0; i < count; i++)
        read_node(r, all[i].node->name, all[i].node);
    const bool same_key = tunnel_key_same(&key, &p->offer.key);
    p->key_rotated = !list_empty(&p->rekeyed) && (turned || (!same_key && tunnel_key_given(&key)));
    if (!rekeyed && same_key)
        peers_renew(p, false);
}

/* ---- giving it to the runtime ---- */

static void later(struct routes *r, struct loop_timer *timer, int64_t ms)
{
    if (r->running && !loop_timer_armed(timer))
        loop_timer_set(r->node->loop, timer, ms);
}

/* Once each, in the log and in the node's condition. */
static void log_failure(struct routes *r, char **at, const char *failure)
{
    if (cstr_eq(*at, failure))
        return;
    if (failure)
        log_err("routes to other nodes' pods: %s", failure);
    node_text_set(at, failure);
    if (!r->failure && !r->refused)
        log_info("routes to other nodes' pods: all are installed now");
    registration_refresh(r->node->registration);
}

static void done(void *ctx, const struct runtime_result *result)
{
    struct routes *r = ctx;
    r->requesting = false;
    if (!r->running)
        return;
    if (result->rc < 0 || r->requested_all)
        log_failure(r, &r->failure, result->rc < 0 ? result->message : NULL);
    if (result->rc < 0)
        later(r, &r->retry, RETRY_MS); /* a network may be joined later */
    if (!list_empty(&r->peers.rekeyed))
        later(r, &r->renew, RENEW_MS);
    if (r->again)
        later(r, &r->timer, 0);
}

static unsigned kinds_of(const unsigned nodes[TUNNEL_KINDS])
{
    unsigned kinds = 0;
    for (int k = 0; k < TUNNEL_KINDS; k++)
        kinds |= (unsigned)(nodes[k] > 0) << k;
    return kinds;
}

static void report(struct routes *r)
{
    struct buf refused CLEANUP_BUF = {0};
    const unsigned preferred = kinds_of(r->peers.preferring);
    buf_init(&refused, REFUSED_BYTES);
    peers_report_refused(&r->peers, &refused);
    log_failure(r, &r->refused, buf_len(&refused) ? buf_cstr(&refused) : NULL);
    tunnel_manager_peers(r->tunnel_manager, preferred);
    if (r->any != (preferred != 0)) {
        r->any = !r->any;
        registration_refresh(r->node->registration);
    }
}

/* Whether the runtime has complained of one of these, which it does by their ranges. */
static bool blamed(const struct routes *r, const struct runtime_routes *routes)
{
    char range[NET_ADDR_TEXT];
    for (size_t i = 0; r->failure && i < routes->count; i++)
        if (strstr(r->failure, net_addr_format(&routes->at[i].peer.pods[0].addr, false, range)))
            return true;
    return false;
}

static void apply(void *ctx)
{
    struct routes *r = ctx;
    struct runtime *rt = r->node->runtime;
    struct buf *changes = &r->peers.changes;
    struct runtime_routes routes = {.partial = r->settled && !changes->failed};
    if (!r->running || !cache_synced(r->nodes) || (r->again = r->requesting))
        return;
    if (!routes.partial)
        settle(r);
    if (!(r->settled = !changes->failed)) {
        log_err("routes to other nodes' pods: %s", err_text(-E_NOMEM));
        later(r, &r->retry, RETRY_MS);
        return;
    }
    report(r);
    tunnel_manager_describe(r->tunnel_manager, &r->peers.offer, &routes);
    routes.at = (const void *)changes->data;
    routes.count = buf_len(changes) / sizeof *routes.at;
    if (routes.partial && !routes.count)
        return;
    if (routes.partial && blamed(r, &routes)) /* all may be well now */
        loop_timer_set(r->node->loop, &r->retry, LOST_MS);
    routes.guarded |= kinds_of(r->peers.having);
    routes.refilter = !routes.partial || routes.guarded != r->guarded;
    r->guarded = routes.guarded;
    r->requesting = true;
    r->requested_all = !routes.partial;
    rt->ops->routes_apply(rt->self, &routes, done, r);
    buf_clear(changes);
    if (!r->begun)
        node_pods_wake(r->node);
    r->begun = true;
}

static void retry(void *ctx)
{
    struct routes *r = ctx;
    if (r->lost)
        tunnel_manager_run(r->tunnel_manager, r->running);
    r->settled = r->lost = false;
    apply(r);
}

static void renew(void *ctx)
{
    struct routes *r = ctx;
    if (r->settled)
        peers_renew(&r->peers, true);
    apply(r);
    if (!r->requesting && !list_empty(&r->peers.rekeyed))
        later(r, &r->renew, RENEW_MS);
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    struct routes *r = ctx;
    if (!r->settled || read_node(r, new ? new->name : old->name, new))
        later(r, &r->timer, GATHER_MS);
}

static void synced(void *ctx)
{
    struct routes *r = ctx;
    later(r, &r->timer, GATHER_MS);
}

void node_routes_lost(struct node *n, const struct net_prefix *range)
{
    struct routes *r = n->routes;
    if (!r->running || !r->any || r->lost)
        return;
    if (range) {
        const struct cidr_set *routed = &r->peers.ranges[range->addr.family == 6];
        if (!cidr_set_overlaps(routed, range) &&
            !net_addr_same_ip(&range->addr, &r->peers.own.self.pods[0].addr))
            return;
    }
    routes_restore(r);
}

void routes_restore(struct routes *r)
{
    if (!r->running || r->lost)
        return;
    r->lost = true;
    loop_timer_set(r->node->loop, &r->retry, LOST_MS);
}

/* ---- the fallback of `auto` ---- */

static bool probe_target(void *ctx, const char *name, struct fallback_target *ret_target)
{
    const struct routes *r = ctx;
    return peers_target(&r->peers, name, ret_target);
}

static void report_fallback(struct routes *r, const char *name, int version, bool tunneled)
{
    const char *how = tunneled ? "VXLAN, because the network drops them on the direct route"
                               : "the direct route again";
    log_info("IPv%d packets to the pods of node %s take %s", version, name, how);
    events_node(r->node, "Normal", "PodRouteChanged",
                "IPv%d packets to the pods of node %s take %s", version, name, how);
}

static void fallback_changed(void *ctx, const char *name, const struct fallback *before,
                             const struct fallback *after)
{
    struct routes *r = ctx;
    if (!after || !after->standby) /* only a full resync removes the link and the routing rule */
        later(r, &r->retry, SWEEP_MS);
    if (!after)
        return;
    if (after->standby && !before->standby)
        log_info("node %s is up, but its pod network does not respond: probing VXLAN", name);
    for (int i = 0; i < 2; i++)
        if (before->tunneled[i] != after->tunneled[i])
            report_fallback(r, name, i ? 6 : 4, after->tunneled[i]);
    if (r->settled)
        peers_reroute(&r->peers, name);
    later(r, &r->timer, 0);
}

/* ---- life ---- */

int routes_new(struct node *n, struct routes **ret_routes)
{
    static const struct cache_handlers handlers = {changed, synced};
    struct routes *r = mem_zalloc(sizeof *r);
    if (!r)
        return -E_NOMEM;
    r->node = n;
    r->monitor = (struct fallback_monitor){.loop = n->loop,
                                           .probe = n->o.route_probe,
                                           .target = probe_target,
                                           .changed = fallback_changed,
                                           .ctx = r};
    fallback_monitor_init(&r->monitor);
    peers_init(&r->peers, &r->monitor);
    loop_timer_init(&r->timer, apply, r);
    loop_timer_init(&r->retry, retry, r);
    loop_timer_init(&r->renew, renew, r);
    int rc = tunnel_manager_new(n, &r->tunnel_manager);
    if (rc == 0 && (rc = cache_new(n->client, "/api/v1/nodes", NULL, NULL, &r->nodes)) == 0)
        rc = offline_track(n->o.offline, r->nodes);
    if (rc == 0 && !cstr_eq(json_path_cstr(n->o.settings, "network.tunnel"), "none"))
        rc = cache_listen(r->nodes, &handlers, r, &r->listener);
    if (rc < 0) {
        routes_free(r);
        return rc;
    }
    *ret_routes = r;
    return 0;
}

void routes_free(struct routes *r)
{
    if (!r)
        return;
    if (r->tunnel_manager)
        routes_stop(r);
    if (r->listener)
        cache_unlisten(r->listener);
    if (r->nodes)
        cache_free(r->nodes);
    tunnel_manager_free(r->tunnel_manager);
    fallback_monitor_done(&r->monitor);
    peers_clear(&r->peers);
    mem_free(r->failure);
    mem_free(r->refused);
    mem_free(r);
}

void routes_start(struct routes *r)
{
    r->running = r->listener != NULL;
    r->requesting = r->again = false; /* a former runtime answers no more */
    r->settled = false;
    tunnel_manager_run(r->tunnel_manager, r->running);
    loop_timer_set(r->node->loop, &r->timer, 0);
}

void routes_stop(struct routes *r)
{
    r->running = r->settled = r->lost = false;
    tunnel_manager_run(r->tunnel_manager, false);
    loop_timer_cancel(r->node->loop, &r->timer);
    loop_timer_cancel(r->node->loop, &r->retry);
    loop_timer_cancel(r->node->loop, &r->renew);
}

struct cache *routes_nodes(const struct routes *r)
{
    return r->nodes;
}

bool routes_begun(const struct routes *r)
{
    return r->begun || !r->listener;
}

bool routes_any(const struct routes *r)
{
    return r->any;
}

const char *routes_failure(const struct routes *r)
{
    const char *own = tunnel_manager_failure(r->tunnel_manager);
    return own ? own : r->failure ? r->failure : r->refused;
}
