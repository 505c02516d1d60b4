/* What authentication and authorization keep while the API lives. See auth.h. */
#include "api/auth/auth.h"

#include "api/auth/default_roles.h"
#include "api/auth/node_graph.h"
#include "api/auth/oidc/oidc_auth.h"
#include "api/auth/seen.h"
#include "api/server.h"

enum { RULES_BYTES = 256 * 1024, DER_BYTES = 1024 };

/* Its ID is the base64url of the SHA-256 over the DER, as upstream names its keys. */
static int describe_key(const struct crypto_key *key, struct account_key *k)
{
    struct buf der CLEANUP_BUF;
    uint8_t digest[SHA256_BYTES];
    buf_init(&der, DER_BYTES);
    int rc = crypto_key_public_der(key, &der);
    if (rc < 0 || buf_len(&der) <= sizeof k->x + sizeof k->y)
        return rc < 0 ? rc : -E_INVALID;
    sha256_of(buf_str(&der), digest);
    base64url_encode(k->id, digest, sizeof digest);
    /* A P-256 SubjectPublicKeyInfo ends with the point, x before y. */
    const char *y = buf_str(&der).p + buf_len(&der) - sizeof k->y;
    memcpy(k->x, y - sizeof k->x, sizeof k->x);
    memcpy(k->y, y, sizeof k->y);
    return 0;
}

struct key_set {
    struct account_key at[ACCOUNT_KEYS];
    size_t count;
};

static void free_keys(struct account_key *at, size_t count)
{
    for (size_t i = 0; i < count; i++)
        crypto_jwk_free(at[i].verifier);
}

/* One PEM block after the other; the first key is the one that signs now. */
static int read_keys(struct str pem, struct key_set *ret, struct err *err)
{
    static const char end[] = "-----END";
    ptrdiff_t at;
    int rc = 0;
    while (rc == 0 && ret->count < ACCOUNT_KEYS && (at = str_find(pem, str_of(end))) >= 0) {
        size_t n = (size_t)at;
        while (n < pem.n && pem.p[n] != '\n')
            n++;
        struct crypto_key *key;
        if ((rc = crypto_key_parse(str_make(pem.p, n), &key, err)) < 0)
            break;
        if ((rc = describe_key(key, &ret->at[ret->count++])) < 0)
            err_set(err, -rc, "service-account key: %s", err_text(rc));
        crypto_key_free(key);
        pem = str_make(pem.p + n, pem.n - n);
    }
    return rc;
}

int api_account_keys(struct api *api, struct str public_pem, struct err *err)
{
    struct key_set set = {.count = 0};
    int rc = read_keys(public_pem, &set, err);
    if (rc < 0)
        return rc;
    free_keys(api->account_keys, api->account_key_count);
    memcpy(api->account_keys, set.at, sizeof set.at);
    api->account_key_count = set.count;
    seen_clear(api->seen);
    return 0;
}

int auth_new(struct api *api, const struct api_options *o, struct err *err)
{
    arena_init(&api->rules_arena, RULES_BYTES);
    if (!(api->seen = mem_zalloc(sizeof *api->seen)))
        return err_set(err, E_NOMEM, "out of memory");
    int rc = api_account_keys(api, o->service_account_public_pem, err);
    if (rc < 0)
        return rc;
    if (o->oidc && (rc = oidc_auth_new(api, o->oidc, &api->oidc, err)) < 0)
        return rc;
    rc = default_rules_of(&api->rules_arena, "system:node", &api->node_rules);
    if (rc == 0)
        rc = rbac_new(api->store, &api->rbac);
    if (rc == 0)
        rc = node_graph_new(api->store, &api->node_graph);
    return rc < 0 ? err_set(err, -rc, "authorization: %s", err_text(rc)) : 0;
}

void auth_free(struct api *api)
{
    rbac_free(api->rbac);
    node_graph_free(api->node_graph);
    oidc_auth_free(api->oidc);
    mem_free(api->seen);
    arena_done(&api->rules_arena);
    free_keys(api->account_keys, api->account_key_count);
}
