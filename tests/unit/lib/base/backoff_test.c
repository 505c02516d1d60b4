/* Exponential back-off and its jitter. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/backoff.h"
#include "lib/base/str.h"

static void doubles_to_the_maximum_until_reset(void **state)
{
    (void)state;
    const int64_t expected[] = {10, 20, 40, 80, 160, 300, 300};
    struct backoff b = {0};
    for (size_t i = 0; i < sizeof expected / sizeof *expected; i++)
        assert_int_equal(backoff_next_exact(&b, 10, 300), expected[i]);
    backoff_reset(&b);
    assert_int_equal(backoff_next_exact(&b, 10, 300), 10);
}

static void does_not_overflow(void **state)
{
    (void)state;
    struct backoff b = {.failures = UINT32_MAX};
    for (int i = 0; i < 2; i++)
        assert_int_equal(backoff_next_exact(&b, 10, 300), 300);
    for (int doublings = 62; doublings < 130; doublings++)
        assert_int_equal(backoff_delay(3, INT64_MAX, doublings), INT64_MAX);
    assert_int_equal(backoff_delay(10, 300, -1), 10);
    assert_int_equal(backoff_delay(10, 5, 0), 5);
}

static void jitter_covers_the_last_quarter(void **state)
{
    (void)state;
    struct backoff b = {0};
    bool seen[101] = {0};
    for (int i = 0; i < 1000; i++) {
        const int64_t delay = backoff_next(&b, 100, 100);
        assert_in_range(delay, 75, 100);
        seen[delay] = true;
    }
    for (int delay = 75; delay <= 100; delay++)
        assert_true(seen[delay]);
}

static int64_t first_delay_of(uint8_t process)
{
    const uint8_t key[16] = {process};
    str_hash_seed(key);
    return backoff_next(&(struct backoff){0}, 60000, 60000);
}

static void jitter_differs_between_processes_and_can_be_replayed(void **state)
{
    (void)state;
    const int64_t delay = first_delay_of(1);
    assert_int_not_equal(first_delay_of(2), delay);
    assert_int_equal(first_delay_of(1), delay);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(doubles_to_the_maximum_until_reset),
        cmocka_unit_test(does_not_overflow),
        cmocka_unit_test(jitter_covers_the_last_quarter),
        cmocka_unit_test(jitter_differs_between_processes_and_can_be_replayed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
