/* See cidr_set.h. */
#include "node/kubelet/network/cidr_set.h"

#include "lib/base/mem.h"

/* There is one for each range and for each shorter prefix of it. */
struct block {
    unsigned ranges; /* in it */
    bool taken;      /* as a whole */
};

struct block_key {
    uint8_t ip[16], bits;
};

static struct str block_key(const struct net_prefix *range, unsigned bits, struct block_key *k)
{
    const struct net_addr base = net_prefix_base(&(struct net_prefix){range->addr, bits});
    *k = (struct block_key){.bits = (uint8_t)bits};
    memcpy(k->ip, base.ip, base.family == 6 ? 16 : 4);
    return str_make(k, sizeof *k);
}

bool cidr_set_overlaps(const struct cidr_set *r, const struct net_prefix *range)
{
    struct block_key k;
    for (unsigned bits = r->shortest; bits <= range->bits; bits++) {
        const struct block *b = map_get(&r->blocks, block_key(range, bits, &k));
        if (!b || b->taken)
            return b != NULL;
    }
    return true;
}

int cidr_set_add(struct cidr_set *r, const struct net_prefix *range)
{
    struct block_key k;
    for (unsigned bits = r->shortest; bits <= range->bits; bits++) {
        const struct str key = block_key(range, bits, &k);
        struct block *b = map_get(&r->blocks, key);
        if (!b && (!(b = mem_zalloc(sizeof *b)) || map_set(&r->blocks, key, b, NULL) < 0)) {
            mem_free(b);
            return -E_NOMEM;
        }
        b->ranges++;
        b->taken = bits == range->bits;
    }
    return 0;
}

void cidr_set_remove(struct cidr_set *r, const struct net_prefix *range)
{
    struct block_key k;
    for (unsigned bits = r->shortest; bits <= range->bits; bits++) {
        const struct str key = block_key(range, bits, &k);
        struct block *b = map_get(&r->blocks, key);
        if (b && --b->ranges == 0)
            mem_free(map_remove(&r->blocks, key));
    }
}

void cidr_set_clear(struct cidr_set *r)
{
    map_done(&r->blocks, mem_free);
    map_init(&r->blocks);
}
