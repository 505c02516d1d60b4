/* Node-pressure evictions. The kubelet measures every 10 seconds. */
#include "tests/sim/scenarios/observe.h"

enum { MEMORY_MIB = 8192, MIB = 1 << 20 };

static void set_available_memory(int mib)
{
    world_write(NODE1->id, "/proc/meminfo",
                str_of(sim_text("MemTotal: %d kB\nMemFree: %d kB\nMemAvailable: %d kB\n",
                                MEMORY_MIB * 1024, mib * 1024, mib * 1024)));
}

static const char *pressure(const char *type)
{
    return condition(machine_node_path(NODE1), type);
}

static const char *has_stopped(const char *pod)
{
    return unless(!container_of(NODE1, pod), "the pod %s still runs", pod);
}

static void expect_evicted(const char *pod, const char *resource, const char *exit_code)
{
    WITHIN(2, equals(field(pod_path(pod), "status.phase"), "Failed"));
    EXPECT(equals(field(pod_path(pod), "status.reason"), "Evicted"));
    EXPECT(
        matches(field(pod_path(pod), "status.message"), sim_text("low on resource: %s", resource)));
    EXPECT(matches(field(pod_path(pod), "status.containerStatuses"),
                   sim_text("\"exitCode\":%s", exit_code)));
}

/* After 90 seconds below it, the pod with the most inodes is evicted, with its grace period. */
static void soft_inodes(void)
{
    restart_with_config(NODE1, "pods: {eviction: {soft: {nodefs.inodesFree: 50%}}}");
    pod_start("modest", NODE1, "", "");
    pod_start("many", NODE1, "args: [stop=20000]", "");
    container_of(NODE1, "modest")->pod->usage.inodes = WORLD_INODES / 10;
    container_of(NODE1, "many")->pod->usage.inodes = WORLD_INODES / 2;

    world_use_inodes(NODE1->id, WORLD_INODES * 6 / 10);
    task_sleep(60 * SECOND);
    world_use_inodes(NODE1->id, WORLD_INODES / 10); /* in time */
    task_sleep(20 * SECOND);
    world_use_inodes(NODE1->id, WORLD_INODES * 6 / 10);
    BETWEEN(sim.now_ns, 90, 112,
            unless(container_of(NODE1, "many")->stopping, "it has no SIGTERM"));
    EXPECT(equals(pressure("DiskPressure"), "True"));
    BETWEEN(sim.now_ns, 18, 22, has_stopped("many"));
    world_use_inodes(NODE1->id, WORLD_INODES / 10);
    const int64_t since_ns = sim.now_ns;
    expect_evicted("many", "inodes", "143");
    BETWEEN(since_ns, 289, 312, equals(pressure("DiskPressure"), "False"));
    EXPECT(equals(field(pod_path("modest"), "status.phase"), "Running"));
}

/* Without a grace period, and of the pod that exceeds its request. The taint lasts 300 seconds. */
static void hard_memory(void)
{
    pod_start("large", NODE1, "resources: {requests: {memory: 4Gi}}", "");
    pod_start("greedy", NODE1, "args: [stop=20000], resources: {requests: {memory: 1Gi}}", "");
    container_of(NODE1, "large")->pod->usage.working_set_bytes = 4000LL * MIB;
    container_of(NODE1, "greedy")->pod->usage.working_set_bytes = 3000LL * MIB;
    set_available_memory(50);
    WITHIN(13, has_stopped("greedy"));
    set_available_memory(3050);
    const int64_t since_ns = sim.now_ns;
    expect_evicted("greedy", "memory", "137");
    WITHIN(2, matches(taints_of(NODE1), "memory-pressure:NoSchedule"));
    BETWEEN(since_ns, 289, 312, equals(taints_of(NODE1), ""));
    EXPECT(equals(field(pod_path("large"), "status.phase"), "Running"));
}

const struct scenario pressure_scenarios[] = {
    {"eviction/soft-inodes", ONE_NODE, soft_inodes},
    {"eviction/hard-memory", ONE_NODE, hard_memory},
    {0},
};
