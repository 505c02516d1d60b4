/* When ACME certificates are renewed, and when failed orders are retried. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/controllers/ingress/renewal_schedule.h"

enum { DAY_S = 24 * 3600 };

static int64_t due_day(uint8_t fingerprint, int64_t start_day, int64_t end_day)
{
    const struct cert_info cert = {.not_after_s = 90LL * DAY_S, .fingerprint = {fingerprint}};
    return renewal_due_s(&cert, start_day * DAY_S, end_day * DAY_S) / DAY_S;
}

static void without_a_window_renewals_spread_before_two_thirds(void **state)
{
    (void)state;
    assert_int_equal(due_day(0, 0, 0), 60);
    assert_int_equal(due_day(UINT8_MAX, 0, 0), 57);
}

static void renewals_spread_over_the_window_but_precede_expiry(void **state)
{
    (void)state;
    assert_int_equal(due_day(0, 70, 75), 70);
    assert_int_equal(due_day(UINT8_MAX, 70, 75), 74);
    assert_int_equal(due_day(0, 95, 96), 81);
}

static void the_back_off_doubles_with_jitter_up_to_its_limit(void **state)
{
    static const int64_t cases[][2] = {
        {1, 120}, {2, 240}, {8, 15360}, {9, RENEWAL_MAX_BACKOFF_S}, {1000, RENEWAL_MAX_BACKOFF_S}};
    struct prng prng;
    (void)state;
    prng_init(&prng, 1);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const int64_t first_s = renewal_backoff_s(cases[i][0], &prng);
        bool varies = false;
        for (int n = 0; n < 100; n++) {
            const int64_t delay_s = renewal_backoff_s(cases[i][0], &prng);
            assert_in_range(delay_s, cases[i][1] * 3 / 4, cases[i][1]);
            varies = varies || delay_s != first_s;
        }
        assert_true(varies);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(without_a_window_renewals_spread_before_two_thirds),
        cmocka_unit_test(renewals_spread_over_the_window_but_precede_expiry),
        cmocka_unit_test(the_back_off_doubles_with_jitter_up_to_its_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
