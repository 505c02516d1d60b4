/* The status follows the hardware, and noise does not keep rewriting it. */
#include "fake_agent.h"

#include "lib/base/prng.h"
#include "machine/agent/temperatures.h"

enum { MINUTE_MS = 60 * 1000, DAY_MINUTES = 24 * 60 };

static void *part;
static struct json *inventory, *sensors;

static void set_celsius(int celsius)
{
    sensors = tree("{'temperatures':[{'chip':'cpu','celsius':%d,'criticalCelsius':100}]}", celsius);
}

static void run_for(int64_t ms)
{
    script_turn(&fake.script, ms);
    if (fake.running == OPERATION_HARDWARE)
        fake_respond(OPERATION_HARDWARE, 0, inventory);
    if (fake.running == OPERATION_TEMPERATURES)
        fake_respond(OPERATION_TEMPERATURES, sensors ? 0 : -E_TIMEOUT, sensors);
}

static void report_offset(int64_t ms)
{
    machine_part_hardware.report(part, &(struct machine_report){.clock_source = STR("ntp"),
                                                                .clock_offset_ns = ms * 1000000});
}

static int64_t published_celsius(void)
{
    return json_path_i64(json_first(json_get(fake.status, "temperatures")), "celsius", -1);
}

static int open_machine(void **state)
{
    setup(state);
    fake_open();
    inventory = tree("{'disks':[{'name':'sda'}],'clockSynchronized':true,'hasSensors':true}");
    set_celsius(50);
    assert_int_equal(machine_part_hardware.start(&fake, &part), 0);
    report_offset(0);
    run_for(1000);
    assert_int_equal(published_celsius(), 50);
    fake.changes = 0;
    return 0;
}

static int close_machine(void **state)
{
    machine_part_hardware.stop(part);
    script_done(&fake.script);
    return teardown(state);
}

static unsigned changes_in_a_day(int noise_c, int noise_ms)
{
    struct prng prng;
    prng_init(&prng, 1);
    for (int minute = 0; minute < DAY_MINUTES; minute++) {
        set_celsius(50 - noise_c + (int)(prng_below(&prng, 2 * (uint64_t)noise_c + 1)));
        report_offset((int64_t)(prng_below(&prng, 2 * (uint64_t)noise_ms + 1)) - noise_ms);
        run_for(MINUTE_MS);
    }
    return fake.changes;
}

static void an_idle_machine_writes_nothing(void **state)
{
    (void)state;
    assert_int_equal(changes_in_a_day(4, 40), 0);
}

static void a_busy_machine_writes_its_temperatures_twice_an_hour(void **state)
{
    (void)state;
    assert_in_range(changes_in_a_day(30, 0), 40, 48);
}

static void a_jittery_time_server_is_throttled(void **state)
{
    (void)state;
    assert_in_range(changes_in_a_day(0, 300), 100,
                    THROTTLE_BURST + DAY_MINUTES * MINUTE_MS / THROTTLE_INTERVAL_MS);
}

static void a_critical_temperature_is_reported_at_once_and_once(void **state)
{
    (void)state;
    for (int minute = 0; minute < 10; minute++) {
        set_celsius(minute % 2 ? 95 : 100);
        run_for(MINUTE_MS);
        assert_int_equal(published_celsius(), 100);
    }
    set_celsius(90);
    run_for(MINUTE_MS);
    assert_int_equal(published_celsius(), 90);
    assert_int_equal(fake.warnings, 1);
}

static void hotplug_shows_within_a_second_also_during_a_scan(void **state)
{
    (void)state;
    script_turn(&fake.script, MINUTE_MS);
    machine_part_hardware.report(part, &(struct machine_report){.device_changes = 1});
    run_for(0);
    inventory = tree("{'disks':[{'name':'sda'},{'name':'sdb'}]}");
    run_for(1000);
    assert_int_equal(json_count(json_get(fake.status, "disks")), 2);
    assert_int_equal(published_celsius(), -1);
}

static void a_flapping_link_is_throttled_and_its_last_state_arrives(void **state)
{
    (void)state;
    for (int flap = 1; flap <= 200; flap++) {
        json_set(&arena, inventory, "interfaces", tree("[{'mtu':%d}]", flap));
        machine_part_hardware.report(
            part,
            &(struct machine_report){.clock_source = STR("ntp"), .device_changes = (uint64_t)flap});
        run_for(1000);
    }
    assert_in_range(fake.changes, 1, THROTTLE_BURST);
    run_for(THROTTLE_INTERVAL_MS);
    assert_int_equal(json_path_i64(json_first(json_get(fake.status, "interfaces")), "mtu", 0), 200);
}

static void a_hung_sensor_is_reported_once_and_hides_no_disk(void **state)
{
    (void)state;
    sensors = NULL;
    json_set(&arena, inventory, "disks", tree("[{'name':'sdz'}]"));
    for (int minute = 0; minute < 60; minute++)
        run_for(MINUTE_MS);
    assert_int_equal(fake.warnings, 1);
    assert_int_equal(published_celsius(), -1);
    assert_string_equal(json_path_cstr(json_first(json_get(fake.status, "disks")), "name"), "sdz");
}

static void a_network_problem_is_an_event_while_it_lasts(void **state)
{
    const struct machine_report report = {.network_problems = STR("eth0 has no link")};
    (void)state;
    for (int minute = 0; minute < 60; minute++) {
        machine_part_hardware.report(part, &report);
        run_for(MINUTE_MS);
    }
    assert_int_equal(fake.warnings, 2);
    report_offset(0);
    run_for(60 * MINUTE_MS);
    assert_int_equal(fake.warnings, 2);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_machine, close_machine)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_idle_machine_writes_nothing),
        TEST(a_busy_machine_writes_its_temperatures_twice_an_hour),
        TEST(a_jittery_time_server_is_throttled),
        TEST(a_critical_temperature_is_reported_at_once_and_once),
        TEST(hotplug_shows_within_a_second_also_during_a_scan),
        TEST(a_flapping_link_is_throttled_and_its_last_state_arrives),
        TEST(a_hung_sensor_is_reported_once_and_hides_no_disk),
        TEST(a_network_problem_is_an_event_while_it_lasts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
