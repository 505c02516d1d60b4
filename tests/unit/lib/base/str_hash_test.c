/* The keyed and the stable hash of strings. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/str.h"

static const uint8_t key[] = "0123456789abcdef", other_key[] = "0123456789abcdeF";

static const struct {
    const char *text;
    uint64_t stable; /* as released */
    uint64_t keyed;  /* by `openssl mac SIPHASH` with size:8, c-rounds:1 and d-rounds:3 */
} vectors[] = {
    {"", 0x0850f9794d5108b4u, 0xe5781a9a4d909a8cu},
    {"a", 0xa9206a9c81e0a58du, 0x9272dcffeb9130a0u},
    {"1234567", 0x28fdaf8d5ac1f632u, 0xc2ba24cf52a72563u},
    {"12345678", 0xcb636da463881b70u, 0x228f8bd8a259ac86u},
    {"0123456789", 0x14547c30707200b0u, 0x637301dd1eb8e203u},
    {"é-ü", 0x0a65007aeaa768f6u, 0x6178a8873d420e11u},
    {"0123456789abcdef", 0x2235ae9eaec4ac4eu, 0x3fae795bfdc51959u},
    {"6f1c2a9e-0b7d-4c55-9a31-d2e8f4a7b610", 0x039e96d3282c8bdeu, 0x7250c7553ea6aef2u},
};

static void the_keyed_hash_is_siphash(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof vectors / sizeof vectors[0]; i++) {
        str_hash_seed(key);
        assert_int_equal(str_hash(str_of(vectors[i].text)), vectors[i].keyed);
        str_hash_seed(other_key);
        assert_int_not_equal(str_hash(str_of(vectors[i].text)), vectors[i].keyed);
    }
}

static void the_stable_hash_keeps_its_released_values(void **state)
{
    (void)state;
    str_hash_seed(key);
    for (size_t i = 0; i < sizeof vectors / sizeof vectors[0]; i++)
        assert_int_equal(str_hash_stable(str_of(vectors[i].text)), vectors[i].stable);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_keyed_hash_is_siphash),
        cmocka_unit_test(the_stable_hash_keeps_its_released_values),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
