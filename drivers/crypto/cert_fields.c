/* See cert_fields.h. */
#include "drivers/crypto/cert_fields.h"

#include <openssl/asn1t.h>

#include "drivers/crypto/openssl_util.h"
#include "lib/codec/pem.h"

// clang-format off
ASN1_SEQUENCE(TBS_CERTIFICATE) = {
    ASN1_EXP_OPT(TBS_CERTIFICATE, version, ASN1_INTEGER, 0),
    ASN1_SIMPLE(TBS_CERTIFICATE, serial, ASN1_INTEGER),
    ASN1_SIMPLE(TBS_CERTIFICATE, algorithm, X509_ALGOR),
    ASN1_SIMPLE(TBS_CERTIFICATE, issuer, X509_NAME),
    ASN1_SIMPLE(TBS_CERTIFICATE, validity, X509_VAL),
    ASN1_SIMPLE(TBS_CERTIFICATE, subject, X509_NAME),
    ASN1_SIMPLE(TBS_CERTIFICATE, key, ASN1_SEQUENCE),
    ASN1_IMP_OPT(TBS_CERTIFICATE, issuer_uid, ASN1_BIT_STRING, 1),
    ASN1_IMP_OPT(TBS_CERTIFICATE, subject_uid, ASN1_BIT_STRING, 2),
    ASN1_EXP_SEQUENCE_OF_OPT(TBS_CERTIFICATE, extensions, X509_EXTENSION, 3),
} static_ASN1_SEQUENCE_END(TBS_CERTIFICATE)

ASN1_SEQUENCE(SIGNED_CERTIFICATE) = {
    ASN1_SIMPLE(SIGNED_CERTIFICATE, tbs, TBS_CERTIFICATE),
    ASN1_SIMPLE(SIGNED_CERTIFICATE, algorithm, X509_ALGOR),
    ASN1_SIMPLE(SIGNED_CERTIFICATE, signature, ASN1_BIT_STRING),
} static_ASN1_SEQUENCE_END(SIGNED_CERTIFICATE)

#define MALFORMED "reading a certificate: it is malformed"

/* The extensions that the cluster writes. Others must not be critical, except for the last two. */
static const int known_nids[] = {
    NID_basic_constraints, NID_key_usage, NID_ext_key_usage, NID_subject_alt_name,
    NID_subject_key_identifier, NID_authority_key_identifier,
    NID_certificate_policies, NID_netscape_cert_type,
};
// clang-format on
enum { KNOWN_COUNT = sizeof known_nids / sizeof known_nids[0], WRITTEN_COUNT = KNOWN_COUNT - 2 };

static int nid_of(X509_EXTENSION *e)
{
    return OBJ_obj2nid(X509_EXTENSION_get_object(e));
}

static bool is_among_known(int nid, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (known_nids[i] == nid)
            return true;
    return false;
}

static const ASN1_ITEM *type_of(X509_EXTENSION *e)
{
    return ASN1_ITEM_ptr(X509V3_EXT_get(e)->it);
}

void *cert_fields_extension(const struct cert_fields *c, int nid)
{
    return X509V3_get_d2i(c->tbs->extensions, nid, NULL, NULL);
}

/* One of the cluster's kinds that is malformed or repeated would otherwise count as absent. */
static int check_extensions(const struct cert_fields *c, struct err *err)
{
    for (int i = 0; i < sk_X509_EXTENSION_num(c->tbs->extensions); i++) {
        X509_EXTENSION *e = sk_X509_EXTENSION_value(c->tbs->extensions, i);
        if (is_among_known(nid_of(e), WRITTEN_COUNT)) {
            ASN1_VALUE *value = cert_fields_extension(c, nid_of(e));
            if (!value)
                return openssl_failed(err, E_BAD_REQUEST, MALFORMED);
            ASN1_item_free(value, type_of(e));
        } else if (X509_EXTENSION_get_critical(e) && !is_among_known(nid_of(e), KNOWN_COUNT)) {
            return err_set(err, E_BAD_REQUEST,
                           "reading a certificate: it has an unsupported critical extension");
        }
    }
    return 0;
}

/* A SEQUENCE with a length of several bytes. No text in UTF-8 starts so. */
static bool is_der(struct str s)
{
    return s.n > 1 && s.p[0] == 0x30 && ((uint8_t)s.p[1] & 0xfc) == 0x80;
}

static int take_der(struct str *rest, struct cert_fields *c, struct err *err)
{
    struct pem_block block;
    if (is_der(*rest)) {
        c->der = *rest;
        *rest = STR("");
        return 0;
    }
    const ptrdiff_t at = str_find(*rest, STR("-----BEGIN CERTIFICATE-----"));
    if (at < 0)
        return -E_EOF;
    *rest = str_make(rest->p + at, rest->n - (size_t)at);
    arena_init(&c->arena, 4 * rest->n + 64 * 1024);
    if (pem_next(rest, &block, NULL) == 0 && pem_decode(&c->arena, &block, &c->der) == 0)
        return 0;
    return c->arena.failed ? err_set(err, E_NOMEM, "certificate: out of memory")
                           : err_set(err, E_BAD_REQUEST, MALFORMED);
}

int cert_fields_next(struct str *rest, struct cert_fields *c, struct err *err)
{
    cert_fields_done(c);
    const int rc = take_der(rest, c, err);
    if (rc < 0)
        return rc;
    const unsigned char *at = bytes_of(c->der);
    c->decoded = (SIGNED_CERTIFICATE *)ASN1_item_d2i(NULL, &at, (long)c->der.n,
                                                     ASN1_ITEM_rptr(SIGNED_CERTIFICATE));
    if (!c->decoded)
        return openssl_failed(err, E_BAD_REQUEST, MALFORMED);
    c->der.n = (size_t)(at - bytes_of(c->der));
    c->tbs = c->decoded->tbs;
    c->key_der = asn1_bytes(c->tbs->key);
    return check_extensions(c, err);
}

int cert_fields_first(struct str pem_or_der, struct cert_fields *c, struct err *err)
{
    CLEANUP_CERT_FIELDS struct cert_fields later = {0};
    int rc = cert_fields_next(&pem_or_der, c, err);
    if (rc == -E_EOF)
        return err_set(err, E_BAD_REQUEST, "reading a certificate: there is none in PEM or DER");
    while (rc == 0)
        rc = cert_fields_next(&pem_or_der, &later, err);
    return rc == -E_EOF ? 0 : rc;
}

void cert_fields_done(struct cert_fields *c)
{
    ASN1_item_free((ASN1_VALUE *)c->decoded, ASN1_ITEM_rptr(SIGNED_CERTIFICATE));
    arena_done(&c->arena);
    *c = (struct cert_fields){0};
}

/* ---- the cluster's form ---- */

static bool encodes_as(const void *value, const ASN1_ITEM *type, struct str expected)
{
    unsigned char *der = NULL;
    const int n = ASN1_item_i2d(value, &der, type);
    const bool same = n > 0 && str_eq(str_make(der, (size_t)n), expected);
    OPENSSL_free(der);
    return same;
}

/* OpenSSL keeps the encoding of a name that it has parsed, so a copy is encoded. */
static bool is_plain_name(const X509_NAME *name)
{
    const unsigned char *der;
    size_t n;
    X509_NAME *copy = X509_NAME_new();
    bool plain = copy && X509_NAME_get0_der(name, &der, &n);
    for (int i = 0; plain && i < X509_NAME_entry_count(name); i++) {
        const X509_NAME_ENTRY *entry = X509_NAME_get_entry(name, i);
        const int type = ASN1_STRING_type(X509_NAME_ENTRY_get_data(entry));
        plain = (type == V_ASN1_UTF8STRING || type == V_ASN1_PRINTABLESTRING ||
                 type == V_ASN1_IA5STRING) &&
                X509_NAME_add_entry(copy, entry, -1, 0);
    }
    plain = plain && encodes_as(copy, ASN1_ITEM_rptr(X509_NAME), str_make(der, n));
    X509_NAME_free(copy);
    return plain;
}

static bool are_hosts(const GENERAL_NAMES *names)
{
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const int type = sk_GENERAL_NAME_value(names, i)->type;
        if (type != GEN_DNS && type != GEN_IPADD)
            return false;
    }
    return true;
}

static bool is_plain_extension(X509_EXTENSION *e)
{
    const int nid = nid_of(e);
    void *value = is_among_known(nid, WRITTEN_COUNT) ? X509V3_EXT_d2i(e) : NULL;
    if (!value)
        return false;
    bool plain = encodes_as(value, type_of(e), asn1_bytes(X509_EXTENSION_get_data(e)));
    if (nid == NID_subject_alt_name)
        plain = plain && are_hosts(value);
    if (nid == NID_authority_key_identifier)
        plain = plain && !((const AUTHORITY_KEYID *)value)->issuer;
    ASN1_item_free(value, type_of(e));
    return plain;
}

static bool is_plain_algorithm(const X509_ALGOR *a)
{
    return OBJ_obj2nid(a->algorithm) == NID_ecdsa_with_SHA256 && !a->parameter;
}

bool cert_fields_are_plain(const struct cert_fields *c)
{
    const TBS_CERTIFICATE *t = c->tbs;
    for (int i = 0; i < sk_X509_EXTENSION_num(t->extensions); i++)
        if (!is_plain_extension(sk_X509_EXTENSION_value(t->extensions, i)))
            return false;
    return is_plain_algorithm(t->algorithm) && is_plain_algorithm(c->decoded->algorithm) &&
           is_plain_name(t->issuer) && is_plain_name(t->subject) && !t->issuer_uid &&
           !t->subject_uid && encodes_as(c->decoded, ASN1_ITEM_rptr(SIGNED_CERTIFICATE), c->der);
}
