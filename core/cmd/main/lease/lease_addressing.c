/*
 * Addresses and routes: see lease_int.h.
 *
 * The best port with an address provides the preferred routes. machine/node_ip/address.h ranks the
 * ports, and chooses the node's addresses.
 */
#include "cmd/main/lease/lease_int.h"
#include "kernel-glue/netlink/managed.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "machine/config/host_dns.h"

enum {
    LINK_WAIT_MS = 3000,    /* at boot, for a better NIC to get a link */
    LEASE_WAIT_MS = 5000,   /* and then a lease */
    LISTED_WAIT_MS = 12000, /* for the first listed interface to get an address */
    FAILOVER_MS = 10000,    /* without a link, before another NIC's address replaces a NIC's */
    METRIC_STEP = 100,
    METRIC_NO_LINK = 10000,
    METRIC_IPV6_ADDRESS = 256, /* the kernel's defaults */
    METRIC_IPV6_ROUTE = 1024,
    PORT_ADDRESSES = HOST_MAX_ADDRESSES + 1,
    PORT_ROUTES = HOST_MAX_ROUTES + 2 + DHCP_MAX_ROUTES,
};

static bool automatic(const struct lease_role *r)
{
    return !r->config.interfaces[0].link.text[0] && r->config.interfaces[0].dhcp;
}

/* A link-local lease comes from the USB NIC of a BMC, which leads nowhere else. */
static const struct dhcp_lease *routable_lease(const struct lease_port *p)
{
    const struct dhcp_lease *l = lease_port_lease(p);
    return l && !net_addr_is_local(&l->address.addr) ? l : NULL;
}

static bool has_address(const struct lease_port *p)
{
    return p->config->address_count || routable_lease(p);
}

static bool any_connected(const struct lease_role *r)
{
    for (size_t i = 0; i < r->port_count; i++)
        if (r->ports[i]->link.carrier && has_address(r->ports[i]))
            return true;
    return false;
}

/* Not once its cable has moved to another NIC. */
static bool in_use(const struct lease_port *p)
{
    struct lease_role *r = p->role;
    return has_address(p) && (p->link.carrier || !automatic(r) || !any_connected(r) ||
                              !lease_reached(r, p->carrier_ms + FAILOVER_MS));
}

/* ---- ranking ---- */

static bool has_default_route(const struct lease_port *p)
{
    for (size_t i = 0; routable_lease(p) && i < p->lease.route_count; i++)
        if (!p->lease.routes[i].to.bits)
            return true;
    return false;
}

static bool is_choosing(const struct lease_role *r)
{
    return automatic(r) && loop_now_ms(r->env->loop) < r->home.choosing_until_ms;
}

static uint64_t rank_of(const struct lease_port *p)
{
    const struct lease_role *r = p->role;
    const struct address_link link = {.position = (uint8_t)(p->config - r->config.interfaces),
                                      .first_default = is_choosing(r) && has_default_route(p),
                                      .home = home_nic_is(&r->home, p->link.mac),
                                      .current = p->link.index == r->primary};
    return address_link_rank(&link);
}

static bool better(const struct lease_port *a, const struct lease_port *b)
{
    return rank_of(a) != rank_of(b) ? rank_of(a) < rank_of(b)
                                    : lease_link_compare(&a->link, &b->link) < 0;
}

static void rank(struct lease_role *r)
{
    for (size_t i = 1; i < r->port_count; i++)
        for (size_t j = i; j && better(r->ports[j], r->ports[j - 1]); j--) {
            struct lease_port *p = r->ports[j];
            r->ports[j] = r->ports[j - 1];
            r->ports[j - 1] = p;
        }
}

static bool better_one_expected(struct lease_role *r, const struct lease_port *best)
{
    const int wait_ms = LISTED_WAIT_MS + (r->dir_fd < 0 ? LEASE_DISK_MS : 0);
    for (const struct host_interface *h = r->config.interfaces; h < best->config; h++)
        if (h->dhcp || h->address_count)
            return !lease_reached(r, r->started_ms + wait_ms);
    const bool any_other = is_choosing(r) && !has_default_route(best);
    for (size_t i = 0; i < r->port_count && (any_other || r->ports[i] != best); i++) {
        const struct lease_port *p = r->ports[i];
        if (!in_use(p) && !lease_reached(r, p->running ? p->started_ms + LEASE_WAIT_MS
                                                       : p->carrier_ms + LINK_WAIT_MS))
            return true;
    }
    return false;
}

static bool expects_address(const struct lease_port *p)
{
    return p->state != LEASE_NONE || (p->link.carrier && p->lease.address.addr.family);
}

/* A NIC stays home as long as it has a lease, or is asking for its last one. */
static void set_primary(struct lease_role *r, const struct lease_port *p)
{
    const struct lease_port *first = r->ports[0];
    r->primary = p->link.index;
    if (automatic(r) && !(home_nic_is(&r->home, first->link.mac) && expects_address(first)))
        home_nic_move(&r->home, p->link.mac, p->lease.address.bits, has_default_route(p),
                      loop_now_ms(r->env->loop));
}

/* ---- desired state ---- */

struct plan {
    struct managed_entry *addresses, *routes;
    size_t address_count, route_count, own_count;
    struct host_address own[LEASE_MAX_PORTS * PORT_ADDRESSES];
    struct machine_net net;
};

static void add_address(struct plan *plan, const struct lease_port *p, const struct net_prefix *a,
                        uint32_t metric)
{
    if (!p->link.master) /* a CNI plugin has moved it to a bridge */
        plan->addresses[plan->address_count++] = (struct managed_entry){
            p->link.index, *a, .metric = metric + (a->addr.family == 6 ? METRIC_IPV6_ADDRESS : 0)};
    plan->own[plan->own_count++] = (struct host_address){*a, .link = p->link.index};
}

static bool in_subnet(const struct lease_port *p, const struct net_addr *addr)
{
    for (size_t i = 0; i < p->config->address_count; i++)
        if (net_prefix_contains(&p->config->addresses[i], addr))
            return true;
    return routable_lease(p) && net_prefix_contains(&p->lease.address, addr);
}

/* Of two routes with the same destination and metric, the first one wins. */
static void add_route(struct plan *plan, const struct lease_port *p, const struct host_route *route,
                      uint32_t metric)
{
    const struct managed_entry e = {
        .index = p->link.index,
        .prefix = route->to,
        .via = route->via,
        .metric = route->metric ? route->metric
                                : metric + (route->to.addr.family == 6 ? METRIC_IPV6_ROUTE : 0),
        /* Clouds lease a /32, whose gateway is a neighbor all the same. */
        .onlink = route->gateway && route->via.family && !in_subnet(p, &route->via) &&
                  (route->via.family == 4 || !net_addr_is_local(&route->via))};
    /* The kernel has its own route to each subnet of the link. */
    for (const struct managed_entry *a = plan->addresses; a < plan->addresses + plan->address_count;
         a++)
        if (a->index == e.index && a->prefix.bits == e.prefix.bits &&
            net_prefix_contains(&a->prefix, &e.prefix.addr))
            return;
    for (const struct managed_entry *o = plan->routes; o < plan->routes + plan->route_count; o++)
        if (o->metric == e.metric && o->prefix.bits == e.prefix.bits &&
            net_addr_same_ip(&o->prefix.addr, &e.prefix.addr))
            return;
    plan->routes[plan->route_count++] = e;
}

static void add_routes(struct plan *plan, const struct lease_port *p, uint32_t metric)
{
    const struct dhcp_lease *l = routable_lease(p);
    /* On-link routes first: they may lead to the gateways of the others. */
    for (int with_via = 0; with_via < 2; with_via++) {
        for (size_t i = 0; i < p->config->route_count; i++)
            if ((p->config->routes[i].via.family != 0) == with_via)
                add_route(plan, p, &p->config->routes[i], metric);
        for (size_t i = 0; l && i < l->route_count; i++)
            if ((l->routes[i].via.family != 0) == with_via)
                add_route(plan, p, &(struct host_route){l->routes[i].to, l->routes[i].via, 0, true},
                          metric);
    }
}

/* What keelson.yaml sets replaces DHCP's. */
static void add_names(struct machine_net *net, const struct json *settings,
                      const struct dhcp_lease *l)
{
    struct str rest = str_of(l->search), domain;
    for (size_t i = 0; i < l->dns_count && !json_count(json_get(settings, "dns")); i++)
        host_dns_add_server(net, &l->dns[i]);
    while (!json_count(json_get(settings, "search")) && str_split(&rest, ' ', &domain))
        host_dns_add_domain(net, domain);
    if (!net->host_name[0])
        STR_MUST_COPY(net->host_name, sizeof net->host_name, str_of(l->host_name));
}

static void add_port(struct plan *plan, const struct lease_port *p, uint32_t metric)
{
    const struct dhcp_lease *l = routable_lease(p);
    if (!p->link.carrier && any_connected(p->role))
        metric += METRIC_NO_LINK;
    if (l) {
        add_address(plan, p, &l->address, metric);
        add_names(&plan->net, p->role->settings, l);
    }
    for (size_t i = 0; i < p->config->address_count; i++)
        add_address(plan, p, &p->config->addresses[i], metric);
    if (p->link.up && !p->link.master)
        add_routes(plan, p, metric);
}

/* ---- problems ---- */

/* Spare NICs are not worth a notice. */
static void report_problems(const struct lease_port *p, bool spare)
{
    struct lease_role *r = p->role;
    char text[NET_ADDR_TEXT];
    if (p->conflict.family)
        lease_problem(r, "%s: another host uses the address %s: reconfigure " MAC_FMT " or %s",
                      p->link.name, net_addr_format(&p->conflict, false, text),
                      MAC_ARG(p->conflict_mac), p->config->dhcp ? "the DHCP range" : "this node");
    else if (!spare && !p->link.carrier && lease_reached(r, p->carrier_ms + LEASE_SETTLE_MS))
        lease_problem(r, "%s has no link: check the cable", p->link.name);
    else if (!spare && p->running && p->config->dhcp && !routable_lease(p) &&
             lease_reached(r, p->started_ms + LEASE_SETTLE_MS))
        lease_problem(r,
                      "%s has a link, but no DHCP server responds: start one, or set static "
                      "addresses in keelson.yaml",
                      p->link.name);
}

static void apply(struct lease_role *r, const struct plan *plan)
{
    struct err err = {0};
    if (managed_addresses_sync(r->netlink_fd, plan->addresses, plan->address_count, &err) < 0)
        lease_failed(r, "cannot apply the configuration", &err);
    if (managed_routes_sync(r->netlink_fd, plan->routes, plan->route_count, &err) < 0)
        lease_failed(r, "cannot apply the configuration", &err);
}

static void choose(struct lease_role *r, struct plan *plan)
{
    const struct role_start *start = &r->env->start;
    const struct address_input in = {
        .kernel = address_list_get(&r->kernel.list),
        .configured = {plan->own, plan->own_count},
        .appliance = true,
        .dual_stack = cluster_net_pods6(&start->cluster, r->env->settings).addr.family,
        .cluster = &start->cluster,
        .node_ip = json_path_cstr(r->settings, "node_ip"),
        .virtual_ip = start->network.virtual_addr,
        .now_ms = loop_now_ms(r->env->loop)};
    struct address_report report;
    address_choose(&r->choice, &in, &plan->net, &report);
    lease_reached(r, report.due_ms);
    if (report.problem.code && lease_reached(r, r->started_ms + LEASE_SETTLE_MS))
        lease_problem(r, "%s", report.problem.text);
}

bool lease_addressing_reconcile(struct lease_role *r, struct machine_net *ret_net)
{
    CLEANUP_FREE struct managed_entry *entries =
        mem_alloc((r->port_count * (PORT_ADDRESSES + PORT_ROUTES) + 1) * sizeof *entries);
    const struct lease_port *best = NULL;
    uint32_t metric = 0;
    if (!entries) {
        lease_failed(r, "cannot apply the configuration", &(struct err){.text = "out of memory"});
        *ret_net = r->env->start.net;
        return false;
    }
    struct plan plan = {entries, entries + r->port_count * PORT_ADDRESSES, .address_count = 0};
    home_nic_load(&r->home, r->dir_fd);
    rank(r);
    host_dns_add_configured(&plan.net, r->settings);
    for (size_t i = 0; i < r->port_count; i++) {
        const struct lease_port *p = r->ports[i];
        report_problems(p, automatic(r) && any_connected(r));
        if (!in_use(p))
            continue;
        add_port(&plan, p, metric);
        metric += METRIC_STEP;
        best = best ? best : p;
    }
    apply(r, &plan);
    choose(r, &plan);
    *ret_net = plan.net;
    if (best && !r->primary && better_one_expected(r, best))
        return false;
    if (best)
        set_primary(r, best);
    return true;
}
