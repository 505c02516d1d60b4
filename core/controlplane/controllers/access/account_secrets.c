/*
 * Secrets of type kubernetes.io/service-account-token: each gets a token of the account that its
 * annotation names, which lasts as long as the Secret does, with the CA and the namespace; and it
 * goes when that account is gone (upstream's tokens controller). Nobody gets one unasked.
 *
 * The token is signed by the role keys: the question is remembered until its answer brings the
 * Secret's key back.
 */
#include "lib/base/limits.h"
#include "controlplane/controllers/ctl_int.h"
#include "controlplane/controllers/objects/question.h"

static const char of_name[] = "kubernetes.io/service-account.name",
                  of_uid[] = "kubernetes.io/service-account.uid";

/* The other keys are those of Secrets. */
#define KEY_DELETED '@' /* "@NAMESPACE/ACCOUNT/SECRET" */

enum { ACCOUNT_GRACE_S = 2 };

struct secrets {
    struct ctl_unit unit;
    struct cache *secrets, *accounts;
    struct cache_listener *listener;
    struct questions questions;
};

static void signed_now(void *arg, int rc, struct str token)
{
    question_on_response(arg, rc, rc == 0 ? token : STR(""), STR(""));
}

static int ask(struct secrets *s, struct arena *a, const char *key, const struct object *secret,
               const struct object *account)
{
    struct ctl *ctl = s->unit.ctl;
    struct json *claims = json_new(a, JSON_OBJECT);
    struct question *q = question_new(&s->questions, key, account->uid, LIMIT_IMSG_BYTES);
    if (!q)
        return -E_NOMEM;
    json_set_cstr(a, claims, "iss", "kubernetes/serviceaccount");
    json_set_cstr(a, claims, "kubernetes.io/serviceaccount/namespace", secret->namespace);
    json_set_cstr(a, claims, "kubernetes.io/serviceaccount/secret.name", secret->name);
    json_set_cstr(a, claims, "kubernetes.io/serviceaccount/service-account.name", account->name);
    json_set_cstr(a, claims, "kubernetes.io/serviceaccount/service-account.uid", account->uid);
    json_set_cstr(a, claims, "sub",
                  arena_printf(a, "system:serviceaccount:%s:%s", secret->namespace, account->name));
    int rc = a->failed ? -E_NOMEM : ctl->sign(ctl->client_ctx, claims, signed_now, q);
    if (rc < 0)
        question_free(q);
    return rc;
}

static void put_data(struct arena *a, struct json *secret, const char *name, struct str value)
{
    char *text = arena_alloc(a, base64_encoded_size(value.n));
    if (text)
        json_set_str(a, json_object_at(a, secret, "data"), name,
                     str_make(text, base64_encode(text, value.p, value.n)));
}

/* Adds what is missing; the CA bundle also changes during a rotation. token: NULL if it has one. */
static void fill(struct secrets *s, struct plan *p, const struct object *o, struct json *secret,
                 const struct object *account, const struct buf *token)
{
    struct arena *a = plan_arena(p);
    const struct json *before = json_clone(a, json_get(secret, "data"));
    char *path = client_path(a, NULL, "v1", o->namespace, "secrets", o->name, NULL);
    if (token)
        put_data(a, secret, "token", buf_str(token));
    if (!json_str(json_get(before, "namespace")).n)
        put_data(a, secret, "namespace", str_of(o->namespace));
    put_data(a, secret, "ca.crt", s->unit.ctl->ca_pem);
    json_set_cstr(a, json_path(secret, "metadata.annotations"), of_uid, account->uid);
    if (path && !json_equal(before, json_get(secret, "data")))
        plan_update(p, path, secret, s->secrets);
}

/* Takes a deleted Secret out of its account's list. */
static int remove_reference(struct secrets *s, struct arena *a, struct plan *p, const char *key)
{
    const char *ns, *rest, *name, *secret;
    int rc = controller_key(a, key, &ns, &rest);
    if (rc < 0 || (rc = controller_key(a, rest, &name, &secret)) < 0)
        return rc;
    struct json *account = object_json(cache_get(s->accounts, ns, name), a), *kept = json_new(a, JSON_ARRAY);
    char *path = client_path(a, NULL, "v1", ns, "serviceaccounts", name, NULL);
    for (const struct json *r = json_first(json_get(account, "secrets")); r; r = r->next)
        if (!cstr_eq(json_path_cstr(r, "name"), secret))
            json_append(a, kept, json_clone(a, r));
    if (!path || cache_get(s->secrets, ns, secret) || json_count(kept) == json_count(json_get(account, "secrets")))
        return 0;
    json_set(a, account, "secrets", kept);
    plan_update(p, path, account, s->accounts);
    return 0;
}

/* An account that was created just before its Secret may not be in the cache yet. */
static bool account_may_come(const struct secrets *s, struct plan *p, const struct object *o, const struct json *secret)
{
    int64_t age_s = plan_now_s(p) - ctl_time(json_path(secret, "metadata.creationTimestamp"));
    return cache_revision(s->accounts) < o->resource_version && age_s >= 0 && age_s < ACCOUNT_GRACE_S;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct secrets *s = ctx;
    if (key[0] == KEY_DELETED)
        return remove_reference(s, a, p, key + 1);
    struct question *q = question_find(&s->questions, key);
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    if (q && !q->answered)
        return 0;
    struct object *o = cache_get(s->secrets, ns, name);
    struct json *secret = o && !o->deleting ? object_json(o, a) : NULL;
    const struct json *notes = json_path(secret, "metadata.annotations");
    const char *account_name = json_cstr(json_get(notes, of_name));
    struct str uid = json_str(json_get(notes, of_uid));
    struct object *account = secret && account_name[0] ? cache_get(s->accounts, ns, account_name) : NULL;
    if (secret && (!account || (uid.n && !str_is(uid, account->uid)))) {
        char *path = client_path(a, NULL, "v1", ns, "secrets", name, NULL);
        if (account_may_come(s, p, o, secret))
            plan_requeue(p, 1000);
        else if (path)
            plan_delete(p, path, o, NULL, s->secrets);
    } else if (secret && !json_path_str(secret, "data.token").n && s->unit.ctl->sign) {
        if (!q)
            rc = ask(s, a, key, o, account);
        else if ((rc = q->rc) == 0 && cstr_eq(q->uid, account->uid) && !q->text.failed)
            fill(s, p, o, secret, account, &q->text);
    } else if (secret && s->unit.ctl->ca_pem.n && !json_path_bool(secret, "immutable", false)) {
        fill(s, p, o, secret, account, NULL);
    }
    if (q)
        question_free(q);
    return rc < 0 ? err_set(err, -rc, "token: %s", err_text(rc)) : 0;
}

static void index_account(const struct json *secret, void (*emit)(void *, const char *), void *arg)
{
    char key[LABELS_VALUE];
    struct str account = json_str(json_get(json_path(secret, "metadata.annotations"), of_name));
    emit(arg, labels_value(key, json_path_cstr(secret, "metadata.namespace"), account, STR("")));
}

static bool enqueue(void *unit, struct object *o)
{
    ctl_enqueue_self(unit, NULL, o);
    return true;
}

static void secret_changed(void *unit, struct object *old, struct object *new)
{
    struct secrets *s = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    ctl_enqueue_self(unit, old, new);
    if (new)
        return;
    const char *name = json_cstr(json_get(json_path(object_read(old, &a), "metadata.annotations"), of_name));
    const char *key = arena_printf(&a, "%c%s/%s/%s", KEY_DELETED, old->namespace, name, old->name);
    if (key && cache_get(s->accounts, old->namespace, name))
        controller_enqueue(s->unit.controller, key);
}

static void account_changed(void *unit, struct object *old, struct object *new)
{
    const struct object *o = new ? new : old;
    char key[LABELS_VALUE];
    labels_value(key, o->namespace, str_of(o->name), STR(""));
    cache_index_each(((struct secrets *)unit)->secrets, "account", key, enqueue, unit);
}

static void done(struct ctl_unit *u)
{
    struct secrets *s = (struct secrets *)u;
    questions_done(&s->questions, &u->client);
    if (s->listener)
        cache_unlisten(s->listener);
    if (s->secrets)
        cache_free(s->secrets);
}

int account_secrets_start(struct ctl *ctl)
{
    static const struct cache_handlers handlers = {.changed = secret_changed};
    struct ctl_unit *u;
    int rc = ctl_unit_new(ctl, sizeof(struct secrets), "account-secrets", reconcile, &u);
    if (rc < 0)
        return rc;
    struct secrets *s = (struct secrets *)u;
    questions_init(&s->questions, u->client.loop, u->controller);
    u->done = done;
    rc = cache_new(&u->client, "/api/v1/secrets", "type=kubernetes.io/service-account-token", NULL,
                   &s->secrets);
    if (rc == 0)
        rc = cache_index_add(s->secrets, "account", index_account);
    if (rc == 0)
        rc = controller_await(u->controller, s->secrets);
    if (rc == 0)
        rc = cache_listen(s->secrets, &handlers, s, &s->listener);
    return rc < 0 ? rc
                  : ctl_unit_listen(u, "/api/v1/serviceaccounts", account_changed, &s->accounts);
}
