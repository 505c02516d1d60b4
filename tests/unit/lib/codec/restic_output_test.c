/* How restic's errors read. */
#include "lib/codec/restic_output.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void an_error_is_the_last_word_and_the_first_cause(void **state)
{
    static const char *const cases[][2] = {
        {"", ""},
        {"Fatal: no\nIs there a repository?\n", "no"},
        {"\nfirst\nsecond\nFatal: 2 errors\n", "2 errors: first"},
        {"{\"error\":{\"message\":\"first\"}}\n{\"message\":\"Fatal: no\\nmore\"}", "no: first"},
    };
    CLEANUP_ARENA struct arena a;
    (void)state;
    arena_init(&a, 1 << 20);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        assert_string_equal(arena_str(&a, restic_output_error(&a, str_of(cases[i][0]))).p,
                            cases[i][1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_error_is_the_last_word_and_the_first_cause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
