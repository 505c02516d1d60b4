/* See condition.h. */
#include "lib/codec/condition.h"

struct json *condition_list_find(const struct json *list, const char *type)
{
    struct json *c = json_first(list);
    while (c && !str_is(json_path_str(c, "type"), type))
        c = c->next;
    return c;
}

bool condition_list_is_true(const struct json *list, const char *type)
{
    return str_is(json_path_str(condition_list_find(list, type), "status"), "True");
}

struct json *condition_find(const struct json *object, const char *type)
{
    return condition_list_find(json_path(object, "status.conditions"), type);
}

bool condition_is_true(const struct json *object, const char *type)
{
    return condition_list_is_true(json_path(object, "status.conditions"), type);
}

bool condition_is_false(const struct json *object, const char *type)
{
    return str_is(json_path_str(condition_find(object, type), "status"), "False");
}
