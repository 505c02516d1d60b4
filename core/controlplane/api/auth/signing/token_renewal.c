/* See token_renewal.h. Keys: "scan", "node/NAME", "secret/NAMESPACE/NAME", "rotation/NAME",
 * and for token_usage.h "cleanup" and "cleanup/NAMESPACE/NAME". */
#include "controlplane/api/auth/signing/token_renewal.h"

#include "controlplane/api/auth/signing/key_registry.h"
#include "controlplane/api/auth/signing/key_rules.h"
#include "controlplane/api/auth/signing/secret_token.h"
#include "controlplane/api/auth/signing/token_usage.h"
#include "controlplane/api/local.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "kube/client/controller.h"
#include "kube/machine_api/token_annotation.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"

#define COMPONENT   "token-renewal"
#define CONDITION   "ServiceAccountRotated"
#define MERGE_PATCH "application/merge-patch+json"

enum {
    FIRST_SCAN_MS = 2000,
    CLEANUP_INTERVAL_MS = 24 * 3600 * 1000,
    KEY_BYTES = 16 + STORE_KEY_MAX
};

struct token_renewal {
    struct api *api;
    struct client client;
    struct controller *controller;
    struct list successors;
};

/* A Secret's next token: being signed, or waiting to be written. */
struct successor {
    struct list link;
    struct token_renewal *owner; /* NULL: freed by its signature */
    bool finished;
    int rc;
    struct buf predecessor, token;
    char key[];
};

static void successor_free(struct successor *s)
{
    list_remove(&s->link);
    buf_done(&s->predecessor);
    buf_done(&s->token);
    mem_free(s);
}

static struct successor *successor_find(struct token_renewal *t, const char *key)
{
    struct successor *s;
    LIST_EACH (s, &t->successors, link) {
        if (cstr_eq(s->key, key))
            return s;
    }
    return NULL;
}

static void successor_signed(void *arg, int rc, struct str token)
{
    struct successor *s = arg;
    if (!s->owner) {
        successor_free(s);
        return;
    }
    buf_append_str(&s->token, token);
    s->finished = true;
    s->rc = s->token.failed ? -E_NOMEM : rc;
    controller_enqueue(s->owner->controller, s->key);
}

static int successor_start(struct token_renewal *t, const char *key, struct str predecessor,
                           const struct json *claims)
{
    struct successor *s = mem_zalloc(sizeof *s + strlen(key) + 1);
    if (!s)
        return -E_NOMEM;
    s->owner = t;
    buf_init(&s->predecessor, 2 * ACCOUNT_TOKEN_BYTES);
    buf_append_str(&s->predecessor, predecessor);
    memcpy(s->key, key, strlen(key));
    buf_init(&s->token, ACCOUNT_TOKEN_BYTES);
    list_push_back(&t->successors, &s->link);
    int rc = s->predecessor.failed ? -E_NOMEM : api_sign_token(t->api, claims, successor_signed, s);
    if (rc < 0)
        successor_free(s);
    return rc;
}

/* With its kind and resourceVersion; NULL: there is none, or the arena has failed. */
static struct json *load(struct token_renewal *t, struct arena *a, const char *group,
                         const char *version, const char *resource, struct str ns, struct str name)
{
    const struct schema_resource *res =
        schema_resource_find(str_of(group), str_of(version), str_of(resource));
    const struct str key = object_key(a, res, ns, name);
    const struct store_value *v = key.p ? store_get(t->api->store, key) : NULL;
    struct json *o;
    return v && object_decode(a, res, store_value_bytes(v), v->mod_revision, &o) == 0 ? o : NULL;
}

/* An empty token removes the field. */
static void write_token(struct plan *p, const struct json *secret, struct str token)
{
    struct arena *a = plan_arena(p);
    struct json *patch = json_new(a, JSON_OBJECT);
    char *encoded = arena_alloc(a, base64_encoded_size(token.n));
    const char *path = client_path(a, NULL, "v1", json_path_cstr(secret, "metadata.namespace"),
                                   "secrets", json_path_cstr(secret, "metadata.name"), NULL);
    if (!encoded || !path)
        return;
    json_set_path(a, patch, "metadata.resourceVersion",
                  json_clone(a, json_path(secret, "metadata.resourceVersion")));
    json_set_path(a, patch, "data.token",
                  token.n
                      ? json_new_str(a, str_make(encoded, base64_encode(encoded, token.p, token.n)))
                      : json_new(a, JSON_NULL));
    plan_patch(p, path, MERGE_PATCH, patch, NULL, PLAN_TOLERATE_NOT_FOUND);
    plan_event_done(p, secret, "TokenReplaced", COMPONENT,
                    token.n ? "The member that signed the token was removed. Copies of the "
                              "previous token stay valid."
                            : "The key that signed the token is no longer trusted. Copies of the "
                              "previous token are invalid.");
    plan_event_failed(p, secret, "TokenNotReplaced", COMPONENT, "Cannot replace the token");
}

static int renew_secret(struct token_renewal *t, const char *key, struct str ns, struct str name,
                        const struct successor *next, struct plan *p)
{
    struct arena *a = plan_arena(p);
    struct secret_token token;
    const struct signing_key *signer = NULL;
    const struct json *secret = load(t, a, "", "v1", "secrets", ns, name);
    int rc = secret_token_read(a, secret, &token);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? 0 : rc;
    const bool revoked = secret_token_succeeds_revoked(t->api, a, &token);
    if (a->failed)
        return -E_NOMEM;
    if (!revoked && (rc = token_find_signer(t->api, &token.jwt, &signer)) < 0 &&
        rc != -E_UNAUTHORIZED)
        return rc;
    const enum signing_key_state state = signer ? signer->state : SIGNING_KEY_DROPPED;
    if (state == SIGNING_KEY_TRUSTED)
        return 0;
    if (json_path_bool(secret, "immutable", false)) {
        if (state != SIGNING_KEY_REMOVED)
            plan_event(p, secret, "Warning", "TokenNotReplaced", COMPONENT,
                       "The key that signed the token is no longer trusted, and the Secret is "
                       "immutable. Delete it and create it again.");
        return 0;
    }
    if (state != SIGNING_KEY_REMOVED) {
        write_token(p, secret, STR(""));
        return 0;
    }
    if (!next || !str_eq(buf_str(&next->predecessor), token.text)) {
        const struct json *claims = secret_token_successor_claims(a, &token, signer);
        return a->failed ? -E_NOMEM : successor_start(t, key, token.text, claims);
    }
    if (next->rc == 0)
        write_token(p, secret, buf_str(&next->token));
    return next->rc;
}

static int reconcile_secret(struct token_renewal *t, const char *key, struct str name,
                            struct plan *p)
{
    struct successor *next = successor_find(t, key);
    struct str ns;
    if ((next && !next->finished) || !str_split(&name, '/', &ns))
        return 0;
    int rc = renew_secret(t, key, ns, name, next, p);
    if (next)
        successor_free(next);
    return rc;
}

static void reconcile_node(struct token_renewal *t, const struct key_set *set, struct str name,
                           struct plan *p)
{
    struct arena *a = plan_arena(p);
    const struct json *node = object_load(t->api, a, "", "nodes", STR(""), name, NULL);
    const char *value = arena_printf(a, "%lld", (long long)set->renewal);
    const char *path = client_path(a, NULL, "v1", NULL, "nodes", name.p, NULL);
    if (!node || !value || !path || str_is(token_annotation_of(node), value))
        return;
    struct json *patch = json_new(a, JSON_OBJECT);
    json_set_cstr(a, json_object_at(a, json_object_at(a, patch, "metadata"), "annotations"),
                  TOKEN_ANNOTATION, value);
    plan_patch(p, path, MERGE_PATCH, patch, NULL, PLAN_TOLERATE_NOT_FOUND);
}

struct progress {
    const char *status, *reason, *message;
};

static struct progress progress_of(const struct key_set *set, const struct json *rotation)
{
    const int64_t generation = key_set_rotation_find(set, json_path_str(rotation, "metadata.uid"));
    if (!generation)
        return (struct progress){"False", "Pending",
                                 "Starts once no control plane node runs release 0.1.0."};
    if (!json_path_bool(rotation, "spec.revokePrevious", false))
        return (struct progress){"True", "Rotated",
                                 "New keys sign all new tokens. Existing tokens stay valid."};
    if (key_rules_verifies_before(set, generation))
        return (struct progress){"False", "Revoking", "Waiting for pods to load their new tokens."};
    return (struct progress){"True", "Revoked", "The previous keys verify no token."};
}

static void reconcile_rotation(struct token_renewal *t, const struct key_set *set, struct str name,
                               struct plan *p)
{
    static const char group[] = "machine.keelson.dev";
    struct arena *a = plan_arena(p);
    struct json *o = load(t, a, group, "v1alpha1", "keyrotations", STR(""), name);
    const char *path = client_path(a, group, "v1alpha1", NULL, "keyrotations", name.p, "status");
    if (!o || !path)
        return;
    const struct progress now = progress_of(set, o);
    const int64_t generation = json_path_i64(o, "metadata.generation", 0);
    const struct json *c = condition_find(o, CONDITION);
    if (str_is(json_path_str(c, "reason"), now.reason) &&
        json_path_i64(c, "observedGeneration", 0) == generation)
        return;
    const struct condition_update update = {.type = CONDITION,
                                            .status = now.status,
                                            .reason = now.reason,
                                            .message = now.message,
                                            .generation = generation,
                                            .now = plan_now_text(p)};
    condition_set(a, json_object_at(a, o, "status"), &update);
    plan_update(p, path, o, NULL);
}

struct scan {
    struct token_renewal *owner;
    const struct key_set *set;
};

static int enqueue_secret(void *ctx, const struct json *secret, const struct secret_token *token)
{
    const struct scan *s = ctx;
    char key[KEY_BYTES];
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const bool revoked = secret_token_succeeds_revoked(s->owner->api, &a, token);
    const struct signing_key *named =
        key_set_find(s->set, json_str(json_get(token->jwt.header, "kid")));
    STR_MUST_FORMAT(key, sizeof key, "secret/%s/%s", json_path_cstr(secret, "metadata.namespace"),
                    json_path_cstr(secret, "metadata.name"));
    if (revoked || !named || named->state != SIGNING_KEY_TRUSTED)
        controller_enqueue(s->owner->controller, key);
    return 0;
}

static bool enqueue_node(void *ctx, struct store_value *v)
{
    struct token_renewal *t = ctx;
    char key[KEY_BYTES];
    struct str ns, name;
    object_key_split(store_value_key(v), false, &ns, &name);
    STR_MUST_FORMAT(key, sizeof key, "node/" STR_FMT, STR_ARG(name));
    controller_enqueue(t->controller, key);
    return true;
}

static int scan(struct token_renewal *t, const struct key_set *set, struct arena *a)
{
    struct scan s = {t, set};
    struct store_snapshot *snap;
    char key[KEY_BYTES];
    const struct json *rotations = key_registry_rotations(t->api->signing_keys, a);
    if (!rotations || store_snapshot_take(t->api->store, &snap) < 0)
        return -E_NOMEM;
    if (set->renewal)
        store_snapshot_range(snap, STR("/core/nodes/"), STR("/core/nodes0"), enqueue_node, t);
    store_snapshot_release(snap);
    for (const struct json *r = json_first(rotations); r; r = r->next) {
        STR_MUST_FORMAT(key, sizeof key, "rotation/%s", json_path_cstr(r, "metadata.name"));
        controller_enqueue(t->controller, key);
    }
    return secret_tokens_each(t->api, enqueue_secret, &s);
}

static int enqueue_cleanup(void *ctx, const struct json *secret, const struct secret_token *token)
{
    struct token_renewal *t = ctx;
    char key[KEY_BYTES];
    (void)token;
    STR_MUST_FORMAT(key, sizeof key, "cleanup/%s/%s", json_path_cstr(secret, "metadata.namespace"),
                    json_path_cstr(secret, "metadata.name"));
    controller_enqueue(t->controller, key);
    return 0;
}

static int clean_up(struct token_renewal *t, struct str name, struct plan *p)
{
    struct arena *a = plan_arena(p);
    struct str ns;
    if (str_split(&name, '/', &ns))
        return token_usage_clean_up(t->api, load(t, a, "", "v1", "secrets", ns, name), p);
    plan_requeue(p, CLEANUP_INTERVAL_MS);
    return token_usage_is_known(t->api, a) ? secret_tokens_each(t->api, enqueue_cleanup, t) : 0;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct token_renewal *t = ctx;
    struct str name = str_of(key), kind = name;
    struct key_set *set;
    (void)!str_split(&name, '/', &kind);
    int rc = key_registry_get(t->api->signing_keys, &set);
    if (rc < 0)
        return err_set(err, -rc, "service account keys: %s", err_text(rc));
    if (str_is(kind, "node"))
        reconcile_node(t, set, name, p);
    else if (str_is(kind, "rotation"))
        reconcile_rotation(t, set, name, p);
    else if (str_is(kind, "secret"))
        rc = reconcile_secret(t, key, name, p);
    else if (str_is(kind, "cleanup"))
        rc = clean_up(t, name, p);
    else
        rc = scan(t, set, a);
    if (rc == 0 && a->failed)
        rc = -E_NOMEM;
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

static void keys_changed(void *ctx)
{
    struct token_renewal *t = ctx;
    controller_enqueue(t->controller, "scan");
}

int token_renewal_new(struct api *api, struct token_renewal **ret_renewal)
{
    static const char *const groups[] = {"system:masters", NULL};
    struct token_renewal *t = mem_zalloc(sizeof *t);
    if (!t)
        return -E_NOMEM;
    t->api = api;
    list_init(&t->successors);
    const struct controller_options o = {
        .client = &t->client, .name = COMPONENT, .reconcile = reconcile, .ctx = t};
    int rc = api_local_client(api, "system:apiserver", groups, &t->client);
    if (rc == 0)
        rc = controller_new(&o, &t->controller);
    if (rc < 0) {
        token_renewal_free(t);
        return rc;
    }
    key_registry_listen(api->signing_keys, keys_changed, t);
    controller_enqueue_after(t->controller, "scan", FIRST_SCAN_MS);
    controller_enqueue_after(t->controller, "cleanup", FIRST_SCAN_MS);
    *ret_renewal = t;
    return 0;
}

void token_renewal_free(struct token_renewal *t)
{
    struct successor *s;
    if (!t)
        return;
    key_registry_listen(t->api->signing_keys, NULL, NULL);
    while ((s = LIST_FIRST(&t->successors, struct successor, link))) {
        list_remove(&s->link);
        s->owner = NULL;
        if (s->finished)
            successor_free(s);
    }
    if (t->controller)
        controller_free(t->controller);
    if (t->client.ops)
        t->client.ops->close(t->client.self);
    mem_free(t);
}
