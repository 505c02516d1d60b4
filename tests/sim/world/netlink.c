/* Netlink. A machine has eth0, its address, a default route, and at most one added address with a
 * lifetime. nftables accepts every batch, filters nothing, and lists nothing. */
#include "kernel-glue/netlink/netlink.h"

#include <linux/netfilter/nfnetlink.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <net/if_arp.h>

#include "kernel.h"

enum { LOWER_UP = 0x10000, PREFIX_BITS = 24, RESPONSE_BYTES = 65536 };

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
    netlink_put_u32(out, IFLA_MTU, ETH0_MTU);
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

static int add_address(struct str payload)
{
    const struct str lifetimes =
        netlink_attribute(payload, sizeof(struct ifaddrmsg), IFA_CACHEINFO);
    struct ifa_cacheinfo info;
    if (lifetimes.n != sizeof info)
        unsupported("an address without a lifetime, of the size", (long)lifetimes.n);
    memcpy(&info, lifetimes.p, sizeof info);
    caller()->machine->added_address_until_ns = sim.now_ns + info.ifa_valid * SECOND;
    return 0;
}

bool world_has_added_address(int machine)
{
    return world_powered(machine) && sim.now_ns < kernel.machines[machine].added_address_until_ns;
}

static int remove_address(struct machine *m)
{
    const bool had_it = world_has_added_address(m->number);
    m->added_address_until_ns = 0;
    return had_it ? 0 : -EADDRNOTAVAIL;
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
    case RTM_NEWADDR:
        return add_address(payload);
    case RTM_DELADDR:
        return remove_address(caller()->machine);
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
    const uint16_t type =
        (request->nlmsg_flags & NLM_F_DUMP) == NLM_F_DUMP ? NLMSG_DONE : NLMSG_ERROR;
    netlink_end(out, netlink_begin(out, type, 0, request->nlmsg_seq, &end, sizeof end));
    return (long)t->n;
}

static long netfilter_write(struct file *f, struct transfer *t)
{
    struct buf *out = &((struct netlink *)f)->out;
    const bool is_batch = ((const struct nlmsghdr *)t->p)->nlmsg_type == NFNL_MSG_BATCH_BEGIN;
    struct str rest = str_make(t->p, t->n), payload;
    for (uint16_t type; netlink_next(&rest, &type, &payload);) {
        struct nlmsgerr ack = {is_batch ? 0 : -ENOENT, {0}};
        memcpy(&ack.msg, payload.p - sizeof ack.msg, sizeof ack.msg);
        if (ack.error || (ack.msg.nlmsg_flags & NLM_F_ACK))
            netlink_end(out,
                        netlink_begin(out, NLMSG_ERROR, 0, ack.msg.nlmsg_seq, &ack, sizeof ack));
    }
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

struct file *netlink_new(int protocol, int flags)
{
    static const struct file_ops route = {netlink_read, netlink_write, netlink_events,
                                          netlink_close, .is_socket = true};
    static const struct file_ops netfilter = {netlink_read, netfilter_write, netlink_events,
                                              netlink_close, .is_socket = true};
    if (protocol != NETLINK_ROUTE && protocol != NETLINK_NETFILTER)
        return NULL;
    struct netlink *n =
        file_new(protocol == NETLINK_ROUTE ? &route : &netfilter, sizeof *n, O_RDWR | flags);
    buf_init(&n->out, RESPONSE_BYTES);
    return &n->file;
}
