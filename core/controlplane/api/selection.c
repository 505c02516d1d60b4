/* Label and field selectors of a request, matched against companions without parsing objects. */
#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/object.h"
#include "controlplane/api/request.h"
#include "controlplane/api/status.h"

enum { FIELD_NAME = -1, FIELD_NAMESPACE = -2 };

static int find_field(const struct selection *s, struct str field, int *ret)
{
    if (str_is(field, "metadata.name"))
        *ret = FIELD_NAME;
    else if (str_is(field, "metadata.namespace"))
        *ret = FIELD_NAMESPACE;
    else {
        int i = 0;
        while (s->kind->fields && s->kind->fields[i].selector &&
               !str_is(field, s->kind->fields[i].selector))
            i++;
        if (!s->kind->fields || !s->kind->fields[i].selector)
            return -E_BAD_REQUEST;
        *ret = i;
    }
    return 0;
}

int selection_parse(struct api_request *r, struct selection *ret)
{
    struct err err = {0};
    struct selection *s = ret;
    memset(s, 0, sizeof *s);
    s->kind = r->kind;
    s->namespaced = schema_resource_namespaced(r->resource);
    if (selector_parse(&r->arena, url_param(&r->url, "labelSelector"), &s->labels, &err) < 0)
        return fail_bad_request(r, "%s", err.text);
    if (selector_fields_parse(&r->arena, url_param(&r->url, "fieldSelector"), &s->fields, &err) < 0)
        return fail_bad_request(r, "%s", err.text);
    if (s->fields.count && !(s->field_at = arena_alloc(&r->arena, s->fields.count * sizeof *s->field_at)))
        return fail_memory(r);
    for (uint32_t i = 0; i < s->fields.count; i++) {
        const struct selector_field *f = &s->fields.terms[i];
        struct str name = convert_field(&r->arena, r->resource, f->field);
        if (find_field(s, name, &s->field_at[i]) < 0)
            return fail_bad_request(r, "field label not supported: " STR_FMT, STR_ARG(f->field));
        if (s->field_at[i] == FIELD_NAME && f->equal)
            s->key_name = f->value;
        if (s->field_at[i] >= 0 && r->crd && r->crd->webhook)
            s->converts = r->resource;
    }
    /* The name in the path of a watch is a selector. */
    if (r->url.name.n)
        s->key_name = r->url.name;
    return 0;
}

bool selection_any(const struct selection *s)
{
    return s->labels.nothing || s->labels.term_count || s->fields.count || s->key_name.n;
}

static bool label_get(const void *ctx, struct str key, struct str *ret_value)
{
    return companion_label(ctx, key, ret_value);
}

/* c NULL: the kind's own fields are not known, and their terms pass. */
static bool fields_match(const struct selection *s, struct str ns, struct str name,
                         const struct companion *c)
{
    for (uint32_t i = 0; i < s->fields.count; i++) {
        int at = s->field_at[i];
        if (at >= 0 && !c)
            continue;
        struct str value = at == FIELD_NAME        ? name
                           : at == FIELD_NAMESPACE ? ns
                                                   : companion_field(c, (uint32_t)at);
        if (str_eq(value, s->fields.terms[i].value) != s->fields.terms[i].equal)
            return false;
    }
    return true;
}

int selection_matches(const struct selection *s, struct store_value *v)
{
    struct str ns, name;
    if (!selection_any(s))
        return 1;
    object_key_split(store_value_key(v), s->namespaced, &ns, &name);
    if (s->key_name.n && !str_eq(s->key_name, name))
        return 0;
    const struct companion *c = companion_of(s->kind, v);
    if (!c)
        return -E_NOMEM;
    if (!selector_matches_by(&s->labels, label_get, c))
        return 0;
    if (!s->converts)
        return fields_match(s, ns, name, c);
    struct str stored = store_value_bytes(v), seen = stored;
    if (conversion_find(crd_of(s->converts), stored, &seen) < 0)
        return fields_match(s, ns, name, NULL);
    if (seen.p == stored.p)
        return fields_match(s, ns, name, c);
    struct companion *converted = companion_parse(s->kind, seen);
    int rc = converted ? fields_match(s, ns, name, converted) : -E_NOMEM;
    mem_free(converted);
    return rc;
}
