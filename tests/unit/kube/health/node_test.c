/* The node checks, and what counts as worse than before a change. */
#include "kube/health/node.h"

#include "tests/unit/kube/health/fixture.h"

#define READY         "{type: Ready, status: 'True'}"
#define HEALTHY       "{conditions: [" READY "]}"
#define HAS(type)     "{conditions: [" READY ", {type: " type ", status: 'True', message: why}]}"
#define OFFERS(what)  "{conditions: [" READY "], allocatable: {" what "}}"
#define DISK(members) "{transport: sata, sizeBytes: 8, " members "}"

static const struct json *node_with(const char *status)
{
    return yaml(arena_printf(&arena, "{metadata: {name: one}, status: %s}", status));
}

/* Through the baseline's stored form. */
static const char *difference(const struct json *baseline, const char *status, const char *machine)
{
    CLEANUP_BUF struct buf text;
    struct err err = {0};
    buf_init(&text, 4096);
    json_write(&text, baseline);
    const int rc = health_node_compare(baseline ? yaml(buf_cstr(&text)) : NULL, node_with(status),
                                       yaml(machine), &err);
    return rc < 0 ? arena_strdup(&arena, err.text) : "";
}

static void reports_and_trials_agree(void **state)
{
    static const char *const cases[][2] = {
        {HEALTHY, ""},
        {OFFERS("cpu: 1m, memory: 8Mi, pods: '1', ephemeral-storage: 1Pi"), ""},
        {HAS("MemoryPressure"), "has MemoryPressure: why"},
        {HAS("DiskPressure"), "has DiskPressure"},
        {HAS(HEALTH_HOST_PATHS_FULL), "has full hostPaths: why"},
        {HAS("PIDPressure"), "has PIDPressure"},
        {HAS(HEALTH_CONTAINERS_FAIL), "cannot start containers: why"},
        {OFFERS("memory: 8191Ki"), "no room for pods: its allocatable memory is 8191Ki"},
        {OFFERS("cpu: '0'"), "allocatable cpu"},
        {OFFERS("ephemeral-storage: 0Ki"), "allocatable ephemeral-storage"},
    };
    const struct json *good = health_node_baseline(&arena, node_with(HEALTHY), NULL);
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct json *node = node_with(cases[i][0]);
        struct health_report report;
        health_report_init(&report, &arena, 0);
        health_node_check(&report, node, NULL);
        expect_text(health_report_first(&report), cases[i][1]);
        expect_text(difference(NULL, cases[i][0], "{}"), cases[i][1]);
        expect_text(difference(good, cases[i][0], "{}"), cases[i][1]);
        expect_text(difference(health_node_baseline(&arena, node, NULL), cases[i][0], "{}"), "");
    }
    expect_text(difference(health_node_baseline(&arena, node_with("{}"), NULL), "{}", "{}"),
                "not Ready");
    expect_text(difference(good, HAS(HEALTH_PODS_DO_NOT_FIT), "{}"), "more pods than fit: why");
    expect_text(difference(NULL, HAS(HEALTH_PODS_DO_NOT_FIT), "{}"), "");
    expect_text(difference(NULL, HAS(HEALTH_PODS_FORBIDDEN), "{}"), "");
}

static void a_condition_from_before_a_rollback_does_not_count(void **state)
{
    static const char *const cases[][3] = {
        {HEALTH_CONTAINERS_FAIL, "59", "cannot start containers"},
        {HEALTH_CONTAINERS_FAIL, "30", ""},
        {HEALTH_SETTINGS_IGNORED, "59", "ignores"},
        {HEALTH_SETTINGS_IGNORED, "30", ""},
        {HEALTH_PODS_DO_NOT_FIT, "59", "more pods than fit"},
        {HEALTH_PODS_DO_NOT_FIT, "30", ""},
        {HEALTH_PODS_FORBIDDEN, "59", "could not replace"},
        {HEALTH_PODS_FORBIDDEN, "30", ""},
        {HEALTH_HOST_PATHS_FULL, "30", ""},
        {"NetworkUnavailable", "30", "NetworkUnavailable"}, /* a CNI plugin sets it once */
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct json *node = node_with(
            arena_printf(&arena,
                         "{conditions: [{type: Ready, status: 'True', lastHeartbeatTime: "
                         "'2026-01-01T00:01:00Z'},"
                         " {type: %s, status: 'True', lastHeartbeatTime: '2026-01-01T00:00:%sZ'}]}",
                         cases[i][0], cases[i][1]));
        struct health_report report;
        health_report_init(&report, &arena, 0);
        health_node_check(&report, node, NULL);
        expect_text(health_report_first(&report), cases[i][2]);
    }
}

static void devices_are_recognized_after_a_kernel_change(void **state)
{
    static const char *const cases[][3] = {
        {"disks: [" DISK("name: sda, serial: A, wwid: x") "]",
         "disks: [{name: sdb, transport: scsi, serial: A, wwid: z}]", ""},
        {"disks: [" DISK("name: sda, serial: A") "," DISK("name: sdb, serial: B") "]",
         "disks: [" DISK("name: sda, serial: B") "]", "the disk that was sda (A) is missing"},
        {"disks: [" DISK("name: vda") "," DISK("name: vdb") "]", "disks: [" DISK("name: vda") "]",
         "vdb is missing"},
        {"disks: [{transport: usb}, {transport: iscsi}, {name: rbd0}, " DISK("removable: true") "]",
         "", ""},
        {"dataDisks: [{name: a, phase: Ready}]", "dataDisks: [{name: a, phase: Missing}]",
         "the data disk a is Missing"},
        {"dataDisks: [{name: a, phase: Failed}, {name: b, phase: Ready}]",
         "dataDisks: [{name: a, phase: Failed}]", ""},
        {"interfaces: [{busAddress: p1, mac: a}, {busAddress: p2, mac: b}]",
         "interfaces: [{busAddress: p3, mac: b}, {busAddress: p1, mac: c}]", ""},
        {"interfaces: [{name: eth1, busAddress: p1, mac: a}]",
         "interfaces: [{name: bond0, mac: a}]", "the NIC that was eth1 (a) is missing"},
        {"interfaces: [{driver: vlan}, {busAddress: p, driver: iavf}, {busAddress: '1-2:1.0'}]", "",
         ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct json *before =
            health_node_baseline(&arena, node_with(HEALTHY), yaml(cases[i][0]));
        expect_text(difference(before, HEALTHY, arena_printf(&arena, "{%s}", cases[i][1])),
                    cases[i][2]);
    }
}

static void an_attached_volume_may_leave(void **state)
{
    const struct json *node = node_with("{volumesAttached: [{name: v}]}");
    const struct json *cloud = yaml("disks: [" DISK("name: sdb") "]");
    const struct json *san = yaml("disks: [" DISK("name: sdb") ", {transport: iscsi}]");
    (void)state;
    expect_text(difference(health_node_baseline(&arena, node, cloud), HEALTHY, "{}"), "");
    expect_text(difference(health_node_baseline(&arena, node, san), HEALTHY, "{}"), "sdb");
}

#define KERNEL(date) "kernel: {release: 6.12.1, version: '#1 SMP Debian 6.12.1-1 " date "'}"
#define ON_TIME      "clock: {synchronized: true}, "
#define APPLIANCE    "appliance: true, " ON_TIME

static void an_old_kernel_of_an_appliance_is_noted(void **state)
{
    static const char *const cases[][3] = {
        {"6.12.1", APPLIANCE KERNEL("(2027-01-01)"), "one runs Linux 6.12.1 of 2027-01-01"},
        {"6.12.1", APPLIANCE KERNEL("(2027-01-01)"), "make refresh-release"},
        {"6.12.1", APPLIANCE KERNEL("(2027-01-03)"), ""},
        {"6.12.1", APPLIANCE KERNEL("(2031-01-01)"), ""},
        {"6.12.1", APPLIANCE KERNEL("(not a date)"), ""},
        {"6.12.1", APPLIANCE KERNEL(""), ""},
        {"6.12.1", APPLIANCE "version: 0.4.0", ""},
        {"6.12.0", APPLIANCE KERNEL("(2027-01-01)"), ""},
        {"6.12.1", "appliance: false, " ON_TIME KERNEL("(2020-01-01)"), ""},
        {"6.12.1", "appliance: true, clock: {synchronized: false}, " KERNEL("(2020-01-01)"), ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct health_report r;
        const char *message = "";
        const struct json *node = node_with(
            arena_printf(&arena,
                         "{nodeInfo: {kernelVersion: %s}, conditions: [{type: Ready, status: "
                         "'True', lastHeartbeatTime: '2027-07-04T00:00:00Z'}]}",
                         cases[i][0]));
        health_report_init(&r, &arena, INT64_MAX / 2); /* the reader's clock is far ahead */
        health_node_check(&r, node, yaml(arena_printf(&arena, "{%s}", cases[i][1])));
        for (const struct json *note = json_first(r.notes); note; note = note->next)
            if (str_is(json_path_str(note, "reason"), "Old kernel"))
                message = json_path_cstr(note, "message");
        expect_text(message, cases[i][2]);
        expect_text(health_report_first(&r), "");
    }
}

static void a_mirror_is_a_problem_while_it_is_degraded(void **state)
{
    static const char *const cases[][2] = {
        {"Degraded", "is Degraded: why"}, {"Rebuilding", ""}, {"Synchronized", ""}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct health_report r;
        health_report_init(&r, &arena, 0);
        health_node_check(&r, node_with(HEALTHY),
                          yaml(arena_printf(&arena,
                                            "{dataDisks: [{name: a, phase: Ready, mirror: "
                                            "{state: %s, message: why}}]}",
                                            cases[i][0])));
        expect_text(health_report_first(&r), cases[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reports_and_trials_agree),
        cmocka_unit_test(a_condition_from_before_a_rollback_does_not_count),
        cmocka_unit_test(devices_are_recognized_after_a_kernel_change),
        cmocka_unit_test(an_attached_volume_may_leave),
        cmocka_unit_test(an_old_kernel_of_an_appliance_is_noted),
        cmocka_unit_test(a_mirror_is_a_problem_while_it_is_degraded),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
