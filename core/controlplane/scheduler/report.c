/* Writes and events. See report.h. */
#include "controlplane/scheduler/report.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/codec/time.h"

enum { NOTE_BYTES = 1024, NAME_PREFIX_BYTES = 200 }; /* of an Event */

struct report {
    struct list link;
    struct client *client;
    struct client_call *call;
    void (*done)(void *ctx, const struct client_reply *reply);
    void *ctx;
};

void reports_init(struct reports *r, struct client *c)
{
    *r = (struct reports){.client = c};
    list_init(&r->under_way);
}

void reports_done(struct reports *r)
{
    struct report *one, *next;
    LIST_EACH_SAFE(one, next, &r->under_way, link)
    {
        client_cancel(one->client, one->call);
        mem_free(one);
    }
    list_init(&r->under_way);
}

static void on_reply(void *ctx, const struct client_reply *reply)
{
    struct report *one = ctx;
    list_remove(&one->link);
    if (one->done)
        one->done(one->ctx, reply);
    else if (reply->rc < 0)
        log_debug("scheduler: %s", reply->message);
    mem_free(one);
}

int report_send(struct reports *r, const char *method, const char *path, const char *type,
                const struct json *body, void (*done)(void *, const struct client_reply *), void *ctx)
{
    struct buf text CLEANUP_BUF;
    struct report *one = mem_zalloc(sizeof *one);
    buf_init(&text, LIMIT_OBJECT_BYTES);
    if (body)
        json_write(&text, body);
    if (!one || !path || text.failed) {
        mem_free(one);
        return -E_NOMEM;
    }
    struct client_request q = {.method = method, .path = path, .content_type = type, .body = buf_str(&text)};
    *one = (struct report){.client = r->client, .done = done, .ctx = ctx};
    list_init(&one->link);
    int rc = client_do(r->client, &q, on_reply, one, &one->call);
    if (rc < 0)
        mem_free(one);
    else
        list_push_back(&r->under_way, &one->link);
    return rc;
}

static void reference(struct arena *a, struct json *event, const char *key, const struct report_about *pod)
{
    struct json *o = json_object_at(a, event, key);
    json_set_cstr(a, o, "apiVersion", "v1");
    json_set_cstr(a, o, "kind", "Pod");
    json_set_cstr(a, o, "namespace", pod->namespace);
    json_set_cstr(a, o, "name", pod->name);
    json_set_cstr(a, o, "uid", pod->uid);
}

/* The start of a pod's name, which must end as a DNS label does. */
static int prefix_bytes(const char *name)
{
    size_t n = strnlen(name, NAME_PREFIX_BYTES);
    while (n && (name[n - 1] == '-' || name[n - 1] == '.'))
        n--;
    return (int)n;
}

void report_named_event(struct reports *r, const struct report_event *e, char **ret_name)
{
    char now[TIME_TEXT], note[NOTE_BYTES + 1];
    struct arena a CLEANUP_ARENA;
    int64_t ns = loop_realtime_ns(r->client->loop);
    arena_init(&a, LIMIT_OBJECT_BYTES);
    struct json *o = json_new(&a, JSON_OBJECT), *meta = json_object_at(&a, o, "metadata");
    char *name = arena_printf(&a, "%.*s.%llx", prefix_bytes(e->about.name), e->about.name,
                              (unsigned long long)ns + r->events++);
    str_shorten(note, sizeof note, str_of(e->note));
    time_format_micro(ns / 1000, now);
    json_set_cstr(&a, o, "apiVersion", "events.k8s.io/v1");
    json_set_cstr(&a, o, "kind", "Event");
    json_set_cstr(&a, meta, "name", name ? name : "");
    json_set_cstr(&a, meta, "namespace", e->about.namespace);
    reference(&a, o, "regarding", &e->about);
    if (e->related)
        reference(&a, o, "related", e->related);
    json_set_cstr(&a, o, "eventTime", now);
    json_set_cstr(&a, o, "type", e->type);
    json_set_cstr(&a, o, "reason", e->reason);
    json_set_cstr(&a, o, "note", note);
    json_set_cstr(&a, o, "action", e->action);
    json_set_cstr(&a, o, "reportingController", e->scheduler);
    json_set_cstr(&a, o, "reportingInstance", e->scheduler);
    char *path = client_path(&a, "events.k8s.io", "v1", e->about.namespace, "events", NULL, NULL);
    if (!a.failed && report_send(r, "POST", path, NULL, o, NULL, NULL) == 0 && ret_name)
        *ret_name = mem_strdup(name);
}

void report_event(struct reports *r, const struct report_event *e)
{
    report_named_event(r, e, NULL);
}

void report_unscheduled(struct reports *r, const struct object *o, const char *scheduler, const char *reason,
                        const char *message, const char *nominated, struct event_series *series)
{
    char now[TIME_TEXT];
    struct arena a CLEANUP_ARENA;
    struct report_about about = {o->namespace, o->name, o->uid};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *pod = object_json(o, &a);
    const struct json *said = condition_find(pod, "PodScheduled");
    const struct report_event event = {about, NULL, scheduler, "Warning", "FailedScheduling", "Scheduling", message};
    if (!pod)
        return;
    if (cstr_eq(json_path_cstr(said, "message"), message) &&
        json_path_i64(said, "observedGeneration", 0) == json_path_i64(pod, "metadata.generation", 0) &&
        cstr_eq(json_path_cstr(pod, "status.nominatedNodeName"), nominated)) {
        event_series_repeat(series, r, &event);
        return;
    }
    struct json *patch = json_new(&a, JSON_OBJECT);
    struct json *status = json_object_at(&a, patch, "status");
    time_format(loop_realtime_ns(r->client->loop) / 1000, now);
    if (!cstr_eq(reason, "Unschedulable")) /* a binding that seemed to fail may have been made */
        json_set_path(&a, patch, "metadata.resourceVersion", json_clone(&a, json_path(pod, "metadata.resourceVersion")));
    const struct condition_update update = {
        .type = "PodScheduled", .status = "False", .reason = reason, .message = message,
        .generation = json_path_i64(pod, "metadata.generation", 0), .now = now, .stored = said};
    condition_set(&a, status, &update);
    json_set(&a, status, "nominatedNodeName", nominated[0] ? json_new_cstr(&a, nominated) : json_new(&a, JSON_NULL));
    if (a.failed || report_send(r, "PATCH", report_pod_path(&a, &about, "status"),
                                "application/strategic-merge-patch+json", patch, NULL, NULL) < 0)
        return;
    event_series_start(series, r, &event);
}

void report_nomination(struct reports *r, const struct object *o, const char *node)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *pod = object_read(o, &a);
    if (cstr_eq(json_path_cstr(pod, "status.nominatedNodeName"), node))
        return;
    struct json *patch = json_new(&a, JSON_OBJECT);
    json_set_path(&a, patch, "metadata.resourceVersion", json_clone(&a, json_path(pod, "metadata.resourceVersion")));
    json_set_path(&a, patch, "status.nominatedNodeName", json_new_cstr(&a, node));
    const char *path = report_pod_path(&a, &(struct report_about){o->namespace, o->name, o->uid}, "status");
    if (a.failed || report_send(r, "PATCH", path, "application/merge-patch+json", patch, NULL, NULL) < 0)
        log_warn("pod %s/%s: cannot set status.nominatedNodeName", o->namespace, o->name);
}

char *report_pod_path(struct arena *a, const struct report_about *pod, const char *subresource)
{
    return client_path(a, NULL, "v1", pod->namespace, "pods", pod->name, subresource);
}
