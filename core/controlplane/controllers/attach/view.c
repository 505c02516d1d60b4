/* Indexes that give one volume's state on one node without reading the others. See attach.h. */
#include "controlplane/controllers/attach/attach.h"

#include "lib/base/limits.h"

#define INDEX "attach"

/* Index values are "KIND FIRST SECOND". The kinds of enum attach_lookup, and these: */
enum {
    POD_CLAIM = 'c', /* node, "NAMESPACE/CLAIM" and for an ephemeral volume " POD-UID" */
    NODE_MANAGED = 'm',
    NODE_READY = 'r',
    NODE_OUT_OF_SERVICE = 'o',
    NODE_LISTS = 'l',
    NODE_USES = 'u',
};

static const char *index_value(struct arena *a, int kind, const char *first, const char *second)
{
    const char *value = first && second ? arena_printf(a, "%c %s %s", kind, first, second) : NULL;
    return value ? value : "";
}

const char *attach_volume_of(struct arena *a, const struct json *persistent_volume)
{
    const struct json *csi = json_path(persistent_volume, "spec.csi");
    if (json_absent(csi))
        return NULL;
    return attachment_volume_name(a, json_path_str(csi, "driver"),
                                  json_path_str(csi, "volumeHandle"));
}

const char *attach_volume_attached_by(const struct attach_controller *c, struct arena *a,
                                      const struct json *attachment)
{
    struct str volume = storage_annotation(attachment, ATTACHMENT_VOLUME);
    const char *name = json_path_cstr(attachment, "spec.source.persistentVolumeName");
    return volume.n ? volume.p
                    : attach_volume_of(a, object_json(cache_get(c->volumes, "", name), a));
}

/* ---- indexes ---- */

static void index_volume(const struct json *volume, void (*emit)(void *, const char *), void *arg)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *name = attach_volume_of(&a, volume);
    if (name) {
        emit(arg, index_value(&a, ATTACH_VOLUMES_BY_NAME, name, ""));
        emit(arg, index_value(&a, ATTACH_VOLUMES_BY_DRIVER,
                              json_path_cstr(volume, "spec.csi.driver"), ""));
    }
    if (a.failed)
        emit(arg, NULL);
}

static void index_attachment(const struct json *attachment, void (*emit)(void *, const char *),
                             void *arg)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct str volume = storage_annotation(attachment, ATTACHMENT_VOLUME);
    const char *source = json_path_cstr(attachment, "spec.source.persistentVolumeName");
    emit(arg, volume.n ? index_value(&a, ATTACH_ATTACHMENTS_BY_VOLUME, volume.p, "")
                       : index_value(&a, ATTACH_ATTACHMENTS_BY_PERSISTENT_VOLUME, source, ""));
    emit(arg, index_value(&a, ATTACH_ATTACHMENTS_BY_NODE,
                          json_path_cstr(attachment, "spec.nodeName"), ""));
    if (a.failed)
        emit(arg, NULL);
}

/* With its own arena, because a Node's lists have no limit. */
static void emit_value(void (*emit)(void *, const char *), void *arg, int kind, const char *first,
                       const char *second)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *value = index_value(&a, kind, first, second);
    emit(arg, a.failed ? NULL : value);
}

static void index_node(const struct json *node, void (*emit)(void *, const char *), void *arg)
{
    const char *name = json_path_cstr(node, "metadata.name");
    if (json_get(json_path(node, "metadata.annotations"), ATTACHMENT_MANAGED_NODE))
        emit_value(emit, arg, NODE_MANAGED, name, "");
    if (attachment_node_ready(node))
        emit_value(emit, arg, NODE_READY, name, "");
    if (attachment_node_out_of_service(node))
        emit_value(emit, arg, NODE_OUT_OF_SERVICE, name, "");
    const struct json *e;
    for (e = json_first(json_path(node, "status.volumesAttached")); e; e = e->next)
        emit_value(emit, arg, NODE_LISTS, name, json_path_cstr(e, "name"));
    for (e = json_first(json_path(node, "status.volumesInUse")); e; e = e->next)
        emit_value(emit, arg, NODE_USES, name, json_cstr(e));
}

/* It has ended, or is being deleted and none of its containers may still run. */
static bool pod_terminated(const struct json *pod)
{
    static const char *const lists[] = {"status.initContainerStatuses", "status.containerStatuses",
                                        "status.ephemeralContainerStatuses"};
    if (ctl_pod_finished(pod))
        return true;
    if (json_absent(json_path(pod, "metadata.deletionTimestamp")))
        return false;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        for (const struct json *s = json_first(json_path(pod, lists[i])); s; s = s->next)
            if (!json_path(s, "state.terminated") && !json_path(s, "state.waiting"))
                return false;
    return true;
}

static void index_pod(const struct json *pod, void (*emit)(void *, const char *), void *arg)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *node = json_path_cstr(pod, "spec.nodeName");
    if (!node[0] || pod_terminated(pod))
        return;
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next) {
        struct str name = storage_claim_name(&a, pod, v);
        if (!name.n)
            continue;
        const char *claim = arena_printf(
            &a, "%s/" STR_FMT " %s", json_path_cstr(pod, "metadata.namespace"), STR_ARG(name),
            json_get(v, "ephemeral") ? json_path_cstr(pod, "metadata.uid") : "");
        emit(arg, index_value(&a, POD_CLAIM, node, claim));
    }
    if (a.failed)
        emit(arg, NULL);
}

int attach_indexes_add(struct attach_controller *c)
{
    int rc = cache_index_add(c->volumes, INDEX, index_volume);
    if (rc == 0)
        rc = cache_index_add(c->attachments, INDEX, index_attachment);
    if (rc == 0)
        rc = cache_index_add(c->nodes, INDEX, index_node);
    if (rc == 0)
        rc = cache_index_add(c->pods, "claim", storage_index_pod_claims);
    if (rc == 0)
        rc = cache_index_add(c->pods, "node", ctl_index_pod_node);
    return rc < 0 ? rc : cache_index_add(c->pods, INDEX, index_pod);
}

void attach_each(const struct attach_controller *c, struct arena *a, enum attach_lookup lookup,
                 const char *value, bool (*fn)(void *ctx, struct object *o), void *ctx)
{
    bool volumes = lookup == ATTACH_VOLUMES_BY_NAME || lookup == ATTACH_VOLUMES_BY_DRIVER;
    cache_index_each(volumes ? c->volumes : c->attachments, INDEX,
                     index_value(a, (int)lookup, value, ""), fn, ctx);
}

void attach_enqueue_node(const struct attach_controller *c, struct arena *a, const char *node)
{
    size_t count = cache_index_count(c->attachments, INDEX,
                                     index_value(a, ATTACH_ATTACHMENTS_BY_NODE, node, ""));
    controller_enqueue_after(c->unit.controller, node, attachment_list_delay_ms(count));
}

/* ---- one volume on one node ---- */

static bool add_pod(void *view, struct object *pod)
{
    struct attach_view *v = view;
    if (v->pods.count && v->pods.at[v->pods.count - 1].object == pod)
        return true; /* it has the claim twice */
    return ctl_list_add(v->arena, &v->pods, pod) == 0;
}

static void add_pods(struct attach_view *v, const struct object *claim, const char *owner_uid)
{
    const char *name = arena_printf(v->arena, "%s/%s %s", claim->namespace, claim->name, owner_uid);
    cache_index_each(v->controller->pods, INDEX, index_value(v->arena, POD_CLAIM, v->node, name),
                     add_pod, v);
}

/* Several PersistentVolumes may have one handle. The most restrictive one in use decides. */
static bool add_pods_of_volume(void *view, struct object *o)
{
    struct attach_view *v = view;
    const struct json *volume = object_json(o, v->arena), *ref = json_path(volume, "spec.claimRef");
    struct object *claim = cache_get(v->controller->claims, json_path_cstr(ref, "namespace"),
                                     json_path_cstr(ref, "name"));
    if (!claim || !str_is(json_path_str(ref, "uid"), claim->uid))
        return true;
    const struct json *tree = object_json(claim, v->arena);
    if (!str_is(json_path_str(tree, "status.phase"), "Bound") ||
        !str_is(json_path_str(tree, "spec.volumeName"), o->name))
        return true;
    size_t before = v->pods.count;
    add_pods(v, claim, "");
    if (claim->controller_uid[0])
        add_pods(v, claim, claim->controller_uid);
    if (v->pods.count > before && (!v->persistent_volume || attachment_exclusive(volume)))
        v->persistent_volume = volume;
    return true;
}

static bool node_has(const struct attach_view *v, int kind, const char *volume)
{
    return cache_index_count(v->controller->nodes, INDEX,
                             index_value(v->arena, kind, v->node, volume)) > 0;
}

int attach_view_read(struct attach_controller *c, struct arena *a, const char *node,
                     const char *volume, struct attach_view *ret_view)
{
    struct attach_view v = {.controller = c, .arena = a, .node = node, .volume = volume};
    if (!str_starts(str_of(volume), STR(ATTACHMENT_VOLUME_PREFIX)))
        return -E_SYNTAX;
    v.handle = str_of(volume + strlen(ATTACHMENT_VOLUME_PREFIX));
    if (!str_split(&v.handle, '^', &v.driver) || !v.handle.n)
        return -E_SYNTAX;
    v.name = attachment_name(a, v.driver, v.handle, str_of(node));
    v.attachment = cache_get(c->attachments, "", v.name);
    v.attachment_json = object_json(v.attachment, a);
    const char *driver = arena_strndup(a, v.driver.p, v.driver.n);
    if (attachment_required(object_json(cache_get(c->drivers, "", driver), a)))
        attach_each(c, a, ATTACH_VOLUMES_BY_NAME, volume, add_pods_of_volume, &v);
    v.node_exists = cache_get(c->nodes, "", node);
    v.node_managed = node_has(&v, NODE_MANAGED, "");
    v.node_ready = node_has(&v, NODE_READY, "");
    v.node_out_of_service = node_has(&v, NODE_OUT_OF_SERVICE, "");
    v.listed = node_has(&v, NODE_LISTS, volume);
    v.in_use = node_has(&v, NODE_USES, volume);
    if (a->failed)
        return -E_NOMEM;
    *ret_view = v;
    return 0;
}

struct other_search {
    const struct attach_view *view;
    const struct json *found;
};

static bool check_attachment(void *search, struct object *o)
{
    struct other_search *s = search;
    const struct json *attachment = object_json(o, s->view->arena);
    if (!s->found && !str_is(json_path_str(attachment, "spec.nodeName"), s->view->node))
        s->found = attachment;
    return !s->found;
}

static bool check_attachments_of_volume(void *search, struct object *volume)
{
    struct other_search *s = search;
    attach_each(s->view->controller, s->view->arena, ATTACH_ATTACHMENTS_BY_PERSISTENT_VOLUME,
                volume->name, check_attachment, s);
    return !s->found;
}

const struct json *attach_view_other(const struct attach_view *v)
{
    struct other_search s = {v, NULL};
    attach_each(v->controller, v->arena, ATTACH_ATTACHMENTS_BY_VOLUME, v->volume, check_attachment,
                &s);
    attach_each(v->controller, v->arena, ATTACH_VOLUMES_BY_NAME, v->volume,
                check_attachments_of_volume, &s);
    return s.found;
}
