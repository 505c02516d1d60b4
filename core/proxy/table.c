/* Rules of one Service from its EndpointSlices. See table.h. */
#include "proxy/table.h"

#include <stdlib.h>

#include "client/dns_endpoints.h"
#include "client/node_balancer.h"
#include "port/address_pool.h"
#include "port/endpoint_address.h"
#include "proxy/frontends.h"

#define SOURCE_RANGES "service.beta.kubernetes.io/load-balancer-source-ranges"

struct backends {
    struct net_addr *at;
    size_t count, size;
};

struct context {
    struct table_input *in;
    const struct json *service, *port;
    const struct json *const *slices;
    size_t slice_count;
    bool is_dns; /* the Service kube-dns, while this node serves its address */
};

static int add_backend(struct arena *a, struct backends *b, const struct net_addr *addr)
{
    if (b->count == b->size) {
        size_t size = b->size ? b->size * 2 : 8;
        struct net_addr *at = arena_alloc(a, size * sizeof *at);
        if (!at)
            return -E_NOMEM;
        if (b->count)
            memcpy(at, b->at, b->count * sizeof *at);
        b->at = at;
        b->size = size;
    }
    b->at[b->count++] = *addr;
    return 0;
}

/* A list without the field means that nothing is known against the endpoint. */
static bool usable(const struct json *endpoint, bool terminating_too)
{
    const struct json *c = json_get(endpoint, "conditions");
    if (!terminating_too)
        return json_bool(json_get(c, "ready"), true);
    return json_bool(json_get(c, "serving"), true) && json_bool(json_get(c, "terminating"), false);
}

static uint16_t port_in_slice(const struct json *slice, const struct json *port)
{
    for (struct json *p = json_first(json_get(slice, "ports")); p; p = p->next)
        if (cstr_eq(json_path_cstr(p, "name"), json_path_cstr(port, "name")) &&
            cstr_eq(json_path_cstr(p, "protocol"), json_path_cstr(port, "protocol")))
            return (uint16_t)json_path_i64(p, "port", 0);
    return 0;
}

struct choice {
    uint8_t family;
    bool local, terminating;
    const char *hints, *name; /* only endpoints whose list of hints has the name; NULL: all */
};

static bool has_name(const struct json *hints, const char *name)
{
    for (const struct json *j = json_first(hints); j; j = j->next)
        if (cstr_eq(json_path_cstr(j, "name"), name))
            return true;
    return false;
}

/* -E_NOT_FOUND: an endpoint lacks the hints, so those of the others do not count. */
static int collect_from(const struct context *c, const struct json *slice, const struct choice *by,
                        struct backends *out)
{
    uint16_t number = c->is_dns && dns_slice_is_of_nodes(slice) ? 0 : port_in_slice(slice, c->port);
    struct json *e = number ? json_first(json_get(slice, "endpoints")) : NULL;
    int rc = 0;
    for (; e && rc == 0; e = e->next) {
        struct net_addr addr;
        if (!usable(e, by->terminating) ||
            (by->local && !cstr_eq(json_path_cstr(e, "nodeName"), c->in->node_name)) ||
            !endpoint_address_parse(json_path_str(slice, "addressType"), json_str(json_first(json_get(e, "addresses"))), &addr) ||
            addr.family != by->family)
            continue;
        addr.port = number;
        if (by->hints && !json_count(json_path(e, by->hints)))
            rc = -E_NOT_FOUND;
        else if (!by->hints || has_name(json_path(e, by->hints), by->name))
            rc = add_backend(c->in->arena, out, &addr);
    }
    return rc;
}

/* An endpoint may be in two slices for a while, and slices come in any order. */
static void sort_unique(struct backends *b)
{
    size_t kept = 0;
    if (b->count)
        qsort(b->at, b->count, sizeof *b->at, frontends_compare_backends);
    for (size_t i = 0; i < b->count; i++)
        if (!kept || frontends_compare_backends(&b->at[kept - 1], &b->at[i]))
            b->at[kept++] = b->at[i];
    b->count = kept;
}

/* The first of these that there are: ready endpoints that are meant for this node, for its zone (KEP-3015,
 * KEP-2433), any ready ones, those that terminate but still serve (KEP-1669). A local policy knows no hints. */
static int collect(const struct context *c, uint8_t family, bool local, struct backends *out)
{
    const struct choice choices[] = {{family, false, false, "hints.forNodes", c->in->node_name},
                                     {family, false, false, "hints.forZones", c->in->node.zone},
                                     {family, local, false, NULL, NULL},
                                     {family, local, true, NULL, NULL}};
    *out = (struct backends){0};
    for (size_t k = 0; k < sizeof choices / sizeof choices[0] && !out->count; k++) {
        int rc = 0;
        for (size_t i = 0; i < c->slice_count && rc == 0 && choices[k].local == local; i++)
            rc = collect_from(c, c->slices[i], &choices[k], out);
        if (rc == -E_NOT_FOUND)
            out->count = 0;
        else if (rc < 0)
            return rc;
    }
    sort_unique(out);
    return 0;
}

void table_node_read(const struct json *node, struct table_node *ret_node)
{
    struct net_addr addr;
    *ret_node = (struct table_node){0};
    const struct json *zone = json_get(json_path(node, "metadata.labels"), "topology.kubernetes.io/zone");
    if (!str_copy(ret_node->zone, sizeof ret_node->zone, json_str(zone)))
        ret_node->zone[0] = 0; /* not a label value */
    for (const struct json *j = json_first(json_path(node, "status.addresses")); j; j = j->next)
        if (cstr_eq(json_path_cstr(j, "type"), "InternalIP") &&
            net_addr_parse(json_path_str(j, "address"), false, &addr) == 0 && !ret_node->addrs[addr.family == 6].family)
            ret_node->addrs[addr.family == 6] = addr;
}

/* ---- rules ---- */

static int append(struct table_input *in, const struct rules_service *rule)
{
    if (in->service_count == in->service_size) {
        size_t size = in->service_size ? in->service_size * 2 : 32;
        struct rules_service *at = arena_alloc(in->arena, size * sizeof *at);
        if (!at)
            return -E_NOMEM;
        if (in->service_count)
            memcpy(at, in->services, in->service_count * sizeof *at);
        in->services = at;
        in->service_size = size;
    }
    in->services[in->service_count++] = *rule;
    return 0;
}

int table_add_host_port(struct table_input *in, const struct rules_host_port *port)
{
    struct net_addr *to = arena_alloc(in->arena, sizeof *to);
    if (!to)
        return -E_NOMEM;
    struct net_addr at = port->at;
    at.family = port->to.family;
    *to = port->to;
    return append(in, &(struct rules_service){.protocol = port->protocol, .vip = at, .node_port = !port->at.family,
                                              .host_port = true, .backends = to, .backend_count = 1});
}

/* Where a rule is reached, and from where. */
enum reach {
    REACH_CLUSTER,  /* a cluster address */
    REACH_OUTSIDE,  /* a node port or external address */
    REACH_BALANCER, /* the address of a load balancer */
};

bool table_is_from_pool(const struct json *service)
{
    for (const struct json *j = json_first(json_path(service, "status.conditions")); j; j = j->next)
        if (cstr_eq(json_path_cstr(j, "type"), ADDRESS_POOL_CONDITION))
            return cstr_eq(json_path_cstr(j, "status"), "True");
    return false;
}

/* The older annotation is for whoever provides the load balancer, and yields to the field. */
static const struct json *source_ranges(const struct context *c)
{
    struct arena *a = c->in->arena;
    const struct json *field = json_path(c->service, "spec.loadBalancerSourceRanges");
    struct str rest = json_str(json_get(json_path(c->service, "metadata.annotations"), SOURCE_RANGES)), part;
    if (json_count(field) || !rest.n || !(c->in->at_node.addr_count || table_is_from_pool(c->service)))
        return field;
    struct json *list = json_new(a, JSON_ARRAY);
    while (str_split(&rest, ',', &part))
        json_append(a, list, json_new_str(a, part));
    return list;
}

static int read_sources(const struct context *c, struct rules_service *rule)
{
    const struct json *list = source_ranges(c);
    struct net_prefix *at = arena_alloc(c->in->arena, (json_count(list) + 1) * sizeof *at);
    if (!at || c->in->arena->failed)
        return -E_NOMEM;
    rule->sources = at;
    for (struct json *j = json_first(list); j; j = j->next)
        if (net_prefix_parse(str_trim(json_str(j)), at) == 0)
            at++, rule->source_count++;
    return 0;
}

static int add_rule(const struct context *c, const struct net_addr *vip, bool node_port, enum reach reach)
{
    const struct json *spec = json_get(c->service, "spec");
    const char *policy = json_path_cstr(spec, reach == REACH_CLUSTER ? "internalTrafficPolicy" : "externalTrafficPolicy");
    bool sticky = cstr_eq(json_path_cstr(spec, "sessionAffinity"), "ClientIP"), local = cstr_eq(policy, "Local");
    struct backends b, inside = {0};
    struct rules_service rule = {
        .protocol = rules_protocol_of(json_path_cstr(c->port, "protocol")),
        .vip = *vip,
        .node_port = node_port,
        .masquerade = reach != REACH_CLUSTER && !local,
        .cluster_address = reach == REACH_CLUSTER,
        .ipvs = c->in->ipvs && !node_port,
        .local = reach != REACH_CLUSTER && local,
        .affinity_s = sticky ? (uint32_t)json_path_i64(spec, "sessionAffinityConfig.clientIP.timeoutSeconds", 10800) : 0,
    };
    int rc = collect(c, vip->family, local, &b);
    if (rc == 0 && (rule.local || (local && !b.count)))
        rc = collect(c, vip->family, false, &inside);
    if (rc == 0 && reach == REACH_BALANCER)
        rc = read_sources(c, &rule);
    rule.backends = b.at;
    rule.backend_count = b.count;
    rule.inside = inside.at;
    rule.inside_count = rule.local ? inside.count : 0;
    rule.silent = !b.count && inside.count;
    return rc < 0 ? rc : append(c->in, &rule);
}

bool table_has_family(const struct json *service, uint8_t family)
{
    const struct json *list = json_path(service, "spec.ipFamilies");
    for (const struct json *j = json_first(list); j; j = j->next)
        if (cstr_eq(json_cstr(j), family == 6 ? "IPv6" : "IPv4"))
            return true;
    return !json_count(list) && family == 4;
}

static int add_vip(const struct context *c, struct str ip, enum reach reach)
{
    struct net_addr vip;
    if (net_addr_parse(ip, false, &vip) < 0 || !table_has_family(c->service, vip.family))
        return 0;
    if (net_addr_same_ip(&vip, &c->in->dns_addr) && !(c->in->dns_delegated && reach == REACH_CLUSTER))
        return 0;
    if (net_addr_same_ip(&vip, &(struct net_addr){.family = vip.family}))
        return 0; /* no packet goes there, and in the kernel's maps it stands for the node's ports */
    vip.port = (uint16_t)json_path_i64(c->port, "port", 0);
    return add_rule(c, &vip, false, reach);
}

/* ipMode Proxy: the balancer ends connections itself, and must be asked also by those within. */
static int add_balancers(const struct context *c)
{
    struct json *in = json_first(json_path(c->service, "status.loadBalancer.ingress"));
    int rc = 0;
    if (!cstr_eq(json_path_cstr(c->service, "spec.type"), "LoadBalancer"))
        return 0;
    for (; in && rc == 0; in = in->next)
        if (json_path_str(in, "ip").n && !cstr_eq(json_path_cstr(in, "ipMode"), "Proxy"))
            rc = add_vip(c, json_path_str(in, "ip"), REACH_BALANCER);
    return rc;
}

static int add_at_node(const struct context *c)
{
    char name[PORT_NAME_BYTES], ip[NET_ADDR_TEXT];
    int rc = 0;
    for (size_t i = 0; i < c->in->at_node.addr_count && rc == 0; i++)
        if (port_list_has(c->in->at_node.ports, str_of(port_name_of(c->port, name))))
            rc = add_vip(c, str_of(net_addr_format(&c->in->at_node.addrs[i], false, ip)), REACH_BALANCER);
    return rc;
}

/* IPVS needs an address, so it has the port on the InternalIP only, and the packet filter on the others. */
static int add_node_port(const struct context *c, uint8_t family)
{
    const struct net_addr any = {.family = family, .port = (uint16_t)json_path_i64(c->port, "nodePort", 0)};
    struct net_addr own = c->in->node.addrs[family == 6];
    if (!any.port || !table_has_family(c->service, family))
        return 0;
    own.port = any.port;
    int rc = add_rule(c, &any, true, REACH_OUTSIDE);
    return rc == 0 && c->in->ipvs && own.family ? add_rule(c, &own, false, REACH_OUTSIDE) : rc;
}

static int add_port(struct context *c)
{
    const struct json *spec = json_get(c->service, "spec");
    int rc = 0;
    if (c->in->only_at_node)
        return add_at_node(c);

    struct json *ip = json_first(json_get(spec, "clusterIPs"));
    if (!ip)
        rc = add_vip(c, json_path_str(spec, "clusterIP"), REACH_CLUSTER);
    for (; ip && rc == 0; ip = ip->next)
        rc = add_vip(c, json_str(ip), REACH_CLUSTER);
    if (rc == 0)
        rc = add_balancers(c); /* first: an address that is both keeps its source ranges */
    if (rc == 0)
        rc = add_at_node(c);
    for (ip = json_first(json_get(spec, "externalIPs")); ip && rc == 0; ip = ip->next)
        rc = add_vip(c, json_str(ip), REACH_OUTSIDE);
    if (rc == 0)
        rc = add_node_port(c, 4);
    return rc < 0 ? rc : add_node_port(c, 6);
}

/* A user's name server gets the queries while it has an endpoint; otherwise the node's own does. */
static int check_dns_delegation(struct context *c)
{
    const bool local = cstr_eq(json_path_cstr(c->service, "spec.internalTrafficPolicy"), "Local");
    struct backends b = {0};
    int rc = 0;
    if (!c->in->dns_addr.family || c->in->only_at_node ||
        !cstr_eq(json_path_cstr(c->service, "metadata.namespace"), "kube-system") ||
        !cstr_eq(json_path_cstr(c->service, "metadata.name"), "kube-dns"))
        return 0;
    c->is_dns = true;
    for (c->port = json_first(json_path(c->service, "spec.ports")); c->port && rc == 0 && !b.count; c->port = c->port->next)
        if (json_path_i64(c->port, "port", 0) == c->in->dns_addr.port)
            rc = collect(c, c->in->dns_addr.family, local, &b);
    c->in->dns_delegated = b.count > 0;
    return rc;
}

int table_add(struct table_input *in, const struct json *service, const struct json *const *slices,
              size_t slice_count)
{
    struct context c = {.in = in, .service = service, .slices = slices, .slice_count = slice_count};
    int rc = 0;
    if (cstr_eq(json_path_cstr(service, "spec.type"), "ExternalName") ||
        cstr_eq(json_path_cstr(service, "spec.clusterIP"), "None") ||
        json_get(json_path(service, "metadata.labels"), "service.kubernetes.io/service-proxy-name"))
        return 0;
    rc = check_dns_delegation(&c);
    for (struct json *p = json_first(json_path(service, "spec.ports")); p && rc == 0; p = p->next) {
        c.port = p;
        rc = add_port(&c);
    }
    return rc;
}
