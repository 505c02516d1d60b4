/* The decoder's vector loop, its groups and its tail agree with the encoder at every length. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <ctype.h>

#include "lib/base/base64.h"
#include "lib/base/mem.h"

static void every_length_decodes_into_exactly_its_size(void **state)
{
    unsigned char bytes[300];
    char text[401];
    (void)state;
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (unsigned char)(i * 167);
    for (size_t size = 1, n; size <= sizeof bytes; size++)
        for (int url = 0; url < 2; url++) {
            const struct str s =
                str_make(text, (url ? base64url_encode : base64_encode)(text, bytes, size));
            CLEANUP_FREE char *decoded = mem_alloc(size);
            assert_int_equal(base64_decoded_size(s), size);
            assert_int_equal((url ? base64url_decode : base64_decode)(decoded, &n, s), 0);
            assert_int_equal(n, size);
            assert_memory_equal(decoded, bytes, size);
        }
}

static void any_other_byte_is_refused_at_any_position(void **state)
{
    char text[80], decoded[60];
    (void)state;
    for (size_t at = 0, n; at < sizeof text - 1; at++)
        for (int c = 0; c < 256; c++) {
            memset(text, 'A', sizeof text);
            text[at] = (char)c;
            assert_int_equal(base64_decode(decoded, &n, str_make(text, sizeof text)),
                             isalnum(c) || c == '+' || c == '/' ? 0 : -E_SYNTAX);
        }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_length_decodes_into_exactly_its_size),
        cmocka_unit_test(any_other_byte_is_refused_at_any_position),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
