/* When a node's backends are avoided, it is marked as failed and its pods are replaced, and what
 * must cause none of that. See docs/operate/node-failure.md. */
#include <signal.h>

#include "kube/machine_api/cluster_switch.h"
#include "kube/machine_api/node_failure.h"
#include "kube/machine_api/silent_nodes.h"
#include "lib/codec/condition.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/scenarios/upgrading.h"

#define SERVICE CORE_API "/services/shop"

/* Upstream's times after a failure, which comes up to 10 seconds after a heartbeat. */
enum { MARKED_MIN_S = 39, MARKED_MAX_S = 52, EVICTED_MIN_S = 339, EVICTED_MAX_S = 375 };
enum { EARLY_MIN_S = 25, EARLY_MAX_S = 45 };

static const struct json *ready_of(const struct machine *m)
{
    return condition_find(fetch(machine_node_path(m)), "Ready");
}

static const char *is_marked(const struct machine *m, const char *reason)
{
    return equals(json_path_cstr(ready_of(m), "reason"), reason);
}

static const struct json *pods_of(const char *app)
{
    return json_get(fetch(sim_text(CORE_API "/pods?labelSelector=app%%3D%s", app)), "items");
}

/* The name of one that is not being deleted, or NULL. */
static const char *pod_on(const char *app, const struct machine *m)
{
    JSON_EACH (pod, pods_of(app))
        if (cstr_eq(json_path_cstr(pod, "spec.nodeName"), m->name) && !is_deleting(pod))
            return name_of(pod);
    return NULL;
}

static const char *is_on(const char *app, const struct machine *m)
{
    return unless(pod_on(app, m), "%s has no pod on %s", app, m->name);
}

static const char *has_left(const char *app, const struct machine *m)
{
    return unless(!pod_on(app, m), "%s has a pod on %s", app, m->name);
}

static const char *is_ready_beside(const char *app, const struct machine *m)
{
    JSON_EACH (pod, pods_of(app))
        if (!cstr_eq(json_path_cstr(pod, "spec.nodeName"), m->name) &&
            condition_is_true(pod, "Ready"))
            return NULL;
    return sim_text("%s has no ready pod on another node than %s", app, m->name);
}

static const char *prefers(const struct machine *m)
{
    return sim_text("affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{"
                    "weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, "
                    "operator: In, values: [%s]}]}}]}}",
                    m->name);
}

/* A Deployment of one pod, which could also run elsewhere. Returns the pod's name. */
static const char *start_on(const char *app, const struct machine *m)
{
    deployment_start(app, 1, "", prefers(m));
    EXPECT(is_on(app, m));
    return pod_on(app, m);
}

/* Each Deployment has the name of its node. */
static void start_on_each(void)
{
    EACH_NODE (m)
        start_on(m->name, m);
}

static int count_events(const char *reason)
{
    const char *path = sim_text("/api/v1/events?fieldSelector=reason%%3D%s", reason);
    return (int)json_count(json_get(fetch(path), "items"));
}

static const char *none_is_evicted(void)
{
    return equals_number(count_events("EarlyEviction") + count_events("TaintManagerEviction"), 0);
}

static void sleep_until(int64_t since_ns, int seconds)
{
    task_sleep(since_ns + seconds * SECOND - sim.now_ns);
}

static void configure_members(const char *yaml)
{
    EACH_MEMBER (m)
        restart_with_config(m, yaml);
    task_sleep(15 * SECOND);
}

/* ---- the Service `web`, which has a backend on each node ---- */

static const char *routes_to(const struct machine *m, unsigned count)
{
    const size_t found = containers_service(m->id)->backends;
    return unless(found == count, "%s has %zu backends, not %u", m->name, found, count);
}

/* `except` may be NULL. */
static const char *others_route_to(const struct machine *except, unsigned count)
{
    EACH_NODE (m)
        if (m != except && world_powered(m->id) && routes_to(m, count))
            return routes_to(m, count);
    return NULL;
}

static const char *all_backends_are_used(void)
{
    return others_route_to(NULL, machines_count(false));
}

/* At any moment since start_web. */
static const char *others_have_dropped(const struct machine *except, size_t count)
{
    EACH_NODE (m) {
        const size_t dropped = machines_count(false) - containers_service(m->id)->fewest_backends;
        if (m != except && dropped != count)
            return sim_text("%s has dropped %zu backends, not %zu", m->name, dropped, count);
    }
    return NULL;
}

static void start_web(void)
{
    struct net_addr vip;
    EXPECT(owner_apply(CORE_API "/services/web",
                       "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: "
                       "{selector: {app: web}, ports: [{port: 80}]}}"));
    const char *text = field(CORE_API "/services/web", "spec.clusterIP");
    EXPECT(unless(net_addr_parse(str_of(text), false, &vip) == 0, "%s is no address", text));
    EACH_NODE (m)
        containers_service(m->id)->vip = vip;
    EXPECT(owner_apply(APPS_API "/daemonsets/web",
                       "{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: web}, spec: "
                       "{selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: "
                       "web}}, spec: {containers: [{name: main, image: \"app:1\"}]}}}}"));
    WITHIN(30, all_backends_are_used());
    EACH_NODE (m)
        containers_service(m->id)->fewest_backends = machines_count(false);
}

/* ---- a machine loses power ---- */

static const char *address_of(const struct machine *m)
{
    return sim_text("\"10.0.0.%d\"", m->id + 1);
}

static const char *ready_endpoints(void)
{
    const char *path = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
                       "?labelSelector=kubernetes.io/service-name%3Dshop";
    const char *nodes = "";
    JSON_EACH (slice, json_get(fetch(path), "items"))
        JSON_EACH (endpoint, json_get(slice, "endpoints"))
            if (json_path_bool(endpoint, "conditions.ready", true))
                nodes = sim_text("%s%s ", nodes, json_path_cstr(endpoint, "nodeName"));
    return nodes;
}

static void loses_power(struct machine *m)
{
    const char *pod = start_on("shop", m);
    start_web();
    EXPECT(owner_apply(SERVICE,
                       "{apiVersion: v1, kind: Service, metadata: {name: shop}, spec: "
                       "{type: LoadBalancer, selector: {app: shop}, ports: [{port: 81}]}}"));
    WITHIN(15, matches(ready_endpoints(), m->name)
                   ?: matches(field(SERVICE, "status.loadBalancer"), address_of(m)));
    EXPECT(matches(field(pod_path(pod), "spec.tolerations"),
                   "unreachable[^}]*\"tolerationSeconds\":300"));
    task_sleep((int64_t)sim_below(10 * SECOND));
    const int64_t since_ns = sim.now_ns;
    machine_power_off(m);
    BETWEEN(since_ns, 2, 5, others_route_to(m, machines_count(false) - 1));
    BETWEEN(since_ns, 2, 15,
            lacks(ready_endpoints(), m->name)
                ?: lacks(field(SERVICE, "status.loadBalancer"), address_of(m)));
    BETWEEN(since_ns, 2, 20,
            matches(health_output(""), sim_text("Problem: %s is not Ready: [^\n]*does not respond "
                                                "to other nodes",
                                                m->name)));
    BETWEEN(since_ns, EARLY_MIN_S, EARLY_MAX_S, matches(ready_endpoints(), "node"));
    WITHIN(2,
           matches(events_of(pod), sim_text("EarlyEviction Evicted early: %s has not", m->name)));
    EXPECT(equals(condition(pod_path(pod), "DisruptionTarget"), "True"));
    BETWEEN(since_ns, MARKED_MIN_S, 58, matches(taints_of(m), "unreachable:NoExecute"));
    machine_power_on(m);
    WITHIN(30, machines_converged() ?: owner_is_gone(pod_path(pod)) ?: all_backends_are_used());
    EXPECT(others_have_dropped(m, 1));
}

static void leader_loses_power(void)
{
    loses_power(current_leader());
}

static void follower_loses_power(void)
{
    loses_power(current_leader() == NODE2 ? NODE3 : NODE2);
}

static void worker_loses_power(void)
{
    loses_power(WORKER);
}

/* There is only one witness. */
static void one_of_two_loses_power(void)
{
    nodes_add(false);
    task_sleep(15 * SECOND);
    EACH_NODE (m)
        if (m != NODE1)
            loses_power(m);
}

static void quorum_is_lost(void)
{
    start_web();
    task_sleep((int64_t)sim_below(10 * SECOND));
    machine_power_off(NODE1);
    machine_power_off(NODE2);
    BETWEEN(sim.now_ns, 2, 5, others_route_to(NULL, 2));
    THROUGHOUT(120, others_route_to(NULL, 2));
    machine_power_on(NODE1);
    machine_power_on(NODE2);
    WITHIN(60, machines_converged() ?: all_backends_are_used());
}

/* ---- pods that wait ---- */

static void start_template(const char *kind, const char *name, const char *more, const char *spec)
{
    const bool is_job = cstr_eq(kind, "Job");
    const char *version = is_job ? "batch/v1" : "apps/v1";
    EXPECT(owner_apply(
        sim_text("/apis/%s/namespaces/default/%s/%s", version, is_job ? "jobs" : "statefulsets",
                 name),
        sim_text("{apiVersion: %s, kind: %s, metadata: {name: %s}, spec: {%s template: {metadata: "
                 "{labels: {app: %s}}, spec: {containers: [{name: main, image: \"app:1\"}], %s}}}}",
                 version, kind, name, more, name, spec)));
    WITHIN(15, is_on(name, WORKER));
}

#define TOLERATES(seconds)                                                                      \
    "tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, " \
    "tolerationSeconds: " #seconds "}]"
#define SPREAD                                                                       \
    "topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, " \
    "whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: spread}}}]"

static const struct waiting_app {
    const char *name, *why;
    int replicas; /* of a Deployment; 0: it is something else */
    const char *container, *spec;
} waiting[] = {
    {"bare", "no ReplicaSet", 0, NULL, NULL},
    {"stateful", "no ReplicaSet", 0, NULL, NULL},
    {"job", "no ReplicaSet", 0, NULL, NULL},
    {"own", "its own toleration", 1, "", TOLERATES(300)},
    {"named", "names the node", 1, "", "nodeName: node4"},
    {"selector", "3 node.s. didn't match", 1, "", "nodeSelector: {kubernetes.io/hostname: node4}"},
    {"ports", "free ports", 4, "ports: [{containerPort: 82, hostPort: 82}]", ""},
    {"spread", "topology spread", 4, "", SPREAD},
    {"claim", "a PersistentVolumeClaim", 1, "",
     "volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]"},
    {"host", "a host path", 1, "", "volumes: [{name: v, hostPath: {path: /tmp}}]"},
};

static void start_waiting_apps(void)
{
    const char *near = prefers(WORKER);
    EXPECT(
        owner_apply(CORE_API "/persistentvolumeclaims/data",
                    "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: "
                    "{accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Mi}}}}"));
    pod_start("bare", WORKER, "", "");
    start_template("StatefulSet", "stateful", "selector: {matchLabels: {app: stateful}},", near);
    start_template("Job", "job", "", sim_text("restartPolicy: Never, %s", near));
    for (const struct waiting_app *app = waiting; app < waiting + COUNT(waiting); app++)
        if (app->replicas)
            deployment_start(app->name, app->replicas, app->container,
                             sim_text("%s, %s", near, app->spec));
    deployment_start("brief", 1, "", sim_text("%s, " TOLERATES(60), near));
}

static void pods_wait(void)
{
    start_waiting_apps();
    start_on("shop", WORKER);
    const int64_t since_ns = sim.now_ns;
    machine_power_off(WORKER);
    BETWEEN(since_ns, EARLY_MIN_S, EARLY_MAX_S, is_ready_beside("shop", WORKER));
    for (const struct waiting_app *app = waiting; app < waiting + COUNT(waiting); app++)
        WITHIN(5, is_on(app->name, WORKER)
                      ?: matches(events_of(pod_on(app->name, WORKER)),
                                 sim_text("EarlyEvictionSkipped [^\n]*%s", app->why)));
    BETWEEN(since_ns, MARKED_MIN_S + 60, MARKED_MAX_S + 60, has_left("brief", WORKER));
    sleep_until(since_ns, EVICTED_MIN_S - 1);
    EXPECT(equals_number(count_events("EarlyEviction") + count_events("TaintManagerEviction"), 2));
    BETWEEN(since_ns, EVICTED_MIN_S, EVICTED_MAX_S, has_left("claim", WORKER));
    task_sleep(30 * SECOND);
    EXPECT(equals_number(json_count(pods_of("stateful")), 1));
    EXPECT(equals(field(pod_path("stateful-0"), "spec.nodeName"), WORKER->name));
}

/* Each would fit elsewhere, but not both. The other follows when there is room. */
static void room_for_one(void)
{
    const char *one = "resources: {limits: {example.com/slot: 1}}";
    const char *capacity = "{\"status\":{\"capacity\":{\"example.com/slot\":\"%d\"},"
                           "\"allocatable\":{\"example.com/slot\":\"%d\"}}}";
    EXPECT(owner_patch("/api/v1/nodes/node4/status", sim_text(capacity, 2, 2)));
    task_sleep(2 * SECOND);
    deployment_start("shop", 2, one, "");
    EXPECT(owner_patch("/api/v1/nodes/node1/status", sim_text(capacity, 1, 1)));
    machine_power_off(WORKER);
    BETWEEN(sim.now_ns, EARLY_MIN_S, EARLY_MAX_S, is_ready_beside("shop", WORKER));
    task_sleep(60 * SECOND);
    EXPECT(equals_number(json_count(pods_of("shop")), 3) ?: is_on("shop", WORKER));
    EXPECT(
        matches(events_of(pod_on("shop", WORKER)), "Skipped [^\n]*Insufficient example.com/slot"));
    EXPECT(owner_patch("/api/v1/nodes/node2/status", sim_text(capacity, 1, 1)));
    WITHIN(20, deployment_has_ready("shop", 2));
}

/* ---- nodes and clusters that keep upstream's times ---- */

static void expect_upstream_times(void)
{
    start_on("shop", WORKER);
    task_sleep(15 * SECOND);
    const int64_t since_ns = sim.now_ns;
    machine_power_off(WORKER);
    BETWEEN(since_ns, MARKED_MIN_S, MARKED_MAX_S, is_marked(WORKER, "NodeStatusUnknown"));
    sleep_until(since_ns, EVICTED_MIN_S - 5);
    BETWEEN(since_ns, EVICTED_MIN_S, EVICTED_MAX_S, has_left("shop", WORKER));
}

static void offline_restart(void)
{
    restart_with_config(WORKER, "pods: {offline_restart: true}");
    expect_upstream_times();
}

static void behind_nat(void)
{
    restart_with_config(WORKER, "network: {reverse_tunnel: true}");
    WITHIN(30, matches(field(machine_node_path(WORKER), "metadata.annotations"), NODE_BEHIND_NAT));
    expect_upstream_times();
}

/* It lacks the switch. */
static void upgraded_cluster(void)
{
    EXPECT(owner_patch("/api/v1/namespaces/" SWITCH_NAMESPACE,
                       "{\"metadata\":{\"annotations\":{\"" SWITCH_EARLY_EVICTION "\":null}}}"));
    start_on("shop", WORKER);
    const int64_t since_ns = sim.now_ns;
    machine_power_off(WORKER);
    WITHIN(15, is_marked(WORKER, "NodeUnresponsive"));
    sleep_until(since_ns, EVICTED_MIN_S - 5);
    BETWEEN(since_ns, EVICTED_MIN_S, EVICTED_MAX_S, has_left("shop", WORKER));
    machine_power_on(WORKER);
    configure_members("node_failure: {early_eviction: true}");
    start_on("next", WORKER);
    machine_power_off(WORKER);
    BETWEEN(sim.now_ns, EARLY_MIN_S, EARLY_MAX_S, is_ready_beside("next", WORKER));
}

static void settings(void)
{
    configure_members("api: {default_toleration_seconds: 30}\n"
                      "node_failure: {grace_period_seconds: 100, early_eviction_seconds: 60,\n"
                      "  unresponsive_grace_period_seconds: 40}");
    start_on("shop", WORKER);
    pod_start("bare", WORKER, "", "");
    const int64_t since_ns = sim.now_ns;
    machine_power_off(WORKER);
    BETWEEN(since_ns, 29, 42, is_marked(WORKER, "NodeUnresponsive"));
    BETWEEN(since_ns, 60, 70, has_left("shop", WORKER));
    BETWEEN(since_ns, 89, 102, matches(taints_of(WORKER), "unreachable:NoExecute"));
    BETWEEN(since_ns, 118, 133, has_left("bare", WORKER));
}

/* The scheduler must know the node's taint before it is asked. */
static void eviction_is_due_at_once(void)
{
    configure_members("node_failure: {early_eviction_seconds: 0}");
    start_on("shop", WORKER);
    machine_power_off(WORKER);
    WITHIN(18, has_left("shop", WORKER));
    EXPECT(equals_number(count_events("EarlyEvictionSkipped"), 0));
}

/* ---- faults that must change nothing ---- */

static void expect_pods_stay(void (*fault)(void))
{
    start_on_each();
    const int marks = count_events("NodeNotReady");
    fault();
    task_sleep(60 * SECOND);
    EXPECT(equals_number(count_events("NodeNotReady"), marks) ?: none_is_evicted());
    EACH_NODE (m)
        EXPECT(is_on(m->name, m) ?: deployment_has_ready(m->name, 1));
}

static void expect_harmless(void (*fault)(void))
{
    start_web();
    expect_pods_stay(fault);
    EXPECT(others_have_dropped(NULL, 0));
}

static void restart_processes(void)
{
    static const char *const roles[] = {"node", "runtime", "control", "front"};
    EACH_NODE (m) {
        for (size_t i = 0; i < COUNT(roles); i++, task_sleep(4 * SECOND))
            if (process_of(m, roles[i]))
                signal_process(m, roles[i], SIGKILL);
        machine_restart_service(m);
        task_sleep(10 * SECOND);
    }
}

static void elect(void)
{
    for (int i = 0; i < 3; i++, task_sleep(20 * SECOND)) {
        struct machine *old = current_leader();
        world_hold(process_of(old, "control"));
        task_sleep(5 * SECOND);
        signal_process(old, "control", SIGCONT);
        WITHIN(20, unless(current_leader() != old, "it still leads"));
    }
}

/* Neither its processes nor its kernel run, as in a paused virtual machine. */
static void stall(void)
{
    for (int i = 0; i < 3; i++)
        EACH_NODE (m) {
            world_stall(m->id, true);
            isolate(m, true);
            task_sleep(2 * SECOND);
            isolate(m, false);
            world_stall(m->id, false);
            task_sleep(4 * SECOND + (int64_t)sim_below(4 * SECOND));
        }
}

/* Its processes get no time, so its Lease is late, but its kernel responds. */
static void overload(void)
{
    world_stall(WORKER->id, true);
    task_sleep(35 * SECOND);
    world_stall(WORKER->id, false);
}

static void lose_packets(void)
{
    world_packet_loss(10);
    task_sleep(300 * SECOND);
    world_packet_loss(0);
}

static void step_clocks(void)
{
    static const int errors_s[] = {600, -240, 0};
    for (size_t i = 0; i < COUNT(errors_s); i++, task_sleep(30 * SECOND)) {
        world_clock_error(current_leader()->id, errors_s[i] * SECOND);
        world_clock_error(WORKER->id, -errors_s[i] / 4 * SECOND);
    }
}

static const char *lease_path(const struct machine *m)
{
    return sim_text("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/%s", m->name);
}

static const char *reports(const struct machine *witness, const struct machine *m)
{
    return matches(field(lease_path(witness), "metadata.annotations"),
                   sim_text("silent-nodes[^:]*:\"%s", m->name));
}

/* One witness is not enough, although the Lease is late too. */
static void mislead_one_witness(void)
{
    world_stall(WORKER->id, true);
    world_cut(NODE3->id, WORKER->id, true);
    WITHIN(10, reports(NODE3, WORKER));
    task_sleep(15 * SECOND);
    world_cut(NODE3->id, WORKER->id, false);
    world_stall(WORKER->id, false);
}

/* The worker goes on renewing through the third member. Its later delay proves them no more right.
 */
static void mislead_two_witnesses(void)
{
    world_cut(NODE2->id, WORKER->id, true);
    world_cut(NODE3->id, WORKER->id, true);
    WITHIN(10, reports(NODE2, WORKER) ?: reports(NODE3, WORKER));
    task_sleep(40 * SECOND);
    world_stall(WORKER->id, true);
    task_sleep(20 * SECOND);
    world_stall(WORKER->id, false);
}

#define HARMLESS(fault)                \
    static void fault##_harmless(void) \
    {                                  \
        expect_harmless(fault);        \
    }
HARMLESS(restart_processes)
HARMLESS(elect)
HARMLESS(stall)
HARMLESS(overload)
HARMLESS(lose_packets)
HARMLESS(step_clocks)

static void one_witness(void)
{
    expect_pods_stay(mislead_one_witness);
}

static void wrong_witnesses(void)
{
    expect_pods_stay(mislead_two_witnesses);
}

/* The only witness lies while the other kubelet hangs. It would get that node's pods. */
static void false_report(void)
{
    struct machine *liar = NULL;
    nodes_add(false);
    EACH_NODE (m)
        liar = m == NODE1 ? liar : m;
    start_on("shop", NODE1);
    EACH_NODE (m)
        world_hold(process_of(m, "node"));
    for (int second = 0; second < MARKED_MIN_S - 1; second++, task_sleep(SECOND)) {
        EXPECT(owner_patch(lease_path(liar),
                           sim_text("{\"metadata\":{\"annotations\":{\"" SILENT_NODES_ANNOTATION
                                    "\":\"node1\"}},\"spec\":{\"renewTime\":"
                                    "\"2030-01-01T00:00:%02d.000000Z\"}}",
                                    second)));
        EXPECT(machine_is_ready(NODE1));
    }
}

/* Only the drain moves pods, also if the machine is slow to boot. */
static void upgrade(void)
{
    upgrading_begin(1);
    start_web();
    start_on_each();
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(STAGING_S + NODE_S, unless(!world_running(WORKER->service), "it does not reboot"));
    machine_power_off(WORKER);
    THROUGHOUT(45, lacks(json_path_cstr(ready_of(WORKER), "reason"), "NodeUnresponsive"));
    machine_power_on(WORKER);
    WITHIN(NODE_S, upgrading_is("it", "Succeeded", NEW_RELEASE, "node4=Upgraded"));
    EXPECT(equals_number(count_events("EarlyEviction"), 0));
    EACH_MEMBER (m)
        EXPECT(is_on(m->name, m));
    WITHIN(15, all_backends_are_used());
    EXPECT(others_have_dropped(WORKER, 1));
}

/* ---- faults that must cause no storm ---- */

/* The leader hears nothing, so it finds all others silent. Only its own pod moves. */
static void one_way_partition(void)
{
    struct machine *deaf = current_leader();
    start_web();
    start_on_each();
    EACH_NODE (m)
        world_cut(m->id, deaf->id, m != deaf);
    task_sleep(90 * SECOND);
    EACH_NODE (m)
        world_cut(m->id, deaf->id, false);
    WITHIN(60, machines_converged() ?: all_backends_are_used());
    EXPECT(equals_number(count_events("EarlyEviction"), 1) ?: others_have_dropped(deaf, 1));
    EACH_NODE (m)
        if (m != deaf)
            EXPECT(is_on(m->name, m) ?: lacks(events_of(m->name), "NodeNotReady"));
}

/* The kubelet corrects the mark when it sees it, and does not wait for its next report. */
static void brief_outage(void)
{
    start_on("shop", WORKER);
    for (int i = 0; i < 3; i++, task_sleep(15 * SECOND)) {
        const char *renewal = field(lease_path(WORKER), "spec.renewTime");
        WITHIN(11, lacks(field(lease_path(WORKER), "spec.renewTime"), renewal));
        task_sleep(8 * SECOND);
        isolate(WORKER, true);
        WITHIN(7, deployment_has_ready("shop", 0));
        isolate(WORKER, false);
        WITHIN(3, machine_is_ready(WORKER) ?: deployment_has_ready("shop", 1));
    }
    EXPECT(none_is_evicted());
}

static void flap(int down_s)
{
    isolate(WORKER, true);
    task_sleep(down_s * SECOND);
    isolate(WORKER, false);
    task_sleep(3 * SECOND);
    WITHIN(40, machines_converged() ?: all_backends_are_used());
    EXPECT(others_have_dropped(WORKER, 1));
}

static void flapping_link(void)
{
    start_web();
    start_on("shop", WORKER);
    for (int down_s = 5; down_s <= 23; down_s += 6) {
        flap(down_s);
        WITHIN(10, deployment_has_ready("shop", 1));
    }
    EXPECT(none_is_evicted());
    for (int i = 0; i < 3; i++) {
        start_on(sim_text("app%d", i), WORKER);
        flap(45);
    }
    EXPECT(equals_number(count_events("EarlyEviction"), 2));
    EXPECT(is_on("app1", WORKER) ?: is_on("app2", WORKER));
    EXPECT(matches(events_of(WORKER->name), "EarlyEvictionSkipped [^\n]*without a restart"));
}

/* The Leases of those that return last still name the first that went. */
static void site_power_cut(void)
{
    start_web();
    start_on_each();
    machine_power_off(WORKER);
    WITHIN(10, reports(NODE2, WORKER) ?: reports(NODE3, WORKER));
    EACH_MEMBER (m)
        machine_power_off(m);
    unsigned running = 0;
    EACH_NODE (m) {
        task_sleep(120 * SECOND);
        machine_power_on(m);
        if (++running > 1) /* there is a quorum */
            WITHIN(30, others_route_to(NULL, running));
    }
    WITHIN(30, machines_converged());
    EACH_NODE (m)
        WITHIN(15, is_on(m->name, m) ?: deployment_has_ready(m->name, 1));
    EXPECT(equals_number(count_events("EarlyEviction"), 0));
}

static void add_two_workers(void)
{
    nodes_add(false);
    nodes_add(false);
    task_sleep(15 * SECOND);
    start_on_each();
}

static void two_nodes_take_turns(void)
{
    add_two_workers();
    machine_power_off(WORKER2);
    machine_power_off(WORKER3);
    BETWEEN(sim.now_ns, EARLY_MIN_S, EARLY_MAX_S, equals_number(count_events("EarlyEviction"), 1));
    BETWEEN(sim.now_ns, 8, 32, equals_number(count_events("EarlyEviction"), 2));
}

/* The last ones to return are a minority, but are as likely to come back as the first. */
static void most_nodes_fail(void)
{
    add_two_workers();
    machine_power_off(current_leader() == NODE3 ? NODE2 : NODE3);
    EACH_NODE (m)
        if (!m->control)
            machine_power_off(m);
    EACH_NODE (m)
        if (!world_powered(m->id)) {
            task_sleep(75 * SECOND);
            machine_power_on(m);
        }
    WITHIN(30, machines_converged());
    EXPECT(equals_number(count_events("EarlyEviction"), 0));
    EXPECT(matches(events_of(WORKER3->name), "EarlyEvictionSkipped [^\n]*more than half"));
}

const struct scenario node_failure_scenarios[] = {
    {"node-failure/leader", FOUR_NODES, leader_loses_power},
    {"node-failure/follower", FOUR_NODES, follower_loses_power},
    {"node-failure/worker", FOUR_NODES, worker_loses_power},
    {"node-failure/one-of-two", ONE_NODE, one_of_two_loses_power},
    {"node-failure/no-quorum", FOUR_NODES, quorum_is_lost},
    {"node-failure/due-at-once", FOUR_NODES, eviction_is_due_at_once},
    {"node-failure/pods-wait", FOUR_NODES, pods_wait},
    {"node-failure/room-for-one", FOUR_NODES, room_for_one},
    {"node-failure/offline-restart", FOUR_NODES, offline_restart},
    {"node-failure/behind-nat", FOUR_NODES, behind_nat},
    {"node-failure/older-cluster", FOUR_NODES, upgraded_cluster},
    {"node-failure/settings", FOUR_NODES, settings},
    {"node-failure/restarts", FOUR_NODES, restart_processes_harmless},
    {"node-failure/elections", FOUR_NODES, elect_harmless},
    {"node-failure/stalls", FOUR_NODES, stall_harmless},
    {"node-failure/overload", FOUR_NODES, overload_harmless},
    {"node-failure/packet-loss", FOUR_NODES, lose_packets_harmless},
    {"node-failure/clock-steps", FOUR_NODES, step_clocks_harmless},
    {"node-failure/one-witness", FOUR_NODES, one_witness},
    {"node-failure/wrong-witnesses", FOUR_NODES, wrong_witnesses},
    {"node-failure/false-report", ONE_NODE, false_report},
    {"node-failure/upgrade", FOUR_NODES, upgrade},
    {"node-failure/one-way-partition", FOUR_NODES, one_way_partition},
    {"node-failure/brief-outage", FOUR_NODES, brief_outage},
    {"node-failure/flapping-link", FOUR_NODES, flapping_link},
    {"node-failure/site-power-cut", FOUR_NODES, site_power_cut},
    {"node-failure/turns", FOUR_NODES, two_nodes_take_turns},
    {"node-failure/most-nodes", FOUR_NODES, most_nodes_fail},
    {0},
};
