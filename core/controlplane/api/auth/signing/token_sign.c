/* See token_sign.h. */
#include "controlplane/api/auth/signing/token_sign.h"

#include "controlplane/api/auth/seen.h"
#include "controlplane/api/auth/signing/key_registry.h"
#include "controlplane/api/auth/signing/supplied_keys.h"
#include "controlplane/api/server.h"

enum { SIGNATURE_BYTES = 64 };

struct signing {
    struct key_wait wait;
    struct api *api; /* not used once the signature is requested */
    struct arena arena;
    const struct json *claims;
    struct buf token;
    void (*done)(void *arg, int rc, struct str token);
    void *arg;
};

static void signing_free(struct signing *s)
{
    arena_done(&s->arena);
    buf_done(&s->token);
    mem_free(s);
}

static void finish(struct signing *s, int rc)
{
    s->done(s->arg, rc, rc < 0 ? STR("") : buf_str(&s->token));
    signing_free(s);
}

static void on_signature(void *arg, int rc, const uint8_t sig[64])
{
    struct signing *s = arg;
    if (rc == 0)
        jwt_write_signature(&s->token, sig, SIGNATURE_BYTES);
    finish(s, rc == 0 && s->token.failed ? -E_TOO_LARGE : rc);
}

static int request_signature(struct signing *s)
{
    struct arena *a = &s->arena;
    struct json *header = json_new(a, JSON_OBJECT);
    json_set_cstr(a, header, "alg", "ES256");
    json_set_cstr(a, header, "typ", "JWT");
    json_set_cstr(a, header, "kid", key_registry_own_id(s->api->signing_keys));
    if (a->failed)
        return -E_NOMEM;
    jwt_write_signed_part(&s->token, header, s->claims);
    if (s->token.failed)
        return -E_TOO_LARGE;
    return s->api->sign(s->api->sign_ctx, buf_str(&s->token), on_signature, s);
}

static void on_published(struct key_wait *w, int rc)
{
    struct signing *s = LIST_OF(w, struct signing, wait);
    if (rc < 0 || (rc = request_signature(s)) < 0)
        finish(s, rc);
}

static int sign_with_supplied_key(struct api *api, const struct json *claims,
                                  void (*done)(void *arg, int rc, struct str token), void *arg)
{
    CLEANUP_BUF struct buf token;
    buf_init(&token, ACCOUNT_TOKEN_BYTES);
    const int rc = supplied_keys_sign(api->envtest, claims, &token);
    if (rc == 0)
        done(arg, 0, buf_str(&token));
    return rc;
}

int api_sign_token(struct api *api, const struct json *claims,
                   void (*done)(void *arg, int rc, struct str token), void *arg)
{
    if (api->envtest)
        return sign_with_supplied_key(api, claims, done, arg);
    if (!api->sign || !key_registry_own_id(api->signing_keys)[0])
        return -E_UNAVAILABLE;
    struct signing *s = mem_alloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    *s = (struct signing){
        .wait = {.expires_s = json_path_i64(claims, "exp", api_now_us(api) / 1000000),
                 .ready = on_published},
        .api = api,
        .done = done,
        .arg = arg};
    arena_init(&s->arena, LIMIT_REQUEST_ARENA);
    buf_init(&s->token, ACCOUNT_TOKEN_BYTES);
    int rc = 0;
    s->claims = json_clone(&s->arena, claims);
    if (s->arena.failed)
        rc = -E_NOMEM;
    else if (key_registry_may_sign(api->signing_keys, s->wait.expires_s))
        rc = request_signature(s);
    else
        key_registry_wait(api->signing_keys, &s->wait);
    if (rc < 0)
        signing_free(s);
    return rc;
}

static void digest_of(const struct jwt *t, const struct signing_key *key,
                      uint8_t ret_digest[SHA256_BYTES])
{
    struct sha256 h;
    sha256_init(&h);
    sha256_update(&h, key->point, sizeof key->point);
    sha256_update(&h, t->signature.p, t->signature.n);
    sha256_update(&h, t->signed_part.p, t->signed_part.n);
    sha256_final(&h, ret_digest);
}

/* Tokens that release 0.1.0 put into Secrets name no key. */
static bool may_be_signed_by(const struct jwt *t, const struct signing_key *key)
{
    struct str id = json_str(json_get(t->header, "kid"));
    return t->signature.n == SIGNATURE_BYTES && (!id.n || str_is(id, key->id));
}

static bool was_signed_by(struct api *api, const struct jwt *t, const struct signing_key *key)
{
    uint8_t digest[SHA256_BYTES];
    if (!may_be_signed_by(t, key))
        return false;
    digest_of(t, key, digest);
    return seen_has(api->seen, digest);
}

int token_is_signed_by(struct api *api, const struct jwt *t, struct signing_key *key)
{
    const struct str x = str_make(key->point, SIGNING_KEY_COORDINATE),
                     y = str_make(key->point + SIGNING_KEY_COORDINATE, SIGNING_KEY_COORDINATE);
    uint8_t digest[SHA256_BYTES];
    if (!may_be_signed_by(t, key))
        return 0;
    int rc = key->verifier ? 0 : crypto_jwk_ec(STR("P-256"), x, y, &key->verifier);
    if (rc < 0)
        return rc == -E_NOMEM ? rc : 0;
    if (!crypto_jwk_verify(key->verifier, STR("ES256"), t->signed_part, t->signature))
        return 0;
    digest_of(t, key, digest);
    seen_add(api->seen, digest);
    return 1;
}

int token_find_signer(struct api *api, const struct jwt *t, const struct signing_key **ret_key)
{
    static const struct signing_key supplied = {.state = SIGNING_KEY_TRUSTED};
    struct key_set *set;
    struct signing_key *key = NULL;
    if (api->envtest) {
        if (!supplied_keys_verify(api->envtest, t))
            return -E_UNAUTHORIZED;
        *ret_key = &supplied;
        return 0;
    }
    int rc = key_registry_get(api->signing_keys, &set);
    if (rc < 0)
        return rc;
    for (size_t i = 0; i < set->count && !key; i++)
        if (was_signed_by(api, t, &set->keys[i]))
            key = &set->keys[i];
    for (size_t i = 0; i < set->count && !key; i++) {
        if ((rc = token_is_signed_by(api, t, &set->keys[i])) < 0)
            return rc;
        if (rc)
            key = &set->keys[i];
    }
    if (!key || key->state == SIGNING_KEY_DROPPED)
        return -E_UNAUTHORIZED;
    *ret_key = key;
    return 0;
}
