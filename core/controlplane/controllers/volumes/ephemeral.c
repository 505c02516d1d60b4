/*
 * Generic ephemeral volumes: a pod's `ephemeral` volume is a claim POD-VOLUME made from its template, which
 * goes with the pod by its owner reference (KEP-1698).
 */
#include "controlplane/controllers/ctl_int.h"
#include "kube/client/plan_outcome.h"
#include "kube/volume/storage.h"

#define COMPONENT "ephemeral_volume"

struct ephemeral {
    struct ctl_unit unit;
    struct cache *pods, *claims;
    struct map told;
};

static struct json *new_claim(struct arena *a, const struct json *pod, const struct json *volume, struct str name)
{
    static const char *const copied[] = {"labels", "annotations"};
    const struct json *template = json_path(volume, "ephemeral.volumeClaimTemplate");
    struct json *claim = json_new(a, JSON_OBJECT), *metadata = json_object_at(a, claim, "metadata");
    json_set_cstr(a, claim, "apiVersion", "v1");
    json_set_cstr(a, claim, "kind", "PersistentVolumeClaim");
    json_set_str(a, metadata, "name", name);
    json_set_str(a, metadata, "namespace", json_path_str(pod, "metadata.namespace"));
    for (size_t i = 0; i < 2; i++) {
        const struct json *from = json_get(json_get(template, "metadata"), copied[i]);
        if (!json_absent(from))
            json_set(a, metadata, copied[i], json_clone(a, from));
    }
    json_append(a, json_array_at(a, metadata, "ownerReferences"),
                ctl_owner_reference(a, "v1", "Pod", json_path_cstr(pod, "metadata.name"), json_path_cstr(pod, "metadata.uid")));
    json_set(a, claim, "spec", json_clone(a, json_get(template, "spec")));
    return claim;
}

static void look(struct ephemeral *u, struct plan *p, const struct json *pod, const struct json *volume)
{
    struct arena *a = plan_arena(p);
    const char *ns = json_path_cstr(pod, "metadata.namespace");
    struct str name = storage_claim_name(a, pod, volume);
    char *text = arena_strndup(a, name.p, name.n), *path = client_path(a, NULL, "v1", ns, "persistentvolumeclaims", NULL, NULL);
    struct object *there = text ? cache_get(u->claims, ns, text) : NULL;
    if (!there && path) {
        char *prefix = arena_printf(a, "ephemeral volume %s", json_path_cstr(volume, "name"));
        plan_create(p, path, new_claim(a, pod, volume, name), u->claims, PLAN_TOLERATE_EXISTS);
        plan_may_be_refused(p);
        if (prefix)
            plan_event_failed(p, pod, "FailedBinding", COMPONENT, prefix);
        return;
    }
    if (!there || cstr_eq(there->controller_uid, json_path_cstr(pod, "metadata.uid")))
        return;
    char *message = arena_printf(a, "ephemeral volume %s: PVC %s/%s was not created for pod %s/%s (pod is not owner)",
                                 json_path_cstr(volume, "name"), ns, text, ns, json_path_cstr(pod, "metadata.name"));
    if (message)
        ctl_tell_once(&u->told, p, pod, "Warning", "FailedBinding", COMPONENT, message);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct ephemeral *u = ctx;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(u->pods, ns, name);
    struct json *pod = o && !o->deleting ? object_json(o, a) : NULL;
    if (!pod || ctl_pod_finished(pod))
        return 0;
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next)
        if (!json_absent(json_get(v, "ephemeral")))
            look(u, p, pod, v);
    return 0;
}

/* A pod's volumes never change: once is enough, unless a claim goes. */
static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct ephemeral *u = unit;
    if (!new)
        map_remove(&u->told, str_of(old->uid));
    else if ((!old || !cstr_eq(old->uid, new->uid)) && object_mentions(new, STR("phemeral\"")))
        controller_enqueue_object(u->unit.controller, new);
}

static bool enqueue_pod(void *ctx, struct object *o)
{
    controller_enqueue_object(((struct ephemeral *)ctx)->unit.controller, o);
    return true;
}

static void claim_changed(void *unit, struct object *old, struct object *new)
{
    struct ephemeral *u = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, 4096);
    char *key = old && !new ? arena_printf(&a, "%s/%s", old->namespace, old->name) : NULL;
    if (key)
        cache_index_each(u->pods, "claim", key, enqueue_pod, u);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct ephemeral *)u)->told, NULL);
}

int ephemeral_volumes_start(struct ctl *c)
{
    struct ctl_unit *unit;
    int rc = ctl_unit_new(c, sizeof(struct ephemeral), "ephemeral-volumes", reconcile, &unit);
    if (rc < 0)
        return rc;
    struct ephemeral *u = (struct ephemeral *)unit;
    unit->done = done;
    rc = ctl_unit_listen(unit, "/api/v1/pods", pod_changed, &u->pods);
    if (rc == 0)
        rc = ctl_unit_listen(unit, "/api/v1/persistentvolumeclaims", claim_changed, &u->claims);
    return rc < 0 ? rc : cache_index_add(u->pods, "claim", storage_index_pod_claims);
}
