/*
 * Plays rounds on copies of one simulated cluster; see docs/internals/simulator.md. Prints TAP.
 *
 *   cluster_sim [seed=1] [seeds=1] [trace=1] [stop=1] [[EARLIER,]FIRST+SECOND+FAULT]
 *
 * Consecutive seeds go through every pair of operations with every fault; seeds=0 plays one such
 * cycle. A name replaces what the seed has drawn, unless it is `any`; `none` omits it. stop=1
 * ends the run at the first failure.
 */
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "tests/sim/cluster/owner.h"
#include "tests/sim/cluster/round.h"
#include "tests/sim/cluster/snapshot.h"

enum { STRIDE = 100003 }; /* a prime above the cycle's length, so that neighboring seeds differ */

static uint64_t cycle_length(void)
{
    return operations.count * (operations.count - 1) / 2 * faults.count;
}

static struct round draw_round(uint64_t seed)
{
    const uint64_t place = seed % cycle_length() * STRIDE % cycle_length();
    uint64_t low = place / faults.count, high = 1;
    for (; low >= high; high++)
        low -= high;
    const bool swap = sim_below(2);
    return (struct round){.earlier =
                              sim_below(4) ? NULL : &operations.rows[sim_below(operations.count)],
                          .first = &operations.rows[swap ? high : low],
                          .second = &operations.rows[swap ? low : high],
                          .fault = &faults.rows[place % faults.count]};
}

static void take_name(struct str *rest, char separator, const struct action_table *table,
                      const struct action **action)
{
    struct str name;
    if (!str_split(rest, separator, &name) || !name.n || str_is(name, "any"))
        return;
    *action = NULL;
    for (size_t i = 0; i < table->count; i++)
        if (str_is(name, table->rows[i].name))
            *action = &table->rows[i];
    if (*action || str_is(name, "none"))
        return;
    fprintf(stderr, "cluster_sim: \"" STR_FMT "\" is not one of: any none", STR_ARG(name));
    for (size_t i = 0; i < table->count; i++)
        fprintf(stderr, " %s", table->rows[i].name);
    fprintf(stderr, "\n");
    exit(2);
}

static struct round plan(uint64_t seed, const char *names)
{
    struct str rest = str_of(names);
    sim_seed(seed);
    struct round r = draw_round(seed);
    if (strchr(names, ','))
        take_name(&rest, ',', &operations, &r.earlier);
    take_name(&rest, '+', &operations, &r.first);
    take_name(&rest, '+', &operations, &r.second);
    take_name(&rest, '+', &faults, &r.fault);
    return r;
}

static const char *label(const struct action *a)
{
    return a ? a->name : "none";
}

static void play(const void *round)
{
    round_play(round);
}

static bool passes(const char *self, uint64_t seed, const struct round *r, int trace)
{
    char title[SIM_REPLAY_BYTES];
    STR_MUST_FORMAT(title, sizeof title, "seed=%llu %s,%s+%s+%s", (unsigned long long)seed,
                    label(r->earlier), label(r->first), label(r->second), label(r->fault));
    return snapshot_test(self, title, trace, play, r);
}

static void note_coverage(struct map *covered, const struct round *r)
{
    const bool swap = r->first > r->second;
    const struct action *key[] = {swap ? r->second : r->first, swap ? r->first : r->second,
                                  r->fault};
    if (key[0] && key[0] != key[1] && key[2] &&
        map_set(covered, str_make(key, sizeof key), NULL, NULL) < 0)
        sim_fail("out of memory");
}

int main(int argc, char **argv)
{
    const uint64_t first = sim_option(argv, "seed", 1);
    const uint64_t seeds = sim_option(argv, "seeds", 1) ?: cycle_length();
    const int trace = (int)sim_option(argv, "trace", 0);
    const char *names = "";
    struct map covered = {0};
    unsigned failed = 0;
    for (int i = 1; i < argc; i++)
        if (!strchr(argv[i], '='))
            names = argv[i];

    plan(0, names); /* rejects wrong names, and seeds the cluster's creation */
    sim.trace = first == 0 ? trace : 0;
    STR_MUST_FORMAT(sim.replay, sizeof sim.replay, "%s seed=0 trace=1", argv[0]);
    round_create_cluster(world_beside(argv[0], "keelson"));
    for (uint64_t seed = first; seed < first + seeds; seed++) {
        const struct round r = plan(seed, names);
        failed += !passes(argv[0], seed, &r, trace);
        if (failed && sim_option(argv, "stop", 0))
            return 1;
        note_coverage(&covered, &r);
    }
    printf("# %u of %llu rounds failed; they cover %zu of %llu pairs with a fault\n", failed,
           (unsigned long long)seeds, covered.count, (unsigned long long)cycle_length());
    printf("# %.2f rounds per CPU second, after %.1f CPU seconds to create the cluster\n",
           (double)seeds / snapshot_cpu_seconds(RUSAGE_CHILDREN),
           snapshot_cpu_seconds(RUSAGE_SELF));
    return failed != 0;
}
