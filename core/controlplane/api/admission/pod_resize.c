/* See pod_resize.h. */
#include "controlplane/api/admission/pod_resize.h"

#include "controlplane/api/object.h"
#include "controlplane/api/status.h"
#include "kube/quota/quota.h"

/* cause: by which clients, such as the Vertical Pod Autoscaler, recognize the error; or NULL. */
static int reject(struct write *w, const char *cause, const char *why)
{
    struct json *details = json_new(w->a, JSON_OBJECT);
    json_set_str(w->a, details, "name", w->name);
    json_set_cstr(w->a, details, "kind", "pods");
    if (cause) {
        struct json *causes = json_array_at(w->a, details, "causes");
        json_set_cstr(w->a, json_append(w->a, causes, json_new(w->a, JSON_OBJECT)), "reason",
                      cause);
    }
    if (w->a->failed)
        return fail_memory(w->r);
    return fail_status(w->r, 403, "Forbidden", details, "pods \"" STR_FMT "\" is forbidden: %s",
                       STR_ARG(w->name), why);
}

/* "": the request fits. */
static const char *excess(const struct amounts *requests, const struct amounts *allocatable,
                          const char *name, int64_t (*in_units)(const struct quantity *q))
{
    const struct amount *request = amounts_get(requests, str_of(name));
    const struct amount *limit = amounts_get(allocatable, str_of(name));
    const long long requested = request ? in_units(&request->quantity) : 0;
    const long long available = limit ? in_units(&limit->quantity) : 0;
    if (requested <= available)
        return "";
    return arena_printf(requests->arena, "%s, requested: %lld, allocatable: %lld", name, requested,
                        available);
}

static int check_capacity(struct write *w, const struct json *node)
{
    struct amounts requests, overhead, allocatable;
    amounts_init(&requests, w->a);
    amounts_init(&overhead, w->a);
    amounts_init(&allocatable, w->a);
    pod_spec_total(json_get(w->object, "spec"), "requests", &requests);
    amounts_read(&overhead, json_path(w->object, "spec.overhead"));
    amounts_add(&requests, &overhead);
    amounts_read(&allocatable, json_path(node, "status.allocatable"));
    const char *cpu = excess(&requests, &allocatable, "cpu", quantity_milli);
    const char *memory = excess(&requests, &allocatable, "memory", quantity_value);
    if (w->a->failed)
        return fail_memory(w->r);
    if (!cpu[0] && !memory[0])
        return 0;
    return reject(w, "NodeCapacity",
                  arena_printf(w->a, "node didn't have enough allocatable resources: %s%s%s", cpu,
                               cpu[0] && memory[0] ? "; " : "", memory));
}

static bool resources_differ(const struct json *a, const struct json *b)
{
    a = json_get(a, "resources");
    b = json_get(b, "resources");
    return (json_count(a) || json_count(b)) && !json_equal(a, b);
}

static bool resizes_init_container(const struct json *spec, const struct json *old_spec)
{
    const struct json *c = json_first(json_get(spec, "initContainers"));
    const struct json *old = json_first(json_get(old_spec, "initContainers"));
    for (; c && old; c = c->next, old = old->next)
        if (!str_is(json_path_str(c, "restartPolicy"), "Always") && resources_differ(c, old))
            return true;
    return false;
}

/* The feature, or "" if the node has it. Earlier releases declare none, but can resize anything. */
static const char *missing_feature(const struct json *node, const char *feature)
{
    const struct json *f = json_first(json_path(node, "status.declaredFeatures"));
    const struct str runtime = json_path_str(node, "status.nodeInfo.containerRuntimeVersion");
    if (!f && str_starts(runtime, STR("keelson://")))
        return "";
    while (f && !str_is(json_str(f), feature))
        f = f->next;
    return f ? "" : feature;
}

/* NodeDeclaredFeatureValidator (KEP-5328). No update but a resize needs a feature. */
static int check_features(struct write *w, const struct json *node)
{
    const struct json *spec = json_get(w->object, "spec"), *old = json_get(w->old, "spec");
    const char *pod = "", *init = "";
    if (resources_differ(spec, old))
        pod = missing_feature(node, "InPlacePodLevelResourcesVerticalScaling");
    if (resizes_init_container(spec, old))
        init = missing_feature(node, "InPlacePodVerticalScalingInitContainers");
    if (!pod[0] && !init[0])
        return 0;
    return reject(
        w, NULL,
        arena_printf(w->a,
                     "pod update requires features %s%s%s which are not available on node \"%s\"",
                     pod, pod[0] && init[0] ? ", " : "", init, json_path_cstr(spec, "nodeName")));
}

int admit_pod_resize(struct write *w)
{
    if (!cstr_eq(w->subresource, "resize"))
        return 0;
    const char *name = json_path_cstr(w->object, "spec.nodeName");
    if (!name[0] || write_spec_same(w))
        return 0;
    const struct json *node = object_load_lazily(w->api, w->a, "", "nodes", STR(""), str_of(name));
    const struct json *os = json_get(json_path(node, "metadata.labels"), "kubernetes.io/os");
    if (!node)
        return reject(w, NULL, arena_printf(w->a, "node \"%s\" not found", name));
    if (os && !str_is(json_str(os), "linux"))
        return reject(
            w, "UnsupportedPlatform",
            arena_printf(w->a, "pod resize is only supported on linux nodes, node \"%s\" is \"%s\"",
                         name, json_cstr(os)));
    const int rc = check_features(w, node);
    return rc ? rc : check_capacity(w, node);
}
