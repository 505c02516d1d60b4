/* Slow disks and long steps, which must neither cause an election nor stop writes. */
#include "full.h"

#include "store/store_int.h"

#define ROUND_NS (5 * SECOND)

enum { ROUNDS = 4 };

void plane_stall(struct plane *p, int64_t duration_ns)
{
    struct world *w = p->world;
    trace(w, "plane %d: a step of %lld ms", p->number, duration_ns / MS);
    p->paused_to_ns = p->stalled_to_ns = sim.now_ns + duration_ns;
    p->keepalive_ns = sim.now_ns + (int64_t)sim_below(KEEPALIVE_PERIOD_MS * MS);
}

int64_t plane_keepalive_due(const struct plane *p)
{
    return p->store && p->keepalive_ns < p->stalled_to_ns ? p->keepalive_ns : INT64_MAX;
}

void plane_keepalive(struct plane *p)
{
    keepalive_poll(&p->store->keepalive);
    p->keepalive_ns = sim.now_ns + KEEPALIVE_PERIOD_MS * MS;
}

void plane_slow_disk(struct plane *p, int64_t sync_ns)
{
    trace(p->world, "plane %d: an fsync takes %lld ms", p->number, sync_ns / MS);
    sim_disk_latency(p->disk, &sim.now_ns, sync_ns);
}

static void slow_all_disks(struct world *w, int64_t sync_ns)
{
    for (int i = 0; i < w->plane_count; i++)
        plane_slow_disk(&w->planes[i], sync_ns);
}

static uint64_t leader_term(struct world *w)
{
    return leading(w) ? store_term(leading(w)->store) : 0;
}

void slow_down(struct world *w)
{
    const uint64_t term = leader_term(w);
    for (int i = 0; i < w->plane_count; i++)
        if (&w->planes[i] == leading(w) || sim_chance(2))
            plane_stall(&w->planes[i], (KEEPALIVE_MAX_MS - 100) * MS);
    run_to(w, sim.now_ns + ROUND_NS);
    if (leader_term(w) != term)
        fail(w, "a long step caused an election");
    slow_all_disks(w, sim_chance(2) ? 700 * MS : 3 * SECOND);
    run_to(w, sim.now_ns + ROUND_NS);
    const unsigned writes = w->full->writes;
    for (int i = 0; i < ROUNDS && w->full->writes == writes; i++)
        run_to(w, sim.now_ns + 2 * ROUND_NS);
    if (leader_term(w) != term)
        fail(w, "slow disks caused an election");
    if (w->full->writes == writes)
        fail(w, "no large write succeeds on slow disks");
    slow_all_disks(w, 0);
}
