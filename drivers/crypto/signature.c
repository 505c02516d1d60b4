/* See lib/port/signature.h. */
#include "lib/port/signature.h"

#include <openssl/pem.h>

#include "drivers/crypto/openssl_util.h"

/* The algorithm and the curve of a SubjectPublicKeyInfo, and the tag of an uncompressed point. */
#define P256_PREFIX "-----BEGIN PUBLIC KEY-----\nMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE"

enum { RSA_MIN_BITS = 2048 };

static const struct algorithm {
    const char *key_type;
    int key_bits; /* 0: any */
    enum signature_scheme scheme;
    const char *digest;
} algorithms[] = {
    {"EC", 384, SCHEME_DEFAULT, "SHA384"},   {"EC", 521, SCHEME_DEFAULT, "SHA512"},
    {"EC", 0, SCHEME_DEFAULT, "SHA256"},     {"EC", 384, SCHEME_ECDSA_RAW, "SHA384"},
    {"EC", 521, SCHEME_ECDSA_RAW, "SHA512"}, {"EC", 0, SCHEME_ECDSA_RAW, "SHA256"},
    {"RSA", 0, SCHEME_DEFAULT, "SHA256"},    {"RSA", 0, SCHEME_PSS, "SHA256"},
    {"ED25519", 0, SCHEME_ED25519PH, NULL},  {"ED25519", 0, SCHEME_DEFAULT, NULL},
};

/* NULL: malformed, or of another type. */
static EVP_PKEY *read_key(struct str pem)
{
    EVP_PKEY *key = openssl_read_public_key(pem);
    ERR_clear_error();
    if (key && (EVP_PKEY_is_a(key, "EC") || EVP_PKEY_is_a(key, "ED25519") ||
                (EVP_PKEY_is_a(key, "RSA") && EVP_PKEY_get_bits(key) >= RSA_MIN_BITS)))
        return key;
    EVP_PKEY_free(key);
    return NULL;
}

/* Nearly every keelson.yaml has such a key, and starting OpenSSL would slow down each boot. */
static bool is_public_p256(struct str pem)
{
    struct crypto_key *key;
    if (!str_starts(pem, STR(P256_PREFIX)) || str_find(pem, STR("PRIVATE KEY")) >= 0 ||
        crypto_key_parse(pem, &key, &(struct err){0}) < 0)
        return false;
    crypto_key_free(key);
    return true;
}

bool signature_key_ok(struct str key_pem)
{
    if (is_public_p256(key_pem))
        return true;
    EVP_PKEY *key = read_key(key_pem);
    const bool ok = key != NULL;
    EVP_PKEY_free(key);
    return ok;
}

bool signature_public_key(struct str pem, struct buf *out)
{
    EVP_PKEY *key = openssl_read_private_key(pem);
    BIO *memory = BIO_new(BIO_s_mem());
    char *text = NULL;
    if (!key)
        key = openssl_read_public_key(pem);
    const long n =
        key && memory && PEM_write_bio_PUBKEY(memory, key) ? BIO_get_mem_data(memory, &text) : 0;
    const bool ok = n > 0 && signature_key_ok(str_make(text, (size_t)n));
    if (ok)
        buf_append(out, text, (size_t)n);
    BIO_free(memory);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return ok && !out->failed;
}

bool signature_verify(struct str key_pem, struct str message, struct str signature)
{
    EVP_PKEY *key = read_key(key_pem);
    bool valid = false;
    for (size_t i = 0; key && !valid && i < sizeof algorithms / sizeof algorithms[0]; i++) {
        const struct algorithm *a = &algorithms[i];
        valid = EVP_PKEY_is_a(key, a->key_type) &&
                (!a->key_bits || a->key_bits == EVP_PKEY_get_bits(key)) &&
                openssl_verify(key, a->scheme, a->digest, message, signature);
    }
    EVP_PKEY_free(key);
    return valid;
}
