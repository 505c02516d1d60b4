/* See repair.h. */
#include "drivers/netif/repair.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "drivers/rules/tables.h"
#include "kernel-glue/netlink/links.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/nft.h"
#include "kernel-glue/netlink/owned.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define IPV4 "/proc/sys/net/ipv4/"

/* False also if this kernel lacks it. */
static bool sysctl_differs(const char *path, const char *value)
{
    char text[32];
    size_t n;
    return file_read(FILE_HERE, path, text, sizeof text, &n, NULL) == 0 &&
           !str_is(str_trim(str_make(text, n)), value);
}

bool netif_node_intact(const struct net_prefix *pods, bool own)
{
    const struct net_addr gateway = netif_gateway(pods);
    struct link_facts bridge = {0};
    uint8_t mac[6];
    int fd, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, NULL);
    if (rc < 0)
        return false;
    rc = link_find(fd, NETIF_BRIDGE, &bridge, NULL);
    close(fd);
    if (rc < 0 || !bridge.up)
        return false;
    if (gateway.family == 6)
        return !sysctl_differs("/proc/sys/net/ipv6/conf/all/forwarding", "1");
    if (sysctl_differs(IPV4 "ip_forward", "1"))
        return false;
    netif_mac(&gateway, mac);
    return !own || (memcmp(mac, bridge.address, sizeof mac) == 0 &&
                    !sysctl_differs(IPV4 "conf/" NETIF_BRIDGE "/forwarding", "1") &&
                    !sysctl_differs(IPV4 "conf/" NETIF_BRIDGE "/route_localnet", "1") &&
                    !sysctl_differs(IPV4 "conf/" NETIF_BRIDGE "/send_redirects", "0"));
}

static bool leads_to_bridge(int fd, const struct net_prefix *pods)
{
    struct net_addr first_pod = net_prefix_base(pods);
    int link;
    bool direct;
    first_pod.ip[first_pod.family == 6 ? 15 : 3] |= 2;
    return owned_way(fd, netif_ip(&first_pod), &link, &direct, NULL) == 0 && direct &&
           link == link_index(NETIF_BRIDGE);
}

bool netif_node_routed(const struct net_prefix *pods)
{
    int fd;
    if (netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, NULL) < 0)
        return false;
    const bool routed = leads_to_bridge(fd, pods);
    close(fd);
    return routed;
}

int netif_node_restore(const struct net_prefix *pods, struct err *err)
{
    static const struct net_prefix link_local = {{.family = 6, .ip = {0xfe, 0x80, [15] = 1}}, 64};
    struct net_prefix range = {net_prefix_base(pods), pods->bits};
    int fd, bridge, rc = netlink_open_own(NETLINK_ROUTE_FAMILY, &fd, err);
    if (rc < 0)
        return rc;
    rc = route_link_index(fd, NETIF_BRIDGE, &bridge, err);
    if (rc == 0 && !leads_to_bridge(fd, pods))
        rc = route_add(fd, bridge, netif_range(&range), (struct route_ip){0}, err);
    if (rc == 0 && range.addr.family == 6) /* without one, no neighbor solicitation is sent */
        rc = route_address_add(fd, bridge, netif_range(&link_local), false, err);
    close(fd);
    return rc;
}

bool netif_bridges_filtered(void)
{
    return sysctl_differs("/proc/sys/net/bridge/bridge-nf-call-iptables", "0");
}

int netif_port_configure(int fd, int port, bool guarded, struct err *err)
{
    return route_link_port(fd, port, !guarded && !netif_bridges_filtered(), err);
}

static int configure_port(int fd, const char *name, int port, struct err *err)
{
    return netif_port_configure(fd, port, nft_chain_exists(NFT_BRIDGE, RULES_TABLE, name), err);
}

int netif_port_restore(const char *name, struct err *err)
{
    const int port = link_index(name);
    int fd, rc = netlink_open_own(NETLINK_ROUTE_FAMILY, &fd, err);
    if (rc < 0)
        return rc;
    rc = port ? configure_port(fd, name, port, err) : 0;
    close(fd);
    return rc;
}

static int restore_port(int fd, const char *name, struct err *err)
{
    struct link_facts port;
    int bridge, rc = link_find(fd, name, &port, err);
    if (rc < 0 || !port.index)
        return rc < 0 ? rc : -E_NOT_FOUND;
    if (route_link_index(fd, NETIF_BRIDGE, &bridge, NULL) < 0)
        return err_set(err, E_UNAVAILABLE, "bridge " NETIF_BRIDGE " does not exist");
    if (port.up && port.master == bridge)
        return 0;
    rc = route_link_master(fd, port.index, bridge, err);
    if (rc == 0)
        rc = configure_port(fd, name, port.index, err);
    if (rc == 0)
        rc = route_link_up(fd, port.index, err);
    return rc < 0 ? rc : 1;
}

int netif_pod_restore(const char *uid, struct err *err)
{
    char name[NETIF_NAME_BYTES];
    int fd, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    if (rc < 0)
        return rc;
    netif_pod_name(uid, name);
    rc = restore_port(fd, name, err);
    close(fd);
    return rc;
}

int netif_conntrack_timeout(const char *state, int64_t seconds, bool raise_only, struct err *err)
{
    char path[96], value[24];
    int64_t now;
    size_t n;
    STR_MUST_FORMAT(path, sizeof path, "/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_%s",
                    state);
    if (raise_only && file_read(FILE_HERE, path, value, sizeof value, &n, NULL) == 0 &&
        str_to_i64(str_trim(str_make(value, n)), &now) == 0 && now >= seconds)
        return 0;
    snprintf(value, sizeof value, "%" PRId64, seconds);
    return seconds && sysctl_differs(path, value) ? file_put(path, value, err) : 0;
}
