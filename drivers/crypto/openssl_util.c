/* See openssl_util.h. */
#include "drivers/crypto/openssl_util.h"

#include <limits.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/pem.h>

int openssl_failed(struct err *err, int code, const char *message)
{
    const bool no_memory = ERR_GET_REASON(ERR_peek_error()) == ERR_R_MALLOC_FAILURE;
    ERR_clear_error();
    return no_memory ? err_set(err, E_NOMEM, "out of memory") : err_set(err, code, "%s", message);
}

/* ---- reading ---- */

/* As the callback's argument, it keeps OpenSSL from prompting. */
#define NO_PASSPHRASE ((void *)"")

static BIO *reader(struct str s)
{
    return s.n <= INT_MAX ? BIO_new_mem_buf(bytes_of(s), (int)s.n) : NULL;
}

X509 *openssl_read_cert(struct str pem)
{
    BIO *in = reader(pem);
    X509 *cert = in ? PEM_read_bio_X509(in, NULL, NULL, NO_PASSPHRASE) : NULL;
    BIO_free(in);
    return cert;
}

EVP_PKEY *openssl_read_private_key(struct str pem)
{
    BIO *in = reader(pem);
    EVP_PKEY *key = in ? PEM_read_bio_PrivateKey(in, NULL, NULL, NO_PASSPHRASE) : NULL;
    BIO_free(in);
    return key;
}

EVP_PKEY *openssl_read_public_key(struct str pem)
{
    BIO *in = reader(pem);
    EVP_PKEY *key = in ? PEM_read_bio_PUBKEY(in, NULL, NULL, NO_PASSPHRASE) : NULL;
    BIO_free(in);
    return key;
}

X509_REQ *openssl_read_request(struct str text)
{
    X509_REQ *request = NULL;
    const unsigned char *at = bytes_of(text);
    if (str_find(text, STR("-----BEGIN")) >= 0) {
        BIO *in = reader(text);
        request = in ? PEM_read_bio_X509_REQ(in, NULL, NULL, NO_PASSPHRASE) : NULL;
        BIO_free(in);
    } else if (d2i_X509_REQ(&request, &at, (long)text.n) && at != bytes_of(text) + text.n) {
        X509_REQ_free(request);
        request = NULL;
    }
    return request;
}

/* ---- verifying ---- */

/* Empty on failure; else to be freed with OPENSSL_free. */
static struct str ecdsa_raw_to_der(struct str raw)
{
    enum { RAW_MAX_BYTES = 2 * 66 };
    if (raw.n % 2 || raw.n > RAW_MAX_BYTES)
        return (struct str){0};
    const int half = (int)raw.n / 2;
    unsigned char *der = NULL;
    int n = 0;
    ECDSA_SIG *pair = ECDSA_SIG_new();
    BIGNUM *r = BN_bin2bn(bytes_of(raw), half, NULL);
    BIGNUM *s = BN_bin2bn(bytes_of(raw) + half, half, NULL);
    if (pair && ECDSA_SIG_set0(pair, r, s)) {
        n = i2d_ECDSA_SIG(pair, &der);
    } else {
        BN_free(r);
        BN_free(s);
    }
    ECDSA_SIG_free(pair);
    return str_make(der, n > 0 ? (size_t)n : 0);
}

static OSSL_PARAM text_param(const char *name, const char *value)
{
    return OSSL_PARAM_construct_utf8_string(name, (char *)value, 0);
}

bool openssl_verify(EVP_PKEY *key, enum signature_scheme scheme, const char *digest,
                    struct str message, struct str signature)
{
    OSSL_PARAM params[] = {OSSL_PARAM_END, OSSL_PARAM_END, OSSL_PARAM_END};
    if (scheme == SCHEME_PSS) {
        params[0] = text_param(OSSL_SIGNATURE_PARAM_PAD_MODE, OSSL_PKEY_RSA_PAD_MODE_PSS);
        params[1] = text_param(OSSL_SIGNATURE_PARAM_PSS_SALTLEN, OSSL_PKEY_RSA_PSS_SALT_LEN_AUTO);
    } else if (scheme == SCHEME_ED25519PH) {
        params[0] = text_param(OSSL_SIGNATURE_PARAM_INSTANCE, "Ed25519ph");
    } else if (scheme == SCHEME_ECDSA_RAW) {
        signature = ecdsa_raw_to_der(signature);
    }
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    const bool valid =
        ctx && signature.n &&
        EVP_DigestVerifyInit_ex(ctx, NULL, digest, NULL, NULL, key, params) == 1 &&
        EVP_DigestVerify(ctx, bytes_of(signature), signature.n, bytes_of(message), message.n) == 1;
    EVP_MD_CTX_free(ctx);
    if (scheme == SCHEME_ECDSA_RAW)
        OPENSSL_free((void *)signature.p);
    ERR_clear_error();
    return valid;
}
