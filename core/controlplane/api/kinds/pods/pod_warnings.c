/*
 * What a user is warned of who writes a pod or a template of pods that is valid, but does not do what
 * it seems to say (pkg/api/pod/warnings.go). Ports and environment are in container_warnings.c.
 */
#include "controlplane/api/kinds/pods/pod_parts.h"

#include "controlplane/api/kinds/network/cidr.h"
#include "controlplane/api/kinds/node_selector_values.h"
#include "controlplane/api/kinds/storage/volume_source.h"
#include "lib/codec/json_list_index.h"
#include "lib/codec/quantity.h"

static const char null_selector[] = "a null labelSelector results in matching no pod",
                  seccomp[] = "seccomp.security.alpha.kubernetes.io/pod";

static const char *text(struct write *w, const struct field *f)
{
    return field_text(w->a, f);
}

/* ---- where it runs ---- */

static void warn_term(struct write *w, const struct field *f, const struct json *term)
{
    int64_t i = 0;
    for (const struct json *x = json_first(json_get(term, "matchExpressions")); x; x = x->next, i++) {
        const char *why = node_label_deprecated(json_path_str(x, "key"));
        const struct field *at = FIELD(FIELD_AT(FIELD(f, "matchExpressions"), i), "key");
        if (why)
            request_warn(w->r, "%s: %s is %s", text(w, at), json_path_cstr(x, "key"), why);
    }
}

static void warn_pod_terms(struct write *w, const struct field *f, const struct json *affinity)
{
    static const char required[] = "requiredDuringSchedulingIgnoredDuringExecution",
                      preferred[] = "preferredDuringSchedulingIgnoredDuringExecution";
    int64_t i = 0;
    const struct json *t;
    for (t = json_first(json_get(affinity, required)); t; t = t->next, i++)
        if (json_absent(json_get(t, "labelSelector")))
            request_warn(w->r, "%s: %s",
                         text(w, FIELD(FIELD_AT(FIELD(f, required), i), "labelSelector")),
                         null_selector);
    i = 0;
    for (t = json_first(json_get(affinity, preferred)); t; t = t->next, i++)
        if (json_absent(json_path(t, "podAffinityTerm.labelSelector")))
            request_warn(w->r, "%s: %s",
                         text(w, FIELD(FIELD(FIELD_AT(FIELD(f, preferred), i), "podAffinityTerm"),
                                       "labelSelector")),
                         null_selector);
}

static void warn_node_affinity(struct write *w, const struct field *f, const struct json *affinity)
{
    static const char required[] = "requiredDuringSchedulingIgnoredDuringExecution",
                      preferred[] = "preferredDuringSchedulingIgnoredDuringExecution";
    const struct json *t = json_first(json_get(json_get(affinity, required), "nodeSelectorTerms"));
    int64_t i = 0;
    for (; t; t = t->next)
        warn_term(w, FIELD_AT(FIELD(FIELD(f, required), "nodeSelectorTerms"), i++), t);
    i = 0;
    for (t = json_first(json_get(affinity, preferred)); t; t = t->next, i++) {
        const struct field *at = FIELD(FIELD_AT(FIELD(f, preferred), i), "preference");
        warn_term(w, at, json_get(t, "preference"));
        node_term_values_warn(w, at, json_get(t, "preference"));
    }
}

static void warn_place(struct write *w, const struct field *f, const struct json *spec)
{
    const struct field *affinity = FIELD(f, "affinity");
    const struct json *m;
    int64_t i = 0;
    for (m = json_first(json_get(spec, "nodeSelector")); m; m = m->next)
        if (node_label_deprecated(m->key))
            request_warn(w->r, "%s: %s", text(w, FIELD_KEY(FIELD(f, "nodeSelector"), m->key)),
                         node_label_deprecated(m->key));
    warn_node_affinity(w, FIELD(affinity, "nodeAffinity"), json_path(spec, "affinity.nodeAffinity"));
    warn_pod_terms(w, FIELD(affinity, "podAffinity"), json_path(spec, "affinity.podAffinity"));
    warn_pod_terms(w, FIELD(affinity, "podAntiAffinity"), json_path(spec, "affinity.podAntiAffinity"));
    for (m = json_first(json_get(spec, "topologySpreadConstraints")); m; m = m->next, i++) {
        const struct field *at = FIELD_AT(FIELD(f, "topologySpreadConstraints"), i);
        const char *key = json_path_cstr(m, "topologyKey"), *why = node_label_deprecated(str_of(key));
        if (why)
            request_warn(w->r, "%s: %s is %s", text(w, FIELD(at, "topologyKey")), key, why);
        if (json_absent(json_get(m, "labelSelector")))
            request_warn(w->r, "%s: %s", text(w, FIELD(at, "labelSelector")), null_selector);
    }
}

/* ---- annotations that once were settings ---- */

static void warn_annotations(struct write *w, const struct field *f, const struct json *template)
{
    static const char *const dead[][2] = {
        {"scheduler.alpha.kubernetes.io/critical-pod",
         "non-functional in v1.16+; use the \"priorityClassName\" field instead"},
        {"security.alpha.kubernetes.io/sysctls",
         "non-functional in v1.11+; use the \"sysctls\" field instead"},
        {"security.alpha.kubernetes.io/unsafe-sysctls",
         "non-functional in v1.11+; use the \"sysctls\" field instead"},
    };
    const struct json *annotations = json_path(template, "metadata.annotations");
    const struct field *at = FIELD(FIELD(f, "metadata"), "annotations");
    for (size_t i = 0; i < sizeof dead / sizeof dead[0]; i++)
        if (json_get(annotations, dead[i][0]))
            request_warn(w->r, "%s: %s", text(w, FIELD_KEY(at, str_of(dead[i][0]))), dead[i][1]);
    if (json_get(annotations, seccomp) &&
        json_absent(json_path(template, "spec.securityContext.seccompProfile")))
        request_warn(w->r,
                     "%s: non-functional in v1.27+; use the \"seccompProfile\" field instead",
                     text(w, FIELD_KEY(at, str_of(seccomp))));
}

/* ---- volumes ---- */

static void warn_volumes(struct write *w, const struct field *f, const struct json *volumes)
{
    int64_t i = 0;
    for (const struct json *v = json_first(volumes); v; v = v->next, i++) {
        const struct json *claim = json_path(v, "ephemeral.volumeClaimTemplate.spec");
        const struct field *template =
            FIELD(FIELD(FIELD_AT(f, i), "ephemeral"), "volumeClaimTemplate");
        pod_volume_source_warn(w->r, FIELD_AT(f, i), v);
        if (claim)
            claim_spec_warn(w, FIELD(template, "spec"), claim);
        volume_overlap_warn(w, v);
    }
}

/* ---- lists whose entries ought to differ ---- */

static void warn_repeated(struct write *w, const struct field *f, const struct json *list,
                          const char *member)
{
    int64_t i = 0;
    CLEANUP_JSON_LIST_INDEX struct json_list_index index = json_list_index_of(list, member);
    for (const struct json *m = json_first(list); m; m = m->next, i++) {
        struct str value = json_str(json_get(m, member));
        const struct json *o = json_list_index_get(&index, value);
        if (o != m)
            request_warn(w->r, "%s: duplicate %s \"" STR_FMT "\"",
                         text(w, FIELD(FIELD_AT(f, i), member)), member, STR_ARG(value));
    }
}

static void warn_secrets(struct write *w, const struct field *f, const struct json *secrets)
{
    int64_t i = 0;
    warn_repeated(w, f, secrets, "name");
    for (const struct json *s = json_first(secrets); s; s = s->next, i++)
        if (!json_path_str(s, "name").n)
            request_warn(w->r, "%s: invalid empty name \"\"", text(w, FIELD(FIELD_AT(f, i), "name")));
}

void fraction_warn(struct write *w, const struct field *f, const struct json *quantities)
{
    static const char *const names[] = {"memory", "ephemeral-storage"};
    for (size_t i = 0; i < 2; i++) {
        const struct json *q = json_get(quantities, names[i]);
        struct quantity value;
        if (q && quantity_parse(json_str(q), &value, NULL) == 0 && quantity_milli(&value) % 1000)
            request_warn(w->r,
                         "%s: fractional byte value \"" STR_FMT "\" is invalid, must be an integer",
                         text(w, FIELD_KEY(f, str_of(names[i]))), STR_ARG(json_str(q)));
    }
}

static void warn_addresses(struct write *w, const struct field *f, const struct json *spec)
{
    const struct field *servers = FIELD(FIELD(f, "dnsConfig"), "nameservers");
    const struct json *m;
    int64_t i = 0;
    for (m = json_first(json_path(spec, "dnsConfig.nameservers")); m; m = m->next)
        ip_warn(w, FIELD_AT(servers, i++), json_str(m));
    i = 0;
    for (m = json_first(json_get(spec, "hostAliases")); m; m = m->next)
        ip_warn(w, FIELD(FIELD_AT(FIELD(f, "hostAliases"), i++), "ip"), json_path_str(m, "ip"));
}

void template_warn(struct write *w, const struct field *f, const struct json *template)
{
    const struct json *spec = json_get(template, "spec");
    const struct field *at = FIELD(f, "spec");
    if (!w->is_create && json_equal(json_path(w->object, "metadata.generation"), json_path(w->old, "metadata.generation")))
        return;
    warn_place(w, at, spec);
    warn_annotations(w, f, template);
    warn_volumes(w, FIELD(at, "volumes"), json_get(spec, "volumes"));
    warn_repeated(w, FIELD(at, "hostAliases"), json_get(spec, "hostAliases"), "ip");
    warn_secrets(w, FIELD(at, "imagePullSecrets"), json_get(spec, "imagePullSecrets"));
    fraction_warn(w, FIELD(at, "overhead"), json_get(spec, "overhead"));
    containers_warn(w, f, template);
    warn_addresses(w, at, spec);
    if (json_path_i64(spec, "terminationGracePeriodSeconds", 0) < 0)
        request_warn(w->r, "%s: must be >= 0; negative values are invalid and will be treated as 1",
                     text(w, FIELD(at, "terminationGracePeriodSeconds")));
}
