/* Which states of a cluster are problems, and which are notes. */
#include "kube/health/cluster.h"

#include "kube/health/expiry.h"
#include "kube/machine_api/node_certificates.h"
#include "kube/volume/volume_backup.h"
#include "lib/codec/time.h"
#include "tests/unit/kube/health/fixture.h"

#define JUNE(day) "'2030-06-" day "T00:00:00Z'"
#define BACKUP(day, status) \
    "{spec: {schedule: x}, status: {files: [{time: " JUNE(day) "}], " status "}}"
#define CLAIM(fields) BACKUP("14", "volumes: {claims: [{" fields "}]}")
#define SELECTING(phase)                                                  \
    "{spec: {volumes: {namespaces: [a]}}, status: {files: [{time: " JUNE( \
        "14") "}], volumes: {claims: [{phase: " phase "}]}}}"
#define WRITING(day)                                                                              \
    "{spec: {schedule: '@daily'}, status: {phase: Writing, time: " JUNE(day) ", nextTime: " JUNE( \
        "16") ", files: [{time: " JUNE(day) "}]}}"
#define SUSPENDED(file) "{spec: {schedule: x, suspend: true}, status: {files: [" file "]}}"
#define EXPIRES(time)                                  \
    "{metadata: {annotations: {" NODE_EXPIRY ": " time \
    "}}, status: {conditions: [{type: Ready, status: 'True'}]}}"

static struct health_report assess(enum health_kind_id kind, const char *object, int copies,
                                   uint32_t max_findings)
{
    struct health_cluster c;
    health_cluster_init(&c, &arena, time_text_ms(STR("2030-06-15T00:00:00Z"), 0));
    c.report.max_findings = max_findings;
    for (int i = 0; i < copies; i++)
        health_cluster_add(&c, kind, yaml(object), NULL);
    c.listed[kind] = true;
    health_cluster_finish(&c, 0, 0);
    return c.report;
}

static void findings_begin_at_the_thresholds_of_the_manual(void **state)
{
    static const struct {
        enum health_kind_id kind;
        const char *object, *problem, *note;
    } cases[] = {
        {HEALTH_NODES, EXPIRES("'2030-07-16T00:00:00Z'"), "", ""},
        {HEALTH_NODES, EXPIRES("'2030-07-14T00:00:00Z'"), "Certificate expiring", ""},
        {HEALTH_NODES, EXPIRES(JUNE("14")), "Certificate expired", ""},
        {HEALTH_NODES, "spec: {unschedulable: true}", "NotReady", "Cordoned"},
        {HEALTH_MEMBERS, "status: {role: Voter}", "Disconnected", ""},
        {HEALTH_BACKUPS, "{}", "", "No backup"},
        {HEALTH_BACKUPS, "status: {phase: Waiting, nextTime: " JUNE("16") "}", "", ""},
        {HEALTH_BACKUPS, BACKUP("09", "nextTime: " JUNE("15")), "", ""},
        {HEALTH_BACKUPS, BACKUP("07", "phase: Done"), "", "Old backup"},
        {HEALTH_BACKUPS, BACKUP("13", "nextTime: " JUNE("14")), "Backup overdue", ""},
        {HEALTH_BACKUPS, BACKUP("13", "phase: Failed"), "Backup failed", ""},
        {HEALTH_BACKUPS, WRITING("14"), "", ""},
        {HEALTH_BACKUPS, WRITING("13"), "Backup overdue", ""},
        {HEALTH_BACKUPS, SUSPENDED("{time: " JUNE("09") "}"), "", ""},
        {HEALTH_BACKUPS, SUSPENDED("{time: " JUNE("07") "}"), "Old backup", ""},
        {HEALTH_BACKUPS, SUSPENDED(""), "No backup", ""},
        {HEALTH_BACKUPS, BACKUP("13", "s3: {phase: Failed}"), "Upload failed", ""},
        {HEALTH_BACKUPS, CLAIM("phase: Failed"), "Volume backup failed", ""},
        {HEALTH_BACKUPS, CLAIM("dueTime: '2030-06-14T23:00:00Z'"), "", ""},
        {HEALTH_BACKUPS, CLAIM("dueTime: " JUNE("14")), "", "Volume backup overdue"},
        {HEALTH_BACKUPS, CLAIM("dueTime: " JUNE("13")), "Volume backup overdue", ""},
        {HEALTH_BACKUPS, CLAIM("time: " JUNE("13") ", dueTime: " JUNE("14")),
         "Volume backup overdue", ""},
        {HEALTH_BACKUPS, CLAIM("phase: Succeeded, message: x"), "", "Volume backup warning"},
        {HEALTH_BACKUPS, CLAIM("phase: Skipped, message: x"), "", ""},
        {HEALTH_BACKUPS,
         CLAIM("node: a, time: " JUNE("13") ", message: '" VOLUME_BACKUP_RESTORE_FAILED_MESSAGE
                                            "'"),
         "Volume backup skipped", ""},
        {HEALTH_BACKUPS, BACKUP("14", "volumes: {repositories: [{phase: Succeeded}]}"), "", ""},
        {HEALTH_BACKUPS, BACKUP("14", "volumes: {repositories: [{phase: Failed}]}"),
         "Verification failed", ""},
        {HEALTH_BACKUPS, BACKUP("14", "volumes: {repositories: [{phase: Pending, damaged: true}]}"),
         "Repository damaged", ""},
        {HEALTH_BACKUPS, BACKUP("14", "volumes: {repositories: [{dueTime: " JUNE("14") "}]}"), "",
         ""},
        {HEALTH_BACKUPS, BACKUP("14", "volumes: {repositories: [{dueTime: " JUNE("13") "}]}"),
         "Verification overdue", ""},
        {HEALTH_BACKUPS, SELECTING("Removed"), "", "No claim selected"},
        {HEALTH_BACKUPS, SELECTING("Waiting"), "", ""},
        {HEALTH_VOLUME_RESTORES, "status: {phase: Failed}", "Volume restore failed", ""},
        {HEALTH_VOLUME_RESTORES, "status: {phase: Succeeded, reason: OlderBackup}",
         "Other backup restored", ""},
        {HEALTH_VOLUME_RESTORES, "status: {phase: Succeeded}", "", ""},
        {HEALTH_VOLUME_RESTORES, "status: {phase: Pending}", "", ""},
        {HEALTH_BACKUPS, CLAIM("phase: Skipped, reason: AwaitingRestore, message: x"), "", ""},
        {HEALTH_BACKUPS,
         CLAIM(
             "phase: Skipped, node: a, time: " JUNE("13") ", reason: AwaitingRestore, message: x"),
         "Volume backup skipped", ""},
        {HEALTH_BACKUPS, CLAIM("phase: Skipped, message: " VOLUME_BACKUP_HELD_MESSAGE), "", ""},
        {HEALTH_BACKUPS,
         CLAIM(
             "phase: Skipped, node: a, time: " JUNE("13") ", message: " VOLUME_BACKUP_HELD_MESSAGE),
         "Volume backup skipped", ""},
        {HEALTH_DEPLOYMENTS, "spec: {replicas: 0}", "", ""},
        {HEALTH_DEPLOYMENTS,
         "status: {readyReplicas: 1, conditions: [{type: Progressing, status: 'False'}]}", "",
         "Rollout stalled"},
        {HEALTH_STATEFUL_SETS, "{spec: {replicas: 2}, status: {readyReplicas: 1}}", "",
         "Not ready"},
        {HEALTH_DAEMON_SETS, "status: {desiredNumberScheduled: 2, numberReady: 2}", "", ""},
        {HEALTH_DAEMON_SETS, "status: {desiredNumberScheduled: 2}", "", "Not ready"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct health_report r = assess(cases[i].kind, cases[i].object, 1, 0);
        assert_string_equal(json_path_cstr(json_first(r.problems), "reason"), cases[i].problem);
        assert_string_equal(json_path_cstr(json_first(r.notes), "reason"), cases[i].note);
    }
}

static void the_excess_is_counted(void **state)
{
    (void)state;
    const struct health_report r = assess(HEALTH_DEPLOYMENTS, "spec: {replicas: 1}", 53, 0);
    expect_text(json_path_cstr(json_at(r.notes, 50), "message"), "3 more workloads");
    assert_int_equal(assess(HEALTH_NODES, "{}", 5, 2).omitted, 3);
    assert_int_equal(
        json_count(assess(HEALTH_VOLUME_RESTORES, "status: {phase: Failed}", 99, 0).problems), 21);
}

#define FAILED_IN(namespace) "{namespace: " namespace ", name: data, phase: Failed},"

static void the_failed_backups_of_one_namespace_hide_no_other(void **state)
{
    (void)state;
    const struct health_report r =
        assess(HEALTH_BACKUPS,
               BACKUP("14", "volumes: {counts: {failed: 9}, claims: [" FAILED_IN("a") FAILED_IN("a")
                                FAILED_IN("b") FAILED_IN("c") FAILED_IN("d") FAILED_IN("e")
                                    FAILED_IN("f") "]}"),
               1, 0);
    assert_int_equal(json_count(r.problems), 5);
    expect_text(json_path_cstr(json_at(r.problems, 0), "message"), "a/data and 1 more has failed");
    expect_text(json_path_cstr(json_at(r.problems, 1), "message"), "b/data has failed");
    expect_text(json_path_cstr(json_at(r.problems, 4), "message"), "e/data and 3 more has failed");
}

static const struct json *notes_on_node_b(const char *member)
{
    struct health_cluster c;
    health_cluster_init(&c, &arena, 0);
    if (member)
        health_cluster_add(&c, HEALTH_MEMBERS, yaml(member), NULL);
    health_cluster_add(
        &c, HEALTH_NODES,
        yaml("metadata: {name: b, labels: {node-role.kubernetes.io/control-plane: ''}}"), NULL);
    health_cluster_finish(&c, 0, 0);
    return c.report.notes;
}

static void a_control_plane_node_that_is_no_member_is_named(void **state)
{
    (void)state;
    const struct json *notes = notes_on_node_b("{metadata: {name: a}, status: {role: Leader}}");
    expect_text(json_path_cstr(json_first(notes), "message"), "b has the label of a control plane");
    assert_null(json_first(notes_on_node_b("{metadata: {name: b}, status: {role: Leader}}")));
    assert_null(json_first(notes_on_node_b(NULL)));
}

static void a_removed_member_that_has_registered_again_is_named(void **state)
{
    (void)state;
    struct health_cluster c;
    health_cluster_init(&c, &arena, 0);
    health_cluster_add(&c, HEALTH_MEMBERS, yaml("{metadata: {name: a}, status: {role: Leader}}"),
                       NULL);
    health_cluster_add(&c, HEALTH_NODES, yaml("metadata: {name: b}"), yaml("controlPlane: true"));
    health_cluster_add(&c, HEALTH_NODES, yaml("metadata: {name: c}"), yaml("controlPlane: false"));
    health_cluster_finish(&c, 0, 0);
    assert_int_equal(json_count(c.report.notes), 1);
    expect_text(json_path_cstr(json_first(c.report.notes), "message"), "b was removed from");
}

static void many_degraded_volumes_are_counted_and_waiting_ones_named(void **state)
{
    (void)state;
    const enum health_kind_id kind = HEALTH_REPLICATED_VOLUMES;
    const struct json *problems = assess(kind, "status: {phase: Degraded}", 30, 0).problems;
    assert_int_equal(json_count(problems), HEALTH_NAMED_VOLUMES + 1);
    expect_text(json_path_cstr(problems->list.last, "message"), "10 more replicated volumes");
    assert_int_equal(json_count(assess(kind, "status: {phase: Waiting}", 30, 0).problems), 30);
    assert_null(json_first(assess(kind, "status: {phase: Provisioning}", 1, 0).problems));
}

static void failover_is_manual_if_quorum_needs_a_holder(void **state)
{
    (void)state;
    for (unsigned voters = 1; voters <= 3; voters++)
        for (unsigned on_member = 0; on_member <= 1; on_member++) {
            struct health_cluster c;
            health_cluster_init(&c, &arena, 0);
            for (unsigned i = 0; i < voters; i++)
                health_cluster_add(
                    &c, HEALTH_MEMBERS,
                    yaml(arena_printf(&arena, "{metadata: {name: m%u}, status: {role: Voter}}", i)),
                    NULL);
            health_cluster_add(&c, HEALTH_REPLICATED_VOLUMES,
                               yaml(on_member ? "spec: {copies: [{node: w}, {node: m0}]}"
                                              : "spec: {copies: [{node: w}, {node: x}]}"),
                               NULL);
            health_cluster_finish(&c, 0, 0);
            expect_text(json_path_cstr(json_first(c.report.notes), "message"),
                        on_member && voters < 3 ? "failover is manual" : "");
        }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(findings_begin_at_the_thresholds_of_the_manual),
        cmocka_unit_test(the_excess_is_counted),
        cmocka_unit_test(many_degraded_volumes_are_counted_and_waiting_ones_named),
        cmocka_unit_test(failover_is_manual_if_quorum_needs_a_holder),
        cmocka_unit_test(the_failed_backups_of_one_namespace_hide_no_other),
        cmocka_unit_test(a_control_plane_node_that_is_no_member_is_named),
        cmocka_unit_test(a_removed_member_that_has_registered_again_is_named),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
