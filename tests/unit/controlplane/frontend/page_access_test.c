/* The limit on guesses of the setup page's code. tests/cluster/ui/setup_test.py has the rest. */
#include "tests/lib/tree.h"

#include "controlplane/frontend/page_access.h"

static int log_in(struct page_access *a, int client, struct str guess, int64_t now_ms)
{
    const struct net_addr from = {.family = 4,
                                  .ip = {10, 0, (uint8_t)(client >> 8), (uint8_t)client}};
    return page_access_log_in(a, &from, guess, now_ms, NULL);
}

static void after_five_wrong_guesses_each_one_costs_a_pause(void **state)
{
    struct page_access a;
    (void)state;
    page_access_init(&a);
    for (int i = 0; i < PAGE_PROMPT_GUESSES; i++)
        assert_int_equal(log_in(&a, 0, str_make(a.code, (size_t)i), 0), -E_UNAUTHORIZED);
    int64_t now_ms = PAGE_GUESS_PAUSE_MS;
    assert_int_equal(log_in(&a, 0, str_of(a.code), now_ms - 1), -E_TOO_MANY);
    assert_int_equal(log_in(&a, 0, str_make(a.code, sizeof a.code), now_ms), -E_UNAUTHORIZED);
    now_ms += PAGE_GUESS_PAUSE_MS;
    assert_int_equal(log_in(&a, 0, str_of(a.code), now_ms - 1), -E_TOO_MANY);
    assert_int_equal(page_access_check(&a, STR(""), NULL), -E_UNAUTHORIZED);
    assert_int_equal(log_in(&a, 0, str_of(a.code), now_ms), 0);
    assert_int_equal(page_access_check(&a, str_of(a.token), NULL), 0);
}

static void guesses_from_many_addresses_are_limited_too(void **state)
{
    struct page_access a;
    int guesses = 0, client = 0;
    (void)state;
    page_access_init(&a);
    while (client < 4 * PAGE_PAUSES_MAX)
        guesses += log_in(&a, client++, STR("wrong"), 0) == -E_UNAUTHORIZED;
    assert_int_equal(guesses, PAGE_PROMPT_GUESSES - 1 + PAGE_PAUSES_MAX);
    assert_int_equal(log_in(&a, client, str_of(a.code), PAGE_GUESS_PAUSE_MS), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(after_five_wrong_guesses_each_one_costs_a_pause, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(guesses_from_many_addresses_are_limited_too, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
