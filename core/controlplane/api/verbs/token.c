/*
 * TokenRequest: a service account's token, for an audience and a time, perhaps bound to a pod, a
 * secret or a node. The role keys signs it; auth/account_token.c verifies it.
 */
#include <stdio.h>

#include "controlplane/api/admission/webhook/webhook.h"
#include "controlplane/api/auth/issuer.h"
#include "controlplane/api/object.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"
#include "lib/codec/time.h"

enum {
    EXPIRE_LEAST_S = 600,
    EXPIRE_DEFAULT_S = 3600,
    /* What pods ask for that did not choose a time themselves: such a token is good for a year, since many
     * programs read it once. The kubelet renews it as if it were not. */
    EXPIRE_WARN_S = 3607,
    EXPIRE_EXTENDED_S = 365 * 24 * 3600,
};
static const int64_t expire_most_s = (int64_t)1 << 32;

/* What waits for the signature; the request may be gone when it comes. */
struct signing {
    struct share_claim claim;
    struct api_request *r;
    int64_t expires_us;
};

static struct json *reference(struct arena *a, struct str name, struct str uid)
{
    struct json *j = json_new(a, JSON_OBJECT);
    json_set_str(a, j, "name", name);
    json_set_str(a, j, "uid", uid);
    return j;
}

static const struct bindable {
    const char *kind, *resource, *claim;
    bool namespaced;
} bindable[] = {{"Pod", "pods", "pod", true},
                {"Secret", "secrets", "secret", true},
                {"Node", "nodes", "node", false}};

/* A pod's token says on which node it runs. */
static int bind_pod(struct write *w, const struct json *pod, struct json *k8s)
{
    if (!str_eq(json_path_str(pod, "spec.serviceAccountName"), w->name))
        return fail_bad_request(w->r,
                                "cannot bind token for serviceaccount \"" STR_FMT
                                "\" to pod running with different serviceaccount name.",
                                STR_ARG(w->name));
    struct str node = json_path_str(pod, "spec.nodeName");
    const struct json *n =
        node.n ? object_load(w->api, w->a, "", "nodes", STR(""), node, NULL) : NULL;
    if (n)
        json_set(w->a, k8s, "node", reference(w->a, node, json_path_str(n, "metadata.uid")));
    return 0;
}

/* What the token shall be bound to; nonzero: answered. */
static int bind_object(struct write *w, const struct json *ref, struct json *k8s)
{
    struct api_request *r = w->r;
    struct str kind = json_path_str(ref, "kind"), name = json_path_str(ref, "name"),
               uid = json_path_str(ref, "uid");
    const struct bindable *b = NULL;
    if (json_absent(ref))
        return 0;
    for (size_t i = 0; i < sizeof bindable / sizeof bindable[0]; i++)
        if (str_is(kind, bindable[i].kind) && str_is(json_path_str(ref, "apiVersion"), "v1"))
            b = &bindable[i];
    if (!b)
        return fail_bad_request(r, "cannot bind token to object of type " STR_FMT ", Kind=" STR_FMT,
                                STR_ARG(json_path_str(ref, "apiVersion")), STR_ARG(kind));
    const struct schema_resource *res =
        schema_resource_find(STR(""), STR("v1"), str_of(b->resource));
    const struct json *o = object_load(w->api, w->a, "", b->resource, b->namespaced ? w->ns : STR(""),
                                       name, NULL);
    if (!o)
        return fail_not_found(r, res, name);
    struct str own = json_path_str(o, "metadata.uid");
    if (uid.n && !str_eq(uid, own))
        return fail_conflict(r, res, name,
                             arena_printf(w->a, "the UID in the bound object reference (" STR_FMT
                                                ") does not match the UID in record. The object "
                                                "might have been deleted and then recreated",
                                          STR_ARG(uid)));
    json_set(w->a, k8s, b->claim, reference(w->a, name, own));
    return cstr_eq(b->claim, "pod") ? bind_pod(w, o, k8s) : 0;
}

static bool is_extended(const struct write *w, const struct json *audiences, int64_t seconds, const struct json *k8s)
{
    for (const struct json *audience = json_first(audiences); audience; audience = audience->next)
        if (!issuer_is_api_audience(w->api->issuer, json_str(audience)))
            return false;
    return seconds == EXPIRE_WARN_S && json_get(k8s, "pod");
}

static struct json *make_claims(struct write *w, const struct json *audiences, int64_t seconds,
                                struct json *k8s)
{
    struct arena *a = w->a;
    struct json *c = json_new(a, JSON_OBJECT);
    char id[37];
    int64_t now = w->now_us / 1000000;
    json_set(a, c, "aud", json_clone(a, audiences));
    if (is_extended(w, audiences, seconds, k8s)) {
        json_set_i64(a, k8s, "warnafter", now + seconds);
        seconds = EXPIRE_EXTENDED_S;
    }
    json_set_i64(a, c, "exp", now + seconds);
    json_set_i64(a, c, "iat", now);
    issuer_add_claims(w->api->issuer, a, c);
    crypto_uuid(id);
    json_set_cstr(a, c, "jti", id);
    json_set(a, c, "kubernetes.io", k8s);
    json_set_i64(a, c, "nbf", now);
    json_set_cstr(a, c, "sub",
                  arena_printf(a, "system:serviceaccount:" STR_FMT ":" STR_FMT, STR_ARG(w->ns),
                               STR_ARG(w->name)));
    return c;
}

static void answer(struct api_request *r, struct write *w, struct str token, int64_t expires_us)
{
    char text[TIME_TEXT];
    struct json *o = w->object, *status = json_new(w->a, JSON_OBJECT);
    time_format(expires_us, text);
    json_set_str(w->a, status, "token", token);
    json_set_cstr(w->a, status, "expirationTimestamp", text);
    json_set(w->a, o, "status", status);
    if (w->a->failed)
        fail_memory(r);
    else
        reply_tree(r, 201, o);
}

static void on_signed(void *arg, int rc, struct str token)
{
    struct signing *s = arg;
    struct api_request *r = s->r;
    share_release(&s->claim);
    request_enter(r);
    r->in_store = false;
    if (r->ended) {
        write_done(r);
    } else if (rc < 0) {
        fail_code(r, -E_UNAVAILABLE, arena_printf(&r->arena, "the token could not be signed: %s", err_text(rc)));
    } else {
        answer(r, r->write, token, s->expires_us);
    }
    request_leave(r);
    mem_free(s);
}

static void sign(struct write *w, const struct json *claims, int64_t seconds)
{
    struct api_request *r = w->r;
    struct signing *s = mem_zalloc(sizeof *s);
    if (!s) {
        fail_memory(r);
        return;
    }
    if (api_pool_take(r, API_POOL_SIGNATURES, &s->claim) != 0) {
        mem_free(s);
        return;
    }
    s->r = r;
    s->expires_us = w->now_us + seconds * 1000000;
    r->in_store = true; /* the request outlives its caller until the signature comes */
    int rc = w->a->failed ? -E_NOMEM : api_sign_token(r->api, claims, on_signed, s);
    if (rc == 0)
        return;
    r->in_store = false;
    share_release(&s->claim);
    mem_free(s);
    fail_code(r, rc, "the token could not be signed");
}

static void set_metadata(struct write *w)
{
    struct json *meta = json_object_at(w->a, w->view, "metadata");
    json_set_str(w->a, meta, "name", w->name);
    json_set_str(w->a, meta, "namespace", w->ns);
    json_set_str(w->a, meta, "uid", json_path_str(w->old, "metadata.uid"));
    json_set_cstr(w->a, meta, "creationTimestamp", w->now);
}

static int show_request(struct write *w, bool mutating)
{
    struct json *spec = json_object_at(w->a, w->view, "spec");
    json_set_i64(w->a, spec, "expirationSeconds", json_path_i64(spec, "expirationSeconds", EXPIRE_DEFAULT_S));
    const int rc = manager_show_posted(w, mutating);
    if (rc != 0 || mutating)
        return rc;
    set_metadata(w);
    if (!json_count(json_get(spec, "audiences")))
        json_set(w->a, spec, "audiences", json_clone(w->a, w->api->issuer->audiences));
    return 0;
}

static void token_admitted(struct write *w)
{
    w->object = w->view;
    struct json *spec = json_object_at(w->a, w->object, "spec");
    struct json *audiences = json_array_at(w->a, spec, "audiences");
    int64_t seconds = json_path_i64(spec, "expirationSeconds", EXPIRE_DEFAULT_S);
    if (!json_count(audiences))
        audiences = json_set(w->a, spec, "audiences", json_clone(w->a, w->api->issuer->audiences));
    const struct field *f = FIELD(NULL, "spec");
    if (seconds < EXPIRE_LEAST_S)
        field_invalid_int(&w->errors, FIELD(f, "expirationSeconds"), seconds,
                          "may not specify a duration less than 10 minutes");
    if (seconds > expire_most_s)
        field_invalid_int(&w->errors, FIELD(f, "expirationSeconds"), seconds,
                          "may not specify a duration larger than 2^32 seconds");
    if (w->errors.count) {
        fail_invalid(w);
        return;
    }
    json_set_i64(w->a, spec, "expirationSeconds", seconds);
    struct json *k8s = json_new(w->a, JSON_OBJECT);
    json_set_str(w->a, k8s, "namespace", w->ns);
    json_set(w->a, k8s, "serviceaccount",
             reference(w->a, w->name, json_path_str(w->old, "metadata.uid")));
    if (bind_object(w, json_get(spec, "boundObjectRef"), k8s) != 0)
        return;
    set_metadata(w);
    sign(w, make_claims(w, audiences, seconds, k8s), seconds);
}

static int check_name(struct write *w)
{
    struct str name = json_path_str(w->object, "metadata.name");
    if (!name.n || str_eq(name, w->name))
        return 0;
    field_invalid_str(&w->errors, FIELD(FIELD(NULL, "metadata"), "name"), name,
                      "must match the service account name if specified");
    return fail_invalid(w);
}

static int check_uid(struct write *w)
{
    const char *uid = json_path_cstr(w->object, "metadata.uid"), *own = json_path_cstr(w->old, "metadata.uid");
    if (!uid[0] || cstr_eq(uid, own))
        return 0;
    struct json *details = json_new(w->a, JSON_OBJECT);
    json_set_str(w->a, details, "name", w->name);
    json_set_cstr(w->a, details, "group", "authentication.k8s.io");
    json_set_cstr(w->a, details, "kind", "TokenRequest");
    fail_status(w->r, 409, "Conflict", details,
                "Operation cannot be fulfilled on TokenRequest.authentication.k8s.io \"" STR_FMT "\": the UID in the "
                "token request (%s) does not match the UID of the service account (%s)",
                STR_ARG(w->name), uid, own);
    return -E_CONFLICT;
}

void token_request(struct api_request *r)
{
    struct write *w = write_new(r, resource_main(r->resource), r->url.ns, r->url.name);
    if (!w || body_read(r, w->a, r->resource, &w->object) != 0 || check_name(w) != 0 || write_load(w) != 0)
        return;
    w->subresource = "token";
    w->again = token_request;
    if (admit_node_restriction(w) != 0 || check_uid(w) != 0)
        return;
    w->view = w->object;
    w->show_view = show_request;
    if (hooks_ask(w, "CREATE", token_admitted) == 0)
        token_admitted(w);
}
