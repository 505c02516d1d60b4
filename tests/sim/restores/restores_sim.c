/*
 * Backs up and restores volumes at random; see docs/internals/simulator.md. Prints TAP.
 *
 *   restores_sim [seed=1] [seeds=1] [steps=12] [trace=1] [stop=1] [STEP+STEP...]
 *
 * With names, it draws only those steps. stop=1 ends the run at the first failure.
 */
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "lib/base/str_buffer.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/cluster/snapshot.h"
#include "tests/sim/restores/apps.h"
#include "tests/sim/restores/faults.h"
#include "tests/sim/restores/restores.h"

enum { STEPS = 12 };

static void back_up(void)
{
    backup_await_volumes(backup_draw(true));
}

static void back_up_once(void)
{
    const struct backup *b = backup_run_once();
    files_download(b);
    backup_await_volumes(b);
}

static const struct step {
    const char *name;
    void (*run)(void);
} steps[] = {
    {"backup", back_up},
    {"once", back_up_once},
    {"interrupt", faults_interrupt_backup},
    {"select", app_toggle_selection},
    {"claim", restore_claim},
    {"undo", restore_and_undo},
    {"all", restore_all},
    {"move", restore_on_other_node},
    {"lost", restore_lost_machine},
    {"copy", restore_copy},
    {"race", restore_during_commit},
    {"copy-race", restore_copy_during_commit},
    {"jobs", faults_delete_jobs},
    {"stall", faults_stall_backup},
    {"damage", faults_damage_repository},
};

struct run {
    uint64_t seed, steps;
    const struct step *allowed[2 * COUNT(steps)];
    size_t count;
};

static void allow(struct run *run, struct str name)
{
    const size_t before = run->count;
    for (const struct step *s = steps; s < steps + COUNT(steps); s++)
        if ((str_is(name, "any") || str_is(name, s->name)) && run->count < COUNT(run->allowed))
            run->allowed[run->count++] = s;
    if (run->count > before)
        return;
    fprintf(stderr, "restores_sim: \"" STR_FMT "\" is one too many, or not one of: any",
            STR_ARG(name));
    for (const struct step *s = steps; s < steps + COUNT(steps); s++)
        fprintf(stderr, " %s", s->name);
    fprintf(stderr, "\n");
    exit(2);
}

static void play(const void *ctx)
{
    const struct run *run = ctx;
    sim_seed(run->seed);
    faults_make_rare();
    for (int app = 0; app < APPS; app++) {
        PRIMARY->objects.nodes[app] = sim_chance(3) ? WORKER : CONTROL;
        app_create(app);
    }
    backup_schedule_two();
    back_up();
    for (uint64_t i = 0; i < run->steps; i++) {
        const struct step *s = run->allowed[sim_below(run->count)];
        sim_trace("step %s begins", s->name);
        s->run();
    }
    site_check_volumes();
    printf("# %u volumes were restored\n", restores_count());
}

static void create_cluster(const char *self)
{
    sim_seed(0);
    STR_MUST_FORMAT(sim.replay, sizeof sim.replay, "%s seed=0 trace=1", self);
    machines_init(world_beside(self, "keelson"));
    site_init();
    world_write(CONTROL, CONFIG_FILE, STR("name: node1\n" PASSPHRASE));
    machine_restart_service(&machines[CONTROL]);
    nodes_add(false);
    UNTIL(machines_converged() ?: owner_run("health"));
}

int main(int argc, char **argv)
{
    char arguments[SIM_REPLAY_BYTES];
    const uint64_t first = sim_option(argv, "seed", 1), seeds = sim_option(argv, "seeds", 1);
    const int trace = (int)sim_option(argv, "trace", 0);
    struct run run = {.steps = sim_option(argv, "steps", STEPS)};
    const char *names = "any";
    unsigned failed = 0;
    for (int i = 1; i < argc; i++)
        if (!strchr(argv[i], '='))
            names = argv[i];
    for (struct str name, rest = str_of(names); str_split(&rest, '+', &name);)
        allow(&run, name);
    sim.trace = first == 0 ? trace : 0;
    create_cluster(argv[0]);
    for (run.seed = first; run.seed < first + seeds; run.seed++) {
        STR_MUST_FORMAT(arguments, sizeof arguments, "seed=%llu %s steps=%llu",
                        (unsigned long long)run.seed, names, (unsigned long long)run.steps);
        failed += !snapshot_test(argv[0], arguments, trace, play, &run);
        if (failed && sim_option(argv, "stop", 0))
            return 1;
    }
    printf("# %u of %llu runs failed, in %.1f CPU seconds\n", failed, (unsigned long long)seeds,
           snapshot_cpu_seconds(RUSAGE_SELF) + snapshot_cpu_seconds(RUSAGE_CHILDREN));
    return failed != 0;
}
