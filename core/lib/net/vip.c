/* See vip.h. */
#include "lib/net/vip.h"

enum { PROBES = 3, PROBE_MS = 50, ANSWER_MS = 100, AGAIN_MS = 250, AGAIN_MOST_MS = 1000, CLAIMED_MS = 1000 };

/* After the nth announcement: several in case one is lost, then now and then for who came late. */
static int64_t pause_ms(unsigned sent)
{
    static const int64_t pauses[] = {100, 400, 1000, 2000};
    return sent <= sizeof pauses / sizeof pauses[0] ? pauses[sent - 1] : 10 * 1000;
}

static void enter(struct vip *v, enum vip_state state, int64_t due_ms)
{
    v->state = state;
    v->due_ms = due_ms;
    v->sent = 0;
    v->claimed = false;
}

void vip_init(struct vip *v, const struct net_addr *addr, const uint8_t mac[NEIGHBOR_MAC])
{
    *v = (struct vip){.addr = *addr, .drop = true}; /* what a former life may have left */
    memcpy(v->mac, mac, NEIGHBOR_MAC);
}

void vip_leads(struct vip *v, int64_t now_ms)
{
    if (v->state == VIP_AWAY)
        enter(v, VIP_CHECKING, now_ms);
    v->renew = v->state == VIP_HELD && now_ms - v->led_ms < VIP_LEASE_S * 1000;
    if (v->state == VIP_HELD && !v->renew) /* the kernel has dropped it, and another may have it now */
        enter(v, VIP_CHECKING, now_ms);
    v->led_ms = now_ms;
}

void vip_follows(struct vip *v)
{
    v->drop = v->drop || v->state == VIP_HELD;
    v->ask = v->ask || v->state == VIP_HELD;
    v->renew = false;
    v->refused = 0;
    enter(v, VIP_AWAY, 0);
}

void vip_hear(struct vip *v, struct str frame, int64_t now_ms)
{
    uint8_t who[NEIGHBOR_MAC];
    int said = neighbor_read(frame, &v->addr, who);
    if (!said || memcmp(who, v->mac, NEIGHBOR_MAC) == 0)
        return;
    if (said == NEIGHBOR_ANNOUNCEMENT) {
        v->claimed = true;
        memcpy(v->other, who, NEIGHBOR_MAC);
    }
    /* Somebody asks, or has spoken last: neighbours are to know better, but not every moment. */
    int64_t soon_ms = said == NEIGHBOR_PROBE ? now_ms : now_ms + CLAIMED_MS;
    if (v->state == VIP_HELD && v->sent && soon_ms < v->due_ms)
        v->due_ms = soon_ms;
}

static void check(struct vip *v, int64_t now_ms, struct vip_todo *todo)
{
    if (v->sent < PROBES) {
        todo->send = NEIGHBOR_PROBE;
        v->due_ms = now_ms + (++v->sent < PROBES ? PROBE_MS : ANSWER_MS);
    } else if (v->claimed) {
        int64_t wait_ms = AGAIN_MS << (v->refused < 4 ? v->refused : 4);
        v->refused++;
        enter(v, VIP_CHECKING, now_ms + (wait_ms < AGAIN_MOST_MS ? wait_ms : AGAIN_MOST_MS));
    } else {
        v->refused = 0;
        enter(v, VIP_HELD, now_ms);
        v->renew = true;
    }
}

int64_t vip_step(struct vip *v, int64_t now_ms, struct vip_todo *ret_todo)
{
    struct vip_todo todo = {0};
    if (v->state != VIP_AWAY && now_ms - v->led_ms >= VIP_LEASE_S * 1000)
        vip_follows(v);
    if (v->state == VIP_CHECKING && v->due_ms <= now_ms)
        check(v, now_ms, &todo);
    if (v->state == VIP_HELD && v->due_ms <= now_ms) {
        todo.send = NEIGHBOR_ANNOUNCEMENT;
        v->due_ms = now_ms + pause_ms(++v->sent);
    }
    if (v->ask && !todo.send)
        todo.send = NEIGHBOR_PROBE;
    todo.drop = v->drop;
    todo.hold = v->renew;
    v->drop = v->renew = v->ask = false;
    *ret_todo = todo;
    if (v->state == VIP_AWAY)
        return -1;
    int64_t end_ms = v->led_ms + VIP_LEASE_S * 1000, next_ms = v->due_ms < end_ms ? v->due_ms : end_ms;
    return next_ms > now_ms ? next_ms - now_ms : 0;
}
