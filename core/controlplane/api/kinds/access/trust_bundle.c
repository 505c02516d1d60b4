/* ClusterTrustBundles, as upstream's pkg/apis/certificates and its admission ClusterTrustBundleAttest. */
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/codec/names.h"
#include "lib/port/crypto.h"

enum { BUNDLE_BYTES = 1 << 20 };

/* ---- the name ---- */

static const char *signer_of(const struct json *object)
{
    return json_path_cstr(object, "spec.signerName");
}

/* "example.com/foo" stands as "example.com:foo:" before the name. */
static void check_name(struct write *w)
{
    const struct field *f = FIELD(FIELD(NULL, "metadata"), "name");
    const char *signer = signer_of(w->object);
    char *prefix = (char *)(uintptr_t)arena_printf(w->a, "%s:", signer);
    if (!prefix)
        return;
    for (char *p = prefix; *p; p++)
        *p = *p == '/' ? ':' : *p;
    if (!*signer && str_find_byte(w->name, ':') >= 0)
        field_invalid_str(&w->errors, f, w->name,
                          "ClusterTrustBundle without signer name must not have \":\" in its name");
    else if (*signer && !str_starts(w->name, str_of(prefix)))
        field_invalid_str(&w->errors, f, w->name,
                          arena_printf(w->a,
                                       "ClusterTrustBundle for signerName %s must be named with prefix %s",
                                       signer, prefix));
    else
        field_check_name(&w->errors, f,
                         *signer ? str_make(w->name.p + strlen(prefix), w->name.n - strlen(prefix))
                                 : w->name,
                         names_dns1123_subdomain);
}

/* ---- the certificates ---- */

struct block {
    struct str type, text; /* text: from BEGIN to END */
    bool headers;
};

/* The next PEM block (RFC 7468); what lies between them is skipped. */
static bool next_block(struct str *rest, struct block *ret)
{
    ptrdiff_t at = str_find(*rest, STR("-----BEGIN "));
    if (at < 0)
        return false;
    struct str from = str_make(rest->p + at, rest->n - (size_t)at);
    struct str type = str_make(from.p + 11, from.n - 11);
    ptrdiff_t dashes = str_find(type, STR("-----"));
    ptrdiff_t end = str_find(from, STR("-----END "));
    if (dashes < 0 || end < 0)
        return false;
    type.n = (size_t)dashes;
    size_t size = (size_t)end + 9 + type.n + 5;
    if (size > from.n)
        return false;
    *ret = (struct block){type, str_make(from.p, size), false};
    ret->headers = str_find_byte(str_make(type.p + type.n, (size_t)end - 11 - type.n), ':') >= 0;
    *rest = str_make(from.p + size, from.n - size);
    return true;
}

static const char *wrong_with(struct arena *a, const struct block *b, unsigned index,
                              struct cert_outline *info)
{
    if (!str_is(b->type, "CERTIFICATE"))
        return arena_printf(a, "entry %u has bad block type: " STR_FMT, index, STR_ARG(b->type));
    if (b->headers)
        return arena_printf(a, "entry %u has PEM block headers", index);
    if (cert_outline(b->text, info) < 0)
        return arena_printf(a, "entry %u does not parse as X.509", index);
    if (!info->is_ca)
        return arena_printf(a, "entry %u does not have the CA bit set", index);
    return NULL;
}

static void check_bundle(struct write *w)
{
    const struct field *f = FIELD(FIELD(NULL, "spec"), "trustBundle");
    struct str rest = json_path_str(w->object, "spec.trustBundle"), omitted = STR("<value omitted>");
    struct field_errors *e = &w->errors;
    struct block block;
    struct map seen;
    unsigned index = 0, before = e->count;
    if (rest.n > BUNDLE_BYTES) {
        field_too_long(e, f, BUNDLE_BYTES);
        return;
    }
    if (rest.n && str_is(rest, w->api->ca_pem)) /* known to be valid; parsing would initialise OpenSSL */
        return;
    map_init(&seen);
    for (; next_block(&rest, &block); index++) {
        struct cert_outline info;
        const char *why = wrong_with(w->a, &block, index, &info);
        if (why) {
            field_invalid_str(e, f, omitted, why);
            continue;
        }
        const char *print = arena_strndup(w->a, (const char *)info.fingerprint, sizeof info.fingerprint);
        struct str key = str_make(print, print ? sizeof info.fingerprint : 0);
        const void *first = map_get(&seen, key);
        if (first)
            field_invalid_str(e, f, omitted,
                              arena_printf(w->a, "duplicate trust anchor (indices [%u %u])",
                                           (unsigned)((uintptr_t)first - 1), index));
        else if (map_set(&seen, key, (void *)((uintptr_t)index + 1), NULL) < 0)
            w->a->failed = true;
    }
    map_done(&seen, NULL);
    if (index == 0 && e->count == before)
        field_invalid_str(e, f, omitted, "at least one trust anchor must be provided");
}

static void validate(struct write *w)
{
    struct str signer = str_of(signer_of(w->object));
    if (w->is_create)
        check_name(w);
    if (signer.n)
        signer_validate(&w->errors, FIELD(FIELD(NULL, "spec"), "signerName"), signer);
    if (w->is_create ||
        !str_eq(json_path_str(w->object, "spec.trustBundle"), json_path_str(w->old, "spec.trustBundle")))
        check_bundle(w);
}

static void validate_update(struct write *w)
{
    field_check_immutable(&w->errors, FIELD(FIELD(NULL, "spec"), "signerName"),
                          json_path(w->object, "spec.signerName"), json_path(w->old, "spec.signerName"));
}

static int commit(struct write *w)
{
    const char *signer = signer_of(w->object);
    if (!*signer || (!w->is_create && write_spec_same(w)) || signer_allows(w, "attest", signer))
        return 0;
    const char *why = arena_printf(w->a, "user not permitted to attest for signerName \"%s\"", signer);
    return why ? fail_forbidden(w->r, w->resource, w->name, why) : fail_memory(w->r);
}

static const struct kind_field fields[] = {{SELECTABLE("spec.signerName")}, {.selector = NULL}};

const struct kind kind_trust_bundle = {.group = "certificates.k8s.io",
                                       .resource = "clustertrustbundles",
                                       .name_rule = names_path_segment,
                                       .fields = fields,
                                       .validate = validate,
                                       .validate_update = validate_update,
                                       .commit = commit};
