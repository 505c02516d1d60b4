/* The cache of token and authorization webhooks. */
#include "controlplane/api/auth/webhook/review_cache.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void entries_expire_and_the_least_recently_used_make_room(void **state)
{
    static const char text[REVIEW_CACHE_BYTES / 16];
    const uint8_t used[SHA256_BYTES] = {0}, unused[SHA256_BYTES] = {1};
    struct review_cache c;
    (void)state;
    review_cache_init(&c);
    for (uint8_t i = 0; i < 100; i++) {
        review_cache_put(&c, (uint8_t[SHA256_BYTES]){i}, str_make(text, sizeof text), 10);
        assert_int_equal(review_cache_get(&c, used, 9).n, sizeof text);
    }
    assert_int_equal(c.by_digest.count, 15);
    assert_int_equal(review_cache_get(&c, unused, 9).n, 0);
    assert_int_equal(review_cache_get(&c, used, 10).n, 0);
    review_cache_put(&c, used, STR("new"), 20);
    assert_true(str_is(review_cache_get(&c, used, 10), "new"));
    review_cache_expire(&c, 19);
    assert_int_equal(c.by_digest.count, 1);
    review_cache_expire(&c, 20);
    assert_int_equal(c.bytes, 0);
    review_cache_done(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_expire_and_the_least_recently_used_make_room)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
