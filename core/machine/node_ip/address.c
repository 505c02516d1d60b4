/* See address.h. Arrays of two are by family: IPv4, IPv6. */
#include "machine/node_ip/address.h"

#include "lib/base/str_buffer.h"
#include "machine/config/node_ip.h"
#include "machine/node_ip/classify.h"

enum { LIST_TEXT_BYTES = 320 };

struct choice {
    struct address_state *state;
    const struct address_input *in;
    struct node_ip selector;
    bool upgraded; /* an earlier release has chosen, by the kernel's order, and stored no address */
    struct machine_net *net;
    struct address_report *report;
    char left_out[LIST_TEXT_BYTES];
};

struct candidate {
    const struct host_address *a; /* NULL: none */
    const struct net_addr *ip;
    bool six, configured, current, remembered, selected;
    bool on_home, on_current; /* its link */
    uint8_t position;
    enum address_reach reach;
    enum address_range range;
};

uint64_t address_link_rank(const struct address_link *link)
{
    return (uint64_t)link->position << 51 | (uint64_t)!link->first_default << 50 |
           (uint64_t)!link->home << 49 | (uint64_t)!link->current << 48 | link->tiebreaker;
}

/* ---- candidates ---- */

/* On the appliance, these rank after all configured addresses, in the order of their links. */
static bool place_advertised(const struct address_input *in, struct candidate *c)
{
    if (!c->six || !(c->a->flags & ADDRESS_DYNAMIC) || !(in->dual_stack || c->selected))
        return false;
    for (size_t i = 0; i < in->configured.count; i++)
        if (in->configured.at[i].link == c->a->link) {
            c->position = (uint8_t)(in->configured.count + i);
            return true;
        }
    return false;
}

static bool describe(const struct choice *x, size_t i, struct candidate *c)
{
    const struct address_input *in = x->in;
    const bool configured = i < in->configured.count;
    const struct host_address *a =
        configured ? &in->configured.at[i] : &in->kernel.at[i - in->configured.count];
    const struct net_addr *ip = &a->prefix.addr;
    const bool six = ip->family == 6;
    const struct host_address *current = &x->state->current[six].address;
    *c = (struct candidate){.a = a,
                            .ip = ip,
                            .six = six,
                            .configured = configured,
                            .selected = node_ip_matches(&x->selector, ip),
                            .position = configured ? (uint8_t)i : 0};
    if (configured)
        return true;
    c->current = net_addr_same_ip(ip, &current->prefix.addr);
    c->range = address_range_of(in, a);
    if (c->range == ADDRESS_UNUSABLE ||
        (c->range == ADDRESS_IN_PODS && !in->cluster_guessed && !c->selected && !c->current))
        return false;
    c->remembered = net_addr_same_ip(ip, &x->state->home.ips[six]);
    c->on_home = cstr_eq(a->name, x->state->home.link);
    c->on_current = c->current || cstr_eq(a->name, current->name);
    c->reach = c->on_home ? ADDRESS_EXTERNAL : address_reach_of(a);
    return !in->appliance || place_advertised(in, c);
}

/* *cursor starts at 0. */
static bool next_candidate(const struct choice *x, size_t *cursor, struct candidate *c)
{
    while (*cursor < x->in->configured.count + x->in->kernel.count)
        if (describe(x, (*cursor)++, c))
            return true;
    return false;
}

/* ---- ranking ---- */

/* A VPN or Docker may be up before the LAN. The node does not settle there. */
static bool can_be_home(const struct candidate *c)
{
    return c->reach == ADDRESS_EXTERNAL &&
           (!(c->a->link_flags & HOST_LINK_TUNNEL) || c->a->default_route);
}

static uint64_t rank_link(const struct choice *x, const struct candidate *c, bool selecting)
{
    const struct address_home *home = &x->state->home;
    const struct host_address *a = c->a;
    struct address_link link = {.position = c->position};
    /* The moved address of a NIC that has become a bridge's port takes the home with it. */
    link.home = !selecting && (c->on_home || c->remembered) && !(home->kernel_order && c->six);
    if (selecting || home->kernel_order) {
        link.current = c->on_current && c->reach == ADDRESS_EXTERNAL;
        link.tiebreaker = (uint64_t)(selecting && c->reach == ADDRESS_CONTAINERS) << 32;
        link.tiebreaker |= (uint32_t)a->link;
    } else {
        link.first_default = !home->link[0] && a->default_route;
        link.current = c->on_current && can_be_home(c);
        link.tiebreaker = (uint64_t)c->reach << 37 | (uint64_t)!a->default_route << 36 |
                          (uint64_t)!!(a->link_flags & HOST_LINK_TUNNEL) << 35 |
                          (uint64_t)!!(a->link_flags & HOST_LINK_NO_CARRIER) << 34 |
                          a->default_route;
    }
    const bool accepted = selecting || (c->current && c->range == ADDRESS_IN_SERVICES);
    const unsigned range = accepted ? ADDRESS_ORDINARY : c->range;
    const bool last_resort = c->reach != ADDRESS_EXTERNAL && !selecting && !home->kernel_order;
    return (uint64_t)(last_resort ? ADDRESS_UNUSABLE : range) << 60 | address_link_rank(&link);
}

/* Other deprecated addresses are not about to expire: dhcpcd marks an IPv4 one while it rebinds the
 * lease, and an owner marks a static one so that it is no source address. */
static bool is_outdated(const struct candidate *c)
{
    return c->six && c->a->flags & ADDRESS_DEPRECATED && c->a->flags & ADDRESS_DYNAMIC;
}

static unsigned rank_on_link(const struct choice *x, const struct candidate *c)
{
    const unsigned flags = c->a->flags;
    const bool worse[] = {
        is_outdated(c),
        !c->remembered,
        !x->upgraded && address_may_float(c->a),
        !c->current,
        !x->upgraded && flags & ADDRESS_DEPRECATED,
        !x->upgraded && c->six && flags & ADDRESS_DYNAMIC,
        !x->upgraded && address_is_unique_local(c->ip),
        flags & (ADDRESS_TENTATIVE | ADDRESS_SECONDARY),
    };
    unsigned rank = 0;
    for (size_t i = 0; i < sizeof worse / sizeof worse[0]; i++)
        rank = rank << 1 | worse[i];
    return rank;
}

static bool can_be_node_ip(const struct choice *x, const struct candidate *c, bool selecting)
{
    const struct address_current *current = x->state->current;
    if (selecting || c->current)
        return c->selected || !selecting;
    if (is_outdated(c) && !c->remembered)
        return false;
    if (c->a->flags & ADDRESS_TENTATIVE && c->a->link_flags & HOST_LINK_NO_CARRIER)
        return false;
    /* A laptop without a network can start on a bridge, but no node falls back to one. */
    return c->reach == ADDRESS_EXTERNAL ||
           (c->six ? c->a->link == current[0].address.link : !current[0].external);
}

static struct candidate find_best(const struct choice *x, bool six, bool selecting)
{
    struct candidate best = {0}, c;
    uint64_t best_rank = 0;
    for (size_t i = 0; next_candidate(x, &i, &c);) {
        if (c.six != six || !can_be_node_ip(x, &c, selecting))
            continue;
        const uint64_t rank = rank_link(x, &c, selecting);
        if (!best.a || rank < best_rank ||
            (rank == best_rank && rank_on_link(x, &c) < rank_on_link(x, &best))) {
            best = c;
            best_rank = rank;
        }
    }
    /* Waiting for it keeps the random delays of duplicate address detection from deciding. */
    return best.a && best.a->flags & ADDRESS_TENTATIVE && !best.current ? (struct candidate){0}
                                                                        : best;
}

/* ---- the node IPs ---- */

static bool contains(const struct net_addr *list, size_t count, const struct net_addr *ip)
{
    for (size_t i = 0; i < count; i++)
        if (net_addr_same_ip(&list[i], ip))
            return true;
    return false;
}

static bool is_present(const struct choice *x, bool six)
{
    struct candidate c;
    for (size_t i = 0; next_candidate(x, &i, &c);)
        if (c.six == six && c.current)
            return true;
    return false;
}

/* A static address that was there before may be a floating one, which the kernel has promoted. */
static bool is_successor(const struct choice *x, const struct candidate *c)
{
    return c->configured ||
           (c->on_current && (c->a->flags & ADDRESS_DYNAMIC ||
                              !contains(x->state->previous, MACHINE_MAX_ADDRS, c->ip)));
}

static bool keeps_current(struct choice *x, bool six, const struct candidate *best)
{
    struct address_current *current = &x->state->current[six];
    char text[NET_ADDR_TEXT];
    if (!current->address.prefix.addr.family || current->configured)
        return false;
    if (is_present(x, six)) {
        current->replace_ms = 0;
        return !best->a;
    }
    if (best->a && (!current->external || is_successor(x, best)))
        return false;
    if (!current->replace_ms)
        current->replace_ms = x->in->now_ms + ADDRESS_GRACE_MS;
    if (x->in->now_ms < current->replace_ms) {
        if (!x->report->due_ms || current->replace_ms < x->report->due_ms)
            x->report->due_ms = current->replace_ms;
        return true;
    }
    if (best->a || (six && x->selector.count < 2 && x->state->current[0].address.link))
        return false;
    err_set(&x->report->problem, E_NOT_FOUND,
            "the node IP %s is gone from %s, and nothing can replace it: check that interface",
            net_addr_format(&current->address.prefix.addr, false, text), current->address.name);
    return true;
}

static void remember(struct choice *x, const struct candidate *c)
{
    struct address_home *home = &x->state->home;
    if (!c->a || x->in->appliance)
        return;
    if (!home->link[0] && can_be_home(c) && !(c->six && x->state->current[0].external))
        memcpy(home->link, c->a->name, sizeof home->link);
    if (cstr_eq(home->link, c->a->name) &&
        !(home->ips[c->six].family && (address_may_float(c->a) || x->selector.count > c->six)))
        home->ips[c->six] = *c->ip;
}

static void choose_node_ip(struct choice *x, bool six)
{
    const struct candidate unselected = find_best(x, six, false);
    const struct candidate best = x->selector.count > six ? find_best(x, six, true) : unselected;
    if (keeps_current(x, six, &best))
        return;
    remember(x, &unselected);
    x->state->current[six] = best.a ? (struct address_current){*best.a, best.configured,
                                                               best.reach == ADDRESS_EXTERNAL, 0}
                                    : (struct address_current){0};
}

/* ---- the other addresses ---- */

enum use { USE_NONE, USE_LISTED, USE_SECONDARY, USE_LAST };

static bool is_first_on_link(const struct choice *x, const struct candidate *c)
{
    struct candidate other;
    if (c->on_current)
        return false;
    for (size_t i = 0; next_candidate(x, &i, &other);)
        if (other.a->link == c->a->link && other.six == c->six &&
            rank_on_link(x, &other) < rank_on_link(x, c) + (other.configured || other.a < c->a))
            return false;
    return true;
}

static enum use use_of(const struct choice *x, const struct candidate *c)
{
    const unsigned flags = c->a->flags;
    if (c->configured)
        return USE_LISTED;
    const bool listens = net_addr_same_ip(c->ip, &x->in->listen);
    if (c->range != ADDRESS_ORDINARY || flags & ADDRESS_TENTATIVE || is_outdated(c))
        return listens ? USE_SECONDARY : USE_NONE;
    if (c->reach == ADDRESS_CONTAINERS) /* its containers reach the API there */
        return listens ? USE_SECONDARY : USE_LAST;
    const struct host_address *node_ip = &x->state->current[c->six].address;
    if (c->reach == ADDRESS_INTERNAL || flags & (ADDRESS_SECONDARY | ADDRESS_DEPRECATED) ||
        !node_ip->link || (c->on_current && net_prefix_contains(&node_ip->prefix, c->ip)))
        return USE_SECONDARY;
    return (c->six || address_may_float(c->a)) && !is_first_on_link(x, c) ? USE_SECONDARY
                                                                          : USE_LISTED;
}

static void append_text(char list[LIST_TEXT_BYTES], const struct net_addr *ip)
{
    char text[NET_ADDR_TEXT];
    str_shorten_append(list, LIST_TEXT_BYTES, "%s%s", list[0] ? ", " : "",
                       net_addr_format(ip, false, text));
}

/* The IPv6 node IP keeps its room. */
static void add(struct choice *x, const struct net_addr *ip)
{
    struct machine_net *net = x->net;
    const struct net_addr *six = &x->state->current[1].address.prefix.addr;
    if (!ip->family || contains(net->addrs, net->addr_count, ip))
        return;
    const bool reserved = six->family && ip != six && !contains(net->addrs, net->addr_count, six);
    if (net->addr_count + reserved < MACHINE_MAX_ADDRS)
        net->addrs[net->addr_count++] = *ip;
    else
        append_text(x->left_out, ip);
}

static void add_all(struct choice *x, bool six, enum use use)
{
    struct candidate c;
    for (size_t i = 0; next_candidate(x, &i, &c);)
        if (c.six == six && use_of(x, &c) == use)
            add(x, c.ip);
}

static void list_addresses(struct choice *x)
{
    if (x->in->configured.count && !x->selector.count) /* of either family */
        add(x, &x->in->configured.at[0].prefix.addr);
    for (int six = 0; six < 2; six++) {
        add(x, &x->state->current[six].address.prefix.addr);
        add_all(x, six, USE_LISTED);
    }
    const size_t listed = x->net->addr_count;
    for (enum use use = USE_SECONDARY; listed && use <= USE_LAST; use++)
        for (int six = 0; six < 2; six++)
            add_all(x, six, use);
    x->net->secondary_count = x->net->addr_count - listed;
    if (x->left_out[0] && !x->report->problem.code)
        err_set(&x->report->problem, E_LIMIT,
                "a node uses at most %d addresses; to reach the API at these, add them to "
                "api.cert_sans: %s",
                MACHINE_MAX_ADDRS, x->left_out);
}

static void report_no_match(struct choice *x)
{
    char present[LIST_TEXT_BYTES] = "";
    struct candidate c;
    for (size_t i = 0; next_candidate(x, &i, &c);)
        append_text(present, c.ip);
    err_set(&x->report->problem, E_NOT_FOUND,
            "waiting for an address that matches network.node_ip (%s); this machine has %s",
            x->in->node_ip, present[0] ? present : "none");
}

void address_state_resume(struct address_state *state, const struct machine_net *net)
{
    for (size_t i = net->addr_count - net->secondary_count; i-- > 0;)
        state->home.ips[net->addrs[i].family == 6] = net->addrs[i];
}

void address_choose(struct address_state *state, const struct address_input *in,
                    struct machine_net *net, struct address_report *ret_report)
{
    const struct address_home *home = &state->home;
    struct choice x = {.state = state, .in = in, .net = net, .report = ret_report};
    x.upgraded =
        (home->link[0] || home->kernel_order) && !home->ips[0].family && !home->ips[1].family;
    *ret_report = (struct address_report){0};
    memset(net->addrs, 0, sizeof net->addrs);
    net->addr_count = net->secondary_count = 0;
    if (in->appliance && !in->configured.count)
        return;
    bool matched = node_ip_parse(str_of(in->node_ip), &x.selector);
    for (size_t six = 0; six < 2; six++) {
        choose_node_ip(&x, six);
        matched &= six >= x.selector.count || state->current[six].address.link;
    }
    if (matched)
        list_addresses(&x);
    else
        report_no_match(&x);
    memcpy(state->previous, net->addrs, sizeof state->previous);
}
