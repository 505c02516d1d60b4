/* Follows the machine's addresses while the kubelet runs: see node_set_addresses in
 * node/kubelet/node.h. */
#include "lib/base/assert.h"
#include "node/kubelet/context.h"
#include "node/kubelet/status/register.h"

static const struct net_addr *first_of(const struct net_addr *addrs, size_t count, uint8_t family)
{
    for (size_t i = 0; i < count; i++)
        if (addrs[i].family == family)
            return &addrs[i];
    return NULL;
}

static bool keeps_first(const struct node *n, const struct net_addr *addrs, size_t count,
                        uint8_t family)
{
    const struct net_addr *before = first_of(n->o.addrs, n->o.addr_count, family);
    const struct net_addr *now = first_of(addrs, count, family);
    return before && now ? net_addr_same_ip(before, now) : before == now;
}

bool node_set_addresses(struct node *n, const struct net_addr *addrs, size_t count)
{
    const bool same_ipv6 = keeps_first(n, addrs, count, 6);
    ASSERT(count <= NODE_MAX_ADDRS);
    if (!count || !net_addr_same_ip(addrs, n->o.addrs) || !keeps_first(n, addrs, count, 4) ||
        (n->o.pod_range6.addr.family && !same_ipv6))
        return false;
    memcpy(n->o.addrs, addrs, count * sizeof *addrs);
    n->o.addr_count = count;
    registration_refresh(n->registration);
    if (!same_ipv6) /* status.hostIPs */
        node_pods_wake(n);
    return true;
}
