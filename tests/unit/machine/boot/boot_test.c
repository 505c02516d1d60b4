/* The life cycle's decisions. The test is the executor: steps succeed unless it holds them. */
#include "tests/lib/tree.h"

#include "lib/ipc/role.h"
#include "machine/boot/boot.h"

enum { SHUTDOWN_LIMIT_MS = 50000 };

static struct machine {
    struct boot boot;
    int64_t now_ms;
    struct boot_result results[STEP__COUNT];
    bool held[STEP__COUNT], running[STEP__COUNT], has_file[STEP__COUNT];
    unsigned runs[STEP__COUNT], count[BOOT_ACTION__COUNT];
    struct boot_arguments arguments[STEP__COUNT];
    struct boot_action last[BOOT_ACTION__COUNT];
} m;

static void deliver(struct boot_event event)
{
    struct boot_action a;
    event.now_ms = m.now_ms;
    boot_step(&m.boot, &event);
    while (boot_next_action(&m.boot, &a)) {
        m.count[a.type]++;
        m.last[a.type] = a;
        if (a.type == BOOT_ACTION_KEEP_FILE)
            m.has_file[a.step] = true;
        if (a.type != BOOT_ACTION_RUN)
            continue;
        assert_false(m.running[a.step]);
        assert_int_equal(m.has_file[a.step], boot_step_rule(a.step)->takes_file);
        m.has_file[a.step] = false;
        m.running[a.step] = true;
        m.runs[a.step]++;
        m.arguments[a.step] = a.arguments;
    }
}

static void end_step(enum boot_step step, struct boot_result result)
{
    assert_true(m.running[step]);
    m.running[step] = false;
    deliver((struct boot_event){BOOT_EVENT_STEP_DONE, .step = step, .result = result});
}

static void settle(void)
{
    for (enum boot_step step = 1; step < STEP__COUNT; step++)
        if (m.running[step] && !m.held[step]) {
            end_step(step, m.results[step]);
            step = STEP_NONE;
        }
}

#define SEND(...)         (deliver((struct boot_event){.type = __VA_ARGS__}), settle())
#define FINISH(step, ...) (end_step(step, (struct boot_result){__VA_ARGS__}), settle())

static void wait_ms(int64_t ms)
{
    const int64_t end_ms = m.now_ms + ms;
    for (int64_t due_ms; (due_ms = boot_deadline_ms(&m.boot)) <= end_ms;) {
        m.now_ms = due_ms > m.now_ms ? due_ms : m.now_ms;
        SEND(BOOT_EVENT_TIME, .shutdown_limit_ms = SHUTDOWN_LIMIT_MS);
    }
    m.now_ms = end_ms;
}

static void prepare(enum boot_medium medium, bool clock_is_plausible)
{
    memset(&m, 0, sizeof m);
    m.now_ms = 7000;
    m.results[STEP_HOST].name = m.results[STEP_HOST_DHCP].name = STR("node1");
    boot_init(&m.boot, &(struct boot_options){medium, "1.2.3", "/state", "/installer", "",
                                              .clock_is_plausible = clock_is_plausible});
}

static int with_disk(void **state)
{
    prepare(BOOT_FROM_DISK, true);
    return setup(state);
}

static void fails(enum boot_step step, const char *message)
{
    m.results[step] = (struct boot_result){.rc = -E_IO, .message = message};
}

static unsigned needs(void)
{
    return m.last[BOOT_ACTION_START_PROCESSES].needs;
}

static void expect_notice(const char *part)
{
    if (!strstr(m.last[BOOT_ACTION_NOTICE].text, part))
        fail_msg("the last notice is: %s", m.last[BOOT_ACTION_NOTICE].text);
}

static void independent_steps_overlap_and_the_rest_waits_for_ready(void **state)
{
    (void)state;
    m.held[STEP_MOUNT_STATE] = m.held[STEP_POD_MODULES] = m.held[STEP_LOAD_STATE] = true;
    m.results[STEP_READ_CONFIG].name = STR("node1");
    SEND(BOOT_EVENT_START);
    SEND(BOOT_EVENT_LEASE, .has_address = true);
    assert_int_equal(needs(), NEED_CONFIG | NEED_ADDRESS);
    FINISH(STEP_MOUNT_STATE, 0);
    assert_int_equal(m.runs[STEP_HOST], 1);
    assert_false(needs() & NEED_DATA);
    FINISH(STEP_LOAD_STATE, 0);
    assert_int_equal(needs(), NEED_ALL & ~(NEED_CONTAINERS | NEED_CALM));
    FINISH(STEP_POD_MODULES, 0);
    SEND(BOOT_EVENT_JOURNAL_RUNNING);
    static const enum boot_step late[] = {STEP_MODULES,   STEP_LINKS,       STEP_BOOT_PARTITION,
                                          STEP_PANIC_LOG, STEP_MARK_IN_USE, STEP_TRIM,
                                          STEP_NONE};
    for (const enum boot_step *step = late; *step; step++)
        assert_int_equal(m.runs[*step], 0);
    SEND(BOOT_EVENT_NODE_READY);
    wait_ms(3599000);
    for (const enum boot_step *step = late; *step; step++)
        assert_int_equal(m.runs[*step], *step == STEP_PANIC_LOG ? 2 : 1); /* again with drivers */
    assert_int_equal(needs(), NEED_ALL);
    assert_int_equal(m.runs[STEP_SEED], 1);
    assert_int_equal(m.count[BOOT_ACTION_SHOW_RESCUE] + m.count[BOOT_ACTION_STOP_PODS], 0);
}

static void panics_are_recorded_before_any_driver_is_loaded(void **state)
{
    static const enum boot_step loads[] = {STEP_FIND_DISK, STEP_NICS, STEP_POD_MODULES, STEP_NONE};
    (void)state;
    m.held[STEP_PANIC_RECORD] = true;
    SEND(BOOT_EVENT_START);
    for (const enum boot_step *step = loads; *step; step++)
        assert_int_equal(m.runs[*step], 0);
    FINISH(STEP_PANIC_RECORD, .rc = -E_IO,
           .message = "no module"); /* the boot does not depend on it */
    for (const enum boot_step *step = loads; *step; step++)
        assert_int_equal(m.runs[*step], 1);
}

static void a_new_node_waits_for_the_clock_and_its_dhcp_name(void **state)
{
    (void)state;
    prepare(BOOT_FROM_DISK, false);
    m.results[STEP_HOST].provisional = m.held[STEP_SEED] = true;
    SEND(BOOT_EVENT_START);
    SEND(BOOT_EVENT_LEASE, .has_address = true, .dhcp_name = STR("rack7"));
    assert_false(needs() & (NEED_ADDRESS | NEED_DATA));
    FINISH(STEP_SEED, .seconds = 42);
    assert_int_equal(m.last[BOOT_ACTION_ADVANCE_CLOCK].seconds, 42);
    assert_string_equal(m.arguments[STEP_HOST_DHCP].dhcp_name, "rack7");
    assert_true(needs() & NEED_DATA);
}

static void stored_network_settings_void_the_first_address(void **state)
{
    (void)state;
    m.results[STEP_READ_CONFIG].name = STR("node1");
    m.held[STEP_LOAD_STATE] = true;
    SEND(BOOT_EVENT_START);
    SEND(BOOT_EVENT_LEASE, .has_address = true);
    wait_ms(5000);
    FINISH(STEP_LOAD_STATE, .network_changed = true);
    wait_ms(14999);
    assert_false(needs() & NEED_ADDRESS);
    wait_ms(1);
    assert_true(needs() & NEED_ADDRESS);
}

static void a_slow_disk_does_not_use_up_the_wait_for_dhcp(void **state)
{
    (void)state;
    for (int secure_boot = 0; secure_boot < 2; secure_boot++) {
        const enum boot_step slow = secure_boot ? STEP_SYSTEM_IMAGE : STEP_MOUNT_STATE;
        prepare(BOOT_FROM_DISK, true);
        m.results[STEP_FIND_DISK].secure_boot = secure_boot;
        m.results[STEP_READ_CONFIG].name = STR("node1");
        m.held[slow] = true;
        SEND(BOOT_EVENT_START);
        wait_ms(20000);
        FINISH(slow, 0);
        wait_ms(14999);
        assert_false(needs() & NEED_ADDRESS);
        wait_ms(1);
        assert_true(needs() & NEED_ADDRESS);
    }
}

static void drivers_wait_for_kernel_settings_but_not_forever(void **state)
{
    (void)state;
    m.held[STEP_LOAD_STATE] = true;
    fails(STEP_KERNEL, "no eth1");
    SEND(BOOT_EVENT_START);
    wait_ms(9999);
    assert_int_equal(m.runs[STEP_MODULES], 0);
    wait_ms(1);
    assert_int_equal(m.runs[STEP_MODULES], 1);
    assert_false(needs() & NEED_CONTAINERS);
    FINISH(STEP_LOAD_STATE, 0);
    assert_true(needs() & NEED_CONTAINERS);
    expect_notice("no eth1");
    wait_ms(60000);
    assert_int_equal(m.runs[STEP_KERNEL], 2);
    m.results[STEP_KERNEL].rc = 0;
    SEND(BOOT_EVENT_HOTPLUG, .step = STEP_KERNEL);
    wait_ms(100);
    assert_string_equal(m.boot.notices[BOOT_NOTICE_KERNEL], "");
}

static void a_damaged_partition_is_checked_once_a_minute(void **state)
{
    (void)state;
    m.results[STEP_MOUNT_STATE] = (struct boot_result){-E_CORRUPT, .message = "bad"};
    m.results[STEP_CHECK_STATE].repaired = true;
    SEND(BOOT_EVENT_START);
    wait_ms(119999);
    assert_int_equal(m.runs[STEP_CHECK_STATE], 2);
    assert_true(m.arguments[STEP_MOUNT_STATE].checked);
    assert_int_equal(needs() & ~NEED_CALM, NEED_CONFIG); /* for the rescue port */
    m.results[STEP_MOUNT_STATE].rc = 0;
    wait_ms(1);
    expect_notice("e2fsck repaired");
    assert_int_equal(m.runs[STEP_READ_CONFIG], 1);
}

static void a_read_only_disk_gets_only_drivers_and_the_rescue_port(void **state)
{
    (void)state;
    m.results[STEP_MOUNT_STATE] = (struct boot_result){-E_CORRUPT, .message = "bad"};
    m.results[STEP_CHECK_STATE].problem = STR("the disk refuses writes");
    SEND(BOOT_EVENT_START);
    wait_ms(600000);
    expect_notice("refuses writes, so it is mounted read-only");
    assert_int_equal(m.runs[STEP_CHECK_STATE], 1);
    assert_int_equal(m.runs[STEP_MODULES], 1);
    assert_int_equal(needs() & ~NEED_CALM, NEED_CONFIG);
    assert_int_equal(m.runs[STEP_DIRECTORIES] + m.runs[STEP_LOAD_STATE] + m.runs[STEP_SEED] +
                         m.runs[STEP_TRIM] + m.runs[STEP_BOOT_PARTITION] + m.runs[STEP_HOST],
                     0);
}

static void nothing_uses_the_disk_before_a_reset_is_complete(void **state)
{
    (void)state;
    m.results[STEP_FIND_DISK] = (struct boot_result){.in_use = true, .reset = true};
    fails(STEP_RESET, "I/O error");
    SEND(BOOT_EVENT_START);
    wait_ms(200000);
    assert_int_equal(needs() + m.runs[STEP_READ_CONFIG], 0);
    m.results[STEP_RESET].rc = 0;
    wait_ms(60000);
    assert_true(needs() & NEED_DATA);
}

static void lost_state_starts_no_cluster(void **state)
{
    (void)state;
    m.results[STEP_FIND_DISK].in_use = true;
    SEND(BOOT_EVENT_START);
    wait_ms(200000);
    expect_notice("was part of a cluster");
    assert_false(needs() & NEED_DATA);
}

static void only_a_complete_restore_starts_the_cluster(void **state)
{
    (void)state;
    for (int failed = 0; failed < 2; failed++) {
        prepare(BOOT_FROM_DISK, true);
        m.results[STEP_FIND_DISK].in_use = m.results[STEP_FIND_STORE].needs_restore = true;
        m.results[STEP_READ_CONFIG].path = STR("a.backup");
        if (failed)
            fails(STEP_RESTORE, "wrong passphrase");
        SEND(BOOT_EVENT_START);
        assert_string_equal(m.arguments[STEP_OPEN_BACKUP].path, "a.backup");
        assert_int_equal(!(needs() & NEED_DATA), failed);
    }
}

static void secure_boot_starts_nothing_on_a_damaged_system_image(void **state)
{
    (void)state;
    m.results[STEP_FIND_DISK].secure_boot = true;
    fails(STEP_SYSTEM_IMAGE, "damaged");
    SEND(BOOT_EVENT_START);
    wait_ms(200000);
    assert_false(needs() & (NEED_STATE | NEED_DATA | NEED_CONTAINERS));
}

static void the_rescue_address_is_not_the_clusters(void **state)
{
    (void)state;
    fails(STEP_READ_CONFIG, "line 3");
    SEND(BOOT_EVENT_START);
    SEND(BOOT_EVENT_LEASE, .has_address = true);
    wait_ms(30000);
    assert_int_equal(m.count[BOOT_ACTION_APPLY_SALVAGED], 1);
    assert_int_equal(needs(), NEED_CONFIG | NEED_STATE);
    m.results[STEP_READ_CONFIG].rc = 0;
    wait_ms(5000);
    assert_int_equal(needs() & (NEED_DATA | NEED_ADDRESS), NEED_DATA);
}

static void a_late_salvage_does_not_replace_the_corrected_file(void **state)
{
    (void)state;
    fails(STEP_READ_CONFIG, "line 3");
    m.held[STEP_SALVAGE_CONFIG] = true;
    SEND(BOOT_EVENT_START);
    fails(STEP_READ_CONFIG, "line 4");
    wait_ms(5000);
    m.results[STEP_READ_CONFIG].rc = 0;
    wait_ms(5000);
    FINISH(STEP_SALVAGE_CONFIG, 0);
    assert_int_equal(m.count[BOOT_ACTION_APPLY_SALVAGED], 0);
    assert_int_equal(m.runs[STEP_OPEN_CONFIG], 1);
}

static void an_installer_downloads_its_file_again_until_a_disk_fits(void **state)
{
    (void)state;
    prepare(BOOT_FROM_NETWORK, true);
    m.results[STEP_INSTALL_FETCH].settings = STR("{}");
    m.results[STEP_INSTALL_SELECT].problem = STR("no disk");
    SEND(BOOT_EVENT_START);
    expect_notice("waiting for DHCP");
    SEND(BOOT_EVENT_LEASE, .has_address = true);
    expect_notice("not installing: no disk");
    m.results[STEP_INSTALL_SELECT] =
        (struct boot_result){.path = STR("/dev/sda"), .has_file = true};
    wait_ms(100000);
    assert_int_equal(m.runs[STEP_INSTALL_FETCH], 2);
    assert_true(m.arguments[STEP_INSTALL_SELECT].keep_nodes);
    assert_string_equal(m.arguments[STEP_INSTALL_WRITE].path, "/dev/sda");
    assert_string_equal(m.last[BOOT_ACTION_PRINT].text, "Keelson: restarting");
    assert_false((needs() & NEED_DATA) || m.count[BOOT_ACTION_SHOW_RESCUE]);
}

static void start_setup_page(void)
{
    prepare(BOOT_FROM_ISO, true);
    m.results[STEP_INSTALL_FETCH].problem = STR("set its URL");
    m.results[STEP_INSTALL_SELECT] =
        (struct boot_result){.path = STR("/dev/sda"), .has_file = true};
    SEND(BOOT_EVENT_START);
    SEND(BOOT_EVENT_LEASE, .has_address = true);
    assert_int_equal(m.count[BOOT_ACTION_START_SETUP_PAGE], 1);
    expect_notice("instead, set its URL");
}

static void a_submission_overtakes_a_download_and_can_be_corrected(void **state)
{
    (void)state;
    start_setup_page();
    m.held[STEP_INSTALL_FETCH] = m.held[STEP_INSTALL_SELECT] = m.held[STEP_INSTALL_WRITE] = true;
    wait_ms(5000);
    SEND(BOOT_EVENT_SUBMITTED, .result.settings = STR("first"));
    FINISH(STEP_INSTALL_FETCH, .settings = STR("downloaded"));
    assert_string_equal(m.arguments[STEP_INSTALL_SELECT].settings, "first");
    assert_false(m.arguments[STEP_INSTALL_SELECT].keep_nodes);
    assert_true(m.last[BOOT_ACTION_RUN].with_backup);
    FINISH(STEP_INSTALL_SELECT, .problem = STR("too small"));
    assert_string_equal(m.last[BOOT_ACTION_END_SUBMISSION].text, "not installing: too small");
    wait_ms(5000);
    FINISH(STEP_INSTALL_FETCH, .settings = STR("downloaded"));
    assert_false(m.last[BOOT_ACTION_RUN].with_backup);
    SEND(BOOT_EVENT_SUBMITTED, .result.settings = STR("second"));
    FINISH(STEP_INSTALL_SELECT, .path = STR("/dev/of-download"), .has_file = true);
    FINISH(STEP_INSTALL_SELECT, .path = STR("/dev/sda"), .has_file = true);
    SEND(BOOT_EVENT_SUBMITTED, .result.settings = STR("late"));
    assert_string_equal(m.arguments[STEP_INSTALL_WRITE].settings, "second");
    assert_string_equal(m.arguments[STEP_INSTALL_WRITE].path, "/dev/sda");
    assert_int_equal(m.count[BOOT_ACTION_STOP_SETUP_PAGE], 0);
    FINISH(STEP_INSTALL_WRITE, 0);
    assert_string_equal(m.last[BOOT_ACTION_END_SUBMISSION].text, "");
    assert_int_equal(m.count[BOOT_ACTION_STOP_SETUP_PAGE], 1);
}

static void a_download_that_fits_stops_the_setup_page(void **state)
{
    (void)state;
    start_setup_page();
    m.results[STEP_INSTALL_FETCH] = (struct boot_result){.settings = STR("downloaded")};
    m.held[STEP_INSTALL_WRITE] = true;
    wait_ms(5000);
    assert_int_equal(m.count[BOOT_ACTION_STOP_SETUP_PAGE], 1);
    SEND(BOOT_EVENT_SUBMITTED, .result.settings = STR("late"));
    assert_int_equal(m.boot.states[REGION_NODE], BOOT_INSTALL_WRITING);
    assert_string_equal(m.arguments[STEP_INSTALL_WRITE].settings, "downloaded");
}

static void the_rescue_page_serves_a_node_that_the_installer_has_found(void **state)
{
    (void)state;
    start_setup_page();
    SEND(BOOT_EVENT_RESCUED);
    assert_int_equal(m.count[BOOT_ACTION_SHOW_RESCUE] + m.runs[STEP_INSTALL_BOOT], 0);
    for (int reinstall = 0; reinstall < 2; reinstall++) {
        prepare(BOOT_FROM_ISO, true);
        m.results[STEP_INSTALL_FIND] = (struct boot_result){
            .name = STR("/dev/sdb"), .path = reinstall ? STR("") : STR("/dev/sdb")};
        m.results[STEP_INSTALL_FETCH].problem = STR("set its URL");
        fails(STEP_INSTALL_BOOT, "the firmware does not boot it");
        SEND(BOOT_EVENT_START);
        SEND(BOOT_EVENT_LEASE, .has_address = true);
        wait_ms(600000);
        assert_int_equal(m.count[BOOT_ACTION_SHOW_RESCUE], 1);
        assert_int_equal(m.count[BOOT_ACTION_START_SETUP_PAGE], reinstall);
        assert_int_equal(needs() & (NEED_CONFIG | NEED_DATA), NEED_CONFIG);
        assert_int_equal(m.count[BOOT_ACTION_STOP_PODS], 0);
        m.results[STEP_INSTALL_BOOT] = (struct boot_result){0};
        SEND(BOOT_EVENT_RESCUED);
        assert_string_equal(m.arguments[STEP_INSTALL_BOOT].path, "/dev/sdb");
        assert_int_equal(m.count[BOOT_ACTION_STOP_PODS], 1);
        assert_int_equal(m.runs[STEP_INSTALL_WRITE], 0);
    }
}

static void devices_that_appear_during_a_scan_cause_one_more(void **state)
{
    (void)state;
    m.held[STEP_MODULES] = true;
    SEND(BOOT_EVENT_START);
    for (int n = 0; n < 3; n++)
        SEND(BOOT_EVENT_HOTPLUG, .step = STEP_MODULES);
    wait_ms(1000);
    assert_int_equal(m.runs[STEP_LINKS], 0);
    m.held[STEP_MODULES] = false;
    settle();
    wait_ms(1000);
    assert_int_equal(m.runs[STEP_MODULES], 2);
    assert_int_equal(m.runs[STEP_LINKS], 1);
}

static void start_trial(void)
{
    m.results[STEP_TRIAL_BEGIN].seconds = 90;
    deliver((struct boot_event){.type = BOOT_EVENT_START});
    end_step(STEP_PANIC_RECORD, m.results[STEP_PANIC_RECORD]);
    FINISH(STEP_FIND_DISK, .rc = -E_AGAIN);
}

static void a_trial_ends_whichever_step_hangs_or_fails(void **state)
{
    (void)state;
    for (unsigned n = 2; n < 2 * STEP__COUNT; n++) {
        prepare(BOOT_FROM_DISK, true);
        fails(n / 2, "failed");
        m.held[n / 2] = n % 2;
        start_trial();
        wait_ms(600000);
        assert_int_equal(m.count[BOOT_ACTION_STOP_PODS], 1);
        assert_false(boot_may_feed(&m.boot, m.now_ms + SHUTDOWN_LIMIT_MS + 120000));
    }
}

static void a_trial_on_a_read_only_disk_is_rolled_back(void **state)
{
    (void)state;
    m.results[STEP_MOUNT_STATE] = (struct boot_result){-E_CORRUPT, .message = "bad"};
    m.results[STEP_CHECK_STATE].problem = STR("the disk refuses writes");
    start_trial();
    wait_ms(600000);
    assert_int_equal(m.boot.states[REGION_DISK], BOOT_DISK_READ_ONLY);
    assert_int_equal(m.count[BOOT_ACTION_STOP_PODS], 1);
}

static void a_rollback_records_why_and_gives_pods_their_time(void **state)
{
    (void)state;
    start_trial();
    wait_ms(89999);
    assert_int_equal(m.count[BOOT_ACTION_STOP_PODS], 0);
    wait_ms(1);
    assert_true(boot_may_feed(&m.boot, m.now_ms + SHUTDOWN_LIMIT_MS));
    SEND(BOOT_EVENT_TRIAL_STATUS, .trial_s = 0);
    SEND(BOOT_EVENT_PROCESSES_STOPPED);
    assert_string_equal(m.last[BOOT_ACTION_RECORD_TRIAL_END].text, "timeout ");
    assert_int_equal(m.count[BOOT_ACTION_DISARM_TRIAL_WATCHDOG], 0);
    assert_int_equal(m.count[BOOT_ACTION_REBOOT], 1);
}

static void a_confirmed_trial_has_no_deadline(void **state)
{
    (void)state;
    start_trial();
    SEND(BOOT_EVENT_TRIAL_STATUS, .trial_s = 0);
    SEND(BOOT_EVENT_TRIAL_STATUS, .trial_s = 90);
    wait_ms(700000);
    assert_int_equal(m.count[BOOT_ACTION_DISARM_TRIAL_WATCHDOG], 1);
    assert_int_equal(m.count[BOOT_ACTION_STOP_PODS], 0);
}

static void only_an_absent_disk_is_awaited_without_limit(void **state)
{
    (void)state;
    for (int absent = 0; absent < 2; absent++) {
        prepare(BOOT_FROM_DISK, true);
        m.results[STEP_FIND_DISK] =
            (struct boot_result){absent ? -E_NOT_FOUND : -E_IO, .message = "no"};
        SEND(BOOT_EVENT_START);
        wait_ms(600000);
        assert_int_equal(m.count[BOOT_ACTION_STOP_PODS], !absent);
    }
}

static void watchdogs_stay_armed_for_a_reboot_but_not_for_a_power_off(void **state)
{
    (void)state;
    for (int restart = 0; restart < 2; restart++) {
        prepare(BOOT_FROM_DISK, true);
        fails(STEP_UNMOUNT_VOLUMES, "");
        SEND(BOOT_EVENT_START);
        SEND(BOOT_EVENT_SHUTDOWN, .restart = restart);
        SEND(BOOT_EVENT_SHUTDOWN, .restart = !restart);
        SEND(BOOT_EVENT_PROCESSES_STOPPED);
        assert_int_equal(m.runs[STEP_UNMOUNT_STATE], 1);
        assert_int_equal(m.count[BOOT_ACTION_EXTEND_WATCHDOGS], restart);
        assert_int_equal(m.count[BOOT_ACTION_DISARM_WATCHDOGS], !restart);
        assert_int_equal(m.count[restart ? BOOT_ACTION_REBOOT : BOOT_ACTION_POWER_OFF], 1);
    }
}

static void a_second_press_stops_at_once_and_nothing_new_starts(void **state)
{
    (void)state;
    m.held[STEP_FIND_DISK] = true;
    SEND(BOOT_EVENT_START);
    SEND(BOOT_EVENT_BUTTON);
    assert_int_equal(m.count[BOOT_ACTION_STOP_PROCESSES], 0);
    SEND(BOOT_EVENT_BUTTON);
    assert_int_equal(m.count[BOOT_ACTION_STOP_PROCESSES], 1);
    FINISH(STEP_FIND_DISK, 0);
    assert_int_equal(m.runs[STEP_MOUNT_STATE], 0);
}

static void repeated_signals_wait_for_the_pods_and_a_power_off_wins(void **state)
{
    (void)state;
    for (int restarts = 0; restarts < 8; restarts++) {
        prepare(BOOT_FROM_DISK, true);
        m.held[STEP_FIND_DISK] = restarts & 4;
        SEND(BOOT_EVENT_START);
        SEND(BOOT_EVENT_SIGNAL, .restart = restarts & 1);
        SEND(BOOT_EVENT_SIGNAL, .restart = restarts & 2);
        assert_int_equal(m.count[BOOT_ACTION_STOP_PODS], 1);
        assert_int_equal(m.count[BOOT_ACTION_STOP_PROCESSES], 0);
        SEND(BOOT_EVENT_PROCESSES_STOPPED);
        assert_int_equal(m.count[BOOT_ACTION_REBOOT], (restarts & 3) == 3);
        assert_int_equal(m.count[BOOT_ACTION_POWER_OFF], (restarts & 3) != 3);
    }
}

#define BOOT_TEST(f) cmocka_unit_test_setup_teardown(f, with_disk, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        BOOT_TEST(independent_steps_overlap_and_the_rest_waits_for_ready),
        BOOT_TEST(panics_are_recorded_before_any_driver_is_loaded),
        BOOT_TEST(a_new_node_waits_for_the_clock_and_its_dhcp_name),
        BOOT_TEST(stored_network_settings_void_the_first_address),
        BOOT_TEST(a_slow_disk_does_not_use_up_the_wait_for_dhcp),
        BOOT_TEST(drivers_wait_for_kernel_settings_but_not_forever),
        BOOT_TEST(a_damaged_partition_is_checked_once_a_minute),
        BOOT_TEST(a_read_only_disk_gets_only_drivers_and_the_rescue_port),
        BOOT_TEST(nothing_uses_the_disk_before_a_reset_is_complete),
        BOOT_TEST(lost_state_starts_no_cluster),
        BOOT_TEST(only_a_complete_restore_starts_the_cluster),
        BOOT_TEST(secure_boot_starts_nothing_on_a_damaged_system_image),
        BOOT_TEST(the_rescue_address_is_not_the_clusters),
        BOOT_TEST(a_late_salvage_does_not_replace_the_corrected_file),
        BOOT_TEST(an_installer_downloads_its_file_again_until_a_disk_fits),
        BOOT_TEST(a_submission_overtakes_a_download_and_can_be_corrected),
        BOOT_TEST(a_download_that_fits_stops_the_setup_page),
        BOOT_TEST(the_rescue_page_serves_a_node_that_the_installer_has_found),
        BOOT_TEST(devices_that_appear_during_a_scan_cause_one_more),
        BOOT_TEST(a_trial_ends_whichever_step_hangs_or_fails),
        BOOT_TEST(a_trial_on_a_read_only_disk_is_rolled_back),
        BOOT_TEST(a_rollback_records_why_and_gives_pods_their_time),
        BOOT_TEST(a_confirmed_trial_has_no_deadline),
        BOOT_TEST(only_an_absent_disk_is_awaited_without_limit),
        BOOT_TEST(watchdogs_stay_armed_for_a_reboot_but_not_for_a_power_off),
        BOOT_TEST(repeated_signals_wait_for_the_pods_and_a_power_off_wins),
        BOOT_TEST(a_second_press_stops_at_once_and_nothing_new_starts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
