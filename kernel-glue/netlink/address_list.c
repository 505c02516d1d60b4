/* See address_list.h. */
#include "kernel-glue/netlink/address_list.h"

#include <arpa/inet.h>
#include <linux/filter.h>
#include <linux/rtnetlink.h>
#include <unistd.h>

#include "kernel-glue/netlink/netlink.h"
#include "lib/base/str_buffer.h"

enum { REQUEST_BYTES = 256, LIST_MAX_BYTES = 16 * 1024 * 1024 };
/* IFF_* and ARPHRD_*, whose headers clash with libc's. */
enum { LINK_UP = 1, LINK_LOOPBACK = 8, LINK_LOWER_UP = 0x10000, ETHERNET = 1, INFINIBAND = 32 };
enum { HAS_UPLINK = 1 << 16 }; /* in link_flags: a dump may list a port before its bridge */

void address_list_init(struct address_list *list)
{
    buf_init(&list->entries, LIST_MAX_BYTES);
}

void address_list_done(struct address_list *list)
{
    buf_done(&list->entries);
}

struct host_addresses address_list_get(const struct address_list *list)
{
    return (struct host_addresses){(const void *)list->entries.data,
                                   buf_len(&list->entries) / sizeof(struct host_address)};
}

/* Iterates over the entries of a link. *cursor starts at 0. */
static struct host_address *next_on_link(const struct address_list *list, int link, size_t *cursor)
{
    struct host_address *all = (void *)list->entries.data;
    while (*cursor < buf_len(&list->entries) / sizeof *all)
        if (all[(*cursor)++].link == link)
            return &all[*cursor - 1];
    return NULL;
}

static uint32_t get_u32(struct str payload, size_t fixed_bytes, uint16_t type)
{
    const struct str value = netlink_attribute(payload, fixed_bytes, type);
    uint32_t v = 0;
    if (value.n == sizeof v)
        memcpy(&v, value.p, sizeof v);
    return v;
}

/* Each router advertisement of a prefix clears IFA_F_DEPRECATED for a moment, even if the prefix is
 * still deprecated. The preferred lifetime stays 0. */
static bool is_deprecated(const struct ifaddrmsg *info, struct str payload)
{
    const struct str value = netlink_attribute(payload, sizeof *info, IFA_CACHEINFO);
    struct ifa_cacheinfo lifetimes;
    if (info->ifa_flags & IFA_F_DEPRECATED)
        return true;
    if (value.n != sizeof lifetimes)
        return false;
    memcpy(&lifetimes, value.p, sizeof lifetimes);
    return lifetimes.ifa_prefered == 0;
}

static bool parse_address(struct str payload, struct host_address *a)
{
    struct ifaddrmsg info;
    struct str ip = netlink_attribute(payload, sizeof info, IFA_LOCAL);
    if (!ip.n) /* beside IFA_LOCAL, this is the peer's */
        ip = netlink_attribute(payload, sizeof info, IFA_ADDRESS);
    if (ip.n != 4 && ip.n != 16)
        return false;
    memcpy(&info, payload.p, sizeof info);
    const unsigned f = info.ifa_flags,
                   first_bit = ip.n == 4 ? ADDRESS_SECONDARY : ADDRESS_TEMPORARY;
    *a = (struct host_address){.prefix = {{.family = ip.n == 4 ? 4 : 6}, info.ifa_prefixlen},
                               .flags = (f & IFA_F_PERMANENT ? 0u : ADDRESS_DYNAMIC) |
                                        (f & IFA_F_SECONDARY ? first_bit : 0u) |
                                        (is_deprecated(&info, payload) ? ADDRESS_DEPRECATED : 0u) |
                                        (f & IFA_F_TENTATIVE ? ADDRESS_TENTATIVE : 0u) |
                                        (f & IFA_F_DADFAILED ? ADDRESS_DUPLICATE : 0u),
                               .link_flags = HOST_LINK_DOWN, /* until its link is listed */
                               .link = (int)info.ifa_index};
    memcpy(a->prefix.addr.ip, ip.p, ip.n);
    return a->link > 0 && a->prefix.bits <= 8 * ip.n && !net_addr_is_local(&a->prefix.addr) &&
           str_copy(a->name, sizeof a->name,
                    netlink_text(netlink_attribute(payload, sizeof info, IFA_LABEL)));
}

struct link {
    int index;
    int uplink_of; /* the bridge that it connects to a network, or 0 */
    unsigned flags;
    char name[HOST_ADDRESS_NAME_BYTES];
};

/* A host that is a container itself has a veth as its NIC, named like one. */
static bool is_guest_port(struct str kind, struct str name)
{
    return str_is(kind, "tun") || str_is(kind, "dummy") ||
           (str_is(kind, "veth") && !str_starts(name, STR("eth")) && !str_starts(name, STR("en")));
}

static bool parse_link(struct str payload, struct link *l)
{
    struct ifinfomsg info;
    const struct str name = netlink_text(netlink_attribute(payload, sizeof info, IFLA_IFNAME));
    const struct str nested = netlink_attribute(payload, sizeof info, IFLA_LINKINFO);
    const struct str kind = netlink_text(netlink_attribute(nested, 0, IFLA_INFO_KIND));
    if (!name.n || !str_copy(l->name, sizeof l->name, name))
        return false;
    memcpy(&info, payload.p, sizeof info);
    l->index = info.ifi_index;
    l->uplink_of = is_guest_port(kind, name) ? 0 : (int)get_u32(payload, sizeof info, IFLA_MASTER);
    l->flags = (info.ifi_flags & LINK_UP ? 0u : HOST_LINK_DOWN) |
               (info.ifi_flags & LINK_LOWER_UP ? 0u : HOST_LINK_NO_CARRIER);
    if (info.ifi_flags & LINK_LOOPBACK || str_is(kind, "dummy") || str_is(kind, "bridge"))
        l->flags |= HOST_LINK_INTERNAL;
    else if (str_is(kind, "tun") || (info.ifi_type != ETHERNET && info.ifi_type != INFINIBAND))
        l->flags |= HOST_LINK_TUNNEL;
    return info.ifi_family == AF_UNSPEC; /* a bridge repeats its ports' events, without the kind */
}

static unsigned merge_link_flags(unsigned flags, unsigned former)
{
    return former & HAS_UPLINK ? (flags | HAS_UPLINK) & ~(unsigned)HOST_LINK_INTERNAL : flags;
}

static void take_link(struct address_list *list, const struct link *l)
{
    struct host_address *a;
    for (size_t i = 0; (a = next_on_link(list, l->index, &i));) {
        a->link_flags = merge_link_flags(l->flags, a->link_flags);
        if (!a->name[0])
            STR_MUST_COPY(a->name, sizeof a->name, str_of(l->name));
    }
    for (size_t i = 0; l->uplink_of && (a = next_on_link(list, l->uplink_of, &i));)
        a->link_flags = merge_link_flags(a->link_flags, HAS_UPLINK);
}

static bool parse_default_route(struct str payload, struct rtmsg *info)
{
    if (payload.n < sizeof *info)
        return false;
    memcpy(info, payload.p, sizeof *info);
    return !info->rtm_dst_len && info->rtm_table == RT_TABLE_MAIN && info->rtm_type == RTN_UNICAST;
}

static void set_default_route(struct address_list *list, int link, uint64_t rank)
{
    struct host_address *a;
    for (size_t i = 0; (a = next_on_link(list, link, &i));)
        if (!a->default_route || rank < a->default_route)
            a->default_route = rank;
}

static void take_route(struct address_list *list, const struct rtmsg *info, struct str payload)
{
    const struct str hops = netlink_attribute(payload, sizeof *info, RTA_MULTIPATH);
    const uint64_t rank = ((uint64_t)(info->rtm_family != AF_INET) << 32) + 1 +
                          get_u32(payload, sizeof *info, RTA_PRIORITY);
    struct rtnexthop hop;
    set_default_route(list, (int)get_u32(payload, sizeof *info, RTA_OIF), rank);
    for (size_t at = 0; at + sizeof hop <= hops.n; at += (hop.rtnh_len + 3u) & ~3u) {
        memcpy(&hop, hops.p + at, sizeof hop);
        if (hop.rtnh_len < sizeof hop)
            break;
        set_default_route(list, hop.rtnh_ifindex, rank);
    }
}

void address_list_take(struct address_list *list, uint16_t type, struct str payload)
{
    struct host_address address;
    struct link link;
    struct rtmsg route;
    if (type == RTM_NEWADDR && parse_address(payload, &address))
        buf_append(&list->entries, &address, sizeof address);
    else if (type == RTM_NEWLINK && parse_link(payload, &link))
        take_link(list, &link);
    else if (type == RTM_NEWROUTE && parse_default_route(payload, &route))
        take_route(list, &route, payload);
}

static bool contains(const struct address_list *list, const struct host_address *address)
{
    const struct host_address *a;
    for (size_t i = 0; (a = next_on_link(list, address->link, &i));)
        if (net_addr_same_ip(&a->prefix.addr, &address->prefix.addr) &&
            a->prefix.bits == address->prefix.bits && a->flags == address->flags)
            return true;
    return false;
}

static bool link_differs(const struct address_list *list, const struct link *l)
{
    const struct host_address *own = next_on_link(list, l->index, &(size_t){0});
    const struct host_address *bridge = next_on_link(list, l->uplink_of, &(size_t){0});
    return (bridge && !(bridge->link_flags & HAS_UPLINK)) ||
           (own && (own->link_flags != merge_link_flags(l->flags, own->link_flags) ||
                    !cstr_eq(own->name, l->name)));
}

/* The addresses of a deleted link have notifications of their own. */
bool address_list_is_affected(const struct address_list *list, uint16_t type, struct str payload)
{
    struct host_address address;
    struct link link;
    struct rtmsg route;
    switch (type) {
    case RTM_NEWADDR:
        return parse_address(payload, &address) && !contains(list, &address);
    case RTM_DELADDR:
        return parse_address(payload, &address);
    case RTM_NEWLINK:
        return parse_link(payload, &link) && link_differs(list, &link);
    case RTM_NEWROUTE:
    case RTM_DELROUTE:
        return parse_default_route(payload, &route);
    default:
        return false;
    }
}

static int take(void *list, uint16_t type, struct str payload)
{
    address_list_take(list, type, payload);
    return 0;
}

static int dump(int fd, uint16_t type, size_t fixed_bytes, struct address_list *list,
                struct err *err)
{
    static const struct ifinfomsg zeros; /* the longest of the fixed parts */
    CLEANUP_BUF struct buf out;
    buf_init(&out, REQUEST_BYTES);
    const size_t at = netlink_begin(&out, type, NLM_F_REQUEST | NLM_F_DUMP, 1, &zeros, fixed_bytes);
    if (type == RTM_GETLINK)
        netlink_put_u32(&out, IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS);
    netlink_end(&out, at);
    return netlink_dump(fd, &out, take, list, err);
}

int address_list_read(struct address_list *list, struct err *err)
{
    struct address_list now;
    int fd, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    if (rc < 0)
        return err_wrap(err, rc, "list the machine's addresses");
    address_list_init(&now);
    if ((rc = dump(fd, RTM_GETADDR, sizeof(struct ifaddrmsg), &now, err)) == 0 &&
        (rc = dump(fd, RTM_GETLINK, sizeof(struct ifinfomsg), &now, err)) == 0)
        rc = dump(fd, RTM_GETROUTE, sizeof(struct rtmsg), &now, err);
    close(fd);
    if (rc == 0 && now.entries.failed)
        rc = err_set(err, E_NOMEM, "out of memory");
    address_list_done(rc < 0 ? &now : list);
    if (rc < 0)
        return err_wrap(err, rc, "list the machine's addresses");
    *list = now;
    return 0;
}

/* The kernel filters, so that routes to thousands of nodes wake nobody. */
int address_events_open(int *ret_fd, struct err *err)
{
    static const int groups[] = {RTNLGRP_LINK, RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV6_IFADDR,
                                 RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV6_ROUTE};
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_H | BPF_ABS, offsetof(struct nlmsghdr, nlmsg_type)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, htons(RTM_NEWROUTE), 1, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, htons(RTM_DELROUTE), 0, 3),
        BPF_STMT(BPF_LD | BPF_B | BPF_ABS, NLMSG_HDRLEN + offsetof(struct rtmsg, rtm_dst_len)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 0, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, 0),
        BPF_STMT(BPF_RET | BPF_K, UINT32_MAX),
    };
    const struct sock_fprog program = {sizeof steps / sizeof steps[0], steps};
    int fd;
    int rc =
        netlink_subscribe(NETLINK_ROUTE_FAMILY, groups, sizeof groups / sizeof groups[0], &fd, err);
    if (rc < 0)
        return rc;
    if (setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) < 0) {
        rc = err_set_errno(err, "filter of netlink notifications");
        close(fd);
        return rc;
    }
    *ret_fd = fd;
    return 0;
}
