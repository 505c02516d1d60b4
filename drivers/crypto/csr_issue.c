/*
 * Issues the certificate for a request. mbedTLS writes those of the form that the cluster itself
 * uses. It cannot write an Ed25519 key or repeat an attribute, as a user with two groups needs, so
 * OpenSSL writes and signs all others, with their subject and names unchanged. See
 * lib/port/crypto.h.
 */
#include <openssl/pem.h>

#include "drivers/crypto/crypto_int.h"
#include "drivers/crypto/csr.h"
#include "drivers/crypto/openssl_util.h"
#include "lib/base/mem.h"

enum { KEY_PEM_BYTES = 16 * 1024 };

/* ---- by mbedTLS ---- */

/* A subject that a profile reproduces: CN, or O and CN in this order. */
static bool fits_profile(const struct csr *csr)
{
    const struct csr_info *info = &csr->info;
    const X509_NAME *subject = X509_REQ_get_subject_name(csr->request);
    return info->common_name[0] && info->org_count <= 1 && !info->other_attributes &&
           !info->other_names &&
           X509_NAME_get_index_by_NID(subject, NID_commonName, -1) == (int)info->org_count &&
           !EVP_PKEY_is_a(X509_REQ_get0_pubkey(csr->request), "ED25519");
}

static int issue_profile(const struct csr *csr, const struct csr_grant *grant,
                         const struct crypto_key *issuer_key, struct str issuer_cert_pem,
                         struct buf *out_pem, struct err *err)
{
    const struct csr_info *info = &csr->info;
    struct cert_profile p = {.common_name = info->common_name,
                             .orgs = {info->orgs[0]},
                             .org_count = info->org_count,
                             .dns_count = info->dns_count,
                             .ip_count = info->ip_count,
                             .use = grant->use,
                             .issued_s = grant->issued_s,
                             .not_before_s = grant->not_before_s,
                             .not_after_s = grant->not_after_s};
    for (size_t i = 0; i < info->dns_count; i++)
        p.dns[i] = info->dns[i];
    memcpy(p.ips, info->ips, sizeof p.ips);
    const unsigned usage = (grant->digital_signature ? MBEDTLS_X509_KU_DIGITAL_SIGNATURE : 0) |
                           (grant->key_encipherment ? MBEDTLS_X509_KU_KEY_ENCIPHERMENT : 0);
    struct crypto_key *key = NULL;
    unsigned char *der = NULL;
    const int n = i2d_X509_PUBKEY(X509_REQ_get_X509_PUBKEY(csr->request), &der);
    int rc = n > 0 ? crypto_key_public_parse_der(str_make(der, (size_t)n), &key, err)
                   : openssl_failed(err, E_INVALID, "certificate request: cannot encode its key");
    if (rc == 0)
        rc = cert_write(&p, usage, key, issuer_key, issuer_cert_pem, out_pem, err);
    crypto_key_free(key);
    OPENSSL_free(der);
    return rc;
}

/* ---- by OpenSSL ---- */

/* value: in the syntax of x509v3_config(5); NULL: no such extension. */
static bool add_extension(X509 *cert, X509 *issuer, int nid, const char *value)
{
    X509V3_CTX ctx;
    if (!value)
        return true;
    X509V3_set_ctx(&ctx, issuer, cert, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_nconf_nid(NULL, &ctx, nid, value);
    const bool ok = extension && X509_add_ext(cert, extension, -1);
    X509_EXTENSION_free(extension);
    return ok;
}

static bool add_extensions(X509 *cert, X509 *issuer, const struct csr *csr,
                           const struct csr_grant *grant)
{
    static const char *const key_usages[2][2] = {
        {NULL, "critical,keyEncipherment"},
        {"critical,digitalSignature", "critical,digitalSignature,keyEncipherment"}};
    static const char *const purposes[2][2] = {{NULL, "clientAuth"},
                                               {"serverAuth", "serverAuth,clientAuth"}};
    const bool server = grant->use & CERT_USE_SERVER, client = grant->use & CERT_USE_CLIENT;
    const bool no_subject = X509_NAME_entry_count(X509_get_subject_name(cert)) == 0;
    return add_extension(cert, issuer, NID_key_usage,
                         key_usages[grant->digital_signature][grant->key_encipherment]) &&
           add_extension(cert, issuer, NID_ext_key_usage, purposes[server][client]) &&
           add_extension(cert, issuer, NID_basic_constraints, "critical,CA:FALSE") &&
           add_extension(cert, issuer, NID_authority_key_identifier,
                         X509_get0_subject_key_id(issuer) ? "keyid" : NULL) &&
           (sk_GENERAL_NAME_num(csr->names) <= 0 ||
            X509_add1_ext_i2d(cert, NID_subject_alt_name, csr->names, no_subject, 0) == 1);
}

static bool fill(X509 *cert, X509 *issuer, const struct csr *csr, const struct csr_grant *grant)
{
    uint8_t serial[CERT_SERIAL_BYTES];
    cert_serial(grant->issued_s, serial);
    return X509_set_version(cert, X509_VERSION_3) &&
           ASN1_STRING_set(X509_get_serialNumber(cert), serial, sizeof serial) &&
           X509_set_issuer_name(cert, X509_get_subject_name(issuer)) &&
           X509_set_subject_name(cert, X509_REQ_get_subject_name(csr->request)) &&
           ASN1_TIME_set(X509_getm_notBefore(cert), grant->not_before_s) &&
           ASN1_TIME_set(X509_getm_notAfter(cert), grant->not_after_s) &&
           X509_set_pubkey(cert, X509_REQ_get0_pubkey(csr->request)) &&
           add_extensions(cert, issuer, csr, grant);
}

static EVP_PKEY *load_signer(const struct crypto_key *key)
{
    struct buf pem CLEANUP_BUF;
    buf_init(&pem, KEY_PEM_BYTES);
    EVP_PKEY *signer =
        crypto_key_private_pem(key, &pem) == 0 ? openssl_read_private_key(buf_str(&pem)) : NULL;
    if (pem.data)
        mem_wipe(pem.data, pem.cap);
    return signer;
}

static int issue_verbatim(const struct csr *csr, const struct csr_grant *grant,
                          const struct crypto_key *issuer_key, struct str issuer_cert_pem,
                          struct buf *out_pem, struct err *err)
{
    X509 *issuer = openssl_read_cert(issuer_cert_pem), *cert = X509_new();
    EVP_PKEY *signer = load_signer(issuer_key);
    BIO *out = BIO_new(BIO_s_mem());
    int rc = 0;
    if (issuer && cert && signer && out && fill(cert, issuer, csr, grant) &&
        X509_sign(cert, signer, EVP_sha256()) > 0 && PEM_write_bio_X509(out, cert)) {
        char *text = NULL;
        const long n = BIO_get_mem_data(out, &text);
        buf_append(out_pem, text, (size_t)n);
        if (out_pem->failed)
            rc = err_set(err, E_NOMEM, "issuing a certificate: out of memory");
    } else {
        rc = openssl_failed(err, E_INTERNAL, "cannot sign the certificate with the CA's key");
    }
    BIO_free(out);
    EVP_PKEY_free(signer);
    X509_free(cert);
    X509_free(issuer);
    return rc;
}

int csr_issue(struct str csr_pem, const struct csr_grant *grant,
              const struct crypto_key *issuer_key, struct str issuer_cert_pem, struct buf *out_pem,
              struct err *err)
{
    struct csr *csr = NULL;
    int rc = csr_new(csr_pem, &csr, err);
    if (rc < 0)
        return rc;
    rc = fits_profile(csr) ? issue_profile(csr, grant, issuer_key, issuer_cert_pem, out_pem, err)
                           : issue_verbatim(csr, grant, issuer_key, issuer_cert_pem, out_pem, err);
    csr_free(csr);
    return rc;
}
