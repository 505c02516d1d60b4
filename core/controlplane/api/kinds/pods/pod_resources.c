/* See controlplane/api/pod_resources.h. */
#include "controlplane/api/pod_resources.h"

#include "controlplane/api/kinds/node_selector_values.h"
#include "controlplane/api/old_workloads.h"
#include "kube/quota/quota.h"
#include "lib/codec/json_index.h"

/* The pod's own requests or limits, and the total of its containers'. */
struct part {
    struct amounts own, containers;
};

static bool has_resources(const struct json *spec)
{
    const struct json *resources = json_get(spec, "resources");
    return json_count(json_get(resources, "requests")) || json_count(json_get(resources, "limits"));
}

static struct part read_part(struct arena *a, const struct json *spec, const char *name)
{
    struct part p;
    amounts_init(&p.own, a);
    amounts_init(&p.containers, a);
    amounts_read(&p.own, json_get(json_get(spec, "resources"), name));
    pod_containers_total(spec, name, &p.containers);
    return p;
}

static bool is_huge_pages(struct str name)
{
    return str_starts(name, STR("hugepages-"));
}

/* ---- defaults ---- */

/* The total limits of the resources that every container limits. */
static struct amounts common_limits(const struct json *spec, const struct amounts *totals)
{
    static const char *const lists[] = {"containers", "initContainers", "ephemeralContainers"};
    struct amounts common, one;
    amounts_init(&common, totals->arena);
    amounts_init(&one, totals->arena);
    amounts_add(&common, totals);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        for (const struct json *c = json_first(json_get(spec, lists[i])); c; c = c->next) {
            size_t kept = 0;
            one.count = 0;
            amounts_read(&one, json_path(c, "resources.limits"));
            for (size_t j = 0; j < common.count; j++)
                if (amounts_get(&one, common.at[j].name))
                    common.at[kept++] = common.at[j];
            common.count = kept;
        }
    return common;
}

static void set_if_absent(struct amounts *to, const struct amount *x)
{
    if (pod_level_supports(x->name) && !amounts_get(to, x->name))
        amounts_set(to, x->name, &x->quantity);
}

static void complete(const struct json *spec, struct part *requests, struct part *limits)
{
    for (size_t i = 0; i < limits->containers.count; i++) {
        const struct amount *x = &limits->containers.at[i];
        if (is_huge_pages(x->name) && !amounts_get(&requests->own, x->name))
            set_if_absent(&limits->own, x);
    }
    /* Huge pages cannot be overcommitted, so their request is the pod's limit. */
    for (size_t i = 0; i < requests->containers.count; i++)
        if (!is_huge_pages(requests->containers.at[i].name))
            set_if_absent(&requests->own, &requests->containers.at[i]);
    for (size_t i = 0; i < limits->own.count; i++)
        set_if_absent(&requests->own, &limits->own.at[i]);
    const struct amounts common = common_limits(spec, &limits->containers);
    for (size_t i = 0; i < requests->own.count; i++) {
        const struct amount *request = &requests->own.at[i];
        const struct amount *total = amounts_get(&common, request->name);
        if (total)
            set_if_absent(&limits->own,
                          quantity_cmp(&request->quantity, &total->quantity) > 0 ? request : total);
    }
}

/* What the user wrote stays as it is. */
static void write_absent(struct arena *a, struct json *resources, const char *name,
                         const struct amounts *all)
{
    if (all->count)
        json_add_missing(a, json_object_at(a, resources, name), amounts_write(all, a));
}

static void set_defaults(struct arena *a, struct json *spec)
{
    if (!has_resources(spec))
        return;
    struct part requests = read_part(a, spec, "requests"), limits = read_part(a, spec, "limits");
    complete(spec, &requests, &limits);
    write_absent(a, json_get(spec, "resources"), "requests", &requests.own);
    write_absent(a, json_get(spec, "resources"), "limits", &limits.own);
}

void pod_resources_default(struct write *w, struct json *spec)
{
    if (has_resources(spec) && !write_is_for_old_workload(w))
        set_defaults(w->a, spec);
}

/* Version 0.1.0 stored pods without the defaults, which could change their QoS class now. */
static bool has_defaults(struct arena *a, const struct json *spec)
{
    if (!has_resources(spec))
        return true;
    struct json *copy = json_clone(a, spec);
    set_defaults(a, copy);
    return json_equal(json_get(copy, "resources"), json_get(spec, "resources"));
}

void pod_resources_prepare_update(struct write *w)
{
    const bool resize = cstr_eq(w->subresource, "resize");
    if (w->subresource[0] && !resize)
        return;
    struct json *spec = json_get(w->object, "spec");
    const struct json *old = json_get(w->old, "spec"), *stored = json_get(old, "resources");
    if (!json_absent(stored) && json_absent(json_get(spec, "resources")))
        json_set(w->a, spec, "resources", json_clone(w->a, stored));
    if (resize && has_defaults(w->a, old))
        set_defaults(w->a, spec);
}

/* ---- validation ---- */

struct check {
    struct arena *arena;
    struct field_errors *errors; /* NULL: nothing is reported */
    const struct field *field;   /* of the pod-level resources */
    bool invalid;
};

static void report(struct check *c, const struct field *f, const struct json *value,
                   const char *rule, const struct quantity *bound)
{
    char text[QUANTITY_TEXT];
    c->invalid = true;
    quantity_format(bound, text);
    if (c->errors)
        field_invalid(c->errors, f, value, arena_printf(c->arena, "must be %s of %s", rule, text));
}

static void check_names(struct check *c, const struct json *spec, const char *part)
{
    static const char *const supported[] = {"cpu", "hugepages-", "memory", NULL};
    const struct json *m = json_first(json_get(json_get(spec, "resources"), part));
    for (; m; m = m->next) {
        if (pod_level_supports(m->key))
            continue;
        c->invalid = true;
        if (c->errors)
            field_check_enum(c->errors, FIELD_KEY(FIELD(c->field, part), m->key),
                             json_new_str(c->arena, m->key), supported);
    }
}

/* Containers may overcommit the pod's limits, except for huge pages. */
static void check_totals(struct check *c, const struct json *spec, const char *part)
{
    const bool limits = cstr_eq(part, "limits");
    const struct part p = read_part(c->arena, spec, part);
    const struct json *m = json_first(json_get(json_get(spec, "resources"), part));
    for (; m; m = m->next) {
        const struct amount *own = amounts_get(&p.own, m->key);
        const struct amount *total = amounts_get(&p.containers, m->key);
        if (own && total && (!limits || is_huge_pages(m->key)) &&
            quantity_cmp(&total->quantity, &own->quantity) > 0)
            report(c, FIELD_KEY(FIELD(c->field, part), m->key), m,
                   limits ? "greater than or equal to aggregate container limits"
                          : "greater than or equal to aggregate container requests",
                   &total->quantity);
    }
}

static void check_container_limits(struct check *c, const struct json *spec)
{
    struct amounts own;
    int64_t i = 0;
    amounts_init(&own, c->arena);
    amounts_read(&own, json_path(spec, "resources.limits"));
    for (const struct json *x = json_first(json_get(spec, "containers")); x; x = x->next, i++)
        for (const struct json *m = json_first(json_path(x, "resources.limits")); m; m = m->next) {
            const struct amount *bound = amounts_get(&own, m->key);
            struct quantity limit;
            if (bound && quantity_parse(json_str(m), &limit, NULL) == 0 &&
                quantity_cmp(&limit, &bound->quantity) > 0)
                report(
                    c,
                    FIELD(FIELD_KEY(FIELD_AT(FIELD(c->field, "containers"), i), m->key), "limits"),
                    m, "less than or equal to pod limits", &bound->quantity);
        }
}

static bool is_invalid(struct check c, const struct json *spec)
{
    if (!has_resources(spec))
        return false;
    check_names(&c, spec, "limits");
    check_names(&c, spec, "requests");
    check_totals(&c, spec, "requests");
    check_totals(&c, spec, "limits");
    check_container_limits(&c, spec);
    return c.invalid;
}

void pod_resources_validate(struct write *w, const struct field *f, const struct json *template)
{
    const struct json *spec = json_get(template, "spec");
    const struct field *at = FIELD(f, "spec");
    struct check c = {.arena = w->a, .field = FIELD(at, "resources")};
    if (!is_invalid(c, spec) || is_invalid(c, field_value_at(w->old, at)) ||
        write_is_for_old_workload(w))
        return;
    c.errors = &w->errors;
    is_invalid(c, spec);
}
