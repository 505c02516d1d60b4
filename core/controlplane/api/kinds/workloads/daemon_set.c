/*
 * DaemonSets (pkg/apis/apps, pkg/registry/apps/daemonset). spec.templateGeneration left the API
 * with apps/v1 but is still counted, in an annotation.
 */
#include "controlplane/api/kinds/workloads/workload.h"

#include "controlplane/api/kinds/pods/pod_rules.h"

static const char generation[] = "deprecated.daemonset.template.generation";

static void set_defaults(struct write *w)
{
    struct arena *a = w->a;
    struct json *spec = json_object_at(a, w->object, "spec");
    template_default(a, spec, json_get(w->old, "spec"));
    struct json *annotations = json_object_at(a, json_object_at(a, w->object, "metadata"), "annotations");
    if (json_absent(json_get(annotations, generation)))
        json_set_cstr(a, annotations, generation, "0");
    set_missing_i64(a, spec, "revisionHistoryLimit", 10);
    struct json *strategy = json_object_at(a, spec, "updateStrategy");
    set_missing(a, strategy, "type", "RollingUpdate");
    const bool rolls = str_is(json_path_str(strategy, "type"), "RollingUpdate");
    struct json *rolling = rolls ? json_object_at(a, strategy, "rollingUpdate") : json_get(strategy, "rollingUpdate");
    set_missing_i64(a, rolling, "maxUnavailable", rolls ? 1 : 0);
    set_missing_i64(a, rolling, "maxSurge", 0);
}

static uint64_t generation_of(const struct json *object)
{
    uint64_t n;
    const struct json *annotations = json_path(object, "metadata.annotations");
    return str_to_u64(json_str(json_get(annotations, generation)), &n) < 0 ? 0 : n;
}

static void set_generation(struct write *w, uint64_t n)
{
    struct json *meta = json_object_at(w->a, w->object, "metadata");
    const char *text = arena_printf(w->a, "%llu", (unsigned long long)n);
    json_set_cstr(w->a, json_object_at(w->a, meta, "annotations"), generation, text ? text : "");
}

static uint64_t check_generation(struct write *w)
{
    const struct json *given = json_get(json_path(w->object, "metadata.annotations"), generation);
    uint64_t n = 0;
    if (!json_absent(given) && str_to_u64(json_str(given), &n) < 0)
        field_invalid(&w->errors, FIELD_KEY(FIELD(FIELD(NULL, "metadata"), "annotations"), str_of(generation)), given,
                      "must be a non-negative integer");
    return n;
}

static void prepare_create(struct write *w)
{
    const uint64_t n = check_generation(w);
    set_generation(w, n < 1 ? 1 : n);
}

static void prepare_update(struct write *w)
{
    bool same =
        json_equal(json_path(w->object, "spec.template"), json_path(w->old, "spec.template"));
    check_generation(w);
    set_generation(w, generation_of(w->old) + (same ? 0 : 1));
}

static void check_rolling(struct field_errors *e, const struct field *f, const struct json *rolling)
{
    const struct json *unavailable = json_get(rolling, "maxUnavailable"),
                      *surge = json_get(rolling, "maxSurge");
    field_check_int_or_percent(e, FIELD(f, "maxUnavailable"), unavailable);
    field_check_int_or_percent(e, FIELD(f, "maxSurge"), surge);
    percent_validate(e, FIELD(f, "maxUnavailable"), unavailable);
    percent_validate(e, FIELD(f, "maxSurge"), surge);
    if (int_or_percent(unavailable) && int_or_percent(surge))
        field_invalid(e, FIELD(f, "maxSurge"), surge,
                      "may not be set when maxUnavailable is non-zero");
    else if (!int_or_percent(unavailable) && !int_or_percent(surge))
        field_required(e, FIELD(f, "maxUnavailable"), "cannot be 0 when maxSurge is 0");
}

static void check_strategy(struct field_errors *e, const struct field *f,
                           const struct json *strategy)
{
    struct str type = json_path_str(strategy, "type");
    const struct json *rolling = json_get(strategy, "rollingUpdate");
    if (str_is(type, "OnDelete"))
        return;
    if (!str_is(type, "RollingUpdate"))
        field_unsupported_json(e, f, strategy,
                               (const char *const[]){"RollingUpdate", "OnDelete", NULL});
    else if (json_absent(rolling))
        field_required(e, FIELD(f, "rollingUpdate"), NULL);
    else
        check_rolling(e, FIELD(f, "rollingUpdate"), rolling);
}

static void validate(struct write *w)
{
    struct field_errors *e = &w->errors;
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec"), *selector = json_get(spec, "selector");
    if (generation_of(w->object) != generation_of(w->old))
        template_warn(w, FIELD(f, "template"), json_get(spec, "template"));
    pod_rules_validate(w, FIELD(f, "template"), json_get(spec, "template"));
    if (!json_absent(selector))
        field_check_label_selector(e, FIELD(f, "selector"), selector);
    selector_match_validate(e, f, spec);
    if (!json_absent(selector) && selector_empty(selector))
        field_invalid(e, FIELD(f, "selector"), selector, "empty selector is invalid for daemonset");
    template_validate(e, FIELD(f, "template"), json_get(spec, "template"));
    template_policy_validate(e, f, spec, "DaemonSet");
    field_check_not_negative(e, FIELD(f, "minReadySeconds"), json_get(spec, "minReadySeconds"));
    check_strategy(e, FIELD(f, "updateStrategy"), json_get(spec, "updateStrategy"));
    field_check_not_negative(e, FIELD(f, "revisionHistoryLimit"),
                             json_get(spec, "revisionHistoryLimit"));
}

static void validate_update(struct write *w)
{
    static const char *const counts[] = {"currentNumberScheduled", "numberMisscheduled",
                                         "desiredNumberScheduled", "numberReady",
                                         "observedGeneration",     "updatedNumberScheduled",
                                         "numberAvailable",        "numberUnavailable",
                                         "collisionCount",         NULL};
    if (cstr_eq(w->subresource, "status")) {
        numbers_validate(&w->errors, FIELD(NULL, "status"), json_get(w->object, "status"), counts);
        collisions_validate(w);
        return;
    }
    field_check_immutable(&w->errors, FIELD(FIELD(NULL, "spec"), "selector"),
                          json_path(w->object, "spec.selector"),
                          json_path(w->old, "spec.selector"));
}

const struct kind kind_daemon_set = {
    .group = "apps",
    .resource = "daemonsets",
    .flags = KIND_STATUS | KIND_GENERATION,
    .set_defaults = set_defaults,
    .prepare_create = prepare_create,
    .prepare_update = prepare_update,
    .validate = validate,
    .validate_update = validate_update,
};
