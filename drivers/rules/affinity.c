/* See affinity.h. */
#include "drivers/rules/affinity.h"

struct carry {
    struct nft *n;
    uint32_t key_bytes;
};

static int carry_over(void *ctx, const struct nft_element *e)
{
    const struct carry *c = ctx;
    if (e->left_ms && e->key.n == c->key_bytes && e->data.n == sizeof(uint32_t))
        nft_memory_put(c->n, AFFINITY_MAP, e);
    return 0;
}

int affinity_put(struct nft *n, const struct family *f, struct err *err)
{
    struct carry c = {n, 2 * f->n + 8};
    nft_memory(n, AFFINITY_MAP, match_target_type(f) << TYPE_BITS | f->type, c.key_bytes,
               TYPE_MARK);
    return nft_element_each(f->number, n->table, AFFINITY_MAP, carry_over, &c, err);
}
