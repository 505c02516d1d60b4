/* See lib/port/udp_relay.h. Sources: ip(7), ipv6(7), socket(7). */
#include "lib/port/udp_relay.h"

#include "drivers/net/socket/socket_int.h"

enum { RECEIVE_MARK = 75 }; /* SO_RCVMARK, of Linux 5.19 */

union control {
    struct cmsghdr aligned;
    char bytes[CMSG_SPACE(sizeof(struct in6_pktinfo)) + CMSG_SPACE(sizeof(uint32_t))];
};

int udp_relay_listen(const struct net_addr *at, unsigned mark, int *ret_fd)
{
    union address k;
    const socklen_t size = to_kernel(at, &k);
    const int fd = open_socket(at, SOCK_DGRAM);
    if (fd < 0)
        return failed(fd);
    setsockopt(fd, SOL_SOCKET, SO_MARK, &mark, sizeof mark);
    set_option(fd, SOL_SOCKET, RECEIVE_MARK);
    if (at->family == 6) {
        set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY);
        set_option(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO);
    } else {
        set_option(fd, IPPROTO_IP, IP_PKTINFO);
    }
    if (bind(fd, &k.any, size) < 0)
        return failed(fd);
    *ret_fd = fd;
    return 0;
}

static void read_control(struct cmsghdr *c, struct udp_path *path)
{
    const unsigned char *data = CMSG_DATA(c);
    if (c->cmsg_level == SOL_SOCKET && c->cmsg_type == SO_MARK)
        memcpy(&path->mark, data, sizeof path->mark);
    else if (c->cmsg_level == IPPROTO_IP && c->cmsg_type == IP_PKTINFO)
        memcpy(path->local.ip, data + offsetof(struct in_pktinfo, ipi_addr), 4);
    else if (c->cmsg_level == IPPROTO_IPV6 && c->cmsg_type == IPV6_PKTINFO)
        memcpy(path->local.ip, data + offsetof(struct in6_pktinfo, ipi6_addr), 16);
}

ssize_t udp_relay_receive(int fd, void *bytes, size_t room_bytes, struct udp_path *ret_path)
{
    union address k = {0};
    union control control;
    struct iovec part = {bytes, room_bytes};
    struct msghdr m = {.msg_name = &k,
                       .msg_namelen = sizeof k,
                       .msg_iov = &part,
                       .msg_iovlen = 1,
                       .msg_control = &control,
                       .msg_controllen = sizeof control};
    const ssize_t n = recvmsg(fd, &m, 0);
    if (n < 0)
        return -E_AGAIN;
    *ret_path = (struct udp_path){0};
    from_kernel(&k, &ret_path->peer);
    ret_path->local.family = ret_path->peer.family;
    for (size_t at = 0; at + sizeof control.aligned <= m.msg_controllen;) {
        struct cmsghdr *c = (void *)(control.bytes + at);
        read_control(c, ret_path);
        at += CMSG_ALIGN(c->cmsg_len);
    }
    return n;
}

void udp_relay_reply(int fd, struct str bytes, const struct udp_path *path)
{
    const bool six = path->peer.family == 6;
    const size_t size = six ? sizeof(struct in6_pktinfo) : sizeof(struct in_pktinfo),
                 source_at = six ? offsetof(struct in6_pktinfo, ipi6_addr)
                                 : offsetof(struct in_pktinfo, ipi_spec_dst);
    union address k;
    union control control = {.bytes = {0}};
    struct iovec part = {(void *)(uintptr_t)bytes.p, bytes.n};
    const struct msghdr m = {.msg_name = &k,
                             .msg_namelen = to_kernel(&path->peer, &k),
                             .msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = (socklen_t)CMSG_SPACE(size)};
    control.aligned.cmsg_level = six ? IPPROTO_IPV6 : IPPROTO_IP;
    control.aligned.cmsg_type = six ? IPV6_PKTINFO : IP_PKTINFO;
    control.aligned.cmsg_len = (socklen_t)CMSG_LEN(size);
    memcpy(control.bytes + CMSG_LEN(0) + source_at, path->local.ip, six ? 16 : 4);
    sendmsg(fd, &m, MSG_NOSIGNAL);
}

int udp_relay_connect(const struct net_addr *to, int *ret_fd)
{
    union address k;
    const socklen_t size = to_kernel(to, &k);
    const int fd = open_socket(to, SOCK_DGRAM);
    if (fd < 0 || connect(fd, &k.any, size) < 0)
        return failed(fd);
    *ret_fd = fd;
    return 0;
}
