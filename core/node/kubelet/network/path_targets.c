/* See path_targets.h. */
#include "node/kubelet/network/path_targets.h"

#include "kube/health/paths.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/ipc/disable.h"
#include "lib/port/check_socket.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/network/routes.h"
#include "node/kubelet/network/tunnel_offer.h"

#define INDEX "path-checks"

enum { DNS_PORT = 53, API_PORT = 443 };

static void index_node(const struct json *node, void (*emit)(void *, const char *), void *arg)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (condition_is_true(node, "Ready") &&
        json_count(json_get(health_paths_record(&a, node), "addresses")))
        emit(arg, json_path_cstr(node, "metadata.name"));
}

int path_targets_prepare(struct node *n)
{
    return cache_index_add_ordered(routes_nodes(n->routes), INDEX, index_node);
}

static const struct json *read_object(struct arena *a, const struct cache *c, const char *namespace,
                                      const char *name)
{
    const struct object *o = cache_get(c, namespace, name);
    return o ? object_read(o, a) : NULL;
}

static void add_service(struct path_targets *all, enum path_kind kind, struct net_addr addr)
{
    struct path_target *t = &all->at[all->count++];
    addr.port = kind == PATH_TO_DNS ? DNS_PORT : API_PORT;
    *t = (struct path_target){.kind = kind, .to = addr, .from_host = addr};
    STR_MUST_COPY(t->name, sizeof t->name,
                  str_of(kind == PATH_TO_DNS ? HEALTH_PATH_DNS : HEALTH_PATH_API));
}

static void add_own_pods(struct path_targets *all, struct net_addr addr)
{
    struct path_target *t = &all->at[all->count++];
    addr.port = CHECK_SOCKET_PORT;
    *t = (struct path_target){.kind = PATH_TO_OWN_PODS, .to = addr, .from_host = addr};
    STR_MUST_COPY(t->name, sizeof t->name, str_of(addr.family == 6 ? "pods/ipv6" : "pods"));
}

/* A Node cannot direct checks to anything but its own pod CIDRs. */
static bool owns(const struct node *n, const struct json *node, const struct net_addr *addr)
{
    struct net_prefix cidr;
    if (!net_prefix_contains(addr->family == 6 ? &n->o.pod_range6 : &n->o.pod_range, addr))
        return false;
    for (const struct json *j = json_first(json_path(node, "spec.podCIDRs")); j; j = j->next)
        if (net_prefix_parse(json_str(j), &cidr) == 0 && net_prefix_contains(&cidr, addr))
            return true;
    return false;
}

bool path_targets_find_pod(const struct node *n, const struct json *node, const struct json *record,
                           uint32_t six, struct net_addr *ret_addr)
{
    struct net_addr addr;
    if (net_addr_parse(json_str(json_at(json_get(record, "addresses"), six)), false, &addr) < 0 ||
        !owns(n, node, &addr))
        return false;
    addr.port = CHECK_SOCKET_PORT;
    *ret_addr = addr;
    return true;
}

bool path_targets_find_kubelet(const struct json *node, struct net_addr *ret_addr)
{
    struct net_addr addr;
    for (const struct json *j = json_first(json_path(node, "status.addresses")); j; j = j->next)
        if (str_is(json_path_str(j, "type"), "InternalIP") &&
            net_addr_parse(json_path_str(j, "address"), false, &addr) == 0 && addr.family == 4 &&
            !net_addr_is_local(&addr)) {
            addr.port =
                (uint16_t)json_path_i64(node, "status.daemonEndpoints.kubeletEndpoint.Port", 0);
            *ret_addr = addr;
            return true;
        }
    return false;
}

uint16_t path_targets_tunnel_port(const struct node *n)
{
    return (uint16_t)json_path_i64(n->o.settings, "network.tunnel_port", 0);
}

static void add_peer(struct node *n, struct arena *a, const char *name, uint32_t mtu,
                     struct path_targets *all)
{
    const struct json *node = read_object(a, routes_nodes(n->routes), "", name);
    const struct json *record = health_paths_record(a, node);
    const struct offer own = offer_read(read_object(a, n->self, "", n->o.node_name));
    const struct offer offer = offer_read(node);
    const int64_t peer_mtu = json_path_i64(record, "mtu", 0);
    struct path_target t = {.kind = PATH_TO_PEER,
                            .mtu = peer_mtu > 0 && peer_mtu < mtu ? (uint32_t)peer_mtu : mtu,
                            .tunnel = offer_choose(&own, &offer)};
    if (!path_targets_find_kubelet(node, &t.from_host) ||
        !str_copy(t.peer, sizeof t.peer, str_of(name)))
        return;
    const uint16_t peer_port = (uint16_t)json_path_i64(record, "tunnelPort", 0);
    if (t.tunnel == TUNNEL_UDP && peer_port != path_targets_tunnel_port(n))
        t.other_port = peer_port;
    for (uint32_t six = 0; six < 2; six++) {
        if (!path_targets_find_pod(n, node, record, six, &t.to) ||
            t.to.family != network_range(n->network)[six].addr.family ||
            !str_format(t.name, sizeof t.name, "node/%s%s", name, six ? "/ipv6" : ""))
            continue;
        all->at[all->count++] = t;
    }
}

/* NULL if the ring is empty. */
static const char *successor(const struct cache *nodes, struct arena *a, const char *name)
{
    const char *after = arena_printf(a, "%s ", name); /* below every greater name */
    const char *next = after ? cache_index_from(nodes, INDEX, after) : NULL;
    return next ? next : cache_index_from(nodes, INDEX, "");
}

static void add_peers(struct node *n, struct arena *a, uint32_t mtu, struct path_targets *all)
{
    const struct cache *nodes = routes_nodes(n->routes);
    const char *name = n->o.node_name, *first = NULL;
    for (int i = 0; i < PATH_PEERS; i++) {
        name = successor(nodes, a, name);
        if (!name || cstr_eq(name, n->o.node_name) || cstr_eq(name, first))
            return;
        if (!first)
            first = name;
        add_peer(n, a, name, mtu, all);
    }
}

void path_targets_choose(struct node *n, struct node_path_limits limits,
                         const struct net_addr own[2], uint32_t mtu,
                         struct path_targets *ret_targets)
{
    const struct json *disabled = json_get(n->o.settings, DISABLE_KEY);
    struct net_addr api;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *service = read_object(&a, n->services, "default", "kubernetes");
    ret_targets->count = 0;
    /* Another service proxy also decides where DNS queries go. */
    if (!disable_has(disabled, PART_SERVICE_PROXY) &&
        net_addr_parse(json_path_str(service, "spec.clusterIP"), false, &api) == 0) {
        if (n->o.cluster_dns.family && !disable_has(disabled, PART_DNS) && !limits.dns_replaced)
            add_service(ret_targets, PATH_TO_DNS, n->o.cluster_dns);
        add_service(ret_targets, PATH_TO_API, api);
    }
    for (size_t i = 0; i < 2 && own[i].family; i++)
        add_own_pods(ret_targets, own[i]);
    if (!limits.behind_nat)
        add_peers(n, &a, mtu, ret_targets);
}

void path_targets_add_kubelet(struct node *n, char turn[PATH_NAME_BYTES], bool stays,
                              struct path_targets *all)
{
    const struct cache *nodes = routes_nodes(n->routes);
    struct path_target t = {.kind = PATH_TO_KUBELET};
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *name = stays ? cache_index_from(nodes, INDEX, turn) : successor(nodes, &a, turn);
    if (name && cstr_eq(name, n->o.node_name))
        name = successor(nodes, &a, name);
    if (!name || cstr_eq(name, n->o.node_name) ||
        !json_get(json_path(read_object(&a, n->self, "", n->o.node_name), "metadata.labels"),
                  "node-role.kubernetes.io/control-plane"))
        return;
    if (str_copy(turn, PATH_NAME_BYTES, str_of(name)) &&
        str_copy(t.peer, sizeof t.peer, str_of(name)) &&
        str_format(t.name, sizeof t.name, "kubelet/%s", name) &&
        path_targets_find_kubelet(read_object(&a, nodes, "", name), &t.from_host))
        all->at[all->count++] = t;
}

void path_targets_add_servers(const struct cache *slices, struct path_targets *all)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *slice = read_object(&a, slices, "default", "kubernetes");
    const struct json *endpoints = json_get(slice, "endpoints");
    bool has_service = false;
    for (size_t i = 0; i < all->count; i++)
        has_service |= all->at[i].kind == PATH_TO_API;
    if (!has_service || json_count(endpoints) < 2)
        return;
    for (const struct json *e = json_first(endpoints); e && all->count < PATH_TARGETS;
         e = e->next) {
        struct path_target t = {.kind = PATH_TO_SERVER};
        if (!json_path_bool(e, "conditions.ready", true) ||
            net_addr_parse(json_str(json_first(json_get(e, "addresses"))), false, &t.to) < 0 ||
            net_addr_is_local(&t.to))
            continue;
        t.to.port = (uint16_t)json_path_i64(json_first(json_get(slice, "ports")), "port", 0);
        t.from_host = t.to;
        net_addr_format(&t.to, true, t.name);
        all->at[all->count++] = t;
    }
}
