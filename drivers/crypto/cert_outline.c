/* Certificates of outside parties, whatever their names and extensions. See lib/port/crypto.h. */
#include <openssl/x509v3.h>
#include <time.h>

#include "drivers/crypto/cert_serial.h"
#include "drivers/crypto/openssl_util.h"
#include "lib/port/crypto.h"

bool openssl_read_time(const ASN1_TIME *t, int64_t *ret_s)
{
    struct tm tm;
    if (!ASN1_TIME_to_tm(t, &tm))
        return false;
    *ret_s = timegm(&tm);
    return true;
}

/* Hashes and frees what an i2d function returned. */
static bool hash_der(int n, unsigned char **der, uint8_t ret_digest[SHA256_BYTES])
{
    if (n > 0)
        sha256_of(str_make(*der, (size_t)n), ret_digest);
    OPENSSL_free(*der);
    *der = NULL;
    return n > 0;
}

bool openssl_public_hash(const X509 *cert, uint8_t ret_digest[SHA256_BYTES])
{
    unsigned char *der = NULL;
    return hash_der(i2d_X509_PUBKEY(X509_get_X509_PUBKEY(cert), &der), &der, ret_digest);
}

int64_t openssl_issued_s(const X509 *cert, int64_t not_before_s)
{
    const ASN1_INTEGER *serial = X509_get0_serialNumber(cert);
    return cert_serial_issued_s(
        str_make(ASN1_STRING_get0_data(serial), (size_t)ASN1_STRING_length(serial)), not_before_s);
}

bool openssl_name_id(const X509_NAME *name, uint64_t *ret_id)
{
    const unsigned char *der;
    size_t size;
    if (!X509_NAME_get0_der(name, &der, &size))
        return false;
    *ret_id = cert_name_id(str_make(der, size));
    return true;
}

static bool is_ca(const X509 *cert)
{
    BASIC_CONSTRAINTS *constraints = X509_get_ext_d2i(cert, NID_basic_constraints, NULL, NULL);
    const bool ca = constraints && constraints->ca;
    BASIC_CONSTRAINTS_free(constraints);
    return ca;
}

int cert_outline(struct str pem, struct cert_outline *ret_outline)
{
    struct cert_outline o = {0};
    unsigned char *der = NULL;
    X509 *cert = openssl_read_cert(pem);
    const bool ok = cert && openssl_read_time(X509_get0_notBefore(cert), &o.not_before_s) &&
                    openssl_read_time(X509_get0_notAfter(cert), &o.not_after_s) &&
                    openssl_name_id(X509_get_subject_name(cert), &o.subject_id) &&
                    openssl_name_id(X509_get_issuer_name(cert), &o.issuer_id) &&
                    hash_der(i2d_X509(cert, &der), &der, o.fingerprint) &&
                    openssl_public_hash(cert, o.public_hash);
    o.issued_s = ok ? openssl_issued_s(cert, o.not_before_s) : 0;
    o.is_ca = ok && is_ca(cert);
    X509_free(cert);
    if (!ok)
        return openssl_failed(NULL, E_SYNTAX, "");
    ERR_clear_error();
    *ret_outline = o;
    return 0;
}

bool cert_matches_key_pem(struct str cert_pem, struct str key_pem)
{
    X509 *cert = openssl_read_cert(cert_pem);
    EVP_PKEY *key = openssl_read_private_key(key_pem);
    const bool matches = cert && key && X509_check_private_key(cert, key) == 1;
    X509_free(cert);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return matches;
}
