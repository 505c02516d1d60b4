/* Findings stay until they are acknowledged, whatever restarts, and polling for them is rare. */
#include "fake_agent.h"

#include <stdlib.h>
#include <unistd.h>

#include "kube/health/findings.h"
#include "lib/port/file.h"
#include "machine/agent/findings.h"

enum { MINUTE_MS = 60 * 1000 };

static struct findings findings;
static char directory[64];
static struct json *observed[FINDINGS_SCAN__COUNT];
static unsigned scans[FINDINGS_SCAN__COUNT];
static int results[FINDINGS_SCAN__COUNT];
static int64_t fingerprint;

static void respond(void)
{
    while (fake.running) {
        const int64_t scan = json_path_i64(fake.arguments, "scan", -1);
        scans[scan]++;
        fake_respond(OPERATION_FAULTS, results[scan], observed[scan]);
    }
}

static void run_minutes(int minutes)
{
    while (minutes--) {
        script_turn(&fake.script, MINUTE_MS);
        findings_sample(&findings, json_new_i64(&arena, fingerprint));
        respond();
    }
}

static void sync_with(const struct json *stored, const char *ids)
{
    struct json *machine =
        tree("{'metadata':{'annotations':{'" FINDINGS_ANNOTATION "':'%s'}}}", ids);
    if (stored)
        json_set_path(&arena, machine, "status.findings", json_clone(&arena, stored));
    findings_sync(&findings, machine);
    respond();
}

static void observe_errors(const char *boot, int count)
{
    observed[FINDINGS_SCAN_ERRORS] = tree("{'observations':[{'reason':'IOErrors','source':'S1','"
                                          "epoch':'%s','count':%d,'message':'m%d'}]}",
                                          boot, count, count);
    fingerprint++;
    run_minutes(1);
}

static struct health_report report(void)
{
    struct health_report r;
    health_report_init(&r, &arena, 0);
    health_findings_check(&r, tree("{'metadata':{'name':'n'}}"), fake.status);
    return r;
}

/* "" if there is no problem. */
static const char *raised_id(void)
{
    return json_path_cstr(json_first(report().problems), "id");
}

static void restart(void)
{
    findings_done(&findings);
    memset(observed, 0, sizeof observed);
    fake.status = json_new(&arena, JSON_OBJECT);
    findings_init(&findings, &fake);
    run_minutes(1);
}

static int open_machine(void **state)
{
    setup(state);
    fake_open();
    memset(observed, 0, sizeof observed);
    memset(scans, 0, sizeof scans);
    memset(results, 0, sizeof results);
    strcpy(directory, "/tmp/keelson-findings-XXXXXX");
    assert_non_null(mkdtemp(directory));
    assert_int_equal(file_open_dir(FILE_HERE, directory, &fake.options.dir_fd, &err), 0);
    findings_init(&findings, &fake);
    sync_with(NULL, "");
    return 0;
}

static int close_machine(void **state)
{
    findings_done(&findings);
    unlinkat(fake.options.dir_fd, "findings.json", 0);
    close(fake.options.dir_fd);
    rmdir(directory);
    script_done(&fake.script);
    return teardown(state);
}

static void a_healthy_machine_is_scanned_hourly_and_writes_nothing(void **state)
{
    (void)state;
    observed[FINDINGS_SCAN_SMART] =
        tree("{'observations':[{'reason':'DiskWarning','source':'S1','count':0}]}");
    json_set(&arena, fake.status, "dataDisks", tree("[{'name':'bulk','path':'/p'}]"));
    run_minutes(24 * 60);
    assert_int_equal(scans[FINDINGS_SCAN_SMART], 24);
    assert_int_equal(scans[FINDINGS_SCAN_ERRORS], 24);
    assert_int_equal(scans[FINDINGS_SCAN_DATA_DISK_REPAIRS], 1);
    assert_int_equal(fake.changes, 0);
    assert_false(file_exists(fake.options.dir_fd, "findings.json"));
    json_set(&arena, fake.status, "dataDisks", tree("[{'name':'bulk'}]"));
    sync_with(NULL, "");
    json_set(&arena, fake.status, "dataDisks", tree("[{'name':'bulk','path':'/p'}]"));
    sync_with(NULL, "");
    assert_int_equal(scans[FINDINGS_SCAN_DATA_DISK_REPAIRS], 2);
}

static void only_a_worse_state_raises_a_finding_again(void **state)
{
    (void)state;
    observe_errors("boot1", 5);
    const char *first = raised_id();
    observe_errors("boot1", 6);
    observe_errors("boot1", 0);
    sync_with(NULL, "other");
    assert_true(first[0] && cstr_eq(raised_id(), first) && fake.warnings == 1);
    assert_non_null(strstr(json_path_cstr(json_first(report().problems), "message"), "n: m6."));
    observe_errors("boot1", 6);
    sync_with(NULL, arena_printf(&arena, "other, %s", first));
    observe_errors("boot1", 6);
    assert_string_equal(raised_id(), "");
    observe_errors("boot1", 7);
    sync_with(NULL, first);
    assert_true(raised_id()[0] && !cstr_eq(raised_id(), first));
    sync_with(NULL, raised_id());
    assert_string_equal(raised_id(), "");
    observe_errors("boot2", 1);
    assert_true(raised_id()[0] && fake.warnings == 3);
}

static void a_finding_survives_a_reboot_without_the_api(void **state)
{
    (void)state;
    observe_errors("boot1", 5);
    sync_with(NULL, raised_id());
    const struct json *outdated = json_get(fake.status, "findings");
    observe_errors("boot1", 6);
    const char *id = raised_id();
    restart();
    assert_null(json_get(fake.status, "findings"));
    sync_with(outdated, "");
    assert_true(id[0] && cstr_eq(raised_id(), id));
}

static void a_finding_and_its_acknowledgement_survive_a_reboot_without_the_disk(void **state)
{
    (void)state;
    assert_int_equal(rmdir(directory), 0);
    observe_errors("boot1", 5);
    const char *id = raised_id();
    const struct json *stored = json_get(fake.status, "findings");
    restart();
    sync_with(stored, "");
    assert_true(id[0] && cstr_eq(raised_id(), id));
    sync_with(stored, id);
    stored = json_get(fake.status, "findings");
    restart();
    observe_errors("boot1", 5);
    sync_with(stored, "");
    assert_string_equal(raised_id(), "");
}

static void a_scan_that_hangs_hides_no_other_and_a_busy_one_is_repeated(void **state)
{
    (void)state;
    results[FINDINGS_SCAN_STATE_REPAIRS] = -E_TIMEOUT;
    results[FINDINGS_SCAN_SMART] = -E_BUSY;
    observed[FINDINGS_SCAN_SMART] =
        tree("{'observations':[{'reason':'DiskWarning','source':'S1','count':1}]}");
    run_minutes(1);
    results[FINDINGS_SCAN_SMART] = 0;
    run_minutes(1);
    assert_int_equal(json_count(report().problems), 2);
    assert_non_null(strstr(json_path_cstr(json_first(report().problems), "message"), "responded"));
    run_minutes(180);
    assert_int_equal(fake.warnings, 2);
}

static void a_data_disk_that_was_left_out_is_read_again_until_it_responds(void **state)
{
    (void)state;
    observed[FINDINGS_SCAN_DATA_DISK_REPAIRS] = tree("{'incomplete':true}");
    json_set(&arena, fake.status, "dataDisks", tree("[{'name':'bulk','path':'/p'}]"));
    run_minutes(90);
    assert_int_equal(scans[FINDINGS_SCAN_DATA_DISK_REPAIRS], 2);
    observed[FINDINGS_SCAN_DATA_DISK_REPAIRS] = NULL;
    run_minutes(300);
    assert_int_equal(scans[FINDINGS_SCAN_DATA_DISK_REPAIRS], 3);
}

static void a_disk_that_has_disappeared_counts_only_if_it_was_fixed(void **state)
{
    (void)state;
    json_set(&arena, fake.status, "disks",
             tree("[{'name':'sda','transport':'sata'},{'name':'sdb','transport':'iscsi'},"
                  "{'name':'sdc','transport':'usb','removable':true}]"));
    run_minutes(1);
    json_remove(fake.status, "disks");
    observed[FINDINGS_SCAN_ERRORS] = tree("{'observations':[]}");
    for (int c = 'a'; c <= 'd'; c++)
        json_append(&arena, json_get(observed[FINDINGS_SCAN_ERRORS], "observations"),
                    tree("{'reason':'IOErrors','source':'sd%c','count':1,'absent':true}", c));
    fingerprint++;
    run_minutes(1);
    const struct json *list = json_get(fake.status, "findings");
    assert_true(json_count(list) == 1 && !json_get(json_first(list), "absent"));
    assert_string_equal(json_path_cstr(json_first(list), "source"), "sda");
}

static void a_new_disk_is_read_at_once_unless_it_is_remote(void **state)
{
    (void)state;
    struct json *disks = json_array_at(&arena, fake.status, "disks");
    run_minutes(1);
    json_append(&arena, disks, tree("{'name':'sda','transport':'iscsi'}"));
    run_minutes(2);
    assert_int_equal(scans[FINDINGS_SCAN_SMART], 1);
    json_append(&arena, disks, tree("{'name':'sdb','transport':'usb'}"));
    run_minutes(2);
    assert_int_equal(scans[FINDINGS_SCAN_SMART], 2);
}

static void report_mirror(int failures)
{
    json_set(&arena, fake.status, "dataDisks",
             tree("[{'name':'bulk','id':'i','path':'/p','mirror':{'members':[],'failures':%d,"
                  "'lastFailure':'lost'}}]",
                  failures));
    run_minutes(1);
}

static void each_loss_of_a_mirrors_member_is_raised_once(void **state)
{
    (void)state;
    report_mirror(0);
    assert_string_equal(raised_id(), "");
    for (int failures = 1; failures <= 2; failures++) {
        report_mirror(failures);
        assert_string_not_equal(raised_id(), "");
        sync_with(NULL, raised_id());
        report_mirror(failures);
        assert_string_equal(raised_id(), "");
    }
}

static void health_bounds_what_a_node_reports(void **state)
{
    struct json *list = json_array_at(&arena, fake.status, "findings");
    (void)state;
    json_append(&arena, list, tree("{'reason':'KernelPanic'}"));
    for (int i = 0; i < FINDINGS_MAX; i++)
        json_append(&arena, list, tree("{'reason':'R%d'}", i));
    const struct json *problems = report().problems;
    assert_int_equal(json_count(problems), FINDINGS_MAX);
    assert_string_equal(json_path_cstr(json_at(problems, 0), "reason"), "KernelPanic");
    assert_string_equal(json_path_cstr(json_at(problems, 1), "reason"), "Unknown");
}

static void an_acknowledged_warning_is_a_note_until_the_disk_is_gone(void **state)
{
    (void)state;
    observed[FINDINGS_SCAN_SMART] =
        tree("{'observations':[{'reason':'DiskWarning','source':'S1','count':1}]}");
    run_minutes(1);
    sync_with(NULL, raised_id());
    json_set(&arena, fake.status, "disks", tree("[{'name':'sda','serial':'S1'}]"));
    assert_int_equal(json_count(report().notes), 1);
    json_set(&arena, fake.status, "disks", tree("[{'name':'sda','serial':'S2'}]"));
    assert_int_equal(json_count(report().notes), 0);
}

static void a_note_needs_no_acknowledgement_and_can_replace_a_problem(void **state)
{
    static const char *const steps[] = {
        "{'reason':'UncleanShutdown','count':1}",
        "{'reason':'UncleanShutdown','count':0,'acknowledged':true}",
        "{'reason':'PowerLoss','count':1,'epoch':'a','acknowledged':true}",
        "{'reason':'PowerLoss','count':1,'epoch':'b','acknowledged':true}",
        "{'reason':'PowerLoss','count':0,'epoch':'b','acknowledged':true}"};
    struct json *list = json_array_at(&arena, fake.status, "findings");
    (void)state;
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        assert_int_equal(health_findings_observe(&arena, list, tree("%s", steps[i]), 0) != NULL,
                         i == 0);
        assert_int_equal(json_count(report().problems), i == 0);
        assert_int_equal(json_count(report().notes), i == 2 || i == 3);
    }
}

static void a_full_list_drops_only_what_is_acknowledged(void **state)
{
    struct json *list = json_new(&arena, JSON_ARRAY);
    (void)state;
    for (int i = 0; i <= FINDINGS_MAX; i++)
        assert_int_equal(
            health_findings_observe(&arena, list, tree("{'source':'%d','count':1}", i), 0) != NULL,
            i < FINDINGS_MAX);
    health_findings_acknowledge(&arena, list, json_path_str(json_at(list, 3), "id"));
    assert_non_null(health_findings_observe(&arena, list, tree("{'source':'new','count':1}"), 0));
    assert_string_equal(json_path_cstr(json_at(list, 3), "source"), "4");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_machine, close_machine)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_healthy_machine_is_scanned_hourly_and_writes_nothing),
        TEST(only_a_worse_state_raises_a_finding_again),
        TEST(a_finding_survives_a_reboot_without_the_api),
        TEST(a_finding_and_its_acknowledgement_survive_a_reboot_without_the_disk),
        TEST(a_scan_that_hangs_hides_no_other_and_a_busy_one_is_repeated),
        TEST(a_data_disk_that_was_left_out_is_read_again_until_it_responds),
        TEST(a_disk_that_has_disappeared_counts_only_if_it_was_fixed),
        TEST(a_new_disk_is_read_at_once_unless_it_is_remote),
        TEST(each_loss_of_a_mirrors_member_is_raised_once),
        TEST(health_bounds_what_a_node_reports),
        TEST(an_acknowledged_warning_is_a_note_until_the_disk_is_gone),
        TEST(a_note_needs_no_acknowledgement_and_can_replace_a_problem),
        TEST(a_full_list_drops_only_what_is_acknowledged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
