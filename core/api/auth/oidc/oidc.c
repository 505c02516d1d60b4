/*
 * See oidc.h. A token is valid if one of the issuer's keys signed it, for our client, and it has
 * not expired. User and group names get a prefix, so that no token yields system:masters.
 */
#include "api/auth/oidc/oidc.h"

#include "api/auth/oidc/jwks.h"
#include "api/auth/seen.h"

enum { FIELD = 256, SLACK_S = 60 };

struct oidc {
    char issuer[FIELD], client_id[FIELD], username_claim[FIELD], username_prefix[FIELD],
        groups_claim[FIELD], groups_prefix[FIELD];
    struct jwks *keys;                 /* NULL: not fetched yet */
    uint8_t keys_digest[SHA256_BYTES]; /* of their document */
    struct seen seen;
};

static bool take(char to[FIELD], const char *from, const char *otherwise)
{
    return str_copy(to, FIELD, str_of(from && from[0] ? from : otherwise));
}

int oidc_new(const struct api_oidc *options, struct oidc **ret_oidc)
{
    struct oidc *o = mem_zalloc(sizeof *o);
    char prefix[FIELD + 2];
    if (!o)
        return -E_NOMEM;
    bool fits = take(o->issuer, options->issuer, "") &&
                take(o->client_id, options->client_id, "") &&
                take(o->username_claim, options->username_claim, "sub") &&
                take(o->groups_claim, options->groups_claim, "");
    /* As upstream: names other than email addresses are prefixed with the issuer; "-" is none. */
    size_t n = strlen(o->issuer);
    memcpy(prefix, o->issuer, n);
    memcpy(prefix + n, "#", 2);
    bool mail = cstr_eq(o->username_claim, "email");
    fits = fits && take(o->username_prefix, options->username_prefix, mail ? "" : prefix) &&
           take(o->groups_prefix, options->groups_prefix, "oidc:");
    if (cstr_eq(o->username_prefix, "-"))
        o->username_prefix[0] = 0;
    if (!fits || !o->issuer[0] || !o->client_id[0]) {
        mem_free(o);
        return -E_INVALID;
    }
    *ret_oidc = o;
    return 0;
}

void oidc_free(struct oidc *o)
{
    if (o)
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
            "the token has an unexpected issuer: it must equal api.oidc.issuer_url exactly");
    if (!jwt_claim_has(t, "aud", str_of(o->client_id)))
        return err_set(err, E_UNAUTHORIZED, "the token's audience does not include the client ID");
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

/* The groups claim, which may be distributed: OpenID Connect Core, section 5.6.2. */
static int find_groups(struct oidc *o, struct arena *a, struct oidc_check *check,
                       const struct json *claims, const struct json **ret_groups, struct err *err)
{
    const struct json *name = json_get(json_get(claims, "_claim_names"), o->groups_claim),
                      *source = json_get_str(json_get(claims, "_claim_sources"), json_str(name));
    if ((*ret_groups = json_get(claims, o->groups_claim)))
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
    int rc = read_claims(o, a, check, str_trim(check->distributed), &claims, err);
    if (rc == 0 && !(*ret_groups = json_get(claims, o->groups_claim)))
        rc = err_set(err, E_UNAUTHORIZED, "it has no claim \"%s\"", o->groups_claim);
    return rc < 0 ? err_wrap(err, rc, "the response for the token's distributed groups claim") : 0;
}

static bool is_name(const struct json *j)
{
    return json_is(j, JSON_STRING) && str_find_byte(j->string, 0) < 0;
}

static int add_groups(const struct oidc *o, struct arena *a, const struct json *claim,
                      struct user *u, struct err *err)
{
    const bool list = json_is(claim, JSON_ARRAY);
    for (const struct json *g = list ? json_first(claim) : claim; g; g = list ? g->next : NULL) {
        if (!is_name(g))
            return err_set(err, E_UNAUTHORIZED,
                           "the token's claim \"%s\" is not a string or a list of strings",
                           o->groups_claim);
        user_append_group(a, u, arena_printf(a, "%s%s", o->groups_prefix, json_cstr(g)));
    }
    return 0;
}

static int name_user(const struct oidc *o, struct arena *a, const struct json *claims,
                     struct user *u, struct err *err)
{
    const struct json *name = json_get(claims, o->username_claim),
                      *verified = json_get(claims, "email_verified");
    if (!is_name(name) || !name->string.n)
        return err_set(err, E_UNAUTHORIZED, "the token has no claim \"%s\"", o->username_claim);
    if (cstr_eq(o->username_claim, "email") && verified && !json_bool(verified, false))
        return err_set(err, E_UNAUTHORIZED, "the token's claim \"email_verified\" is not true");
    u->name = arena_printf(a, "%s%s", o->username_prefix, json_cstr(name));
    if (json_path_str(claims, "jti").n) {
        u->extra = json_new(a, JSON_OBJECT);
        json_append(
            a, json_array_at(a, u->extra, "authentication.kubernetes.io/credential-id"),
            json_new_str(a, str_of(arena_printf(a, "JTI=%s", json_path_cstr(claims, "jti")))));
    }
    return 0;
}

int oidc_verify(struct oidc *o, struct arena *a, struct oidc_check *check, struct user *ret_user,
                struct err *err)
{
    const struct json *claims = NULL, *groups = NULL;
    struct user u = {.uid = ""};
    int rc = read_claims(o, a, check, check->token, &claims, err);
    if (rc < 0)
        return rc;
    check->authentic = true;
    rc = name_user(o, a, claims, &u, err);
    if (rc == 0 && o->groups_claim[0])
        rc = find_groups(o, a, check, claims, &groups, err);
    if (rc == 0 && !json_absent(groups))
        rc = add_groups(o, a, groups, &u, err);
    user_add_group(a, &u, "system:authenticated");
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        *ret_user = u;
    return rc;
}
