/* The order of an Upgrade, how it ends, and what it leaves behind. */
#include <signal.h>

#include "lib/codec/json_format.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/scenarios/upgrading.h"

#define IT upgrading_path("it")

static int upgrade_backups(void)
{
    int count = 0;
    JSON_EACH (backup, json_get(fetch(MACHINE_API "/backups"), "items"))
        count += str_starts(str_of(name_of(backup)), STR("upgrade-"));
    return count;
}

/* Staging, the backup, the control plane, and then the workers, two at a time. */
static void order(void)
{
    upgrading_begin(3);
    EXPECT(owner_patch(machine_node_path(WORKER3), "{\"spec\":{\"unschedulable\":true}}"));
    slots_set_flaw(WORKER3, NEW_RELEASE, RELEASE_UNAVAILABLE);
    upgrading_hold(WORKER, true);
    upgrading_hold(WORKER2, true);
    upgrading_create("it", NEW_RELEASE, "maxUnavailable: \"70%\"");
    const char *staging = "^staging the release on node6; node6: retrying: " CONNECTION_REFUSED;
    WITHIN(STAGING_S, upgrading_is("it", "Progressing", staging, "^(node.=Staged ){5}"));
    THROUGHOUT(10, upgrading_cordoned("node6") ?: equals_number(upgrade_backups(), 0));

    slots_set_flaw(WORKER3, NEW_RELEASE, RELEASE_SOUND);
    WITHIN(STAGING_S + 60, upgrading_nodes("it", "=(Draining|Rebooting)"));
    const char *backup = sim_text(MACHINE_API "/backups/%s", field(IT, "status.backup"));
    EXPECT(equals(field(backup, "status.phase"), "Ready"));
    WITHIN(5, matches(events_of("it"), "BackupTaken [^\n]*clear text"));
    const char *two = "^(node.=Upgraded ){3}node4=Trial node5=Trial node6=Staged$";
    WITHIN(4 * NODE_S, upgrading_is("it", "Progressing", "node4: checking its health", two));
    THROUGHOUT(10, upgrading_nodes("it", two) ?: upgrading_cordoned("node4 node5 node6"));

    upgrading_hold(WORKER, false);
    upgrading_hold(WORKER2, false);
    WITHIN(2 * NODE_S, upgrading_is("it", "Succeeded", NEW_RELEASE, "^(node.=Upgraded ?){6}$"));
    EXPECT(upgrading_cordoned("node6") ?: equals(condition(IT, "Complete"), "True"));
    JSON_EACH (entry, json_path(fetch(IT), "status.nodes"))
        EXPECT(equals(json_path_cstr(entry, "previousVersion"), OLD_RELEASE));
    EACH_NODE (m)
        EXPECT(equals(slots_version(m), NEW_RELEASE));
    WITHIN(5, upgrading_left_no_request());
}

static void refused(void)
{
    upgrading_begin(1);
    slots_set_flaw(WORKER, NEW_RELEASE, RELEASE_REFUSED);
    upgrading_create("it", NEW_RELEASE, "");
    WITHIN(STAGING_S, upgrading_is("it", "Failed", "^node4: refused the release: " BAD_SIGNATURE,
                                   "^(node.=Pending ){3}node4=Refused$"));
    WITHIN(5, matches(events_of("it"), "NodeRefused [^\n]*" BAD_SIGNATURE));
    WITHIN(5, upgrading_left_no_request());
    EXPECT(upgrading_cordoned(""));
}

/* The Upgrade stops, and one to the old release undoes it. */
static void rolled_back(void)
{
    upgrading_begin(3);
    upgrading_hold(WORKER2, true);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS "trialSeconds: 60");
    WITHIN(STAGING_S + 3 * NODE_S,
           upgrading_is("it", "Failed", "^node5: rolled back: .*a container fails",
                        "^node4=Upgraded node5=RolledBack node6=Pending$"));
    WITHIN(5, matches(events_of("it"), "\nFailed [^\n]*a container fails")
                  ?: upgrading_left_no_request());
    EXPECT(upgrading_cordoned("") ?: equals(slots_version(WORKER3), OLD_RELEASE));
    upgrading_create("back", OLD_RELEASE, "");
    WITHIN(STAGING_S + NODE_S, upgrading_is("back", "Succeeded", "", "^(node.=Upgraded ?){6}$"));
    EACH_NODE (m)
        EXPECT(equals(slots_version(m), OLD_RELEASE));
}

/* The pod passes node4's trial on node5, and fails once node5's drain has moved it back. */
static void strand_pod(bool interrupted)
{
    upgrading_begin(2);
    upgrading_start_fragile();
    slots_set_flaw(WORKER, NEW_RELEASE, RELEASE_BREAKS_POD);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS "trialSeconds: 200");
    WITHIN(STAGING_S + 2 * NODE_S, upgrading_nodes("it", "^node4=Upgraded node5=Trial$"));
    if (interrupted) {
        machine_power_off(WORKER2);
        machine_power_on(WORKER2);
    }
    WITHIN(200 + NODE_S, upgrading_is("it", "Failed", "^node5: rolled back", ""));
    if (interrupted) { /* until the trial would have ended, the pod may only be slow */
        THROUGHOUT(20, upgrading_cordoned("") ?: lacks(events_of("node5"), "PodMovedBack"));
        signal_process(current_leader(), "control", SIGKILL);
    }
    WITHIN(interrupted ? 230 : 30, upgrading_fragile_is_on(WORKER2));
    WITHIN(15, upgrading_cordoned("") ?: upgrading_left_no_request());
    EXPECT(matches(events_of("node5"), "PodMovedBack [^\n]*default/fragile[^\n]*node4"));
    EXPECT(equals(slots_version(WORKER), NEW_RELEASE));
}

static void stranded_pod(void)
{
    strand_pod(false);
}

static void stranded_by_power_cut(void)
{
    strand_pod(true);
}

/* It is on the upgraded node, and never becomes ready. */
static void start_child(const char *name, const char *annotations, const char *restart_policy)
{
    EXPECT(owner_apply(
        pod_path(name),
        sim_text("apiVersion: v1\nkind: Pod\nmetadata: {name: %s, annotations: {%s},\n"
                 "  ownerReferences: [{apiVersion: v1, kind: Pod, name: parent, uid: \"%s\", "
                 "controller: true}]}\n"
                 "spec: {nodeName: node4, restartPolicy: %s, readinessGates: [{conditionType: "
                 "never}],\n  containers: [{name: main, image: \"app:1\"}]}",
                 name, annotations, field(pod_path("parent"), "metadata.uid"), restart_policy)));
}

/* A controller can also have pods that count for no trial. */
static void not_stranded(void)
{
    upgrading_begin(2);
    upgrading_start_pod("parent", WORKER2, NULL, "", "");
    upgrading_hold(WORKER2, true);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS "trialSeconds: 200");
    WITHIN(STAGING_S + 2 * NODE_S, upgrading_nodes("it", "^node4=Upgraded node5=Trial$"));
    start_child("server", "", "Always");
    start_child("task", "", "Never");
    start_child("exempt", "machine.keelson.dev/trial-exempt: \"true\"", "Always");
    WITHIN(200 + NODE_S, upgrading_is("it", "Failed", "^node5: rolled back", ""));
    WITHIN(90, upgrading_cordoned("") ?: upgrading_left_no_request());
    EXPECT(matches(events_of("node5"), "PodMovedBack [^\n]*default/server"));
    EXPECT(equals(field(pod_path("task"), "status.phase"), "Running"));
    EXPECT(equals(field(pod_path("exempt"), "status.phase"), "Running"));
}

static void take_turns(void)
{
    upgrading_begin(2);
    upgrading_start_pod("db", WORKER2, "Set", "", "");
    upgrading_protect("db", 1, 1);
    upgrading_hold(WORKER, true);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(STAGING_S + NODE_S, upgrading_nodes("it", "node4=Trial"));
    upgrading_create("another", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(2, upgrading_is("another", "Pending", "^waiting for Upgrade it$", ""));
    EXPECT(owner_delete(IT));
    THROUGHOUT(5, upgrading_nodes("it", "node4=Trial"));
    upgrading_hold(WORKER, false);
    WITHIN(60, owner_is_gone(IT));
    WITHIN(STAGING_S,
           upgrading_is("another", "Progressing", "keep-db", "node4=Upgraded node5=Draining"));
    EXPECT(upgrading_cordoned("node5") ?: owner_delete(upgrading_path("another")));
    WITHIN(2, owner_is_gone(upgrading_path("another")));
    EXPECT(upgrading_cordoned(""));
}

/* No controller sees the deletion coming. */
static void deleted_by_force(void)
{
    upgrading_begin(1);
    upgrading_start_pod("db", WORKER, "Set", "", "");
    upgrading_protect("db", 1, 1);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(STAGING_S, upgrading_is("it", "Progressing", "keep-db", "node4=Draining"));
    signal_process(current_leader(), "control", SIGKILL);
    WITHIN(30, owner_patch(IT, "{\"metadata\":{\"finalizers\":null}}") ?: owner_delete(IT));
    WITHIN(15, upgrading_cordoned("") ?: upgrading_left_no_request());
}

static const char *worker_field(const char *path)
{
    return field(MACHINE_API "/nodemachines/node4", path);
}

/* A node is uncordoned for its workloads, and rolls back if they are not ready in time. */
static void await_workloads(bool deleted)
{
    upgrading_begin(1);
    deployment_start("db", 1,
                     "args: [ready=50000], readinessProbe: {exec: {command: [ready]}, "
                     "periodSeconds: 5}",
                     "nodeSelector: {kubernetes.io/hostname: node4}");
    upgrading_hold(WORKER, true);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS "trialSeconds: 60");
    WITHIN(STAGING_S + NODE_S,
           upgrading_is("it", "Progressing", "a container fails", "node4=Trial"));
    EXPECT(upgrading_cordoned("node4") ?: matches(worker_field("spec.trial.workloads"), "\"db"));
    if (deleted)
        EXPECT(owner_delete(IT));
    else
        upgrading_change("it", "{\"paused\":true}");
    upgrading_hold(WORKER, false);
    WITHIN(60, matches(worker_field("spec.trial.verdict.message"), "default/db"));
    WITHIN(2, upgrading_cordoned(""));
    if (deleted) {
        WITHIN(60 + NODE_S, owner_is_gone(IT));
    } else {
        WITHIN(60 + NODE_S, upgrading_is("it", "Failed", "default/db.*trial-exempt=true", ""));
        WITHIN(5, matches(events_of("it"), "NodeRolledBack [^\n]*default/db"));
        EXPECT(matches(worker_field("status.release.reason"), "^WorkloadNotReady"));
    }
    EXPECT(equals(slots_version(WORKER), OLD_RELEASE));
    WITHIN(15, lacks(worker_field("spec"), "\"trial\""));
}

static void paused_on_trial(void)
{
    await_workloads(false);
}

static void deleted_on_trial(void)
{
    await_workloads(true);
}

/* ---- nodes that cannot take part ---- */

static void add_node_without_agent(const char *name, const char *runtime)
{
    const char *node = json_format_arena(
        &sim.arena,
        "{\"metadata\":{\"name\":\"%s\"},\"status\":{\"nodeInfo\":{\"containerRuntimeVersion\":"
        "\"%s\"}}}",
        name, runtime);
    EXPECT(owner_failure(name, owner_request("POST", "/api/v1/nodes", node)));
}

static const char *node_message(const char *name, const char *pattern)
{
    JSON_EACH (entry, json_path(fetch(IT), "status.nodes"))
        if (cstr_eq(json_path_cstr(entry, "name"), name))
            return matches(json_path_cstr(entry, "message"), pattern);
    return sim_text("the Upgrade has no entry for %s", name);
}

static void skipped_nodes(void)
{
    upgrading_begin(2);
    world_remove(WORKER2->id, BOOTED_RELEASE_FILE);
    machine_restart_service(WORKER2);
    WITHIN(30, equals(field(MACHINE_API "/nodemachines/node5", "status.appliance"), "false"));
    add_node_without_agent("flashed", sim_text("keelson://%s", OLD_RELEASE));
    add_node_without_agent("kubeadm", "containerd://2.0.0");
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(STAGING_S + NODE_S,
           upgrading_is("it", "Succeeded", "skipped flashed, kubeadm, node5$",
                        "^flashed=Skipped kubeadm=Skipped node4=Upgraded node5=Skipped$"));
    EXPECT(node_message("flashed", "keelson migrate") ?: node_message("node5", "Linux host"));
    EXPECT(node_message("kubeadm", "another kubelet"));
    EACH_NODE (m)
        EXPECT(m == WORKER ? NULL
                           : equals(field(sim_text(MACHINE_API "/nodemachines/%s", m->name),
                                          "status.release"),
                                    ""));
}

/* One is off, one is deleted on trial, and one joins late. */
static void nodes_come_and_go(void)
{
    upgrading_begin(2);
    machine_power_off(WORKER2);
    WITHIN(70, equals(condition(machine_node_path(WORKER2), "Ready"), "Unknown"));
    upgrading_hold(WORKER, true);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(STAGING_S, upgrading_is("it", "Progressing", "maxUnavailable is used up by node5",
                                   "^node4=Staged node5=Pending$"));
    EXPECT(node_message("node5", "is not Ready"));
    upgrading_change("it", "{\"maxUnavailable\":2}");
    WITHIN(NODE_S, upgrading_nodes("it", "node4=Trial"));
    nodes_add(false);
    WORKER->joined = false;
    machine_power_off(WORKER);
    EXPECT(owner_delete(machine_node_path(WORKER)));
    WITHIN(STAGING_S + NODE_S, upgrading_is("it", "Progressing", "^node5: is not Ready",
                                            "^node4=Skipped node5=Pending node6=Upgraded$"));
    machine_power_on(WORKER2);
    WITHIN(STAGING_S + NODE_S, upgrading_is("it", "Succeeded", "skipped node4$", "node5=Upgraded"));
}

/* Deleting an Upgrade by force leaves its node on trial. */
static void earlier_trial(void)
{
    upgrading_begin(1);
    upgrading_hold(WORKER, true);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(STAGING_S + NODE_S, upgrading_nodes("it", "node4=Trial"));
    EXPECT(owner_delete(IT) ?: owner_patch(IT, "{\"metadata\":{\"finalizers\":null}}"));
    upgrading_create("next", slots_release(0, 2), ONLY_WORKERS);
    WITHIN(5, upgrading_is("next", "Progressing", "^node4: has not finished an earlier upgrade",
                           "node4=Pending"));
    upgrading_hold(WORKER, false);
    WITHIN(60 + STAGING_S + NODE_S, upgrading_is("next", "Succeeded", "", "node4=Upgraded"));
}

/* The policy covers skipped nodes too. */
static void version_skew(void)
{
    upgrading_create("it", slots_release(2, 0), "");
    WITHIN(2, upgrading_is("it", "Failed", sim_text("^node1 runs %s", OLD_RELEASE), ""));
    add_node_without_agent("flashed", sim_text("keelson://%s", slots_release(-1, 0)));
    upgrading_create("next", slots_release(1, 0), "");
    WITHIN(2, upgrading_is("next", "Failed", "^flashed runs ", ""));
    EXPECT(equals(field(MACHINE_API "/nodemachines/node1", "status.release"), ""));
}

/* ---- backups ---- */

static void encrypted_backup(void)
{
    upgrading_create("it", NEW_RELEASE, "backup: Encrypted");
    const char *waits = "waiting for the failed Backup.*backup.passphrase";
    WITHIN(STAGING_S, upgrading_is("it", "Progressing", waits, "node1=Staged"));
    THROUGHOUT(30, upgrading_nodes("it", "node1=Staged"));
}

static void three_backups_are_kept(void)
{
    const char *first = NULL;
    for (int i = 1; i <= 4; i++) {
        const char *name = owner_new_name("upgrade");
        upgrading_create(name, slots_release(0, i), "");
        WITHIN(STAGING_S, unless(slots_are_switching(NODE1), "node1 does not reboot"));
        WITHIN(NODE_S, unless(!slots_are_switching(NODE1), "node1 is not back"));
        WITHIN(10, upgrading_is(name, "Succeeded", "", ""));
        first = first ?: field(upgrading_path(name), "status.backup");
        EXPECT(equals_number(upgrade_backups(), i < 3 ? i : 3));
    }
    EXPECT(owner_is_gone(sim_text(MACHINE_API "/backups/%s", first)));
}

const struct scenario upgrade_scenarios[] = {
    {"upgrade/order", FOUR_NODES, order},
    {"upgrade/refused", FOUR_NODES, refused},
    {"upgrade/rolled-back", FOUR_NODES, rolled_back},
    {"upgrade/stranded-pod", FOUR_NODES, stranded_pod},
    {"upgrade/stranded-by-power-cut", FOUR_NODES, stranded_by_power_cut},
    {"upgrade/not-stranded", FOUR_NODES, not_stranded},
    {"upgrade/take-turns", FOUR_NODES, take_turns},
    {"upgrade/deleted-by-force", FOUR_NODES, deleted_by_force},
    {"upgrade/paused-on-trial", FOUR_NODES, paused_on_trial},
    {"upgrade/deleted-on-trial", FOUR_NODES, deleted_on_trial},
    {"upgrade/skipped-nodes", FOUR_NODES, skipped_nodes},
    {"upgrade/nodes-come-and-go", FOUR_NODES, nodes_come_and_go},
    {"upgrade/earlier-trial", FOUR_NODES, earlier_trial},
    {"upgrade/version-skew", ONE_NODE, version_skew},
    {"upgrade/encrypted-backup", ONE_NODE, encrypted_backup},
    {"upgrade/three-backups-are-kept", ONE_NODE, three_backups_are_kept},
    {0},
};
