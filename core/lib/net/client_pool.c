/* See client_pool.h. */
#include "lib/net/client_pool.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

enum { REPORT_INTERVAL_MS = 1000 };

void client_pool_init(struct client_pool *p, const struct client_pool_type *type, struct loop *loop,
                      struct client_pool_reporter reporter)
{
    *p = (struct client_pool){
        .type = type, .loop = loop, .reporter = reporter, .shares.capacity = type->capacity};
}

static struct share_claim *oldest_claim(const struct share_holder *h)
{
    return LIST_OF(h->claims.next, struct share_claim, link);
}

void client_pool_clear(struct client_pool *p)
{
    while (p->shares.holders.count) {
        struct map_iter it;
        struct str name;
        void *holder;
        map_iter_init(&p->shares.holders, &it);
        if (map_iter_next(&p->shares.holders, &it, &name, &holder))
            share_release(oldest_claim(holder));
    }
}

void client_pool_report(struct client_pool *p, const char *largest)
{
    char text[CLIENT_POOL_MESSAGE_BYTES];
    const int64_t now_ms = loop_now_ms(p->loop);
    if (now_ms < p->next_report_ms || (!largest && !p->shares.holders.count))
        return;
    p->next_report_ms = now_ms + (p->reporter.report ? REPORT_INTERVAL_MS : (int)SHARE_REPORTED_MS);
    str_shorten_format(text, sizeof text, "too many %s: %s holds the most, and should %s",
                       p->type->name, largest ? largest : share_largest(&p->shares)->name,
                       p->type->remedy);
    if (p->reporter.report)
        p->reporter.report(p->reporter.ctx, p->type->name, text);
    else
        log_warn("%s", text);
}

const char *client_pool_refusal(const struct client_pool *p, const char *holder,
                                char text[CLIENT_POOL_MESSAGE_BYTES])
{
    str_shorten_format(text, CLIENT_POOL_MESSAGE_BYTES,
                       "too many %s, and %s has used its share: %s, or try again later",
                       p->type->name, holder, p->type->remedy);
    return text;
}

static bool is_protected(const struct client_pool *p, const struct share_holder *h)
{
    return holder_reserve(h->name, p->shares.capacity, h->held - 1) != 0;
}

static void evict(struct client_pool *p, struct share_claim *claim)
{
    share_release(claim);
    p->type->evict(claim);
}

static struct share_claim *find_victim(struct client_pool *p, const char *holder, uint64_t amount)
{
    const struct share_holder *h = share_largest(&p->shares);
    if (!h || is_protected(p, h))
        return NULL;
    const bool anonymous = holder_is_address(holder) && holder_is_address(h->name);
    return anonymous || h->held > share_held(&p->shares, str_of(holder)) + amount ? oldest_claim(h)
                                                                                  : NULL;
}

static bool make_room(struct client_pool *p, const char *holder, uint64_t amount,
                      const struct share_claim *own)
{
    for (uint64_t freed = 0; freed < amount;) {
        struct share_claim *victim = p->type->evict ? find_victim(p, holder, amount) : NULL;
        if (!victim || victim == own)
            return false;
        freed += victim->amount;
        evict(p, victim);
    }
    return true;
}

int client_pool_take(struct client_pool *p, const char *holder, uint64_t amount,
                     struct share_claim *claim)
{
    struct share_pool *shares = &p->shares;
    const struct str name = str_of(holder);
    const uint64_t total = claim->amount + amount;
    const int rc =
        claim->holder ? share_resize(claim, total) : share_take(shares, name, amount, claim);
    if (rc != -E_TOO_MANY)
        return rc;
    client_pool_report(p, NULL);
    if (!holder_allows(holder, shares->capacity, shares->used, share_held(shares, name), amount) &&
        !make_room(p, holder, amount, claim))
        return rc;
    share_release(claim);
    return share_charge(shares, name, total, claim);
}

void client_pool_set(struct client_pool *p, const char *holder, uint64_t amount,
                     struct share_claim *claim)
{
    share_release(claim);
    if (amount)
        (void)!share_charge(&p->shares, str_of(holder), amount, claim);
}

void client_pool_shrink(struct client_pool *p, uint64_t used)
{
    while (p->shares.used > used) {
        const struct share_holder *h = share_largest(&p->shares);
        if (is_protected(p, h))
            return;
        client_pool_report(p, h->name);
        evict(p, oldest_claim(h));
    }
}
