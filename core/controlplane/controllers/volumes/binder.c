/*
 * Binds claims to volumes (upstream's pkg/controller/volume/persistentvolume).
 *
 *   Pending --a volume is found--> the volume names the claim --> the claim names the volume --> Bound
 *      |                                                                                          |
 *      +--none: its provisioner is asked, or it waits for its first pod        volume gone: Lost <+
 *
 * A volume is taken by writing the claim into it, which only one claim can do: whoever comes second
 * meets a conflict and looks again. Each step is told from what is stored, so a binding that was
 * interrupted goes on where it was.
 */
#include "controlplane/controllers/volumes/binder.h"

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "kube/client/free_volumes.h"
#include "lib/codec/condition.h"
#include "lib/codec/quantity.h"
#include "lib/ipc/disable.h"
#include "kube/volume/replicated.h"
#include "kube/volume/volume_copy.h"

#define COMPONENT "persistentvolume-controller"
#define OLD_PROVISIONER "volume.beta.kubernetes.io/storage-provisioner"
#define PRE_RESIZE_CAPACITY "volume.alpha.kubernetes.io/pre-resize-capacity"

enum { OBJECT_BYTES = LIMIT_REQUEST_ARENA, CATCH_UP_MS = 500, SCHEDULING_GRACE_MS = 15 * 1000 };

/* One claim being looked at. */
struct look {
    struct binder *b;
    struct arena *a;
    struct plan *p;
    const char *key;
    struct json *claim;
};

void binder_tell(struct binder *b, struct plan *p, const struct json *about, const char *type,
                 const char *reason, const char *message)
{
    ctl_tell_once(&b->told, p, about, type, reason, COMPONENT, message);
}

bool binder_annotate(struct arena *a, struct json *object, const char *name, const char *value)
{
    if (str_is(storage_annotation(object, name), value))
        return false;
    json_set_cstr(a, json_object_at(a, json_object_at(a, object, "metadata"), "annotations"), name, value);
    return true;
}

static void write_claim(struct look *l, const char *subresource)
{
    char *path = ctl_object_path(l->a, NULL, "v1", "persistentvolumeclaims", l->claim, subresource);
    if (path)
        plan_update(l->p, path, l->claim, l->b->claims);
}

/* ---- phases ---- */

/* A phase without a volume. */
static void set_phase(struct look *l, const char *phase)
{
    if (str_is(json_path_str(l->claim, "status.phase"), phase))
        return;
    struct json *status = json_object_at(l->a, l->claim, "status");
    json_set_cstr(l->a, status, "phase", phase);
    json_remove(status, "accessModes");
    json_remove(status, "capacity");
    json_remove(status, "currentVolumeAttributesClassName");
    write_claim(l, "status");
}

static void lose(struct look *l, const char *reason, const char *message)
{
    if (!str_is(json_path_str(l->claim, "status.phase"), "Lost"))
        binder_tell(l->b, l->p, l->claim, "Warning", reason, message);
    set_phase(l, "Lost");
}

/* Phase, capacity and access modes as the volume has them. What was bound keeps its capacity: growing
 * is the resizer's to tell. */
static void settle_bound(struct look *l, const struct json *volume)
{
    struct json *status = json_object_at(l->a, l->claim, "status");
    bool bound = str_is(json_path_str(status, "phase"), "Bound");
    bool pending = str_is(json_path_str(status, "phase"), "Pending");
    struct str before_resize = storage_annotation(volume, PRE_RESIZE_CAPACITY);
    const struct json *attributes = json_path(volume, "spec.volumeAttributesClassName");
    const struct json *modes = json_path(volume, "spec.accessModes"), *size = json_path(volume, "spec.capacity");
    if (bound && json_equal(json_get(status, "accessModes"), modes))
        return;
    json_set_cstr(l->a, status, "phase", "Bound");
    json_set(l->a, status, "accessModes", json_clone(l->a, modes));
    if (!bound)
        json_set(l->a, status, "capacity", json_clone(l->a, size));
    if (!bound && quantity_text_value(before_resize) > 0) /* its file system has yet to grow */
        json_set_str(l->a, json_get(status, "capacity"), "storage", before_resize);
    if (pending && !json_absent(attributes))
        json_set(l->a, status, "currentVolumeAttributesClassName", json_clone(l->a, attributes));
    write_claim(l, "status");
}

/* A claim that asks for more than its volume has: whoever made the volume gives it, as ours does (local.c). */
static void ask_resizer(struct look *l, const struct json *volume)
{
    if (storage_claim_size(l->claim) > storage_volume_size(volume) &&
        !str_is(storage_annotation(volume, STORAGE_PROVISIONED_BY), STORAGE_LOCAL))
        ctl_tell_once(&l->b->told, l->p, l->claim, "Normal", "ExternalExpanding", "volume_expand",
                      "waiting for an external controller to expand this PVC");
}

/* ---- binding ---- */

static void take_volume(struct look *l, struct json *volume)
{
    struct arena *a = l->a;
    const struct json *was = json_path(volume, "spec.claimRef");
    char *path = ctl_object_path(a, NULL, "v1", "persistentvolumes", volume, NULL);
    if (json_path_str(was, "uid").n || !path)
        return;
    if (json_absent(was))
        binder_annotate(a, volume, STORAGE_BOUND_BY_CONTROLLER, "yes");
    struct json *ref = json_new(a, JSON_OBJECT);
    json_set_cstr(a, ref, "apiVersion", "v1");
    json_set_cstr(a, ref, "kind", "PersistentVolumeClaim");
    json_set_str(a, ref, "name", json_path_str(l->claim, "metadata.name"));
    json_set_str(a, ref, "namespace", json_path_str(l->claim, "metadata.namespace"));
    json_set_str(a, ref, "resourceVersion", json_path_str(l->claim, "metadata.resourceVersion"));
    json_set_str(a, ref, "uid", json_path_str(l->claim, "metadata.uid"));
    json_set_path(a, volume, "spec.claimRef", ref);
    plan_update(l->p, path, volume, l->b->volumes);
    plan_barrier(l->p); /* the claim names the volume only when it has it */
}

/* The status follows when both have been written. */
static void bind(struct look *l, struct json *volume)
{
    take_volume(l, volume);
    bool changed = false;
    if (!json_path_str(l->claim, "spec.volumeName").n) {
        json_set_path(l->a, l->claim, "spec.volumeName",
                      json_new_str(l->a, json_path_str(volume, "metadata.name")));
        binder_annotate(l->a, l->claim, STORAGE_BOUND_BY_CONTROLLER, "yes");
        changed = true;
    }
    if (binder_annotate(l->a, l->claim, STORAGE_BIND_COMPLETED, "yes") || changed)
        write_claim(l, NULL);
}

/* One that was reserved for the claim, else (any) the best of the free ones of its class. */
static struct json *find(struct look *l, bool any)
{
    struct json *reserved = free_volumes_reserved(l->b->volumes, l->a, l->claim);
    if (reserved || !any)
        return reserved;
    return free_volumes_find(&(struct free_volumes_search){.volumes = l->b->volumes, .arena = l->a, .claim = l->claim});
}

/* ---- when there is no volume ---- */

static void index_unscheduled(const struct json *pod, void (*emit)(void *, const char *), void *arg)
{
    if (!json_path_str(pod, "spec.nodeName").n && !ctl_pod_finished(pod))
        storage_index_pod_claims(pod, emit, arg);
}

static bool consumer(void *ret_pod, struct object *o)
{
    *(struct object **)ret_pod = o;
    return false;
}

static void fail(struct look *l, const char *message)
{
    if (message)
        binder_tell(l->b, l->p, l->claim, "Warning", "ProvisioningFailed", message);
}

static void wait_for_consumer(struct look *l, const struct json *class)
{
    struct object *pod = NULL;
    cache_index_each(l->b->pods, "claim-unscheduled", l->key, consumer, &pod);
    const struct json *tree = storage_class_replicates(class) ? object_read(pod, l->a) : NULL;
    if (condition_is_false(tree, "PodScheduled")) {
        fail(l, arena_printf(l->a, "the volume needs two nodes with room for it, and its pod %s cannot be scheduled: %s", pod->name,
                             json_path_cstr(condition_find(tree, "PodScheduled"), "message")));
        return;
    }
    const char *message = pod ? arena_printf(l->a, "waiting for pod %s to be scheduled", pod->name)
                              : "waiting for first consumer to be created before binding";
    if (message)
        binder_tell(l->b, l->p, l->claim, "Normal",
                    pod ? "WaitForPodScheduled" : "WaitForFirstConsumer", message);
}

/* Whoever provisions waits for these annotations, ours (local.c) as any other. */
static void ask_provisioner(struct look *l, const char *provisioner)
{
    if (strncmp(provisioner, "kubernetes.io/", 14) == 0) {
        fail(l, arena_printf(l->a, "no volume plugin matched name: %s", provisioner));
        return;
    }
    if (cstr_eq(provisioner, STORAGE_LOCAL) && !storage_annotation(l->claim, STORAGE_SELECTED_NODE).n &&
        !storage_clone_source(l->claim)[0]) {
        fail(l, "classes of " STORAGE_LOCAL " must have volumeBindingMode WaitForFirstConsumer: the scheduler "
                                            "selects the node for the volume");
        return;
    }
    if (cstr_eq(provisioner, STORAGE_LOCAL) && disable_has_controller(l->b->unit.ctl->disabled, "local-volumes")) {
        fail(l, "the provisioner " STORAGE_LOCAL " is turned off: use another StorageClass, or remove " PART_LOCAL_STORAGE
                " from the configuration key " DISABLE_KEY);
        return;
    }
    bool asked = binder_annotate(l->a, l->claim, OLD_PROVISIONER, provisioner);
    if (binder_annotate(l->a, l->claim, STORAGE_PROVISIONER, provisioner) || asked)
        write_claim(l, NULL);
    const char *message = arena_printf(
        l->a,
        "Waiting for a volume to be created either by the external provisioner '%s' or manually by the system "
        "administrator. If volume creation is delayed, please verify that the provisioner is running and "
        "correctly registered.",
        provisioner);
    if (message && !cstr_eq(provisioner, STORAGE_LOCAL))
        binder_tell(l->b, l->p, l->claim, "Normal", "ExternalProvisioning", message);
}

/* ---- the default class, also for claims that were there before it ---- */

struct newest {
    struct arena *a;
    const struct json *class;
};

static bool is_default(const struct json *class)
{
    return str_is(storage_annotation(class, "storageclass.kubernetes.io/is-default-class"), "true") ||
           str_is(storage_annotation(class, "storageclass.beta.kubernetes.io/is-default-class"), "true");
}

static bool newer_default(void *ctx, struct object *o)
{
    struct newest *n = ctx;
    struct json *class = object_json(o, n->a);
    if (!class || !is_default(class))
        return true;
    int order = str_cmp(json_path_str(class, "metadata.creationTimestamp"),
                        json_path_str(n->class, "metadata.creationTimestamp"));
    if (!n->class || order > 0 ||
        (order == 0 && str_cmp(json_path_str(class, "metadata.name"), json_path_str(n->class, "metadata.name")) < 0))
        n->class = class;
    return true;
}

static bool give_default_class(struct look *l)
{
    struct newest n = {l->a, NULL};
    if (!json_absent(json_path(l->claim, "spec.storageClassName")) || storage_class_of(l->claim).n)
        return false;
    cache_each(l->b->classes, newer_default, &n);
    if (!n.class)
        return false;
    json_set_path(l->a, l->claim, "spec.storageClassName",
                  json_new_str(l->a, json_path_str(n.class, "metadata.name")));
    write_claim(l, NULL);
    return true;
}

/* ---- claims ---- */

static void look_for_any(struct look *l)
{
    struct str name = storage_class_of(l->claim);
    char *class_name = arena_strndup(l->a, name.p, name.n);
    struct json *class = class_name ? object_json(cache_get(l->b->classes, "", class_name), l->a) : NULL;
    bool delay = str_is(json_path_str(class, "volumeBindingMode"), "WaitForFirstConsumer");
    struct json *volume = find(l, !delay); /* only the scheduler knows which volumes the pod can reach */
    if (volume) {
        if (!storage_annotation(volume, STORAGE_CLONE_OF).n)
            bind(l, volume);
        return;
    }
    if (give_default_class(l))
        return;
    if (delay && !storage_annotation(l->claim, STORAGE_SELECTED_NODE).n && !storage_is_local_clone(l->claim, class))
        wait_for_consumer(l, class);
    else if (!name.n)
        binder_tell(l->b, l->p, l->claim, "Normal", "FailedBinding",
                    "no persistent volumes available for this claim and no storage class is set");
    else if (!class)
        fail(l, arena_printf(l->a, "storageclass.storage.k8s.io \"" STR_FMT "\" not found", STR_ARG(name)));
    else
        ask_provisioner(l, json_path_cstr(class, "provisioner"));
    set_phase(l, "Pending");
}

static void look_for_named(struct look *l, const char *name)
{
    struct json *volume = object_json(cache_get(l->b->volumes, "", name), l->a);
    const char *why;
    if (volume && storage_reserved_for(volume, l->claim)) {
        bind(l, volume);
        return;
    }
    if (volume && !json_absent(json_path(volume, "spec.claimRef"))) {
        why = arena_printf(l->a, "volume \"%s\" already bound to a different claim.", name);
        binder_tell(l->b, l->p, l->claim, "Warning", "FailedBinding", why ? why : "");
    } else if (volume && (why = storage_unfit(volume, l->claim))) {
        why = arena_printf(l->a, "Cannot bind to requested volume \"%s\": %s", name, why);
        binder_tell(l->b, l->p, l->claim, "Warning", "VolumeMismatch", why ? why : "");
    } else if (volume) {
        bind(l, volume);
        return;
    }
    set_phase(l, "Pending");
}

static void check_bound(struct look *l, const struct object *o)
{
    const char *name = json_path_cstr(l->claim, "spec.volumeName");
    struct json *volume = name[0] ? object_json(cache_get(l->b->volumes, "", name), l->a) : NULL;
    if (!name[0])
        lose(l, "ClaimLost", "Bound claim has lost reference to PersistentVolume. Data on the volume is lost!");
    else if (!volume && cache_revision(l->b->volumes) < o->resource_version)
        plan_requeue(l->p, CATCH_UP_MS); /* what we know of volumes is older than the claim */
    else if (!volume)
        lose(l, "ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!");
    else if (json_absent(json_path(volume, "spec.claimRef")) ||
             (storage_reserved_for(volume, l->claim) && !json_path_str(volume, "spec.claimRef.uid").n))
        take_volume(l, volume);
    else if (storage_reserved_for(volume, l->claim)) {
        settle_bound(l, volume);
        ask_resizer(l, volume);
    } else
        lose(l, "ClaimMisbound", "Two claims are bound to the same volume, this one is bound incorrectly");
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct binder *b = ctx;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(ns[0] ? b->claims : b->volumes, ns, name);
    struct json *tree = object_json(o, a);
    struct look l = {b, a, p, key, tree};
    if (!tree)
        return 0;
    const char *wanted = json_path_cstr(tree, "spec.volumeName");
    if (!ns[0])
        binder_volume(b, p, tree);
    else if (storage_annotation(tree, STORAGE_BIND_COMPLETED).n)
        check_bound(&l, o);
    else if (o->deleting)
        return 0;
    else if (wanted[0])
        look_for_named(&l, wanted);
    else
        look_for_any(&l);
    return 0;
}

/* ---- what changes concern whom ---- */

/* Claims that wait, by class, and by class and what they ask for; those that name a volume, by that. */
static void index_claim(const struct json *claim, void (*emit)(void *, const char *), void *arg)
{
    struct arena a CLEANUP_ARENA;
    struct str class = storage_class_of(claim), volume = json_path_str(claim, "spec.volumeName");
    arena_init(&a, OBJECT_BYTES);
    const char *value = volume.n ? arena_printf(&a, "/" STR_FMT, STR_ARG(volume))
                                 : arena_printf(&a, "class:" STR_FMT, STR_ARG(class));
    if (value && (volume.n || !storage_annotation(claim, STORAGE_BIND_COMPLETED).n))
        emit(arg, value);
    if (!value || volume.n || json_path(claim, "metadata.deletionTimestamp") || storage_annotation(claim, STORAGE_BIND_COMPLETED).n)
        return;
    CLEANUP_FREE char *spec = ctl_text(json_get(claim, "spec"));
    uint64_t wish = spec ? str_hash(str_of(spec)) : str_hash(json_path_str(claim, "metadata.uid"));
    if ((value = arena_printf(&a, "%s %llx %d", value, (unsigned long long)wish, storage_annotation(claim, STORAGE_SELECTED_NODE).n > 0)))
        emit(arg, value);
}

static bool enqueue_one(void *ctx, struct object *o)
{
    controller_enqueue_object(((struct binder *)ctx)->unit.controller, o);
    return true;
}

/* One that a volume names may need no other. */
static bool enqueue_first(void *ctx, struct object *claim)
{
    struct binder *b = ctx;
    char key[LABELS_VALUE];
    STR_MUST_FORMAT(key, sizeof key, "%s/%s", claim->namespace, claim->name);
    controller_enqueue(b->unit.controller, key);
    return cache_index_count(b->volumes, "storage", key) > 0;
}

/* Of claims that ask for the same only the first looks, and the next when that has taken a volume or gone. */
static void enqueue_firsts(struct binder *b, const char *class)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    const char *prefix = arena_printf(&a, "%s ", class), *at = prefix;
    while (at && (at = cache_index_from(b->claims, "binder", at)) && str_starts(str_of(at), str_of(prefix))) {
        cache_index_each(b->claims, "binder", at, enqueue_first, b);
        at = arena_printf(&a, "%s ", at);
    }
}

static void enqueue_next(void *ctx, const char *value)
{
    cache_index_each(((struct binder *)ctx)->claims, "binder", value, enqueue_first, ctx);
}

static void enqueue_waiting(void *ctx, const char *value)
{
    struct binder *b = ctx;
    if (strncmp(value, "class:", 6) == 0)
        enqueue_firsts(b, value);
    else if (strncmp(value, "node:", 5) != 0)
        controller_enqueue(b->unit.controller, value);
}

static void volume_changed(void *unit, struct object *old, struct object *new)
{
    struct binder *b = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    struct json *volume = object_json(new ? new : old, &a);
    char *named = arena_printf(&a, "/%s", (new ? new : old)->name);
    ctl_enqueue_self(unit, old, new);
    if (!new)
        map_remove(&b->told, str_of(old->uid));
    if (named)
        cache_index_each(b->claims, "binder", named, enqueue_one, b);
    if (volume)
        storage_index_volume(volume, enqueue_waiting, b);
    const struct json *was = new ? object_json(old, &a) : NULL;
    if (storage_free(was))
        storage_index_volume(was, enqueue_waiting, b);
}

static void claim_changed(void *unit, struct object *old, struct object *new)
{
    struct binder *b = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    ctl_enqueue_self(unit, old, new);
    if (!new)
        map_remove(&b->told, str_of(old->uid));
    if (old)
        index_claim(object_json(old, &a), enqueue_next, b);
    struct json *claim = object_json(new ? new : old, &a);
    const char *volume = json_path_cstr(claim, "spec.volumeName");
    char *key = volume[0] ? arena_printf(&a, "/%s", volume) : NULL;
    if (key)
        controller_enqueue(b->unit.controller, key);
    /* A volume may be reserved for it, or for the one that had its name. */
    struct object *o = new ? new : old;
    if ((key = arena_printf(&a, "%s/%s", o->namespace, o->name)))
        cache_index_each(b->volumes, "storage", key, enqueue_one, b);
}

static void class_changed(void *unit, struct object *old, struct object *new)
{
    struct binder *b = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    char *value = arena_printf(&a, "class:%s", (new ? new : old)->name);
    if (value)
        cache_index_each(b->claims, "binder", value, enqueue_one, b);
    cache_index_each(b->claims, "binder", "class:", enqueue_one, b); /* it may be the default now */
}

static void enqueue_later(void *unit, const char *claim)
{
    controller_enqueue_after(((struct binder *)unit)->unit.controller, claim, SCHEDULING_GRACE_MS);
}

/* The claims of a pod that stays unscheduled say so in an event. */
static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    const struct json *pod = old ? NULL : object_read(new, &a);
    if (pod && !json_path_str(pod, "spec.nodeName").n)
        storage_index_pod_claims(pod, enqueue_later, unit);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct binder *)u)->told, NULL);
}

int volume_binder_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct binder), "volume-binder", reconcile, &u);
    if (rc < 0)
        return rc;
    struct binder *b = (struct binder *)u;
    u->done = done;
    rc = ctl_unit_listen(u, "/api/v1/persistentvolumeclaims", claim_changed, &b->claims);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/persistentvolumes", volume_changed, &b->volumes);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/apis/storage.k8s.io/v1/storageclasses", class_changed, &b->classes);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/pods", pod_changed, &b->pods);
    if (rc == 0)
        rc = cache_index_add_ordered(b->claims, "binder", index_claim);
    if (rc == 0)
        rc = free_volumes_index(b->volumes);
    if (rc == 0)
        rc = cache_index_add(b->volumes, "storage", storage_index_volume);
    return rc < 0 ? rc : cache_index_add(b->pods, "claim-unscheduled", index_unscheduled);
}
