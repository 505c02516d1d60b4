/*
 * Runs the scenarios whose names start with PREFIX; see docs/internals/simulator.md. Prints TAP.
 *
 *   scenarios_sim [seed=1] [seeds=1] [trace=1] [stop=1] [PREFIX]
 *
 * stop=1 ends the run at the first failure. seed=0 also traces the cluster's creation.
 */
#include <stdio.h>
#include <sys/resource.h>

#include "lib/base/str_buffer.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/cluster/snapshot.h"
#include "tests/sim/scenarios/scenario.h"

enum { SETTLE_S = 60, MAX_START_DELAY_S = 10 };

static const struct scenario *const tables[] = {
    trial_scenarios,
    trial_pod_scenarios,
    firewall_scenarios,
    maintenance_scenarios,
    drain_scenarios,
    eviction_scenarios,
    pressure_scenarios,
    shutdown_scenarios,
    lease_scenarios,
    name_scenarios,
    virtual_ip_scenarios,
    clock_scenarios,
    joining_scenarios,
    token_scenarios,
    upgrade_scenarios,
    upgrade_drain_scenarios,
    upgrade_from_git_scenarios,
    restore_scenarios,
    deleted_volume_scenarios,
    notify_scenarios,
    secret_scenarios,
    kernel_argument_scenarios,
    encryption_scenarios,
    power_scenarios,
    node_failure_scenarios,
    replicated_failure_scenarios,
    replicated_operation_scenarios,
    replicated_deletion_scenarios,
};

#define EACH_SCENARIO(s)                                   \
    for (size_t table = 0; table < COUNT(tables); table++) \
        for (const struct scenario *s = tables[table]; (s)->name; (s)++)

struct options {
    const char *self, *prefix;
    uint64_t first_seed, seeds;
    int trace;
    bool stop;
};

struct run {
    const struct scenario *scenario;
    uint64_t seed;
};

static void play(const void *ctx)
{
    static const int sync_ms[] = {0, 0, 5, 30};
    const struct run *run = ctx;
    sim_seed(run->seed);
    EACH_MACHINE (m)
        world_disk_delay(m->id, DRAW(sync_ms) * MS);
    task_sleep((int64_t)sim_below(MAX_START_DELAY_S * SECOND));
    run->scenario->run();
}

static bool is_selected(const struct options *o, const struct scenario *s, enum cluster_size size)
{
    return s->size == size && str_starts(str_of(s->name), str_of(o->prefix));
}

static unsigned count_selected(const struct options *o, enum cluster_size size)
{
    unsigned count = 0;
    EACH_SCENARIO (s)
        count += is_selected(o, s, size);
    return count;
}

/* Returns the number of failures. It must not change the cluster, or replays would differ. */
static unsigned run_selected(const struct options *o, enum cluster_size size)
{
    char arguments[SIM_REPLAY_BYTES];
    unsigned failed = 0;
    for (uint64_t seed = o->first_seed; seed < o->first_seed + o->seeds; seed++)
        EACH_SCENARIO (s) {
            if (!is_selected(o, s, size) || (failed && o->stop))
                continue;
            STR_MUST_FORMAT(arguments, sizeof arguments, "seed=%llu %s", (unsigned long long)seed,
                            s->name);
            failed += !snapshot_test(o->self, arguments, o->trace, play, &(struct run){s, seed});
        }
    return failed;
}

static void grow_to(const struct options *o, enum cluster_size size)
{
    STR_MUST_FORMAT(sim.replay, sizeof sim.replay, "%s seed=0 trace=1", o->self);
    if (size == ONE_NODE) {
        sim_seed(0);
        pods_observe();
        machines_init(world_beside(o->self, "keelson"));
    } else {
        nodes_add(true);
        nodes_add(true);
        nodes_add(false);
    }
    task_sleep(SETTLE_S * SECOND);
    UNTIL(machines_converged() ?: owner_run("health"));
}

int main(int argc, char **argv)
{
    struct options o = {.self = argv[0],
                        .prefix = "",
                        .first_seed = sim_option(argv, "seed", 1),
                        .seeds = sim_option(argv, "seeds", 1),
                        .trace = (int)sim_option(argv, "trace", 0),
                        .stop = sim_option(argv, "stop", 0)};
    for (int i = 1; i < argc; i++)
        if (!strchr(argv[i], '='))
            o.prefix = argv[i];
    const uint64_t small = count_selected(&o, ONE_NODE), large = count_selected(&o, FOUR_NODES);
    if (small + large == 0) {
        fprintf(stderr, "scenarios_sim: none of these starts with \"%s\":\n", o.prefix);
        EACH_SCENARIO (s)
            fprintf(stderr, "  %s\n", s->name);
        return 2;
    }
    sim.trace = o.first_seed == 0 ? o.trace : 0;
    grow_to(&o, ONE_NODE);
    unsigned failed = run_selected(&o, ONE_NODE);
    if (large && !(failed && o.stop)) {
        grow_to(&o, FOUR_NODES);
        failed += run_selected(&o, FOUR_NODES);
    }
    printf("# %u of %llu runs failed, in %.1f CPU seconds\n", failed,
           (unsigned long long)((small + large) * o.seeds),
           snapshot_cpu_seconds(RUSAGE_SELF) + snapshot_cpu_seconds(RUSAGE_CHILDREN));
    return failed != 0;
}
