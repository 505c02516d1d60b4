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

struct json *health_report_add(struct health_report *r, struct health_finding finding,
                               const char *fmt, ...)
{
    struct arena *a = r->arena;
    struct json *list = finding.problem ? r->problems : r->notes;
    const struct json *metadata = json_get(finding.subject.object, "metadata");
    char text[HEALTH_MESSAGE_BYTES];
    if (r->max_findings && json_count(list) >= r->max_findings) {
        r->omitted++;
        return NULL;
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
    return item;
}

/* The message without the first word that is `name`. Empty if there is none. */
static struct str without_name(struct arena *a, const char *message, const char *name)
{
    const size_t n = strlen(name);
    for (const char *p = message; n && (p = strstr(p, name)); p++)
        if ((p == message || p[-1] == ' ') && (p[n] == ' ' || p[n] == ':'))
            return str_of(arena_printf(a, "%.*s%s", (int)(p - message), message, p + n));
    return STR("");
}

const struct json *health_report_merge_notes(const struct health_report *r)
{
    struct arena *a = r->arena;
    struct json *lines = json_new(a, JSON_ARRAY), *groups = json_new(a, JSON_ARRAY);
    struct json *by_text = json_new(a, JSON_OBJECT);
    /* A group is the first message, and the names of the others. */
    for (const struct json *note = json_first(r->notes); note; note = note->next) {
        const bool of_node =
            str_is(json_path_str(note, "object.kind"), "Node") && !json_get(note, "member");
        const char *name = json_path_cstr(note, of_node ? "object.name" : "member");
        const char *message = json_path_cstr(note, "message");
        const struct str text = without_name(a, message, name);
        const struct json *index = text.n ? json_get_str(by_text, text) : NULL;
        if (index) {
            json_append(a, json_at(groups, (uint32_t)json_i64(index, 0)), json_new_cstr(a, name));
            continue;
        }
        json_set_key(a, by_text, text, json_new_i64(a, json_count(groups)));
        json_append(a, json_append(a, groups, json_new(a, JSON_ARRAY)), json_new_cstr(a, message));
    }
    for (const struct json *group = json_first(groups); group; group = group->next) {
        const struct json *first = json_first(group);
        const char *line = json_cstr(first);
        for (const struct json *n = first ? first->next : NULL; n && line; n = n->next)
            line = arena_printf(a, "%s%s%s%s", line, n == first->next ? " (also on " : ", ",
                                json_cstr(n), n->next ? "" : ")");
        json_append(a, lines, json_new_cstr(a, line));
    }
    return lines;
}

const char *health_report_first(const struct health_report *r)
{
    return json_path_cstr(json_first(r->problems), "message");
}
