/* Rules of one Service from its EndpointSlices. See table.h. */
#include "node/service_proxy/table.h"


#include "kube/machine_api/dns_endpoints.h"
#include "kube/machine_api/node_balancer.h"
#include "kube/machine_api/address_pool.h"
#include "kube/machine_api/endpoint_address.h"
#include "node/service_proxy/backends.h"

#define SOURCE_RANGES "service.beta.kubernetes.io/load-balancer-source-ranges"

/* Where a rule is reached, and from where. */
enum reach {
    REACH_CLUSTER,  /* a cluster address */
    REACH_OUTSIDE,  /* a node port or external address */
    REACH_BALANCER, /* the address of a load balancer */
};

struct vip {
    struct net_addr addr;
    enum reach reach;
    bool at_node; /* only for the ports of at_node_ports */
};

struct context {
    struct table_input *in;
    const struct json *service, *port;
    struct backend_index backends;
    struct buf vips; /* struct vip */
    struct map at_node_ports, lost_node_ports;
    struct rules_items sources[2]; /* IPv4, IPv6 */
    struct map counted;            /* the addresses of the lists that count as entries */
};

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

bool table_is_from_pool(const struct json *service)
{
    for (const struct json *j = json_first(json_path(service, "status.conditions")); j; j = j->next)
        if (cstr_eq(json_path_cstr(j, "type"), ADDRESS_POOL_CONDITION))
            return cstr_eq(json_path_cstr(j, "status"), "True");
    return false;
}

bool table_has_source_ranges(const struct json *service)
{
    return json_count(json_path(service, "spec.loadBalancerSourceRanges")) ||
           json_str(json_get(json_path(service, "metadata.annotations"), SOURCE_RANGES)).n;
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

static int read_sources(struct context *c)
{
    const struct json *list = source_ranges(c);
    struct net_prefix *at = arena_alloc(c->in->arena, (json_count(list) + 1) * sizeof *at);
    if (!at || c->in->arena->failed)
        return -E_NOMEM;
    for (int six = 0; six < 2; six++) {
        c->sources[six].at = at;
        for (struct json *j = json_first(list); j; j = j->next)
            if (net_prefix_parse(str_trim(json_str(j)), at) == 0 && (at->addr.family == 6) == six)
                at++, c->sources[six].count++;
    }
    return 0;
}

/* The same for all addresses of a port, and after a restart. */
static uint32_t affinity_id(const struct context *c)
{
    const uint64_t parts[] = {str_hash_stable(json_path_str(c->service, "metadata.namespace")),
                              str_hash_stable(json_path_str(c->service, "metadata.name")),
                              str_hash_stable(json_path_str(c->port, "name"))};
    return (uint32_t)str_hash_stable(str_make(parts, sizeof parts));
}

static int count_entries(struct context *c, const struct rules_service *rule)
{
    c->in->entries += TABLE_RULE_ENTRIES;
    for (enum rules_list which = 0; which < RULES_LISTS; which++) {
        const struct rules_items items = rules_items(rule, which);
        const bool shared = !rule->ipvs || which != RULES_BACKENDS;
        void *counted = NULL;
        if (items.count && shared && map_set(&c->counted, str_make(&items, sizeof items), c, &counted) < 0)
            return -E_NOMEM;
        c->in->entries += counted ? 0 : items.count;
    }
    return c->in->entries > TABLE_ENTRIES_MAX ? -E_LIMIT : 0;
}

static int add_rule(struct context *c, const struct net_addr *vip, bool node_port, enum reach reach)
{
    const struct json *spec = json_get(c->service, "spec");
    const char *policy = json_path_cstr(spec, reach == REACH_CLUSTER ? "internalTrafficPolicy" : "externalTrafficPolicy");
    bool sticky = cstr_eq(json_path_cstr(spec, "sessionAffinity"), "ClientIP"), local = cstr_eq(policy, "Local");
    struct backends b = {0}, inside = {0};
    struct rules_service rule = {
        .protocol = rules_protocol_of(json_path_cstr(c->port, "protocol")),
        .vip = *vip,
        .node_port = node_port,
        .masquerade = reach != REACH_CLUSTER && !local,
        .cluster_address = reach == REACH_CLUSTER,
        .ipvs = c->in->ipvs && !node_port,
        .local = reach != REACH_CLUSTER && local,
        .affinity_s = sticky ? (uint32_t)json_path_i64(spec, "sessionAffinityConfig.clientIP.timeoutSeconds", 10800) : 0,
        .affinity_id = sticky ? affinity_id(c) : 0,
    };
    int rc = backends_of_port(&c->backends, c->port, vip->family, local, &b);
    if (rc == 0 && (rule.local || (local && !b.count)))
        rc = backends_of_port(&c->backends, c->port, vip->family, false, &inside);
    if (reach == REACH_BALANCER)
        rules_items_set(&rule, RULES_SOURCES, c->sources[vip->family == 6]);
    rule.backends = b.at;
    rule.backend_count = b.count;
    rule.inside = inside.at;
    rule.inside_count = rule.local ? inside.count : 0;
    rule.silent = !b.count && inside.count;
    if (rc == 0)
        rc = count_entries(c, &rule);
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

static void add_vip(struct context *c, struct str ip, enum reach reach, bool at_node)
{
    struct vip vip = {.reach = reach, .at_node = at_node};
    if ((c->in->only_at_node && !at_node) || net_addr_parse(ip, false, &vip.addr) < 0 ||
        !table_has_family(c->service, vip.addr.family))
        return;
    if (net_addr_same_ip(&vip.addr, &c->in->dns_addr) &&
        !(c->in->dns_delegated && reach == REACH_CLUSTER))
        return;
    if (net_addr_same_ip(&vip.addr, &(struct net_addr){.family = vip.addr.family}))
        return; /* no packet goes there, and in the kernel's maps it stands for the node's ports */
    buf_append(&c->vips, &vip, sizeof vip);
}

/* A load balancer's come before external IPs: an address that is both keeps its source ranges. */
static int read_vips(struct context *c)
{
    const struct json *spec = json_get(c->service, "spec"),
                      *j = json_first(json_get(spec, "clusterIPs"));
    char ip[NET_ADDR_TEXT];
    if (!j)
        add_vip(c, json_path_str(spec, "clusterIP"), REACH_CLUSTER, false);
    for (; j; j = j->next)
        add_vip(c, json_str(j), REACH_CLUSTER, false);
    if (cstr_eq(json_path_cstr(spec, "type"), "LoadBalancer"))
        j = json_first(json_path(c->service, "status.loadBalancer.ingress"));
    /* ipMode Proxy: the balancer terminates connections, also those from inside the cluster. */
    for (; j; j = j->next)
        if (!cstr_eq(json_path_cstr(j, "ipMode"), "Proxy"))
            add_vip(c, json_path_str(j, "ip"), REACH_BALANCER, false);
    for (size_t i = 0; i < c->in->at_node.addr_count; i++)
        add_vip(c, str_of(net_addr_format(&c->in->at_node.addrs[i], false, ip)), REACH_BALANCER,
                true);
    for (j = json_first(json_get(spec, "externalIPs")); j; j = j->next)
        add_vip(c, json_str(j), REACH_OUTSIDE, false);
    if (port_list_index(c->in->lost_node_ports, &c->lost_node_ports) < 0)
        return -E_NOMEM;
    return c->vips.failed ? -E_NOMEM : port_list_index(c->in->at_node.ports, &c->at_node_ports);
}

/* IPVS needs an address, so it has the port on the InternalIP only, and the packet filter on the others. */
static int add_node_port(struct context *c, uint8_t family)
{
    const struct net_addr any = {.family = family, .port = (uint16_t)json_path_i64(c->port, "nodePort", 0)};
    struct net_addr own = c->in->node.addrs[family == 6];
    char name[PORT_NAME_BYTES];
    if (!any.port || c->in->only_at_node || !table_has_family(c->service, family) ||
        map_has(&c->lost_node_ports, str_of(port_name(json_path_cstr(c->port, "protocol"), any.port, name))))
        return 0;
    own.port = any.port;
    int rc = add_rule(c, &any, true, REACH_OUTSIDE);
    return rc == 0 && c->in->ipvs && own.family ? add_rule(c, &own, false, REACH_OUTSIDE) : rc;
}

static int add_port(struct context *c)
{
    struct vip *vips = (void *)c->vips.data;
    char name[PORT_NAME_BYTES];
    int rc = 0;
    for (size_t i = 0; i < buf_len(&c->vips) / sizeof *vips && rc == 0; i++) {
        vips[i].addr.port = (uint16_t)json_path_i64(c->port, "port", 0);
        if (!vips[i].at_node || map_has(&c->at_node_ports, str_of(port_name_of(c->port, name))))
            rc = add_rule(c, &vips[i].addr, false, vips[i].reach);
    }
    if (rc == 0)
        rc = add_node_port(c, 4);
    return rc < 0 ? rc : add_node_port(c, 6);
}

static int add_ports(struct context *c)
{
    const struct json *ports = json_path(c->service, "spec.ports");
    int rc = read_vips(c);
    if (buf_len(&c->vips) / sizeof(struct vip) * json_count(ports) >
        TABLE_ENTRIES_MAX / TABLE_RULE_ENTRIES)
        return -E_LIMIT;
    if (rc == 0)
        rc = read_sources(c);
    for (c->port = json_first(ports); c->port && rc == 0; c->port = c->port->next)
        rc = add_port(c);
    return rc;
}

/* A user's name server gets the queries while it has an endpoint; otherwise the node's own does. */
static int check_dns_delegation(struct context *c)
{
    const bool local = cstr_eq(json_path_cstr(c->service, "spec.internalTrafficPolicy"), "Local");
    struct backends b = {0};
    int rc = 0;
    for (c->port = json_first(json_path(c->service, "spec.ports")); c->port && rc == 0 && !b.count; c->port = c->port->next)
        if (json_path_i64(c->port, "port", 0) == c->in->dns_addr.port)
            rc = backends_of_port(&c->backends, c->port, c->in->dns_addr.family, local, &b);
    c->in->dns_delegated = b.count > 0;
    return rc;
}

int table_add(struct table_input *in, const struct json *service, const struct json *const *slices,
              size_t slice_count)
{
    struct context c = {.in = in, .service = service, .backends.in = in};
    int rc = 0;
    if (cstr_eq(json_path_cstr(service, "spec.type"), "ExternalName") ||
        cstr_eq(json_path_cstr(service, "spec.clusterIP"), "None") ||
        json_get(json_path(service, "metadata.labels"), "service.kubernetes.io/service-proxy-name"))
        return 0;
    const bool is_dns = in->dns_addr.family && !in->only_at_node &&
                        cstr_eq(json_path_cstr(service, "metadata.namespace"), "kube-system") &&
                        cstr_eq(json_path_cstr(service, "metadata.name"), "kube-dns");
    buf_init(&c.vips, in->arena->cap_bytes);
    for (size_t i = 0; i < slice_count && rc == 0; i++)
        if (!is_dns || !dns_slice_is_of_nodes(slices[i]))
            rc = backend_index_add(&c.backends, slices[i]);
    if (rc == 0 && is_dns)
        rc = check_dns_delegation(&c);
    if (rc == 0)
        rc = add_ports(&c);
    backend_index_done(&c.backends);
    map_done(&c.at_node_ports, NULL);
    map_done(&c.lost_node_ports, NULL);
    map_done(&c.counted, NULL);
    buf_done(&c.vips);
    return rc;
}
