/* Selects the nodes that serve ingress traffic: those with the label, or all if none has it. Only
 * they may read the route sets, and a node cannot set that label on itself. */
#include <stdlib.h>

#include "controlplane/controllers/ingress/routing.h"
#include "kube/machine_api/node_balancer.h"
#include "kube/machine_api/port_conflicts.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/release/format_gate.h"
#include "lib/release/version.h"

#define LABEL      "node-role.kubernetes.io/ingress"
#define OLD_NODES  "old nodes"  /* what depends on whether there are any */
#define LOST_PORTS "lost ports" /* what depends on whether any node has some */
#define RBAC       "rbac.authorization.k8s.io"
#define ROLE       "\"metadata\":{\"name\":\"" ROUTE_SET_SERVICE "\"},\"apiVersion\":\"" RBAC "/v1\""
enum { ADDRESSES = 16 }; /* Gateway API's bound */

static struct str address_of(const struct json *node, const char *type)
{
    JSON_EACH (address, json_path(node, "status.addresses"))
        if (str_is(json_path_str(address, "type"), type))
            return json_path_str(address, "address");
    return STR("");
}

static void read_addresses(const struct json *node, struct routing_node *n)
{
    struct net_prefix p;
    JSON_EACH (address, json_path(node, "status.addresses")) {
        const struct str type = json_path_str(address, "type");
        struct net_addr *of = str_is(type, "InternalIP") ? n->internal : n->external;
        if (str_ends(type, STR("IP")) &&
            net_addr_parse(json_path_str(address, "address"), false, &p.addr) == 0 &&
            !of[p.addr.family == 6].family)
            of[p.addr.family == 6] = p.addr;
    }
    JSON_EACH (cidr, json_path(node, "spec.podCIDRs"))
        if (net_prefix_parse(json_str(cidr), &p) == 0)
            n->pods[p.addr.family == 6] = p;
}

/* Releases up to 0.3.0 cannot read all route sets. Of those, 0.1.0 runs during a migration. */
static bool is_old(const struct json *node)
{
    struct str text = json_path_str(node, "status.nodeInfo.osImage"), product;
    struct release_version running, last;
    struct err err = {0};
    return str_split(&text, ' ', &product) && str_is(product, "Keelson") && text.n &&
           release_version_parse(text, &running, &err) == 0 &&
           release_version_parse(STR("0.3.0"), &last, &err) == 0 &&
           release_version_compare(&running, &last) <= 0;
}

/* The stored format speaks only for the control plane nodes. */
bool nodes_are_upgraded(struct job *j)
{
    enum { FORMAT_CHECK_MS = 60 * 1000 };
    if (!format_allows(ctl_format(j->routing->unit.ctl), GATE_PACKED_ROUTES)) {
        plan_requeue(j->plan, FORMAT_CHECK_MS);
        return false;
    }
    job_depend(j, OLD_NODES);
    return nodes_addresses(j) && !j->routing->old_nodes;
}

/* Without memory, the node is listed for some ports that it lacks. */
static void read_lost_ports(const struct json *node, struct routing_node *n)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    (void)!port_list_index(json_path_str(port_conflicts_get(&a, node), "ingress"), &n->lost_ports);
}

static bool same_ports(const struct map *a, const struct map *b)
{
    struct map_iter it;
    struct str name;
    void *unused;
    for (map_iter_init(a, &it); map_iter_next(a, &it, &name, &unused);)
        if (!map_has(b, name))
            return false;
    return a->count == b->count;
}

static void node_free(void *value)
{
    struct routing_node *n = value;
    if (n)
        map_done(&n->lost_ports, NULL);
    mem_free(n);
}

void nodes_done(struct routing *r)
{
    map_done(&r->nodes, node_free);
}

static bool same_node(const struct routing_node *a, const struct routing_node *b)
{
    bool same = a->labelled == b->labelled && a->old == b->old && cstr_eq(a->address, b->address) &&
                same_ports(&a->lost_ports, &b->lost_ports);
    for (int i = 0; i < 2; i++)
        same &= net_addr_same_ip(&a->internal[i], &b->internal[i]) &&
                net_addr_same_ip(&a->external[i], &b->external[i]) &&
                net_addr_same_ip(&a->pods[i].addr, &b->pods[i].addr);
    return same;
}

void nodes_changed(struct routing *r, const char *name, const struct json *node)
{
    struct routing_node now = {.labelled = json_get(json_path(node, "metadata.labels"), LABEL)};
    const struct routing_node *before = map_get(&r->nodes, str_of(name));
    struct str external = address_of(node, "ExternalIP");
    struct net_addr addr;
    STR_MUST_COPY(now.name, sizeof now.name, str_of(name)); /* a DNS subdomain */
    if (condition_is_true(node, "Ready") &&
        net_addr_parse(external.n ? external : address_of(node, "InternalIP"), false, &addr) == 0)
        net_addr_format(&addr, false, now.address);
    read_addresses(node, &now);
    now.old = is_old(node);
    read_lost_ports(node, &now);
    if (node && before && same_node(before, &now)) {
        map_done(&now.lost_ports, NULL);
        return;
    }
    routing_wake(r, ROUTING_EACH_NODE);
    const bool had_old = r->old_nodes > 0;
    r->old_nodes -= before && before->old;
    r->losing_nodes -= before && before->lost_ports.count;
    node_free(map_remove(&r->nodes, str_of(name)));
    struct routing_node *kept = node ? mem_dup(&now, sizeof now) : NULL;
    if (!kept || map_set(&r->nodes, str_of(name), kept, NULL) < 0) {
        map_done(&now.lost_ports, NULL);
        mem_free(kept);
    } else {
        r->old_nodes += now.old;
        r->losing_nodes += now.lost_ports.count > 0;
    }
    if (r->losing_nodes)
        routing_wake(r, LOST_PORTS);
    if (had_old != (r->old_nodes > 0))
        routing_wake(r, OLD_NODES);
    controller_enqueue(r->unit.controller, ROUTING_NODES);
}

static int labelled_first(const void *a, const void *b)
{
    const struct routing_node *x = *(const struct routing_node *const *)a,
                              *y = *(const struct routing_node *const *)b;
    return x->labelled != y->labelled ? y->labelled - x->labelled : strcmp(x->name, y->name);
}

static const struct routing_node *const *sorted_nodes(struct job *j)
{
    const struct map *nodes = &j->routing->nodes;
    const struct routing_node **all = arena_zalloc(j->a, (nodes->count + 1) * sizeof(void *));
    struct map_iter it;
    size_t count = 0;
    void *node;
    if (!all)
        return NULL;
    for (map_iter_init(nodes, &it); map_iter_next(nodes, &it, NULL, &node);)
        all[count++] = node;
    qsort((void *)all, count, sizeof(void *), labelled_first);
    return all;
}

const struct routing_node *const *nodes_all(struct job *j)
{
    job_depend(j, ROUTING_EACH_NODE);
    return nodes_addresses(j) ? sorted_nodes(j) : NULL;
}

/* Renews the addresses. Returns the labelled nodes, as names of members. */
static struct json *list_nodes(struct job *j)
{
    struct routing *r = j->routing;
    struct json *names = json_new(j->a, JSON_OBJECT), *addresses = json_new(j->a, JSON_ARRAY);
    const struct routing_node *const *all = sorted_nodes(j);
    if (!all)
        return NULL;
    for (size_t i = 0; all[i] && all[i]->labelled == all[0]->labelled; i++) {
        if (all[i]->labelled)
            json_set_bool(j->a, names, all[i]->name, true);
        if (all[i]->address[0] && json_count(addresses) < ADDRESSES)
            json_append(j->a, addresses, json_new_cstr(j->a, all[i]->address));
    }
    char *text = j->a->failed ? NULL : ctl_text(addresses);
    j->a->failed |= !text;
    if (!cstr_eq(text, r->addresses))
        routing_wake(r, ROUTING_NODES);
    mem_free(r->addresses);
    r->addresses = text;
    return names;
}

const struct json *nodes_addresses(struct job *j)
{
    job_depend(j, ROUTING_NODES);
    if (j->routing->addresses)
        return ctl_tree(j->a, j->routing->addresses);
    job_cache(j, KIND_NODE);
    j->waiting = true;
    controller_enqueue(j->routing->unit.controller, ROUTING_NODES);
    return NULL;
}

/* ---- nodes that lack ports ---- */

struct served {
    bool all, any;
};

static struct served ports_served(const struct routing_node *n, const struct json *ports)
{
    struct served s = {.all = true};
    char name[PORT_NAME_BYTES];
    JSON_EACH (port, ports) {
        if (json_path_bool(port, "metrics", false))
            continue;
        port_name(json_path_bool(port, "udp", false) ? "UDP" : "TCP",
                  json_path_i64(port, "port", 0), name);
        const bool lost = map_has(&n->lost_ports, str_of(name));
        s.all &= !lost;
        s.any |= !lost;
    }
    return s;
}

const struct routing_node *const *nodes_with_ports(struct job *j, const struct json *ports)
{
    const struct routing_node *const *all = nodes_all(j);
    const struct routing_node **found =
        all ? arena_zalloc(j->a, (j->routing->nodes.count + 1) * sizeof(void *)) : NULL;
    size_t count = 0;
    for (int any = 0; found && any < 2 && !count; any++)
        for (size_t i = 0; all[i] && all[i]->labelled == all[0]->labelled; i++) {
            const struct served s = ports_served(all[i], ports);
            if (all[i]->address[0] && (any ? s.any : s.all))
                found[count++] = all[i];
        }
    return found;
}

/* While no node lacks a port, a job neither reads each node nor depends on it. */
static bool any_lacks_ports(struct job *j)
{
    if (!j->routing->losing_nodes)
        job_depend(j, LOST_PORTS);
    return j->routing->losing_nodes;
}

const struct json *nodes_addresses_with_ports(struct job *j, const struct json *ports)
{
    if (!any_lacks_ports(j))
        return nodes_addresses(j);
    struct json *addresses = json_new(j->a, JSON_ARRAY);
    for (const struct routing_node *const *n = nodes_with_ports(j, ports);
         n && *n && json_count(addresses) < ADDRESSES; n++)
        json_append(j->a, addresses, json_new_cstr(j->a, (*n)->address));
    return addresses;
}

bool nodes_all_lack_port(struct job *j, int64_t port)
{
    if (!any_lacks_ports(j) || !json_count(nodes_addresses(j)))
        return false;
    struct json *ports = json_new(j->a, JSON_ARRAY);
    json_set_i64(j->a, json_append(j->a, ports, json_new(j->a, JSON_OBJECT)), "port", port);
    return !json_count(nodes_addresses_with_ports(j, ports));
}

/* ---- who may read the sets ---- */

static void apply(struct job *j, const char *resource, const struct json *object)
{
    const char *path =
        job_text(j,
                 "/apis/" RBAC "/v1/namespaces/" ROUTE_SET_NAMESPACE "/%s/" ROUTE_SET_SERVICE
                 "?force=true&fieldManager=" ROUTING_COMPONENT,
                 resource);
    plan_patch(j->plan, path, "application/apply-patch+yaml", object, NULL, PLAN_TOLERATE_NOTHING);
    plan_barrier(j->plan);
}

static void add_subject(struct job *j, struct json *binding, const char *kind, const char *name)
{
    struct json *subject = job_append(j, binding, "subjects");
    json_set_cstr(j->a, subject, "kind", kind);
    json_set_cstr(j->a, subject, "name", name);
}

static void grant_read(struct job *j, const struct json *names)
{
    static const char role[] = "{" ROLE ",\"kind\":\"Role\",\"rules\":[{\"apiGroups\":[\"\"],"
                               "\"resources\":[\"secrets\"],\"verbs\":[\"list\",\"watch\"]}]}";
    static const char unbound[] =
        "{" ROLE ",\"kind\":\"RoleBinding\",\"roleRef\":{\"apiGroup\":\"" RBAC "\","
        "\"kind\":\"Role\",\"name\":\"" ROUTE_SET_SERVICE "\"}}";
    struct json *binding = ctl_tree(j->a, unbound);
    JSON_EACH (name, names)
        add_subject(j, binding, "User", job_text(j, "system:node:%s", name->key.p));
    if (!json_count(names))
        add_subject(j, binding, "Group", "system:nodes");
    apply(j, "roles", ctl_tree(j->a, role));
    apply(j, "rolebindings", binding);
}

static void announce(struct job *j, struct json *service, const struct json *names)
{
    struct str list = names_joined(j, names, ",");
    if (service && str_eq(annotation_of(service, ROUTE_SET_NODES), list))
        return;
    grant_read(j, names);
    if (!service)
        service = job_new_object(j, KIND_SERVICE, ROUTE_SET_SERVICE);
    json_set_path(j->a, service, "spec.clusterIP", json_new_cstr(j->a, "None"));
    annotate(j, service, ROUTE_SET_NODES, list);
    job_store(j, KIND_SERVICE, ROUTE_SET_NAMESPACE, service);
}

void nodes_job(struct job *j)
{
    const struct cache *sets = job_cache(j, KIND_SET), *services = job_cache(j, KIND_SERVICE),
                       *nodes;
    struct json *service = job_get(j, KIND_SERVICE, ROUTE_SET_NAMESPACE, ROUTE_SET_SERVICE);
    if (j->waiting)
        return;
    if (service && !cache_count(sets))
        plan_delete(j->plan,
                    job_path(j, KIND_SERVICE, ROUTE_SET_NAMESPACE, ROUTE_SET_SERVICE, NULL),
                    cache_get(services, ROUTE_SET_NAMESPACE, ROUTE_SET_SERVICE), NULL, services);
    if ((!cache_count(sets) && !j->routing->sources[KIND_NODE].listener) ||
        !(nodes = job_cache(j, KIND_NODE)))
        return;
    if (cache_count(nodes) != j->routing->nodes.count)
        return; /* a new listener is yet to be told of them, which brings this job back */
    const struct json *names = list_nodes(j);
    if (cache_count(sets))
        announce(j, service, names);
}
