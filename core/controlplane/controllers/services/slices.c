/* See slices.h. */
#include "controlplane/controllers/services/slices.h"

#include "controlplane/controllers/services/trigger_time.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"

#define LABEL_SERVICE  "kubernetes.io/service-name"
#define LABEL_HEADLESS "service.kubernetes.io/headless"
#define LABEL_MANAGED  "endpointslice.kubernetes.io/managed-by"

static void index_managed(const char *manager, const struct json *tree,
                          void (*emit)(void *, const char *), void *arg)
{
    char key[LABELS_VALUE];
    const struct json *labels = json_path(tree, "metadata.labels");
    const char *service = json_cstr(json_get(labels, LABEL_SERVICE));
    if (!service[0] || !cstr_eq(json_cstr(json_get(labels, LABEL_MANAGED)), manager))
        return;
    STR_MUST_FORMAT(key, sizeof key, "%s/%s", json_path_cstr(tree, "metadata.namespace"), service);
    emit(arg, key);
}

static void index_of_pods(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    if (!cstr_eq(json_path_cstr(tree, "addressType"), "IPv6"))
        index_managed(SLICES_OF_PODS, tree, emit, arg);
}

static void index_of_pods6(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    if (cstr_eq(json_path_cstr(tree, "addressType"), "IPv6"))
        index_managed(SLICES_OF_PODS, tree, emit, arg);
}

static void index_mirrored(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    index_managed(SLICES_MIRRORED, tree, emit, arg);
}

static void enqueue_key(void *unit, const char *key)
{
    controller_enqueue(((struct ctl_unit *)unit)->controller, key);
}

static void enqueue_service(void *unit, const char *manager, const struct object *slice)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    index_managed(manager, object_read(slice, &a), enqueue_key, unit);
}

static void of_pods_changed(void *unit, struct object *old, struct object *new)
{
    enqueue_service(unit, SLICES_OF_PODS, old);
    enqueue_service(unit, SLICES_OF_PODS, new);
}

static void mirrored_changed(void *unit, struct object *old, struct object *new)
{
    enqueue_service(unit, SLICES_MIRRORED, old);
    enqueue_service(unit, SLICES_MIRRORED, new);
}

int slices_listen(struct ctl_unit *u, const char *index, struct cache **ret_cache)
{
    bool mirrored = cstr_eq(index, SLICES_MIRRORED);
    cache_index_fn *of_pods = cstr_eq(index, SLICES_OF_PODS6) ? index_of_pods6 : index_of_pods;
    int rc = ctl_unit_listen(u, "/apis/discovery.k8s.io/v1/endpointslices",
                             mirrored ? mirrored_changed : of_pods_changed, ret_cache);
    return rc < 0 ? rc : cache_index_add(*ret_cache, index, mirrored ? index_mirrored : of_pods);
}

void slices_label_headless(struct arena *a, struct json *labels, const struct json *service)
{
    if (cstr_eq(json_path_cstr(service, "spec.clusterIP"), "None"))
        json_set_cstr(a, labels, LABEL_HEADLESS, "");
    else
        json_remove(labels, LABEL_HEADLESS);
}

struct json *slice_new(struct arena *a, const char *manager, const char *owner_kind,
                       const struct json *owner, const char *name, const char *address_type)
{
    const char *service = json_path_cstr(owner, "metadata.name");
    struct json *slice = json_new(a, JSON_OBJECT), *meta = json_object_at(a, slice, "metadata");
    json_set_cstr(a, slice, "apiVersion", "discovery.k8s.io/v1");
    json_set_cstr(a, slice, "kind", "EndpointSlice");
    json_set_cstr(a, slice, "addressType", address_type);
    json_set_cstr(a, meta, "name", name);
    json_set_str(a, meta, "generateName", str_of(arena_printf(a, "%s-", service)));
    json_set_str(a, meta, "namespace", json_path_str(owner, "metadata.namespace"));
    json_set(a, meta, "labels", json_clone(a, json_path(owner, "metadata.labels")));
    struct json *labels = json_object_at(a, meta, "labels");
    json_set_cstr(a, labels, LABEL_SERVICE, service);
    json_set_cstr(a, labels, LABEL_MANAGED, manager);
    if (cstr_eq(owner_kind, "Service"))
        slices_label_headless(a, labels, owner);
    json_append(
        a, json_array_at(a, meta, "ownerReferences"),
        ctl_owner_reference(a, "v1", owner_kind, service, json_path_cstr(owner, "metadata.uid")));
    return slice;
}

static char *path_of(struct plan *p, const char *ns, const char *name)
{
    return client_path(plan_arena(p), "discovery.k8s.io", "v1", ns, "endpointslices", name, NULL);
}

bool slice_write(struct plan *p, const struct cache *slices, struct json *wanted,
                 int64_t trigger_ms)
{
    static const char *const parts[] = {"ports", "endpoints", "metadata.labels",
                                        "metadata.annotations"};
    struct arena *a = plan_arena(p);
    const char *ns = json_path_cstr(wanted, "metadata.namespace"),
               *name = json_path_cstr(wanted, "metadata.name");
    struct json *have = object_json(cache_get(slices, ns, name), a);
    char *path = path_of(p, ns, have ? name : NULL);
    bool differs = !have;
    for (size_t i = 0; have && i < sizeof parts / sizeof parts[0]; i++) {
        const struct json *is = json_path(have, parts[i]), *to = json_path(wanted, parts[i]);
        if (!to || json_equal(is, to) ||
            (!json_count(is) && !json_count(to))) /* empty is stored as none */
            continue;
        json_set_path(a, have, parts[i], json_clone(a, to));
        differs = true;
    }
    trigger_time_annotate(a, have ? have : wanted, trigger_ms);
    if (path && !have)
        plan_create(p, path, wanted, slices, PLAN_TOLERATE_NOTHING);
    else if (path && differs)
        plan_update(p, path, have, slices);
    return differs || a->failed;
}

void slice_delete(struct plan *p, const struct cache *slices, const struct object *o)
{
    char *path = path_of(p, o->namespace, o->name);
    if (path && !o->deleting)
        plan_delete(p, path, o, NULL, slices);
}
