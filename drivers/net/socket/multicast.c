/* See multicast.h. */
#include "lib/port/multicast.h"

#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#ifndef IP_MULTICAST_ALL
#define IP_MULTICAST_ALL 49
#endif

static bool same(const struct sockaddr *sa, const struct net_addr *a)
{
    if (a->family == 4 && sa->sa_family == AF_INET)
        return memcmp(&((const struct sockaddr_in *)(const void *)sa)->sin_addr, a->ip, 4) == 0;
    return a->family == 6 && sa->sa_family == AF_INET6 &&
           memcmp(&((const struct sockaddr_in6 *)(const void *)sa)->sin6_addr, a->ip, 16) == 0;
}

static void add(struct multicast_link *links, size_t *count, uint32_t index, const struct net_addr *a)
{
    size_t i = 0;
    while (i < *count && links[i].index != index)
        i++;
    if (i == MULTICAST_LINKS)
        return;
    if (i == *count)
        links[(*count)++] = (struct multicast_link){.index = index};
    if (links[i].addr_count < MULTICAST_ADDRS)
        links[i].addrs[links[i].addr_count++] = *a;
}

size_t multicast_links(const struct net_addr *addrs, size_t count, struct multicast_link ret_links[MULTICAST_LINKS])
{
    struct ifaddrs *list = NULL;
    size_t found = 0;
    if (getifaddrs(&list) < 0)
        return 0;
    for (size_t n = 0; n < count; n++)
        for (struct ifaddrs *i = list; i; i = i->ifa_next)
            if (i->ifa_addr && (i->ifa_flags & IFF_UP) && (i->ifa_flags & IFF_MULTICAST) && same(i->ifa_addr, &addrs[n])) {
                add(ret_links, &found, if_nametoindex(i->ifa_name), &addrs[n]);
                break;
            }
    freeifaddrs(list);
    return found;
}

/* Bound to the group itself: what is sent to this machine's own addresses is not heard. */
static int open_four(int fd, const struct net_addr *group, uint32_t link)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(group->port)};
    struct ip_mreqn member = {.imr_ifindex = (int)link};
    int hops = 255, off = 0;
    memcpy(&at.sin_addr, group->ip, 4);
    member.imr_multiaddr = at.sin_addr;
    if (bind(fd, (struct sockaddr *)&at, sizeof at) < 0 ||
        setsockopt(fd, IPPROTO_IP, IP_MULTICAST_ALL, &off, sizeof off) < 0 ||
        setsockopt(fd, IPPROTO_IP, IP_ADD_MEMBERSHIP, &member, sizeof member) < 0 ||
        setsockopt(fd, IPPROTO_IP, IP_MULTICAST_IF, &member, sizeof member) < 0 ||
        setsockopt(fd, IPPROTO_IP, IP_MULTICAST_TTL, &hops, sizeof hops) < 0)
        return -1;
    return setsockopt(fd, IPPROTO_IP, IP_TTL, &hops, sizeof hops);
}

static int open_six(int fd, const struct net_addr *group, uint32_t link)
{
    struct sockaddr_in6 at = {.sin6_family = AF_INET6, .sin6_port = htons(group->port), .sin6_scope_id = link};
    struct ipv6_mreq member = {.ipv6mr_interface = link};
    int hops = 255, on = 1;
    memcpy(&at.sin6_addr, group->ip, 16);
    member.ipv6mr_multiaddr = at.sin6_addr;
    if (setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on) < 0 ||
        bind(fd, (struct sockaddr *)&at, sizeof at) < 0 ||
        setsockopt(fd, IPPROTO_IPV6, IPV6_JOIN_GROUP, &member, sizeof member) < 0 ||
        setsockopt(fd, IPPROTO_IPV6, IPV6_MULTICAST_IF, &link, sizeof link) < 0 ||
        setsockopt(fd, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &hops, sizeof hops) < 0)
        return -1;
    return setsockopt(fd, IPPROTO_IPV6, IPV6_UNICAST_HOPS, &hops, sizeof hops);
}

int multicast_open(const struct net_addr *group, uint32_t link, int *ret_fd)
{
    int on = 1, fd = socket(group->family == 6 ? AF_INET6 : AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int rc = fd < 0 ? -1 : setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (rc == 0)
        rc = group->family == 6 ? open_six(fd, group, link) : open_four(fd, group, link);
    if (rc < 0) {
        rc = -err_from_errno(errno);
        if (fd >= 0)
            close(fd);
        return rc;
    }
    *ret_fd = fd;
    return 0;
}
