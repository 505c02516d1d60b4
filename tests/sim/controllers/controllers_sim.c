/*
 * Plays scenarios on copies of one simulated cluster; see docs/internals/simulator.md. Prints TAP.
 *
 *   controllers_sim [seed=1] [seeds=1] [trace=1] [stop=1] [SCENARIO]
 *
 * Without a name, consecutive seeds go through the scenarios; seeds=0 plays each once. stop=1 ends
 * the run at the first failure. seed=0 also traces the cluster's creation.
 */
#include <stdio.h>
#include <sys/resource.h>

#include "lib/base/str_buffer.h"
#include "tests/sim/cluster/snapshot.h"
#include "tests/sim/controllers/scenarios.h"
#include "tests/sim/world/world.h"

static void play(const void *scenario)
{
    scenarios_play(scenario);
}

static const struct action *find_scenario(const char *name)
{
    for (size_t i = 0; i < scenarios.count; i++)
        if (cstr_eq(name, scenarios.rows[i].name))
            return &scenarios.rows[i];
    fprintf(stderr, "controllers_sim: \"%s\" is not one of:", name);
    for (size_t i = 0; i < scenarios.count; i++)
        fprintf(stderr, " %s", scenarios.rows[i].name);
    fprintf(stderr, "\n");
    return NULL;
}

int main(int argc, char **argv)
{
    const uint64_t first = sim_option(argv, "seed", 1);
    const uint64_t seeds = sim_option(argv, "seeds", 1) ?: scenarios.count;
    const int trace = (int)sim_option(argv, "trace", 0);
    const struct action *named = NULL;
    char arguments[SIM_REPLAY_BYTES];
    unsigned failed = 0;
    for (int i = 1; i < argc; i++)
        if (!strchr(argv[i], '=') && !(named = find_scenario(argv[i])))
            return 2;

    sim_seed(0);
    sim.trace = first == 0 ? trace : 0;
    STR_MUST_FORMAT(sim.replay, sizeof sim.replay, "%s seed=0 trace=1", argv[0]);
    scenarios_create_cluster(world_beside(argv[0], "keelson"));
    for (uint64_t seed = first; seed < first + seeds; seed++) {
        const struct action *scenario = named ?: &scenarios.rows[seed % scenarios.count];
        STR_MUST_FORMAT(arguments, sizeof arguments, "seed=%llu %s", (unsigned long long)seed,
                        scenario->name);
        sim_seed(seed);
        failed += !snapshot_test(argv[0], arguments, trace, play, scenario);
        if (failed && sim_option(argv, "stop", 0))
            return 1;
    }
    printf("# %u of %llu seeds failed, in %.1f CPU seconds after %.1f to create the cluster\n",
           failed, (unsigned long long)seeds, snapshot_cpu_seconds(RUSAGE_CHILDREN),
           snapshot_cpu_seconds(RUSAGE_SELF));
    return failed != 0;
}
