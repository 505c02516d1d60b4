/* Replicated volumes when machines, links and disks fail. See docs/storage/replicated-volumes.md.
 */
#include <signal.h>

#include "kube/volume/replica_arbiter.h"
#include "kube/volume/replicated.h"
#include "kube/volume/volume_encryption.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/cluster/power.h"
#include "tests/sim/cluster/replicated.h"
#include "tests/sim/cluster/slots.h"
#include "tests/sim/scenarios/replicating.h"

enum { TAKEOVER_S = REPLICA_TAKEOVER_MS / 1000, FAILOVER_S = 60, PAUSE_S = 15 };
enum { KUBELET_START_S = 30 }; /* without the API */
enum { STOP_PODS_S = REPLICA_STOP_PODS_MS / 1000, DETECTION_S = REPLICA_DETECTION_MS / 1000 };

static const char *pod_has_left(const struct app *app, const struct machine *m)
{
    return unless(!app_pod_on(app, m), "%s still has a pod on %s", app->name, m->name);
}

static const char *is_killed(const struct app *app, const struct machine *m)
{
    return unless(!container_of(m, app->name), "%s runs on %s", app->name, m->name);
}

/* ---- the primary fails ---- */

static void fails_over(struct app *app)
{
    app_start(app);
    const int64_t since_ns = sim.now_ns;
    machine_power_off(app->primary);
    BETWEEN(since_ns, TAKEOVER_S, FAILOVER_S, app_writes_on(app, app->secondary));
    WITHIN(5, pod_has_left(app, app->primary) ?: app_has_phase(app, REPLICATED_DEGRADED));
    EXPECT(matches(health_output(""), "Problem: [^\n]*data-db-0"));
    app->volume->longest_pause_ns = 0;
    machine_power_on(app->primary);
    app_expect_recovery(app);
    EXPECT(app_writes_on(app, app->secondary) ?: app_paused_for(app, 0, 1));
    EXPECT(equals_number(app->volume->full_syncs, 0));
}

static const char *draw_kind(void)
{
    return sim_chance(2) ? "Deployment" : "StatefulSet";
}

static void leader_dies(void)
{
    fails_over(&(struct app){.primary = current_leader(), .secondary = WORKER});
}

static void follower_dies(void)
{
    fails_over(&(struct app){
        .kind = "Deployment", .primary = follower(NULL), .secondary = current_leader()});
}

static void worker_dies(void)
{
    fails_over(&(struct app){.kind = draw_kind(), .primary = WORKER, .secondary = follower(NULL)});
}

static void slow_eviction(void)
{
    EACH_MEMBER (m)
        restart_with_config(m, "api: {default_toleration_seconds: 3600}\n"
                               "node_failure: {early_eviction: false, grace_period_seconds: 300}");
    task_sleep(15 * SECOND);
    fails_over(&(struct app){.kind = draw_kind(),
                             .primary = sim_chance(2) ? current_leader() : follower(NULL),
                             .secondary = WORKER});
}

static void two_claims(void)
{
    struct app app = {.has_second_claim = true, .primary = WORKER, .secondary = follower(NULL)};
    fails_over(&app);
    const struct replica_volume *logs =
        replicas_volume(field(CLAIMS "logs-db-0", "spec.volumeName"));
    EXPECT(equals_number(logs->writer, app.secondary->id));
}

static void encrypted(void)
{
    struct app app = {.claim_metadata = "annotations: {" STORAGE_ENCRYPTED ": \"true\"}",
                      .primary = WORKER,
                      .secondary = follower(NULL)};
    fails_over(&app);
    EXPECT(equals(field(app.record, "spec.encrypted"), "true"));
}

static void own_toleration(void)
{
    struct app app = {.primary = WORKER,
                      .secondary = follower(NULL),
                      .spec = "tolerations: [{key: node.kubernetes.io/unreachable, operator: "
                              "Exists, effect: NoExecute, tolerationSeconds: 200}]"};
    app_start(&app);
    const int64_t since_ns = sim.now_ns;
    machine_power_off(WORKER);
    BETWEEN(since_ns, 200, 200 + FAILOVER_S + 15, app_writes_on(&app, app.secondary));
}

static void offline_restart(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    restart_with_config(WORKER, "pods: {offline_restart: true}");
    app_start(&app);
    const char *uid = app_pod_on(&app, WORKER);
    machine_power_off(WORKER);
    task_sleep(SECOND);
    THROUGHOUT(240, app_is_paused(&app) ?: equals(app_pod_on(&app, WORKER) ?: "", uid));
    machine_power_on(WORKER);
    WITHIN(60, app_writes_on(&app, WORKER));
    app_expect_recovery(&app);
}

/* ---- the secondary fails ---- */

static void loses_secondary(struct app *app)
{
    const char *id = sim_text("%s", container_of(app->primary, "db")->id);
    machine_power_off(app->secondary);
    WITHIN(30, app_has_phase(app, REPLICATED_DEGRADED) ?: app_writes_on(app, app->primary));
    EXPECT(matches(field(app->record, "status.message"), app->secondary->name));
    task_sleep(60 * SECOND);
    machine_power_on(app->secondary);
    app_expect_recovery(app);
    EXPECT(app_paused_for(app, 3, PAUSE_S) ?: equals(container_of(app->primary, "db")->id, id));
    EXPECT(equals_number(app->volume->full_syncs, 0));
}

static void secondary_dies(void)
{
    struct app app = {.primary = follower(NULL), .secondary = WORKER};
    app_start(&app);
    loses_secondary(&app);
}

static void secondary_is_leader(void)
{
    struct app app = {.primary = sim_chance(2) ? WORKER : follower(NULL),
                      .secondary = current_leader()};
    app_start(&app);
    loses_secondary(&app);
}

static void secondary_is_api_server(void)
{
    struct app app = {.primary = WORKER,
                      .secondary = sim_chance(2) ? current_leader() : follower(NULL)};
    EACH_MEMBER (m)
        cut_between(WORKER, m, m != app.secondary);
    task_sleep(60 * SECOND);
    EACH_MEMBER (m)
        cut_between(WORKER, m, false);
    WITHIN(60, machines_converged());
    app_start(&app);
    loses_secondary(&app);
}

/* ---- partitions ---- */

static void cut_off(void)
{
    struct app app = {.kind = draw_kind(),
                      .primary = sim_chance(2) ? WORKER : current_leader(),
                      .secondary = follower(NULL)};
    app_start(&app);
    const int64_t since_ns = sim.now_ns;
    isolate(app.primary, true);
    BETWEEN(since_ns, STOP_PODS_S + 3, STOP_PODS_S + DETECTION_S + 2, is_killed(&app, app.primary));
    cut_between(app.primary, &(struct machine){.id = WORKSTATION}, true);
    BETWEEN(since_ns, TAKEOVER_S, FAILOVER_S, app_writes_on(&app, app.secondary));
    task_sleep((int64_t)sim_below(60 * SECOND));
    cut_between(app.primary, &(struct machine){.id = WORKSTATION}, false);
    isolate(app.primary, false);
    app_expect_recovery(&app);
    EXPECT(app_writes_on(&app, app.secondary) ?: equals_number(app.volume->full_syncs, 0));
}

/* The pod's object outlives its container. */
static void deleted_after_kill(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    isolate(WORKER, true);
    const int64_t since_ns = sim.now_ns;
    while (container_of(WORKER, "db")) {
        EXPECT(unless(app_pod_on(&app, WORKER), "the pod is deleted while it runs"));
        EXPECT(has_taken(since_ns, 0, TAKEOVER_S));
        task_sleep(200 * MS);
    }
    BETWEEN(since_ns, TAKEOVER_S, FAILOVER_S, pod_has_left(&app, WORKER));
}

/* The link returns after the pod was killed, but before the takeover. */
static void short_partition(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    isolate(WORKER, true);
    task_sleep(2 * SECOND);
    WITHIN(30, is_killed(&app, WORKER));
    isolate(WORKER, false);
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, STOP_PODS_S, FAILOVER_S));
}

/* The pod writes on while its node only lacks the API. It is killed before it is replaced. */
static void without_api(void)
{
    nodes_add(false);
    struct app app = {.primary = WORKER, .secondary = &machines[4]};
    app_start(&app);
    EACH_MEMBER (m)
        cut_between(WORKER, m, true);
    const int64_t since_ns = sim.now_ns;
    THROUGHOUT(20, app_writes_on(&app, WORKER));
    BETWEEN(since_ns, 20 + TAKEOVER_S, 120, app_writes_on(&app, app.secondary));
    EXPECT(is_killed(&app, WORKER) ?: app_paused_for(&app, TAKEOVER_S, FAILOVER_S));
    isolate(WORKER, false);
    app_expect_recovery(&app);
}

static void only_the_link(void)
{
    struct app app = {.primary = follower(NULL), .secondary = WORKER};
    app_start(&app);
    cut_between(app.primary, WORKER, true);
    WITHIN(30, app_has_phase(&app, REPLICATED_DEGRADED) ?: app_writes_on(&app, app.primary));
    THROUGHOUT(120, app_writes_on(&app, app.primary));
    cut_between(app.primary, WORKER, false);
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 3, PAUSE_S));
}

static void without_quorum(void)
{
    struct app app = {.primary = WORKER, .secondary = NODE1};
    app_start(&app);
    machine_power_off(NODE2);
    machine_power_off(NODE3);
    THROUGHOUT(120, app_writes_on(&app, WORKER));
    machine_power_on(NODE2);
    machine_power_on(NODE3);
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 0, 1));
}

static void processes_restart(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    const char *epoch = field(app.record, "status.epoch");
    struct machine *const holders[] = {app.primary, app.secondary};
    for (size_t i = 0; i < COUNT(holders); i++) {
        signal_process(holders[i], "node", SIGKILL);
        task_sleep(10 * SECOND);
        signal_process(holders[i], "runtime", SIGKILL);
        task_sleep(10 * SECOND);
        machine_restart_service(holders[i]);
        task_sleep(10 * SECOND);
    }
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 0, 1) ?: equals(field(app.record, "status.epoch"), epoch));
}

/* The kubelet that has to kill the pod does not know it yet, and cannot read the API. */
static void restart_while_cut_off(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    const int64_t since_ns = sim.now_ns;
    isolate(WORKER, true);
    signal_process(WORKER, "node", SIGKILL);
    BETWEEN(since_ns, STOP_PODS_S, KUBELET_START_S + 2, is_killed(&app, WORKER));
    BETWEEN(since_ns, TAKEOVER_S, FAILOVER_S, app_writes_on(&app, app.secondary));
    isolate(WORKER, false);
    app_expect_recovery(&app);
}

/* ---- power ---- */

static void all_power_lost(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    EACH_NODE (m)
        machine_power_off(m);
    task_sleep(30 * SECOND);
    EACH_NODE (m) {
        machine_power_on(m);
        owner_pause(5000);
    }
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 30, 30 + FAILOVER_S) ?: equals_number(app.volume->full_syncs, 0));
}

static void only_secondary_returns(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    machine_power_off(app.primary);
    machine_power_off(app.secondary);
    task_sleep(10 * SECOND);
    machine_power_on(app.secondary);
    WITHIN(90,
           app_has_phase(&app, REPLICATED_WAITING)
               ?: matches(field(app.record, "status.message"), "node4.*keelson volume promote"));
    THROUGHOUT(400, app_is_paused(&app));
    EXPECT(matches(health_output(""), "keelson volume promote"));
    app.volume->promotable = 1U << app.secondary->id;
    EXPECT(replicated_promote("data-db-0", app.secondary));
    WITHIN(20, app_writes_on(&app, app.secondary));
    machine_power_on(app.primary);
    WITHIN(120, equals_number(app.volume->full_syncs, 1));
    app_expect_recovery(&app);
}

/* The order names a copy that was still catching up. The only whole one must not count as lost. */
static void promotion_fails(void)
{
    struct app app = {.size = "4Gi", .primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    machine_power_off(app.secondary);
    replicas_wipe(app.secondary->id);
    world_remove(app.secondary->id, sim_text(DATA_DIR "/volumes/%s", app.volume->name));
    machine_power_on(app.secondary);
    WITHIN(90, matches(field(app.record, "status.message"), "being repaired"));
    task_sleep(5 * SECOND);
    machine_power_off(WORKER);
    machine_power_off(app.secondary);
    machine_power_on(app.secondary);
    WITHIN(90, matches(field(app.record, "status.message"), "keelson volume promote"));
    task_sleep(30 * SECOND);
    EXPECT(matches(owner_run(sim_text("volume promote data-db-0 --node %s --yes --timeout 20s",
                                      app.secondary->name)),
                   "cannot promote the copy"));
    machine_power_on(WORKER);
    WITHIN(90, machine_is_ready(WORKER));
    task_sleep(30 * SECOND);
    if (!app_is_paused(&app)) {
        WITHIN(60, matches(field(app.record, "status.message"), "promote [^`]*--node node4"));
        app.volume->promotable = 1U << WORKER->id;
        UNTIL(replicated_promote("data-db-0", WORKER));
    }
    WITHIN(300, app_is_healthy(&app));
}

/* The outdated copy returns alone, and the current one later. */
static void outdated_copy_waits(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    machine_power_off(app.secondary);
    WITHIN(30, app_has_phase(&app, REPLICATED_DEGRADED) ?: app_writes_on(&app, WORKER));
    task_sleep(5 * SECOND);
    machine_power_off(WORKER);
    machine_power_on(app.secondary);
    WITHIN(90, app_has_phase(&app, REPLICATED_WAITING));
    THROUGHOUT(400, app_is_paused(&app));
    machine_power_on(WORKER);
    WITHIN(45, app_writes_on(&app, WORKER));
    app_expect_recovery(&app);
}

static void reboot(struct machine *m)
{
    power_expect(m);
    EXPECT(owner_run(sim_text("reboot %s --yes --no-wait", m->name)));
}

static const char *is_off(const struct machine *m)
{
    return unless(!world_powered(m->id), "%s is on", m->name);
}

static void secondary_reboots(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    reboot(app.secondary);
    WITHIN(15, is_off(app.secondary));
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 0, 2));
}

static void primary_reboots(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    reboot(WORKER);
    WITHIN(15, is_off(WORKER));
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 0, FAILOVER_S));
}

/* As by its power button: it hands the volume over, and its pod stays in the API. */
static void primary_is_switched_off(void)
{
    struct app app = {.kind = draw_kind(), .primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    const int service = WORKER->service;
    WORKER->shutting_down = WORKER->disrupted = true;
    world_signal(service, SIGPWR);
    WITHIN(30, unless(!world_running(service), "the service still runs"));
    machine_power_off(WORKER);
    WITHIN(FAILOVER_S, app_writes_on(&app, app.secondary));
}

static void cluster_shuts_down(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    EACH_NODE (m)
        power_expect(m);
    EXPECT(owner_run("shutdown --all --yes --no-wait"));
    EACH_NODE (m)
        WITHIN(30, is_off(m));
    EACH_NODE (m)
        slots_switch_on(m);
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 1, 90));
}

static void frozen_shutdown(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    isolate(WORKER, true);
    task_sleep((int64_t)sim_below(25 * SECOND));
    const int service = WORKER->service;
    WORKER->shutting_down = WORKER->disrupted = true;
    world_signal(service, SIGPWR);
    WITHIN(50, unless(!world_running(service), "the service still runs"));
    EXPECT(unless(!replicas_are_used(WORKER->id), "the device is left"));
}

static void frozen_beside_others(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    pod_start("other", WORKER, "", "");
    isolate(WORKER, true);
    WITHIN(DETECTION_S + 1,
           unless(replicas_status(WORKER->id, app.volume->name).suspended, "it is not suspended"));
    containers_crash(container_of(WORKER, "other"));
    WITHIN(15, unless(container_of(WORKER, "other"), "the other pod is not restarted"));
    THROUGHOUT(60, unless(container_of(WORKER, "other"), "the other pod is killed"));
}

/* ---- disks ---- */

static void secondary_disk_fails(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    replicas_break_disk(app.secondary->id, true);
    WITHIN(10, app_has_phase(&app, REPLICATED_DEGRADED)
                   ?: matches(field(app.record, "status.message"), app.secondary->name));
    task_sleep(60 * SECOND);
    const char *epoch = field(app.record, "status.epoch");
    THROUGHOUT(120, equals(field(app.record, "status.epoch"), epoch));
    replicas_break_disk(app.secondary->id, false);
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 0, 1));
}

static struct drbd_status primary_device(const struct app *app)
{
    return replicas_status(app->primary->id, app->volume->name);
}

/* DRBD sometimes ends the connection by itself when a disk fails. If it then reconnects, the
 * primary sends the refused writes again, although they have completed, and its kernel panics. */
static void secondary_disk_fails_and_resets(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    for (int round = 0; round < 10; round++) {
        replicas_break_disk(app.secondary->id, true);
        while (primary_device(&app).peer_disk == DRBD_UP_TO_DATE)
            task_sleep(10 * MS);
        cut_between(app.primary, app.secondary, true);
        task_sleep(100 * MS);
        cut_between(app.primary, app.secondary, false);
        task_sleep(100 * MS);
        for (int i = 0; i < 500; i++, task_sleep(10 * MS))
            EXPECT(unless(primary_device(&app).link < DRBD_CONNECTED, "it has reconnected"));
        replicas_break_disk(app.secondary->id, false);
        app_expect_recovery(&app);
        task_sleep(10 * SECOND + (int64_t)sim_below(SECOND));
    }
}

static void primary_disk_fails(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    replicas_break_disk(WORKER->id, true);
    WITHIN(10, app_has_phase(&app, REPLICATED_DEGRADED)
                   ?: matches(field(app.record, "status.message"), "node4"));
    WITHIN(FAILOVER_S, app_writes_on(&app, app.secondary));
    replicas_break_disk(WORKER->id, false);
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 0, PAUSE_S));
}

const struct scenario replicated_failure_scenarios[] = {
    {"replicated/leader-dies", FOUR_NODES, leader_dies},
    {"replicated/follower-dies", FOUR_NODES, follower_dies},
    {"replicated/worker-dies", FOUR_NODES, worker_dies},
    {"replicated/slow-eviction", FOUR_NODES, slow_eviction},
    {"replicated/two-claims", FOUR_NODES, two_claims},
    {"replicated/encrypted", FOUR_NODES, encrypted},
    {"replicated/own-toleration", FOUR_NODES, own_toleration},
    {"replicated/offline-restart", FOUR_NODES, offline_restart},
    {"replicated/secondary-dies", FOUR_NODES, secondary_dies},
    {"replicated/secondary-is-leader", FOUR_NODES, secondary_is_leader},
    {"replicated/secondary-is-api-server", FOUR_NODES, secondary_is_api_server},
    {"replicated/cut-off", FOUR_NODES, cut_off},
    {"replicated/deleted-after-kill", FOUR_NODES, deleted_after_kill},
    {"replicated/short-partition", FOUR_NODES, short_partition},
    {"replicated/without-api", FOUR_NODES, without_api},
    {"replicated/only-the-link", FOUR_NODES, only_the_link},
    {"replicated/without-quorum", FOUR_NODES, without_quorum},
    {"replicated/processes-restart", FOUR_NODES, processes_restart},
    {"replicated/restart-while-cut-off", FOUR_NODES, restart_while_cut_off},
    {"replicated/all-power-lost", FOUR_NODES, all_power_lost},
    {"replicated/only-secondary-returns", FOUR_NODES, only_secondary_returns},
    {"replicated/promotion-fails", FOUR_NODES, promotion_fails},
    {"replicated/outdated-copy-waits", FOUR_NODES, outdated_copy_waits},
    {"replicated/secondary-reboots", FOUR_NODES, secondary_reboots},
    {"replicated/primary-reboots", FOUR_NODES, primary_reboots},
    {"replicated/primary-is-switched-off", FOUR_NODES, primary_is_switched_off},
    {"replicated/cluster-shuts-down", FOUR_NODES, cluster_shuts_down},
    {"replicated/frozen-shutdown", FOUR_NODES, frozen_shutdown},
    {"replicated/frozen-beside-others", FOUR_NODES, frozen_beside_others},
    {"replicated/secondary-disk-fails", FOUR_NODES, secondary_disk_fails},
    {"replicated/secondary-disk-fails-and-resets", FOUR_NODES, secondary_disk_fails_and_resets},
    {"replicated/primary-disk-fails", FOUR_NODES, primary_disk_fails},
    {0},
};
