/* See supplied_keys.h. */
#include "controlplane/api/auth/signing/supplied_keys.h"

#include "lib/base/limits.h"
#include "lib/port/token_key.h"

int supplied_keys_sign(const struct api_envtest *e, const struct json *claims, struct buf *token)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf signature;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&signature, 2 * (size_t)JWT_SIGNATURE_MOST);
    struct json *header = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, header, "alg", token_key_algorithm(e->signing_key));
    json_set_cstr(&a, header, "kid", token_key_id(e->signing_key));
    json_set_cstr(&a, header, "typ", "JWT");
    if (a.failed)
        return -E_NOMEM;
    jwt_write_signed_part(token, header, claims);
    const int rc = token_key_sign(e->signing_key, buf_str(token), &signature);
    if (rc < 0)
        return rc;
    jwt_write_signature(token, buf_str(&signature).p, buf_len(&signature));
    return token->failed ? -E_TOO_LARGE : 0;
}

bool supplied_keys_verify(const struct api_envtest *e, const struct jwt *t)
{
    for (size_t i = 0; i < e->key_count; i++)
        if (jwt_header_is(t, token_key_algorithm(e->keys[i])) &&
            token_key_verify(e->keys[i], t->signed_part, t->signature))
            return true;
    return false;
}

void supplied_keys_list(const struct api_envtest *e, struct arena *a, struct json *list)
{
    for (size_t i = 0; i < e->key_count; i++)
        json_append(a, list, token_key_jwk(e->keys[i], a));
}

void supplied_keys_list_algorithms(const struct api_envtest *e, struct arena *a, struct json *list)
{
    for (size_t i = 0; i < e->key_count; i++) {
        const char *name = token_key_algorithm(e->keys[i]);
        const struct json *listed = json_first(list);
        while (listed && !str_is(json_str(listed), name))
            listed = listed->next;
        if (!listed)
            json_append(a, list, json_new_cstr(a, name));
    }
}
