/* Conditions by type. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/codec/condition.h"

static void unknown_and_missing_are_neither_true_nor_false(void **state)
{
    (void)state;
    const struct str text = STR("{\"status\":{\"conditions\":[null,{\"type\":1},"
                                "{\"type\":\"A\",\"status\":\"True\"},"
                                "{\"type\":\"B\",\"status\":\"False\"},"
                                "{\"type\":\"B\",\"status\":\"True\"},"
                                "{\"type\":\"C\",\"status\":\"Unknown\"}]}}");
    CLEANUP_ARENA struct arena a;
    struct json *o;
    arena_init(&a, 1 << 20);
    assert_int_equal(json_parse(&a, text, NULL, &o, NULL), 0);
    for (char type[] = "A"; *type <= 'D'; ++*type) {
        assert_int_equal(condition_is_true(o, type), *type == 'A');
        assert_int_equal(condition_is_false(o, type), *type == 'B');
        assert_int_equal(!condition_find(o, type), *type == 'D');
    }
    assert_null(condition_find(NULL, "A"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(unknown_and_missing_are_neither_true_nor_false),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
