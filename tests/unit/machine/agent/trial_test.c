/* The node's side of a trial, under leaders that do and do not judge its workloads. Each test
 * runs with spec.trial, and with the annotations of release 0.4.0. */
#include "fake_agent.h"

#include "kube/health/node.h"
#include "kube/machine_api/trial_old_form.h"
#include "lib/base/str_buffer.h"
#include "machine/agent/configuration_reboot.h"
#include "machine/agent/status_writer.h"
#include "machine/agent/trial.h"

#define NIC       "{'name':'eth0','busAddress':'0000:00:03.0'}"
#define WEB       "{'kind':'Pod','namespace':'d','name':'web'}"
#define READY     "{'type':'Ready','status':'True'}"
#define AWAITS    "waiting for workloads"
#define ELSEWHERE "its pod web on the node b is not Ready"
#define PRESSURE  ",{'type':'MemoryPressure','status':'True','message':'low'}"

static struct trial trial;
static struct json *node, *machine, *hardware;
static const char *subject, *pod_condition;
static const char *failing_path; /* or NULL */
static int probe_error;
static bool reported, skips_probe, old_form;
static enum trial_reason last_reason;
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

static void store_baseline(struct json *baseline)
{
    if (old_form)
        annotate(TRIAL_OLD_BASELINE, baseline);
    else
        json_set_path(&arena, machine, "spec.trial", baseline);
}

static void set_baseline(const char *of_node, const char *workloads)
{
    store_baseline(tree("{'subject':'%s','request':'u','node':{%s},'workloads':[%s]}", subject,
                        of_node, workloads));
}

static void set_verdict(int sequence, const char *failure)
{
    if (old_form)
        annotate(TRIAL_OLD_VERDICT,
                 tree("{'request':'u','sequence':%d,'failure':'%s'}", sequence, failure));
    else
        json_set_path(&arena, machine, "spec.trial.verdict",
                      tree("{'sequence':%d,'passed':%s,'elsewhere':%s,'message':'%s'}", sequence,
                           failure[0] ? "false" : "true",
                           cstr_eq(failure, ELSEWHERE) ? "true" : "false", failure));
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
    return probe_error ? err_set(why, probe_error, "probe") : 0;
}

static int check_path(void *ctx, const char *name, int64_t since_ms, struct err *why)
{
    (void)ctx, (void)since_ms;
    return cstr_eq(name, failing_path) ? err_set(why, E_UNAVAILABLE, "%s fails", name) : 0;
}

static void expect_release_0_4_0_to_read(const char *message, enum trial_reason reason)
{
    struct json *status = tree("{'phase':'Trial'}");
    json_set_cstr(&arena, status, "message", message);
    assert_int_equal(trial_old_form_reason(status), reason);
}

static void checked(void *ctx, enum trial_reason reason, const char *failure)
{
    (void)ctx;
    last_reason = reason;
    expect_release_0_4_0_to_read(failure ? failure : "", reason);
    STR_MUST_COPY(outcome, sizeof outcome, str_of(failure ? failure : "passed"));
}

static bool terminate_pods(void *ctx, bool hurry, struct err *waiting)
{
    (void)ctx, (void)hurry, (void)waiting;
    return true;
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
    failing_path = NULL;
    probe_error = 0;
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
    set_verdict(1, "");
    set_node(false, "old", "");
    assert_non_null(strstr(check_after(1), "since the boot"));
    set_node(false, "new", "");
    reported = false;
    assert_string_equal(check_after(1), "not reported");
    reported = true;
    assert_string_equal(check_after(1), "the NIC that was eth0 is missing");
    hardware = tree("{'interfaces':[" NIC "]}");
    assert_string_equal(check_after(1), AWAITS);
    assert_string_equal(check_after(1), AWAITS);
    annotate(TRIAL_OLD_VERDICT, tree("{'request':'%s','sequence':2}", old_form ? "earlier" : "u"));
    assert_string_equal(check_after(1), AWAITS);
    set_verdict(3, "");
    assert_string_equal(check_after(1), "passed");
}

static void under_an_older_leader_the_node_judges_its_own_pods(void **state)
{
    (void)state;
    set_baseline("", WEB);
    for (int i = 1; i <= 3; i++) {
        set_verdict(i, "no");
        assert_string_equal(check_after(29), AWAITS ": no");
    }
    assert_string_equal(check_after(31), AWAITS ": Pod d/web is not ready");
    pod_condition = READY;
    set_verdict(4, "a newer leader is back");
    assert_string_equal(check_after(1), AWAITS ": a newer leader is back");
    assert_string_equal(check_after(31), "passed");
    assert_int_equal(fake.warnings, 1);
}

static void a_cordon_that_no_leader_lifts_only_delays(void **state)
{
    (void)state;
    set_baseline("", WEB);
    set_node(true, "new", "");
    assert_string_equal(check_after(100), AWAITS);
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
    store_baseline(tree("{'subject':'release','request':'u','verdictRequired':true}"));
    assert_string_equal(check_after(1), AWAITS);
    assert_non_null(strstr(check_after(31), "give no verdict"));
    set_node(true, "new", "");
    assert_non_null(strstr(check_after(31), "give no verdict"));
    set_verdict(1, "no");
    assert_string_equal(check_after(1), AWAITS ": no");
    assert_int_equal(last_reason, TRIAL_REASON_WORKLOAD_NOT_READY);
    set_verdict(5, ELSEWHERE);
    assert_string_equal(check_after(1), AWAITS ": " ELSEWHERE);
    assert_int_equal(last_reason, TRIAL_REASON_WORKLOAD_NOT_READY_ELSEWHERE);
    assert_non_null(strstr(check_after(31), "give no verdict"));
    set_verdict(2, "");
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
                                       STR(""),
                                       false};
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
        store_baseline(tree("{'subject':'release','request':'u','node':%s}", text_of_tree(before)));
        assert_string_equal(check_after(1), recent ? "passed" : failure);
    }
}

static void only_a_path_that_worked_before_counts(void **state)
{
    static const struct {
        const char *baseline, *path;
        int probe;
        const char *outcome;
    } cases[] = {
        {"'paths':['dns','node/b']", "node/b", 0, "node/b fails"},
        {"'paths':['dns','node/b']", "node/c", 0, "passed"},
        {"'paths':['dns']", "dns", E_NOT_FOUND, "probe"},
        {"'paths':['dns']", "api", E_UNAVAILABLE, "passed"},
        {"'paths':['api']", "api", E_UNAVAILABLE, "probe"},
        /* Baselines of release 0.3.0 */
        {"", "node/b", 0, "passed"},
        {"", "dns", E_NOT_FOUND, "passed"},
        {"", NULL, E_NOT_FOUND, "probe"},
        {"", "api", E_AGAIN, "probe"},
    };
    (void)state;
    set_node(false, "new", ",{'type':'PodForwardingReady','status':'False'}");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        set_baseline(cases[i].baseline, "");
        failing_path = cases[i].path;
        probe_error = cases[i].probe;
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

static void a_reboot_for_kernel_arguments_waits_until_the_api_shows_it(void **state)
{
    struct configuration_reboot reboot = {.agent = &fake};
    struct err message = {0};
    (void)state;
    fake.options.terminate_pods = terminate_pods;
    configuration_reboot_revert(&reboot, TRIAL_REASON_WORKLOAD_NOT_READY, "no");
    assert_int_equal(configuration_reboot_sync(&reboot, tree("{}"), false, &message), 1);
    assert_int_equal(fake.running, OPERATION_NONE);
    const struct json *status =
        old_form ? tree("{'message':'%s'}", message.text) : tree("{'reason':'Rebooting'}");
    assert_int_equal(configuration_reboot_sync(&reboot, status, false, &message), 1);
    assert_int_equal(fake.running, OPERATION_ARGUMENTS_REVERT);
    assert_string_equal(json_path_cstr(fake.arguments, "checkReason"), "WorkloadNotReady");
    configuration_reboot_done(&reboot);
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
        TEST(a_reboot_for_kernel_arguments_waits_until_the_api_shows_it),
    };
    const int failed = cmocka_run_group_tests_name("typed", tests, NULL, NULL);
    old_form = true;
    return failed + cmocka_run_group_tests_name("annotations", tests, NULL, NULL);
}
