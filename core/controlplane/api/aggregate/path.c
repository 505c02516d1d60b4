/* See path.h. */
#include "controlplane/api/aggregate/path.h"

#include <stdlib.h>

#include "lib/codec/percent.h"

#define APIS STR("/apis/")

static struct str skip(struct str s, size_t n)
{
    return str_make(s.p + n, s.n - n);
}

/* Empty at the end, where rest->p becomes NULL. */
static struct str take(struct str *rest)
{
    struct str segment;
    return str_split(rest, '/', &segment) ? segment : STR("");
}

bool aggregate_path_group(struct str path, struct str *ret_group, struct str *ret_version)
{
    if (!str_starts(path, APIS))
        return false;
    struct str rest = skip(path, APIS.n);
    *ret_group = take(&rest);
    *ret_version = take(&rest);
    return ret_group->n && ret_version->n;
}

/* ---- the attributes ---- */

static const char *verb_of(const char *method, const struct url *u)
{
    if (cstr_eq(method, "GET") || cstr_eq(method, "HEAD")) {
        if (u->name.n)
            return "get";
        return url_flag(u, "watch") ? "watch" : "list";
    }
    if (cstr_eq(method, "DELETE"))
        return u->name.n ? "delete" : "deletecollection";
    if (cstr_eq(method, "POST"))
        return "create";
    if (cstr_eq(method, "PUT"))
        return "update";
    return cstr_eq(method, "PATCH") ? "patch" : "";
}

static const char *lower_case(struct arena *a, const char *method)
{
    char *text = arena_strdup(a, method);
    for (char *c = text; c && *c; c++)
        if (*c >= 'A' && *c <= 'Z')
            *c = (char)(*c - 'A' + 'a');
    return text;
}

/* [watch/|proxy/][namespaces/NS/]resource[/name[/subresource[/...]]] */
static int parse_resource(struct arena *a, const char *method, struct str rest, struct url *u,
                          struct err *err)
{
    struct str resource = take(&rest), ns = STR("");
    const bool proxy = str_is(resource, "proxy");
    u->verb_in_path = proxy || str_is(resource, "watch");
    if (u->verb_in_path && !rest.p)
        return err_set(err, E_BAD_REQUEST, "the path names no resource");
    if (u->verb_in_path)
        resource = take(&rest);
    struct str name = take(&rest);
    const bool has_third = rest.p != NULL;
    struct str subresource = take(&rest);
    if (str_is(resource, "namespaces")) {
        ns = name;
        if (has_third && !str_is(subresource, "status") && !str_is(subresource, "finalize")) {
            resource = subresource;
            name = take(&rest);
            subresource = take(&rest);
        }
    }
    if (str_is(ns, ".") || str_is(resource, ".") || str_is(name, ".") || str_is(subresource, "."))
        return err_set(err, E_BAD_REQUEST, "a name in the path may not be '.'");
    u->is_resource = true;
    u->ns = arena_str(a, ns);
    u->resource = arena_str(a, resource);
    u->name = arena_str(a, name);
    u->subresource = proxy ? STR("") : arena_str(a, subresource);
    if (u->verb_in_path)
        u->verb = proxy ? "proxy" : "watch";
    else
        u->verb = verb_of(method, u);
    return 0;
}

static int decode_path(struct arena *a, struct str raw, struct str *ret, struct err *err)
{
    const int rc = percent_decode(a, raw, false, ret);
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "out of memory");
    if (rc < 0 || str_find_byte(*ret, 0) >= 0)
        return err_set(err, E_BAD_REQUEST, "the path has an invalid escape");
    if (str_find(*ret, STR("/../")) >= 0 || str_ends(*ret, STR("/..")))
        return err_set(err, E_BAD_REQUEST, "a path may not contain '..'");
    return 0;
}

int aggregate_path_parse(struct arena *a, const char *method, struct str target, struct url *ret,
                         struct err *err)
{
    const struct str none = STR("");
    struct url u = {.target = target, .aggregated = true};
    struct str raw, query, group, version;
    u.group = u.version = u.ns = u.resource = u.name = u.subresource = u.rest = none;
    url_split(target, &raw, &query);
    int rc = decode_path(a, raw, &u.path, err);
    if (rc < 0 || (rc = url_query_parse(a, query, &u.query, err)) < 0)
        return rc;
    if (!aggregate_path_group(u.path, &group, &version))
        return err_set(err, E_NOT_FOUND, "the path names no API group and version");
    struct str rest = skip(u.path, APIS.n + group.n + 1 + version.n);
    while (str_ends(rest, STR("/")))
        rest.n--;
    if (rest.n) {
        u.group = arena_str(a, group);
        u.version = arena_str(a, version);
        rc = parse_resource(a, method, skip(rest, 1), &u, err);
    } else {
        u.verb = lower_case(a, method);
    }
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        *ret = u;
    return rc;
}

bool aggregate_path_is_long_running(const struct url *u)
{
    static const char *const streams[] = {"attach", "exec", "log", "portforward", "proxy"};
    for (size_t i = 0; i < sizeof streams / sizeof streams[0]; i++)
        if (str_is(u->subresource, streams[i]))
            return true;
    return cstr_eq(u->verb, "watch") || cstr_eq(u->verb, "proxy");
}

/* ---- the target ---- */

struct ordered_param {
    struct url_param param;
    size_t index;
};

static int by_name(const void *left, const void *right)
{
    const struct ordered_param *a = left, *b = right;
    const int order = str_cmp(a->param.name, b->param.name);
    return order ? order : (a->index > b->index) - (a->index < b->index);
}

static void put_form_text(struct buf *out, struct str text)
{
    for (struct str word; str_split(&text, ' ', &word);) {
        url_encode(out, word);
        if (text.p)
            buf_putc(out, '+');
    }
}

const char *aggregate_path_target(struct arena *a, const struct url *u)
{
    CLEANUP_BUF struct buf out = {0};
    const size_t count = u->query.count;
    struct ordered_param *sorted = arena_alloc(a, (count + 1) * sizeof *sorted);
    if (!sorted)
        return NULL;
    for (size_t i = 0; i < count; i++)
        sorted[i] = (struct ordered_param){u->query.params[i], i};
    qsort(sorted, count, sizeof *sorted, by_name);
    buf_init(&out, 3 * u->target.n + count + 16); /* each byte as %XX, and an "=" for each */
    url_path_encode(&out, u->path);
    for (size_t i = 0; i < count; i++) {
        buf_putc(&out, i ? '&' : '?');
        put_form_text(&out, sorted[i].param.name);
        buf_putc(&out, '=');
        put_form_text(&out, sorted[i].param.value);
    }
    a->failed |= out.failed;
    return out.failed ? NULL : arena_str(a, buf_str(&out)).p;
}
