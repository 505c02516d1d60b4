/* Expands the variables of kube/machine_api/route_variables.h with the values of a request. */
#include "kube/machine_api/route_variables.h"
#include "node/ingress/ingress_int.h"
#include "node/ingress/target.h"

/* From a list of NAME=VALUE. */
static struct str pair_value(struct str list, char separator, struct str wanted)
{
    struct str pair, name;
    while (str_split(&list, separator, &pair))
        if (str_split(&pair, '=', &name) && pair.p && str_eq_nocase(str_trim(name), wanted))
            return pair;
    return STR("");
}

static struct str header_value(struct exchange *x, struct route_variable_use use, bool in_url)
{
    const bool cookie = use.variable == VARIABLE_COOKIE;
    struct str value =
        fields_get(&x->arena, x->headers.at, x->headers.count, cookie ? STR("cookie") : use.name);
    if (cookie)
        value = pair_value(value, ';', use.name);
    return in_url ? target_escape(&x->arena, value, true) : value;
}

static struct str value_of(struct exchange *x, struct route_variable_use use, bool in_url)
{
    switch (use.variable) {
    case VARIABLE_SCHEME:
        return x->secure ? STR("https") : STR("http");
    case VARIABLE_HOST:
        return x->host;
    case VARIABLE_AUTHORITY:
        return x->authority;
    case VARIABLE_TARGET:
        return forward_target(x);
    case VARIABLE_ESCAPED_TARGET:
        return target_escape(&x->arena, forward_target(x), true);
    case VARIABLE_METHOD:
        return str_of(x->method);
    case VARIABLE_PATH:
        return target_escape(&x->arena, x->path, in_url);
    case VARIABLE_QUERY:
        return x->query;
    case VARIABLE_QUERY_MARK:
        return x->query.n ? STR("?") : STR("");
    case VARIABLE_CLIENT:
        return str_of(x->client_text);
    case VARIABLE_HEADER:
    case VARIABLE_COOKIE:
        return header_value(x, use, in_url);
    case VARIABLE_ARGUMENT:
        return pair_value(x->query, '&', use.name);
    default:
        return STR("");
    }
}

static struct str expand(struct exchange *x, struct str text, bool in_url)
{
    struct buf out CLEANUP_BUF = {0};
    struct str literal;
    buf_init(&out, x->arena.cap_bytes);
    while (!out.failed && str_split(&text, '$', &literal)) {
        buf_append_str(&out, literal);
        const struct str value = text.p ? value_of(x, route_variable_take(&text), in_url) : text;
        if (value.n)
            buf_append_str(&out, value);
    }
    x->arena.failed |= out.failed;
    return arena_str(&x->arena, buf_str(&out));
}

struct str variables_expand_url(struct exchange *x, struct str text)
{
    return expand(x, text, true);
}

struct str variables_expand_header(struct exchange *x, struct str text)
{
    return expand(x, text, false);
}
