/* See vxlan.h. */
#include "kernel-glue/netlink/vxlan.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/if_link.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>
#include <sys/socket.h>

#include "kernel-glue/netlink/netlink.h"

enum { REQUEST_BYTES = 1024, ACK = NLM_F_REQUEST | NLM_F_ACK };

int vxlan_make(int fd, const char *name, uint32_t id, uint16_t port, const uint8_t mac[6],
               struct err *err)
{
    struct buf out;
    struct ifinfomsg info = {0};
    buf_init(&out, REQUEST_BYTES);
    size_t at =
        netlink_begin(&out, RTM_NEWLINK, ACK | NLM_F_CREATE | NLM_F_EXCL, 1, &info, sizeof info);
    netlink_put_cstr(&out, IFLA_IFNAME, name);
    netlink_put(&out, IFLA_ADDRESS, mac, 6);
    size_t link = netlink_nest(&out, IFLA_LINKINFO);
    netlink_put_cstr(&out, IFLA_INFO_KIND, "vxlan");
    size_t data = netlink_nest(&out, IFLA_INFO_DATA);
    netlink_put_u32(&out, IFLA_VXLAN_ID, id);
    netlink_put_u16(&out, IFLA_VXLAN_PORT, htons(port));
    netlink_put_u8(&out, IFLA_VXLAN_LEARNING, 0);
    netlink_nest_end(&out, data);
    netlink_nest_end(&out, link);
    int rc = netlink_finish(fd, &out, at, err);
    if (rc < 0 && errno == EOPNOTSUPP)
        return err_set(err, E_UNSUPPORTED,
                       "it is behind a router, and this kernel has no VXLAN (CONFIG_VXLAN)");
    return rc < 0 ? err_wrap(err, rc, "VXLAN link %s with the id %u", name, id) : 0;
}

/* AF_INET: the neighbour entry; AF_BRIDGE: the forwarding entry. */
static int entry(int fd, uint16_t type, uint8_t family, int index, const struct vxlan_peer *p,
                 struct err *err)
{
    struct buf out;
    struct ndmsg info = {.ndm_family = family,
                         .ndm_ifindex = index,
                         .ndm_state = NUD_PERMANENT,
                         .ndm_flags = family == AF_BRIDGE ? NTF_SELF : 0};
    const uint16_t flags = type == RTM_NEWNEIGH ? ACK | NLM_F_CREATE | NLM_F_REPLACE : ACK;
    buf_init(&out, REQUEST_BYTES);
    size_t at = netlink_begin(&out, type, flags, 1, &info, sizeof info);
    netlink_put(&out, NDA_LLADDR, p->mac, sizeof p->mac);
    netlink_put(&out, NDA_DST, family == AF_BRIDGE ? p->outer : p->inner, sizeof p->inner);
    int rc = netlink_finish(fd, &out, at, err);
    return rc == 0 || (type == RTM_DELNEIGH && errno == ENOENT)
               ? 0
               : err_wrap(err, rc, "peer of the tunnel");
}

int vxlan_peer_set(int fd, int index, const struct vxlan_peer *p, struct err *err)
{
    int rc = entry(fd, RTM_NEWNEIGH, AF_BRIDGE, index, p, err);
    return rc < 0 ? rc : entry(fd, RTM_NEWNEIGH, AF_INET, index, p, err);
}

int vxlan_peer_remove(int fd, int index, const struct vxlan_peer *p, struct err *err)
{
    int rc = entry(fd, RTM_DELNEIGH, AF_INET, index, p, err);
    return rc < 0 ? rc : entry(fd, RTM_DELNEIGH, AF_BRIDGE, index, p, err);
}
