/* What was issued under a wrong clock works once the clock is right. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "controlplane/keys/account_keys.h"
#include "controlplane/keys/pki.h"
#include "lib/port/credentials.h"
#include "lib/port/file.h"
#include "lib/port/tls.h"

static const int64_t year_s = 365 * 24 * 3600;
static struct pki_ca ca;
static struct crypto_key *key; /* of both ends */
static struct err err;

static struct tls_context *context(bool server, struct str cert_pem)
{
    CLEANUP_BUF struct buf key_pem;
    struct tls_context *c = NULL;
    buf_init(&key_pem, 4096);
    assert_int_equal(crypto_key_private_pem(key, &key_pem), 0);
    const struct tls_config config = {.server = server,
                                      .library = server ? TLS_OPENSSL : TLS_MBEDTLS,
                                      .cert_chain_pem = cert_pem,
                                      .key_pem = buf_str(&key_pem),
                                      .trust_pem = buf_str(&ca.cert_pem),
                                      .peer = TLS_PEER_REQUIRED};
    assert_int_equal(tls_context_new(&config, &c, &err), 0);
    return c;
}

static int advance(struct tls *t, int rc, struct tls *peer)
{
    rc = rc == -E_AGAIN ? tls_handshake(t, &err) : rc;
    if (buf_len(tls_output(t)))
        assert_int_equal(tls_feed(peer, buf_str(tls_output(t))), 0);
    buf_clear(tls_output(t));
    return rc;
}

static void issue(enum keys_profile profile, int64_t now_s, struct buf *pem)
{
    const struct pki_subject subject = {"n1", &(struct machine_net){.addr_count = 0},
                                        .endpoint = "", .cluster = &cluster_net_default};
    buf_init(pem, 4096);
    assert_int_equal(pki_issue(&ca, profile, &subject, key, now_s, pem, NULL, &err), 0);
}

/* Do this client and an API server, whose certificate was issued five years ahead, connect today?
 */
static bool connects(struct str client_pem)
{
    CLEANUP_BUF struct buf server_pem;
    struct tls *client, *server;
    int client_rc = -E_AGAIN, server_rc = -E_AGAIN;
    issue(KEYS_FRONT_SERVING, time(NULL) + 5 * year_s, &server_pem);
    struct tls_context *c = context(false, client_pem), *s = context(true, buf_str(&server_pem));
    assert_int_equal(tls_new(c, "localhost", &client), 0);
    assert_int_equal(tls_new(s, NULL, &server), 0);
    for (int i = 0; i < 10; i++) {
        client_rc = advance(client, client_rc, server);
        server_rc = advance(server, server_rc, client);
    }
    tls_free(client);
    tls_free(server);
    tls_context_free(c);
    tls_context_free(s);
    return client_rc == 0 && server_rc == 0;
}

static bool connects_as(const char *group, int64_t from_s, int64_t until_s)
{
    CLEANUP_BUF struct buf pem;
    const struct cert_profile p = {.common_name = "system:node:n1",
                                   .orgs = {group},
                                   .org_count = 1,
                                   .use = CERT_USE_CLIENT,
                                   .not_before_s = time(NULL) + from_s,
                                   .not_after_s = time(NULL) + until_s};
    buf_init(&pem, 4096);
    assert_int_equal(cert_issue(&p, key, ca.key, buf_str(&ca.cert_pem), &pem, &err), 0);
    return connects(buf_str(&pem));
}

static void certificates_issued_ahead_are_accepted(void **state)
{
    CLEANUP_BUF struct buf pem;
    (void)state;
    issue(KEYS_KUBELET_CLIENT, time(NULL) + 5 * year_s, &pem);
    assert_true(connects(buf_str(&pem)));
}

static void only_a_node_may_present_a_future_certificate(void **state)
{
    (void)state;
    assert_true(connects_as("system:nodes", year_s, 2 * year_s));
    assert_true(connects_as("keelson:dns", year_s, 2 * year_s));
    assert_false(connects_as("system:masters", year_s, 2 * year_s));
    assert_false(connects_as("system:nodes", -2 * year_s, -year_s));
}

static bool connects_requested(int64_t ahead_s, int64_t life_s)
{
    CLEANUP_BUF struct buf request, pem;
    buf_init(&request, 4096);
    buf_init(&pem, 4096);
    assert_int_equal(csr_make(&(struct cert_profile){.common_name = "ann"}, key, &request, &err),
                     0);
    assert_int_equal(pki_grant(&ca, KEYS_SIGNER_CLIENT, buf_str(&request),
                               KEYS_USAGE_SIGNATURE | KEYS_USAGE_CLIENT, life_s,
                               time(NULL) + ahead_s, &pem, &err),
                     0);
    return connects(buf_str(&pem));
}

static void a_requested_certificate_may_be_ahead_by_its_lifetime(void **state)
{
    (void)state;
    assert_true(connects_requested(7200, year_s));
    assert_false(connects_requested(7200, 600));
    assert_false(connects_as("keelson:admins", 7200, year_s)); /* its signer has chosen the start */
}

static bool was_requested(const struct buf *pem)
{
    struct cert_info info;
    assert_int_equal(cert_parse(buf_str(pem), &info, &err), 0);
    return certificate_was_requested(info.not_before_s, info.issued_s);
}

/* The owner's CA may be seconds old when the first nodes get their certificates. */
static void requested_certificates_differ_from_own_ones_at_any_time(void **state)
{
    static const int64_t ca_ages_s[] = {-3600, 0, 299, 300, 301, 3600};
    const struct cert_profile node = {
        .common_name = "system:node:n1", .orgs = {"system:nodes"}, .org_count = 1};
    CLEANUP_BUF struct buf request;
    struct cert_info info;
    (void)state;
    buf_init(&request, 4096);
    assert_int_equal(csr_make(&node, key, &request, &err), 0);
    assert_int_equal(cert_parse(buf_str(&ca.cert_pem), &info, &err), 0);
    for (size_t i = 0; i < sizeof ca_ages_s / sizeof ca_ages_s[0]; i++) {
        const int64_t now_s = info.not_before_s + ca_ages_s[i];
        CLEANUP_BUF struct buf own, granted;
        issue(KEYS_NODE_CLIENT, now_s, &own);
        buf_init(&granted, 4096);
        assert_int_equal(pki_grant(&ca, KEYS_SIGNER_CLIENT_KUBELET, buf_str(&request),
                                   KEYS_USAGE_SIGNATURE | KEYS_USAGE_CLIENT, year_s, now_s,
                                   &granted, &err),
                         0);
        assert_false(was_requested(&own));
        assert_true(was_requested(&granted));
    }
}

static void a_ca_made_in_1970_has_not_expired(void **state)
{
    struct pki_ca old;
    struct cert_info info;
    (void)state;
    assert_int_equal(pki_ca_make_backdated("old", 0, &old, &err), 0);
    assert_int_equal(cert_parse(buf_str(&old.cert_pem), &info, &err), 0);
    assert_true(info.not_after_s > 1793491200 + 19 * year_s);
    pki_ca_done(&old);
}

static void a_signing_key_made_ahead_is_rotated_on_time(void **state)
{
    char path[] = "/tmp/wrong-clock-XXXXXX";
    const int64_t now_s = 1800000000;
    struct account_keys keys;
    int dir_fd;
    (void)state;
    assert_int_equal(file_open_dir(FILE_HERE, mkdtemp(path), &dir_fd, &err), 0);
    assert_int_equal(account_keys_open(&keys, dir_fd, now_s + 5 * year_s, &err), 0);
    assert_int_equal(account_keys_turn(&keys, dir_fd, now_s, &err), 1);
    assert_null(keys.before);
    assert_int_equal(account_keys_turn(&keys, dir_fd, now_s + year_s / 4, &err), 1);
    assert_non_null(keys.before);
    account_keys_done(&keys);
    unlinkat(dir_fd, "sa.key", 0);
    unlinkat(dir_fd, "sa.old", 0);
    close(dir_fd);
    rmdir(path);
}

static int make_ca_ahead(void **state)
{
    (void)state;
    return pki_ca_make_backdated("test", time(NULL) + 5 * year_s, &ca, &err) < 0 ||
           crypto_key_generate(&key, &err) < 0;
}

static int free_ca(void **state)
{
    (void)state;
    pki_ca_done(&ca);
    crypto_key_free(key);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(certificates_issued_ahead_are_accepted),
        cmocka_unit_test(only_a_node_may_present_a_future_certificate),
        cmocka_unit_test(a_requested_certificate_may_be_ahead_by_its_lifetime),
        cmocka_unit_test(requested_certificates_differ_from_own_ones_at_any_time),
        cmocka_unit_test(a_ca_made_in_1970_has_not_expired),
        cmocka_unit_test(a_signing_key_made_ahead_is_rotated_on_time),
    };
    return cmocka_run_group_tests(tests, make_ca_ahead, free_ca);
}
