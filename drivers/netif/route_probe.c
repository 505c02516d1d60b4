/* lib/port/route_probe.h on the kernel's sockets. */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include "drivers/netif/netif.h"
#include "drivers/netif/route_watch.h"
#include "drivers/netif/tunnel.h"
#include "kernel-glue/netlink/address_list.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/owned.h"

static enum next_hop next_hop(const struct net_addr *from, const struct net_addr *to)
{
    struct link_facts vxlan = {0};
    bool on_link = false;
    int fd, index = 0;
    if (netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, NULL) < 0)
        return NEXT_HOP_UNKNOWN;
    int rc = owned_way_from(fd, from ? from->ip : NULL, netif_ip(to), &index, &on_link, NULL);
    if (rc == 0 && !on_link)
        rc = link_find(fd, TUNNEL_VXLAN_LINK, &vxlan, NULL);
    close(fd);
    if (rc < 0)
        return NEXT_HOP_UNKNOWN;
    return on_link ? NEXT_HOP_ON_LINK : index == vxlan.index ? NEXT_HOP_VXLAN : NEXT_HOP_GATEWAY;
}

static bool find_overlap(const struct net_addr *pod, struct host_address *ret_address)
{
    struct address_list list;
    bool on_link = false, found = false;
    int fd, index = 0;
    if (netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, NULL) < 0)
        return false;
    const int rc = owned_way(fd, netif_ip(pod), &index, &on_link, NULL);
    close(fd);
    address_list_init(&list);
    if (rc == 0 && on_link && address_list_read(&list, NULL) == 0) {
        const struct host_addresses all = address_list_get(&list);
        for (size_t i = 0; i < all.count && !found; i++) {
            const struct host_address *a = &all.at[i];
            found = a->link == index && net_prefix_contains(&a->prefix, pod) &&
                    !cstr_eq(a->name, NETIF_BRIDGE);
            if (found)
                *ret_address = *a;
        }
    }
    address_list_done(&list);
    return found;
}

union socket_address {
    struct sockaddr any;
    struct sockaddr_in four;
    struct sockaddr_in6 six;
};

static const struct sockaddr *encode(const struct net_addr *a, union socket_address *s)
{
    memset(s, 0, sizeof *s);
    if (a->family == 6) {
        s->six = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = htons(a->port)};
        memcpy(&s->six.sin6_addr, a->ip, sizeof s->six.sin6_addr);
    } else {
        s->four = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(a->port)};
        memcpy(&s->four.sin_addr, a->ip, sizeof s->four.sin_addr);
    }
    return &s->any;
}

/* The handshake's last ACK is delayed and a reset takes its place, so the server never wakes. */
static int send_syn(const struct net_addr *from, const struct net_addr *to, bool vxlan_only)
{
    static const struct linger reset = {.l_onoff = 1};
    static const char link[] = TUNNEL_VXLAN_LINK;
    static const int off = 0, on = 1;
    const bool six = to->family == 6;
    union socket_address s;
    const int fd = socket(six ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -E_UNAVAILABLE;
    if (setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset) < 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &off, sizeof off) < 0 ||
        setsockopt(fd, six ? IPPROTO_IPV6 : IPPROTO_IP, six ? IPV6_RECVERR : IP_RECVERR, &on,
                   sizeof on) < 0 ||
        (vxlan_only && setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, link, sizeof link) < 0) ||
        (from && bind(fd, encode(from, &s), sizeof s) < 0) ||
        (connect(fd, encode(to, &s), sizeof s) < 0 && errno != EINPROGRESS)) {
        close(fd);
        return -E_UNAVAILABLE;
    }
    return fd;
}

/* An ICMP error also refuses the connection, but may come from a filter on the way. */
static bool finish(int fd)
{
    struct tcp_info info;
    int error;
    const bool known =
        getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) == 0 &&
        getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof error}) == 0;
    const bool icmp = recvmsg(fd, &(struct msghdr){0}, MSG_ERRQUEUE) >= 0;
    close(fd);
    return known && !icmp &&
           (error ? error == ECONNREFUSED || error == ECONNRESET : info.tcpi_state != TCP_SYN_SENT);
}

const struct route_probe netif_route_probe = {next_hop, send_syn, finish, find_overlap};
