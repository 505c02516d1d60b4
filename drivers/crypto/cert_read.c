/* What a certificate says. See lib/port/crypto.h. */
#include "drivers/crypto/cert_fields.h"
#include "drivers/crypto/cert_serial.h"
#include "drivers/crypto/openssl_util.h"

static bool copy_text(char *to, size_t size, const X509_NAME_ENTRY *entry)
{
    unsigned char *text;
    const int n = ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(entry));
    if (n < 0)
        return false;
    const struct str s = str_make(text, (size_t)n);
    const bool ok = str_find_byte(s, 0) < 0 && str_copy(to, size, s); /* a NUL would cut it */
    OPENSSL_free(text);
    return ok;
}

static bool read_subject(const X509_NAME *subject, struct cert_info *info)
{
    for (int i = 0; i < X509_NAME_entry_count(subject); i++) {
        const X509_NAME_ENTRY *entry = X509_NAME_get_entry(subject, i);
        const ASN1_OBJECT *type = X509_NAME_ENTRY_get_object(entry);
        const int nid = OBJ_obj2nid(type);
        if (str_eq(str_make(OBJ_get0_data(type), OBJ_length(type)), STR(CERT_UID_OID)) &&
            (info->uid[0] || !copy_text(info->uid, sizeof info->uid, entry) || !info->uid[0]))
            return false;
        if (nid == NID_commonName && !copy_text(info->common_name, sizeof info->common_name, entry))
            return false;
        if (nid == NID_organizationName &&
            (info->org_count == CERT_MAX_ORGS ||
             !copy_text(info->orgs[info->org_count++], sizeof info->orgs[0], entry)))
            return false;
    }
    return true;
}

int openssl_read_names(const X509_NAME *subject, const X509_NAME *issuer, struct cert_info *info,
                       struct err *err)
{
    if (!read_subject(subject, info)) {
        ERR_clear_error();
        return err_set(err, E_BAD_REQUEST,
                       "certificate: its subject may have a common name of %zu bytes, and one UID "
                       "and %d groups of %zu bytes",
                       sizeof info->common_name - 1, CERT_MAX_ORGS, sizeof info->orgs[0] - 1);
    }
    if (!openssl_name_id(subject, &info->subject_id) || !openssl_name_id(issuer, &info->issuer_id))
        return err_set(err, E_NOMEM, "certificate: out of memory");
    return 0;
}

/* Fails only without memory, where an extension must not count as absent. */
static bool read_use(const struct cert_fields *c, struct cert_info *info)
{
    BASIC_CONSTRAINTS *limits = cert_fields_extension(c, NID_basic_constraints);
    EXTENDED_KEY_USAGE *purposes = cert_fields_extension(c, NID_ext_key_usage);
    const bool ok =
        (limits || X509v3_get_ext_by_NID(c->tbs->extensions, NID_basic_constraints, -1) < 0) &&
        (purposes || X509v3_get_ext_by_NID(c->tbs->extensions, NID_ext_key_usage, -1) < 0);
    info->is_ca = limits && limits->ca;
    info->forbids_sub_ca = limits && limits->pathlen && ASN1_INTEGER_get(limits->pathlen) == 0;
    info->use = purposes ? 0 : CERT_USE_SERVER | CERT_USE_CLIENT;
    for (int i = 0; i < sk_ASN1_OBJECT_num(purposes); i++) {
        const int nid = OBJ_obj2nid(sk_ASN1_OBJECT_value(purposes, i));
        if (nid == NID_server_auth || nid == NID_anyExtendedKeyUsage)
            info->use |= CERT_USE_SERVER;
        if (nid == NID_client_auth || nid == NID_anyExtendedKeyUsage)
            info->use |= CERT_USE_CLIENT;
    }
    if (info->is_ca)
        info->use |= CERT_USE_CA;
    BASIC_CONSTRAINTS_free(limits);
    EXTENDED_KEY_USAGE_free(purposes);
    return ok;
}

uint64_t cert_name_id(struct str name_der)
{
    uint8_t digest[SHA256_BYTES];
    uint64_t id = 0;
    sha256_of(name_der, digest);
    for (size_t i = 0; i < sizeof id; i++)
        id = id << 8 | digest[i];
    return id;
}

int cert_parse(struct str pem_or_der, struct cert_info *ret_info, struct err *err)
{
    CLEANUP_CERT_FIELDS struct cert_fields c = {0};
    struct cert_info info = {0};
    int rc = cert_fields_first(pem_or_der, &c, err);
    if (rc < 0 || (rc = openssl_read_names(c.tbs->subject, c.tbs->issuer, &info, err)) < 0)
        return rc;
    if (!read_use(&c, &info) ||
        !openssl_read_time(c.tbs->validity->notBefore, &info.not_before_s) ||
        !openssl_read_time(c.tbs->validity->notAfter, &info.not_after_s))
        return openssl_failed(err, E_BAD_REQUEST, "reading a certificate: its dates are malformed");
    info.issued_s = cert_serial_issued_s(asn1_bytes(c.tbs->serial), info.not_before_s);
    sha256_of(c.der, info.fingerprint);
    sha256_of(c.key_der, info.public_hash);
    *ret_info = info;
    return 0;
}

int cert_public_hash(struct str pem_or_der, uint8_t ret_digest[SHA256_BYTES], struct err *err)
{
    CLEANUP_CERT_FIELDS struct cert_fields c = {0};
    const int rc = cert_fields_first(pem_or_der, &c, err);
    if (rc == 0)
        sha256_of(c.key_der, ret_digest);
    return rc;
}
