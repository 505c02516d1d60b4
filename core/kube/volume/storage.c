/* See storage.h. */
#include "kube/volume/storage.h"

#include "lib/codec/node_selector.h"
#include "lib/codec/quantity.h"
#include "lib/codec/selector.h"

#define OLD_CLASS "volume.beta.kubernetes.io/storage-class"

enum { SELECTOR_BYTES = 32 * 1024 * 1024, INDEX_BYTES = 4096, POD_BYTES = 8 * 1024 * 1024 };

struct str storage_annotation(const struct json *object, const char *name)
{
    return json_str(json_get(json_path(object, "metadata.annotations"), name));
}

struct str storage_class_of(const struct json *object)
{
    const struct json *old = json_get(json_path(object, "metadata.annotations"), OLD_CLASS);
    return old ? json_str(old) : json_path_str(object, "spec.storageClassName");
}

int64_t storage_volume_size(const struct json *volume)
{
    return quantity_text_value(json_path_str(volume, "spec.capacity.storage"));
}

int64_t storage_claim_size(const struct json *claim)
{
    return quantity_text_value(json_path_str(claim, "spec.resources.requests.storage"));
}

struct str storage_claim_name(struct arena *a, const struct json *pod, const struct json *volume)
{
    if (!json_absent(json_get(volume, "persistentVolumeClaim")))
        return json_path_str(volume, "persistentVolumeClaim.claimName");
    if (json_absent(json_get(volume, "ephemeral")))
        return STR("");
    const char *name = arena_printf(a, STR_FMT "-" STR_FMT, STR_ARG(json_path_str(pod, "metadata.name")),
                                    STR_ARG(json_path_str(volume, "name")));
    return name ? str_of(name) : STR("");
}

bool storage_reserved_for(const struct json *volume, const struct json *claim)
{
    const struct json *ref = json_path(volume, "spec.claimRef");
    struct str uid = json_path_str(ref, "uid");
    return ref && str_eq(json_path_str(ref, "namespace"), json_path_str(claim, "metadata.namespace")) &&
           str_eq(json_path_str(ref, "name"), json_path_str(claim, "metadata.name")) &&
           (!uid.n || str_eq(uid, json_path_str(claim, "metadata.uid")));
}

/* "" means Filesystem. */
bool storage_same_mode(const struct json *volume, const struct json *claim)
{
    return str_is(json_path_str(volume, "spec.volumeMode"), "Block") ==
           str_is(json_path_str(claim, "spec.volumeMode"), "Block");
}

static bool allows_access(const struct json *volume, const struct json *claim)
{
    for (const struct json *m = json_first(json_path(claim, "spec.accessModes")); m; m = m->next) {
        const struct json *has = json_first(json_path(volume, "spec.accessModes"));
        while (has && !str_eq(json_str(has), json_str(m)))
            has = has->next;
        if (!has)
            return false;
    }
    return true;
}

static bool same_attributes(const struct json *volume, const struct json *claim)
{
    return str_eq(json_path_str(volume, "spec.volumeAttributesClassName"),
                  json_path_str(claim, "spec.volumeAttributesClassName"));
}

bool storage_fits_reserved(const struct json *volume, const struct json *claim)
{
    return storage_reserved_for(volume, claim) && json_absent(json_path(volume, "metadata.deletionTimestamp")) &&
           storage_volume_size(volume) >= storage_claim_size(claim) && same_attributes(volume, claim) &&
           storage_same_mode(volume, claim) && allows_access(volume, claim);
}

const char *storage_unfit(const struct json *volume, const struct json *claim)
{
    if (!json_absent(json_path(volume, "metadata.deletionTimestamp")))
        return "the volume is marked for deletion";
    if (storage_volume_size(volume) < storage_claim_size(claim))
        return "requested PV is too small";
    if (!str_eq(storage_class_of(volume), storage_class_of(claim)))
        return "storageClassName does not match";
    if (!same_attributes(volume, claim))
        return "volumeAttributesClassName does not match";
    if (!storage_same_mode(volume, claim))
        return "incompatible volumeMode";
    return allows_access(volume, claim) ? NULL : "incompatible accessMode";
}

static bool selected(const struct json *volume, const struct json *claim)
{
    struct arena a CLEANUP_ARENA;
    struct selector s;
    const struct json *selector = json_path(claim, "spec.selector");
    arena_init(&a, SELECTOR_BYTES);
    return json_absent(selector) || (selector_from_object(&a, selector, &s, NULL) == 0 &&
                                     selector_matches(&s, json_path(volume, "metadata.labels")));
}

void storage_index_volume(const struct json *volume, void (*emit)(void *, const char *), void *arg)
{
    struct arena a CLEANUP_ARENA;
    const struct json *ref = json_path(volume, "spec.claimRef");
    const struct json *node = json_get(json_path(volume, "metadata.labels"), STORAGE_LOCAL_NODE);
    struct str class = storage_class_of(volume);
    arena_init(&a, INDEX_BYTES);
    const char *of = json_absent(ref) ? arena_printf(&a, "class:" STR_FMT, STR_ARG(class))
                                      : arena_printf(&a, "%s/%s", json_path_cstr(ref, "namespace"),
                                                     json_path_cstr(ref, "name"));
    const char *on = node ? arena_printf(&a, "node:%s", json_cstr(node)) : NULL;
    if (of)
        emit(arg, of);
    if (on)
        emit(arg, on);
}

void storage_index_pod_claims(const struct json *pod, void (*emit)(void *, const char *), void *arg)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, POD_BYTES);
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next) {
        struct str name = storage_claim_name(&a, pod, v);
        const char *key = name.n ? arena_printf(&a, "%s/" STR_FMT, json_path_cstr(pod, "metadata.namespace"), STR_ARG(name))
                                 : NULL;
        if (key)
            emit(arg, key);
    }
}

bool storage_free(const struct json *volume)
{
    return json_absent(json_path(volume, "spec.claimRef")) &&
           json_absent(json_path(volume, "metadata.deletionTimestamp")) &&
           str_is(json_path_str(volume, "status.phase"), "Available");
}

bool storage_serves(const struct json *volume, const struct json *claim)
{
    return storage_free(volume) && !storage_unfit(volume, claim) && selected(volume, claim);
}

const struct json *storage_better(const struct json *a, const struct json *b)
{
    if (!a || !b)
        return a ? a : b;
    uint32_t modes_a = json_count(json_path(a, "spec.accessModes")),
             modes_b = json_count(json_path(b, "spec.accessModes"));
    if (modes_a != modes_b)
        return modes_a < modes_b ? a : b;
    int64_t size_a = storage_volume_size(a), size_b = storage_volume_size(b);
    if (size_a != size_b)
        return size_a < size_b ? a : b;
    return str_cmp(json_path_str(a, "metadata.name"), json_path_str(b, "metadata.name")) <= 0 ? a : b;
}

bool storage_reaches(const struct json *volume, const char *node_name, const struct json *labels)
{
    const struct json *required = json_path(volume, "spec.nodeAffinity.required");
    return json_absent(required) || node_selector_matches(required, node_name, labels);
}

static const struct json *narrowest(const struct json *term)
{
    static const char *const lists[] = {"matchFields", "matchExpressions"};
    const struct json *best = NULL;
    for (size_t i = 0; i < 2; i++)
        for (const struct json *x = json_first(json_get(term, lists[i])); x; x = x->next)
            if (str_is(json_path_str(x, "operator"), "In") && (!best || str_is(json_path_str(x, "key"), STORAGE_HOSTNAME)))
                best = x;
    return best;
}

bool storage_places(const struct json *volume, void (*fn)(void *ctx, struct str key, struct str value), void *ctx)
{
    const struct json *terms = json_path(volume, "spec.nodeAffinity.required.nodeSelectorTerms");
    for (const struct json *t = json_first(terms); t; t = t->next) {
        const struct json *x = narrowest(t);
        if (!x)
            return false;
        for (const struct json *v = json_first(json_get(x, "values")); v; v = v->next)
            fn(ctx, json_path_str(x, "key"), json_str(v));
    }
    return json_count(terms) > 0;
}
