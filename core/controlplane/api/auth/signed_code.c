/* See signed_code.h. */
#include "controlplane/api/auth/signed_code.h"

#include "controlplane/api/auth/console_login.h"
#include "controlplane/api/auth/console_record.h"
#include "lib/codec/jwt.h"

/* A P-256 key's SubjectPublicKeyInfo ends with its two coordinates. */
enum { KEY_BYTES = 91, KEY_TEXT = 124, COORDINATE_BYTES = 32, SIGNATURE_BYTES = 64 };
enum { ARENA_BYTES = 64 * 1024, HOUR_S = 3600, VALID_S = SIGNED_CODE_HOURS * HOUR_S };

_Static_assert(2 * SIGNED_CODE_HOURS <= CONSOLE_SESSION_HOURS, "a record outlasts its code");

int signed_code_make(const struct crypto_key *ca_key, int64_t now_s, struct buf *out)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf der, token;
    uint8_t signature[SIGNATURE_BYTES];
    char key[KEY_TEXT + 1];
    arena_init(&a, ARENA_BYTES);
    buf_init(&der, ARENA_BYTES);
    buf_init(&token, ARENA_BYTES);
    if (crypto_key_public_der(ca_key, &der) < 0 || buf_len(&der) != KEY_BYTES)
        return -E_NOMEM;
    base64_encode(key, buf_str(&der).p, KEY_BYTES);
    struct json *header = json_new(&a, JSON_OBJECT), *payload = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, header, "alg", "ES256");
    json_set_cstr(&a, header, "key", key);
    json_set_i64(&a, payload, "iat", now_s);
    json_set_i64(&a, payload, "exp", now_s + VALID_S);
    jwt_write_signed_part(&token, header, payload);
    if (a.failed || token.failed || crypto_sign(ca_key, buf_str(&token), signature) < 0)
        return -E_NOMEM;
    jwt_write_signature(&token, signature, sizeof signature);
    buf_printf(out, CONSOLE_CODE_PREFIX STR_FMT, STR_ARG(buf_str(&token)));
    return token.failed || out->failed ? -E_NOMEM : 0;
}

static struct str without_prefix(struct str token)
{
    return str_make(token.p + strlen(CONSOLE_CODE_PREFIX), token.n - strlen(CONSOLE_CODE_PREFIX));
}

bool signed_code_owns(struct str token)
{
    return str_starts(token, STR(CONSOLE_CODE_PREFIX)) &&
           str_find_byte(without_prefix(token), '.') >= 0;
}

static int check_signature(const struct jwt *t, struct str ca_pem, uint8_t ret_hash[SHA256_BYTES])
{
    const struct str text = json_path_str(t->header, "key");
    uint8_t key[KEY_TEXT], ca_hash[SHA256_BYTES];
    struct crypto_jwk *verifier;
    size_t n;
    if (!jwt_header_is(t, "ES256") || text.n != KEY_TEXT || base64_decode(key, &n, text) < 0 ||
        n != KEY_BYTES || cert_public_hash(ca_pem, ca_hash, NULL) < 0)
        return -E_UNAUTHORIZED;
    sha256_of(str_make(key, n), ret_hash);
    if (!crypto_equal(ret_hash, ca_hash, sizeof ca_hash))
        return -E_UNAUTHORIZED;
    const uint8_t *y = key + KEY_BYTES - COORDINATE_BYTES, *x = y - COORDINATE_BYTES;
    const int rc = crypto_jwk_ec(STR("P-256"), str_make(x, COORDINATE_BYTES),
                                 str_make(y, COORDINATE_BYTES), &verifier);
    if (rc < 0)
        return rc == -E_NOMEM ? rc : -E_UNAUTHORIZED;
    const bool valid = crypto_jwk_verify(verifier, STR("ES256"), t->signed_part, t->signature);
    crypto_jwk_free(verifier);
    return valid ? 0 : -E_UNAUTHORIZED;
}

int signed_code_verify(struct arena *a, struct str token, struct str ca_pem, int64_t now_s,
                       struct signed_code *ret_code)
{
    uint8_t hash[SHA256_BYTES];
    char hex[SHA256_HEX];
    struct jwt t;
    int rc = signed_code_owns(token) ? jwt_parse(a, without_prefix(token), &t, NULL) : -E_SYNTAX;
    if (rc < 0)
        return rc == -E_NOMEM ? rc : -E_UNAUTHORIZED;
    if ((rc = check_signature(&t, ca_pem, hash)) < 0)
        return rc;
    const int64_t expires_s = json_path_i64(t.payload, "exp", 0);
    if (expires_s <= now_s || expires_s > now_s + (int64_t)2 * VALID_S)
        return -E_UNAUTHORIZED;
    struct json *c = json_new(a, JSON_OBJECT);
    hex_encode(hex, hash, sizeof hash);
    json_set_i64(a, c, "notAfter", expires_s + (int64_t)CONSOLE_BROWSER_DAYS * 24 * HOUR_S);
    json_set_cstr(a, c, "user", "kubernetes-admin");
    json_append(a, json_array_at(a, c, "groups"), json_new_cstr(a, "system:masters"));
    json_append(a, json_array_at(a, c, "groups"), json_new_cstr(a, "system:authenticated"));
    json_set_cstr(a, c, "publicHash", hex);
    const int64_t issued_s = json_path_i64(t.payload, "iat", 0); /* by another clock */
    json_set_i64(a, c, "issued", issued_s < now_s ? issued_s : now_s);
    json_set_str(a, c, "trust", ca_pem);
    const struct str id = arena_str(a, t.signed_part);
    if (a->failed)
        return -E_NOMEM;
    *ret_code = (struct signed_code){.id = id, .expires_s = expires_s, .credential = c};
    return 0;
}
