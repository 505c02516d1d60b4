/* See address_pool.h. */
#include "kube/machine_api/address_pool.h"

#include "lib/port/net_prefix.h"

static unsigned size_of(const struct net_addr *a)
{
    return a->family == 6 ? 16 : 4;
}

static bool in_order(const struct net_addr *a, const struct net_addr *b)
{
    return a->family == b->family && memcmp(a->ip, b->ip, size_of(a)) <= 0;
}

int address_range_parse(struct str text, struct address_range *ret_range)
{
    struct net_prefix p;
    struct address_range r;
    if (net_prefix_parse(text, &p) == 0) {
        r.first = r.last = net_prefix_base(&p);
        /* An address with its netmask: surely not the whole network is meant. */
        if (!net_addr_same_ip(&r.first, &p.addr))
            return -E_SYNTAX;
        for (unsigned bit = p.bits; bit < 8 * size_of(&p.addr); bit++)
            r.last.ip[bit / 8] |= (uint8_t)(0x80 >> bit % 8);
        *ret_range = r;
        return 0;
    }
    const ssize_t dash = str_find(text, STR("-"));
    const struct str left = dash < 0 ? text : str_make(text.p, (size_t)dash);
    const struct str right = dash < 0 ? text : str_make(text.p + dash + 1, text.n - left.n - 1);
    if (net_addr_parse(left, false, &r.first) < 0 || net_addr_parse(right, false, &r.last) < 0 ||
        r.first.scope || r.last.scope || !in_order(&r.first, &r.last))
        return -E_SYNTAX;
    *ret_range = r;
    return 0;
}

bool address_range_contains(const struct address_range *r, const struct net_addr *addr)
{
    return !addr->scope && in_order(&r->first, addr) && in_order(addr, &r->last);
}

bool address_range_shift(struct address_range *r)
{
    if (in_order(&r->last, &r->first))
        return false;
    for (unsigned i = size_of(&r->first) - 1; ++r->first.ip[i] == 0;)
        i--;
    return true;
}
