/*
 * Options of writes, in the query or in the body of a DELETE, checked as upstream does
 * (apimachinery/pkg/apis/meta/v1/validation): an option that is not understood refuses the request, so that
 * nothing is written that was to be tried only.
 */
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"

enum { MANAGER_MOST = 128 };

static const char *options_kind(const struct api_request *r)
{
    static const char *const kinds[][2] = {
        {"create", "CreateOptions"}, {"update", "UpdateOptions"}, {"patch", "PatchOptions"}};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
        if (cstr_eq(r->url.verb, kinds[i][0]))
            return kinds[i][1];
    return "DeleteOptions";
}

int fail_option(struct api_request *r, const char *field, const char *reason, const char *message)
{
    struct arena *a = &r->arena;
    const char *kind = options_kind(r);
    struct json *details = json_new(a, JSON_OBJECT), *cause = json_new(a, JSON_OBJECT);
    if (!message)
        return fail_memory(r);
    json_set_cstr(a, cause, "reason", reason);
    json_set_cstr(a, cause, "message", message);
    json_set_cstr(a, cause, "field", field);
    json_set_cstr(a, details, "group", "meta.k8s.io");
    json_set_cstr(a, details, "kind", kind);
    json_append(a, json_array_at(a, details, "causes"), cause);
    return fail_status(r, 422, "Invalid", details, "%s.meta.k8s.io \"\" is invalid: %s: %s", kind,
                       field, message);
}

static int fail_unsupported(struct api_request *r, const char *field, const struct json *value,
                            const char *supported)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, 4000);
    buf_puts(&text, "Unsupported value: ");
    json_write(&text, value);
    buf_printf(&text, ": supported values: %s", supported);
    return fail_option(r, field, "FieldValueNotSupported",
                       text.failed ? "Unsupported value" : arena_strdup(&r->arena, buf_cstr(&text)));
}

int options_take_dry_run(struct api_request *r, const struct json *values)
{
    for (const struct json *m = json_first(values); m; m = m->next)
        if (!str_is(json_str(m), "All"))
            return fail_unsupported(r, "dryRun", values, "\"All\"");
    r->dry_run = r->dry_run || json_count(values);
    return 0;
}

int options_check_propagation(struct api_request *r, struct str policy)
{
    if (str_is(policy, "Orphan") || str_is(policy, "Background") || str_is(policy, "Foreground"))
        return 0;
    return fail_unsupported(r, "propagationPolicy", json_new_str(&r->arena, policy),
                            "\"Foreground\", \"Background\", \"Orphan\", \"nil\"");
}

int options_check_query(struct api_request *r)
{
    struct json *dry = json_new(&r->arena, JSON_ARRAY);
    struct str mode = url_param(&r->url, "fieldValidation");
    for (size_t i = 0; i < r->url.query.count; i++)
        if (str_is(r->url.query.params[i].name, "dryRun"))
            json_append(&r->arena, dry, json_new_str(&r->arena, r->url.query.params[i].value));
    if (r->arena.failed)
        return fail_memory(r);
    if (r->url.query.dropped) /* it may have been a selector, or dryRun */
        return fail_bad_request(r, URL_QUERY_DROPPED);
    if (mode.n && !cstr_eq(options_kind(r), "DeleteOptions") && !str_is(mode, "Ignore") &&
        !str_is(mode, "Warn") && !str_is(mode, "Strict"))
        return fail_unsupported(r, "fieldValidation", json_new_str(&r->arena, mode),
                                "\"\", \"Ignore\", \"Strict\", \"Warn\"");
    return options_take_dry_run(r, dry);
}

static bool printable(struct str s)
{
    for (size_t i = 0; i < s.n; i++)
        if ((unsigned char)s.p[i] < 0x20 || s.p[i] == 0x7f)
            return false;
    return true;
}

static int check_manager(struct api_request *r, struct str manager)
{
    CLEANUP_BUF struct buf quoted;
    buf_init(&quoted, 2000);
    if (manager.n > MANAGER_MOST)
        return fail_option(r, "fieldManager", "FieldValueTooLong",
                                 "Too long: may not be more than 128 bytes");
    if (printable(manager))
        return 0;
    json_write_string(&quoted, manager);
    const char *text =
        arena_printf(&r->arena, "Invalid value: %s: should only contain printable characters",
                     buf_cstr(&quoted));
    return text ? fail_option(r, "fieldManager", "FieldValueInvalid", text) : fail_memory(r);
}

int manager_check_options(struct api_request *r, bool applying)
{
    struct str manager = url_param(&r->url, "fieldManager"), force = url_param(&r->url, "force");
    if (applying && !manager.n)
        return fail_option(r, "fieldManager", "FieldValueRequired",
                           "Required value: is required for apply patch");
    if (!applying && cstr_eq(r->url.verb, "patch") && force.p)
        return fail_option(r, "force", "FieldValueForbidden",
                           "Forbidden: may not be specified for non-apply patch");
    return check_manager(r, manager);
}
