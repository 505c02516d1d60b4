/* See key_set.h. */
#include "controlplane/api/auth/signing/key_set.h"

#include "lib/base/limits.h"
#include "lib/base/mem.h"
#include "lib/codec/json.h"

enum { DER_BYTES = 1024, TREE_BYTES = 32 * LIMIT_OBJECT_BYTES };

static const char *const state_names[] = {
    [SIGNING_KEY_TRUSTED] = "Trusted",
    [SIGNING_KEY_REMOVED] = "Removed",
    [SIGNING_KEY_REVOKED] = "Revoked",
    [SIGNING_KEY_DROPPED] = "Dropped",
};

void key_set_done(struct key_set *s)
{
    for (size_t i = 0; i < s->count; i++)
        crypto_jwk_free(s->keys[i].verifier);
    mem_free(s->keys);
    mem_free(s->rotations);
    *s = (struct key_set){0};
}

struct signing_key *key_set_find(const struct key_set *s, struct str id)
{
    for (size_t i = 0; i < s->count; i++)
        if (str_is(id, s->keys[i].id))
            return &s->keys[i];
    return NULL;
}

int key_set_add(struct key_set *s, const struct signing_key *key)
{
    struct signing_key *keys = mem_realloc(s->keys, (s->count + 1) * sizeof *keys);
    if (!keys)
        return -E_NOMEM;
    s->keys = keys;
    keys[s->count++] = *key;
    return 0;
}

void key_set_remove(struct key_set *s, size_t index)
{
    crypto_jwk_free(s->keys[index].verifier);
    s->count--;
    memmove(&s->keys[index], &s->keys[index + 1], (s->count - index) * sizeof *s->keys);
}

int64_t key_set_rotation_find(const struct key_set *s, struct str uid)
{
    for (size_t i = 0; i < s->rotation_count; i++)
        if (str_is(uid, s->rotations[i].uid))
            return s->rotations[i].generation;
    return 0;
}

int key_set_rotation_add(struct key_set *s, struct str uid, int64_t generation)
{
    struct key_set_rotation entry = {.generation = generation};
    if (!str_copy(entry.uid, sizeof entry.uid, uid))
        return -E_CORRUPT;
    struct key_set_rotation *all = mem_realloc(s->rotations, (s->rotation_count + 1) * sizeof *all);
    if (!all)
        return -E_NOMEM;
    s->rotations = all;
    all[s->rotation_count++] = entry;
    return 0;
}

static int parse_key(struct key_set *s, const struct json *j)
{
    struct signing_key key = {.member = (uint64_t)json_path_i64(j, "member", 0),
                              .generation = json_path_i64(j, "generation", 0),
                              .expires_s = json_path_i64(j, "expires", 0),
                              .expired_for_s = json_path_i64(j, "expiredFor", 0),
                              .grace_s = json_path_i64(j, "grace", 0)};
    while (!str_is(json_path_str(j, "state"), state_names[key.state]))
        if (key.state++ == SIGNING_KEY_DROPPED)
            return -E_CORRUPT;
    if (!str_copy(key.id, sizeof key.id, json_path_str(j, "id")) ||
        hex_decode(key.point, sizeof key.point, json_path_str(j, "point")) < 0)
        return -E_CORRUPT;
    return key_set_add(s, &key);
}

int key_set_parse(struct key_set *s, struct str stored)
{
    CLEANUP_ARENA struct arena a;
    struct json *root;
    arena_init(&a, TREE_BYTES);
    int rc = json_parse(&a, stored, &json_options_trusted, &root, NULL);
    if (rc < 0)
        return rc == -E_NOMEM ? rc : -E_CORRUPT;
    s->generation = json_path_i64(root, "generation", 0);
    s->renewal = json_path_i64(root, "renewal", 0);
    for (const struct json *j = json_first(json_get(root, "keys")); j && rc == 0; j = j->next)
        rc = parse_key(s, j);
    for (const struct json *j = json_first(json_get(root, "rotations")); j && rc == 0; j = j->next)
        rc = key_set_rotation_add(s, j->key, json_i64(j, 0));
    return rc;
}

static struct json *key_json(struct arena *a, const struct signing_key *key)
{
    char point[2 * sizeof key->point + 1];
    struct json *j = json_new(a, JSON_OBJECT);
    hex_encode(point, key->point, sizeof key->point);
    json_set_cstr(a, j, "id", key->id);
    json_set_str(a, j, "point", str_make(point, 2 * sizeof key->point));
    json_set_i64(a, j, "member", (int64_t)key->member);
    json_set_i64(a, j, "generation", key->generation);
    json_set_cstr(a, j, "state", state_names[key->state]);
    json_set_i64(a, j, "expires", key->expires_s);
    json_set_i64(a, j, "expiredFor", key->expired_for_s);
    json_set_i64(a, j, "grace", key->grace_s);
    return j;
}

int key_set_write(const struct key_set *s, struct buf *out)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, TREE_BYTES);
    struct json *root = json_new(&a, JSON_OBJECT);
    json_set_i64(&a, root, "generation", s->generation);
    json_set_i64(&a, root, "renewal", s->renewal);
    struct json *rotations = json_object_at(&a, root, "rotations");
    for (size_t i = 0; i < s->rotation_count; i++)
        json_set_i64(&a, rotations, s->rotations[i].uid, s->rotations[i].generation);
    struct json *keys = json_array_at(&a, root, "keys");
    for (size_t i = 0; i < s->count; i++)
        json_append(&a, keys, key_json(&a, &s->keys[i]));
    if (!a.failed)
        json_write(out, root);
    return a.failed || out->failed ? -E_NOMEM : 0;
}

/* The ID is the base64url of the SHA-256 over the DER, as upstream names its keys. */
static int describe(const struct crypto_key *public_key, struct signing_key *ret_key)
{
    CLEANUP_BUF struct buf der;
    struct signing_key key = {0};
    uint8_t digest[SHA256_BYTES];
    buf_init(&der, DER_BYTES);
    int rc = crypto_key_public_der(public_key, &der);
    if (rc < 0 || buf_len(&der) <= sizeof key.point)
        return rc < 0 ? rc : -E_INVALID;
    sha256_of(buf_str(&der), digest);
    base64url_encode(key.id, digest, sizeof digest);
    /* A P-256 SubjectPublicKeyInfo ends with the point. */
    memcpy(key.point, buf_str(&der).p + buf_len(&der) - sizeof key.point, sizeof key.point);
    *ret_key = key;
    return 0;
}

int signing_key_next_pem(struct str *rest, struct signing_key *ret_key)
{
    static const char end[] = "-----END PUBLIC KEY-----";
    struct crypto_key *public_key;
    struct err err = {0};
    ptrdiff_t at = str_find(*rest, str_of(end));
    if (at < 0)
        return -E_NOT_FOUND;
    struct str block = str_make(rest->p, (size_t)at + sizeof end - 1);
    *rest = str_make(rest->p + block.n, rest->n - block.n);
    int rc = crypto_key_parse(block, &public_key, &err);
    if (rc < 0)
        return rc;
    rc = describe(public_key, ret_key);
    crypto_key_free(public_key);
    return rc;
}
