/* P-256 keys: making, writing, ES256. See port/crypto.h. */
#include <assert.h>
#include <mbedtls/error.h>
#include <mbedtls/platform.h>
#include <psa/crypto.h>
#include <stdio.h>

#include "drivers/crypto/crypto_int.h"
#include "lib/port/crypto_derive.h"

void crypto_setup(void)
{
    static bool done; /* idempotent: the hooks are the process's, like malloc itself */
    if (done)
        return;
    done = true;
    mbedtls_platform_set_calloc_free(mem_calloc, mem_free);
    const psa_status_t status = psa_crypto_init();
    assert(status == PSA_SUCCESS); /* as configured, it neither allocates nor seeds */
}

psa_status_t mbedtls_psa_external_get_random(mbedtls_psa_external_random_context_t *context, uint8_t *output,
                                             size_t output_size, size_t *output_length)
{
    (void)context;
    crypto_random(output, output_size);
    *output_length = output_size;
    return PSA_SUCCESS;
}

static bool is_out_of_memory(int rc)
{
#if MBEDTLS_VERSION_MAJOR < 4
    if (rc == MBEDTLS_ERR_MPI_ALLOC_FAILED || rc == MBEDTLS_ERR_PK_ALLOC_FAILED || rc == MBEDTLS_ERR_X509_ALLOC_FAILED)
        return true;
#endif
    return rc == PSA_ERROR_INSUFFICIENT_MEMORY;
}

int crypto_failed(struct err *err, int mbedtls_rc, const char *doing)
{
    char text[200];
    if (is_out_of_memory(mbedtls_rc))
        return err_set(err, E_NOMEM, "%s: out of memory", doing);
    mbedtls_strerror(mbedtls_rc, text, sizeof text);
    /* "MODULE - reason", then perhaps " : MODULE - cause". */
    char *reason = strstr(text, " - "), *cause = strstr(text, " : ");
    if (cause && reason < cause)
        *cause = 0;
    return err_set(err, E_BAD_REQUEST, "%s: %s", doing, reason ? reason + strlen(" - ") : text);
}

struct crypto_key *crypto_key_new(void)
{
    crypto_setup();
    struct crypto_key *k = mem_zalloc(sizeof *k);
    if (k)
        mbedtls_pk_init(&k->pk);
    return k;
}

void crypto_key_free(struct crypto_key *k)
{
    if (!k)
        return;
    mbedtls_pk_free(&k->pk);
    mem_free(k);
}

enum { P256_BITS = 256 };

static psa_key_attributes_t p256_attributes(psa_key_usage_t usage, psa_algorithm_t algorithm)
{
    psa_key_attributes_t a = PSA_KEY_ATTRIBUTES_INIT;
    psa_set_key_type(&a, PSA_KEY_TYPE_ECC_KEY_PAIR(PSA_ECC_FAMILY_SECP_R1));
    psa_set_key_bits(&a, P256_BITS);
    psa_set_key_usage_flags(&a, usage);
    psa_set_key_algorithm(&a, algorithm);
    return a;
}

/* scalar: 32 bytes, or NULL for a random one. */
static int make_key(const uint8_t *scalar, struct crypto_key **ret_key, struct err *err)
{
    struct crypto_key *k = crypto_key_new();
    if (!k)
        return err_set(err, E_NOMEM, "key: out of memory");
    const psa_key_attributes_t attributes = p256_attributes(PSA_KEY_USAGE_EXPORT, PSA_ALG_NONE);
    psa_key_id_t id = PSA_KEY_ID_NULL;
    int rc = scalar ? psa_import_key(&attributes, scalar, SHA256_BYTES, &id) : psa_generate_key(&attributes, &id);
    if (rc == 0)
        rc = mbedtls_pk_copy_from_psa(id, &k->pk);
    psa_destroy_key(id);
    if (rc) {
        crypto_key_free(k);
        return crypto_failed(err, rc, "generating a key");
    }
    *ret_key = k;
    return 0;
}

int crypto_key_generate(struct crypto_key **ret_key, struct err *err)
{
    return make_key(NULL, ret_key, err);
}

int crypto_key_from_secret(const uint8_t secret[SHA256_BYTES], struct crypto_key **ret_key, struct err *err)
{
    uint8_t scalar[SHA256_BYTES];
    memcpy(scalar, secret, sizeof scalar);
    if (memcmp(scalar, "\xff\xff\xff\xff", 4) == 0) /* only then can it exceed the curve's order */
        scalar[0] = 0;
    const int rc = make_key(scalar, ret_key, err);
    mem_wipe(scalar, sizeof scalar);
    return rc;
}

enum { KEY_TEXT = 4096 };

int crypto_key_private_pem(const struct crypto_key *k, struct buf *out)
{
    unsigned char text[KEY_TEXT];
    int rc = mbedtls_pk_write_key_pem(&k->pk, text, sizeof text);
    if (rc == 0)
        buf_puts(out, (char *)text);
    mem_wipe(text, sizeof text);
    return rc ? -E_INTERNAL : out->failed ? -E_NOMEM : 0;
}

int crypto_key_public_pem(const struct crypto_key *k, struct buf *out)
{
    unsigned char text[KEY_TEXT];
    if (mbedtls_pk_write_pubkey_pem(&k->pk, text, sizeof text))
        return -E_INTERNAL;
    buf_puts(out, (char *)text);
    return out->failed ? -E_NOMEM : 0;
}

int crypto_key_public_der(const struct crypto_key *k, struct buf *out)
{
    unsigned char der[KEY_TEXT]; /* written at its end */
    int n = mbedtls_pk_write_pubkey_der(&k->pk, der, sizeof der);
    if (n < 0)
        return -E_INTERNAL;
    buf_append(out, der + sizeof der - n, (size_t)n);
    return out->failed ? -E_NOMEM : 0;
}

int crypto_sign(const struct crypto_key *k, struct str message, uint8_t ret_sig[64])
{
    const psa_algorithm_t es256 = PSA_ALG_ECDSA(PSA_ALG_SHA_256);
    const psa_key_attributes_t attributes = p256_attributes(PSA_KEY_USAGE_SIGN_HASH, es256);
    psa_key_id_t id = PSA_KEY_ID_NULL;
    uint8_t digest[SHA256_BYTES];
    size_t n;
    sha256_of(message, digest);
    int rc = mbedtls_pk_import_into_psa(&k->pk, &attributes, &id);
    if (rc == 0)
        rc = psa_sign_hash(id, es256, digest, sizeof digest, ret_sig, 64, &n);
    psa_destroy_key(id);
    return rc ? -E_INTERNAL : 0;
}

int crypto_agree(const struct crypto_key *own, const struct crypto_key *other, uint8_t ret_secret[32])
{
    psa_key_attributes_t attributes = p256_attributes(PSA_KEY_USAGE_DERIVE, PSA_ALG_ECDH);
    psa_key_id_t own_id = PSA_KEY_ID_NULL, other_id = PSA_KEY_ID_NULL;
    uint8_t point[65];
    size_t n = 0;
    int rc = mbedtls_pk_import_into_psa(&own->pk, &attributes, &own_id);
    psa_set_key_type(&attributes, PSA_KEY_TYPE_ECC_PUBLIC_KEY(PSA_ECC_FAMILY_SECP_R1));
    if (rc == 0)
        rc = mbedtls_pk_import_into_psa(&other->pk, &attributes, &other_id);
    if (rc == 0)
        rc = psa_export_public_key(other_id, point, sizeof point, &n);
    if (rc == 0)
        rc = psa_raw_key_agreement(PSA_ALG_ECDH, own_id, point, n, ret_secret, 32, &n);
    psa_destroy_key(own_id);
    psa_destroy_key(other_id);
    return rc == 0 ? 0 : is_out_of_memory(rc) ? -E_NOMEM : -E_INVALID;
}
