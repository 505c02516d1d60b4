/* Writes the Services of dedicated addresses and their EndpointSlices, by server-side apply so that
 * a load balancer's own changes stay. See dedicated.h. The garbage collector removes them with
 * their owner. */
#include "controlplane/controllers/ingress/dedicated.h"
#include "kube/client/plan_outcome.h"
#include "kube/machine_api/address_pool.h"
#include "kube/machine_api/ingress_settings.h"
#include "lib/codec/condition.h"
#include "lib/codec/json_index.h"

#define NODE_PORTS INGRESS_ANNOTATION "node-ports" /* of a class */
#define DIGEST     INGRESS_ANNOTATION "applied"
enum { SLICE_ENDPOINTS = 1000, LABEL_BYTES = 63 };

/* ---- writing ---- */

static bool is_contained(const struct json *part, const struct json *whole)
{
    const bool array = json_is(part, JSON_ARRAY);
    if (!array && !json_is(part, JSON_OBJECT))
        return json_equal(part, whole);
    const struct json *element = json_first(whole);
    if (array && json_count(part) != json_count(whole))
        return false;
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(whole);
    JSON_EACH (member, part) {
        if (!is_contained(member, array ? element : json_index_get(&members, member->key)))
            return false;
        element = element ? element->next : NULL;
    }
    return true;
}

static void apply(struct job *j, enum routing_kind kind, struct json *object)
{
    const char *namespace = request_namespace(j->object),
               *name = json_path_cstr(object, "metadata.name");
    CLEANUP_FREE char *text = ctl_text(object);
    j->a->failed |= !text;
    annotate(j, object, DIGEST,
             str_of(hashed_name(j, "sha256", str_of(text)))); /* shows removals */
    if (is_contained(object, job_get(j, kind, namespace, name)) || j->waiting || j->a->failed)
        return;
    plan_patch(j->plan,
               job_text(j, "%s?force=true&fieldManager=" ROUTING_COMPONENT,
                        job_path(j, kind, namespace, name, NULL)),
               "application/apply-patch+yaml", object, job_cache(j, kind), PLAN_TOLERATE_NOTHING);
    plan_may_be_refused(j->plan);
    plan_event_failed(
        j->plan, j->object, "NotServed", ROUTING_COMPONENT,
        job_text(j, "Failed to write the %s of its address", routing_kind_name(kind)));
}

/* False: there is none. */
static bool discard(struct job *j, enum routing_kind kind, const char *name)
{
    const char *namespace = request_namespace(j->object);
    const struct cache *cache = job_cache(j, kind);
    const struct object *o = cache ? cache_get(cache, namespace, name) : NULL;
    if (o && !json_path(job_get(j, kind, namespace, name), "metadata.deletionTimestamp"))
        plan_delete(j->plan, job_path(j, kind, namespace, name, NULL), o, NULL, cache);
    return o;
}

static struct json *new_dependent(struct job *j, enum routing_kind kind, const char *name,
                                  const struct json *owner)
{
    struct json *object = job_new_object(j, kind, name);
    struct json *reference = job_append(j, json_get(object, "metadata"), "ownerReferences");
    job_copy(j, reference, "apiVersion", json_get(owner, "apiVersion"));
    job_copy(j, reference, "kind", json_get(owner, "kind"));
    job_copy(j, reference, "name", json_path(owner, "metadata.name"));
    job_copy(j, reference, "uid", json_path(owner, "metadata.uid"));
    json_set_bool(j->a, reference, "controller", true);
    return object;
}

static void label(struct job *j, struct json *object, const char *name, const char *value)
{
    json_set_cstr(j->a, json_object_at(j->a, json_get(object, "metadata"), "labels"), name, value);
}

/* ---- ports ---- */

/* The private ports that the stored set is known to hold: another object may have chosen one too.
 */
static struct json *held_ports(struct job *j)
{
    struct json *held = json_new(j->a, JSON_ARRAY);
    JSON_EACH (port, json_get(j->set, "ports"))
        if (json_get(port, "as") &&
            cstr_eq(
                claim_first_user(j, job_text(j, "Port/%ld", json_path_i64(port, "port", 0)), false),
                j->key))
            json_append(j->a, held, json_clone(j->a, port));
    return held;
}

static void add_ports(struct job *j, struct json *to, const struct json *ports, bool of_service)
{
    JSON_EACH (port, ports) {
        struct json *entry = job_append(j, to, "ports");
        const bool udp = json_path_bool(port, "udp", false);
        json_set_cstr(j->a, entry, "name",
                      job_text(j, "%s-%ld", udp ? "udp" : "port", json_path_i64(port, "as", 0)));
        json_set_cstr(j->a, entry, "protocol", udp ? "UDP" : "TCP");
        job_copy(j, entry, of_service ? "targetPort" : "port", json_get(port, "port"));
        if (of_service)
            job_copy(j, entry, "port", json_get(port, "as"));
    }
}

/* ---- EndpointSlices ---- */

static void add_endpoint(struct job *j, struct json *slice, const struct routing_node *node,
                         bool six)
{
    struct json *endpoint = job_append(j, slice, "endpoints");
    char text[NET_ADDR_TEXT];
    json_append(j->a, json_array_at(j->a, endpoint, "addresses"),
                json_new_cstr(j->a, net_addr_format(&node->internal[six], false, text)));
    json_set_path(j->a, endpoint, "conditions.ready", json_new_bool(j->a, true));
    json_set_cstr(j->a, endpoint, "nodeName", node->name);
    /* A serving node's pods use its own proxy, which then sees their addresses. */
    json_set_cstr(j->a, job_append(j, json_object_at(j->a, endpoint, "hints"), "forNodes"), "name",
                  node->name);
}

static const char *slice_name(struct job *j, const struct json *service, bool six, unsigned index)
{
    return job_text(j, "%s-ipv%d-%u", json_path_cstr(service, "metadata.name"), six ? 6 : 4, index);
}

static bool has_family(const struct json *service, bool six)
{
    JSON_EACH (family, json_path(service, "spec.ipFamilies"))
        if (str_is(json_str(family), six ? "IPv6" : "IPv4"))
            return true;
    return false;
}

static void settle_slices(struct job *j, const struct json *service, const struct json *ports,
                          bool six)
{
    const struct routing_node *const *all = json_count(ports) && has_family(service, six)
                                                ? nodes_with_ports(j, json_get(j->set, "ports"))
                                                : NULL;
    struct json *slices = json_new(j->a, JSON_ARRAY), *slice = NULL;
    for (size_t i = 0; all && all[i]; i++) {
        if (!all[i]->internal[six].family)
            continue;
        if (!slice || json_count(json_get(slice, "endpoints")) == SLICE_ENDPOINTS)
            slice = json_append(j->a, slices,
                                new_dependent(j, KIND_SLICE,
                                              slice_name(j, service, six, json_count(slices)),
                                              service));
        add_endpoint(j, slice, all[i], six);
    }
    for (slice = json_first(slices); slice; slice = slice->next) {
        label(j, slice, "kubernetes.io/service-name", json_path_cstr(service, "metadata.name"));
        label(j, slice, "endpointslice.kubernetes.io/managed-by", DEDICATED_MANAGER);
        json_set_cstr(j->a, slice, "addressType", six ? "IPv6" : "IPv4");
        add_ports(j, slice, ports, false);
        apply(j, KIND_SLICE, slice);
    }
    for (unsigned index = json_count(slices);
         !j->a->failed && discard(j, KIND_SLICE, slice_name(j, service, six, index));)
        index++;
}

/* ---- Services ---- */

/* They open the routes at the nodes' addresses too, so there are none unless another load balancer
 * may need them. */
static bool needs_node_ports(struct job *j, const struct json *request, const struct json *service)
{
    const struct str setting = annotation_of(j->class, NODE_PORTS);
    if (setting.n)
        return str_is(setting, "true");
    if (json_get(request, "ip") && !annotation_of(j->class, DEDICATED_CLASS).n)
        return false;
    if (service)
        return json_path_bool(service, "spec.allocateLoadBalancerNodePorts", true) &&
               !condition_is_true(service, ADDRESS_POOL_CONDITION);
    return annotation_of(j->class, DEDICATED_CLASS).n || !json_count(job_list(j, KIND_POOL, ""));
}

static void add_metadata(struct job *j, struct json *service, const struct json *of_class)
{
    const struct json *infrastructure = json_path(j->object, "spec.infrastructure");
    const struct json *own = json_get(infrastructure, "annotations");
    struct json *metadata = json_get(service, "metadata");
    if (json_count(of_class) || json_count(own)) {
        struct json *annotations = json_object_at(j->a, metadata, "annotations");
        json_set_members(j->a, annotations, of_class);
        json_add_missing(j->a, annotations, own);
    }
    json_set_members(j->a, json_object_at(j->a, metadata, "labels"),
                     json_get(infrastructure, "labels"));
    label(j, service, DEDICATED_LABEL, "true");
    if (j->kind == KIND_GATEWAY && strlen(j->name) <= LABEL_BYTES)
        label(j, service, GATEWAY_GROUP "/gateway-name", j->name);
}

static void add_spec(struct job *j, struct json *spec, const struct json *request,
                     const struct json *former)
{
    const struct json *ip = json_get(request, "ip");
    const struct str class = annotation_of(j->class, DEDICATED_CLASS);
    json_set_cstr(j->a, spec, "type", "LoadBalancer");
    json_set_cstr(j->a, spec, "externalTrafficPolicy", "Local");
    json_set_bool(j->a, spec, "allocateLoadBalancerNodePorts",
                  needs_node_ports(j, request, former));
    json_set_cstr(j->a, spec, "ipFamilyPolicy", ip ? "SingleStack" : "PreferDualStack");
    job_copy(j, spec, "loadBalancerIP", ip);
    if (ip)
        json_append(j->a, json_array_at(j->a, spec, "ipFamilies"),
                    json_new_cstr(j->a, strchr(json_cstr(ip), ':') ? "IPv6" : "IPv4"));
    if (request_is_external(j, request, former))
        json_append(j->a, json_array_at(j->a, spec, "externalIPs"), json_clone(j->a, ip));
    if (class.n)
        json_set_str(j->a, spec, "loadBalancerClass", class);
}

/* An update can change neither the class nor the families, and it keeps node ports. */
static bool can_update(const struct json *former, const struct json *spec)
{
    const struct json *families = json_get(spec, "ipFamilies"),
                      *class = json_get(spec, "loadBalancerClass");
    return (!class || json_equal(json_path(former, "spec.loadBalancerClass"), class)) &&
           (!families || json_equal(json_path(former, "spec.ipFamilies"), families)) &&
           (json_path_bool(spec, "allocateLoadBalancerNodePorts", false) ||
            !json_get(json_first(json_path(former, "spec.ports")), "nodePort"));
}

static void settle_service(struct job *j, const struct json *request, uint32_t index,
                           const struct json *annotations)
{
    const char *name = request_service_name(j, j->object, index);
    const struct json *former = request_service(j, j->object, index), *ports = held_ports(j);
    struct json *service = new_dependent(j, KIND_SERVICE, name, j->object),
                *spec = json_object_at(j->a, service, "spec");
    add_metadata(j, service, annotations);
    add_spec(j, spec, request, former);
    add_ports(j, spec, ports, true);
    if (j->waiting || j->a->failed || json_path(former, "metadata.deletionTimestamp"))
        return;
    const bool class_dropped = json_path(former, "spec.loadBalancerClass") &&
                               !json_get(spec, "loadBalancerClass") &&
                               annotation_of(former, DEDICATED_CLASS).n; /* and not a webhook's */
    if (former && (class_dropped || !can_update(former, spec))) {
        discard(j, KIND_SERVICE, name);
        return;
    }
    if (json_get(spec, "loadBalancerClass"))
        annotate(j, service, DEDICATED_CLASS, json_path_str(spec, "loadBalancerClass"));
    for (int six = 0; former && six < 2; six++)
        settle_slices(j, former, ports, six);
    if (json_count(ports)) /* otherwise it stays as it is, and keeps its address */
        apply(j, KIND_SERVICE, service);
}

/* False, and a problem: a setting is invalid. It may name a private pool, so nothing is written. */
static bool read_settings(struct job *j, struct json **ret_annotations)
{
    const struct str text = annotation_of(j->class, DEDICATED_ANNOTATIONS),
                     node_ports = annotation_of(j->class, NODE_PORTS);
    struct json *annotations = NULL;
    const bool valid = !text.n || ingress_annotations_parse(j->a, text, &annotations);
    if (!valid)
        job_problem(j, "Its Service is not written: " DEDICATED_ANNOTATIONS
                       " of the class must be a JSON object of strings");
    if (node_ports.n && !str_is(node_ports, "true") && !str_is(node_ports, "false"))
        job_problem(j, NODE_PORTS " of the class must be true or false, and is taken as false");
    if (valid)
        *ret_annotations = annotations;
    return valid;
}

void dedicated_services_check(struct job *j)
{
    struct json *annotations;
    read_settings(j, &annotations);
    job_cache(j, KIND_SLICE);
}

void dedicated_services_settle(struct job *j)
{
    const struct json *request = json_first(j->requests);
    struct json *annotations = NULL;
    if (j->waiting || j->a->failed || json_path(j->object, "metadata.deletionTimestamp") ||
        (request && !read_settings(j, &annotations)))
        return;
    plan_barrier(j->plan);
    for (uint32_t index = 0; index < DEDICATED_REQUESTS; index++) {
        if (request && !json_get(request, "refused"))
            settle_service(j, request, index, annotations);
        else
            discard(j, KIND_SERVICE, request_service_name(j, j->object, index));
        request = request ? request->next : NULL;
    }
}
