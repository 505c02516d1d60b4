/* See pod_rules.h. */
#include "controlplane/api/kinds/pods/pod_rules.h"

#include "controlplane/api/kinds/node_selector_values.h"
#include "controlplane/api/kinds/pods/pod_rules_int.h"
#include "controlplane/api/old_workloads.h"
#include "controlplane/api/pod_resources.h"

static const struct pod_rule {
    void (*pod)(struct pod_check *p);
    void (*container)(struct pod_check *p, const struct container_at *c);
    bool skips_pod_updates;
} rules[] = {
    {.pod = pod_check_mirror},
    {.pod = pod_check_tolerations_annotation},
    {.pod = pod_check_deletion_cost},
    {.pod = pod_check_profile_annotations},
    {.pod = pod_check_image_volumes},
    {.pod = pod_check_ephemeral_sources},
    {.pod = pod_check_ephemeral_volumes},
    {.pod = pod_check_claims, .container = container_check_claims},
    {.container = container_check_resize_policy},
    {.container = container_check_restart_rules},
    {.container = container_check_init_ports},
    {.pod = pod_check_affinity_keys},
    {.pod = pod_check_search_domains},
    {.pod = pod_check_addresses},
    {.container = container_check_user_namespace},
    {.pod = pod_check_hostname_override},
    {.pod = pod_check_runtime_class},
    {.pod = pod_check_windows},
    {.pod = pod_check_windows_options, .container = container_check_windows_options},
    {.container = container_check_env_files},
    {.pod = pod_check_profile_fields,
     .container = container_check_profile_fields,
     .skips_pod_updates = true},
};

enum { RULE_COUNT = sizeof rules / sizeof rules[0] };
_Static_assert(RULE_COUNT <= 64, "a set of rules is a uint64_t");

const char *const pod_container_lists[CONTAINER_KINDS + 1] = {
    [CONTAINER_INIT] = "initContainers",
    [CONTAINER_REGULAR] = "containers",
    [CONTAINER_EPHEMERAL] = "ephemeralContainers",
};

const struct json *pod_check_find(struct pod_check *p, struct map *index, const char *const *lists,
                                  struct str name)
{
    for (const bool filled = index->count > 0; !filled && *lists; lists++)
        for (struct json *x = json_first(json_get(p->spec, *lists)); x; x = x->next)
            if (map_set(index, str_of(json_path_cstr(x, "name")), x, NULL) < 0)
                field_forbidden(p->errors, p->spec_field, "out of memory");
    return name.n ? map_get(index, name) : NULL;
}

static void apply(const struct pod_rule *rule, struct pod_check *p)
{
    if (rule->pod)
        rule->pod(p);
    for (enum container_kind kind = 0; rule->container && kind < CONTAINER_KINDS; kind++) {
        const char *list = pod_container_lists[kind];
        int64_t i = 0;
        for (const struct json *c = json_first(json_get(p->spec, list)); c; c = c->next, i++)
            rule->container(
                p, &(struct container_at){kind, FIELD_AT(FIELD(p->spec_field, list), i), c});
    }
}

/* Applies a set of rules, and returns those that are broken. p: has errors, form and name. */
static uint64_t check(struct pod_check p, uint64_t set, const struct field *f,
                      const struct json *template)
{
    uint64_t broken = 0;
    p.spec = json_get(template, "spec");
    p.spec_field = FIELD(f, "spec");
    p.annotations_field = FIELD(f ? f : FIELD(NULL, "metadata"), "annotations");
    p.annotations = json_index_of(json_path(template, "metadata.annotations"));
    for (size_t i = 0; i < RULE_COUNT; i++) {
        const unsigned before = p.errors->count;
        if (set >> i & 1)
            apply(&rules[i], &p);
        broken |= (uint64_t)(p.errors->count != before) << i;
    }
    json_index_done(&p.annotations);
    map_done(&p.volumes, NULL);
    map_done(&p.claims, NULL);
    map_done(&p.containers, NULL);
    return broken;
}

/* Which of the broken rules the write has only inherited. */
static uint64_t inherited(struct write *w, struct pod_check p, uint64_t broken,
                          const struct field *f)
{
    if (!w->is_create)
        return check(p, broken, f, field_value_at(w->old, f));
    /* A node creates only mirror pods, and runs the static pod in any case. */
    if (!f && user_in(&w->r->user, "system:nodes"))
        return broken;
    if (!f)
        p.form = POD_FORM_SOURCE;
    return check(p, broken, f, write_source_template(w));
}

void pod_rules_validate(struct write *w, const struct field *f, const struct json *template)
{
    struct field_errors found = {.arena = w->a};
    struct pod_check p = {.errors = &found,
                          .form = f ? POD_FORM_TEMPLATE : POD_FORM_POD,
                          .name = f ? STR("") : w->name};
    uint64_t set = 0;
    node_affinity_values_validate(w, f, template);
    pod_resources_validate(w, f, template);
    for (size_t i = 0; i < RULE_COUNT; i++)
        set |= (uint64_t)(f || w->is_create || !rules[i].skips_pod_updates) << i;
    const uint64_t broken = check(p, set, f, template);
    if (!broken)
        return;
    const uint64_t rejected = broken & ~inherited(w, p, broken, f);
    p.errors = &w->errors;
    if (rejected)
        check(p, rejected, f, template);
    else if (found.first)
        request_warn(w->r, "%s: %s (a new object with this value is rejected)", found.first->field,
                     found.first->message);
}
