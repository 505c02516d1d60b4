/* Annotations that act like fields of a pod. See pod_rules.h and pod_parts.h. */
#include "controlplane/api/kinds/pods/pod_rules_int.h"

#define MIRROR          "kubernetes.io/config.mirror"
#define DELETION_COST   "controller.kubernetes.io/pod-deletion-cost"
#define TOLERATIONS     "scheduler.alpha.kubernetes.io/tolerations"
#define SECCOMP_POD     "seccomp.security.alpha.kubernetes.io/pod"
#define SECCOMP_PREFIX  "container.seccomp.security.alpha.kubernetes.io/"
#define APPARMOR_PREFIX "container.apparmor.security.beta.kubernetes.io/"

void pod_check_mirror(struct pod_check *p)
{
    const struct json *mirror = json_index_get(&p->annotations, STR(MIRROR));
    if (mirror && !json_path_str(p->spec, "nodeName").n)
        field_invalid(p->errors, FIELD_KEY(p->annotations_field, STR(MIRROR)), mirror,
                      "must set spec.nodeName if mirror pod annotation is set");
    if (mirror && p->form != POD_FORM_TEMPLATE && json_count(json_get(p->spec, "resourceClaims")))
        field_forbidden(p->errors, FIELD(NULL, ""), "static pods do not support resource claims");
}

void pod_check_deletion_cost(struct pod_check *p)
{
    const struct json *value = json_index_get(&p->annotations, STR(DELETION_COST));
    const struct str text = json_str(value);
    int64_t cost;
    if (value && (str_to_i64(text, &cost) < 0 || cost < INT32_MIN || cost > INT32_MAX ||
                  (text.n > 1 && text.p[0] == '0')))
        field_invalid(p->errors, FIELD_KEY(p->annotations_field, STR(DELETION_COST)), value,
                      "must be a 32bit integer");
}

void pod_check_tolerations_annotation(struct pod_check *p)
{
    const struct str text = json_str(json_index_get(&p->annotations, STR(TOLERATIONS)));
    struct json *list;
    if (!text.n)
        return;
    if (json_parse(p->errors->arena, text, NULL, &list, NULL) == 0 &&
        (json_is(list, JSON_ARRAY) || json_absent(list)))
        tolerations_validate(p->errors, FIELD(p->annotations_field, TOLERATIONS), list);
    else
        field_invalid_str(p->errors, p->annotations_field, STR(TOLERATIONS),
                          "must be a list of tolerations in JSON");
}

/* ---- seccomp and AppArmor ---- */

struct profile {
    const char *type; /* as in the field; NULL: the annotation is invalid */
    struct str localhost;
};

static struct str after(struct str s, const char *prefix)
{
    return str_make(s.p + strlen(prefix), s.n - strlen(prefix));
}

static bool is_apparmor(const struct json *annotation)
{
    return str_starts(annotation->key, STR(APPARMOR_PREFIX));
}

static struct profile profile_of(const struct json *annotation)
{
    const struct str text = json_str(annotation);
    if (str_starts(text, STR("localhost/")))
        return (struct profile){"Localhost", after(text, "localhost/")};
    if (str_is(text, "runtime/default") ||
        (str_is(text, "docker/default") && !is_apparmor(annotation)))
        return (struct profile){.type = "RuntimeDefault"};
    return (struct profile){.type = str_is(text, "unconfined") ? "Unconfined" : NULL};
}

static void check_apparmor(struct pod_check *p, const struct json *annotation)
{
    const struct field *f = FIELD_KEY(p->annotations_field, annotation->key);
    const struct str container = after(annotation->key, APPARMOR_PREFIX);
    if (!pod_check_find(p, &p->containers, pod_container_lists, container))
        field_invalid_str(p->errors, f, container, "container not found");
    if (json_str(annotation).n && !profile_of(annotation).type)
        field_invalid(p->errors, f, annotation,
                      arena_printf(p->errors->arena, "invalid AppArmor profile name: \"%s\"",
                                   json_cstr(annotation)));
}

static void check_seccomp(struct pod_check *p, const struct json *annotation)
{
    const char *key = arena_strndup(p->errors->arena, annotation->key.p, annotation->key.n);
    const struct field *f = FIELD(p->annotations_field, key);
    const struct profile profile = profile_of(annotation);
    if (!profile.type)
        field_invalid(p->errors, f, annotation, "must be a valid seccomp profile");
    descending_path_validate(p->errors, f, profile.localhost);
}

void pod_check_profile_annotations(struct pod_check *p)
{
    for (const struct json *m = json_first(p->annotations.object); m; m = m->next)
        if (is_apparmor(m))
            check_apparmor(p, m);
        else if (str_is(m->key, SECCOMP_POD) || str_starts(m->key, STR(SECCOMP_PREFIX)))
            check_seccomp(p, m);
}

/* f: of the pod's spec or of a container. */
static void check_match(struct field_errors *e, const struct field *f,
                        const struct json *annotation, const struct json *field)
{
    if (!annotation || json_absent(field))
        return;
    const bool apparmor = is_apparmor(annotation);
    const struct field *at =
        FIELD(FIELD(f, "securityContext"), apparmor ? "appArmorProfile" : "seccompProfile");
    const struct profile profile = profile_of(annotation);
    if (!str_is(json_path_str(field, "type"), profile.type))
        field_forbidden(e, FIELD(at, "type"),
                        apparmor ? "apparmor type in annotation and field must match"
                                 : "seccomp type in annotation and field must match");
    else if (!str_eq(json_path_str(field, "localhostProfile"), profile.localhost))
        field_forbidden(e, FIELD(at, "localhostProfile"),
                        apparmor ? "apparmor profile in annotation and field must match"
                                 : "seccomp profile in annotation and field must match");
}

void pod_check_profile_fields(struct pod_check *p)
{
    check_match(p->errors, p->spec_field, json_index_get(&p->annotations, STR(SECCOMP_POD)),
                json_path(p->spec, "securityContext.seccompProfile"));
}

static const struct json *annotation_of(struct arena *a, struct json_index *annotations,
                                        const char *prefix, const struct json *container)
{
    if (!json_count(annotations->object))
        return NULL;
    const struct str parts[] = {str_of(prefix), json_path_str(container, "name")};
    const struct str key = arena_join(a, parts, 2);
    return key.p ? json_index_get(annotations, key) : NULL;
}

void container_check_profile_fields(struct pod_check *p, const struct container_at *c)
{
    struct field_errors *e = p->errors;
    const struct json *own = json_path(c->json, "securityContext.appArmorProfile");
    check_match(e, c->field, annotation_of(e->arena, &p->annotations, SECCOMP_PREFIX, c->json),
                json_path(c->json, "securityContext.seccompProfile"));
    check_match(e, c->field, annotation_of(e->arena, &p->annotations, APPARMOR_PREFIX, c->json),
                json_absent(own) ? json_path(p->spec, "securityContext.appArmorProfile") : own);
}

static void copy_apparmor(struct write *w, const struct json *annotation, struct json *container)
{
    const struct profile profile = profile_of(annotation);
    struct json *field = json_new(w->a, JSON_OBJECT);
    struct field_errors errors = {.arena = w->a};
    if (profile.type)
        json_set_cstr(w->a, field, "type", profile.type);
    if (profile.localhost.n)
        json_set_str(w->a, field, "localhostProfile", profile.localhost);
    if (json_equal(field, json_path(w->object, "spec.securityContext.appArmorProfile")))
        return;
    app_armor_validate(&errors, NULL, field);
    if (!errors.count)
        json_set_path(w->a, container, "securityContext.appArmorProfile", field);
    request_warn(w->r,
                 "metadata.annotations[" STR_FMT
                 "]: deprecated since v1.30; use the \"appArmorProfile\" field instead",
                 STR_ARG(annotation->key));
}

void pod_annotations_prepare_create(struct write *w)
{
    const struct json *spec = json_get(w->object, "spec");
    CLEANUP_JSON_INDEX struct json_index annotations =
        json_index_of(json_path(w->object, "metadata.annotations"));
    if (str_is(json_path_str(spec, "os.name"), "windows"))
        return;
    for (const char *const *list = pod_container_lists; *list; list++)
        for (struct json *c = json_first(json_get(spec, *list)); c; c = c->next) {
            const struct json *annotation = annotation_of(w->a, &annotations, APPARMOR_PREFIX, c);
            if (annotation && json_absent(json_path(c, "securityContext.appArmorProfile")))
                copy_apparmor(w, annotation, c);
        }
}

/* ---- updates ---- */

static bool is_immutable(const struct json *annotation)
{
    return is_apparmor(annotation) || str_is(annotation->key, MIRROR);
}

void pod_annotations_validate_update(struct write *w)
{
    const struct field *f = FIELD(FIELD(NULL, "metadata"), "annotations");
    CLEANUP_JSON_INDEX struct json_index now =
        json_index_of(json_path(w->object, "metadata.annotations"));
    CLEANUP_JSON_INDEX struct json_index old =
        json_index_of(json_path(w->old, "metadata.annotations"));
    for (const struct json *m = json_first(old.object); m; m = m->next)
        if (is_immutable(m) && !json_equal(m, json_index_get(&now, m->key)))
            field_forbidden(&w->errors, FIELD_KEY(f, m->key),
                            is_apparmor(m) ? "may not remove or update AppArmor annotations"
                                           : "may not remove or update mirror pod annotation");
    for (const struct json *m = json_first(now.object); m; m = m->next)
        if (is_immutable(m) && !json_index_get(&old, m->key))
            field_forbidden(&w->errors, FIELD_KEY(f, m->key),
                            is_apparmor(m) ? "may not add AppArmor annotations"
                                           : "may not add mirror pod annotation");
}
