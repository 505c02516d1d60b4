/*
 * Services: defaults and what an update keeps (pkg/apis/core, registry/core/service). What they must
 * be is in service_validate.c and service_address.c, what they reserve in service_alloc.c.
 */
#include "controlplane/api/kinds/network/service.h"
#include "controlplane/api/kinds/network/service_ports.h"
#include "controlplane/api/kinds/network/service_shares.h"
#include "lib/codec/names.h"

static const struct kind_field fields[] = {
    {SELECTABLE("spec.clusterIP")}, {SELECTABLE("spec.type")}, {.selector = NULL}};

bool service_external(const struct json *service)
{
    return str_is(json_path_str(service, "spec.type"), "ExternalName");
}

bool service_headless(const struct json *service)
{
    return str_is(json_path_str(service, "spec.clusterIP"), "None");
}

bool service_has_node_ports(const struct json *service)
{
    struct str type = json_path_str(service, "spec.type");
    return str_is(type, "NodePort") ||
           (str_is(type, "LoadBalancer") &&
            json_path_bool(service, "spec.allocateLoadBalancerNodePorts", true));
}

bool service_reachable(const struct json *spec)
{
    struct str type = json_path_str(spec, "type");
    return str_is(type, "LoadBalancer") || str_is(type, "NodePort") ||
           (str_is(type, "ClusterIP") && json_count(json_get(spec, "externalIPs")));
}

bool service_health_checked(const struct json *spec)
{
    return str_is(json_path_str(spec, "type"), "LoadBalancer") &&
           str_is(json_path_str(spec, "externalTrafficPolicy"), "Local");
}

/* ---- defaults ---- */

static void set_ports(struct write *w, const struct json *spec)
{
    for (struct json *p = json_first(json_get(spec, "ports")); p; p = p->next) {
        const struct json *target = json_get(p, "targetPort");
        set_missing(w->a, p, "protocol", "TCP");
        bool empty = json_absent(target) || (json_is(target, JSON_INT) && target->i64 == 0) ||
                     (json_is(target, JSON_STRING) && !target->string.n);
        if (empty)
            json_set_i64(w->a, p, "targetPort", json_path_i64(p, "port", 0));
    }
}

static void set_affinity(struct arena *a, struct json *spec)
{
    set_missing(a, spec, "sessionAffinity", "None");
    struct str affinity = json_path_str(spec, "sessionAffinity");
    if (str_is(affinity, "None"))
        json_remove(spec, "sessionAffinityConfig");
    else if (str_is(affinity, "ClientIP"))
        set_missing_i64(
            a, json_object_at(a, json_object_at(a, spec, "sessionAffinityConfig"), "clientIP"),
            "timeoutSeconds", 10800);
}

static void set_defaults(struct write *w)
{
    struct arena *a = w->a;
    struct json *spec = json_object_at(a, w->object, "spec");
    set_missing(a, spec, "type", "ClusterIP");
    struct str type = json_path_str(spec, "type");
    set_affinity(a, spec);
    set_ports(w, spec);
    if (service_reachable(spec))
        set_missing(a, spec, "externalTrafficPolicy", "Cluster");
    if (str_is(type, "ClusterIP") || str_is(type, "NodePort") || str_is(type, "LoadBalancer"))
        set_missing(a, spec, "internalTrafficPolicy", "Cluster");
    if (!str_is(type, "LoadBalancer"))
        return;
    set_missing_bool(a, spec, "allocateLoadBalancerNodePorts", true);
    for (struct json *g = json_first(json_path(w->object, "status.loadBalancer.ingress")); g; g = g->next)
        if (json_path_str(g, "ip").n)
            set_missing(a, g, "ipMode", "VIP");
}

static void prepare_create(struct write *w)
{
    json_set_path(w->a, w->object, "status.loadBalancer", json_new(w->a, JSON_OBJECT));
    service_address_settle(w);
    if (service_external(w->object))
        json_remove(json_get(w->object, "spec"), "internalTrafficPolicy");
}

/* ---- updates ---- */

/* What belonged to the type that the service no longer has goes, unless the update speaks of it. */
static void drop(struct json *spec, const struct json *old, const char *name, bool was, bool is)
{
    if (was && !is && json_equal(json_get(spec, name), json_get(old, name)))
        json_remove(spec, name);
}

static void drop_of_type(struct json *spec, const struct json *old)
{
    bool was = str_is(json_path_str(old, "type"), "LoadBalancer"),
         is = str_is(json_path_str(spec, "type"), "LoadBalancer");
    drop(spec, old, "healthCheckNodePort", service_health_checked(old), service_health_checked(spec));
    drop(spec, old, "externalTrafficPolicy", service_reachable(old), service_reachable(spec));
    drop(spec, old, "allocateLoadBalancerNodePorts", was, is);
    drop(spec, old, "loadBalancerClass", was, is);
}

static struct str node_port_key(struct arena *a, const struct json *port)
{
    return str_of(arena_printf(a, "%lld", (long long)json_path_i64(port, "nodePort", 0)));
}

static struct str name_key(struct arena *a, const struct json *port)
{
    return str_of(arena_printf(a, "/%s", json_path_cstr(port, "name")));
}

static struct str number_key(struct arena *a, const struct json *port)
{
    return service_ports_key(a, port, "port");
}

typedef struct str port_key_fn(struct arena *a, const struct json *port);

static struct map index_node_ports(struct arena *a, const struct json *spec, port_key_fn *key)
{
    struct map index = {0};
    for (struct json *p = json_first(json_get(spec, "ports")); p; p = p->next)
        if (json_path_i64(p, "nodePort", 0))
            service_ports_add(&index, a, key(a, p), p);
    return index;
}

/* A port without a node port gets that of the old port with its key, unless another one has it. */
static void keep_node_ports(struct arena *a, const struct json *spec, const struct json *old, port_key_fn *key)
{
    struct map before = index_node_ports(a, old, key), used = index_node_ports(a, spec, node_port_key);
    for (struct json *p = json_first(json_get(spec, "ports")); p; p = p->next) {
        const struct json *was = json_path_i64(p, "nodePort", 0) ? NULL : map_remove(&before, key(a, p));
        if (was && !map_has(&used, node_port_key(a, was)))
            json_set_i64(a, p, "nodePort", json_path_i64(was, "nodePort", 0));
    }
    map_done(&before, NULL);
    map_done(&used, NULL);
}

/* If the update adds one, all stay, for validation to reject. */
static void drop_node_ports(struct arena *a, const struct json *spec, const struct json *old)
{
    struct map before = index_node_ports(a, old, node_port_key);
    bool adds = false;
    for (const struct json *p = json_first(json_get(spec, "ports")); p; p = p->next)
        adds |= json_path_i64(p, "nodePort", 0) && !map_has(&before, node_port_key(a, p));
    for (struct json *p = json_first(json_get(spec, "ports")); p && !adds; p = p->next)
        json_remove(p, "nodePort");
    map_done(&before, NULL);
}

/* What was given to the service stays its own when an update does not name it. */
static void prepare_update(struct write *w)
{
    struct json *spec = json_get(w->object, "spec");
    const struct json *old = json_get(w->old, "spec");
    service_address_keep(w);
    service_address_settle(w);
    if (service_has_node_ports(w->object)) {
        keep_node_ports(w->a, spec, old, name_key);
        keep_node_ports(w->a, spec, old, number_key);
    } else if (!str_is(json_path_str(spec, "type"), "LoadBalancer")) {
        drop_node_ports(w->a, spec, old);
    }
    drop_of_type(spec, old);
    if (service_external(w->object))
        json_remove(spec, "internalTrafficPolicy");
    if (w->subresource[0]) /* ipMode depends on the stored type, not on the one that was sent */
        set_defaults(w);
    if (str_is(json_path_str(old, "type"), "LoadBalancer") && !str_is(json_path_str(spec, "type"), "LoadBalancer"))
        json_set_path(w->a, w->object, "status.loadBalancer", json_new(w->a, JSON_OBJECT));
    if (service_health_checked(old) && service_health_checked(spec))
        set_missing_i64(w->a, spec, "healthCheckNodePort",
                        json_path_i64(old, "healthCheckNodePort", 0));
}

/* ---- validation ---- */

static void check_immutable(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    const struct json *now = json_get(w->object, "spec"), *was = json_get(w->old, "spec");
    const struct json *port = json_get(now, "healthCheckNodePort");
    const struct json *ips = json_get(now, "clusterIPs"), *old_ips = json_get(was, "clusterIPs");
    if (service_health_checked(was) && service_health_checked(now) &&
        json_i64(port, 0) != json_path_i64(was, "healthCheckNodePort", 0))
        field_forbidden(&w->errors, FIELD(f, "healthCheckNodePort"), "field is immutable");
    if (str_is(json_path_str(now, "type"), "LoadBalancer") &&
        str_is(json_path_str(was, "type"), "LoadBalancer") &&
        !str_eq(json_path_str(now, "loadBalancerClass"), json_path_str(was, "loadBalancerClass")))
        field_invalid(&w->errors, FIELD(f, "loadBalancerClass"), json_get(now, "loadBalancerClass"),
                      "may not change once set");
    if (service_external(w->object) || service_external(w->old))
        return;
    for (uint32_t i = 0; i < json_count(ips) && i < json_count(old_ips); i++)
        if (!json_equal(json_at(ips, i), json_at(old_ips, i)))
            field_invalid(&w->errors, FIELD_AT(FIELD(f, "clusterIPs"), i), ips, "may not change once set");
}

/* Upstream allocates before it validates, so errors of addresses and node ports are reported alone. */
static void validate(struct write *w)
{
    struct field_errors others = w->errors;
    w->errors = (struct field_errors){.arena = w->a};
    service_address_validate(&w->errors, w->object, w->old);
    if (!w->errors.count)
        service_address_complete(w);
    if (!w->errors.count)
        service_ip_check(w);
    if (!w->errors.count)
        service_node_port_check(w);
    if (w->errors.count)
        return;
    w->errors = others;
    service_validate(&w->errors, w->object, w->old);
    service_warn(w);
    if (!w->is_create)
        check_immutable(w);
}

static void validate_update(struct write *w)
{
    static const char path[] = "status.loadBalancer.ingress";
    const struct json *ingress = json_path(w->object, path);
    if (!cstr_eq(w->subresource, "status"))
        return;
    if (json_count(ingress) && !str_is(json_path_str(w->object, "spec.type"), "LoadBalancer") &&
        !json_equal(ingress, json_path(w->old, path)))
        field_forbidden(&w->errors, FIELD(NULL, path), "may only be used when `spec.type` is 'LoadBalancer'");
    else
        load_balancer_status_validate(w);
    service_shares_note_status(w);
}

const struct kind kind_service = {
    .group = "",
    .resource = "services",
    .flags = KIND_STATUS | KIND_RETURN_DELETED | KIND_CREATE_ON_UPDATE,
    .name_rule = names_dns1123_label,
    .fields = fields,
    .set_defaults = set_defaults,
    .prepare_create = prepare_create,
    .prepare_update = prepare_update,
    .validate = validate,
    .validate_update = validate_update,
    .commit = service_allocate,
    .deleted = service_release,
};
