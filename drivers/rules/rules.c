/*
 * One table a family:
 *
 *   prerouting (nat)           to loopback from elsewhere: drop
 *   prerouting, output (nat)   -> dispatch (services.c)
 *   postrouting (nat)          masquerade: what is marked; pods that reach themselves through a
 *                              service; what comes from loopback; pods' traffic to elsewhere
 *   input, forward, output     -> check (services.c)
 */
#include "drivers/rules/rules.h"

#include "drivers/netif/tunnel.h"
#include "drivers/rules/clients.h"
#include "drivers/rules/conntrack.h"
#include "drivers/rules/services.h"

#define TABLE "keelson"
enum { LOOPBACK = 1 /* index of lo */ };

static void put_hooks(struct nft *n)
{
    nft_base_chain(n, "prerouting", "nat", NFT_HOOK_PREROUTING, -100);
    nft_base_chain(n, "output", "nat", NFT_HOOK_OUTPUT, -100);
    nft_base_chain(n, "postrouting", "nat", NFT_HOOK_POSTROUTING, 100);
    nft_base_chain(n, "filter-input", "filter", NFT_HOOK_INPUT, 0);
    nft_base_chain(n, "filter-forward", "filter", NFT_HOOK_FORWARD, 0);
    nft_base_chain(n, "filter-output", "filter", NFT_HOOK_OUTPUT, 0);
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
static void put_tunnel_guard(struct nft *n, const struct family *f, const struct net_prefix *pods)
{
    enum { PORT_AT = 2, ID_AT = 12 };
    static const uint8_t port[] = {TUNNEL_PORT >> 8, TUNNEL_PORT & 0xff}, id[] = {0, 0, TUNNEL_ID};
    if (pods->addr.family != f->number)
        return;
    nft_rule(n, "check");
    match_protocol(n, RULES_UDP);
    nft_load_transport(n, REG_KEY, PORT_AT, sizeof port);
    nft_compare(n, REG_KEY, true, port, sizeof port);
    nft_load_transport(n, REG_KEY, ID_AT, sizeof id);
    nft_compare(n, REG_KEY, true, id, sizeof id);
    match_prefix(n, f, f->source, pods, true);
    nft_drop(n);
    nft_rule_end(n);
}

static void put_dispatch(struct nft *n, const struct family *f)
{
    static const char *const filters[] = {"filter-input", "filter-forward", "filter-output"};
    if (f->number == 4)
        put_guard(n);
    match_all_jump(n, "prerouting", "dispatch");
    match_all_jump(n, "output", "dispatch");
    for (size_t i = 0; i < sizeof filters / sizeof filters[0]; i++)
        match_all_jump(n, filters[i], "check");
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
    static const uint32_t mark = SERVICES_MARK, others = ~(uint32_t)SERVICES_MARK, none = 0;
    static const uint8_t multicast_mask[4] = {0xf0}, multicast[4] = {0xe0}, zero[4] = {0};
    nft_rule(n, "postrouting");
    nft_load_mark(n, REG_KEY);
    nft_mask(n, REG_KEY, &mark, &none, sizeof mark);
    nft_compare(n, REG_KEY, false, &none, sizeof none);
    nft_load_mark(n, REG_KEY); /* cleared: the packet of a tunnel around this one would inherit it */
    nft_mask(n, REG_KEY, &others, &none, sizeof others);
    nft_set_mark(n, REG_KEY);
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
    if (t->pods.addr.family != f->number)
        return;
    nft_rule(n, "postrouting");
    match_prefix(n, f, f->source, &t->pods, true);
    match_prefix(n, f, f->destination, &t->pods, false);
    if (t->cluster.addr.family == f->number) /* pods of other nodes see who asks */
        match_prefix(n, f, f->destination, &t->cluster, false);
    if (f->number == 4) {
        nft_load_network(n, REG_KEY, f->destination, 4);
        nft_mask(n, REG_KEY, multicast_mask, zero, 4);
        nft_compare(n, REG_KEY, false, multicast, 4);
    }
    nft_masquerade(n);
    nft_rule_end(n);
}

/* ---- all ---- */

static bool needed(const struct family *f, const struct rules_table *t)
{
    bool any = !t->partial && (f->number == 4 || t->pods.addr.family == f->number);
    for (size_t i = 0; i < t->service_count && !any; i++)
        any = services_family(&t->services[i]) == f->number;
    for (size_t i = 0; i < t->former_count && !any; i++)
        any = services_family(&t->former[i]) == f->number;
    return any;
}

static bool one_family(const struct rules_service *s, const struct net_addr *at, size_t count)
{
    for (size_t k = 0; k < count; k++)
        if (at[k].family != at[0].family || (!s->node_port && at[k].family != s->vip.family))
            return false;
    return true;
}

static int check(const struct rules_table *t, struct err *err)
{
    for (size_t i = 0; i < t->service_count; i++) {
        const struct rules_service *s = &t->services[i];
        if (!one_family(s, s->backends, s->backend_count) || !one_family(s, s->inside, s->inside_count))
            return err_set(err, E_INVALID, "service %zu: backends of another address family", i);
        if (s->backend_count && s->inside_count && s->backends[0].family != s->inside[0].family)
            return err_set(err, E_INVALID, "service %zu: backends of two address families", i);
    }
    return 0;
}

static int apply_family(const struct family *f, const struct rules_table *t, struct err *err)
{
    struct nft n;
    struct clients clients;
    const bool make = needed(f, t);
    if (!make && (t->partial || !nft_chain_exists(f->number, TABLE, "dispatch")))
        return 0;
    /* IPv6 has a table only from its first service on. */
    const bool anew = !t->partial || (f->number == 6 && !nft_chain_exists(6, TABLE, "dispatch"));
    int rc = clients_collect(&clients, f->number, TABLE, t, err);
    nft_begin(&n, f->number, TABLE);
    if (anew)
        nft_table_clear(&n, make);
    if (anew && make) {
        put_hooks(&n);
        services_put_frame(&n, f);
        clients_put(&clients, &n);
        put_dispatch(&n, f);
        put_tunnel_guard(&n, f, &t->pods);
        put_postrouting(&n, f, t);
    } else if (!anew) {
        clients_remove(&clients, &n);
    }
    if (rc == 0 && (rc = services_put(&n, f, t, anew)) < 0)
        rc = err_set(err, -rc, "%s", err_text(rc));
    if (rc == 0)
        rc = nft_commit(&n, err);
    nft_done(&n);
    clients_done(&clients);
    return rc;
}

int rules_apply(const struct rules_table *t, struct err *err)
{
    int rc = check(t, err);
    for (size_t i = 0; i < MATCH_FAMILIES && rc == 0; i++)
        rc = apply_family(&match_families[i], t, err);
    if (rc == 0)
        rc = conntrack_flush_stale(t, err);
    return rc;
}

int rules_begin(const struct net_prefix *pods, const struct net_prefix *cluster, struct err *err)
{
    const struct rules_table empty = {.pods = *pods, .cluster = *cluster};
    return nft_chain_exists(4, TABLE, "dispatch") ? 0 : rules_apply(&empty, err);
}
