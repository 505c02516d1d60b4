/* See tunnel.h. */
#include "drivers/netif/tunnel.h"

#include "drivers/netif/netif.h"
#include "kernel-glue/boot/modules.h"
#include "kernel-glue/netlink/owned.h"
#include "kernel-glue/netlink/vxlan.h"

static struct vxlan_peer end_of(const struct net_prefix *range)
{
    const struct net_addr base = net_prefix_base(range);
    struct vxlan_peer p = {0};
    netif_mac(&base, p.mac);
    memcpy(p.inner, base.ip, sizeof p.inner);
    return p;
}

void tunnel_find(struct tunnel *t, int fd)
{
    struct err none = {0};
    *t = (struct tunnel){.fd = fd};
    if (route_link_index(fd, TUNNEL_LINK, &t->index, &none) < 0 ||
        route_link_mtu_get(fd, t->index, &t->mtu, &none) < 0)
        t->index = 0;
}

/* Its address is the source of what the node itself sends there, so answers take the tunnel too. */
static int prepare(struct tunnel *t, const struct net_prefix *own, struct err *err)
{
    const struct vxlan_peer self = end_of(own);
    const struct route_ip address = {4, self.inner, 32};
    struct err none = {0};
    uint8_t has[16];
    int rc = 0;
    if (t->index && route_address_first(t->fd, t->index, 4, has, &none) == 0 &&
        memcmp(has, self.inner, sizeof self.inner) != 0) {
        rc = route_link_delete(t->fd, TUNNEL_LINK, err); /* the node had another range before */
        t->index = 0;
    }
    if (rc == 0 && !t->index) {
        modules_want("vxlan");
        t->mtu = 0;
        rc = vxlan_make(t->fd, TUNNEL_LINK, TUNNEL_ID, TUNNEL_PORT, self.mac, err);
        if (rc == 0)
            rc = route_link_index(t->fd, TUNNEL_LINK, &t->index, err);
    }
    if (rc == 0)
        rc = route_address_add(t->fd, t->index, address, true, err);
    if (rc == 0 && (rc = route_link_up(t->fd, t->index, err)) < 0)
        return err_wrap(err, rc, "the tunnel on UDP port %d", TUNNEL_PORT);
    t->used = rc == 0;
    return rc;
}

static int fit(struct tunnel *t, int link, struct err *err)
{
    uint32_t outer;
    int rc = route_link_mtu_get(t->fd, link, &outer, err);
    if (rc < 0 || (t->mtu && t->mtu + VXLAN_OVERHEAD_BYTES <= outer))
        return rc;
    t->mtu = outer - VXLAN_OVERHEAD_BYTES;
    return route_link_mtu(t->fd, t->index, t->mtu, err);
}

int tunnel_route(struct tunnel *t, const struct net_prefix *own, const struct runtime_route *r,
                 int link, struct err *err)
{
    struct vxlan_peer peer = end_of(&r->to);
    const struct route_ip to = {4, peer.inner, (uint8_t)r->to.bits}, gateway = {4, peer.inner, 32};
    if (r->via.family != 4 || own->addr.family != 4)
        return err_set(err, E_UNSUPPORTED,
                       "it is behind a router, and the tunnel is for IPv4 only");
    memcpy(peer.outer, r->via.ip, sizeof peer.outer);
    int rc = t->used ? 0 : prepare(t, own, err);
    if (rc == 0)
        rc = fit(t, link, err);
    if (rc == 0)
        rc = vxlan_peer_set(t->fd, t->index, &peer, err);
    return rc < 0 ? rc : owned_route_set(t->fd, t->index, to, gateway, true, err);
}

int tunnel_forget(const struct tunnel *t, const struct net_prefix *range, struct err *err)
{
    const struct vxlan_peer peer = end_of(range);
    return t->index && range->addr.family == 4 ? vxlan_peer_remove(t->fd, t->index, &peer, err) : 0;
}
