/* CPUs and NUMA nodes for Guaranteed pods, on the machine of fake_machine.c. CPU 0 is reserved. */
#include "node/kubelet/plugins/plugins_int.h"
#include "node/kubelet/pods.h"
#include "resources_fixture.h"

#define WANTS(cpu, memory) ",'resources':{'limits':{'cpu':'" cpu "','memory':'" memory "'}}"
#define BESIDE(name)       "},{'name':'" name "','image':'i'"
#define CPUS(name)         given(name, "linux.resources.cpu.cpus")
#define MEMS(name)         given(name, "linux.resources.cpu.mems")

static void manage(const char *more)
{
    w.cpus = 16;
    configure(
        arena_printf(&a, "'cpu_manager_policy':'static','memory_manager_policy':'static'%s", more));
}

static const char *given(const char *container, const char *path)
{
    struct json *spec = NULL;
    assert_non_null(rt_container(&w, container));
    assert_int_equal(json_parse(&a, str_of(rt_container(&w, container)->spec), NULL, &spec, NULL),
                     0);
    return json_path_cstr(spec, path);
}

static void whole_cores_leave_the_shared_cpus_and_come_back(void **state)
{
    (void)state;
    manage("");
    run("plain", "", "");
    run("two", "", WANTS("2", "1Gi"));
    run("one", "", WANTS("1", "1Gi"));
    run("part", "", WANTS("1500m", "1Gi"));
    assert_string_equal(CPUS("two"), "1,9");
    assert_string_equal(CPUS("one"), "8");
    assert_string_equal(CPUS("part"), "0,2-7,10-15");
    assert_null(strstr(rt_container(&w, "two")->spec, "quota"));
    assert_int_equal(rt_count(&w, quoted("plain {'cpu':{'shares':2,'cpus':'0,2-7,10-15'")), 1);
    change("two", "\"cpu\":\"2\"", "\"cpu\":\"4\"");
    assert_true(says("two", "Infeasible"));
    api_delete_pod(&w, "two", 0);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, quoted("plain {'cpu':{'shares':2,'cpus':'0-7,9-15'")), 1);
}

static void pod_resources_name_cpus_and_memory(void **state)
{
    struct buf out CLEANUP_BUF = {0};
    (void)state;
    buf_init(&out, 1024);
    manage("");
    run("two", "", WANTS("2", "1Gi"));
    pod_resources_put(&out, pods_find(w.node, "default", "two"));
    struct str container = proto_bytes(proto_bytes(buf_str(&out), 1), 3);
    assert_true(str_is(proto_bytes(container, 3), "\x01\x09"));
    assert_int_equal(proto_u64(proto_bytes(container, 4), 2), 1 << 30);
}

static void a_restart_keeps_what_was_given_and_a_spoilt_file_harms_nobody(void **state)
{
    (void)state;
    manage("");
    run("gone", "", WANTS("2", "1Gi"));
    run("stays", "", WANTS("2", "1Gi"));
    api_delete_pod(&w, "gone", 0);
    world_run(&w, 1000);
    manage("");
    rt_exit(&w, "stays", 1);
    run("new", "", WANTS("4", "1Gi"));
    assert_int_equal(rt_container(&w, "stays")->attempt, 1);
    assert_string_equal(CPUS("stays"), "2,10");
    assert_string_equal(CPUS("new"), "1,3,9,11");
    fake_placements[20] = 0;
    manage("");
    run("last", "", WANTS("2", "1Gi"));
    assert_string_equal(CPUS("last"), "4,12");
    assert_string_equal(STATUS("stays", "phase"), "Running");
}

/* kubernetes#112228: the init container got the odd CPU, and kept it from all others.
 * kubernetes#120715: a sidecar's share was given again to the containers beside it. */
static void init_containers_borrow_and_sidecars_do_not(void **state)
{
    (void)state;
    manage("");
    run("main",
        "'initContainers':[{'name':'side','image':'i','restartPolicy':'Always'" WANTS("2", "3Gi")
            BESIDE("init") WANTS("1", "3Gi") "}],",
        WANTS("2", "3Gi"));
    rt_exit(&w, "init", 0);
    run("rest", "", WANTS("11", "2Gi"));
    assert_string_equal(CPUS("main"), "1,9");
    assert_string_equal(CPUS("init"), "1");
    assert_string_equal(MEMS("side"), "1");
    assert_string_equal(CPUS("rest"), "2-3,5-8,10-11,13-15");
}

static void policies_refuse_what_lies_apart(void **state)
{
    static const char apart[] = "TopologyAffinityError";
    static const struct {
        const char *settings, *container, *reason, *nodes;
    } rows[] = {
        {",'topology_manager':{'policy':'single-numa-node'}", WANTS("8", "1Gi"), NULL, "1"},
        {",'topology_manager':{'policy':'single-numa-node'}", WANTS("1", "5Gi"), apart, NULL},
        {",'topology_manager':{'policy':'restricted'}", WANTS("9", "1Gi"), NULL, "0-1"},
        {",'topology_manager':{'policy':'restricted'},'system_reserved':{'cpus':'0,4'}",
         WANTS("8", "1Gi"), apart, NULL},
        {",'topology_manager':{'policy':'best-effort'},'system_reserved':{'cpus':'0,4'}",
         WANTS("8", "1Gi"), NULL, "0-1"},
        {",'topology_manager':{'policy':'single-numa-node'}",
         WANTS("5", "1Gi") BESIDE("b") WANTS("5", "1Gi"), NULL, "1"},
        {",'topology_manager':{'policy':'single-numa-node','scope':'pod'}",
         WANTS("5", "1Gi") BESIDE("b") WANTS("5", "1Gi"), apart, NULL},
        {",'full_pcpus_only':true", WANTS("3", "1Gi"), "SMTAlignmentError", NULL},
        {",'system_reserved':{'cpus':'99'}", WANTS("1", "1Gi"), "UnexpectedAdmissionError", NULL},
        {"", WANTS("8", "1Gi") BESIDE("b") WANTS("8", "1Gi"), "UnexpectedAdmissionError", NULL},
        {"", WANTS("15", "8Gi"), NULL, "0-1"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *name = arena_printf(&a, "p%zu", i);
        manage(rows[i].settings);
        run(name, "", rows[i].container);
        if (rows[i].reason)
            assert_string_equal(STATUS(name, "reason"), rows[i].reason);
        else
            assert_string_equal(MEMS(name), rows[i].nodes);
        api_delete_pod(&w, name, 0);
        world_run(&w, 1000);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(whole_cores_leave_the_shared_cpus_and_come_back),
        T(pod_resources_name_cpus_and_memory),
        T(a_restart_keeps_what_was_given_and_a_spoilt_file_harms_nobody),
        T(init_containers_borrow_and_sidecars_do_not),
        T(policies_refuse_what_lies_apart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
