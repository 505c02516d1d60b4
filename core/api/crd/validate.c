/* See validate.h. */
#include "api/crd/validate.h"

#include "api/crd/extensions.h"
#include "api/crd/rules.h"
#include "api/crd/scale.h"
#include "api/crd/schema_cache.h"
#include "api/server.h"

static bool has_error(const struct field_errors *e, const struct field_error *wanted)
{
    for (const struct field_error *f = e->first; f; f = f->next)
        if (cstr_eq(f->field, wanted->field) && cstr_eq(f->message, wanted->message))
            return true;
    return false;
}

static bool is_status(const struct write *w)
{
    return cstr_eq(w->subresource, "status");
}

static bool updates_built_in(const struct write *w)
{
    return w->old && !crd_of(w->resource)->crd->stored;
}

static void warn(struct write *w, const struct field_error *f)
{
    request_warn(w->r, "%s: %s", f->field[0] ? f->field : "<nil>", f->message);
}

/* A status repeats names of the spec, which may be the invalid ones. */
static void add_new_errors(struct write *w, const struct field_errors *found,
                           const struct field_errors *stored)
{
    unsigned unlisted = found->count;
    for (const struct field_error *f = found->first; f; f = f->next, unlisted--)
        if (has_error(stored, f) ||
            (stored->count && is_status(w) && !cstr_eq(f->reason, "FieldValueTypeInvalid")))
            warn(w, f);
        else
            field_add(&w->errors, FIELD(NULL, f->field), f->reason, f->message);
    w->errors.count += unlisted;
}

static void validate_values(struct write *w, const struct crd_node *root)
{
    struct field_errors found = {.arena = w->a}, stored = {.arena = w->a};
    const struct crd_node *status = crd_node_property(root, STR("status"));
    if (!is_status(w))
        crd_validate(&found, root, NULL, w->object, w->old);
    else if (status)
        crd_validate(&found, status, FIELD(NULL, "status"), json_get(w->object, "status"),
                     json_get(w->old, "status"));
    for (struct field_error *f = found.first; f && is_status(w); f = f->next)
        f->field = cstr_eq(f->field, "<nil>") ? "status" : f->field;
    if (found.count && updates_built_in(w))
        crd_validate(&stored, root, NULL, w->old, NULL);
    add_new_errors(w, &found, &stored);
}

static void validate_embedded(struct write *w, const struct crd_node *root)
{
    struct field_errors found = {.arena = w->a}, stored = {.arena = w->a};
    crd_validate_embedded(&found, root, NULL, w->object);
    if (found.count)
        crd_validate_embedded(&stored, root, NULL, w->old);
    add_new_errors(w, &found, &stored);
}

/* As upstream, only if the stored object has no duplicates at all. */
static void validate_lists(struct write *w, const struct crd_node *root)
{
    struct field_errors found = {.arena = w->a}, stored = {.arena = w->a};
    crd_validate_lists(&found, root, NULL, w->object);
    if (found.count)
        crd_validate_lists(&stored, root, NULL, w->old);
    if (!stored.count)
        add_new_errors(w, &found, &stored);
}

/* Rules may count on types, required fields and bounds. */
static bool blocks_rules(const struct field_errors *e)
{
    static const char *const reasons[] = {"FieldValueNotSupported", "FieldValueRequired",
                                          "FieldValueTooLong", "FieldValueTooMany",
                                          "FieldValueTypeInvalid"};
    unsigned unlisted = e->count;
    for (const struct field_error *f = e->first; f; f = f->next, unlisted--)
        for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++)
            if (cstr_eq(f->reason, reasons[i]))
                return true;
    return unlisted > 0;
}

static void validate_rules(struct write *w, const struct crd_node *root)
{
    struct field_errors found = {.arena = w->a}, stored = {.arena = w->a},
                        unchanged = {.arena = w->a};
    if (blocks_rules(&w->errors)) {
        field_invalid_str(&w->errors, FIELD(NULL, "<nil>"), STR("null"),
                          "some validation rules were not checked because the object was invalid; "
                          "correct the existing errors to complete validation");
        return;
    }
    crd_rules_run(&found, &unchanged, &w->api->zones, root, NULL, w->object, w->old);
    if (found.count && updates_built_in(w))
        crd_rules_run(&stored, &stored, &w->api->zones, root, NULL, w->old, NULL);
    add_new_errors(w, &found, &stored);
    for (const struct field_error *f = unchanged.first; f; f = f->next)
        warn(w, f);
}

void crd_validate_write(struct write *w)
{
    const struct crd_version *v = crd_of(w->resource);
    const struct crd_node *root = schema_cache_get(v, w->a);
    if (root)
        validate_values(w, root);
    crd_scale_validate(&w->errors, json_get(v->subresources, "scale"), w->object, w->old);
    if (!root)
        return;
    if (!is_status(w))
        validate_embedded(w, root);
    validate_lists(w, root);
    if (root->has_rules)
        validate_rules(w, root);
}
