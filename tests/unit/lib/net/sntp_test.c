/* SNTP responses: which ones count, and what time they tell. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/net/sntp.h"

static const uint64_t nonce = 0x1122334455667788;
static const int64_t second_ns = 1000000000;

/* Received at 0xf45f7280 s, sent half a second later. */
static struct str response(unsigned char m[SNTP_BYTES])
{
    unsigned char request[SNTP_BYTES];
    sntp_request(nonce, request);
    memset(m, 0, SNTP_BYTES);
    m[0] = 0x24;
    m[1] = 1;
    memcpy(m + 24, request + 40, 8);
    memcpy(m + 32, "\xf4\x5f\x72\x80\0\0\0\0\xf4\x5f\x72\x80\x80\0\0\0", 16);
    return str_make(m, SNTP_BYTES);
}

static void only_a_synchronized_server_tells_the_time(void **state)
{
    static const struct {
        unsigned char first, stratum;
        const char *kiss;
        int expected; /* enum sntp_status, or the error */
    } cases[] = {
        {0x24, 1, "", SNTP_OK},
        {0x1c, 15, "", SNTP_OK},
        {0x24, 16, "", SNTP_UNSYNCHRONIZED},
        {0xe4, 1, "", SNTP_UNSYNCHRONIZED},
        {0x24, 0, "RATE", SNTP_RATE},
        {0xe4, 0, "DENY", SNTP_DENY},
        {0x24, 0, "RSTR", SNTP_DENY},
        {0x24, 0, "INIT", SNTP_UNSYNCHRONIZED},
        {0x23, 1, "", -E_SYNTAX}, /* a request */
        {0x25, 1, "", -E_SYNTAX}, /* a broadcast */
    };
    unsigned char m[SNTP_BYTES];
    struct sntp_response r;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct str bytes = response(m);
        m[0] = cases[i].first;
        m[1] = cases[i].stratum;
        memcpy(m + 12, cases[i].kiss, strlen(cases[i].kiss));
        int rc = sntp_parse(bytes, nonce, 0, &r);
        assert_int_equal(rc < 0 ? rc : (int)r.status, cases[i].expected);
    }
    assert_int_equal(sntp_parse(response(m), nonce + 1, 0, &r), -E_SYNTAX);
    assert_int_equal(sntp_parse(str_make(m, SNTP_BYTES - 1), nonce, 0, &r), -E_SYNTAX);
}

static void half_of_the_network_delay_is_added(void **state)
{
    const int64_t sent_ns = (0xf45f7280LL - 2208988800) * second_ns + second_ns / 2;
    unsigned char m[SNTP_BYTES];
    struct sntp_response r;
    struct str bytes = response(m);
    (void)state;
    assert_int_equal(sntp_parse(bytes, nonce, 5 * second_ns / 2, &r), 0);
    assert_int_equal(r.time_ns, sent_ns + second_ns);
    assert_int_equal(r.error_ns, second_ns);
    memset(m + 32, 0, 8); /* no receive timestamp */
    assert_int_equal(sntp_parse(bytes, nonce, 4 * second_ns, &r), 0);
    assert_int_equal(r.time_ns, sent_ns + 2 * second_ns);
}

static void timestamps_wrap_in_2036(void **state)
{
    unsigned char m[SNTP_BYTES];
    struct sntp_response r;
    struct str bytes = response(m);
    (void)state;
    memcpy(m + 32, "\xff\xff\xff\xff\0\0\0\0\0\0\0\x01\0\0\0\0", 16);
    assert_int_equal(sntp_parse(bytes, nonce, 2 * second_ns, &r), 0);
    assert_int_equal(r.time_ns, 2085978497 * second_ns);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_synchronized_server_tells_the_time),
        cmocka_unit_test(half_of_the_network_delay_is_added),
        cmocka_unit_test(timestamps_wrap_in_2036),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
