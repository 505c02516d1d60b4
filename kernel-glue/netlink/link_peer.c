/* See link_peer.h. */
#include "kernel-glue/netlink/link_peer.h"

#include <linux/if_link.h>
#include <linux/rtnetlink.h>
#include <unistd.h>

#include "kernel-glue/netlink/netlink.h"

enum { REQUEST_BYTES = 256 };

struct pair_end {
    int index, master;
    int peer; /* 0: it is not one of a pair */
};

static int index_attribute(struct str payload, uint16_t type)
{
    const struct str value = netlink_attribute(payload, sizeof(struct ifinfomsg), type);
    int index = 0;
    if (value.n == sizeof index)
        memcpy(&index, value.p, sizeof index);
    return index;
}

static int take_end(void *ctx, uint16_t type, struct str payload)
{
    struct pair_end *end = ctx;
    struct ifinfomsg info;
    if (type != RTM_NEWLINK || payload.n < sizeof info)
        return -E_SYNTAX;
    memcpy(&info, payload.p, sizeof info);
    const struct str nested = netlink_attribute(payload, sizeof info, IFLA_LINKINFO);
    const struct str kind = netlink_text(netlink_attribute(nested, 0, IFLA_INFO_KIND));
    end->index = info.ifi_index;
    end->master = index_attribute(payload, IFLA_MASTER);
    if (str_is(kind, "veth") || str_is(kind, "netkit"))
        end->peer = index_attribute(payload, IFLA_LINK);
    return -E_EOF; /* there is only one response */
}

/* By name, or without one by index. */
static int find_end(int namespace_fd, const char *name, int index, struct pair_end *end,
                    struct err *err)
{
    CLEANUP_BUF struct buf out;
    const struct ifinfomsg info = {.ifi_index = index};
    struct err why = {0};
    buf_init(&out, REQUEST_BYTES);
    int fd, rc = netlink_open(NETLINK_ROUTE_FAMILY, namespace_fd, &fd, err);
    if (rc < 0)
        return rc;
    const size_t at = netlink_begin(&out, RTM_GETLINK, NLM_F_REQUEST, 1, &info, sizeof info);
    if (name)
        netlink_put_cstr(&out, IFLA_IFNAME, name);
    netlink_end(&out, at);
    rc = netlink_dump(fd, &out, take_end, end, &why);
    close(fd);
    return end->index ? 0 : err_set(err, rc < 0 ? -rc : E_IO, "look up a link: %s", why.text);
}

int link_peer_find(int namespace_fd, const char *name, struct link_peer *ret_peer, struct err *err)
{
    struct pair_end inner = {0}, outer = {0};
    int rc = find_end(namespace_fd, name, 0, &inner, err);
    if (rc == 0 && inner.peer)
        rc = find_end(-1, NULL, inner.peer, &outer, err);
    if (rc < 0)
        return rc;
    if (outer.peer != inner.index)
        return err_set(err, E_UNSUPPORTED, "%s is not a veth pair with the host", name);
    *ret_peer = (struct link_peer){outer.index, outer.master};
    return 0;
}
