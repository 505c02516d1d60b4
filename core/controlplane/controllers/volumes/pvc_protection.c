/*
 * A PersistentVolumeClaim that is deleted goes when no pod on a node uses it (upstream's
 * pkg/controller/volume/pvcprotection). Admission gave it the finalizer that is taken away here.
 * Until then, its condition Unused says whether an unfinished pod refers to it (KEP-5541).
 */
#include "lib/base/limits.h"
#include "controlplane/controllers/ctl_int.h"
#include "kube/volume/storage.h"
#include "lib/codec/condition.h"

#define FINALIZER "kubernetes.io/pvc-protection"

struct protection {
    struct ctl_unit unit;
    struct cache *claims, *pods;
};

/* Told by the API to go at once, or done with by its node. */
static bool shut_down(const struct json *pod)
{
    return !json_absent(json_path(pod, "metadata.deletionTimestamp")) &&
           json_path_i64(pod, "metadata.deletionGracePeriodSeconds", 1) == 0;
}

/* A claim that is being deleted is in use by scheduled pods, any other by unfinished ones.
 * owner: the uid of the pod for an ephemeral volume, which uses only a claim that it controls. */
static const char *use_key(struct arena *a, bool deleting, const char *ns, struct str claim,
                           const char *owner)
{
    return arena_printf(a, "%d/%s/%s/" STR_FMT, deleting, ns, owner, STR_ARG(claim));
}

static void index_uses(const struct json *pod, void (*emit)(void *, const char *), void *arg)
{
    struct arena a CLEANUP_ARENA;
    const char *ns = json_path_cstr(pod, "metadata.namespace");
    arena_init(&a, LIMIT_REQUEST_ARENA);
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next) {
        const struct str name = storage_claim_name(&a, pod, v);
        const bool ephemeral = json_absent(json_get(v, "persistentVolumeClaim"));
        if (!name.n || (ephemeral && shut_down(pod)))
            continue;
        for (int deleting = 0; deleting < 2; deleting++) {
            const char *key = use_key(&a, deleting, ns, name,
                                      ephemeral ? json_path_cstr(pod, "metadata.uid") : "");
            if (deleting ? json_path_str(pod, "spec.nodeName").n > 0 : !ctl_pod_finished(pod))
                emit(arg, key);
        }
    }
    if (a.failed)
        emit(arg, NULL);
}

/* True also when memory runs out. */
static bool is_used(const struct protection *u, struct arena *a, const struct object *claim)
{
    const char *const owners[] = {"", claim->controller_uid};
    for (size_t i = 0; i < 2; i++) {
        const char *key =
            use_key(a, claim->deleting, claim->namespace, str_of(claim->name), owners[i]);
        if (!key || cache_index_count(u->pods, "claim-use", key))
            return true;
    }
    return false;
}

static void report_use(struct protection *u, struct plan *p, struct json *claim, bool used)
{
    struct arena *a = plan_arena(p);
    const char *status = used ? "False" : "True";
    char *path = ctl_object_path(a, NULL, "v1", "persistentvolumeclaims", claim, "status");
    if (!path || cstr_eq(json_path_cstr(ctl_condition(claim, "Unused"), "status"), status))
        return;
    const struct condition_update update = {
        .type = "Unused", .status = status, .reason = used ? "PodUsingPVC" : "NoPodsUsingPVC",
        .message = used ? "A pod is currently referencing this PVC" : "No pods are currently referencing this PVC",
        .now = plan_now_text(p)};
    condition_set(a, json_object_at(a, claim, "status"), &update);
    plan_update(p, path, claim, u->claims);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct protection *u = ctx;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(u->claims, ns, name);
    struct json *claim = object_json(o, a);
    char *path = client_path(a, NULL, "v1", ns, "persistentvolumeclaims", name, NULL);
    if (!claim || !path)
        return 0;
    const bool used = is_used(u, a, o);
    if (ctl_protection_settle(p, claim, FINALIZER, used))
        plan_update(p, path, claim, u->claims);
    else if (!o->deleting)
        report_use(u, p, claim, used);
    return 0;
}

static void enqueue(void *unit, const char *key)
{
    controller_enqueue(((struct protection *)unit)->unit.controller, key);
}

/* Only a pod that is new, gone, finished or not on a node yet changes the use of its claims. */
static void enqueue_claims(struct protection *u, struct object *o, bool new_or_gone)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *pod = object_read(o, &a);
    if (pod && (new_or_gone || ctl_pod_finished(pod) || shut_down(pod) ||
                !json_path_str(pod, "spec.nodeName").n))
        storage_index_pod_claims(pod, enqueue, u);
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    if (new)
        enqueue_claims(unit, new, !old || !cstr_eq(old->uid, new->uid));
    if (old && (!new || !cstr_eq(old->uid, new->uid)))
        enqueue_claims(unit, old, true);
}

int pvc_protection_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct protection), "pvc-protection", reconcile, &u);
    if (rc < 0)
        return rc;
    struct protection *t = (struct protection *)u;
    rc = ctl_unit_listen(u, "/api/v1/persistentvolumeclaims", ctl_enqueue_self, &t->claims);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/pods", pod_changed, &t->pods);
    return rc < 0 ? rc : cache_index_add(t->pods, "claim-use", index_uses);
}
