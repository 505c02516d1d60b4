/* See conn_pools.h and conn_claim.h. */
#include "lib/net/conn_pools.h"

#include "lib/base/limits.h"
#include "lib/net/conn_claim.h"
#include "lib/net/conn_int.h"

enum { FREED_DESCRIPTORS = 16 };

static void evict(struct conn *c)
{
    share_release(&c->claim);
    share_release(&c->unsent_claim);
    conn_abort_soon(c);
}

void conn_claim_evict(struct share_claim *claim)
{
    evict(LIST_OF(claim, struct conn, claim));
}

static void evict_unsent(struct share_claim *claim)
{
    evict(LIST_OF(claim, struct conn, unsent_claim));
}

void conn_pools_init(struct conn_pools *p, struct loop *loop, struct client_pool_reporter reporter)
{
    static const struct client_pool_type types[] = {
        {"unauthenticated connections", "close unused connections", LIMIT_CONNECTIONS,
         conn_claim_evict},
        {"connections", "close unused watches and connections", LIMIT_CONNECTIONS,
         conn_claim_evict},
        {"unsent bytes for unauthenticated clients", "read its responses",
         CONN_ANONYMOUS_UNSENT_BYTES, evict_unsent},
        {"unsent bytes", "read its responses", CONN_UNSENT_BYTES, evict_unsent},
    };
    client_pool_init(&p->anonymous, &types[0], loop, reporter);
    client_pool_init(&p->authenticated, &types[1], loop, reporter);
    client_pool_init(&p->anonymous_unsent, &types[2], loop, reporter);
    client_pool_init(&p->unsent, &types[3], loop, reporter);
}

void conn_pools_done(struct conn_pools *p)
{
    client_pool_clear(&p->anonymous);
    client_pool_clear(&p->authenticated);
    client_pool_clear(&p->anonymous_unsent);
    client_pool_clear(&p->unsent);
}

int conn_claim_take(struct client_pool *p, struct conn *c, const char *holder)
{
    return client_pool_take(p, holder, 1, &c->claim);
}

int conn_pools_add(struct conn_pools *p, struct conn *c, const struct net_addr *peer)
{
    const struct holder_name holder = holder_of_address(peer);
    return conn_claim_take(&p->anonymous, c, holder.text);
}

static bool is_anonymous(const struct conn_pools *p, const struct conn *c)
{
    return c->claim.holder && c->claim.holder->pool == &p->anonymous.shares;
}

int conn_pools_identify(struct conn_pools *p, struct conn *c, const char *holder)
{
    struct share_claim admitted = {0};
    if (!is_anonymous(p, c))
        return 0;
    const int rc = client_pool_take(&p->authenticated, holder, 1, &admitted);
    if (rc == 0) /* allocates nothing, since the holder exists now */
        client_pool_set(&p->authenticated, holder, 1, &c->claim);
    share_release(&admitted);
    return rc;
}

void conn_pools_identify_peer(struct conn_pools *p, struct conn *c)
{
    struct cert_info cert;
    if (!is_anonymous(p, c) || !c->tls || tls_peer_cert(c->tls, &cert, &(struct err){0}) < 0 ||
        !(cert.use & CERT_USE_CLIENT))
        return;
    const struct holder_name holder = holder_of_certificate(&cert);
    (void)!conn_pools_identify(p, c, holder.text);
}

const char *conn_holder(const struct conn *c)
{
    return c->claim.holder ? c->claim.holder->name : "";
}

static uint64_t max_held(const struct client_pool *p)
{
    const struct share_holder *h = share_largest(&p->shares);
    return h ? h->held : 0;
}

bool conn_pools_free_descriptors(struct conn_pools *p)
{
    struct client_pool *from =
        max_held(&p->authenticated) > max_held(&p->anonymous) ? &p->authenticated : &p->anonymous;
    const uint64_t used = from->shares.used;
    if (max_held(from) / 2 >= FREED_DESCRIPTORS)
        client_pool_shrink(from, used - FREED_DESCRIPTORS);
    return from->shares.used < used;
}

void conn_set_owner_unsent(struct conn *c, size_t bytes)
{
    c->owner_unsent_bytes = bytes;
}

static void count_unsent(const struct client_pool *connections, struct client_pool *unsent)
{
    const struct map *holders = &connections->shares.holders;
    struct map_iter it;
    struct str name;
    void *value;
    for (map_iter_init(holders, &it); map_iter_next(holders, &it, &name, &value);) {
        struct share_holder *h = value;
        struct conn *c;
        LIST_EACH (c, &h->claims, claim.link)
            client_pool_set(unsent, h->name, conn_unsent(c) + c->owner_unsent_bytes,
                            &c->unsent_claim);
    }
}

void conn_pools_limit_unsent(struct conn_pools *p)
{
    count_unsent(&p->anonymous, &p->anonymous_unsent);
    count_unsent(&p->authenticated, &p->unsent);
    client_pool_shrink(&p->anonymous_unsent, p->anonymous_unsent.shares.capacity);
    client_pool_shrink(&p->unsent, p->unsent.shares.capacity);
}

void conn_pools_set_unsent(struct conn_pools *p, struct conn *c, size_t bytes)
{
    client_pool_set(&p->unsent, conn_holder(c), c->claim.holder ? bytes : 0, &c->unsent_claim);
}
