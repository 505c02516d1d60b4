/* What holds for the metadata of every object (apimachinery/pkg/api/validation, registry/rest). */

#include "controlplane/api/crd/crd.h"
#include "controlplane/api/crd/list_index.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/owners.h"
#include "controlplane/api/write.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/names.h"

enum { ANNOTATIONS_BYTES = 256 * 1024, GENERATED_BASE = 58, SUFFIX = 5 };

const char *write_random_suffix(struct write *w)
{
    static const char letters[] = "bcdfghjklmnpqrstvwxz2456789";
    char text[SUFFIX + 1];
    for (size_t i = 0; i < SUFFIX; i++)
        text[i] = letters[prng_below(&w->api->prng, sizeof letters - 1)];
    text[SUFFIX] = 0;
    const char *kept = arena_strdup(w->a, text);
    return kept ? kept : "";
}

void meta_prepare_admission(struct write *w)
{
    static const char *const assigned[] = {"uid", "creationTimestamp", "deletionTimestamp",
                                           "deletionGracePeriodSeconds", "selfLink"};
    struct json *meta = json_object_at(w->a, w->object, "metadata");
    for (size_t i = 0; w->is_create && i < sizeof assigned / sizeof assigned[0]; i++)
        json_remove(meta, assigned[i]);
    if (!w->ns.n)
        json_remove(meta, "namespace");
    else if (!json_path_str(meta, "namespace").n)
        json_set_str(w->a, meta, "namespace", w->ns);
}

struct str write_shown_name(const struct write *w)
{
    return w->name.n ? w->name : json_path_str(w->object, "metadata.generateName");
}

void meta_prepare_create(struct write *w)
{
    struct json *meta = json_object_at(w->a, w->object, "metadata");
    char uid[37];
    json_remove(meta, "resourceVersion");
    struct str base = json_str(json_get(meta, "generateName"));
    if (!w->name.n && base.n) {
        if (base.n > GENERATED_BASE)
            base.n = GENERATED_BASE;
        const char *name = arena_printf(w->a, STR_FMT "%s", STR_ARG(base), write_random_suffix(w));
        w->name = str_of(name);
        w->generated_name = true;
    }
    if (w->name.n)
        json_set_str(w->a, meta, "name", w->name);
    crypto_uuid(uid);
    json_set_cstr(w->a, meta, "uid", uid);
    json_set_cstr(w->a, meta, "creationTimestamp", w->now);
    if (w->kind->flags & KIND_GENERATION)
        json_set_i64(w->a, meta, "generation", 1);
}

static void keep_old(struct write *w, struct json *meta, const struct json *old, const char *name)
{
    const struct json *was = json_get(old, name);
    if (was)
        json_set(w->a, meta, name, json_clone(w->a, was));
    else
        json_remove(meta, name);
}

static void refuse_changed(struct write *w, const struct json *meta, const struct json *old, const char *name)
{
    if (!json_absent(json_get(meta, name)) && !json_equal(json_get(meta, name), json_get(old, name)))
        field_invalid(&w->errors, FIELD(FIELD(NULL, "metadata"), name), json_get(meta, name), "field is immutable");
}

int meta_check_uid(struct write *w)
{
    struct str uid = json_path_str(w->object, "metadata.uid"), was = json_path_str(w->old, "metadata.uid");
    if (!uid.n || str_eq(uid, was))
        return 0;
    const char *why = arena_printf(w->a, "Precondition failed: UID in precondition: " STR_FMT
                                         ", UID in object meta: " STR_FMT, STR_ARG(uid), STR_ARG(was));
    return fail_conflict(w->r, w->resource, w->name, why ? why : "");
}

int meta_prepare_update(struct write *w)
{
    static const char *const kept[] = {"name",
                                       "namespace",
                                       "uid",
                                       "creationTimestamp",
                                       "deletionTimestamp",
                                       "deletionGracePeriodSeconds",
                                       "generation",
                                       "resourceVersion"};
    struct json *meta = json_object_at(w->a, w->object, "metadata");
    const struct json *old = json_get(w->old, "metadata");
    if (json_absent(json_get(old, "deletionTimestamp"))) /* only a DELETE begins that */
        refuse_changed(w, meta, old, "deletionTimestamp");
    refuse_changed(w, meta, old, "deletionGracePeriodSeconds");
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++)
        keep_old(w, meta, old, kept[i]);
    json_remove(meta, "selfLink");
    json_remove(meta, "managedFields");
    return w->a->failed ? fail_memory(w->r) : 0;
}

void meta_validate_annotations(struct field_errors *e, const struct field *f,
                               const struct json *annotations)
{
    size_t bytes = 0;
    for (const struct json *m = json_first(annotations); m; m = m->next) {
        char lower[512];
        bool fits = str_copy(lower, sizeof lower, m->key); /* otherwise it is invalid in any case */
        for (char *c = lower; *c; c++)
            *c = *c >= 'A' && *c <= 'Z' ? (char)(*c | 0x20) : *c;
        const char *wrong = names_qualified(fits ? str_of(lower) : m->key);
        field_faults(e, f, m->key, wrong);
        bytes += m->key.n + json_str(m).n;
    }
    if (bytes > ANNOTATIONS_BYTES)
        field_too_long(e, f, ANNOTATIONS_BYTES);
}

/* Objects of the first API groups may have finalizers without a domain, but only known ones. */
static bool knows_finalizers(const struct write *w)
{
    static const char *const later[] = {"admissionregistration.k8s.io", "apiextensions.k8s.io",
                                        "apiregistration.k8s.io", "coordination.k8s.io",
                                        "node.k8s.io", "policy"};
    struct str group = str_of(schema_resource_group(w->resource));
    for (size_t i = 0; i < sizeof later / sizeof later[0]; i++)
        if (str_is(group, later[i]))
            return false;
    return !crd_of(w->resource) && (group.n || !cstr_eq(schema_resource_plural(w->resource), "events")) &&
           (str_find_byte(group, '.') < 0 || str_ends(group, STR(".k8s.io")));
}

static bool holds(const struct json *list, struct str s)
{
    for (const struct json *m = json_first(list); m; m = m->next)
        if (str_eq(json_str(m), s))
            return true;
    return false;
}

void meta_validate_finalizers(struct write *w, const struct field *f, const struct json *finalizers)
{
    static const char *const known[] = {"kubernetes", "orphan", "foregroundDeletion"};
    int64_t i = 0;
    CLEANUP_LIST_INDEX struct list_index before = list_index_of(json_path(w->old, "metadata.finalizers"), NULL);
    for (const struct json *m = json_first(finalizers); m; m = m->next, i++) {
        struct str name = json_str(m);
        size_t k = 0;
        field_check_name(&w->errors, f, name, names_qualified);
        while (k < 3 && !str_is(name, known[k]))
            k++;
        if (k == 3 && str_find_byte(name, '/') < 0 && knows_finalizers(w))
            field_invalid(&w->errors, cstr_eq(f->up->name, "spec") ? f : FIELD_AT(f, i), m,
                          "name is neither a standard finalizer name nor is it fully qualified");
        else if (k == 3 && str_find_byte(name, '/') < 0 && crd_of(w->resource) &&
                 !list_index_find(&before, m))
            request_warn(w->r, "metadata.finalizers: \"" STR_FMT "\": prefer a domain-qualified finalizer name to "
                               "avoid accidental conflicts with other finalizer writers", STR_ARG(name));
    }
    if (holds(finalizers, STR("orphan")) && holds(finalizers, STR("foregroundDeletion")))
        field_invalid(&w->errors, f, finalizers, "finalizer orphan and foregroundDeletion cannot be both set");
}

/* A trailing dash becomes part of a longer name. */
static void validate_prefix(struct write *w, const struct field *meta, struct str base,
                            const char *(*rule)(struct str))
{
    char probe[300];
    STR_MUST_FORMAT(probe, sizeof probe, STR_FMT "a", (int)(base.n < 250 ? base.n : 250), base.p);
    field_faults(&w->errors, FIELD(meta, "generateName"), base, rule(str_of(probe)));
}

static void validate_name(struct write *w, const struct field *meta)
{
    const char *(*rule)(struct str) =
        w->kind->name_rule ? w->kind->name_rule : names_dns1123_subdomain;
    struct str base = json_path_str(w->object, "metadata.generateName");
    if (base.n)
        validate_prefix(w, meta, base, rule);
    if (!w->name.n)
        field_required(&w->errors, FIELD(meta, "name"), "name or generateName is required");
    else if (w->key.n > STORE_KEY_MAX && !rule(w->name))
        field_too_long(&w->errors, FIELD(meta, "name"), STORE_KEY_MAX - (w->key.n - w->name.n));
    else
        field_check_name(&w->errors, FIELD(meta, "name"), w->name, rule);
}

void meta_validate(struct write *w)
{
    const struct field *meta = FIELD(NULL, "metadata");
    const struct json *m = json_get(w->object, "metadata");
    const struct str base = json_path_str(m, "generateName");
    if (w->is_create) {
        validate_name(w, meta);
        field_check_not_negative(&w->errors, FIELD(meta, "generation"), json_get(m, "generation"));
        if (json_path_i64(m, "generation", 0) > INT64_MAX / 2) /* later writes increment it */
            field_invalid(&w->errors, FIELD(meta, "generation"), json_get(m, "generation"), "must be less than 2^62");
    } else if (base.n && !str_eq(base, json_path_str(w->old, "metadata.generateName"))) {
        validate_prefix(w, meta, base, names_path_segment);
    }
    field_check_labels(&w->errors, FIELD(meta, "labels"), json_get(m, "labels"));
    meta_validate_annotations(&w->errors, FIELD(meta, "annotations"), json_get(m, "annotations"));
    owners_validate(w);
    meta_validate_finalizers(w, FIELD(meta, "finalizers"), json_get(m, "finalizers"));
}

void meta_validate_update(struct write *w)
{
    const struct json *now = json_path(w->object, "metadata.finalizers");
    if (json_absent(json_path(w->old, "metadata.deletionTimestamp")))
        return;
    CLEANUP_LIST_INDEX struct list_index before = list_index_of(json_path(w->old, "metadata.finalizers"), NULL);
    for (const struct json *m = json_first(now); m; m = m->next)
        if (!list_index_find(&before, m)) {
            const char *text =
                arena_printf(w->a,
                             "no new finalizers can be added if the object is being deleted, found "
                             "new finalizers []string{\"" STR_FMT "\"}",
                             STR_ARG(json_str(m)));
            field_forbidden(&w->errors, FIELD(FIELD(NULL, "metadata"), "finalizers"),
                            text ? text : "");
        }
}
