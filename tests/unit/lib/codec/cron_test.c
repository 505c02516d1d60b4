/* Schedules of CronJobs, by the clocks of time zones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "lib/codec/time.h"
#include "lib/codec/cron.h"
#include "zone_files.h"

static struct arena arena;

static int setup(void **state)
{
    (void)state;
    arena_init(&arena, 1024 * 1024);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    arena_done(&arena);
    return 0;
}

static void next_times_are_found(void **state)
{
    static const struct {
        const char *schedule, *after, *next;
        const char *zone;
    } cases[] = {
        {"* * * * *", "2026-11-23T18:00:00Z", "2026-11-23T18:01:00Z", "UTC"},
        {"* * * * *", "2026-11-23T18:00:59.9Z", "2026-11-23T18:01:00Z", "UTC"},
        {"*/15 * * * *", "2026-11-23T18:46:00Z", "2026-11-23T19:00:00Z", "UTC"},
        {"5/20 * * * *", "2026-11-23T18:06:00Z", "2026-11-23T18:25:00Z", "UTC"},
        {"30 4 1,15 * *", "2026-11-23T18:00:00Z", "2026-12-01T04:30:00Z", "UTC"},
        {"0 0 29 2 *", "2026-01-01T00:00:00Z", "2028-02-29T00:00:00Z", "UTC"},
        {"0 22 * * mon-FRI", "2026-11-27T22:00:00Z", "2026-11-30T22:00:00Z", "UTC"},
        {"0 12 13 * 5", "2026-11-23T00:00:00Z", "2026-11-27T12:00:00Z", "UTC"}, /* either */
        {"0 12 13 * ?", "2026-11-23T00:00:00Z", "2026-12-13T12:00:00Z", "UTC"},
        {"0 12 */13 * 5", "2026-11-23T00:00:00Z", "2026-11-27T12:00:00Z", "UTC"},
        {"@yearly", "2026-11-23T00:00:00Z", "2027-01-01T00:00:00Z", "UTC"},
        {"@weekly", "2026-11-23T00:00:00Z", "2026-11-29T00:00:00Z", "UTC"},
        {"@hourly", "2026-11-23T00:00:00Z", "2026-11-23T01:00:00Z", "UTC"},
        {"@every 1h30m", "2026-11-23T00:00:00.5Z", "2026-11-23T01:30:00Z", "UTC"},
        {"0 9 * * *", "2026-11-23T00:00:00Z", "2026-11-23T07:00:00Z", "Etc/GMT-2"},
        {"0 1 * * *", "2026-11-23T00:00:00Z", "2026-11-23T23:00:00Z", "Etc/GMT-2"},
        {"TZ=Etc/GMT-3 0 9 * * *", "2026-11-23T00:00:00Z", "2026-11-23T06:00:00Z", "Etc/GMT-2"},
        /* Berlin's clock goes from 2 to 3 on the last Sunday in March, and back on that of October. */
        {"30 9 * * *", "2026-03-28T12:00:00Z", "2026-03-29T07:30:00Z", "Europe/Berlin"},
        {"30 2 * * *", "2026-03-28T12:00:00Z", "2026-03-30T00:30:00Z", "Europe/Berlin"},
        {"0 3 * * *", "2026-03-28T12:00:00Z", "2026-03-29T01:00:00Z", "Europe/Berlin"},
        {"30 2 * * *", "2026-10-24T12:00:00Z", "2026-10-25T00:30:00Z", "Europe/Berlin"},
        {"30 2 * * *", "2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z", "Europe/Berlin"},
        {"30 2 * * *", "2026-10-25T01:30:00Z", "2026-10-26T01:30:00Z", "Europe/Berlin"},
        {"0 0 * * 1", "2026-06-28T12:00:00Z", "2026-06-28T22:00:00Z", "Europe/Berlin"},
        {"TZ=Europe/Berlin 0 9 * * *", "2026-07-01T00:00:00Z", "2026-07-01T07:00:00Z", "UTC"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct cron c;
        const struct zone *zone;
        int64_t after, next;
        assert_int_equal(zone_find(&test_zones, &arena, str_of(cases[i].zone), &zone, NULL), 0);
        char text[TIME_TEXT];
        assert_int_equal(cron_parse(str_of(cases[i].schedule), &test_zones, &arena, &c, NULL), 0);
        assert_int_equal(time_parse(str_of(cases[i].after), &after, NULL), 0);
        assert_int_equal(cron_next(&c, after, zone, &next), 0);
        time_format(next, text);
        if (strcmp(text, cases[i].next) != 0)
            fail_msg("%s after %s is %s", cases[i].schedule, cases[i].after, text);
    }
}

static void what_never_comes_is_not_found(void **state)
{
    static const char *const never[] = {"0 0 30 2 *", "0 0 31 4,6 *", ", * * * *"};
    (void)state;
    for (size_t i = 0; i < 3; i++) {
        struct cron c;
        int64_t next;
        assert_int_equal(cron_parse(str_of(never[i]), NULL, &arena, &c, NULL), 0);
        assert_int_equal(cron_next(&c, 0, NULL, &next), -E_NOT_FOUND);
    }
}

static void the_last_time_is_found(void **state)
{
    static const struct {
        const char *schedule, *after, *now, *last; /* NULL: there was none */
    } cases[] = {
        {"* * * * *", "2026-11-23T18:00:00Z", "2026-11-23T18:05:59Z", "2026-11-23T18:05:00Z"},
        {"* * * * *", "2026-11-23T18:00:00Z", "2026-11-23T18:05:00Z", "2026-11-23T18:05:00Z"},
        {"* * * * *", "2026-11-23T18:00:00Z", "2026-11-23T18:00:59Z", NULL},
        {"* * 1 1 *", "2020-06-01T00:00:00Z", "2026-11-23T18:00:00Z", "2026-01-01T23:59:00Z"},
        {"30 4 * * *", "2026-11-23T04:30:00Z", "2026-11-24T04:29:59Z", NULL},
        {"30 4 * * *", "2026-11-23T04:29:59Z", "2026-11-24T04:29:59Z", "2026-11-23T04:30:00Z"},
        {"0 0 31 2 *", "2020-06-01T00:00:00Z", "2026-11-23T18:00:00Z", NULL},
        {"@every 7s", "2026-11-23T18:00:01Z", "2026-11-23T18:00:21Z", "2026-11-23T18:00:15Z"},
        {"@every 7s", "2026-11-23T18:00:01Z", "2026-11-23T18:00:07Z", NULL},
        {"@daily", "2026-11-23T18:00:01Z", "2026-11-20T18:00:07Z", NULL},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct cron c;
        int64_t after, now, last;
        char text[TIME_TEXT] = "none";
        assert_int_equal(cron_parse(str_of(cases[i].schedule), &test_zones, &arena, &c, NULL), 0);
        assert_int_equal(time_parse(str_of(cases[i].after), &after, NULL), 0);
        assert_int_equal(time_parse(str_of(cases[i].now), &now, NULL), 0);
        int rc = cron_last(&c, after, now, NULL, &last);
        if (rc == 0)
            time_format(last, text);
        assert_int_equal(rc, cases[i].last ? 0 : -E_NOT_FOUND);
        assert_string_equal(text, cases[i].last ? cases[i].last : "none");
    }
}

static void mistakes_are_told_as_upstream_does(void **state)
{
    static const char *const cases[][2] = {
        {"", "empty spec string"},
        {"a b c", "expected exactly 5 fields, found 3: [a b c]"},
        {"* * * * * *", "expected exactly 5 fields, found 6: [* * * * * *]"},
        {"60 * * * *", "end of range (60) above maximum (59): 60"},
        {"* * 0 * *", "beginning of range (0) below minimum (1): 0"},
        {"9-3 * * * *", "beginning of range (9) beyond end of range (3): 9-3"},
        {"1-2-3 * * * *", "too many hyphens: 1-2-3"},
        {"*/2/3 * * * *", "too many slashes: */2/3"},
        {"*/0 * * * *", "step of range should be a positive number: */0"},
        {"x * * * *", "failed to parse int from x: strconv.Atoi: parsing \"x\": invalid syntax"},
        {"99999999999999999999 * * * *",
         "failed to parse int from 99999999999999999999: strconv.Atoi: parsing "
         "\"99999999999999999999\": value out of range"},
        {"*/-1 * * * *", "negative number (-1) not allowed: -1"},
        {"* * * * 7", "end of range (7) above maximum (6): 7"},
        {"@sometimes", "unrecognized descriptor: @sometimes"},
        {"@every day", "failed to parse duration @every day: time: invalid duration \"day\""},
        {"TZ=Nowhere/X 0 * * * *", "provided bad location Nowhere/X: unknown time zone Nowhere/X"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct cron c;
        struct err err;
        assert_int_equal(cron_parse(str_of(cases[i][0]), &test_zones, &arena, &c, &err), -E_INVALID);
        assert_string_equal(err.text, cases[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(next_times_are_found),
        cmocka_unit_test(what_never_comes_is_not_found),
        cmocka_unit_test(the_last_time_is_found),
        cmocka_unit_test(mistakes_are_told_as_upstream_does),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
