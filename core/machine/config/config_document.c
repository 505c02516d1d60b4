/* See config_document.h. */
#include "machine/config/config_document.h"

#include "lib/base/str_buffer.h"
#include "machine/config/config_check.h"

#define API_GROUP "apiserver.config.k8s.io"

enum { MAX_ELEMENTS = 256 };

static bool is_set(const struct json *j)
{
    return !json_absent(j) && !(json_is(j, JSON_STRING) && !j->string.n) &&
           !(json_is(j, JSON_ARRAY) && !json_count(j));
}

bool field_is_set(const struct config_value *v, const char *member)
{
    return is_set(json_get(v->json, member));
}

bool field_is_unset_or(const struct config_value *v, const char *member, const char *text)
{
    return !field_is_set(v, member) || str_is(json_path_str(v->json, member), text);
}

static const char *check_value(struct config_value *v, const struct field_rule *f,
                               const struct json *j);

static const struct json *part_at(const struct json *j, const char *path)
{
    return path[0] ? json_path(j, path) : j;
}

/* Blames the second of two equal values. */
static bool repeats(struct config_value *v, const struct json *list, const char *path)
{
    for (const struct json *b = path ? json_first(list) : NULL; b; b = b->next) {
        v->json = part_at(b, path);
        for (const struct json *a = json_first(list); a != b && is_set(v->json); a = a->next)
            if (str_eq(json_str(part_at(a, path)), json_str(v->json)))
                return true;
    }
    return false;
}

static const char *check_list(struct config_value *v, const struct field_rule *f,
                              const struct json *list)
{
    if (!json_is(list, JSON_ARRAY))
        return "a list";
    if (json_count(list) > MAX_ELEMENTS) {
        err_set(&v->scratch, E_INVALID, "at most %d elements", MAX_ELEMENTS);
        return v->scratch.text;
    }
    for (const struct json *element = json_first(list); element; element = element->next) {
        const char *expected = check_value(v, f, element);
        if (expected || !is_set(element))
            return expected ? expected : "a non-empty string";
    }
    return repeats(v, list, f->unique[0]) || repeats(v, list, f->unique[1])
               ? "a value that no earlier element of the list has"
               : NULL;
}

static const char *check_member(struct config_value *v, const struct field_rule *members,
                                const struct json *member)
{
    v->json = member;
    for (const struct field_rule *f = members; f->name; f++) {
        if (!str_is(member->key, f->name))
            continue;
        if (json_absent(member))
            return NULL;
        return f->list ? check_list(v, f, member) : check_value(v, f, member);
    }
    v->scratch.text[0] = 0;
    for (const struct field_rule *f = members; f->name; f++)
        str_shorten_append(v->scratch.text, sizeof v->scratch.text, "%s %s",
                           f == members ? "one of" : ",", f->name);
    return v->scratch.text;
}

static const char *check_value(struct config_value *v, const struct field_rule *f,
                               const struct json *j)
{
    static const char *const types[] = {
        [JSON_BOOL] = "true or false", [JSON_STRING] = "a string", [JSON_OBJECT] = "a mapping"};
    v->json = j;
    if (!json_is(j, f->type) || str_find_byte(json_str(j), 0) >= 0)
        return types[f->type];
    for (const struct json *member = json_first(j); member; member = member->next) {
        const char *expected = check_member(v, f->members, member);
        if (expected)
            return expected;
    }
    v->json = j;
    for (const struct field_rule *m = f->members; m && m->name; m++) {
        if (m->required && !field_is_set(v, m->name)) {
            err_set(&v->scratch, E_INVALID, "the key '%s' with a value", m->name);
            return v->scratch.text;
        }
    }
    return f->check && is_set(j) ? f->check(v) : NULL;
}

const char *config_document_check(struct config_value *v, const struct field_rule *root)
{
    return check_value(v, root, v->json);
}

const char *config_document_check_kind(struct config_value *v, const char *kind)
{
    if (!field_is_unset_or(v, "kind", kind))
        return config_blame(v, "kind", kind);
    if (!field_is_unset_or(v, "apiVersion", API_GROUP "/v1") &&
        !field_is_unset_or(v, "apiVersion", API_GROUP "/v1beta1") &&
        !field_is_unset_or(v, "apiVersion", API_GROUP "/v1alpha1"))
        return config_blame(v, "apiVersion", API_GROUP "/v1, v1beta1 or v1alpha1");
    return NULL;
}
