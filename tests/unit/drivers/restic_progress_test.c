/* When a run of restic is stuck. */
#include "drivers/restic/progress.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { LIMIT_S = 120, MIB = 1024 * 1024 };

/* The second at which it is stuck, or 0 after a day. Each `period_s`, restic prints the lines. */
static int stuck_at(struct restic_work each_second, int period_s, const char *lines)
{
    struct restic_progress p;
    restic_progress_init(&p, LIMIT_S, 0);
    for (int s = 1; s < 24 * 3600; s++) {
        const int64_t now_ms = s * INT64_C(1000);
        const struct restic_work work = {each_second.io_bytes * s, each_second.cpu_ms * s};
        restic_progress_add_work(&p, work, now_ms);
        for (struct str rest = str_of(lines), line;
             period_s && s % period_s == 0 && str_split(&rest, '\n', &line);) {
            const struct restic_request request = restic_output_request(line);
            restic_progress_add_request(&p, &request, now_ms);
        }
        if (restic_progress_is_stuck(&p, now_ms))
            return s;
    }
    return 0;
}

static void slow_work_has_no_deadline_but_idling_has(void **state)
{
    (void)state;
    assert_int_equal(stuck_at((struct restic_work){.io_bytes = 1000}, 0, NULL), 0);
    assert_int_equal(stuck_at((struct restic_work){.cpu_ms = 100}, 0, NULL), 0);
    assert_int_equal(stuck_at((struct restic_work){20, 5}, 0, NULL), LIMIT_S);
}

#define RETRY(name) "Save(<data/" name ">) returned error, retrying after 1s: full\n"

static void sending_the_same_data_again_is_no_progress(void **state)
{
    const struct restic_work busy = {.io_bytes = MIB};
    (void)state;
    assert_int_equal(stuck_at(busy, 60, RETRY("a") RETRY("b")), 60 + LIMIT_S);
    assert_int_equal(stuck_at(busy, 3600, RETRY("a")), 0);
    assert_int_equal(
        stuck_at(busy, 60, RETRY("a") "Save(<data/a>) operation successful after 1 retries"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(slow_work_has_no_deadline_but_idling_has),
        cmocka_unit_test(sending_the_same_data_again_is_no_progress),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
