/*
 * One table a family:
 *
 *   prerouting (nat)           to loopback from elsewhere: drop
 *   prerouting, output (nat)   -> dispatch (services.c)
 *   postrouting (nat)          masquerade: what is marked; pods that reach themselves through a
 *                              service; what comes from loopback; pods' traffic to elsewhere
 *   input, forward, output     pods' packets to the tunnel are dropped
 */
#include "drivers/rules/rules.h"

#include "drivers/rules/clients.h"
#include "drivers/rules/conntrack.h"
#include "drivers/rules/picks.h"
#include "drivers/rules/services.h"
#include "drivers/rules/tunnel_filter.h"
#include "drivers/rules/virtual.h"

#define TABLE "keelson"
enum { LOOPBACK = 1 /* index of lo */ };

static void put_hooks(struct nft *n)
{
    nft_base_chain(n, "prerouting", "nat", NFT_HOOK_PREROUTING, -100);
    nft_base_chain(n, "output", "nat", NFT_HOOK_OUTPUT, -100);
    nft_base_chain(n, "postrouting", "nat", NFT_HOOK_POSTROUTING, 100);
}

static void compare_loopback(struct nft *n, uint32_t offset, bool inside)
{
    static const uint8_t mask[4] = {0xff}, loopback[4] = {127}, zero[4] = {0};
    nft_load_network(n, REG_KEY, offset, 4);
    nft_mask(n, REG_KEY, mask, zero, 4);
    nft_compare(n, REG_KEY, inside, loopback, 4);
}

/* The bridge routes loopback addresses, so that the node reaches ports of its own at 127.0.0.1. Nobody
 * else is to reach what listens there. (Only a connection's first packet comes by: answers pass.) */
static void put_guard(struct nft *n)
{
    static const uint32_t lo = LOOPBACK;
    nft_rule(n, "prerouting");
    nft_load_input(n, REG_KEY);
    nft_compare(n, REG_KEY, false, &lo, sizeof lo);
    compare_loopback(n, match_families[0].destination, true);
    nft_drop(n);
    nft_rule_end(n);
}

/* A pod that could send packets of our tunnel could put any sender's address into them. */
static void put_tunnel_guard(struct nft *n, const struct family *f, const struct net_prefix *pods, const char *chain,
                             enum nft_hook hook)
{
    nft_base_chain(n, chain, "filter", hook, 0);
    nft_rule(n, chain);
    tunnel_filter_match_vxlan(n);
    match_prefix(n, f, f->source, pods, true);
    nft_drop(n);
    nft_rule_end(n);
}

/* IPv6 has no switch for it. A pod would follow one to its neighbour, past services and policies,
 * and the bridge would drop what it sends. */
static void put_no_redirects(struct nft *n)
{
    static const uint8_t icmpv6 = 58, redirect = 137;
    nft_base_chain(n, "filter-output", "filter", NFT_HOOK_OUTPUT, 0);
    nft_rule(n, "filter-output");
    nft_load_l4proto(n, REG_KEY);
    nft_compare(n, REG_KEY, true, &icmpv6, sizeof icmpv6);
    nft_load_transport(n, REG_KEY, 0, sizeof redirect);
    nft_compare(n, REG_KEY, true, &redirect, sizeof redirect);
    nft_drop(n);
    nft_rule_end(n);
}

static void put_dispatch(struct nft *n, const struct family *f)
{
    if (f->number == 4)
        put_guard(n);
    else
        put_no_redirects(n);
    match_all_jump(n, "prerouting", "dispatch");
    match_all_jump(n, "output", "dispatch");
}

/* ---- masquerading ---- */

static void put_loopback(struct nft *n)
{
    nft_rule(n, "postrouting");
    compare_loopback(n, match_families[0].source, true);
    compare_loopback(n, match_families[0].destination, false);
    nft_masquerade(n);
    nft_rule_end(n);
}

static void put_postrouting(struct nft *n, const struct family *f, const struct rules_table *t)
{
    static const struct net_prefix multicast[] = {{{.family = 4, .ip = {224}}, 4}, {{.family = 6, .ip = {0xff}}, 8}};
    const bool six = f->number == 6;
    nft_rule(n, "postrouting");
    match_mark(n, PICKS_MARK);
    match_change_mark(n, PICKS_MARK, false); /* the packet of a tunnel around this one would inherit it */
    nft_masquerade(n);
    nft_rule_end(n);
    nft_rule(n, "postrouting");
    nft_load_network(n, REG_KEY, f->source, f->n);
    nft_load_network(n, REG_KEY + (int)f->n / 4, f->destination, f->n);
    nft_lookup(n, "hairpin", REG_KEY, NFT_MEMBER);
    nft_masquerade(n);
    nft_rule_end(n);
    if (f->number == 4)
        put_loopback(n);
    if (t->pods[six].addr.family != f->number)
        return;
    nft_rule(n, "postrouting");
    match_prefix(n, f, f->source, &t->pods[six], true);
    match_prefix(n, f, f->destination, &t->pods[six], false);
    if (t->cluster[six].addr.family == f->number) /* pods of other nodes see who asks */
        match_prefix(n, f, f->destination, &t->cluster[six], false);
    match_prefix(n, f, f->destination, &multicast[six], false);
    nft_masquerade(n);
    nft_rule_end(n);
}

/* ---- all ---- */

static bool needed(const struct family *f, const struct rules_table *t)
{
    bool any = !t->partial && (f->number == 4 || t->pods[1].addr.family == f->number);
    for (size_t i = 0; i < t->service_count && !any; i++)
        any = rules_family(&t->services[i]) == f->number;
    for (size_t i = 0; i < t->former_count && !any; i++)
        any = rules_family(&t->former[i]) == f->number;
    return any;
}

static bool one_family(const struct rules_service *s, const struct net_addr *at, size_t count)
{
    for (size_t k = 0; k < count; k++)
        if (at[k].family != rules_family(s))
            return false;
    return true;
}

static int check(const struct rules_table *t, struct err *err)
{
    for (size_t i = 0; i < t->service_count; i++) {
        const struct rules_service *s = &t->services[i];
        if (!one_family(s, s->backends, s->backend_count) || !one_family(s, s->inside, s->inside_count))
            return err_set(err, E_INVALID, "service %zu: backends of another address family", i);
    }
    return 0;
}

static int put_frame(struct nft *n, const struct family *f, const struct rules_table *t, struct err *err)
{
    const struct net_prefix *pods = &t->pods[f->number == 6];
    put_hooks(n);
    services_put_frame(n, f, pods);
    put_dispatch(n, f);
    if (pods->addr.family == 4) { /* which tunnels run on */
        put_tunnel_guard(n, f, pods, "filter-input", NFT_HOOK_INPUT);
        put_tunnel_guard(n, f, pods, "filter-forward", NFT_HOOK_FORWARD);
        if (t->scheduler[0]) /* what IPVS forwards */
            put_tunnel_guard(n, f, pods, "filter-output", NFT_HOOK_OUTPUT);
    }
    put_postrouting(n, f, t);
    return clients_put(n, f, err);
}

static int apply_family(const struct family *f, const struct rules_table *t, struct err *err)
{
    struct nft n;
    const bool make = needed(f, t);
    if (!make && (t->partial || !nft_chain_exists(f->number, TABLE, "dispatch")))
        return 0;
    /* IPv6 has a table only from its first pod range or service on. */
    const bool anew = !t->partial || (f->number == 6 && !nft_chain_exists(6, TABLE, "dispatch"));
    nft_begin(&n, f->number, TABLE);
    if (anew)
        nft_table_clear(&n, make);
    int rc = anew && make ? put_frame(&n, f, t, err) : 0;
    if (rc == 0)
        rc = virtual_prepare(&n, f, t, anew && make, err);
    services_put(&n, f, t, anew);
    if (rc == 0 && (rc = nft_commit(&n, err)) == -E_UNSUPPORTED)
        rc = -E_IO; /* that code stands for IPVS */
    nft_done(&n);
    if (rc == 0)
        rc = virtual_apply(f, t, err);
    return rc < 0 ? rc : conntrack_flush_stale(f, t, err);
}

int rules_apply(const struct rules_table *t, struct err *err)
{
    int rc = check(t, err);
    for (size_t i = 0; i < MATCH_FAMILIES && rc == 0; i++)
        rc = apply_family(&match_families[i], t, err);
    return rc;
}

int rules_begin(const struct net_prefix *pods, const struct net_prefix *cluster, struct err *err)
{
    const bool six = pods->addr.family == 6;
    struct rules_table empty = {0};
    empty.pods[six] = *pods;
    empty.cluster[six] = *cluster;
    return nft_chain_exists(pods->addr.family, TABLE, "dispatch") ? 0 : apply_family(&match_families[six], &empty, err);
}
