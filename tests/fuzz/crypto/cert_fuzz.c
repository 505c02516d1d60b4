/* Certificates, as clients and configured authorities present them: read whole, or refused. */
#include "drivers/crypto/crypto_int.h"
#include "lib/base/assert.h"
#include "lib/codec/pem.h"
#include "lib/port/cert_id.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The same bytes, on each way into mbedTLS. */
static void load(struct str der)
{
    static const char *const labels[] = {"PUBLIC KEY", "PRIVATE KEY", "EC PRIVATE KEY"};
    mbedtls_x509_crt chain;
    char id[CERT_ID_BYTES];
    mbedtls_x509_crt_init(&chain);
    (void)!crypto_load_certificates(der, &chain, NULL);
    mbedtls_x509_crt_free(&chain);
    cert_id_format(der, id);
    for (size_t i = 0; i < sizeof labels / sizeof labels[0]; i++) {
        struct buf pem CLEANUP_BUF;
        struct crypto_key *key = NULL;
        buf_init(&pem, 2 * der.n + 256);
        pem_write(&pem, labels[i], der);
        (void)!crypto_key_parse(buf_str(&pem), &key, NULL);
        crypto_key_free(key);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct cert_info info;
    struct err err = {0};
    struct cert_outline outline;
    struct buf pem CLEANUP_BUF;
    buf_init(&pem, 2 * size + 256);
    pem_write(&pem, "CERTIFICATE", str_make(data, size));
    load(str_make(data, size));
    bool outlined = cert_outline(buf_str(&pem), &outline) == 0;
    if (cert_parse(str_make(data, size), &info, &err) < 0)
        return 0;
    if (outlined && memcmp(outline.fingerprint, info.fingerprint, SHA256_BYTES) == 0)
        ASSERT(outline.not_before_s == info.not_before_s && outline.not_after_s == info.not_after_s);
    ASSERT(info.org_count <= CERT_MAX_ORGS);
    ASSERT(memchr(info.common_name, 0, sizeof info.common_name));
    for (size_t i = 0; i < info.org_count; i++)
        ASSERT(memchr(info.orgs[i], 0, sizeof info.orgs[i]));
    return 0;
}
