/* See config_mtu.h. */
#include "machine/config/config_mtu.h"

#include "machine/config/host_network.h"

enum { IPV6_MIN_MTU = 1280 };

static bool may_have_default_route(const struct json *entry)
{
    struct host_interface h;
    host_interface_read(entry, &h);
    for (size_t i = 0; i < h.route_count; i++)
        if (!h.routes[i].to.bits)
            return true;
    return h.dhcp;
}

static const struct json *small_mtu(const struct json *entry)
{
    const struct json *mtu = json_get(entry, "mtu");
    return json_i64(mtu, IPV6_MIN_MTU) < IPV6_MIN_MTU ? mtu : NULL;
}

const struct json *config_mtu_too_small(const struct json *tree, const struct cluster_net *cluster)
{
    const struct json *network = json_get(tree, "network");
    if (!cluster_net_pods6(cluster, tree).addr.family)
        return NULL;
    for (const struct json *e = json_first(json_get(network, "interfaces")); e; e = e->next)
        if (small_mtu(e) && may_have_default_route(e))
            return small_mtu(e);
    return small_mtu(network);
}
