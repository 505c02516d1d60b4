/* See tunnel.h. */
#include "drivers/netif/tunnel.h"

#include <unistd.h>

#include "drivers/netif/netif.h"
#include "drivers/netif/relay.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/owned.h"

enum { ETHERNET_MTU = 1500, IPV6_MIN_MTU = 1280 };

static const struct {
    const char *link;
    uint32_t overhead_bytes;
} kinds[TUNNEL_KINDS] = {
    [TUNNEL_VXLAN] = {TUNNEL_VXLAN_LINK, 50}, [TUNNEL_IPIP] = {TUNNEL_IPIP_LINK, 20},
    [TUNNEL_UDP] = {TUNNEL_UDP_LINK, 28},     [TUNNEL_WIREGUARD] = {TUNNEL_WIREGUARD_LINK, 60},
    [TUNNEL_GRE] = {TUNNEL_GRE_LINK, 24},
};

int tunnels_begin(struct tunnels *t, const struct runtime_routes *routes, struct err *err)
{
    *t = (struct tunnels){.fd = -1, .routes = routes, .carrying = routes->open, .wireguard.fd = -1};
    int rc = netlink_open_own(NETLINK_ROUTE_FAMILY, &t->fd, err);
    for (int k = TUNNEL_VXLAN; k < TUNNEL_KINDS && rc == 0; k++)
        rc = link_find(t->fd, kinds[k].link, &t->links[k], err);
    return rc;
}

void tunnels_end(struct tunnels *t)
{
    if (t->fd >= 0)
        close(t->fd);
    if (t->wireguard.fd >= 0)
        close(t->wireguard.fd);
    map_done(&t->met, NULL);
}

uint32_t tunnels_mtu(int fd, uint32_t most)
{
    struct link_facts f;
    for (int k = TUNNEL_VXLAN; k < TUNNEL_KINDS; k++)
        if (link_find(fd, kinds[k].link, &f, NULL) == 0 && f.index && (!most || f.mtu < most))
            most = f.mtu;
    return most;
}

/* ---- links ---- */

static void link_address(const struct tunnel_end *self, enum tunnel_kind kind, uint8_t ret[6])
{
    memset(ret, 0, 6);
    if (kind == TUNNEL_VXLAN)
        netif_mac(&self->pods[0].addr, ret);
    else if (kind == TUNNEL_UDP)
        netif_mac(&(struct net_addr){.family = 4}, ret);
    else if (kind == TUNNEL_IPIP || kind == TUNNEL_GRE)
        memcpy(ret, self->address[0].ip, 4);
}

/* Not while another program has the port: the tunnel would be offered, and carry nothing. */
static int make_tap(const struct tunnels *t, const uint8_t mac[6], struct err *err)
{
    int fd, index, rc = relay_socket(t->routes->udp_port, &fd, err);
    if (rc < 0)
        return rc;
    close(fd);
    if ((rc = link_open_tap(TUNNEL_UDP_LINK, &fd, err)) < 0)
        return rc;
    close(fd);
    rc = route_link_index(t->fd, TUNNEL_UDP_LINK, &index, err);
    return rc < 0 ? rc : route_link_mac(t->fd, index, mac, err);
}

/* One that is there is of a former range or address of the node. */
static int make(struct tunnels *t, enum tunnel_kind kind, const uint8_t address[6], struct err *err)
{
    const char *name = kinds[kind].link;
    int rc = route_link_delete(t->fd, name, err);
    if (rc < 0)
        return rc;
    t->links[kind].index = 0;
    t->made |= 1u << kind;
    rc = kind == TUNNEL_VXLAN  ? link_make_vxlan(t->fd, name, TUNNEL_ID, TUNNEL_PORT, address, err)
         : kind == TUNNEL_IPIP ? link_make_ipip(t->fd, name, address, err)
         : kind == TUNNEL_GRE  ? link_make_gre(t->fd, name, address, err)
         : kind == TUNNEL_UDP  ? make_tap(t, address, err)
                               : link_make(t->fd, name, "wireguard", err);
    return rc < 0 ? rc : link_find(t->fd, name, &t->links[kind], err);
}

/* They are the source of what the node itself sends there, so answers take a tunnel too. The bridge
 * has them as well, so that connections outlive the link. */
static int give_addresses(const struct tunnels *t, int index, struct err *err)
{
    const struct net_prefix *pods = t->routes->self.pods;
    const struct net_addr gateway6 = netif_gateway(&pods[1]);
    int bridge, rc = route_link_index(t->fd, NETIF_BRIDGE, &bridge, err);
    const struct route_ip own = netif_ip(&pods[0].addr);
    if (rc == 0)
        rc = route_address_add(t->fd, bridge, own, true, err);
    if (rc == 0)
        rc = route_address_add(t->fd, index, own, true, err);
    if (rc == 0)
        rc = route_address_keep(t->fd, index, &own, 1, err);
    if (rc == 0 && gateway6.family)
        rc = route_address_add(t->fd, index, netif_ip(&gateway6), true, err);
    return rc;
}

static int bring_up(struct tunnels *t, enum tunnel_kind kind, struct err *err)
{
    const int index = t->links[kind].index;
    /* While the kind changes, there and back are two ways. */
    netif_sysctl("ipv4", kinds[kind].link, "rp_filter", "2");
    netif_sysctl("ipv4", kinds[kind].link, "accept_redirects", "0");
    netif_sysctl("ipv6", kinds[kind].link, "accept_ra", "0");
    int rc = give_addresses(t, index, err);
    if (rc == 0 && kind == TUNNEL_WIREGUARD)
        rc = tunnel_keys_take(t, err);
    if (rc == 0 && (rc = route_link_up(t->fd, index, err)) < 0)
        return err_wrap(err, rc, "%s, whose port must not be used by another program",
                        kinds[kind].link);
    return rc;
}

int tunnel_open(struct tunnels *t, enum tunnel_kind kind, struct err *err)
{
    const struct link_facts *link = &t->links[kind];
    uint8_t address[6];
    int rc = 0;
    if (t->used >> kind & 1)
        return 0;
    link_address(&t->routes->self, kind, address);
    if (!link->index || memcmp(link->address, address, sizeof address) != 0)
        rc = make(t, kind, address, err);
    if (rc == 0 && (!link->up || !t->routes->partial))
        rc = bring_up(t, kind, err);
    t->used |= (unsigned)(rc == 0) << kind;
    return rc;
}

static int fit(struct tunnels *t, enum tunnel_kind kind, struct err *err)
{
    const bool rebuild = !t->routes->partial || t->made >> kind & 1;
    if (!t->card_mtu && !rebuild)
        return 0;
    if (!t->card_mtu && route_default_mtu(t->fd, &t->card_mtu, NULL) < 0)
        t->card_mtu = ETHERNET_MTU;
    /* A link that is only probed does not lower the MTU of new pods. */
    uint32_t mtu = t->card_mtu - (t->carrying >> kind & 1 ? kinds[kind].overhead_bytes : 0);
    if (t->routes->self.pods[1].addr.family && mtu < IPV6_MIN_MTU)
        mtu = IPV6_MIN_MTU;
    return rebuild || mtu < t->links[kind].mtu
               ? route_link_mtu(t->fd, t->links[kind].index, mtu, err)
               : 0;
}

int tunnels_settle(struct tunnels *t, struct err *err)
{
    const unsigned open = t->routes->open, automatic = 1u << TUNNEL_AUTO;
    /* In a change from `auto`, others may still send by VXLAN. */
    const unsigned kept = t->used | (open & automatic && open != automatic) << TUNNEL_VXLAN;
    int rc = 0;
    for (int k = TUNNEL_VXLAN; k < TUNNEL_KINDS && rc == 0; k++)
        if (t->used >> k & 1)
            rc = fit(t, k, err);
        else if (t->links[k].index && !t->routes->partial && !(kept >> k & 1))
            rc = route_link_delete(t->fd, kinds[k].link, err);
    return rc;
}

/* ---- peers ---- */

/* What stands for an IPv4 address as the gateway of an IPv6 route. */
static struct net_addr embed(const struct net_addr *a, bool link_local)
{
    struct net_addr six = {.family = 6, .ip = {link_local ? 0xfe : 0, link_local ? 0x80 : 0}};
    memcpy(six.ip + 12, a->ip, 4);
    return six;
}

int tunnel_route(struct tunnels *t, enum tunnel_kind kind, const struct tunnel_end *peer,
                 int family, struct err *err)
{
    const struct net_addr *inner = &peer->pods[0].addr, *outer = &peer->address[0];
    const bool has_neighbors = kind == TUNNEL_VXLAN || kind == TUNNEL_UDP || kind == TUNNEL_GRE;
    struct net_addr gateway = has_neighbors ? *inner : *outer;
    uint8_t mac[6] = {0};
    if (kind == TUNNEL_WIREGUARD)
        gateway.family = 0;
    else if (family)
        gateway = embed(&gateway, has_neighbors);
    if (kind == TUNNEL_GRE)
        memcpy(mac, outer->ip, 4);
    else
        netif_mac(kind == TUNNEL_UDP ? outer : inner, mac); /* see relay.h */
    int rc = tunnel_open(t, kind, err), index = t->links[kind].index;
    if (rc == 0 && kind == TUNNEL_VXLAN)
        rc = link_forwarding(t->fd, index, mac, outer->ip, err);
    if (rc == 0 && has_neighbors)
        rc = link_neighbor(t->fd, index, netif_ip(&gateway), mac, err);
    return rc < 0 ? rc
                  : owned_route_set(t->fd, index, netif_range(&peer->pods[family]),
                                    netif_ip(&gateway), gateway.family != 0, err);
}

int tunnels_forget(const struct tunnels *t, enum tunnel_kind kept, const struct net_prefix *range,
                   struct err *err)
{
    static const enum tunnel_kind with_entries[] = {TUNNEL_VXLAN, TUNNEL_UDP, TUNNEL_GRE};
    const struct net_addr six = embed(&range->addr, true);
    uint8_t mac[6];
    int rc = 0;
    netif_mac(&range->addr, mac);
    for (size_t i = 0;
         i < sizeof with_entries / sizeof with_entries[0] && rc == 0 && range->addr.family == 4;
         i++) {
        const int index = t->links[with_entries[i]].index;
        if (!index || with_entries[i] == kept)
            continue;
        rc = link_neighbor(t->fd, index, netif_ip(&range->addr), NULL, err);
        if (rc == 0 && t->routes->self.pods[1].addr.family)
            rc = link_neighbor(t->fd, index, netif_ip(&six), NULL, err);
        if (rc == 0 && with_entries[i] == TUNNEL_VXLAN)
            rc = link_forwarding(t->fd, index, mac, NULL, err);
    }
    return rc;
}
