/* See tokens.h: which kind of token it is, and bootstrap tokens ("abcdef.0123456789abcdef"), which
 * are Secrets kube-system/bootstrap-token-ID. */
#include "controlplane/api/auth/tokens.h"

#include "controlplane/api/auth/account_token.h"
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/issuer.h"
#include "controlplane/api/auth/oidc/oidc_auth.h"
#include "controlplane/api/auth/webhook/token_review.h"
#include "controlplane/api/envtest.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "lib/codec/jwt.h"
#include "lib/codec/time.h"

enum { ID = 6, SECRET = 16, BOOTSTRAP = ID + 1 + SECRET };

static bool is_word(struct str s)
{
    for (size_t i = 0; i < s.n; i++)
        if (!((s.p[i] >= 'a' && s.p[i] <= 'z') || (s.p[i] >= '0' && s.p[i] <= '9')))
            return false;
    return true;
}

static bool is_bootstrap(struct str t)
{
    return t.n == BOOTSTRAP && t.p[ID] == '.' && is_word(str_make(t.p, ID)) &&
           is_word(str_make(t.p + ID + 1, SECRET));
}

/* A value of a Secret's data, decoded; "" when it is not there. */
static struct str value_of(struct arena *a, const struct json *secret, const char *key)
{
    struct str text = json_str(json_get(json_get(secret, "data"), key));
    char *to = arena_alloc(a, text.n / 4 * 3 + 4);
    size_t n;
    if (!to || base64_decode(to, &n, text) < 0)
        return STR("");
    to[n] = 0;
    return str_make(to, n);
}

static bool group_ok(struct str g)
{
    static const char start[] = "system:bootstrappers:";
    size_t n = sizeof start - 1;
    if (!str_starts(g, str_of(start)) || g.n == n || g.n > n + 256)
        return false;
    for (size_t i = n; i < g.n; i++) {
        char c = g.p[i];
        bool word = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
        if (!word && (i + 1 == g.n || (c != ':' && c != '-')))
            return false;
    }
    return true;
}

static int add_groups(struct arena *a, struct user *u, struct str list, struct err *err)
{
    struct str g;
    user_add_group(a, u, "system:bootstrappers");
    while (list.n && str_split(&list, ',', &g)) {
        if (!group_ok(g))
            return err_set(err, E_UNAUTHORIZED, "the bootstrap token names a group that is not allowed");
        user_add_group(a, u, arena_strndup(a, g.p, g.n));
    }
    user_add_group(a, u, "system:authenticated");
    return 0;
}

static int verify_bootstrap(struct api *api, struct arena *a, struct str token, struct user *ret,
                            struct err *err)
{
    struct str id = str_make(token.p, ID);
    const char *name = arena_printf(a, "bootstrap-token-" STR_FMT, STR_ARG(id));
    const struct json *s =
        name ? object_load(api, a, "", "secrets", STR("kube-system"), str_of(name), NULL) : NULL;
    if (!s || !str_is(json_path_str(s, "type"), "bootstrap.kubernetes.io/token") ||
        json_path(s, "metadata.deletionTimestamp"))
        return err_set(err, E_UNAUTHORIZED, "no such bootstrap token");
    struct str secret = value_of(a, s, "token-secret"), expires = value_of(a, s, "expiration");
    if (secret.n != SECRET || !crypto_equal(secret.p, token.p + ID + 1, SECRET) ||
        !str_eq(value_of(a, s, "token-id"), id))
        return err_set(err, E_UNAUTHORIZED, "no such bootstrap token");
    if (expires.n && time_text_ms(expires, 0) <= api_now_us(api) / 1000)
        return err_set(err, E_UNAUTHORIZED, "the bootstrap token has expired");
    if (!str_is(value_of(a, s, "usage-bootstrap-authentication"), "true"))
        return err_set(err, E_UNAUTHORIZED, "the bootstrap token is not for authentication");
    *ret = (struct user){.name = arena_printf(a, "system:bootstrap:" STR_FMT, STR_ARG(id)),
                         .uid = ""};
    int rc = add_groups(a, ret, value_of(a, s, "auth-extra-groups"), err);
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : rc;
}

static void add_match(const struct token_query *q, struct str audience)
{
    if (q->matched)
        json_append(q->arena, q->matched, json_new_str(q->arena, audience));
}

int tokens_check_audience(const struct api *api, const struct token_query *q, const struct jwt *t,
                          struct err *err)
{
    const struct issuer *issuer = api->issuer;
    const bool for_api = !json_count(q->audiences);
    bool found = false;
    for (const struct json *w = json_first(for_api ? issuer->audiences : q->audiences); w; w = w->next) {
        if (t ? jwt_claim_has(t, "aud", json_str(w)) : issuer_is_api_audience(issuer, json_str(w))) {
            add_match(q, json_str(w));
            found = true;
        }
    }
    /* The default audience is the issuer, which may have been another one for the token's signer. */
    if (!found && t && for_api && !issuer->audiences_configured &&
        jwt_claim_has(t, "aud", json_path_str(t->payload, "iss"))) {
        add_match(q, json_path_str(t->payload, "iss"));
        found = true;
    }
    return found ? 0 : err_set(err, E_UNAUTHORIZED, "the token has an unexpected audience");
}

/* Another member may have signed the token a moment ago, with a new key or for a new object. */
static int verify_account(struct api_request *r, const struct token_query *q, struct user *ret,
                          struct err *err)
{
    int rc = account_token_verify(r, q, ret, err);
    if (rc != -E_NOT_FOUND)
        return rc;
    return request_catch_up(r, q->resume) == REQUEST_WAITS ? REQUEST_WAITS : -E_UNAUTHORIZED;
}

static int verify_here(struct api_request *r, const struct token_query *q, struct user *ret,
                       struct err *err)
{
    struct api *api = r->api;
    struct oidc_issuer *external = oidc_auth_find(api->oidc, q->arena, q->token);
    if (!external && (!is_bootstrap(q->token) || (api->envtest && !api->envtest->bootstrap_tokens)))
        return verify_account(r, q, ret, err);
    int rc = tokens_check_audience(api, q, NULL, err);
    if (rc < 0)
        return rc;
    return external ? oidc_auth_verify(external, r, q, ret, err)
                    : verify_bootstrap(api, q->arena, q->token, ret, err);
}

int tokens_verify(struct api_request *r, const struct token_query *q, struct user *ret,
                  struct err *err)
{
    const struct auth_webhooks *webhooks = r->api->auth_webhooks;
    const int rc = verify_here(r, q, ret, err);
    if (rc != -E_UNAUTHORIZED || !q->token.n || !webhooks || !webhooks->token)
        return rc;
    return token_review_verify(webhooks->token, r, q, ret, err);
}
