/* NOTIFICATION codes for malformed BGP messages (RFC 4271, 6). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/bgp/message.h"

/* hex: from the length on. No beginning of a message may be taken for a whole one. */
static int read_hex(const char *hex, struct bgp_message *m)
{
    char bytes[128];
    const size_t size = 16 + strlen(hex) / 2;
    memset(bytes, 0xff, 16);
    assert_int_equal(hex_decode(bytes + 16, size - 16, str_of(hex)), 0);
    for (size_t n = 0; n < size; n++)
        assert_true(bgp_read(str_make(bytes, n), m) <= 0);
    return bgp_read(str_make(bytes, size), m);
}

static void errors_have_their_codes(void **state)
{
    static const struct {
        const char *hex;
        unsigned error;
    } cases[] = {
        {"001204", 0x102},
        {"00140400", 0x102},
        {"100102", 0x102},
        {"001309", 0x103},
        {"001d0103fde8005a0a00000100", 0x201},
        {"001d0104fde8005a0000000000", 0x203},
        {"001f0104fde8005a0a000001020100", 0x204},
        {"001d0104fde800020a00000100", 0x206},
        {"001d0104fde8005a0a00000101", 0x200},
        {"00220104fde8005a0a000001050203410100", 0x200},
        {"00170200010000", 0x301},
        {"00170200000001", 0x301},
    };
    struct bgp_message m;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        if (read_hex(cases[i].hex, &m) != -E_SYNTAX || m.notification.error != cases[i].error)
            fail_msg("%s: %x", cases[i].hex, m.notification.error);
    assert_int_equal(bgp_read(STR("HTTP/1.1 400 Bad Request"), &m), -E_SYNTAX);
    assert_int_equal(m.notification.error, 0x101);
}

static void the_oldest_and_the_newest_open_are_read(void **state)
{
    struct bgp_message m;
    (void)state;
    assert_int_equal(read_hex("001d0104fde800000a00000100", &m), 29);
    assert_true(m.open.as == 65000 && m.open.families == BGP_IPV4 && !m.open.four_byte_as);
    /* Long parameters: IPv6 alone, a capability that we do not know, a long AS number. */
    assert_int_equal(
        read_hex("003101045ba0005a0a000001ffff001102000e01040002000163004104fa56ea01", &m), 49);
    assert_true(m.open.as == 4200000001 && m.open.families == BGP_IPV6);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(errors_have_their_codes),
                                       cmocka_unit_test(the_oldest_and_the_newest_open_are_read)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
