/* X.509 certificates: issuing by profile. See port/crypto.h. */
#include <mbedtls/asn1.h>
#include <mbedtls/asn1write.h>
#include <mbedtls/oid.h>
#include <mbedtls/x509_crt.h>
#include <time.h>

#include "drivers/crypto/cert_fields.h"
#include "drivers/crypto/crypto_int.h"
#include "lib/port/crypto_derive.h"

enum { PEM_BYTES = 16 * 1024, SUBJECT_BYTES = 4096 };

/* "TYPE=#DER" (RFC 4514, 2.4): any value needs no escaping, and keeps its string type. */
static void put_attribute(struct buf *b, const char *type, int tag, struct str value)
{
    unsigned char head[8] = {0}, *at = head + sizeof head;
    if (mbedtls_asn1_write_len(&at, head, value.n) < 0)
        b->failed = true;
    buf_printf(b, "%s%s=#%02x", buf_len(b) ? "," : "", type, tag);
    for (; at < head + sizeof head; at++)
        buf_printf(b, "%02x", *at);
    for (size_t i = 0; i < value.n; i++)
        buf_printf(b, "%02x", (unsigned char)value.p[i]);
}

static void put_subject(struct buf *b, const struct cert_profile *p)
{
    for (size_t i = 0; i < p->org_count; i++)
        put_attribute(b, "O", MBEDTLS_ASN1_UTF8_STRING, str_of(p->orgs[i]));
    put_attribute(b, "CN", MBEDTLS_ASN1_UTF8_STRING, str_of(p->common_name));
}

/* Go compares the issuer's name with the CA's subject byte for byte. mbedTLS writes each type of
 * attribute once, so it cannot copy a subject that repeats one. */
static bool put_issuer(struct buf *b, const X509_NAME *name)
{
    for (int i = 0; i < X509_NAME_entry_count(name); i++) {
        const X509_NAME_ENTRY *entry = X509_NAME_get_entry(name, i);
        const ASN1_OBJECT *oid = X509_NAME_ENTRY_get_object(entry);
        const ASN1_STRING *value = X509_NAME_ENTRY_get_data(entry);
        char type[128];
        const int n = OBJ_obj2txt(type, sizeof type, oid, 1);
        if (n <= 0 || n >= (int)sizeof type || X509_NAME_get_index_by_OBJ(name, oid, i) >= 0)
            return false;
        put_attribute(b, type, ASN1_STRING_type(value), asn1_bytes(value));
    }
    return true;
}

static void cert_time(int64_t s, char out[16])
{
    time_t t = (time_t)s;
    struct tm tm;
    gmtime_r(&t, &tm);
    strftime(out, 16, "%Y%m%d%H%M%S", &tm);
}

/* Not critical, as everybody else writes it: BearSSL refuses critical extensions that it does not
 * know, and mbedTLS' own function marks this one so. */
static int cert_set_extended_usage(mbedtls_x509write_cert *w, unsigned use)
{
    static const struct {
        unsigned use;
        const char *oid;
    } known[] = {{CERT_USE_SERVER, MBEDTLS_OID_SERVER_AUTH},
                 {CERT_USE_CLIENT, MBEDTLS_OID_CLIENT_AUTH}};
    unsigned char der[64];
    size_t n = 2;
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        size_t size = strlen(known[i].oid);
        if (!(use & known[i].use))
            continue;
        der[n++] = MBEDTLS_ASN1_OID;
        der[n++] = (unsigned char)size;
        memcpy(der + n, known[i].oid, size);
        n += size;
    }
    der[0] = MBEDTLS_ASN1_CONSTRUCTED | MBEDTLS_ASN1_SEQUENCE;
    der[1] = (unsigned char)(n - 2);
    return n == 2 ? 0
                  : mbedtls_x509write_crt_set_extension(
                        w, MBEDTLS_OID_EXTENDED_KEY_USAGE,
                        MBEDTLS_OID_SIZE(MBEDTLS_OID_EXTENDED_KEY_USAGE), 0, der, n);
}

static int set_usage(mbedtls_x509write_cert *w, unsigned use, unsigned key_usage)
{
    int rc = key_usage ? mbedtls_x509write_crt_set_key_usage(w, key_usage) : 0;
    if (rc == 0)
        rc = cert_set_extended_usage(w, use);
    return rc ? rc : mbedtls_x509write_crt_set_basic_constraints(w, (use & CERT_USE_CA) != 0, -1);
}

int cert_subject_text(const struct cert_profile *p, char *to, size_t size)
{
    struct buf subject CLEANUP_BUF;
    buf_init(&subject, size);
    put_subject(&subject, p);
    return subject.failed || !str_copy(to, size, buf_str(&subject)) ? -E_LIMIT : 0;
}

mbedtls_x509_san_list *cert_names(const struct cert_profile *p, mbedtls_x509_san_list list[CERT_MAX_NAMES * 2])
{
    size_t n = 0;
    memset(list, 0, CERT_MAX_NAMES * 2 * sizeof *list);
    for (size_t i = 0; i < p->dns_count; i++, n++) {
        list[n].node.type = MBEDTLS_X509_SAN_DNS_NAME;
        list[n].node.san.unstructured_name.p = (unsigned char *)p->dns[i];
        list[n].node.san.unstructured_name.len = strlen(p->dns[i]);
    }
    for (size_t i = 0; i < p->ip_count; i++, n++) {
        list[n].node.type = MBEDTLS_X509_SAN_IP_ADDRESS;
        list[n].node.san.unstructured_name.p = (unsigned char *)p->ips[i].ip;
        list[n].node.san.unstructured_name.len = p->ips[i].family == 4 ? 4 : 16;
    }
    for (size_t i = 1; i < n; i++) /* mbedTLS writes the last one first */
        list[i].next = &list[i - 1];
    return n ? &list[n - 1] : NULL;
}

static int set_names(mbedtls_x509write_cert *w, const struct cert_profile *p)
{
    mbedtls_x509_san_list list[CERT_MAX_NAMES * 2], *names = cert_names(p, list);
    return names ? mbedtls_x509write_crt_set_subject_alternative_name(w, names) : 0;
}

struct issuing {
    mbedtls_x509write_cert write;
    struct cert_fields issuer;
    char subject[SUBJECT_BYTES];
    struct buf issuer_name;
};

static int name_issuer(struct issuing *i, const struct cert_profile *p, struct str issuer_pem, struct err *err)
{
    int rc = issuer_pem.n ? cert_fields_first(issuer_pem, &i->issuer, err) : 0;
    if (rc < 0)
        return rc;
    if (!issuer_pem.n)
        put_subject(&i->issuer_name, p);
    else if (!put_issuer(&i->issuer_name, i->issuer.tbs->subject))
        return err_set(err, E_UNSUPPORTED, "the CA's subject repeats an attribute; use a CA whose subject has each once");
    buf_putc(&i->issuer_name, 0);
    return i->issuer_name.failed ? err_set(err, E_NOMEM, "the CA's subject: out of memory") : 0;
}

/* The CA's own identifier where it has one: not every CA derives it as mbedTLS does. */
static int set_authority_key(struct issuing *i)
{
    ASN1_OCTET_STRING *given = i->issuer.tbs ? cert_fields_extension(&i->issuer, NID_subject_key_identifier) : NULL;
    const struct str id = given ? asn1_bytes(given) : STR("");
    unsigned char der[128] = {MBEDTLS_ASN1_CONSTRUCTED | MBEDTLS_ASN1_SEQUENCE, (unsigned char)(id.n + 2),
                              MBEDTLS_ASN1_CONTEXT_SPECIFIC, (unsigned char)id.n};
    const bool usable = id.n && id.n <= sizeof der - 4;
    if (usable)
        memcpy(der + 4, id.p, id.n);
    ASN1_OCTET_STRING_free(given);
    if (!usable)
        return mbedtls_x509write_crt_set_authority_key_identifier(&i->write);
    return mbedtls_x509write_crt_set_extension(&i->write, MBEDTLS_OID_AUTHORITY_KEY_IDENTIFIER,
                                               MBEDTLS_OID_SIZE(MBEDTLS_OID_AUTHORITY_KEY_IDENTIFIER), 0, der,
                                               id.n + 4);
}

static int fill(struct issuing *i, const struct cert_profile *p, unsigned key_usage, const uint8_t *unique)
{
    unsigned char serial[CERT_SERIAL_BYTES];
    char from[16], until[16];

    if (cert_subject_text(p, i->subject, sizeof i->subject) < 0)
        return MBEDTLS_ERR_X509_BUFFER_TOO_SMALL;
    cert_serial(p->issued_s, serial);
    if (unique)
        memcpy(serial + sizeof serial - CERT_SERIAL_RANDOM_BYTES, unique, CERT_SERIAL_RANDOM_BYTES);
    cert_time(p->not_before_s, from);
    cert_time(p->not_after_s, until);
    mbedtls_x509write_crt_set_version(&i->write, MBEDTLS_X509_CRT_VERSION_3);
    mbedtls_x509write_crt_set_md_alg(&i->write, MBEDTLS_MD_SHA256);
    int rc = mbedtls_x509write_crt_set_subject_name(&i->write, i->subject);
    if (rc == 0)
        rc = mbedtls_x509write_crt_set_issuer_name(&i->write, buf_str(&i->issuer_name).p);
    if (rc == 0)
        rc = mbedtls_x509write_crt_set_serial_raw(&i->write, serial, sizeof serial);
    if (rc == 0)
        rc = mbedtls_x509write_crt_set_validity(&i->write, from, until);
    if (rc == 0)
        rc = set_usage(&i->write, p->use, key_usage);
    if (rc == 0)
        rc = set_names(&i->write, p);
    if (rc == 0)
        rc = mbedtls_x509write_crt_set_subject_key_identifier(&i->write);
    return rc ? rc : set_authority_key(i);
}

static unsigned key_usage_of(const struct cert_profile *profile)
{
    unsigned signs = profile->use & CERT_USE_CA ? MBEDTLS_X509_KU_KEY_CERT_SIGN | MBEDTLS_X509_KU_CRL_SIGN : 0;
    return MBEDTLS_X509_KU_DIGITAL_SIGNATURE | signs;
}

int cert_issue(const struct cert_profile *profile, const struct crypto_key *subject,
               const struct crypto_key *issuer_key, struct str issuer_cert_pem, struct buf *out_pem,
               struct err *err)
{
    return cert_write(profile, key_usage_of(profile), subject, issuer_key, issuer_cert_pem, out_pem, err);
}

/* unique: in place of the serial number's random bytes, or NULL. */
static int write_pem(const struct cert_profile *profile, unsigned key_usage, const uint8_t *unique,
                     const struct crypto_key *subject, const struct crypto_key *issuer_key, struct str issuer_cert_pem,
                     struct buf *out_pem, struct err *err)
{
    if (profile->dns_count > CERT_MAX_NAMES || profile->ip_count > CERT_MAX_NAMES)
        return err_set(err, E_LIMIT, "certificate of %s: more than %d names", profile->common_name,
                       CERT_MAX_NAMES);
    if (profile->org_count > 1) /* mbedTLS keeps one value of each attribute when it writes */
        return err_set(err, E_LIMIT, "certificate of %s: more than one organisation",
                       profile->common_name);
    crypto_setup();
    CLEANUP_FREE struct issuing *i = mem_zalloc(sizeof *i);
    CLEANUP_FREE unsigned char *pem = mem_alloc(PEM_BYTES);
    if (!i || !pem)
        return err_set(err, E_NOMEM, "certificate of %s: out of memory", profile->common_name);
    mbedtls_x509write_crt_init(&i->write);
    buf_init(&i->issuer_name, SUBJECT_BYTES);
    mbedtls_x509write_crt_set_subject_key(&i->write, (mbedtls_pk_context *)&subject->pk);
    mbedtls_x509write_crt_set_issuer_key(&i->write, (mbedtls_pk_context *)&issuer_key->pk);
    int rc = name_issuer(i, profile, issuer_cert_pem, err);
    if (rc == 0) {
        int code = fill(i, profile, key_usage, unique);
        if (code == 0)
            code = WITH_RNG(mbedtls_x509write_crt_pem, &i->write, pem, PEM_BYTES);
        rc = code ? crypto_failed(err, code, "issuing a certificate") : 0;
    }
    mbedtls_x509write_crt_free(&i->write);
    cert_fields_done(&i->issuer);
    buf_done(&i->issuer_name);
    if (rc < 0)
        return rc;
    buf_puts(out_pem, (char *)pem);
    return out_pem->failed ? err_set(err, E_NOMEM, "certificate: out of memory") : 0;
}

int cert_write(const struct cert_profile *profile, unsigned key_usage, const struct crypto_key *subject,
               const struct crypto_key *issuer_key, struct str issuer_cert_pem, struct buf *out_pem,
               struct err *err)
{
    return write_pem(profile, key_usage, NULL, subject, issuer_key, issuer_cert_pem, out_pem, err);
}

int cert_issue_reproducible(const struct cert_profile *profile, const struct crypto_key *subject,
                            const struct crypto_key *issuer_key, struct str issuer_cert_pem, struct buf *out_pem,
                            struct err *err)
{
    uint8_t hash[SHA256_BYTES];
    CLEANUP_BUF struct buf der;
    buf_init(&der, PEM_BYTES);
    const int rc = crypto_key_public_der(subject, &der);
    if (rc < 0)
        return err_set(err, -rc, "certificate of %s: %s", profile->common_name, err_text(rc));
    sha256_of(buf_str(&der), hash);
    return write_pem(profile, key_usage_of(profile), hash, subject, issuer_key, issuer_cert_pem, out_pem, err);
}

bool cert_is_of_key(struct str cert_pem, const struct crypto_key *key)
{
    CLEANUP_CERT_FIELDS struct cert_fields c = {0};
    struct crypto_key *named = NULL;
    const bool is = cert_fields_first(cert_pem, &c, NULL) == 0 &&
                    crypto_key_public_parse_der(c.key_der, &named, NULL) == 0 &&
                    WITH_RNG(mbedtls_pk_check_pair, &named->pk, (mbedtls_pk_context *)&key->pk) == 0;
    crypto_key_free(named);
    return is;
}
