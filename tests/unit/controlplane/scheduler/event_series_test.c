/* A repeated event of the scheduler is counted in a series. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "controlplane/scheduler/report.h"
#include "tests/unit/kube/client/script.h"

static void repetitions_are_written_at_once_and_then_every_half_hour(void **state)
{
    static struct script s;
    const struct report_event e = {{"ns", "p", "uid"}, NULL, "scheduler", "Warning", "R", "A", "n"};
    struct event_series series = {0};
    struct reports reports;
    (void)state;
    script_init(&s);
    reports_init(&reports, &s.client);
    for (int i = 0; i < 8; i++) {
        event_series_repeat(&series, &reports, &e);
        script_turn(&s, 5LL * 60 * 1000);
    }
    assert_int_equal(s.count, 3);
    assert_string_equal(s.calls[0].method, "POST");
    assert_non_null(strstr(s.calls[0].body, strrchr(s.calls[1].path, '/') + 1));
    assert_non_null(strstr(s.calls[1].body, "\"series\":{\"count\":2,"));
    assert_non_null(strstr(s.calls[2].body, "\"series\":{\"count\":8,"));
    script_turn(&s, 60LL * 60 * 1000);
    event_series_repeat(&series, &reports, &e);
    assert_string_equal(s.calls[3].method, "POST");
    event_series_done(&series);
    reports_done(&reports);
    script_done(&s);
    assert_int_equal(mem_live_count(), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(repetitions_are_written_at_once_and_then_every_half_hour),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
