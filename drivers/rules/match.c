/* See match.h. */
#include "drivers/rules/match.h"

const struct family match_families[MATCH_FAMILIES] = {{4, 4, 12, 16, TYPE_IPV4},
                                                      {6, 16, 8, 24, TYPE_IPV6}};

uint32_t match_target_type(const struct family *f)
{
    return (f->type << TYPE_BITS | TYPE_PROTO) << TYPE_BITS | TYPE_SERVICE;
}

size_t match_target_key(const struct family *f, enum rules_protocol protocol,
                        const struct net_addr *to, bool any_address, uint8_t *ret_key)
{
    memset(ret_key, 0, f->n + 8);
    if (!any_address)
        memcpy(ret_key, to->ip, f->n);
    ret_key[f->n] = (uint8_t)protocol;
    ret_key[f->n + 4] = (uint8_t)(to->port >> 8);
    ret_key[f->n + 5] = (uint8_t)to->port;
    return f->n + 8;
}

void match_target_load(struct nft *n, const struct family *f, bool any_address)
{
    static const uint8_t none[16];
    const int behind = REG_KEY + (int)f->n / 4;
    nft_load_network(n, REG_KEY, f->destination, f->n);
    if (any_address)
        nft_mask(n, REG_KEY, none, none, f->n);
    nft_load_l4proto(n, behind);
    nft_load_transport(n, behind + 1, 2, 2);
}

static void prefix_mask(unsigned len, uint8_t mask[16])
{
    for (unsigned i = 0; i < 16; i++)
        mask[i] = (uint8_t)(len >= 8 * (i + 1) ? 0xff : len > 8 * i ? 0xff00 >> (len - 8 * i) : 0);
}

void match_network_load(struct nft *n, const struct family *f, int reg, uint32_t offset,
                        unsigned bits)
{
    static const uint8_t none[16];
    uint8_t mask[16];
    prefix_mask(bits, mask);
    nft_load_network(n, reg, offset, f->n);
    nft_mask(n, reg, mask, none, f->n);
}

void match_prefix(struct nft *n, const struct family *f, uint32_t offset,
                  const struct net_prefix *p, bool inside)
{
    const struct net_addr base = net_prefix_base(p);
    match_network_load(n, f, REG_KEY, offset, p->bits);
    nft_compare(n, REG_KEY, inside, base.ip, f->n);
}

void match_inner_prefix(struct nft *n, const struct family *f, uint32_t offset,
                        const struct net_prefix *p)
{
    static const uint8_t none[16];
    const struct net_addr base = net_prefix_base(p);
    uint8_t mask[16];
    prefix_mask(p->bits, mask);
    nft_load_transport(n, REG_KEY, offset, f->n);
    nft_mask(n, REG_KEY, mask, none, f->n);
    nft_compare(n, REG_KEY, true, base.ip, f->n);
}

void match_protocol(struct nft *n, enum rules_protocol protocol)
{
    const uint8_t number = (uint8_t)protocol;
    nft_load_l4proto(n, REG_KEY);
    nft_compare(n, REG_KEY, true, &number, sizeof number);
}

static const uint32_t local = 2; /* RTN_LOCAL */

void match_own_address(struct nft *n, bool source)
{
    nft_load_address_type(n, REG_KEY, source);
    nft_compare(n, REG_KEY, true, &local, sizeof local);
}

void match_foreign_source(struct nft *n)
{
    nft_load_address_type(n, REG_KEY, true);
    nft_compare(n, REG_KEY, false, &local, sizeof local);
}

void match_mark(struct nft *n, uint32_t bit)
{
    static const uint32_t none = 0;
    nft_load_mark(n, REG_KEY);
    nft_mask(n, REG_KEY, &bit, &none, sizeof bit);
    nft_compare(n, REG_KEY, false, &none, sizeof none);
}

void match_change_mark(struct nft *n, uint32_t bit, bool set)
{
    const uint32_t others = ~bit, flip = set ? bit : 0;
    nft_load_mark(n, REG_KEY);
    nft_mask(n, REG_KEY, &others, &flip, sizeof others);
    nft_set_mark(n, REG_KEY);
}

void match_all_jump(struct nft *n, const char *chain, const char *to)
{
    nft_rule(n, chain);
    nft_jump(n, to);
    nft_rule_end(n);
}

void match_all_drop(struct nft *n, const char *chain)
{
    nft_rule(n, chain);
    nft_drop(n);
    nft_rule_end(n);
}

bool match_unsupported(const struct family *f, void (*expressions)(struct nft *n))
{
    struct nft n;
    nft_begin(&n, f->number, "keelson-probe");
    nft_table(&n);
    nft_base_chain(&n, "input", "filter", NFT_HOOK_INPUT, 0);
    nft_rule(&n, "input");
    expressions(&n);
    nft_rule_end(&n);
    const int rc = nft_check(&n, NULL);
    nft_done(&n);
    /* After a shortage the rules are tried as they are, so that a failure is reported. */
    return rc < 0 && rc != -E_NOMEM && rc != -E_LIMIT && rc != -E_AGAIN && rc != -E_BUSY &&
           rc != -E_TIMEOUT;
}
