/* When the agent works on existing disks, and what it reports of them. */
#include "fake_agent.h"

static const struct machine_part *const agent = &machine_part_existing_disks;
static void *part;

static void open_with(const char *settings)
{
    fake_open();
    fake.options.settings = tree("%s", settings);
    assert_int_equal(agent->start(&fake, &part), 0);
    script_turn(&fake.script, 1);
}

static int close_machine(void **state)
{
    agent->stop(part);
    script_done(&fake.script);
    return teardown(state);
}

static void sync_and_wait(const char *status)
{
    agent->sync(part, tree("{'status':%s}", status), tree("{}"));
    script_turn(&fake.script, 3600 * 1000);
}

static void hotplug(uint64_t count)
{
    agent->report(part, &(struct machine_report){.device_changes = count});
    script_turn(&fake.script, 1000);
}

static void other_disks_are_read_once_and_at_hotplug(void **state)
{
    (void)state;
    open_with("{}");
    hotplug(1);
    sync_and_wait("{'disks':[{'system':true}]}");
    assert_int_equal(fake.running, OPERATION_NONE);

    sync_and_wait("{'disks':[{'system':true},{}]}");
    fake_respond(OPERATION_DISK_CONTENTS, 0, tree("{'contents':[{'type':'xfs'}]}"));
    sync_and_wait("{'disks':[{'system':true},{}]}");
    assert_int_equal(fake.running, OPERATION_NONE);
    assert_non_null(json_get(fake.status, "diskContents"));
    hotplug(2);
    fake_respond(OPERATION_DISK_CONTENTS, 0, tree("{'contents':[]}"));
    assert_null(json_get(fake.status, "diskContents"));
}

static void a_missing_disk_is_reported_once_and_also_during_a_trial(void **state)
{
    (void)state;
    open_with("{'storage':{'existing_disks':{'a':{}}}}");
    for (int i = 0; i < 3; i++) {
        fake_respond(OPERATION_EXISTING_DISKS, 0,
                     tree("{'disks':[{'name':'a','phase':'Missing'}]}"));
        script_turn(&fake.script, 60 * 1000);
    }
    fake_respond(OPERATION_EXISTING_DISKS, -E_BUSY, NULL);
    assert_int_equal(fake.warnings, 1);
    assert_int_equal(fake.changes, 1);
    script_turn(&fake.script, 5000);
    assert_int_equal(fake.running, OPERATION_EXISTING_DISKS);
}

/* Returns whether the next request lets the disks sleep. */
static bool respond_and_wait(int rc)
{
    fake_respond(OPERATION_EXISTING_DISKS, rc, tree("{'disks':[{'name':'a','phase':'Missing'}]}"));
    script_turn(&fake.script, 60 * 1000);
    return json_path_bool(fake.arguments, "unchanged", false);
}

static void a_missing_disk_does_not_keep_the_others_awake(void **state)
{
    (void)state;
    open_with("{'storage':{'existing_disks':{'a':{}}}}");
    for (int i = 0; i < 10; i++)
        assert_int_equal(respond_and_wait(0), i >= 4);
    assert_false(respond_and_wait(-E_TIMEOUT));
    assert_true(respond_and_wait(0));
    hotplug(1);
    assert_false(respond_and_wait(0));
}

static void the_last_disk_is_unmounted_after_its_removal(void **state)
{
    (void)state;
    open_with("{}");
    sync_and_wait("{'existingDisks':[{'name':'a'}]}");
    fake_respond(OPERATION_EXISTING_DISKS, 0, tree("{}"));
    sync_and_wait("{}");
    hotplug(1);
    assert_int_equal(fake.running, OPERATION_NONE);
}

static void a_linux_host_refuses_them(void **state)
{
    (void)state;
    open_with("{'storage':{'existing_disks':{'a':{}}}}");
    fake.options.appliance = false;
    fake_respond(OPERATION_EXISTING_DISKS, -E_UNSUPPORTED, NULL);
    assert_string_equal(json_path_cstr(json_first(json_get(fake.status, "existingDisks")), "phase"),
                        "Refused");
    sync_and_wait("{'existingDisks':[{'name':'a'}],'disks':[{}]}");
    assert_int_equal(fake.running, OPERATION_NONE);
}

#define PART_TEST(name) cmocka_unit_test_setup_teardown(name, setup, close_machine)

int main(void)
{
    const struct CMUnitTest tests[] = {
        PART_TEST(other_disks_are_read_once_and_at_hotplug),
        PART_TEST(a_missing_disk_is_reported_once_and_also_during_a_trial),
        PART_TEST(a_missing_disk_does_not_keep_the_others_awake),
        PART_TEST(the_last_disk_is_unmounted_after_its_removal),
        PART_TEST(a_linux_host_refuses_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
