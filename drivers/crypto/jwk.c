/* JSON Web Keys and their signatures (RFC 7517, 7518, 8037), by OpenSSL. See lib/port/crypto.h. */
#include <openssl/core_names.h>
#include <openssl/param_build.h>

#include "drivers/crypto/openssl_util.h"
#include "lib/base/mem.h"
#include "lib/port/crypto.h"

enum { RSA_MIN_BITS = 2048, RSA_MAX_BITS = 8192, POINT_MAX_BYTES = 1 + 2 * 66 };

struct crypto_jwk {
    EVP_PKEY *key;
    const char *kind; /* "RSA", or the curve */
    size_t signature_bytes;
};

static const struct algorithm {
    const char *name, *kind, *digest;
    enum signature_scheme scheme;
} algorithms[] = {
    {"RS256", "RSA", "SHA256", SCHEME_DEFAULT},     {"RS384", "RSA", "SHA384", SCHEME_DEFAULT},
    {"RS512", "RSA", "SHA512", SCHEME_DEFAULT},     {"PS256", "RSA", "SHA256", SCHEME_PSS},
    {"PS384", "RSA", "SHA384", SCHEME_PSS},         {"PS512", "RSA", "SHA512", SCHEME_PSS},
    {"ES256", "P-256", "SHA256", SCHEME_ECDSA_RAW}, {"ES384", "P-384", "SHA384", SCHEME_ECDSA_RAW},
    {"ES512", "P-521", "SHA512", SCHEME_ECDSA_RAW}, {"EdDSA", "Ed25519", NULL, SCHEME_DEFAULT},
};

static const struct curve {
    const char *name;
    size_t coordinate_bytes;
} curves[] = {{"P-256", 32}, {"P-384", 48}, {"P-521", 66}};

/* Takes k.key over, which is NULL if OpenSSL refused it. */
static int jwk_new(struct crypto_jwk k, struct crypto_jwk **ret_key)
{
    if (!k.key)
        return openssl_failed(NULL, E_INVALID, "");
    struct crypto_jwk *copy = mem_dup(&k, sizeof k);
    if (!copy) {
        EVP_PKEY_free(k.key);
        return -E_NOMEM;
    }
    *ret_key = copy;
    return 0;
}

void crypto_jwk_free(struct crypto_jwk *k)
{
    if (!k)
        return;
    EVP_PKEY_free(k->key);
    mem_free(k);
}

static EVP_PKEY *import(const char *type, OSSL_PARAM *params)
{
    EVP_PKEY *key = NULL;
    EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    if (ctx && params && EVP_PKEY_fromdata_init(ctx) == 1)
        EVP_PKEY_fromdata(ctx, &key, EVP_PKEY_PUBLIC_KEY, params);
    EVP_PKEY_CTX_free(ctx);
    return key;
}

static bool rsa_numbers_ok(const BIGNUM *n, const BIGNUM *e)
{
    return BN_num_bits(n) >= RSA_MIN_BITS && BN_num_bits(n) <= RSA_MAX_BITS && BN_is_odd(n) &&
           BN_is_odd(e) && !BN_is_one(e) && BN_cmp(e, n) < 0;
}

int crypto_jwk_rsa(struct str n, struct str e, struct crypto_jwk **ret_key)
{
    if (n.n > RSA_MAX_BITS || e.n > RSA_MAX_BITS)
        return -E_INVALID;
    BIGNUM *modulus = BN_bin2bn(bytes_of(n), (int)n.n, NULL);
    BIGNUM *exponent = BN_bin2bn(bytes_of(e), (int)e.n, NULL);
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    struct crypto_jwk k = {.kind = "RSA"};
    if (modulus && exponent && builder && rsa_numbers_ok(modulus, exponent) &&
        OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, modulus) &&
        OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, exponent)) {
        OSSL_PARAM *params = OSSL_PARAM_BLD_to_param(builder);
        k.key = import("RSA", params);
        k.signature_bytes = (size_t)BN_num_bytes(modulus);
        OSSL_PARAM_free(params);
    }
    OSSL_PARAM_BLD_free(builder);
    BN_free(modulus);
    BN_free(exponent);
    return jwk_new(k, ret_key);
}

int crypto_jwk_ec(struct str curve, struct str x, struct str y, struct crypto_jwk **ret_key)
{
    const struct curve *c = NULL;
    for (size_t i = 0; i < sizeof curves / sizeof curves[0]; i++)
        if (str_is(curve, curves[i].name))
            c = &curves[i];
    if (!c || x.n != c->coordinate_bytes || y.n != c->coordinate_bytes)
        return -E_INVALID;
    unsigned char point[POINT_MAX_BYTES] = {4}; /* uncompressed */
    memcpy(point + 1, x.p, x.n);
    memcpy(point + 1 + x.n, y.p, y.n);
    OSSL_PARAM params[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_PKEY_PARAM_GROUP_NAME, (char *)c->name, 0),
        OSSL_PARAM_construct_octet_string(OSSL_PKEY_PARAM_PUB_KEY, point, 1 + x.n + y.n),
        OSSL_PARAM_END};
    return jwk_new((struct crypto_jwk){import("EC", params), c->name, x.n + y.n}, ret_key);
}

int crypto_jwk_okp(struct str curve, struct str x, struct crypto_jwk **ret_key)
{
    if (!str_is(curve, "Ed25519"))
        return -E_INVALID;
    EVP_PKEY *key = EVP_PKEY_new_raw_public_key_ex(NULL, "ED25519", NULL, bytes_of(x), x.n);
    return jwk_new((struct crypto_jwk){key, "Ed25519", 2 * x.n}, ret_key);
}

bool crypto_jwk_verify(const struct crypto_jwk *k, struct str alg, struct str message,
                       struct str sig)
{
    for (size_t i = 0; i < sizeof algorithms / sizeof algorithms[0]; i++) {
        const struct algorithm *a = &algorithms[i];
        if (str_is(alg, a->name))
            return cstr_eq(a->kind, k->kind) && sig.n == k->signature_bytes &&
                   openssl_verify(k->key, a->scheme, a->digest, message, sig);
    }
    return false;
}
