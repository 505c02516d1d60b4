/* See report.h. */
#include "kube/health/report.h"

#include "lib/base/str_buffer.h"

void health_report_init(struct health_report *r, struct arena *a, int64_t now_ms)
{
    *r = (struct health_report){.arena = a,
                                .now_ms = now_ms,
                                .problems = json_new(a, JSON_ARRAY),
                                .notes = json_new(a, JSON_ARRAY)};
}

void health_report_add(struct health_report *r, struct health_finding finding, const char *fmt, ...)
{
    struct arena *a = r->arena;
    struct json *list = finding.problem ? r->problems : r->notes;
    const struct json *metadata = json_get(finding.subject.object, "metadata");
    char text[HEALTH_MESSAGE_BYTES];
    if (r->max_findings && json_count(list) >= r->max_findings) {
        r->omitted++;
        return;
    }
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    struct json *item = json_append(a, list, json_new(a, JSON_OBJECT));
    json_set_cstr(a, item, "reason", finding.reason);
    json_set_cstr(a, item, "message", text);
    if (finding.since && finding.since[0])
        json_set_cstr(a, item, "since", finding.since);
    struct json *object = json_object_at(a, item, "object");
    json_set_cstr(a, object, "apiVersion", finding.subject.api_version);
    json_set_cstr(a, object, "kind", finding.subject.kind);
    if (json_path_str(metadata, "namespace").n)
        json_set_str(a, object, "namespace", json_path_str(metadata, "namespace"));
    json_set_str(a, object, "name", json_path_str(metadata, "name"));
}

const char *health_report_first(const struct health_report *r)
{
    return json_path_cstr(json_first(r->problems), "message");
}
