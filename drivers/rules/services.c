/*
 * See services.h. A Service is only map elements, since the kernel visits all chains at each
 * commit, and all jumps for each new rule. The first packet of a connection passes
 *
 *   services     target -> LB chain (lb_chains.h); one look-up, if it does not matter who asks.
 *   restricted   target -> list of ranges: dropped unless `sources` has (list, network, bits)
 *   inside       target -> LB chain, for this node and its pods under a local policy
 *   outside      target -> LB chain
 *
 * and then the same as a node port, which is a target with the address zero. Last, and like
 * node ports only at the node's own addresses, comes `host-ports` (CVE-2019-9946).
 */
#include "drivers/rules/services.h"

#include "drivers/rules/elements.h"
#include "drivers/rules/hairpin.h"
#include "drivers/rules/ipvs_services.h"
#include "drivers/rules/lb_chains.h"

struct batch {
    struct elements elements;
    struct hairpin hairpin;
    struct nft *n;
    const struct family *f;
    const struct net_prefix *cluster;
    bool rebuild, has_ranges;
    struct map lb_chains; /* numbers of those that are known to be there */
    struct map visited;   /* the lists that this pass has put */
    struct map staying;   /* those that the kernel keeps as they are */
};

/* ---- the frame ---- */

static void end_with_lookup(struct nft *n, const struct family *f, const char *map, bool node_port)
{
    lb_chains_load_id(n, f, map, node_port, REG_KEY);
    nft_lookup(n, "picks", REG_KEY, NFT_VERDICT);
    nft_rule_end(n);
}

static void put_lookups(struct nft *n, const struct family *f, const struct net_prefix *pods,
                        bool node_port)
{
    const char *chain = node_port ? "node-ports" : "dispatch";
    nft_rule(n, chain);
    end_with_lookup(n, f, "services", node_port);
    if (!node_port)
        match_all_jump(n, chain, "restrict");
    if (pods->addr.family) {
        nft_rule(n, chain);
        match_prefix(n, f, f->source, pods, true);
        end_with_lookup(n, f, "inside", node_port);
    }
    nft_rule(n, chain);
    match_own_address(n, true);
    end_with_lookup(n, f, "inside", node_port);
    nft_rule(n, chain);
    end_with_lookup(n, f, "outside", node_port);
}

void services_put_frame(struct nft *n, const struct family *f, const struct net_prefix *pods)
{
    static const char *const maps[] = {"services", "inside", "outside", "host-ports"};
    static const char *const chains[] = {"dispatch", "node-ports", "restrict", "refuse"};
    static const struct net_prefix loopback = {{.family = 6, .ip = {[15] = 1}}, 128};
    for (size_t i = 0; i < sizeof maps / sizeof maps[0]; i++)
        nft_set(n, maps[i], match_target_type(f), f->n + 8, TYPE_MARK, 4);
    for (size_t i = 0; i < sizeof chains / sizeof chains[0]; i++)
        nft_chain(n, chains[i]);
    hairpin_put_sets(n, f);
    lb_chains_put_maps(n, f);
    put_lookups(n, f, pods, false);
    put_lookups(n, f, pods, true);
    for (int any_address = 0; any_address < 2; any_address++) {
        nft_rule(n, "node-ports");
        end_with_lookup(n, f, "host-ports", any_address);
    }
    nft_rule(n, "dispatch");
    if (f->number == 6) /* nothing is routed from ::1; refused, "localhost" goes on to 127.0.0.1 */
        match_prefix(n, f, f->destination, &loopback, false);
    match_own_address(n, false);
    nft_goto(n, "node-ports");
    nft_rule_end(n);
    nft_rule(n, "refuse");
    match_protocol(n, RULES_TCP);
    nft_reject(n, true);
    nft_rule_end(n);
    nft_rule(n, "refuse");
    nft_reject(n, false);
    nft_rule_end(n);
}

/* A look-up for each length of a prefix. A set of intervals would be copied at each change. */
static void put_ranges(struct nft *n, const struct family *f)
{
    const int network = REG_KEY + 1, length = network + (int)f->n / 4;
    nft_set(n, "restricted", match_target_type(f), f->n + 8, TYPE_MARK, 4);
    nft_set(n, "sources", (TYPE_MARK << TYPE_BITS | f->type) << TYPE_BITS | TYPE_MARK, f->n + 8, 0,
            0);
    nft_chain(n, "ranges");
    for (uint32_t bits = 0; bits <= 8 * f->n; bits++) {
        nft_rule(n, "ranges");
        lb_chains_load_id(n, f, "restricted", false, REG_KEY);
        match_network_load(n, f, network, f->source, bits);
        nft_constant(n, length, &bits, sizeof bits);
        nft_lookup(n, "sources", REG_KEY, NFT_MEMBER);
        nft_return(n);
        nft_rule_end(n);
    }
    match_all_drop(n, "ranges");
    nft_rule(n, "restrict");
    lb_chains_load_id(n, f, "restricted", false, REG_KEY);
    nft_jump(n, "ranges");
    nft_rule_end(n);
}

/* ---- elements ---- */

static struct str bytes_of(const uint32_t *number)
{
    return str_make(number, sizeof *number);
}

static bool put_target(struct batch *b, const char *set, const struct rules_service *s,
                       struct str data)
{
    uint8_t key[MATCH_TARGET_BYTES];
    const size_t size = match_target_key(b->f, s->protocol, &s->vip, s->node_port, key);
    return elements_put(&b->elements, set, str_make(key, size), data);
}

/* True for the first rule of this pass that has the list, unless that stays as it is. */
static bool visit(struct batch *b, const struct rules_service *s, enum rules_list which)
{
    const struct str id = bytes_of(&s->list_ids[which]);
    void *known = NULL;
    if (!rules_items(s, which).count)
        return false;
    b->n->out.failed |=
        map_set(s->list_stays[which] && !b->rebuild ? &b->staying : &b->visited, id, b, &known) < 0;
    return !known && !map_has(&b->staying, id);
}

/* As upstream, ranges of the other family restrict nobody of this one. */
static bool is_restricted(const struct rules_service *s)
{
    for (size_t i = 0; i < s->source_count; i++)
        if (s->sources[i].addr.family == rules_family(s))
            return true;
    return false;
}

static void put_sources(struct batch *b, const struct rules_service *s)
{
    if (!is_restricted(s))
        return;
    if (!b->has_ranges && (b->rebuild || !nft_chain_exists(b->f->number, b->n->table, "ranges")))
        put_ranges(b->n, b->f);
    b->has_ranges = true;
    put_target(b, "restricted", s, bytes_of(&s->list_ids[RULES_SOURCES]));
    if (!visit(b, s, RULES_SOURCES))
        return;
    for (size_t i = 0; i < s->source_count; i++) {
        const struct net_addr network = net_prefix_base(&s->sources[i]);
        uint32_t key[2 + sizeof network.ip / 4] = {s->list_ids[RULES_SOURCES]};
        memcpy(key + 1, network.ip, b->f->n);
        key[1 + b->f->n / 4] = s->sources[i].bits;
        if (network.family == b->f->number)
            elements_put(&b->elements, "sources", str_make(key, b->f->n + 8), STR(""));
    }
}

/* FNV-1a, which is the same after a restart; the next free number if that one is taken. */
static uint32_t take_tag(struct batch *b, struct map *taken, struct str backend)
{
    uint32_t tag = 0x811c9dc5;
    for (size_t i = 0; i < backend.n; i++)
        tag = (tag ^ (uint8_t)backend.p[i]) * 0x01000193;
    while (map_has(taken, str_make(&tag, sizeof tag)))
        tag++;
    b->n->out.failed |= map_set(taken, str_make(&tag, sizeof tag), b, NULL) < 0;
    return tag;
}

static bool uses_ipvs(const struct rules_service *s, enum rules_list which)
{
    return s->ipvs && which == RULES_BACKENDS;
}

/* Into the map `backends`, or into `tags`. */
static void put_list(struct batch *b, const struct rules_service *s, enum rules_list which,
                     bool of_tags)
{
    const struct net_addr *at = rules_items(s, which).at;
    struct map tags = {0};
    for (uint32_t i = 0; i < rules_items(s, which).count; i++) {
        uint8_t bytes[sizeof at->ip + 4] = {0};
        memcpy(bytes, at[i].ip, b->f->n);
        bytes[b->f->n] = (uint8_t)(at[i].port >> 8);
        bytes[b->f->n + 1] = (uint8_t)at[i].port;
        const struct str backend = str_make(bytes, b->f->n + 4);
        const uint32_t tag = s->affinity_s ? take_tag(b, &tags, backend) : i;
        const uint32_t key[] = {s->list_ids[which], of_tags ? i : tag};
        if (of_tags)
            elements_put(&b->elements, "tags", str_make(key, sizeof key), bytes_of(&tag));
        else if (!uses_ipvs(s, which))
            elements_put(&b->elements, "backends", str_make(key, sizeof key), backend);
    }
    map_done(&tags, NULL);
}

static void put_lb_chain(struct batch *b, const char *map, const struct rules_service *s,
                         bool inside)
{
    const uint32_t number = lb_chains_number(s, inside);
    const struct str lb_chain = bytes_of(&number);
    if (!put_target(b, map, s, lb_chain) || map_has(&b->lb_chains, lb_chain))
        return;
    b->n->out.failed |= map_set(&b->lb_chains, lb_chain, b, NULL) < 0;
    lb_chains_put(b->n, b->f, number, b->cluster, b->rebuild);
}

static void put_backends(struct batch *b, const struct rules_service *s)
{
    for (enum rules_list which = RULES_BACKENDS; which <= RULES_INSIDE; which++) {
        if (!visit(b, s, which))
            continue;
        put_list(b, s, which, false);
        if (s->affinity_s && !uses_ipvs(s, which))
            put_list(b, s, which, true);
    }
}

static void put_hairpins(struct batch *b, const struct rules_service *s)
{
    for (enum rules_list which = RULES_BACKENDS; which <= RULES_INSIDE; which++) {
        const struct net_addr *at = rules_items(s, which).at;
        const size_t count = visit(b, s, which) ? rules_items(s, which).count : 0;
        for (size_t i = 0; i < count; i++)
            hairpin_put(&b->hairpin, s->list_ids[which], &at[i], b->elements.former);
    }
}

static void put_outside(struct batch *b, const struct rules_service *s)
{
    const bool by_source = is_restricted(s) || s->local;
    put_lb_chain(b, s->host_port ? "host-ports" : by_source ? "outside" : "services", s, false);
}

static void put_inside(struct batch *b, const struct rules_service *s)
{
    if (s->local)
        put_lb_chain(b, "inside", s, true);
}

static void put_list_id(struct batch *b, const struct rules_service *s)
{
    if (s->ipvs)
        put_target(b, VIRTUAL_SET, s, STR(""));
    else if (s->backend_count)
        put_target(b, lb_chains_lists[false], s, bytes_of(&s->list_ids[RULES_BACKENDS]));
}

static void put_inside_list_id(struct batch *b, const struct rules_service *s)
{
    if (s->inside_count)
        put_target(b, lb_chains_lists[true], s, bytes_of(&s->list_ids[RULES_INSIDE]));
}

static void put_affinity_id(struct batch *b, const struct rules_service *s)
{
    if (s->affinity_s)
        put_target(b, "affinity", s, bytes_of(&s->affinity_id));
}

typedef void put_fn(struct batch *b, const struct rules_service *s);

static void put_each(struct batch *b, put_fn *put, const struct rules_service *services,
                     size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (rules_family(&services[i]) == b->f->number)
            put(b, &services[i]);
    map_done(&b->visited, NULL);
    map_init(&b->visited);
}

uint64_t services_shape(const struct rules_service *s)
{
    const uint64_t features = (s->affinity_s ? 4 : 0) | (s->source_count ? 2 : 0) | s->local;
    return features << 32 | lb_chains_number(s, false);
}

void services_put(struct nft *n, const struct family *f, const struct rules_table *t, bool rebuild)
{
    /* Map by map, since consecutive elements of one map share a message. */
    static put_fn *const passes[] = {put_sources,  put_outside,        put_inside,
                                     put_list_id,  put_inside_list_id, put_affinity_id,
                                     put_backends, put_hairpins};
    struct batch b = {.n = n,
                      .f = f,
                      .hairpin = {.n = n, .f = f, .pods = &t->pods[f->number == 6]},
                      .cluster = &t->cluster[f->number == 6],
                      .rebuild = rebuild};
    for (size_t i = 0; i < sizeof passes / sizeof passes[0]; i++) {
        b.elements = (struct elements){.n = n, .former = true};
        put_each(&b, passes[i], t->former, t->former_count);
        b.elements.former = false;
        put_each(&b, passes[i], t->services, t->service_count);
        elements_finish(&b.elements);
    }
    hairpin_finish(&b.hairpin);
    map_done(&b.staying, NULL);
    map_done(&b.lb_chains, NULL);
}
