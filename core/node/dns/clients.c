/* See clients.h. The nodes are those of kube/machine_api/dns_endpoints.h. */
#include "node/dns/clients.h"

#include "kube/machine_api/dns_endpoints.h"

#define INDEX "node"

static void index_nodes(const struct json *slice, void (*emit)(void *, const char *), void *arg)
{
    if (!dns_slice_is_of_nodes(slice))
        return;
    for (const struct json *e = json_first(json_get(slice, "endpoints")); e; e = e->next)
        emit(arg, json_cstr(json_first(json_get(e, "addresses"))));
}

int clients_init(struct zone *z)
{
    return cache_index_add(z->slices, INDEX, index_nodes);
}

bool clients_include(const struct zone *z, const struct net_addr *peer)
{
    char text[NET_ADDR_TEXT];
    for (size_t i = 0; i < ZONE_CIDRS; i++)
        if (z->cidrs[i].addr.family && net_prefix_contains(&z->cidrs[i], peer))
            return true;
    return cache_index_count(z->slices, INDEX, net_addr_format(peer, false, text)) > 0;
}
