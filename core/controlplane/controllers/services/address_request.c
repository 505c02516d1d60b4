/* Reads which address a Service requests, and decides which Services can share one. Source:
 * MetalLB's manual, "Usage". */
#include <inttypes.h>
#include <stdio.h>

#include "controlplane/controllers/services/load_balancer_int.h"
#include "lib/base/str_buffer.h"
#include "lib/port/rules.h"

#define POOL_ANNOTATION "machine.keelson.dev/address-pool"
#define METALLB(name)   "metallb.io/" name, "metallb.universe.tf/" name

/* The current name takes precedence, also if it is empty. NULL: it has neither. */
static const struct json *annotation(const struct json *service, const char *name,
                                     const char *former_name)
{
    const struct json *all = json_path(service, "metadata.annotations");
    return json_get(all, name) ? json_get(all, name) : json_get(all, former_name);
}

const char *address_request_sharing_key(const struct json *service)
{
    return json_cstr(annotation(service, METALLB("allow-shared-ip")));
}

const char *address_request_sharing_token(const char *key, char ret_token[LB_TOKEN_BYTES])
{
    STR_MUST_FORMAT(ret_token, LB_TOKEN_BYTES, LB_SHARING "%016" PRIx64, str_hash(str_of(key)));
    return ret_token;
}

static const char *canonical(struct arena *a, const struct net_addr *addr)
{
    char text[NET_ADDR_TEXT];
    const char *copy = arena_strdup(a, net_addr_format(addr, false, text));
    return copy ? copy : "";
}

/* It names one address. A Service of two families gets any address of the other. */
static void read_field(struct arena *a, const struct json *service, struct address_request *r)
{
    const char *text = json_path_cstr(service, "spec.loadBalancerIP");
    const bool six = balancer_family_count(service) == 2 ? strchr(text, ':') != NULL
                                                         : balancer_family(service, 0) == 6;
    struct net_addr addr;
    r->address_source = "spec.loadBalancerIP";
    r->address[six] = net_addr_parse(str_of(text), false, &addr) == 0 ? canonical(a, &addr) : text;
}

/* Returns what is wrong, or NULL. */
static const char *read_list(struct arena *a, const struct json *service, struct str list,
                             const char *ret_addresses[2])
{
    const char *found[2] = {"", ""};
    uint32_t count = 0;
    struct net_addr addr;
    struct str part;
    if (json_path_str(service, "spec.loadBalancerIP").n)
        return "cannot be combined with spec.loadBalancerIP: remove one of them";
    for (; str_split(&list, ',', &part); count++) {
        if (net_addr_parse(str_trim(part), false, &addr) < 0)
            return "must be a comma-separated list of IP addresses";
        found[addr.family == 6] = canonical(a, &addr);
    }
    bool matches = count == balancer_family_count(service);
    for (uint32_t i = 0; i < count && matches; i++)
        matches = *found[balancer_family(service, i) == 6];
    if (!matches)
        return "must have exactly one address for each of spec.ipFamilies";
    ret_addresses[0] = found[0];
    ret_addresses[1] = found[1];
    return NULL;
}

struct address_request address_request_read(struct arena *a, const struct json *service,
                                            bool with_metallb)
{
    const struct json *pool = json_get(json_path(service, "metadata.annotations"), POOL_ANNOTATION);
    const struct json *list = annotation(service, METALLB("loadBalancerIPs"));
    struct address_request r = {.address = {"", ""}, .sharing_key = ""};
    if (with_metallb && !json_str(pool).n)
        pool = annotation(service, METALLB("address-pool"));
    r.pool = json_cstr(pool);
    r.pool_source = pool ? pool->key.p : "";
    if (with_metallb)
        r.sharing_key = address_request_sharing_key(service);
    if (!with_metallb || !list || !json_str(list).n) {
        read_field(a, service, &r);
        return r;
    }
    const char *error = read_list(a, service, json_str(list), r.address);
    r.address_source = list->key.p;
    if (error)
        r.error = arena_printf(a, "The annotation %s %s", list->key.p, error);
    return r;
}

static void emit_address(const char *prefix, struct str ip, void (*emit)(void *, const char *),
                         void *arg)
{
    char text[NET_ADDR_TEXT], token[LB_TOKEN_BYTES];
    struct net_addr addr;
    if (net_addr_parse(str_trim(ip), false, &addr) == 0)
        emit(arg, balancer_token(prefix, str_of(net_addr_format(&addr, false, text)), token));
}

void address_request_index(const struct json *service, void (*emit)(void *, const char *),
                           void *arg)
{
    static const char *const lists[] = {"spec.clusterIPs", "spec.externalIPs"};
    struct str list = json_str(annotation(service, METALLB("loadBalancerIPs"))), part;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        for (const struct json *j = json_first(json_path(service, lists[i])); j; j = j->next)
            emit_address(LB_HOLDS, json_str(j), emit, arg);
    if (!cstr_eq(json_path_cstr(service, "spec.type"), "LoadBalancer"))
        return;
    emit_address(LB_REQUESTS, json_path_str(service, "spec.loadBalancerIP"), emit, arg);
    while (str_split(&list, ',', &part))
        emit_address(LB_REQUESTS, part, emit, arg);
    for (list = json_str(pinned_address_annotation(service)); str_split(&list, ',', &part);)
        emit_address(LB_REQUESTS, part, emit, arg);
}

bool address_request_is_specific(const struct address_request *r)
{
    return *r->pool || *r->address[0] || *r->address[1] || r->error;
}

/* Distinct for each protocol and number. */
static unsigned bit_of(const struct json *port)
{
    const enum rules_protocol protocol = rules_protocol_of(json_path_cstr(port, "protocol"));
    const unsigned row = protocol == RULES_TCP ? 0 : protocol == RULES_UDP ? 1 : 2;
    return row << 16 | (uint16_t)json_path_i64(port, "port", 0);
}

static bool have_common_port(const struct json *service, const struct json *other)
{
    uint8_t own[(3 << 16) / 8] = {0};
    for (const struct json *p = json_first(json_path(service, "spec.ports")); p; p = p->next)
        own[bit_of(p) / 8] |= (uint8_t)(1 << bit_of(p) % 8);
    for (const struct json *p = json_first(json_path(other, "spec.ports")); p; p = p->next)
        if (own[bit_of(p) / 8] >> bit_of(p) % 8 & 1)
            return true;
    return false;
}

/* The pods whose nodes announce the address; NULL: all nodes do. */
static const struct json *announcing_pods(const struct json *service)
{
    const struct json *selector = json_path(service, "spec.selector");
    return balancer_is_local(service) && json_count(selector) ? selector : NULL;
}

const char *address_request_conflict(const struct json *service, const struct json *other)
{
    const char *key = address_request_sharing_key(service);
    const struct json *pods = announcing_pods(service), *other_pods = announcing_pods(other);
    if (!*key || !cstr_eq(key, address_request_sharing_key(other)))
        return "to share it, give both the same annotation metallb.io/allow-shared-ip";
    if (have_common_port(service, other))
        return "they cannot share it, because they have a port in common";
    if (balancer_is_local(service) != balancer_is_local(other) ||
        ((pods || other_pods) && !json_equal(pods, other_pods)))
        return "to share it, both need externalTrafficPolicy Cluster, or Local and the same "
               "selector";
    return NULL;
}
