/* See firewall.h. */
#include "controlplane/api/machine/firewall.h"

#include "controlplane/api/auth/administrator.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/machine/node_configuration.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "kube/health/paths.h"
#include "lib/codec/condition.h"

/* ---- searching the store ---- */

typedef bool match_fn(const void *ctx, const struct json *object);

struct search {
    struct arena *arena;
    match_fn *matches;
    const void *ctx;
    const char *name;
};

static bool search_one(void *ctx, struct store_value *v)
{
    struct search *s = ctx;
    CLEANUP_ARENA struct arena a;
    struct json *object;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse(&a, store_value_bytes(v), &json_options_trusted, &object, NULL) < 0)
        s->arena->failed = true;
    else if (s->matches(s->ctx, object))
        s->name = arena_strdup(s->arena, json_path_cstr(object, "metadata.name"));
    return !s->name && !s->arena->failed;
}

/* The name of the first object that matches, or NULL. Out of memory fails the arena. */
static const char *find(struct api *api, struct arena *a, const char *group, const char *resource,
                        match_fn *matches, const void *ctx)
{
    struct search s = {.arena = a, .matches = matches, .ctx = ctx};
    if (node_configuration_each_stored(api, group, resource, search_one, &s) < 0)
        a->failed = true;
    return s.name;
}

/* ---- addresses ---- */

static bool is_listed(const struct json *cidrs, const struct net_addr *addr)
{
    struct net_prefix p;
    for (const struct json *cidr = json_first(cidrs); cidr; cidr = cidr->next)
        if (net_prefix_parse(json_str(cidr), &p) == 0 && net_prefix_contains(&p, addr))
            return true;
    return false;
}

static bool node_has_address(const void *addr, const struct json *node)
{
    struct net_addr own;
    for (const struct json *a = json_first(json_path(node, "status.addresses")); a; a = a->next)
        if (net_addr_parse(json_path_str(a, "address"), false, &own) == 0 &&
            net_addr_same_ip(&own, addr))
            return true;
    return is_listed(json_path(node, "spec.podCIDRs"), addr);
}

static bool member_has_address(const void *addr, const struct json *member)
{
    struct net_addr own;
    return net_addr_parse(json_path_str(member, "spec.address"), true, &own) == 0 &&
           net_addr_same_ip(&own, addr);
}

static bool comes_from_cluster(struct write *w)
{
    const struct net_addr *source = &w->r->source;
    return !source->family || net_addr_is_local(source) ||
           net_prefix_contains(&w->api->cluster.pods, source) ||
           json_get(w->r->user.extra, "authentication.kubernetes.io/pod-name") ||
           find(w->api, w->a, "", "nodes", node_has_address, source) ||
           find(w->api, w->a, MACHINE_GROUP, "members", member_has_address, source);
}

/* ---- NodeConfigurations ---- */

static bool member_is_unlisted(const void *cidrs, const struct json *member)
{
    struct net_addr own;
    return net_addr_parse(json_path_str(member, "spec.address"), true, &own) == 0 &&
           !net_addr_is_local(&own) && !is_listed(cidrs, &own);
}

static bool node_is_unlisted(const void *cidrs, const struct json *node)
{
    struct net_addr own;
    for (const struct json *a = json_first(json_path(node, "status.addresses")); a; a = a->next)
        if (str_is(json_path_str(a, "type"), "InternalIP") &&
            net_addr_parse(json_path_str(a, "address"), false, &own) == 0 &&
            !is_listed(cidrs, &own))
            return true;
    return false;
}

/* Heartbeats would show this only at the last control plane node, after the others have kept the
 * rules. A node behind NAT publishes no addresses for path checks. */
static bool direct_node_is_unlisted(const void *cidrs, const struct json *node)
{
    CLEANUP_ARENA struct arena a;
    struct net_addr own;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *first = json_first(json_path(node, "status.addresses"));
    while (first && !str_is(json_path_str(first, "type"), "InternalIP"))
        first = first->next;
    return net_addr_parse(json_path_str(first, "address"), false, &own) == 0 &&
           !net_addr_is_local(&own) && !is_listed(cidrs, &own) &&
           condition_is_true(node, "Ready") &&
           json_count(json_get(health_paths_record(&a, node), "addresses"));
}

void firewall_check_configuration(struct write *w)
{
    static const char path[] = "spec.config.firewall";
    const struct json *firewall = json_path(w->object, path), *nodes = json_get(firewall, "nodes");
    char source[NET_ADDR_TEXT];
    const char *name;
    if (json_absent(firewall) || json_equal(firewall, json_path(w->old, path)))
        return;
    if ((name = find(w->api, w->a, MACHINE_GROUP, "members", member_is_unlisted, nodes)))
        field_forbidden(
            &w->errors, FIELD(FIELD(NULL, path), "nodes"),
            arena_printf(
                w->a,
                "must contain the address of the control plane node %s; see kubectl get members",
                name));
    else if ((name = find(w->api, w->a, "", "nodes", direct_node_is_unlisted, nodes)))
        field_forbidden(
            &w->errors, FIELD(FIELD(NULL, path), "nodes"),
            arena_printf(w->a,
                         "must contain the address of the node %s; see kubectl get nodes -o wide",
                         name));
    if (w->errors.count)
        return;
    if ((name = find(w->api, w->a, "", "nodes", node_is_unlisted, nodes)))
        request_warn(
            w->r,
            "%s.nodes: lacks an address of the node %s; add it unless that node is behind NAT",
            path, name);
    if (!is_listed(nodes, &w->r->source) && !is_listed(json_get(firewall, "api"), &w->r->source) &&
        !comes_from_cluster(w))
        request_warn(w->r, "%s.api: lacks your address, %s", path,
                     net_addr_format(&w->r->source, false, source));
    request_warn(w->r, "%s: nodes revert this change unless you run keelson firewall confirm",
                 path);
}

struct waiver {
    struct api *api;
    struct arena *arena;
    const struct json *meta; /* of the NodeConfiguration */
};

/* Once a request has ended, in whatever way, a node runs only what it has confirmed. That is its
 * own report, which a worker could forge. */
static bool control_plane_has_confirmed(const void *ctx, const struct json *machine)
{
    const struct waiver *w = ctx;
    const struct json *status = json_path(machine, "status.configuration");
    const struct json *source = json_first(json_get(status, "sources"));
    const struct json *setting = json_first(json_get(status, "effective"));
    while (source && !str_eq(json_path_str(source, "uid"), json_path_str(w->meta, "uid")))
        source = source->next;
    while (setting && !str_is(json_path_str(setting, "key"), "firewall"))
        setting = setting->next;
    const char *name = strchr(json_path_cstr(setting, "source"), '/');
    return node_configuration_outcome(machine) && name &&
           str_is(json_path_str(w->meta, "name"), name + 1) &&
           json_path_i64(source, "generation", -1) == json_path_i64(w->meta, "generation", 0) &&
           node_configuration_is_for_control_plane(
               object_load(w->api, w->arena, "", "nodes", STR(""),
                           json_path_str(machine, "metadata.name"), NULL));
}

/* Release 0.4.0 sets no condition, so the control plane nodes' reports count too. */
bool firewall_is_confirmed(struct api *api, const struct json *configuration)
{
    CLEANUP_ARENA struct arena a;
    const struct waiver w = {api, &a, json_get(configuration, "metadata")};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return configuration &&
           (node_configuration_firewall_is_confirmed(configuration) ||
            find(api, &a, MACHINE_GROUP, "nodemachines", control_plane_has_confirmed, &w));
}

/* ---- confirmation ---- */

static int check_client(struct write *w)
{
    char source[NET_ADDR_TEXT];
    const char *why;
    if (!auth_is_administrator(w->r))
        why = "only a user with the rights of cluster-admin can confirm a firewall";
    else if (comes_from_cluster(w))
        why = "a firewall cannot be confirmed from a node or a pod, which it always admits: use "
              "another machine, or set firewall in keelson.yaml";
    else if (!is_listed(json_path(w->old, "status.configuration.confirmFrom"), &w->r->source))
        why = arena_printf(w->a,
                           "this node's new firewall would lock you out: add %s to firewall.api",
                           net_addr_format(&w->r->source, false, source));
    else
        return 0;
    return why ? fail_forbidden(w->r, w->resource, w->name, why) : fail_memory(w->r);
}

/* A node that was unreachable before the request does not count. */
static bool node_is_silent(const void *ctx, const struct json *node)
{
    const struct write *w = ctx;
    const struct json *ready = condition_find(node, "Ready");
    if (!ready || (str_is(json_path_str(ready, "status"), "Unknown") &&
                   strcmp(json_path_cstr(ready, "lastTransitionTime"),
                          json_path_cstr(w->old, "spec.configuration.startTime")) <= 0))
        return false;
    const struct str key =
        object_key_of(w->a, "coordination.k8s.io", "leases", STR("kube-node-lease"),
                      json_path_str(node, "metadata.name"));
    const struct store_value *lease = key.p ? store_get(w->api->store, key) : NULL;
    return lease && lease->mod_revision <= w->api->firewall_attempt.revision;
}

static int check_new_traffic(struct write *w, struct str request)
{
    struct firewall_attempt *first = &w->api->firewall_attempt;
    if (first->request_hash != str_hash(request))
        *first = (struct firewall_attempt){.request_hash = str_hash(request),
                                           .time_ms = loop_now_ms(w->api->loop),
                                           .revision = store_revision(w->api->store)};
    if (w->r->connected_ms <= first->time_ms)
        return fail_status(
            w->r, 409, "Conflict", NULL,
            "this connection may be older than the firewall: repeat the request on a new one");
    const struct json *node = object_load(w->api, w->a, "", "nodes", STR(""), w->name, NULL);
    const bool serves_api =
        node_configuration_is_for_control_plane(node) || str_is(w->name, w->api->node_name);
    const char *silent = serves_api ? find(w->api, w->a, "", "nodes", node_is_silent, w) : NULL;
    if (silent)
        return fail_status(w->r, 409, "Conflict", NULL,
                           "waiting for a heartbeat of the node %s; if none comes, add its address "
                           "to firewall.nodes, or that of its NAT gateway to firewall.api",
                           silent);
    return w->a->failed ? fail_memory(w->r) : 0;
}

int firewall_check_confirmation(struct write *w)
{
    const struct str request = json_path_str(w->object, "spec.configuration.request");
    const bool same_request = str_eq(request, json_path_str(w->old, "spec.configuration.request"));
    if (!node_configuration_has_confirmation(w->object) ||
        (same_request && node_configuration_has_confirmation(w->old)))
        return 0;
    if (!same_request || !node_configuration_awaits_confirmation(w->old))
        return fail_status(w->r, 409, "Conflict", NULL,
                           "the node " STR_FMT " is not waiting for a confirmation",
                           STR_ARG(w->name));
    const int rc = check_client(w);
    return rc ? rc : check_new_traffic(w, request);
}
