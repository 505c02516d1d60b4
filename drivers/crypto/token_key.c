/* See lib/port/token_key.h. */
#include "lib/port/token_key.h"

#include <openssl/core_names.h>
#include <openssl/ec.h>

#include "drivers/crypto/openssl_util.h"
#include "lib/base/mem.h"

enum { RSA_MIN_BITS = 2048, NUMBER_MAX_BYTES = 1024, ID_BYTES = 48 };

static const struct algorithm {
    const char *name, *digest, *group, *curve; /* no group: RSA */
    int coordinate_bytes;
} algorithms[] = {
    {"RS256", "SHA256", "", "", 0},
    {"ES256", "SHA256", "prime256v1", "P-256", 32},
    {"ES384", "SHA384", "secp384r1", "P-384", 48},
    {"ES512", "SHA512", "secp521r1", "P-521", 66},
};

struct token_key {
    EVP_PKEY *key;
    const struct algorithm *algorithm;
    bool is_private;
    char id[ID_BYTES];
};

static const struct algorithm *algorithm_of(const EVP_PKEY *key)
{
    char group[32];
    if (EVP_PKEY_is_a(key, "RSA"))
        return EVP_PKEY_get_bits(key) >= RSA_MIN_BITS && EVP_PKEY_get_size(key) <= NUMBER_MAX_BYTES
                   ? &algorithms[0]
                   : NULL;
    if (EVP_PKEY_get_group_name(key, group, sizeof group, NULL) != 1)
        return NULL;
    for (size_t i = 1; i < sizeof algorithms / sizeof algorithms[0]; i++)
        if (cstr_eq(group, algorithms[i].group))
            return &algorithms[i];
    return NULL;
}

static bool set_id(struct token_key *k)
{
    unsigned char *der = NULL;
    uint8_t digest[SHA256_BYTES];
    const int n = i2d_PUBKEY(k->key, &der);
    if (n <= 0)
        return false;
    sha256_of(str_make(der, (size_t)n), digest);
    OPENSSL_free(der);
    base64url_encode(k->id, digest, sizeof digest);
    return true;
}

static EVP_PKEY *key_of_certificate(struct str pem)
{
    X509 *cert = openssl_read_cert(pem);
    EVP_PKEY *key = cert ? X509_get_pubkey(cert) : NULL;
    X509_free(cert);
    return key;
}

/* A block ends with the line that has its label. */
static bool next_block(struct str *rest, struct str *ret_block, struct str *ret_label)
{
    const struct str end = STR("-----END ");
    const ptrdiff_t at = str_find(*rest, end);
    if (at < 0)
        return false;
    struct str label = str_make(rest->p + at + end.n, rest->n - (size_t)at - end.n);
    const ptrdiff_t n = str_find(label, STR("-----"));
    if (n < 0)
        return false;
    *ret_label = str_make(label.p, (size_t)n);
    *ret_block = str_make(rest->p, (size_t)(label.p - rest->p + n) + strlen("-----"));
    *rest = str_make(rest->p + ret_block->n, rest->n - ret_block->n);
    return true;
}

int token_key_next(struct str *rest, struct token_key **ret_key)
{
    struct str block, label;
    do {
        if (!next_block(rest, &block, &label))
            return -E_NOT_FOUND;
    } while (!str_ends(label, STR(" KEY")) && !str_is(label, "CERTIFICATE"));
    struct token_key *k = mem_zalloc(sizeof *k);
    if (!k)
        return -E_NOMEM;
    k->is_private = str_ends(label, STR("PRIVATE KEY"));
    k->key = k->is_private                  ? openssl_read_private_key(block)
             : str_is(label, "CERTIFICATE") ? key_of_certificate(block)
                                            : openssl_read_public_key(block);
    k->algorithm = k->key ? algorithm_of(k->key) : NULL;
    if (!k->algorithm || !set_id(k)) {
        token_key_free(k);
        return openssl_failed(NULL, E_INVALID, "");
    }
    ERR_clear_error();
    *ret_key = k;
    return 0;
}

void token_key_free(struct token_key *k)
{
    if (!k)
        return;
    EVP_PKEY_free(k->key);
    mem_free(k);
}

bool token_key_is_private(const struct token_key *k)
{
    return k->is_private;
}

const char *token_key_algorithm(const struct token_key *k)
{
    return k->algorithm->name;
}

const char *token_key_id(const struct token_key *k)
{
    return k->id;
}

static struct json *number_of(const struct token_key *k, struct arena *a, const char *parameter)
{
    unsigned char bytes[NUMBER_MAX_BYTES];
    char text[2 * NUMBER_MAX_BYTES];
    BIGNUM *number = NULL;
    int n = -1;
    if (EVP_PKEY_get_bn_param(k->key, parameter, &number) == 1)
        n = k->algorithm->coordinate_bytes ? k->algorithm->coordinate_bytes : BN_num_bytes(number);
    n = n > 0 && n <= NUMBER_MAX_BYTES ? BN_bn2binpad(number, bytes, n) : -1;
    BN_free(number);
    ERR_clear_error();
    a->failed |= n < 0;
    return n < 0 ? NULL : json_new_str(a, str_make(text, base64url_encode(text, bytes, (size_t)n)));
}

struct json *token_key_jwk(const struct token_key *k, struct arena *a)
{
    const bool ec = k->algorithm->coordinate_bytes != 0;
    struct json *jwk = json_new(a, JSON_OBJECT);
    json_set_cstr(a, jwk, "use", "sig");
    json_set_cstr(a, jwk, "kty", ec ? "EC" : "RSA");
    json_set_cstr(a, jwk, "kid", k->id);
    json_set_cstr(a, jwk, "alg", k->algorithm->name);
    if (ec) {
        json_set_cstr(a, jwk, "crv", k->algorithm->curve);
        json_set(a, jwk, "x", number_of(k, a, OSSL_PKEY_PARAM_EC_PUB_X));
        json_set(a, jwk, "y", number_of(k, a, OSSL_PKEY_PARAM_EC_PUB_Y));
    } else {
        json_set(a, jwk, "n", number_of(k, a, OSSL_PKEY_PARAM_RSA_N));
        json_set(a, jwk, "e", number_of(k, a, OSSL_PKEY_PARAM_RSA_E));
    }
    return jwk;
}

/* From DER to r || s, in place. */
static bool make_raw(unsigned char *signature, size_t *n, int half)
{
    const unsigned char *at = signature;
    ECDSA_SIG *pair = d2i_ECDSA_SIG(NULL, &at, (long)*n);
    const bool ok = pair && BN_bn2binpad(ECDSA_SIG_get0_r(pair), signature, half) == half &&
                    BN_bn2binpad(ECDSA_SIG_get0_s(pair), signature + half, half) == half;
    ECDSA_SIG_free(pair);
    *n = 2 * (size_t)half;
    return ok;
}

int token_key_sign(const struct token_key *k, struct str message, struct buf *out)
{
    const struct algorithm *a = k->algorithm;
    unsigned char signature[NUMBER_MAX_BYTES];
    size_t n = sizeof signature;
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    const bool ok = ctx &&
                    EVP_DigestSignInit_ex(ctx, NULL, a->digest, NULL, NULL, k->key, NULL) == 1 &&
                    EVP_DigestSign(ctx, signature, &n, bytes_of(message), message.n) == 1 &&
                    (!a->coordinate_bytes || make_raw(signature, &n, a->coordinate_bytes));
    EVP_MD_CTX_free(ctx);
    if (!ok)
        return openssl_failed(NULL, E_INVALID, "");
    buf_append(out, signature, n);
    return out->failed ? -E_NOMEM : 0;
}

bool token_key_verify(const struct token_key *k, struct str message, struct str signature)
{
    const struct algorithm *a = k->algorithm;
    return (!a->coordinate_bytes || signature.n == 2 * (size_t)a->coordinate_bytes) &&
           openssl_verify(k->key, a->coordinate_bytes ? SCHEME_ECDSA_RAW : SCHEME_DEFAULT,
                          a->digest, message, signature);
}
