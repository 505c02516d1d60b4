/* See netif.h. */
#include "drivers/netif/netif.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "drivers/netif/forwarding.h"
#include "drivers/netif/repair.h"
#include "drivers/netif/tunnel.h"
#include "drivers/rules/antispoof.h"
#include "kernel-glue/netlink/links.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/route.h"

static int write_sysctl(const char *path, const char *value)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return -E_NOT_FOUND;
    ssize_t n = write(fd, value, strlen(value));
    close(fd);
    return n < 0 ? -E_IO : 0;
}

static unsigned ip_bytes(const struct net_addr *a)
{
    return a->family == 6 ? 16 : 4;
}

void netif_sysctl(const char *family, const char *link, const char *name, const char *value)
{
    char path[128];
    STR_MUST_FORMAT(path, sizeof path, "/proc/sys/net/%s/conf/%s/%s", family, link, name);
    write_sysctl(path, value);
}

struct route_ip netif_ip(const struct net_addr *a)
{
    return (struct route_ip){a->family, a->ip, (uint8_t)(8 * ip_bytes(a))};
}

struct route_ip netif_range(const struct net_prefix *p)
{
    return (struct route_ip){p->addr.family, p->addr.ip, (uint8_t)p->bits};
}

void netif_mac(const struct net_addr *addr, uint8_t ret_mac[6])
{
    ret_mac[0] = 0x0a; /* locally administered */
    ret_mac[1] = 'k';
    memcpy(ret_mac + 2, addr->ip + ip_bytes(addr) - 4, 4);
}

/* ---- the node ---- */

struct net_addr netif_gateway(const struct net_prefix *pods)
{
    struct net_addr a = net_prefix_base(pods);
    a.ip[ip_bytes(&a) - 1] |= 1;
    return a;
}

/* No redirects to the neighbor on the same bridge, which the kernel sends unless "all" is off too; other
 * interfaces keep their own setting. No redirects or router advertisements from pods (CVE-2020-10749).
 * Absent files are other kernels. */
static void bridge_sysctls(void)
{
    static const char *const settings[][2] = {
        {"/proc/sys/net/ipv4/conf/" NETIF_BRIDGE "/send_redirects", "0"},
        {"/proc/sys/net/ipv4/conf/all/send_redirects", "0"},
        {"/proc/sys/net/ipv4/conf/" NETIF_BRIDGE "/forwarding", "1"},
        {"/proc/sys/net/ipv4/conf/" NETIF_BRIDGE "/rp_filter", "0"},
        {"/proc/sys/net/ipv4/conf/" NETIF_BRIDGE "/route_localnet", "1"}, /* ports at 127.0.0.1: see rules.c */
        {"/proc/sys/net/ipv6/conf/" NETIF_BRIDGE "/accept_ra", "0"},
        {"/proc/sys/net/ipv6/conf/" NETIF_BRIDGE "/accept_dad", "0"},
        {"/proc/sys/net/ipv4/conf/" NETIF_BRIDGE "/accept_redirects", "0"},
    };
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++)
        write_sysctl(settings[i][0], settings[i][1]);
}

/* Others go: the node had another range before. */
static int gateway_address(int fd, int bridge, const struct net_prefix *pods, struct err *err)
{
    const struct net_addr base = net_prefix_base(pods), gateway = netif_gateway(pods);
    const struct route_ip own[] = {{gateway.family, gateway.ip, (uint8_t)pods->bits}, netif_ip(&base) /* tunnel.h */};
    uint8_t mac[6], former[16];
    int rc = 0;
    if (gateway.family == 6) {
        if (route_address_first(fd, bridge, 6, former, NULL) == 0 && memcmp(former, gateway.ip, sizeof former) != 0)
            rc = route_address_remove(fd, bridge, (struct route_ip){6, former, own[0].prefix}, err);
        return rc < 0 ? rc : route_address_add(fd, bridge, own[0], false, err);
    }
    /* Left to itself a bridge takes that of a port, and loses it with that pod. */
    netif_mac(&gateway, mac);
    rc = route_link_mac(fd, bridge, mac, err);
    if (rc == 0)
        rc = route_address_add(fd, bridge, own[0], false, err);
    return rc < 0 ? rc : route_address_keep(fd, bridge, own, 2, err);
}

static int set_up(const struct net_prefix *pods, const struct net_addr *dns, bool own, struct err *err)
{
    int fd, bridge, lo, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    if (rc < 0)
        return rc;
    rc = route_bridge_make(fd, NETIF_BRIDGE, err);
    if (rc == 0)
        rc = route_link_index(fd, NETIF_BRIDGE, &bridge, err);
    if (rc == 0 && own) {
        bridge_sysctls();
        rc = gateway_address(fd, bridge, pods, err);
    }
    if (rc == 0)
        rc = route_link_up(fd, bridge, err);
    if (rc == 0 && dns->family) {
        rc = route_link_index(fd, "lo", &lo, err);
        if (rc == 0)
            rc = route_link_up(fd, lo, err);
        if (rc == 0)
            rc = route_address_add(fd, lo, netif_ip(dns), false, err);
    }
    if (rc == 0)
        rc = forwarding_enable(pods->addr.family, !own, err);
    close(fd);
    return rc;
}

int netif_node_setup(const struct net_prefix *pods, const struct net_addr *dns, struct err *err)
{
    return set_up(pods, dns, true, err);
}

int netif_dns_remove(const struct net_addr *dns, struct err *err)
{
    int fd, lo, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    if (rc < 0)
        return rc;
    rc = route_link_index(fd, "lo", &lo, err);
    if (rc == 0)
        rc = route_address_remove(fd, lo, netif_ip(dns), err);
    close(fd);
    return rc;
}

int netif_node_prepare(const struct net_prefix *pods, const struct net_addr *dns, struct err *err)
{
    const struct net_addr first = netif_gateway(pods);
    int fd, bridge, rc = set_up(pods, dns, false, err);
    if (rc < 0 || (rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err)) < 0)
        return rc;
    rc = route_link_index(fd, NETIF_BRIDGE, &bridge, err);
    if (rc == 0) /* from before there were plug-ins */
        rc = route_address_remove(fd, bridge, (struct route_ip){first.family, first.ip, (uint8_t)pods->bits}, err);
    close(fd);
    return rc;
}

/* ---- a pod ---- */

void netif_pod_name(const char *uid, char ret_name[NETIF_NAME_BYTES])
{
    uint64_t h = 0xcbf29ce484222325; /* FNV-1a: the same after a restart */
    for (; *uid; uid++)
        h = (h ^ (unsigned char)*uid) * 0x100000001b3;
    snprintf(ret_name, NETIF_NAME_BYTES, "kl%012llx", (unsigned long long)(h & 0xffffffffffff));
}

bool netif_is_pod_link(const char *name, const char *kind)
{
    return strlen(name) == 14 && strspn(name + 2, "0123456789abcdef") == 12 && name[0] == 'k' &&
           ((name[1] == 'l' && cstr_eq(kind, "veth")) || (name[1] == 'q' && cstr_eq(kind, "ifb")));
}

static int first_address(int fd, int bridge, uint8_t family, struct net_addr *ret_addr)
{
    *ret_addr = (struct net_addr){.family = family};
    const int rc = route_address_first(fd, bridge, family, ret_addr->ip, NULL);
    ret_addr->ip[3] |= family == 4; /* once restored, the tunnels' address may come before the gateway's */
    return rc;
}

static int configure_inside(int inside, int eth, const struct net_addr *addrs, size_t count,
                            const struct net_addr *gateways, struct err *err)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < count; i++)
        rc = route_address_add(inside, eth, netif_ip(&addrs[i]), true, err);
    if (rc == 0)
        rc = route_link_up(inside, eth, err);
    for (size_t i = 0; rc == 0 && i < count; i++) {
        rc = route_add(inside, eth, netif_ip(&gateways[i]), (struct route_ip){0}, err);
        if (rc == 0)
            rc = route_add(inside, eth, (struct route_ip){0}, netif_ip(&gateways[i]), err);
    }
    return rc;
}

uint32_t netif_pod_mtu(int fd)
{
    uint32_t mtu;
    return tunnels_mtu(fd, route_default_mtu(fd, &mtu, NULL) < 0 ? 0 : mtu);
}

static int guard(const char *name, int fd, int port, const struct antispoof_macs *macs, const struct net_addr *addrs,
                 size_t count, struct err *err)
{
    struct err why = {0};
    int rc = antispoof_set(name, macs, addrs, count, &why);
    if (rc == -E_UNSUPPORTED)
        log_warn("the pod on %s is not prevented from spoofing addresses: %s", name, why.text);
    else if (rc < 0)
        return err_set(err, -rc, "filter of %s: %s", name, why.text);
    return netif_port_configure(fd, port, rc == 0, err);
}

static int plug(const char *name, int fd, int inside, int namespace_fd, const struct net_addr *addrs, size_t count,
                struct err *err)
{
    struct net_addr gateways[8];
    struct antispoof_macs macs;
    int bridge, host, eth, rc = route_link_index(fd, NETIF_BRIDGE, &bridge, err);
    if (count > sizeof gateways / sizeof gateways[0])
        return err_set(err, E_LIMIT, "too many addresses");
    for (size_t i = 0; rc == 0 && i < count; i++)
        if (first_address(fd, bridge, addrs[i].family, &gateways[i]) < 0)
            rc = err_set(err, E_UNAVAILABLE, "bridge %s has no IPv%d address yet", NETIF_BRIDGE, addrs[i].family);
    if (rc == 0)
        rc = route_veth_make(fd, name, namespace_fd, "eth0", netif_pod_mtu(fd), err);
    if (rc == 0)
        rc = route_link_index(fd, name, &host, err);
    if (rc == 0)
        rc = route_link_master(fd, host, bridge, err);
    if (rc == 0) {
        netif_mac(&addrs[0], macs.pod);
        netif_mac(&gateways[0], macs.gateway);
        rc = guard(name, fd, host, &macs, addrs, count, err);
    }
    if (rc == 0)
        rc = route_link_up(fd, host, err);
    if (rc == 0)
        rc = route_link_index(inside, "eth0", &eth, err);
    if (rc == 0)
        rc = route_link_mac(inside, eth, macs.pod, err);
    if (rc == 0)
        rc = configure_inside(inside, eth, addrs, count, gateways, err);
    return rc;
}

int netif_pod_attach(const char *uid, int namespace_fd, const struct net_addr *addrs, size_t count,
                     struct err *err)
{
    char name[NETIF_NAME_BYTES];
    int fd, inside, lo, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    if (rc < 0)
        return rc;
    netif_pod_name(uid, name);
    rc = netlink_open(NETLINK_ROUTE_FAMILY, namespace_fd, &inside, err);
    if (rc == 0) {
        rc = route_link_index(inside, "lo", &lo, err);
        if (rc == 0)
            rc = route_link_up(inside, lo, err);
        if (rc == 0 && count)
            rc = route_link_delete(fd, name, err);
        if (rc == 0 && count)
            rc = plug(name, fd, inside, namespace_fd, addrs, count, err);
        close(inside);
    }
    close(fd);
    return rc;
}

int netif_pod_detach(const char *uid, struct err *err)
{
    char name[NETIF_NAME_BYTES];
    int fd, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    if (rc < 0)
        return rc;
    netif_pod_name(uid, name);
    rc = route_link_delete(fd, name, err);
    char queue[NETIF_NAME_BYTES];
    netif_queue_name(uid, queue);
    if (rc == 0)
        rc = route_link_delete(fd, queue, err);
    close(fd);
    return rc < 0 ? rc : antispoof_remove(name, err);
}
