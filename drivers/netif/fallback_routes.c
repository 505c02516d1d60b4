/* See fallback_routes.h. */
#include "drivers/netif/fallback_routes.h"

#include "drivers/netif/netif.h"
#include "kernel-glue/netlink/owned.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"

static void warn(const char *path, const struct tunnel_end *peer, const struct err *why)
{
    char text[NET_ADDR_TEXT];
    log_warn("cannot probe %s to %s: %s", path, net_addr_format(&peer->address[0], false, text),
             why->text);
}

struct net_prefix fallback_routes_standby_prefix(const struct tunnel_end *peer)
{
    return (struct net_prefix){peer->pods[0].addr, 32};
}

int fallback_routes_standby(struct tunnels *t, const struct runtime_route *r, struct err *err)
{
    struct tunnel_end end = r->peer;
    struct err why = {0};
    end.pods[0] = fallback_routes_standby_prefix(&r->peer);
    if (r->standby && tunnel_route(t, TUNNEL_VXLAN, &end, 0, &why) < 0)
        warn("VXLAN", &end, &why);
    return !r->standby && t->routes->partial && t->links[TUNNEL_VXLAN].index
               ? owned_route_delete(t->fd, netif_range(&end.pods[0]), err)
               : 0;
}

void fallback_routes_pin(const struct tunnels *t, const struct tunnel_end *peer, int family,
                         int link)
{
    const struct net_addr from = netif_gateway(&t->routes->self.pods[family]);
    const struct net_addr to = netif_gateway(&peer->pods[family]);
    struct err why = {0};
    if (owned_pin_set(t->fd, link, netif_ip(&from), netif_ip(&to), netif_ip(&peer->address[family]),
                      &why) < 0)
        warn("the direct route", peer, &why);
}

static int collect(void *ctx, const struct owned_route *r)
{
    struct buf *pins = ctx;
    buf_append(pins, r, sizeof *r);
    return pins->failed ? -E_NOMEM : 0;
}

static int sweep_family(int fd, uint8_t family, const struct map *wanted, struct err *err)
{
    struct buf pins CLEANUP_BUF = {0};
    buf_init(&pins, LIMIT_RECONCILE_ARENA);
    int rc = owned_pin_each(fd, family, collect, &pins, err);
    const struct owned_route *pin = (const void *)pins.data;
    for (size_t i = 0; i < buf_len(&pins) / sizeof *pin && rc == 0; i++)
        if (!map_has(wanted, str_make(pin[i].ip, pin[i].prefix / 8)))
            rc = owned_pin_delete(fd, (struct route_ip){family, pin[i].ip, pin[i].prefix}, err);
    return rc < 0 || wanted->count ? rc : owned_pin_rules_delete(fd, family, err);
}

int fallback_routes_sweep(int fd, const struct runtime_route *routes, size_t count, struct err *err)
{
    int rc = 0;
    for (int six = 0; six < 2 && rc == 0; six++) {
        struct map wanted = {0};
        for (size_t i = 0; i < count && rc == 0; i++) {
            const struct net_addr to = netif_gateway(&routes[i].peer.pods[six]);
            if (routes[i].tunneled[six] &&
                map_set(&wanted, str_make(to.ip, six ? 16 : 4), &wanted, NULL) < 0)
                rc = err_set(err, E_NOMEM, "out of memory");
        }
        if (rc == 0)
            rc = sweep_family(fd, six ? 6 : 4, &wanted, err);
        map_done(&wanted, NULL);
    }
    return rc;
}
