/* The variables in the texts of a route set (route_set.h). They are spelled as in nginx: $name or
 * ${name}. */
#ifndef CLIENT_ROUTE_VARIABLES_H
#define CLIENT_ROUTE_VARIABLES_H

#include "lib/base/str.h"

enum route_variable {
    VARIABLE_SCHEME,
    VARIABLE_HOST,
    VARIABLE_AUTHORITY,
    VARIABLE_TARGET,
    VARIABLE_ESCAPED_TARGET,
    VARIABLE_METHOD,
    VARIABLE_PATH,
    VARIABLE_QUERY,
    VARIABLE_QUERY_MARK,
    VARIABLE_CLIENT,
    VARIABLE_HEADER, /* this one and the next two take a name */
    VARIABLE_COOKIE,
    VARIABLE_ARGUMENT,
    VARIABLE_UNKNOWN,
};

struct route_variable_use {
    enum route_variable variable;
    struct str name;   /* of the header, cookie or argument */
    bool in_version_1; /* proxies below ROUTE_SET_VERSION 2 expand it too */
};

/* Takes a variable from the front of *rest, which follows a "$". */
struct route_variable_use route_variable_take(struct str *rest);

#endif
