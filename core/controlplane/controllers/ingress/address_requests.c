/*
 * The addresses that an owner asks for, and what became of them. See dedicated.h.
 *
 * A load balancer grants an address. In a cluster without an AddressPool, a requested one is also
 * an external IP of the Service if its requester may set those. That works wherever the network
 * delivers it to a node. No owner can have an address of a node, a pod or another Service.
 */
#include "controlplane/controllers/ingress/dedicated.h"
#include "kube/machine_api/address_pool.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"

#define BY_ADDRESS "routing-address"
enum { NAME_PART = 32, DIGEST_PART = 10 };

static bool is_gateway(const struct json *owner)
{
    return str_is(json_path_str(owner, "kind"), "Gateway");
}

static void add_request(struct job *j, const struct json *owner, struct json *requests,
                        struct str value)
{
    const bool permitted = !is_gateway(owner) || gateway_address_is_permitted(owner, value);
    char text[NET_ADDR_TEXT];
    struct net_addr addr;
    const bool valid = value.n && net_addr_parse(value, false, &addr) == 0;
    if (valid)
        value = str_of(net_addr_format(&addr, false, text));
    JSON_EACH (other, valid ? requests : NULL)
        if (str_eq(json_path_str(other, "ip"), value))
            return;
    if (json_count(requests) == DEDICATED_REQUESTS) {
        job_problem(j, job_text(j, "Only the first %d addresses are used", DEDICATED_REQUESTS));
        return;
    }
    struct json *request = json_append(j->a, requests, json_new(j->a, JSON_OBJECT));
    json_set_bool(j->a, request, "permitted", permitted);
    if (value.n)
        json_set_str(j->a, request, "ip", value);
    if (value.n &&
        (!valid || net_addr_is_local(&addr) || addr.ip[0] >= (addr.family == 4 ? 224 : 255)))
        json_set_cstr(j->a, request, "refused",
                      "is not a unicast IP address that clients can reach");
}

struct json *requests_of(struct job *j, const struct json *owner)
{
    struct json *requests = json_new(j->a, JSON_ARRAY);
    struct str listed = annotation_of(owner, DEDICATED_ADDRESS), value;
    JSON_EACH (address, json_path(owner, "spec.addresses"))
        add_request(j, owner, requests, json_path_str(address, "value"));
    while (!is_gateway(owner) && !str_is(listed, "dedicated") && str_split(&listed, ',', &value))
        if ((value = str_trim(value)).n)
            add_request(j, owner, requests, value);
    if (!json_count(requests))
        add_request(j, owner, requests, STR(""));
    return requests;
}

const char *request_namespace(const struct json *owner)
{
    return is_gateway(owner) ? json_path_cstr(owner, "metadata.namespace") : ROUTE_SET_NAMESPACE;
}

const char *request_service_name(struct job *j, const struct json *owner, uint32_t index)
{
    char part[NAME_PART];
    const struct str name = json_path_str(owner, "metadata.name"); /* the digest makes it unique */
    STR_MUST_COPY(part, sizeof part, str_make(name.p, name.n < NAME_PART ? name.n : NAME_PART - 1));
    for (char *dot = part; (dot = strchr(dot, '.'));)
        *dot = '-';
    const char *digest = hashed_name(j, "", json_path_str(owner, "metadata.uid"));
    return job_text(j, "%s-%s%.*s-%u", is_gateway(owner) ? "gateway" : "class", part, DIGEST_PART,
                    digest, index);
}

struct json *request_service(struct job *j, const struct json *owner, uint32_t index)
{
    return job_get(j, KIND_SERVICE, request_namespace(owner),
                   request_service_name(j, owner, index));
}

/* ---- who else has an address ---- */

static void emit_address(struct str value, void (*emit)(void *, const char *), void *arg)
{
    char text[sizeof "Address/" + NET_ADDR_TEXT] = "Address/";
    struct net_addr addr;
    if (net_addr_parse(value, false, &addr) < 0)
        return;
    net_addr_format(&addr, false, text + strlen(text));
    emit(arg, text);
}

static void index_addresses(const struct json *service, void (*emit)(void *, const char *),
                            void *arg)
{
    JSON_EACH (ip, json_path(service, "spec.clusterIPs"))
        emit_address(json_str(ip), emit, arg);
    JSON_EACH (ip, json_path(service, "spec.externalIPs"))
        emit_address(json_str(ip), emit, arg);
    JSON_EACH (ingress, json_path(service, "status.loadBalancer.ingress"))
        emit_address(json_path_str(ingress, "ip"), emit, arg);
}

static void wake(void *routing, const char *what)
{
    routing_wake(routing, what);
}

void address_users_wake(struct routing *r, const struct json *service)
{
    index_addresses(service, wake, r);
}

static bool has_external(const struct json *service, const struct json *ip)
{
    return ip && json_equal(json_first(json_path(service, "spec.externalIPs")), ip);
}

static bool has_balanced(const struct json *service, const struct json *ip)
{
    JSON_EACH (ingress, json_path(service, "status.loadBalancer.ingress"))
        if (json_equal(json_get(ingress, "ip"), ip))
            return true;
    return false;
}

bool request_is_external(struct job *j, const struct json *request, const struct json *service)
{
    const struct json *ip = json_get(request, "ip");
    return ip && json_path_bool(request, "permitted", false) &&
           !annotation_of(j->class, DEDICATED_CLASS).n && !has_balanced(service, ip) &&
           (has_external(service, ip) || !json_count(job_list(j, KIND_POOL, "")));
}

struct search {
    struct job *job;
    const struct json *ip, *own;
    bool external, taken;
};

static const char *age_of(struct job *j, const struct json *service)
{
    return job_text(j, "%s %s", json_path_cstr(service, "metadata.creationTimestamp"),
                    json_path_cstr(service, "metadata.uid"));
}

/* An address stays with the Service that has it, unless two owners took it at once. Between
 * Services that both want it from a load balancer, that one decides. */
static bool find_user(void *ctx, struct object *o)
{
    struct search *s = ctx;
    struct arena scratch CLEANUP_ARENA = {0};
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    const struct json *other = object_read(o, &scratch);
    s->job->a->failed |= !other;
    if (cstr_eq(o->uid, json_path_cstr(s->own, "metadata.uid")))
        return true;
    if (has_external(s->own, s->ip))
        s->taken = json_get(json_path(other, "metadata.labels"), DEDICATED_LABEL) &&
                   strcmp(age_of(s->job, other), age_of(s->job, s->own)) < 0;
    else
        s->taken = s->external || !has_balanced(other, s->ip);
    return !s->taken;
}

static bool is_of_service(struct job *j, const struct json *request, const struct json *own)
{
    struct search s = {.job = j,
                       .ip = json_get(request, "ip"),
                       .own = own,
                       .external = request_is_external(j, request, own)};
    const char *value = job_text(j, "Address/%s", json_cstr(s.ip));
    struct cache *services = job_cache(j, KIND_SERVICE);
    if (!services || has_balanced(own, s.ip))
        return false;
    if (!j->routing->indexes_addresses)
        j->routing->indexes_addresses = cache_index_add(services, BY_ADDRESS, index_addresses) == 0;
    j->a->failed |= !j->routing->indexes_addresses;
    job_depend(j, value);
    if (!j->a->failed)
        cache_index_each(services, BY_ADDRESS, value, find_user, &s);
    return s.taken;
}

static const char *node_conflict(struct job *j, struct str ip)
{
    struct net_addr addr;
    if (net_addr_parse(ip, false, &addr) < 0)
        return NULL;
    const bool six = addr.family == 6;
    for (const struct routing_node *const *n = nodes_all(j); n && *n; n++) {
        if (net_addr_same_ip(&addr, &(*n)->internal[six]) ||
            net_addr_same_ip(&addr, &(*n)->external[six]))
            return "belongs to a node";
        if ((*n)->pods[six].addr.family && net_prefix_contains(&(*n)->pods[six], &addr))
            return "is in the pod CIDR";
    }
    return NULL;
}

void requests_check(struct job *j)
{
    uint32_t index = 0;
    for (struct json *r = json_first(j->requests); r; r = r->next, index++) {
        if (!json_get(r, "ip") || json_get(r, "refused"))
            continue;
        const char *why = node_conflict(j, json_path_str(r, "ip"));
        if (!why && is_of_service(j, r, request_service(j, j->object, index)))
            why = "belongs to a Service or another Gateway";
        if (why)
            json_set_cstr(j->a, r, "refused", why);
    }
}

/* ---- results ---- */

static struct verdict pending(struct job *j, const struct json *ip, const struct json *service)
{
    const struct json *condition = condition_find(service, ADDRESS_POOL_CONDITION);
    const char *title = job_text(j, "Service %s/%s", json_path_cstr(service, "metadata.namespace"),
                                 json_path_cstr(service, "metadata.name"));
    if (!service)
        return (struct verdict){"Pending", "The address has no Service yet: see the events"};
    if (str_is(json_path_str(condition, "status"), "False") &&
        str_eq(json_path_str(service, "spec.loadBalancerIP"), json_str(ip)))
        return (struct verdict){
            ip ? "AddressNotUsable" : "AddressNotAssigned",
            job_text(j, "%s has no address: %s", title, json_path_cstr(condition, "message"))};
    return (struct verdict){
        "Pending",
        job_text(j, "%s is waiting for an address from an AddressPool or another load balancer",
                 title)};
}

static struct verdict granted(struct job *j, const struct json *request, const struct json *service,
                              struct json *addresses)
{
    const struct json *ip = json_get(request, "ip");
    const uint32_t before = json_count(addresses);
    if (json_get(request, "refused"))
        return (struct verdict){"AddressNotUsable",
                                job_text(j, "%s %s: choose another address", json_cstr(ip),
                                         json_path_cstr(request, "refused"))};
    JSON_EACH (ingress, json_path(service, "status.loadBalancer.ingress")) {
        const char *member = json_path_str(ingress, "ip").n ? "ip" : "hostname";
        if (json_path_str(ingress, member).n && (!ip || json_equal(json_get(ingress, "ip"), ip)))
            job_copy(j, json_append(j->a, addresses, json_new(j->a, JSON_OBJECT)), member,
                     json_get(ingress, member));
    }
    if (json_count(addresses) > before)
        return (struct verdict){0};
    if (!has_external(service, ip))
        return pending(j, ip, service);
    job_copy(j, json_append(j->a, addresses, json_new(j->a, JSON_OBJECT)), "ip", ip);
    return (struct verdict){NULL, job_text(j,
                                           "No load balancer announces %s: route it to a serving "
                                           "node, or add it to an AddressPool",
                                           json_cstr(ip))};
}

struct verdict requests_granted(struct job *j, const struct json *owner,
                                const struct json *requests, struct json *addresses)
{
    struct verdict worst = {0};
    uint32_t index = 0;
    JSON_EACH (request, requests) {
        const struct verdict v = granted(j, request, request_service(j, owner, index++), addresses);
        if (v.reason ? !worst.reason || cstr_eq(worst.reason, "Pending") : !worst.message)
            worst = v;
    }
    return worst;
}
