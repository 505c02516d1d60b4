/* See clients.h. */
#include "drivers/rules/clients.h"

struct carry {
    struct nft *n;
    uint32_t key_bytes;
};

static int carry_over(void *ctx, const struct nft_element *e)
{
    const struct carry *c = ctx;
    if (e->left_ms && e->key.n == c->key_bytes && e->data.n == sizeof(uint32_t))
        nft_memory_put(c->n, CLIENTS_MAP, e);
    return 0;
}

int clients_put(struct nft *n, const struct family *f, struct err *err)
{
    struct carry c = {n, 2 * f->n + 8};
    nft_memory(n, CLIENTS_MAP, match_target_type(f) << TYPE_BITS | f->type, c.key_bytes, TYPE_MARK);
    return nft_element_each(f->number, n->table, CLIENTS_MAP, carry_over, &c, err);
}
