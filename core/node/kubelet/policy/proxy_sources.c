/* See proxy_sources.h. */
#include "node/kubelet/policy/proxy_sources.h"

#include "kube/machine_api/cloud_provider.h"
#include "lib/base/limits.h"
#include "lib/port/policy.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/routes.h"

enum { KEY_BYTES = 17 }; /* the family and the address */

static void add_key(struct buf *keys, const struct net_addr *a)
{
    uint8_t key[KEY_BYTES] = {a->family};
    memcpy(key + 1, a->ip, a->family == 6 ? 16 : 4);
    buf_append(keys, key, sizeof key);
}

/* Through a tunnel a node has an address of its pod CIDR (drivers/netif/tunnel.h). With
 * network.encrypt only that one is authenticated. */
static void add_node(const struct proxy_sources *s, const struct object *o, struct buf *keys)
{
    struct arena a CLEANUP_ARENA = {0};
    struct net_prefix range;
    struct net_addr addr;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *node = o ? object_read(o, &a) : NULL;
    const struct str system = json_path_str(node, "status.nodeInfo.osImage");
    keys->failed |= a.failed;
    if (!str_starts(system, STR("Keelson ")) || str_starts(system, STR("Keelson 0.1.")))
        return;
    for (const struct json *j = json_first(json_path(node, "spec.podCIDRs")); j; j = j->next)
        if (net_prefix_parse(json_str(j), &range) == 0) {
            addr = net_prefix_base(&range);
            addr.ip[15] |= addr.family == 6;
            add_key(keys, &addr);
        }
    if (json_path_bool(s->node->o.settings, "network.encrypt", false))
        return;
    struct str own = json_str(json_get(json_path(node, "metadata.annotations"), CLOUD_MACHINE_IPS));
    for (struct str one; str_split(&own, ',', &one);)
        if (net_addr_parse(one, false, &addr) == 0)
            add_key(keys, &addr);
    for (const struct json *j = json_first(json_path(node, "status.addresses")); j; j = j->next)
        if (cstr_eq(json_path_cstr(j, "type"), "InternalIP") &&
            net_addr_parse(json_path_str(j, "address"), false, &addr) == 0)
            add_key(keys, &addr);
}

static void node_changed(void *ctx, struct object *old, struct object *new)
{
    struct proxy_sources *s = ctx;
    struct buf before CLEANUP_BUF, now CLEANUP_BUF;
    buf_init(&before, LIMIT_OBJECT_BYTES);
    buf_init(&now, LIMIT_OBJECT_BYTES);
    if (!s->wanted || s->stale)
        return;
    add_node(s, old, &before);
    add_node(s, new, &now);
    s->stale = before.failed || now.failed || !str_eq(buf_str(&before), buf_str(&now));
    if (s->stale)
        s->changed(s->ctx);
}

int proxy_sources_want(struct proxy_sources *s, bool wanted)
{
    static const struct cache_handlers handlers = {.changed = node_changed};
    s->stale |= wanted != s->wanted;
    s->wanted = wanted;
    if (!wanted || s->listener)
        return 0;
    return cache_listen(routes_nodes(s->node->routes), &handlers, s, &s->listener);
}

static void put_missing(const struct map *from, const struct map *other, struct buf *to)
{
    struct map_iter it;
    struct str key;
    void *value;
    for (map_iter_init(from, &it); map_iter_next(from, &it, &key, &value);) {
        struct policy_entry e = {.kind = POLICY_MEMBER, .first.family = (uint8_t)key.p[0]};
        memcpy(e.first.ip, key.p + 1, sizeof e.first.ip);
        if (!map_has(other, key))
            buf_append(to, &e, sizeof e);
    }
}

struct collection {
    const struct proxy_sources *sources;
    struct buf keys;
};

static bool collect(void *ctx, struct object *o)
{
    struct collection *c = ctx;
    add_node(c->sources, o, &c->keys);
    return true;
}

void proxy_sources_take(struct proxy_sources *s, struct buf *gone, struct buf *come)
{
    struct collection c = {.sources = s};
    struct map now = {0};
    if (!s->stale)
        return;
    buf_init(&c.keys, LIMIT_RECONCILE_ARENA);
    if (s->wanted)
        cache_each(routes_nodes(s->node->routes), collect, &c);
    come->failed |= c.keys.failed;
    for (size_t at = 0; at < buf_len(&c.keys); at += KEY_BYTES)
        come->failed |= map_set(&now, str_make(c.keys.data + at, KEY_BYTES), s, NULL) < 0;
    put_missing(&s->given, &now, gone);
    put_missing(&now, &s->given, come);
    map_done(&s->given, NULL);
    s->given = now;
    s->stale = false;
    buf_done(&c.keys);
}

void proxy_sources_clear(struct proxy_sources *s)
{
    map_done(&s->given, NULL);
    map_init(&s->given);
    s->stale = true;
}

void proxy_sources_done(struct proxy_sources *s)
{
    map_done(&s->given, NULL);
    if (s->listener)
        cache_unlisten(s->listener);
}
