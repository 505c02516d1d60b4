/* The limit on guesses of the setup page's code. tests/cluster/ui/setup_test.py has the rest. */
#include "tests/lib/tree.h"

#include "install/page/page_access.h"

static void after_five_wrong_guesses_each_one_costs_a_pause(void **state)
{
    struct page_access a;
    (void)state;
    page_access_init(&a);
    for (int i = 0; i < PAGE_PROMPT_GUESSES; i++)
        assert_int_equal(page_access_log_in(&a, str_make(a.code, (size_t)i), 0, NULL),
                         -E_UNAUTHORIZED);
    int64_t now_ms = PAGE_GUESS_PAUSE_MS;
    assert_int_equal(page_access_log_in(&a, str_of(a.code), now_ms - 1, NULL), -E_TOO_MANY);
    assert_int_equal(page_access_log_in(&a, str_make(a.code, sizeof a.code), now_ms, NULL),
                     -E_UNAUTHORIZED);
    now_ms += PAGE_GUESS_PAUSE_MS;
    assert_int_equal(page_access_log_in(&a, str_of(a.code), now_ms - 1, NULL), -E_TOO_MANY);
    assert_int_equal(page_access_check(&a, STR(""), NULL), -E_UNAUTHORIZED);
    assert_int_equal(page_access_log_in(&a, str_of(a.code), now_ms, NULL), 0);
    assert_int_equal(page_access_check(&a, str_of(a.token), NULL), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(after_five_wrong_guesses_each_one_costs_a_pause, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
