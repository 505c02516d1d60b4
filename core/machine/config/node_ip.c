/* See node_ip.h. */
#include "machine/config/node_ip.h"

#include "machine/config/config_check.h"

static bool parse_one(struct str text, struct net_prefix *p)
{
    if (net_prefix_parse(text, p) == 0)
        return true;
    if (net_addr_parse(text, false, &p->addr) < 0)
        return false;
    p->bits = p->addr.family == 6 ? 128 : 32;
    return config_host_address_ok(&p->addr);
}

bool node_ip_parse(struct str text, struct node_ip *ret_selector)
{
    struct node_ip s = {0};
    for (struct str rest = text, one; text.n && str_split(&rest, ',', &one); s.count++)
        if (s.count == 2 || !parse_one(str_trim(one), &s.wanted[s.count]))
            return false;
    if (s.count == 2 && s.wanted[0].addr.family == 6)
        s = (struct node_ip){{s.wanted[1], s.wanted[0]}, 2};
    if ((s.count && s.wanted[0].addr.family != 4) || s.wanted[1].addr.family == 4)
        return false;
    *ret_selector = s;
    return true;
}

bool node_ip_ok(struct str text)
{
    struct node_ip unused;
    return node_ip_parse(text, &unused);
}

bool node_ip_matches(const struct node_ip *selector, const struct net_addr *addr)
{
    for (size_t i = 0; i < selector->count; i++)
        if (net_prefix_contains(&selector->wanted[i], addr))
            return true;
    return false;
}
