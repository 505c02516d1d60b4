/* Decides on one VolumeAttachment, and on one Node's status.volumesAttached. See attach.h. */
#include "controlplane/controllers/attach/attach.h"
#include "lib/ipc/disable.h"

#define ATTACHMENTS "/apis/storage.k8s.io/v1/volumeattachments"

enum {
    FORCE_DETACH_AFTER_MS = 6 * 60 * 1000,
    ATTACH_TIMEOUT_MS = 2 * 60 * 1000,
    REPEAT_EVENTS_MS = 30 * 60 * 1000, /* events expire after an hour */
};

static int64_t now_ms(const struct attach_controller *c)
{
    return loop_now_ms(c->unit.client.loop);
}

/* ---- states ---- */

struct attach_state *attach_state_of(struct attach_controller *c, struct arena *a, const char *node,
                                     const char *volume)
{
    const char *key = arena_printf(a, "%s/%s", node, volume);
    struct attach_state *s = key ? map_get(&c->states, str_of(key)) : NULL;
    if (s || !key)
        return s;
    s = mem_zalloc(sizeof *s + strlen(volume) + 1);
    if (!s || map_set(&c->states, str_of(key), s, NULL) < 0) {
        mem_free(s);
        return NULL;
    }
    memcpy(s->volume, volume, strlen(volume) + 1);
    s->events_since_ms = now_ms(c);
    return s;
}

static void state_free(struct attach_controller *c, struct attach_state *s)
{
    selector_index_remove(&c->outdated, &s->outdated);
    map_done(&s->events, NULL);
    mem_free(s);
}

void attach_states_free(struct attach_controller *c)
{
    struct map_iter it;
    void *state;
    for (map_iter_init(&c->states, &it); map_iter_next(&c->states, &it, NULL, &state);)
        state_free(c, state);
    map_done(&c->states, NULL);
}

/* ---- rules ---- */

static bool is_live(const struct attach_view *v)
{
    return v->attachment && !v->attachment->deleting;
}

static bool is_attached(const struct attach_view *v)
{
    return is_live(v) && json_path_bool(v->attachment_json, "status.attached", false);
}

/* A machine whose Node was deleted may still be running. */
static bool may_be_mounted(const struct attach_view *v, const struct attach_state *s)
{
    return v->node_exists ? v->in_use : !s->released;
}

static int64_t until_forced_ms(const struct attach_view *v, const struct attach_state *s)
{
    return FORCE_DETACH_AFTER_MS - (s->unneeded ? now_ms(v->controller) - s->unneeded_since_ms : 0);
}

static bool should_detach(const struct attach_view *v, const struct attach_state *s)
{
    if (!is_live(v) || v->pods.count)
        return false;
    return !may_be_mounted(v, s) || v->node_out_of_service ||
           (!v->node_ready && until_forced_ms(v, s) <= 0 &&
            !disable_has(v->controller->unit.ctl->disabled, PART_FORCED_DETACH));
}

/* Drivers such as Longhorn delete the attachment of a failed node, and force-delete its pods only
 * when they find none. Upstream recreates it after up to a minute, which leaves them that time. */
static bool is_abandoned(const struct attach_view *v)
{
    for (size_t i = 0; i < v->pods.count; i++)
        if (!v->pods.at[i].object->deleting)
            return false;
    return !v->attachment && !v->node_ready;
}

static bool should_list(const struct attach_view *v, const struct attach_state *s)
{
    return v->node_exists && is_live(v) && !should_detach(v, s) &&
           (is_attached(v) || (v->listed && v->in_use));
}

/* ---- one volume on one node ---- */

static void create(const struct attach_view *v, struct plan *p)
{
    struct arena *a = v->arena;
    const char *source = json_path_cstr(v->persistent_volume, "metadata.name");
    struct json *o = json_new(a, JSON_OBJECT);
    json_set_cstr(a, o, "apiVersion", "storage.k8s.io/v1");
    json_set_cstr(a, o, "kind", "VolumeAttachment");
    json_set_path(a, o, "metadata.name", json_new_cstr(a, v->name));
    struct json *annotations = json_object_at(a, json_get(o, "metadata"), "annotations");
    json_set_cstr(a, annotations, ATTACHMENT_VOLUME, v->volume);
    json_set_str(a, annotations, ATTACHMENT_NAMESPACE,
                 json_path_str(v->pods.at[0].tree, "metadata.namespace"));
    if (attachment_exclusive(v->persistent_volume))
        json_set_cstr(a, annotations, ATTACHMENT_EXCLUSIVE, "true");
    json_set_path(a, o, "spec.attacher", json_new_str(a, v->driver));
    json_set_path(a, o, "spec.nodeName", json_new_cstr(a, v->node));
    json_set_path(a, o, "spec.source.persistentVolumeName", json_new_cstr(a, source));
    plan_create(p, ATTACHMENTS, o, v->controller->attachments, PLAN_TOLERATE_EXISTS);
    const char *prefix = arena_printf(a, "AttachVolume.Attach failed for volume \"%s\" ", source);
    if (prefix)
        plan_event_failed(p, v->pods.at[0].tree, "FailedAttachVolume", ATTACH_COMPONENT, prefix);
}

static void await_attacher(const struct attach_view *v, struct attach_state *s, struct plan *p)
{
    const char *error = json_path_cstr(v->attachment_json, "status.attachError.message");
    int64_t left_ms = s->attaching_since_ms + ATTACH_TIMEOUT_MS - now_ms(v->controller);
    if (error[0])
        attach_event_failed(v, s, p, error);
    else if (left_ms > 0)
        plan_requeue(p, left_ms);
    else
        attach_event_failed(v, s, p,
                            arena_printf(v->arena,
                                         "timed out waiting for external-attacher of " STR_FMT
                                         " CSI driver to attach volume " STR_FMT,
                                         STR_ARG(v->driver), STR_ARG(v->handle)));
}

static void attach(const struct attach_view *v, struct attach_state *s, struct plan *p)
{
    const char *error = json_path_cstr(v->attachment_json, "status.detachError.message");
    const struct json *other = NULL;
    if (now_ms(v->controller) - s->events_since_ms >= REPEAT_EVENTS_MS) {
        map_done(&s->events, NULL);
        map_init(&s->events);
        s->events_since_ms = now_ms(v->controller);
    }
    plan_requeue(p, REPEAT_EVENTS_MS);
    if (is_attached(v))
        attach_event_attached(v, s, p);
    else if (is_live(v))
        await_attacher(v, s, p);
    else if (v->attachment)
        attach_event_failed(v, s, p,
                            arena_printf(v->arena, "volume attachment is being deleted%s%s",
                                         error[0] ? ": " : "", error));
    else if (attachment_exclusive(v->persistent_volume) && (other = attach_view_other(v)))
        attach_event_multi_attach(v, s, p, other);
    else
        create(v, p);
}

static void detach(const struct attach_view *v, const struct attach_state *s, struct plan *p)
{
    const char *path = arena_printf(v->arena, ATTACHMENTS "/%s", v->name);
    const char *why = v->node_out_of_service ? "is out of service"
                      : v->node_exists       ? "is not ready and has not unmounted it in 6 minutes"
                                             : "was deleted more than 6 minutes ago";
    const char *message = arena_printf(
        v->arena, "Force detaching volume \"%s\", which may still be mounted: node %s %s",
        json_path_cstr(v->attachment_json, "spec.source.persistentVolumeName"), v->node, why);
    if (!path || !message)
        return;
    plan_delete(p, path, v->attachment, NULL, v->controller->attachments);
    if (may_be_mounted(v, s))
        plan_event(p, v->attachment_json, "Warning", "ForceDetachVolume", ATTACH_COMPONENT,
                   message);
}

static void update_timers(const struct attach_view *v, struct attach_state *s)
{
    bool unneeded = is_live(v) && !v->pods.count;
    bool attaching = is_live(v) && !is_attached(v);
    if (unneeded && !s->unneeded)
        s->unneeded_since_ms = now_ms(v->controller);
    if (attaching && !s->attaching)
        s->attaching_since_ms = now_ms(v->controller);
    s->unneeded = unneeded;
    s->attaching = attaching;
}

int attach_reconcile_volume(void *ctx, const char *key, struct arena *a, struct plan *p,
                            struct err *err)
{
    struct attach_controller *c = ctx;
    struct attach_view v;
    const char *node, *volume;
    int rc = controller_key(a, key, &node, &volume);
    if (rc == 0)
        rc = attach_view_read(c, a, node, volume, &v);
    if (rc == -E_SYNTAX)
        return 0; /* another plugin's entry in a Node's status */
    struct attach_state *s = rc == 0 ? attach_state_of(c, a, node, volume) : NULL;
    if (!s)
        return err_set(err, E_NOMEM, "out of memory");
    update_timers(&v, s);
    if (v.pods.count ? is_attached(&v) && v.listed : !is_live(&v) && !v.listed) {
        state_free(c, map_remove(&c->states, str_of(key)));
        return 0;
    }
    selector_index_remove(&c->outdated, &s->outdated);
    if (should_list(&v, s) != v.listed) {
        if (selector_index_add(&c->outdated, node, s, &s->outdated) < 0)
            return err_set(err, E_NOMEM, "out of memory");
        attach_enqueue_node(c, a, node);
    }
    if (v.pods.count && v.node_managed && !is_abandoned(&v))
        attach(&v, s, p);
    else if (should_detach(&v, s) && !v.listed)
        detach(&v, s, p);
    else if (s->unneeded && may_be_mounted(&v, s) && until_forced_ms(&v, s) > 0)
        plan_requeue(p, until_forced_ms(&v, s));
    return 0;
}

/* ---- one Node's list ---- */

struct list_update {
    struct attach_controller *controller;
    struct arena *arena;
    const char *node;
    struct json *list;
    bool changed;
};

static void update_entry(void *ctx, void *state)
{
    struct list_update *u = ctx;
    const struct attach_state *s = state;
    struct attach_view v;
    if (attach_view_read(u->controller, u->arena, u->node, s->volume, &v) < 0 ||
        should_list(&v, s) == v.listed)
        return;
    u->changed = true;
    if (!v.listed) {
        struct json *entry = json_append(u->arena, u->list, json_new(u->arena, JSON_OBJECT));
        json_set_cstr(u->arena, entry, "name", s->volume);
        json_set_cstr(u->arena, entry, "devicePath", "");
        return;
    }
    uint32_t at = 0;
    const struct json *e = json_first(u->list);
    for (; e && !str_is(json_path_str(e, "name"), s->volume); e = e->next)
        at++;
    if (e)
        json_remove_at(u->list, at);
}

/* The patch applies only to the version whose volumesInUse the decisions were made from. */
int attach_reconcile_node(void *ctx, const char *key, struct arena *a, struct plan *p,
                          struct err *err)
{
    struct attach_controller *c = ctx;
    (void)err;
    struct json *node = selector_index_count(&c->outdated, key)
                            ? object_json(cache_get(c->nodes, "", key), a)
                            : NULL;
    if (!node)
        return 0;
    struct json *list = json_array_at(a, json_object_at(a, node, "status"), "volumesAttached");
    struct list_update u = {c, a, key, list, false};
    selector_index_each(&c->outdated, key, update_entry, &u);
    const char *path = client_path(a, NULL, "v1", NULL, "nodes", key, "status");
    if (!u.changed || !path)
        return 0;
    struct json *patch = json_new(a, JSON_OBJECT);
    json_set_path(a, patch, "metadata.resourceVersion",
                  json_new_str(a, json_path_str(node, "metadata.resourceVersion")));
    json_set_path(a, patch, "status.volumesAttached",
                  json_count(list) ? json_clone(a, list) : json_new(a, JSON_NULL));
    plan_patch(p, path, "application/merge-patch+json", patch, c->nodes, PLAN_TOLERATE_NOT_FOUND);
    return 0;
}
