/* See round.h. A new operation, fault or condition is a new row here. */
#include "tests/sim/cluster/round.h"

#include "tests/sim/cluster/backups.h"
#include "tests/sim/cluster/clone.h"
#include "tests/sim/cluster/configuration.h"
#include "tests/sim/cluster/credentials.h"
#include "tests/sim/cluster/encryption.h"
#include "tests/sim/cluster/existing_disks.h"
#include "tests/sim/cluster/faults.h"
#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/maintenance.h"
#include "tests/sim/cluster/mirrors.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/cluster/power.h"
#include "tests/sim/cluster/replicated.h"
#include "tests/sim/cluster/upgrade.h"
#include "tests/sim/cluster/volume_operations.h"
#include "tests/sim/cluster/volumes.h"
#include "tests/sim/cluster/workloads.h"
#include "tests/sim/cluster/writes.h"

enum { LONG_PAUSE_S = 240 }; /* longer than the keys of a removed member are kept */

static void hesitate(void)
{
    task_sleep((int64_t)sim_below(15 * SECOND));
}

static void scale(void)
{
    workloads_scale_cache(sim_below(3) ? hesitate : backups_restore_scale_down);
}

static const struct action operation_rows[] = {
    {"backup", backups_create},
    {"restore", backups_restore},
    {"undo", backups_restore_and_undo},
    {"objects", backups_restore_objects},
    {"clone", clone_from_backup},
    {"ca", credentials_rotate_ca},
    {"keys", credentials_rotate_keys},
    {"revoke", credentials_revoke_user},
    {"configure", configuration_change},
    {"disable", configuration_disable_part},
    {"manifests", configuration_add_manifest},
    {"upgrade", upgrade_cluster},
    {"restart", nodes_restart},
    {"reset", nodes_reset},
    {"drain", nodes_drain},
    {"join", nodes_join},
    {"remove", nodes_remove},
    {"replace", nodes_replace},
    {"rename", nodes_rename},
    {"recover", nodes_recover_quorum},
    {"scale", scale},
    {"volume-backup", volume_back_up},
    {"volume-restore", volume_restore},
    {"volume-clone", volume_clone},
    {"undelete", volume_undelete},
    {"encrypt", encryption_use_volume},
    {"existing-disk", existing_disks_use},
    {"mirror", mirrors_use},
    {"reinstall", nodes_reinstall},
    {"reboot", power_reboot},
    {"shutdown", power_shut_down_each},
    {"shutdown-all", power_shut_down_cluster},
    {"move", replicated_move},
    {"expand", replicated_expand},
    {"promote", replicated_promote_survivor},
    {"convert", replicated_convert},
    {"replicated-restore", replicated_restore},
    {"replicated-undelete", replicated_undelete},
};

static const struct action fault_rows[] = {
    {"kill", fault_kill},           {"power", fault_power_cut},  {"stall", fault_stall},
    {"partition", fault_partition}, {"full", fault_full_disk},   {"clock", fault_clock_step},
    {"off", fault_node_off},        {"disk", fault_broken_disk},
};

const struct action_table operations = {operation_rows, COUNT(operation_rows)};
const struct action_table faults = {fault_rows, COUNT(fault_rows)};

static const char *is_healthy(void)
{
    return owner_run("health");
}

static const char *(*const conditions[])(void) = {
    machines_converged,   volumes_start_empty, configuration_converged, pods_converged,
    workloads_converged,  volumes_converged,   writes_converged,        credentials_converged,
    mirrors_converged,    is_healthy,          backups_converged,       upgrade_converged,
    replicated_converged,
};

/* All must hold in one pass. The one that has failed is tried first, which saves requests. */
static const char *all_hold(size_t *failed)
{
    const char *reason = *failed ? conditions[*failed]() : NULL;
    for (size_t i = 0; i < COUNT(conditions) && !reason; i++)
        reason = conditions[ *failed = i]();
    return reason;
}

static void converge(void)
{
    size_t failed = 0;
    UNTIL(all_hold(&failed));
    EACH_MACHINE (m)
        m->disrupted = false;
}

static void back_up_soon(void)
{
    task_sleep(SECOND);
    backups_download();
}

void round_create_cluster(const char *program)
{
    pods_observe();
    machines_init(program);
    nodes_add(true);
    nodes_add(true);
    nodes_add(false);
    workloads_create();
    replicated_create();
    credentials_create();
    writes_start();
    UNTIL(workloads_converged());
    backups_create();
    workloads_create_shop();
    workloads_start_job();
    workloads_scale_cache(back_up_soon);
    workloads_replace_web_pods();
    UNTIL(workloads_converged());
    volume_operations_prepare();
    backups_download();
    writes_stop();
    converge();
}

static struct round playing;
static struct task *first, *second;

static void perform(const struct action *operation)
{
    if (!operation)
        return;
    sim_trace("operation %s begins", operation->name);
    operation->run();
    sim_trace("operation %s has ended", operation->name);
}

static void perform_first(void *ctx)
{
    (void)ctx;
    perform(playing.first);
}

/* It begins at the latest when the first one ends. */
static void perform_second(void *ctx)
{
    const int64_t due_ns = sim.now_ns + owner_draw_delay_ns(20000);
    (void)ctx;
    while (sim.now_ns < due_ns && !task_finished(first))
        task_sleep(MS);
    perform(playing.second);
}

void round_start_operations(void)
{
    if (first)
        return;
    first = task_start(perform_first, NULL);
    second = task_start(perform_second, NULL);
}

bool round_is_operating(void)
{
    return !task_finished(first) || !task_finished(second);
}

void round_play(const struct round *r)
{
    static const int sync_ms[] = {0, 0, 5, 30};
    playing = *r;
    maintenance_observe();
    EACH_MACHINE (m)
        world_disk_delay(m->id, DRAW(sync_ms) * MS);
    if (r->earlier) {
        perform(r->earlier);
        converge();
        task_sleep(sim_below(3) ? 0 : LONG_PAUSE_S * SECOND);
    }
    writes_start();
    workloads_start_job();
    task_sleep((int64_t)sim_below(3 * SECOND));
    if (r->fault)
        r->fault->run();
    round_start_operations();
    task_join(second);
    task_join(first);
    writes_stop();
    converge();
    UNTIL(backups_have_holders());
}
