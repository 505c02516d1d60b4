/* Optional pod networking: bandwidth limits, and macvlan or ipvlan interfaces on the host's
 * networks. See netif.h. */
#include <unistd.h>

#include "drivers/netif/netif.h"
#include "kernel-glue/netlink/links.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/qdisc.h"

void netif_queue_name(const char *uid, char ret_name[NETIF_NAME_BYTES])
{
    netif_pod_name(uid, ret_name);
    ret_name[1] = 'q';
}

/* On the node's side, where the pod can neither remove it nor get around it. */
static int limit_egress(int fd, const char *uid, int veth, uint64_t bits_per_s, struct err *err)
{
    char name[NETIF_NAME_BYTES];
    int ifb, rc;
    netif_queue_name(uid, name);
    if ((rc = route_link_delete(fd, name, err)) < 0 || (rc = link_make(fd, name, "ifb", err)) < 0 ||
        (rc = route_link_index(fd, name, &ifb, err)) < 0 ||
        (rc = qdisc_limit(fd, ifb, bits_per_s / 8, err)) < 0 ||
        (rc = route_link_up(fd, ifb, err)) < 0)
        return rc;
    return qdisc_divert(fd, veth, ifb, err);
}

int netif_pod_limit(const char *uid, uint64_t ingress_bits_per_s, uint64_t egress_bits_per_s,
                    struct err *err)
{
    char name[NETIF_NAME_BYTES];
    int fd, veth, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    if (rc < 0)
        return rc;
    netif_pod_name(uid, name);
    rc = route_link_index(fd, name, &veth, err);
    if (rc == 0 && ingress_bits_per_s)
        rc = qdisc_limit(fd, veth, ingress_bits_per_s / 8, err);
    if (rc == 0 && egress_bits_per_s)
        rc = limit_egress(fd, uid, veth, egress_bits_per_s, err);
    close(fd);
    return rc < 0 ? err_wrap(err, rc, "bandwidth") : 0;
}

static int configure(int namespace_fd, const struct netif_child *c, struct err *err)
{
    uint8_t mac[6];
    int fd, index, rc = netlink_open(NETLINK_ROUTE_FAMILY, namespace_fd, &fd, err);
    if (rc < 0)
        return rc;
    /* The next pod with this address has the same, so what neighbours remember stays true. */
    netif_mac(&c->address.addr, mac);
    rc = route_link_index(fd, c->name, &index, err);
    if (rc == 0 && !c->ipvlan)
        rc = route_link_mac(fd, index, mac, err);
    if (rc == 0)
        rc = route_address_add(fd, index, netif_range(&c->address), false, err);
    if (rc == 0)
        rc = route_link_up(fd, index, err);
    close(fd);
    return rc;
}

int netif_pod_join(int namespace_fd, const struct netif_child *c, struct err *err)
{
    int fd, card, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    if (rc < 0)
        return rc;
    rc = route_link_index(fd, c->card, &card, err);
    if (rc == 0)
        rc = route_link_up(fd, card, err);
    if (rc == 0)
        rc = link_make_child(fd, c->name, c->ipvlan, card, namespace_fd, err);
    close(fd);
    return rc < 0 ? rc : configure(namespace_fd, c, err);
}
