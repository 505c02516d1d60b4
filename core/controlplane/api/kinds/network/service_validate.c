/* What a Service must be (pkg/apis/core/validation). Addresses are judged in service_address.c. */
#include "controlplane/api/kinds/network/cidr.h"
#include "controlplane/api/kinds/network/service.h"
#include "controlplane/api/kinds/network/service_ports.h"
#include "lib/codec/names.h"

enum { AFFINITY_MOST = 86400 };

static const char only_balancers[] = "may only be used when `type` is 'LoadBalancer'";

static bool is_type(const struct json *spec, const char *type)
{
    return str_is(json_path_str(spec, "type"), type);
}

/* ---- ports ---- */

static void check_port(struct field_errors *e, const struct field *f, const struct json *p, bool many)
{
    static const char *const protocols[] = {"SCTP", "TCP", "UDP", NULL};
    struct str name = json_path_str(p, "name");
    int64_t number = json_path_i64(p, "port", 0);
    const struct json *target = json_get(p, "targetPort"), *app = json_get(p, "appProtocol");
    if (many && !name.n)
        field_required(e, FIELD(f, "name"), NULL);
    else if (name.n)
        field_check_name(e, FIELD(f, "name"), name, names_dns1123_label);
    if (names_port_number(number))
        field_invalid_int(e, FIELD(f, "port"), number, names_port_number(number));
    field_check_enum(e, FIELD(f, "protocol"), json_get(p, "protocol"), protocols);
    if (json_is(target, JSON_INT) && names_port_number(target->i64))
        field_invalid(e, FIELD(f, "targetPort"), target, names_port_number(target->i64));
    else if (json_is(target, JSON_STRING))
        field_check_name(e, FIELD(f, "targetPort"), target->string, names_port_name);
    if (!json_absent(app))
        field_check_name(e, FIELD(f, "appProtocol"), json_str(app), names_qualified);
}

/* What upstream shows of a port that is there twice. */
static const struct json *port_key(struct arena *a, const struct json *p)
{
    struct json *key = json_new(a, JSON_OBJECT);
    json_set_cstr(a, key, "Name", "");
    json_set_str(a, key, "Protocol", json_path_str(p, "protocol"));
    json_set(a, key, "AppProtocol", json_new(a, JSON_NULL));
    json_set_i64(a, key, "Port", json_path_i64(p, "port", 0));
    json_set_i64(a, key, "TargetPort", 0);
    json_set_i64(a, key, "NodePort", 0);
    return key;
}

/* shares: ports with the same number will get the same node port. */
static void check_ports(struct field_errors *e, const struct field *f, const struct json *spec, bool shares)
{
    const struct json *ports = json_get(spec, "ports");
    struct map names = {0}, node_ports = {0}, numbers = {0};
    struct arena *a = e->arena;
    int64_t i = 0;
    for (struct json *p = json_first(ports); p; p = p->next, i++) {
        const struct field *at = FIELD_AT(f, i);
        struct str name = json_path_str(p, "name");
        int64_t node_port = json_path_i64(p, "nodePort", 0);
        check_port(e, at, p, json_count(ports) > 1);
        if (name.n && service_ports_add(&names, a, name, p))
            field_duplicate(e, FIELD(at, "name"), name);
        if (node_port && is_type(spec, "ClusterIP"))
            field_forbidden(e, FIELD(at, "nodePort"), "may not be used when `type` is 'ClusterIP'");
        if (node_port && service_ports_add(&node_ports, a, service_ports_key(a, p, "nodePort"), p))
            field_duplicate_json(e, FIELD(at, "nodePort"), json_get(p, "nodePort"));
        const struct json *first = service_ports_add(&numbers, a, service_ports_key(a, p, "port"), p);
        if (first)
            field_duplicate_json(e, at, port_key(a, p));
        if (first && shares && (!node_port || !json_get(first, "nodePort")))
            field_add(e, FIELD(at, "nodePort"), "FieldValueDuplicate", "Duplicate value");
    }
    map_done(&names, NULL);
    map_done(&node_ports, NULL);
    map_done(&numbers, NULL);
}

/* ---- who may come ---- */

static void check_affinity(struct field_errors *e, const struct field *f, const struct json *spec)
{
    static const char *const affinities[] = {"ClientIP", "None", NULL};
    const struct json *seconds = json_path(spec, "sessionAffinityConfig.clientIP.timeoutSeconds");
    field_check_enum(e, FIELD(f, "sessionAffinity"), json_get(spec, "sessionAffinity"), affinities);
    if (str_is(json_path_str(spec, "sessionAffinity"), "ClientIP") &&
        (json_i64(seconds, 0) <= 0 || json_i64(seconds, 0) > AFFINITY_MOST))
        field_invalid(e,
                      FIELD(FIELD(FIELD(f, "sessionAffinityConfig"), "clientIP"), "timeoutSeconds"),
                      seconds, "must be greater than 0 and less than 86400");
}

static void check_ranges(struct field_errors *e, const struct field *f, const struct json *service, const struct json *old)
{
    static const char key[] = "service.beta.kubernetes.io/load-balancer-source-ranges";
    const struct json *spec = json_get(service, "spec"),
                      *ranges = json_get(spec, "loadBalancerSourceRanges"),
                      *note = json_get(json_path(service, "metadata.annotations"), key);
    const struct field *at = FIELD(f, "LoadBalancerSourceRanges"); /* as upstream spells it */
    int64_t i = 0;
    if (!json_count(ranges) && json_absent(note))
        return;
    if (!json_count(ranges))
        at = FIELD_KEY(FIELD(FIELD(NULL, "metadata"), "annotations"), str_of(key));
    if (!is_type(spec, "LoadBalancer"))
        field_forbidden(e, at, only_balancers);
    for (const struct json *m = json_first(ranges); m; m = m->next)
        cidr_validate_any(e, FIELD_AT(at, i++), str_trim(json_str(m)), json_path(old, "spec.loadBalancerSourceRanges"));
    if (!json_count(json_path(old, "spec.loadBalancerSourceRanges")) &&
        json_equal(note, json_get(json_path(old, "metadata.annotations"), key)))
        return;
    struct str rest = str_trim(json_str(note)), part;
    while (!json_count(ranges) && rest.n && str_split(&rest, ',', &part))
        cidr_validate_any(e, at, str_trim(part), NULL);
}

static void check_traffic(struct field_errors *e, const struct field *f, const struct json *spec)
{
    static const char *const policies[] = {"Cluster", "Local", NULL};
    static const char *const distributions[] = {"PreferClose", "PreferSameNode", "PreferSameZone",
                                                NULL};
    const struct json *external = json_get(spec, "externalTrafficPolicy"),
                      *check = json_get(spec, "healthCheckNodePort");
    if (service_reachable(spec))
        field_check_enum(e, FIELD(f, "externalTrafficPolicy"), external, policies);
    else if (json_str(external).n)
        field_invalid(e, FIELD(f, "externalTrafficPolicy"), external,
                      "may only be set for externally-accessible services");
    if (json_i64(check, 0) && !service_health_checked(spec))
        field_invalid(e, FIELD(f, "healthCheckNodePort"), check,
                      "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is "
                      "'Local'");
    else if (json_i64(check, 0) && names_port_number(json_i64(check, 0)))
        field_invalid(e, FIELD(f, "healthCheckNodePort"), check,
                      names_port_number(json_i64(check, 0)));
    field_check_choice(e, FIELD(f, "internalTrafficPolicy"), json_get(spec, "internalTrafficPolicy"),
                       policies);
    field_check_choice(e, FIELD(f, "trafficDistribution"), json_get(spec, "trafficDistribution"),
                       distributions);
}

static void check_balancer(struct field_errors *e, const struct field *f, const struct json *spec)
{
    const struct json *class = json_get(spec, "loadBalancerClass");
    bool balancer = is_type(spec, "LoadBalancer");
    if (!balancer && !json_absent(json_get(spec, "allocateLoadBalancerNodePorts")))
        field_forbidden(e, FIELD(f, "allocateLoadBalancerNodePorts"), only_balancers);
    if (!json_absent(class) && !balancer)
        field_forbidden(e, FIELD(f, "loadBalancerClass"), only_balancers);
    else if (!json_absent(class))
        field_check_name(e, FIELD(f, "loadBalancerClass"), json_str(class), names_qualified);
}

/* ---- warnings ---- */

static void warn_ips(struct write *w, const struct field *f, const struct json *list)
{
    int64_t i = 0;
    for (const struct json *m = json_first(list); m; m = m->next)
        ip_warn(w, FIELD_AT(f, i++), json_str(m));
}

static void warn_ignored(struct api_request *r, const struct json *service)
{
    const struct json *spec = json_get(service, "spec");
    bool external = service_external(service), ips = json_count(json_get(spec, "externalIPs"));
    if (service_headless(service) && json_path_str(spec, "loadBalancerIP").n)
        request_warn(r, "spec.loadBalancerIP is ignored for headless services");
    if (service_headless(service) && ips)
        request_warn(r, "spec.externalIPs is ignored for headless services");
    if (service_headless(service) && str_is(json_path_str(spec, "sessionAffinity"), "ClientIP"))
        request_warn(r, "spec.SessionAffinity is ignored for headless services");
    if (external && ips)
        request_warn(r, "spec.externalIPs is ignored when spec.type is \"ExternalName\"");
    if (!external && json_path_str(spec, "externalName").n)
        request_warn(r, "spec.externalName is ignored when spec.type is not \"ExternalName\"");
}

void service_warn(struct write *w)
{
    static const char hints[] = "service.kubernetes.io/topology-aware-hints";
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec");
    int64_t i = 0;
    if (json_get(json_path(w->object, "metadata.annotations"), hints))
        request_warn(w->r, "annotation %s is deprecated, please use "
                           "service.kubernetes.io/topology-mode instead",
                     hints);
    warn_ips(w, FIELD(f, "clusterIPs"), json_get(spec, "clusterIPs"));
    warn_ips(w, FIELD(f, "externalIPs"), json_get(spec, "externalIPs"));
    ip_warn(w, FIELD(f, "loadBalancerIP"), json_path_str(spec, "loadBalancerIP"));
    for (const struct json *m = json_first(json_get(spec, "loadBalancerSourceRanges")); m; m = m->next)
        cidr_warn(w, FIELD_AT(FIELD(f, "loadBalancerSourceRanges"), i++), json_str(m));
    warn_ignored(w->r, w->object);
}

/* ---- the whole ---- */

static void check_external_name(struct field_errors *e, const struct field *f,
                                const struct json *spec)
{
    static const char *const without[] = {"clusterIPs", "ipFamilies", "ipFamilyPolicy"};
    struct str name = json_path_str(spec, "externalName");
    for (size_t i = 0; i < 3; i++)
        if (!json_absent(json_get(spec, without[i])))
            field_forbidden(e, FIELD(f, without[i]), "may not be set for ExternalName services");
    if (name.n && name.p[name.n - 1] == '.')
        name.n--;
    if (name.n)
        field_check_name(e, FIELD(f, "externalName"), name, names_dns1123_subdomain);
    else
        field_required(e, FIELD(f, "externalName"), NULL);
}

void service_validate(struct field_errors *e, const struct json *service, const struct json *old)
{
    static const char *const types[] = {"ClusterIP", "ExternalName", "LoadBalancer", "NodePort",
                                        NULL};
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(service, "spec");
    bool headless = service_headless(service);
    int64_t i = 0;
    if (service_external(service))
        check_external_name(e, f, spec);
    else if (!json_count(json_get(spec, "ports")) && !headless)
        field_required(e, FIELD(f, "ports"), NULL);
    if (headless && (is_type(spec, "LoadBalancer") || is_type(spec, "NodePort")))
        field_invalid_str(e, FIELD_AT(FIELD(f, "clusterIPs"), 0), STR("None"),
                          arena_printf(e->arena, "may not be set to 'None' for %s services",
                                       json_path_cstr(spec, "type")));
    check_ports(e, FIELD(f, "ports"), spec, !old && service_has_node_ports(service));
    field_check_labels(e, FIELD(f, "selector"), json_get(spec, "selector"));
    check_affinity(e, f, spec);
    for (const struct json *m = json_first(json_get(spec, "externalIPs")); m; m = m->next, i++) {
        const struct field *at = FIELD_AT(FIELD(f, "externalIPs"), i);
        if (ip_validate(e, at, json_str(m), json_path(old, "spec.externalIPs")))
            common_ip_validate(e, at, json_str(m));
    }
    field_check_enum(e, FIELD(f, "type"), json_get(spec, "type"), types);
    check_ranges(e, f, service, old);
    check_balancer(e, f, spec);
    check_traffic(e, f, spec);
}
