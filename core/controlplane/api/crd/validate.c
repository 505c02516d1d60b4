/* See validate.h. */
#include "controlplane/api/crd/validate.h"

#include "controlplane/api/crd/error_set.h"
#include "controlplane/api/crd/extensions.h"
#include "controlplane/api/crd/format.h"
#include "controlplane/api/crd/rules.h"
#include "controlplane/api/crd/scale.h"
#include "controlplane/api/crd/schema_cache.h"
#include "controlplane/api/server.h"

static bool is_format_error(const struct field_error *f)
{
    static const char marker[] = " in body must be of type ";
    const char *at = strstr(f->message, marker);
    struct str rest = str_of(at ? at + sizeof marker - 1 : ""), name;
    return str_split(&rest, ':', &name) &&
           (crd_format_is_known(name) || str_is(name, "int32") || str_is(name, "float"));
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
                           struct error_set stored)
{
    unsigned unlisted = found->count;
    for (const struct field_error *f = found->first; f; f = f->next, unlisted--)
        if (error_set_take(&stored, f) || (stored.count && is_status(w) && updates_built_in(w) &&
                                           !cstr_eq(f->reason, "FieldValueTypeInvalid")))
            warn(w, f);
        else
            field_add(&w->errors, FIELD(NULL, f->field), f->reason, f->message);
    w->errors.count += unlisted;
}

/* Leaves out unchanged values, as the check of the new object does: their errors excuse no others.
 */
static struct error_set stored_value_errors(struct write *w, const struct crd_node *root)
{
    struct field_errors all = {.arena = w->a}, formats = {.arena = w->a};
    crd_validate(&all, root, NULL, w->old, updates_built_in(w) && is_status(w) ? NULL : w->object);
    if (updates_built_in(w))
        return error_set_of(&all);
    for (const struct field_error *f = all.first; f; f = f->next)
        if (is_format_error(f))
            field_add(&formats, FIELD(NULL, f->field), f->reason, f->message);
    return error_set_of(&formats);
}

static void validate_values(struct write *w, const struct crd_node *root)
{
    struct field_errors found = {.arena = w->a};
    const struct crd_node *status = crd_node_property(root, STR("status"));
    if (!is_status(w))
        crd_validate(&found, root, NULL, w->object, w->old);
    else if (status)
        crd_validate(&found, status, FIELD(NULL, "status"), json_get(w->object, "status"),
                     json_get(w->old, "status"));
    for (struct field_error *f = found.first; f && is_status(w); f = f->next)
        f->field = cstr_eq(f->field, "<nil>") ? "status" : f->field;
    if (found.count)
        add_new_errors(w, &found, stored_value_errors(w, root));
}

static void validate_embedded(struct write *w, const struct crd_node *root)
{
    struct field_errors found = {.arena = w->a}, stored = {.arena = w->a};
    crd_validate_embedded(&found, root, NULL, w->object);
    if (found.count)
        crd_validate_embedded(&stored, root, NULL, w->old);
    add_new_errors(w, &found, error_set_of(&stored));
}

/* As upstream, only if the stored object has no duplicates at all. */
static void validate_lists(struct write *w, const struct crd_node *root)
{
    struct field_errors found = {.arena = w->a}, stored = {.arena = w->a};
    crd_validate_lists(&found, root, NULL, w->object);
    if (found.count)
        crd_validate_lists(&stored, root, NULL, w->old);
    if (!stored.count)
        add_new_errors(w, &found, error_set_of(&stored));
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
    struct error_set excused = error_set_of(&stored);
    for (const struct field_error *f = unchanged.first; f; f = f->next) {
        error_set_take(&excused, f);
        warn(w, f);
    }
    add_new_errors(w, &found, excused);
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
