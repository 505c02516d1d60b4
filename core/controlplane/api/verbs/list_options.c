/* What ?resourceVersion= and its companions may say together, of lists and of watches. */
#include "controlplane/api/field.h"
#include "controlplane/api/request.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"

static int fail_options(struct api_request *r, const struct field_errors *errors)
{
    struct arena *a = &r->arena;
    struct buf text CLEANUP_BUF;
    struct json *details = json_new(a, JSON_OBJECT);
    buf_init(&text, LIMIT_BODY_BYTES);
    json_set_cstr(a, details, "group", "meta.k8s.io");
    json_set_cstr(a, details, "kind", "ListOptions");
    struct json *causes = json_array_at(a, details, "causes");
    for (const struct field_error *e = errors->first; e; e = e->next) {
        struct json *cause = json_new(a, JSON_OBJECT);
        json_set_cstr(a, cause, "reason", e->reason);
        json_set_cstr(a, cause, "message", e->message);
        json_set_cstr(a, cause, "field", e->field);
        json_append(a, causes, cause);
        buf_printf(&text, "%s%s: %s", e == errors->first ? "" : ", ", e->field, e->message);
    }
    bool many = errors->count > 1;
    return fail_status(r, 422, "Invalid", details, "ListOptions.meta.k8s.io \"\" is invalid: %s%s%s", many ? "[" : "",
                       buf_cstr(&text), many ? "]" : "");
}

static void check_list(struct api_request *r, struct field_errors *e, const struct field *match_at, struct str match)
{
    static const char *const allowed[] = {"Exact", "NotOlderThan", "", NULL};
    struct str version = url_param(&r->url, "resourceVersion");
    if (match.n && !version.n)
        field_forbidden(e, match_at, "resourceVersionMatch is forbidden unless resourceVersion is provided");
    if (match.n && url_param(&r->url, "continue").n)
        field_forbidden(e, match_at, "resourceVersionMatch is forbidden when continue is provided");
    if (match.n && !str_is(match, "Exact") && !str_is(match, "NotOlderThan"))
        field_unsupported(e, match_at, match, allowed);
    if (str_is(match, "Exact") && str_is(version, "0"))
        field_forbidden(e, match_at, "resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\"");
    if (url_param(&r->url, "sendInitialEvents").p)
        field_forbidden(e, FIELD(NULL, "sendInitialEvents"), "sendInitialEvents is forbidden for list");
}

static void check_watch(struct api_request *r, struct field_errors *e, const struct field *match_at, struct str match)
{
    static const char *const allowed[] = {"NotOlderThan", NULL};
    bool initial = url_param(&r->url, "sendInitialEvents").p != NULL;
    if (initial && !str_is(match, "NotOlderThan"))
        field_forbidden(e, match_at, "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan");
    if (match.n && !initial)
        field_forbidden(e, match_at, "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided");
    if (match.n && !str_is(match, "NotOlderThan"))
        field_unsupported(e, match_at, match, allowed);
    if (match.n && url_param(&r->url, "continue").n)
        field_forbidden(e, match_at, "resourceVersionMatch is forbidden when continue is provided");
}

int options_number(struct api_request *r, const char *name, int64_t *value)
{
    struct err err = {0};
    return url_query_int(&r->url.query, name, value, &err) < 0 ? fail_bad_request(r, "%s", err.text) : 0;
}

static int fail_future(struct api_request *r, int64_t wanted)
{
    struct json *d = json_new(&r->arena, JSON_OBJECT), *cause = json_new(&r->arena, JSON_OBJECT);
    json_set_cstr(&r->arena, cause, "reason", "ResourceVersionTooLarge");
    json_set_cstr(&r->arena, cause, "message", "Too large resource version");
    json_append(&r->arena, json_array_at(&r->arena, d, "causes"), cause);
    json_set_i64(&r->arena, d, "retryAfterSeconds", 1);
    return fail_status(r, 504, "Timeout", d, "Too large resource version: %lld, current: %lld",
                       (long long)wanted, (long long)store_revision(r->api->store));
}

int options_revision(struct api_request *r, int64_t *ret)
{
    struct str text = url_param(&r->url, "resourceVersion");
    int64_t revision = 0;
    if (text.n && (str_to_i64(text, &revision) < 0 || revision < 0))
        return fail_bad_request(r, "invalid resource version \"" STR_FMT "\"", STR_ARG(text));
    if (revision > store_revision(r->api->store))
        return fail_future(r, revision);
    *ret = revision;
    return 0;
}

int list_options_check(struct api_request *r, bool watch)
{
    int64_t seconds;
    struct field_errors errors = {.arena = &r->arena};
    const struct field *match_at = FIELD(NULL, "resourceVersionMatch");
    (watch ? check_watch : check_list)(r, &errors, match_at, url_param(&r->url, "resourceVersionMatch"));
    return errors.count ? fail_options(r, &errors) : options_number(r, "timeoutSeconds", &seconds);
}
