/* How an Upgrade drains nodes, and how it counts PodDisruptionBudgets. */
#include "tests/sim/scenarios/upgrading.h"

#define ADMISSION_API "/apis/admissionregistration.k8s.io/v1"

/* The container and the spec of a pod that stays Terminating until it is deleted by force. */
#define STOPS_SLOWLY "args: [stop=3600000]", "terminationGracePeriodSeconds: 3600"
/* The spec of a pod that is Pending for a minute after each start. */
#define STARTS_SLOWLY "initContainers: [{name: init, image: \"app:1\", args: [exit=60000]}]"

static const char *evicted_are(const char *pods)
{
    const char *found = "";
    JSON_EACH (pod, json_get(fetch(CORE_API "/pods"), "items"))
        if (is_deleting(pod))
            found = sim_text("%s%s%s", found, found[0] ? " " : "", name_of(pod));
    return unless(cstr_eq(found, pods), "\"%s\" are evicted instead of \"%s\"", found, pods);
}

static void delete_by_force(const char *pod)
{
    const char *path = sim_text("%s?gracePeriodSeconds=0", pod_path(pod));
    EXPECT(owner_failure(path, owner_request("DELETE", path, NULL)));
}

static const char *drain_waits(const char *message)
{
    return upgrading_is("it", "Progressing", message, "node4=Draining");
}

static const char *is_drained(const struct machine *m)
{
    return upgrading_nodes("it", sim_text("%s=(Rebooting|Trial)", m->name));
}

/* Pods that nothing would move stay, but their budgets count. */
static void paused(void)
{
    upgrading_begin(1);
    upgrading_start_pod("app", WORKER, "Set", STOPS_SLOWLY);
    upgrading_start_pod("db", WORKER, "Set", STOPS_SLOWLY);
    upgrading_start_pod("agent", WORKER, "DaemonSet", "", "");
    upgrading_start_pod("bare", WORKER, NULL, "", "");
    upgrading_protect("db", 1, 1);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    const char *blocked = "cannot evict pod default/db yet \\(pods left: 2\\).*keep-db needs 1 h";
    WITHIN(STAGING_S, drain_waits(blocked));
    THROUGHOUT(10, drain_waits(blocked) ?: evicted_are("app") ?: upgrading_cordoned("node4"));
    upgrading_change("it", "{\"paused\":true}");
    WITHIN(2, upgrading_is("it", "Paused", "", "node4=Staged"));
    EXPECT(upgrading_cordoned(""));

    upgrading_protect("bare", 1, 1);
    EXPECT(owner_delete(upgrading_budget_path("db")));
    upgrading_change("it", "{\"paused\":false}");
    WITHIN(5, drain_waits("keep-bare"));
    EXPECT(owner_delete(upgrading_budget_path("bare")));
    WITHIN(5, drain_waits("to terminate \\(pods left: 2\\)"));
    EXPECT(evicted_are("app db"));
    delete_by_force("app");
    delete_by_force("db");
    WITHIN(2, is_drained(WORKER));
    EXPECT(evicted_are("")
               ?: equals_number(json_count(json_get(fetch(CORE_API "/pods"), "items")), 2));
}

/* The Eviction API lets any Pending pod go, also one that restarts after a power cut. */
static void restarting_pods(void)
{
    upgrading_begin(2);
    upgrading_start_pod("db1", WORKER, "Set", "", STARTS_SLOWLY);
    upgrading_start_pod("db2", WORKER2, "Set", "", STARTS_SLOWLY);
    upgrading_start_pod("app", WORKER, "Set", "", STARTS_SLOWLY);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS "paused: true");
    WITHIN(STAGING_S, upgrading_nodes("it", "node4=Staged node5=Staged"));
    for (struct machine *m = WORKER2; m >= WORKER; m--, task_sleep(10 * SECOND)) {
        machine_power_off(m);
        machine_power_on(m);
    }
    pod_create("db3", WORKER, "", STARTS_SLOWLY); /* it has never run */
    EXPECT(owner_patch(pod_path("db3"),
                       "{\"metadata\":{\"labels\":{\"app\":\"db\"},\"ownerReferences\":[{"
                       "\"apiVersion\":\"a.test/v1\",\"kind\":\"Set\",\"name\":\"it\",\"uid\":"
                       "\"1\",\"controller\":true}]}}"));
    upgrading_protect("db", 1, 0);
    upgrading_protect("app", 1, 0);
    EXPECT(owner_patch(upgrading_budget_path("app"),
                       "{\"spec\":{\"unhealthyPodEvictionPolicy\":\"AlwaysAllow\"}}"));
    upgrading_change("it", "{\"paused\":false}");
    WITHIN(5, drain_waits("cannot evict pod default/db1.*it is restarting.*keep-db needs 1 h"));
    WITHIN(10, owner_is_gone(pod_path("db3")) ?: owner_is_gone(pod_path("app")));
    THROUGHOUT(10, evicted_are("") ?: drain_waits("it is restarting"));
    WITHIN(40, equals(condition(pod_path("db2"), "Ready"), "True"));
    WITHIN(5, owner_is_gone(pod_path("db1")));
}

static void staying_pods(void)
{
    upgrading_begin(1);
    upgrading_start_pod("db1", WORKER, NULL, "", "");
    upgrading_start_pod("db2", WORKER, NULL, "", "");
    upgrading_start_pod("db3", NODE1, NULL, "", "");
    upgrading_start_pod("agent", WORKER, "DaemonSet", "", "");
    upgrading_protect("agent", 1, 1); /* which could never let it go */
    upgrading_protect("db", 2, 3);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(STAGING_S, drain_waits("keep-db needs 2 healthy pods, and would have 1 without the 2"));
    upgrading_start_pod("db4", NODE1, NULL, "", "");
    WITHIN(3, is_drained(WORKER));
}

static void overlapping_budgets(void)
{
    upgrading_begin(1);
    upgrading_start_pod("db1", WORKER, "DaemonSet", "", "");
    upgrading_start_pod("db2", NODE1, "DaemonSet", "", "");
    upgrading_start_pod("db3", WORKER, NULL, "", "");
    pod_create("app", NODE1, "", "readinessGates: [{conditionType: never}]");
    upgrading_protect("db", 1, 3);
    EXPECT(owner_apply(upgrading_budget_path("all"),
                       "apiVersion: policy/v1\nkind: PodDisruptionBudget\n"
                       "metadata: {name: keep-all}\nspec: {minAvailable: 2, selector: {}}"));
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(STAGING_S, drain_waits("default/db3.*more than one PodDisruptionBudget"));
    delete_by_force("db3");
    WITHIN(3, drain_waits("keep-all needs 2 healthy pods, and would have 1 without the 1"));
    upgrading_start_pod("app2", NODE1, NULL, "", "");
    WITHIN(3, is_drained(WORKER));
}

static const char *blocked_are(int count)
{
    int found = 0;
    JSON_EACH (entry, json_path(fetch(upgrading_path("it")), "status.nodes"))
        found += strstr(json_path_cstr(entry, "message"), "keep-db needs 2") != NULL;
    return unless(found == count, "the budget blocks %d nodes instead of %d", found, count);
}

static void shared_budget(void)
{
    upgrading_begin(3);
    EXPECT(owner_apply(
        APPS_API "/daemonsets/db",
        "apiVersion: apps/v1\nkind: DaemonSet\nmetadata: {name: db}\n"
        "spec: {selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db}},\n"
        "  spec: {nodeSelector: {db: here}, containers: [{name: main, image: \"app:1\"}]}}}"));
    for (const struct machine *m = WORKER; m <= WORKER2; m++) {
        EXPECT(owner_patch(machine_node_path(m), "{\"metadata\":{\"labels\":{\"db\":\"here\"}}}"));
        upgrading_hold(m, true);
    }
    upgrading_start_pod("db3", WORKER3, "Set", "", "");
    upgrading_protect("db", 2, 3);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS "maxUnavailable: 2");
    WITHIN(STAGING_S, blocked_are(1));
    WITHIN(NODE_S, upgrading_nodes("it", "Trial"));
    upgrading_change("it", "{\"maxUnavailable\":3}");
    WITHIN(3, blocked_are(2));
    THROUGHOUT(10, blocked_are(2) ?: equals(condition(pod_path("db3"), "Ready"), "True"));
    upgrading_hold(slots_are_switching(WORKER) ? WORKER : WORKER2, false);
    WITHIN(NODE_S, upgrading_nodes("it", "Upgraded"));
    WITHIN(5, blocked_are(1));
}

/* The budget's expectedPods omits the deleted pod of a node that is out of service. */
static void peer_without_pod(void)
{
    upgrading_begin(2);
    upgrading_start_pod("db1", WORKER, "DaemonSet", "", "");
    upgrading_start_pod("db2", WORKER2, "DaemonSet", "", "");
    upgrading_start_pod("db3", NODE1, "DaemonSet", "", "");
    upgrading_protect("db", 2, 3);
    upgrading_hold(WORKER, true);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(STAGING_S + NODE_S, upgrading_nodes("it", "node4=Trial"));
    delete_by_force("db1");
    WITHIN(3, equals(field(upgrading_budget_path("db"), "status.expectedPods"), "2"));
    upgrading_change("it", "{\"maxUnavailable\":2}");
    WITHIN(3, blocked_are(1));
    EXPECT(owner_patch(upgrading_budget_path("db"), "{\"spec\":{\"minAvailable\":3}}"));
    WITHIN(3, is_drained(WORKER2)); /* that could never let it go */
}

static void begin_blocked_drain(const char *spec)
{
    upgrading_begin(1);
    upgrading_start_pod("db", WORKER, "Set", "", "");
    upgrading_protect("db", 1, 1);
    upgrading_create("it", NEW_RELEASE, sim_text(ONLY_WORKERS "%s", spec));
}

static void timeout(void)
{
    begin_blocked_drain("drain: {timeoutSeconds: 3600}");
    WITHIN(STAGING_S, drain_waits("keep-db"));
    const int64_t since_ns = sim.now_ns;
    upgrading_change("it", "{\"drain\":{\"timeoutSeconds\":30}}");
    BETWEEN(since_ns, 28, 32, is_drained(WORKER));
    EXPECT(evicted_are(""));
    WITHIN(2, matches(events_of("it"), "DrainTimedOut [^\n]*keep-db"));
}

static void skipped(void)
{
    begin_blocked_drain("drain: {skip: true}");
    WITHIN(STAGING_S, is_drained(WORKER));
    EXPECT(evicted_are("") ?: upgrading_cordoned("node4"));
}

static void only_node(void)
{
    upgrading_begin(0);
    upgrading_start_pod("db", NODE1, "Set", "", "");
    upgrading_protect("db", 1, 1);
    upgrading_hold(NODE1, true);
    upgrading_create("it", NEW_RELEASE, "");
    WITHIN(STAGING_S + NODE_S, equals(slots_version(NODE1), NEW_RELEASE));
    WITHIN(30, upgrading_is("it", "Progressing", "", "node1=Trial"));
    EXPECT(upgrading_cordoned(""));
    EXPECT(owner_patch(pod_path("db"), "{\"metadata\":{\"annotations\":{"
                                       "\"machine.keelson.dev/trial-exempt\":\"true\"}}}"));
    upgrading_hold(NODE1, false);
    WITHIN(60, upgrading_is("it", "Succeeded", "", ""));
}

static void cordon_refused(void)
{
    const char *binding = ADMISSION_API "/validatingadmissionpolicybindings/it";
    upgrading_begin(1);
    EXPECT(owner_apply(
        ADMISSION_API "/validatingadmissionpolicies/it",
        "apiVersion: admissionregistration.k8s.io/v1\nkind: ValidatingAdmissionPolicy\n"
        "metadata: {name: it}\nspec: {matchConstraints: {resourceRules: [{apiGroups: [\"\"],\n"
        "  apiVersions: [v1], operations: [UPDATE], resources: [nodes]}]}, validations: [{\n"
        "  expression: \"!has(object.spec.unschedulable)\", message: no cordons today,\n"
        "  reason: Forbidden}]}"));
    EXPECT(owner_apply(binding, "apiVersion: admissionregistration.k8s.io/v1\n"
                                "kind: ValidatingAdmissionPolicyBinding\nmetadata: {name: it}\n"
                                "spec: {policyName: it, validationActions: [Deny]}"));
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(STAGING_S,
           matches(events_of("it"), "WriteFailed Cannot cordon node4[^\n]*no cordons today"));
    EXPECT(owner_delete(binding));
    WITHIN(10, is_drained(WORKER));
}

const struct scenario upgrade_drain_scenarios[] = {
    {"upgrade/drain-paused", FOUR_NODES, paused},
    {"upgrade/drain-restarting-pods", FOUR_NODES, restarting_pods},
    {"upgrade/drain-staying-pods", FOUR_NODES, staying_pods},
    {"upgrade/drain-overlapping-budgets", FOUR_NODES, overlapping_budgets},
    {"upgrade/drain-shared-budget", FOUR_NODES, shared_budget},
    {"upgrade/drain-peer-without-pod", FOUR_NODES, peer_without_pod},
    {"upgrade/drain-timeout", FOUR_NODES, timeout},
    {"upgrade/drain-skipped", FOUR_NODES, skipped},
    {"upgrade/drain-only-node", ONE_NODE, only_node},
    {"upgrade/drain-cordon-refused", FOUR_NODES, cordon_refused},
    {0},
};
