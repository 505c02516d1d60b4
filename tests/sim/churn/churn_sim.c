/*
 * Churn leaves nothing behind; see docs/internals/simulator.md. Prints TAP.
 *
 *   churn_sim [seed=1] [seeds=1] [trace=1] [rounds=16] [profile=1] [one-node|four-nodes]
 *
 * profile=1 reports each process that has grown at all, and so fails.
 */
#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "tests/sim/churn/inventory.h"
#include "tests/sim/churn/load.h"
#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/cluster/snapshot.h"

/* Events expire after an hour, and their deletions then stay in the watch history. */
enum { REST_S = 110 * 60, SETTLE_S = 6 * 60, MAX_PERCENT = 150 };

struct run {
    const char *program;
    uint64_t seed;
    int rounds, max_percent;
};

static void rest(void)
{
    task_sleep(REST_S * SECOND);
    load_scrape();
    task_sleep(SETTLE_S * SECOND);
}

static void play(const void *ctx)
{
    const struct run *run = ctx;
    sim_seed(run->seed);
    const struct inventory *start = inventory_take();
    load_play(run->rounds); /* what is created at its first use stays */
    rest();
    const struct inventory *warm = inventory_take();
    load_play(run->rounds);
    const struct inventory *busy = inventory_take();
    rest();
    const bool grown = inventory_has_grown(warm, busy, run->rounds / 2);
    if (inventory_exceeds(start, run->max_percent) || grown)
        sim_fail("churn has left something behind; to read the stacks above: addr2line -fipse %s",
                 run->program);
}

int main(int argc, char **argv)
{
    const char *size = cstr_eq(argv[argc - 1], "four-nodes") ? "four-nodes" : "one-node";
    const uint64_t first = sim_option(argv, "seed", 1), seeds = sim_option(argv, "seeds", 1);
    sim_seed(0);
    struct run run = {.program = world_beside(argv[0], "keelson"),
                      .rounds = (int)sim_option(argv, "rounds", 16),
                      .max_percent = sim_option(argv, "profile", 0) ? 100 : MAX_PERCENT};
    char arguments[SIM_REPLAY_BYTES];
    bool failed = false;
    STR_MUST_FORMAT(sim.replay, sizeof sim.replay, "%s seed=0 %s", argv[0], size);
    machines_init(run.program);
    for (int i = 1; i < 4 && cstr_eq(size, "four-nodes"); i++)
        nodes_add(i < 3);
    task_sleep(SETTLE_S * SECOND);
    for (run.seed = first; run.seed < first + seeds; run.seed++) {
        STR_MUST_FORMAT(arguments, sizeof arguments, "seed=%llu rounds=%d %s",
                        (unsigned long long)run.seed, run.rounds, size);
        failed |= !snapshot_test(argv[0], arguments, (int)sim_option(argv, "trace", 0), play, &run);
    }
    return failed;
}
