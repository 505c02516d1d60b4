/* See clients.h. */
#include "drivers/rules/clients.h"

#include "base/map.h"
#include "drivers/rules/match.h"

enum { ENDING_MS = 1000, KEPT_BYTES = 16 * 1024 * 1024 };
enum { ADDRESS_MAX = 16, SERVICE_MAX = 4 + ADDRESS_MAX, KEY_MAX = SERVICE_MAX + ADDRESS_MAX + 4 + ADDRESS_MAX };

static const char set_name[] = "clients";

static uint32_t address_len(uint8_t family)
{
    return family == 6 ? 16 : 4;
}

/* Protocol and port, the address that is asked or none, the backend's address and port; the client's address
 * follows. It says the same whatever else there is in the table. */
static size_t key_of(uint8_t family, const struct rules_service *s, const struct net_addr *backend,
                     uint8_t key[KEY_MAX])
{
    const uint32_t len = address_len(family), port = (uint32_t)s->protocol << 16 | s->vip.port, to = backend->port;
    memset(key, 0, KEY_MAX);
    memcpy(key, &port, 4);
    if (!s->node_port)
        memcpy(key + 4, s->vip.ip, len);
    memcpy(key + 4 + len, backend->ip, len);
    memcpy(key + 4 + 2 * len, &to, 4);
    return 8 + 2 * len;
}

/* ---- what is carried over ---- */

struct collection {
    struct clients *c;
    struct map known; /* keys without their client */
};

struct kept {
    uint64_t timeout_ms, left_ms;
    uint8_t key[KEY_MAX];
};

static int collect_one(void *ctx, const struct nft_memory *m)
{
    struct collection *all = ctx;
    struct kept k = {m->timeout_ms, m->left_ms, {0}};
    size_t len = address_len(all->c->family);
    if (m->key.n != 8 + 3 * len || !map_has(&all->known, str_make(m->key.p, m->key.n - len)))
        return 0;
    memcpy(k.key, m->key.p, m->key.n);
    buf_append(&all->c->kept, &k, sizeof k);
    return 0;
}

/* Adds the backends of a sticky service to those whose clients are collected, or takes them out. */
static int know(struct collection *all, const struct rules_service *s, bool wanted)
{
    uint8_t key[KEY_MAX];
    int rc = 0;
    for (size_t i = 0; s->affinity_s && i < s->backend_count + s->inside_count && rc == 0; i++) {
        const struct net_addr *to = i < s->backend_count ? &s->backends[i] : &s->inside[i - s->backend_count];
        size_t n = key_of(all->c->family, s, to, key);
        if (wanted)
            rc = map_set(&all->known, str_make(key, n), all, NULL);
        else
            map_remove(&all->known, str_make(key, n));
    }
    return rc;
}

int clients_collect(struct clients *c, uint8_t family, const char *table, const struct rules_table *t, struct err *err)
{
    struct collection all = {.c = c};
    int rc = 0;
    *c = (struct clients){.family = family};
    buf_init(&c->kept, KEPT_BYTES);
    for (size_t i = 0; i < t->former_count && rc == 0; i++)
        rc = know(&all, &t->former[i], true);
    for (size_t i = 0; i < t->service_count && rc == 0; i++)
        rc = know(&all, &t->services[i], !t->partial);
    if (rc < 0)
        err_set(err, rc, "out of memory");
    else if (all.known.count)
        rc = nft_memory_each(family, table, set_name, collect_one, &all, err);
    map_done(&all.known, NULL);
    return rc;
}

void clients_done(struct clients *c)
{
    buf_done(&c->kept);
}

/* ---- the set and its rules ---- */

void clients_put(const struct clients *c, struct nft *n)
{
    const uint32_t len = address_len(c->family), ip = c->family == 6 ? TYPE_IPV6 : TYPE_IPV4;
    struct str kept = buf_str(&c->kept);
    struct kept k;
    nft_memory(n, set_name, TYPE_MARK << 24 | ip << 18 | ip << 12 | TYPE_MARK << 6 | ip, 8 + 3 * len);
    for (size_t at = 0; at + sizeof k <= kept.n; at += sizeof k) {
        memcpy(&k, kept.p + at, sizeof k);
        nft_memory_put(n, set_name, &(struct nft_memory){str_make(k.key, 8 + 3 * len), k.timeout_ms, k.left_ms});
    }
}

void clients_remove(const struct clients *c, struct nft *n)
{
    struct str kept = buf_str(&c->kept);
    struct kept k;
    for (size_t at = 0; at + sizeof k <= kept.n; at += sizeof k) {
        memcpy(&k, kept.p + at, sizeof k);
        if (k.left_ms > ENDING_MS) /* one that ends meanwhile would fail the batch */
            nft_element_remove(n, set_name, k.key, 8 + 3 * address_len(c->family));
    }
}

static void load_key(struct nft *n, const struct rules_service *s, const struct net_addr *backend)
{
    uint8_t key[KEY_MAX];
    const uint32_t len = address_len(n->family), parts[] = {4, len, len, 4};
    key_of(n->family, s, backend, key);
    int at = 0;
    for (int i = 0; i < 4; at += (int)parts[i++] / 4)
        nft_constant(n, at, key + 4 * at, parts[i]);
    nft_load_network(n, at, n->family == 6 ? 8 : 12, len);
}

static void lead(struct nft *n, const struct rules_service *s, const struct net_addr *to)
{
    const uint8_t port[2] = {(uint8_t)(to->port >> 8), (uint8_t)to->port};
    const int at = (int)address_len(n->family) / 4;
    nft_remember(n, set_name, 0, s->affinity_s * (uint64_t)1000);
    nft_constant(n, 0, to->ip, 4 * (size_t)at);
    nft_constant(n, at, port, sizeof port);
    nft_dnat(n, 0, at);
    nft_rule_end(n);
}

void clients_lead(struct nft *n, const char *chain, const struct rules_service *s, const struct net_addr *backends,
                  size_t count)
{
    static const uint32_t zero = 0;
    for (size_t i = 0; i < count; i++) {
        nft_rule(n, chain);
        load_key(n, s, &backends[i]);
        nft_lookup(n, set_name, 0, NFT_MEMBER);
        lead(n, s, &backends[i]);
    }
    for (size_t i = 0; i < count; i++) { /* the first in one case of `count`, the second in one of what is left */
        nft_rule(n, chain);
        nft_random(n, 0, (uint32_t)(count - i));
        nft_compare(n, 0, true, &zero, sizeof zero);
        load_key(n, s, &backends[i]);
        lead(n, s, &backends[i]);
    }
}
