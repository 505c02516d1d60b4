/* printf for JSON text. */
#include "lib/codec/json_format.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void escapes_text_only_inside_strings(void **state)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = 65536};
    (void)state;
    assert_string_equal(json_format_arena(&a, "{\"%s\":\"\\\"%.*s/%s\",\"b\":%s}", "\"", 2, "\\\nx",
                                          "\xff", "[\"c\"]"),
                        "{\"\\\"\":\"\\\"\\\\\\n/\\ufffd\",\"b\":[\"c\"]}");
    assert_string_equal(json_format_arena(&a, "[%d,%.2f,%zu,\"%04x%s\",%lld]", -1, 0.5, (size_t)3,
                                          10U, "", 1LL << 40),
                        "[-1,0.50,3,\"000a\",1099511627776]");
}

static void reports_a_full_buffer(void **state)
{
    char text[8];
    (void)state;
    assert_true(json_format_fixed(text, sizeof text, "\"%s\"", "a\""));
    assert_string_equal(text, "\"a\\\"\"");
    assert_false(json_format_fixed(text, sizeof text, "\"%s\"", "\"\"\""));
    assert_string_equal(text, "");
    assert_false(json_format_fixed(text, sizeof text, "%d", 12345678));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(escapes_text_only_inside_strings),
                                       cmocka_unit_test(reports_a_full_buffer)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
