/* Installs routes to other nodes' pods. New routes are added before stale ones are removed, so an
 * interrupted update keeps traffic flowing. See netif.h. */
#include "drivers/netif/fallback_routes.h"
#include "drivers/netif/netif.h"
#include "drivers/netif/tunnel.h"
#include "drivers/rules/tunnel_filter.h"
#include "kernel-glue/netlink/owned.h"
#include "lib/base/limits.h"
#include "lib/base/map.h"

enum { TOLD_MAX = 3, TOLD_BYTES = 2048, KEY_BYTES = 18 };

static int remove_range(const struct tunnels *t, const struct net_prefix *range, struct err *err)
{
    if (!range->addr.family)
        return 0;
    int rc = tunnels_forget(t, TUNNEL_AUTO, range, err);
    return rc < 0 ? rc : owned_route_delete(t->fd, netif_range(range), err);
}

/* *through becomes the tunnel, if one is taken. */
static int set_family(struct tunnels *t, const struct runtime_route *r, int family,
                      enum tunnel_kind *through, struct err *err)
{
    const struct route_ip via = netif_ip(&r->peer.address[family]);
    uint32_t mtu;
    int card, rc;
    bool direct;
    if (r->kind == TUNNEL_AUTO && via.family && t->routes->self.address[family].family &&
        owned_way(t->fd, via, &card, &direct, NULL) == 0 && direct) {
        const struct route_ip to = netif_range(&r->peer.pods[family]);
        /* The kernel accepts no gateway behind a route of global scope, as Tailscale's are. */
        if (r->tunneled[family])
            fallback_routes_pin(t, &r->peer, family, card);
        else if ((rc = owned_route_set(t->fd, card, to, via, false, err)) != -E_UNAVAILABLE)
            return rc;
    }
    if ((rc = owned_way(t->fd, netif_ip(&r->peer.address[0]), &card, &direct, err)) < 0 ||
        (rc = route_link_mtu_get(t->fd, card, &mtu, err)) < 0)
        return rc;
    if (!t->card_mtu || mtu < t->card_mtu)
        t->card_mtu = mtu;
    *through = r->kind == TUNNEL_AUTO ? TUNNEL_VXLAN : r->kind;
    t->carrying |= 1u << *through;
    return tunnel_route(t, *through, &r->peer, family, err);
}

/* A former route goes also after a failure: it may lead to where the node is no more. */
static int apply_one(struct tunnels *t, const struct runtime_route *r, struct err *err)
{
    enum tunnel_kind through = r->standby ? TUNNEL_VXLAN : TUNNEL_AUTO;
    int rc = tunnel_keys_of_peer(t, r, err);
    if (rc == 0)
        rc = fallback_routes_standby(t, r, err);
    for (int i = 0; i < 2 && r->peer.pods[i].addr.family; i++) {
        if (rc == 0 && !r->gone)
            rc = set_family(t, r, i, &through, err);
        if (rc < 0 || r->gone) {
            int removed = remove_range(t, &r->peer.pods[i], rc < 0 ? NULL : err);
            rc = rc < 0 ? rc : removed;
        }
    }
    return rc < 0 || r->gone ? rc : tunnels_forget(t, through, &r->peer.pods[0], err);
}

/* ---- those of a former time, and of nodes that are gone ---- */

struct sweep {
    struct map wanted;
    bool learned;
    uint8_t family;
    struct buf stale; /* struct net_prefix: not removed while the list is being read */
};

static struct str key_of(const struct net_prefix *range, uint8_t key[KEY_BYTES])
{
    key[0] = range->addr.family;
    key[1] = (uint8_t)range->bits;
    memcpy(key + 2, range->addr.ip, sizeof range->addr.ip);
    return str_make(key, range->addr.family == 6 ? 18 : 6);
}

static int take(void *ctx, const struct owned_route *r)
{
    struct sweep *s = ctx;
    struct net_prefix range = {{.family = s->family}, r->prefix};
    uint8_t key[KEY_BYTES];
    memcpy(range.addr.ip, r->ip, sizeof r->ip);
    if (r->learned == s->learned && !map_has(&s->wanted, key_of(&range, key)))
        buf_append(&s->stale, &range, sizeof range);
    return s->stale.failed ? -E_NOMEM : 0;
}

static bool want(struct sweep *s, struct net_prefix range)
{
    uint8_t key[KEY_BYTES];
    return map_set(&s->wanted, key_of(&range, key), s, NULL) == 0;
}

static int drop_stale(struct tunnels *t, struct err *err)
{
    struct sweep s = {.learned = t->routes->learned};
    int rc = 0;
    buf_init(&s.stale, LIMIT_RECONCILE_ARENA);
    for (size_t i = 0; i < t->routes->count && rc == 0; i++) {
        const struct runtime_route *r = &t->routes->at[i];
        if (!want(&s, r->peer.pods[0]) || !want(&s, r->peer.pods[1]) ||
            (r->standby && !want(&s, fallback_routes_standby_prefix(&r->peer))))
            rc = err_set(err, E_NOMEM, "out of memory");
    }
    for (s.family = 4; s.family <= 6 && rc == 0; s.family += 2)
        rc = owned_route_each(t->fd, s.family, take, &s, err);
    const struct net_prefix *stale = (const void *)s.stale.data;
    for (size_t i = 0; i < buf_len(&s.stale) / sizeof *stale && rc == 0; i++)
        rc = s.learned ? owned_learned_delete(t->fd, netif_range(&stale[i]), err)
                       : remove_range(t, &stale[i], err);
    map_done(&s.wanted, NULL);
    buf_done(&s.stale);
    return rc < 0 || s.learned ? rc : tunnel_keys_sweep(t, err);
}

/* ---- a round ---- */

/* Failures of single tunnels and nodes hold up no others: they are told, each after "; ". */
static void open_all(struct tunnels *t, struct buf *told)
{
    struct err why = {0};
    for (int k = TUNNEL_VXLAN; k < TUNNEL_KINDS; k++)
        if (t->routes->open >> k & 1 && tunnel_open(t, k, &why) < 0)
            buf_printf(told, "; the tunnel %s: %s", tunnel_name(k), why.text);
}

/* As in apply_one, a former route goes also after a failure. */
static int apply_learned(const struct tunnels *t, const struct runtime_route *r, bool six,
                         struct err *err)
{
    const struct route_ip to = netif_range(&r->peer.pods[six]);
    if (r->gone)
        return owned_learned_delete(t->fd, to, err);
    const int rc = owned_learned_set(t->fd, to, netif_ip(&r->peer.address[six]), err);
    const int removed = rc < 0 ? owned_learned_delete(t->fd, to, NULL) : 0;
    return rc < 0 ? rc : removed;
}

static void apply_all(struct tunnels *t, struct buf *told)
{
    char to[NET_ADDR_TEXT], via[NET_ADDR_TEXT];
    struct err why = {0};
    unsigned missing = 0;
    for (size_t i = 0; i < t->routes->count; i++) {
        const struct runtime_route *r = &t->routes->at[i];
        const bool six = t->routes->learned && !r->peer.pods[0].addr.family;
        const int rc = t->routes->learned ? apply_learned(t, r, six, &why) : apply_one(t, r, &why);
        if (rc < 0 && missing++ < TOLD_MAX)
            buf_printf(told, "; %s/%u via %s: %s",
                       net_addr_format(&r->peer.pods[six].addr, false, to), r->peer.pods[six].bits,
                       net_addr_format(&r->peer.address[six], false, via), why.text);
    }
    if (missing > TOLD_MAX)
        buf_printf(told, "; and %u more", missing - TOLD_MAX);
}

int netif_routes_apply(const struct runtime_routes *routes, struct tunnel_key *ret_key,
                       struct err *err)
{
    struct tunnels t;
    struct buf told CLEANUP_BUF = {0};
    buf_init(&told, TOLD_BYTES);
    int rc = tunnels_begin(&t, routes, err);
    if (rc == 0 && !routes->learned)
        rc = tunnel_filter_apply(routes, err);
    if (rc == 0)
        open_all(&t, &told);
    if (rc == 0 && !routes->partial)
        rc = drop_stale(&t, err);
    if (rc == 0) {
        apply_all(&t, &told);
        rc = routes->learned ? 0 : tunnels_settle(&t, err);
    }
    if (rc == 0 && !routes->partial && !routes->learned)
        rc = fallback_routes_sweep(t.fd, routes->at, routes->count, err);
    if (rc == 0 && (buf_len(&told) || told.failed))
        rc = err_set(err, E_UNAVAILABLE, "%s", told.failed ? "many fail" : buf_cstr(&told) + 2);
    if (rc == 0 && routes->tell_key)
        rc = tunnel_keys_offer(&t, routes->turn_key, ret_key, err);
    tunnels_end(&t);
    return rc;
}
