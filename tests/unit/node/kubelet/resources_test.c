/* A node that is short of something, and pods that want more or less. */
#include "resources_fixture.h"

#include "node/kubelet/status/cloud.h"

static void memory_goes_by_excess_then_priority_then_use(void **state)
{
    static const char *const order[] = {"large", "small", "important", "modest"};
    static const struct fake_usage usages[] = {{"uid-small", {.working_set_bytes = MIB}},
                                               {"uid-large", {.working_set_bytes = 9 * MIB}},
                                               {"uid-important", {.working_set_bytes = GIB}},
                                               {"uid-modest", {.working_set_bytes = GIB}},
                                               {"uid-critical", {.working_set_bytes = 4 * GIB}},
                                               {0}};
    (void)state;
    w.rt.usages = usages;
    w.rt.ignore_term = true;
    run("small", "", "");
    run("large", "", "");
    run("important", "'priority':10,", "");
    run("modest", "", ",'resources':{'requests':{'memory':'2Gi'}}");
    run("critical", "'priority':2000001000,", "");
    fake_machine.memory_available_bytes = 99 * MIB;
    for (size_t i = 0; i < 4; i++) {
        world_run(&w, TICK_MS);
        assert_string_equal(STATUS(order[i], "phase"), "Failed");
        assert_int_equal(rt_count(&w, "pod_remove"), i + 1);
    }
    world_run(&w, 6 * TICK_MS);
    assert_string_equal(STATUS("critical", "phase"), "Running");
    assert_true(says("large", "memory. Threshold quantity: 100Mi, available: 99Mi."));
    world_restart_node(&w);
    world_run(&w, 1000);
    assert_true(says("large", "TerminationByKubelet"));
    assert_string_equal(STATUS("large", "containerStatuses.0.state.terminated.exitCode"), "137");
}

static void a_pressure_keeps_new_pods_out_and_ends_slowly(void **state)
{
    (void)state;
    fake_machine.memory_available_bytes = MIB;
    world_run(&w, TICK_MS);
    fake_machine.memory_available_bytes = GIB;
    run("plain", "", "");
    run("asks", "", ",'resources':{'requests':{'memory':'1Mi'}}");
    run("tolerates", "'tolerations':[{'operator':'Exists'}],", "");
    assert_true(says("plain", "The node had condition: [MemoryPressure]"));
    world_run(&w, 29 * TICK_MS);
    assert_string_equal(STATUS("asks", "phase"), "Running");
    assert_string_equal(STATUS("tolerates", "phase"), "Running");
    assert_string_equal(NODE("conditions.0.status"), "True");
    world_run(&w, 3 * TICK_MS);
    assert_string_equal(NODE("conditions.0.status"), "False");
}

static void a_soft_threshold_waits_and_gives_grace(void **state)
{
    static const struct fake_usage usages[] = {
        {"uid-few", {.threads = 2}}, {"uid-many", {.threads = 900}}, {0}};
    (void)state;
    w.rt.usages = usages;
    w.rt.ignore_term = true;
    configure("'eviction':{'soft':{'pid.available':'7.5%'}}");
    run("few", "", "");
    run("many", "", "");
    change("many", "Seconds\":30", "Seconds\":600");
    fake_machine.pids_free = 2249;
    world_run(&w, 9 * TICK_MS);
    assert_string_equal(NODE("conditions.2.status"), "True");
    assert_int_equal(rt_count(&w, "container_kill"), 0);
    world_run(&w, 3 * TICK_MS);
    assert_int_equal(rt_count(&w, "container_kill"), 1);
    assert_string_equal(STATUS("many", "phase"), "Running");
    fake_machine.pids_free = 2250;
    world_run(&w, 3 * TICK_MS);
    assert_string_equal(STATUS("many", "phase"), "Failed");
    assert_true(rt_container(&w, "few")->running);
}

static void ended_pods_and_images_go_before_running_pods(void **state)
{
    static const char *const pulled[] = {"runs", "unused", NULL};
    (void)state;
    w.rt.pulled = pulled;
    run("runs", "", "");
    run("ended", "'restartPolicy':'Never',", "");
    rt_exit(&w, "ended", 0);
    fake_machine.inodes_free = 100;
    world_run(&w, TICK_MS);
    assert_string_equal(NODE("conditions.1.reason"), "KubeletHasDiskPressure");
    assert_int_equal(rt_count(&w, "pod_remove uid-ended"), 1);
    assert_int_equal(rt_count(&w, "image_remove unused"), 1);
    assert_int_equal(rt_count(&w, "image_remove"), 1);
    assert_string_equal(STATUS("runs", "phase"), "Running");
    world_run(&w, TICK_MS);
    assert_true(says("runs", "low on resource: inodes"));
    assert_string_equal(STATUS("ended", "phase"), "Succeeded");
}

static void images_unused_for_longest_go_down_to_the_low_mark(void **state)
{
    static const char *const pulled[] = {"runs", "recent", "old", "never", NULL};
    (void)state;
    w.rt.pulled = pulled;
    run("runs", "", "");
    run("recent", "", "");
    run("old", "", "");
    api_delete_pod(&w, "old", 0);
    world_run(&w, TICK_MS);
    api_delete_pod(&w, "recent", 0);
    fake_machine.disk_available_bytes = 16 * GIB;
    world_run(&w, 40 * TICK_MS);
    assert_int_equal(rt_count(&w, "image_remove"), 0);
    fake_machine.disk_available_bytes = 14 * GIB;
    world_run(&w, TICK_MS);
    assert_int_equal(rt_count(&w, "image_remove never\nimage_remove old\n"), 1);
    assert_int_equal(rt_count(&w, "image_remove"), 2);
}

static void images_unused_for_the_maximum_age_go_from_an_empty_disk(void **state)
{
    static const char *const pulled[] = {"runs", "recent", "never", NULL};
    struct json *settings;
    (void)state;
    assert_int_equal(
        json_parse(&a, STR("{\"images\":{\"maximum_gc_age_seconds\":300}}"), NULL, &settings, NULL),
        0);
    w.settings = settings;
    w.rt.pulled = pulled;
    world_restart_node(&w);
    run("runs", "", "");
    run("recent", "", "");
    world_run(&w, 25 * TICK_MS);
    assert_int_equal(rt_count(&w, "image_remove"), 0);
    api_delete_pod(&w, "recent", 0);
    world_run(&w, 25 * TICK_MS);
    assert_int_equal(rt_count(&w, "image_remove never"), 1);
    assert_int_equal(rt_count(&w, "image_remove"), 1);
}

static void a_pod_keeps_to_its_own_limits_of_storage(void **state)
{
    static const char limit[] = ",'resources':{'limits':{'ephemeral-storage':'2Mi'}}";
    static const char volume[] = "'volumes':[{'name':'v','emptyDir':{'sizeLimit':'2Mi'}}],";
    static const struct fake_usage usages[] = {
        {"uid-whole", {.fs_bytes = 3 * MIB}},  {"uid-part", {.fs_bytes = 3 * MIB}},
        {"part", {.fs_bytes = 3 * MIB}},       {"uid-full", {.fs_bytes = 3 * MIB}},
        {"uid-full/v", {.fs_bytes = 3 * MIB}}, {"uid-fits", {.fs_bytes = 3 * MIB}},
        {"uid-fits/v", {.fs_bytes = 2 * MIB}}, {0}};
    (void)state;
    w.rt.usages = usages;
    run("whole", "", limit);
    run("part", "", arena_printf(&a, "%s},{'name':'other','image':'i'%s", limit, limit));
    run("full", volume, "");
    run("fits", volume, "");
    world_run(&w, TICK_MS);
    assert_true(says("whole", "total limit of containers 2Mi"));
    assert_true(says("part", "Container part exceeded"));
    assert_true(says("full", "Usage of EmptyDir volume"));
    assert_false(says("full", "DisruptionTarget"));
    assert_string_equal(STATUS("fits", "phase"), "Running");
}

static void an_unfinished_measurement_can_evict_a_pod(void **state)
{
    static const char limit[] = ",'resources':{'limits':{'ephemeral-storage':'2Mi'}}";
    static const struct fake_usage usages[] = {{"uid-over", {.fs_bytes = 3 * MIB, .inodes = -1}},
                                               {"uid-under", {.fs_bytes = MIB, .inodes = -1}},
                                               {0}};
    (void)state;
    w.rt.usages = usages;
    run("over", "", limit);
    run("under", "", limit);
    world_run(&w, TICK_MS);
    assert_true(says("over", "total limit of containers 2Mi"));
    assert_string_equal(STATUS("under", "phase"), "Running");
}

static void a_resize_reaches_both_cgroups_or_says_why_not(void **state)
{
    (void)state;
    run("p", "",
        ",'resources':{'limits':{'cpu':'200m','memory':'64Mi'}},"
        "'resizePolicy':[{'resourceName':'memory','restartPolicy':'RestartContainer'}]");
    assert_int_equal(rt_count(&w, "update"), 0);
    w.rt.update_error = "the kernel says no";
    change("p", "200m", "300m");
    assert_string_equal(STATUS("p", "conditions.5.type"), "PodResizeInProgress");
    assert_string_equal(STATUS("p", "conditions.5.message"), "the kernel says no");
    assert_string_equal(STATUS("p", "containerStatuses.0.resources.limits.cpu"), "200m");
    w.rt.update_error = NULL;
    world_run(&w, TICK_MS);
    assert_int_equal(rt_count(&w, quoted("update p {'cpu':{'shares':307,'quota':30000")), 2);
    assert_int_equal(rt_count(&w, quoted("update uid-p {'cpu':{'shares':307,'quota':30000")), 1);
    assert_string_equal(STATUS("p", "containerStatuses.0.resources.limits.cpu"), "300m");
    assert_int_equal(rt_count(&w, "container_kill"), 0);
    change("p", "64Mi", "32Mi");
    assert_string_equal(STATUS("p", "containerStatuses.0.restartCount"), "1");
    assert_non_null(strstr(rt_container(&w, "p")->spec, "\"limit\":33554432"));
    assert_false(says("p", "PodResize"));
}

static void a_resize_that_does_not_fit_waits_and_takes_no_room(void **state)
{
    (void)state;
    run("p", "", ",'resources':{'requests':{'cpu':'100m'}}");
    change("p", "100m", "9500m");
    world_restart_node(&w);
    world_run(&w, 1000);
    assert_string_equal(STATUS("p", "conditions.5.reason"), "Infeasible");
    rt_kill_pod(&w, "uid-p");
    run("other", "", ",'resources':{'requests':{'cpu':'3'}}");
    assert_non_null(strstr(rt_container(&w, "p")->spec, "\"shares\":102"));
    change("p", "9500m", "2500m");
    assert_string_equal(STATUS("p", "conditions.5.reason"), "Deferred");
    api_delete_pod(&w, "other", 0);
    world_run(&w, TICK_MS);
    assert_string_equal(STATUS("p", "containerStatuses.0.allocatedResources.cpu"), "2500m");
    assert_false(says("p", "PodResize"));
    run("late", "", ",'resources':{'requests':{'cpu':'3'}}");
    assert_string_equal(STATUS("late", "reason"), "OutOfcpu");
}

static void what_is_allocatable_runs_short_before_the_machine(void **state)
{
    (void)state;
    configure("'eviction':{'minimum_reclaim':{'memory.available':'1Gi'}}");
    run("first", "", "");
    run("second", "'priority':1,", "");
    run("third", "'priority':2,", "");
    fake_machine.pods_limit_bytes = 2 * GIB;
    const int64_t used[] = {GIB, 2 * GIB - MIB, GIB, GIB / 2}, evicted[] = {0, 1, 2, 2};
    for (size_t i = 0; i < 4; i++) {
        fake_machine.pods_working_set_bytes = used[i];
        world_run(&w, TICK_MS);
        assert_int_equal(rt_count(&w, "pod_remove"), evicted[i]);
    }
    configure("'eviction':{'hard':{'imagefs.available':'51%'}}");
    world_run(&w, TICK_MS);
    assert_string_equal(NODE("conditions.1.status"), "True");
}

static int64_t allocatable_mib(int64_t capacity_mib, const char *settings)
{
    struct json *tree;
    assert_int_equal(json_parse(&a, str_of(quoted(settings)), NULL, &tree, NULL), 0);
    struct node_options o = {.memory_bytes = capacity_mib * MIB, .settings = tree};
    node_reserve(&o);
    return (o.memory_bytes - o.reserved_memory_bytes) / MIB;
}

static void default_reservations_fit_small_machines(void **state)
{
    (void)state;
    assert_int_equal(allocatable_mib(210, "{}"), 78); /* what the kernel leaves of 256 MB */
    assert_int_equal(allocatable_mib(470, "{}"), 470 - 128 - 59);
    assert_int_equal(allocatable_mib(960, "{}"), 960 - 128 - 100);
    assert_int_equal(allocatable_mib(65536, "{}"), 65536 - 128 - 100);
    assert_int_equal(allocatable_mib(210, "{'pods':{'system_reserved':{'memory':0}}}"), 183);
    assert_int_equal(
        allocatable_mib(210, "{'pods':{'eviction':{'hard':{'memory.available':'100Mi'}}}}"), 5);
}

static void a_small_machine_is_not_short_of_memory_when_idle(void **state)
{
    (void)state;
    fake_machine.memory_bytes = 210 * MIB;
    fake_machine.memory_available_bytes = 70 * MIB;
    run("p", "", "");
    world_run(&w, 2 * TICK_MS);
    assert_string_equal(STATUS("p", "phase"), "Running");
    fake_machine.memory_available_bytes = 20 * MIB;
    world_run(&w, 2 * TICK_MS);
    assert_true(says("p", "memory. Threshold quantity: 26880Ki, available: 20Mi."));
}

static void a_critical_pod_makes_room_if_that_helps(void **state)
{
    (void)state;
    run("idle", "", "");
    run("burstable", "", ",'resources':{'requests':{'cpu':'1'}}");
    run("guaranteed", "", ",'resources':{'limits':{'cpu':'2','memory':'1Gi'}}");
    run("giant", "'priority':2000000000,", ",'resources':{'requests':{'cpu':'5'}}");
    assert_string_equal(STATUS("giant", "reason"), "OutOfcpu");
    assert_int_equal(rt_count(&w, "container_kill"), 0);
    run("critical", "'priority':2000000000,", ",'resources':{'requests':{'cpu':'2'}}");
    assert_string_equal(STATUS("critical", "phase"), "Running");
    assert_string_equal(STATUS("burstable", "reason"), "Preempting");
    assert_int_equal(rt_count(&w, "container_kill"), 1);
    run("disk", "", ",'resources':{'requests':{'ephemeral-storage':'101Gi'}}");
    assert_string_equal(STATUS("disk", "reason"), "OutOfephemeral-storage");
}

static void a_pods_own_resize_waits_over_a_restart(void **state)
{
    (void)state;
    run("p", "'resources':{'limits':{'cpu':'100m'}},", "");
    run("other", "", ",'resources':{'requests':{'cpu':'3'}}");
    change("p", "100m", "2500m");
    configure("");
    world_run(&w, TICK_MS);
    assert_true(says("p", "Deferred"));
    assert_int_equal(rt_count(&w, "250000"), 0);
    api_delete_pod(&w, "other", 0);
    world_run(&w, TICK_MS);
    assert_int_equal(rt_count(&w, "250000"), 2);
    assert_string_equal(STATUS("p", "resources.limits.cpu"), "2500m");
}

static bool went_down;

static void go_down(void *ctx)
{
    (void)ctx;
    went_down = true;
}

static void a_shutdown_goes_on_without_the_api_and_past_pods_that_hang(void **state)
{
    (void)state;
    configure("'shutdown_grace_period_by_pod_priority':[{'priority':10,'shutdown_grace_period_"
              "seconds':5},{'priority':0,'shutdown_grace_period_seconds':20}]");
    run("low", "'priority':-1,", "");
    run("high", "'priority':10,", "");
    w.rt.ignore_term = w.rt.ignore_kill = w.api.down = true;
    node_shut_down(w.node, true, go_down);
    world_run(&w, 19000);
    assert_int_equal(rt_count(&w, "container_kill"), 1);
    assert_false(went_down);
    world_run(&w, node_shutdown_ms(w.node) - 18500);
    assert_int_equal(rt_count(&w, "container_kill high"), 2);
    assert_true(went_down);
}

static void a_start_whose_answer_was_lost_leaves_no_second_process(void **state)
{
    (void)state;
    w.rt.start_error = "the runtime went away";
    run("app", "", "");
    struct fake_container *unheard = rt_container(&w, "app");
    unheard->running = true;
    unheard->exited = false;
    w.rt.start_error = NULL;
    w.rt.events->connected(w.rt.events_ctx);
    world_run(&w, 15000);
    assert_false(unheard->running);
    assert_true(rt_container(&w, "app")->running);
}

static void the_cpu_quota_period_can_be_set(void **state)
{
    (void)state;
    configure("'cpu_cfs_quota_period_ms':10");
    run("p", "", ",'resources':{'limits':{'cpu':'500m'}}");
    assert_non_null(strstr(rt_container(&w, "p")->spec, quoted("'quota':5000,'period':10000}")));
}

static void the_crash_back_off_can_be_capped(void **state)
{
    (void)state;
    configure("'max_container_restart_period_seconds':3");
    run("p", "", "");
    for (unsigned starts = 1; starts < 5; starts++) {
        assert_int_equal(rt_count(&w, "container_start p"), starts);
        rt_exit(&w, "p", 1);
        world_run(&w, 2000);
        assert_true(starts == 1 || says("p", "back-off 3s"));
        world_run(&w, 2000);
    }
}

static void the_node_declares_its_features(void **state)
{
    (void)state;
    assert_string_equal(NODE("declaredFeatures.1"), "InPlacePodLevelResourcesVerticalScaling");
    assert_string_equal(NODE("declaredFeatures.3"), "RestartAllContainersOnContainerExits");
}

static void variables_are_expanded_in_probes_but_not_in_hooks(void **state)
{
    (void)state;
    run("p", "",
        ",'env':[{'name':'A','value':'a'}],'lifecycle':{'postStart':{'exec':{'command':['$(A)']}}},"
        "'readinessProbe':{'exec':{'command':['$(A) $$(A) $(B)']}}");
    world_run(&w, TICK_MS);
    assert_int_equal(rt_count(&w, "exec $(A)"), 1);
    assert_true(rt_count(&w, "exec a $(A) $(B)") > 0);
}

static void a_memory_volume_is_no_larger_than_its_limit_or_its_pod(void **state)
{
    (void)state;
    run("p",
        "'volumes':[{'name':'a','emptyDir':{'medium':'Memory','sizeLimit':'5M'}},"
        "{'name':'b','emptyDir':{'medium':'Memory','sizeLimit':'1G'}}],",
        ",'resources':{'limits':{'memory':'20M'}},"
        "'volumeMounts':[{'name':'a','mountPath':'/a'},{'name':'b','mountPath':'/b'}]");
    assert_int_equal(rt_count(&w, "size=5000000."), 1);
    assert_int_equal(rt_count(&w, "size=20000000."), 1);
}

static void a_pod_is_ready_to_start_containers_once_it_has_a_sandbox(void **state)
{
    (void)state;
    w.rt.pod_error = "no bridge";
    w.rt.image_missing = true;
    w.rt.pull_error = "not found";
    run("p", "", "");
    world_run(&w, 1000);
    assert_string_equal(STATUS("p", "conditions.0.type"), "PodReadyToStartContainers");
    assert_string_equal(STATUS("p", "conditions.0.status"), "False");
    w.rt.pod_error = NULL;
    world_run(&w, 5000);
    assert_string_equal(STATUS("p", "conditions.0.status"), "True");
    assert_string_equal(STATUS("p", "phase"), "Pending");
}

static void a_cloud_provider_gets_an_ip_of_each_family(void **state)
{
    struct json *settings = NULL, *node = json_new(&a, JSON_OBJECT);
    const char *text = quoted("{'cloud':{'provider':'external'}}");
    (void)state;
    assert_int_equal(json_parse(&a, str_of(text), NULL, &settings, NULL), 0);
    w.settings = settings;
    world_restart_node(&w);
    struct node_options *o = &w.node->o;
    assert_int_equal(net_addr_parse(STR("2001:db8::5"), false, &o->addrs[o->addr_count++]), 0);
    assert_int_equal(net_prefix_parse(STR("fd00:244::/56"), &o->pod_range6), 0);
    cloud_register(w.node, &a, node);
    assert_non_null(
        strstr(node_json_text(&a, node), "provided-node-ip\":\"192.168.1.5,2001:db8::5\""));
}

static void a_running_init_container_is_resized(void **state)
{
    (void)state;
    run("p", "'initContainers':[{'name':'i','image':'i','resources':{'limits':{'cpu':'200m'}}}],",
        "");
    change("p", "200m", "300m");
    assert_int_equal(rt_count(&w, quoted("update i {'cpu':{'shares':307,'quota':30000")), 1);
    assert_string_equal(STATUS("p", "initContainerStatuses.0.resources.limits.cpu"), "300m");
}

static void empty_pod_level_resources_do_not_decide_the_qos_class(void **state)
{
    (void)state;
    run("p", "'resources':{'limits':{}},", ",'resources':{'limits':{'cpu':'1','memory':'1Gi'}}");
    assert_string_equal(STATUS("p", "qosClass"), "Guaranteed");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_running_init_container_is_resized),
        T(empty_pod_level_resources_do_not_decide_the_qos_class),
        T(a_memory_volume_is_no_larger_than_its_limit_or_its_pod),
        T(a_pod_is_ready_to_start_containers_once_it_has_a_sandbox),
        T(a_cloud_provider_gets_an_ip_of_each_family),
        T(the_cpu_quota_period_can_be_set),
        T(the_crash_back_off_can_be_capped),
        T(the_node_declares_its_features),
        T(variables_are_expanded_in_probes_but_not_in_hooks),
        T(memory_goes_by_excess_then_priority_then_use),
        T(a_pressure_keeps_new_pods_out_and_ends_slowly),
        T(a_soft_threshold_waits_and_gives_grace),
        T(ended_pods_and_images_go_before_running_pods),
        T(images_unused_for_the_maximum_age_go_from_an_empty_disk),
        T(images_unused_for_longest_go_down_to_the_low_mark),
        T(a_pod_keeps_to_its_own_limits_of_storage),
        T(an_unfinished_measurement_can_evict_a_pod),
        T(a_resize_reaches_both_cgroups_or_says_why_not),
        T(a_resize_that_does_not_fit_waits_and_takes_no_room),
        T(what_is_allocatable_runs_short_before_the_machine),
        T(a_start_whose_answer_was_lost_leaves_no_second_process),
        T(default_reservations_fit_small_machines),
        T(a_small_machine_is_not_short_of_memory_when_idle),
        T(a_critical_pod_makes_room_if_that_helps),
        T(a_pods_own_resize_waits_over_a_restart),
        T(a_shutdown_goes_on_without_the_api_and_past_pods_that_hang),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
