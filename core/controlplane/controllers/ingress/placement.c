/* Decides who is served at a dedicated address, and at which private ports. See dedicated.h. A
 * Gateway's placement is recorded in a condition and changes only when the Gateway asks. */
#include "controlplane/controllers/ingress/dedicated.h"
#include "controlplane/controllers/ingress/restriction.h"
#include "lib/codec/condition.h"
#include "lib/port/crypto.h"

#define SHARED_CONDITION INGRESS_ANNOTATION "SharedAddress"
#define DEDICATED_REASON "DedicatedAddress"
#define NODE_ADDRESSES   "Nodes/addresses"
/* Annotations of a Service that choose its address, for Keelson or another load balancer. */
#define BALANCER_ANNOTATIONS                                                                 \
    "*/address-pool metallb.* kube-vip.io/* purelb.io/* *lb-ipam* lbipam.* *load-balancer* " \
    "*loadbalancer*"

static struct json *stored_set(struct job *j)
{
    struct json *set;
    const struct str text = secret_get(j, job_published(j), ROUTE_SET_DATA);
    return text.n && json_parse(j->a, text, NULL, &set, NULL) == 0 ? set : NULL;
}

/* ---- scopes ---- */

static const char *scope_of(struct job *j, const struct json *owner, const char *part)
{
    return hashed_name(j, "at",
                       str_of(job_text(j, "%s/%s", json_path_cstr(owner, "metadata.uid"), part)));
}

/* By host name: a port has one listener for each, unless they conflict and none is served. */
const char *listener_scope(struct job *j, const struct json *gateway, const struct json *listener)
{
    return scope_of(j, gateway, job_text(j, ":%s", json_path_cstr(listener, "hostname")));
}

const char *dedicated_scope_at(struct job *j, int64_t port, const char *host)
{
    const struct json *best = NULL;
    JSON_EACH (listener, json_path(j->object, "spec.listeners")) {
        const struct str name = json_path_str(listener, "hostname");
        if (json_path_i64(listener, "port", 0) != port)
            continue;
        if (str_is(name, host))
            return listener_scope(j, j->object, listener);
        if ((!name.n || (name.p[0] == '*' && str_ends(str_of(host), str_of(name.p + 1)))) &&
            (!best || name.n > json_path_str(best, "hostname").n))
            best = listener;
    }
    return best ? listener_scope(j, j->object, best) : j->scope;
}

/* ---- ports ---- */

static const char *port_thing(struct job *j, int64_t number)
{
    return job_text(j, "Port/%ld", number);
}

void shared_port(struct job *j, int64_t number)
{
    claim_use(j, NODE_ADDRESSES);
    if (number >= ROUTE_PRIVATE_PORT_MIN)
        claim_use(j, port_thing(j, number));
}

static bool is_available(struct job *j, int64_t number, bool kept)
{
    const char *user = claim_first_user(j, port_thing(j, number), !kept);
    JSON_EACH (port, json_get(j->set, "ports"))
        if (json_get(port, "as") && json_path_i64(port, "port", 0) == number)
            return false;
    return !user || cstr_eq(user, j->key);
}

/* The search starts at a hash, so that two new objects seldom choose the same port, and a released
 * one is not reused while endpoints may still name it. 0: none is free. */
static int64_t private_port(struct job *j, int64_t public, bool udp)
{
    uint8_t digest[SHA256_BYTES];
    JSON_EACH (port, json_get(stored_set(j), "ports"))
        if (json_path_i64(port, "as", 0) == public && json_path_bool(port, "udp", false) == udp &&
            is_available(j, json_path_i64(port, "port", 0), true))
            return json_path_i64(port, "port", 0);
    sha256_of(str_of(job_text(j, "%s:%ld", j->scope, public)), digest);
    const int64_t start = digest[0] << 16 | digest[1] << 8 | digest[2];
    for (int64_t i = 0; i < ROUTE_PRIVATE_PORTS && !j->a->failed; i++) {
        const int64_t number = ROUTE_PRIVATE_PORT_MIN + (start + i) % ROUTE_PRIVATE_PORTS;
        if (is_available(j, number, false))
            return number;
    }
    job_problem(
        j, job_text(
               j, "Port %ld is not served: all %d private ports are in use. Delete unused Gateways",
               public, ROUTE_PRIVATE_PORTS));
    return 0;
}

void dedicated_port(struct job *j, struct json *port)
{
    const bool udp = json_path_bool(port, "udp", false);
    const int64_t public = json_path_i64(port, "port", 0), number = private_port(j, public, udp);
    struct json *ports = json_get(j->set, "ports");
    if (!number) {
        json_remove_at(ports, json_count(ports) - 1);
        return;
    }
    claim_use(j, port_thing(j, number));
    json_set_i64(j->a, port, "port", number);
    json_set_i64(j->a, port, "as", public);
    json_set_cstr(j->a, port, "scope", j->scope);
    JSON_EACH (listener, json_path(j->object, "spec.listeners")) {
        if (json_path_i64(listener, "port", 0) != public || listener_is_udp(listener) != udp)
            continue;
        if (str_is(json_path_str(listener, "protocol"), "TCP") &&
            json_get(listener_kinds(j, j->object, listener), routing_kind_name(KIND_TCP_ROUTE)))
            json_set_bool(j->a, port, "tcp", true);
        struct json *entry = job_append(j, port, "listeners");
        json_set_str(j->a, entry, "host", json_path_str(listener, "hostname"));
        json_set_cstr(j->a, entry, "scope", listener_scope(j, j->object, listener));
    }
}

/* ---- owners ---- */

static void add_node_address(struct job *j, const struct net_addr *addr)
{
    char text[NET_ADDR_TEXT];
    if (addr->family)
        json_append(j->a, json_array_at(j->a, j->set, "nodes"),
                    json_new_cstr(j->a, job_text(j, "%s/%d", net_addr_format(addr, false, text),
                                                 addr->family == 4 ? 32 : 128)));
}

static void dedicate(struct job *j)
{
    j->scope = scope_of(j, j->object, "");
    j->requests = requests_of(j, j->object);
    requests_check(j);
    dedicated_services_check(j);
    json_array_at(j->a, j->set, "nodes");
    for (const struct routing_node *const *n = nodes_all(j); n && *n; n++)
        for (int i = 0; i < 2; i++) {
            add_node_address(j, &(*n)->internal[i]);
            add_node_address(j, &(*n)->external[i]);
        }
}

enum placement gateway_placement(const struct json *gateway)
{
    const struct json *condition = condition_find(gateway, SHARED_CONDITION);
    if (!condition)
        return PLACEMENT_UNDECIDED;
    return str_is(json_path_str(condition, "reason"), DEDICATED_REASON) ? PLACEMENT_DEDICATED
                                                                        : PLACEMENT_NODES;
}

/* A mistyped value must not expose anything at the nodes' addresses. */
static enum placement annotated(struct job *j, const struct json *object)
{
    const struct str value = annotation_of(object, DEDICATED_ADDRESS);
    if (!value.n || str_is(value, "nodes"))
        return value.n ? PLACEMENT_NODES : PLACEMENT_UNDECIDED;
    if (!str_is(value, "dedicated"))
        job_problem(j, job_text(j,
                                DEDICATED_ADDRESS
                                " of the %s must be dedicated or nodes, and is taken as dedicated",
                                json_path_cstr(object, "kind")));
    return PLACEMENT_DEDICATED;
}

/* Of a Gateway without the condition: one that this controller has seen before stays where it is.
 */
static enum placement former_placement(struct job *j)
{
    const struct json *set = stored_set(j);
    if (set)
        return json_get(set, "nodes") ? PLACEMENT_DEDICATED : PLACEMENT_NODES;
    return json_get(condition_find(j->object, "Accepted"), "observedGeneration") &&
                   !json_count(json_path(j->object, "status.addresses"))
               ? PLACEMENT_NODES
               : PLACEMENT_UNDECIDED;
}

static bool class_names_balancer(const struct json *class)
{
    return annotation_of(class, DEDICATED_CLASS).n || annotation_of(class, DEDICATED_ANNOTATIONS).n;
}

static enum placement default_placement(struct job *j)
{
    const enum placement of_class = annotated(j, j->class);
    JSON_EACH (annotation, json_path(j->object, "spec.infrastructure.annotations"))
        if (matches_any(annotation->key, BALANCER_ANNOTATIONS))
            return PLACEMENT_DEDICATED;
    if (of_class)
        return of_class;
    JSON_EACH (pool, job_list(j, KIND_POOL, ""))
        if (!json_path_bool(pool, "spec.onRequest", false))
            return PLACEMENT_DEDICATED;
    return class_names_balancer(j->class) ? PLACEMENT_DEDICATED : PLACEMENT_NODES;
}

static void report_sharing(struct job *j, bool intended)
{
    const char *other = claim_first_user(j, NODE_ADDRESSES, true);
    if (!other) {
        gateway_condition_set(j, j->status, SHARED_CONDITION, false, "NodeAddresses",
                              "The Gateway is alone at the nodes' addresses");
        return;
    }
    const char *message =
        job_text(j,
                 "The Gateway shares the nodes' addresses with %s, so whoever reaches one reaches "
                 "the routes of both. For an address of its own, set spec.addresses, or create an "
                 "AddressPool and annotate the Gateway with " DEDICATED_ADDRESS "=dedicated",
                 other);
    gateway_condition_set(j, j->status, SHARED_CONDITION, true, "NodeAddresses", message);
    if (!intended)
        job_problem(j, message);
}

void gateway_place(struct job *j)
{
    const enum placement asked = annotated(j, j->object);
    enum placement p =
        json_count(json_path(j->object, "spec.addresses")) ? PLACEMENT_DEDICATED : asked;
    if (asked && asked != p)
        job_problem(j, DEDICATED_ADDRESS " is ignored because spec.addresses is set");
    p = p ? p : gateway_placement(j->object);
    p = p ? p : former_placement(j);
    p = p ? p : default_placement(j);
    if (p == PLACEMENT_NODES) {
        report_sharing(j, asked == PLACEMENT_NODES);
        if (json_count(json_path(j->object, "spec.infrastructure.annotations")))
            job_problem(j,
                        "spec.infrastructure.annotations are ignored at the nodes' addresses: to "
                        "apply them, annotate the Gateway with " DEDICATED_ADDRESS "=dedicated");
        return;
    }
    dedicate(j);
    gateway_condition_set(j, j->status, SHARED_CONDITION, false, DEDICATED_REASON,
                          "The Gateway's routes are served only at its own addresses");
}

static bool class_is_dedicated(const struct json *class)
{
    const struct str value = annotation_of(class, DEDICATED_ADDRESS);
    return value.n ? !str_is(value, "nodes") : class_names_balancer(class);
}

void ingress_class_job(struct job *j)
{
    if (!str_is(json_path_str(j->object, "spec.controller"), ROUTING_CONTROLLER) ||
        !class_is_dedicated(j->object))
        return;
    j->class = j->object;
    dedicate(j);
    set_add_port(j, class_port(j, INGRESS_ANNOTATION "http-port", 80));
    set_add_port(j, class_port(j, INGRESS_ANNOTATION "https-port", 443));
    const struct verdict v =
        requests_granted(j, j->object, j->requests, json_new(j->a, JSON_ARRAY));
    if (v.reason && !cstr_eq(v.reason, "Pending"))
        job_problem(j, v.message);
}

struct json *ingress_at_nodes(struct job *j, const struct json *set)
{
    struct json *balancer = json_new(j->a, JSON_OBJECT);
    JSON_EACH (address, nodes_addresses_with_ports(j, json_get(set, "ports")))
        job_copy(j, job_append(j, balancer, "ingress"), "ip", address);
    return balancer;
}

struct json *ingress_place(struct job *j)
{
    const struct json *former = j->class ? NULL : json_get(stored_set(j), "loadBalancer");
    struct json *balancer = json_new(j->a, JSON_OBJECT), *addresses = json_new(j->a, JSON_ARRAY);
    if (former)
        return json_clone(j->a, former);
    if (!j->class)
        return ingress_at_nodes(j, stored_set(j));
    if (!class_is_dedicated(j->class))
        return NULL;
    j->scope = scope_of(j, j->class, "");
    requests_granted(j, j->class, requests_of(j, j->class), addresses);
    if (json_count(addresses))
        json_set(j->a, balancer, "ingress", addresses);
    job_copy(j, j->set, "loadBalancer", balancer); /* to clear the status when the class changes */
    return balancer;
}
