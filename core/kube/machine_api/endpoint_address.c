/* See endpoint_address.h. */
#include "kube/machine_api/endpoint_address.h"

bool net_addr_is_mapped(const struct net_addr *addr)
{
    static const uint8_t prefix[12] = {[10] = 0xff, [11] = 0xff};
    return addr->family == 6 && memcmp(addr->ip, prefix, sizeof prefix) == 0;
}

bool endpoint_address_parse(struct str address_type, struct str text, struct net_addr *ret_addr)
{
    struct net_addr addr;
    if (str_is(address_type, "FQDN") || net_addr_parse(text, false, &addr) < 0 ||
        net_addr_is_mapped(&addr))
        return false;
    *ret_addr = addr;
    return true;
}

struct net_addr net_addr_unmapped(const struct net_addr *addr)
{
    struct net_addr four = {.family = 4, .port = addr->port};
    memcpy(four.ip, addr->ip + 12, 4);
    return net_addr_is_mapped(addr) ? four : *addr;
}
