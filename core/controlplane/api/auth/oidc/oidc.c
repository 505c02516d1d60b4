/* See oidc.h. A token is authentic if one of the issuer's keys signed it. */
#include "controlplane/api/auth/oidc/oidc.h"

#include "controlplane/api/auth/oidc/claim_mapping.h"
#include "controlplane/api/auth/oidc/jwks.h"
#include "controlplane/api/auth/seen.h"

enum { SLACK_S = 60 };

struct oidc {
    const char *issuer, *groups_claim;
    const struct json *audiences;
    struct claim_mapping *mapping;
    struct jwks *keys;                 /* NULL: not fetched yet */
    uint8_t keys_digest[SHA256_BYTES]; /* of their document */
    struct seen seen;
};

static struct str text_or(const struct json *keys, const char *name, const char *otherwise)
{
    const struct str text = json_path_str(keys, name);
    return text.n ? text : str_of(otherwise);
}

struct json *oidc_entry_of_keys(struct arena *a, const struct json *keys)
{
    struct json *entry = json_new(a, JSON_OBJECT), *issuer = json_object_at(a, entry, "issuer");
    struct json *mappings = json_object_at(a, entry, "claimMappings");
    struct json *username = json_object_at(a, mappings, "username");
    struct json *groups = json_object_at(a, mappings, "groups");
    const char *url = json_path_cstr(keys, "issuer_url");
    const struct str claim = text_or(keys, "username_claim", "sub");
    const struct str prefix =
        text_or(keys, "username_prefix", str_is(claim, "email") ? "" : arena_printf(a, "%s#", url));
    json_set_cstr(a, issuer, "url", url);
    json_set_str(a, issuer, "certificateAuthority", json_path_str(keys, "ca"));
    json_append(a, json_array_at(a, issuer, "audiences"),
                json_clone(a, json_get(keys, "client_id")));
    json_set_str(a, username, "claim", claim);
    json_set_str(a, username, "prefix", str_is(prefix, "-") ? STR("") : prefix);
    json_set_str(a, groups, "claim", json_path_str(keys, "groups_claim"));
    json_set_str(a, groups, "prefix", text_or(keys, "groups_prefix", "oidc:"));
    return entry;
}

int oidc_new(const struct json *entry, struct oidc **ret_oidc, struct err *err)
{
    const struct json *culprit;
    struct oidc *o = mem_zalloc(sizeof *o);
    if (!o)
        return err_set(err, E_NOMEM, "out of memory");
    o->issuer = json_path_cstr(entry, "issuer.url");
    o->audiences = json_path(entry, "issuer.audiences");
    o->groups_claim = json_path_cstr(entry, "claimMappings.groups.claim");
    const int rc = claim_mapping_new(entry, &o->mapping, &culprit, err);
    if (rc < 0)
        oidc_free(o);
    else
        *ret_oidc = o;
    return rc;
}

void oidc_free(struct oidc *o)
{
    if (!o)
        return;
    claim_mapping_free(o->mapping);
    jwks_free(o->keys);
    mem_free(o);
}

int oidc_set_keys(struct oidc *o, struct str jwks, struct err *err)
{
    uint8_t digest[SHA256_BYTES];
    struct jwks *keys;
    sha256_of(jwks, digest);
    if (o->keys && memcmp(digest, o->keys_digest, sizeof digest) == 0)
        return 0;
    int rc = jwks_parse(jwks, &keys, err);
    if (rc < 0)
        return rc;
    jwks_free(o->keys);
    o->keys = keys;
    memcpy(o->keys_digest, digest, sizeof digest);
    seen_clear(&o->seen);
    return 0;
}

/* Google may omit the scheme: OpenID Connect Core, section 15.6.2. */
bool oidc_is_issuer(const struct oidc *o, const struct json *claims)
{
    const struct str issuer = json_path_str(claims, "iss");
    return str_is(issuer, o->issuer) || (cstr_eq(o->issuer, "https://accounts.google.com") &&
                                         str_is(issuer, o->issuer + strlen("https://")));
}

bool oidc_has_signed(const struct oidc *o, const struct jwt *t)
{
    return json_path_str(t->header, "kid").n && jwks_verify(o->keys, t, NULL) == 0;
}

/* ---- signed claims ---- */

static bool is_supported_algorithm(struct str name)
{
    struct str rest = STR("RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512"), one;
    while (str_split(&rest, ' ', &one))
        if (str_eq(one, name))
            return true;
    return false;
}

/* A number, which may have a fraction or be quoted. A malformed one is `malformed_s`. */
static int64_t date_s(const struct json *claim, int64_t malformed_s)
{
    int64_t quoted_s;
    return str_to_i64(json_str(claim), &quoted_s) == 0 ? quoted_s : json_i64(claim, malformed_s);
}

static bool has_audience(const struct oidc *o, const struct jwt *t)
{
    for (const struct json *wanted = json_first(o->audiences); wanted; wanted = wanted->next)
        if (jwt_claim_has(t, "aud", json_str(wanted)))
            return true;
    return false;
}

static int check_claims(const struct oidc *o, const struct jwt *t, int64_t now_s, struct err *err)
{
    const struct json *not_before = json_get(t->payload, "nbf");
    if (json_get(t->header, "crit") || !is_supported_algorithm(json_path_str(t->header, "alg")))
        return err_set(err, E_UNAUTHORIZED,
                       "the token must be signed with RS, PS or ES 256, 384 or 512, and have no "
                       "critical header");
    if (!oidc_is_issuer(o, t->payload))
        return err_set(
            err, E_UNAUTHORIZED,
            "the token has an unexpected issuer: it must equal a configured URL exactly");
    if (!has_audience(o, t))
        return err_set(err, E_UNAUTHORIZED, "the token has none of the configured audiences");
    if (date_s(json_get(t->payload, "exp"), 0) <= now_s)
        return err_set(err, E_UNAUTHORIZED, "the token has expired");
    if (!json_absent(not_before) && date_s(not_before, INT64_MAX) > now_s + SLACK_S)
        return err_set(err, E_UNAUTHORIZED, "the token is not valid yet");
    return 0;
}

/* A token that is invalid anyway is checked against the known keys only, and causes no fetch. */
static int read_claims(struct oidc *o, struct arena *a, struct oidc_check *check, struct str text,
                       const struct json **ret_claims, struct err *err)
{
    uint8_t digest[SHA256_BYTES];
    struct jwt t;
    struct err why = {0};
    int rc = jwt_parse(a, text, &t, &why);
    if (rc < 0)
        return err_set(err, rc == -E_NOMEM ? E_NOMEM : E_UNAUTHORIZED, "not a JWT: %s", why.text);
    if ((rc = check_claims(o, &t, check->now_s, err)) < 0) {
        check->authentic = check->authentic || jwks_verify(o->keys, &t, &why) == 0;
        return rc;
    }
    sha256_of(text, digest);
    if (!seen_has(&o->seen, digest) && (rc = jwks_verify(o->keys, &t, err)) < 0) {
        check->needs_keys = true;
        return rc;
    }
    seen_add(&o->seen, digest);
    *ret_claims = t.payload;
    return 0;
}

/* ---- users ---- */

/* Adds the groups claim if it is distributed: OpenID Connect Core, section 5.6.2. */
static int resolve_groups(struct oidc *o, struct arena *a, struct oidc_check *check,
                          const struct json **all, struct err *err)
{
    const struct json *claims = *all;
    const struct json *name = json_get(json_get(claims, "_claim_names"), o->groups_claim),
                      *source = json_get_str(json_get(claims, "_claim_sources"), json_str(name));
    if (json_get(claims, o->groups_claim))
        return 0;
    if (name && !source)
        return err_set(err, E_UNAUTHORIZED, "the token's _claim_sources lacks its groups' source");
    if (!json_path_str(source, "endpoint").n) {
        if (source || json_get(claims, "hasgroups"))
            check->warning = "the ID token omits your groups, so only roles bound to your user "
                             "apply: configure the issuer to list the groups in the token";
        return 0;
    }
    if (!check->distributed.p) {
        check->endpoint = json_path_str(source, "endpoint");
        check->access_token = json_path_str(source, "access_token");
        return err_set(err, E_UNAUTHORIZED, "the token's groups are a distributed claim");
    }
    const struct json *response = NULL;
    int rc = read_claims(o, a, check, str_trim(check->distributed), &response, err);
    const struct json *groups = json_get(response, o->groups_claim);
    if (groups) {
        struct json *completed = json_clone(a, claims);
        json_set(a, completed, o->groups_claim, json_clone(a, groups));
        *all = completed;
    } else if (rc == 0) {
        rc = err_set(err, E_UNAUTHORIZED, "it has no claim \"%s\"", o->groups_claim);
    }
    return rc < 0 ? err_wrap(err, rc, "the response for the token's distributed groups claim") : 0;
}

int oidc_verify(struct oidc *o, struct arena *a, struct oidc_check *check, struct user *ret_user,
                struct err *err)
{
    const struct json *claims = NULL;
    int rc = read_claims(o, a, check, check->token, &claims, err);
    if (rc < 0)
        return rc;
    check->authentic = true;
    if (o->groups_claim[0] && (rc = resolve_groups(o, a, check, &claims, err)) < 0)
        return rc;
    return claim_mapping_apply(o->mapping, a, claims, check->zones, ret_user, err);
}
