/* See jwks.h. Certificates (x5c, x5t) only repeat a key's parameters, and are not read. */
#include "controlplane/api/auth/oidc/jwks.h"

#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/port/crypto.h"

enum { TREE_BYTES = 32 * JWKS_MAX_BYTES, SHOWN_BYTES = 100 };

struct jwks {
    size_t count;
    struct jwks_key {
        struct crypto_jwk *key;
        char *id;
    } keys[];
};

void jwks_free(struct jwks *keys)
{
    for (size_t i = 0; keys && i < keys->count; i++) {
        crypto_jwk_free(keys->keys[i].key);
        mem_free(keys->keys[i].id);
    }
    mem_free(keys);
}

/* Some issuers pad, although RFC 7518 forbids it. */
static struct str parameter(struct arena *a, const struct json *key, const char *name)
{
    struct str text = json_path_str(key, name);
    while (str_ends(text, STR("=")))
        text.n--;
    char *to = arena_alloc(a, text.n / 4 * 3 + 4);
    size_t n;
    return to && base64url_decode(to, &n, text) == 0 ? str_make(to, n) : STR("");
}

static int add_key(struct jwks *keys, struct arena *a, const struct json *j)
{
    const struct str type = json_path_str(j, "kty"), use = json_path_str(j, "use");
    struct jwks_key *k = &keys->keys[keys->count];
    int rc = -E_INVALID;
    if (use.n && !str_is(use, "sig"))
        return 0;
    if (str_is(type, "RSA"))
        rc = crypto_jwk_rsa(parameter(a, j, "n"), parameter(a, j, "e"), &k->key);
    else if (str_is(type, "EC"))
        rc = crypto_jwk_ec(json_path_str(j, "crv"), parameter(a, j, "x"), parameter(a, j, "y"),
                           &k->key);
    if (rc == 0) {
        keys->count++;
        k->id = mem_strdup(json_path_cstr(j, "kid"));
    }
    if (a->failed || (rc == 0 && !k->id))
        return -E_NOMEM;
    if (rc == -E_INVALID)
        log_warn("OIDC: key \"%.*s\" of type \"%.*s\" is ignored: keys must be RSA with 2048 to "
                 "8192 bits, or EC on P-256, P-384 or P-521",
                 SHOWN_BYTES, json_path_cstr(j, "kid"), SHOWN_BYTES, type.p);
    return rc == -E_INVALID ? 0 : rc;
}

int jwks_parse(struct str text, struct jwks **ret_keys, struct err *err)
{
    struct arena a CLEANUP_ARENA = {0};
    struct json *set;
    arena_init(&a, TREE_BYTES);
    int rc = json_parse(&a, text, NULL, &set, err);
    if (rc < 0)
        return err_wrap(err, rc, "not a JWK set");
    const struct json *list = json_get(set, "keys");
    if (!json_is(list, JSON_ARRAY))
        return err_set(err, E_SYNTAX, "not a JWK set: it has no list \"keys\"");
    struct jwks *keys = mem_zalloc(sizeof *keys + json_count(list) * sizeof *keys->keys);
    rc = keys ? 0 : -E_NOMEM;
    for (const struct json *j = json_first(list); j && rc == 0; j = j->next)
        rc = add_key(keys, &a, j);
    if (rc < 0) {
        jwks_free(keys);
        return err_set(err, -rc, "%s", err_text(rc));
    }
    *ret_keys = keys;
    return 0;
}

int jwks_verify(const struct jwks *keys, const struct jwt *token, struct err *err)
{
    const struct str id = json_path_str(token->header, "kid"),
                     algorithm = json_path_str(token->header, "alg");
    bool known = !id.n;
    for (size_t i = 0; keys && i < keys->count; i++) {
        if (id.n && !str_is(id, keys->keys[i].id))
            continue;
        known = true;
        if (crypto_jwk_verify(keys->keys[i].key, algorithm, token->signed_part, token->signature))
            return 0;
    }
    return err_set(err, E_UNAUTHORIZED,
                   known ? "no key of the issuer signed the token"
                         : "the issuer publishes no usable key with the token's key ID");
}
