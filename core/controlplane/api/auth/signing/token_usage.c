/* See token_usage.h. */
#include "controlplane/api/auth/signing/token_usage.h"

#include "controlplane/api/auth/node_graph.h"
#include "controlplane/api/local.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "kube/client/controller.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

#define COMPONENT     "token-usage"
#define LAST_USED     "kubernetes.io/legacy-token-last-used"
#define INVALID_SINCE "kubernetes.io/legacy-token-invalid-since"

enum {
    DAY_MS = 24 * 3600 * 1000,
    UNUSED_DAYS = 365,
    DATE_BYTES = sizeof "2006-01-02" - 1,
    LABEL_DELAY_MS = 1000, /* limits the attempts if admission refuses the label */
};

struct token_usage {
    struct client client;
    struct controller *controller; /* its keys are the Secrets to label */
};

/* The days since a date or timestamp, in UTC. INT64_MIN: it is malformed. */
static int64_t age_days(struct api *api, struct str date)
{
    char text[TIME_TEXT];
    int64_t us;
    if (date.n < DATE_BYTES ||
        !str_format(text, sizeof text, "%.*sT00:00:00Z", DATE_BYTES, date.p) ||
        time_parse(str_of(text), &us, NULL) < 0)
        return INT64_MIN;
    return api_now_us(api) / 1000 / DAY_MS - us / 1000 / DAY_MS;
}

static struct str label(const struct json *secret, const char *key)
{
    return json_str(json_get(json_path(secret, "metadata.labels"), key));
}

static bool lists_secret(const struct json *account, const struct json *secret)
{
    for (const struct json *ref = json_first(json_get(account, "secrets")); ref; ref = ref->next)
        if (str_eq(json_path_str(ref, "name"), json_path_str(secret, "metadata.name")))
            return true;
    return false;
}

static const char *path_of(struct arena *a, const struct json *secret)
{
    return client_path(a, NULL, "v1", json_path_cstr(secret, "metadata.namespace"), "secrets",
                       json_path_cstr(secret, "metadata.name"), NULL);
}

/* precondition: the field of the Secret that must not have changed. */
static int label_today(struct plan *p, const struct json *secret, const char *key,
                       const char *precondition)
{
    struct arena *a = plan_arena(p);
    char now[TIME_TEXT];
    struct json *patch = json_new(a, JSON_OBJECT);
    const char *path = path_of(a, secret);
    time_format(plan_now_s(p) * 1000000, now);
    json_set_path(a, patch, precondition, json_clone(a, json_path(secret, precondition)));
    json_set_str(a, json_object_at(a, json_get(patch, "metadata"), "labels"), key,
                 str_make(now, DATE_BYTES));
    if (!path || a->failed)
        return -E_NOMEM;
    plan_patch(p, path, "application/merge-patch+json", patch, NULL, PLAN_TOLERATE_NOT_FOUND);
    return 0;
}

/* ---- tracking ---- */

/* Another member's clock may be past midnight already. */
static bool is_recorded(struct api *api, const struct json *secret)
{
    const int64_t days = age_days(api, label(secret, LAST_USED));
    return days == 0 || days == -1;
}

static int reconcile(void *api, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    const struct json *secret =
        rc == 0 ? object_load(api, a, "", "secrets", str_of(ns), str_of(name), NULL) : NULL;
    if (secret && !is_recorded(api, secret))
        rc = label_today(p, secret, LAST_USED, "metadata.uid");
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

static int start(struct api *api)
{
    static const char *const groups[] = {"system:masters", NULL};
    struct token_usage *u = api->token_usage = mem_zalloc(sizeof *u);
    if (!u)
        return -E_NOMEM;
    const struct controller_options o = {
        .client = &u->client, .name = COMPONENT, .reconcile = reconcile, .ctx = api};
    int rc = api_local_client(api, "system:apiserver", groups, &u->client);
    if (rc == 0)
        rc = controller_new(&o, &u->controller);
    if (rc < 0)
        token_usage_free(api);
    return rc;
}

void token_usage_free(struct api *api)
{
    struct token_usage *u = api->token_usage;
    if (u && u->controller)
        controller_free(u->controller);
    if (u && u->client.ops)
        u->client.ops->close(u->client.self);
    mem_free(u);
    api->token_usage = NULL;
}

int token_usage_record(struct api_request *r, const struct json *secret, const struct json *account,
                       struct err *err)
{
    struct api *api = r->api;
    const char *key = arena_printf(&r->arena, "%s/%s", json_path_cstr(secret, "metadata.namespace"),
                                   json_path_cstr(secret, "metadata.name"));
    if (!key || (!api->token_usage && start(api) < 0))
        return err_set(err, E_NOMEM, "out of memory");
    if (!is_recorded(api, secret))
        controller_enqueue_after(api->token_usage->controller, key, LABEL_DELAY_MS);
    if (label(secret, INVALID_SINCE).n) {
        request_warn(
            r, "to use this token again, remove the label " INVALID_SINCE " from Secret %s", key);
        return err_set(err, E_UNAUTHORIZED, "the token in secret %s has been marked invalid", key);
    }
    if (lists_secret(account, secret))
        request_warn(r,
                     "the token of Secret %s is invalidated after a year without use, because its "
                     "service account lists it in `secrets`",
                     key);
    return 0;
}

/* ---- cleanup ---- */

struct pod_search {
    struct str secret;
    bool found, failed;
};

static void compare_reference(void *ctx, enum node_reach what, struct str name)
{
    struct pod_search *s = ctx;
    s->found |= what == NODE_SECRET && str_eq(name, s->secret);
}

static bool search_pod(void *ctx, struct store_value *v)
{
    struct pod_search *s = ctx;
    struct json *pod;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct str text = store_value_text(v, &a);
    if (text.p && str_find(text, s->secret) < 0)
        return true;
    s->failed = !text.p || json_parse(&a, text, &json_options_trusted, &pod, NULL) < 0;
    if (!s->failed)
        node_graph_names(pod, compare_reference, s);
    return !s->found && !s->failed;
}

/* 1, 0 or -E_NOMEM. The node graph would miss pods that have no node yet. */
static int any_pod_refers_to(struct api *api, struct arena *a, const struct json *secret)
{
    const char *ns = json_path_cstr(secret, "metadata.namespace");
    const char *from = arena_printf(a, "/core/pods/%s/", ns);
    const char *to = arena_printf(a, "/core/pods/%s0", ns);
    struct pod_search s = {.secret = json_path_str(secret, "metadata.name")};
    struct store_snapshot *snapshot;
    if (!from || !to || store_snapshot_take(api->store, &snapshot) < 0)
        return -E_NOMEM;
    store_snapshot_range(snapshot, str_of(from), str_of(to), search_pod, &s);
    store_snapshot_release(snapshot);
    return s.failed ? -E_NOMEM : s.found;
}

bool token_usage_is_known(struct api *api, struct arena *a)
{
    const struct json *map = object_load(api, a, "", "configmaps", STR("kube-system"),
                                         STR(TOKEN_USAGE_CONFIG_MAP), NULL);
    return age_days(api, json_path_str(map, "data.since")) > UNUSED_DAYS;
}

static bool is_listed_and_unused(struct api *api, struct arena *a, const struct json *secret)
{
    const struct str last_used = label(secret, LAST_USED);
    const struct str account = json_str(
        json_get(json_path(secret, "metadata.annotations"), "kubernetes.io/service-account.name"));
    return age_days(api, json_path_str(secret, "metadata.creationTimestamp")) > UNUSED_DAYS &&
           (!last_used.n || age_days(api, last_used) > UNUSED_DAYS) &&
           lists_secret(object_load(api, a, "", "serviceaccounts",
                                    json_path_str(secret, "metadata.namespace"), account, NULL),
                        secret);
}

static int delete_secret(struct plan *p, const struct json *secret)
{
    struct arena *a = plan_arena(p);
    struct json *options = json_new(a, JSON_OBJECT);
    const struct object o = {.uid = json_path_cstr(secret, "metadata.uid")};
    const char *path = path_of(a, secret);
    json_set_path(a, options, "preconditions.resourceVersion",
                  json_clone(a, json_path(secret, "metadata.resourceVersion")));
    if (!path || a->failed)
        return -E_NOMEM;
    plan_delete(p, path, &o, options, NULL);
    return 0;
}

int token_usage_clean_up(struct api *api, const struct json *secret, struct plan *p)
{
    const int64_t invalid_days = age_days(api, label(secret, INVALID_SINCE));
    const bool invalid = invalid_days != INT64_MIN;
    if ((invalid && invalid_days <= UNUSED_DAYS) ||
        !is_listed_and_unused(api, plan_arena(p), secret))
        return 0;
    const int referenced = any_pod_refers_to(api, plan_arena(p), secret);
    if (referenced != 0)
        return referenced < 0 ? referenced : 0;
    if (invalid)
        return delete_secret(p, secret);
    plan_event(p, secret, "Warning", "TokenInvalidated", COMPONENT,
               "The token was not used for a year. To keep it, remove the Secret from its service "
               "account's `secrets`, and remove the label " INVALID_SINCE ".");
    return label_today(p, secret, INVALID_SINCE, "metadata.resourceVersion");
}
