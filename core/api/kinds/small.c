/* Kinds with little to say: service accounts, leases, priority classes. */
#include "api/kinds/kinds.h"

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

/* ---- leases ---- */

/* Coordinated leader election is off, as upstream's default. */
static void prepare_lease(struct write *w)
{
    static const char *const names[] = {"strategy", "preferredHolder"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (!json_get(json_get(w->old, "spec"), names[i]))
            json_remove(json_get(w->object, "spec"), names[i]);
}

static void validate_lease(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    const struct json *seconds = json_path(w->object, "spec.leaseDurationSeconds");
    if (seconds && json_i64(seconds, 0) <= 0)
        field_invalid(&w->errors, FIELD(f, "leaseDurationSeconds"), seconds,
                      "must be greater than 0");
    field_check_not_negative(&w->errors, FIELD(f, "leaseTransitions"),
                             json_path(w->object, "spec.leaseTransitions"));
}

const struct kind kind_lease = {
    .group = "coordination.k8s.io",
    .resource = "leases",
    .flags = KIND_CREATE_ON_UPDATE | KIND_CONDITIONAL,
    .prepare_create = prepare_lease,
    .prepare_update = prepare_lease,
    .validate = validate_lease,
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
