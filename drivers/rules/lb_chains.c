/* See lb_chains.h. */
#include "drivers/rules/lb_chains.h"

#include <stdio.h>

#include "drivers/rules/affinity.h"
#include "drivers/rules/loopback.h"

/* A number: four flags, eight bits for a size, and the seconds of affinity. */
enum { NODE_PORT = 1, MASQUERADE = 2, MASQUERADE_FOREIGN = 4, INSIDE = 8 };
enum { SIZE_SHIFT = 4, SIZE_MASK = 0xff, AFFINITY_SHIFT = 12, AFFINITY_MAX_S = 0xfffff };
enum { SIZE_REFUSE = 0, SIZE_EXACT = 16, SIZE_VIRTUAL = 0xfe, SIZE_DROP = 0xff };
enum { DRAWS = 4 };
/* A backend of IPv6 reaches into REG_SAVED, so it is loaded last. */
enum { REG_CLIENT = REG_KEY + 1, REG_LIST = 9, REG_TAG = 10, REG_BACKEND = 11, REG_SAVED = 15 };

const char *const lb_chains_lists[2] = {"lists", "inside-lists"};

struct lb_chain {
    struct nft *n;
    const struct family *f;
    char chain[NFT_NAME_BYTES];
    bool node_port, inside;
    uint32_t affinity_s;
};

void lb_chains_put_maps(struct nft *n, const struct family *f)
{
    const uint32_t key = TYPE_MARK << TYPE_BITS | TYPE_MARK;
    const uint32_t backend = f->type << TYPE_BITS | TYPE_SERVICE;
    nft_set(n, "picks", TYPE_MARK, 4, 0, -1);
    nft_set(n, "backends", key, 8, backend, (int)f->n + 4);
    nft_set(n, "tags", key, 8, TYPE_MARK, 4);
    nft_set(n, "affinity", match_target_type(f), f->n + 8, TYPE_MARK, 4);
    for (int inside = 0; inside < 2; inside++)
        nft_set(n, lb_chains_lists[inside], match_target_type(f), f->n + 8, TYPE_MARK, 4);
}

/* There are eight sizes for each doubling, so that a growing service leaves few LB chains behind.
 */
static uint32_t backends_of_size(uint32_t size)
{
    return size <= SIZE_EXACT ? size : (8 + size % 8) << (size / 8 - 1);
}

uint32_t lb_chains_number(const struct rules_service *s, bool inside)
{
    const size_t count = inside ? s->inside_count : s->backend_count;
    uint32_t size = 1, flags = s->node_port ? NODE_PORT : 0;
    if (!count)
        return (s->silent || s->inside_count ? SIZE_DROP : SIZE_REFUSE) << SIZE_SHIFT;
    if (inside)
        flags |= INSIDE;
    else
        flags |= s->masquerade ? MASQUERADE : s->cluster_address ? MASQUERADE_FOREIGN : 0;
    if (s->ipvs && !inside)
        return flags | SIZE_VIRTUAL << SIZE_SHIFT;
    while (backends_of_size(size) < count)
        size++;
    const uint32_t seconds = s->affinity_s < AFFINITY_MAX_S ? s->affinity_s : AFFINITY_MAX_S;
    return flags | size << SIZE_SHIFT | seconds << AFFINITY_SHIFT;
}

/* By way of the packet's mark, since `nft list` aborts on a value that comes straight from a map.
 */
static void load_mapped(struct nft *n, const char *map, int key, int reg)
{
    nft_lookup(n, map, key, reg);
    nft_load_mark(n, REG_SAVED);
    nft_set_mark(n, reg);
    nft_load_mark(n, reg);
    nft_set_mark(n, REG_SAVED);
}

void lb_chains_load_id(struct nft *n, const struct family *f, const char *map, bool node_port,
                       int reg)
{
    match_target_load(n, f, node_port);
    load_mapped(n, map, REG_KEY, reg);
}

/* Loads the list, and with affinity the client's key. */
static void begin_rule(const struct lb_chain *p)
{
    nft_rule(p->n, p->chain);
    lb_chains_load_id(p->n, p->f, lb_chains_lists[p->inside], p->node_port, REG_LIST);
    if (p->affinity_s) {
        lb_chains_load_id(p->n, p->f, "affinity", p->node_port, REG_KEY);
        nft_load_network(p->n, REG_CLIENT, p->f->source, p->f->n);
    }
}

/* Ends a rule that has loaded a key of `backends`. */
static void lead(const struct lb_chain *p, bool remember)
{
    nft_lookup(p->n, "backends", REG_LIST, REG_BACKEND);
    if (remember)
        nft_remember(p->n, AFFINITY_MAP, REG_KEY, REG_TAG, p->affinity_s * (uint64_t)1000);
    nft_dnat(p->n, REG_BACKEND, REG_BACKEND + (int)p->f->n / 4);
    nft_rule_end(p->n);
}

/* A client whose backend is gone is forgotten here, so no change has to look for such clients. */
static void put_recall(const struct lb_chain *p)
{
    begin_rule(p);
    load_mapped(p->n, AFFINITY_MAP, REG_KEY, REG_TAG);
    lead(p, true);
    begin_rule(p);
    load_mapped(p->n, AFFINITY_MAP, REG_KEY, REG_TAG);
    nft_forget(p->n, AFFINITY_MAP, REG_KEY, REG_TAG);
    nft_rule_end(p->n);
}

static void put_draw(const struct lb_chain *p, uint32_t below)
{
    begin_rule(p);
    nft_random(p->n, REG_TAG, below);
    if (p->affinity_s)
        load_mapped(p->n, "tags", REG_LIST, REG_TAG);
    lead(p, p->affinity_s);
}

/* A draw misses less than one time in nine. The last one is among those that are surely there. */
static void put_choice(const struct lb_chain *p, uint32_t size)
{
    const uint32_t min = backends_of_size(size - 1) + 1;
    if (p->node_port && p->f->number == 4)
        match_all_jump(p->n, p->chain, LOOPBACK_CHAIN);
    if (p->affinity_s)
        put_recall(p);
    for (int i = 0; i < DRAWS && size > SIZE_EXACT; i++)
        put_draw(p, backends_of_size(size));
    put_draw(p, min);
    if (p->affinity_s) { /* for whom `clients` has no place */
        begin_rule(p);
        nft_hash(p->n, REG_TAG, REG_CLIENT, p->f->n, min);
        load_mapped(p->n, "tags", REG_LIST, REG_TAG);
        lead(p, false);
    }
    match_all_drop(p->n, p->chain); /* a commit came between two look-ups: the client asks again */
}

/* cluster: its pods and this node are left out; NULL: nobody is. */
static void put_masquerade(const struct lb_chain *p, const struct net_prefix *cluster)
{
    nft_rule(p->n, p->chain);
    if (cluster) {
        match_prefix(p->n, p->f, p->f->source, cluster, false);
        match_foreign_source(p->n);
    }
    match_change_mark(p->n, LB_CHAINS_MARK, true);
    nft_rule_end(p->n);
}

void lb_chains_put(struct nft *n, const struct family *f, uint32_t number,
                   const struct net_prefix *cluster, bool rebuild)
{
    const uint32_t size = number >> SIZE_SHIFT & SIZE_MASK;
    struct lb_chain p = {.n = n,
                         .f = f,
                         .node_port = number & NODE_PORT,
                         .inside = number & INSIDE,
                         .affinity_s = number >> AFFINITY_SHIFT};
    snprintf(p.chain, sizeof p.chain, "pick-%x", number);
    if (!rebuild && nft_chain_exists(f->number, n->table, p.chain))
        return;
    nft_chain(n, p.chain);
    if (number & MASQUERADE)
        put_masquerade(&p, NULL);
    else if (number & MASQUERADE_FOREIGN && cluster->addr.family)
        put_masquerade(&p, cluster);
    if (size == SIZE_REFUSE) {
        match_all_jump(n, p.chain, "refuse");
    } else if (size == SIZE_DROP) {
        match_all_drop(n, p.chain);
    } else if (size == SIZE_VIRTUAL) {
        nft_rule(n, p.chain);
        nft_accept(n);
        nft_rule_end(n);
    } else {
        put_choice(&p, size);
    }
    nft_element(n, "picks", &number, sizeof number, NULL, 0, p.chain);
}
