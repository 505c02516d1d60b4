/*
 * Parses the outer structure of a certificate (RFC 5280, 4.1). mbedTLS's parser rejects algorithms
 * and critical extensions that it cannot verify, including Ed25519 and name constraints. See
 * port/pod_key.h.
 */
#include <mbedtls/asn1.h>
#include <mbedtls/oid.h>
#include <stdio.h>

#include "base/limits.h"
#include "codec/pem.h"
#include "codec/time.h"
#include "port/pod_key.h"

enum {
    SEQUENCE = MBEDTLS_ASN1_CONSTRUCTED | MBEDTLS_ASN1_SEQUENCE,
    VERSION = 0xa0,
    ISSUER_ID = 0x81,
    SUBJECT_ID = 0x82,
    EXTENSIONS = 0xa3,
};

/* The content of the next element, taken off *rest; p is NULL when it is none of this tag. */
static struct str take(struct str *rest, int tag)
{
    unsigned char *at = (unsigned char *)rest->p;
    size_t n = 0;
    if (!rest->n || mbedtls_asn1_get_tag(&at, at + rest->n, &n, tag))
        return (struct str){NULL, 0};
    *rest = str_make(at + n, rest->n - n - (size_t)((const char *)at - rest->p));
    return str_make(at, n);
}

static bool take_time(struct str *rest, int64_t *ret_s)
{
    struct str t = take(rest, MBEDTLS_ASN1_UTC_TIME);
    const char *century = t.n && t.p[0] >= '5' ? "19" : "20";
    char text[32];
    int64_t us = 0;
    if (!t.p) {
        t = take(rest, MBEDTLS_ASN1_GENERALIZED_TIME);
        if (t.n < 2)
            return false;
        century = t.p;
        t = str_make(t.p + 2, t.n - 2);
    }
    if (t.n != sizeof "YYMMDDhhmmssZ" - 1)
        return false;
    snprintf(text, sizeof text, "%.2s%.2s-%.2s-%.2sT%.2s:%.2s:%.3s", century, t.p, t.p + 2, t.p + 4,
             t.p + 6, t.p + 8, t.p + 10);
    if (time_parse(str_of(text), &us, NULL) < 0)
        return false;
    *ret_s = us / 1000000;
    return true;
}

static bool says_ca(struct str wrapped)
{
    struct str all = take(&wrapped, SEQUENCE);
    for (struct str one = take(&all, SEQUENCE); one.p; one = take(&all, SEQUENCE)) {
        if (!str_eq(take(&one, MBEDTLS_ASN1_OID), STR(MBEDTLS_OID_BASIC_CONSTRAINTS)))
            continue;
        take(&one, MBEDTLS_ASN1_BOOLEAN); /* critical */
        struct str value = take(&one, MBEDTLS_ASN1_OCTET_STRING);
        struct str constraints = take(&value, SEQUENCE);
        return str_eq(take(&constraints, MBEDTLS_ASN1_BOOLEAN), STR("\xff"));
    }
    return false;
}

static bool read_signed_part(struct str rest, struct cert_outline *o)
{
    take(&rest, VERSION);
    struct str serial = take(&rest, MBEDTLS_ASN1_INTEGER), algorithm = take(&rest, SEQUENCE);
    struct str issuer = take(&rest, SEQUENCE), validity = take(&rest, SEQUENCE);
    struct str subject = take(&rest, SEQUENCE), from_key = rest;
    if (!serial.n || !algorithm.n || !issuer.p || !subject.p || !take(&rest, SEQUENCE).n)
        return false;
    sha256_of(str_make(from_key.p, from_key.n - rest.n), o->public_hash);
    take(&rest, ISSUER_ID);
    take(&rest, SUBJECT_ID);
    o->is_ca = says_ca(take(&rest, EXTENSIONS));
    return !rest.n && take_time(&validity, &o->not_before_s) &&
           take_time(&validity, &o->not_after_s);
}

int cert_outline(struct str pem, struct cert_outline *ret_outline)
{
    struct arena a CLEANUP_ARENA;
    struct cert_outline o = {0};
    struct str der;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int rc = pem_find(&a, pem, "CERTIFICATE", &der, NULL);
    if (rc < 0)
        return rc == -E_NOMEM ? rc : -E_SYNTAX;
    sha256_of(der, o.fingerprint);
    struct str rest = take(&der, SEQUENCE);
    if (der.n || !read_signed_part(take(&rest, SEQUENCE), &o) || !take(&rest, SEQUENCE).n ||
        !take(&rest, MBEDTLS_ASN1_BIT_STRING).n || rest.n)
        return -E_SYNTAX;
    *ret_outline = o;
    return 0;
}
