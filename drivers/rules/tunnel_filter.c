/* See tunnel_filter.h. */
#include "drivers/rules/tunnel_filter.h"

#include "drivers/netif/netif.h"
#include "drivers/netif/tunnel.h"
#include "drivers/rules/lb_chains.h"
#include "drivers/rules/match.h"
#include "drivers/rules/tables.h"

#define TABLE RULES_TUNNEL_TABLE
enum { PROTOCOL_IPIP = 4, PROTOCOL_IPV6 = 41, PROTOCOL_GRE = 47, PORT_AT = 2, VXLAN_ID_AT = 12 };
enum { BEFORE_TRACKING = -300, BEFORE_MASQUERADE = 90 };

struct filter {
    struct nft n;
    const struct family *f;
    const struct net_prefix *own, *cluster;
};

static void drop(struct filter *w)
{
    nft_drop(&w->n);
    nft_rule_end(&w->n);
}

static void match_others_pods(struct filter *w, uint32_t offset)
{
    match_prefix(&w->n, w->f, offset, w->cluster, true);
    match_prefix(&w->n, w->f, offset, w->own, false);
}

static void match_link(struct filter *w, bool in, const char *beginning, bool is)
{
    (in ? nft_load_input_name : nft_load_output_name)(&w->n, REG_KEY);
    nft_compare(&w->n, REG_KEY, is, beginning, strlen(beginning));
}

static void put_arrivals(struct filter *w)
{
    nft_base_chain(&w->n, "arrivals", "filter", NFT_HOOK_PREROUTING, BEFORE_TRACKING);
    nft_rule(&w->n, "arrivals");
    match_link(w, true, TUNNEL_LINKS, true);
    match_prefix(&w->n, w->f, w->f->destination, w->own, false);
    drop(w);
}

void tunnel_filter_match_vxlan(struct nft *n)
{
    static const uint8_t port[] = {TUNNEL_PORT >> 8, TUNNEL_PORT & 0xff}, id[] = {0, 0, TUNNEL_ID};
    match_protocol(n, RULES_UDP);
    nft_load_transport(n, REG_KEY, PORT_AT, sizeof port);
    nft_compare(n, REG_KEY, true, port, sizeof port);
    nft_load_transport(n, REG_KEY, VXLAN_ID_AT, sizeof id);
    nft_compare(n, REG_KEY, true, id, sizeof id);
}

static void put_untracked(struct nft *n)
{
    nft_base_chain(n, "wrapped", "filter", NFT_HOOK_OUTPUT, BEFORE_TRACKING);
    for (int out = 0; out < 2; out++) {
        nft_rule(n, out ? "wrapped" : "arrivals");
        tunnel_filter_match_vxlan(n);
        nft_untrack(n);
        nft_rule_end(n);
    }
}

static void put_encryption(struct filter *w)
{
    nft_rule(&w->n, "arrivals");
    match_others_pods(w, w->f->source);
    match_link(w, true, TUNNEL_WIREGUARD_LINK, false);
    match_prefix(&w->n, w->f, w->f->destination, w->own, true);
    drop(w);
    nft_base_chain(&w->n, "departures", "filter", NFT_HOOK_POSTROUTING, 0);
    nft_rule(&w->n, "departures");
    match_others_pods(w, w->f->destination);
    match_link(w, false, TUNNEL_WIREGUARD_LINK, false);
    drop(w);
}

/* After services have had their say. Among themselves pods keep the port and the protocol. */
static void put_spoofing(struct filter *w, uint8_t protocol, uint16_t port)
{
    const uint8_t port_bytes[] = {(uint8_t)(port >> 8), (uint8_t)port};
    for (int forward = 0; forward < 2; forward++) {
        nft_rule(&w->n, forward ? "forward" : "input");
        nft_load_l4proto(&w->n, REG_KEY);
        nft_compare(&w->n, REG_KEY, true, &protocol, sizeof protocol);
        if (port) {
            nft_load_transport(&w->n, REG_KEY, PORT_AT, sizeof port_bytes);
            nft_compare(&w->n, REG_KEY, true, port_bytes, sizeof port_bytes);
        }
        match_prefix(&w->n, w->f, w->f->source, w->cluster, true);
        if (forward)
            match_prefix(&w->n, w->f, w->f->destination, w->cluster, false);
        drop(w);
    }
}

static void put_spoofed(struct filter *w, const struct runtime_routes *r)
{
    const bool ipip = r->guarded >> TUNNEL_IPIP & 1, udp = r->guarded >> TUNNEL_UDP & 1;
    const bool gre = r->guarded >> TUNNEL_GRE & 1;
    if (ipip || gre || udp) {
        nft_base_chain(&w->n, "input", "filter", NFT_HOOK_INPUT, 0);
        nft_base_chain(&w->n, "forward", "filter", NFT_HOOK_FORWARD, 0);
    }
    if (ipip) {
        put_spoofing(w, PROTOCOL_IPIP, 0);
        put_spoofing(w, PROTOCOL_IPV6, 0);
    }
    if (gre)
        put_spoofing(w, PROTOCOL_GRE, 0);
    if (udp)
        put_spoofing(w, RULES_UDP, r->udp_port);
}

/* The kernel's sit keeps one outer route for all peers: that of its first IPv6 packet. A mark that
 * changes in a route chain makes it look up the right one. */
static void put_rerouting(struct filter *w, const struct net_addr *own)
{
    const uint8_t protocol = PROTOCOL_IPV6;
    const struct net_prefix source = {*own, 32};
    nft_base_chain(&w->n, "reroute", "route", NFT_HOOK_OUTPUT, BEFORE_TRACKING);
    nft_base_chain(&w->n, "rerouted", "filter", NFT_HOOK_OUTPUT, BEFORE_TRACKING + 1);
    for (int done = 0; done < 2; done++) {
        nft_rule(&w->n, done ? "rerouted" : "reroute");
        nft_load_l4proto(&w->n, REG_KEY);
        nft_compare(&w->n, REG_KEY, true, &protocol, sizeof protocol);
        match_prefix(&w->n, w->f, w->f->source, &source, true);
        match_change_mark(&w->n, LB_CHAINS_MARK, !done);
        nft_rule_end(&w->n);
    }
}

static void put_source(struct filter *w, bool tunnel, const struct net_addr *source)
{
    struct nft *n = &w->n;
    nft_rule(n, "sources");
    match_mark(n, LB_CHAINS_MARK);
    match_others_pods(w, w->f->destination);
    match_link(w, false, TUNNEL_LINKS, tunnel);
    match_change_mark(n, LB_CHAINS_MARK, false); /* the packet around this one would inherit it */
    nft_constant(n, REG_KEY, source->ip, w->f->n);
    nft_snat(n, REG_KEY);
    nft_rule_end(n);
}

static int apply_family(const struct runtime_routes *r, int i, bool untrack, struct err *err)
{
    struct filter w = {.f = &match_families[i], .own = &r->self.pods[i], .cluster = &r->cluster[i]};
    const struct net_addr end = i ? netif_gateway(w.own) : w.own->addr;
    const bool needed = r->guarded && w.own->addr.family;
    if (!needed && !r->refilter)
        return 0;
    if (nft_chain_exists(w.f->number, TABLE, "arrivals") ? !r->refilter : !needed)
        return 0;
    nft_begin(&w.n, w.f->number, TABLE);
    nft_table_clear(&w.n, needed);
    if (needed) {
        put_arrivals(&w);
        if (r->encrypt)
            put_encryption(&w);
        if (untrack)
            put_untracked(&w.n);
        if (i == 0)
            put_spoofed(&w, r);
        if (i == 0 && r->guarded >> TUNNEL_IPIP & 1 && r->self.pods[1].addr.family &&
            r->self.address[0].family)
            put_rerouting(&w, &r->self.address[0]);
        nft_base_chain(&w.n, "sources", "nat", NFT_HOOK_POSTROUTING, BEFORE_MASQUERADE);
        put_source(&w, true, &end);
        if (r->self.address[i].family)
            put_source(&w, false, &r->self.address[i]);
    }
    int rc = nft_commit(&w.n, err);
    nft_done(&w.n);
    return rc < 0 ? err_wrap(err, rc, "the tunnels' filter") : 0;
}

int tunnel_filter_apply(const struct runtime_routes *routes, struct err *err)
{
    int rc = apply_family(routes, 0, true, NULL);
    if (rc < 0) /* a kernel without CONFIG_NFT_CT */
        rc = apply_family(routes, 0, false, err);
    return rc < 0 ? rc : apply_family(routes, 1, false, err);
}
