/* Creates a ResourceClaim from each template that a pod references and records it in the pod's
 * status. Also reserves claims for pods that were bound without the scheduler. */
#include "controlplane/controllers/ctl_int.h"
#include "kube/client/plan_outcome.h"
#include "kube/dra/devices.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"

#define COMPONENT        "resource_claim"
#define ENTRY_ANNOTATION "resource.kubernetes.io/pod-claim-name"
#define FAILED           "FailedResourceClaimCreation"

struct pod_claims {
    struct ctl_unit unit;
    struct cache *pods, *claims, *templates;
    struct map told;
};

struct made {
    struct arena *arena;
    struct map by_entry; /* -> the struct object of the claim that was created for it */
};

static bool note_made(void *ctx, struct object *o)
{
    struct made *m = ctx;
    const struct json *notes = json_path(object_json(o, m->arena), "metadata.annotations");
    const struct str entry = json_str(json_get(notes, ENTRY_ANNOTATION));
    if (!map_has(&m->by_entry, entry) && map_set(&m->by_entry, entry, o, NULL) < 0)
        m->arena->failed = true;
    return !m->arena->failed;
}

static void make_claim(struct pod_claims *u, struct plan *p, const struct object *o,
                       const struct json *pod, const struct json *entry)
{
    struct arena *a = plan_arena(p);
    const char *name = json_path_cstr(entry, "name"),
               *from = json_path_cstr(entry, "resourceClaimTemplateName");
    const struct object *template = cache_get(u->templates, o->namespace, from);
    char *about = arena_printf(a, "PodResourceClaim %s: resource claim template \"%s\"%s", name,
                               from, template ? "" : ": not found");
    char *prefix = arena_printf(a, "%.36s-%.20s-", o->name, name);
    char *path = client_path(a, DEVICES_GROUP, "v1", o->namespace, "resourceclaims", NULL, NULL);
    if (a->failed)
        return;
    if (!template) {
        ctl_tell_once(&u->told, p, pod, "Warning", FAILED, COMPONENT, about);
        return;
    }
    char *cut = strstr(prefix, ".-"); /* no part of a name begins with a dash */
    if (cut)
        *cut = '-';
    struct json *claim = json_get(object_json(template, a), "spec"),
                *metadata = json_object_at(a, claim, "metadata");
    json_set_cstr(a, claim, "apiVersion", DEVICES_GROUP "/v1");
    json_set_cstr(a, claim, "kind", "ResourceClaim");
    json_set_cstr(a, metadata, "generateName", prefix);
    json_set_cstr(a, json_object_at(a, metadata, "annotations"), ENTRY_ANNOTATION, name);
    json_append(a, json_array_at(a, metadata, "ownerReferences"),
                ctl_owner_reference(a, "v1", "Pod", o->name, o->uid));
    plan_create(p, path, claim, u->claims, PLAN_TOLERATE_NOTHING);
    plan_event_failed(p, pod, FAILED, COMPONENT, about);
    plan_may_be_refused(p);
    plan_requeue(p, 1); /* to note its name */
}

static void note_claim(struct arena *a, struct json *patch, const struct json *entry,
                       const char *claim)
{
    struct json *list =
        json_array_at(a, json_object_at(a, patch, "status"), "resourceClaimStatuses");
    struct json *s = json_append(a, list, json_new(a, JSON_OBJECT));
    json_set_cstr(a, s, "name", json_path_cstr(entry, "name"));
    json_set_cstr(a, s, "resourceClaimName", claim);
}

static void reserve(struct pod_claims *u, struct plan *p, const struct object *pod,
                    const struct object *o)
{
    struct arena *a = plan_arena(p);
    struct json *claim = object_json(o, a);
    if (o->deleting || !devices_allocated(claim) || devices_reserved_for(claim, pod->uid))
        return;
    devices_reserve(a, claim, pod->name, pod->uid);
    char *path = ctl_object_path(a, DEVICES_GROUP, "v1", "resourceclaims", claim, "status");
    if (path)
        plan_update(p, path, claim, u->claims);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct pod_claims *u = ctx;
    const char *ns, *name;
    const struct object *o =
        controller_key(a, key, &ns, &name) == 0 ? cache_get(u->pods, ns, name) : NULL;
    struct json *pod = o && !o->deleting ? object_json(o, a) : NULL,
                *patch = json_new(a, JSON_OBJECT);
    struct made made = {.arena = a};
    CLEANUP_JSON_LIST_INDEX struct json_list_index statuses = devices_claim_statuses(pod);
    for (const struct json *e = json_first(json_path(pod, "spec.resourceClaims"));
         pod && e && !ctl_pod_finished(pod); e = e->next) {
        const char *known = devices_claim_name(&statuses, e);
        const struct object *claim = known ? cache_get(u->claims, ns, known) : NULL;
        if (claim && json_path_str(pod, "spec.nodeName").n)
            reserve(u, p, o, claim);
        if (claim || cstr_eq(known, "") || !json_path_str(e, "resourceClaimTemplateName").n)
            continue;
        if (!made.by_entry.count)
            cache_index_each(u->claims, "controller", o->uid, note_made, &made);
        if ((claim = map_get(&made.by_entry, json_path_str(e, "name"))))
            note_claim(a, patch, e, claim->name);
        else
            make_claim(u, p, o, pod, e);
    }
    map_done(&made.by_entry, NULL);
    char *path =
        pod && json_count(patch) ? ctl_object_path(a, NULL, "v1", "pods", pod, "status") : NULL;
    if (path) {
        json_set_path(a, patch, "metadata.uid", json_new_cstr(a, o->uid));
        plan_patch(p, path, "application/strategic-merge-patch+json", patch, u->pods,
                   PLAN_TOLERATE_NOT_FOUND);
    }
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static bool enqueue(void *unit, struct object *o)
{
    ctl_enqueue_self(unit, NULL, o);
    return true;
}

static void need_changed(void *unit, struct object *old, struct object *new)
{
    struct pod_claims *u = unit;
    const struct object *o = new ? new : old;
    char key[DEVICES_KEY];
    STR_MUST_FORMAT(key, sizeof key, "%s/%s", o->namespace, o->name);
    cache_index_each(u->pods, "resource-claim", key, enqueue, u);
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct pod_claims *u = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (!new)
        map_remove(&u->told, str_of(old->uid));
    else if (json_path(object_read(new, &a), "spec.resourceClaims"))
        enqueue(u, new);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct pod_claims *)u)->told, NULL);
}

int pod_claims_start(struct ctl *c)
{
    struct ctl_unit *unit;
    int rc = ctl_unit_new(c, sizeof(struct pod_claims), "pod-resource-claims", reconcile, &unit);
    if (rc < 0)
        return rc;
    struct pod_claims *u = (struct pod_claims *)unit;
    unit->done = done;
    rc = ctl_unit_listen(unit, "/api/v1/pods", pod_changed, &u->pods);
    if (rc == 0)
        rc = ctl_unit_listen(unit, DEVICES_API "resourceclaims", need_changed, &u->claims);
    if (rc == 0)
        rc = ctl_unit_listen(unit, DEVICES_API "resourceclaimtemplates", need_changed,
                             &u->templates);
    if (rc == 0)
        rc = cache_index_add(u->claims, "controller", cache_index_controller);
    return rc < 0 ? rc : cache_index_add(u->pods, "resource-claim", devices_index_needs);
}
