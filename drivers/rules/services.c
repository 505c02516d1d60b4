/*
 *   dispatch   target -> number of a pick -> pick-N; or target -> svc-TARGET
 *   svc-TARGET source ranges, the local policy and affinity (clients.h), then a pick
 *   pick-N     mark for masquerading, choose i below the number of backends,
 *              (target, i) -> backend, dnat
 *   check      targets without backends -> refuse
 *
 * A node port is a target with the address zero. A plain service is elements of maps and nothing
 * else, since at each commit the kernel visits all chains, and for each new rule all that jumps.
 * So picks are shared by all services with as many backends, and stay until the table is replaced.
 */
#include "drivers/rules/services.h"

#include <stdio.h>

#include "base/map.h"
#include "drivers/rules/clients.h"

/* The number of a pick: these flags, and above them the number of backends. */
enum {
    PICK_NODE_PORT = 1,
    PICK_MASQUERADE = 2,
    PICK_INSIDE = 4,
    PICK_BY_CLIENT = 8,
    PICK_SHIFT = 4
};
enum { REG_CLIENT = 8, REG_SAVED = 8 };

struct batch {
    struct nft *n;
    const struct family *f;
    const struct net_prefix *pods;
    bool anew;
    struct map picks; /* numbers of those that are known to be there */
    int rc;
};

uint8_t services_family(const struct rules_service *s)
{
    if (!s->node_port)
        return s->vip.family;
    return s->backend_count ? s->backends[0].family : s->inside_count ? s->inside[0].family : 4;
}

static void begin_lookup(struct nft *n, const struct family *f, const char *chain, bool node_port)
{
    nft_rule(n, chain);
    if (node_port)
        match_own_address(n, false);
    match_target_load(n, f, node_port);
}

/* Changes nothing. But `nft list` aborts on a key that comes straight out of another map. */
static void pass_through_mark(struct nft *n)
{
    nft_load_mark(n, REG_SAVED);
    nft_set_mark(n, REG_KEY);
    nft_load_mark(n, REG_KEY);
    nft_set_mark(n, REG_SAVED);
}

void services_put_frame(struct nft *n, const struct family *f)
{
    const uint32_t target = match_target_type(f), backend = f->type << TYPE_BITS | TYPE_SERVICE;
    nft_set(n, "services", target, f->n + 8, TYPE_MARK, 4);
    nft_set(n, "picks", TYPE_MARK, 4, 0, -1);
    nft_set(n, "service-chains", target, f->n + 8, 0, -1);
    nft_set(n, "refused", target, f->n + 8, 0, 0);
    nft_set(n, "backends", target << TYPE_BITS | TYPE_MARK, f->n + 12, backend, (int)f->n + 4);
    nft_set(n, "inside", target << TYPE_BITS | TYPE_MARK, f->n + 12, backend, (int)f->n + 4);
    nft_set(n, "hairpin", f->type << TYPE_BITS | f->type, 2 * f->n, 0, 0);
    nft_chain(n, "dispatch");
    nft_chain(n, "check");
    nft_chain(n, "refuse");
    for (int node_port = 0; node_port < 2; node_port++) {
        begin_lookup(n, f, "dispatch", node_port);
        nft_lookup(n, "services", REG_KEY, REG_KEY);
        pass_through_mark(n);
        nft_lookup(n, "picks", REG_KEY, NFT_VERDICT);
        nft_rule_end(n);
        begin_lookup(n, f, "dispatch", node_port);
        nft_lookup(n, "service-chains", REG_KEY, NFT_VERDICT);
        nft_rule_end(n);
        begin_lookup(n, f, "check", node_port);
        nft_lookup(n, "refused", REG_KEY, NFT_MEMBER);
        nft_goto(n, "refuse");
        nft_rule_end(n);
    }
    nft_rule(n, "refuse");
    match_protocol(n, RULES_TCP);
    nft_reject(n, true);
    nft_rule_end(n);
    nft_rule(n, "refuse");
    nft_reject(n, false);
    nft_rule_end(n);
}

/* ---- picks ---- */

static void put_mark(struct nft *n, const char *chain)
{
    static const uint32_t keep = ~(uint32_t)SERVICES_MARK, set = SERVICES_MARK;
    nft_rule(n, chain);
    nft_load_mark(n, REG_KEY);
    nft_mask(n, REG_KEY, &keep, &set, sizeof keep);
    nft_set_mark(n, REG_KEY);
    nft_rule_end(n);
}

static void put_pick(struct nft *n, const struct family *f, uint32_t pick, const char *chain)
{
    const int behind_address = REG_KEY + (int)f->n / 4, behind_target = behind_address + 2;
    nft_chain(n, chain);
    if (pick & PICK_MASQUERADE)
        put_mark(n, chain);
    nft_rule(n, chain);
    match_target_load(n, f, pick & PICK_NODE_PORT);
    if (pick & PICK_BY_CLIENT) { /* for whom `clients` has no place */
        nft_load_network(n, REG_CLIENT, f->source, f->n);
        nft_hash(n, behind_target, REG_CLIENT, f->n, pick >> PICK_SHIFT);
    } else {
        nft_random(n, behind_target, pick >> PICK_SHIFT);
    }
    nft_lookup(n, pick & PICK_INSIDE ? "inside" : "backends", REG_KEY, REG_KEY);
    nft_dnat(n, REG_KEY, behind_address);
    nft_rule_end(n);
    match_all_drop(n, chain); /* a commit came between two look-ups: the client will ask again */
    nft_element(n, "picks", &pick, sizeof pick, NULL, 0, chain);
}

static uint32_t need_pick(struct batch *b, const struct rules_service *s, bool inside,
                          char ret_chain[NFT_NAME_BYTES])
{
    uint32_t pick = (uint32_t)(inside ? s->inside_count : s->backend_count) << PICK_SHIFT;
    pick |= (s->node_port ? PICK_NODE_PORT : 0) | (s->affinity_s ? PICK_BY_CLIENT : 0);
    pick |= inside ? PICK_INSIDE : s->masquerade ? PICK_MASQUERADE : 0;
    const struct str key = str_make(&pick, sizeof pick);
    snprintf(ret_chain, NFT_NAME_BYTES, "pick-%x", pick);
    if (map_has(&b->picks, key))
        return pick;
    if (map_set(&b->picks, key, b, NULL) < 0)
        b->rc = -E_NOMEM;
    if (b->anew || !nft_chain_exists(b->f->number, b->n->table, ret_chain))
        put_pick(b->n, b->f, pick, ret_chain);
    return pick;
}

/* ---- services with chains of their own ---- */

/* As upstream: ranges of the other family only restrict nobody of this one. */
static bool has_sources(const struct rules_service *s)
{
    for (size_t i = 0; i < s->source_count; i++)
        if (s->sources[i].addr.family == services_family(s))
            return true;
    return false;
}

static bool has_chain(const struct rules_service *s)
{
    return s->local || s->affinity_s || has_sources(s);
}

static const char *chain_name(const char *kind, const struct rules_service *s,
                              char ret_name[NFT_NAME_BYTES])
{
    char ip[NET_ADDR_TEXT];
    snprintf(ret_name, NFT_NAME_BYTES, "%s-%s-%d-%u", kind,
             s->node_port ? "node" : net_addr_format(&s->vip, false, ip), s->protocol, s->vip.port);
    return ret_name;
}

static void put_choice(struct batch *b, const char *chain, const struct rules_service *s,
                       bool inside)
{
    const size_t count = inside ? s->inside_count : s->backend_count;
    char pick[NFT_NAME_BYTES];
    if (!count) {
        match_all_drop(b->n, chain);
        return;
    }
    if (s->affinity_s && s->masquerade && !inside)
        put_mark(b->n, chain);
    if (s->affinity_s)
        clients_lead(b->n, chain, s, inside ? s->inside : s->backends, count);
    need_pick(b, s, inside, pick);
    match_all_jump(b->n, chain, pick);
}

static void put_source(struct batch *b, const char *chain, const struct net_prefix *from,
                       const char *to)
{
    if (from->addr.family != b->f->number)
        return;
    nft_rule(b->n, chain);
    match_prefix(b->n, b->f, b->f->source, from, true);
    nft_goto(b->n, to);
    nft_rule_end(b->n);
}

static void put_chains(struct batch *b, const struct rules_service *s, const char *chain)
{
    char from[NFT_NAME_BYTES], inside[NFT_NAME_BYTES];
    nft_chain(b->n, chain);
    if (has_sources(s)) {
        nft_chain(b->n, chain_name("from", s, from));
        for (size_t i = 0; i < s->source_count; i++)
            put_source(b, chain, &s->sources[i], from);
        match_all_drop(b->n, chain);
        chain = from;
    }
    if (s->local) {
        nft_chain(b->n, chain_name("in", s, inside));
        put_choice(b, inside, s, true);
        put_source(b, chain, b->pods, inside);
        nft_rule(b->n, chain);
        match_own_address(b->n, true);
        nft_goto(b->n, inside);
        nft_rule_end(b->n);
    }
    put_choice(b, chain, s, false);
}

/* ---- elements ---- */

static size_t backend_key(const struct family *f, const struct rules_service *s, uint32_t index,
                          uint8_t ret_key[MATCH_TARGET_BYTES + 4])
{
    size_t size = match_target_key(f, s->protocol, &s->vip, s->node_port, ret_key);
    memcpy(ret_key + size, &index, sizeof index);
    return size + sizeof index;
}

/* Only a pod of this node can be led back to itself here. Those are few, so none is removed. */
static void put_hairpin(struct batch *b, const struct net_addr *backend)
{
    uint8_t key[2 * sizeof backend->ip];
    if (b->pods->addr.family != backend->family || !net_prefix_contains(b->pods, backend))
        return;
    memcpy(key, backend->ip, b->f->n);
    memcpy(key + b->f->n, backend->ip, b->f->n);
    nft_element(b->n, "hairpin", key, 2 * (size_t)b->f->n, NULL, 0, NULL);
}

static void put_backends(struct batch *b, const char *map, const struct rules_service *s,
                         const struct net_addr *at, size_t count)
{
    const struct family *f = b->f;
    for (uint32_t i = 0; i < count; i++) {
        uint8_t key[MATCH_TARGET_BYTES + 4], data[sizeof at->ip + 4] = {0};
        memcpy(data, at[i].ip, f->n);
        data[f->n] = (uint8_t)(at[i].port >> 8);
        data[f->n + 1] = (uint8_t)at[i].port;
        nft_element(b->n, map, key, backend_key(f, s, i, key), data, f->n + 4, NULL);
    }
    for (size_t i = 0; i < count; i++)
        put_hairpin(b, &at[i]);
}

static void add_service(struct batch *b, const struct rules_service *s)
{
    char chain[NFT_NAME_BYTES];
    uint8_t key[MATCH_TARGET_BYTES];
    const size_t size = match_target_key(b->f, s->protocol, &s->vip, s->node_port, key);
    if (!s->backend_count && !s->inside_count) {
        nft_element(b->n, "refused", key, size, NULL, 0, NULL);
    } else if (has_chain(s)) {
        put_chains(b, s, chain_name("svc", s, chain));
        nft_element(b->n, "service-chains", key, size, NULL, 0, chain);
    } else {
        const uint32_t pick = need_pick(b, s, false, chain);
        nft_element(b->n, "services", key, size, &pick, sizeof pick, NULL);
    }
    put_backends(b, "backends", s, s->backends, s->backend_count);
    put_backends(b, "inside", s, s->inside, s->inside_count);
}

static void remove_service(struct nft *n, const struct family *f, const struct rules_service *s)
{
    char chain[NFT_NAME_BYTES];
    uint8_t key[MATCH_TARGET_BYTES + 4];
    const size_t size = match_target_key(f, s->protocol, &s->vip, s->node_port, key);
    if (!s->backend_count && !s->inside_count) {
        nft_element_remove(n, "refused", key, size);
    } else if (has_chain(s)) {
        nft_element_remove(n, "service-chains", key, size);
        nft_chain_remove(n, chain_name("svc", s, chain));
        if (has_sources(s))
            nft_chain_remove(n, chain_name("from", s, chain));
        if (s->local)
            nft_chain_remove(n, chain_name("in", s, chain));
    } else {
        nft_element_remove(n, "services", key, size);
    }
    for (uint32_t i = 0; i < s->backend_count; i++)
        nft_element_remove(n, "backends", key, backend_key(f, s, i, key));
    for (uint32_t i = 0; i < s->inside_count; i++)
        nft_element_remove(n, "inside", key, backend_key(f, s, i, key));
}

int services_put(struct nft *n, const struct family *f, const struct rules_table *t, bool anew)
{
    struct batch b = {.n = n, .f = f, .pods = &t->pods, .anew = anew};
    for (size_t i = 0; i < t->former_count; i++)
        if (services_family(&t->former[i]) == f->number)
            remove_service(n, f, &t->former[i]);
    for (size_t i = 0; i < t->service_count; i++)
        if (services_family(&t->services[i]) == f->number)
            add_service(&b, &t->services[i]);
    map_done(&b.picks, NULL);
    return b.rc;
}
