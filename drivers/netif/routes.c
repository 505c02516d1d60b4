/* Routes to the pods of other nodes. See netif.h. */
#include <unistd.h>

#include "base/limits.h"
#include "base/map.h"
#include "drivers/netif/netif.h"
#include "drivers/netif/tunnel.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/owned.h"

enum { TOLD_MOST = 3, KEY_BYTES = 18 };

static unsigned ip_bytes(uint8_t family)
{
    return family == 6 ? 16 : 4;
}

static int remove_one(const struct tunnel *t, const struct net_prefix *range, struct err *err)
{
    const struct net_addr base = net_prefix_base(range);
    int rc = tunnel_forget(t, range, err);
    return rc < 0 ? rc
                  : owned_route_delete(
                        t->fd, (struct route_ip){base.family, base.ip, (uint8_t)range->bits}, err);
}

static int set_one(struct tunnel *t, const struct net_prefix *own, const struct runtime_route *r,
                   struct err *err)
{
    struct net_addr base = net_prefix_base(&r->to);
    uint8_t family = base.family;
    struct route_ip to = {family, base.ip, (uint8_t)r->to.bits};
    struct route_ip via = {family, r->via.ip, (uint8_t)(8 * ip_bytes(family))};
    int link, rc;
    bool direct;
    if (r->via.family != family)
        return err_set(err, E_INVALID, "addresses of two families");
    if ((rc = owned_way(t->fd, via, &link, &direct, err)) < 0)
        return rc;
    if (!direct)
        return tunnel_route(t, own, r, link, err);
    rc = owned_route_set(t->fd, link, to, via, false, err);
    return rc < 0 ? rc : tunnel_forget(t, &r->to, err);
}

/* ---- those of a former time, and of nodes that are gone ---- */

struct sweep {
    struct map wanted;
    uint8_t family;
    struct buf stale; /* struct net_prefix: not removed while the list is being read */
};

static struct str key_of(const struct net_prefix *range, uint8_t key[KEY_BYTES])
{
    const struct net_addr base = net_prefix_base(range);
    key[0] = base.family;
    key[1] = (uint8_t)range->bits;
    memcpy(key + 2, base.ip, ip_bytes(base.family));
    return str_make(key, 2 + ip_bytes(base.family));
}

static int take(void *ctx, const struct owned_route *r)
{
    struct sweep *s = ctx;
    struct net_prefix range = {{.family = s->family}, r->prefix};
    uint8_t key[KEY_BYTES];
    memcpy(range.addr.ip, r->ip, sizeof r->ip);
    if (!map_has(&s->wanted, key_of(&range, key)))
        buf_append(&s->stale, &range, sizeof range);
    return s->stale.failed ? -E_NOMEM : 0;
}

static int drop_stale(const struct tunnel *t, const struct runtime_routes *routes, struct err *err)
{
    struct sweep s = {0};
    uint8_t key[KEY_BYTES];
    int rc = 0;
    buf_init(&s.stale, LIMIT_RECONCILE_ARENA);
    for (size_t i = 0; i < routes->count && rc == 0; i++)
        if (map_set(&s.wanted, key_of(&routes->at[i].to, key), &s, NULL) < 0)
            rc = err_set(err, E_NOMEM, "out of memory");
    for (s.family = 4; s.family <= 6 && rc == 0; s.family += 2)
        rc = owned_route_each(t->fd, s.family, take, &s, err);
    const struct net_prefix *stale = (const void *)s.stale.data;
    for (size_t i = 0; i < buf_len(&s.stale) / sizeof *stale && rc == 0; i++)
        rc = remove_one(t, &stale[i], err);
    map_done(&s.wanted, NULL);
    buf_done(&s.stale);
    return rc;
}

int netif_routes_apply(const struct runtime_routes *routes, struct err *err)
{
    struct tunnel tunnel;
    struct buf told CLEANUP_BUF = {0};
    char to[NET_ADDR_TEXT], via[NET_ADDR_TEXT];
    unsigned missing = 0;
    int fd, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    if (rc < 0)
        return rc;
    buf_init(&told, 1024);
    tunnel_find(&tunnel, fd);
    if (!routes->partial) {
        tunnel.mtu = 0; /* found anew */
        rc = drop_stale(&tunnel, routes, err);
    }
    for (size_t i = 0; i < routes->count && rc == 0; i++) {
        struct err why = {0};
        const struct runtime_route *r = &routes->at[i];
        if (r->via.family && set_one(&tunnel, &routes->pods, r, &why) == 0)
            continue;
        /* Also after a failure: a former route may lead to where the node is no more. */
        rc = remove_one(&tunnel, &r->to, err);
        if (r->via.family && missing++ < TOLD_MOST)
            buf_printf(&told, "%s%s/%u by way of %s: %s", missing > 1 ? "; " : "",
                       net_addr_format(&r->to.addr, false, to), r->to.bits,
                       net_addr_format(&r->via, false, via), why.text);
    }
    if (rc == 0 && !routes->partial && tunnel.index && !tunnel.used)
        rc = route_link_delete(fd, TUNNEL_LINK, err);
    close(fd);
    if (rc < 0 || !missing)
        return rc;
    if (missing > TOLD_MOST)
        buf_printf(&told, "; and %u more", missing - TOLD_MOST);
    return err_set(err, E_UNAVAILABLE, STR_FMT, STR_ARG(buf_str(&told)));
}
