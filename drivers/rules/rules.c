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

#include "lib/base/map.h"
#include "drivers/netif/netif.h"
#include "drivers/rules/affinity.h"
#include "drivers/rules/conntrack.h"
#include "drivers/rules/dns_port.h"
#include "drivers/rules/ingress_tag.h"
#include "drivers/rules/lb_chains.h"
#include "drivers/rules/loopback.h"
#include "drivers/rules/services.h"
#include "drivers/rules/tables.h"
#include "drivers/rules/tunnel_filter.h"
#include "drivers/rules/ipvs_services.h"

#define TABLE RULES_TABLE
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
    nft_load_output_name(n, REG_KEY);
    nft_compare(n, REG_KEY, true, (char[NETIF_NAME_BYTES]){NETIF_BRIDGE}, NETIF_NAME_BYTES);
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

static void match_translated(struct nft *n)
{
    nft_translated(n, REG_KEY);
}

static void put_postrouting(struct nft *n, const struct family *f, const struct rules_table *t)
{
    static const struct net_prefix multicast[] = {{{.family = 4, .ip = {224}}, 4}, {{.family = 6, .ip = {0xff}}, 8}};
    const bool six = f->number == 6;
    nft_rule(n, "postrouting");
    match_mark(n, LB_CHAINS_MARK);
    /* Other programs' marks may contain the bit, as wg-quick's does. Connections of IPVS have no DNAT status. */
    if (!t->scheduler[0] && !match_unsupported(f, match_translated))
        match_translated(n);
    match_change_mark(n, LB_CHAINS_MARK, false); /* the packet of a tunnel around this one would inherit it */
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

static bool one_family(const struct rules_service *s, const struct net_addr *at, size_t count, struct map *checked)
{
    const uintptr_t key[] = {(uintptr_t)at, count, rules_family(s)};
    void *known = NULL;
    (void)!map_set(checked, str_make(key, sizeof key), checked, &known); /* or else it is checked again */
    for (size_t k = 0; k < count && !known; k++)
        if (at[k].family != rules_family(s))
            return false;
    return true;
}

static int check(const struct rules_table *t, struct err *err)
{
    struct map checked = {0};
    int rc = 0;
    for (size_t i = 0; i < t->service_count && rc == 0; i++) {
        const struct rules_service *s = &t->services[i];
        if (!one_family(s, s->backends, s->backend_count, &checked) || !one_family(s, s->inside, s->inside_count, &checked))
            rc = err_set(err, E_INVALID, "service %zu: backends of another address family", i);
    }
    map_done(&checked, NULL);
    return rc;
}

static int put_frame(struct nft *n, const struct family *f, const struct rules_table *t, struct err *err)
{
    const struct net_prefix *pods = &t->pods[f->number == 6];
    put_hooks(n);
    dns_port_put(n, t);
    services_put_frame(n, f, pods);
    put_dispatch(n, f);
    if (pods->addr.family == 4) { /* which tunnels run on */
        put_tunnel_guard(n, f, pods, "filter-input", NFT_HOOK_INPUT);
        put_tunnel_guard(n, f, pods, "filter-forward", NFT_HOOK_FORWARD);
        if (t->scheduler[0]) /* what IPVS forwards */
            put_tunnel_guard(n, f, pods, "filter-output", NFT_HOOK_OUTPUT);
    }
    put_postrouting(n, f, t);
    if (f->number == 4)
        loopback_put(n);
    return affinity_put(n, f, t, err);
}

struct update {
    const struct family *f;
    const struct rules_table *t;
    bool make, rebuild, untagged;
    const struct rejections *rejected;
    /* After a rejection: t without some services, and for each of its own the index in t. */
    struct rules_table subset;
    struct rules_service *services;
    size_t *indexes;
};

static int send_table(const struct update *u, const struct rules_table *t, bool commit, struct err *err)
{
    struct nft n;
    nft_begin(&n, u->f->number, TABLE);
    if (u->rebuild)
        nft_table_clear(&n, u->make);
    int rc = u->rebuild && u->make ? put_frame(&n, u->f, t, err) : 0;
    if (u->rebuild && u->make && t->scheduler[0])
        ipvs_services_put_frame(&n, u->f);
    if (u->rebuild && u->make && t->cluster[u->f->number == 6].addr.family)
        ingress_tag_put(&n, u->f, &t->cluster[u->f->number == 6], !u->untagged);
    services_put(&n, u->f, t, u->rebuild);
    if (rc == 0)
        rc = commit ? nft_commit(&n, err) : nft_check(&n, err);
    nft_done(&n);
    return rc == -E_UNSUPPORTED ? -E_IO : rc; /* that code stands for IPVS */
}

static int send_subset(const struct bisect *b, bool commit, struct err *err)
{
    struct update *u = b->ctx;
    u->subset.service_count = 0;
    for (const struct bisect_element *e = b->elements; e < b->elements + b->count; e++)
        if (e->included) {
            u->indexes[u->subset.service_count] = e->index;
            u->services[u->subset.service_count++] = u->t->services[e->index];
        }
    return send_table(u, &u->subset, commit, err);
}

static void report_of_subset(void *ctx, size_t index, const char *reason)
{
    const struct update *u = ctx;
    u->rejected->report(u->rejected->ctx, u->indexes[index], reason);
}

static int after_commit(const struct family *f, const struct rules_table *t, const struct rejections *rejected,
                        struct err *err)
{
    int rc = ipvs_services_apply(f, t, rejected, err);
    return rc < 0 ? rc : conntrack_flush_stale(f, t, err);
}

/* If the kernel takes no table of this family at all, each of its services is reported, too. */
static int apply_accepted(struct update *u, struct err *err)
{
    const struct rules_table *t = u->t;
    struct bisect b = {mem_calloc(t->service_count + 1, sizeof *b.elements), 0, send_subset, u};
    u->subset = *t;
    u->subset.services = u->services = mem_calloc(t->service_count + 1, sizeof *u->services);
    u->indexes = mem_calloc(t->service_count + 1, sizeof *u->indexes);
    int rc = b.elements && u->services && u->indexes ? 0 : err_set(err, E_NOMEM, "nftables: out of memory");
    for (size_t i = 0; i < t->service_count && rc == 0; i++)
        if (rules_family(&t->services[i]) == u->f->number)
            b.elements[b.count++] = (struct bisect_element){.index = i, .shape = services_shape(&t->services[i])};
    if (rc == 0)
        rc = bisect_commit(&b, u->rejected, err);
    for (size_t i = 0; i < b.count && rc < 0; i++)
        u->rejected->report(u->rejected->ctx, b.elements[i].index, err->text);
    if (rc == 0) /* no service stays in IPVS without its source ranges */
        rc = ipvs_services_prepare(TABLE, u->f, &u->subset, false, err);
    if (rc == 0)
        rc = after_commit(u->f, &u->subset, &(struct rejections){report_of_subset, u}, err);
    mem_free(b.elements);
    mem_free(u->services);
    mem_free(u->indexes);
    return rc;
}

static int apply_family(const struct family *f, const struct rules_table *t, const struct rejections *rejected,
                        struct err *err)
{
    struct update u = {.f = f, .t = t, .make = needed(f, t), .rejected = rejected};
    if (!u.make && (t->partial || !nft_chain_exists(f->number, TABLE, "dispatch")))
        return 0;
    /* IPv6 has a table only from its first pod range or service on. */
    u.rebuild = !t->partial || (f->number == 6 && !nft_chain_exists(6, TABLE, "dispatch"));
    int rc = ipvs_services_prepare(TABLE, f, t, u.rebuild && u.make, err);
    if (rc < 0)
        return rc;
    rc = send_table(&u, t, true, err);
    if (rc < 0 && u.rebuild && (u.untagged = ingress_tag_unsupported(f)))
        rc = send_table(&u, t, true, err);
    if (rc == 0)
        return after_commit(f, t, rejected, err);
    if (t->partial || !rejected)
        return rc;
    *err = (struct err){0};
    return apply_accepted(&u, err);
}

int rules_apply(const struct rules_table *t, const struct rejections *rejected, struct err *err)
{
    int rc = check(t, err);
    if (rc < 0)
        return rc;
    struct err second = {0};
    rc = apply_family(&match_families[0], t, rejected, err);
    const int rc6 = apply_family(&match_families[1], t, rejected, rc < 0 ? &second : err);
    return rc < 0 ? rc : rc6;
}

int rules_begin(const struct net_prefix *pods, const struct net_prefix *cluster, struct err *err)
{
    const bool six = pods->addr.family == 6;
    struct rules_table empty = {0};
    empty.pods[six] = *pods;
    empty.cluster[six] = *cluster;
    return nft_chain_exists(pods->addr.family, TABLE, "dispatch") ? 0 : apply_family(&match_families[six], &empty, NULL, err);
}
