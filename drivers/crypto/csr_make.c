/* Certificate requests (PKCS #10): writing our own. See port/crypto.h. */
#include <mbedtls/x509_csr.h>

#include "drivers/crypto/crypto_int.h"

enum { PEM_BYTES = 16 * 1024, SUBJECT_BYTES = 2048 };

static int fill(mbedtls_x509write_csr *w, const struct cert_profile *p, const struct crypto_key *key)
{
    char subject[SUBJECT_BYTES];
    mbedtls_x509_san_list list[CERT_MAX_NAMES * 2], *names = cert_names(p, list);
    if (cert_subject_text(p, subject, sizeof subject) < 0)
        return MBEDTLS_ERR_X509_BUFFER_TOO_SMALL;
    mbedtls_x509write_csr_set_md_alg(w, MBEDTLS_MD_SHA256);
    mbedtls_x509write_csr_set_key(w, (mbedtls_pk_context *)&key->pk);
    int rc = mbedtls_x509write_csr_set_subject_name(w, subject);
    return rc || !names ? rc : mbedtls_x509write_csr_set_subject_alternative_name(w, names);
}

int csr_make(const struct cert_profile *profile, const struct crypto_key *key, struct buf *out_pem, struct err *err)
{
    if (profile->dns_count > CERT_MAX_NAMES || profile->ip_count > CERT_MAX_NAMES || profile->org_count > 1)
        return err_set(err, E_LIMIT, "certificate request of %s: more than %d names or one organisation",
                       profile->common_name, CERT_MAX_NAMES);
    crypto_setup();
    CLEANUP_FREE unsigned char *pem = mem_alloc(PEM_BYTES);
    mbedtls_x509write_csr w;
    if (!pem)
        return err_set(err, E_NOMEM, "certificate request: out of memory");
    mbedtls_x509write_csr_init(&w);
    int rc = fill(&w, profile, key);
    if (rc == 0)
        rc = WITH_RNG(mbedtls_x509write_csr_pem, &w, pem, PEM_BYTES);
    mbedtls_x509write_csr_free(&w);
    if (rc)
        return crypto_failed(err, rc, "writing a certificate request");
    buf_puts(out_pem, (char *)pem);
    return out_pem->failed ? err_set(err, E_NOMEM, "certificate request: out of memory") : 0;
}
