/* Starts the attach/detach controller, and maps changes to its keys. See attach.h. */
#include "controlplane/controllers/attach/attach.h"

#include "lib/base/limits.h"

#define KEY_ACTIVATE "/"

/* One change being mapped to keys. */
struct change {
    struct attach_controller *controller;
    struct arena arena;
    const char *node, *volume; /* the part of the key that is known so far */
    const struct json *deleted_node;
};

static void change_done(struct change *ch)
{
    arena_done(&ch->arena);
}
#define CLEANUP_CHANGE __attribute__((cleanup(change_done)))

static struct change change_of(void *controller)
{
    struct change ch = {.controller = controller};
    arena_init(&ch.arena, LIMIT_RECONCILE_ARENA);
    return ch;
}

static void enqueue(struct change *ch, const char *node, const char *volume)
{
    const char *key = node[0] && volume ? arena_printf(&ch->arena, "%s/%s", node, volume) : NULL;
    if (key)
        controller_enqueue(ch->controller->unit.controller, key);
}

/* ---- from an object to its keys; each has an arena of its own, because there may be many ---- */

static bool enqueue_attachment(void *change, struct object *o)
{
    const struct change *outer = change;
    struct change ch CLEANUP_CHANGE = change_of(outer->controller);
    const struct json *attachment = object_read(o, &ch.arena);
    const char *node = json_path_cstr(attachment, "spec.nodeName");
    const char *volume = attach_volume_attached_by(ch.controller, &ch.arena, attachment);
    if (outer->deleted_node && volume &&
        str_starts(str_of(volume), STR(ATTACHMENT_VOLUME_PREFIX))) {
        struct attach_state *s = attach_state_of(ch.controller, &ch.arena, node, volume);
        if (s)
            s->released = !attachment_node_uses(outer->deleted_node, str_of(volume)) ||
                          attachment_node_out_of_service(outer->deleted_node);
    }
    enqueue(&ch, node, volume);
    return true;
}

static bool enqueue_pod(void *change, struct object *o)
{
    struct change ch CLEANUP_CHANGE = change_of(((struct change *)change)->controller);
    struct arena *a = &ch.arena;
    const struct json *pod = object_read(o, a);
    const char *node = json_path_cstr(pod, "spec.nodeName");
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v && node[0];
         v = v->next) {
        struct str name = storage_claim_name(a, pod, v);
        const struct json *claim =
            name.n ? object_json(cache_get(ch.controller->claims, o->namespace, name.p), a) : NULL;
        const char *bound = json_path_cstr(claim, "spec.volumeName");
        enqueue(&ch, node,
                attach_volume_of(a, object_json(cache_get(ch.controller->volumes, "", bound), a)));
    }
    return true;
}

static bool enqueue_user(void *change, struct object *pod)
{
    const struct change *outer = change;
    struct change ch CLEANUP_CHANGE = change_of(outer->controller);
    enqueue(&ch, json_path_cstr(object_json(pod, &ch.arena), "spec.nodeName"), outer->volume);
    return true;
}

static void enqueue_users(struct change *ch, const struct json *volume)
{
    const struct json *ref = json_path(volume, "spec.claimRef");
    const char *claim = arena_printf(&ch->arena, "%s/%s", json_path_cstr(ref, "namespace"),
                                     json_path_cstr(ref, "name"));
    ch->volume = attach_volume_of(&ch->arena, volume);
    if (claim && ch->volume)
        cache_index_each(ch->controller->pods, "claim", claim, enqueue_user, ch);
}

static bool enqueue_volume(void *change, struct object *o)
{
    struct change ch CLEANUP_CHANGE = change_of(((struct change *)change)->controller);
    enqueue_users(&ch, object_read(o, &ch.arena));
    if (!ch.volume)
        return true;
    attach_each(ch.controller, &ch.arena, ATTACH_ATTACHMENTS_BY_VOLUME, ch.volume,
                enqueue_attachment, &ch);
    attach_each(ch.controller, &ch.arena, ATTACH_ATTACHMENTS_BY_PERSISTENT_VOLUME, o->name,
                enqueue_attachment, &ch);
    return true;
}

/* Only the users of an exclusive volume wait for each other. */
static bool enqueue_waiting(void *change, struct object *o)
{
    struct change *ch = change;
    const struct json *volume = object_json(o, &ch->arena);
    if (volume && attachment_exclusive(volume))
        enqueue_users(ch, volume);
    return true;
}

static const char *entry_name(const struct json *entry)
{
    return json_is(entry, JSON_OBJECT) ? json_path_cstr(entry, "name") : json_cstr(entry);
}

/* The volumes that one list of a Node has and the other one lacks. */
static void enqueue_missing(struct change *ch, const struct json *list, const struct json *other)
{
    struct map names = {0};
    for (const struct json *e = json_first(other); e; e = e->next)
        (void)!map_set(&names, str_of(entry_name(e)), ch, NULL); /* at worst it is enqueued */
    for (const struct json *e = json_first(list); e; e = e->next)
        if (!map_has(&names, str_of(entry_name(e))))
            enqueue(ch, ch->node, entry_name(e));
    map_done(&names, NULL);
}

/* ---- changes ---- */

static bool same_health(const struct json *a, const struct json *b)
{
    return attachment_node_ready(a) == attachment_node_ready(b) &&
           attachment_node_out_of_service(a) == attachment_node_out_of_service(b) &&
           !json_get(json_path(a, "metadata.annotations"), ATTACHMENT_MANAGED_NODE) ==
               !json_get(json_path(b, "metadata.annotations"), ATTACHMENT_MANAGED_NODE);
}

static void node_changed(void *unit, struct object *old, struct object *new)
{
    static const char *const lists[] = {"status.volumesAttached", "status.volumesInUse"};
    struct attach_controller *c = unit;
    if (!c->active) {
        if (new && object_mentions(new, STR("\"volumesAttached\"")))
            controller_enqueue(c->unit.controller, KEY_ACTIVATE);
        return;
    }
    struct change ch CLEANUP_CHANGE = change_of(c);
    const struct json *was = object_read(old, &ch.arena), *is = object_read(new, &ch.arena);
    ch.node = (new ? new : old)->name;
    ch.deleted_node = new ? NULL : was;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        enqueue_missing(&ch, json_path(was, lists[i]), json_path(is, lists[i]));
        enqueue_missing(&ch, json_path(is, lists[i]), json_path(was, lists[i]));
    }
    if (!was || !is || !same_health(was, is)) {
        attach_each(c, &ch.arena, ATTACH_ATTACHMENTS_BY_NODE, ch.node, enqueue_attachment, &ch);
        cache_index_each(c->pods, "node", ch.node, enqueue_pod, &ch);
    }
    if (selector_index_count(&c->outdated, ch.node))
        attach_enqueue_node(c, &ch.arena, ch.node);
}

static void volume_changed(void *unit, struct object *old, struct object *new)
{
    struct attach_controller *c = unit;
    struct change ch CLEANUP_CHANGE = change_of(c);
    if (c->active && old && (!new || !cstr_eq(old->uid, new->uid)))
        enqueue_volume(&ch, old);
    if (!new || !object_mentions(new, STR("\"csi\":{")))
        return;
    if (c->active)
        enqueue_volume(&ch, new);
    else
        controller_enqueue(c->unit.controller, KEY_ACTIVATE);
}

static void enqueue_claim(struct change *ch, const struct object *claim)
{
    const char *name = json_path_cstr(object_read(claim, &ch->arena), "spec.volumeName");
    struct object *volume = cache_get(ch->controller->volumes, "", name);
    if (volume)
        enqueue_volume(ch, volume);
}

static void claim_changed(void *unit, struct object *old, struct object *new)
{
    struct change ch CLEANUP_CHANGE = change_of(unit);
    if (old && new && !cstr_eq(old->uid, new->uid))
        enqueue_claim(&ch, old);
    enqueue_claim(&ch, new ? new : old);
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct change ch CLEANUP_CHANGE = change_of(unit);
    if (old && new && !cstr_eq(old->uid, new->uid))
        enqueue_pod(&ch, old);
    enqueue_pod(&ch, new ? new : old);
}

static void attachment_changed(void *unit, struct object *old, struct object *new)
{
    struct change ch CLEANUP_CHANGE = change_of(unit);
    struct object *o = new ? new : old;
    const char *volume = attach_volume_attached_by(unit, &ch.arena, object_read(o, &ch.arena));
    enqueue_attachment(&ch, o);
    if (volume && (!old || !new || new->deleting))
        attach_each(unit, &ch.arena, ATTACH_VOLUMES_BY_NAME, volume, enqueue_waiting, &ch);
}

static void driver_changed(void *unit, struct object *old, struct object *new)
{
    struct change ch CLEANUP_CHANGE = change_of(unit);
    if (attachment_required(object_read(old, &ch.arena)) !=
        attachment_required(object_read(new, &ch.arena)))
        attach_each(unit, &ch.arena, ATTACH_VOLUMES_BY_DRIVER, (new ? new : old)->name,
                    enqueue_volume, &ch);
}

/* ---- start ---- */

static bool replay_node(void *controller, struct object *node)
{
    node_changed(controller, NULL, node);
    return true;
}

/* After a failure it is called again, and does what is missing. */
static int activate(struct attach_controller *c)
{
    const struct {
        const char *path;
        void (*changed)(void *unit, struct object *old, struct object *new);
        struct cache **cache;
    } all[] = {
        {"/api/v1/persistentvolumeclaims", claim_changed, &c->claims},
        {"/api/v1/pods", pod_changed, &c->pods},
        {"/apis/storage.k8s.io/v1/csidrivers", driver_changed, &c->drivers},
        {"/apis/storage.k8s.io/v1/volumeattachments", attachment_changed, &c->attachments},
    };
    const size_t count = sizeof all / sizeof all[0], from_start = 2;
    int rc = 0;
    for (size_t i = 0; i < count && rc == 0; i++)
        rc = cache_set_get(c->unit.ctl->caches, all[i].path, all[i].cache);
    if (rc == 0)
        rc = attach_indexes_add(c);
    for (size_t i = c->unit.listener_count - from_start; i < count && rc == 0; i++)
        rc = ctl_unit_listen(&c->unit, all[i].path, all[i].changed, NULL);
    if (rc < 0)
        return rc;
    c->active = true;
    cache_each(c->nodes, replay_node, c);
    return 0;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct attach_controller *c = ctx;
    if (!c->active)
        return cstr_eq(key, KEY_ACTIVATE) ? activate(c) : -E_AGAIN;
    if (cstr_eq(key, KEY_ACTIVATE))
        return 0;
    return strchr(key, '/') ? attach_reconcile_volume(c, key, a, p, err)
                            : attach_reconcile_node(c, key, a, p, err);
}

static void done(struct ctl_unit *u)
{
    attach_states_free((struct attach_controller *)u);
}

int attach_detach_start(struct ctl *ctl)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(ctl, sizeof(struct attach_controller), "attach-detach", reconcile, &u);
    if (rc < 0)
        return rc;
    struct attach_controller *c = (struct attach_controller *)u;
    u->done = done;
    rc = ctl_unit_listen(u, "/api/v1/persistentvolumes", volume_changed, &c->volumes);
    return rc < 0 ? rc : ctl_unit_listen(u, "/api/v1/nodes", node_changed, &c->nodes);
}
