/* Which point a restore takes, and which Backup a restored cluster takes it from. */
#include "kube/volume/restore_point.h"

#include "kube/volume/volume_backup.h"
#include "tests/unit/kube/health/fixture.h"

#define DAY(n) "'2030-06-0" #n "T00:00:00Z'"
#define POINT(id, cluster, backup, day, more)                                                    \
    "{snapshot: " id ", cluster: " cluster ", backupName: " backup ", time: " DAY(day) ", " more \
                                                                                       "},"
#define READ(day) "readTime: '2030-06-0" #day "T00:10:00Z'"

/* Cluster b was restored from a's file of day 2, while a went on. c is a drill's copy of b. */
/* clang-format off */
static const char points[] = "["
    POINT("a1aaaaaa", "a", "daily", 1, READ(1))
    POINT("a2aaaaaa", "a", "daily", 2, READ(2))
    POINT("a3aaaaaa", "a", "daily", 3, READ(3))
    POINT("b5bbbbbb0", "b", "daily", 5, READ(5) ", retry: true")
    POINT("b5bbbbbb1", "b", "daily", 7, READ(8))
    POINT("b6bbbbbb", "b", "hourly", 6, READ(6))
    POINT("c6cccccc", "c", "daily", 6, READ(6) ", original: d6dddddd0")
    POINT("c8cccccc", "c", "daily", 8, READ(8))
    POINT("c9cccccc", "c", "weekly", 9, READ(9))
    "]";

#define OWN        "backup: daily, clusters: [{cluster: b}, {cluster: a}]"
#define FILE_OF_B(day) \
    "backup: daily, clusters: [{cluster: b}, {cluster: a, time: " DAY(2) "}], ofFile: true, " \
    "allowLate: true, time: " DAY(day) ", notBefore: " DAY(day)

static const struct {
    const char *selection, *snapshot, *reason_or_error;
} rows[] = {
    {OWN, "b5bbbbbb1", ""},
    {OWN ", notBefore: " DAY(9), "b5bbbbbb1", RESTORE_POINT_OLDER},
    {OWN ", time: " DAY(7), "b5bbbbbb0", ""},
    {OWN ", time: " DAY(7) ", allowLate: true", "b5bbbbbb1", ""},
    {OWN ", time: " DAY(5), "a3aaaaaa", ""},
    {OWN ", time: " DAY(2), "a2aaaaaa", ""},
    {OWN ", time: '2030-05-01T00:00:00Z'", "", "the oldest backup of that claim is from 2030-06-01"},
    {OWN ", snapshot: c6cccccc", "c6cccccc", ""},
    {OWN ", snapshot: a1aaaaaa, reason: OlderBackup", "a1aaaaaa", RESTORE_POINT_OLDER},
    {OWN ", snapshot: d6dddddd", "c6cccccc", ""},
    {OWN ", snapshot: b6bbbbbb", "", "has no snapshot b6bbbbbb"},
    {OWN ", snapshot: b5bbbbbb", "", "several snapshots"},
    {FILE_OF_B(7), "b5bbbbbb1", ""},
    {FILE_OF_B(6), "b5bbbbbb0", RESTORE_POINT_OLDER},
    {FILE_OF_B(4), "a2aaaaaa", RESTORE_POINT_OLDER},
    {"backup: daily, clusters: [{cluster: b}], ofFile: true, time: " DAY(4), "", "the oldest backup"},
    {"backup: daily, clusters: [{cluster: d}], ofFile: true, allowLate: true, time: " DAY(2),
     "a2aaaaaa", RESTORE_POINT_OTHER_CLUSTER},
    {"backup: weekly, cluster: b", "c9cccccc", RESTORE_POINT_OTHER_CLUSTER},
    {"backup: daily, cluster: a", "a3aaaaaa", ""},
    {"backup: monthly, cluster: a", "", "the Backup monthly has no backup of that claim"},
};
/* clang-format on */

static void a_point_is_chosen_by_cluster_backup_and_run(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct json *selection = yaml(arena_printf(&arena, "{%s}", rows[i].selection));
        const struct json *point = NULL;
        struct err err = {0};
        const int rc = restore_point_select(yaml(points), selection, &point, &err);
        if (!cstr_eq(json_path_cstr(point, "snapshot"), rows[i].snapshot))
            fail_msg("%s: got %s", rows[i].selection, json_path_cstr(point, "snapshot"));
        expect_text(rc < 0 ? err.text : restore_point_reason(point, selection),
                    rows[i].reason_or_error);
    }
}

#define FILE_TIME "2030-06-05T03:00:02Z"

static const struct json *restored(const char *name, const char *spec, const char *last_run,
                                   const char *run)
{
    struct json *backup = yaml(arena_printf(
        &arena,
        "{metadata: {name: %s, creationTimestamp: '2030-06-01T12:00:00Z'}, spec: {%s}, status: "
        "{volumes: {cluster: a, time: '%s'}}}",
        name, spec, last_run));
    struct json *predecessor =
        volume_backup_predecessor(&arena, backup, str_of(run), &(struct zone_files){0});
    json_append(&arena, json_array_at(&arena, json_path(backup, "status.volumes"), "predecessors"),
                predecessor);
    return backup;
}

static void the_backup_that_wrote_the_file_is_preferred(void **state)
{
    static const char *const runs[] = {FILE_TIME " 2030-06-05T03:00:00Z daily",
                                       FILE_TIME /* of release 0.4.0 */};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        const struct json *daily = restored("daily", "schedule: '0 3 * * *', volumes: {disk: d}",
                                            "2030-06-04T03:00:00Z", runs[i]);
        const struct json *hourly = restored("hourly", "schedule: '30 * * * *', volumes: {}",
                                             "2030-06-05T02:30:00Z", runs[i]);
        const struct json *file = json_first(json_path(daily, "status.volumes.predecessors"));
        assert_true(volume_backup_is_preferred(daily, hourly));
        assert_false(volume_backup_is_preferred(hourly, daily));
        assert_string_equal(json_path_cstr(file, "dueTime"), "2030-06-05T03:00:00Z");
        assert_string_equal(json_path_cstr(file, "time"), i ? FILE_TIME : "2030-06-05T03:00:00Z");
    }
    assert_true(volume_backup_is_preferred(
        restored("bucket", "volumes: {}", "2030-06-01T12:00:00Z", FILE_TIME),
        restored("a-disk", "volumes: {disk: d}", "2030-06-01T12:00:00Z", FILE_TIME)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_point_is_chosen_by_cluster_backup_and_run),
        cmocka_unit_test(the_backup_that_wrote_the_file_is_preferred),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
