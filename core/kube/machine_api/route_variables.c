/* See route_variables.h. */
#include "kube/machine_api/route_variables.h"

#include <ctype.h>

static const struct row {
    const char *name;
    enum route_variable variable;
    bool in_version_1;
} rows[] = {
    {"scheme", VARIABLE_SCHEME, true},
    {"host", VARIABLE_HOST, true},
    {"http_host", VARIABLE_AUTHORITY, true},
    {"request_uri", VARIABLE_TARGET, true},
    {"escaped_request_uri", VARIABLE_ESCAPED_TARGET, true},
    {"pass_access_scheme", VARIABLE_SCHEME, false},
    {"server_name", VARIABLE_HOST, false},
    {"best_http_host", VARIABLE_AUTHORITY, false},
    {"request_method", VARIABLE_METHOD, false},
    {"uri", VARIABLE_PATH, false},
    {"args", VARIABLE_QUERY, false},
    {"query_string", VARIABLE_QUERY, false},
    {"is_args", VARIABLE_QUERY_MARK, false},
    {"remote_addr", VARIABLE_CLIENT, false},
    {"proxy_add_x_forwarded_for", VARIABLE_CLIENT, false},
    {"http_", VARIABLE_HEADER, false},
    {"cookie_", VARIABLE_COOKIE, false},
    {"arg_", VARIABLE_ARGUMENT, false},
};

struct route_variable_use route_variable_take(struct str *rest)
{
    const bool braces = str_starts(*rest, STR("{"));
    size_t n = braces;
    while (n < rest->n && (isalnum((unsigned char)rest->p[n]) || rest->p[n] == '_'))
        n++;
    const struct str name = str_make(rest->p + braces, n - braces);
    if (braces && (n == rest->n || rest->p[n++] != '}'))
        return (struct route_variable_use){.variable = VARIABLE_UNKNOWN};
    *rest = str_make(rest->p + n, rest->n - n);
    for (const struct row *r = rows; r < rows + sizeof rows / sizeof rows[0]; r++) {
        const struct str known = str_of(r->name);
        if (r->variable < VARIABLE_HEADER ? str_eq(name, known)
                                          : name.n > known.n && str_starts(name, known))
            return (struct route_variable_use){r->variable,
                                               str_make(name.p + known.n, name.n - known.n),
                                               r->in_version_1 && !braces};
    }
    return (struct route_variable_use){.variable = VARIABLE_UNKNOWN};
}
