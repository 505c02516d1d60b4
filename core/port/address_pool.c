/* See address_pool.h. */
#include "port/address_pool.h"

#include "port/net_prefix.h"

static uint32_t number_of(const struct net_addr *a)
{
    return (uint32_t)a->ip[0] << 24 | (uint32_t)a->ip[1] << 16 | (uint32_t)a->ip[2] << 8 | a->ip[3];
}

int address_range_parse(struct str text, struct address_range *ret_range)
{
    struct net_prefix p;
    struct net_addr first, last;
    if (net_prefix_parse(text, &p) == 0 && p.addr.family == 4) {
        const uint32_t hosts = (uint32_t)((uint64_t)UINT32_MAX >> p.bits),
                       base = number_of(&p.addr);
        if (base & hosts) /* an address with its netmask: surely not the whole network is meant */
            return -E_SYNTAX;
        *ret_range = (struct address_range){base, base | hosts};
        return 0;
    }
    const ssize_t dash = str_find(text, STR("-"));
    const struct str left = dash < 0 ? text : str_make(text.p, (size_t)dash);
    const struct str right = dash < 0 ? text : str_make(text.p + dash + 1, text.n - left.n - 1);
    if (net_addr_parse(left, false, &first) < 0 || net_addr_parse(right, false, &last) < 0 ||
        first.family != 4 || last.family != 4 || number_of(&first) > number_of(&last))
        return -E_SYNTAX;
    *ret_range = (struct address_range){number_of(&first), number_of(&last)};
    return 0;
}
