/* When the agent works on data disks, and what it reports of them. */
#include "fake_agent.h"

#define NODE "/api/v1/nodes/n1"

static void *part;

static void open_with(const char *settings)
{
    fake_open();
    fake.options.settings = tree("%s", settings);
    fake.options.client = &fake.script.client;
    fake.options.node_name = "n1";
    assert_int_equal(machine_part_data_disks.start(&fake, &part), 0);
    script_turn(&fake.script, 1);
}

static void open_with_disks(void)
{
    open_with("{'storage':{'data_disks':{'a':{},'b':{}}}}");
}

static int close_machine(void **state)
{
    machine_part_data_disks.stop(part);
    script_done(&fake.script);
    return teardown(state);
}

static void respond(const char *disks)
{
    fake_respond(OPERATION_DATA_DISKS_STATUS, 0, tree("{'disks':[%s]}", disks));
}

static const char *reported(const char *member)
{
    machine_part_data_disks.sync(part, tree("{}"), tree("{}"));
    return json_path_cstr(json_first(json_get(fake.status, "dataDisks")), member);
}

static void a_node_without_data_disks_only_clears_what_it_reported_before(void **state)
{
    (void)state;
    open_with("{}");
    machine_part_data_disks.report(part, &(struct machine_report){.device_changes = 1});
    machine_part_data_disks.sync(part, tree("{}"), tree("{}"));
    script_turn(&fake.script, 100000);
    assert_int_equal(fake.running, OPERATION_NONE);

    const struct json *node =
        tree("{'metadata':{'annotations':{'machine.keelson.dev/data-disks':'{}'}}}");
    machine_part_data_disks.sync(part, tree("{}"), node);
    script_turn(&fake.script, 1);
    respond("");
    machine_part_data_disks.sync(part, tree("{}"), node);
    assert_non_null(strstr(script_find(&fake.script, "PATCH", NODE)->body, "data-disks\":null"));
    script_turn(&fake.script, 100000);
    assert_int_equal(fake.requests[OPERATION_DATA_DISKS_STATUS], 1);
}

static void a_failing_step_is_reported_once_and_retried_ever_more_rarely(void **state)
{
    (void)state;
    open_with_disks();
    for (int second = 0; second < 3600; second++) {
        if (fake.running == OPERATION_DATA_DISKS_STATUS)
            respond("{'name':'a','phase':'Checking','due':true,'id':'1','wipeCode':'code'}");
        if (fake.running == OPERATION_DATA_DISK_PREPARE)
            fake_respond(OPERATION_DATA_DISK_PREPARE, -E_CORRUPT, NULL);
        script_turn(&fake.script, 1000);
    }
    assert_in_range(fake.requests[OPERATION_DATA_DISK_PREPARE], 5, 12);
    script_turn(&fake.script, 10000);
    respond("{'name':'a','phase':'Pending'}"); /* during another disk's step */
    assert_int_equal(fake.warnings, 1);
    assert_string_equal(reported("phase"), "Failed");
    assert_string_equal(reported("wipeCode"), "code");
}

static void a_mirror_is_watched_closely_also_while_another_disk_is_missing(void **state)
{
    (void)state;
    open_with_disks();
    fake.options.appliance = true;
    for (int round = 0; round < 20; round++) {
        respond(
            "{'name':'a','phase':'Missing'},{'name':'b','phase':'Ready','mirror':{'members':[]}}");
        script_turn(&fake.script, 10000);
        assert_int_equal(fake.running, OPERATION_DATA_DISKS_STATUS);
    }
}

static void a_long_check_comes_last_and_does_not_hide_the_other_disks(void **state)
{
    (void)state;
    open_with_disks();
    respond("{'name':'a','phase':'Checking','due':true,'wipeCode':'code'},"
            "{'name':'b','phase':'Mounting','due':true}");
    assert_string_equal(json_path_cstr(fake.arguments, "name"), "b");
    fake_respond(OPERATION_DATA_DISK_PREPARE, 0, tree("{}"));
    script_turn(&fake.script, 1000);
    respond("{'name':'a','phase':'Checking','due':true},{'name':'b','phase':'Ready'}");
    assert_string_equal(json_path_cstr(fake.arguments, "name"), "a");
    fake.running = OPERATION_NONE; /* it goes on */
    script_turn(&fake.script, 10000);
    respond("{'name':'a','phase':'Pending'},{'name':'b','phase':'Failed'}");
    assert_string_equal(reported("phase"), "Checking");
    assert_string_equal(reported("wipeCode"), "");
    assert_int_equal(fake.warnings, 1);
    assert_int_equal(fake.requests[OPERATION_DATA_DISK_PREPARE], 2);
}

static void a_size_that_varies_a_little_is_not_written_again(void **state)
{
    (void)state;
    open_with_disks();
    respond("{'name':'a','phase':'Ready','path':'/p','capacityBytes':100000}");
    assert_string_equal(reported("phase"), "Ready");
    assert_non_null(strstr(script_find(&fake.script, "PATCH", NODE)->body, "100000"));
    script_turn(&fake.script, 10000);
    respond("{'name':'a','phase':'Ready','path':'/p','capacityBytes':100500}");
    reported("phase");
    assert_int_equal(fake.changes, 1);
    script_turn(&fake.script, 10000);
    respond("{'name':'a','phase':'Ready','path':'/p','capacityBytes':101000}");
    reported("phase");
    assert_int_equal(fake.changes, 2);
}

static void sync_restored(void)
{
    machine_part_data_disks.sync(part,
                                 tree("{'status':{'dataDisks':["
                                      "{'name':'a','phase':'Ready','id':'1'},"
                                      "{'name':'b','phase':'Missing','id':'2'},"
                                      "{'name':'c','phase':'Refused','id':'3'},"
                                      "{'name':'d','phase':'Failed','id':'4'},"
                                      "{'name':'e','phase':'Formatting','id':'5'},"
                                      "{'name':'f','phase':'Missing'}]}}"),
                                 tree("{}"));
}

static void the_former_disks_are_stored_before_the_status_forgets_them(void **state)
{
    (void)state;
    open_with_disks();
    sync_restored(); /* during a request that does not have them */
    respond("{'name':'a','phase':'Refused','id':'1'}");
    sync_restored();
    script_turn(&fake.script, 1);
    fake_respond(OPERATION_DATA_DISKS_STATUS, -E_UNAVAILABLE, NULL);
    sync_restored();
    assert_int_equal(fake.changes, 0);
    script_turn(&fake.script, 60000);
    assert_true(json_equal(fake.arguments, tree("{'former':{'a':'1','b':'2'}}")));
    assert_int_equal(fake.warnings, 0);
    respond("{'name':'a','phase':'Mounting','id':'1'},{'name':'b','phase':'Refused','id':'9'}");
    assert_string_equal(reported("phase"), "Mounting");
    assert_int_equal(fake.warnings, 1);
}

static void a_disk_that_the_cluster_does_not_know_is_announced_once(void **state)
{
    (void)state;
    open_with_disks();
    respond("{'name':'a','phase':'Refused','id':'1'}");
    assert_string_equal(reported("phase"), "Refused");
    assert_string_equal(reported("phase"), "Refused");
    assert_int_equal(fake.warnings, 1);
}

static void they_are_stored_before_a_node_configuration_names_them(void **state)
{
    (void)state;
    open_with("{}");
    sync_restored();
    script_turn(&fake.script, 1);
    assert_true(json_equal(fake.arguments, tree("{'former':{'a':'1','b':'2'}}")));
}

static void a_disk_that_is_ready_is_reported_at_once(void **state)
{
    (void)state;
    open_with_disks();
    respond("{'name':'a','phase':'Ready','id':'1'},{'name':'b','phase':'Ready','id':'2'}");
    sync_restored();
    assert_int_equal(fake.changes, 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, close_machine)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_node_without_data_disks_only_clears_what_it_reported_before),
        TEST(a_failing_step_is_reported_once_and_retried_ever_more_rarely),
        TEST(a_mirror_is_watched_closely_also_while_another_disk_is_missing),
        TEST(a_long_check_comes_last_and_does_not_hide_the_other_disks),
        TEST(the_former_disks_are_stored_before_the_status_forgets_them),
        TEST(a_disk_that_the_cluster_does_not_know_is_announced_once),
        TEST(they_are_stored_before_a_node_configuration_names_them),
        TEST(a_disk_that_is_ready_is_reported_at_once),
        TEST(a_size_that_varies_a_little_is_not_written_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
