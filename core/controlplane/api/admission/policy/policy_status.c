/* See policy_status.h. One policy is checked at a time, and one kind of it in each turn. */
#include "controlplane/api/admission/policy/policy_status.h"

#include "controlplane/api/admission/policy/type_check.h"
#include "controlplane/api/local.h"
#include "controlplane/api/next_turn.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "lib/base/log.h"

#define GROUP    "admissionregistration.k8s.io"
#define RESOURCE "validatingadmissionpolicies"
#define KEYS     "/" GROUP "/" RESOURCE
#define MANAGER  "validatingadmissionpolicy-status"

enum { RESCAN_MS = 10 * 1000 };

struct policy_status {
    struct api *api;
    struct client client;
    struct store_watch *watch;
    struct next_turn step;
    struct loop_timer scan; /* queues all policies: at the start, and after a failure */
    struct map queued;      /* names */
    /* Of the current policy. */
    struct arena arena;
    const struct json *policy;
    struct type_check *check;
    struct client_call *call;
};

static void scan_later(struct policy_status *s)
{
    loop_timer_set(s->api->loop, &s->scan, RESCAN_MS);
}

static bool enqueue(void *ctx, struct store_value *v)
{
    struct policy_status *s = ctx;
    struct str ns, name;
    object_key_split(store_value_key(v), false, &ns, &name);
    if (map_set(&s->queued, name, s, NULL) < 0)
        scan_later(s);
    next_turn_schedule(&s->step);
    return true;
}

static void changed(void *ctx, const struct store_event *e)
{
    if (e->value)
        enqueue(ctx, e->value);
}

static void scan(void *ctx)
{
    struct policy_status *s = ctx;
    struct store_snapshot *snap;
    if (store_snapshot_take(s->api->store, &snap) < 0) {
        scan_later(s);
        return;
    }
    store_snapshot_range(snap, STR(KEYS "/"), STR(KEYS "0"), enqueue, s);
    store_snapshot_release(snap);
}

/* failure: NULL if there was none. */
static void finish(struct policy_status *s, const char *failure)
{
    if (failure) {
        log_warn("cannot write the status of ValidatingAdmissionPolicy %s, will retry: %s",
                 json_path_cstr(s->policy, "metadata.name"), failure);
        scan_later(s);
    }
    s->policy = NULL;
    s->check = NULL;
    arena_done(&s->arena);
    arena_init(&s->arena, LIMIT_REQUEST_ARENA);
    next_turn_schedule(&s->step);
}

static void written(void *ctx, const struct client_reply *r)
{
    struct policy_status *s = ctx;
    const bool outdated = r->rc == -E_NOT_FOUND || r->rc == -E_CONFLICT; /* the watch reports it */
    s->call = NULL;
    finish(s, r->rc < 0 && !outdated ? r->message : NULL);
}

static int write_status(struct policy_status *s)
{
    struct arena *a = &s->arena;
    const struct json *meta = json_get(s->policy, "metadata");
    struct json *patch = json_new(a, JSON_OBJECT), *warnings = type_check_warnings(s->check);
    const char *path =
        arena_printf(a, "/apis/" GROUP "/v1/" RESOURCE "/%s/status?fieldManager=" MANAGER,
                     json_path_cstr(meta, "name"));
    CLEANUP_BUF struct buf body;
    buf_init(&body, LIMIT_BODY_BYTES);
    json_set_path(a, patch, "metadata.uid", json_clone(a, json_get(meta, "uid")));
    json_set_path(a, patch, "status.observedGeneration",
                  json_clone(a, json_get(meta, "generation")));
    json_set_path(a, patch, "status.typeChecking.expressionWarnings",
                  json_count(warnings) ? warnings : json_new(a, JSON_NULL));
    json_write(&body, patch);
    if (a->failed || body.failed)
        return -E_NOMEM;
    const struct client_request request = {.method = "PATCH",
                                           .path = path,
                                           .content_type = "application/merge-patch+json",
                                           .body = buf_str(&body)};
    return client_do(&s->client, &request, written, s, &s->call);
}

static void begin_next(struct policy_status *s)
{
    struct map_iter it;
    struct str name;
    void *value;
    map_iter_init(&s->queued, &it);
    if (!map_iter_next(&s->queued, &it, &name, &value))
        return;
    s->policy = object_load(s->api, &s->arena, GROUP, RESOURCE, STR(""), name, NULL);
    map_remove(&s->queued, name);
    if (json_path_i64(s->policy, "metadata.generation", 0) >
        json_path_i64(s->policy, "status.observedGeneration", 0))
        s->check = type_check_new(s->api, &s->arena, json_get(s->policy, "spec"));
    if (s->check)
        next_turn_schedule(&s->step);
    else
        finish(s, s->arena.failed ? err_text(-E_NOMEM) : NULL);
}

static void step(void *ctx)
{
    struct policy_status *s = ctx;
    if (s->call)
        return;
    if (!s->check) {
        begin_next(s);
        return;
    }
    int rc = type_check_step(s->check);
    if (rc > 0)
        next_turn_schedule(&s->step);
    else if (rc == 0)
        rc = write_status(s);
    if (rc < 0)
        finish(s, err_text(rc));
}

int policy_status_new(struct api *api, struct policy_status **ret)
{
    struct policy_status *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    s->api = api;
    arena_init(&s->arena, LIMIT_REQUEST_ARENA);
    next_turn_init(&s->step, api->loop, step, s);
    loop_timer_init(&s->scan, scan, s);
    int rc = api_account_client(api, MANAGER "-controller", &s->client);
    if (rc == 0)
        rc = store_watch_new(api->store, STR(KEYS "/"), store_revision(api->store), changed, s,
                             &s->watch);
    if (rc < 0) {
        policy_status_free(s);
        return rc;
    }
    scan(s);
    *ret = s;
    return 0;
}

void policy_status_free(struct policy_status *s)
{
    if (!s)
        return;
    next_turn_cancel(&s->step);
    loop_timer_cancel(s->api->loop, &s->scan);
    if (s->watch)
        store_watch_free(s->watch);
    if (s->call)
        client_cancel(&s->client, s->call);
    if (s->client.ops)
        s->client.ops->close(s->client.self);
    map_done(&s->queued, NULL);
    arena_done(&s->arena);
    mem_free(s);
}
