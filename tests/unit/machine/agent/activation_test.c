/* The reboot into a staged release: pods terminate first, and come back if it does not happen. */
#include "fake_agent.h"

static void *part;
static struct json *machine;
static bool terminating, terminated, restarted;

static bool terminate_pods(void *ctx, bool hurry, struct err *waiting)
{
    (void)ctx;
    assert_false(hurry);
    terminating = true;
    err_set(waiting, E_AGAIN, "a slow pod");
    return terminated;
}

static void restart(void *ctx)
{
    (void)ctx;
    restarted = true;
}

static void hold_image(void *ctx, const char *image_id)
{
    (void)ctx;
    (void)image_id;
}

static void observe(void)
{
    script_turn(&fake.script, 60000);
    if (fake.running == OPERATION_RELEASE_STATUS)
        fake_respond(OPERATION_RELEASE_STATUS, 0, tree("{'slots':[{'version':'2.0.0'}]}"));
    machine_part_release.sync(part, machine, tree("{'metadata':{'uid':'node'}}"));
}

static void store(void)
{
    json_set(&arena, machine, "status", json_clone(&arena, fake.status));
    observe();
}

static int begin(void **state)
{
    static struct client unused;
    setup(state);
    fake_open();
    terminating = terminated = restarted = false;
    fake.options.client = &unused;
    fake.options.version = "1.0.0";
    fake.options.terminate_pods = terminate_pods;
    fake.options.restart = restart;
    fake.options.hold_image = hold_image;
    machine = tree("{'spec':{'release':{'request':'r','version':'2.0.0','activate':true}},"
                   "'status':{'release':{'request':'r','version':'2.0.0','phase':'Staged'}}}");
    assert_int_equal(machine_part_release.start(&fake, &part), 0);
    observe();
    assert_false(terminating);
    store();
    return 0;
}

static int end(void **state)
{
    machine_part_release.stop(part);
    script_done(&fake.script);
    return teardown(state);
}

static void it_waits_for_the_pods(void **state)
{
    (void)state;
    assert_string_equal(json_path_cstr(fake.status, "release.message"), "a slow pod");
    assert_int_equal(fake.running, OPERATION_NONE);
    terminated = true;
    store();
    fake_respond(OPERATION_RELEASE_ACTIVATE, 0, NULL);
    store();
    assert_false(restarted);
}

static void a_withdrawn_request_brings_the_pods_back(void **state)
{
    (void)state;
    json_remove(machine, "spec");
    observe();
    assert_true(restarted);
}

static void so_does_an_activation_that_keeps_failing(void **state)
{
    (void)state;
    terminated = true;
    store();
    for (int i = 0; i < 10 && fake.running; i++) {
        fake_respond(OPERATION_RELEASE_ACTIVATE, -E_BUSY, NULL);
        store();
    }
    assert_string_equal(json_path_cstr(fake.status, "release.phase"), "Refused");
    assert_false(restarted);
    store();
    assert_true(restarted);
}

static bool is_shutting_down(void *ctx)
{
    (void)ctx;
    return terminated;
}

/* The machine has booted, and this is the state of its slots. */
static const char *reason_after_boot(const char *version, const char *slots)
{
    machine_part_release.stop(part);
    fake.options.version = version;
    assert_int_equal(machine_part_release.start(&fake, &part), 0);
    script_turn(&fake.script, 1);
    fake_respond(OPERATION_RELEASE_STATUS, 0, tree("%s", slots));
    machine_part_release.sync(part, machine, tree("{}"));
    return json_path_cstr(fake.status, "release.reason");
}

static void a_rollback_has_the_reason_of_the_last_check(void **state)
{
    (void)state;
    fake.options.is_shutting_down = is_shutting_down;
    assert_string_equal(reason_after_boot("2.0.0", "{'onTrial':true}"), "");
    terminated = true;
    assert_string_equal(reason_after_boot("2.0.0", "{'onTrial':true}"), "ShuttingDown");
    assert_string_equal(reason_after_boot("1.0.0", "{'attempt':{'request':'r','version':'2.0.0',"
                                                   "'phase':'RolledBack','message':'no',"
                                                   "'checkReason':'WorkloadNotReady'}}"),
                        "WorkloadNotReady");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(it_waits_for_the_pods),
        TEST(a_withdrawn_request_brings_the_pods_back),
        TEST(so_does_an_activation_that_keeps_failing),
        TEST(a_rollback_has_the_reason_of_the_last_check),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
