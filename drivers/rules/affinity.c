/* See affinity.h. */
#include "drivers/rules/affinity.h"

#include "lib/base/map.h"

struct carry {
    struct nft *n;
    const struct family *f;
    struct map ids;       /* by target */
    struct map converted; /* keys */
};

/* Up to 0.3.0, a key began with the target instead of its affinity ID. */
static int carry_over(void *ctx, const struct nft_element *e)
{
    struct carry *c = ctx;
    const size_t client = c->f->n, target = c->f->n + 8;
    const uint32_t *id =
        e->key.n == target + client ? map_get(&c->ids, str_make(e->key.p, target)) : NULL;
    struct nft_element kept = *e;
    uint8_t key[MATCH_TARGET_BYTES];
    if (id) {
        memcpy(key, id, sizeof *id);
        memcpy(key + sizeof *id, e->key.p + target, client);
        kept.key = str_make(key, sizeof *id + client);
    }
    if (!e->left_ms || kept.key.n != sizeof *id + client || e->data.n != sizeof(uint32_t))
        return 0;
    void *repeated = NULL; /* the kernel takes no second value for a key */
    c->n->out.failed |= id && map_set(&c->converted, kept.key, c, &repeated) < 0;
    if (!repeated)
        nft_memory_put(c->n, AFFINITY_MAP, &kept);
    return 0;
}

int affinity_put(struct nft *n, const struct family *f, const struct rules_table *t,
                 struct err *err)
{
    struct carry c = {.n = n, .f = f};
    uint8_t key[MATCH_TARGET_BYTES];
    for (size_t i = 0; i < t->service_count; i++) {
        const struct rules_service *s = &t->services[i];
        if (!s->affinity_s || rules_family(s) != f->number)
            continue;
        const size_t size = match_target_key(f, s->protocol, &s->vip, s->node_port, key);
        n->out.failed |=
            map_set(&c.ids, str_make(key, size), (void *)(uintptr_t)&s->affinity_id, NULL) < 0;
    }
    nft_memory(n, AFFINITY_MAP, TYPE_MARK << TYPE_BITS | f->type, f->n + 4, TYPE_MARK);
    const int rc = nft_element_each(f->number, n->table, AFFINITY_MAP, carry_over, &c, err);
    map_done(&c.ids, NULL);
    map_done(&c.converted, NULL);
    return rc;
}
