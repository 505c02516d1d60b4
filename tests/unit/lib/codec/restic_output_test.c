/* Which snapshots are restored and forgotten, and how restic's errors read. */
#include "lib/codec/restic_output.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define SNAPSHOT(id, path, tags) \
    "{\"id\":\"0000000" #id "\",\"paths\":[\"" path "\"],\"tags\":[" tags "]}"
#define TAGS(cluster, backup, time) \
    "\"cluster=" #cluster "\",\"backup=" #backup "\",\"time=" #time "\""

static struct json *snapshots(struct arena *a)
{
    static const char *const texts[] = {
        SNAPSHOT(1, "/a", TAGS(old, daily, 1)),
        SNAPSHOT(2, "/a", TAGS(own, daily, 4)),
        SNAPSHOT(3, "/a", TAGS(own, daily, 2)),
        SNAPSHOT(4, "/a", TAGS(own, daily, 4)),
        SNAPSHOT(5, "/a", TAGS(own, daily, 3)),
        SNAPSHOT(6, "/a", TAGS(own, weekly, 1)),
        SNAPSHOT(7, "/b", TAGS(own, daily, 1)),
        SNAPSHOT(8, "/a", "\"unfinished\",\"cluster=own\""),
        SNAPSHOT(9, "/a", "\"unfinished\",\"cluster=old\""),
        SNAPSHOT(0, "/a", ""),
    };
    struct json *list = json_new(a, JSON_ARRAY), *one;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        assert_int_equal(json_parse(a, str_of(texts[i]), NULL, &one, NULL), 0);
        json_append(a, list, one);
    }
    return list;
}

static void only_its_own_old_and_unfinished_snapshots_expire(void **state)
{
    CLEANUP_ARENA struct arena a;
    (void)state;
    arena_init(&a, 1 << 20);
    const struct json *ids =
        restic_snapshots_expired(&a, snapshots(&a), STR("own"), STR("daily"), 2);
    assert_int_equal(json_count(ids), 2);
    assert_string_equal(json_cstr(json_at(ids, 0)), "00000008");
    assert_string_equal(json_cstr(json_at(ids, 1)), "00000003");
}

static void a_restore_takes_the_newest_that_is_not_later(void **state)
{
    static const char *const cases[][2] = {
        {"", "00000002"}, {"3", "00000005"}, {"1", "00000001"}, {"0", ""}};
    CLEANUP_ARENA struct arena a;
    (void)state;
    arena_init(&a, 1 << 20);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct restic_selection s = {STR("daily"), STR("/a"), str_of(cases[i][0]), false};
        const struct json *found = NULL;
        const int rc = restic_snapshots_find(snapshots(&a), &s, &found, NULL);
        assert_int_equal(rc, cases[i][1][0] ? 0 : -E_NOT_FOUND);
        assert_string_equal(json_path_cstr(found, "id"), cases[i][1]);
    }
}

#define AT(time) "2030-06-" time ":00Z"
#define READ(id, tag, read, more)                                     \
    "{\"id\":\"0000000" #id                                           \
    "\",\"paths\":[\"/a\"],\"time\":\"" AT(read) "\",\"tags\":[" more \
                                                 "\"backup=daily\",\"time=" AT(tag) "\"]}"

static void data_that_was_read_late_counts_from_then(void **state)
{
    static const char *const texts[] = {
        READ(1, "01T03:00", "01T03:20", ""), READ(2, "02T03:00", "02T03:01", "\"retry\","),
        READ(3, "03T03:00", "03T15:00", ""), /* its node was off */
    };
    static const struct {
        const char *time, *id;
        bool allow_late;
    } cases[] = {
        {AT("01T03:00"), "00000001", false}, {AT("01T03:10"), "", false},
        {AT("02T03:00"), "00000001", false}, {AT("02T03:00"), "00000002", true},
        {AT("02T03:01"), "00000002", false}, {AT("03T03:00"), "00000002", false},
        {AT("03T14:00"), "00000002", false}, {AT("03T15:00"), "00000003", false},
        {AT("03T02:59"), "00000002", true},  {"", "00000003", false},
    };
    CLEANUP_ARENA struct arena a;
    (void)state;
    arena_init(&a, 1 << 20);
    struct json *list = json_new(&a, JSON_ARRAY), *one;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        assert_int_equal(json_parse(&a, str_of(texts[i]), NULL, &one, NULL), 0);
        json_append(&a, list, one);
    }
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct restic_selection s = {STR("daily"), STR("/a"), str_of(cases[i].time),
                                           cases[i].allow_late};
        const struct json *found = NULL;
        const int rc = restic_snapshots_find(list, &s, &found, NULL);
        assert_int_equal(rc, cases[i].id[0] ? 0 : -E_NOT_FOUND);
        assert_string_equal(json_path_cstr(found, "id"), cases[i].id);
    }
}

static void a_former_volume_and_the_last_complete_snapshot_stay(void **state)
{
    static const char *const texts[] = {
        SNAPSHOT(1, "/a", TAGS(own, daily, 1) ",\"volume=former\""),
        SNAPSHOT(2, "/a", TAGS(own, daily, 2) ",\"volume=new\""),
        SNAPSHOT(3, "/a", TAGS(own, daily, 3) ",\"volume=new\""),
        SNAPSHOT(4, "/a", TAGS(own, daily, 4) ",\"volume=new\",\"incomplete\""),
        SNAPSHOT(5, "/a", TAGS(own, daily, 5) ",\"volume=new\",\"incomplete\""),
    };
    CLEANUP_ARENA struct arena a;
    (void)state;
    arena_init(&a, 1 << 20);
    struct json *list = json_new(&a, JSON_ARRAY), *one;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        assert_int_equal(json_parse(&a, str_of(texts[i]), NULL, &one, NULL), 0);
        json_append(&a, list, one);
    }
    const struct json *ids = restic_snapshots_expired(&a, list, STR("own"), STR("daily"), 1);
    assert_int_equal(json_count(ids), 2);
    assert_string_equal(json_cstr(json_at(ids, 0)), "00000004");
    assert_string_equal(json_cstr(json_at(ids, 1)), "00000002");
}

static void an_error_is_the_last_word_and_the_first_cause(void **state)
{
    static const char *const cases[][2] = {
        {"", ""},
        {"Fatal: no\nIs there a repository?\n", "no"},
        {"\nfirst\nsecond\nFatal: 2 errors\n", "2 errors: first"},
        {"{\"error\":{\"message\":\"first\"}}\n{\"message\":\"Fatal: no\\nmore\"}", "no: first"},
    };
    CLEANUP_ARENA struct arena a;
    (void)state;
    arena_init(&a, 1 << 20);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        assert_string_equal(arena_str(&a, restic_output_error(&a, str_of(cases[i][0]))).p,
                            cases[i][1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_its_own_old_and_unfinished_snapshots_expire),
        cmocka_unit_test(a_restore_takes_the_newest_that_is_not_later),
        cmocka_unit_test(data_that_was_read_late_counts_from_then),
        cmocka_unit_test(a_former_volume_and_the_last_complete_snapshot_stay),
        cmocka_unit_test(an_error_is_the_last_word_and_the_first_cause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
