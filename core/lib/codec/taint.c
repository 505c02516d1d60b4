/* See taint.h. */
#include "lib/codec/taint.h"

#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/names.h"

bool taint_tolerates(const struct json *toleration, const struct json *taint)
{
    const char *effect = json_path_cstr(toleration, "effect");
    const char *key = json_path_cstr(toleration, "key");

    if (effect[0] && !cstr_eq(effect, json_path_cstr(taint, "effect")))
        return false;
    if (key[0] && !cstr_eq(key, json_path_cstr(taint, "key")))
        return false;
    if (cstr_eq(json_path_cstr(toleration, "operator"), "Exists"))
        return true;
    /* An empty key needs Exists. */
    return key[0] && cstr_eq(json_path_cstr(toleration, "value"), json_path_cstr(taint, "value"));
}

static const struct json *walk(const struct json *tolerations, const struct json *taint)
{
    const struct json *t = json_first(tolerations);
    while (t && !taint_tolerates(t, taint))
        t = t->next;
    return t;
}

bool taint_tolerated(const struct json *tolerations, const struct json *taint)
{
    return walk(tolerations, taint);
}

enum { SHORT_LIST = 16, WALKS_BEFORE_TABLE = 8, MATCH_BYTES = 512 };

/* value: NULL for any. False: too long for a valid taint. */
static bool match_of(const char *effect, const char *key, const char *value, char to[MATCH_BYTES])
{
    return str_format(to, MATCH_BYTES, "%s %s %s%s", effect, key, value ? "=" : "",
                      value ? value : "");
}

void tolerations_done(struct tolerations *x)
{
    mem_free((void *)x->in_order);
    map_done(&x->by_match, NULL);
    *x = (struct tolerations){.list = x->list};
}

static void build_table(struct tolerations *x)
{
    const struct json **at = x->in_order =
        (const struct json **)mem_calloc(json_count(x->list), sizeof(void *));
    char match[MATCH_BYTES];
    for (const struct json *t = json_first(x->list); t && at; t = t->next, at++) {
        const bool any = cstr_eq(json_path_cstr(t, "operator"), "Exists");
        *at = t;
        if (match_of(json_path_cstr(t, "effect"), json_path_cstr(t, "key"),
                     any ? NULL : json_path_cstr(t, "value"), match) &&
            !map_has(&x->by_match, str_of(match)) &&
            map_set(&x->by_match, str_of(match), (void *)at, NULL) < 0) {
            tolerations_done(x);
            return;
        }
    }
}

const struct json *tolerations_find(struct tolerations *x, const struct json *taint)
{
    if (!x->in_order && json_count(x->list) > SHORT_LIST && ++x->walks > WALKS_BEFORE_TABLE)
        build_table(x);
    if (!x->in_order)
        return walk(x->list, taint);
    const char *key = json_path_cstr(taint, "key"),
               *effects[] = {json_path_cstr(taint, "effect"), ""};
    const char *const forms[][2] = {{key, json_path_cstr(taint, "value")}, {key, NULL}, {"", NULL}};
    const struct json **first = NULL;
    char match[MATCH_BYTES];
    for (size_t i = 0; i < 2 * (sizeof forms / sizeof forms[0]); i++) {
        if (!match_of(effects[i % 2], forms[i / 2][0], forms[i / 2][1], match))
            return walk(x->list, taint);
        const struct json **at = (const struct json **)map_get(&x->by_match, str_of(match));
        if (at && (!first || at < first))
            first = at;
    }
    return first ? *first : NULL;
}

bool taint_parse(struct str text, struct taint_text *ret_taint)
{
    const ptrdiff_t colon = str_find_byte(text, ':');
    if (colon < 0)
        return false;
    struct taint_text t = {.key = str_make(text.p, (size_t)colon),
                           .value = STR(""),
                           .effect = str_make(text.p + colon + 1, text.n - (size_t)colon - 1)};
    const ptrdiff_t equals = str_find_byte(t.key, '=');
    if (equals >= 0) {
        t.value = str_make(text.p + equals + 1, (size_t)(colon - equals) - 1);
        t.key.n = (size_t)equals;
    }
    if (names_qualified(t.key) || names_label_value(t.value) ||
        !(str_is(t.effect, "NoSchedule") || str_is(t.effect, "PreferNoSchedule") ||
          str_is(t.effect, "NoExecute")))
        return false;
    *ret_taint = t;
    return true;
}
