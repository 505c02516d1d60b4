/* The node's side of a trial, under leaders that do and do not judge its workloads. */
#include "fake_agent.h"

#include "kube/health/node.h"
#include "kube/machine_api/trial.h"
#include "lib/base/str_buffer.h"
#include "lib/port/probe_image.h"
#include "machine/agent/status_writer.h"
#include "machine/agent/trial.h"

#define NIC      "{'name':'eth0','busAddress':'0000:00:03.0'}"
#define WEB      "{'kind':'Pod','namespace':'d','name':'web'}"
#define READY    "{'type':'Ready','status':'True'}"
#define PRESSURE ",{'type':'MemoryPressure','status':'True','message':'low'}"

static struct trial trial;
static struct json *node, *machine, *hardware;
static const char *subject, *pod_condition;
static const char *probe_failure, *failing_path; /* or NULL */
static bool reported, skips_probe;
static char outcome[1024];

static const char *text_of_tree(const struct json *value)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, 4096);
    json_write(&text, value);
    return arena_str(&arena, buf_str(&text)).p;
}

static void annotate(const char *name, const struct json *value)
{
    json_set_cstr(&arena, json_path(machine, "metadata.annotations"), name, text_of_tree(value));
}

static void set_baseline(const char *of_node, const char *workloads)
{
    annotate(TRIAL_BASELINE, tree("{'subject':'%s','request':'u','node':{%s},'workloads':[%s]}",
                                  subject, of_node, workloads));
}

static void set_verdict(const char *request, int sequence, const char *failure)
{
    annotate(TRIAL_VERDICT,
             tree("{'request':'%s','sequence':%d,'failure':'%s'}", request, sequence, failure));
}

static void set_node(bool cordoned, const char *boot_id, const char *conditions)
{
    node = tree("{'spec':{'unschedulable':%s},'status':{'nodeInfo':{'bootID':'%s'},'conditions':"
                "[" READY "%s]}}",
                cordoned ? "true" : "false", boot_id, conditions);
}

static int check_reported(void *ctx, struct err *why)
{
    (void)ctx;
    return reported ? 0 : err_set(why, E_AGAIN, "not reported");
}

static int start_probe(void *ctx, struct err *why)
{
    (void)ctx;
    return probe_failure ? err_set(why, E_AGAIN, "%s", probe_failure) : 0;
}

static int check_path(void *ctx, const char *name, int64_t since_ms, struct err *why)
{
    (void)ctx, (void)since_ms;
    return cstr_eq(name, failing_path) ? err_set(why, E_UNAVAILABLE, "%s fails", name) : 0;
}

static void checked(void *ctx, const char *failure)
{
    (void)ctx;
    STR_MUST_COPY(outcome, sizeof outcome, str_of(failure ? failure : "passed"));
}

static void respond(const char *path, const struct json *body)
{
    struct script_call *c = script_find(&fake.script, "GET", path);
    if (c)
        script_answer(c, body ? 200 : 404, body ? text_of_tree(body) : "{}");
}

static const char *check_after(int seconds)
{
    const struct trial_options o = {
        .subject = subject, .skips_probe = skips_probe, .done = checked};
    outcome[0] = 0;
    script_turn(&fake.script, seconds * 1000LL);
    trial_check(&trial, &o);
    respond("/api/v1/nodes/n", node);
    respond(NODE_MACHINES_PATH "/n", machine);
    if (fake.running)
        fake_respond(OPERATION_HARDWARE, 0, hardware);
    respond("/api/v1/pods?fieldSelector=spec.nodeName%3Dn",
            tree("{'items':[{'metadata':{'namespace':'d','name':'broken'}},{'metadata':" WEB
                 ",'status':{'conditions':[%s]}}]}",
                 pod_condition));
    return outcome;
}

static int begin(void **state)
{
    setup(state);
    fake_open();
    fake.options.client = &fake.script.client;
    fake.options.node_name = "n";
    fake.options.boot_id = "new";
    fake.options.check_reported = check_reported;
    fake.options.probe_pod_start = start_probe;
    fake.options.check_path = check_path;
    probe_failure = failing_path = NULL;
    skips_probe = false;
    reported = true;
    subject = "release";
    pod_condition = "";
    hardware = tree("{}");
    machine = tree("{'metadata':{'annotations':{}},'spec':{'release':{'request':'u'}},'status':{"
                   "'interfaces':[" NIC "]}}");
    set_node(false, "new", "");
    trial_init(&trial, &fake);
    return 0;
}

static int end(void **state)
{
    trial_done(&trial);
    script_done(&fake.script);
    return teardown(state);
}

static void without_a_baseline_the_node_checks_decide(void **state)
{
    (void)state;
    set_node(true, "new", PRESSURE);
    assert_string_equal(check_after(1), "the node has MemoryPressure: low");
    set_node(true, "new", "");
    assert_string_equal(check_after(1), "passed");
    machine = NULL;
    assert_string_equal(check_after(1), "passed");
}

static void only_new_pressure_counts(void **state)
{
    (void)state;
    set_node(false, "new", PRESSURE);
    set_baseline("", "");
    assert_string_equal(check_after(1), "the node has MemoryPressure: low");
    set_baseline("'failing':{'MemoryPressure':true}", "");
    assert_string_equal(check_after(1), "passed");
}

static void nothing_from_before_the_restart_counts(void **state)
{
    (void)state;
    set_baseline("'interfaces':[" NIC "]", WEB);
    set_verdict("u", 1, "");
    set_node(false, "old", "");
    assert_non_null(strstr(check_after(1), "since the boot"));
    set_node(false, "new", "");
    reported = false;
    assert_string_equal(check_after(1), "not reported");
    reported = true;
    assert_string_equal(check_after(1), "the NIC that was eth0 is missing");
    hardware = tree("{'interfaces':[" NIC "]}");
    assert_string_equal(check_after(1), TRIAL_AWAITS_WORKLOADS);
    assert_string_equal(check_after(1), TRIAL_AWAITS_WORKLOADS);
    set_verdict("earlier", 2, "");
    assert_string_equal(check_after(1), TRIAL_AWAITS_WORKLOADS);
    set_verdict("u", 3, "");
    assert_string_equal(check_after(1), "passed");
}

static void under_an_older_leader_the_node_judges_its_own_pods(void **state)
{
    (void)state;
    set_baseline("", WEB);
    for (int i = 1; i <= 3; i++) {
        set_verdict("u", i, "no");
        assert_string_equal(check_after(29), TRIAL_AWAITS_WORKLOADS ": no");
    }
    assert_string_equal(check_after(31), TRIAL_AWAITS_WORKLOADS ": Pod d/web is not ready");
    pod_condition = READY;
    set_verdict("u", 4, "a newer leader is back");
    assert_string_equal(check_after(1), TRIAL_AWAITS_WORKLOADS ": a newer leader is back");
    assert_string_equal(check_after(31), "passed");
    assert_int_equal(fake.warnings, 1);
}

static void a_cordon_that_no_leader_lifts_only_delays(void **state)
{
    (void)state;
    set_baseline("", WEB);
    set_node(true, "new", "");
    assert_string_equal(check_after(100), TRIAL_AWAITS_WORKLOADS);
    assert_string_equal(check_after(31), "passed");
    assert_int_equal(fake.warnings, 1);
}

static void a_data_disk_may_wait_for_the_confirmation_of_a_configuration(void **state)
{
    (void)state;
    json_set_path(&arena, machine, "status.dataDisks", tree("[{'name':'bulk','phase':'Pending'}]"));
    json_set_path(&arena, machine, "spec.configuration", tree("{'request':'u'}"));
    set_baseline("'dataDisks':{'bulk':true}", "");
    assert_string_equal(check_after(1), "the data disk bulk is Pending: ");
    subject = "configuration";
    set_baseline("'dataDisks':{'bulk':true}", "");
    assert_string_equal(check_after(1), "passed");
}

static void silence_fails_where_no_older_leader_is_possible(void **state)
{
    (void)state;
    annotate(TRIAL_BASELINE, tree("{'subject':'release','request':'u','verdictRequired':true}"));
    assert_string_equal(check_after(1), TRIAL_AWAITS_WORKLOADS);
    assert_non_null(strstr(check_after(31), "give no verdict"));
    set_node(true, "new", "");
    assert_non_null(strstr(check_after(31), "give no verdict"));
    set_verdict("u", 1, "no");
    assert_string_equal(check_after(1), TRIAL_AWAITS_WORKLOADS ": no");
    assert_non_null(strstr(check_after(31), "give no verdict"));
    set_verdict("u", 2, "");
    assert_string_equal(check_after(1), "passed");
}

static void crash(uint64_t restarts, int64_t clock_ahead_s)
{
    const int64_t now_s = loop_realtime_ns(fake.options.loop) / 1000000000;
    const struct process_report bgp = {STR("bgp"),
                                       STR("running"),
                                       restarts,
                                       STR("exit status 1"),
                                       (uint64_t)(now_s + clock_ahead_s),
                                       false,
                                       STR("")};
    trial_take_report(&trial, &(struct machine_report){.processes = {bgp}, .process_count = 1});
}

static void a_process_must_not_begin_to_crash(void **state)
{
    static const char failure[] = "the process bgp keeps failing: exit status 1";
    (void)state;
    crash(1, 0);
    assert_string_equal(check_after(1), "passed");
    crash(2, 0);
    assert_string_equal(check_after(50), failure);
    assert_string_equal(check_after(11), "passed");
    crash(3, 3600);
    assert_string_equal(check_after(1), "passed");
    crash(4, 0);
    for (int recent = 0; recent < 2; recent++) {
        const struct json *before = health_node_baseline(
            &arena,
            tree("{'status':{'conditions':[{'type':'Ready','lastHeartbeatTime':"
                 "'2026-01-01T01:04:00Z'}]}}"),
            tree("{'processes':[{'name':'bgp','lastError':'x','lastErrorTime':"
                 "'2026-01-01T0%d:00:00Z'}]}",
                 recent));
        annotate(TRIAL_BASELINE,
                 tree("{'subject':'release','request':'u','node':%s}", text_of_tree(before)));
        assert_string_equal(check_after(1), recent ? "passed" : failure);
    }
}

static void only_a_path_that_worked_before_counts(void **state)
{
    static const struct {
        const char *baseline, *path, *probe, *outcome;
    } cases[] = {
        {"'paths':['dns','node/b']", "node/b", NULL, "node/b fails"},
        {"'paths':['dns','node/b']", "node/c", NULL, "passed"},
        {"'paths':['dns']", "dns", PROBE_LOOKUP_FAILED, PROBE_LOOKUP_FAILED},
        {"'paths':['dns']", "api", PROBE_CONNECT_FAILED, "passed"},
        {"'paths':['api']", "api", PROBE_CONNECT_FAILED, PROBE_CONNECT_FAILED},
        /* Baselines of release 0.3.0 */
        {"", "node/b", NULL, "passed"},
        {"", "dns", PROBE_LOOKUP_FAILED, "passed"},
        {"", NULL, PROBE_LOOKUP_FAILED, PROBE_LOOKUP_FAILED},
        {"", "api", "no volume", "no volume"},
    };
    (void)state;
    set_node(false, "new", ",{'type':'PodForwardingReady','status':'False'}");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        set_baseline(cases[i].baseline, "");
        failing_path = cases[i].path;
        probe_failure = cases[i].probe;
        assert_string_equal(check_after(1), cases[i].outcome);
    }
    assert_int_equal(fake.warnings, 1);
}

static void a_fault_that_only_the_probe_pod_has_found_before_does_not_count(void **state)
{
    (void)state;
    set_node(false, "new", "");
    set_baseline("'paths':['dns','api']", "");
    failing_path = "dns";
    assert_string_equal(check_after(1), "dns fails");
    skips_probe = true;
    assert_string_equal(check_after(1), "passed");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(without_a_baseline_the_node_checks_decide),
        TEST(only_new_pressure_counts),
        TEST(only_a_path_that_worked_before_counts),
        TEST(a_fault_that_only_the_probe_pod_has_found_before_does_not_count),
        TEST(nothing_from_before_the_restart_counts),
        TEST(under_an_older_leader_the_node_judges_its_own_pods),
        TEST(a_cordon_that_no_leader_lifts_only_delays),
        TEST(a_data_disk_may_wait_for_the_confirmation_of_a_configuration),
        TEST(silence_fails_where_no_older_leader_is_possible),
        TEST(a_process_must_not_begin_to_crash),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
