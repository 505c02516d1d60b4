/* See crash.h. */
#include "controlplane/quarantine/crash.h"

#include <stddef.h>

#include "controlplane/api/object.h"
#include "lib/base/str_buffer.h"

#define TEXT(member) {#member, offsetof(struct crash, member), sizeof((struct crash *)0)->member}

static const struct text {
    const char *name;
    size_t offset, size;
} texts[] = {TEXT(release), TEXT(component), TEXT(cause),     TEXT(index),
             TEXT(key),     TEXT(resource),  TEXT(namespace), TEXT(name)};

enum { TEXTS = sizeof texts / sizeof texts[0] };

static const char *plural_of(const struct crash *c)
{
    const char *slash = strrchr(c->resource, '/');
    return slash ? slash + 1 : c->resource;
}

void crash_describe(const struct crash *c, char ret_text[CRASH_DESCRIPTION_BYTES])
{
    const size_t size = CRASH_DESCRIPTION_BYTES;
    str_shorten_format(ret_text, size, "%s %s %s",
                       cstr_eq(c->component, "scheduler") ? "the" : "controller", c->component,
                       c->cause);
    if (c->index[0])
        str_shorten_append(ret_text, size, " in index \"%s\"", c->index);
    if (c->name[0])
        str_shorten_append(ret_text, size, " on %s %s%s%s", plural_of(c), c->namespace,
                           c->namespace[0] ? "/" : "", c->name);
    else if (c->key[0])
        str_shorten_append(ret_text, size, " on %s", c->key);
}

struct str crash_store_key(const struct crash *c, struct arena *a)
{
    const struct str prefix = STR("/apis/");
    const char *rest = str_starts(str_of(c->resource), prefix) ? c->resource + prefix.n : "";
    const char *group = c->name[0] ? arena_strndup(a, rest, strcspn(rest, "/")) : NULL;
    return group ? object_key_of(a, group, plural_of(c), str_of(c->namespace), str_of(c->name))
                 : STR("");
}

bool crash_is_valid(const struct crash *c)
{
    for (const struct text *t = texts; t < texts + TEXTS; t++)
        if (!memchr((const char *)c + t->offset, 0, t->size))
            return false;
    return c->component[0] && c->time_us >= 0;
}

struct json *crash_to_json(const struct crash *c, struct arena *a)
{
    struct json *j = json_new(a, JSON_OBJECT);
    for (const struct text *t = texts; t < texts + TEXTS; t++)
        if (((const char *)c)[t->offset])
            json_set_cstr(a, j, t->name, (const char *)c + t->offset);
    json_set_i64(a, j, "revision", c->revision);
    json_set_i64(a, j, "unixMicroseconds", c->time_us);
    return j;
}

bool crash_from_json(const struct json *j, struct crash *ret_crash)
{
    struct crash c = {.revision = json_path_i64(j, "revision", 0),
                      .time_us = json_path_i64(j, "unixMicroseconds", 0)};
    for (const struct text *t = texts; t < texts + TEXTS; t++)
        if (!str_copy((char *)&c + t->offset, t->size, json_path_str(j, t->name)))
            return false;
    if (!crash_is_valid(&c))
        return false;
    *ret_crash = c;
    return true;
}
