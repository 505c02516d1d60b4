/* Kinds with little to say: service accounts, priority classes. */
#include "controlplane/api/kinds/kinds.h"

/* Only the name of a reference counts. */
static void prepare_account(struct write *w)
{
    const struct json *secrets = json_get(w->object, "secrets");
    if (json_equal(secrets, json_get(w->old, "secrets")))
        return;
    for (struct json *s = json_first(secrets); s; s = s->next)
        for (struct json *m = json_first(s), *next; m; m = next) {
            next = m->next;
            if (!str_is(m->key, "name"))
                json_remove_key(s, m->key);
        }
}

const struct kind kind_service_account = {
    .group = "",
    .resource = "serviceaccounts",
    .flags = KIND_RETURN_DELETED,
    .prepare_create = prepare_account,
    .prepare_update = prepare_account,
};

/* ---- priority classes ---- */

static void set_priority(struct write *w)
{
    set_missing(w->a, w->object, "preemptionPolicy", "PreemptLowerPriority");
}

static void validate_priority(struct write *w)
{
    static const char *const policies[] = {"PreemptLowerPriority", "Never", NULL};
    const struct json *value = json_get(w->object, "value");
    field_check_enum(&w->errors, FIELD(NULL, "preemptionPolicy"),
                     json_get(w->object, "preemptionPolicy"), policies);
    if (str_starts(w->name, STR("system-"))) {
        if (!str_is(w->name, "system-node-critical") && !str_is(w->name, "system-cluster-critical"))
            field_forbidden(
                &w->errors, FIELD(FIELD(NULL, "metadata"), "name"),
                "priority class names with 'system-' prefix are reserved for system use only");
    } else if (json_i64(value, 0) > 1000000000) {
        field_forbidden(&w->errors, FIELD(NULL, "value"),
                        "maximum allowed value of a user defined priority is 1000000000");
    }
}

static void update_priority(struct write *w)
{
    if (!json_equal(json_get(w->object, "value"), json_get(w->old, "value")))
        field_forbidden(&w->errors, FIELD(NULL, "value"), "may not be changed in an update.");
    field_check_immutable(&w->errors, FIELD(NULL, "preemptionPolicy"),
                          json_get(w->object, "preemptionPolicy"),
                          json_get(w->old, "preemptionPolicy"));
}

const struct kind kind_priority_class = {
    .group = "scheduling.k8s.io",
    .resource = "priorityclasses",
    .flags = KIND_GENERATION,
    .set_defaults = set_priority,
    .validate = validate_priority,
    .validate_update = update_priority,
};
