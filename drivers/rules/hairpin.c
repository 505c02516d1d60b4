/* See hairpin.h. */
#include "drivers/rules/hairpin.h"

#define PAIRS "hairpin"
#define LISTS "hairpin-lists"

enum { ID_BYTES = sizeof(uint32_t), ADDRESS_BYTES = 16 };

void hairpin_put_sets(struct nft *n, const struct family *f)
{
    nft_set(n, PAIRS, f->type << TYPE_BITS | f->type, 2 * f->n, 0, 0);
    nft_set(n, LISTS, TYPE_MARK << TYPE_BITS | f->type, ID_BYTES + f->n, 0, 0);
}

static struct str address_in(struct str key)
{
    return str_make(key.p + ID_BYTES, key.n - ID_BYTES);
}

/* False if it was settled before. */
static bool settle(struct hairpin *h, struct str address)
{
    void *known = NULL;
    h->n->out.failed |= map_set(&h->settled, address, h, &known) < 0;
    return !known;
}

static void put_pair(struct hairpin *h, struct str address, bool present)
{
    char pair[2 * ADDRESS_BYTES];
    memcpy(pair, address.p, address.n);
    memcpy(pair + address.n, address.p, address.n);
    if (present)
        nft_element(h->n, PAIRS, pair, 2 * address.n, NULL, 0, NULL);
    else
        nft_element_remove(h->n, PAIRS, pair, 2 * address.n);
}

void hairpin_put(struct hairpin *h, uint32_t list_id, const struct net_addr *backend, bool former)
{
    char bytes[ID_BYTES + ADDRESS_BYTES];
    if (!h->pods->addr.family || !net_prefix_contains(h->pods, backend))
        return;
    memcpy(bytes, &list_id, ID_BYTES);
    memcpy(bytes + ID_BYTES, backend->ip, h->f->n);
    const struct str key = str_make(bytes, ID_BYTES + h->f->n);
    if (former) {
        h->n->out.failed |= map_set(&h->leaving, key, h, NULL) < 0;
    } else if (!map_remove(&h->leaving, key)) {
        nft_element(h->n, LISTS, key.p, key.n, NULL, 0, NULL);
        if (settle(h, address_in(key)))
            put_pair(h, address_in(key), true);
    }
}

static int keep_unless_leaving(void *hairpin, const struct nft_element *e)
{
    struct hairpin *h = hairpin;
    if (e->key.n > ID_BYTES && !map_has(&h->leaving, e->key))
        settle(h, address_in(e->key));
    return 0;
}

void hairpin_finish(struct hairpin *h)
{
    struct err err = {0};
    struct map_iter it;
    struct str key;
    if (h->leaving.count)
        h->n->out.failed |=
            nft_element_each(h->f->number, h->n->table, LISTS, keep_unless_leaving, h, &err) < 0;
    for (map_iter_init(&h->leaving, &it); map_iter_next(&h->leaving, &it, &key, NULL);) {
        nft_element_remove(h->n, LISTS, key.p, key.n);
        if (settle(h, address_in(key)))
            put_pair(h, address_in(key), false);
    }
    map_done(&h->leaving, NULL);
    map_done(&h->settled, NULL);
}
