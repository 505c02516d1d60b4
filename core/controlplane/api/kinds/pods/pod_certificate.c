/*
 * PodCertificateRequests, as upstream's pkg/apis/certificates: the spec never changes, and once the
 * status says Issued, Denied or Failed, neither does that. Who may write it has the verb "sign" on
 * the signer.
 */
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/status.h"
#include "lib/codec/names.h"
#include "lib/codec/time.h"
#include "lib/port/crypto.h"

enum {
    SHORTEST_S = 3600,
    LONGEST_OWN_S = 86400, /* of signers of kubernetes.io */
    LONGEST_S = 91 * 86400,
    UID_BYTES = 128,
    REQUEST_BYTES = 10 * 1024,
    CHAIN_BYTES = 100 * 1024,
    ANNOTATIONS_BYTES = 256 * 1024,
};

static const char *const ends[] = {"Denied", "Failed", "Issued", NULL};

/* ---- the spec ---- */

static void check_uid(struct write *w, const struct field *f, struct str uid)
{
    if (!uid.n)
        field_invalid_str(&w->errors, f, uid, "must not be empty");
    if (uid.n > UID_BYTES)
        field_too_long(&w->errors, f, UID_BYTES);
}

int64_t pod_certificate_longest_s(struct str signer)
{
    ptrdiff_t slash = str_find_byte(signer, '/');
    struct str domain = str_make(signer.p, slash < 0 ? 0 : (size_t)slash);
    bool own = str_is(domain, "kubernetes.io") || str_ends(domain, STR(".kubernetes.io"));
    return own ? LONGEST_OWN_S : LONGEST_S;
}

static void check_seconds(struct write *w, const struct field *f, int64_t seconds)
{
    int64_t most = pod_certificate_longest_s(json_path_str(w->object, "spec.signerName"));
    const char *why = arena_printf(w->a, "must be in the range [%d, %lld]", SHORTEST_S, (long long)most);
    if (seconds < SHORTEST_S || seconds > most)
        field_invalid_int(&w->errors, f, seconds, why ? why : "");
}

/* "" when it is no base64 or too long. */
static struct str request_of(struct write *w, const struct json *object)
{
    struct str text = json_path_str(object, "spec.stubPKCS10Request");
    char *to = text.n && text.n <= REQUEST_BYTES * 4 / 3 + 4 ? arena_alloc(w->a, text.n / 4 * 3 + 4) : NULL;
    size_t n;
    return to && base64_decode(to, &n, text) == 0 ? str_make(to, n) : STR("");
}

void pod_certificate_annotations_validate(struct field_errors *e, const struct field *f,
                                          const struct json *map)
{
    size_t bytes = 0;
    meta_validate_annotations(e, f, map);
    for (const struct json *m = json_first(map); m; m = m->next) {
        bytes += m->key.n + json_str(m).n;
        if (str_find_byte(m->key, '/') < 0)
            field_invalid_str(e, FIELD_KEY(f, m->key), m->key, "must be a domain-prefixed key");
    }
    if (bytes > ANNOTATIONS_BYTES)
        field_too_long(e, f, ANNOTATIONS_BYTES);
}

static void validate_new(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec");
    uint8_t key[SHA256_BYTES];
    struct err err = {0};
    signer_validate(&w->errors, FIELD(f, "signerName"), json_path_str(spec, "signerName"));
    field_check_name(&w->errors, FIELD(f, "podName"), json_path_str(spec, "podName"),
                     names_dns1123_subdomain);
    check_uid(w, FIELD(f, "podUID"), json_path_str(spec, "podUID"));
    field_check_name(&w->errors, FIELD(f, "serviceAccountName"),
                     json_path_str(spec, "serviceAccountName"), names_dns1123_subdomain);
    check_uid(w, FIELD(f, "serviceAccountUID"), json_path_str(spec, "serviceAccountUID"));
    field_check_name(&w->errors, FIELD(f, "nodeName"), json_path_str(spec, "nodeName"),
                     names_dns1123_subdomain);
    check_uid(w, FIELD(f, "nodeUID"), json_path_str(spec, "nodeUID"));
    check_seconds(w, FIELD(f, "maxExpirationSeconds"), json_path_i64(spec, "maxExpirationSeconds", 0));
    pod_certificate_annotations_validate(&w->errors, FIELD(f, "unverifiedUserAnnotations"),
                                         json_get(spec, "unverifiedUserAnnotations"));
    if (csr_public_hash(request_of(w, w->object), key, &err) < 0)
        field_invalid_str(&w->errors, FIELD(f, "stubPKCS10Request"), STR("<value omitted>"),
                          arena_strdup(w->a, err.text));
}

/* ---- the status ---- */

static const char *end_of(const struct json *object)
{
    for (const struct json *c = json_first(json_path(object, "status.conditions")); c; c = c->next)
        for (size_t i = 0; ends[i]; i++)
            if (str_is(json_path_str(c, "type"), ends[i]))
                return ends[i];
    return NULL;
}

static void check_conditions(struct write *w, const struct field *f)
{
    static const char *const only[] = {"True", NULL};
    const struct json *list = json_path(w->object, "status.conditions");
    uint32_t i = 0, known = 0;
    for (const struct json *c = json_first(list); c; c = c->next, i++) {
        struct str type = json_path_str(c, "type");
        const struct field *at = FIELD_AT(f, i);
        if (!str_is(type, ends[0]) && !str_is(type, ends[1]) && !str_is(type, ends[2])) {
            field_unsupported(&w->errors, FIELD(at, "type"), type, ends);
            continue;
        }
        if (++known > 1)
            field_invalid_str(&w->errors, FIELD(at, "type"), type,
                              "There may be at most one condition with type \"Issued\", \"Denied\", or "
                              "\"Failed\"");
        if (!str_is(json_path_str(c, "status"), "True"))
            field_unsupported(&w->errors, FIELD(at, "status"), json_path_str(c, "status"), only);
    }
    conditions_validate(&w->errors, f, list, -1);
}

/* A time of the status, as the certificate has it. */
static void check_time(struct write *w, const char *name, int64_t wanted_s)
{
    const struct field *f = FIELD(FIELD(NULL, "status"), name);
    const struct json *value = json_get(json_get(w->object, "status"), name);
    int64_t us;
    if (json_absent(value))
        field_required(&w->errors, f, "must be present and consistent with the issued certificate");
    else if (time_parse(json_str(value), &us, NULL) < 0 || us / 1000000 != wanted_s)
        field_invalid(&w->errors, f, value, "must match the leaf certificate");
}

static void check_issued(struct write *w)
{
    const struct field *f = FIELD(FIELD(NULL, "status"), "certificateChain");
    const struct json *status = json_get(w->object, "status"), *chain = json_get(status, "certificateChain");
    const struct json *refresh = json_get(status, "beginRefreshAt");
    uint8_t wanted[SHA256_BYTES];
    struct cert_outline leaf;
    int64_t us;
    if (json_str(chain).n > CHAIN_BYTES) {
        field_too_long(&w->errors, f, CHAIN_BYTES);
        return;
    }
    if (cert_outline(json_str(chain), &leaf) < 0) {
        field_invalid(&w->errors, f, chain, "issued certificate chain must begin with a valid certificate");
        return;
    }
    if (csr_public_hash(request_of(w, w->old), wanted, NULL) < 0 ||
        memcmp(wanted, leaf.public_hash, sizeof wanted) != 0)
        field_invalid(&w->errors, f, chain, "leaf certificate was not issued to the requested public key");
    check_time(w, "notBefore", leaf.not_before_s);
    check_time(w, "notAfter", leaf.not_after_s);
    if (json_absent(refresh))
        field_required(&w->errors, FIELD(FIELD(NULL, "status"), "beginRefreshAt"),
                       "must be present when the certificate is issued");
    else if (time_parse(json_str(refresh), &us, NULL) < 0 || us / 1000000 < leaf.not_before_s ||
             us / 1000000 > leaf.not_after_s)
        field_invalid(&w->errors, FIELD(FIELD(NULL, "status"), "beginRefreshAt"), refresh,
                      "must lie between notBefore and notAfter");
    int64_t most = json_path_i64(w->old, "spec.maxExpirationSeconds", LONGEST_OWN_S);
    if (leaf.not_after_s - leaf.not_before_s > most || leaf.not_after_s - leaf.not_before_s < SHORTEST_S)
        field_invalid(&w->errors, f, chain,
                      "leaf certificate must be valid for at least one hour and at most maxExpirationSeconds");
}

static void validate_status(struct write *w)
{
    static const char *const others[] = {"certificateChain", "notBefore", "notAfter", "beginRefreshAt"};
    const struct field *f = FIELD(NULL, "status");
    const struct json *status = json_get(w->object, "status");
    uint32_t before = w->errors.count;
    const char *end = end_of(w->object);
    bool empty = true;
    check_conditions(w, FIELD(f, "conditions"));
    if (w->errors.count != before)
        return;
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        empty = empty && json_absent(json_get(status, others[i]));
    if (end_of(w->old)) {
        if (!json_equal(status, json_get(w->old, "status")))
            field_invalid(&w->errors, f, status,
                          "immutable after PodCertificateRequest is issued, denied, or failed");
    } else if (end && cstr_eq(end, "Issued")) {
        check_issued(w);
    } else if (!empty) {
        field_invalid(&w->errors, f, status,
                      end ? "non-condition status fields must be empty when denying or failing the "
                            "PodCertificateRequest"
                          : "non-condition status fields must be empty unless the certificate is issued");
    }
}

/* ---- the kind ---- */

static void validate(struct write *w)
{
    if (w->is_create)
        validate_new(w);
}

static void validate_update(struct write *w)
{
    if (cstr_eq(w->subresource, "status"))
        validate_status(w);
    else if (!write_spec_same(w))
        field_invalid(&w->errors, FIELD(NULL, "spec"), json_get(w->object, "spec"),
                      "field is immutable");
}

static int commit(struct write *w)
{
    const char *signer = json_path_cstr(w->object, "spec.signerName");
    if (!cstr_eq(w->subresource, "status") ||
        json_equal(json_get(w->object, "status"), json_get(w->old, "status")) ||
        signer_allows(w, "sign", signer))
        return 0;
    const char *why = arena_printf(w->a, "user not permitted to sign requests with signerName \"%s\"", signer);
    return why ? fail_forbidden(w->r, w->resource, w->name, why) : fail_memory(w->r);
}

static const struct kind_field fields[] = {{SELECTABLE("spec.signerName")},
                                           {SELECTABLE("spec.podName")},
                                           {SELECTABLE("spec.nodeName")},
                                           {.selector = NULL}};

const struct kind kind_pod_certificate = {.group = "certificates.k8s.io",
                                          .resource = "podcertificaterequests",
                                          .flags = KIND_STATUS,
                                          .fields = fields,
                                          .validate = validate,
                                          .validate_update = validate_update,
                                          .commit = commit};
