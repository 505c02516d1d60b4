/* NodeUsage and NamespaceUsage: one for each Node and Namespace that exists. See usage.h. */
#include "controlplane/api/metrics/usage.h"
#include "controlplane/api/metrics/usage_sample.h"
#include "controlplane/api/object.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/codec/selector.h"
#include "lib/codec/time.h"

struct response {
    struct object_scan scan;
    enum usage_scope scope;
    const char *prefix; /* of the Nodes or Namespaces */
    struct selector labels;
    struct selector_fields fields;
    struct usage_request history;
    bool recent, whole_day; /* the query has a subject; its window is 24h */
    struct str subject;     /* "NAMESPACE:KIND:NAME"; empty: each namespace as a whole */
    int64_t now_s;          /* the same for all items, so that their steps match */
    struct json *object;    /* of a get */
    struct buf out;
    size_t items;
};

static const char *const value_names[] = {[USAGE_CPU_MILLICORES] = "cpuMillicores",
                                          [USAGE_MEMORY_BYTES] = "memoryBytes",
                                          [USAGE_DISK_BYTES] = "diskBytes"};

static size_t last_value(const struct response *p)
{
    return p->scope == USAGE_NODE ? USAGE_DISK_BYTES : USAGE_MEMORY_BYTES;
}

static void set_time(struct arena *a, struct json *o, const char *member, int64_t time_s)
{
    char text[TIME_TEXT];
    time_format(time_s * 1000000, text);
    json_set_cstr(a, o, member, text);
}

static struct str key_of(struct response *p, const struct json *subject)
{
    return usage_key(&p->scan.scratch, p->scope, json_path_str(subject, "metadata.name"),
                     json_path_str(subject, "metadata.uid"));
}

static void set_current(struct response *p, struct arena *a, struct json *o,
                        const struct usage_current *c)
{
    struct json *current = json_object_at(a, o, "current");
    for (size_t i = USAGE_CPU_MILLICORES; i <= last_value(p); i++)
        json_set_i64(a, current, value_names[i], usage_mean(c->of[i], 1));
    if (p->scope == USAGE_NODE)
        json_set_i64(a, current, "diskCapacityBytes", c->disk_capacity_bytes);
    json_set_i64(a, current, "pods", (int64_t)c->of[USAGE_PODS]);
    if (c->unmeasured_pods)
        json_set_i64(a, current, "unmeasuredPods", c->unmeasured_pods);
    for (const struct usage_volume *v = c->volumes; v; v = v->next) {
        struct json *item =
            json_append(a, json_array_at(a, o, "volumes"), json_new(a, JSON_OBJECT));
        json_set_str(a, item, "name", v->name);
        json_set_i64(a, item, "usedBytes", v->used_bytes);
        json_set_i64(a, item, "capacityBytes", v->capacity_bytes);
        if (v->directory_bytes >= 0)
            json_set_i64(a, item, "directoryBytes", v->directory_bytes);
    }
}

static void set_recent(struct response *p, struct arena *a, struct json *o,
                       const struct json *namespace)
{
    const struct usage_recent *recent = usage_recent_of(p->scan.request->api);
    const struct str key =
        usage_recent_key(&p->scan.scratch, json_path_str(namespace, "metadata.uid"), p->subject);
    struct json *history =
        recent ? usage_recent_history(recent, a, key, p->whole_day, p->now_s) : NULL;
    if (history)
        json_set(a, o, "history", history);
    if (recent && recent->limited)
        request_warn(p->scan.request,
                     "some pods have no history: it has room for %d pods and workloads, and for %d "
                     "of one namespace",
                     RECENT_SERIES_MAX, RECENT_SERIES_PER_NAMESPACE);
}

static struct json *usage_of(struct response *p, struct arena *a, const struct json *subject)
{
    static const char *const copied[] = {"metadata.name", "metadata.creationTimestamp",
                                         "metadata.labels"};
    const struct usage_sample *sample = usage_latest(p->scan.request);
    const struct usage_current *current =
        sample ? map_get(&sample->current, key_of(p, subject)) : NULL;
    struct json *o = json_new(a, JSON_OBJECT);
    for (size_t i = 0; i < sizeof copied / sizeof copied[0]; i++)
        if (json_path(subject, copied[i]))
            json_set_path(a, o, copied[i], json_clone(a, json_path(subject, copied[i])));
    if (p->scope == USAGE_NAMESPACE)
        json_set_str(a, json_get(o, "metadata"), "namespace",
                     json_path_str(subject, "metadata.name"));
    if (current && current->of[USAGE_MEASURED] > 0) {
        set_time(a, o, "timestamp", current->time_s);
        set_current(p, a, o, current);
    }
    if (p->recent)
        set_recent(p, a, o, subject);
    return o;
}

static void send_object(struct object_scan *s)
{
    struct response *p = (struct response *)s;
    json_write(&p->out, p->object);
    s->failed |= p->out.failed || s->request->arena.failed;
    if (!s->failed)
        reply_stored(s->request, 200, s->request->resource, buf_str(&p->out), 0);
}

static void take_history(struct object_scan *s, const struct usage_result *result)
{
    struct response *p = (struct response *)s;
    const struct usage_window *w = &p->history.read.query.window;
    struct arena *a = &s->request->arena;
    struct json *history = json_object_at(a, p->object, "history");
    set_time(a, history, "start", w->start_s);
    json_set_i64(a, history, "stepSeconds", w->step_s);
    for (size_t i = USAGE_CPU_MILLICORES; i <= last_value(p); i++) {
        struct json *series = json_array_at(a, history, value_names[i]);
        for (size_t n = 0; n < usage_window_points(w); n++)
            json_append(a, series,
                        json_new_i64(a, usage_mean(result->points[n][i],
                                                   result->points[n][USAGE_MEASURED])));
    }
    object_scan_then(s, send_object);
}

static void get(struct object_scan *s)
{
    struct response *p = (struct response *)s;
    struct api_request *r = s->request;
    struct usage_query *q = &p->history.read.query;
    const struct json *subject = object_scan_load(s, p->prefix, STR(""), r->url.name);
    const struct str key = key_of(p, subject), window = url_param(&r->url, "window");
    if (s->scratch.failed)
        return;
    /* The request was authorized for its namespace, not for the one that it names. */
    if (!subject || (r->url.ns.n && !str_eq(r->url.ns, r->url.name)) ||
        !str_copy(q->key, sizeof q->key, key)) {
        fail_not_found(r, r->resource, r->url.name);
        return;
    }
    p->object = usage_of(p, &r->arena, subject);
    q->scope = p->scope;
    if (window.n && !p->recent)
        usage_request_start(&p->history, window);
    else
        object_scan_then(s, send_object);
}

static void add_item(struct object_scan *s, const struct json *subject)
{
    struct response *p = (struct response *)s;
    struct api_request *r = s->request;
    CLEANUP_BUF struct buf stored = {0};
    const struct json *o = usage_of(p, &s->scratch, subject);
    if (s->scratch.failed || !selector_matches(&p->labels, json_path(o, "metadata.labels")) ||
        !selector_fields_match(&p->fields, o))
        return;
    buf_init(&stored, LIMIT_REQUEST_ARENA);
    json_write(&stored, o);
    if (p->items++ && r->accept.media != MEDIA_PROTOBUF)
        buf_putc(&p->out, ',');
    s->failed |= stored.failed || form_list_item(r, &p->out, r->resource, buf_str(&stored), 0) < 0;
}

static void send_list(struct object_scan *s)
{
    reply_made_list(s->request, &((struct response *)s)->out);
}

static int read_list_options(struct response *p, struct err *err)
{
    struct api_request *r = p->scan.request;
    if (url_param(&r->url, "window").n && !p->recent)
        return err_set(err, E_BAD_REQUEST,
                       "a list has no history: use window with the name of one object");
    int rc = selector_parse(&r->arena, url_param(&r->url, "labelSelector"), &p->labels, err);
    if (rc == 0)
        rc = selector_fields_parse(&r->arena, url_param(&r->url, "fieldSelector"), &p->fields, err);
    for (uint32_t i = 0; rc == 0 && i < p->fields.count; i++) {
        const struct str field = p->fields.terms[i].field;
        if (!str_is(field, "metadata.name") && !str_is(field, "metadata.namespace"))
            rc = err_set(err, E_BAD_REQUEST, "field label not supported: " STR_FMT, STR_ARG(field));
    }
    return rc;
}

static void list(struct object_scan *s)
{
    struct response *p = (struct response *)s;
    struct api_request *r = s->request;
    struct err err = {0};
    if (read_list_options(p, &err) < 0) {
        fail_bad_request(r, "%s", err.text);
        return;
    }
    if (r->accept.media != MEDIA_PROTOBUF)
        s->failed |= form_list_head(r, &p->out, r->resource, 0, NULL, -1) < 0;
    if (!r->url.ns.n) {
        object_scan_walk(s, p->prefix, add_item, send_list);
        return;
    }
    const struct json *subject = object_scan_load(s, p->prefix, STR(""), r->url.ns);
    if (subject)
        add_item(s, subject);
    object_scan_then(s, send_list);
}

static void release(struct object_scan *s)
{
    struct response *p = (struct response *)s;
    usage_request_done(&p->history);
    buf_done(&p->out);
}

static int read_subject(struct response *p, struct err *err)
{
    struct api_request *r = p->scan.request;
    const struct str window = url_param(&r->url, "window");
    struct str name = url_param(&r->url, "subject"), kind;
    p->recent = name.n > 0;
    p->whole_day = str_is(window, "24h");
    p->now_s = api_now_us(r->api) / 1000000;
    if (!p->recent)
        return 0;
    if (p->scope != USAGE_NAMESPACE || !(p->whole_day || str_is(window, "1h")))
        return err_set(err, E_BAD_REQUEST, "subject needs namespaceusages, and window=1h or 24h");
    if (str_is(name, "Namespace"))
        return 0;
    if (!r->url.ns.n || !str_split(&name, '/', &kind) || !name.n)
        return err_set(err, E_BAD_REQUEST,
                       "subject must be Namespace, or within one namespace KIND/NAME, such as "
                       "Deployment/web");
    p->subject =
        arena_join(&r->arena, (struct str[]){r->url.ns, STR(":"), kind, STR(":"), name}, 5);
    return 0;
}

void serve_usage(struct api_request *r)
{
    struct response *p = (struct response *)object_scan_new(r, sizeof *p);
    struct err err = {0};
    if (!p)
        return;
    p->scope = schema_resource_namespaced(r->resource) ? USAGE_NAMESPACE : USAGE_NODE;
    p->prefix = p->scope == USAGE_NODE ? "/core/nodes" : "/core/namespaces";
    p->history = (struct usage_request){.scan = &p->scan, .take = take_history};
    p->scan.done = release;
    buf_init(&p->out, LIMIT_REQUEST_ARENA);
    if (read_subject(p, &err) < 0)
        fail_bad_request(r, "%s", err.text);
    else if (r->arena.failed)
        fail_memory(r);
    else
        object_scan_then(&p->scan, cstr_eq(r->url.verb, "get") ? get : list);
}
