/* Time windows, against dates from a calendar. */
#include "controlplane/api/usage/window.h"

#include "../api_fixture.h"
#include "lib/codec/time.h"

static int64_t seconds(const char *text)
{
    return time_text_ms(str_of(text), 0) / 1000;
}

#define NOW seconds("2028-03-01T10:20:30Z") /* a Wednesday, after a leap day */
#define END "2028-03-01T10:21:00Z"

static void windows_are_rounded_to_the_stored_resolution(void **state)
{
    static const struct {
        const char *text, *start, *end;
        size_t points;
    } cases[] = {
        {"30m", "2028-03-01T09:51:00Z", END, 30},
        {"24h", "2028-02-29T10:21:00Z", END, 1440},
        {"1441m", "2028-02-29T10:00:00Z", END, 25},
        {"1w", "2028-02-23T10:00:00Z", END, 169},
        {"31d", "2028-01-30T10:00:00Z", END, 745},
        {"today", "2028-03-01T00:00:00Z", END, 621},
        {"month", "2028-03-01T00:00:00Z", END, 621},
        {"yesterday", "2028-02-29T00:00:00Z", "2028-03-01T00:00:00Z", 24},
        {"week", "2028-02-27T00:00:00Z", END, 83},
        {"lastweek", "2028-02-20T00:00:00Z", "2028-02-27T00:00:00Z", 168},
        {"2028-03-01T10:00:10+01:00/2030-01-01T00:00:00Z", "2028-03-01T09:00:00Z", END, 81},
        {"3700,7300", "1970-01-01T01:00:00Z", "1970-01-01T03:00:00Z", 2},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct usage_window w;
        assert_int_equal(usage_window_parse(str_of(cases[i].text), NOW, &w, NULL), 0);
        assert_int_equal(w.start_s, seconds(cases[i].start));
        assert_int_equal(w.end_s, seconds(cases[i].end));
        assert_int_equal(usage_window_points(&w), cases[i].points);
    }
}

static void invalid_windows_are_refused(void **state)
{
    static const char *const cases[] = {"",
                                        "d",
                                        "0m",
                                        "-1h",
                                        "7",
                                        "32d",
                                        "99999999999999999w",
                                        "5,",
                                        "9,5",
                                        "1,2,3",
                                        "4000000000/4000000060"};
    struct usage_window w;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        assert_int_equal(usage_window_parse(str_of(cases[i]), NOW, &w, NULL), -E_BAD_REQUEST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(windows_are_rounded_to_the_stored_resolution),
        cmocka_unit_test(invalid_windows_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
