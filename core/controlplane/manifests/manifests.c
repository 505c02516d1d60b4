/* See manifests.h. */
#include "controlplane/manifests/manifests.h"

#include "controlplane/api/local.h"
#include "kube/client/event_recorder.h"
#include "kube/client/user_object.h"
#include "lib/base/backoff.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/ipc/operation.h"
#include "lib/net/url.h"

#define RECORDS       "/api/v1/namespaces/kube-system/secrets"
#define RECORD_PREFIX "keelson-manifest-"
#define APPLIED       "applied"

enum { RETRY_FIRST_MS = 1000, RETRY_MAX_MS = 30000 };
enum { QUIET_PASSES = 2 }; /* a CRD or namespace of the same manifest may need as many */

struct manifests {
    struct role_env *env;
    struct operation_client operation_client;
    struct machine_operations operations;
    struct client client;
    struct client_call *call;
    struct event_recorder *events;
    struct loop_timer timer;
    struct backoff backoff;
    struct arena arena;      /* of `list` */
    const struct json *list; /* the result of OPERATION_MANIFESTS; NULL: not read yet */

    /* One pass */
    struct arena pass;
    struct json *resources; /* discovery documents by apiVersion */
    bool incomplete;

    /* One manifest of that pass */
    const struct json *manifest, *object;
    uint32_t index;      /* of the object */
    struct json *record; /* as it was read */
    char *progress;      /* '0' or '1' for each object */
    bool changed;
    const char *summary, *detail; /* of the first failure; NULL: none */
};

static void next_manifest(struct manifests *m, const struct json *manifest);
static void next_object(struct manifests *m);

static const char *name_of(const struct manifests *m)
{
    return json_path_cstr(m->manifest, "name");
}

/* ---- reports ---- */

static void record_event(struct manifests *m, bool warning, const char *reason, const char *message)
{
    const char *node = m->env->start.node_name;
    if (!message)
        message = "out of memory";
    if (warning)
        log_warn("%s", message);
    else
        log_info("%s", message);
    event_record(m->events, &(struct api_event){.api_version = "v1",
                                                .kind = "Node",
                                                .namespace = "",
                                                .name = node,
                                                .uid = node,
                                                .resource_version = "",
                                                .field_path = "",
                                                .component = "manifests",
                                                .host = node,
                                                .type = warning ? "Warning" : "Normal",
                                                .reason = reason,
                                                .message = message});
}

static void fail(struct manifests *m, const char *message)
{
    m->incomplete = true;
    if (m->backoff.failures >= QUIET_PASSES)
        record_event(m, true, "ManifestFailed", message);
}

static void end_pass(struct manifests *m)
{
    if (m->incomplete || m->pass.failed)
        loop_timer_set(m->env->loop, &m->timer,
                       backoff_next(&m->backoff, RETRY_FIRST_MS, RETRY_MAX_MS));
    else
        arena_clear(&m->arena);
    arena_clear(&m->pass);
}

static void abort_pass(struct manifests *m, const char *why)
{
    fail(m, arena_printf(&m->pass, "cannot apply the manifests: %s", why));
    end_pass(m);
}

static void request(struct manifests *m, struct client_request r, const struct json *body,
                    client_reply_fn *done)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    if (body)
        json_write(&text, body);
    r.body = buf_str(&text);
    const int rc = m->pass.failed || text.failed
                       ? -E_NOMEM
                       : client_do_user_object(&m->client, &r, done, m, &m->call);
    if (rc < 0)
        abort_pass(m, err_text(rc));
}

/* ---- the record ---- */

static const char *record_path(struct manifests *m)
{
    return arena_printf(&m->pass, RECORDS "/" RECORD_PREFIX "%s", name_of(m));
}

static struct str record_get(struct manifests *m, const char *key)
{
    const struct str encoded = json_str(json_get(json_get(m->record, "data"), key));
    char *bytes = arena_alloc(&m->pass, encoded.n + 1);
    size_t n;
    return bytes && base64_decode(bytes, &n, encoded) == 0 ? str_make(bytes, n) : STR("");
}

static void record_failed(struct manifests *m, const char *message)
{
    fail(m,
         arena_printf(&m->pass,
                      "manifest %s: cannot keep its record, the Secret kube-system/" RECORD_PREFIX
                      "%s: %s",
                      name_of(m), name_of(m), message));
}

/* A conflict means that another node is at work too. */
static void record_written(void *ctx, const struct client_reply *r)
{
    struct manifests *m = ctx;
    m->call = NULL;
    if (r->rc == -E_CONFLICT || r->rc == -E_EXISTS)
        m->incomplete = true;
    else if (r->rc < 0)
        record_failed(m, r->message);
    else if (!m->summary)
        record_event(m, false, "ManifestApplied",
                     arena_printf(&m->pass, "manifest %s is applied", name_of(m)));
    next_manifest(m, m->manifest->next);
}

static void write_record(struct manifests *m)
{
    struct arena *a = &m->pass;
    if (m->summary && !m->changed && str_is(record_get(m, "error"), m->detail)) {
        next_manifest(m, m->manifest->next);
        return;
    }
    struct json *data = json_object_at(a, m->record, "stringData");
    json_remove(json_get(m->record, "data"), "error");
    json_set_cstr(a, data, json_path_cstr(m->manifest, "hash"), m->summary ? m->progress : APPLIED);
    if (m->summary)
        json_set_cstr(a, data, "error", m->detail);
    request(m, (struct client_request){.method = "PUT", .path = record_path(m)}, m->record,
            record_written);
}

static struct json *new_record(struct manifests *m)
{
    struct arena *a = &m->pass;
    struct json *record = json_new(a, JSON_OBJECT);
    json_set_cstr(a, record, "apiVersion", "v1");
    json_set_cstr(a, record, "kind", "Secret");
    json_set_cstr(a, json_object_at(a, record, "metadata"), "name",
                  arena_printf(a, RECORD_PREFIX "%s", name_of(m)));
    return record;
}

static void record_read(void *ctx, const struct client_reply *r)
{
    struct manifests *m = ctx;
    const struct json *objects = json_get(m->manifest, "objects");
    const uint32_t count = json_count(objects);
    m->call = NULL;
    if (r->rc < 0) {
        m->incomplete = true;
        if (r->rc != -E_EXISTS)
            record_failed(m, r->message);
        next_manifest(m, m->manifest->next);
        return;
    }
    m->progress = arena_zalloc(&m->pass, count + 1);
    if (!m->progress || json_parse(&m->pass, r->body, NULL, &m->record, NULL) < 0) {
        abort_pass(m, err_text(E_NOMEM));
        return;
    }
    const struct str stored = record_get(m, json_path_cstr(m->manifest, "hash"));
    if (str_is(stored, APPLIED)) {
        next_manifest(m, m->manifest->next);
        return;
    }
    for (uint32_t i = 0; i < count; i++)
        m->progress[i] = stored.n == count && stored.p[i] == '1' ? '1' : '0';
    m->object = json_first(objects);
    m->index = 0;
    m->changed = false;
    m->summary = m->detail = NULL;
    next_object(m);
}

/* The record comes first: nothing is applied while a quota forbids it. */
static void record_looked_up(void *ctx, const struct client_reply *r)
{
    struct manifests *m = ctx;
    m->call = NULL;
    if (r->rc == -E_NOT_FOUND)
        request(m, (struct client_request){.method = "POST", .path = RECORDS}, new_record(m),
                record_read);
    else
        record_read(m, r);
}

/* ---- objects ---- */

/* reason: for events. message: for the record. */
static void object_failed(struct manifests *m, const char *reason, const char *message)
{
    if (m->summary)
        return;
    const char *kind = json_path_cstr(m->object, "kind"),
               *name = json_path_cstr(m->object, "metadata.name");
    const char *summary = arena_printf(&m->pass, "%.100s %.253s: %s", kind, name, reason);
    const char *detail = arena_printf(&m->pass, "%.100s %.253s: %s\n", kind, name, message);
    m->summary = summary ? summary : "";
    m->detail = detail ? detail : "";
}

static void advance(struct manifests *m)
{
    m->object = m->object->next;
    m->index++;
}

static void applied(void *ctx, const struct client_reply *r)
{
    struct manifests *m = ctx;
    m->call = NULL;
    if (r->rc < 0 && str_starts(str_of(r->message), STR("failed to create typed patch"))) {
        object_failed(m, "it has an unknown field, or a value of the wrong type", r->message);
    } else if (r->rc < 0) {
        object_failed(m, r->reason[0] ? r->reason : err_text(r->rc), r->message);
    } else {
        m->progress[m->index] = '1';
        m->changed = true;
    }
    advance(m);
    next_object(m);
}

static const char *api_path(struct manifests *m)
{
    const char *api_version = json_path_cstr(m->object, "apiVersion");
    return arena_printf(&m->pass, "/%s/%s", strchr(api_version, '/') ? "apis" : "api", api_version);
}

static void apply(struct manifests *m, const struct json *resource)
{
    CLEANUP_BUF struct buf path;
    const char *ns = json_path_cstr(m->object, "metadata.namespace");
    buf_init(&path, LIMIT_HEADER_BYTES);
    buf_append_str(&path, str_of(api_path(m)));
    if (json_path_bool(resource, "namespaced", false))
        buf_printf(&path, "/namespaces/%s", ns[0] ? ns : "default");
    buf_printf(&path, "/%s/", json_path_cstr(resource, "name"));
    url_encode(&path, json_path_str(m->object, "metadata.name"));
    buf_puts(&path, "?fieldManager=keelson-manifests&force=true&fieldValidation=Strict");
    m->pass.failed |= path.failed;
    const struct client_request r = {
        .method = "PATCH", .path = buf_cstr(&path), .content_type = "application/apply-patch+yaml"};
    request(m, r, m->object, applied);
}

static void discovered(void *ctx, const struct client_reply *r)
{
    struct manifests *m = ctx;
    struct json *document = json_new(&m->pass, JSON_OBJECT);
    m->call = NULL;
    if (r->rc == 0 ? json_parse(&m->pass, r->body, NULL, &document, NULL) < 0
                   : r->rc != -E_NOT_FOUND)
        object_failed(m, "the discovery of its API failed", r->message);
    json_set(&m->pass, m->resources, json_path_cstr(m->object, "apiVersion"), document);
    next_object(m);
}

static const struct json *find_resource(const struct json *discovery, struct str kind)
{
    const struct json *r = json_first(json_get(discovery, "resources"));
    while (r && (!str_eq(json_path_str(r, "kind"), kind) || strchr(json_path_cstr(r, "name"), '/')))
        r = r->next;
    return r;
}

static void next_object(struct manifests *m)
{
    static const char unknown[] = "its kind and version are not served; waiting for a CRD";
    for (; m->object; advance(m)) {
        if (m->progress[m->index] == '1')
            continue;
        const char *api_version = json_path_cstr(m->object, "apiVersion");
        const struct json *discovery = json_get(m->resources, api_version);
        const struct json *resource = find_resource(discovery, json_path_str(m->object, "kind"));
        if (resource) {
            apply(m, resource);
            return;
        }
        if (!discovery) {
            request(m, (struct client_request){.method = "GET", .path = api_path(m)}, NULL,
                    discovered);
            return;
        }
        object_failed(m, unknown, unknown);
    }
    if (m->summary)
        fail(m, arena_printf(&m->pass,
                             "manifest %s: %s. It is retried. For details, run: kubectl -n "
                             "kube-system get secret " RECORD_PREFIX
                             "%s -o jsonpath={.data.error} | base64 -d",
                             name_of(m), m->summary, name_of(m)));
    write_record(m);
}

/* ---- passes ---- */

static void next_manifest(struct manifests *m, const struct json *manifest)
{
    m->manifest = manifest;
    if (manifest)
        request(m, (struct client_request){.method = "GET", .path = record_path(m)}, NULL,
                record_looked_up);
    else
        end_pass(m);
}

static void got_list(void *ctx, const struct operation_result *r)
{
    struct manifests *m = ctx;
    arena_clear(&m->arena);
    m->list = r->rc == 0 ? json_clone(&m->arena, json_get(r->body, "manifests")) : NULL;
    if (m->list)
        next_manifest(m, json_first(m->list));
    else
        abort_pass(m, r->rc < 0 ? r->message : err_text(E_NOMEM));
}

static void start_pass(void *ctx)
{
    struct manifests *m = ctx;
    int rc = 0;
    m->incomplete = false;
    m->resources = json_new(&m->pass, JSON_OBJECT);
    if (m->list)
        next_manifest(m, json_first(m->list));
    else if ((rc = m->operations.request(m->operations.self, OPERATION_MANIFESTS, NULL, -1,
                                         got_list, m)) < 0)
        abort_pass(m, err_text(rc));
}

static void received(void *ctx, struct imsg_in *message)
{
    struct manifests *m = ctx;
    operation_client_receive(&m->operation_client, message);
}

struct manifests *manifests_start(struct role_env *env, struct api *api)
{
    static const char *const groups[] = {"system:masters", NULL};
    if (!json_count(json_get(env->settings, "manifests")))
        return NULL;
    struct manifests *m = mem_zalloc(sizeof *m);
    int rc = m ? api_local_client(api, "keelson:manifests", groups, &m->client) : -E_NOMEM;
    if (rc == 0 && (rc = event_recorder_new(&m->client, 1, &m->events)) < 0)
        m->client.ops->close(m->client.self);
    if (rc < 0) {
        log_err("the manifests are not applied until the next start: %s", err_text(rc));
        mem_free(m);
        return NULL;
    }
    m->env = env;
    m->operations = operation_client_init(&m->operation_client, env);
    arena_init(&m->arena, LIMIT_RECONCILE_ARENA);
    arena_init(&m->pass, LIMIT_RECONCILE_ARENA);
    role_env_on_message(env, received, m);
    loop_timer_init(&m->timer, start_pass, m);
    loop_timer_set(env->loop, &m->timer, 0);
    return m;
}

void manifests_free(struct manifests *m)
{
    if (!m)
        return;
    role_env_on_message(m->env, NULL, NULL);
    loop_timer_cancel(m->env->loop, &m->timer);
    if (m->call)
        client_cancel(&m->client, m->call);
    event_recorder_free(m->events);
    m->client.ops->close(m->client.self);
    arena_done(&m->pass);
    arena_done(&m->arena);
    mem_free(m);
}
