/* Links, routes, addresses, nftables and IPVS. See lib/port/host_cleanup.h. */
#include <unistd.h>

#include "drivers/cleanup/cleanup_int.h"
#include "drivers/netif/fallback_routes.h"
#include "drivers/netif/netif.h"
#include "drivers/netif/tunnel.h"
#include "drivers/rules/ipvs_services.h"
#include "drivers/rules/tables.h"
#include "kernel-glue/netlink/link_list.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/owned.h"

static int remove_table(uint8_t family, const char *name, struct err *err)
{
    struct nft n;
    nft_begin(&n, family, name);
    nft_table_clear(&n, false);
    const int rc = nft_commit(&n, err);
    nft_done(&n);
    /* A kernel without that family has no such table. */
    return rc < 0 && rc != -E_UNSUPPORTED ? err_wrap(err, rc, "nftables table %s", name) : 0;
}

static int remove_rules(const struct family *f, struct err *err)
{
    static const char *const tables[] = {RULES_TABLE, RULES_TUNNEL_TABLE, RULES_POLICY_TABLES,
                                         RULES_FIREWALL_TUNNEL_TABLE, RULES_REPLICA_TABLE};
    const struct rules_table no_services = {.scheduler = ""};
    struct err why = {0};
    int rc = ipvs_services_apply(f, &no_services, NULL, err);
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++)
        cleanup_note(&rc, remove_table(f->number, tables[i], &why), &why, err);
    return rc;
}

static int collect_route(void *ctx, const struct owned_route *route)
{
    buf_append(ctx, route, sizeof *route);
    return 0;
}

static int remove_routes(int fd, uint8_t family, struct err *err)
{
    CLEANUP_BUF struct buf routes = {0};
    struct err why = {0};
    buf_init(&routes, CLEANUP_LIST_MAX_BYTES);
    int rc = owned_route_each(fd, family, collect_route, &routes, err);
    if (routes.failed)
        return err_set(err, E_NOMEM, "out of memory");
    for (size_t at = 0; at < buf_len(&routes); at += sizeof(struct owned_route)) {
        const struct owned_route *r = (const void *)(buf_str(&routes).p + at);
        const struct route_ip to = {family, r->ip, r->prefix};
        cleanup_note(&rc, (r->learned ? owned_learned_delete : owned_route_delete)(fd, to, &why),
                     &why, err);
    }
    return rc;
}

static void collect_pod_link(void *ctx, const struct link_info *link)
{
    if (netif_is_pod_link(link->name, link->kind))
        buf_append(ctx, link->name, strlen(link->name) + 1);
}

static int remove_links(int fd, struct err *err)
{
    static const char *const fixed[] = {
        TUNNEL_VXLAN_LINK,     TUNNEL_IPIP_LINK,     TUNNEL_GRE_LINK, TUNNEL_UDP_LINK,
        TUNNEL_WIREGUARD_LINK, TUNNEL_NEXT_KEY_LINK, NETIF_BRIDGE};
    CLEANUP_BUF struct buf names = {0};
    struct err why = {0};
    buf_init(&names, CLEANUP_LIST_MAX_BYTES);
    int rc = link_list(fd, collect_pod_link, &names, err);
    for (size_t i = 0; i < sizeof fixed / sizeof fixed[0]; i++)
        buf_append(&names, fixed[i], strlen(fixed[i]) + 1);
    if (names.failed)
        return err_set(err, E_NOMEM, "out of memory");
    struct str rest = buf_str(&names);
    for (const char *name; (name = cleanup_next_name(&rest));)
        cleanup_note(&rc, route_link_delete(fd, name, &why), &why, err);
    return rc;
}

static int remove_address(int fd, const struct net_addr *addr, struct err *err)
{
    int loopback;
    const int rc = route_link_index(fd, "lo", &loopback, err);
    return rc < 0 ? rc : route_address_remove(fd, loopback, netif_ip(addr), err);
}

int host_remove_network(const struct net_addr *dns, struct err *err)
{
    struct err why = {0};
    int fd, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    if (rc < 0)
        return rc;
    /* The links go first: they are never open without their filters. */
    cleanup_note(&rc, remove_links(fd, &why), &why, err);
    cleanup_note(&rc, remove_address(fd, dns, &why), &why, err);
    cleanup_note(&rc, fallback_routes_sweep(fd, NULL, 0, &why), &why, err);
    for (size_t i = 0; i < MATCH_FAMILIES; i++) {
        cleanup_note(&rc, remove_routes(fd, match_families[i].number, &why), &why, err);
        cleanup_note(&rc, remove_rules(&match_families[i], &why), &why, err);
    }
    cleanup_note(&rc, remove_table(NFT_BRIDGE, RULES_TABLE, &why), &why, err);
    close(fd);
    return rc;
}
