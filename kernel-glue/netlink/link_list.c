/* See link_list.h. */
#include "kernel-glue/netlink/link_list.h"

#include <errno.h>
#include <linux/if_link.h>
#include <linux/rtnetlink.h>
#include <sys/socket.h>
#include <unistd.h>

#include "kernel-glue/netlink/netlink.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { REQUEST_BYTES = 256, EVENT_BYTES = 8192, EVENTS_PER_CALL = 64 };
/* IFF_UP, IFF_LOWER_UP and ARPHRD_ETHER, whose headers clash with libc's. */
enum { LINK_UP = 1, LINK_LOWER_UP = 0x10000, ETHERNET = 1 };

struct visitor {
    link_info_fn *fn;
    void *ctx;
};

static bool in_sysfs(const char *link, const char *file)
{
    char path[80];
    STR_MUST_FORMAT(path, sizeof path, "/sys/class/net/%s/%s", link, file);
    return file_exists(FILE_HERE, path);
}

static bool get(struct str payload, uint16_t type, void *to, size_t size)
{
    struct str value = netlink_attribute(payload, sizeof(struct ifinfomsg), type);
    if (value.n == size)
        memcpy(to, value.p, size);
    return value.n == size;
}

static struct str mac_outside_bond(struct str link_info)
{
    if (!str_is(netlink_text(netlink_attribute(link_info, 0, IFLA_INFO_SLAVE_KIND)), "bond"))
        return STR("");
    return netlink_attribute(netlink_attribute(link_info, 0, IFLA_INFO_SLAVE_DATA), 0,
                             IFLA_BOND_SLAVE_PERM_HWADDR);
}

static int visit(void *ctx, uint16_t type, struct str payload)
{
    const struct visitor *v = ctx;
    struct ifinfomsg info;
    if ((type != RTM_NEWLINK && type != RTM_DELLINK) || payload.n < sizeof info)
        return 0;
    memcpy(&info, payload.p, sizeof info);
    struct link_info l = {.index = info.ifi_index,
                          .up = info.ifi_flags & LINK_UP,
                          .carrier = info.ifi_flags & LINK_LOWER_UP};
    if (info.ifi_type != ETHERNET || !get(payload, IFLA_ADDRESS, l.mac, sizeof l.mac))
        return 0;
    get(payload, IFLA_MASTER, &l.master, sizeof l.master);
    get(payload, IFLA_MTU, &l.mtu, sizeof l.mtu);
    get(payload, IFLA_CARRIER_CHANGES, &l.carrier_changes, sizeof l.carrier_changes);
    STR_MUST_COPY(l.name, sizeof l.name,
                  netlink_text(netlink_attribute(payload, sizeof info, IFLA_IFNAME)));
    /* Aliases and kinds are only compared with ours, which fit. */
    str_shorten(l.alias, sizeof l.alias,
                netlink_text(netlink_attribute(payload, sizeof info, IFLA_IFALIAS)));
    struct str nested = netlink_attribute(payload, sizeof info, IFLA_LINKINFO);
    str_shorten(l.kind, sizeof l.kind, netlink_text(netlink_attribute(nested, 0, IFLA_INFO_KIND)));
    const struct str own = mac_outside_bond(nested);
    if (!get(payload, IFLA_PERM_ADDRESS, l.permanent_mac, sizeof l.permanent_mac))
        memcpy(l.permanent_mac, own.n == sizeof l.mac ? (const void *)own.p : l.mac, sizeof l.mac);
    l.nic = in_sysfs(l.name, "device") && !in_sysfs(l.name, "phy80211") &&
            !in_sysfs(l.name, "device/physfn");
    v->fn(v->ctx, &l);
    return 0;
}

int link_list(int fd, link_info_fn *fn, void *ctx, struct err *err)
{
    CLEANUP_BUF struct buf out;
    const struct ifinfomsg info = {0};
    buf_init(&out, REQUEST_BYTES);
    size_t at = netlink_begin(&out, RTM_GETLINK, NLM_F_REQUEST | NLM_F_DUMP, 1, &info, sizeof info);
    netlink_put_u32(&out, IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS);
    netlink_end(&out, at);
    int rc = netlink_dump(fd, &out, visit, &(struct visitor){fn, ctx}, err);
    return rc < 0 ? err_wrap(err, rc, "list links") : 0;
}

int link_events_open(int *ret_fd, struct err *err)
{
    const int group = RTNLGRP_LINK;
    int fd, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    if (rc < 0)
        return rc;
    if (setsockopt(fd, SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, &group, sizeof group) < 0) {
        rc = err_set_errno(err, "subscribe to link events");
        close(fd);
        return rc;
    }
    *ret_fd = fd;
    return 0;
}

bool link_events_read(int fd, link_info_fn *fn, void *ctx)
{
    char bytes[EVENT_BYTES];
    for (int i = 0; i < EVENTS_PER_CALL; i++) {
        ssize_t n = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT | MSG_TRUNC);
        if (n < 0 || (size_t)n > sizeof bytes)
            return n < 0 && errno == EAGAIN;
        struct str in = str_make(bytes, (size_t)n), payload;
        uint16_t type;
        while (netlink_next(&in, &type, &payload))
            visit(&(struct visitor){fn, ctx}, type, payload);
    }
    return true;
}
