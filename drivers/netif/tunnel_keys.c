/*
 * WireGuard key rotation. A new key is staged in a second interface, which stays down until the
 * cluster knows the key. That way the kernel derives the public key and keeps the private one
 * across role restarts. See tunnel.h.
 */
#include "drivers/netif/tunnel.h"
#include "lib/base/limits.h"
#include "lib/base/map.h"
#include "lib/port/crypto.h"

#define LINK TUNNEL_WIREGUARD_LINK
#define NEXT TUNNEL_NEXT_KEY_LINK

static int connected(struct tunnels *t, struct err *err)
{
    struct wireguard *w = &t->wireguard;
    return w->fd >= 0 ? 0 : wireguard_open(w, err);
}

/* Made, if the link has none. */
static int keys_of(struct tunnels *t, const char *link, struct wireguard_keys *k, struct err *err)
{
    int rc = connected(t, err);
    if (rc == 0)
        rc = wireguard_get(&t->wireguard, link, NULL, k, err);
    if (rc < 0 || tunnel_key_given(&k->public))
        return rc;
    crypto_random(k->secret.bytes, sizeof k->secret.bytes);
    rc = wireguard_set(&t->wireguard, link, &k->secret, TUNNEL_WIREGUARD_PORT, err);
    return rc < 0 ? rc : wireguard_get(&t->wireguard, link, NULL, k, err);
}

int tunnel_keys_take(struct tunnels *t, struct err *err)
{
    struct wireguard_keys k;
    struct link_facts next = {0};
    int rc = keys_of(t, LINK, &k, err);
    if (rc == 0)
        rc = link_find(t->fd, NEXT, &next, err);
    if (next.index && (rc = keys_of(t, NEXT, &k, err)) == 0 &&
        tunnel_key_same(&k.public, &t->routes->self.key) &&
        (rc = wireguard_set(&t->wireguard, LINK, &k.secret, TUNNEL_WIREGUARD_PORT, err)) == 0)
        rc = route_link_delete(t->fd, NEXT, err);
    return rc;
}

int tunnel_keys_offer(struct tunnels *t, bool turn, struct tunnel_key *ret_key, struct err *err)
{
    struct wireguard_keys k;
    struct link_facts next;
    int rc = link_find(t->fd, NEXT, &next, err);
    if (rc == 0 && turn && !next.index)
        rc = link_make(t->fd, NEXT, "wireguard", err);
    if (rc == 0 && (rc = keys_of(t, turn || next.index ? NEXT : LINK, &k, err)) == 0)
        *ret_key = k.public;
    return rc;
}

static int read_met(struct tunnels *t, struct err *err)
{
    struct buf peers CLEANUP_BUF = {0};
    struct wireguard_keys own;
    buf_init(&peers, LIMIT_RECONCILE_ARENA);
    int rc = wireguard_get(&t->wireguard, LINK, &peers, &own, err);
    const struct wireguard_peer *all = (const void *)peers.data;
    for (size_t i = 0; i < buf_len(&peers) / sizeof *all && rc == 0; i++)
        if (all[i].met && map_set(&t->met, tunnel_key_str(&all[i].key), t, NULL) < 0)
            rc = err_set(err, E_NOMEM, "out of memory");
    t->met_read = rc == 0;
    return rc;
}

int tunnel_keys_of_peer(struct tunnels *t, const struct runtime_route *r, struct err *err)
{
    if (!(t->used >> TUNNEL_WIREGUARD & 1))
        return 0;
    int rc = connected(t, err);
    if (rc == 0 && r->unless_met && !t->met_read)
        rc = read_met(t, err);
    if (r->unless_met && map_has(&t->met, tunnel_key_str(&r->former_key)))
        return rc;
    if (rc == 0 && !r->gone && tunnel_key_given(&r->peer.key))
        rc = wireguard_peer_set(&t->wireguard, LINK, &r->peer, &r->former_key,
                                TUNNEL_WIREGUARD_PORT, err);
    else if (rc == 0 && tunnel_key_given(&r->former_key))
        rc = wireguard_peer_remove(&t->wireguard, LINK, &r->former_key, err);
    return rc;
}

int tunnel_keys_sweep(struct tunnels *t, struct err *err)
{
    struct buf peers CLEANUP_BUF = {0};
    struct wireguard_keys own;
    struct map wanted = {0};
    if (!(t->used >> TUNNEL_WIREGUARD & 1))
        return t->links[TUNNEL_WIREGUARD].index ? route_link_delete(t->fd, NEXT, err) : 0;
    buf_init(&peers, LIMIT_RECONCILE_ARENA);
    int rc = wireguard_get(&t->wireguard, LINK, &peers, &own, err);
    for (size_t i = 0; i < t->routes->count && rc == 0; i++)
        rc = map_set(&wanted, tunnel_key_str(&t->routes->at[i].peer.key), t, NULL);
    const struct wireguard_peer *all = (const void *)peers.data;
    for (size_t i = 0; i < buf_len(&peers) / sizeof *all && rc == 0; i++)
        if (!map_has(&wanted, tunnel_key_str(&all[i].key)))
            rc = wireguard_peer_remove(&t->wireguard, LINK, &all[i].key, err);
    map_done(&wanted, NULL);
    return rc;
}
