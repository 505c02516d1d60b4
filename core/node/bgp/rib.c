/* See rib.h. */
#include "node/bgp/rib.h"

#include "lib/base/log.h"

enum { BOTH = BGP_IPV4 | BGP_IPV6, KEY_BYTES = 18 };
enum { END_OF_RIB_MS = 120 * 1000 }; /* stale routes wait so long once the peer is back */

struct path {
    struct path *next;
    struct bgp_rib_peer *peer;
    struct bgp_rank rank;
    struct net_addr next_hop;
    bool stale;
};

struct destination {
    struct net_prefix to;
    struct path *paths;
    struct net_addr chosen; /* family 0: none yet */
};

static struct str key_of(const struct net_prefix *to, uint8_t key[KEY_BYTES])
{
    key[0] = to->addr.family;
    key[1] = (uint8_t)to->bits;
    memcpy(key + 2, to->addr.ip, sizeof to->addr.ip);
    return str_make(key, to->addr.family == 6 ? KEY_BYTES : 6);
}

static bool is_better(const struct path *a, const struct path *b)
{
    const struct bgp_rank *x = &a->rank, *y = &b->rank;
    if (a->stale != b->stale)
        return b->stale;
    if (x->preference != y->preference)
        return x->preference > y->preference;
    if (x->path_length != y->path_length)
        return x->path_length < y->path_length;
    if (x->origin != y->origin)
        return x->origin < y->origin;
    if (x->neighbor_as == y->neighbor_as && x->med != y->med)
        return x->med < y->med;
    return x->internal != y->internal ? y->internal : a->peer < b->peer;
}

/* Frees a destination without paths. */
static void choose(struct bgp_rib *rib, struct destination *d)
{
    const struct path *best = d->paths;
    uint8_t key[KEY_BYTES];
    for (const struct path *p = d->paths; p; p = p->next)
        if (is_better(p, best))
            best = p;
    if (!best) {
        rib->changed(rib->ctx, &d->to, NULL);
        mem_free(map_remove(&rib->destinations, key_of(&d->to, key)));
    } else if (!d->chosen.family || !net_addr_same_ip(&d->chosen, &best->next_hop)) {
        d->chosen = best->next_hop;
        rib->changed(rib->ctx, &d->to, &d->chosen);
    }
}

static struct path **find_path(struct destination *d, const struct bgp_rib_peer *peer)
{
    struct path **at = &d->paths;
    while (*at && (*at)->peer != peer)
        at = &(*at)->next;
    return at;
}

static void remove_path(struct path **at)
{
    struct path *gone = *at;
    *at = gone->next;
    gone->peer->count--;
    mem_free(gone);
}

enum sweep { MARK_STALE, DROP_STALE, DROP_ALL };

static void sweep(struct bgp_rib_peer *peer, unsigned families, enum sweep what)
{
    struct map_iter it;
    void *value;
    map_iter_init(&peer->rib->destinations, &it);
    while (families && map_iter_next(&peer->rib->destinations, &it, NULL, &value)) {
        struct destination *d = value;
        struct path **at = find_path(d, peer);
        if (!*at || !(families & (d->to.addr.family == 6 ? BGP_IPV6 : BGP_IPV4)))
            continue;
        if (what == DROP_ALL || (*at)->stale) /* also at a second restart in a row */
            remove_path(at);
        else
            (*at)->stale = what == MARK_STALE;
        choose(peer->rib, d);
    }
}

static void stop_awaiting(struct bgp_rib_peer *peer, unsigned families)
{
    const struct bgp_rib *rib = peer->rib;
    unsigned others = 0;
    const bool awaited = peer->awaited;
    peer->awaited &= ~families;
    for (size_t i = 0; i < rib->peer_count; i++)
        others |= rib->peers[i].awaited;
    if (awaited && !others)
        rib->converged(rib->ctx);
}

static void warn_once(struct bgp_rib_peer *peer, const char *problem)
{
    if (!peer->warned)
        log_warn("BGP peer %s: routes %s are ignored", peer->name, problem);
    peer->warned = true;
}

static unsigned put_path(struct bgp_rib_peer *peer, const struct net_prefix *to,
                         const struct net_addr *next_hop, const struct bgp_rank *rank)
{
    struct bgp_rib *rib = peer->rib;
    uint8_t key[KEY_BYTES];
    struct destination *d = map_get(&rib->destinations, key_of(to, key));
    if (!d && !next_hop)
        return 0;
    if (!d && (!(d = mem_dup(&(struct destination){.to = *to}, sizeof *d)) ||
               map_set(&rib->destinations, key_of(to, key), d, NULL) < 0)) {
        mem_free(d);
        return BGP_OUT_OF_RESOURCES;
    }
    struct path **at = find_path(d, peer);
    if (*at)
        remove_path(at);
    const struct path fresh = {d->paths, peer, *rank, next_hop ? *next_hop : d->chosen, false};
    struct path *path = next_hop ? mem_dup(&fresh, sizeof fresh) : NULL;
    if (path) {
        d->paths = path;
        peer->count++;
    }
    choose(rib, d);
    return next_hop && !path                 ? BGP_OUT_OF_RESOURCES
           : peer->count > BGP_PEER_PREFIXES ? BGP_TOO_MANY_PREFIXES
                                             : 0;
}

unsigned bgp_rib_update(struct bgp_rib_peer *peer, const struct bgp_update *u)
{
    unsigned error = 0;
    if (u->malformed)
        warn_once(peer, "with malformed attributes");
    for (size_t i = 0; i < sizeof u->parts / sizeof u->parts[0]; i++) {
        struct bgp_prefixes part = u->parts[i];
        const struct net_prefix *cluster = &peer->rib->cluster[part.family == BGP_IPV6];
        const struct net_addr *hop = part.next_hop.family ? &part.next_hop : NULL;
        const bool usable = hop && !net_addr_is_local(hop) && !net_prefix_contains(cluster, hop);
        for (struct net_prefix to; !error && bgp_prefixes_next(&part, &to);) {
            if (!cluster->addr.family || to.bits < cluster->bits ||
                !net_prefix_contains(cluster, &to.addr))
                continue;
            if (hop && !usable)
                warn_once(peer, "whose next hop is link-local or in the cluster CIDR");
            error = put_path(peer, &to, usable ? hop : NULL, &u->rank);
        }
    }
    sweep(peer, u->end_of_rib, DROP_STALE);
    stop_awaiting(peer, u->end_of_rib);
    return error;
}

void bgp_rib_established(struct bgp_rib_peer *peer, const struct bgp_open *theirs,
                         unsigned families)
{
    peer->restarts = theirs->restarts & families;
    peer->restart_ms = 1000 * (int64_t)theirs->restart_s;
    peer->warned = false;
    sweep(peer, BOTH & ~(theirs->preserved & families), DROP_STALE);
    if (peer->count)
        loop_timer_set(peer->rib->loop, &peer->expiry, END_OF_RIB_MS);
    stop_awaiting(peer, BOTH & ~families);
}

void bgp_rib_closed(struct bgp_rib_peer *peer, bool graceful)
{
    const unsigned kept = graceful ? peer->restarts : 0;
    sweep(peer, BOTH & ~kept, DROP_ALL);
    sweep(peer, kept, MARK_STALE);
    loop_timer_set(peer->rib->loop, &peer->expiry, peer->restart_ms);
}

static void expire(void *peer)
{
    sweep(peer, BOTH, DROP_STALE);
}

struct bgp_rib_peer *bgp_rib_add_peer(struct bgp_rib *rib, const char *name)
{
    struct bgp_rib_peer *peer = &rib->peers[rib->peer_count++];
    *peer = (struct bgp_rib_peer){.rib = rib, .name = name, .awaited = BOTH};
    loop_timer_init(&peer->expiry, expire, peer);
    return peer;
}

void bgp_rib_each(const struct bgp_rib *rib)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&rib->destinations, &it);
         map_iter_next(&rib->destinations, &it, NULL, &value);) {
        const struct destination *d = value;
        rib->changed(rib->ctx, &d->to, &d->chosen);
    }
}

static void destination_free(void *value)
{
    struct destination *d = value;
    while (d->paths)
        remove_path(&d->paths);
    mem_free(d);
}

void bgp_rib_done(struct bgp_rib *rib)
{
    for (size_t i = 0; i < rib->peer_count; i++)
        loop_timer_cancel(rib->loop, &rib->peers[i].expiry);
    map_done(&rib->destinations, destination_free);
}
