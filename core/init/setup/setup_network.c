/* The setup step that applies a NIC's addresses and routes. See setup.h. */
#include <unistd.h>

#include "base/log.h"
#include "init/setup/setup_int.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/route.h"
#include "port/net_prefix.h"

/* *ret_ip points into *ret_own. */
static int take_address(struct str text, struct net_addr *ret_own, struct route_ip *ret_ip,
                        struct err *err)
{
    uint64_t prefix = 0;
    ptrdiff_t slash = str_find_byte(text, '/');
    if (slash < 0 || net_addr_parse(str_make(text.p, (size_t)slash), false, ret_own) < 0 ||
        str_to_u64(str_make(text.p + slash + 1, text.n - (size_t)slash - 1), &prefix) < 0 ||
        prefix > 128)
        return err_set(err, E_INVALID, "malformed address");
    *ret_ip = (struct route_ip){ret_own->family, ret_own->ip, (uint8_t)prefix};
    return 0;
}

static struct route_ip as_route(const struct net_addr *a, uint8_t bits)
{
    return (struct route_ip){a->family, a->ip, bits};
}

static bool on_link(const struct net_addr *gateway, const struct net_addr *own,
                    const struct route_ip *nets, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (net_prefix_contains(&(struct net_prefix){own[i], nets[i].prefix}, gateway))
            return true;
    return false;
}

/* to.ip NULL: the default route. A gateway of another network is a neighbour on the card all the
 * same: clouds lease addresses that are a network of their own (/32). */
static int add_route(int fd, int index, struct route_ip to, const struct net_addr *gateway,
                     bool neighbour, struct err *err)
{
    int rc = 0;
    if (gateway->family && !neighbour)
        rc = route_add(fd, index, as_route(gateway, gateway->family == 6 ? 128 : 32),
                       (struct route_ip){0}, err);
    if (rc == 0 || rc == -E_EXISTS)
        rc = route_add(fd, index, to, as_route(gateway, 0), err);
    return rc == -E_EXISTS ? 0 : rc;
}

/* TO/BITS>GATEWAY,...; without a gateway: on the link. These first, since others' gateways may be
 * among them. */
static int add_routes(int fd, int index, const char *text, struct err *err)
{
    struct str rest = str_of(text), one, to;
    int rc = 0;
    for (int links = 1; links >= 0; links--) {
        rest = str_of(text);
        while (rc == 0 && rest.n && str_split(&rest, ',', &one)) {
            struct net_addr addr, gateway = {.family = 0};
            struct route_ip ip;
            if (!str_split(&one, '>', &to) || (one.n && net_addr_parse(one, false, &gateway) < 0))
                return err_set(err, E_INVALID, "malformed route");
            rc = take_address(to, &addr, &ip, err);
            struct err why = {0};
            if (rc == 0 && links == !gateway.family &&
                add_route(fd, index, ip, &gateway, true, &why) < 0 &&
                add_route(fd, index, ip, &gateway, false, &why) < 0)
                log_warn("route " STR_FMT " of the lease: %s", STR_ARG(to),
                         why.text); /* the others count */
        }
    }
    return rc;
}

/* address INTERFACE ADDRESS/PREFIX[,...]|none [GATEWAY|none [MTU [ROUTES]]]: these and no others.
 * MTU 0: as it is. */
int setup_address(struct setup *s, struct err *err)
{
    int fd, index = 0, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    struct str rest, one;
    struct net_addr gateway, own[CONFIG_ADDRS];
    struct route_ip keep[CONFIG_ADDRS];
    size_t count = 0;
    uint64_t mtu = 0;
    if (rc < 0 || s->argc < 3)
        return rc < 0 ? rc : err_set(err, E_INVALID, "address wants an interface and addresses");
    rc = route_link_index(fd, s->argv[1], &index, err);
    if (rc == 0 && s->argc > 4 && str_to_u64(str_of(s->argv[4]), &mtu) == 0 && mtu) {
        struct err why = {0};
        if (route_link_mtu(fd, index, (uint32_t)mtu, &why) < 0)
            log_warn("%s: the network's MTU of %u: %s", s->argv[1], (unsigned)mtu, why.text);
    }
    if (rc == 0)
        rc = route_link_up(fd, index, err);
    rest = str_of(cstr_eq(s->argv[2], "none") ? "" : s->argv[2]);
    while (rc == 0 && rest.n && count < CONFIG_ADDRS && str_split(&rest, ',', &one)) {
        rc = take_address(one, &own[count], &keep[count], err);
        count++;
    }
    /* The old ones first: with the first address of a network the kernel removes its others. */
    if (rc == 0)
        rc = route_address_keep(fd, index, keep, count, err);
    for (size_t i = 0; i < count && rc == 0; i++) {
        rc = route_address_add(fd, index, keep[i], false, err);
        if (rc == -E_EXISTS)
            rc = 0;
    }
    if (rc == 0 && s->argc > 5)
        rc = add_routes(fd, index, s->argv[5], err);
    if (rc == 0 && s->argc > 3 && net_addr_parse(str_of(s->argv[3]), false, &gateway) == 0)
        rc = add_route(fd, index, (struct route_ip){gateway.family, NULL, 0}, &gateway,
                       on_link(&gateway, own, keep, count), err);
    close(fd);
    return rc;
}
