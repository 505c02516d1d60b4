/* Compiles the filters of a rule, and then those of one of its backendRefs. Where both have the
 * same filter, the backend's header changes follow the rule's, and its other settings replace them.
 */
#include "controlplane/controllers/ingress/routing.h"

static bool is_well_spelled(const struct json *filter)
{
    bool good = is_visible(json_path_str(filter, "hostname"));
    JSON_EACH (member, json_get(filter, "path"))
        good &= is_visible(json_str(member));
    JSON_EACH (list, filter)
        JSON_EACH (header, str_is(list->key, "set") || str_is(list->key, "add") ? list : NULL)
            good &= is_token(json_path_str(header, "name")) &&
                    is_field_value(json_path_str(header, "value"));
    return good;
}

static const char *add_cors(struct job *j, struct json *route, const struct json *settings)
{
    static const char *const lists[][2] = {
        {"allowMethods", "methods"}, {"allowHeaders", "headers"}, {"exposeHeaders", "expose"}};
    struct json *cors = json_set(j->a, route, "cors", json_new(j->a, JSON_OBJECT));
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        struct json *names = json_new(j->a, JSON_OBJECT);
        JSON_EACH (name, json_get(settings, lists[i][0])) {
            if (!is_token(json_str(name)))
                return "cors has a character that is invalid in HTTP";
            json_set_bool(j->a, names, json_cstr(name), true);
        }
        json_set_str(j->a, cors, lists[i][1], names_joined(j, names, ", "));
    }
    job_copy(j, cors, "origins", json_get(settings, "allowOrigins"));
    job_copy(j, cors, "credentials", json_get(settings, "allowCredentials"));
    job_copy(j, cors, "reflect", json_get(settings, "allowCredentials"));
    json_set_cstr(j->a, cors, "maxAge", job_text(j, "%ld", json_path_i64(settings, "maxAge", 5)));
    return NULL;
}

/* A mirror whose backend is not resolved is left out, and the rule is served. */
static const char *add_mirror(struct job *j, struct json *route, const struct json *settings,
                              const struct variant *v)
{
    const struct json *fraction = json_get(settings, "fraction");
    const int64_t numerator =
                      json_path_i64(fraction, "numerator", json_path_i64(settings, "percent", 100)),
                  denominator = json_path_i64(fraction, "denominator", 100);
    struct json *mirror = json_new(j->a, JSON_OBJECT);
    if ((fraction && json_get(settings, "percent")) || numerator < 0 || numerator > denominator ||
        denominator < 1 || denominator > INT32_MAX)
        return "a mirror takes either percent or fraction, for at most all requests";
    if (!rule_backend(j, json_get(settings, "backendRef"), v, mirror))
        return NULL;
    json_set_i64(j->a, mirror, "weight", numerator);
    json_set_i64(j->a, mirror, "denominator", denominator);
    json_append(j->a, json_array_at(j->a, route, "mirrors"), mirror);
    return NULL;
}

static void drop_header(struct json *modifier, struct str name)
{
    struct json *lists[] = {json_get(modifier, "set"), json_get(modifier, "add")};
    for (size_t k = 0; k < 2; k++)
        for (uint32_t i = json_count(lists[k]); i-- > 0;)
            if (str_eq_nocase(json_path_str(json_at(lists[k], i), "name"), name))
                json_remove_at(lists[k], i);
}

/* The proxy removes, then sets, then adds. */
static void merge_modifier(struct job *j, struct json *first, const struct json *second)
{
    JSON_EACH (name, json_get(second, "remove"))
        drop_header(first, json_str(name));
    JSON_EACH (header, json_get(second, "set"))
        drop_header(first, json_path_str(header, "name"));
    JSON_EACH (list, second)
        JSON_EACH (entry, list)
            json_append(j->a, json_array_at(j->a, first, list->key.p), json_clone(j->a, entry));
}

static const char *add_filter(struct job *j, struct json *route, const char *member,
                              const struct json *settings, const struct variant *v)
{
    if (cstr_eq(member, "cors"))
        return add_cors(j, route, settings);
    if (cstr_eq(member, "requestMirror"))
        return add_mirror(j, route, settings, v);
    if (!is_well_spelled(settings))
        return job_text(j, "%s has a character that is invalid in HTTP", member);
    struct json *merged = json_object_at(j->a, route, member);
    if (str_ends(str_of(member), STR("Modifier")))
        merge_modifier(j, merged, settings);
    else
        JSON_EACH (setting, settings)
            job_copy(j, merged, setting->key.p, setting);
    return NULL;
}

const char *filters_add(struct job *j, struct json *route, const struct json *filters,
                        const struct variant *v)
{
    enum { MIRROR, KNOWN = 6 };
    static const char *const known[KNOWN] = {[MIRROR] = "requestMirror",
                                             "requestHeaderModifier",
                                             "responseHeaderModifier",
                                             "requestRedirect",
                                             "urlRewrite",
                                             "cors"};
    bool seen[KNOWN] = {0};
    JSON_EACH (filter, filters) {
        const struct str type = json_path_str(filter, "type");
        size_t i = 0;
        while (i < KNOWN && !str_eq_nocase(type, str_of(known[i])))
            i++;
        if (i == KNOWN)
            return job_text(j, "the filter %s is not supported", type.p);
        if (!json_get(filter, known[i]))
            return job_text(j, "the filter %s requires %s", type.p, known[i]);
        if (seen[i] && i != MIRROR)
            return job_text(j, "the filter %s may appear only once", type.p);
        seen[i] = true;
        const char *why = add_filter(j, route, known[i], json_get(filter, known[i]), v);
        if (why)
            return why;
    }
    return NULL;
}
