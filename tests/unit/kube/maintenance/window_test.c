/* When a window opens. api_upgrade_test.c has the windows that are refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "kube/maintenance/window.h"
#include "lib/codec/time.h"
#include "tests/unit/lib/codec/zone_files.h"

#define OPEN NULL

/* The times are in UTC. 2027-01-02 is a Saturday. */
static void expect(const char *spec, const char *now, const char *opens)
{
    struct arena a CLEANUP_ARENA;
    struct maintenance_window window;
    struct json *tree;
    const char *field;
    char found[TIME_TEXT];
    arena_init(&a, 1 << 20);
    char *text = arena_strdup(&a, spec);
    for (char *p = text; (p = strchr(p, '\''));)
        *p = '"';
    assert_int_equal(json_parse(&a, str_of(text), NULL, &tree, NULL), 0);
    assert_int_equal(maintenance_window_parse(tree, &test_zones, &a, &window, &field, NULL), 0);
    const int64_t now_s = time_text_ms(str_of(now), 0) / 1000;
    time_format(maintenance_window_next_s(&window, now_s) * 1000000, found);
    assert_string_equal(found, opens ? opens : now);
}

static void it_includes_its_start_but_not_its_end(void **state)
{
    const char *spec = "{'start':'02:00','end':'04:30'}";
    (void)state;
    expect(spec, "2027-01-02T01:59:59Z", "2027-01-02T02:00:00Z");
    expect(spec, "2027-01-02T02:00:00Z", OPEN);
    expect(spec, "2027-01-02T04:29:59Z", OPEN);
    expect(spec, "2027-01-02T04:30:00Z", "2027-01-03T02:00:00Z");
}

static void what_is_left_out_does_not_restrict_it(void **state)
{
    (void)state;
    expect("{}", "2027-01-02T23:59:59Z", OPEN);
    expect("{'start':'22:00'}", "2027-01-02T23:59:59Z", OPEN);
    expect("{'start':'22:00'}", "2027-01-03T00:00:00Z", "2027-01-03T22:00:00Z");
    expect("{'end':'06:00','days':[]}", "2027-01-02T06:00:00Z", "2027-01-03T00:00:00Z");
    expect("{'days':['su','TUESDAY']}", "2027-01-03T23:59:59Z", OPEN);
    expect("{'days':['su','TUESDAY']}", "2027-01-04T00:00:00Z", "2027-01-05T00:00:00Z");
}

static void over_midnight_it_belongs_to_the_day_of_its_start(void **state)
{
    const char *night = "{'days':['Sat'],'start':'22:00','end':'04:00'}";
    const char *day = "{'days':['Sat'],'start':'22:00','end':'22:00'}";
    (void)state;
    expect(night, "2027-01-02T03:00:00Z", "2027-01-02T22:00:00Z");
    expect(night, "2027-01-03T03:00:00Z", OPEN);
    expect(night, "2027-01-03T04:00:00Z", "2027-01-09T22:00:00Z");
    expect(day, "2027-01-03T21:59:59Z", OPEN);
    expect(day, "2027-01-03T22:00:00Z", "2027-01-09T22:00:00Z");
}

static void its_days_are_those_of_its_zone(void **state)
{
    const char *spec = "{'days':['Sun'],'start':'01:00','end':'02:00','timeZone':'Asia/Kolkata'}";
    (void)state;
    expect(spec, "2027-01-02T00:00:00Z", "2027-01-02T19:30:00Z");
    expect(spec, "2027-01-02T20:29:00Z", OPEN);
}

#define BERLIN(start, end) \
    "{'days':['Sun'],'start':'" start "','end':'" end "','timeZone':'Europe/Berlin'}"

/* At 01:00 UTC, the clock goes from 02:00 to 03:00 on March 28, and back on October 31. */
static void it_follows_the_clock_through_daylight_saving(void **state)
{
    (void)state;
    expect(BERLIN("02:30", "04:00"), "2027-03-22T00:00:00Z", "2027-03-28T01:00:00Z");
    expect(BERLIN("02:30", "04:00"), "2027-03-28T02:00:00Z", "2027-04-04T00:30:00Z");
    expect(BERLIN("01:00", "02:30"), "2027-03-28T00:59:59Z", OPEN);
    expect(BERLIN("01:00", "02:30"), "2027-03-28T01:00:00Z", "2027-04-03T23:00:00Z");
    expect(BERLIN("02:00", "03:00"), "2027-03-22T00:00:00Z", "2027-04-04T00:00:00Z");
    expect(BERLIN("02:00", "03:00"), "2027-10-31T00:00:00Z", OPEN);
    expect(BERLIN("02:00", "03:00"), "2027-10-31T01:59:59Z", OPEN);
    expect(BERLIN("01:00", "02:30"), "2027-10-31T00:30:00Z", "2027-10-31T01:00:00Z");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_includes_its_start_but_not_its_end),
        cmocka_unit_test(what_is_left_out_does_not_restrict_it),
        cmocka_unit_test(over_midnight_it_belongs_to_the_day_of_its_start),
        cmocka_unit_test(its_days_are_those_of_its_zone),
        cmocka_unit_test(it_follows_the_clock_through_daylight_saving),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
