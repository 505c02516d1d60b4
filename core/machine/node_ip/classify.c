/* See classify.h. */
#include "machine/node_ip/classify.h"

/* Docker and nerdctl name a network's bridge after its ID. */
static bool is_network_id(const char *name)
{
    return strncmp(name, "br-", 3) == 0 && strspn(name + 3, "0123456789abcdef") == 12;
}

/* Only the name tells these from a VPN, or from a bridge whose VMs use the API. */
static bool is_for_containers(const char *name)
{
    static const char *const prefixes[] = {
        "docker",        "podman",         "nerdctl", "cni",         "flannel", "cali",
        "tunl0",         "cilium_",        "weave",   "kube-",       "antrea-", "vxlan.calico",
        "vxlan-v6.cali", "wireguard.cali", "ovn-k8s", "nodelocaldns"};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (str_starts(str_of(name), str_of(prefixes[i])))
            return true;
    return is_network_id(name);
}

/* The host-only networks of VirtualBox and VMware, and keepalived's macvlans, look like NICs. */
static bool is_internal(const struct host_address *a)
{
    const struct str name = str_of(a->name);
    return a->link_flags & HOST_LINK_INTERNAL || str_starts(name, STR("vboxnet")) ||
           str_starts(name, STR("vmnet")) || str_starts(name, STR("vrrp"));
}

enum address_reach address_reach_of(const struct host_address *a)
{
    if (a->default_route)
        return ADDRESS_EXTERNAL;
    if (is_for_containers(a->name))
        return ADDRESS_CONTAINERS;
    return is_internal(a) ? ADDRESS_INTERNAL : ADDRESS_EXTERNAL;
}

static bool has_subnet(const struct host_address *a)
{
    return a->prefix.bits < (a->prefix.addr.family == 6 ? 128u : 32u) && !cstr_eq(a->name, "lo");
}

bool address_may_float(const struct host_address *a)
{
    return !has_subnet(a) && !(a->flags & ADDRESS_DYNAMIC);
}

bool address_is_unique_local(const struct net_addr *a)
{
    return a->family == 6 && (a->ip[0] & 0xfe) == 0xfc;
}

/* PID 1 does not know an IPv6 pod CIDR that was added later, so the link's IPv4 address tells. */
static bool leads_to_pods(const struct address_input *in, int link)
{
    for (size_t i = 0; i < in->kernel.count; i++)
        if (in->kernel.at[i].link == link &&
            net_prefix_contains(&in->cluster->pods, &in->kernel.at[i].prefix.addr))
            return true;
    return false;
}

enum address_range address_range_of(const struct address_input *in, const struct host_address *a)
{
    const struct net_addr *ip = &a->prefix.addr;
    const struct net_addr former_dns = cluster_net_dns(&cluster_net_default);
    if (a->link_flags & HOST_LINK_DOWN || a->flags & (ADDRESS_TEMPORARY | ADDRESS_DUPLICATE) ||
        str_starts(str_of(a->name), STR("keelson")) || net_addr_same_ip(ip, &in->virtual_ip))
        return ADDRESS_UNUSABLE;
    if (net_prefix_contains(&in->cluster->services, ip) ||
        net_prefix_contains(&in->cluster->services6, ip))
        return has_subnet(a) ? ADDRESS_IN_SERVICES : ADDRESS_UNUSABLE;
    if (net_prefix_contains(&in->cluster->pods, ip))
        return has_subnet(a) ? ADDRESS_IN_PODS : ADDRESS_UNUSABLE;
    if (ip->family == 4) /* an earlier cluster may have left its DNS address */
        return !has_subnet(a) && net_addr_same_ip(ip, &former_dns) ? ADDRESS_UNUSABLE
                                                                   : ADDRESS_ORDINARY;
    const bool routable = (ip->ip[0] & 0xe0) == 0x20 || address_is_unique_local(ip);
    return routable && !leads_to_pods(in, a->link) ? ADDRESS_ORDINARY : ADDRESS_UNUSABLE;
}
