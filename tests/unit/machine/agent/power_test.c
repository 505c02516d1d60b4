/* Reboot, shutdown and reset on the node: at most once, never late, and across power cuts. */
#include <stdlib.h>
#include <unistd.h>

#include "fake_agent.h"

#include "kube/machine_api/machine_power.h"
#include "lib/port/file.h"
#include "machine/agent/reset.h"

static void *part;
static char directory[64];
static struct json *machine, *node;
static bool terminating, terminated, hurried, restarted;

static bool terminate_pods(void *ctx, bool hurry, struct err *waiting)
{
    (void)ctx;
    terminating = true;
    hurried = hurry;
    err_set(waiting, E_AGAIN, "a slow pod");
    return terminated;
}

static void restart(void *ctx)
{
    (void)ctx;
    restarted = true;
}

/* The process starts again, in this boot or another. What it has not written is lost. */
static void start_in(const char *boot_id)
{
    if (part)
        machine_part_power.stop(part);
    terminating = terminated = restarted = false;
    fake.status = json_new(&arena, JSON_OBJECT);
    fake.options.boot_id = boot_id;
    assert_int_equal(machine_part_power.start(&fake, &part), 0);
}

static int open_machine(void **state)
{
    setup(state);
    fake_open();
    strcpy(directory, "/tmp/keelson-power-XXXXXX");
    assert_non_null(mkdtemp(directory));
    assert_int_equal(file_open_dir(FILE_HERE, directory, &fake.options.dir_fd, &err), 0);
    fake.options.terminate_pods = terminate_pods;
    fake.options.restart = restart;
    node = tree("{'metadata':{'uid':'node'}}");
    part = NULL;
    start_in("first");
    return 0;
}

static int close_machine(void **state)
{
    machine_part_power.stop(part);
    unlinkat(fake.options.dir_fd, "reset", 0);
    close(fake.options.dir_fd);
    rmdir(directory);
    script_done(&fake.script);
    return teardown(state);
}

static void request(const char *action, const char *more)
{
    machine = tree("{'spec':{'power':{'request':'r1','bootID':'first','nodeUID':'node',"
                   "'action':'%s'%s}}}",
                   action, more);
}

static void observe(void)
{
    machine_part_power.sync(part, machine, node);
}

/* The API stores what the part wants, and the part sees that. */
static void store(void)
{
    json_set(&arena, machine, "status", json_clone(&arena, fake.status));
    observe();
}

static const char *phase(void)
{
    return json_path_cstr(fake.status, "power.phase");
}

static void accept_request(void)
{
    observe();
    assert_string_equal(phase(), "InProgress");
    assert_int_equal(fake.running, OPERATION_NONE);
    store();
}

static void a_reboot_hurries_an_upgrade_and_replaces_only_one_that_stalls(void **state)
{
    (void)state;
    terminated = true;
    json_set(&arena, fake.status, "release", tree("{'phase':'Rebooting'}"));
    request("Reboot", ",'force':true");
    accept_request();
    assert_true(hurried);
    assert_int_equal(fake.running, OPERATION_NONE);
    script_turn(&fake.script, 21000);
    observe();
    fake_respond(OPERATION_REBOOT, 0, NULL);
}

static void a_reboot_happens_once_and_only_after_it_is_stored(void **state)
{
    (void)state;
    terminated = true;
    request("Reboot", "");
    accept_request();
    observe();
    fake_respond(OPERATION_REBOOT, 0, NULL);
    observe();
    start_in("second");
    observe();
    assert_string_equal(phase(), "Completed");
    store();
    start_in("third");
    observe();
    assert_string_equal(phase(), "Completed");
    assert_int_equal(fake.requests[OPERATION_REBOOT], 1);
    assert_int_equal(fake.warnings, 0);
}

static void a_shutdown_expires_if_its_acceptance_is_seen_late(void **state)
{
    static const char *const forms[] = {"", ",'deadlineSeconds':300"};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        start_in("first");
        request("Shutdown", forms[i]);
        observe();
        script_turn(&fake.script, POWER_SHUTDOWN_TTL_MS + 1000);
        store();
        script_turn(&fake.script, 2000);
        assert_string_equal(phase(), "Expired");
        assert_int_equal(fake.running, OPERATION_NONE);
        assert_false(terminating);
    }
}

static void a_new_process_resumes_a_shutdown_unless_it_sees_it_late(void **state)
{
    (void)state;
    request("Shutdown", "");
    accept_request();
    start_in("first");
    for (int i = 0; i < 3; i++) {
        script_turn(&fake.script, POWER_SHUTDOWN_TTL_MS - 1000);
        observe();
        assert_true(terminating);
        assert_string_equal(phase(), "InProgress");
    }
    start_in("first");
    script_turn(&fake.script, POWER_SHUTDOWN_TTL_MS + 1000);
    observe();
    assert_string_equal(phase(), "Expired");
    assert_false(terminating);
}

static void no_stored_state_makes_a_later_boot_act(void **state)
{
    static const char *const actions[] = {"Reboot", "Shutdown", "Reset"};
    static const char *const phases[] = {"", "InProgress", "Leaving", "Failed", "Expired"};
    (void)state;
    for (size_t a = 0; a < 3; a++)
        for (size_t p = 0; p < 5; p++) {
            start_in("later");
            request(actions[a], "");
            json_set(&arena, machine, "status",
                     tree("{'power':{'request':'r1','phase':'%s'}}", phases[p]));
            observe();
            store();
            machine_part_power.node_missing(part);
            assert_false(machine_power_is_active(machine, 0));
            assert_int_equal(fake.running, OPERATION_NONE);
            assert_false(terminating);
        }
}

static void a_request_that_the_api_has_expired_is_dropped(void **state)
{
    (void)state;
    request("Shutdown", "");
    observe();
    json_set(&arena, machine, "status", tree("{'power':{'request':'r1','phase':'Expired'}}"));
    observe();
    observe();
    assert_string_equal(phase(), "Expired");
    assert_int_equal(fake.warnings, 1);
    assert_int_equal(fake.running, OPERATION_NONE);
}

static void an_acceptance_that_arrives_late_is_dropped(void **state)
{
    (void)state;
    request("Shutdown", "");
    observe();
    script_turn(&fake.script, POWER_REQUEST_TTL_MS + 1);
    store();
    assert_string_equal(phase(), "Expired");
    assert_int_equal(fake.running, OPERATION_NONE);
}

static void a_busy_machine_is_tried_again_but_a_failure_is_not(void **state)
{
    (void)state;
    terminated = true;
    request("Shutdown", "");
    accept_request();
    fake_respond(OPERATION_SHUTDOWN, -E_BUSY, NULL);
    store();
    assert_int_equal(fake.running, OPERATION_NONE);
    script_turn(&fake.script, 5000);
    observe();
    fake_respond(OPERATION_SHUTDOWN, -E_IO, NULL);
    script_turn(&fake.script, 5000);
    observe();
    assert_string_equal(phase(), "Failed");
    assert_int_equal(fake.requests[OPERATION_SHUTDOWN], 2);
    assert_false(restarted);
    store();
    assert_true(restarted);
}

static void a_reboot_waits_for_pods_without_expiring(void **state)
{
    (void)state;
    request("Reboot", "");
    accept_request();
    for (int i = 0; i < 4; i++) {
        script_turn(&fake.script, POWER_REQUEST_TTL_MS / 2);
        store();
    }
    assert_string_equal(json_path_cstr(fake.status, "power.message"), "a slow pod");
    assert_false(hurried);
    request("Reboot", ",'force':true");
    json_set_cstr(&arena, json_path(machine, "spec.power"), "request", "r2");
    accept_request();
    assert_true(hurried && !restarted);
    terminated = true;
    observe();
    fake_respond(OPERATION_REBOOT, 0, NULL);
}

static void leave(void)
{
    observe();
    assert_true(terminating);
    terminated = true;
    observe();
    assert_string_equal(phase(), "Leaving");
    store();
    assert_int_equal(fake.running, OPERATION_NONE);
}

static void a_worker_erases_itself_when_its_node_is_gone_even_after_power_cuts(void **state)
{
    (void)state;
    request("Reset", ",'keepConfiguration':true");
    accept_request();
    assert_true(reset_is_recorded(fake.options.dir_fd));
    observe();
    assert_string_equal(phase(), "InProgress");
    start_in("second");
    leave();
    start_in("third");
    machine_part_power.node_missing(part);
    fake_respond(OPERATION_RESET, -E_BUSY, NULL);
    script_turn(&fake.script, 10000);
    assert_true(json_path_bool(fake.arguments, "keepConfiguration", false));
    fake_respond(OPERATION_RESET, 0, NULL);
}

static void a_member_erases_itself_only_when_it_has_been_removed(void **state)
{
    const struct machine_report removed = {.removed = true};
    (void)state;
    machine_part_power.report(part, &removed);
    assert_int_equal(fake.running, OPERATION_NONE);
    request("Reset", ",'memberID':'00000000000000ab'");
    accept_request();
    leave();
    start_in("second");
    machine_part_power.node_missing(part);
    machine_part_power.report(part, &(struct machine_report){0});
    assert_int_equal(fake.running, OPERATION_NONE);
    machine_part_power.report(part, &removed);
    assert_false(json_path_bool(fake.arguments, "keepConfiguration", true));
    fake_respond(OPERATION_RESET, 0, NULL);
}

static void a_forced_reset_does_not_wait_for_the_removal(void **state)
{
    (void)state;
    request("Reset", ",'memberID':'00000000000000ab','force':true");
    accept_request();
    leave();
    machine_part_power.node_missing(part);
    fake_respond(OPERATION_RESET, 0, NULL);
}

static void a_reset_that_is_withdrawn_erases_nothing(void **state)
{
    (void)state;
    request("Reset", "");
    accept_request();
    leave();
    machine = tree("{}");
    observe();
    assert_true(restarted);
    assert_false(reset_is_recorded(fake.options.dir_fd));
    start_in("first");
    machine_part_power.node_missing(part);
    assert_int_equal(fake.running, OPERATION_NONE);
}

static void a_reset_fails_if_it_is_for_another_node_or_cannot_be_recorded(void **state)
{
    (void)state;
    request("Reset", "");
    node = tree("{'metadata':{'uid':'another'}}");
    accept_request();
    assert_string_equal(phase(), "Failed");
    start_in("first");
    request("Reset", "");
    node = tree("{'metadata':{'uid':'node'}}");
    assert_int_equal(rmdir(directory), 0);
    accept_request();
    assert_string_equal(phase(), "Failed");
    machine_part_power.node_missing(part);
    assert_false(terminating);
    assert_int_equal(fake.running, OPERATION_NONE);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_machine, close_machine)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_reboot_happens_once_and_only_after_it_is_stored),
        TEST(a_reboot_hurries_an_upgrade_and_replaces_only_one_that_stalls),
        TEST(a_shutdown_expires_if_its_acceptance_is_seen_late),
        TEST(a_new_process_resumes_a_shutdown_unless_it_sees_it_late),
        TEST(no_stored_state_makes_a_later_boot_act),
        TEST(a_request_that_the_api_has_expired_is_dropped),
        TEST(an_acceptance_that_arrives_late_is_dropped),
        TEST(a_busy_machine_is_tried_again_but_a_failure_is_not),
        TEST(a_reboot_waits_for_pods_without_expiring),
        TEST(a_worker_erases_itself_when_its_node_is_gone_even_after_power_cuts),
        TEST(a_member_erases_itself_only_when_it_has_been_removed),
        TEST(a_forced_reset_does_not_wait_for_the_removal),
        TEST(a_reset_that_is_withdrawn_erases_nothing),
        TEST(a_reset_fails_if_it_is_for_another_node_or_cannot_be_recorded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
