/* When a process that does not respond counts as stuck. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/loop/liveness.h"

enum { HOUR_S = 3600, TICK_S = LIVENESS_TICK_MS / 1000 };

static const struct example {
    const char *name;
    struct process_state step; /* its counters are added at each tick */
    bool long_work;
    enum liveness_verdict verdict; /* the last one within an hour */
    int after_s;
} examples[] = {
    {"stopped", {PROCESS_STOPPED, 0, 0, 0}, false, LIVENESS_STUCK, 45},
    {"deadlocked", {PROCESS_SLEEPING, 0, 0, 0}, false, LIVENESS_STUCK, 45},
    {"deadlocked at its start", {PROCESS_SLEEPING, 0, 0, 0}, true, LIVENESS_STUCK, 45},
    {"spinning", {PROCESS_RUNNABLE, 5000, 0, 0}, false, LIVENESS_STUCK, 50},
    {"with a CPU clock that jumps", {PROCESS_RUNNABLE, 900000, 0, 0}, false, LIVENESS_STUCK, 50},
    {"spinning on a busy CPU", {PROCESS_RUNNABLE, 1000, 0, 0}, false, LIVENESS_STUCK, 230},
    {"spinning and logging", {PROCESS_RUNNABLE, 5000, 80, 0}, false, LIVENESS_STUCK, 605},
    {"spinning at its start", {PROCESS_RUNNABLE, 5000, 0, 0}, true, LIVENESS_STUCK, 455},
    {"reading a store", {PROCESS_RUNNABLE, 5000, 1, 0}, true, LIVENESS_WAIT, 0},
    {"building an index", {PROCESS_RUNNABLE, 5000, 0, 1}, true, LIVENESS_WAIT, 0},
    {"starved", {PROCESS_RUNNABLE, 10, 0, 0}, false, LIVENESS_UNRESPONSIVE, 60},
    {"frozen or traced", {PROCESS_HELD, 0, 0, 0}, false, LIVENESS_UNRESPONSIVE, 60},
    {"without /proc", {PROCESS_UNKNOWN, 0, 0, 0}, false, LIVENESS_UNRESPONSIVE, 60},
    {"on a dead disk", {PROCESS_DISK_WAIT, 0, 0, 0}, false, LIVENESS_DISK_WAIT, 60},
    {"on a slow disk", {PROCESS_DISK_WAIT, 10, 512, 0}, false, LIVENESS_DISK_WAIT, 60},
};

static void each_state_gets_its_verdict_in_time(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof examples / sizeof examples[0]; i++) {
        const struct example *e = &examples[i];
        struct process_state now = {e->step.activity, 1000000, 1000000, 1000};
        struct liveness l = {0};
        int changed_s = 0;
        for (int s = TICK_S; s < HOUR_S && l.verdict != LIVENESS_STUCK; s += TICK_S) {
            const enum liveness_verdict before = l.verdict;
            now.cpu_ms += e->step.cpu_ms;
            now.io_bytes += e->step.io_bytes;
            now.resident_pages += e->step.resident_pages;
            changed_s = liveness_tick(&l, now, e->long_work) == before ? changed_s : s;
        }
        if (l.verdict != e->verdict || changed_s != e->after_s)
            fail_msg("%s: verdict %d after %d s", e->name, l.verdict, changed_s);
    }
}

static void samples_between_disk_waits_neither_add_up_nor_change_the_report(void **state)
{
    struct liveness l = {0};
    (void)state;
    for (int i = 1; i < HOUR_S / TICK_S; i++) {
        const struct process_state now = {.activity = i % 2 ? PROCESS_SLEEPING : PROCESS_DISK_WAIT};
        assert_int_equal(liveness_tick(&l, now, false),
                         i < 12 ? LIVENESS_WAIT : LIVENESS_DISK_WAIT);
    }
}

static void memory_that_is_freed_and_allocated_again_is_no_progress(void **state)
{
    struct liveness l = {0};
    (void)state;
    for (uint64_t i = 1; i <= 10; i++)
        liveness_tick(&l, (struct process_state){PROCESS_RUNNABLE, i * 5000, 0, i % 2}, false);
    assert_int_equal(l.verdict, LIVENESS_STUCK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_state_gets_its_verdict_in_time),
        cmocka_unit_test(samples_between_disk_waits_neither_add_up_nor_change_the_report),
        cmocka_unit_test(memory_that_is_freed_and_allocated_again_is_no_progress),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
