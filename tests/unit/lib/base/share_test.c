/* The rule by which clients share a pool. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/mem.h"
#include "lib/base/prng.h"
#include "lib/base/share.h"

enum { CAPACITY = 160, CLAIMS = 200 };

static void a_lone_holder_gets_nearly_all_and_is_named(void **state)
{
    struct share_pool pool = {.capacity = CAPACITY};
    struct share_claim large = {0}, small = {0};
    (void)state;
    assert_int_equal(share_take(&pool, STR("a"), 1, &large), 0);
    for (uint64_t amount = 2; amount <= 150; amount++)
        assert_int_equal(share_resize(&large, amount), 0);
    assert_int_equal(share_resize(&large, 151), -E_TOO_MANY);
    assert_int_equal(share_take(&pool, STR("b"), 5, &small), 0);
    assert_string_equal(share_largest(&pool)->name, "a");
    assert_ptr_equal(share_victim(&pool, STR("b"), 1), large.holder);
    assert_null(share_victim(&pool, STR("a"), 1));
    share_release(&large);
    assert_int_equal(share_take(&pool, STR("a"), 5, &large), 0);
    assert_ptr_equal(share_largest(&pool), small.holder);
    share_release(&large);
    share_release(&small);
    assert_int_equal(mem_live_count(), 0);
}

static void no_holder_is_refused_what_a_larger_one_would_get(void **state)
{
    struct share_pool pool = {.capacity = CAPACITY};
    struct share_claim claims[CLAIMS] = {0};
    struct prng r;
    unsigned refusals = 0;
    (void)state;
    prng_init(&r, 1);
    for (int i = 0; i < 20000; i++) {
        struct share_claim *c = &claims[prng_next(&r) % CLAIMS];
        const struct str name = str_make(&"aaaabbcd"[prng_next(&r) % 8], 1);
        const uint64_t amount = 1 + prng_next(&r) % 4;
        share_release(c);
        mem_fail_nth(i % 4);
        const int rc = share_take(&pool, name, amount, c);
        mem_fail_nth(0);
        assert_true(pool.used <= CAPACITY && (rc == 0) == (c->holder != NULL));
        if (rc != -E_TOO_MANY)
            continue;
        refusals++;
        assert_int_equal(share_take(&pool, str_of(share_largest(&pool)->name), amount, c), rc);
    }
    for (size_t i = 0; i < CLAIMS; i++)
        share_release(&claims[i]);
    assert_true(refusals > 1000 && pool.used == 0 && mem_live_count() == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lone_holder_gets_nearly_all_and_is_named),
        cmocka_unit_test(no_holder_is_refused_what_a_larger_one_would_get),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
