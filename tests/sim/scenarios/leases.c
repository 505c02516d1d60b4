/* Node Leases, which are renewed every 10 seconds and last for 50, and the store's leader. */
#include <signal.h>

#include "kube/machine_api/node_certificates.h"
#include "kube/volume/volume_capacity.h"
#include "lib/codec/condition.h"
#include "tests/sim/scenarios/observe.h"

static const char *ready_of(const struct machine *m)
{
    return condition(machine_node_path(m), "Ready");
}

/* At the API server of `at`. */
static const struct json *fetch_at(const struct machine *at, const char *path)
{
    struct response r;
    WITHIN(15, owner_failure(path, r = world_request(owner_api(at->id), "GET", path, NULL)));
    return r.body;
}

static const char *renewal_of(const struct machine *m, const struct machine *at)
{
    const char *path =
        sim_text("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/%s", m->name);
    return json_path_cstr(fetch_at(at, path), "spec.renewTime");
}

static const char *ready_since(const struct machine *m, const struct machine *at)
{
    const struct json *ready = condition_find(fetch_at(at, machine_node_path(m)), "Ready");
    return sim_text("%s %s", json_path_cstr(ready, "status"),
                    json_path_cstr(ready, "lastTransitionTime"));
}

/* It renews its Lease in time, and is Ready throughout. */
static void expect_alive(const struct machine *m, const struct machine *at, int max_s)
{
    const int64_t since_ns = sim.now_ns;
    const char *before = ready_since(m, at), *renewal = renewal_of(m, at);
    EXPECT(matches(before, "^True"));
    BETWEEN(since_ns, 0, max_s,
            unless(!cstr_eq(renewal_of(m, at), renewal), "the Lease is not renewed"));
    task_sleep(70 * SECOND);
    EXPECT(equals(ready_since(m, at), before));
}

/* Its kernel responds, so no other node reports it. */
static void not_ready(void)
{
    pod_start("a", WORKER, "", "");
    world_stall(WORKER->id, true);
    BETWEEN(sim.now_ns, 39, 52, equals(ready_of(WORKER), "Unknown"));
    WITHIN(2, equals(condition(pod_path("a"), "Ready"), "False"));
    WITHIN(6, matches(taints_of(WORKER), "node.kubernetes.io/unreachable:NoExecute"));
    world_stall(WORKER->id, false);
    WITHIN(15, machines_converged() ?: equals(condition(pod_path("a"), "Ready"), "True"));
}

/* The worker uses one of them, so each fails in turn. */
static void api_server_dies(void)
{
    EACH_MEMBER (m) {
        machine_power_off(m);
        expect_alive(WORKER, m == NODE1 ? NODE2 : NODE1, 7);
        machine_power_on(m);
        WITHIN(30, machines_converged());
    }
}

/* It accepts connections and never responds. */
static void own_api_server_hangs(void)
{
    world_hold(process_of(NODE3, "control"));
    expect_alive(NODE3, NODE1, 30);
    signal_process(NODE3, "control", SIGCONT);
    WITHIN(10,
           owner_failure("/readyz", world_request(owner_api(NODE3->id), "GET", "/readyz", NULL)));
}

/* The new leader's controllers count the dead node's silence from their start, and no other falls.
 */
static void leader_dies(void)
{
    struct machine *old = current_leader(), *other = old == NODE1 ? NODE2 : NODE1;
    const char *before = ready_since(WORKER, other);
    const int64_t since_ns = sim.now_ns;
    machine_power_off(old);
    BETWEEN(since_ns, 0, 5, unless(current_leader() != old, "it still leads"));
    BETWEEN(since_ns, 12, 15, equals(ready_of(old), "Unknown"));
    EXPECT(equals(ready_since(WORKER, other), before));
}

static const char *all_are_ready_but(const struct machine *excluded)
{
    const char *reason = NULL;
    EACH_MEMBER (m)
        if (m != excluded && !reason)
            reason =
                owner_failure(m->name, world_request(owner_api(m->id), "GET", "/readyz", NULL));
    return reason;
}

/* The new leader's controllers wait for the old one, but a load balancer keeps both members. */
static void leader_stalls(void)
{
    const struct machine *old = current_leader();
    EXPECT(all_are_ready_but(NULL));
    world_stall(old->id, true);
    task_sleep(3 * SECOND);
    THROUGHOUT(15, all_are_ready_but(old));
    world_stall(old->id, false);
    WITHIN(5, all_are_ready_but(NULL));
    EXPECT(unless(current_leader() != old, "it leads again"));
}

/* After a power cut of all nodes, a Node that stays off is still Ready for a while. */
static void outdated_after_power_cut(void)
{
    EACH_NODE (m)
        machine_power_off(m);
    task_sleep(5 * SECOND);
    EACH_MEMBER (m)
        machine_power_on(m);
    WITHIN(20, all_are_ready_but(NULL));
    const int64_t since_ns = sim.now_ns;
    EXPECT(equals(ready_of(WORKER), "True"));
    EXPECT(matches(health_output("--wait --timeout=1ms"),
                   "status 1 .*Problem: node4 has not reported since"));
    while (cstr_eq(ready_of(WORKER), "True") && sim.now_ns < since_ns + 60 * SECOND) {
        EXPECT(matches(health_output("--wait --timeout=1ms"), "status 1 .*Problem: node4 "));
        task_sleep(5 * SECOND);
    }
    EXPECT(matches(health_output(""), "Problem: node4 is not Ready"));
}

#define ADMISSION "/apis/admissionregistration.k8s.io/v1"

static const char *annotations_of(const struct machine *m)
{
    return field(machine_node_path(m), "metadata.annotations");
}

/* A policy refuses one part's annotation. An idle node then writes only its heartbeat. */
static void write_refused(void)
{
    const char *path = machine_node_path(NODE1);
    const char *binding = ADMISSION "/validatingadmissionpolicybindings/it";
    EXPECT(owner_apply(
        ADMISSION "/validatingadmissionpolicies/it",
        "apiVersion: admissionregistration.k8s.io/v1\nkind: ValidatingAdmissionPolicy\n"
        "metadata: {name: it}\nspec: {matchConstraints: {resourceRules: [{apiGroups: [\"\"],\n"
        "  apiVersions: [v1], operations: [UPDATE], resources: [nodes]}]}, validations: [{\n"
        "  expression: \"!('" NODE_TRUST "' in object.metadata.annotations)\",\n"
        "  message: not today, reason: Forbidden}]}"));
    EXPECT(owner_apply(binding, "apiVersion: admissionregistration.k8s.io/v1\n"
                                "kind: ValidatingAdmissionPolicyBinding\nmetadata: {name: it}\n"
                                "spec: {policyName: it, validationActions: [Deny]}"));
    task_sleep(2 * SECOND);
    EXPECT(owner_patch(path, "{\"metadata\":{\"annotations\":{\"" NODE_TRUST "\":null,"
                             "\"" STORAGE_CAPACITY_ANNOTATION "\":null}}}"));
    WITHIN(40, matches(annotations_of(NODE1), STORAGE_CAPACITY_ANNOTATION));
    expect_alive(NODE1, NODE1, 11);
    EXPECT(lacks(annotations_of(NODE1), "\"" NODE_TRUST "\""));
    EXPECT(equals_number(log_count(NODE1, "cannot write the Node's certificate annotations"), 1));
    EXPECT(owner_delete(binding));
    WITHIN(10, matches(annotations_of(NODE1), "\"" NODE_TRUST "\""));

    int changes = 0;
    const char *version = field(path, "metadata.resourceVersion");
    for (int i = 0; i < 120; i++) {
        task_sleep(5 * SECOND);
        const char *before = version;
        version = field(path, "metadata.resourceVersion");
        changes += !cstr_eq(version, before);
    }
    EXPECT(unless(changes <= 2, "the Node changed %d times in ten minutes", changes));
}

const struct scenario lease_scenarios[] = {
    {"lease/not-ready", FOUR_NODES, not_ready},
    {"lease/api-server-dies", FOUR_NODES, api_server_dies},
    {"lease/own-api-server-hangs", FOUR_NODES, own_api_server_hangs},
    {"lease/leader-dies", FOUR_NODES, leader_dies},
    {"lease/leader-stalls", FOUR_NODES, leader_stalls},
    {"lease/outdated-after-power-cut", FOUR_NODES, outdated_after_power_cut},
    {"lease/node-write-refused", ONE_NODE, write_refused},
    {0},
};
