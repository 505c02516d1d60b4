/* Time zones: their names, the changes in their files, and the yearly rule behind those. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "lib/codec/time.h"
#include "zone_files.h"

static void offsets_follow_the_rules(void **state)
{
    static const struct {
        const char *zone, *at;
        int32_t offset;
        const char *until; /* NULL: for ever */
    } cases[] = {
        {"UTC", "2026-07-01T00:00:00Z", 0, NULL},
        {"Etc/GMT+12", "2026-07-01T00:00:00Z", -43200, NULL},
        {"Etc/GMT-14", "2026-07-01T00:00:00Z", 50400, NULL},
        {"Asia/Kolkata", "2026-07-01T00:00:00Z", 19800, NULL},
        {"Europe/Berlin", "2026-03-29T00:59:59Z", 3600, "2026-03-29T01:00:00Z"},
        {"Europe/Berlin", "2026-03-29T01:00:00Z", 7200, "2026-10-25T01:00:00Z"},
        {"Europe/Berlin", "2026-12-31T23:59:59Z", 3600, "2027-03-28T01:00:00Z"},
        {"Europe/Dublin", "2026-07-01T00:00:00Z", 3600, "2026-10-25T01:00:00Z"},
        {"Europe/Dublin", "2026-12-01T00:00:00Z", 0, "2027-03-28T01:00:00Z"},
        {"Australia/Lord_Howe", "2026-01-01T00:00:00Z", 39600, "2026-04-04T15:00:00Z"},
        {"Australia/Lord_Howe", "2026-06-01T00:00:00Z", 37800, "2026-10-03T15:30:00Z"},
        {"America/Nuuk", "2026-03-28T23:00:00Z", -7200, "2026-03-29T01:00:00Z"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct arena a CLEANUP_ARENA;
        const struct zone *zone;
        int64_t at, until;
        char text[TIME_TEXT] = "";
        arena_init(&a, 64 * 1024);
        assert_int_equal(zone_find(&test_zones, &a, str_of(cases[i].zone), &zone, NULL), 0);
        assert_int_equal(time_parse(str_of(cases[i].at), &at, NULL), 0);
        int32_t offset = zone_offset(zone, at / 1000000, &until);
        if (until != INT64_MAX)
            time_format(until * 1000000, text);
        if (offset != cases[i].offset || strcmp(text, cases[i].until ? cases[i].until : "") != 0)
            fail_msg("%s at %s: %d until %s", cases[i].zone, cases[i].at, offset, text);
    }
}

static void changes_of_the_past_come_before_the_rule(void **state)
{
    struct arena a CLEANUP_ARENA;
    struct buf file CLEANUP_BUF;
    const struct zone *zone;
    int64_t until;
    (void)state;
    arena_init(&a, 64 * 1024);
    buf_init(&file, ZONE_FILE_BYTES);
    test_zone_write(&file, (const int64_t[]){-1000, 5000}, (const int32_t[]){60, 120, 180}, 2, "XXX-1");
    assert_int_equal(zone_parse(&a, buf_str(&file), &zone), 0);
    assert_int_equal(zone_offset(zone, -1001, &until), 60);
    assert_int_equal(until, -1000);
    assert_int_equal(zone_offset(zone, 4999, &until), 120);
    assert_int_equal(until, 5000);
    assert_int_equal(zone_offset(zone, 5000, &until), 3600);
    assert_true(until == INT64_MAX);
    for (size_t n = 0; n < buf_len(&file); n++) /* a file that was cut */
        assert_int_equal(zone_parse(&a, str_make(file.data, n), &zone), -E_SYNTAX);
}

static void unknown_names_are_refused(void **state)
{
    static const char *const names[] = {"", "GMT+3", "Etc/GMT-15", "Europe/", "Europe//Berlin", "../Europe", "Europe/-x",
                                        "Europe/AnExtraordinarilyLongName", "Mars/Olympus", "Broken/Zone", "europe/berlin"};
    struct arena a CLEANUP_ARENA;
    const struct zone *zone;
    struct err err;
    (void)state;
    arena_init(&a, 64 * 1024);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        assert_int_equal(zone_find(&test_zones, &a, str_of(names[i]), &zone, &err), -E_INVALID);
        assert_memory_equal(err.text, "unknown time zone ", 18);
        assert_string_equal(err.text + 18, names[i]);
    }
    assert_int_equal(zone_find(NULL, &a, STR("Europe/Berlin"), &zone, &err), -E_UNSUPPORTED);
    assert_string_equal(err.text, "time zone Europe/Berlin is not installed on this node: install the package tzdata");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(offsets_follow_the_rules),
        cmocka_unit_test(changes_of_the_past_come_before_the_rule),
        cmocka_unit_test(unknown_names_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
