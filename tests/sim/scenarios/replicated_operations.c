/* What an owner does with replicated volumes. See docs/storage/replicated-volumes.md. */
#include <stdlib.h>

#include "kube/volume/replicated.h"
#include "lib/codec/json_format.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/cluster/replicated.h"
#include "tests/sim/cluster/restic.h"
#include "tests/sim/cluster/volumes.h"
#include "tests/sim/cluster/workloads.h"
#include "tests/sim/scenarios/replicating.h"
#include "tests/sim/scenarios/upgrading.h"

#define BACKUP_FILE "/tmp/cluster.backup"
#define PASSPHRASE  "backup: {passphrase: correct horse battery}\n"
#define GIB         (1LL << 30)

static void scale(const struct app *app, int replicas)
{
    EXPECT(owner_patch(app_path(app),
                       replicas ? "{\"spec\":{\"replicas\":1}}" : "{\"spec\":{\"replicas\":0}}"));
}

/* ---- provisioning ---- */

static void provisioning(void)
{
    struct app app = {.primary = WORKER, .secondary = NODE2};
    cordon(NODE1, true);
    cordon(NODE3, true);
    const int64_t since_ns = sim.now_ns;
    app_create(&app);
    app_await(&app);
    EXPECT(has_taken(since_ns, 1, 12) ?: equals_number(app.volume->full_syncs, 0));
    EXPECT(equals(field(app.record, "status.epoch"), "1"));
    EXPECT(unless(matches(events_of("db-0"), "FailedMount"), "%s", events_of("db-0")));
    EXPECT(equals_number(replicas_device_bytes(NODE2->id, app.volume->name),
                         replicated_device_bytes(GIB)));
    EXPECT(owner_run("health"));
}

static const char *has_one_warning(const char *pattern)
{
    const struct json *found = NULL;
    unsigned count = 0;
    JSON_EACH (event, json_get(fetch(CORE_API "/events?fieldSelector=type%3DWarning,"
                                              "involvedObject.name%3Ddata-db-0"),
                               "items")) {
        found = event;
        count++;
    }
    return unless(count == 1, "the claim has %u warnings: %s%s", count, events_of("data-db-0"),
                  events_of("db-0"))
               ?: matches(json_path_cstr(found, "message"), pattern);
}

static void too_few_nodes(void)
{
    struct app app = {.primary = NODE1, .secondary = NODE2};
    app_create(&app);
    WITHIN(10, has_one_warning("no other node"));
    THROUGHOUT(300, has_one_warning(""));
    nodes_add(false);
    app_await(&app);
}

static void too_little_space(void)
{
    nodes_add(false);
    nodes_add(false);
    app_start(&(struct app){.name = "big", .size = "40Gi", .primary = NODE2, .secondary = NODE3});
    app_create(&(struct app){.size = "40Gi"});
    app_create(&(struct app){.name = "huge", .size = "100Gi"});
    WITHIN(10, matches(events_of("data-huge-0"), "two nodes.*did not have enough free storage"));
    WITHIN(10, has_one_warning("without enough free storage"));
    THROUGHOUT(300, has_one_warning(""));
    EXPECT(has_no_copy(NODE1, "pvc-"));
}

/* The copies outlast their PersistentVolume, and the scheduler must not offer their room. */
static void retained_takes_room(void)
{
    struct app big = {.name = "big", .size = "40Gi", .primary = NODE2, .secondary = NODE3};
    nodes_add(false);
    nodes_add(false);
    app_start(&big);
    const char *volume = sim_text("/api/v1/persistentvolumes/%s", big.volume->name);
    EXPECT(owner_patch(volume, "{\"spec\":{\"persistentVolumeReclaimPolicy\":\"Retain\"}}"));
    EXPECT(owner_delete(app_path(&big)) ?: owner_delete(app_claim_path(&big)));
    WITHIN(20, equals(field(volume, "status.phase"), "Released"));
    EXPECT(owner_delete(volume));
    WITHIN(20, owner_is_gone(volume) ?: matches(field(big.record, "status.message"), "retained"));
    nodes_add(false);
    struct app app = {.size = "40Gi", .primary = NODE2};
    app_create(&app);
    WITHIN(30, equals(field(app_claim_path(&app), "status.phase"), "Bound"));
    app_create(&(struct app){.name = "next", .size = "40Gi"});
    WITHIN(10, matches(events_of("next-0"), "did not have enough free storage"));
    big.volume->deletable = true;
    EXPECT(owner_patch(big.record, "{\"spec\":{\"deletion\":\"Erase\"}}"));
    WITHIN(30, equals(field(CLAIMS "data-next-0", "status.phase"), "Bound"));
}

/* ---- cost ---- */

/* verb NULL: any. */
static int64_t requests_for_records(const char *verb)
{
    int64_t count = 0;
    EACH_MEMBER (m) {
        struct str line, rest = world_request(owner_api(m->id), "GET", "/metrics", NULL).text;
        while (str_split(&rest, '\n', &line)) {
            const char *text = sim_text(STR_FMT, STR_ARG(line));
            if (str_starts(line, STR("apiserver_request_total")) &&
                strstr(text, "replicatedvolumes") && (!verb || strstr(text, verb)))
                count += atoll(strrchr(text, ' '));
        }
    }
    return count;
}

static void idle(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    const char *const paths[] = {app.record, app_claim_path(&app),
                                 sim_text("/api/v1/persistentvolumes/%s", app.volume->name)};
    const char *versions[COUNT(paths)];
    for (size_t i = 0; i < COUNT(paths); i++)
        versions[i] = field(paths[i], "metadata.resourceVersion");
    const int64_t requests = requests_for_records("PUT") + requests_for_records("GET");
    const int lines = WORKER->log_lines;
    task_sleep(240 * SECOND);
    EXPECT(unless(requests, "there is no such metric"));
    EXPECT(equals_number(requests_for_records("PUT") + requests_for_records("GET"), requests));
    EXPECT(equals_number(WORKER->log_lines, lines));
    for (size_t i = 0; i < COUNT(paths); i++)
        EXPECT(equals(field(paths[i], "metadata.resourceVersion"), versions[i]));
}

static void unused(void)
{
    const int64_t requests = requests_for_records(NULL);
    machine_power_off(WORKER);
    machine_power_on(WORKER);
    pod_start("plain", NODE1, "", "");
    task_sleep(60 * SECOND);
    machine_restart_service(WORKER);
    task_sleep(60 * SECOND);
    EXPECT(equals_number(requests_for_records(NULL), requests));
}

/* ---- maintenance ---- */

static void drain(void)
{
    struct app app = {.kind = sim_chance(2) ? "Deployment" : "StatefulSet",
                      .has_second_claim = sim_chance(2),
                      .primary = WORKER,
                      .secondary = follower(NULL)};
    app_start(&app);
    struct machine *const order[] = {app.primary, app.secondary, app.primary};
    for (size_t i = 0; i + 1 < COUNT(order); i++) {
        const struct json *pods = fetch(CORE_API "/pods?labelSelector=app%3Ddb");
        const int64_t since_ns = sim.now_ns;
        cordon(order[i], true);
        EXPECT(workloads_evict(json_first(json_get(pods, "items"))));
        BETWEEN(since_ns, 0, 8, app_writes_on(&app, order[i + 1]));
        cordon(order[i], false);
        app_expect_recovery(&app);
    }
    EXPECT(app_paused_for(&app, 0, 8) ?: equals_number(app.volume->full_syncs, 0));
}

static void node_deleted(void)
{
    struct app app = {.size = "4Gi", .primary = WORKER, .secondary = WORKER2};
    nodes_add(false);
    const bool is_primary = sim_chance(2);
    app_start(&app);
    struct machine *lost = is_primary ? WORKER : WORKER2, *left = is_primary ? WORKER2 : WORKER;
    machine_power_off(lost);
    task_sleep(2 * SECOND);
    WITHIN(60, app_writes_on(&app, left) ?: app_has_phase(&app, REPLICATED_DEGRADED));
    THROUGHOUT(400, matches(field(app.record, "spec.copies"), lost->name));
    lost->joined = false;
    app.volume->longest_pause_ns = 0;
    const int64_t since_ns = sim.now_ns;
    EXPECT(owner_delete(machine_node_path(lost)));
    WITHIN(60, matches(health_output(""), "Problem: [^\n]*data-db-0[^\n]*(%|iB)"));
    BETWEEN(since_ns, 128, 200, app_is_healthy(&app));
    EXPECT(equals_number(app.volume->full_syncs, 1) ?: app_paused_for(&app, 0, 1));
    EXPECT(unless(replicas_is_whole(lost->id, app.volume->name), "the old copy is erased"));
    app_expect_recovery(&app);
}

static void upgrade_waits(void)
{
    struct app app = {.primary = WORKER, .secondary = NODE2};
    upgrading_begin(1);
    app_start(&app);
    replicas_break_disk(NODE2->id, true);
    WITHIN(10, app_has_phase(&app, REPLICATED_DEGRADED));
    upgrading_create("next", NEW_RELEASE, ONLY_WORKERS);
    task_sleep(STAGING_S * SECOND);
    THROUGHOUT(300, equals(slots_version(WORKER), OLD_RELEASE) ?: app_writes_on(&app, WORKER));
    EXPECT(matches(field(upgrading_path("next"), "status"), "data-db-0|pvc-"));
    replicas_break_disk(NODE2->id, false);
    WITHIN(60 + NODE_S, upgrading_is("next", "Succeeded", "", "node4=Upgraded"));
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 0, 15));
}

/* The second copy is lost, and no node can take it. */
static void upgrade_without_repair(void)
{
    struct app app = {.primary = WORKER, .secondary = WORKER3};
    upgrading_begin(3);
    app_start(&app);
    replicas_break_disk(WORKER3->id, true);
    WITHIN(10, app_has_phase(&app, REPLICATED_DEGRADED));
    upgrading_create("next", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(STAGING_S + 2 * NODE_S,
           upgrading_is("next", "Progressing", "default/data-db-0.*spec.drain.skip",
                        "^node4=Staged node5=Upgraded node6=Upgraded$"));
    THROUGHOUT(100, app_writes_on(&app, WORKER));
    upgrading_change("next", "{\"drain\":{\"skip\":true}}");
    WITHIN(NODE_S, upgrading_is("next", "Succeeded", "", "") ?: app_writes_on(&app, WORKER));
}

static void upgrade_all(void)
{
    struct app app = {.primary = NODE1, .secondary = NODE2};
    upgrading_begin(1);
    app_start(&app);
    upgrading_create("next", NEW_RELEASE, "backup: None");
    WITHIN(STAGING_S + 4 * NODE_S, upgrading_is("next", "Succeeded", "", ""));
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 0, 15));
}

static struct response reset(const struct machine *m)
{
    return owner_request("POST", sim_text(MACHINE_API "/nodemachines/%s/reset", m->name),
                         json_format_arena(&sim.arena, "{\"nodeUID\":\"%s\",\"force\":true}",
                                           field(machine_node_path(m), "metadata.uid")));
}

static void reset_refuses(void)
{
    nodes_add(false);
    struct app app = {.primary = WORKER, .secondary = WORKER2};
    app_start(&app);
    WORKER2->joined = false;
    WORKER2->disrupted = true;
    EXPECT(owner_failure("the first reset", reset(WORKER2)));
    const struct response second = reset(WORKER);
    EXPECT(equals_number(second.status, 409) ?: matches(second.message, app.volume->name));
    WITHIN(200, equals_number(app.volume->full_syncs, 1) ?: app_is_healthy(&app));
    WORKER->joined = false;
    WORKER->disrupted = true;
    EXPECT(owner_failure("the second reset", reset(WORKER)));
    WITHIN(240, equals_number(app.volume->full_syncs, 2));
    app_expect_recovery(&app);
}

/* The other machine has died just before, and nobody knows yet. */
static void reset_waits(void)
{
    nodes_add(false);
    const bool is_primary = sim_chance(2);
    struct app app = {.primary = is_primary ? WORKER : WORKER2,
                      .secondary = is_primary ? WORKER2 : WORKER};
    app_start(&app);
    machine_power_off(WORKER2);
    WORKER->disrupted = true;
    EXPECT(owner_failure("the reset", reset(WORKER)));
    WITHIN(120, matches(events_of("node4"), "ResetBlocked.*deleting the NodeMachine"));
    EXPECT(matches(owner_delete(machine_node_path(WORKER)), "its reset would then erase"));
    THROUGHOUT(100, unless(replicas_is_current(WORKER->id, app.volume->name), "it is erased"));
    EXPECT(owner_delete(MACHINE_API "/nodemachines/node4"));
    machine_power_on(WORKER2);
    app_expect_recovery(&app);
}

/* ---- data ---- */

static void expansion(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    EXPECT(owner_patch(app_claim_path(&app),
                       "{\"spec\":{\"resources\":{\"requests\":{\"storage\":\"2Gi\"}}}}"));
    WITHIN(20, equals(field(app_claim_path(&app), "status.capacity.storage"), "2Gi")
                   ?: equals_number(replicas_device_bytes(app.secondary->id, app.volume->name),
                                    replicated_device_bytes(2 * GIB)));
    EXPECT(
        equals_number(replicas_mounted_bytes(app.volume->name), replicated_device_bytes(2 * GIB)));
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 0, 1) ?: equals_number(app.volume->full_syncs, 0));
}

#define RESTORE MACHINE_API "/namespaces/default/volumerestores/data-db-0"

/* Returns the rows of the backup. The pod is gone afterwards. */
static const char *back_up_and_stop(struct app *app)
{
    static const char backup[] = MACHINE_API "/backups/volumes";
    restic_configure(&(struct restic_options){.max_delay_ms = 1000});
    app_start(app);
    const char *rows = world_read(WORKER->id, app_file(app, "rows")).p;
    EXPECT(owner_apply(backup,
                       "{apiVersion: " MACHINE_VERSION ", kind: Backup, metadata: {name: volumes},"
                       " spec: {plain: true, volumes: {namespaces: [default], path: /backups}}}"));
    WITHIN(60, unless(restic_has_backup("volumes", "default", "data-db-0"), "%s",
                      field(backup, "status")));
    EXPECT(app_paused_for(app, 0, 1));
    scale(app, 0);
    WITHIN(10, owner_is_gone(pod_path("db-0")));
    return rows;
}

static void restore_volume(int seconds)
{
    volumes_allow_restore("data-db-0", "volumes");
    EXPECT(owner_apply(RESTORE, "{apiVersion: " MACHINE_VERSION ", kind: VolumeRestore,"
                                " metadata: {name: data-db-0}, spec: {backupName: volumes}}"));
    WITHIN(seconds, matches(field(RESTORE, "status"), "Succeeded"));
}

static void restore_grows(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    const char *rows = back_up_and_stop(&app);
    app.volume->used_bytes = GIB / 2;
    restore_volume(45);
    EXPECT(equals_number(replicas_mounted_bytes(app.volume->name),
                         replicated_device_bytes(GIB + GIB / 2)));
    EXPECT(app_has_file(&app, "rows", rows));
    scale(&app, 1);
    app_expect_recovery(&app);
}

static void lose_copy(const struct app *app, struct machine *m)
{
    machine_power_off(m);
    replicas_wipe(m->id);
    world_remove(m->id, sim_text(DATA_DIR "/volumes/%s", app->volume->name));
}

static void lose_both_copies(const struct app *app)
{
    lose_copy(app, app->primary);
    lose_copy(app, app->secondary);
    memset(app->volume->acknowledged, 0, sizeof app->volume->acknowledged);
}

/* It is never created again empty, except for a restore. */
static void both_copies_lost(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    const char *rows = back_up_and_stop(&app);
    lose_both_copies(&app);
    machine_power_on(app.primary);
    machine_power_on(app.secondary);
    WITHIN(90, matches(field(app.record, "status.message"), "restore"));
    THROUGHOUT(200, app_has_phase(&app, REPLICATED_WAITING));
    restore_volume(90);
    EXPECT(app_has_file(&app, "rows", rows));
    scale(&app, 1);
    app_expect_recovery(&app);
}

/* The volume has been created again for it, and no pod may take that for its data. */
static void restore_given_up(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    const char *rows = back_up_and_stop(&app);
    lose_both_copies(&app);
    machine_power_on(app.primary);
    machine_power_on(app.secondary);
    UNTIL(owner_apply(RESTORE, "{apiVersion: " MACHINE_VERSION ", kind: VolumeRestore,"
                               " metadata: {name: data-db-0}, spec: {backupName: other}}"));
    WITHIN(120, app_is_healthy(&app));
    EXPECT(owner_delete(RESTORE));
    scale(&app, 1);
    THROUGHOUT(200, app_is_paused(&app));
    EXPECT(matches(events_of("db-0"), "FailedMount"));
    restore_volume(90);
    app_expect_recovery(&app);
    EXPECT(matches(world_read(app.volume->writer, app_file(&app, "rows")).p, rows));
}

#define CLONE_OF_LOCAL "dataSource: {kind: PersistentVolumeClaim, name: local}"

static void create_local_volume(void)
{
    EXPECT(
        owner_apply(CLAIMS "local",
                    "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: local}, spec:"
                    " {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}"));
    deployment_start("first", 1, "volumeMounts: [{name: data, mountPath: /data}]",
                     "nodeSelector: {kubernetes.io/hostname: node4},\n"
                     "volumes: [{name: data, persistentVolumeClaim: {claimName: local}}]");
    world_write(WORKER->id, sim_text("%s/table", container_of(WORKER, "first")->pod->volume),
                STR("old"));
}

static void convert(void)
{
    create_local_volume();
    struct app app = {.claim_spec = CLONE_OF_LOCAL, .primary = WORKER, .secondary = NODE2};
    app_start(&app);
    machine_power_off(WORKER);
    WITHIN(60, app_writes_on(&app, NODE2));
    EXPECT(app_has_file(&app, "table", "old"));
}

/* The clone is placed on the primary, which has just died. */
static void source_moves(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    machine_power_off(WORKER);
    EXPECT(
        owner_apply(CLAIMS "clone",
                    "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: clone},"
                    " spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}},"
                    " dataSource: {kind: PersistentVolumeClaim, name: data-db-0}}}"));
    WITHIN(60, app_writes_on(&app, app.secondary));
    WITHIN(10, matches(events_of("clone"), "has moved from node node4.*create it again"));
}

/* ---- a record that is older than a failover ---- */

static void fail_over(struct app *app)
{
    machine_power_off(app->primary);
    WITHIN(60, app_writes_on(app, app->secondary));
    task_sleep(5 * SECOND);
}

static void restore_in_place(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    UNTIL(owner_run("backup --plain " BACKUP_FILE));
    fail_over(&app);
    const bool both_off = sim_chance(2);
    if (both_off)
        machine_power_off(app.secondary);
    UNTIL(owner_run("restore --in-place --yes " BACKUP_FILE));
    machine_power_on(WORKER);
    if (both_off) {
        THROUGHOUT(200, app_is_paused(&app));
        machine_power_on(app.secondary);
    }
    app_expect_recovery(&app);
}

static void restore_changes_nothing(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    const char *id = sim_text("%s", container_of(WORKER, "db")->id);
    UNTIL(owner_run("backup --plain " BACKUP_FILE));
    UNTIL(owner_run("restore --in-place --yes " BACKUP_FILE));
    task_sleep(60 * SECOND);
    app_expect_recovery(&app);
    EXPECT(app_paused_for(&app, 0, 1) ?: equals(container_of(WORKER, "db")->id, id));
}

static void lose(struct machine *m)
{
    m->joined = false;
    machine_power_off(m);
    machine_wipe(m);
    machine_power_on(m);
}

static void replace_control_plane(void)
{
    EACH_MEMBER (m)
        lose(m);
    world_write(NODE1->id, CONFIG_FILE, STR("name: node1\n" PASSPHRASE));
    world_write(NODE1->id, BACKUP_FILE, world_read(WORKSTATION, BACKUP_FILE));
    world_write(NODE1->id, DATA_DIR "/empty", STR("")); /* creates the directory */
    world_remove(NODE1->id, DATA_DIR "/empty");
    EXPECT(equals(world_run(NODE1->id,
                            ARGV("keelson", "restore", BACKUP_FILE, "--data", DATA_DIR, "--config",
                                 CONFIG_FILE, "--yes"),
                            NULL, 60)
                      .err,
                  ""));
    NODE1->joined = true;
    machine_restart_service(NODE1);
}

static void restore_from_backup(void)
{
    nodes_add(false);
    struct app app = {.primary = WORKER, .secondary = WORKER2};
    restart_with_config(NODE1, PASSPHRASE);
    app_start(&app);
    UNTIL(owner_run_at(NODE1->id, "backup " BACKUP_FILE, NULL));
    fail_over(&app);
    machine_power_off(WORKER2);
    task_sleep(2 * SECOND);
    replace_control_plane();
    machine_power_on(WORKER);
    WITHIN(90, machine_is_ready(WORKER));
    WITHIN(90, app_has_phase(&app, REPLICATED_WAITING));
    THROUGHOUT(200, app_is_paused(&app));
    machine_power_on(WORKER2);
    WITHIN(90, app_is_healthy(&app) ?: unless(app_is_paused(&app), "it does not write"));
}

/* Every disk is lost. The machines return with their names, and nobody asks for the volume. */
static void restore_brings_data_back(void)
{
    nodes_add(false);
    struct app app = {.primary = WORKER, .secondary = WORKER2};
    restart_with_config(NODE1, PASSPHRASE);
    const char *rows = back_up_and_stop(&app);
    UNTIL(owner_run_at(NODE1->id, "backup " BACKUP_FILE, NULL));
    lose_both_copies(&app);
    volumes_allow_restore("data-db-0", "volumes");
    replace_control_plane();
    machine_power_on(WORKER2);
    WITHIN(90, machine_is_ready(WORKER2));
    THROUGHOUT(200, owner_is_gone(RESTORE)); /* the other machine may still have the data */
    machine_power_on(WORKER);
    WITHIN(200, matches(field(RESTORE, "status"), "Succeeded"));
    EXPECT(equals(field(app.record, "status.primary"), WORKER->name)); /* it has made the backup */
    EXPECT(app_has_file(&app, "rows", rows));
    scale(&app, 1);
    WITHIN(90, app_is_healthy(&app) ?: unless(app_is_paused(&app), "it does not write"));
}

/* The backup has the volume's record, and no node has created a copy. */
static void restore_during_creation(struct app *app)
{
    restart_with_config(NODE1, PASSPHRASE);
    EACH_NODE (m)
        cordon(m, m != app->primary && m != app->secondary);
    machine_power_off(app->primary);
    machine_power_off(app->secondary);
    app_create(app);
    WITHIN(5, matches(field(REPLICATED_VOLUMES_PATH, "items"), REPLICATED_PROVISIONING));
    UNTIL(owner_run_at(NODE1->id, "backup " BACKUP_FILE, NULL));
    replace_control_plane();
    machine_power_on(app->primary);
    machine_power_on(app->secondary);
}

static void restore_during_clone(void)
{
    nodes_add(false);
    struct app app = {.claim_spec = CLONE_OF_LOCAL, .primary = WORKER, .secondary = WORKER2};
    create_local_volume();
    restore_during_creation(&app);
    WITHIN(120, equals(field(app_claim_path(&app), "status.phase"), "Bound"));
    app_await(&app);
    EXPECT(app_has_file(&app, "table", "old"));
}

/* The record cannot tell whether the volume has had data since the backup. */
static void restore_during_provisioning(void)
{
    nodes_add(false);
    struct app app = {.primary = WORKER, .secondary = WORKER2};
    restore_during_creation(&app);
    WITHIN(120, matches(events_of("data-db-0"), "delete the claim"));
    EXPECT(owner_delete(app_path(&app)) ?: owner_delete(app_claim_path(&app)));
    WITHIN(60, owner_is_gone(app_claim_path(&app))
                   ?: equals_number(
                          json_count(json_get(fetch("/api/v1/persistentvolumes"), "items")), 0));
    app_start(&app);
}

/* DRBD refuses a peer that is smaller, and the restored record has the former size. */
static void restore_before_expansion(void)
{
    nodes_add(false);
    struct app app = {.primary = WORKER, .secondary = WORKER2};
    restart_with_config(NODE1, PASSPHRASE);
    app_start(&app);
    UNTIL(owner_run_at(NODE1->id, "backup " BACKUP_FILE, NULL));
    EXPECT(owner_patch(app_claim_path(&app),
                       "{\"spec\":{\"resources\":{\"requests\":{\"storage\":\"8Gi\"}}}}"));
    WITHIN(20, equals(field(app_claim_path(&app), "status.capacity.storage"), "8Gi"));
    WITHIN(20, app_is_healthy(&app));
    replace_control_plane();
    WITHIN(200, app_is_healthy(&app));
    WITHIN(20, equals_number(json_path_i64(fetch(app.record), "spec.deviceBytes", 0),
                             replicated_device_bytes(8 * GIB)));
    lose_copy(&app, WORKER2);
    machine_power_on(WORKER2);
    WITHIN(400, app_is_healthy(&app) ?: equals_number(app.volume->full_syncs, 1));
    EXPECT(equals_number(replicas_device_bytes(WORKER2->id, app.volume->name),
                         replicated_device_bytes(8 * GIB)));
}

/* The survivor has missed the failover. */
static void quorum_recovery(void)
{
    nodes_add(false);
    struct app app = {.primary = WORKER, .secondary = WORKER2};
    app_start(&app);
    struct machine *survivor = follower(NULL);
    machine_power_off(survivor);
    task_sleep(20 * SECOND);
    fail_over(&app);
    machine_power_off(WORKER2);
    EACH_MEMBER (m)
        if (m != survivor)
            lose(m);
    machine_power_on(survivor);
    machine_power_on(WORKER);
    UNTIL(nodes_recover(survivor));
    WITHIN(90, machine_is_ready(WORKER));
    WITHIN(90, app_has_phase(&app, REPLICATED_WAITING));
    THROUGHOUT(200, app_is_paused(&app));
    machine_power_on(WORKER2);
    WITHIN(90, app_is_healthy(&app) ?: unless(app_is_paused(&app), "it does not write"));
}

const struct scenario replicated_operation_scenarios[] = {
    {"replicated/provisioning", FOUR_NODES, provisioning},
    {"replicated/too-few-nodes", ONE_NODE, too_few_nodes},
    {"replicated/too-little-space", ONE_NODE, too_little_space},
    {"replicated/retained-takes-room", ONE_NODE, retained_takes_room},
    {"replicated/idle", FOUR_NODES, idle},
    {"replicated/unused", FOUR_NODES, unused},
    {"replicated/drain", FOUR_NODES, drain},
    {"replicated/node-deleted", FOUR_NODES, node_deleted},
    {"replicated/upgrade-waits", FOUR_NODES, upgrade_waits},
    {"replicated/upgrade-without-repair", FOUR_NODES, upgrade_without_repair},
    {"replicated/upgrade-all", FOUR_NODES, upgrade_all},
    {"replicated/reset-refuses", FOUR_NODES, reset_refuses},
    {"replicated/reset-waits", FOUR_NODES, reset_waits},
    {"replicated/expansion", FOUR_NODES, expansion},
    {"replicated/restore-grows", FOUR_NODES, restore_grows},
    {"replicated/both-copies-lost", FOUR_NODES, both_copies_lost},
    {"replicated/restore-given-up", FOUR_NODES, restore_given_up},
    {"replicated/convert", FOUR_NODES, convert},
    {"replicated/source-moves", FOUR_NODES, source_moves},
    {"replicated/restore-in-place", FOUR_NODES, restore_in_place},
    {"replicated/restore-changes-nothing", FOUR_NODES, restore_changes_nothing},
    {"replicated/restore-from-backup", FOUR_NODES, restore_from_backup},
    {"replicated/restore-brings-data-back", FOUR_NODES, restore_brings_data_back},
    {"replicated/restore-during-clone", FOUR_NODES, restore_during_clone},
    {"replicated/restore-during-provisioning", FOUR_NODES, restore_during_provisioning},
    {"replicated/restore-before-expansion", FOUR_NODES, restore_before_expansion},
    {"replicated/quorum-recovery", FOUR_NODES, quorum_recovery},
    {0},
};
