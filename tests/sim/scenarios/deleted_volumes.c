/* Deleted local volumes: their day, their return, and what shortens it. */
#include "kube/volume/storage.h"
#include "tests/sim/cluster/volumes.h"
#include "tests/sim/scenarios/observe.h"

#define BACKUP_FILE "/tmp/cluster.backup"
#define SHOP        "/api/v1/namespaces/shop"
#define SET         "/apis/apps/v1/namespaces/shop/statefulsets/db"
#define CLAIM       SHOP "/persistentvolumeclaims/data-db-0"
#define ADMISSION   "/apis/admissionregistration.k8s.io/v1"
#define CLASS       "/apis/storage.k8s.io/v1/storageclasses/local"

enum { HOUR_S = 3600 };

static const char *volume_path(const char *name, const char *suffix)
{
    return sim_text(DATA_DIR "/volumes/%s%s", name, suffix);
}

static const char *has_rows(const char *name, const char *suffix)
{
    return unless(
        str_is(world_read(NODE1->id, sim_text("%s/table", volume_path(name, suffix))), name),
        "%s%s lacks its rows", name, suffix);
}

static const char *has_left_nothing(const char *name)
{
    for (const char *const *entry = world_list(NODE1->id, DATA_DIR "/volumes"); *entry; entry++)
        if (strstr(*entry, name))
            return sim_text("%s exists", *entry);
    return NULL;
}

static const char *runs_on(const char *name)
{
    const struct fake_container *c = container_of(NODE1, "db-0");
    return c && !c->stopping ? matches(c->pod->volume, name) : "db-0 does not run";
}

/* Returns the name of its volume, which is also the content of its file. */
static const char *create_shop(void)
{
    volumes_allow_deletion("db-0", true);
    UNTIL(owner_apply(SHOP, "apiVersion: v1\nkind: Namespace\nmetadata: {name: shop}"));
    UNTIL(owner_apply(SET, "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: db}\n"
                           "spec: {selector: {matchLabels: {app: db}},\n"
                           "  template: {metadata: {labels: {app: db}}, spec: {containers:\n"
                           "    [{name: main, image: \"app:1\",\n"
                           "      volumeMounts: [{name: data, mountPath: /data}]}]}},\n"
                           "  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes:\n"
                           "    [ReadWriteOnce], resources: {requests: {storage: 8Mi}}}}]}"));
    WITHIN(30, runs_on("pvc-"));
    const char *name = field(CLAIM, "spec.volumeName");
    const char *rows = sim_text("%s/table", volume_path(name, ""));
    EXPECT(unless(!world_read(NODE1->id, rows).n, "a new claim has old data"));
    world_write(NODE1->id, rows, str_of(name));
    return name;
}

static const char *is_gone(const char *name)
{
    return owner_is_gone(SHOP) ?: owner_is_gone(sim_text("/api/v1/persistentvolumes/%s", name));
}

static const char *delete_shop(const char *name)
{
    UNTIL(owner_delete(SHOP));
    WITHIN(90, is_gone(name));
    return name;
}

static const char *is_listed(const char *name)
{
    return matches(field(machine_node_path(NODE1), "metadata.annotations"), name);
}

static void pass_hours(int hours)
{
    world_skip((hours * HOUR_S - 40) * SECOND);
    task_sleep(40 * SECOND);
}

static void power_cycle(void)
{
    machine_power_off(NODE1);
    machine_power_on(NODE1);
    WITHIN(90, machine_is_ready(NODE1));
}

static void kept_for_a_day(void)
{
    const char *name = create_shop();
    world_write(NODE1->id, volume_path(name, "+import/table"), STR("half of a restore"));
    delete_shop(name);
    EXPECT(has_rows(name, "+deleted") ?: is_listed(name));
    pass_hours(23);
    world_skip((HOUR_S - 120) * SECOND);
    THROUGHOUT(100, has_rows(name, "+deleted"));
    WITHIN(50, has_left_nothing(name));
    EXPECT(unless(is_listed(name), "it is still listed"));
}

/* A reboot adds at most an hour, and the date does not matter. */
static void wrong_clock(void)
{
    const char *name = delete_shop(create_shop());
    world_clock_error(NODE1->id, 72LL * HOUR_S * SECOND);
    pass_hours(12);
    task_sleep(60 * SECOND);
    power_cycle();
    pass_hours(11);
    EXPECT(has_rows(name, "+deleted"));
    world_clock_error(NODE1->id, 0);
    pass_hours(2);
    WITHIN(40, has_left_nothing(name));
}

/* The ledger of volumes.h checks the data at the moment that the container starts. */
static void restore(const char *command, const char *name)
{
    const char *output;
    EXPECT(owner_run_at(NODE1->id, sim_text("%s --dry-run", command), &output));
    EXPECT(matches(output, sim_text("%s[^\n]*node has kept the data", name)));
    EXPECT(has_rows(name, "+deleted"));
    EXPECT(owner_run(command));
    WITHIN(90, runs_on(name));
    EXPECT(has_rows(name, ""));
}

static void restored_by(const char *command)
{
    const char *name = create_shop();
    EXPECT(owner_run("backup --plain " BACKUP_FILE));
    delete_shop(name);
    restore(command, name);
    pass_hours(25);
    EXPECT(has_rows(name, "") ?: unless(is_listed(name), "it is still listed"));
    delete_shop(name);
    EXPECT(has_rows(name, "+deleted"));
}

static void restored_in_place(void)
{
    restored_by("restore --in-place --yes " BACKUP_FILE);
}

static void restored_with_its_namespace(void)
{
    restored_by("objects restore -n shop --file " BACKUP_FILE);
}

static void replaces_a_newer_claim(void)
{
    const char *name = create_shop();
    EXPECT(owner_run("backup --plain " BACKUP_FILE));
    delete_shop(name);
    const char *newer = create_shop();
    restore("restore --in-place --yes " BACKUP_FILE, name);
    EXPECT(has_rows(newer, ""));
}

static void dry_runs_after_the_day(void)
{
    const char *output, *name = create_shop();
    EXPECT(owner_run("backup --plain " BACKUP_FILE));
    delete_shop(name);
    pass_hours(25);
    EXPECT(owner_run_at(NODE1->id, "restore --in-place --dry-run " BACKUP_FILE, &output));
    EXPECT(matches(output, "its data may be gone"));
    EXPECT(unless(owner_run("objects restore -n shop --dry-run --file " BACKUP_FILE),
                  "the dry run has succeeded"));
}

/* The power fails in one of the syncs, each of which takes half a second. */
static void cut_after(const char *name, const char *suffix, bool exists)
{
    const char *rows = sim_text("%s/table", volume_path(name, suffix));
    world_disk_delay(NODE1->id, 500 * MS);
    for (int i = 0; (world_read(NODE1->id, rows).n > 0) != exists; i++) {
        EXPECT(unless(i < 1200, "%s has not changed", rows));
        task_sleep(100 * MS);
    }
    task_sleep((int64_t)sim_below(2000) * MS);
    world_disk_delay(NODE1->id, 0);
    power_cycle();
}

static void power_cuts(void)
{
    const char *name = create_shop();
    EXPECT(owner_run("backup --plain " BACKUP_FILE));
    UNTIL(owner_delete(SHOP));
    cut_after(name, "+deleted", true);
    WITHIN(90, is_gone(name));
    EXPECT(has_rows(name, "+deleted") ?: is_listed("data-db-0"));

    EXPECT(owner_run("objects restore -n shop pvc/data-db-0 --file " BACKUP_FILE));
    cut_after(name, "", true);
    WITHIN(30, has_rows(name, ""));

    delete_shop(name);
    pass_hours(23);
    world_skip((HOUR_S - 60) * SECOND);
    cut_after(name, "+deleted", false);
    pass_hours(2);
    WITHIN(40, has_left_nothing(name));
}

static void purged_before_an_eviction(void)
{
    restart_with_config(NODE1, "pods: {eviction: {hard: {nodefs.inodesFree: 50%}}}");
    const char *older = delete_shop(create_shop()), *newer = delete_shop(create_shop());
    pod_start("many", NODE1, "", "");
    power_cycle();
    WITHIN(60, unless(container_of(NODE1, "many"), "it does not run"));
    container_of(NODE1, "many")->pod->usage.inodes = WORLD_INODES / 2;
    world_use_inodes(NODE1->id, WORLD_INODES / 2 + 1);
    WITHIN(12, has_left_nothing(older));
    EXPECT(has_rows(newer, "+deleted"));
    WITHIN(12, has_left_nothing(newer));
    EXPECT(equals(field(pod_path("many"), "status.phase"), "Running"));
    EXPECT(matches(events_of("node1"), "DeletedVolumePurged [^\n]*shop/data-db-0"));
    WITHIN(45, equals(field(pod_path("many"), "status.reason"), "Evicted"));
}

static void keep_deleted(const char *value)
{
    UNTIL(owner_apply(CLASS, sim_text("apiVersion: storage.k8s.io/v1\nkind: StorageClass\n"
                                      "metadata: {name: local, annotations:\n"
                                      "  {machine.keelson.dev/keep-deleted: \"%s\"}}",
                                      value)));
}

/* The class also decides for the volumes that it has already. */
static void turned_off_and_on(void)
{
    const char *name = create_shop();
    keep_deleted("false");
    EXPECT(has_left_nothing(delete_shop(name)));
    name = create_shop();
    keep_deleted("true");
    EXPECT(has_rows(delete_shop(name), "+deleted"));
}

/* Without the annotation, backups skip the volume, and a lost directory is replaced silently. */
static void marked_after_an_outage(void)
{
    const char *binding = ADMISSION "/validatingadmissionpolicybindings/it";
    EXPECT(owner_apply(
        ADMISSION "/validatingadmissionpolicies/it",
        "apiVersion: admissionregistration.k8s.io/v1\nkind: ValidatingAdmissionPolicy\n"
        "metadata: {name: it}\nspec: {matchConstraints: {resourceRules: [{apiGroups: [\"\"],\n"
        "  apiVersions: [v1], operations: [UPDATE], resources: [persistentvolumes]}]},\n"
        "  validations: [{expression: \"!('" STORAGE_LOCAL_MADE
        "' in object.metadata.annotations)\"}]}"));
    EXPECT(owner_apply(binding, "apiVersion: admissionregistration.k8s.io/v1\n"
                                "kind: ValidatingAdmissionPolicyBinding\nmetadata: {name: it}\n"
                                "spec: {policyName: it, validationActions: [Deny]}"));
    const char *path = sim_text("/api/v1/persistentvolumes/%s", create_shop());
    THROUGHOUT(12, lacks(field(path, "metadata.annotations"), STORAGE_LOCAL_MADE));
    EXPECT(owner_delete(binding));
    WITHIN(7, matches(field(path, "metadata.annotations"), STORAGE_LOCAL_MADE));
}

const struct scenario deleted_volume_scenarios[] = {
    {"deleted-volume/day", ONE_NODE, kept_for_a_day},
    {"deleted-volume/clock", ONE_NODE, wrong_clock},
    {"deleted-volume/in-place", ONE_NODE, restored_in_place},
    {"deleted-volume/namespace", ONE_NODE, restored_with_its_namespace},
    {"deleted-volume/newer-claim", ONE_NODE, replaces_a_newer_claim},
    {"deleted-volume/too-late", ONE_NODE, dry_runs_after_the_day},
    {"deleted-volume/power", ONE_NODE, power_cuts},
    {"deleted-volume/pressure", ONE_NODE, purged_before_an_eviction},
    {"deleted-volume/class", ONE_NODE, turned_off_and_on},
    {"deleted-volume/marked", ONE_NODE, marked_after_an_outage},
    {0},
};
