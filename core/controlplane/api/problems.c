/* See problems.h. */
#include "controlplane/api/problems.h"

#include "controlplane/api/server.h"
#include "kube/client/queue_key.h"
#include "lib/base/log.h"
#include "lib/base/share.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/utf8.h"
#include "lib/loop/failure_reporter.h"

enum {
    MAX_FAULTS = 1024,
    SUBJECT_BYTES = 448,
    MESSAGE_BYTES = 700,
    ESCAPED_BYTES = 8 * (MESSAGE_BYTES + SUBJECT_BYTES)
};

struct fault {
    struct list link;
    enum api_severity severity;
    int64_t expires_ms; /* 0: never */
    char message[MESSAGE_BYTES];
    char subject[SUBJECT_BYTES]; /* as it is published; or "" */
    char key[];
};

struct problems {
    struct map by_key;
    struct list by_severity[API_SEVERITIES]; /* oldest first */
    uint64_t changes, rewordings;
};

static void report_reconcile(void *api, const char *id, const struct failure_report *r)
{
    if (!r) {
        api_problem_clear(api, id);
        return;
    }
    const char *slash = strrchr(r->key, '/');
    api_problem_set(api, id, r->namespaced ? API_NAMESPACE_RECONCILE : API_RECONCILE, "%s",
                    r->message);
    api_problem_about(api, id, "Reconcile failing", r->resource, queue_key_namespace(r->key),
                      str_of(slash ? slash + 1 : r->key));
}

int api_problems_new(struct api *api)
{
    struct problems *p = mem_zalloc(sizeof *p);
    if (!p)
        return -E_NOMEM;
    for (size_t i = 0; i < API_SEVERITIES; i++)
        list_init(&p->by_severity[i]);
    api->problems = p;
    *loop_failure_reporter(api->loop) = (struct failure_reporter){report_reconcile, api};
    return 0;
}

void api_problems_free(struct api *api)
{
    if (api->problems && loop_failure_reporter(api->loop)->ctx == api)
        *loop_failure_reporter(api->loop) = (struct failure_reporter){0};
    if (api->problems)
        map_done(&api->problems->by_key, mem_free);
    mem_free(api->problems);
    api->problems = NULL;
}

static void remove_fault(struct problems *p, struct fault *f)
{
    map_remove(&p->by_key, str_of(f->key));
    list_remove(&f->link);
    mem_free(f);
    p->changes++;
}

/* NULL if there is no room. A problem displaces a warning. */
static struct fault *add_fault(struct problems *p, const char *key, enum api_severity severity)
{
    const size_t key_size = strlen(key) + 1;
    if (p->by_key.count == MAX_FAULTS) {
        struct fault *warning = LIST_FIRST(&p->by_severity[API_WARNING], struct fault, link);
        if (severity == API_WARNING || !warning)
            return NULL;
        remove_fault(p, warning);
    }
    struct fault *f = mem_zalloc(sizeof *f + key_size);
    if (!f || map_set(&p->by_key, str_of(key), f, NULL) < 0) {
        mem_free(f);
        return NULL;
    }
    memcpy(f->key, key, key_size);
    f->severity = severity;
    list_push_back(&p->by_severity[severity], &f->link);
    p->changes++;
    return f;
}

/* A message may quote a webhook. It must stay one line, and valid in JSON. */
static void sanitize(char *message)
{
    const bool valid = utf8_valid(str_of(message));
    for (unsigned char *c = (unsigned char *)message; *c; c++)
        if (*c < ' ' || (*c >= 0x80 && !valid))
            *c = *c < ' ' ? ' ' : '?';
}

void api_problem_set(struct api *api, const char *key, enum api_severity severity,
                     const char *format, ...)
{
    struct problems *p = api->problems;
    struct fault *f = map_get(&p->by_key, str_of(key));
    char message[MESSAGE_BYTES];
    va_list ap;
    va_start(ap, format);
    str_shorten_vformat(message, sizeof message, format, ap);
    va_end(ap);
    sanitize(message);
    if (!f || f->severity != severity) {
        if (f)
            remove_fault(p, f);
        if (!(f = add_fault(p, key, severity)))
            return;
        log_write(severity == API_PROBLEM ? LOG_ERR : LOG_WARN, "%s", message);
    }
    p->rewordings += !cstr_eq(f->message, message);
    STR_MUST_COPY(f->message, sizeof f->message, str_of(message));
}

static const struct schema_resource *find_resource(const char *plural, bool namespaced)
{
    for (size_t i = 0; i < schema_resource_count(); i++) {
        const struct schema_resource *r = schema_resource_at(i);
        if (cstr_eq(schema_resource_name(r), plural) && schema_resource_namespaced(r) == namespaced)
            return r;
    }
    return NULL;
}

void api_problem_about(struct api *api, const char *key, const char *reason, const char *plural,
                       struct str ns, struct str name)
{
    struct fault *f = map_get(&api->problems->by_key, str_of(key));
    const struct schema_resource *r = f && name.n ? find_resource(plural, ns.n) : NULL;
    const char *group = r ? schema_resource_group(r) : "";
    char subject[SUBJECT_BYTES];
    if (!f)
        return;
    if (!r || !str_format(subject, sizeof subject, "%s,%s%s%s,%s," STR_FMT "," STR_FMT, reason,
                          group, group[0] ? "/" : "", schema_resource_version(r),
                          schema_resource_kind(r), STR_ARG(ns), STR_ARG(name)))
        subject[0] = 0;
    sanitize(subject);
    api->problems->rewordings += !cstr_eq(f->subject, subject);
    STR_MUST_COPY(f->subject, sizeof f->subject, str_of(subject));
}

void api_problem_clear(struct api *api, const char *key)
{
    struct fault *f = map_get(&api->problems->by_key, str_of(key));
    if (!f)
        return;
    log_info("no longer reported: %s", f->message);
    remove_fault(api->problems, f);
}

void api_problem_note(struct api *api, const char *pool_name, const char *message)
{
    char key[MESSAGE_BYTES];
    if (!str_format(key, sizeof key, "pool/%s", pool_name))
        return;
    api_problem_set(api, key, API_WARNING, "%s", message);
    struct fault *f = map_get(&api->problems->by_key, str_of(key));
    if (f)
        f->expires_ms = loop_now_ms(api->loop) + SHARE_REPORTED_MS;
}

void api_problems_tick(struct api *api)
{
    struct fault *f, *next;
    LIST_EACH_SAFE (f, next, &api->problems->by_severity[API_WARNING], link)
        if (f->expires_ms && f->expires_ms <= loop_now_ms(api->loop))
            api_problem_clear(api, f->key);
}

struct api_problem_state api_problems_state(const struct api *api)
{
    const struct problems *p = api->problems;
    return (struct api_problem_state){p->by_key.count, p->changes, p->rewordings};
}

static bool take_room(const struct fault *f, size_t *room_bytes)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, ESCAPED_BYTES);
    json_write_string(&text, str_of(f->message));
    if (f->subject[0]) {
        buf_puts(&text, ",\"reconciles[1000]\":"); /* the longest key */
        json_write_string(&text, str_of(f->subject));
    }
    if (text.failed || buf_len(&text) >= *room_bytes)
        return false;
    *room_bytes -= buf_len(&text) + 1;
    return true;
}

static void list_faults(const struct problems *p, enum api_severity severity, struct arena *a,
                        size_t *room_bytes, struct json *report, struct json *lines)
{
    const struct fault *f;
    size_t omitted = 0;
    char text[100];
    LIST_EACH (f, &p->by_severity[severity], link) {
        if (omitted || !lines || !take_room(f, room_bytes)) {
            omitted++;
            continue;
        }
        STR_MUST_FORMAT(text, sizeof text, "%s[%u]", lines->key.p, json_count(lines));
        if (f->subject[0])
            json_set_cstr(a, report, text, f->subject);
        json_append(a, lines, json_new_cstr(a, f->message));
    }
    if (!omitted || !lines)
        return;
    STR_MUST_FORMAT(text, sizeof text, "%s%s not shown: %zu%s; see the member's log",
                    severity >= API_RECONCILE ? "failing " : "", lines->key.p, omitted,
                    p->by_key.count == MAX_FAULTS ? " or more" : "");
    json_append(a, lines, json_new_cstr(a, text));
}

void api_problems_list(struct api *api, struct arena *a, size_t max_bytes, struct json *report)
{
    const struct problems *p = api->problems;
    struct json *problems = json_array_at(a, report, "problems");
    struct json *warnings = json_array_at(a, report, "warnings");
    struct json *reconciles = json_array_at(a, report, "reconciles");
    list_faults(p, API_PROBLEM, a, &max_bytes, report, problems);
    list_faults(p, API_RECONCILE, a, &max_bytes, report, reconciles);
    list_faults(p, API_WARNING, a, &max_bytes, report, warnings);
    list_faults(p, API_NAMESPACE_RECONCILE, a, &max_bytes, report, reconciles);
    if (!json_count(reconciles))
        json_remove(report, "reconciles");
}
