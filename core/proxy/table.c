/* Rules of one Service from its EndpointSlices. See table.h. */
#include "proxy/table.h"

#include <stdlib.h>

struct backends {
    struct net_addr *at;
    size_t count, size;
};

struct context {
    struct table_input *in;
    const struct json *service, *port;
    const struct json *const *slices;
    size_t slice_count;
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

static int collect_from(const struct context *c, const struct json *slice, uint8_t family,
                        bool local_only, bool terminating, struct backends *out)
{
    uint16_t number = port_in_slice(slice, c->port);
    struct json *e = number ? json_first(json_get(slice, "endpoints")) : NULL;
    int rc = 0;
    for (; e && rc == 0; e = e->next) {
        struct net_addr addr;
        if (!usable(e, terminating) ||
            (local_only && !cstr_eq(json_path_cstr(e, "nodeName"), c->in->node_name)) ||
            net_addr_parse(json_str(json_first(json_get(e, "addresses"))), false, &addr) < 0 ||
            addr.family != family)
            continue;
        addr.port = number;
        rc = add_backend(c->in->arena, out, &addr);
    }
    return rc;
}

static int by_address(const void *a, const void *b)
{
    const struct net_addr *x = a, *y = b;
    int order = memcmp(x->ip, y->ip, sizeof x->ip);
    return order ? order : x->port - y->port;
}

/* An endpoint may be in two slices for a while, and slices come in any order. */
static void sort_unique(struct backends *b)
{
    size_t kept = 0;
    if (b->count)
        qsort(b->at, b->count, sizeof *b->at, by_address);
    for (size_t i = 0; i < b->count; i++)
        if (!kept || by_address(&b->at[kept - 1], &b->at[i]))
            b->at[kept++] = b->at[i];
    b->count = kept;
}

/* Ready endpoints; when there is none, those that terminate but still serve (KEP-1669). */
static int collect(const struct context *c, uint8_t family, bool local_only, struct backends *out)
{
    int rc = 0;
    *out = (struct backends){0};
    for (int terminating = 0; terminating < 2 && out->count == 0; terminating++)
        for (size_t i = 0; i < c->slice_count && rc == 0; i++)
            rc = collect_from(c, c->slices[i], family, local_only, terminating, out);
    sort_unique(out);
    return rc;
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
    *to = port->to;
    return append(in, &(struct rules_service){.protocol = port->protocol, .vip = port->at, .node_port = !port->at.family,
                                              .backends = to, .backend_count = 1});
}

/* Where a rule is reached, and from where. */
enum reach {
    REACH_CLUSTER,  /* a cluster address */
    REACH_OUTSIDE,  /* a node port or external address */
    REACH_BALANCER, /* the address of a load balancer */
};

static int read_sources(const struct context *c, struct rules_service *rule)
{
    const struct json *list = json_path(c->service, "spec.loadBalancerSourceRanges");
    struct net_prefix *at = arena_alloc(c->in->arena, (json_count(list) + 1) * sizeof *at);
    if (!at)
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
        .local = reach != REACH_CLUSTER && local,
        .affinity_s = sticky ? (uint32_t)json_path_i64(spec, "sessionAffinityConfig.clientIP.timeoutSeconds", 10800) : 0,
    };
    int rc = collect(c, vip->family, local, &b);
    if (rc == 0 && rule.local)
        rc = collect(c, vip->family, false, &inside);
    if (rc == 0 && reach == REACH_BALANCER)
        rc = read_sources(c, &rule);
    rule.backends = b.at;
    rule.backend_count = b.count;
    rule.inside = inside.at;
    rule.inside_count = inside.count;
    return rc < 0 ? rc : append(c->in, &rule);
}

static int add_vip(const struct context *c, struct str ip, enum reach reach)
{
    struct net_addr vip;
    if (net_addr_parse(ip, false, &vip) < 0 || net_addr_same_ip(&vip, &c->in->dns_addr))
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

static int add_port(struct context *c)
{
    const struct json *spec = json_get(c->service, "spec");
    const struct net_addr node = {.family = 4, .port = (uint16_t)json_path_i64(c->port, "nodePort", 0)};
    int rc = 0;

    struct json *ip = json_first(json_get(spec, "clusterIPs"));
    if (!ip)
        rc = add_vip(c, json_path_str(spec, "clusterIP"), REACH_CLUSTER);
    for (; ip && rc == 0; ip = ip->next)
        rc = add_vip(c, json_str(ip), REACH_CLUSTER);
    if (rc == 0)
        rc = add_balancers(c); /* first: an address that is both keeps its source ranges */
    for (ip = json_first(json_get(spec, "externalIPs")); ip && rc == 0; ip = ip->next)
        rc = add_vip(c, json_str(ip), REACH_OUTSIDE);
    return rc < 0 || !node.port ? rc : add_rule(c, &node, true, REACH_OUTSIDE);
}

int table_add(struct table_input *in, const struct json *service, const struct json *const *slices,
              size_t slice_count)
{
    struct context c = {.in = in, .service = service, .slices = slices, .slice_count = slice_count};
    int rc = 0;
    if (cstr_eq(json_path_cstr(service, "spec.type"), "ExternalName") ||
        cstr_eq(json_path_cstr(service, "spec.clusterIP"), "None"))
        return 0;
    for (struct json *p = json_first(json_path(service, "spec.ports")); p && rc == 0; p = p->next) {
        c.port = p;
        rc = add_port(&c);
    }
    return rc;
}
