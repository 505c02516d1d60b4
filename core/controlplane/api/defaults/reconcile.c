/*
 * Keeps the default objects while this member leads. A pass compares each with the
 * store, and writes those that differ through the API. Objects fail independently: a failure is
 * reported (controlplane/api/problems.h) and retried in a later pass.
 */
#include "controlplane/api/admission/policy/policy_status.h"
#include "controlplane/api/default_objects.h"
#include "controlplane/api/flow/dangling.h"
#include "controlplane/api/local.h"
#include "controlplane/api/object.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "lib/base/str_buffer.h"

#define LABEL_PREFIX "the default object "

enum {
    PERIOD_MS = 10 * 1000,
    RETRY_MS = 200,
    QUICK_ATTEMPTS = 5, /* then a failure that looks temporary is reported too */
    /* Longer than a webhook may take, so that the error names the webhook. */
    WRITE_TIMEOUT_MS = 45 * 1000,
};

struct entry {
    struct bootstrap *owner;
    struct client_call *call;
    uint64_t pass; /* the last one that listed the object */
    int64_t retry_at_ms;
    unsigned attempts; /* since it was last correct */
    bool was_correct, failing;
    char label[]; /* for messages, and the key of its problem */
};

struct bootstrap {
    struct api *api;
    struct client client;
    struct map entries; /* by label */
    struct policy_status *policy_status;
    struct loop_timer timer;
    uint64_t pass;
    size_t calls;
    bool initial_done;        /* every DEFAULT_ONCE object has been correct */
    void (*ready)(void *ctx); /* NULL: it was called */
    void *ctx;
};

static struct entry *entry_of(struct bootstrap *b, struct arena *a, const struct default_object *o)
{
    const char *label = arena_printf(a, LABEL_PREFIX "%s/%s%s%s", o->resource, o->name,
                                     o->ns[0] ? " in " : "", o->ns);
    struct entry *e = label ? map_get(&b->entries, str_of(label)) : NULL;
    if (e || !label)
        return e;
    const size_t size = strlen(label) + 1;
    if (!(e = mem_zalloc(sizeof *e + size)) || map_set(&b->entries, str_of(label), e, NULL) < 0) {
        mem_free(e);
        return NULL;
    }
    e->owner = b;
    memcpy(e->label, label, size);
    return e;
}

static void entry_free(void *entry)
{
    struct entry *e = entry;
    if (e->call)
        client_cancel(&e->owner->client, e->call);
    api_problem_clear(e->owner->api, e->label);
    mem_free(e);
}

/* Takes the parts of the label again, which saves a copy of them in each entry. */
static void name_object(const struct entry *e)
{
    struct str rest = str_of(e->label + strlen(LABEL_PREFIX)), resource, name;
    char plural[64];
    if (str_split(&rest, '/', &resource) && str_split(&rest, ' ', &name) &&
        str_copy(plural, sizeof plural, resource))
        api_problem_about(e->owner->api, e->label, "Default object", plural,
                          str_of(rest.p ? rest.p + strlen("in ") : ""), name);
}

static void report(struct entry *e, const char *cause)
{
    struct api *api = e->owner->api;
    e->failing = true;
    e->retry_at_ms = loop_now_ms(api->loop) + PERIOD_MS;
    api_problem_set(api, e->label, API_PROBLEM,
                    "%s cannot be written; exempt it from what rejects it, or delete the object "
                    "that is in the way: %s",
                    e->label, cause);
    name_object(e);
}

static bool is_temporary(int rc)
{
    return rc == -E_CONFLICT || rc == -E_EXISTS || rc == -E_NOT_FOUND || rc == -E_UNAVAILABLE ||
           rc == -E_BUSY || rc == -E_TIMEOUT;
}

static void written(void *ctx, const struct client_reply *r)
{
    struct entry *e = ctx;
    struct bootstrap *b = e->owner;
    e->call = NULL;
    if (r->rc < 0 && (!is_temporary(r->rc) || e->attempts >= QUICK_ATTEMPTS))
        report(e, r->message);
    else if (r->rc < 0)
        e->retry_at_ms = loop_now_ms(b->api->loop) + RETRY_MS;
    else if (e->attempts >= QUICK_ATTEMPTS && !e->failing)
        report(e, "a mutating policy, a webhook or a client keeps changing it");
    else if (e->failing)
        e->retry_at_ms = loop_now_ms(b->api->loop) + PERIOD_MS;
    loop_timer_set(b->api->loop, &b->timer, --b->calls ? RETRY_MS : 0);
}

static int send_write(struct entry *e, struct arena *a, const struct default_object *o,
                      const char *method, const struct json *body)
{
    const char *path = client_path(
        a, o->group, o->version ? o->version : "v1", o->ns[0] ? o->ns : NULL, o->resource,
        cstr_eq(method, "POST") ? NULL : o->name, o->updates_status ? "status" : NULL);
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    json_write(&text, body);
    if (path && o->manager)
        path = arena_printf(a, "%s?fieldManager=%s", path, o->manager);
    if (a->failed || text.failed)
        return -E_NOMEM;
    const struct client_request request = {
        .method = method, .path = path, .body = buf_str(&text), .timeout_ms = WRITE_TIMEOUT_MS};
    const int rc = client_do(&e->owner->client, &request, written, e, &e->call);
    e->owner->calls += rc == 0;
    e->attempts++;
    return rc;
}

/* Updates or deletes the object, unless it has changed since `revision`. */
static int send_change(struct entry *e, struct arena *a, const struct default_object *o,
                       struct json *updated, int64_t revision)
{
    struct json *body = updated ? updated : json_new(a, JSON_OBJECT);
    char version[24];
    STR_MUST_FORMAT(version, sizeof version, "%lld", (long long)revision);
    json_set_cstr(a, json_object_at(a, body, updated ? "metadata" : "preconditions"),
                  "resourceVersion", version);
    return send_write(e, a, o, updated ? "PUT" : "DELETE", body);
}

static bool is_deleting(const struct json *object)
{
    return !json_absent(json_path(object, "metadata.deletionTimestamp"));
}

static bool has_namespace(struct api *api, struct arena *a, const struct default_object *o)
{
    if (!o->ns[0])
        return true;
    const struct json *ns = object_load(api, a, "", "namespaces", STR(""), str_of(o->ns), NULL);
    return ns && !is_deleting(ns);
}

/* 1: the object is due for a retry shortly. */
static int reconcile(struct entry *e, struct arena *a, const struct default_object *o)
{
    struct api *api = e->owner->api;
    struct store_value *value = NULL;
    struct json *stored =
        object_load(api, a, o->group, o->resource, str_of(o->ns), str_of(o->name), &value);
    int change = !o->object ? -E_CONFLICT : !stored;
    e->was_correct = e->was_correct && stored;
    if (stored && o->update && (!e->was_correct || o->upkeep == DEFAULT_ENFORCE))
        change = o->update(a, stored, o->object);
    if (a->failed || (change < 0 && change != -E_CONFLICT))
        return a->failed ? -E_NOMEM : change;
    if (change != 1 && is_deleting(stored)) {
        api_problem_set(api, e->label, change && o->object ? API_PROBLEM : API_WARNING,
                        "%s is being deleted; if that does not finish, check its finalizers",
                        e->label);
        name_object(e);
        return 0;
    }
    if (!change) {
        e->was_correct = true;
        e->failing = false;
        e->retry_at_ms = e->attempts = 0;
        api_problem_clear(api, e->label);
        return 0;
    }
    if (loop_now_ms(api->loop) < e->retry_at_ms)
        return !e->failing;
    if (stored)
        return send_change(e, a, o, change == 1 ? stored : NULL, value->mod_revision);
    /* A namespace that is missing has its own report. */
    return o->object && has_namespace(api, a, o) ? send_write(e, a, o, "POST", o->object) : 0;
}

static void drop_unlisted(struct bootstrap *b)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&b->entries, &it); map_iter_next(&b->entries, &it, NULL, &value);) {
        struct entry *e = value;
        if (e->pass != b->pass && !e->call)
            entry_free(map_remove(&b->entries, str_of(e->label)));
    }
}

/* Returns whether another pass is due shortly. */
static bool reconcile_all(struct bootstrap *b, const struct defaults *d)
{
    bool again = false, initial_done = true;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    b->pass++;
    for (const struct default_object *o = d->first; o; o = o->next) {
        arena_clear(&a);
        struct entry *e = entry_of(b, &a, o);
        if (!e)
            return true;
        const bool once = o->upkeep == DEFAULT_ONCE;
        const int rc = e->call || (once && e->was_correct) ? 0 : reconcile(e, &a, o);
        if (rc < 0)
            report(e, err_text(rc));
        e->pass = b->pass;
        again |= rc > 0;
        initial_done &= !once || e->was_correct;
    }
    b->initial_done = initial_done;
    drop_unlisted(b);
    return again;
}

static bool has_webhooks(struct defaults *d)
{
    static const char group[] = "admissionregistration.k8s.io";
    return defaults_any_stored(d, group, "mutatingwebhookconfigurations") ||
           defaults_any_stored(d, group, "validatingwebhookconfigurations");
}

static void run_pass(void *ctx)
{
    struct bootstrap *b = ctx;
    struct api *api = b->api;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct defaults d = {.api = api, .arena = &a};
    defaults_add_cluster(&d);
    if (!api->envtest) /* upstream's comes from its controller manager */
        defaults_add_serving_bundle(&d);
    if (!b->initial_done) {
        defaults_add_initial(&d);
        defaults_add_disabled(&d);
        defaults_add_roles(&d);
    }
    defaults_add_flow_control(&d);
    bool again = a.failed || reconcile_all(b, &d);
    /* A webhook may hang until the controllers have replaced its pod. */
    const bool waits = b->ready && (again || b->calls) && !has_webhooks(&d);
    if (!waits && !api->flow_dangling && flow_dangling_start(api, &api->flow_dangling) < 0)
        again = true;
    if (!waits && !api->envtest && !b->policy_status &&
        policy_status_new(api, &b->policy_status) < 0)
        again = true;
    loop_timer_set(api->loop, &b->timer, again ? RETRY_MS : PERIOD_MS);
    if (waits || !b->ready)
        return;
    void (*ready)(void *) = b->ready;
    b->ready = NULL;
    api->ready = true;
    ready(b->ctx);
}

void defaults_changed(struct api *api)
{
    if (api->bootstrap)
        loop_timer_set(api->loop, &api->bootstrap->timer, 0);
}

int api_bootstrap(struct api *api, void (*ready)(void *ctx), void *ctx)
{
    static const char *const groups[] = {"system:masters", NULL};
    struct bootstrap *b = mem_alloc(sizeof *b);
    if (!b)
        return -E_NOMEM;
    *b = (struct bootstrap){.api = api, .ready = ready, .ctx = ctx};
    const int rc = api_local_client(api, "system:apiserver", groups, &b->client);
    if (rc < 0) {
        mem_free(b);
        return rc;
    }
    api_local_require_leader(&b->client);
    api->bootstrap = b;
    loop_timer_init(&b->timer, run_pass, b);
    loop_timer_set(api->loop, &b->timer, 0);
    return 0;
}

void api_bootstrap_stop(struct api *api)
{
    struct bootstrap *b = api->bootstrap;
    if (!b)
        return;
    policy_status_free(b->policy_status);
    flow_dangling_free(api->flow_dangling);
    api->flow_dangling = NULL;
    api->bootstrap = NULL;
    loop_timer_cancel(api->loop, &b->timer);
    map_done(&b->entries, entry_free);
    b->client.ops->close(b->client.self);
    mem_free(b);
}
