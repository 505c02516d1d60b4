/* Parses and verifies certificate requests (PKCS #10, RFC 2986), by OpenSSL: mbedTLS has no public
 * function that verifies one, and rejects Ed25519 and empty subjects. See lib/port/crypto.h. */
#include "drivers/crypto/csr.h"

#include "drivers/crypto/openssl_util.h"
#include "lib/base/mem.h"

/* The signature proves that the requester has the key. */
static int read_verified(struct str text, X509_REQ **ret_request, struct err *err)
{
    X509_REQ *request = openssl_read_request(text);
    EVP_PKEY *key = request ? X509_REQ_get0_pubkey(request) : NULL;
    int digest = NID_undef, rc = 0;
    if (request)
        OBJ_find_sigid_algs(X509_REQ_get_signature_nid(request), &digest, NULL);
    if (!request)
        rc = openssl_failed(err, E_INVALID, "certificate request: it is malformed");
    else if (!key || !(EVP_PKEY_is_a(key, "RSA") || EVP_PKEY_is_a(key, "EC") ||
                       EVP_PKEY_is_a(key, "ED25519")))
        rc = openssl_failed(err, E_INVALID,
                            "certificate request: its key must be RSA, ECDSA or Ed25519");
    else if (digest == NID_md5)
        rc = openssl_failed(err, E_INVALID, "certificate request: MD5 signatures are insecure");
    else if (X509_REQ_verify(request, key) != 1)
        rc = openssl_failed(err, E_INVALID, "certificate request: its signature is invalid");
    if (rc < 0)
        X509_REQ_free(request);
    else
        *ret_request = request;
    return rc;
}

/* As UTF-8. A NUL inside would hide the rest. */
static bool copy_text(char *to, size_t size, const ASN1_STRING *value)
{
    unsigned char *text = NULL;
    const int n = ASN1_STRING_to_UTF8(&text, value);
    const struct str s = n > 0 ? str_make(text, (size_t)n) : STR("");
    const bool ok = n >= 0 && str_find_byte(s, 0) < 0 && str_copy(to, size, s);
    OPENSSL_free(text);
    return ok;
}

static bool read_subject(const X509_NAME *subject, struct csr_info *info)
{
    bool named = false;
    for (int i = 0; i < X509_NAME_entry_count(subject); i++) {
        const X509_NAME_ENTRY *entry = X509_NAME_get_entry(subject, i);
        const ASN1_STRING *value = X509_NAME_ENTRY_get_data(entry);
        const int attribute = OBJ_obj2nid(X509_NAME_ENTRY_get_object(entry));
        if (attribute == NID_commonName) {
            if (named || !copy_text(info->common_name, sizeof info->common_name, value))
                return false;
            named = true;
        } else if (attribute == NID_organizationName) {
            if (info->org_count == CERT_MAX_ORGS ||
                !copy_text(info->orgs[info->org_count++], sizeof info->orgs[0], value))
                return false;
        } else {
            info->other_attributes++;
        }
    }
    return true;
}

static bool read_name(const GENERAL_NAME *name, struct csr_info *info)
{
    if (name->type == GEN_DNS)
        return info->dns_count < CERT_MAX_NAMES &&
               copy_text(info->dns[info->dns_count++], sizeof info->dns[0], name->d.dNSName);
    if (name->type != GEN_IPADD) {
        info->other_names++;
        return true;
    }
    const int n = ASN1_STRING_length(name->d.iPAddress);
    if (info->ip_count == CERT_MAX_NAMES || (n != 4 && n != 16))
        return false;
    struct net_addr *ip = &info->ips[info->ip_count++];
    ip->family = n == 4 ? 4 : 6;
    memcpy(ip->ip, ASN1_STRING_get0_data(name->d.iPAddress), (size_t)n);
    return true;
}

static bool read_names(struct csr *csr)
{
    enum { ABSENT = -1 };
    int critical = 0;
    STACK_OF(X509_EXTENSION) *extensions = X509_REQ_get_extensions(csr->request);
    if (!extensions)
        return false;
    csr->names = X509V3_get_d2i(extensions, NID_subject_alt_name, &critical, NULL);
    sk_X509_EXTENSION_pop_free(extensions, X509_EXTENSION_free);
    for (int i = 0; i < sk_GENERAL_NAME_num(csr->names); i++)
        if (!read_name(sk_GENERAL_NAME_value(csr->names, i), &csr->info))
            return false;
    return csr->names || critical == ABSENT;
}

int csr_new(struct str text, struct csr **ret_csr, struct err *err)
{
    struct csr *csr = mem_zalloc(sizeof *csr);
    if (!csr)
        return err_set(err, E_NOMEM, "certificate request: out of memory");
    int rc = read_verified(text, &csr->request, err);
    if (rc == 0 &&
        !(read_subject(X509_REQ_get_subject_name(csr->request), &csr->info) && read_names(csr)))
        rc = err_wrap(err, openssl_failed(err, E_INVALID, "too many or malformed names"),
                      "a certificate request may have %d groups, %d DNS names and %d IP addresses",
                      CERT_MAX_ORGS, CERT_MAX_NAMES, CERT_MAX_NAMES);
    if (rc < 0)
        csr_free(csr);
    else
        *ret_csr = csr;
    return rc;
}

void csr_free(struct csr *csr)
{
    if (!csr)
        return;
    GENERAL_NAMES_free(csr->names);
    X509_REQ_free(csr->request);
    mem_free(csr);
}

int csr_parse(struct str pem, struct csr_info *ret_info, struct err *err)
{
    struct csr *csr = NULL;
    int rc = csr_new(pem, &csr, err);
    if (csr)
        *ret_info = csr->info;
    csr_free(csr);
    return rc;
}

int csr_public_hash(struct str der, uint8_t ret_digest[SHA256_BYTES], struct err *err)
{
    X509_REQ *request = NULL;
    unsigned char *public_der = NULL;
    int rc = read_verified(der, &request, err);
    if (rc < 0)
        return rc;
    const EVP_PKEY *key = X509_REQ_get0_pubkey(request);
    const int bits = EVP_PKEY_get_bits(key);
    const int n = i2d_X509_PUBKEY(X509_REQ_get_X509_PUBKEY(request), &public_der);
    if (EVP_PKEY_is_a(key, "RSA") && bits != 3072 && bits != 4096)
        rc = err_set(err, E_INVALID, "certificate request: RSA keys must have 3072 or 4096 bits");
    else if (n <= 0)
        rc = openssl_failed(err, E_INVALID, "certificate request: cannot encode its key");
    else
        sha256_of(str_make(public_der, (size_t)n), ret_digest);
    OPENSSL_free(public_der);
    X509_REQ_free(request);
    return rc;
}
