/* Gives a Service that no pool provides for the addresses of the nodes, unless another controller
 * may provide for it. See kube/machine_api/node_balancer.h. */

#include "controlplane/controllers/services/load_balancer_int.h"
#include "kube/machine_api/cloud_provider.h"
#include "kube/machine_api/cluster_switch.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"

/* The index has a Node under ADDRESS, and while it can serve, under the others. */
#define ADDRESS    "address/" /* + each of its addresses */
#define ANY_NODE   "any/"     /* + its name */
#define OWN_NODE   "own/"     /* likewise, unless a cloud provider manages it */
#define PORT_ERROR "machine.keelson.dev/PortInUse"
#define USE_POOL   "create an AddressPool"
#define OVERRIDE \
    ". To use the nodes' addresses, run: " SWITCH_COMMAND(SWITCH_NODE_LOAD_BALANCERS, "always")

enum {
    VALUE_BYTES = 320,
    NODES_MAX = 256,
    PORT_ENTRIES_MAX = 4096, /* in one status, where each address repeats the ports */
    EXPLAINED_MAX = 4,
};

static const struct {
    const char *definition, *name;
} other_controllers[] = {
    {"ipaddresspools.metallb.io", "MetalLB"},
    {"servicegroups.purelb.io", "PureLB"},
    {"eips.network.kubesphere.io", "OpenELB"},
};

/* ---- nodes ---- */

static struct str node_annotation(const struct json *node, const char *name)
{
    return json_str(json_get(json_path(node, "metadata.annotations"), name));
}

/* Release 0.1 opens no ports for a Service. */
static bool can_serve(const struct json *node)
{
    return balancer_condition_holds(node, "Ready") &&
           !str_starts(json_path_str(node, "status.nodeInfo.osImage"), STR("Keelson 0.1.")) &&
           !json_get(json_path(node, "metadata.labels"), NODE_EXCLUDED_LABEL);
}

static void index_node(const struct json *node, void (*emit)(void *, const char *), void *arg)
{
    char value[VALUE_BYTES], text[NET_ADDR_TEXT];
    struct net_addr addr;
    for (const struct json *e = json_first(json_path(node, "status.addresses")); e; e = e->next)
        if (net_addr_parse(json_path_str(e, "address"), false, &addr) == 0) {
            STR_MUST_FORMAT(value, sizeof value, ADDRESS "%s", net_addr_format(&addr, false, text));
            emit(arg, value);
        }
    if (!can_serve(node))
        return;
    STR_MUST_FORMAT(value, sizeof value, ANY_NODE "%s", json_path_cstr(node, "metadata.name"));
    emit(arg, value);
    STR_MUST_FORMAT(value, sizeof value, OWN_NODE "%s", json_path_cstr(node, "metadata.name"));
    if (!node_annotation(node, CLOUD_MACHINE_IPS).n)
        emit(arg, value);
}

static void index_slice(const struct json *slice, void (*emit)(void *, const char *), void *arg)
{
    char value[VALUE_BYTES];
    STR_MUST_FORMAT(
        value, sizeof value, "%s/%s", json_path_cstr(slice, "metadata.namespace"),
        json_cstr(json_get(json_path(slice, "metadata.labels"), "kubernetes.io/service-name")));
    emit(arg, value);
}

static bool find_one(void *found, struct object *o)
{
    *(struct object **)found = o;
    return false;
}

/* Adds the index on first use. */
const struct object *node_addresses_owner(struct balancer_job *j, const char *address)
{
    char value[VALUE_BYTES];
    struct object *node = NULL;
    STR_MUST_FORMAT(value, sizeof value, ADDRESS "%.64s", address);
    j->a->failed |= cache_index_add_ordered(j->u->nodes, LB_INDEX, index_node) < 0;
    if (!j->a->failed)
        cache_index_each(j->u->nodes, LB_INDEX, value, find_one, &node);
    return node;
}

/* Its ExternalIP, else its InternalIP. */
static bool published_address(const struct json *node, uint8_t family, char ret[NET_ADDR_TEXT])
{
    static const char *const types[] = {"ExternalIP", "InternalIP"};
    struct net_addr addr;
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++)
        for (const struct json *e = json_first(json_path(node, "status.addresses")); e; e = e->next)
            if (cstr_eq(json_path_cstr(e, "type"), types[i]) &&
                net_addr_parse(json_path_str(e, "address"), false, &addr) == 0 &&
                addr.family == family)
                return net_addr_format(&addr, false, ret);
    return false;
}

/* ---- who provides ---- */

bool node_addresses_assigned(const struct json *service)
{
    for (const struct json *e = json_first(balancer_ingress(service)); e; e = e->next)
        if (!cstr_eq(json_path_cstr(e, "ipMode"), "Proxy") || !json_count(json_get(e, "ports")) ||
            json_get(e, "hostname"))
            return false;
    return balancer_condition_holds(service, NODE_ADDRESSES_CONDITION);
}

static bool has_cloud_finalizer(const struct json *service)
{
    for (const struct json *f = json_first(json_path(service, "metadata.finalizers")); f;
         f = f->next)
        if (str_is(json_str(f), CLOUD_BALANCER_FINALIZER))
            return true;
    return false;
}

bool node_addresses_replaced(struct balancer_job *j)
{
    return has_cloud_finalizer(j->service) &&
           !node_addresses_owner(j, json_path_cstr(json_first(balancer_ingress(j->service)), "ip"));
}

bool node_addresses_requested(struct balancer_job *j)
{
    const struct address_request *r = &j->request;
    bool all = !*r->pool && !r->error && address_request_is_specific(r);
    for (size_t i = 0; i < 2 && all; i++)
        all = !*r->address[i] || node_addresses_owner(j, r->address[i]);
    return all;
}

static bool is_for_kube_vip(const struct json *service)
{
    for (const struct json *m = json_first(json_path(service, "metadata.annotations")); m;
         m = m->next)
        if (str_is(m->key, "kube-vip.io/loadbalancerIPs") ||
            str_is(m->key, "kube-vip.io/loadbalancerHostname"))
            return true;
    return false;
}

static bool has_node(const struct balancer_job *j, const char *prefix)
{
    return str_starts(str_of(cache_index_from(j->u->nodes, LB_INDEX, prefix)), str_of(prefix));
}

/* Why the Service is left to another controller, or NULL. */
static const char *other_provider(struct balancer_job *j, enum cluster_switch mode)
{
    if (has_cloud_finalizer(j->service))
        return "Left to the controller that added the finalizer " CLOUD_BALANCER_FINALIZER;
    if (is_for_kube_vip(j->service))
        return "Left to kube-vip, whose annotation it has";
    if (json_get(json_path(j->service, "metadata.labels"),
                 "service.kubernetes.io/service-proxy-name"))
        return "Left to the proxy that its label service.kubernetes.io/service-proxy-name names";
    if (mode == SWITCH_ALWAYS)
        return NULL;
    for (size_t i = 0; i < sizeof other_controllers / sizeof other_controllers[0]; i++)
        if (cache_get(j->u->definitions, "", other_controllers[i].definition))
            return arena_printf(j->a, "Left to %s, since the CRD %s exists" OVERRIDE,
                                other_controllers[i].name, other_controllers[i].definition);
    return has_node(j, ANY_NODE) && !has_node(j, OWN_NODE)
               ? "Left to the cloud controller manager, since the nodes have cloud.provider: "
                 "external" OVERRIDE
               : NULL;
}

/* A Service that requests an address or pool is not meant for all nodes' addresses. */
static const char *unmet_request(struct balancer_job *j)
{
    const struct address_request *r = &j->request;
    if (r->error)
        return r->error;
    if (*r->pool)
        return arena_printf(j->a, "The annotation %s does not name an AddressPool", r->pool_source);
    for (size_t i = 0; i < 2; i++)
        if (*r->address[i] && !node_addresses_owner(j, r->address[i]))
            return arena_printf(j->a,
                                "%s requests %.64s, which is no node's address: " USE_POOL
                                " that contains it",
                                r->address_source, r->address[i]);
    return NULL;
}

/* ---- addresses ---- */

struct listing {
    struct balancer_job *job;
    struct str reserved;
    struct map with_backends; /* names of nodes; only for a local policy */
    struct buf problems;
    unsigned examined, max, serving, conflicting;
    bool truncated;
};

static bool note_backends(void *ctx, struct object *o)
{
    struct listing *l = ctx;
    struct arena *a = l->job->a;
    for (const struct json *e = json_first(json_get(object_json(o, a), "endpoints")); e;
         e = e->next)
        if (json_path_bool(e, "conditions.ready", true) ||
            json_path_bool(e, "conditions.serving", false))
            a->failed |= map_set(&l->with_backends, json_path_str(e, "nodeName"), l, NULL) < 0;
    return true;
}

/* The Service's ports as PortStatus, or NULL if the node opens none. */
static struct json *ports_of_node(struct listing *l, const struct json *node)
{
    struct arena *a = l->job->a;
    struct json *all = json_new(a, JSON_ARRAY);
    struct map own = {0}, in_use = {0};
    a->failed |= port_list_index(l->reserved, &own) < 0 ||
                 port_list_index(node_annotation(node, NODE_PORTS_IN_USE), &in_use) < 0;
    bool any_open = false;
    char name[PORT_NAME_BYTES];
    for (const struct json *p = json_first(json_path(l->job->service, "spec.ports")); p;
         p = p->next) {
        struct json *entry = json_append(a, all, json_new(a, JSON_OBJECT));
        const bool reserved = map_has(&own, str_of(port_name_of(p, name)));
        const bool conflict = reserved && map_has(&in_use, str_of(name));
        json_set_i64(a, entry, "port", json_path_i64(p, "port", 0));
        json_set_str(a, entry, "protocol", str_make(name, strcspn(name, "/")));
        if (!reserved || conflict)
            json_set_cstr(a, entry, "error", PORT_ERROR);
        if (conflict && ++l->conflicting <= EXPLAINED_MAX)
            buf_printf(&l->problems,
                       "Port %s is in use on node %s, by the ingress, a node port, a hostPort or "
                       "the host. ",
                       name, json_path_cstr(node, "metadata.name"));
        any_open |= reserved && !conflict;
    }
    map_done(&own, NULL);
    map_done(&in_use, NULL);
    return any_open ? all : NULL;
}

/* requested: by family, the addresses to publish; "": the node's usual one; NULL: none. */
static void add_node(struct listing *l, const struct object *o, const char *const requested[2])
{
    struct balancer_job *j = l->job;
    char address[NET_ADDR_TEXT];
    bool added = false;
    if (!o || (balancer_is_local(j->service) && !map_has(&l->with_backends, str_of(o->name))))
        return;
    if ((l->truncated = l->examined++ == l->max))
        return;
    const struct json *node = object_json(o, j->a);
    const struct json *ports = can_serve(node) ? ports_of_node(l, node) : NULL;
    for (uint32_t i = 0; ports && i < balancer_family_count(j->service); i++) {
        const uint8_t family = balancer_family(j->service, i);
        const char *wanted = requested[family == 6];
        if (!wanted || (!*wanted && !published_address(node, family, address)))
            continue;
        json_set(j->a, balancer_add_address(j, *wanted ? wanted : address, "Proxy"), "ports",
                 json_clone(j->a, ports));
        added = true;
    }
    l->serving += added;
}

static void add_requested_nodes(struct listing *l)
{
    const char *const *wanted = l->job->request.address;
    const struct object *four = node_addresses_owner(l->job, wanted[0]);
    const struct object *six = node_addresses_owner(l->job, wanted[1]);
    if (!four || !six || four == six) {
        add_node(l, four ? four : six, wanted);
        return;
    }
    add_node(l, four, (const char *const[]){wanted[0], NULL});
    add_node(l, six, (const char *const[]){NULL, wanted[1]});
}

static void add_all_nodes(struct listing *l, const char *prefix)
{
    const struct cache *nodes = l->job->u->nodes;
    char from[VALUE_BYTES];
    for (const char *value = cache_index_from(nodes, LB_INDEX, prefix);
         !l->truncated && str_starts(str_of(value), str_of(prefix));
         value = cache_index_from(nodes, LB_INDEX, from)) {
        add_node(l, cache_get(nodes, "", value + strlen(prefix)), l->job->request.address);
        STR_MUST_FORMAT(from, sizeof from, "%s ", value); /* before any longer name */
    }
}

static const char *summary(struct listing *l)
{
    struct balancer_job *j = l->job;
    struct buf *text = &l->problems;
    if (l->conflicting > EXPLAINED_MAX)
        buf_puts(text, "Nodes have further ports in use. ");
    if (buf_len(text))
        buf_puts(text, "Choose another port, or " USE_POOL ". ");
    if (l->truncated)
        buf_printf(text, "Only the first %u nodes by name are used. ", l->max);
    if (l->serving)
        buf_printf(text, "Assigned the addresses of %u node%s", l->serving,
                   l->serving == 1 ? "" : "s");
    else if (l->conflicting || !l->reserved.n)
        buf_puts(text, "No node serves the Service");
    else if (balancer_is_local(j->service) && !l->examined)
        buf_puts(text, "No node for load balancers has a ready endpoint of the Service");
    else
        buf_puts(text, "No node is Ready, is newer than 0.1.0, has an address of the Service's IP "
                       "family, and lacks the "
                       "label " NODE_EXCLUDED_LABEL);
    j->a->failed |= text->failed;
    return arena_strdup(j->a, buf_cstr(text));
}

static void assign(struct listing *l, enum cluster_switch mode)
{
    struct balancer_job *j = l->job;
    l->reserved = node_ports_reserve(j, &l->problems);
    if (balancer_is_local(j->service) &&
        !(j->a->failed |= cache_index_add(j->u->slices, LB_INDEX, index_slice) < 0))
        cache_index_each(j->u->slices, LB_INDEX, j->key, note_backends, l);
    if (j->blocked || j->a->failed)
        return;
    if (l->reserved.n && address_request_is_specific(&j->request))
        add_requested_nodes(l);
    else if (l->reserved.n)
        add_all_nodes(l, mode == SWITCH_ALWAYS ? ANY_NODE : OWN_NODE);
    const bool conflict = buf_len(&l->problems);
    const char *reason = conflict     ? NODE_PORT_CONFLICT_REASON
                         : l->serving ? "AddressAssigned"
                                      : "NoAddress";
    const char *message = summary(l);
    if (j->a->failed)
        return;
    if (l->reserved.n)
        balancer_condition_put(j, NODE_PORTS_CONDITION, true, "Reserved", l->reserved.p);
    else
        condition_remove(j->status, NODE_PORTS_CONDITION);
    balancer_condition_put(j, NODE_ADDRESSES_CONDITION, l->serving, reason, message);
    if (!cstr_eq(message,
                 json_path_cstr(condition_find(j->service, NODE_ADDRESSES_CONDITION), "message")))
        plan_event(j->plan, j->service, conflict || !l->serving ? "Warning" : "Normal", reason,
                   LB_COMPONENT, message);
}

static void decline(struct balancer_job *j, const char *type, const char *reason, const char *why)
{
    condition_remove(j->status, NODE_PORTS_CONDITION);
    condition_remove(j->status, NODE_ADDRESSES_CONDITION);
    /* An event is lost with a write that fails, and the job comes again after the write. */
    if (json_equal(j->status, json_get(j->service, "status")))
        ctl_tell_once(&j->u->told, j->plan, j->service, type, reason, LB_COMPONENT, why);
}

void node_addresses_assign(struct balancer_job *j)
{
    const struct object *namespace = cache_get(j->u->namespaces, "", SWITCH_NAMESPACE);
    const enum cluster_switch mode =
        cluster_switch(namespace ? object_json(namespace, j->a) : NULL, SWITCH_NODE_LOAD_BALANCERS);
    const char *why;
    if ((j->a->failed |= cache_index_add_ordered(j->u->nodes, LB_INDEX, index_node) < 0))
        return;
    if ((why = other_provider(j, mode))) {
        decline(j, "Normal", "ExternalLoadBalancer", why);
    } else if (mode == SWITCH_NEVER) {
        decline(j, "Warning", "NoAddress",
                "No AddressPool provides for this Service: create one. To use the nodes' "
                "addresses for all such Services, run: " SWITCH_COMMAND(SWITCH_NODE_LOAD_BALANCERS,
                                                                        "auto"));
    } else if ((why = unmet_request(j))) {
        decline(j, "Warning", "NoAddress", why);
    } else if (!cache_count(j->u->nodes) && !port_list_reserved(j->service).n) {
        decline(j, "Warning", "NoAddress", "The cluster has no node, and no AddressPool");
    } else {
        const uint32_t entries =
            balancer_family_count(j->service) * json_count(json_path(j->service, "spec.ports"));
        struct listing l = {.job = j, .max = NODES_MAX};
        if (entries > PORT_ENTRIES_MAX / NODES_MAX)
            l.max = PORT_ENTRIES_MAX / entries;
        buf_init(&l.problems, LIMIT_BODY_BYTES);
        map_remove(&j->u->told, str_of(j->object->uid));
        assign(&l, mode);
        buf_done(&l.problems);
        map_done(&l.with_backends, NULL);
    }
}

/* ---- changes ---- */

static bool same_annotation(const struct json *a, const struct json *b, const char *name)
{
    return str_eq(node_annotation(a, name), node_annotation(b, name));
}

/* Those that have one of the node's addresses from a pool. */
static void enqueue_holders(struct balancers *u, const struct json *node)
{
    char text[NET_ADDR_TEXT];
    struct net_addr addr;
    for (const struct json *e = json_first(json_path(node, "status.addresses")); e; e = e->next)
        if (net_addr_parse(json_path_str(e, "address"), false, &addr) == 0)
            balancer_enqueue(u, net_addr_format(&addr, false, text));
}

static void node_changed(void *unit, struct object *old, struct object *new)
{
    struct balancers *u = unit;
    struct arena a CLEANUP_ARENA = {0};
    if (!cache_index_count(u->services, LB_INDEX, LB_ALL))
        return;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *before = old ? object_read(old, &a) : NULL;
    const struct json *now = new ? object_read(new, &a) : NULL;
    const bool moved =
        !before || !now ||
        !json_equal(json_path(before, "status.addresses"), json_path(now, "status.addresses"));
    if (moved && cache_count(u->pools)) {
        enqueue_holders(u, before);
        enqueue_holders(u, now);
        balancer_enqueue(u, LB_WAITING);
    }
    if (moved || can_serve(before) != can_serve(now) ||
        !same_annotation(before, now, NODE_PORTS_IN_USE) ||
        !same_annotation(before, now, CLOUD_MACHINE_IPS))
        balancer_enqueue(u, LB_POOLLESS);
}

static void enqueue_key(void *unit, const char *key)
{
    controller_enqueue(((struct ctl_unit *)unit)->controller, key);
}

static void slice_changed(void *unit, struct object *old, struct object *new)
{
    const struct balancers *u = unit;
    struct arena a CLEANUP_ARENA = {0};
    if (!cache_index_count(u->services, LB_INDEX, LB_LOCAL))
        return;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    index_slice(object_read(new ? new : old, &a), enqueue_key, unit);
}

static void namespace_changed(void *unit, struct object *old, struct object *new)
{
    if (cstr_eq((new ? new : old)->name, SWITCH_NAMESPACE))
        balancer_enqueue(unit, LB_POOLLESS);
}

static void definition_changed(void *unit, struct object *old, struct object *new)
{
    for (size_t i = 0; i < sizeof other_controllers / sizeof other_controllers[0]; i++)
        if (cstr_eq((new ? new : old)->name, other_controllers[i].definition))
            balancer_enqueue(unit, LB_POOLLESS);
}

int node_addresses_start(struct balancers *u)
{
    int rc = ctl_unit_listen(&u->unit, "/api/v1/nodes", node_changed, &u->nodes);
    if (rc == 0)
        rc = ctl_unit_listen(&u->unit, "/apis/discovery.k8s.io/v1/endpointslices", slice_changed,
                             &u->slices);
    if (rc == 0)
        rc = ctl_unit_listen(&u->unit, "/api/v1/namespaces", namespace_changed, &u->namespaces);
    if (rc == 0)
        rc = ctl_unit_listen(&u->unit, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
                             definition_changed, &u->definitions);
    return rc;
}
