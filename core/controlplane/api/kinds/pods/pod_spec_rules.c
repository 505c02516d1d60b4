/* Rules for a pod's spec as a whole. See pod_rules.h. */
#include "controlplane/api/kinds/network/cidr.h"
#include "controlplane/api/kinds/pods/pod_rules_int.h"
#include "controlplane/api/kinds/unique.h"
#include "lib/codec/names.h"

enum { HOSTNAME_MAX_BYTES = 64 };

/* KEP-4762 */
void pod_check_hostname_override(struct pod_check *p)
{
    const struct field *f = FIELD(p->spec_field, "hostnameOverride");
    const struct json *name = json_get(p->spec, "hostnameOverride");
    if (json_absent(name))
        return;
    if (json_path_bool(p->spec, "setHostnameAsFQDN", false))
        field_forbidden(p->errors, f, "may not be specified when setHostnameAsFQDN is true");
    if (json_path_bool(p->spec, "hostNetwork", false))
        field_forbidden(p->errors, f, "may not be specified when hostNetwork is true");
    if (json_str(name).n > HOSTNAME_MAX_BYTES)
        field_too_long(p->errors, f, HOSTNAME_MAX_BYTES);
    field_check_name(p->errors, f, json_str(name), names_dns1123_subdomain);
}

/* pod_spec_validate checks a name that is not empty. */
void pod_check_runtime_class(struct pod_check *p)
{
    const struct json *name = json_get(p->spec, "runtimeClassName");
    if (!json_absent(name) && !json_str(name).n)
        field_check_name(p->errors, FIELD(p->spec_field, "runtimeClassName"), STR(""),
                         names_dns1123_subdomain);
}

/* A second source is forbidden, and its fields are not validated. */
static bool has_only_source(const struct json *volume, const char *source)
{
    return json_get(volume, source) && json_count(volume) - (json_get(volume, "name") != NULL) == 1;
}

/* KEP-4639 */
void pod_check_image_volumes(struct pod_check *p)
{
    const struct field *f = FIELD(p->spec_field, "volumes");
    int64_t i = 0;
    if (p->form == POD_FORM_TEMPLATE)
        return;
    for (const struct json *v = json_first(json_get(p->spec, "volumes")); v; v = v->next, i++)
        if (has_only_source(v, "image") && !json_path_str(v, "image.reference").n)
            field_required(p->errors, FIELD(FIELD(FIELD_AT(f, i), "image"), "reference"), NULL);
}

static bool is_ephemeral_claim(struct pod_check *p, struct str claim)
{
    static const char *const lists[] = {"volumes", NULL};
    const size_t prefix = p->name.n + 1;
    if (claim.n <= prefix || !str_starts(claim, p->name) || claim.p[p->name.n] != '-')
        return false;
    const struct str volume = str_make(claim.p + prefix, claim.n - prefix);
    return !json_absent(json_get(pod_check_find(p, &p->volumes, lists, volume), "ephemeral"));
}

static void check_source_groups(struct field_errors *e, const struct field *f,
                                const struct json *volume)
{
    static const char *const sources[] = {"dataSource", "dataSourceRef"};
    static const char spec[] = "ephemeral.volumeClaimTemplate.spec";
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        const struct str group =
            json_path_str(json_get(json_path(volume, spec), sources[i]), "apiGroup");
        if (group.n)
            field_check_name(e, FIELD(FIELD(FIELD(f, spec), sources[i]), "apiGroup"), group,
                             names_dns1123_subdomain);
    }
}

void pod_check_ephemeral_sources(struct pod_check *p)
{
    int64_t i = 0;
    for (const struct json *v = json_first(json_get(p->spec, "volumes")); v; v = v->next, i++)
        if (has_only_source(v, "ephemeral"))
            check_source_groups(p->errors, FIELD_AT(FIELD(p->spec_field, "volumes"), i), v);
}

/* The PersistentVolumeClaim of an ephemeral volume is named POD-VOLUME. */
void pod_check_ephemeral_volumes(struct pod_check *p)
{
    struct field_errors *e = p->errors;
    int64_t i = 0;
    if (!p->name.n || names_dns1123_subdomain(p->name))
        return;
    for (const struct json *v = json_first(json_get(p->spec, "volumes")); v; v = v->next, i++) {
        const struct field *f = FIELD_AT(FIELD(p->spec_field, "volumes"), i);
        const struct str used = json_path_str(v, "persistentVolumeClaim.claimName");
        if (is_ephemeral_claim(p, used))
            field_invalid_str(e, FIELD(FIELD(f, "persistentVolumeClaim"), "claimName"), used,
                              "must not reference a PVC that gets created for an ephemeral volume");
        const struct str name = json_path_str(v, "name");
        if (!has_only_source(v, "ephemeral") || !name.n)
            continue;
        const char *own =
            arena_printf(e->arena, STR_FMT "-" STR_FMT, STR_ARG(p->name), STR_ARG(name));
        const char *fault = own ? names_dns1123_subdomain(str_of(own)) : NULL;
        if (fault)
            field_invalid_str(e, FIELD(f, "name"), name,
                              arena_printf(e->arena, "PVC name \"%s\": %s", own, fault));
    }
}

/* A pod's selector has each of matchLabelKeys once, from pod_label_keys_merge. */
static void check_term_keys(struct pod_check *p, const struct field *f, const struct json *term)
{
    const struct json *keys = json_get(term, "matchLabelKeys");
    const struct json *selector = json_get(term, "labelSelector");
    CLEANUP_UNIQUE struct unique once = {0};
    CLEANUP_UNIQUE struct unique twice = {0};
    int64_t i = 0;
    if (!json_count(keys))
        return;
    for (const struct json *m = json_first(json_get(selector, "matchLabels")); m; m = m->next)
        unique_add(p->errors->arena, &once, m->key);
    for (const struct json *x = json_first(json_get(selector, "matchExpressions")); x; x = x->next)
        if (!unique_add(p->errors->arena, &once, json_path_str(x, "key")))
            unique_add(p->errors->arena, &twice, json_path_str(x, "key"));
    for (const struct json *k = json_first(keys); k; k = k->next, i++)
        if (p->form == POD_FORM_SOURCE ? !unique_add(p->errors->arena, &once, json_str(k))
                                       : map_has(&twice.map, json_str(k)))
            field_invalid(p->errors, FIELD_AT(f, i), k,
                          "exists in both matchLabelKeys and labelSelector");
}

/* KEP-3633 */
void pod_check_affinity_keys(struct pod_check *p)
{
    static const char *const kinds[] = {"podAffinity", "podAntiAffinity"};
    static const char required[] = "requiredDuringSchedulingIgnoredDuringExecution";
    static const char preferred[] = "preferredDuringSchedulingIgnoredDuringExecution";
    for (size_t k = 0; k < sizeof kinds / sizeof kinds[0]; k++) {
        const struct field *f = FIELD(FIELD(p->spec_field, "affinity"), kinds[k]);
        const struct json *affinity = json_get(json_get(p->spec, "affinity"), kinds[k]);
        int64_t i = 0;
        for (const struct json *t = json_first(json_get(affinity, required)); t; t = t->next, i++)
            check_term_keys(p, FIELD_AT(FIELD(f, required), i), t);
        i = 0;
        for (const struct json *t = json_first(json_get(affinity, preferred)); t; t = t->next, i++)
            check_term_keys(p, FIELD(FIELD_AT(FIELD(f, preferred), i), "podAffinityTerm"),
                            json_get(t, "podAffinityTerm"));
    }
}

static const char *underscore_rule(struct str domain)
{
    for (struct str label; str_split(&domain, '.', &label);)
        if (str_ends(label, STR("_")) || str_starts(label, STR("__")) ||
            str_starts(label, STR("_-")))
            return "each label must start and end with an alphanumeric character, apart from one "
                   "leading '_'";
    return NULL;
}

/* KEP-4427. pod_spec_validate accepts an underscore wherever a letter is valid. */
void pod_check_search_domains(struct pod_check *p)
{
    const struct field *f = FIELD(FIELD(p->spec_field, "dnsConfig"), "searches");
    int64_t i = 0;
    for (struct json *s = json_first(json_path(p->spec, "dnsConfig.searches")); s; s = s->next, i++)
        field_check_name(p->errors, FIELD_AT(f, i), json_str(s), underscore_rule);
}

/* pod_network_fields.c reports what is no IP address at all. */
void pod_check_addresses(struct pod_check *p)
{
    const struct field *servers = FIELD(FIELD(p->spec_field, "dnsConfig"), "nameservers");
    const struct field *aliases = FIELD(p->spec_field, "hostAliases");
    const struct json *j = json_first(json_path(p->spec, "dnsConfig.nameservers"));
    for (int64_t i = 0; j; j = j->next, i++)
        if (!names_ip(json_str(j)))
            ip_validate(p->errors, FIELD_AT(servers, i), json_str(j), NULL);
    j = json_first(json_get(p->spec, "hostAliases"));
    for (int64_t i = 0; j; j = j->next, i++)
        if (!names_ip(json_path_str(j, "ip")))
            ip_validate(p->errors, FIELD(FIELD_AT(aliases, i), "ip"), json_path_str(j, "ip"), NULL);
}

void pod_check_windows(struct pod_check *p)
{
    if (!str_is(json_path_str(p->spec, "os.name"), "windows"))
        return;
    if (!json_absent(json_get(p->spec, "resources")))
        field_forbidden(p->errors, FIELD(p->spec_field, "resources"),
                        "may not be set for a windows pod");
    if (!json_absent(json_path(p->spec, "securityContext.seLinuxChangePolicy")))
        field_forbidden(p->errors,
                        FIELD(FIELD(p->spec_field, "securityContext"), "seLinuxChangePolicy"),
                        "cannot be set for a windows pod");
}
