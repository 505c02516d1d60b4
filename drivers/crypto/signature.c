/* See port/signature.h. */
#include "port/signature.h"

#include "drivers/crypto/openssl_util.h"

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

bool signature_key_ok(struct str key_pem)
{
    EVP_PKEY *key = read_key(key_pem);
    const bool ok = key != NULL;
    EVP_PKEY_free(key);
    return ok;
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
