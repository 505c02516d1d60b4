/* When the API server's certificate stays the same, and when it changes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/keys/api_identity.h"

static const int64_t start_s = 240LL * PKI_API_PERIOD_S, day_s = 86400;
static const struct machine_net both = {.addrs = {{.family = 4, .ip = {10, 0, 0, 1}},
                                                  {.family = 4, .ip = {10, 0, 0, 2}}},
                                        .addr_count = 2},
                                swapped = {.addrs = {{.family = 4, .ip = {10, 0, 0, 2}},
                                                     {.family = 4, .ip = {10, 0, 0, 1}}},
                                           .addr_count = 2},
                                one = {.addrs = {{.family = 4, .ip = {10, 0, 0, 1}}},
                                       .addr_count = 1};
static struct err err;

static struct cert_info derive(const struct pki_ca *ca, const struct machine_net *net,
                               int64_t now_s)
{
    const struct pki_subject subject = {"n1", net, .endpoint = "", .cluster = &cluster_net_default};
    CLEANUP_BUF struct buf cert, key;
    struct cert_info info;
    buf_init(&cert, 8192);
    buf_init(&key, 8192);
    assert_int_equal(api_identity_derive(ca, &subject, now_s, &cert, &key, &err), 0);
    assert_true(cert_matches_key_pem(buf_str(&cert), buf_str(&key)));
    assert_int_equal(cert_parse(buf_str(&cert), &info, &err), 0);
    assert_in_range(info.not_after_s - now_s, 275 * day_s, 365 * day_s);
    return info;
}

static void it_is_the_same_within_a_period(void **state)
{
    struct pki_ca ca;
    (void)state;
    assert_int_equal(pki_ca_make("ca", start_s, &ca, &err), 0);
    const struct cert_info first = derive(&ca, &both, start_s),
                           last = derive(&ca, &swapped, start_s + PKI_API_PERIOD_S - 1);
    assert_memory_equal(first.fingerprint, last.fingerprint, SHA256_BYTES);
    pki_ca_done(&ca);
}

static void another_period_address_or_ca_has_another_key(void **state)
{
    struct pki_ca ca, next;
    (void)state;
    assert_int_equal(pki_ca_make("ca", start_s, &ca, &err), 0);
    assert_int_equal(pki_ca_make_successor(&ca, "next", start_s, &next, &err), 0);
    const struct cert_info all[] = {derive(&ca, &both, start_s), derive(&ca, &one, start_s),
                                    derive(&ca, &both, start_s + PKI_API_PERIOD_S),
                                    derive(&next, &both, start_s)};
    for (size_t i = 1; i < sizeof all / sizeof all[0]; i++)
        assert_memory_not_equal(all[0].public_hash, all[i].public_hash, SHA256_BYTES);
    pki_ca_done(&ca);
    pki_ca_done(&next);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_is_the_same_within_a_period),
        cmocka_unit_test(another_period_address_or_ca_has_another_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
