/* See handover.h. */
#include "controlplane/store/peers/handover.h"

#include "controlplane/store/followers.h"
#include "lib/base/log.h"

/* Slow disks get no more time: the election needs the same fsyncs without this replica. */
enum { LIMIT_MS = 2000, POLL_MS = 10, DRAIN_MS = 100 };

static void stop(void *ctx)
{
    struct handover *h = ctx;
    loop_stop(h->loop);
}

/* Until the successor leads, it may need this replica's vote. Then requests in flight finish. */
static void poll_leader(void *ctx)
{
    struct handover *h = ctx;
    uint64_t leader = store_leader(h->store);
    if (leader && leader != store_id(h->store)) {
        loop_timer_init(&h->timer, stop, h);
        loop_timer_set(h->loop, &h->timer, DRAIN_MS);
    } else if (loop_now_ms(h->loop) < h->deadline_ms) {
        loop_timer_set(h->loop, &h->timer, POLL_MS);
    } else {
        log_info("no other replica has taken over as leader: stopping anyway");
        stop(h);
    }
}

static bool is_better(const struct store *store, uint64_t a, uint64_t b)
{
    const uint64_t match_a = store_member_match(store, a), match_b = store_member_match(store, b);
    return match_a != match_b ? match_a > match_b
                              : follower_round_ms(store, a) < follower_round_ms(store, b);
}

/* The connected voter that is furthest along, then the fastest; or 0. */
static uint64_t choose_successor(struct store *store, struct peers *peers)
{
    const struct raft_members *members = store_members(store);
    uint64_t best = 0;
    for (const struct raft_member *m = members->at; m < members->at + members->count; m++)
        if (!m->learner && m->id != store_id(store) && peers_connected(peers, m->id) &&
            (!best || is_better(store, m->id, best)))
            best = m->id;
    return best;
}

void handover_start(struct handover *h, struct loop *loop, struct store *store, struct peers *peers)
{
    if (h->loop)
        return;
    *h = (struct handover){
        .loop = loop, .store = store, .deadline_ms = loop_now_ms(loop) + LIMIT_MS};
    loop_timer_init(&h->timer, poll_leader, h);
    uint64_t successor = store && store_leading(store) ? choose_successor(store, peers) : 0;
    if (!successor || store_transfer(store, successor) < 0) {
        stop(h);
        return;
    }
    log_info("handing over leadership to %016llx before stopping", (unsigned long long)successor);
    poll_leader(h);
}

void handover_done(struct handover *h)
{
    if (h->loop)
        loop_timer_cancel(h->loop, &h->timer);
}
