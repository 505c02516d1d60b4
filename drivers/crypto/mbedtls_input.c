/*
 * The only calls of mbedTLS's parsers; tests/lint/layering_lint rejects others. They get
 *
 *   - a P-256 key in which all but the numbers is constant, or a key that OpenSSL has written;
 *   - a certificate that OpenSSL has parsed and found to be of the cluster's own form.
 *
 * Only the keys that OpenSSL must write start its providers.
 */
#include <openssl/core_names.h>

#include "drivers/crypto/cert_fields.h"
#include "drivers/crypto/crypto_int.h"
#include "drivers/crypto/openssl_util.h"
#include "lib/codec/pem.h"

#define P256_OID       "\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07"
#define P256_ALGORITHM "\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01" P256_OID
#define POINT_HEAD     "\x03\x42\x00\x04"
#define SCALAR_HEAD    "\x02\x01\x01\x04\x20"

enum { SCALAR_BYTES = 32, POINT_BYTES = 64, KEY_ARENA_BYTES = 256 * 1024 };

/* head | scalar | middle | point */
static bool has_layout(struct str der, struct str head, size_t scalar_bytes, struct str middle)
{
    return der.n == head.n + scalar_bytes + middle.n + POINT_BYTES && str_starts(der, head) &&
           str_ends(str_make(der.p, der.n - POINT_BYTES), middle);
}

static bool is_public_p256(struct str der)
{
    return has_layout(der, STR("\x30\x59" P256_ALGORITHM), 0, STR(POINT_HEAD));
}

/* SEC 1 or PKCS #8. */
static bool is_private_p256(struct str der)
{
    return has_layout(der, STR("\x30\x77" SCALAR_HEAD), SCALAR_BYTES,
                      STR("\xa0\x0a" P256_OID "\xa1\x44" POINT_HEAD)) ||
           has_layout(der,
                      STR("\x30\x81\x87\x02\x01\x00" P256_ALGORITHM "\x04\x6d\x30\x6b" SCALAR_HEAD),
                      SCALAR_BYTES, STR("\xa1\x44" POINT_HEAD));
}

static int load_key(struct str der, bool private, struct crypto_key **ret_key, struct err *err)
{
    struct crypto_key *k = crypto_key_new();
    if (!k)
        return err_set(err, E_NOMEM, "key: out of memory");
    const int rc = private ? WITH_RNG(mbedtls_pk_parse_key, &k->pk, bytes_of(der), der.n, NULL, 0)
                           : mbedtls_pk_parse_public_key(&k->pk, bytes_of(der), der.n);
    if (rc) {
        crypto_key_free(k);
        return crypto_failed(err, rc, "reading a key");
    }
    *ret_key = k;
    return 0;
}

static bool make_canonical(EVP_PKEY *key)
{
    if (EVP_PKEY_is_a(key, "RSA"))
        return true;
    return EVP_PKEY_is_a(key, "EC") &&
           EVP_PKEY_set_utf8_string_param(key, OSSL_PKEY_PARAM_EC_ENCODING,
                                          OSSL_PKEY_EC_ENCODING_GROUP) &&
           EVP_PKEY_set_utf8_string_param(key, OSSL_PKEY_PARAM_EC_POINT_CONVERSION_FORMAT,
                                          OSSL_PKEY_EC_POINT_CONVERSION_FORMAT_UNCOMPRESSED);
}

/* Takes the key over, which is NULL if OpenSSL refused it. */
static int convert_key(EVP_PKEY *key, bool private, struct crypto_key **ret_key, struct err *err)
{
    unsigned char *der = NULL;
    int n = 0;
    if (key && make_canonical(key))
        n = private ? i2d_PrivateKey(key, &der) : i2d_PUBKEY(key, &der);
    EVP_PKEY_free(key);
    if (n <= 0)
        return openssl_failed(err, E_BAD_REQUEST,
                              "reading a key: it is malformed, encrypted, or neither EC nor RSA");
    ERR_clear_error();
    const int rc = load_key(str_make(der, (size_t)n), private, ret_key, err);
    OPENSSL_clear_free(der, (size_t)n);
    return rc;
}

int crypto_key_parse(struct str pem, struct crypto_key **ret_key, struct err *err)
{
    const bool private = str_find(pem, STR("PRIVATE KEY")) >= 0;
    CLEANUP_ARENA struct arena a;
    struct pem_block block;
    struct str rest = pem, der = STR("");
    int rc = 0;
    arena_init(&a, KEY_ARENA_BYTES);
    while (rc == 0 && !der.n && pem_next(&rest, &block, NULL) == 0)
        if (str_ends(block.label, private ? STR("PRIVATE KEY") : STR("PUBLIC KEY")))
            rc = pem_decode(&a, &block, &der);
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "key: out of memory");
    const unsigned char *at = bytes_of(der);
    if (private ? is_private_p256(der) : is_public_p256(der))
        rc = load_key(der, private, ret_key, err);
    else if (private && der.n) /* OpenSSL's PEM reader refuses blank lines */
        rc = convert_key(d2i_AutoPrivateKey(NULL, &at, (long)der.n), true, ret_key, err);
    else
        rc = convert_key(private ? openssl_read_private_key(pem) : openssl_read_public_key(pem),
                         private, ret_key, err);
    if (der.n)
        mem_wipe((void *)der.p, der.n);
    return rc;
}

int crypto_key_public_parse_der(struct str der, struct crypto_key **ret_key, struct err *err)
{
    const unsigned char *at = bytes_of(der);
    return is_public_p256(der)
               ? load_key(der, false, ret_key, err)
               : convert_key(d2i_PUBKEY(NULL, &at, (long)der.n), false, ret_key, err);
}

int crypto_load_certificates(struct str pem_or_der, mbedtls_x509_crt *chain, struct err *err)
{
    CLEANUP_CERT_FIELDS struct cert_fields c = {0};
    int rc;
    crypto_setup();
    while ((rc = cert_fields_next(&pem_or_der, &c, NULL)) == 0) {
        if (!is_public_p256(c.key_der) || !cert_fields_are_plain(&c))
            break;
        const int code = mbedtls_x509_crt_parse_der(chain, bytes_of(c.der), c.der.n);
        if (code) {
            rc = crypto_failed(NULL, code, "");
            break;
        }
    }
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "certificate: out of memory");
    return rc == -E_EOF && chain->raw.len ? 0 : -E_UNSUPPORTED;
}
