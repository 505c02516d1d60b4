/* Read-only rtnetlink: a machine has eth0, its address, and a default route. */
#include "kernel-glue/netlink/netlink.h"

#include <linux/rtnetlink.h>
#include <net/if.h>
#include <net/if_arp.h>

#include "kernel.h"

enum { ETH0 = 2, LOWER_UP = 0x10000, MTU = 1500, PREFIX_BITS = 24, RESPONSE_BYTES = 65536 };

struct netlink {
    struct file file;
    struct buf out;
};

static void put_link(struct buf *out, uint32_t sequence)
{
    const unsigned flags = IFF_UP | IFF_RUNNING | LOWER_UP | (udp_is_enabled() ? IFF_MULTICAST : 0);
    const struct ifinfomsg link = {.ifi_type = ARPHRD_ETHER, .ifi_index = ETH0, .ifi_flags = flags};
    const uint8_t mac[] = {2, 0, 0, 0, 0, (uint8_t)(caller()->machine->number + 1)};
    const size_t at = netlink_begin(out, RTM_NEWLINK, 0, sequence, &link, sizeof link);
    netlink_put_cstr(out, IFLA_IFNAME, "eth0");
    netlink_put(out, IFLA_ADDRESS, mac, sizeof mac);
    netlink_put_u32(out, IFLA_MTU, MTU);
    netlink_end(out, at);
}

static void put_address(struct buf *out, uint32_t sequence, const uint8_t ip[4])
{
    const struct ifaddrmsg address = {AF_INET, PREFIX_BITS, IFA_F_PERMANENT, .ifa_index = ETH0};
    const size_t at = netlink_begin(out, RTM_NEWADDR, 0, sequence, &address, sizeof address);
    netlink_put(out, IFA_ADDRESS, ip, 4);
    netlink_put_cstr(out, IFA_LABEL, "eth0");
    netlink_end(out, at);
}

static void put_route(struct buf *out, uint32_t sequence, struct str destination)
{
    static const uint8_t gateway[] = {10, 0, 0, 254};
    const struct rtmsg route = {
        .rtm_family = AF_INET, .rtm_table = RT_TABLE_MAIN, .rtm_type = RTN_UNICAST};
    const size_t at = netlink_begin(out, RTM_NEWROUTE, 0, sequence, &route, sizeof route);
    netlink_put_u32(out, RTA_OIF, ETH0);
    if (!destination.n || memcmp(destination.p, gateway, PREFIX_BITS / 8) != 0)
        netlink_put(out, RTA_GATEWAY, gateway, sizeof gateway);
    netlink_end(out, at);
}

static int respond(struct buf *out, const struct nlmsghdr *request)
{
    const struct net_addr own = world_address(caller()->machine->number, 0);
    const struct str payload = str_make(NLMSG_DATA(request), request->nlmsg_len - NLMSG_HDRLEN);
    struct str name;
    switch (request->nlmsg_type) {
    case RTM_GETLINK:
        name = netlink_text(netlink_attribute(payload, sizeof(struct ifinfomsg), IFLA_IFNAME));
        if (name.n && !str_is(name, "eth0"))
            return -ENODEV;
        put_link(out, request->nlmsg_seq);
        return 0;
    case RTM_GETADDR:
        put_address(out, request->nlmsg_seq, own.ip);
        return 0;
    case RTM_GETROUTE:
        put_route(out, request->nlmsg_seq,
                  netlink_attribute(payload, sizeof(struct rtmsg), RTA_DST));
        return 0;
    default:
        unsupported("the netlink request", request->nlmsg_type);
    }
}

static long netlink_write(struct file *f, struct transfer *t)
{
    struct buf *out = &((struct netlink *)f)->out;
    const struct nlmsghdr *request = t->p;
    const struct nlmsgerr end = {respond(out, request), *request};
    const uint16_t type = request->nlmsg_flags & NLM_F_DUMP ? NLMSG_DONE : NLMSG_ERROR;
    netlink_end(out, netlink_begin(out, type, 0, request->nlmsg_seq, &end, sizeof end));
    return (long)t->n;
}

static long netlink_read(struct file *f, struct transfer *t)
{
    struct buf *out = &((struct netlink *)f)->out;
    const size_t n = MIN(t->n, buf_len(out));
    memcpy(t->p, buf_str(out).p, n);
    buf_clear(out);
    return n ? (long)n : -EAGAIN;
}

static unsigned netlink_events(struct file *f)
{
    return POLLOUT | (buf_len(&((struct netlink *)f)->out) ? POLLIN : 0);
}

static void netlink_close(struct file *f)
{
    buf_done(&((struct netlink *)f)->out);
}

struct file *netlink_new(int flags)
{
    static const struct file_ops ops = {netlink_read, netlink_write, netlink_events, netlink_close,
                                        .is_socket = true};
    struct netlink *n = file_new(&ops, sizeof *n, O_RDWR | flags);
    buf_init(&n->out, RESPONSE_BYTES);
    return &n->file;
}
