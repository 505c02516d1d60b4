/* The freed blocks that mem.c keeps. A sanitized build keeps none, so the file is included here. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/sanitizer.h"

#undef SANITIZED
#define SANITIZED 0
#include "lib/base/mem.c" // NOLINT(bugprone-suspicious-include)

enum { BLOCK_BYTES = 30000, BURST = 1000, STEADY = 150 };

static void allocate_and_free(size_t count)
{
    void *blocks[BURST];
    for (size_t i = 0; i < count; i++) {
        blocks[i] = mem_alloc(BLOCK_BYTES);
        assert_non_null(blocks[i]);
    }
    for (size_t i = 0; i < count; i++)
        mem_free(blocks[i]);
}

static void a_thread_that_trims_keeps_what_it_needs(void **state)
{
    const unsigned *count = &kept.count[class_of(BLOCK_BYTES)];
    (void)state;
    allocate_and_free(BURST);
    assert_in_range(kept.bytes, KEPT_BYTES / 2, KEPT_BYTES);

    mem_cache_trim();
    allocate_and_free(BURST);
    assert_in_range(*count, STEADY + 1, BURST - 1);
    for (int second = 0; second < 3; second++) {
        mem_cache_trim();
        allocate_and_free(STEADY);
    }
    mem_cache_trim();
    assert_int_equal(*count, STEADY);

    mem_cache_trim();
    assert_in_range(kept.bytes, KEPT_BYTES / 2, KEPT_BYTES);
    mem_cache_release();
    assert_int_equal(kept.bytes, 0);
    assert_int_equal(mem_live_count(), 0);
}

/* Between slabs, kept blocks and blocks of no class, in both directions. */
static void a_block_keeps_its_content_through_any_resizing(void **state)
{
    static const size_t sizes[] = {0, 100, 988, 1025, 4096, 4100, 30000, 262160, 300000};
    const size_t count = sizeof sizes / sizeof sizes[0];
    (void)state;
    for (size_t i = 0; i < 2 * count * count; i++) {
        const size_t from = sizes[i % count], to = sizes[i / count % count];
        unsigned char *p = mem_zalloc(from);
        size_t wrong = 0;
        assert_true(p && (uintptr_t)p % 16 == 0);
        for (size_t at = 0; at < from; at++) {
            wrong += p[at] != 0;
            p[at] = (unsigned char)(at % 251);
        }
        p = mem_realloc(p, to);
        assert_non_null(p);
        for (size_t at = 0; at < from && at < to; at++)
            wrong += p[at] != at % 251;
        assert_int_equal(wrong, 0);
        memset(p, 0xff, to);
        mem_free(p);
    }
    const volatile size_t too_large = SIZE_MAX - 1;
    assert_null(mem_alloc(too_large));
    mem_cache_release();
    assert_int_equal(mem_live_count(), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_block_keeps_its_content_through_any_resizing),
        cmocka_unit_test(a_thread_that_trims_keeps_what_it_needs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
