/* See credentials.h. */
#include "drivers/tls/openssl/credentials.h"

#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <time.h>

#include "drivers/crypto/openssl_util.h"
#include "lib/base/limits.h"
#include "lib/codec/pem.h"

#define PEM_BEGIN STR("-----BEGIN ")

enum { RSA_MIN_BITS = 1024 };

struct openssl_anchor {
    unsigned char *der;
    size_t der_bytes;
    unsigned long subject_hash;
    X509 *cert; /* once parsed */
};

/* The next block whose label ends with `label`, decoded. -E_EOF: there is none. After -E_SYNTAX,
 * *rest continues behind the start of the malformed block. */
static int next_der(struct arena *a, struct str *rest, struct str label, struct str *ret_der)
{
    for (ptrdiff_t at; (at = str_find(*rest, PEM_BEGIN)) >= 0;) {
        struct pem_block block;
        if (pem_next(rest, &block, NULL) == 0) {
            if (str_ends(block.label, label))
                return pem_decode(a, &block, ret_der);
            continue;
        }
        *rest = str_make(rest->p + at + PEM_BEGIN.n, rest->n - (size_t)at - PEM_BEGIN.n);
        const ptrdiff_t dashes = str_find(*rest, STR("-----"));
        if (dashes < 0 || str_ends(str_make(rest->p, (size_t)dashes), label))
            return -E_SYNTAX;
    }
    return -E_EOF;
}

static X509 *parse_cert(struct str der)
{
    const unsigned char *p = (const unsigned char *)der.p;
    return d2i_X509(NULL, &p, (long)der.n);
}

/* ---- identities ---- */

static int load_chain(struct openssl_identity *id, struct str pem, struct err *err)
{
    id->issuers = sk_X509_new_null();
    for (int n = 1; id->issuers; n++) {
        struct arena a CLEANUP_ARENA;
        struct str der;
        arena_init(&a, LIMIT_REQUEST_ARENA);
        const int rc = next_der(&a, &pem, STR("CERTIFICATE"), &der);
        if (rc == -E_EOF)
            return id->leaf ? 0 : err_set(err, E_BAD_REQUEST, "no PEM certificate found");
        if (rc == -E_NOMEM)
            break;
        X509 *cert = rc == 0 ? parse_cert(der) : NULL;
        if (!cert)
            return err_set(err, E_BAD_REQUEST, "certificate %d of the chain is malformed", n);
        if (!id->leaf) {
            id->leaf = cert;
        } else if (!sk_X509_push(id->issuers, cert)) {
            X509_free(cert);
            break;
        }
    }
    return err_set(err, E_NOMEM, "out of memory");
}

static int load_key(struct openssl_identity *id, struct str pem, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    struct str der;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (str_find(pem, STR("BEGIN ENCRYPTED")) >= 0 || str_find(pem, STR("4,ENCRYPTED")) >= 0)
        return err_set(err, E_BAD_REQUEST, "the private key is encrypted: remove its passphrase");
    const int rc = next_der(&a, &pem, STR("PRIVATE KEY"), &der);
    if (rc == -E_EOF)
        return err_set(err, E_BAD_REQUEST, "no PEM private key found");
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "out of memory");
    if (rc == 0) {
        const unsigned char *p = (const unsigned char *)der.p;
        id->key = d2i_AutoPrivateKey(NULL, &p, (long)der.n);
        mem_wipe((char *)der.p, der.n);
    }
    return id->key ? 0
                   : err_set(err, E_BAD_REQUEST,
                             "the private key is not a valid PKCS #1, PKCS #8 or SEC 1 key");
}

static bool key_is_usable(const EVP_PKEY *key)
{
    char curve[32];
    if (EVP_PKEY_is_a(key, "RSA") || EVP_PKEY_is_a(key, "RSA-PSS"))
        return EVP_PKEY_get_bits(key) >= RSA_MIN_BITS;
    if (EVP_PKEY_is_a(key, "EC") && EVP_PKEY_get_group_name(key, curve, sizeof curve, NULL))
        return cstr_eq(curve, SN_X9_62_prime256v1) || cstr_eq(curve, SN_secp384r1) ||
               cstr_eq(curve, SN_secp521r1);
    return EVP_PKEY_is_a(key, "ED25519");
}

int openssl_identity_init(struct openssl_identity *id, struct str chain_pem, struct str key_pem,
                          struct err *err)
{
    *id = (struct openssl_identity){0};
    int rc = load_chain(id, chain_pem, err);
    if (rc < 0 || (rc = load_key(id, key_pem, err)) < 0)
        return rc;
    if (!key_is_usable(id->key))
        return err_set(err, E_BAD_REQUEST,
                       "the key must be RSA of at least %d bits, P-256, P-384, P-521 or Ed25519",
                       RSA_MIN_BITS);
    if (X509_check_private_key(id->leaf, id->key) != 1)
        return err_set(err, E_BAD_REQUEST, "the private key does not match the first certificate");
    return 0;
}

void openssl_identity_done(struct openssl_identity *id)
{
    X509_free(id->leaf);
    sk_X509_pop_free(id->issuers, X509_free);
    EVP_PKEY_free(id->key);
}

/* ---- trust anchors ---- */

static X509 *anchor_cert(struct openssl_anchor *anchor)
{
    if (!anchor->cert)
        anchor->cert = parse_cert(str_make(anchor->der, anchor->der_bytes));
    return anchor->cert;
}

static int decode_anchors(struct openssl_anchors *a, struct str pem)
{
    for (;;) {
        struct arena scratch CLEANUP_ARENA;
        struct str der;
        arena_init(&scratch, LIMIT_REQUEST_ARENA);
        const int rc = next_der(&scratch, &pem, STR("CERTIFICATE"), &der);
        if (rc == -E_EOF || rc == -E_NOMEM)
            return rc == -E_EOF ? 0 : rc;
        if (rc < 0) {
            a->unreadable++;
            continue;
        }
        struct openssl_anchor *all = mem_realloc(a->all, (a->count + 1) * sizeof *all);
        if (!all)
            return -E_NOMEM;
        a->all = all;
        all[a->count] = (struct openssl_anchor){.der = mem_dup(der.p, der.n), .der_bytes = der.n};
        if (!all[a->count++].der)
            return -E_NOMEM;
    }
}

int openssl_anchors_init(struct openssl_anchors *a, struct str pem, struct err *err)
{
    *a = (struct openssl_anchors){0};
    if (!pem.n)
        return 0;
    if (decode_anchors(a, pem) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    for (size_t i = 0; i < a->count; i++)
        if (anchor_cert(&a->all[i]))
            return 0;
    return err_set(err, E_BAD_REQUEST, "no valid PEM certificate found");
}

void openssl_anchors_done(struct openssl_anchors *a)
{
    for (size_t i = 0; i < a->count; i++) {
        mem_free(a->all[i].der);
        X509_free(a->all[i].cert);
    }
    mem_free(a->all);
}

bool openssl_anchors_announce(struct openssl_anchors *a, SSL *ssl)
{
    enum { MAX_ANCHORS = 16 };
    for (size_t i = 0; a->count <= MAX_ANCHORS && i < a->count; i++) {
        X509 *cert = anchor_cert(&a->all[i]);
        if (cert && !SSL_add_client_CA(ssl, cert))
            return false;
    }
    return true;
}

/* Parses only the subject of a Certificate (RFC 5280, section 4.1). */
static X509_NAME *parse_subject(const struct openssl_anchor *anchor)
{
    enum { WRAPPERS = 2, FIELDS_BEFORE = 4, MALFORMED = 0x80 };
    const unsigned char *p = anchor->der, *end = p + anchor->der_bytes;
    for (int i = 0; i < WRAPPERS + FIELDS_BEFORE;) {
        long length;
        int tag, class;
        if (ASN1_get_object(&p, &length, &tag, &class, end - p) & MALFORMED)
            return NULL;
        if (i >= WRAPPERS)
            p += length;
        i += class != V_ASN1_CONTEXT_SPECIFIC; /* the version is optional */
    }
    return d2i_X509_NAME(NULL, &p, end - p);
}

static void index_anchors(struct openssl_anchors *a)
{
    for (size_t i = 0; i < a->count; i++) {
        X509_NAME *subject = parse_subject(&a->all[i]);
        if (subject)
            a->all[i].subject_hash = X509_NAME_hash_ex(subject, NULL, NULL, NULL);
        a->unreadable += !subject;
        X509_NAME_free(subject);
    }
    a->indexed = true;
}

X509 *openssl_anchors_next(struct openssl_anchors *a, const X509_NAME *subject, size_t *cursor)
{
    if (!a->indexed)
        index_anchors(a);
    const unsigned long hash = X509_NAME_hash_ex(subject, NULL, NULL, NULL);
    while (*cursor < a->count) {
        struct openssl_anchor *anchor = &a->all[(*cursor)++];
        /* The hash is 0 where indexing ran out of memory. */
        if ((anchor->subject_hash == hash || !anchor->subject_hash) && anchor_cert(anchor) &&
            X509_NAME_cmp(X509_get_subject_name(anchor->cert), subject) == 0)
            return anchor->cert;
    }
    return NULL;
}

/* ---- what a certificate says ---- */

int64_t openssl_time_s(const ASN1_TIME *t)
{
    struct tm tm;
    return ASN1_TIME_to_tm(t, &tm) ? (int64_t)timegm(&tm) : 0;
}

unsigned openssl_cert_use(X509 *cert)
{
    const uint32_t usage = X509_get_extended_key_usage(cert); /* all bits if it has none */
    return (usage & (XKU_SSL_SERVER | XKU_ANYEKU) ? CERT_USE_SERVER : 0) |
           (usage & (XKU_SSL_CLIENT | XKU_ANYEKU) ? CERT_USE_CLIENT : 0);
}

int openssl_cert_info(X509 *cert, struct cert_info *ret_info, struct err *err)
{
    struct cert_info info = {.is_ca = X509_get_extension_flags(cert) & EXFLAG_CA,
                             .not_before_s = openssl_time_s(X509_get0_notBefore(cert)),
                             .not_after_s = openssl_time_s(X509_get0_notAfter(cert))};
    const int rc =
        openssl_read_names(X509_get_subject_name(cert), X509_get_issuer_name(cert), &info, err);
    if (rc < 0)
        return rc;
    if (!X509_digest(cert, EVP_sha256(), info.fingerprint, NULL) ||
        !openssl_public_hash(cert, info.public_hash))
        return err_set(err, E_NOMEM, "certificate: out of memory");
    info.issued_s = openssl_issued_s(cert, info.not_before_s);
    info.use = openssl_cert_use(cert) | (info.is_ca ? CERT_USE_CA : 0);
    *ret_info = info;
    return 0;
}
