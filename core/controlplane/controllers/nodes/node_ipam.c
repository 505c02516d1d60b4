/*
 * Node IPAM: every node gets a block of each of the cluster's pod ranges in spec.podCIDRs, the lowest that is
 * free. One key for all nodes: blocks are given in one reconcile after the other, each of which has
 * seen what the one before wrote. A patch names the version that was looked at, so a node that
 * changed meanwhile is looked at again. Source: upstream's pkg/controller/nodeipam, range allocator.
 *
 * Unlike upstream's, our kubelet registers again when its Node is deleted, and its pods keep running. So
 * the pods of a Node that is gone, or has no CIDR yet, reserve their blocks for it. Other pods reserve
 * nothing: a CNI plugin may spread their addresses over all blocks.
 */
#include <stdio.h>

#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "controlplane/controllers/ctl_int.h"

enum { FAMILIES = 2, BATCH = 64, AGAIN_MS = 5 * 60 * 1000, EVENTS_MOST = 16 };

struct pool {
    struct net_prefix range;
    unsigned block_bits, count, free; /* free: blocks that no node has */
    uint32_t lowest; /* no block below it is free */
    uint32_t *used; /* how many nodes each block is given to, wholly or in part, and how many pods reserve it */
};

struct reservation {
    int block[FAMILIES]; /* in each pool; -1: none */
};

struct node_ipam {
    struct ctl_unit unit;
    struct cache *nodes, *pods;
    struct map reservations; /* by the pod's UID */
    struct pool pools[FAMILIES];
    size_t pool_count;
    int64_t told_s; /* that there are no more */
};

/* ---- blocks as numbers ---- */

static unsigned bits_of(const struct net_addr *a)
{
    return a->family == 6 ? 128 : 32;
}

/* The bits of an address between two positions, at most 32 of them. */
static uint32_t bits_between(const struct net_addr *a, unsigned from, unsigned to)
{
    uint32_t v = 0;
    for (unsigned i = from; i < to; i++)
        v = v << 1 | (a->ip[i / 8] >> (7 - i % 8) & 1);
    return v;
}

static const char *block_text(const struct pool *u, struct arena *a, uint32_t block)
{
    char text[NET_ADDR_TEXT];
    struct net_addr at = net_prefix_base(&u->range);
    for (unsigned i = u->block_bits; i-- > u->range.bits; block >>= 1)
        at.ip[i / 8] |= (uint8_t)((block & 1) << (7 - i % 8));
    return arena_printf(a, "%s/%u", net_addr_format(&at, false, text), u->block_bits);
}

static void count_block(struct pool *u, uint32_t i, int by)
{
    u->free -= by > 0 && u->used[i] == 0;
    u->used[i] += (uint32_t)by;
    u->free += by < 0 && u->used[i] == 0;
    u->lowest = !u->used[i] && i < u->lowest ? i : u->lowest;
}

/* A range that somebody gave by hand may cover several blocks, or a part of one. */
static void count_range(struct pool *u, struct str text, int by)
{
    struct net_prefix p;
    if (net_prefix_parse(text, &p) < 0 || p.addr.family != u->range.addr.family)
        return;
    struct net_addr base = net_prefix_base(&p);
    bool inside = net_prefix_contains(&u->range, &base) && p.bits >= u->range.bits;
    if (!inside && !net_prefix_contains(&p, &u->range.addr))
        return;
    uint32_t first = inside ? bits_between(&base, u->range.bits, u->block_bits) : 0;
    uint32_t n = !inside ? u->count : p.bits >= u->block_bits ? 1 : 1u << (u->block_bits - p.bits);
    ASSERT(first + n <= u->count);
    for (uint32_t i = first; i < first + n; i++)
        count_block(u, i, by);
}

static void count_node(struct node_ipam *u, const struct object *o, int by)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *ranges = json_path(object_read(o, &a), "spec.podCIDRs");
    for (const struct json *r = json_first(ranges); r; r = r->next)
        for (size_t i = 0; i < u->pool_count; i++)
            count_range(&u->pools[i], json_str(r), by);
}

/* ---- reservations ---- */

static bool has_cidr(const struct object *node)
{
    return node && object_mentions(node, STR("\"podCIDRs\":[\""));
}

static void count_reservation(struct node_ipam *u, const struct reservation *r, int by)
{
    for (size_t i = 0; i < u->pool_count; i++)
        if (r->block[i] >= 0)
            count_block(&u->pools[i], (uint32_t)r->block[i], by);
}

static bool release(void *unit, struct object *pod)
{
    struct node_ipam *u = unit;
    struct reservation *r = map_remove(&u->reservations, str_of(pod->uid));
    if (r) {
        count_reservation(u, r, -1);
        controller_enqueue(u->unit.controller, "nodes");
    }
    mem_free(r);
    return true;
}

static int block_of_pod(const struct pool *pool, const struct json *pod)
{
    struct net_addr addr;
    for (const struct json *j = json_first(json_path(pod, "status.podIPs")); j; j = j->next)
        if (net_addr_parse(json_path_str(j, "ip"), false, &addr) == 0 && net_prefix_contains(&pool->range, &addr))
            return (int)bits_between(&addr, pool->range.bits, pool->block_bits);
    return -1;
}

static bool reserve(void *unit, struct object *o)
{
    struct node_ipam *u = unit;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *pod = object_read(o, &a);
    const char *node = json_path_cstr(pod, "spec.nodeName");
    release(u, o);
    if (!node[0] || !json_path(pod, "status.podIPs") || json_path_bool(pod, "spec.hostNetwork", false) ||
        ctl_pod_finished(pod) || has_cidr(cache_get(u->nodes, "", node)))
        return true;
    struct reservation *r = mem_zalloc(sizeof *r);
    if (!r || map_set(&u->reservations, str_of(o->uid), r, NULL) < 0) {
        log_warn("node %s: out of memory, so its former pod CIDR may be given to another node", node);
        mem_free(r);
        return true;
    }
    for (size_t i = 0; i < u->pool_count; i++)
        r->block[i] = block_of_pod(&u->pools[i], pod);
    count_reservation(u, r, 1);
    return true;
}

struct own_block {
    const struct node_ipam *unit;
    size_t pool;
    int block;
    uint32_t pods; /* in it */
};

static bool count_own_pod(void *ctx, struct object *pod)
{
    struct own_block *own = ctx;
    const struct reservation *r = map_get(&own->unit->reservations, str_of(pod->uid));
    if (!r || r->block[own->pool] < 0)
        return true;
    if (!own->pods)
        own->block = r->block[own->pool];
    own->pods += r->block[own->pool] == own->block;
    return true;
}

/* A block that only the pods of this node use, or -1. */
static int reserved_block(const struct node_ipam *u, size_t pool, const char *node)
{
    struct own_block own = {.unit = u, .pool = pool};
    cache_index_each(u->pods, "node", node, count_own_pod, &own);
    return own.pods && u->pools[pool].used[own.block] == own.pods ? own.block : -1;
}

/* ---- giving ---- */

struct giving {
    struct node_ipam *unit;
    struct arena *arena;
    struct plan *plan;
    uint32_t next[FAMILIES]; /* nor is any below these, with what this pass gives */
    const struct pool *full;
    unsigned given, refused;
};

static void give(struct giving *g, const struct object *o, const int *reserved)
{
    struct arena *a = g->arena;
    const struct json *node = object_json(o, a);
    if (!node)
        return;
    struct json *body = json_new(a, JSON_OBJECT), *spec = json_object_at(a, body, "spec");
    char *path = ctl_object_path(a, NULL, "v1", "nodes", node, NULL);
    json_set_path(a, body, "metadata.resourceVersion",
                  json_clone(a, json_path(node, "metadata.resourceVersion")));
    json_set_path(a, body, "metadata.uid", json_new_cstr(a, o->uid));
    for (size_t i = 0; i < g->unit->pool_count; i++) {
        const uint32_t block = reserved[i] >= 0 ? (uint32_t)reserved[i] : g->next[i]++;
        json_append(a, json_array_at(a, spec, "podCIDRs"), json_new_cstr(a, block_text(&g->unit->pools[i], a, block)));
    }
    const char *range = json_cstr(json_first(json_get(spec, "podCIDRs")));
    json_set_cstr(a, spec, "podCIDR", range);
    if (path)
        plan_patch(g->plan, path, "application/merge-patch+json", body, g->unit->nodes,
                   PLAN_TOLERATE_NOT_FOUND);
    g->given++;
    log_info("node %s: pods get addresses of %s", o->name, range);
}

static bool serve(void *ctx, struct object *o)
{
    struct giving *g = ctx;
    struct node_ipam *u = g->unit;
    const struct pool *full = NULL;
    int reserved[FAMILIES];
    if (o->deleting)
        return true;
    for (size_t i = 0; i < u->pool_count; i++) {
        while (g->next[i] < u->pools[i].count && u->pools[i].used[g->next[i]])
            g->next[i]++;
        reserved[i] = reserved_block(u, i, o->name);
        if (reserved[i] < 0 && g->next[i] == u->pools[i].count)
            g->full = full = &u->pools[i];
    }
    if (!full) { /* all or none: what a node has cannot be added to */
        give(g, o, reserved);
        return g->given < BATCH;
    }
    const struct json *node = g->refused++ < EVENTS_MOST ? object_json(o, g->arena) : NULL;
    if (node)
        plan_event(g->plan, node, "Normal", "CIDRNotAvailable", "cidrAllocator",
                   arena_printf(g->arena, "Node %s status is now: CIDRNotAvailable", o->name));
    return node || u->reservations.count;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct node_ipam *u = ctx;
    struct giving g = {.unit = u, .arena = a, .plan = p};
    char text[NET_ADDR_TEXT];
    (void)key;
    (void)err;
    bool room = u->pools[0].free && u->pools[u->pool_count - 1].free;
    int64_t quiet_ms = room ? 0 : (u->told_s - plan_now_s(p)) * 1000 + AGAIN_MS;
    if (u->told_s && quiet_ms > 0) { /* sooner when a node goes */
        plan_requeue(p, quiet_ms);
        return 0;
    }
    for (size_t i = 0; i < u->pool_count; i++) {
        struct pool *pool = &u->pools[i];
        while (pool->lowest < pool->count && pool->used[pool->lowest])
            pool->lowest++;
        g.next[i] = pool->lowest;
    }
    cache_index_each(u->nodes, "without-range", "", serve, &g);
    if (g.given == BATCH)
        plan_requeue(p, 1);
    u->told_s = g.refused && !g.given ? plan_now_s(p) : 0;
    if (!g.refused)
        return 0;
    log_warn("cluster CIDR %s/%u is exhausted: new nodes get no pod CIDR until other nodes are deleted. "
             "A longer pods.node_cidr_mask_size, or a new cluster with a larger cluster.pod_cidr, allows more",
             net_addr_format(&g.full->range.addr, false, text), g.full->range.bits);
    plan_requeue(p, AGAIN_MS);
    return 0;
}

/* ---- what brings it about ---- */

static void index_without(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    if (!json_path_cstr(tree, "spec.podCIDR")[0] && !json_count(json_path(tree, "spec.podCIDRs")))
        emit(arg, "");
}

static void node_changed(void *unit, struct object *old, struct object *new)
{
    struct node_ipam *u = unit;
    if (new)
        count_node(u, new, 1);
    if (old)
        count_node(u, old, -1);
    if (has_cidr(old) != has_cidr(new))
        cache_index_each(u->pods, "node", (new ? new : old)->name, has_cidr(new) ? release : reserve, u);
    if (new && !has_cidr(new) && reserved_block(u, 0, new->name) >= 0)
        u->told_s = 0; /* it needs no free block */
    controller_enqueue(u->unit.controller, "nodes");
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    if (old)
        release(unit, old);
    if (new)
        reserve(unit, new);
}

static void done(struct ctl_unit *unit)
{
    for (size_t i = 0; i < FAMILIES; i++)
        mem_free(((struct node_ipam *)unit)->pools[i].used);
    map_done(&((struct node_ipam *)unit)->reservations, mem_free);
}

/* Half of the addresses at most may be a node's: two nodes are the least that a range is for. */
static int set_range(struct pool *u, const struct net_prefix *range, unsigned block_bits)
{
    unsigned bits = bits_of(&range->addr);
    if (block_bits <= range->bits || block_bits > bits - 2 || block_bits - range->bits > 16)
        return -E_INVALID;
    u->range = *range;
    u->block_bits = block_bits;
    u->count = 1u << (block_bits - range->bits);
    u->free = u->count;
    u->used = mem_zalloc(u->count * sizeof u->used[0]);
    return u->used ? 0 : -E_NOMEM;
}

int node_ipam_start(struct ctl *c)
{
    struct ctl_unit *unit;
    if (!c->pod_range.addr.family) /* the addresses are somebody else's business */
        return 0;
    int rc = ctl_unit_new(c, sizeof(struct node_ipam), "node-ipam", reconcile, &unit);
    if (rc < 0)
        return rc;
    struct node_ipam *u = (struct node_ipam *)unit;
    unit->done = done;
    rc = set_range(&u->pools[u->pool_count++], &c->pod_range, c->pod_block_bits);
    if (rc == 0 && c->pod_range6.addr.family)
        rc = set_range(&u->pools[u->pool_count++], &c->pod_range6, c->cluster->node_bits6);
    if (rc == 0)
        rc = ctl_unit_listen(unit, "/api/v1/pods", pod_changed, &u->pods);
    if (rc == 0)
        rc = cache_index_add(u->pods, "node", ctl_index_pod_node);
    if (rc == 0)
        rc = ctl_unit_listen(unit, "/api/v1/nodes", node_changed, &u->nodes);
    return rc < 0 ? rc : cache_index_add(u->nodes, "without-range", index_without);
}
