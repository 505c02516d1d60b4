/* Switching a whole cluster off and on, and single nodes without quorum. */
#include <signal.h>

#include "kube/machine_api/machine_power.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/cluster/power.h"
#include "tests/sim/cluster/slots.h"
#include "tests/sim/scenarios/observe.h"

#define JOB    "/apis/batch/v1/namespaces/default/jobs/report"
#define DEAF   "args: [stop=9999000]"
#define SLOW   "terminationGracePeriodSeconds: 5000"
#define DRIVER "hostNetwork: true, " /* it may serve storage */

static const char *run_at(const struct machine *m, const char *words)
{
    const char *output;
    return owner_run_at(m->id, sim_text("%s --yes", words), &output)
               ?: sim_text("%sexit 0", output);
}

static const char *shut_down_all(const char *flags)
{
    EACH_NODE (m)
        power_expect(m);
    return run_at(NODE1, sim_text("shutdown --all%s%s", flags[0] ? " " : "", flags));
}

static const char *is_off(const struct machine *m)
{
    return unless(m->switched_off, "%s is on", m->name);
}

static const char *all_are_off(void)
{
    const char *reason = NULL;
    EACH_NODE (m)
        reason = reason ?: is_off(m);
    return reason;
}

static const char *none_is_off(void)
{
    const char *reason = NULL;
    EACH_NODE (m)
        reason = reason ?: unless(!m->switched_off, "%s is off", m->name);
    return reason;
}

static void switch_all_on(void)
{
    EACH_NODE (m)
        slots_switch_on(m);
}

static void expect_recovery(void)
{
    UNTIL(machines_converged() ?: pods_converged() ?: owner_run("health"));
    THROUGHOUT(330, none_is_off());
}

static const char *is_signalled(const struct machine *m, const char *pod)
{
    const struct fake_container *c = container_of(m, pod);
    return unless(!c || c->stopping, "the pod %s has had no signal", pod);
}

static const char *power_phase(const struct machine *m)
{
    return field(sim_text(MACHINE_API "/nodemachines/%s", m->name), "status.power.phase");
}

static const char *all_pods(void)
{
    const char *text = "";
    JSON_EACH (pod, json_get(fetch("/api/v1/pods"), "items"))
        text = sim_text("%s%s %s %s %s\n", text, name_of(pod), json_path_cstr(pod, "metadata.uid"),
                        json_path_cstr(pod, "spec.nodeName"),
                        str_is(json_path_str(pod, "status.phase"), "Failed") ? "Failed" : "");
    return text;
}

/* Machines return in a drawn order, further apart than pods tolerate an unreachable node. */
static void pods_stay_bound(void)
{
    deployment_start("front", 4, "args: [stop=3000]", "");
    pod_start("bare", WORKER, "args: [stop=20000]",
              "restartPolicy: Never, initContainers: [{name: first, image: \"app:1\", args: "
              "[exit=3000]}]");
    pod_start("impatient", NODE2, "",
              "tolerations: [{operator: Exists, effect: NoExecute, tolerationSeconds: 0}]");
    pod_start("driver", NODE3, "", DRIVER);
    EXPECT(owner_apply(JOB,
                       "apiVersion: batch/v1\nkind: Job\nmetadata: {name: report}\n"
                       "spec: {backoffLimit: 0, template: {spec: {restartPolicy: Never,\n"
                       "  containers: [{name: main, image: \"app:1\", args: [exit=200000]}]}}}"));
    WITHIN(20, equals(field(JOB, "status.ready"), "1"));
    const char *before = all_pods();
    const int64_t since_ns = sim.now_ns;
    EXPECT(matches(shut_down_all("--no-wait"), "within 300 seconds.*exit 0"));
    WITHIN(2, is_signalled(WORKER, "bare"));
    BETWEEN(since_ns, 20, 26, is_signalled(NODE3, "driver"));
    BETWEEN(since_ns, 20, 35, all_are_off());

    const uint64_t first = sim_below(4), step = sim_below(2) ? 1 : 3;
    for (uint64_t i = 0; i < 4; i++) {
        task_sleep(420 * SECOND);
        slots_switch_on(&machines[(first + i * step) % 4]);
    }
    expect_recovery();
    EXPECT(equals(field(pod_path("bare"), "status.phase"), "Running"));
    EXPECT(equals(all_pods(), before));
    EACH_NODE (m)
        EXPECT(equals(power_phase(m), "Completed"));
    EXPECT(equals(field(JOB, "status.succeeded"), "1"));

    machine_power_off(NODE2); /* the protection has ended */
    WITHIN(80, owner_is_gone(pod_path("impatient"))
                   ? unless(is_deleting(fetch(pod_path("impatient"))), "it is not evicted")
                   : NULL);
}

static void switch_off_and_on(void)
{
    EXPECT(matches(shut_down_all(""), "exit 0"));
    WITHIN(10, all_are_off());
    switch_all_on();
    UNTIL(machines_converged() ?: equals(power_phase(NODE1), "Completed"));
    task_sleep(30 * SECOND);
}

/* With OnFailure, a Job counts the restarts of containers. */
static void job_restarts(void)
{
    EXPECT(owner_apply(JOB,
                       "apiVersion: batch/v1\nkind: Job\nmetadata: {name: report}\n"
                       "spec: {backoffLimit: 0, template: {spec: {restartPolicy: OnFailure,\n"
                       "  initContainers: [{name: first, image: \"app:1\", args: [exit=1000]}],\n"
                       "  containers: [{name: main, image: \"app:1\"}]}}}"));
    WITHIN(20, equals(field(JOB, "status.ready"), "1"));
    for (int i = 0; i < 3; i++) {
        switch_off_and_on();
        EXPECT(equals(field(JOB, "status.ready"), "1"));
    }
    machine_power_off(NODE1); /* this one counts, as upstream */
    machine_power_on(NODE1);
    WITHIN(120, equals(field(JOB, "status.failed"), "1"));
}

/* A node that has missed one request and is unreachable gets no other, which is no failure. */
static void unreachable_again(void)
{
    machine_power_off(WORKER);
    EXPECT(matches(shut_down_all("--force"), "status 1.*node4 did not take the request"));
    WITHIN(25, is_off(NODE1) ?: is_off(NODE2) ?: is_off(NODE3));
    EACH_MEMBER (m)
        slots_switch_on(m);
    task_sleep(120 * SECOND);
    EXPECT(matches(shut_down_all("--force"), "Not shut down: node4.*exit 0"));
}

/* The owner releases the pods of a machine that does not come back. */
static void given_up(void)
{
    pod_start("bare", WORKER, "", "");
    EXPECT(matches(shut_down_all("--force"), "exit 0"));
    WITHIN(10, all_are_off());
    EACH_MEMBER (m)
        slots_switch_on(m);
    task_sleep(400 * SECOND);
    EXPECT(matches(health_output(""), "node4 is not Ready: [^\n]*delete nodemachine node4"));
    const int64_t since_ns = sim.now_ns;
    EXPECT(owner_delete(MACHINE_API "/nodemachines/node4"));
    WITHIN(10, matches(health_output(""), "node4 is not Ready: Kubelet stopped posting"));
    BETWEEN(since_ns, 299, 320, unless(is_deleting(fetch(pod_path("bare"))), "it is not evicted"));
}

static void start_deaf_pods(void)
{
    pod_start("deaf", WORKER, DEAF, SLOW);
    pod_start("critical", WORKER, DEAF, "priorityClassName: system-node-critical, " SLOW);
    pod_start("driver", NODE1, DEAF, DRIVER SLOW);
}

/* Pods get most of the time, and none of them can extend it. */
static void deadline(void)
{
    start_deaf_pods();
    const int64_t since_ns = sim.now_ns;
    EXPECT(matches(shut_down_all("--deadline 200s --no-wait"), "exit 0"));
    BETWEEN(since_ns, 145, 155, is_signalled(WORKER, "critical"));
    BETWEEN(since_ns, 160, 172, is_signalled(NODE1, "driver"));
    BETWEEN(since_ns, 175, 195, all_are_off());
    switch_all_on();
    expect_recovery();
}

static void shorter_deadline(void)
{
    start_deaf_pods();
    EXPECT(matches(shut_down_all("--deadline 1h --no-wait"), "exit 0"));
    THROUGHOUT(100, none_is_off());
    EXPECT(matches(run_at(NODE1, "shutdown node4 --force"), "has not finished"));
    const int64_t since_ns = sim.now_ns;
    EXPECT(matches(shut_down_all("--force"), "are powering off.*exit 0"));
    BETWEEN(since_ns, 35, 55, all_are_off());
}

/* Neither quorum nor the process that has taken the request is needed to finish it. */
static void finishes_alone(void)
{
    start_deaf_pods();
    const int64_t since_ns = sim.now_ns;
    EXPECT(matches(shut_down_all("--deadline 2m --no-wait"), "exit 0"));
    task_sleep(5 * SECOND);
    machine_power_off(NODE2);
    machine_power_off(NODE3);
    signal_process(WORKER, "node", SIGKILL);
    signal_process(NODE1, "node", SIGKILL);
    BETWEEN(since_ns, 15, 115, is_off(WORKER) ?: is_off(NODE1));
    machine_power_on(NODE2);
    machine_power_on(NODE3);
    switch_all_on();
    expect_recovery();
    EXPECT(equals(field(pod_path("deaf"), "status.phase"), "Running"));
}

/* The worker misses the request, and sees it when the others have booted again. */
static void missed_request(void)
{
    isolate(WORKER, true);
    const int64_t since_ns = sim.now_ns;
    EXPECT(matches(shut_down_all("--force"), "status 1.*node4 did not take the request"));
    WORKER->may_go_down = false;
    BETWEEN(since_ns, 29, 55, is_off(NODE1) ?: is_off(NODE2) ?: is_off(NODE3));
    switch_all_on();
    isolate(WORKER, false);
    expect_recovery();
    EXPECT(equals(power_phase(WORKER), "Expired"));
}

/* Power fails in the middle of the shutdown, and returns long before the deadline. */
static void later_boot(void)
{
    start_deaf_pods();
    EXPECT(matches(shut_down_all("--deadline 4m --no-wait"), "exit 0"));
    task_sleep((int64_t)sim_below(3) * SECOND);
    EACH_NODE (m)
        machine_power_off(m);
    EACH_NODE (m)
        machine_power_on(m);
    expect_recovery();
}

/* The request is stored, but quorum is lost before the node can accept it. */
static void waiting_request(void)
{
    const int pid = process_of(NODE1, "node");
    world_signal(pid, SIGSTOP);
    EXPECT(matches(run_at(NODE1, "shutdown node1 --no-wait"), "exit 0"));
    machine_power_off(NODE2);
    machine_power_off(NODE3);
    world_signal(pid, SIGCONT);
    task_sleep(35 * SECOND);
    machine_power_on(NODE2);
    machine_power_on(NODE3);
    expect_recovery();
    EXPECT(equals(power_phase(NODE1), "Expired"));
}

static void without_quorum(void)
{
    pod_start("bare", NODE1, "args: [stop=20000]", "restartPolicy: Never");
    machine_power_off(NODE2);
    machine_power_off(NODE3);
    task_sleep((int64_t)sim_below(20) * SECOND);
    const char *refusal = run_at(NODE1, "shutdown --all");
    EXPECT(matches(refusal, "no quorum.*node1 last") ?: lacks(refusal, "recover"));
    refusal = run_at(NODE1, "shutdown nobody");
    EXPECT(matches(refusal, "status 1.*check the name") ?: lacks(refusal, "recover"));

    power_expect(WORKER);
    EXPECT(matches(run_at(NODE1, "shutdown node4"), "no quorum; node4 has begun.*exit 0"));
    WITHIN(5, is_off(WORKER));
    power_expect(NODE1);
    EXPECT(matches(run_at(NODE1, "reboot node1"), "exit 0"));
    BETWEEN(sim.now_ns, 19, 25, unless(!world_powered(NODE1->id), "it is on"));
    WITHIN(100, unless(world_powered(NODE1->id), "it is off"));
    task_sleep(30 * SECOND);
    power_expect(NODE1); /* its replica has not been replayed */
    EXPECT(matches(run_at(NODE1, "shutdown node1"), "exit 0"));
    WITHIN(5, is_off(NODE1));

    machine_power_on(NODE2);
    machine_power_on(NODE3);
    switch_all_on();
    expect_recovery();
    EXPECT(equals(field(pod_path("bare"), "status.phase"), "Running"));
}

static void restart_worker_as(const char *release)
{
    if (release)
        world_write(WORKER->id, BOOTED_RELEASE_FILE, str_of(release));
    else
        world_remove(WORKER->id, BOOTED_RELEASE_FILE);
    restart_with_config(WORKER, "");
    task_sleep(5 * SECOND);
}

static void linux_host(void)
{
    restart_worker_as(NULL);
    pod_start("stays", WORKER, "", "");
    EXPECT(matches(shut_down_all(""), "Not shut down: node4.*exit 0"));
    WORKER->may_go_down = false;
    WITHIN(10, is_off(NODE1) ?: is_off(NODE2) ?: is_off(NODE3));
    THROUGHOUT(400, unless(is_signalled(WORKER, "stays"), "its pod was stopped"));
}

/* It has only the version of that release, so this checks the request that it would get. */
static void old_worker(void)
{
    restart_worker_as("0.4.0");
    pod_start("slow", NODE1, "args: [stop=20000]", "");
    EACH_NODE (m)
        power_expect(m);
    const struct response r = owner_request("POST", CLUSTER_SHUTDOWNS_PATH, "{}");
    EXPECT(owner_failure("the shutdown", r));
    JSON_EACH (node, json_path(r.body, "status.nodes"))
        EXPECT(matches(json_path_cstr(node, "message"), node->next ? "^$" : "0.4.0.*Failed"));
    EXPECT(equals(field(MACHINE_API "/nodemachines/node4", "spec.power.force"), "true"));
    WITHIN(35, all_are_off());
}

static void single_node(void)
{
    EXPECT(matches(shut_down_all("--deadline 59s"), "status 2.*between 1m and 1h"));
    const char *body = "{\"spec\":{\"deadlineSeconds\":0}}";
    EXPECT(equals_number(owner_request("POST", CLUSTER_SHUTDOWNS_PATH, body).status, 422));
    EXPECT(
        equals_number(owner_request("POST", CLUSTER_SHUTDOWNS_PATH "?dryRun=All", "").status, 201));
    THROUGHOUT(20, none_is_off());
    EXPECT(matches(shut_down_all(""), "exit 0"));
    WITHIN(10, all_are_off());
    switch_all_on();
    expect_recovery();
}

const struct scenario power_scenarios[] = {
    {"power/single-node", ONE_NODE, single_node},
    {"power/pods-stay-bound", FOUR_NODES, pods_stay_bound},
    {"power/job-restarts", ONE_NODE, job_restarts},
    {"power/unreachable-again", FOUR_NODES, unreachable_again},
    {"power/given-up", FOUR_NODES, given_up},
    {"power/deadline", FOUR_NODES, deadline},
    {"power/shorter-deadline", FOUR_NODES, shorter_deadline},
    {"power/finishes-alone", FOUR_NODES, finishes_alone},
    {"power/missed-request", FOUR_NODES, missed_request},
    {"power/later-boot", FOUR_NODES, later_boot},
    {"power/waiting-request", FOUR_NODES, waiting_request},
    {"power/without-quorum", FOUR_NODES, without_quorum},
    {"power/linux-host", FOUR_NODES, linux_host},
    {"power/old-worker", FOUR_NODES, old_worker},
    {0},
};
