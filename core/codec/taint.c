/* See taint.h. */
#include "codec/taint.h"

#include "codec/names.h"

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

bool taint_tolerated(const struct json *tolerations, const struct json *taint)
{
    for (struct json *t = json_first(tolerations); t; t = t->next)
        if (taint_tolerates(t, taint))
            return true;
    return false;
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
