/* See managed.h. */
#include "kernel-glue/netlink/managed.h"

#include <errno.h>
#include <linux/if_addr.h>
#include <linux/rtnetlink.h>
#include <sys/socket.h>

#include "kernel-glue/netlink/netlink.h"

enum { PROTOCOL = 108 }; /* unassigned; owned.c has 107 */
enum { REQUEST_BYTES = 1024, MAX_LIST_BYTES = 1024 * 1024 };
enum { DELETE = NLM_F_REQUEST | NLM_F_ACK, SET = DELETE | NLM_F_CREATE | NLM_F_REPLACE };

static uint8_t domain_of(const struct net_addr *a)
{
    return a->family == 6 ? AF_INET6 : AF_INET;
}

static void put_ip(struct buf *out, uint16_t attribute, const struct net_addr *a)
{
    netlink_put(out, attribute, a->ip, a->family == 6 ? 16 : 4);
}

static struct net_addr get_ip(struct str value)
{
    struct net_addr a = {.family = value.n == 16 ? 6 : value.n == 4 ? 4 : 0};
    if (a.family)
        memcpy(a.ip, value.p, value.n);
    return a;
}

static uint32_t get_u32(struct str value)
{
    uint32_t v = 0;
    if (value.n == sizeof v)
        memcpy(&v, value.p, sizeof v);
    return v;
}

static bool contains(const struct managed_entry *list, size_t count, const struct managed_entry *e,
                     bool any_metric)
{
    for (const struct managed_entry *l = list; count--; l++)
        if (l->index == e->index && l->prefix.bits == e->prefix.bits &&
            net_addr_same_ip(&l->prefix.addr, &e->prefix.addr) &&
            (e->via.family ? net_addr_same_ip(&l->via, &e->via) : !l->via.family) &&
            (any_metric || l->metric == e->metric))
            return true;
    return false;
}

/* ---- what the kernel has ---- */

struct found {
    struct buf bytes;
    const struct managed_entry *entries;
    size_t count;
};

static int take_address(void *ctx, uint16_t type, struct str payload)
{
    struct ifaddrmsg info;
    struct str protocol = netlink_attribute(payload, sizeof info, IFA_PROTO);
    if (type != RTM_NEWADDR || protocol.n != 1 || protocol.p[0] != PROTOCOL)
        return 0;
    memcpy(&info, payload.p, sizeof info);
    const struct managed_entry e = {
        .index = (int)info.ifa_index,
        .prefix = {get_ip(netlink_attribute(payload, sizeof info, IFA_ADDRESS)),
                   info.ifa_prefixlen},
        .metric = get_u32(netlink_attribute(payload, sizeof info, IFA_RT_PRIORITY))};
    buf_append(ctx, &e, sizeof e);
    return 0;
}

static int take_route(void *ctx, uint16_t type, struct str payload)
{
    struct rtmsg info;
    if (type != RTM_NEWROUTE || payload.n < sizeof info)
        return 0;
    memcpy(&info, payload.p, sizeof info);
    if (info.rtm_protocol != PROTOCOL || info.rtm_table != RT_TABLE_MAIN)
        return 0;
    struct managed_entry e = {
        .index = (int)get_u32(netlink_attribute(payload, sizeof info, RTA_OIF)),
        .prefix = {get_ip(netlink_attribute(payload, sizeof info, RTA_DST)), info.rtm_dst_len},
        .metric = get_u32(netlink_attribute(payload, sizeof info, RTA_PRIORITY)),
        .via = get_ip(netlink_attribute(payload, sizeof info, RTA_GATEWAY))};
    e.prefix.addr.family = info.rtm_family == AF_INET6 ? 6 : 4; /* a default route has no RTA_DST */
    buf_append(ctx, &e, sizeof e);
    return 0;
}

static int list(int fd, bool routes, struct found *f, struct err *err)
{
    CLEANUP_BUF struct buf out;
    const struct rtmsg all = {0};
    buf_init(&out, REQUEST_BYTES);
    netlink_end(&out,
                netlink_begin(&out, routes ? RTM_GETROUTE : RTM_GETADDR, NLM_F_REQUEST | NLM_F_DUMP,
                              1, &all, routes ? sizeof all : sizeof(struct ifaddrmsg)));
    buf_clear(&f->bytes);
    int rc = netlink_dump(fd, &out, routes ? take_route : take_address, &f->bytes, err);
    if (rc == 0 && f->bytes.failed)
        rc = err_set(err, E_NOMEM, "out of memory");
    f->entries = (const void *)buf_str(&f->bytes).p;
    f->count = buf_len(&f->bytes) / sizeof *f->entries;
    return rc;
}

/* ---- changes ---- */

/* Keeps the first error in *rc and err. */
static void finish(int fd, struct buf *out, const char *what, const struct managed_entry *e,
                   int *rc, struct err *err)
{
    char text[NET_ADDR_TEXT];
    struct err why = {0};
    int result = netlink_finish(fd, out, 0, &why);
    bool gone = errno == ESRCH || errno == EADDRNOTAVAIL || errno == ENODEV;
    if (result < 0 && !gone && *rc == 0)
        *rc = err_set(err, -result, "%s %s/%u: %s", what,
                      net_addr_format(&e->prefix.addr, false, text), e->prefix.bits, why.text);
}

static void change_address(int fd, bool set, const struct managed_entry *e, int *rc,
                           struct err *err)
{
    const struct net_addr *addr = &e->prefix.addr;
    const struct ifaddrmsg info = {.ifa_family = domain_of(addr),
                                   .ifa_prefixlen = (uint8_t)e->prefix.bits,
                                   .ifa_flags = addr->family == 6 ? IFA_F_NODAD : 0,
                                   .ifa_index = (unsigned)e->index};
    struct buf out;
    buf_init(&out, REQUEST_BYTES);
    netlink_begin(&out, set ? RTM_NEWADDR : RTM_DELADDR, set ? SET : DELETE, 1, &info, sizeof info);
    put_ip(&out, IFA_LOCAL, addr);
    put_ip(&out, IFA_ADDRESS, addr);
    netlink_put_u32(&out, IFA_RT_PRIORITY, e->metric);
    netlink_put_u8(&out, IFA_PROTO, PROTOCOL);
    finish(fd, &out, "address", e, rc, err);
}

static void change_route(int fd, bool set, const struct managed_entry *e, int *rc, struct err *err)
{
    const uint8_t scope = e->via.family ? RT_SCOPE_UNIVERSE : RT_SCOPE_LINK;
    const struct rtmsg info = {.rtm_family = domain_of(&e->prefix.addr),
                               .rtm_dst_len = (uint8_t)e->prefix.bits,
                               .rtm_table = RT_TABLE_MAIN,
                               .rtm_protocol = PROTOCOL,
                               .rtm_scope = scope,
                               .rtm_type = RTN_UNICAST,
                               .rtm_flags = e->onlink ? RTNH_F_ONLINK : 0};
    struct buf out;
    buf_init(&out, REQUEST_BYTES);
    netlink_begin(&out, set ? RTM_NEWROUTE : RTM_DELROUTE, set ? SET : DELETE, 1, &info,
                  sizeof info);
    put_ip(&out, RTA_DST, &e->prefix.addr);
    if (e->via.family)
        put_ip(&out, RTA_GATEWAY, &e->via);
    netlink_put_u32(&out, RTA_OIF, (uint32_t)e->index);
    netlink_put_u32(&out, RTA_PRIORITY, e->metric);
    finish(fd, &out, "route to", e, rc, err);
}

int managed_addresses_sync(int fd, const struct managed_entry *wanted, size_t count,
                           struct err *err)
{
    struct found f = {0};
    bool removed = false;
    buf_init(&f.bytes, MAX_LIST_BYTES);
    int listed = list(fd, false, &f, err), rc = 0;
    for (size_t i = 0; listed == 0 && i < f.count; i++)
        if (!contains(wanted, count, &f.entries[i], true)) {
            change_address(fd, false, &f.entries[i], &rc, err);
            removed = true;
        }
    if (removed) /* with the first address of a subnet, the kernel removes the others */
        listed = list(fd, false, &f, err);
    for (size_t i = 0; listed == 0 && i < count; i++)
        if (!contains(f.entries, f.count, &wanted[i], false))
            change_address(fd, true, &wanted[i], &rc, err);
    buf_done(&f.bytes);
    return listed < 0 ? listed : rc;
}

/* Removal comes first: deleting an IPv4 route of metric 0 matches any metric. */
int managed_routes_sync(int fd, const struct managed_entry *wanted, size_t count, struct err *err)
{
    struct found f = {0};
    buf_init(&f.bytes, MAX_LIST_BYTES);
    int listed = list(fd, true, &f, err), rc = 0;
    for (size_t i = 0; listed == 0 && i < f.count; i++)
        if (!contains(wanted, count, &f.entries[i], false))
            change_route(fd, false, &f.entries[i], &rc, err);
    for (size_t i = 0; listed == 0 && i < count; i++)
        if (!contains(f.entries, f.count, &wanted[i], false))
            change_route(fd, true, &wanted[i], &rc, err);
    buf_done(&f.bytes);
    return listed < 0 ? listed : rc;
}
