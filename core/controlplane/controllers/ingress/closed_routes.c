/* Routes that return 503 in place of a restriction. Without them its requests would fall through
 * to another route of the host, which often has the same backend. */
#include <ctype.h>

#include "controlplane/controllers/ingress/restriction.h"
#include "controlplane/controllers/ingress/routing.h"

#define REGEX_SYNTAX "\\.+*?()|[]{}^$"

bool nginx_is_restricted(const struct nginx *n)
{
    return n->closed || json_get(n->route, "allow") || json_get(n->route, "deny") ||
           json_get(n->route, "users") || json_get(n->route, "inquiry");
}

static struct json *closed_route(struct job *j, struct json *set, enum route_path type,
                                 const char *path, int64_t length)
{
    struct json *route = job_append(j, set, "routes");
    json_set_i64(j->a, json_object_at(j->a, route, "answer"), "status", 503);
    json_set_i64(j->a, route, "pathType", type);
    json_set_cstr(j->a, route, "path", path);
    json_set_i64(j->a, route, "length", length);
    return route;
}

static bool has_outer_alternative(const char *pattern)
{
    int depth = 0;
    for (const char *p = pattern; *p; p++) {
        if (*p == '|' && depth <= 0)
            return true;
        depth += (*p == '(') - (*p == ')');
        p += *p == '\\' && p[1];
    }
    return false;
}

/* An expression for the text that every match of the pattern starts with, in any dialect. */
static const char *literal_start(struct job *j, const char *pattern)
{
    const char *p = pattern + (str_starts(str_of(pattern), STR("/~")) ? 2 : 0); /* Kong's mark */
    size_t n = 0, last = 0;
    p += *p == '^';
    while (p[n] &&
           (!strchr(REGEX_SYNTAX, p[n]) || (p[n] == '\\' && ispunct((unsigned char)p[n + 1])))) {
        last = n;
        n += p[n] == '\\' ? 2 : 1;
    }
    /* A star or a brace after a slash is a glob or a template, which does not repeat the slash. */
    if (n && p[n] && strchr("*?{", p[n]) && (p[n] == '?' || p[last] != '/'))
        n = last;
    return job_text(j, "(?is)^%.*s", has_outer_alternative(p) ? 0 : (int)n, p);
}

static bool looks_like_pattern(const char *path)
{
    return strpbrk(path, "*([{|?\\") || strstr(path, ".+") || str_ends(str_of(path), STR("$")) ||
           str_starts(str_of(path), STR("/~/"));
}

struct json *closed_route_for_path(struct job *j, const struct nginx *n, const char *path,
                                   enum route_path type, bool invalid)
{
    const char *pattern = NULL;
    if (!nginx_is_restricted(n) || type == ROUTE_EXACT || (type == ROUTE_REGEX && !invalid))
        return NULL;
    if (invalid || n->foreign_patterns || looks_like_pattern(path)) {
        pattern = literal_start(j, path);
        job_problem(j, job_text(j,
                                "Path %s cannot be matched as a pattern and the Ingress restricts "
                                "access, so requests that it may cover get 503: use pathType "
                                "Prefix, or use-regex with RE2 syntax",
                                path));
    } else if ((n->regex || n->target.n) && path[1]) { /* ingress-nginx then ignores case */
        pattern = job_text(j, "(?is)^%.*s(?:/|$)",
                           (int)strlen(path) - str_ends(str_of(path), STR("/")), path);
    }
    if (!pattern)
        return NULL;
    return closed_route(j, j->set, ROUTE_REGEX, regex_problem(j, pattern) ? "^" : pattern,
                        (int64_t)strlen(path));
}

/* Ranked as in nginx, where only a plain prefix yields to a longer path. */
struct json *closed_route_for_location(struct job *j, const struct json *location)
{
    const struct str modifier = json_path_str(location, "modifier"),
                     path = json_path_str(location, "path");
    if (!str_starts(modifier, STR("~")))
        return closed_route(j, j->set, str_is(modifier, "=") ? ROUTE_EXACT : ROUTE_BEGINNING,
                            path.p, modifier.n ? INT32_MAX : (int64_t)path.n + 1);
    const char *pattern = job_text(j, "(?%ss)%s", str_is(modifier, "~*") ? "i" : "", path.p);
    if (regex_problem(j, pattern))
        pattern = *path.p == '^' ? literal_start(j, path.p) : "^";
    return closed_route(j, j->set, ROUTE_REGEX, regex_problem(j, pattern) ? "^" : pattern,
                        INT32_MAX);
}

struct json *closed_route_for_host(struct job *j, struct json *set)
{
    struct json *route = closed_route(j, set, ROUTE_BEGINNING, "/", INT32_MAX);
    json_set_bool(j->a, route, "wholeHost", true);
    return route;
}

void route_require_https(struct job *j, struct json *route, int64_t port, const char *annotation)
{
    json_set_bool(j->a, route, "alwaysSecure", true);
    json_set_i64(j->a, route, "securePort", port ? port : HTTPS_PORT);
    job_problem(
        j,
        job_text(
            j,
            "%s belongs to another controller, so plain HTTP is redirected to HTTPS in its place",
            annotation));
}

struct restricting_annotations job_restrictions(struct job *j, const struct json *object)
{
    bool new;
    struct restricting_annotations *found =
        job_memo(j, job_text(j, "restrictions %p", (const void *)object), sizeof *found, &new);
    if (found && new)
        *found = restricting_annotations(j->a, object);
    return found ? *found : (struct restricting_annotations){0};
}

static const char *apply_restrictions(struct job *j, const struct json *object, struct json *route)
{
    const struct restricting_annotations found = job_restrictions(j, object);
    if (found.https_only && (j->kind == KIND_HTTP_ROUTE || j->kind == KIND_GRPC_ROUTE))
        route_require_https(j, route, HTTPS_PORT, found.https_only);
    return found.closes ? job_text(j,
                                   "%s of %s %s belongs to another controller and may restrict "
                                   "access: replace or remove it",
                                   found.closes, json_path_cstr(object, "kind"),
                                   json_path_cstr(object, "metadata.name"))
                        : NULL;
}

const char *rule_foreign_restriction(struct job *j, const struct json *rule, struct json *route)
{
    const char *why = apply_restrictions(j, j->object, route);
    JSON_EACH (reference, json_get(rule, "backendRefs"))
        if (!why && !reference_check(j, j->object, reference, "Service", "InvalidKind").reason)
            why = apply_restrictions(j,
                                     job_view(j, KIND_SERVICE,
                                              reference_namespace(reference, j->object),
                                              json_path_cstr(reference, "name")),
                                     route);
    return why;
}

bool ingress_backend_is_restricted(struct job *j, const struct json *backend)
{
    const char *name = json_path_cstr(backend, "service.name");
    const struct str action =
        job_annotation(j, job_text(j, "alb.ingress.kubernetes.io/actions.%s", name));
    bool new, *restricted = job_memo(j, job_text(j, "restricted %s", name), sizeof(bool), &new);
    if (restricted && new)
        *restricted = matches_any(action, "*fixed-response*") ||
                      job_restrictions(j, job_view(j, KIND_SERVICE, j->namespace, name)).closes;
    return !restricted || *restricted;
}
