/* See secret_token.h. */
#include "controlplane/api/auth/signing/secret_token.h"

#include "controlplane/api/auth/signing/key_registry.h"
#include "controlplane/api/server.h"

#define SECRET_TYPE  "kubernetes.io/service-account-token"
#define PREDECESSORS "keelson.dev/predecessors"
#define GENERATION   "keelson.dev/generation"

enum { DIGEST_BYTES = 16, DIGEST_TEXT = 2 * DIGEST_BYTES };

static bool is_issued_for(const struct jwt *t, const struct json *secret)
{
    return jwt_header_is(t, "ES256") &&
           str_is(json_path_str(t->payload, "iss"), SECRET_TOKEN_ISSUER) &&
           str_eq(json_str(json_get(t->payload, SECRET_TOKEN_CLAIM "namespace")),
                  json_path_str(secret, "metadata.namespace")) &&
           str_eq(json_str(json_get(t->payload, SECRET_TOKEN_CLAIM "secret.name")),
                  json_path_str(secret, "metadata.name"));
}

int secret_token_read(struct arena *a, const struct json *secret, struct secret_token *ret_token)
{
    struct str encoded = json_path_str(secret, "data.token");
    struct secret_token t;
    size_t n;
    if (!encoded.n || encoded.n > 2 * ACCOUNT_TOKEN_BYTES ||
        json_path(secret, "metadata.deletionTimestamp"))
        return -E_NOT_FOUND;
    char *text = arena_alloc(a, encoded.n + 4);
    if (!text)
        return -E_NOMEM;
    if (base64_decode(text, &n, encoded) < 0)
        return -E_NOT_FOUND;
    t.text = str_make(text, n);
    int rc = jwt_parse(a, t.text, &t.jwt, NULL);
    if (rc < 0 || !is_issued_for(&t.jwt, secret))
        return rc == -E_NOMEM ? rc : -E_NOT_FOUND;
    *ret_token = t;
    return 0;
}

static struct str digest_of(struct str token, char ret_text[DIGEST_TEXT])
{
    uint8_t digest[SHA256_BYTES];
    sha256_of(token, digest);
    return str_make(ret_text, base64url_encode(ret_text, digest, DIGEST_BYTES));
}

bool secret_token_succeeds(const struct secret_token *t, struct str predecessor)
{
    char text[DIGEST_TEXT];
    return jwt_claim_has(&t->jwt, PREDECESSORS, digest_of(predecessor, text));
}

struct json *secret_token_successor_claims(struct arena *a, const struct secret_token *t,
                                           const struct signing_key *signer)
{
    char text[DIGEST_TEXT];
    struct json *claims = json_clone(a, t->jwt.payload);
    json_append(a, json_array_at(a, claims, PREDECESSORS),
                json_new_str(a, digest_of(t->text, text)));
    if (!json_get(claims, GENERATION))
        json_set_i64(a, claims, GENERATION, signer->generation);
    return claims;
}

bool secret_token_succeeds_revoked(struct api *api, struct arena *a, const struct secret_token *t)
{
    const struct json *generation = json_get(t->jwt.payload, GENERATION);
    struct key_set *set;
    if (!generation)
        return false;
    const struct json *rotations = key_registry_rotations(api->signing_keys, a);
    a->failed |= !rotations || key_registry_get(api->signing_keys, &set) < 0;
    if (a->failed)
        return true;
    for (const struct json *r = json_first(rotations); r; r = r->next)
        if (json_path_bool(r, "spec.revokePrevious", false) &&
            json_i64(generation, 0) < key_set_rotation_find(set, json_path_str(r, "metadata.uid")))
            return true;
    return false;
}

struct scan {
    secret_token_fn *fn;
    void *ctx;
    int rc;
};

static bool scan_secret(void *ctx, struct store_value *v)
{
    struct scan *s = ctx;
    struct secret_token token;
    struct json *secret;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (str_find(store_value_bytes(v), STR("\"" SECRET_TYPE "\"")) < 0)
        return true;
    s->rc = json_parse(&a, store_value_bytes(v), &json_options_trusted, &secret, NULL);
    if (s->rc < 0 || !str_is(json_path_str(secret, "type"), SECRET_TYPE))
        return s->rc == 0;
    int rc = secret_token_read(&a, secret, &token);
    if (rc != -E_NOT_FOUND)
        s->rc = rc < 0 ? rc : s->fn(s->ctx, secret, &token);
    return s->rc == 0;
}

int secret_tokens_each(struct api *api, secret_token_fn *fn, void *ctx)
{
    struct scan s = {.fn = fn, .ctx = ctx};
    struct store_snapshot *snap;
    int rc = store_snapshot_take(api->store, &snap);
    if (rc < 0)
        return rc;
    store_snapshot_range(snap, STR("/core/secrets/"), STR("/core/secrets0"), scan_secret, &s);
    store_snapshot_release(snap);
    return s.rc;
}

struct key_search {
    struct api *api;
    struct signing_key *key;
};

static int uses_key(void *ctx, const struct json *secret, const struct secret_token *t)
{
    struct key_search *s = ctx;
    (void)secret;
    return token_is_signed_by(s->api, &t->jwt, s->key);
}

int secret_tokens_use_key(struct api *api, struct signing_key *key)
{
    struct key_search s = {api, key};
    return secret_tokens_each(api, uses_key, &s);
}
