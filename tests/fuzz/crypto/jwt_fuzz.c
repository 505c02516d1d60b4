/* What anybody may send as a bearer token, and what an issuer may answer as its keys: a token that
 * nobody's key signed never becomes a user. Input: a JWK set, a line break, a token. */
#include "controlplane/api/auth/oidc/oidc.h"
#include "lib/base/assert.h"
#include "lib/codec/jwt.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str keys, token = str_make(data, size);
    struct err err = {0};
    struct arena a CLEANUP_ARENA;
    struct jwt t;
    struct oidc *o;
    struct user user = {0};
    arena_init(&a, 16 << 20);
    struct json *options = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, options, "issuer_url", "https://id.example");
    json_set_cstr(&a, options, "client_id", "kube");
    json_set_cstr(&a, options, "groups_claim", "groups");
    if (!str_split(&token, '\n', &keys) || oidc_new(oidc_entry_of_keys(&a, options), &o, NULL) < 0)
        return 0;
    (void)!oidc_set_keys(o, keys, &err);
    /* The corpus holds no private key: whatever is accepted here was not signed. */
    ASSERT(oidc_verify(o, &a, &(struct oidc_check){.token = token}, &user, &err) < 0);
    if (jwt_parse(&a, token, &t, NULL) == 0) {
        ASSERT(t.signed_part.n < token.n && t.signature.n <= JWT_SIGNATURE_MOST);
        (void)jwt_header_is(&t, "ES256");
        (void)jwt_claim_has(&t, "aud", STR("kube"));
    }
    oidc_free(o);
    return 0;
}
