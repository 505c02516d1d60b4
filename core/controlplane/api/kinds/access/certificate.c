/*
 * CertificateSigningRequest (pkg/registry/certificates): who asks is noted by us, what is asked is
 * fixed; who may approve or sign for a signer says so by the verbs "approve" and "sign" on it.
 */
#include "controlplane/api/kinds/access/certificate_issue.h"
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/kinds/unique.h"
#include "controlplane/api/status.h"
#include "lib/codec/json_list_index.h"
#include "lib/codec/names.h"

enum { SHORTEST_S = 600 };

static const char *const usages[] = {
    "any",           "cert sign",        "client auth",     "code signing",
    "content commitment", "crl sign",    "data encipherment", "decipher only",
    "digital signature", "email protection", "encipher only", "ipsec end system",
    "ipsec tunnel",  "ipsec user",       "key agreement",   "key encipherment",
    "microsoft sgc", "netscape sgc",     "ocsp signing",    "s/mime",
    "server auth",   "signing",          "timestamping",    NULL};

/* ---- who asks ---- */

static void prepare_create(struct write *w)
{
    const struct user *u = &w->r->user;
    struct json *spec = json_object_at(w->a, w->object, "spec"), *groups;
    static const char *const own[] = {"username", "uid", "groups", "extra"};
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
        json_remove(spec, own[i]);
    json_set_cstr(w->a, spec, "username", u->name);
    if (u->uid && u->uid[0])
        json_set_cstr(w->a, spec, "uid", u->uid);
    groups = json_array_at(w->a, spec, "groups");
    for (size_t i = 0; i < u->group_count; i++)
        json_append(w->a, groups, json_new_cstr(w->a, u->groups[i]));
    if (json_count(u->extra))
        json_set(w->a, spec, "extra", json_clone(w->a, u->extra));
}

static bool is_decision(const struct json *condition)
{
    struct str type = json_path_str(condition, "type");
    return str_is(type, "Approved") || str_is(type, "Denied");
}

/* Through status the decision stays as it is. */
static void keep_decisions(struct write *w)
{
    struct json *status = json_object_at(w->a, w->object, "status"), *all = json_new(w->a, JSON_ARRAY);
    for (const struct json *c = json_first(json_path(w->old, "status.conditions")); c; c = c->next)
        if (is_decision(c))
            json_append(w->a, all, json_clone(w->a, c));
    for (const struct json *c = json_first(json_get(status, "conditions")); c; c = c->next)
        if (!is_decision(c))
            json_append(w->a, all, json_clone(w->a, c));
    if (json_count(all))
        json_set(w->a, status, "conditions", all);
    else
        json_remove(status, "conditions");
}

static void prepare_update(struct write *w)
{
    if (!w->subresource[0])
        json_set(w->a, w->object, "spec", json_clone(w->a, json_get(w->old, "spec")));
    if (cstr_eq(w->subresource, "status")) {
        keep_decisions(w);
        certificate_withhold_revoked(w);
    }
    CLEANUP_JSON_LIST_INDEX struct json_list_index before = json_list_index_of(json_path(w->old, "status.conditions"), "type");
    for (struct json *c = json_first(json_path(w->object, "status.conditions")); c; c = c->next) {
        const struct json *was = json_list_index_get(&before, json_path_str(c, "type"));
        if (json_equal(json_get(was, "status"), json_get(c, "status")) && json_path_str(was, "lastTransitionTime").n)
            set_missing(w->a, c, "lastTransitionTime", json_path_cstr(was, "lastTransitionTime"));
        set_missing(w->a, c, "lastUpdateTime", w->now);
        set_missing(w->a, c, "lastTransitionTime", w->now);
    }
}

/* ---- what is asked ---- */

static bool known_usage(struct str u)
{
    for (size_t i = 0; usages[i]; i++)
        if (str_is(u, usages[i]))
            return true;
    return false;
}

static void validate_usages(struct write *w, const struct field *f)
{
    struct unique seen CLEANUP_UNIQUE = {0};
    const struct json *list = json_path(w->object, "spec.usages");
    uint32_t i = 0;
    if (!json_count(list))
        field_required(&w->errors, f, "");
    for (const struct json *u = json_first(list); u; u = u->next, i++) {
        if (!known_usage(json_str(u)))
            field_unsupported(&w->errors, FIELD_AT(f, i), json_str(u), usages);
        if (!unique_add(w->a, &seen, json_str(u)))
            field_duplicate(&w->errors, FIELD_AT(f, i), json_str(u));
    }
}

static void validate_signer(struct write *w, const struct field *f)
{
    struct str signer = json_path_str(w->object, "spec.signerName");
    signer_validate(&w->errors, f, signer);
    if (str_is(signer, "kubernetes.io/legacy-unknown"))
        field_invalid_str(&w->errors, f, signer,
                          "the legacy signerName is not allowed via this API version");
}

static bool same_state(const struct json *a, const struct json *b)
{
    return str_eq(json_path_str(a, "type"), json_path_str(b, "type")) &&
           str_eq(json_path_str(a, "status"), json_path_str(b, "status"));
}

/* Returns whether there is no error. Of the leading conditions that `old` has too, only decisions are checked. */
static bool check_conditions(struct field_errors *e, const struct json *request, const struct json *old)
{
    const struct field *f = FIELD(FIELD(NULL, "status"), "conditions");
    const struct json *list = json_path(request, "status.conditions");
    CLEANUP_JSON_LIST_INDEX struct json_list_index types = json_list_index_of(list, "type");
    const struct json *stored = json_first(json_path(old, "status.conditions"));
    bool approved = false, denied = false;
    uint32_t i = 0;
    for (const struct json *c = json_first(list); c; c = c->next, i++) {
        struct str type = json_path_str(c, "type"), status = json_path_str(c, "status");
        static const char *const only[] = {"True", NULL};
        static const char *const any[] = {"False", "True", "Unknown", NULL};
        bool final = is_decision(c) || str_is(type, "Failed");
        const bool kept = stored && same_state(c, stored);
        stored = kept ? stored->next : NULL;
        if (kept && !is_decision(c))
            continue;
        if (!type.n)
            field_required(e, FIELD(FIELD_AT(f, i), "type"), "");
        if (final && !str_is(status, "True"))
            field_unsupported(e, FIELD(FIELD_AT(f, i), "status"), status, only);
        else if (!str_is(status, "True") && !str_is(status, "False") && !str_is(status, "Unknown"))
            field_unsupported(e, FIELD(FIELD_AT(f, i), "status"), status, any);
        approved = approved || str_is(type, "Approved");
        denied = denied || str_is(type, "Denied");
        if (approved && denied && is_decision(c))
            field_invalid_str(e, FIELD(FIELD_AT(f, i), "type"), type,
                              "Approved and Denied conditions are mutually exclusive");
        if (!kept && json_list_index_get(&types, type) != c)
            field_duplicate(e, FIELD(FIELD_AT(f, i), "type"), type);
    }
    return !e->count;
}

static void validate(struct write *w)
{
    const struct field *spec = FIELD(NULL, "spec");
    CLEANUP_FREE struct csr_info *info = mem_zalloc(sizeof *info);
    struct err err = {0};
    const struct json *seconds = json_path(w->object, "spec.expirationSeconds");
    if (!w->is_create)
        return;
    struct str text = certificate_field_pem(w, "spec.request");
    if (str_find(text, STR("-----BEGIN CERTIFICATE REQUEST-----")) < 0)
        err_set(&err, E_INVALID, "PEM block type must be CERTIFICATE REQUEST");
    if (err.text[0] || !info || csr_parse(text, info, &err) < 0)
        field_invalid(&w->errors, FIELD(spec, "request"), json_path(w->object, "spec.request"),
                      err.text);
    validate_usages(w, FIELD(spec, "usages"));
    validate_signer(w, FIELD(spec, "signerName"));
    if (!json_absent(seconds) && json_i64(seconds, 0) < SHORTEST_S)
        field_invalid_int(&w->errors, FIELD(spec, "expirationSeconds"), json_i64(seconds, 0),
                          "may not specify a duration less than 600 seconds (10 minutes)");
}

static void validate_update(struct write *w)
{
    const struct field *status = FIELD(NULL, "status");
    const struct json *now = json_path(w->object, "status.certificate"),
                      *was = json_path(w->old, "status.certificate");
    CLEANUP_JSON_LIST_INDEX struct json_list_index conditions =
        json_list_index_of(json_path(w->object, "status.conditions"), "type");
    for (const struct json *c = json_first(json_path(w->old, "status.conditions")); c; c = c->next) {
        struct str type = json_path_str(c, "type");
        bool final = is_decision(c) || str_is(type, "Failed");
        const char *why = arena_printf(w->a, "updates may not remove a condition of type \"" STR_FMT
                                             "\"", STR_ARG(type));
        if (final && !json_list_index_get(&conditions, type) && why)
            field_forbidden(&w->errors, FIELD(status, "conditions"), why);
    }
    /* An earlier release checked less. What it stored may stay, but a decision is always checked. */
    if (cstr_eq(w->subresource, "approval") || check_conditions(&(struct field_errors){.arena = w->a}, w->old, NULL))
        check_conditions(&w->errors, w->object, w->old);
    const struct str pem = json_equal(now, was) ? STR("") : certificate_field_pem(w, "status.certificate");
    if (pem.n && str_find(pem, STR("-----BEGIN CERTIFICATE-----")) < 0)
        field_invalid_str(&w->errors, FIELD(status, "certificate"), STR("<certificate data>"),
                          "must contain at least one CERTIFICATE PEM block");
    if (json_str(was).n && !json_equal(now, was))
        field_forbidden(&w->errors, FIELD(status, "certificate"),
                        json_str(now).n ? "updates may not modify existing certificate content"
                                        : "updates may not clear existing certificate content");
}

/* ---- admission: who may say so ---- */

static int require(struct write *w, const char *verb)
{
    const char *signer = json_path_cstr(w->old, "spec.signerName");
    const char *why = arena_printf(w->a, "user not permitted to %s requests with signerName \"%s\"",
                                   verb, signer);
    if (!why)
        return fail_memory(w->r);
    return signer_allows(w, verb, signer) ? 0 : fail_forbidden(w->r, w->resource, w->name, why);
}

static int restrict_subject(struct write *w)
{
    CLEANUP_FREE struct csr_info *info = mem_zalloc(sizeof *info);
    if (!str_is(json_path_str(w->object, "spec.signerName"), "kubernetes.io/kube-apiserver-client"))
        return 0;
    if (!info || csr_parse(certificate_field_pem(w, "spec.request"), info, NULL) < 0)
        return fail_memory(w->r);
    for (size_t i = 0; i < info->org_count; i++)
        if (cstr_eq(info->orgs[i], "system:masters"))
            return fail_forbidden(w->r, w->resource, w->name,
                                  "use of kubernetes.io/kube-apiserver-client signer with "
                                  "system:masters group is not allowed");
    return 0;
}

static bool changed(const struct write *w, const char *path)
{
    const struct json *now = json_path(w->object, path), *was = json_path(w->old, path);
    return (json_is(now, JSON_STRING) ? json_str(now).n : json_count(now)) !=
               (json_is(was, JSON_STRING) ? json_str(was).n : json_count(was)) ||
           (now && was && !json_equal(now, was));
}

static int commit(struct write *w)
{
    int rc = 0;
    if (w->is_create)
        return (rc = restrict_subject(w)) ? rc : certificate_check_node_name(w);
    if (cstr_eq(w->subresource, "approval") && (rc = require(w, "approve")) == 0)
        rc = certificate_check_admin_approval(w);
    if (cstr_eq(w->subresource, "status") &&
        (changed(w, "status.certificate") || changed(w, "status.conditions")) &&
        (rc = require(w, "sign")) == 0)
        rc = certificate_record_issue(w);
    return rc;
}

static const struct kind_field fields[] = {{SELECTABLE("spec.signerName")}, {.selector = NULL}};

const struct kind kind_certificate_request = {.group = "certificates.k8s.io",
                                              .resource = "certificatesigningrequests",
                                              .flags = KIND_STATUS,
                                              .fields = fields,
                                              .prepare_create = prepare_create,
                                              .prepare_update = prepare_update,
                                              .validate = validate,
                                              .validate_update = validate_update,
                                              .commit = commit};
