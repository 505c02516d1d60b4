/*
 * Paths as upstream's RequestInfo reads them (apiserver/pkg/endpoints/request). Segments that name
 * something are decoded one by one, and what decodes to a slash, a dot segment or a NUL is refused,
 * so that no two spellings of a path can mean different objects to different parts of the server.
 */
#include "controlplane/api/request.h"

#define NO_ROUTE "the server could not find the requested resource"

struct path_reader {
    struct arena *arena;
    struct str rest; /* undecoded, from a slash on */
    bool refused;
};

/* The next segment, decoded. {NULL, 0} at the end, which a final slash does not move. */
static struct str take(struct path_reader *r)
{
    if (r->rest.n <= 1)
        return str_make(NULL, 0);
    const char *slash = memchr(r->rest.p + 1, '/', r->rest.n - 1);
    const size_t n = slash ? (size_t)(slash - r->rest.p) : r->rest.n;
    struct str segment = url_decode_segment(r->arena, str_make(r->rest.p + 1, n - 1));
    r->rest = str_make(r->rest.p + n, r->rest.n - n);
    r->refused |= !segment.p;
    return segment;
}

static const char *lower_method(const char *method)
{
    static const struct {
        const char *method, *verb;
    } verbs[] = {{"GET", "get"},         {"HEAD", "get"},       {"POST", "create"},
                 {"PUT", "update"},      {"PATCH", "patch"},    {"DELETE", "delete"},
                 {"OPTIONS", "options"}, {"CONNECT", "connect"}};
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++)
        if (cstr_eq(verbs[i].method, method))
            return verbs[i].verb;
    return "";
}

/* [namespaces/NS/]resource[/name[/subresource[/rest]]]; first: the first of these segments. */
static int parse_resource(struct path_reader *r, struct url *u, struct str first, struct err *err)
{
    u->is_resource = true;
    u->resource = first;
    u->name = take(r);
    u->subresource = take(r);
    bool empty = !u->name.n && u->subresource.p;
    if (str_is(first, "namespaces")) {
        u->ns = u->name;
        if (u->subresource.p && !str_is(u->subresource, "status") && !str_is(u->subresource, "finalize")) {
            u->resource = u->subresource;
            u->name = take(r);
            u->subresource = take(r);
        }
    }
    if (empty || !u->resource.n || (!u->name.n && u->subresource.p))
        return err_set(err, E_BAD_REQUEST, "empty segment in the path");
    if (u->group.n) {
        u->extra_segments = r->rest.n > 1;
        return 0;
    }
    if (str_is(u->subresource, "proxy")) {
        u->proxy_root = str_make(u->path.p, u->path.n - r->rest.n);
        return r->rest.n ? url_path_decode(r->arena, r->rest, &u->rest, err) : 0;
    }
    return r->rest.n > 1 ? err_set(err, E_NOT_FOUND, NO_ROUTE) : 0;
}

/* A subresource cannot be watched. If it were, the permission to watch would open a session. */
static int choose_verb(struct url *u, bool watch_path, struct err *err)
{
    if (watch_path && u->subresource.n)
        return err_set(err, E_NOT_FOUND, NO_ROUTE);
    if (watch_path || (cstr_eq(u->verb, "get") && !u->subresource.n && url_flag(u, "watch")))
        u->verb = "watch";
    else if (cstr_eq(u->verb, "get") && !u->name.n)
        u->verb = "list";
    else if (cstr_eq(u->verb, "delete") && !u->name.n)
        u->verb = "deletecollection";
    return 0;
}

static int parse_path(struct path_reader *r, struct url *u, struct err *err)
{
    struct str root = take(r);
    if (str_is(root, "api") || str_is(root, "apis")) {
        struct str group = str_is(root, "apis") ? take(r) : STR(""), version = take(r), first = take(r);
        bool watch_path = str_is(first, "watch");
        first = watch_path ? take(r) : first;
        if (first.p && (!version.n || (str_is(root, "apis") && !group.n)))
            return err_set(err, E_NOT_FOUND, NO_ROUTE);
        if (first.p) {
            u->group = group;
            u->version = version;
            int rc = parse_resource(r, u, first, err);
            return rc < 0 ? rc : choose_verb(u, watch_path, err);
        }
    }
    while (take(r).p)
        continue;
    if (str_find(u->path, STR("//")) >= 0)
        return err_set(err, E_NOT_FOUND, NO_ROUTE);
    return url_path_decode(r->arena, u->path, &u->path, err);
}

int url_parse(struct arena *a, const char *method, struct str target, struct url *ret,
              struct err *err)
{
    struct url *u = ret;
    struct str query;
    memset(u, 0, sizeof *u);
    u->verb = lower_method(method);
    u->target = arena_str(a, target);
    if (!u->target.p)
        return err_set(err, E_NOMEM, "out of memory");
    url_split(u->target, &u->path, &query);
    if (!u->path.n || u->path.p[0] != '/')
        return err_set(err, E_BAD_REQUEST, "the request target must be a path");
    struct path_reader r = {.arena = a, .rest = u->path};
    int rc = url_query_parse(a, query, &u->query, err);
    if (rc == 0)
        rc = parse_path(&r, u, err);
    struct str *names[] = {&u->group, &u->version, &u->ns, &u->resource, &u->name, &u->subresource, &u->rest};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (!names[i]->p)
            *names[i] = STR("");
    if (r.refused && a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (r.refused)
        return err_set(err, E_BAD_REQUEST, "a path may not contain '.', '..', an encoded slash or an invalid escape");
    return rc;
}

bool resource_connects(const struct schema_resource *res)
{
    return res && (schema_resource_verbs(res) & SCHEMA_CONNECT ||
                   cstr_eq(schema_resource_name(res), "pods/log"));
}

/* Most requests: /api/v1/namespaces/NS/RESOURCE/NAME, or less. */
static bool ends_before_subresource(struct str path)
{
    const struct str prefix = STR("/api/v1/namespaces/");
    if (!str_starts(path, prefix))
        return false;
    struct str rest = str_make(path.p + prefix.n, path.n - prefix.n), segment;
    for (int i = 0; i < 3; i++)
        str_split(&rest, '/', &segment);
    return !rest.p;
}

bool api_target_connects(struct str target)
{
    struct arena a CLEANUP_ARENA;
    struct url u;
    struct err err;
    ptrdiff_t mark = str_find_byte(target, '?');
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (mark >= 0)
        target.n = (size_t)mark;
    if (ends_before_subresource(target) || url_parse(&a, "GET", target, &u, &err) < 0 ||
        !u.subresource.n)
        return false;
    const char *name = arena_printf(&a, STR_FMT "/" STR_FMT, STR_ARG(u.resource), STR_ARG(u.subresource));
    return name && resource_connects(schema_resource_find(u.group, u.version, str_of(name)));
}
