/* See announcer.h. */
#include "wire/announcer.h"

#include "base/mem.h"
#include "base/prng.h"

enum { CLAIM_MS = 200, SILENCE_MS = 3 * CLAIM_MS, ANNOUNCEMENTS = 3, ANNOUNCE_MS = 1000 };
enum { IP = 4, SOURCE_AT = 6, TYPE_AT = 12, COUNT_AT = 18, ADDRESSES_AT = 19, CLAIM_MOST = 255 };
static const uint8_t claim_type[] = {0x88, 0xb5, 'k', 'l', 'b', '1'};

struct address {
    struct net_addr addr;
    unsigned users, announcements; /* yet to be sent */
    bool held;
    int64_t due_ms; /* to take it; when held, for the next announcement */
};

struct claim {
    uint8_t frame[ADDRESSES_AT + IP * CLAIM_MOST];
};

/* The lower the better; the same on every node. */
static uint64_t rank_of(const uint8_t *mac, const struct address *x)
{
    struct prng r;
    uint64_t node = 0, ip = 0;
    for (int i = 0; i < NEIGHBOR_MAC; i++)
        node = node << 8 | mac[i];
    for (int i = 0; i < IP; i++)
        ip = ip << 8 | x->addr.ip[i];
    prng_init(&r, ip << 32 ^ node);
    return prng_below(&r, CLAIM_MS) << 48 | node;
}

static void wait_anew(const struct announcer *a, struct address *x, int64_t now_ms)
{
    x->held = false;
    x->due_ms = now_ms + SILENCE_MS + (int64_t)(rank_of(a->mac, x) >> 48);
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
    if (c->frame[COUNT_AT])
        a->send(a->ctx, str_make(c->frame, ADDRESSES_AT + (size_t)IP * c->frame[COUNT_AT]));
    c->frame[COUNT_AT] = 0;
}

static void claim_add(const struct announcer *a, struct claim *c, const struct address *x)
{
    memcpy(c->frame + ADDRESSES_AT + (size_t)IP * c->frame[COUNT_AT], x->addr.ip, IP);
    if (++c->frame[COUNT_AT] == CLAIM_MOST)
        claim_send(a, c);
}

/* Who gives way claims a last time: so the other learns that neighbours were told two things. */
static void hear_claim(struct announcer *a, const uint8_t *frame, int64_t now_ms)
{
    struct claim last = {{0}};
    for (size_t i = 0; i < frame[COUNT_AT]; i++) {
        struct address *x = map_get(&a->addresses, str_make(frame + ADDRESSES_AT + IP * i, IP));
        if (!x)
            continue;
        if (x->held && rank_of(a->mac, x) < rank_of(frame + SOURCE_AT, x)) {
            x->announcements = ANNOUNCEMENTS;
            continue;
        }
        if (x->held)
            claim_add(a, &last, x);
        wait_anew(a, x, now_ms);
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
        const struct address *x = map_get(&a->addresses, str_make(asked.ip, IP));
        if (x && x->held)
            a->send(a->ctx, str_make(reply, neighbor_reply(frame, a->mac, reply)));
    } else if (memcmp(f + TYPE_AT, claim_type, sizeof claim_type) == 0 &&
               frame.n >= ADDRESSES_AT + (size_t)IP * f[COUNT_AT]) {
        hear_claim(a, f, now_ms);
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
    struct address *x = map_get(&a->addresses, str_make(addr->ip, IP));
    if (!x) {
        x = mem_zalloc(sizeof *x);
        if (!x || map_set(&a->addresses, str_make(addr->ip, IP), x, NULL) < 0) {
            mem_free(x);
            return -E_NOMEM;
        }
        x->addr = *addr;
        wait_anew(a, x, now_ms);
    }
    x->users++;
    return 0;
}

void announcer_remove(struct announcer *a, const struct net_addr *addr)
{
    struct address *x = map_get(&a->addresses, str_make(addr->ip, IP));
    if (x && --x->users == 0)
        mem_free(map_remove(&a->addresses, str_make(addr->ip, IP)));
}

void announcer_restart(struct announcer *a, int64_t now_ms)
{
    struct map_iter it;
    map_iter_init(&a->addresses, &it);
    for (struct address *x; (x = next_address(a, &it));)
        wait_anew(a, x, now_ms);
}

void announcer_done(struct announcer *a)
{
    map_done(&a->addresses, mem_free);
}
