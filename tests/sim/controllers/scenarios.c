/* See scenarios.h. A new scenario or fault is a new row here. */
#include "tests/sim/controllers/scenarios.h"

#include <signal.h>
#include <stdlib.h>

#include "controlplane/store/peers/keepalive.h"
#include "tests/sim/cluster/faults.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/cluster/volumes.h"
#include "tests/sim/controllers/addresses.h"
#include "tests/sim/controllers/admission.h"
#include "tests/sim/controllers/convergence.h"
#include "tests/sim/controllers/fleet.h"
#include "tests/sim/controllers/informers.h"
#include "tests/sim/controllers/invariants.h"
#include "tests/sim/controllers/large_objects.h"
#include "tests/sim/controllers/protobuf_informer.h"
#include "tests/sim/controllers/requests.h"
#include "tests/sim/controllers/users.h"
#include "tests/sim/world/guest.h"

#define WORKER_AGENT FLEET_API "pods?labelSelector=app%3Dagent&fieldSelector=spec.nodeName%3Dnode4"

enum {
    LOAD_S = 30,
    OUTAGE_S = 420,
    LONE_SCRAMBLES = 8,
    SCRAMBLES = 24,
    REPEATS = 3,
    LATENCY_MS = 30
};

static int64_t load_end_ns;

/* ---- faults ---- */

static bool is_loaded(void)
{
    return sim.now_ns < load_end_ns;
}

static int control_of(const struct machine *m)
{
    return world_find(m->id, "keelson: control");
}

static void kill_control(struct machine *m)
{
    sim_trace("fault: control is killed at node%d", m->id + 1);
    m->killed = true;
    world_signal(control_of(m), SIGKILL);
}

static void kill_leader(void)
{
    kill_control(find_leader());
}

static void lose_packets(void)
{
    sim_trace("fault: the network is lossy");
    world_lossy(true);
    owner_pause(30000);
    world_lossy(false);
}

static void fail_sync(void)
{
    struct machine *m = &machines[owner_server()];
    sim_trace("fault: a sync will fail at node%d", m->id + 1);
    m->disk_full = true; /* a process may end because of its disk */
    world_fail_sync(m->id, 1 + (unsigned)sim_below(40));
    task_sleep(3 * SECOND);
    world_fail_sync(m->id, 0);
}

static void stall_loop(void)
{
    const int pid = control_of(&machines[owner_server()]);
    sim_trace("fault: the loop of process %d stalls", pid);
    world_stall_loop(pid, true);
    task_sleep((int64_t)sim_below(6 * SECOND));
    world_stall_loop(pid, false);
}

static void crash_container(void)
{
    pods_crash_one(owner_server());
}

/* Outside a round, those of faults.h strike at once. */
static void inject_faults(void *ctx)
{
    static void (*const rows[])(void) = {fault_kill,      fault_power_cut, fault_stall,
                                         fault_partition, fault_full_disk, fault_clock_step,
                                         kill_leader,     lose_packets,    fail_sync,
                                         stall_loop,      crash_container};
    (void)ctx;
    for (task_sleep((int64_t)sim_below(LOAD_S * SECOND / 2)); is_loaded();
         task_sleep((int64_t)sim_below(4 * SECOND)))
        DRAW(rows)();
}

/* ---- scenarios with load ---- */

static void run_users(void *ctx)
{
    (void)ctx;
    users_run(load_end_ns - sim.now_ns);
}

static void run_fleet(void *ctx)
{
    (void)ctx;
    fleet_operate(load_end_ns - sim.now_ns);
}

static void with_load(int seconds, void (*meanwhile)(void))
{
    load_end_ns = sim.now_ns + seconds * SECOND;
    struct task *users = task_start(run_users, NULL), *fleet = task_start(run_fleet, NULL);
    meanwhile();
    task_join(users);
    task_join(fleet);
}

static void overlap_faults(void)
{
    struct task *other = task_start(inject_faults, NULL);
    inject_faults(NULL);
    task_join(other);
}

static void workloads(void)
{
    if (sim_chance(4)) {
        nodes_add(true);
        nodes_add(true);
        convergence_await();
    }
    with_load(LOAD_S, overlap_faults);
}

static void rollouts(void)
{
    for (int i = 0; i < REPEATS; i++)
        fleet_operate(LOAD_S * SECOND);
}

/* For longer than pods tolerate an unreachable node. */
static void keep_node_off(void)
{
    struct machine *m = &machines[sim_below(machines_count(false))];
    machine_power_off(m);
    task_sleep(OUTAGE_S * SECOND);
    machine_power_on(m);
}

static void outage(void)
{
    with_load(OUTAGE_S, keep_node_off);
}

static void change_addresses(void)
{
    struct task *other = task_start(inject_faults, NULL);
    do {
        addresses_change();
        task_sleep((int64_t)sim_below(LOAD_S * SECOND));
    } while (is_loaded());
    task_join(other);
}

static void addresses(void)
{
    addresses_forge();
    with_load(LOAD_S, change_addresses);
    UNTIL(addresses_converged());
}

/* If the lost member still counted, two of four would be no quorum. */
static void replace(void)
{
    invariants_waive_fleet();
    with_load(LOAD_S, nodes_replace);
    UNTIL(volumes_start_empty() ?: machines_converged());
    struct machine *m = find_leader();
    machine_power_off(m);
    request_create(CORE_API "/configmaps", "metadata: {name: with-quorum}");
    machine_power_on(m);
}

/* ---- scenarios of a converged cluster ---- */

/* Among many changes, one may wake the controller that another should have. So most come alone. */
static void scramble(void)
{
    invariants_waive_fleet();
    for (int i = 0; i <= LONE_SCRAMBLES; i++) {
        fleet_scramble(i < LONE_SCRAMBLES ? 1 : SCRAMBLES);
        convergence_await();
    }
}

/* The writes wait for the election, so the next leader finds them when it fills its caches. */
static void failover(void)
{
    invariants_waive_fleet();
    world_latency(LATENCY_MS * MS);
    for (int i = 0; i < REPEATS; i++) {
        kill_leader();
        users_run(SECOND / 2);
        convergence_await();
    }
}

/* The worker is cut off between two consecutive revisions, until its watches have failed. */
static void resume_watch(void)
{
    const int worker = 3;
    const struct json *pods;
    UNTIL(owner_list(WORKER_AGENT, &pods));
    const char *path = sim_text(FLEET_API "pods/%s", name_of(json_first(pods)));
    task_sleep((int64_t)sim_below(10 * SECOND));
    request("PATCH", path, "metadata: {annotations: {seen: 'yes'}}");
    task_sleep(100 * MS);
    EACH_MEMBER (m)
        world_cut(m->id, worker, true);
    UNTIL(owner_delete(path));
    task_sleep(35 * SECOND);
    EACH_MEMBER (m)
        world_cut(m->id, worker, false);
}

static void cut_outbound(const struct machine *from, bool cut)
{
    EACH_MEMBER (m)
        world_cut(from->id, m->id, cut);
}

/* The leader is cut off just as it proposes to replace a pod. The next leader replaces it too. */
static void depose(void)
{
    world_latency(LATENCY_MS * MS);
    for (int i = 0; i < REPEATS; i++) {
        struct machine *leader = find_leader();
        request_at(leader->id, "DELETE", WORKER_AGENT, "gracePeriodSeconds: 0");
        task_sleep((int64_t)sim_below(2 * LATENCY_MS * MS));
        cut_outbound(leader, true);
        task_sleep(SECOND + (int64_t)sim_below(2 * SECOND));
        cut_outbound(leader, false);
        convergence_await();
    }
}

static void signal_kubelet(struct machine *m, int signal)
{
    m->killed = true;
    world_signal(world_find(m->id, "keelson: node"), signal);
}

/* A finalizer keeps the object of a completed pod after the kubelet has removed its sandbox. */
static void restart_kubelets(void)
{
    const struct json *pod;
    request_create(CORE_API "/pods",
                   "metadata: {name: held, finalizers: [example.com/hold]}\n"
                   "spec: {restartPolicy: Never,\n"
                   "  containers: [{name: main, image: 'app:1', args: [exit=500]}]}");
    task_sleep(5 * SECOND);
    UNTIL(owner_delete(CORE_API "/pods/held"));
    owner_pause(2000);
    EACH_NODE (m)
        signal_kubelet(m, SIGKILL);
    task_sleep(10 * SECOND);
    UNTIL(owner_get(CORE_API "/pods/held", &pod));
    if (!cstr_eq(json_path_cstr(pod, "status.phase"), "Succeeded"))
        sim_fail("a pod that had succeeded is %s", json_path_cstr(pod, "status.phase"));
    UNTIL(owner_patch(CORE_API "/pods/held", "{\"metadata\":{\"finalizers\":null}}"));
}

/* The kubelets register again in the opposite order. One machine may be off until its pods have
 * been deleted by force. */
static void delete_nodes(void)
{
    struct machine *off = sim_chance(3) ? &machines[sim_below(machines_count(false))] : NULL;
    invariants_waive_fleet();
    EACH_NODE (m)
        signal_kubelet(m, SIGSTOP);
    UNTIL(owner_failure("the Nodes", request("DELETE", "/api/v1/nodes", "")));
    if (off)
        machine_power_off(off);
    else if (sim_chance(2))
        kill_leader();
    for (int i = MACHINES; i--; task_sleep(2 * SECOND))
        signal_kubelet(&machines[i], SIGCONT);
    if (off) {
        task_sleep(90 * SECOND);
        machine_power_on(off);
    }
}

/* ---- a full cluster ---- */

static const char *read_elections(const struct machine *m, int *ret_count)
{
    static const char metric[] = "\netcd_server_leader_changes_seen_total ";
    const struct response r = world_request(owner_api(m->id), "GET", "/metrics", NULL);
    const char *line = strstr(r.text.p, metric);
    *ret_count = line ? atoi(line + strlen(metric)) : 0;
    return line ? NULL : sim_text("%s does not report its elections", m->name);
}

static int count_elections(void)
{
    int sum = 0, count;
    EACH_MEMBER (m) {
        UNTIL(read_elections(m, &count));
        sum += count;
    }
    return sum;
}

static void delay_disks(int64_t sync_ns)
{
    EACH_MEMBER (m)
        world_disk_delay(m->id, sync_ns);
}

/* Neither a long step nor slow disks may cause an election, or stop the writes. */
static void slow_down(void)
{
    const struct machine *leader = find_leader();
    const int elections = count_elections();
    EACH_MEMBER (m)
        world_stall_loop(control_of(m), m == leader || sim_chance(2));
    task_sleep((KEEPALIVE_MAX_MS - 200) * MS);
    EACH_MEMBER (m)
        world_stall_loop(control_of(m), false);
    task_sleep(5 * SECOND);
    if (count_elections() != elections)
        sim_fail("a long step has caused an election");
    delay_disks(sim_chance(2) ? 700 * MS : 3 * SECOND);
    task_sleep(5 * SECOND);
    const unsigned writes = large_objects_writes();
    for (int s = 0; large_objects_writes() == writes; s++, task_sleep(SECOND))
        if (s == 40)
            sim_fail("no large write succeeds on slow disks");
    task_sleep(5 * SECOND);
    delay_disks(0);
    if (count_elections() != elections)
        sim_fail("slow disks have caused an election");
}

static void probe_during_faults(void)
{
    struct task *other = task_start(inject_faults, NULL);
    for (; is_loaded(); task_sleep((int64_t)sim_below(SECOND)))
        admission_probe();
    task_join(other);
}

static void full(void)
{
    admission_install();
    large_objects_start();
    protobuf_informer_start();
    slow_down();
    kill_leader();
    with_load(LOAD_S, probe_during_faults);
    large_objects_stop();
    protobuf_informer_stop();
    convergence_await();
    UNTIL(large_objects_converged());
    admission_finish();
}

static const struct action rows[] = {
    {"workloads", workloads},      {"rollouts", rollouts},  {"outage", outage},
    {"addresses", addresses},      {"replace", replace},    {"scramble", scramble},
    {"failover", failover},        {"depose", depose},      {"watch", resume_watch},
    {"restart", restart_kubelets}, {"nodes", delete_nodes}, {"full", full},
};

const struct action_table scenarios = {rows, COUNT(rows)};

void scenarios_create_cluster(const char *program)
{
    pods_observe();
    addresses_enable_lan();
    machines_init(program);
    for (int i = 1; i < MACHINES; i++)
        world_write(i, SMALL_THRESHOLDS_FILE, STR(""));
    nodes_add(true);
    nodes_add(true);
    nodes_add(false);
    invariants_start();
    users_create_namespaces();
    fleet_create();
    convergence_await();
    invariants_await_idle();
}

void scenarios_play(const struct action *scenario)
{
    static const int sync_ms[] = {0, 0, 5, 30};
    EACH_MACHINE (m)
        world_disk_delay(m->id, DRAW(sync_ms) * MS);
    scenario->run();
    convergence_await();
    invariants_await_idle();
    convergence_await();
    users_check();
}
