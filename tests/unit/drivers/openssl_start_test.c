/* The cluster's own keys and certificates do not start OpenSSL's providers, which would cost each
 * process of an idle node memory for good. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <openssl/crypto.h>
#include <stdlib.h>

#include "lib/port/signature.h"
#include "lib/port/tls.h"

enum { PEM_BYTES = 4096 };

static long live_allocations;

static void *resize(void *p, size_t n, const char *file, int line)
{
    (void)file, (void)line;
    live_allocations += (n != 0) - (p != NULL);
    if (n)
        return realloc(p, n);
    free(p);
    return NULL;
}

static void *allocate(size_t n, const char *file, int line)
{
    return resize(NULL, n, file, line);
}

static void release(void *p, const char *file, int line)
{
    resize(p, 0, file, line);
}

static void own_credentials_leave_no_memory_in_openssl(void **state)
{
    const struct cert_profile authority = {.common_name = "ca", .use = CERT_USE_CA};
    const struct cert_profile node = {.common_name = "system:node:a",
                                      .orgs = {"system:nodes"},
                                      .org_count = 1,
                                      .dns = {"a"},
                                      .dns_count = 1,
                                      .ips = {{.family = 4}},
                                      .ip_count = 1,
                                      .use = CERT_USE_CLIENT};
    struct buf ca CLEANUP_BUF, cert CLEANUP_BUF, private CLEANUP_BUF, public CLEANUP_BUF;
    struct crypto_key *made, *key;
    struct cert_info info;
    struct cert_outline outline;
    struct tls_context *ctx;
    (void)state;
    buf_init(&ca, PEM_BYTES);
    buf_init(&cert, PEM_BYTES);
    buf_init(&private, PEM_BYTES);
    buf_init(&public, PEM_BYTES);
    assert_int_equal(crypto_key_generate(&made, NULL), 0);
    assert_int_equal(crypto_key_private_pem(made, &private), 0);
    assert_int_equal(crypto_key_public_pem(made, &public), 0);
    assert_int_equal(crypto_key_parse(buf_str(&private), &key, NULL), 0);
    assert_int_equal(cert_issue(&authority, key, key, STR(""), &ca, NULL), 0);
    assert_int_equal(cert_issue(&node, key, key, buf_str(&ca), &cert, NULL), 0);
    assert_int_equal(cert_parse(buf_str(&cert), &info, NULL), 0);
    assert_true(cert_is_of_key(buf_str(&cert), key) && signature_key_ok(buf_str(&public)));
    const struct tls_config config = {.library = TLS_MBEDTLS,
                                      .cert_chain_pem = buf_str(&cert),
                                      .key_pem = buf_str(&private),
                                      .trust_pem = buf_str(&ca)};
    assert_int_equal(tls_context_new(&config, &ctx, NULL), 0);
    assert_int_equal(live_allocations, 0);

    assert_int_equal(cert_outline(buf_str(&cert), &outline), 0); /* which does start them */
    assert_true(live_allocations > 0);
    tls_context_free(ctx);
    crypto_key_free(made);
    crypto_key_free(key);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(own_credentials_leave_no_memory_in_openssl),
    };
    return !CRYPTO_set_mem_functions(allocate, resize, release) ||
           cmocka_run_group_tests(tests, NULL, NULL);
}
