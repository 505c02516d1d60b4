/*
 * A node that comes, moves or goes costs one change of one route. All routes are settled anew only
 * while something is wrong: two nodes claim the same addresses, or the runtime has failed. See
 * routes.h.
 */
#include "node/network/routes.h"

#include <stdlib.h>

#include "base/limits.h"
#include "base/log.h"
#include "node/network/network.h"
#include "node/status/register.h"

enum { GATHER_MS = 20, RETRY_MS = 30 * 1000, REFUSED_BYTES = 4096 };

struct routes {
    struct node *node;
    struct cache *nodes;
    struct cache_listener *listener;
    struct loop_timer timer;
    bool running, asking, again, retrying;
    bool any;
    bool settled;       /* each node has its route, or will have with `changes` */
    struct buf changes; /* struct runtime_route */
    struct map blocks;  /* prefix -> struct block */
    char *failure;      /* of the runtime's */
    char *refused;      /* what nodes claim and do not get */
};

/* ---- what nodes claim ---- */

static bool overlap(const struct net_prefix *a, const struct net_prefix *b)
{
    return net_prefix_contains(a, &b->addr) || net_prefix_contains(b, &a->addr);
}

static bool find_address(const struct json *node, uint8_t family, struct net_addr *ret_addr)
{
    for (struct json *x = json_first(json_path(node, "status.addresses")); x; x = x->next)
        if (cstr_eq(json_path_cstr(x, "type"), "InternalIP") &&
            net_addr_parse(json_path_str(x, "address"), false, ret_addr) == 0 &&
            ret_addr->family == family)
            return true;
    return false;
}

/* False: the node has no range or no address yet, is this one, or is none. */
static bool read_route(struct routes *r, const struct object *o, struct arena *a,
                       struct runtime_route *ret_route)
{
    const uint8_t family = r->node->o.pod_range.addr.family;
    if (!o || cstr_eq(o->name, r->node->o.node_name))
        return false;
    const struct json *node = object_read(o, a);
    for (struct json *j = json_first(json_path(node, "spec.podCIDRs")); j; j = j->next)
        if (net_prefix_parse(json_str(j), &ret_route->to) == 0 &&
            ret_route->to.addr.family == family)
            return find_address(node, family, &ret_route->via);
    return false;
}

/* ---- ranges that have a route ---- */

/* There is one for each such range and for each shorter prefix of it. */
struct block {
    unsigned routes; /* in it */
    bool routed;     /* as a whole */
};

struct block_key {
    uint8_t ip[16], bits;
};

static struct str block_key(const struct net_prefix *range, unsigned bits, struct block_key *k)
{
    const struct net_addr base = net_prefix_base(&(struct net_prefix){range->addr, bits});
    *k = (struct block_key){.bits = (uint8_t)bits};
    memcpy(k->ip, base.ip, base.family == 6 ? 16 : 4);
    return str_make(k, sizeof *k);
}

static bool range_taken(const struct routes *r, const struct net_prefix *range)
{
    struct block_key k;
    for (unsigned bits = r->node->o.pod_range.bits; bits <= range->bits; bits++) {
        const struct block *b = map_get(&r->blocks, block_key(range, bits, &k));
        if (!b || b->routed)
            return b != NULL;
    }
    return true;
}

static bool range_take(struct routes *r, const struct net_prefix *range)
{
    struct block_key k;
    for (unsigned bits = r->node->o.pod_range.bits; bits <= range->bits; bits++) {
        const struct str key = block_key(range, bits, &k);
        struct block *b = map_get(&r->blocks, key);
        if (!b && (!(b = mem_zalloc(sizeof *b)) || map_set(&r->blocks, key, b, NULL) < 0)) {
            mem_free(b);
            return false;
        }
        b->routes++;
        b->routed = bits == range->bits;
    }
    return true;
}

static void range_return(struct routes *r, const struct net_prefix *range)
{
    struct block_key k;
    for (unsigned bits = r->node->o.pod_range.bits; bits <= range->bits; bits++) {
        const struct str key = block_key(range, bits, &k);
        struct block *b = map_get(&r->blocks, key);
        if (b && --b->routes == 0)
            mem_free(map_remove(&r->blocks, key));
    }
}

/* Adds the route to the changes, or says why there is none. */
static const char *admit(struct routes *r, const struct runtime_route *route)
{
    const struct net_prefix *all = &r->node->o.pod_range, *own = network_range(r->node->network);
    if (route->to.bits < all->bits || !net_prefix_contains(all, &route->to.addr))
        return "its pods' range is not in the cluster's";
    if (net_prefix_contains(all, &route->via))
        return "its address is in the pods' range";
    if (own && overlap(own, &route->to))
        return "its pods' range is this node's";
    if (range_taken(r, &route->to))
        return "its pods' range is another node's too";
    r->changes.failed |= !range_take(r, &route->to);
    buf_append(&r->changes, route, sizeof *route);
    return NULL;
}

/* ---- all anew ---- */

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

/* The same nodes give the same routes whatever the order of the cache. */
static void settle(struct routes *r, struct buf *refused)
{
    const size_t count = cache_count(r->nodes);
    CLEANUP_FREE struct entry *all = mem_calloc(count + 1, sizeof *all);
    struct entry *next = all;
    map_done(&r->blocks, mem_free);
    map_init(&r->blocks);
    buf_clear(&r->changes);
    r->changes.failed = !all;
    if (!all)
        return;
    cache_each(r->nodes, take_node, &next);
    qsort(all, count, sizeof *all, by_name);
    for (size_t i = 0; i < count; i++) {
        struct arena a CLEANUP_ARENA = {0};
        struct runtime_route route;
        arena_init(&a, LIMIT_REQUEST_ARENA);
        const char *why = read_route(r, all[i].node, &a, &route) ? admit(r, &route) : NULL;
        if (why)
            buf_printf(refused, "%snode %s: %s", buf_len(refused) ? "; " : "", all[i].node->name,
                       why);
        r->changes.failed |= a.failed;
    }
}

/* ---- giving it to the runtime ---- */

static void later(struct routes *r, int64_t ms)
{
    if (!r->running || (loop_timer_armed(&r->timer) && !r->retrying))
        return;
    r->retrying = ms >= RETRY_MS;
    loop_timer_set(r->node->loop, &r->timer, ms);
}

/* Once each, in the log and in the node's condition. */
static void tell(struct routes *r, char **at, const char *failure)
{
    if (failure ? *at && cstr_eq(*at, failure) : !*at)
        return;
    if (failure)
        log_err("routes to other nodes' pods: %s", failure);
    node_text_set(at, failure);
    if (!r->failure && !r->refused)
        log_info("routes to other nodes' pods: all are there now");
    registration_refresh(r->node->registration);
}

static void done(void *ctx, const struct runtime_result *result)
{
    struct routes *r = ctx;
    r->asking = false;
    if (!r->running)
        return;
    if (result->rc < 0)
        r->settled = false;
    tell(r, &r->failure, result->rc < 0 ? result->message : NULL);
    if (r->again)
        later(r, GATHER_MS);
    else if (result->rc < 0)
        later(r, RETRY_MS); /* a network may be joined later */
}

static void apply(void *ctx)
{
    struct routes *r = ctx;
    struct runtime *rt = r->node->runtime;
    struct buf refused CLEANUP_BUF = {0};
    const bool partial = r->settled;
    if (!r->running || !cache_synced(r->nodes))
        return;
    if ((r->again = r->asking))
        return;
    r->retrying = false;
    buf_init(&refused, REFUSED_BYTES);
    if (!partial)
        settle(r, &refused);
    tell(r, &r->refused,
         refused.failed      ? "many nodes claim ranges that are not theirs"
         : buf_len(&refused) ? buf_cstr(&refused)
                             : NULL);
    r->settled = !r->changes.failed && !refused.failed && !buf_len(&refused);
    if (r->changes.failed) {
        log_err("routes to other nodes' pods: %s", err_text(-E_NOMEM));
        later(r, RETRY_MS);
        return;
    }
    if (r->any != (r->blocks.count > 0)) {
        r->any = !r->any;
        registration_refresh(r->node->registration);
    }
    const struct runtime_routes routes = {*network_range(r->node->network),
                                          (const void *)r->changes.data,
                                          buf_len(&r->changes) / sizeof *routes.at, partial};
    if (partial && !routes.count)
        return;
    r->asking = true;
    rt->ops->routes_apply(rt->self, &routes, done, r);
    buf_clear(&r->changes);
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    struct routes *r = ctx;
    struct arena a CLEANUP_ARENA = {0};
    struct runtime_route before, now;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const bool had = read_route(r, old, &a, &before), has = read_route(r, new, &a, &now);
    const bool same_range = had && has && before.to.bits == now.to.bits &&
                            net_addr_same_ip(&before.to.addr, &now.to.addr);
    if (a.failed)
        r->settled = false;
    else if (same_range ? net_addr_same_ip(&before.via, &now.via) : !had && !has)
        return;
    if (r->settled && had) {
        range_return(r, &before.to);
        before.via = (struct net_addr){0};
        if (!same_range)
            buf_append(&r->changes, &before, sizeof before);
    }
    if (r->settled && has && admit(r, &now))
        r->settled = false;
    later(r, GATHER_MS);
}

static void synced(void *ctx)
{
    later(ctx, GATHER_MS);
}

/* ---- life ---- */

int routes_new(struct node *n, struct routes **ret_routes)
{
    static const struct cache_handlers handlers = {changed, synced};
    struct routes *r = mem_zalloc(sizeof *r);
    if (!r)
        return -E_NOMEM;
    r->node = n;
    buf_init(&r->changes, LIMIT_RECONCILE_ARENA);
    loop_timer_init(&r->timer, apply, r);
    int rc = cache_new(n->client, "/api/v1/nodes", NULL, NULL, &r->nodes);
    if (rc == 0)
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
    loop_timer_cancel(r->node->loop, &r->timer);
    if (r->listener)
        cache_unlisten(r->listener);
    if (r->nodes)
        cache_free(r->nodes);
    buf_done(&r->changes);
    map_done(&r->blocks, mem_free);
    mem_free(r->failure);
    mem_free(r->refused);
    mem_free(r);
}

void routes_start(struct routes *r)
{
    r->running = true;
    r->asking = r->again = false; /* a former runtime answers no more */
    r->settled = false;
    loop_timer_set(r->node->loop, &r->timer, 0);
}

void routes_stop(struct routes *r)
{
    r->running = r->settled = false;
    loop_timer_cancel(r->node->loop, &r->timer);
}

bool routes_any(const struct routes *r)
{
    return r->any;
}

const char *routes_failure(const struct routes *r)
{
    return r->failure ? r->failure : r->refused;
}
