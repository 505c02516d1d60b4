/*
 * Service-account tokens: JWTs (RFC 7519) signed with ES256, bound to a service account and perhaps
 * to a pod, a secret or a node. Only what one of this cluster's keys signed is accepted: alg must be
 * ES256, issuer and audience ours, times valid, and what it is bound to must still be the same.
 */
#include "controlplane/api/auth/account_token.h"

#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/issuer.h"
#include "controlplane/api/auth/signing/secret_token.h"
#include "controlplane/api/auth/signing/token_usage.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "lib/codec/jwt.h"
#include "lib/codec/time.h"

#define CLAIM SECRET_TOKEN_CLAIM

enum { SLACK_S = 60 };

static int find_signer(struct api *api, const struct jwt *t, const struct signing_key **ret_key, struct err *err)
{
    int rc = token_find_signer(api, t, ret_key);
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "out of memory");
    return rc < 0 ? err_set(err, E_NOT_FOUND, "the token's signature is invalid, or its key is no longer trusted") : 0;
}

/* The Secret holds this token, or a successor of it. */
static int check_secret(struct api *api, struct arena *a, const struct json *secret, const struct jwt *t,
                        struct str text, struct err *err)
{
    const struct signing_key *key;
    struct secret_token held;
    int found = secret_token_read(a, secret, &held);
    if (found == -E_NOMEM)
        return err_set(err, E_NOMEM, "out of memory");
    if (found == 0 && secret_token_succeeds(&held, text) && !secret_token_succeeds_revoked(api, a, &held))
        return find_signer(api, &held.jwt, &key, err);
    int rc = find_signer(api, t, &key, err);
    if (rc == 0 && (found < 0 || held.text.n != text.n || !crypto_equal(held.text.p, text.p, text.n)))
        return err_set(err, E_NOT_FOUND, "the token's secret no longer exists");
    return rc;
}

/* The object is there, is the same one, and is not on its way out for longer than its grace. */
static bool still_there(struct api *api, struct arena *a, const char *resource, struct str ns,
                        const struct json *ref)
{
    struct str name = json_path_str(ref, "name"), uid = json_path_str(ref, "uid");
    const struct json *o = object_load(api, a, "", resource, ns, name, NULL);
    if (!o || !uid.n || !str_eq(json_path_str(o, "metadata.uid"), uid))
        return false;
    struct str stamp = json_path_str(o, "metadata.deletionTimestamp");
    return !stamp.n || time_text_ms(stamp, 0) + SLACK_S * 1000 > api_now_us(api) / 1000;
}

static int check_claims(struct api *api, const struct jwt *t, const struct token_query *q,
                        struct err *err)
{
    int64_t now = api_now_us(api) / 1000000;
    if (!issuer_matches(api->issuer, t->payload))
        return err_set(err, E_UNAUTHORIZED, "the token has an unexpected issuer");
    if (tokens_check_audience(api, q, t, err) < 0)
        return -E_UNAUTHORIZED;
    if (json_path_i64(t->payload, "exp", 0) <= now)
        return err_set(err, E_UNAUTHORIZED, "the token has expired");
    if (json_path_i64(t->payload, "nbf", 0) > now + SLACK_S)
        return err_set(err, E_UNAUTHORIZED, "the token is not valid yet");
    return 0;
}

static void put_extra(struct arena *a, struct json *extra, const char *key, struct str value)
{
    if (value.n)
        json_append(a, json_array_at(a, extra, key), json_new_str(a, value));
}

static struct json *make_extra(struct arena *a, const struct jwt *t, const struct json *k8s)
{
    struct json *extra = json_new(a, JSON_OBJECT);
    struct str id = json_path_str(t->payload, "jti");
    if (id.n)
        put_extra(a, extra, "authentication.kubernetes.io/credential-id",
                  str_of(arena_printf(a, "JTI=" STR_FMT, STR_ARG(id))));
    put_extra(a, extra, "authentication.kubernetes.io/node-name", json_path_str(k8s, "node.name"));
    put_extra(a, extra, "authentication.kubernetes.io/node-uid", json_path_str(k8s, "node.uid"));
    put_extra(a, extra, "authentication.kubernetes.io/pod-name", json_path_str(k8s, "pod.name"));
    put_extra(a, extra, "authentication.kubernetes.io/pod-uid", json_path_str(k8s, "pod.uid"));
    return extra;
}

/* A token that lies in a Secret and lasts as long as that (upstream's legacy tokens). */
static int make_secret_user(struct api_request *r, struct arena *a, const struct jwt *t, struct str text,
                            struct user *u, struct err *err)
{
    struct api *api = r->api;
    struct str ns = json_str(json_get(t->payload, CLAIM "namespace")),
               name = json_str(json_get(t->payload, CLAIM "service-account.name")),
               uid = json_str(json_get(t->payload, CLAIM "service-account.uid")),
               secret_name = json_str(json_get(t->payload, CLAIM "secret.name"));
    const char *full =
        arena_printf(a, "system:serviceaccount:" STR_FMT ":" STR_FMT, STR_ARG(ns), STR_ARG(name));
    const struct json *secret = object_load(api, a, "", "secrets", ns, secret_name, NULL),
                      *account = object_load(api, a, "", "serviceaccounts", ns, name, NULL);
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = check_secret(api, a, secret, t, text, err);
    if (rc < 0)
        return rc;
    if (!account || !uid.n || !str_eq(json_path_str(account, "metadata.uid"), uid) ||
        !str_is(json_path_str(t->payload, "sub"), full))
        return err_set(err, E_NOT_FOUND, "the token's service account no longer exists");
    if ((rc = token_usage_record(r, secret, account, err)) < 0)
        return rc;
    *u = (struct user){.name = full, .uid = arena_strndup(a, uid.p, uid.n)};
    user_add_group(a, u, "system:serviceaccounts");
    user_add_group(a, u, arena_printf(a, "system:serviceaccounts:" STR_FMT, STR_ARG(ns)));
    user_add_group(a, u, "system:authenticated");
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static int check_bound(struct api *api, struct arena *a, const struct json *k8s, struct str ns,
                       struct err *err)
{
    const struct json *pod = json_get(k8s, "pod"), *secret = json_get(k8s, "secret"),
                      *node = json_get(k8s, "node");
    if (pod && !still_there(api, a, "pods", ns, pod))
        return err_set(err, E_NOT_FOUND, "the token's pod no longer exists");
    if (secret && !still_there(api, a, "secrets", ns, secret))
        return err_set(err, E_NOT_FOUND, "the token's secret no longer exists");
    /* Beside a pod the node only says where that ran; alone the token is bound to it. */
    if (node && !pod && !still_there(api, a, "nodes", STR(""), node))
        return err_set(err, E_NOT_FOUND, "the token's node no longer exists");
    return 0;
}

static int make_user(struct api *api, struct arena *a, const struct jwt *t, struct user *u,
                     struct err *err)
{
    const struct json *k8s = json_get(t->payload, "kubernetes.io");
    const struct json *account = json_get(k8s, "serviceaccount");
    struct str ns = json_path_str(k8s, "namespace"), name = json_path_str(account, "name");
    const char *full =
        arena_printf(a, "system:serviceaccount:" STR_FMT ":" STR_FMT, STR_ARG(ns), STR_ARG(name));
    const char *group = arena_printf(a, "system:serviceaccounts:" STR_FMT, STR_ARG(ns));
    if (!full || !group)
        return err_set(err, E_NOMEM, "out of memory");
    if (!ns.n || !name.n || !str_is(json_path_str(t->payload, "sub"), full))
        return err_set(err, E_UNAUTHORIZED, "the token names no service account");
    if (!still_there(api, a, "serviceaccounts", ns, account))
        return err_set(err, E_NOT_FOUND, "the token's service account no longer exists");
    int rc = check_bound(api, a, k8s, ns, err);
    if (rc < 0)
        return rc;
    *u = (struct user){.name = full,
                       .uid = json_path_cstr(account, "uid"),
                       .extra = make_extra(a, t, k8s)};
    user_add_group(a, u, "system:serviceaccounts");
    user_add_group(a, u, group);
    user_add_group(a, u, "system:authenticated");
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

int account_token_verify(struct api_request *r, const struct token_query *q, struct user *ret,
                         struct err *err)
{
    struct api *api = r->api;
    struct arena *a = q->arena;
    const struct str text = q->token;
    struct jwt t;
    const struct signing_key *key;
    if (text.n > ACCOUNT_TOKEN_BYTES)
        return err_set(err, E_UNAUTHORIZED, "no such token");
    int rc = jwt_parse(a, text, &t, err);
    if (rc == -E_NOMEM)
        return rc;
    if (rc < 0 || (!api->envtest && !jwt_header_is(&t, "ES256"))) /* supplied keys check their own algorithm */
        return err_set(err, E_UNAUTHORIZED, "the token is not an ES256 JWT");
    if (str_is(json_path_str(t.payload, "iss"), SECRET_TOKEN_ISSUER)) {
        rc = tokens_check_audience(api, q, NULL, err);
        return rc < 0 ? rc : make_secret_user(r, a, &t, text, ret, err);
    }
    if ((rc = find_signer(api, &t, &key, err)) < 0)
        return rc;
    if (key->state != SIGNING_KEY_TRUSTED && !(key->grace_s && json_get(json_get(t.payload, "kubernetes.io"), "pod")))
        return err_set(err, E_UNAUTHORIZED, "the token's key is no longer trusted");
    rc = check_claims(api, &t, q, err);
    return rc < 0 ? rc : make_user(api, a, &t, ret, err);
}
