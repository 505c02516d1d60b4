/* See reverse_name.h. */
#include "node/dns/reverse_name.h"

static const char digits[] = "0123456789abcdef";

/* Negative: it is no such label. Each value has one spelling. */
static int label_value(struct str label, bool six)
{
    uint64_t value;
    if (six)
        return label.n == 1 ? (int)str_find_byte(STR("0123456789abcdef"), label.p[0]) : -1;
    if (!label.n || (label.n > 1 && label.p[0] == '0') || str_to_u64(label, &value) < 0)
        return -1;
    return value <= UINT8_MAX ? (int)value : -1;
}

bool reverse_name_parse(const char *name, struct net_prefix *ret_prefix)
{
    struct str rest = str_of(name), label;
    const bool six = str_ends(rest, STR(".ip6.arpa"));
    const struct str domain = six ? STR(".ip6.arpa") : STR(".in-addr.arpa");
    const unsigned label_bits = six ? 4 : 8;
    struct net_prefix p = {{.family = six ? 6 : 4}, label_bits};
    if (!str_ends(rest, domain))
        return false;
    rest.n -= domain.n;
    for (size_t i = 0; i < rest.n; i++)
        p.bits += rest.p[i] == '.' ? label_bits : 0;
    if (p.bits > (six ? 128u : 32u))
        return false;
    for (unsigned end = p.bits; end; end -= label_bits) {
        const int value = str_split(&rest, '.', &label) ? label_value(label, six) : -1;
        if (value < 0)
            return false;
        p.addr.ip[(end - 1) / 8] |= (uint8_t)(value << end % 8);
    }
    *ret_prefix = p;
    return true;
}

struct net_prefix reverse_of_address(const struct net_addr *a)
{
    return (struct net_prefix){*a, a->family == 6 ? 128 : 32};
}

bool reverse_is_address(const struct net_prefix *p)
{
    return p->bits == reverse_of_address(&p->addr).bits;
}

const char *reverse_key(const struct net_prefix *p, char ret_key[REVERSE_KEY_BYTES])
{
    size_t n = 0;
    ret_key[n++] = digits[p->addr.family];
    for (unsigned at = 0; at < p->bits; at += 4)
        ret_key[n++] = digits[p->addr.ip[at / 8] >> (4 - at % 8) & 15];
    ret_key[n] = 0;
    return ret_key;
}
