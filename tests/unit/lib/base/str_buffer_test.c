/* Text that does not fit its buffer is reported or visibly shortened. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/str_buffer.h"

static void format_fails_one_byte_past_the_buffer(void **state)
{
    (void)state;
    char text[8];
    assert_true(str_format(text, sizeof text, "%s/%d", "abcde", 1));
    assert_string_equal(text, "abcde/1");
    assert_false(str_format(text, sizeof text, "%s/%d", "abcde", 12));
    STR_MUST_FORMAT(text, sizeof text, "%d", 123);
    assert_true(str_append(text, sizeof text, "%s", "4567"));
    assert_string_equal(text, "1234567");
    assert_true(str_append(text, sizeof text, "%s", ""));
    assert_false(str_append(text, sizeof text, "8"));
}

static void shortened_text_is_marked(void **state)
{
    (void)state;
    char text[8];
    str_shorten(text, sizeof text, STR("1234567"));
    assert_string_equal(text, "1234567");
    str_shorten(text, sizeof text, STR("12345678"));
    assert_string_equal(text, "1234...");
    str_shorten_format(text, sizeof text, "%s", "12345");
    str_shorten_append(text, sizeof text, "%d", 678);
    assert_string_equal(text, "1234...");
}

static void shortening_keeps_whole_characters(void **state)
{
    (void)state;
    char text[8];
    str_shorten(text, sizeof text, STR("ab\u20ac\u20ac"));
    assert_string_equal(text, "ab.....");
    str_shorten_append(text, sizeof text, "x");
    assert_string_equal(text, "ab.....");
    str_shorten(text, sizeof text, STR("a\u20ac\u20ac\u20ac"));
    assert_string_equal(text, "a\u20ac...");
}

static void lines_break_between_words(void **state)
{
    (void)state;
    char text[] = "one five\r\none two three four\r\nunbreakable a b\r\n12345678 9";
    str_wrap_lines(text, strlen(text), 8);
    assert_string_equal(text,
                        "one five\r\none two\nthree\nfour\r\nunbreakable\na b\r\n12345678\n9");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(format_fails_one_byte_past_the_buffer),
        cmocka_unit_test(shortened_text_is_marked),
        cmocka_unit_test(shortening_keeps_whole_characters),
        cmocka_unit_test(lines_break_between_words),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
