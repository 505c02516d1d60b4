/* The writes that one reconcile asks for. See controller.h. */
#include "lib/base/limits.h"
#include "kube/client/plan_int.h"
#include "kube/client/plan_outcome.h"
#include "lib/codec/time.h"

void plan_init(struct plan *p, struct arena *a, int64_t now_ns)
{
    *p = (struct plan){.arena = a, .now_ns = now_ns};
}

static struct plan_write *make(struct plan *p, const char *method, const char *path,
                              const char *type, const struct json *body, const struct cache *seen,
                              unsigned tolerate)
{
    struct plan_write *w = arena_zalloc(p->arena, sizeof *w);
    struct buf text CLEANUP_BUF;

    buf_init(&text, LIMIT_BODY_BYTES);
    if (body)
        json_write(&text, body);
    char *copy = w && path ? arena_strdup(p->arena, path) : NULL;
    struct str encoded = arena_str(p->arena, buf_str(&text));
    if (!copy || !encoded.p || text.failed) {
        p->failed = true;
        return NULL;
    }
    w->method = method;
    w->path = copy;
    w->content_type = type;
    w->body = encoded;
    w->seen = seen;
    w->tolerate = tolerate;
    w->after_barrier = p->barrier;
    p->barrier = false;
    return w;
}

static void append(struct plan_write **first, struct plan_write **last, struct plan_write *w)
{
    if (!w)
        return;
    if (*last)
        (*last)->next = w;
    else
        *first = w;
    *last = w;
}

void plan_create(struct plan *p, const char *path, const struct json *body,
                 const struct cache *seen, unsigned tolerate)
{
    append(&p->first, &p->last, make(p, "POST", path, NULL, body, seen, tolerate));
}

void plan_update(struct plan *p, const char *path, const struct json *body, const struct cache *seen)
{
    append(&p->first, &p->last, make(p, "PUT", path, NULL, body, seen, PLAN_TOLERATE_NOTHING));
}

void plan_patch(struct plan *p, const char *path, const char *type, const struct json *body,
                const struct cache *seen, unsigned tolerate)
{
    append(&p->first, &p->last, make(p, "PATCH", path, type, body, seen, tolerate));
}

void plan_delete(struct plan *p, const char *path, const struct object *o, struct json *options,
                 const struct cache *seen)
{
    struct arena *a = p->arena;
    if (!options)
        options = json_new(a, JSON_OBJECT);
    struct json *pre = json_object_at(a, options, "preconditions");
    json_set_cstr(a, pre, "uid", o->uid);
    struct plan_write *w = make(p, "DELETE", path, NULL, options, seen, PLAN_TOLERATE_NOT_FOUND);
    append(&p->first, &p->last, w);
    if (w && seen) {
        w->uid = arena_strdup(a, o->uid);
        w->namespace = arena_strdup(a, o->namespace);
        w->name = arena_strdup(a, o->name);
        if (!w->uid || !w->namespace || !w->name)
            p->failed = true;
    }
}

void plan_delete_collection(struct plan *p, const char *path)
{
    append(&p->first, &p->last,
           make(p, "DELETE", path, NULL, NULL, NULL, PLAN_TOLERATE_NOT_FOUND));
}

void plan_requeue(struct plan *p, int64_t delay_ms)
{
    if (p->requeue_ms == 0 || delay_ms < p->requeue_ms)
        p->requeue_ms = delay_ms > 0 ? delay_ms : 1;
}

void plan_barrier(struct plan *p)
{
    p->barrier = true;
}

void plan_may_be_refused(struct plan *p)
{
    if (p->last)
        p->last->may_be_refused = true;
}

void plan_on_failure(struct plan *p, void (*fn)(void *ctx, const char *key))
{
    p->on_failure = fn;
}

struct arena *plan_arena(struct plan *p)
{
    return p->arena;
}

const char *plan_failure(const struct plan *p, const char *method)
{
    return p->failure && cstr_eq(p->failed_method, method) ? p->failure : NULL;
}

bool plan_failure_is_transient(const struct plan *p)
{
    return p->transient;
}

int64_t plan_now_s(const struct plan *p)
{
    return p->now_ns / 1000000000;
}

const char *plan_now_text(struct plan *p)
{
    char *text = arena_alloc(p->arena, TIME_TEXT);
    if (!text) {
        p->failed = true;
        return "";
    }
    time_format(p->now_ns / 1000, text);
    return text;
}

static const char *keep(struct plan *p, const char *text)
{
    const char *copy = text ? arena_strdup(p->arena, text) : NULL;
    p->failed |= !copy;
    return copy ? copy : "";
}

static struct plan_event *make_event(struct plan *p, const struct json *about, const char *type,
                                     const char *reason, const char *component, const char *message)
{
    const struct json *meta = json_get(about, "metadata");
    struct plan_event *e = arena_zalloc(p->arena, sizeof *e);
    p->failed |= !e;
    if (!e)
        return NULL;
    e->event = (struct api_event){
        .api_version = keep(p, json_path_cstr(about, "apiVersion")),
        .kind = keep(p, json_path_cstr(about, "kind")),
        .namespace = keep(p, json_path_cstr(meta, "namespace")),
        .name = keep(p, json_path_cstr(meta, "name")),
        .uid = keep(p, json_path_cstr(meta, "uid")),
        .resource_version = keep(p, json_path_cstr(meta, "resourceVersion")),
        .field_path = "",
        .component = keep(p, component),
        .host = "",
        .type = keep(p, type),
        .reason = keep(p, reason),
        .message = keep(p, message),
    };
    return e;
}

static void add_event(struct plan *p, struct plan_event *e, bool always)
{
    if (!e)
        return;
    e->always = always;
    *(p->last_event ? &p->last_event->next : &p->first_event) = e;
    p->last_event = e;
}

void plan_event(struct plan *p, const struct json *about, const char *type, const char *reason,
                const char *component, const char *message)
{
    add_event(p, make_event(p, about, type, reason, component, message), false);
}

void plan_event_always(struct plan *p, const struct json *about, const char *type, const char *reason,
                       const char *component, const char *message)
{
    add_event(p, make_event(p, about, type, reason, component, message), true);
}

void plan_event_done(struct plan *p, const struct json *about, const char *reason, const char *component,
                     const char *message)
{
    if (p->last)
        p->last->done_event = make_event(p, about, "Normal", reason, component, message);
}

void plan_event_failed(struct plan *p, const struct json *about, const char *reason, const char *component,
                       const char *prefix)
{
    if (p->last)
        p->last->failed_event = make_event(p, about, "Warning", reason, component, prefix);
}

void plan_report_failures(struct plan *p, const struct json *about, const char *component)
{
    p->failed_event = make_event(p, about, "Warning", "FailedSync", component, "Cannot reconcile");
}
