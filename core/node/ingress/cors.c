/* CORS handling on behalf of the backend. Source: the Fetch standard, "CORS protocol". */
#include "node/ingress/ingress_int.h"

/* A star stands for labels of the host: one, or with any_depth more. */
static bool covers(struct str pattern, struct str origin, bool any_depth)
{
    struct str before;
    if (!str_split(&pattern, '*', &before) || !pattern.p)
        return str_eq_nocase(before, origin);
    if (origin.n <= before.n + pattern.n || !str_starts(origin, before) ||
        !str_ends(origin, pattern))
        return false;
    for (size_t i = before.n; i < origin.n - pattern.n; i++)
        if (strchr(any_depth ? "/:@?#" : "/:@?#.", origin.p[i]))
            return false;
    return true;
}

static struct str allowed_origin(const struct route *r, struct str origin)
{
    for (const struct json *j = json_first(json_get(r->cors, "origins")); j; j = j->next) {
        if (str_is(json_str(j), "*"))
            return json_path_bool(r->cors, "reflect", false) ? origin : STR("*");
        if (origin.n && covers(json_str(j), origin, r->any_depth))
            return origin;
    }
    return STR("");
}

/* Browsers take no star beside credentials, so it becomes what was asked for. */
static struct str granted(const struct json *cors, const char *member, struct str asked)
{
    const struct str value = json_path_str(cors, member);
    return str_is(value, "*") ? asked : value;
}

int cors_decide(struct exchange *x, const struct http_head *head)
{
    const struct json *cors = x->route->cors;
    const struct str origin = allowed_origin(x->route, http_header_get(head, "origin")),
                     method = http_header_get(head, "access-control-request-method");
    const bool preflight = method.n && cstr_eq(x->method, "OPTIONS");
    forward_to_client(x, STR("vary"), STR("Origin"));
    if (origin.n) {
        forward_to_client(x, STR("access-control-allow-origin"), origin);
        forward_to_client(x, STR("access-control-expose-headers"), json_path_str(cors, "expose"));
        if (json_path_bool(cors, "credentials", false))
            forward_to_client(x, STR("access-control-allow-credentials"), STR("true"));
    }
    if (origin.n && preflight) {
        forward_to_client(x, STR("access-control-allow-methods"), granted(cors, "methods", method));
        forward_to_client(
            x, STR("access-control-allow-headers"),
            granted(cors, "headers", http_header_get(head, "access-control-request-headers")));
        forward_to_client(x, STR("access-control-max-age"), json_path_str(cors, "maxAge"));
    }
    return preflight ? 204 : 0;
}
