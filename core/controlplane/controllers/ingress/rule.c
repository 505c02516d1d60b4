/* Compiles one rule of a Gateway API route. Unsupported features are never skipped: requests that
 * match such a rule get status 500. */
#include "controlplane/controllers/ingress/routing.h"
#include "lib/codec/json_lazy.h"
#include "lib/codec/time.h"

enum { HTTP_SILENCE_MS = 300 * 1000, STREAM_SILENCE_MS = 3600 * 1000 };

bool rule_backend(struct job *j, const struct json *reference, const struct variant *v,
                  struct json *backend)
{
    struct verdict problem = reference_check(j, j->object, reference, "Service", "InvalidKind");
    if (j->kind == KIND_GRPC_ROUTE)
        json_set_bool(j->a, backend, "http2", true);
    if (!problem.reason)
        problem = backend_resolve(j, reference_namespace(reference, j->object),
                                  json_path_cstr(reference, "name"), json_get(reference, "port"),
                                  backend);
    if (problem.reason)
        *v->references = problem;
    if (!problem.reason && (v->passthrough || backend_policy_apply(j, reference, v, backend)))
        return true;
    json_remove(backend, "service");
    json_set_i64(j->a, backend, "status", 500);
    return false;
}

/* With filters on any backendRef, each becomes a route of its own among the `choices`. */
static const char *add_backends(struct job *j, struct json *route, const struct json *references,
                                const struct variant *v)
{
    const struct json *common = json_clone(j->a, route);
    const char *why = NULL;
    bool filtered = false;
    JSON_EACH (reference, references)
        filtered |= json_count(json_get(reference, "filters")) > 0;
    JSON_EACH (reference, references) {
        struct json *to = filtered ? json_append(j->a, json_array_at(j->a, route, "choices"),
                                                 json_clone_nodes(j->a, common))
                                   : route;
        struct json *backend = job_append(j, to, "backends");
        job_copy(j, filtered ? to : backend, "weight", json_get(reference, "weight"));
        rule_backend(j, reference, v, backend);
        why = why ? why : filters_add(j, to, json_get(reference, "filters"), v);
    }
    return why;
}

/* A limit of the rule's own, be it 0 for none, takes the place of the one on silence. */
static void add_timeout(struct job *j, struct json *route, const char *member, struct str text)
{
    int64_t ns;
    if (!text.n || duration_parse(text, &ns, NULL) < 0)
        return;
    json_set_i64(j->a, route, member, ns / 1000000);
    json_set_i64(j->a, route, "readMs", INT32_MAX);
    json_set_i64(j->a, route, "sendMs", INT32_MAX);
    json_set_i64(j->a, route, "idleMs", INT32_MAX);
}

static const char *add_action(struct job *j, struct json *route, const struct json *rule,
                              const struct variant *v)
{
    const int64_t silence_ms = j->kind == KIND_HTTP_ROUTE ? HTTP_SILENCE_MS : STREAM_SILENCE_MS;
    json_set_i64(j->a, route, "readMs", silence_ms);
    json_set_i64(j->a, route, "sendMs", silence_ms);
    json_set_i64(j->a, route, "idleMs", STREAM_SILENCE_MS);
    add_timeout(j, route, "totalMs", json_path_str(rule, "timeouts.request"));
    add_timeout(j, route, "attemptMs", json_path_str(rule, "timeouts.backendRequest"));
    const char *why = filters_add(j, route, json_get(rule, "filters"), v),
               *of_backends = add_backends(j, route, json_get(rule, "backendRefs"), v);
    if (json_get(route, "requestRedirect") &&
        (json_get(route, "urlRewrite") || json_count(json_get(rule, "backendRefs"))))
        return "a redirect can have neither a rewrite nor backendRefs";
    if (json_get(rule, "retry") || json_get(rule, "sessionPersistence"))
        return "retry and sessionPersistence are not supported";
    return why ? why : of_backends;
}

/* Expressions match the whole text. */
static const char *set_pattern(struct job *j, struct json *in, const char *member,
                               const char *pattern)
{
    const char *whole = job_text(j, "(?s)^(?:%s)$", pattern);
    json_set_cstr(j->a, in, member, whole);
    return regex_problem(j, whole);
}

static bool replaces_prefix(const struct json *route)
{
    JSON_EACH (choice, json_get(route, "choices"))
        if (replaces_prefix(choice))
            return true;
    return json_path(route, "urlRewrite.path.replacePrefixMatch") ||
           json_path(route, "requestRedirect.path.replacePrefixMatch");
}

static const char *set_path(struct job *j, struct json *route, enum route_path type,
                            const char *path)
{
    json_set_i64(j->a, route, "pathType", type);
    if (type != ROUTE_PREFIX && replaces_prefix(route))
        return "ReplacePrefixMatch needs a PathPrefix";
    if (type == ROUTE_REGEX)
        return set_pattern(j, route, "path", path);
    json_set_cstr(j->a, route, "path", path);
    return *path == '/' ? NULL : "a path must begin with /";
}

static bool is_regex(const struct json *match)
{
    return str_is(json_path_str(match, "type"), "RegularExpression");
}

static const char *match_path(struct job *j, struct json *route, const struct json *path)
{
    struct str value = path ? json_path_str(path, "value") : STR("/");
    json_set_i64(j->a, route, "length", (int64_t)value.n);
    return set_path(j, route,
                    is_regex(path)                                 ? ROUTE_REGEX
                    : str_is(json_path_str(path, "type"), "Exact") ? ROUTE_EXACT
                                                                   : ROUTE_PREFIX,
                    value.p);
}

/* The longer service goes first, then the longer method. */
static const char *match_call(struct job *j, struct json *route, const struct json *call)
{
    struct str service = json_path_str(call, "service"), method = json_path_str(call, "method");
    json_set_i64(j->a, route, "length", (int64_t)(service.n << 16 | method.n));
    if (is_regex(call) || (method.n && !service.n))
        return set_path(j, route, ROUTE_REGEX,
                        job_text(j, "/(?:%s)/(?:%s)", service.n ? service.p : "[^/]+",
                                 method.n ? method.p : "[^/]+"));
    return set_path(j, route, method.n ? ROUTE_EXACT : ROUTE_PREFIX,
                    job_text(j, "/%s/%s", service.p, method.p));
}

static const char *add_match(struct job *j, const struct json *action, const struct json *match)
{
    static const char *const lists[] = {"headers", "queryParams"};
    struct json *route = json_alias_members(j->a, action);
    const char *why = j->kind == KIND_GRPC_ROUTE ? match_call(j, route, json_get(match, "method"))
                                                 : match_path(j, route, json_get(match, "path"));
    if (j->kind == KIND_HTTP_ROUTE)
        job_copy(j, route, "method", json_get(match, "method"));
    if (j->kind == KIND_TLS_ROUTE) /* beside a certificate for the same host, age decides */
        json_set_i64(j->a, route, "length", 0);
    for (size_t i = 0; i < 2; i++) {
        job_copy(j, route, lists[i], json_get(match, lists[i]));
        for (struct json *c = json_first(json_get(route, lists[i])); c && !why; c = c->next)
            why = is_regex(c) ? set_pattern(j, c, "value", json_path_cstr(c, "value")) : NULL;
    }
    if (!why)
        json_append(j->a, json_array_at(j->a, j->set, "routes"), route);
    return why;
}

const char *rule_compile(struct job *j, const struct json *rule, const struct variant *v)
{
    struct json *action = json_new(j->a, JSON_OBJECT);
    const char *unsupported = add_action(j, action, rule, v);
    if (!unsupported)
        unsupported = rule_foreign_restriction(j, rule, action);
    const char *why = unsupported;
    JSON_EACH (member, v->base)
        json_set(j->a, action, member->key.p, json_alias(j->a, member));
    const struct json *match = json_first(json_get(rule, "matches"));
    do {
        const char *wrong = add_match(j, unsupported ? v->base : action, match);
        why = why ? why : wrong;
    } while (match && (match = match->next));
    return why;
}
