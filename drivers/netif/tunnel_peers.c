/* See tunnel_peers.h. */
#include "drivers/netif/tunnel_peers.h"

#include <unistd.h>

#include "drivers/netif/netif.h"
#include "drivers/netif/tunnel.h"
#include "kernel-glue/netlink/links.h"
#include "lib/base/limits.h"

struct peer {
    uint8_t address[4];
    uint8_t bits;          /* of its IPv4 pod CIDR */
    struct tunnel_key key; /* all zero: it is no WireGuard peer */
};

static struct str key_of(const struct net_prefix *pods)
{
    return str_make(pods->addr.ip, 4);
}

static int update_one(struct tunnel_peers *p, const struct runtime_route *r, bool wireguard)
{
    const struct str key = key_of(&r->peer.pods[0]);
    struct peer *one = map_remove(&p->by_pods, key);
    p->wireguard_count -= one && tunnel_key_given(&one->key);
    mem_free(one);
    if (r->gone)
        return 0;
    if (!(one = mem_zalloc(sizeof *one)) || map_set(&p->by_pods, key, one, NULL) < 0) {
        mem_free(one);
        return -E_NOMEM;
    }
    memcpy(one->address, r->peer.address[0].ip, sizeof one->address);
    one->bits = (uint8_t)r->peer.pods[0].bits;
    if (wireguard)
        one->key = r->peer.key;
    p->wireguard_count += tunnel_key_given(&one->key);
    return 0;
}

int tunnel_peers_update(struct tunnel_peers *p, const struct runtime_routes *routes)
{
    int rc = 0;
    if (!routes->partial)
        tunnel_peers_clear(p);
    for (size_t i = 0; i < routes->count; i++)
        if (update_one(p, &routes->at[i], routes->open >> TUNNEL_WIREGUARD & 1) < 0)
            rc = -E_NOMEM;
    return rc;
}

void tunnel_peers_clear(struct tunnel_peers *p)
{
    map_done(&p->by_pods, mem_free);
    *p = (struct tunnel_peers){0};
}

bool tunnel_peers_misdirected(const struct tunnel_peers *p, const uint8_t mac[6],
                              const struct net_addr *to)
{
    struct net_prefix pods = {{.family = 4}, 32};
    uint8_t expected[6];
    memcpy(pods.addr.ip, mac + 2, 4);
    netif_mac(&pods.addr, expected);
    const struct peer *one = map_get(&p->by_pods, key_of(&pods));
    return one && memcmp(mac, expected, sizeof expected) == 0 &&
           (to->family != 4 || memcmp(to->ip, one->address, sizeof one->address) != 0);
}

static uint64_t hash_of(const struct tunnel_key *key)
{
    return tunnel_key_given(key) ? str_hash(tunnel_key_str(key)) : 0;
}

static int read_kernel(struct buf *peers)
{
    struct wireguard w = {.fd = -1};
    struct wireguard_keys own;
    /* Without the link the module may be missing, which each attempt would try to load. */
    int rc = link_index(TUNNEL_WIREGUARD_LINK) ? wireguard_open(&w, NULL) : -E_NOT_FOUND;
    if (rc < 0)
        return rc;
    rc = wireguard_get(&w, TUNNEL_WIREGUARD_LINK, peers, &own, NULL);
    close(w.fd);
    return rc;
}

int tunnel_peers_missing(const struct tunnel_peers *p, uint64_t *ret_sum)
{
    struct buf peers CLEANUP_BUF = {0};
    struct map_iter it;
    uint64_t sum = 0;
    void *value;
    buf_init(&peers, LIMIT_RECONCILE_ARENA);
    const int rc = read_kernel(&peers);
    if (rc < 0)
        return rc;
    for (map_iter_init(&p->by_pods, &it); map_iter_next(&p->by_pods, &it, NULL, &value);)
        sum += hash_of(&((const struct peer *)value)->key);
    const struct wireguard_peer *all = (const void *)peers.data;
    for (size_t i = 0; i < buf_len(&peers) / sizeof *all; i++) {
        const struct peer *one = map_get(&p->by_pods, key_of(&all[i].pods));
        if (one && one->bits == all[i].pods.bits && tunnel_key_same(&one->key, &all[i].key))
            sum -= hash_of(&one->key);
    }
    *ret_sum = sum;
    return 0;
}
