/* See tolerated.h. */
#include "controlplane/api/kinds/tolerated.h"

#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/kinds/unique.h"
#include "controlplane/api/kinds/workloads/job.h"
#include "controlplane/api/local.h"
#include "lib/codec/names.h"

#include <ctype.h>

static void check_resource_names(struct field_errors *e, const struct field *f,
                                 const struct json *rule)
{
    CLEANUP_UNIQUE struct unique seen = {0};
    int64_t i = 0;
    for (const struct json *n = json_first(json_get(rule, "resourceNames")); n; n = n->next, i++) {
        const struct field *at = FIELD_AT(FIELD(f, "resourceNames"), i);
        field_check_name(e, at, json_str(n), names_path_segment);
        if (!unique_add(e->arena, &seen, json_str(n)))
            field_duplicate(e, at, json_str(n));
    }
}

static void check_match(struct field_errors *e, const struct json *object, const char *path)
{
    static const char *const lists[] = {"resourceRules", "excludeResourceRules"};
    for (size_t k = 0; k < sizeof lists / sizeof lists[0]; k++) {
        const struct json *rule = json_first(json_get(json_path(object, path), lists[k]));
        for (int64_t i = 0; rule; rule = rule->next, i++)
            check_resource_names(e, FIELD_AT(FIELD(FIELD(NULL, path), lists[k]), i), rule);
    }
}

static const char *identifier_rule(struct str name)
{
    for (size_t i = 0; i < name.n; i++)
        if (name.p[i] != '_' && !(i ? isalnum : isalpha)((unsigned char)name.p[i]))
            return "must be a valid CEL identifier";
    return NULL;
}

static const char *api_version_rule(struct str text)
{
    struct str group = {0};
    if (str_find_byte(text, '/') >= 0)
        str_split(&text, '/', &group);
    const char *fault = group.n ? names_dns1123_subdomain(group) : NULL;
    return fault ? fault : names_dns1035_label(text);
}

static const char *kind_rule(struct str kind)
{
    char lower[64];
    if (!str_copy(lower, sizeof lower, kind))
        return names_dns1035_label(kind);
    for (char *c = lower; *c; c++)
        *c = (char)tolower((unsigned char)*c);
    return names_dns1035_label(str_of(lower));
}

static void check_if_set(struct field_errors *e, const struct field *f, const struct json *object,
                         const char *path, const char *(*rule)(struct str))
{
    if (json_path_str(object, path).n)
        field_check_name(e, FIELD(f, path), json_path_str(object, path), rule);
}

static void check_policy(struct field_errors *e, struct write *w)
{
    const struct json *v = json_first(json_path(w->object, "spec.variables"));
    check_match(e, w->object, "spec.matchConstraints");
    check_if_set(e, NULL, w->object, "spec.paramKind.apiVersion", api_version_rule);
    check_if_set(e, NULL, w->object, "spec.paramKind.kind", kind_rule);
    for (int64_t i = 0; v; v = v->next, i++)
        field_check_name(e, FIELD(FIELD_AT(FIELD(NULL, "spec.variables"), i), "name"),
                         json_path_str(v, "name"), identifier_rule);
}

static void check_binding(struct field_errors *e, struct write *w)
{
    check_match(e, w->object, "spec.matchResources");
    check_if_set(e, NULL, w->object, "spec.paramRef.name", names_path_segment);
}

static void check_pod_status(struct field_errors *e, struct write *w)
{
    static const char list[] = "status.ephemeralContainerStatuses",
                      name[] = "allocatedResourcesStatus";
    int64_t i = 0;
    for (const struct json *s = json_first(json_path(w->object, list)); s; s = s->next, i++)
        if (json_get(s, name))
            field_forbidden(e, FIELD(FIELD_AT(FIELD(NULL, list), i), name),
                            "an ephemeral container has no resources");
}

static void check_job_status(struct field_errors *e, struct write *w)
{
    if (!json_path(w->object, "spec.managedBy"))
        job_start_time_validate(e, w);
}

static void check_node(struct field_errors *e, struct write *w)
{
    const struct json *capacity = json_path(w->object, "status.nodeInfo.swap.capacity");
    if (json_i64(capacity, 1) <= 0) /* the path is upstream's */
        field_invalid(e, FIELD(NULL, "metadata.nodeSwapStatus.capacity"), capacity,
                      "must be greater than zero");
}

static void check_claim_templates(struct field_errors *e, struct write *w)
{
    static const char list[] = "spec.volumeClaimTemplates";
    const struct json *claim = w->is_create ? json_first(json_path(w->object, list)) : NULL;
    for (int64_t i = 0; claim; claim = claim->next, i++) {
        const struct field *f = FIELD_AT(FIELD(NULL, list), i);
        check_if_set(e, f, claim, "spec.dataSource.apiGroup", names_dns1123_subdomain);
        check_if_set(e, f, claim, "spec.dataSourceRef.apiGroup", names_dns1123_subdomain);
    }
}

static const struct {
    const struct kind *kind;
    const char *subresource;
    void (*check)(struct field_errors *e, struct write *w);
} rules[] = {
    {&kind_admission_policy, "", check_policy},
    {&kind_mutating_policy, "", check_policy},
    {&kind_admission_binding, "", check_binding},
    {&kind_mutating_binding, "", check_binding},
    {&kind_node, "", check_node},
    {&kind_stateful_set, "", check_claim_templates},
    {&kind_pod, "status", check_pod_status},
    {&kind_job, "status", check_job_status},

};

void tolerated_check(struct write *w)
{
    struct field_errors found = {.arena = w->a};
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++)
        if (rules[i].kind == w->kind && cstr_eq(rules[i].subresource, w->subresource) &&
            !api_local_sent(w->r))
            rules[i].check(w->errors.count ? &w->errors : &found, w);
    for (const struct field_error *e = found.first; e; e = e->next)
        request_warn(w->r, "%s: %s (Kubernetes rejects this)", e->field, e->message);
}
