/* Containers that are valid but hide something: environment, ports, profiles. See pod_parts.h. */
#include "controlplane/api/kinds/pods/pod_parts.h"
#include "controlplane/api/kinds/pods/port_warnings.h"
#include "lib/codec/json_index.h"

static const char *text(struct write *w, const struct field *f)
{
    return field_text(w->a, f);
}

/* ---- environment ---- */

static void warn_env(struct write *w, const struct field *f, const struct json *env)
{
    struct map seen = {0};
    int64_t i = 0;
    for (const struct json *v = json_first(env); v; v = v->next, i++) {
        struct str name = json_path_str(v, "name"), value = json_path_str(v, "value");
        void *before = NULL;
        if (map_set(&seen, name, w, &before) < 0 || !before)
            continue;
        /* X="$(X) and more" goes on from what was there. */
        struct str own = str_of(arena_printf(w->a, "$(" STR_FMT ")", STR_ARG(name)));
        if (json_absent(json_get(v, "valueFrom")) && str_find(value, own) >= 0 && !str_eq(value, own))
            continue;
        request_warn(w->r,
                     "%s: hides previous definition of \"" STR_FMT
                     "\", which may be dropped when using apply",
                     text(w, FIELD_AT(f, i)), STR_ARG(name));
    }
    map_done(&seen, NULL);
}

/* ---- profiles that are annotations ---- */

static void warn_profile(struct write *w, const struct field *f, struct json_index *annotations,
                         const struct json *container, const char *prefix, const char *member,
                         const char *since)
{
    const struct str parts[] = {str_of(prefix), json_path_str(container, "name")};
    const char *key = annotations->object ? arena_join(w->a, parts, 2).p : NULL;
    if (!key || !json_index_get(annotations, str_of(key)) ||
        !json_absent(json_get(json_get(container, "securityContext"), member)))
        return;
    request_warn(w->r, "%s: %s; use the \"%s\" field instead",
                 text(w, FIELD_KEY(FIELD(FIELD(f, "metadata"), "annotations"), str_of(key))), since,
                 member);
}

void containers_warn(struct write *w, const struct field *f, const struct json *template)
{
    static const char *const lists[] = {"initContainers", "containers", "ephemeralContainers"};
    const struct field *spec = FIELD(f, "spec");
    CLEANUP_JSON_INDEX struct json_index annotations = json_index_of(json_path(template, "metadata.annotations"));
    for (size_t k = 0; k < 3; k++) {
        int64_t i = 0;
        const struct json *c = json_first(json_get(json_get(template, "spec"), lists[k]));
        for (; c; c = c->next, i++) {
            const struct field *at = FIELD_AT(FIELD(spec, lists[k]), i);
            warn_env(w, FIELD(at, "env"), json_get(c, "env"));
            fraction_warn(w, FIELD(FIELD(at, "resources"), "limits"),
                          json_path(c, "resources.limits"));
            fraction_warn(w, FIELD(FIELD(at, "resources"), "requests"),
                          json_path(c, "resources.requests"));
            warn_profile(w, f, &annotations, c, "container.seccomp.security.alpha.kubernetes.io/",
                         "seccompProfile", "non-functional in v1.27+");
            if (f)
                warn_profile(w, f, &annotations, c, "container.apparmor.security.beta.kubernetes.io/",
                             "appArmorProfile", "deprecated since v1.30");
        }
    }
    ports_warn(w, spec, json_get(template, "spec"));
}
