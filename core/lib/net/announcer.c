/* See announcer.h. */
#include "lib/net/announcer.h"

#include "lib/base/mem.h"
#include "lib/base/prng.h"
#include "lib/net/octets.h"

enum { CLAIM_MS = 150, SILENCE_MS = 500, RANKS = 200, ANNOUNCEMENTS = 3, ANNOUNCE_MS = 1000 };
enum {
    SOURCE_AT = 6,
    TYPE_AT = 12,
    FAMILY_AT = 17,
    COUNT_AT = 18,
    ADDRESSES_AT = 19,
    CLAIM_BYTES = 4 * 255
};
static const uint8_t claim_type[] = {0x88, 0xb5, 'k', 'l', 'b'};

struct address {
    struct net_addr addr;
    unsigned users, announcements; /* yet to be sent */
    bool held;
    int64_t due_ms; /* to take it; when held, for the next announcement */
};

struct claim {
    uint8_t frame[ADDRESSES_AT + CLAIM_BYTES];
};

static size_t ip_size(const struct announcer *a)
{
    return a->ipv6 ? 16 : 4;
}

static uint8_t family_mark(const struct announcer *a)
{
    return a->ipv6 ? '6' : '1';
}

/* The lower the better; the same on every node. */
static uint64_t rank_of(const uint8_t *mac, const struct address *x)
{
    struct prng r;
    uint64_t node = 0;
    const uint64_t ip = octets_get32(x->addr.ip + (x->addr.family == 6 ? 12 : 0));
    for (int i = 0; i < NEIGHBOR_MAC; i++)
        node = node << 8 | mac[i];
    prng_init(&r, ip << 32 ^ node);
    return prng_below(&r, RANKS) << 48 | node;
}

static void restart_wait(const struct announcer *a, struct address *x, int64_t now_ms)
{
    x->held = false;
    x->due_ms = now_ms + SILENCE_MS + (int64_t)(rank_of(a->mac, x) >> 48) / 2;
}

static struct address *next_address(const struct announcer *a, struct map_iter *it)
{
    struct str key;
    void *value;
    return map_iter_next(&a->addresses, it, &key, &value) ? value : NULL;
}

/* ---- claims ---- */

static void claim_send(const struct announcer *a, struct claim *c)
{
    memset(c->frame, 0xff, NEIGHBOR_MAC);
    memcpy(c->frame + SOURCE_AT, a->mac, NEIGHBOR_MAC);
    memcpy(c->frame + TYPE_AT, claim_type, sizeof claim_type);
    c->frame[FAMILY_AT] = family_mark(a);
    if (c->frame[COUNT_AT])
        a->send(a->ctx, str_make(c->frame, ADDRESSES_AT + ip_size(a) * c->frame[COUNT_AT]));
    c->frame[COUNT_AT] = 0;
}

static void claim_add(const struct announcer *a, struct claim *c, const struct address *x)
{
    memcpy(c->frame + ADDRESSES_AT + ip_size(a) * c->frame[COUNT_AT], x->addr.ip, ip_size(a));
    if (++c->frame[COUNT_AT] == CLAIM_BYTES / ip_size(a))
        claim_send(a, c);
}

/* Who gives way claims a last time: so the other learns that neighbours were told two things. */
static void receive_claim(struct announcer *a, const uint8_t *frame, int64_t now_ms)
{
    struct claim last = {{0}};
    for (size_t i = 0; i < frame[COUNT_AT]; i++) {
        struct address *x =
            map_get(&a->addresses, str_make(frame + ADDRESSES_AT + ip_size(a) * i, ip_size(a)));
        if (!x)
            continue;
        if (x->held && rank_of(a->mac, x) < rank_of(frame + SOURCE_AT, x)) {
            x->announcements = ANNOUNCEMENTS;
            continue;
        }
        if (x->held)
            claim_add(a, &last, x);
        restart_wait(a, x, now_ms);
    }
    claim_send(a, &last);
}

void announcer_hear(struct announcer *a, struct str frame, int64_t now_ms)
{
    const uint8_t *f = (const uint8_t *)frame.p;
    uint8_t reply[NEIGHBOR_FRAME];
    struct net_addr asked;
    if (frame.n < ADDRESSES_AT || memcmp(f + SOURCE_AT, a->mac, NEIGHBOR_MAC) == 0)
        return;
    if (neighbor_asks(frame, &asked)) {
        const struct address *x = map_get(&a->addresses, str_make(asked.ip, ip_size(a)));
        if (x && x->held && x->addr.family == asked.family)
            a->send(a->ctx, str_make(reply, neighbor_reply(frame, a->mac, reply)));
    } else if (memcmp(f + TYPE_AT, claim_type, sizeof claim_type) == 0 &&
               f[FAMILY_AT] == family_mark(a) &&
               frame.n >= ADDRESSES_AT + ip_size(a) * f[COUNT_AT]) {
        receive_claim(a, f, now_ms);
    }
}

int64_t announcer_step(struct announcer *a, int64_t now_ms)
{
    const bool all = now_ms >= a->claim_ms;
    struct claim claim = {{0}};
    struct map_iter it;
    uint8_t frame[NEIGHBOR_FRAME];
    if (all)
        a->claim_ms = now_ms + CLAIM_MS;
    int64_t next_ms = a->claim_ms;
    map_iter_init(&a->addresses, &it);
    for (struct address *x; (x = next_address(a, &it));) {
        const bool take = !x->held && now_ms >= x->due_ms;
        if (take) {
            x->held = true;
            x->announcements = ANNOUNCEMENTS;
        }
        if (take || (x->held && all))
            claim_add(a, &claim, x);
        if (x->held && x->announcements && now_ms >= x->due_ms) {
            x->announcements--;
            x->due_ms = now_ms + ANNOUNCE_MS;
            a->send(a->ctx, str_make(frame, neighbor_frame(NEIGHBOR_ANNOUNCEMENT, a->mac, &x->addr,
                                                           frame)));
        }
        if (!x->held && x->due_ms < next_ms)
            next_ms = x->due_ms;
    }
    claim_send(a, &claim);
    return a->addresses.count ? next_ms - now_ms : -1;
}

/* ---- addresses ---- */

int announcer_add(struct announcer *a, const struct net_addr *addr, int64_t now_ms)
{
    struct address *x = map_get(&a->addresses, str_make(addr->ip, ip_size(a)));
    if (!x) {
        x = mem_zalloc(sizeof *x);
        if (!x || map_set(&a->addresses, str_make(addr->ip, ip_size(a)), x, NULL) < 0) {
            mem_free(x);
            return -E_NOMEM;
        }
        x->addr = *addr;
        restart_wait(a, x, now_ms);
    }
    x->users++;
    return 0;
}

void announcer_remove(struct announcer *a, const struct net_addr *addr)
{
    struct address *x = map_get(&a->addresses, str_make(addr->ip, ip_size(a)));
    if (x && --x->users == 0)
        mem_free(map_remove(&a->addresses, str_make(addr->ip, ip_size(a))));
}

void announcer_restart(struct announcer *a, int64_t now_ms)
{
    struct map_iter it;
    map_iter_init(&a->addresses, &it);
    for (struct address *x; (x = next_address(a, &it));)
        restart_wait(a, x, now_ms);
}

void announcer_done(struct announcer *a)
{
    map_done(&a->addresses, mem_free);
}
