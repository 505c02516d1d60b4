/* See node_selector_values.h. */
#include "controlplane/api/kinds/node_selector_values.h"

#include "controlplane/api/old_workloads.h"
#include "lib/codec/names.h"

typedef void report_fn(struct write *w, const struct field *f, struct str value);

/* Returns whether the term has an invalid value. report may be NULL. */
static bool check_term(struct write *w, const struct field *f, const struct json *term,
                       report_fn *report)
{
    bool invalid = false;
    uint32_t i = 0;
    const struct json *x = json_first(json_get(term, "matchExpressions"));
    for (; x; x = x->next, i++) {
        const struct field *values = FIELD(FIELD_AT(FIELD(f, "matchExpressions"), i), "values");
        uint32_t k = 0;
        for (const struct json *v = json_first(json_get(x, "values")); v; v = v->next, k++) {
            if (!names_label_value(json_str(v)))
                continue;
            invalid = true;
            if (report)
                report(w, FIELD_AT(values, k), json_str(v));
        }
    }
    return invalid;
}

static bool check_terms(struct write *w, const struct field *f, const struct json *selector,
                        report_fn *report)
{
    bool invalid = false;
    uint32_t i = 0;
    const struct json *t = json_first(json_get(selector, "nodeSelectorTerms"));
    for (; t; t = t->next, i++)
        invalid |= check_term(w, FIELD_AT(FIELD(f, "nodeSelectorTerms"), i), t, report);
    return invalid;
}

const struct json *field_value_at(const struct json *root, const struct field *f)
{
    if (!f)
        return root;
    const struct json *parent = field_value_at(root, f->up);
    return f->name ? json_get(parent, f->name) : json_at(parent, (uint32_t)f->index);
}

static void report_error(struct write *w, const struct field *f, struct str value)
{
    field_check_name(&w->errors, f, value, names_label_value);
}

static void report_warning(struct write *w, const struct field *f, struct str value)
{
    request_warn(w->r, "%s: " STR_FMT " is invalid, %s", field_text(w->a, f), STR_ARG(value),
                 names_label_value(value));
}

void node_selector_values_validate(struct write *w, const struct field *f,
                                   const struct json *selector)
{
    if (check_terms(w, f, selector, NULL) && !check_terms(w, f, field_value_at(w->old, f), NULL) &&
        !write_is_for_old_workload(w))
        check_terms(w, f, selector, report_error);
}

void node_affinity_values_validate(struct write *w, const struct field *f,
                                   const struct json *template)
{
    static const char required[] = "requiredDuringSchedulingIgnoredDuringExecution";
    const struct field *affinity = FIELD(FIELD(FIELD(f, "spec"), "affinity"), "nodeAffinity");
    node_selector_values_validate(
        w, FIELD(affinity, required),
        json_get(json_path(template, "spec.affinity.nodeAffinity"), required));
}

void node_term_values_warn(struct write *w, const struct field *f, const struct json *term)
{
    check_term(w, f, term, report_warning);
}
