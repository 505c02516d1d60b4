/* See status_cause.h. */
#include "lib/codec/status_cause.h"

struct json *status_cause_details(struct arena *a, const char *reason, const char *message)
{
    struct json *details = json_new(a, JSON_OBJECT), *cause = json_new(a, JSON_OBJECT);
    json_set_cstr(a, cause, "reason", reason);
    json_set_cstr(a, cause, "message", message);
    json_append(a, json_array_at(a, details, "causes"), cause);
    return details;
}

const struct json *status_cause_find(struct arena *a, struct str status_text, const char *reason)
{
    struct json *status;
    if (json_parse(a, status_text, NULL, &status, NULL) < 0)
        return NULL;
    const struct json *cause = json_first(json_path(status, "details.causes"));
    while (cause && !str_is(json_path_str(cause, "reason"), reason))
        cause = cause->next;
    return cause;
}
