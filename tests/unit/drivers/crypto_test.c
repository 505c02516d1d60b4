/* Digests, signatures, certificate requests and pod keys. The test signs and verifies with
 * OpenSSL's own interface, as the peers of a cluster do. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <time.h>
#include <unistd.h>

#include "drivers/crypto/openssl_util.h"
#include "lib/port/hash/sha512.h"
#include "lib/port/pod_key.h"
#include "lib/port/signature.h"

enum { TEXT_BYTES = 16384, SIGNATURE_BYTES = 1024, DAY_S = 86400 };
#define MESSAGE STR("header.payload")

static EVP_PKEY *rsa, *p256, *p384, *p521, *ed25519;

struct bytes {
    unsigned char p[TEXT_BYTES];
    size_t n;
};

static struct str str_of_bytes(const struct bytes *b)
{
    return str_make(b->p, b->n);
}

static struct bytes drain(BIO *bio)
{
    struct bytes b = {0};
    assert_int_equal(BIO_read_ex(bio, b.p, sizeof b.p, &b.n), 1);
    BIO_free(bio);
    return b;
}

static struct bytes public_pem(EVP_PKEY *key)
{
    BIO *out = BIO_new(BIO_s_mem());
    assert_int_equal(PEM_write_bio_PUBKEY(out, key), 1);
    return drain(out);
}

static struct bytes private_pem(EVP_PKEY *key)
{
    BIO *out = BIO_new(BIO_s_mem());
    assert_int_equal(PEM_write_bio_PrivateKey(out, key, NULL, NULL, 0, NULL, NULL), 1);
    return drain(out);
}

/* option and value: a parameter of the signature, or NULL. */
static struct bytes sign(EVP_PKEY *key, const char *digest, const char *option, const char *value)
{
    struct bytes b = {.n = SIGNATURE_BYTES};
    OSSL_PARAM params[] = {OSSL_PARAM_END, OSSL_PARAM_END};
    if (option)
        params[0] = OSSL_PARAM_construct_utf8_string(option, (char *)value, 0);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    assert_int_equal(EVP_DigestSignInit_ex(ctx, NULL, digest, NULL, NULL, key, params), 1);
    assert_int_equal(EVP_DigestSign(ctx, b.p, &b.n, bytes_of(MESSAGE), MESSAGE.n), 1);
    EVP_MD_CTX_free(ctx);
    return b;
}

static struct bytes sign_raw(EVP_PKEY *key, const char *digest)
{
    struct bytes der = sign(key, digest, NULL, NULL), raw = {0};
    const int half = (EVP_PKEY_get_bits(key) + 7) / 8;
    const unsigned char *at = der.p;
    ECDSA_SIG *pair = d2i_ECDSA_SIG(NULL, &at, (long)der.n);
    raw.n = (size_t)BN_bn2binpad(ECDSA_SIG_get0_r(pair), raw.p, half);
    raw.n += (size_t)BN_bn2binpad(ECDSA_SIG_get0_s(pair), raw.p + half, half);
    ECDSA_SIG_free(pair);
    return raw;
}

static void assert_hex(const uint8_t *digest, size_t n, const char *expected)
{
    char hex[2 * SHA512_BYTES + 1];
    hex_encode(hex, digest, n);
    assert_string_equal(hex, expected);
}

/* FIPS 180-2, appendices A to C. */
static void digests_match_the_standard(void **state)
{
    uint8_t digest[SHA512_BYTES];
    struct sha256 narrow;
    struct sha512 wide;
    (void)state;
    sha1_of(STR("abc"), digest);
    assert_hex(digest, 20, "a9993e364706816aba3e25717850c26c9cd0d89d");
    sha256_init(&narrow);
    sha512_init(&wide);
    for (int i = 0; i < 1000 * 1000 / 25; i++) {
        sha256_update(&narrow, "aaaaaaaaaaaaaaaaaaaaaaaaa", 25);
        sha512_update(&wide, "aaaaaaaaaaaaaaaaaaaaaaaaa", 25);
    }
    sha256_final(&narrow, digest);
    assert_hex(digest, SHA256_BYTES,
               "cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0");
    sha512_final(&wide, digest);
    assert_hex(digest, SHA512_BYTES,
               "e718483d0ce769644e2e42c7bc15b4638e1f98b13b2044285632a803afa973eb"
               "de0ff244877ea60a4cb0432ce577c31beb009c5c2c49aa2e4eadb217ad8cc09b");
}

/* ---- signatures ---- */

static bool image_signature_valid(EVP_PKEY *key, struct bytes signature)
{
    const struct bytes pem = public_pem(key);
    assert_true(signature_key_ok(str_of_bytes(&pem)));
    assert_false(signature_verify(str_of_bytes(&pem), STR("other"), str_of_bytes(&signature)));
    assert_false(signature_verify(str_of_bytes(&pem), MESSAGE, STR("")));
    return signature_verify(str_of_bytes(&pem), MESSAGE, str_of_bytes(&signature));
}

static void image_signatures_verify_as_sigstore_makes_them(void **state)
{
    (void)state;
    assert_true(image_signature_valid(p256, sign(p256, "SHA256", NULL, NULL)));
    assert_true(image_signature_valid(p384, sign(p384, "SHA384", NULL, NULL)));
    assert_true(image_signature_valid(p384, sign(p384, "SHA256", NULL, NULL)));
    assert_true(image_signature_valid(p521, sign(p521, "SHA512", NULL, NULL)));
    assert_true(image_signature_valid(p521, sign(p521, "SHA256", NULL, NULL)));
    assert_true(image_signature_valid(p384, sign_raw(p384, "SHA384")));
    assert_true(image_signature_valid(rsa, sign(rsa, "SHA256", NULL, NULL)));
    assert_true(image_signature_valid(rsa, sign(rsa, "SHA256", "pad-mode", "pss")));
    assert_true(image_signature_valid(ed25519, sign(ed25519, NULL, NULL, NULL)));
    assert_true(image_signature_valid(ed25519, sign(ed25519, NULL, "instance", "Ed25519ph")));
    assert_false(image_signature_valid(p256, sign(p256, "SHA1", NULL, NULL)));
    assert_false(image_signature_valid(p256, sign(p384, "SHA256", NULL, NULL)));
    assert_int_equal(ERR_peek_error(), 0);
}

static void weak_and_malformed_keys_are_refused(void **state)
{
    EVP_PKEY *weak = EVP_PKEY_Q_keygen(NULL, NULL, "RSA", (size_t)1024);
    const struct bytes pem = public_pem(weak), secret = private_pem(p256);
    struct crypto_jwk *jwk;
    struct crypto_key *key;
    struct err err = {0};
    char ones[256];
    (void)state;
    memset(ones, 0xff, sizeof ones);
    assert_false(signature_key_ok(str_of_bytes(&pem)));
    assert_false(signature_key_ok(str_of_bytes(&secret)));
    assert_false(signature_key_ok(STR("")));
    assert_int_equal(crypto_jwk_rsa(str_make(ones, 128), STR("\x01\x00\x01"), &jwk), -E_INVALID);
    assert_int_equal(crypto_jwk_rsa(str_make(ones, 256), STR("\x01"), &jwk), -E_INVALID);
    assert_int_equal(crypto_jwk_ec(STR("P-256"), str_make(ones, 32), str_make(ones, 32), &jwk),
                     -E_INVALID);
    assert_int_equal(crypto_jwk_okp(STR("Ed25519"), str_make(ones, 31), &jwk), -E_INVALID);
    assert_int_equal(crypto_key_parse(STR("no key"), &key, &err), -E_BAD_REQUEST);
    assert_string_equal(err.text,
                        "reading a key: it is malformed, encrypted, or neither EC nor RSA");
    assert_int_equal(ERR_peek_error(), 0);
    EVP_PKEY_free(weak);
}

static bool token_valid(const struct crypto_jwk *key, const char *alg, struct bytes signature)
{
    assert_false(crypto_jwk_verify(key, str_of(alg), STR("other"), str_of_bytes(&signature)));
    assert_false(
        crypto_jwk_verify(key, str_of(alg), MESSAGE, str_make(signature.p, signature.n - 2)));
    return crypto_jwk_verify(key, str_of(alg), MESSAGE, str_of_bytes(&signature));
}

static struct crypto_jwk *ec_jwk(EVP_PKEY *key, const char *curve)
{
    struct bytes point = {0};
    struct crypto_jwk *jwk = NULL;
    EVP_PKEY_get_octet_string_param(key, OSSL_PKEY_PARAM_PUB_KEY, point.p, TEXT_BYTES, &point.n);
    const size_t half = point.n / 2;
    assert_int_equal(crypto_jwk_ec(str_of(curve), str_make(point.p + 1, half),
                                   str_make(point.p + 1 + half, half), &jwk),
                     0);
    return jwk;
}

static void tokens_verify_only_with_the_algorithm_of_their_key(void **state)
{
    struct crypto_jwk *jwk = ec_jwk(p384, "P-384");
    struct bytes raw = {.n = TEXT_BYTES};
    BIGNUM *modulus = NULL;
    (void)state;
    assert_true(token_valid(jwk, "ES384", sign_raw(p384, "SHA384")));
    assert_false(token_valid(jwk, "ES256", sign_raw(p384, "SHA256")));
    crypto_jwk_free(jwk);
    jwk = ec_jwk(p521, "P-521");
    assert_true(token_valid(jwk, "ES512", sign_raw(p521, "SHA512")));
    crypto_jwk_free(jwk);
    EVP_PKEY_get_raw_public_key(ed25519, raw.p, &raw.n);
    assert_int_equal(crypto_jwk_okp(STR("Ed25519"), str_of_bytes(&raw), &jwk), 0);
    assert_true(token_valid(jwk, "EdDSA", sign(ed25519, NULL, NULL, NULL)));
    crypto_jwk_free(jwk);
    EVP_PKEY_get_bn_param(rsa, OSSL_PKEY_PARAM_RSA_N, &modulus);
    raw.n = (size_t)BN_bn2bin(modulus, raw.p);
    assert_int_equal(crypto_jwk_rsa(str_of_bytes(&raw), STR("\x01\x00\x01"), &jwk), 0);
    assert_true(token_valid(jwk, "RS256", sign(rsa, "SHA256", NULL, NULL)));
    assert_true(token_valid(jwk, "RS512", sign(rsa, "SHA512", NULL, NULL)));
    assert_true(token_valid(jwk, "PS256", sign(rsa, "SHA256", "pad-mode", "pss")));
    assert_true(token_valid(jwk, "PS384", sign(rsa, "SHA384", "pad-mode", "pss")));
    assert_true(token_valid(jwk, "PS512", sign(rsa, "SHA512", "pad-mode", "pss")));
    assert_false(token_valid(jwk, "PS256", sign(rsa, "SHA256", NULL, NULL)));
    assert_false(token_valid(jwk, "none", sign(rsa, "SHA256", NULL, NULL)));
    crypto_jwk_free(jwk);
    BN_free(modulus);
}

static void own_signatures_verify(void **state)
{
    const struct bytes pem = private_pem(p256);
    struct crypto_jwk *jwk = ec_jwk(p256, "P-256");
    struct bytes signature = {.n = 64};
    struct crypto_key *key;
    (void)state;
    assert_int_equal(crypto_key_parse(str_of_bytes(&pem), &key, NULL), 0);
    assert_int_equal(crypto_sign(key, MESSAGE, signature.p), 0);
    assert_true(token_valid(jwk, "ES256", signature));
    signature.p[5] ^= 1;
    assert_false(token_valid(jwk, "ES256", signature));
    crypto_key_free(key);
    crypto_jwk_free(jwk);
}

/* ---- certificates ---- */

/* attributes: type and value in turn, then NULL. ASCII becomes a PrintableString, as with Go. */
static void set_name(X509_NAME *name, const char *const *attributes)
{
    for (; *attributes; attributes += 2) {
        const unsigned char *value = (const unsigned char *)attributes[1];
        assert_true(X509_NAME_add_entry_by_txt(name, attributes[0], ASN1_PRINTABLE_type(value, -1),
                                               value, -1, -1, 0));
    }
}

static struct bytes request_pem(EVP_PKEY *key, const char *const *subject, const char *names)
{
    X509_REQ *request = X509_REQ_new();
    STACK_OF(X509_EXTENSION) *extensions = sk_X509_EXTENSION_new_null();
    BIO *out = BIO_new(BIO_s_mem());
    set_name(X509_REQ_get_subject_name(request), subject);
    sk_X509_EXTENSION_push(extensions, X509V3_EXT_nconf(NULL, NULL, "subjectAltName", names));
    assert_true(X509_REQ_add_extensions(request, extensions) && X509_REQ_set_pubkey(request, key) &&
                X509_REQ_sign(request, key, key == ed25519 ? NULL : EVP_sha256()) &&
                PEM_write_bio_X509_REQ(out, request));
    sk_X509_EXTENSION_pop_free(extensions, X509_EXTENSION_free);
    X509_REQ_free(request);
    return drain(out);
}

/* With a key identifier that is not derived from the key. */
static struct bytes ca_pem(EVP_PKEY *key, const char *const *subject)
{
    static const char *const extensions[][2] = {{"basicConstraints", "critical,CA:TRUE"},
                                                {"subjectKeyIdentifier", "0102030405"}};
    X509 *ca = X509_new();
    BIO *out = BIO_new(BIO_s_mem());
    set_name(X509_get_subject_name(ca), subject);
    set_name(X509_get_issuer_name(ca), subject);
    for (size_t i = 0; i < 2; i++) {
        X509_EXTENSION *e = X509V3_EXT_nconf(NULL, NULL, extensions[i][0], extensions[i][1]);
        X509_add_ext(ca, e, -1);
        X509_EXTENSION_free(e);
    }
    assert_true(X509_set_version(ca, X509_VERSION_3) && X509_set_pubkey(ca, key) &&
                X509_gmtime_adj(X509_getm_notBefore(ca), -DAY_S) &&
                X509_gmtime_adj(X509_getm_notAfter(ca), DAY_S) &&
                X509_sign(ca, key, key == ed25519 ? NULL : EVP_sha256()) &&
                PEM_write_bio_X509(out, ca));
    X509_free(ca);
    return drain(out);
}

static void assert_issued_by(X509 *cert, struct str issuer_pem)
{
    X509 *ca = openssl_read_cert(issuer_pem);
    const unsigned char *issuer, *subject;
    size_t issuer_n, subject_n;
    X509_NAME_get0_der(X509_get_issuer_name(cert), &issuer, &issuer_n);
    X509_NAME_get0_der(X509_get_subject_name(ca), &subject, &subject_n);
    assert_true(str_eq(str_make(issuer, issuer_n), str_make(subject, subject_n)));
    assert_int_equal(X509_check_issued(ca, cert), X509_V_OK);
    assert_int_equal(X509_verify(cert, X509_get0_pubkey(ca)), 1);
    X509_free(ca);
}

static void assert_granted(EVP_PKEY *key, const char *const *subject, const char *names)
{
    const struct bytes ca = ca_pem(p256, (const char *[]){"O", "Corp", "CN", "Corp CA", NULL});
    const struct bytes ca_key = private_pem(p256), pem = request_pem(key, subject, names);
    const struct csr_grant grant = {true, false, CERT_USE_CLIENT, time(NULL), time(NULL) + DAY_S,
                                    0};
    struct buf out CLEANUP_BUF;
    struct crypto_key *signer;
    buf_init(&out, TEXT_BYTES);
    assert_int_equal(crypto_key_parse(str_of_bytes(&ca_key), &signer, NULL), 0);
    assert_int_equal(csr_issue(str_of_bytes(&pem), &grant, signer, str_of_bytes(&ca), &out, NULL),
                     0);
    X509 *cert = openssl_read_cert(buf_str(&out));
    X509_REQ *request = openssl_read_request(str_of_bytes(&pem));
    assert_issued_by(cert, str_of_bytes(&ca));
    assert_int_equal(X509_NAME_cmp(X509_get_subject_name(cert), X509_REQ_get_subject_name(request)),
                     0);
    assert_int_equal(X509_check_private_key(cert, key), 1);
    assert_int_equal(X509_check_host(cert, "a.test", 0, 0, NULL), 1);
    assert_int_equal(X509_check_ip_asc(cert, "192.0.2.1", 0), strstr(names, "IP") != NULL);
    assert_int_equal(X509_check_email(cert, "a@a.test", 0, 0), strstr(names, "email") != NULL);
    assert_int_equal(X509_get_key_usage(cert), KU_DIGITAL_SIGNATURE);
    assert_int_equal(X509_get_extended_key_usage(cert), XKU_SSL_CLIENT);
    assert_int_equal(X509_check_ca(cert), 0);
    assert_int_equal(ASN1_TIME_cmp_time_t(X509_get0_notAfter(cert), grant.not_after_s), 0);
    X509_REQ_free(request);
    X509_free(cert);
    crypto_key_free(signer);
}

static void certificates_have_what_was_requested(void **state)
{
    const char *const node[] = {"O", "system:nodes", "CN", "system:node:a", NULL};
    (void)state;
    assert_granted(p256, node, "DNS:a.test,IP:192.0.2.1");
    assert_granted(rsa, (const char *[]){"O", "a\\", "CN", "#b, c", NULL}, "DNS:a.test");
    assert_granted(ed25519, node, "DNS:a.test,IP:192.0.2.1");
    assert_granted(p384, (const char *[]){"CN", "a", "O", "b", "O", "c", NULL}, "DNS:a.test");
    assert_granted(p521, (const char *[]){NULL}, "DNS:a.test,email:a@a.test");
}

static void a_changed_request_is_refused(void **state)
{
    static struct csr_info info;
    struct bytes pem = request_pem(p256, (const char *[]){"CN", "a", NULL}, "DNS:a.test");
    X509_REQ *request = openssl_read_request(str_of_bytes(&pem));
    unsigned char *at = pem.p;
    struct err err = {0};
    (void)state;
    pem.n = (size_t)i2d_X509_REQ(request, &at);
    X509_REQ_free(request);
    assert_int_equal(csr_parse(str_of_bytes(&pem), &info, &err), 0);
    pem.p[str_find(str_of_bytes(&pem), STR("a.test"))] = 'b';
    assert_int_equal(csr_parse(str_of_bytes(&pem), &info, &err), -E_INVALID);
    assert_non_null(strstr(err.text, "its signature is invalid"));
}

static void ed25519_certificates_are_read(void **state)
{
    const struct bytes cert = ca_pem(ed25519, (const char *[]){"CN", "a", NULL});
    const struct bytes key = private_pem(ed25519), other = private_pem(p256);
    struct cert_outline outline;
    (void)state;
    assert_int_equal(cert_outline(str_of_bytes(&cert), &outline), 0);
    assert_true(outline.is_ca && outline.not_before_s < time(NULL) &&
                outline.not_after_s > time(NULL));
    assert_int_equal(cert_outline(str_of_bytes(&key), &outline), -E_SYNTAX);
    assert_true(cert_matches_key_pem(str_of_bytes(&cert), str_of_bytes(&key)));
    assert_false(cert_matches_key_pem(str_of_bytes(&cert), str_of_bytes(&other)));
}

/* ---- pod keys ---- */

static void assert_pod_key(const char *type, int bits)
{
    struct pod_key *k;
    uint8_t hash[SHA256_BYTES];
    int rc;
    assert_int_equal(pod_key_new(type, &k), 0);
    while ((rc = pod_key_make(k)) == -E_AGAIN)
        usleep(10 * 1000);
    assert_int_equal(rc, 0);
    const unsigned char *at = bytes_of(pod_key_private(k));
    EVP_PKEY *key = d2i_AutoPrivateKey(NULL, &at, (long)pod_key_private(k).n);
    X509_REQ *request = openssl_read_request(pod_key_request(k));
    assert_int_equal(EVP_PKEY_get_bits(key), bits);
    assert_int_equal(X509_REQ_check_private_key(request, key), 1);
    assert_int_equal(csr_public_hash(pod_key_request(k), hash, NULL), 0);
    X509_REQ_free(request);
    EVP_PKEY_free(key);
    pod_key_free(k);
}

static void pod_keys_are_generated_after_cancelled_ones(void **state)
{
    struct pod_key *running, *waiting;
    (void)state;
    assert_int_equal(pod_key_new("RSA4096", &running), 0);
    assert_int_equal(pod_key_new("RSA4096", &waiting), 0);
    assert_true(pod_key_make(running) != -E_INTERNAL && pod_key_make(waiting) != -E_INTERNAL);
    pod_key_free(running);
    pod_key_free(waiting);
    assert_pod_key("RSA3072", 3072);
    assert_pod_key("ECDSAP521", 521);
    assert_pod_key("ED25519", 256);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(digests_match_the_standard),
        cmocka_unit_test(image_signatures_verify_as_sigstore_makes_them),
        cmocka_unit_test(weak_and_malformed_keys_are_refused),
        cmocka_unit_test(tokens_verify_only_with_the_algorithm_of_their_key),
        cmocka_unit_test(own_signatures_verify),
        cmocka_unit_test(certificates_have_what_was_requested),
        cmocka_unit_test(a_changed_request_is_refused),
        cmocka_unit_test(ed25519_certificates_are_read),
        cmocka_unit_test(pod_keys_are_generated_after_cancelled_ones),
    };
    rsa = EVP_PKEY_Q_keygen(NULL, NULL, "RSA", (size_t)2048);
    p256 = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256");
    p384 = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-384");
    p521 = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-521");
    ed25519 = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
