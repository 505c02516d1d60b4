/* Deleted replicated volumes. See docs/storage/deleted-volumes.md. */
#include "kube/volume/replicated.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/cluster/replicated.h"
#include "tests/sim/cluster/volumes.h"
#include "tests/sim/scenarios/replicating.h"

static const char *is_gone(const struct app *app)
{
    return owner_is_gone(sim_text("/api/v1/persistentvolumes/%s", app->volume->name));
}

static void delete_app(struct app *app)
{
    world_write(app->volume->writer, app_file(app, "table"), STR("old"));
    app->volume->deletable = true;
    EXPECT(owner_delete(app_path(app)) ?: owner_delete(app_claim_path(app)));
}

static void undelete(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    const char *name = app.volume->name;
    delete_app(&app);
    WITHIN(20, is_gone(&app) ?: has_no_copy(app.secondary, name));
    EXPECT(unless(replicas_is_kept(name), "no copy is kept"));
    task_sleep((int64_t)sim_below(120 * SECOND));
    EXPECT(owner_run("volume undelete data-db-0"));
    app.volume->deletable = false;
    app.claim_spec = sim_text("volumeName: %s", name);
    app_create(&app);
    WITHIN(20, app_writes_on(&app, WORKER));
    EXPECT(app_has_file(&app, "table", "old"));
    app_expect_recovery(&app);
}

static const char *are_both_kept(const struct app *app, bool wanted)
{
    const char *output = "";
    int count = 0;
    const char *reason = owner_run_at(owner_server(), "volume list", &output);
    for (const char *at = output; (at = strstr(at, app->volume->name)); at++)
        count++;
    return reason ?: unless(count == 2 * wanted, output);
}

/* It is deleted while both nodes are off, so neither has evidence. */
static void keep_both_copies(struct app *app)
{
    app_start(app);
    world_write(app->volume->writer, app_file(app, "table"), STR("old"));
    task_sleep(2 * SECOND);
    machine_power_off(app->primary);
    machine_power_off(app->secondary);
    app->volume->deletable = true;
    UNTIL(owner_delete(app_path(app)) ?: owner_delete(app_claim_path(app)));
    EXPECT(owner_failure(
        "the pod", owner_request("DELETE", CORE_API "/pods/db-0", "{\"gracePeriodSeconds\":0}")));
    WITHIN(60, app_has_phase(app, REPLICATED_DELETED));
    machine_power_on(app->primary);
    machine_power_on(app->secondary);
    WITHIN(90, is_gone(app) ?: are_both_kept(app, true));
}

static void undelete_both_copies(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    keep_both_copies(&app);
    EXPECT(owner_run("volume undelete data-db-0"));
    app.volume->deletable = false;
    app.claim_spec = sim_text("volumeName: %s", app.volume->name);
    app_create(&app);
    app_expect_recovery(&app);
    EXPECT(app_has_file(&app, "table", "old"));
}

/* The power has failed between the rename of the copy and the write of its record. */
static void undelete_without_record(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    const char *name = app.volume->name;
    delete_app(&app);
    WITHIN(20, is_gone(&app) ?: has_no_copy(app.secondary, name));
    machine_power_off(WORKER);
    world_remove(WORKER->id, sim_text(DATA_DIR "/volumes/%s" DELETED_VOLUME_RECORD_SUFFIX, name));
    machine_power_on(WORKER);
    task_sleep(60 * SECOND);
    EXPECT(owner_run("volume undelete data-db-0"));
    app.volume->deletable = false;
    WITHIN(60, app_is_healthy(&app));
    EXPECT(app_has_file(&app, "table", "old"));
}

static void purge_both_copies(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    keep_both_copies(&app);
    EXPECT(owner_run("volume purge data-db-0 --yes"));
    WITHIN(90, are_both_kept(&app, false) ?: owner_is_gone(app.record));
    EXPECT(unless(!replicas_is_kept(app.volume->name), "a copy is still kept"));
}

/* A claim's name also matches the volume that is being deleted, which no node lists yet. */
static void purge_spares_an_older_volume(void)
{
    struct app older = {.primary = WORKER, .secondary = follower(NULL)}, newer = older;
    app_start(&older);
    delete_app(&older);
    WITHIN(20, is_gone(&older));
    volumes_give_up_replicated(older.volume->name); /* the pod may start on an empty one */
    app_start(&newer);
    delete_app(&newer);
    const char *reason =
        owner_run(sim_chance(2) ? "volume purge data-db-0 --yes" : "volume undelete data-db-0");
    EXPECT(unless(reason && strstr(reason, "2 deleted volumes match"), reason ?: "it chose one"));
    EXPECT(unless(replicas_is_kept(older.volume->name), "the older volume is lost"));
}

static void undelete_at_once(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    delete_app(&app);
    EXPECT(owner_run("volume undelete data-db-0"));
    app.volume->deletable = false;
    WITHIN(60, app_is_healthy(&app));
    EXPECT(app_has_file(&app, "table", "old"));
}

/* The owner ends the first command, and the second finds its objects. */
static void undelete_while_node_is_off(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    delete_app(&app);
    WITHIN(20, is_gone(&app) ?: has_no_copy(app.secondary, app.volume->name));
    machine_power_off(WORKER);
    for (int i = 0; i < 2; i++) {
        const char *reason = owner_run(sim_text("volume undelete pv/%s", app.volume->name));
        EXPECT(unless(reason && strstr(reason, "is not Ready"), reason ?: "it succeeded"));
    }
    app.volume->deletable = false;
    machine_power_on(WORKER);
    WITHIN(120, app_is_healthy(&app));
    EXPECT(app_has_file(&app, "table", "old"));
}

static void deletion_leaves_nothing(void)
{
    struct app app = {.primary = WORKER, .secondary = follower(NULL)};
    app_start(&app);
    const bool is_off = sim_chance(2);
    if (is_off)
        machine_power_off(app.secondary);
    delete_app(&app);
    if (is_off) {
        task_sleep(90 * SECOND);
        machine_power_on(app.secondary);
    }
    WITHIN(60, is_gone(&app) ?: has_no_copy(app.secondary, app.volume->name));
    world_skip(25LL * 3600 * SECOND);
    task_sleep(60 * SECOND);
    EACH_NODE (m)
        WITHIN(90,
               has_no_copy(m, app.volume->name)
                   ?: lacks(field(machine_node_path(m), "metadata"), REPLICATED_NODE_HAS_COPIES));
    WITHIN(90, owner_is_gone(app.record)
                   ?: owner_is_gone(sim_text("/api/v1/namespaces/" REPLICATED_SECRET_NAMESPACE
                                             "/secrets/" REPLICATED_SECRET_PREFIX "%s",
                                             app.volume->name)));
}

const struct scenario replicated_deletion_scenarios[] = {
    {"replicated/undelete", FOUR_NODES, undelete},
    {"replicated/undelete-both-copies", FOUR_NODES, undelete_both_copies},
    {"replicated/undelete-without-record", FOUR_NODES, undelete_without_record},
    {"replicated/undelete-at-once", FOUR_NODES, undelete_at_once},
    {"replicated/undelete-node-off", FOUR_NODES, undelete_while_node_is_off},
    {"replicated/purge-older-volume", FOUR_NODES, purge_spares_an_older_volume},
    {"replicated/purge-both-copies", FOUR_NODES, purge_both_copies},
    {"replicated/deletion", FOUR_NODES, deletion_leaves_nothing},
    {0},
};
