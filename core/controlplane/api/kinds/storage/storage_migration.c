/* StorageVersionMigrations, as upstream's pkg/apis/storagemigration; ctl/objects/storage_migration.c acts on them. */
#include "controlplane/api/kinds/kinds.h"

static bool is_true(const struct json *object, const char *type)
{
    for (const struct json *c = json_first(json_path(object, "status.conditions")); c; c = c->next)
        if (str_is(json_path_str(c, "type"), type))
            return str_is(json_path_str(c, "status"), "True");
    return false;
}

static void validate(struct write *w)
{
    const struct field *f = FIELD(FIELD(FIELD(NULL, "spec"), "resource"), "resource");
    if (!json_path_str(w->object, "spec.resource.resource").n)
        field_required(&w->errors, f, "resource is required");
}

static void validate_status(struct write *w)
{
    const struct field *f = FIELD(NULL, "status"), *conditions = FIELD(f, "conditions");
    struct str was = json_path_str(w->old, "status.resourceVersion"),
               now = json_path_str(w->object, "status.resourceVersion");
    bool done = is_true(w->object, "Succeeded"), failed = is_true(w->object, "Failed");
    conditions_validate(&w->errors, conditions, json_path(w->object, "status.conditions"), -1);
    if (was.n && !str_eq(was, now))
        field_invalid_str(&w->errors, FIELD(f, "resourceVersion"), now, "field is immutable");
    if (done && failed)
        field_invalid(&w->errors, conditions, json_path(w->object, "status.conditions"),
                      "Both success and failed conditions cannot be true at the same time");
    if ((is_true(w->old, "Succeeded") && !done) || (is_true(w->old, "Failed") && !failed))
        field_invalid(&w->errors, conditions, json_path(w->object, "status.conditions"),
                      "a finished migration cannot be changed");
}

static void validate_update(struct write *w)
{
    if (cstr_eq(w->subresource, "status"))
        validate_status(w);
    else if (!write_spec_same(w))
        field_invalid(&w->errors, FIELD(NULL, "spec"), json_get(w->object, "spec"),
                      "field is immutable");
}

const struct kind kind_storage_migration = {
    .group = "storagemigration.k8s.io",
    .resource = "storageversionmigrations",
    .flags = KIND_STATUS | KIND_GENERATION,
    .validate = validate,
    .validate_update = validate_update,
};
