/* Restores after the loss of the control plane, and in place with each kind of workload. */
#include "lib/codec/time.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/scenarios/observe.h"

#define PASSPHRASE "backup: {passphrase: correct horse battery}\n"
#define FILE_NAME  "/tmp/cluster.backup"
#define LATER      CORE_API "/configmaps/later"
#define BATCH_API  "/apis/batch/v1/namespaces/default"

static const char *container_id(const struct machine *m, const char *pod)
{
    const struct fake_container *c = container_of(m, pod);
    return c && !c->stopping ? sim_text("%s", c->id) : "none";
}

/* ---- into a new cluster ---- */

static const char *bob_gets(const struct machine *m, int status)
{
    struct world_api *api = world_api_open(m->id, world_read(WORKSTATION, "/tmp/bob"), NULL);
    const struct response r = world_request(api, "GET", "/api", NULL);
    world_api_close(api);
    return equals_number(r.status, status);
}

static void revoke_bob(const struct machine *m)
{
    UNTIL(owner_apply(MACHINE_API "/certificaterevocations/bob",
                      "apiVersion: " MACHINE_VERSION "\nkind: CertificateRevocation\n"
                      "metadata: {name: bob}\nspec: {user: bob}"));
    WITHIN(10, bob_gets(m, 401));
}

static void lose_control_plane(void)
{
    EACH_MEMBER (m) {
        m->joined = false;
        machine_power_off(m);
        machine_wipe(m);
        machine_power_on(m);
    }
}

static void restore_on(struct machine *m)
{
    world_write(m->id, CONFIG_FILE, str_of(sim_text("name: %s\n" PASSPHRASE, m->name)));
    world_write(m->id, FILE_NAME, world_read(WORKSTATION, FILE_NAME));
    world_write(m->id, DATA_DIR "/empty", STR("")); /* creates the directory */
    world_remove(m->id, DATA_DIR "/empty");
    const struct command_result r = world_run(
        m->id,
        ARGV("keelson", "restore", FILE_NAME, "--data", DATA_DIR, "--config", CONFIG_FILE, "--yes"),
        NULL, 60);
    EXPECT(equals(r.err, "") ?: matches(r.out, "revoked after the backup work again"));
    m->joined = true;
    machine_restart_service(m);
}

/* The worker and the owner's kubeconfig outlive it, because an encrypted backup has the keys. */
static void lost_control_plane(void)
{
    struct machine *first = &machines[sim_below(3)];
    restart_with_config(NODE1, PASSPHRASE);
    pod_start("old", WORKER, "", "");
    const char *old = container_id(WORKER, "old");
    UNTIL(owner_run("access issue bob --out /tmp/bob"));
    UNTIL(owner_run_at(NODE1->id, "backup " FILE_NAME, NULL));
    revoke_bob(NODE1);
    UNTIL(owner_apply(LATER, "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: later}"));
    pod_start("new", WORKER, "", "");

    lose_control_plane();
    task_sleep(sim_below(2) ? 0 : 600 * SECOND);
    restore_on(first);
    WITHIN(60, machine_is_ready(first) ?: machine_is_ready(WORKER));
    EXPECT(owner_is_gone(LATER) ?: bob_gets(first, 200));
    EXPECT(equals_number(log_count(first, "revoked after the backup work again"), 1));
    revoke_bob(first);
    WITHIN(90, equals(container_id(WORKER, "new"), "none"));

    nodes_add(true);
    nodes_add(true);
    WITHIN(180, machines_converged() ?: pods_converged() ?: owner_run("health"));
    EXPECT(equals(container_id(WORKER, "old"), old));
    EACH_MEMBER (m)
        EXPECT(bob_gets(m, 401));
}

/* ---- in place ---- */

static const char *pod_template(const char *name, const char *arguments, const char *restart_policy)
{
    return sim_text("template: {metadata: {labels: {app: %s}}, spec: {restartPolicy: %s,\n"
                    "  containers: [{name: main, image: \"app:1\", args: [%s]}]}}",
                    name, restart_policy, arguments);
}

static void apply_app(const char *kind, const char *resource, const char *name, int stop_ms)
{
    EXPECT(owner_apply(sim_text(APPS_API "/%s/%s", resource, name),
                       sim_text("apiVersion: apps/v1\nkind: %s\nmetadata: {name: %s}\n"
                                "spec: {selector: {matchLabels: {app: %s}}, %s}",
                                kind, name, name,
                                pod_template(name, sim_text("stop=%d", stop_ms), "Always"))));
    task_sleep(5 * SECOND);
}

static void apply_job(const char *name, const char *arguments)
{
    EXPECT(owner_apply(sim_text(BATCH_API "/jobs/%s", name),
                       sim_text("apiVersion: batch/v1\nkind: Job\nmetadata: {name: %s}\nspec: {%s}",
                                name, pod_template(name, arguments, "Never"))));
}

/* Each kind has one whose pods are replaced since the backup, and one that is changed. */
static const struct app {
    const char *kind, *resource, *same, *changed;
} apps[] = {
    {"Deployment", "deployments", "same-deployment", "changed-deployment"},
    {"DaemonSet", "daemonsets", "same-daemon", "changed-daemon"},
    {"StatefulSet", "statefulsets", "same-set", "changed-set"},
};

static void create_workloads(void)
{
    for (const struct app *a = apps; a < apps + COUNT(apps); a++) {
        apply_app(a->kind, a->resource, a->same, 100);
        apply_app(a->kind, a->resource, a->changed, 100);
    }
    EXPECT(owner_apply(BATCH_API "/cronjobs/cron",
                       sim_text("apiVersion: batch/v1\nkind: CronJob\nmetadata: {name: cron}\n"
                                "spec: {schedule: '@every 1m', concurrencyPolicy: Forbid,\n"
                                "  jobTemplate: {spec: {%s}}}",
                                pod_template("cron", "", "Never"))));
    apply_job("long", "");
    apply_job("short", "exit=30000");
    pod_start("bare", NODE1, "", "");
    pod_start("deleted", NODE1, "", "");
}

static void change_workloads(void)
{
    for (const struct app *a = apps; a < apps + COUNT(apps); a++) {
        apply_app(a->kind, a->resource, a->same, 200);
        apply_app(a->kind, a->resource, a->same, 100);
        apply_app(a->kind, a->resource, a->changed, 200);
    }
    apply_app("DaemonSet", "daemonsets", "newer", 100);
    EXPECT(owner_delete(pod_path("deleted")));
    WITHIN(120, equals(condition(BATCH_API "/jobs/short", "Complete"), "True")
                    ?: unless(container_of(NODE1, "cron"), "the CronJob has not run"));
}

static void check_dry_run(void)
{
    const char *output;
    EXPECT(owner_run_at(NODE1->id, "restore --in-place --dry-run " FILE_NAME, &output));
    for (const struct app *a = apps; a < apps + COUNT(apps); a++)
        EXPECT(matches(output,
                       sim_text("%s default/%s: [^\n]*pods are replaced", a->kind, a->changed)));
    EXPECT(matches(output, "DaemonSet default/newer: stops"));
    EXPECT(matches(output, "Job default/short: [^\n]*runs again"));
    EXPECT(lacks(output, "/same") ?: lacks(output, "/cron") ?: lacks(output, "/long") ?: lacks(output, "/bare"));
}

static const char *unchanged_containers(void)
{
    static const char *const pods[] = {
        "same-deployment", "same-daemon", "same-set", "cron", "long", "bare"};
    const char *text = "";
    for (size_t i = 0; i < COUNT(pods); i++)
        text = sim_text("%s %s=%s", text, pods[i], container_id(NODE1, pods[i]));
    return text;
}

static const char *runs_as_in_backup(void)
{
    for (const struct app *a = apps; a < apps + COUNT(apps); a++) {
        const struct fake_container *c = container_of(NODE1, a->changed);
        if (!c || c->program.stop_ms != 100)
            return sim_text("%s has not rolled back", a->changed);
    }
    return unless(container_of(NODE1, "short") && container_of(NODE1, "deleted") &&
                      !container_of(NODE1, "newer"),
                  "a pod is not back, or has not stopped");
}

static void workloads_in_place(void)
{
    create_workloads();
    EXPECT(owner_run("backup --plain " FILE_NAME));
    change_workloads();
    const char *before = unchanged_containers();
    EXPECT(lacks(before, "none"));
    check_dry_run();
    EXPECT(owner_run("restore --in-place --yes " FILE_NAME));
    WITHIN(60, runs_as_in_backup());
    THROUGHOUT(120, equals(unchanged_containers(), before));
    WITHIN(10, pods_converged());
    EXPECT(equals(condition(BATCH_API "/jobs/short", "Complete"), "True"));
    EXPECT(equals_number(json_count(json_get(fetch(BATCH_API "/jobs"), "items")), 3));
}

/* A script runs its next command at once. */
static void ready_when_restored(void)
{
    UNTIL(owner_run("backup --plain " FILE_NAME));
    EACH_MEMBER (m) {
        EXPECT(owner_run_at(m->id, "restore --in-place --yes " FILE_NAME, NULL));
        EXPECT(owner_failure(m->name, world_request(owner_api(m->id), "GET", "/readyz", NULL)));
    }
}

/* ---- the names of scheduled files ---- */

static int64_t seconds_until_file(const char *path)
{
    return (time_text_ms(str_of(field(path, "status.time")), 0) -
            time_text_ms(str_of(field(path, "metadata.creationTimestamp")), 0)) /
           1000;
}

static void late_file(void)
{
    static const char path[] = MACHINE_API "/backups/late";
    EXPECT(owner_apply(path,
                       "apiVersion: " MACHINE_VERSION "\nkind: Backup\nmetadata: {name: late}\n"
                       "spec: {plain: true, schedule: '@every 200s', suspend: true}"));
    task_sleep(300 * SECOND);
    EXPECT(owner_patch(path, "{\"spec\":{\"suspend\":false}}"));
    WITHIN(10, equals(field(path, "status.phase"), "Ready"));
    EXPECT(
        unless(seconds_until_file(path) >= 300, "it is named after the time that it has missed"));
    WITHIN(110, equals_number(seconds_until_file(path), 400));
}

const struct scenario restore_scenarios[] = {
    {"restore/lost-control-plane", FOUR_NODES, lost_control_plane},
    {"restore/workloads", ONE_NODE, workloads_in_place},
    {"restore/ready", FOUR_NODES, ready_when_restored},
    {"restore/late-file", ONE_NODE, late_file},
    {0},
};
