/*
 * The provisioner of the class `local`: directories on the nodes' system and data disks. A volume is an object
 * that this controller makes and a directory that its node makes when the first pod mounts it, and
 * removes before the object goes (core/node/volumes/disks.c).
 *
 * A key is a node: all that is given of its disk is decided one after the other, so that no two
 * claims are promised the same bytes. The node measures how many there are (storage/volume_capacity.h).
 * A key with a namespace is a claim that clones another: it leads to the source's node, or to an event.
 */
#include "lib/codec/quantity.h"
#include "controlplane/controllers/ctl_int.h"
#include "kube/volume/data_disks.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_capacity.h"
#include "kube/volume/volume_backup.h"
#include "kube/volume/volume_copy.h"
#include "kube/volume/volume_encryption.h"
#include "lib/release/format_gate.h"

enum { OBJECT_BYTES = 8 * 1024 * 1024 };
enum { FORMAT_CHECK_MS = 60 * 1000 };

struct locals {
    struct ctl_unit unit;
    struct cache *claims, *volumes, *nodes, *classes;
    struct map told;
};

/* The capacity of a system disk, or of a data disk that is ready. */
struct pool {
    struct pool *next;
    struct storage_disk disk; /* its id is empty for the system disk */
    int64_t given;
};

/* One node's disks being looked at. */
struct disk {
    struct locals *u;
    struct arena *a;
    struct plan *p;
    const char *node;
    const struct json *object; /* the Node; NULL: there is none any more */
    const struct json *data_disks, *capacities;
    const struct json *source; /* while clones are provisioned: the volume that they copy */
    struct pool pools; /* the system disk's, and then those that were needed */
};

/* NULL: that data disk is not ready. */
static struct pool *pool_of(struct disk *d, struct str id)
{
    struct storage_disk disk;
    struct pool *pool = &d->pools;
    while (pool && !str_eq(pool->disk.id, id))
        pool = pool->next;
    if (pool || !storage_disk_by_id(d->data_disks, id, &disk) || !(pool = arena_alloc(d->a, sizeof *pool)))
        return pool;
    disk.capacity_bytes = storage_capacity(d->capacities, id, disk.capacity_bytes);
    *pool = (struct pool){.next = d->pools.next, .disk = disk};
    return d->pools.next = pool;
}

static struct pool *pool_of_class(struct disk *d, const struct json *class)
{
    struct storage_disk disk;
    struct str name = storage_disk_name_of_class(class);
    return !name.n ? &d->pools : storage_disk_by_name(d->data_disks, name, &disk) ? pool_of(d, disk.id) : NULL;
}

static int64_t left_in(const struct pool *pool)
{
    return pool->disk.capacity_bytes - pool->given;
}

static void tell(struct disk *d, const struct json *about, const char *type, const char *reason, const char *message)
{
    if (message)
        ctl_tell_once(&d->u->told, d->p, about, type, reason, STORAGE_LOCAL, message);
}

static const char *amount(struct disk *d, int64_t bytes)
{
    char text[QUANTITY_TEXT];
    struct quantity q = quantity_from_i64(bytes > 0 ? bytes & ~0xfffffLL : 0, QUANTITY_BINARY_SI);
    quantity_format(&q, text);
    return arena_strdup(d->a, text);
}

static const char *lacks_room(struct disk *d, const struct pool *pool, struct str wanted, const char *more)
{
    return arena_printf(d->a, "%snode %s has %s left for volumes, but the claim requests " STR_FMT "%s",
                        pool->disk.id.n ? "the data disk of " : "", d->node, amount(d, left_in(pool)), STR_ARG(wanted), more);
}

/* ---- claims that wait ---- */

static bool is_encrypted(const struct disk *d, const struct json *claim, const struct json *class)
{
    return str_is(json_path_str(json_get(class, "parameters"), STORAGE_ENCRYPTED_PARAMETER), "true") ||
           str_is(storage_annotation(d->object, STORAGE_NODE_ENCRYPTS), "true") || storage_is_encrypted(d->source) ||
           storage_is_encrypted(claim);
}

/* What only the node can tell, it reports on the claim itself. */
static const char *encryption_refusal(struct disk *d, const struct json *claim, const struct json *class)
{
    const struct json *value = json_get(json_get(class, "parameters"), STORAGE_ENCRYPTED_PARAMETER);
    if (value && !str_is(json_str(value), "true") && !str_is(json_str(value), "false"))
        return "the class's parameter " STORAGE_ENCRYPTED_PARAMETER " must be \"true\" or \"false\"";
    if (!is_encrypted(d, claim, class))
        return NULL;
    if (!format_allows(ctl_format(d->u->unit.ctl), GATE_ENCRYPTED_VOLUMES)) {
        plan_requeue(d->p, FORMAT_CHECK_MS);
        return "volumes cannot be encrypted until the cluster's upgrade is complete";
    }
    return storage_annotation(d->object, STORAGE_NODE_ENCRYPTS).n ? NULL
                                                                  : "the selected node's release cannot encrypt volumes: upgrade it";
}

/* What a directory on one machine cannot be. NULL: nothing. */
static const char *refusal(struct disk *d, const struct json *claim, const struct json *class)
{
    for (const struct json *m = json_first(json_path(claim, "spec.accessModes")); m; m = m->next)
        if (!str_is(json_str(m), "ReadWriteOnce") && !str_is(json_str(m), "ReadWriteOncePod"))
            return arena_printf(d->a, "local volumes do not support access mode " STR_FMT ", only ReadWriteOnce and "
                                      "ReadWriteOncePod", STR_ARG(json_str(m)));
    if (str_is(json_path_str(claim, "spec.volumeMode"), "Block"))
        return "volumeMode Block is not supported by " STORAGE_LOCAL;
    if (!json_absent(json_path(claim, "spec.selector")))
        return "claim.spec.selector is not supported by " STORAGE_LOCAL;
    if (!d->source && (!json_absent(json_path(claim, "spec.dataSourceRef")) || !json_absent(json_path(claim, "spec.dataSource"))))
        return "claim.spec.dataSource is not supported by " STORAGE_LOCAL ", unless it is a PersistentVolumeClaim of the same namespace";
    /* An older release binds a clone that has no data. */
    if (d->source && !format_allows(ctl_format(d->u->unit.ctl), GATE_VOLUME_CLONES)) {
        plan_requeue(d->p, FORMAT_CHECK_MS);
        return "claims cannot be cloned until the cluster's upgrade is complete";
    }
    if (d->source && storage_claim_size(claim) < storage_volume_size(d->source)) {
        const char *why = arena_printf(d->a, "a clone must request at least the size of its source, %s",
                                       json_path_cstr(d->source, "spec.capacity.storage"));
        return why ? why : "out of memory";
    }
    if (json_path_str(claim, "spec.volumeAttributesClassName").n)
        return "claim.spec.volumeAttributesClassName is not supported by " STORAGE_LOCAL;
    for (const struct json *m = json_first(json_get(class, "parameters")); m; m = m->next)
        if (!str_is(m->key, STORAGE_ENCRYPTED_PARAMETER) && (!str_is(m->key, STORAGE_DISK_PARAMETER) || !json_str(m).n)) {
            const char *why = arena_printf(d->a, "the class's parameter " STR_FMT " is unknown or empty; " STORAGE_LOCAL " takes only "
                                           STORAGE_DISK_PARAMETER ", the name of a data disk, and " STORAGE_ENCRYPTED_PARAMETER, STR_ARG(m->key));
            return why ? why : "out of memory";
        }
    if (json_count(json_get(class, "mountOptions")))
        return "the class's mountOptions are not supported by " STORAGE_LOCAL;
    if (!storage_annotation(d->object, STORAGE_LOCAL_PATH).n)
        return arena_printf(d->a, "node %s has no storage for volumes", d->node);
    return encryption_refusal(d, claim, class);
}

static struct json *affinity(struct arena *a, const struct json *node)
{
    const struct json *host = json_get(json_path(node, "metadata.labels"), "kubernetes.io/hostname");
    struct json *x = json_new(a, JSON_OBJECT), *term = json_new(a, JSON_OBJECT), *affinity = json_new(a, JSON_OBJECT);
    json_set_cstr(a, x, "key", host ? "kubernetes.io/hostname" : "metadata.name");
    json_set_cstr(a, x, "operator", "In");
    json_append(a, json_array_at(a, x, "values"),
                json_new_str(a, host ? json_str(host) : json_path_str(node, "metadata.name")));
    json_append(a, json_array_at(a, term, host ? "matchExpressions" : "matchFields"), x);
    json_append(a, json_array_at(a, json_object_at(a, affinity, "required"), "nodeSelectorTerms"), term);
    return affinity;
}

static struct json *reference(struct arena *a, const struct json *claim)
{
    static const char *const parts[] = {"name", "namespace", "resourceVersion", "uid"};
    struct json *ref = json_new(a, JSON_OBJECT);
    json_set_cstr(a, ref, "apiVersion", "v1");
    json_set_cstr(a, ref, "kind", "PersistentVolumeClaim");
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        json_set_str(a, ref, parts[i], json_str(json_get(json_get(claim, "metadata"), parts[i])));
    return ref;
}

/* A generic ephemeral volume is scratch space. Its claim is named after the pod that controls it. */
static bool is_kept_when_deleted(const struct json *claim, const struct json *class)
{
    for (const struct json *o = json_first(json_path(claim, "metadata.ownerReferences")); o; o = o->next)
        if (json_path_bool(o, "controller", false) && str_is(json_path_str(o, "kind"), "Pod") &&
            str_starts(json_path_str(claim, "metadata.name"), json_path_str(o, "name")))
            return false;
    return storage_keeps_deleted(class);
}

static struct json *new_volume(struct disk *d, const struct json *claim, const struct json *class, const char *name,
                               struct str below)
{
    struct arena *a = d->a;
    struct json *v = json_new(a, JSON_OBJECT), *meta = json_object_at(a, v, "metadata"),
                *spec = json_object_at(a, v, "spec");
    struct str policy = json_path_str(class, "reclaimPolicy"), data_disk = storage_disk_name_of_class(class);
    json_set_cstr(a, v, "apiVersion", "v1");
    json_set_cstr(a, v, "kind", "PersistentVolume");
    json_set_cstr(a, meta, "name", name);
    json_set_cstr(a, json_object_at(a, meta, "labels"), STORAGE_LOCAL_NODE, d->node);
    if (data_disk.n)
        json_set_str(a, json_get(meta, "labels"), STORAGE_DISK_LABEL, data_disk);
    json_set_cstr(a, json_object_at(a, meta, "annotations"), STORAGE_PROVISIONED_BY, STORAGE_LOCAL);
    if (is_kept_when_deleted(claim, class))
        json_set_cstr(a, json_get(meta, "annotations"), STORAGE_KEEP_DELETED, "true");
    if (is_encrypted(d, claim, class))
        json_set_cstr(a, json_get(meta, "annotations"), STORAGE_ENCRYPTED, "true");
    if (d->source) {
        json_set_str(a, json_get(meta, "annotations"), STORAGE_CLONE_OF, json_path_str(d->source, "metadata.name"));
        json_set_cstr(a, json_get(meta, "annotations"), STORAGE_LOCAL_MADE, "true");
    }
    json_append(a, json_array_at(a, meta, "finalizers"), json_new_cstr(a, STORAGE_LOCAL));
    json_set(a, json_object_at(a, spec, "capacity"), "storage",
             json_clone(a, json_path(claim, "spec.resources.requests.storage")));
    json_set(a, spec, "accessModes", json_clone(a, json_path(claim, "spec.accessModes")));
    json_set_str(a, spec, "persistentVolumeReclaimPolicy", policy.n ? policy : STR("Delete"));
    json_set_str(a, spec, "storageClassName", storage_class_of(claim));
    json_set_cstr(a, spec, "volumeMode", "Filesystem");
    json_set(a, spec, "claimRef", reference(a, claim));
    char *path = arena_printf(a, STR_FMT "/%s", STR_ARG(below), name);
    json_set_cstr(a, json_object_at(a, spec, "local"), "path", path ? path : "");
    json_set(a, spec, "nodeAffinity", affinity(a, d->object));
    return v;
}

/* The scheduler looks for another node. */
static void send_back(struct disk *d, struct json *claim)
{
    char *path = ctl_object_path(d->a, NULL, "v1", "persistentvolumeclaims", claim, NULL);
    json_remove(json_path(claim, "metadata.annotations"), STORAGE_SELECTED_NODE);
    if (path)
        plan_update(d->p, path, claim, d->u->claims);
}

static bool provision(void *ctx, struct object *o)
{
    struct disk *d = ctx;
    struct json *claim = object_json(o, d->a);
    struct str class_name = storage_class_of(claim);
    char *class_text = arena_strndup(d->a, class_name.p, class_name.n);
    char *name = arena_printf(d->a, "pvc-%s", o->uid);
    if (!claim || !class_text || !name || o->deleting || cache_get(d->u->volumes, "", name))
        return true;
    const struct json *class = object_json(cache_get(d->u->classes, "", class_text), d->a);
    int64_t size = storage_claim_size(claim);
    struct pool *pool = pool_of_class(d, class);
    const char *why = refusal(d, claim, class);
    if (!d->object || (!why && (!pool || size > left_in(pool)))) {
        tell(d, claim, "Warning", "ProvisioningFailed",
             !d->object ? arena_printf(d->a, "node \"%s\" not found", d->node)
             : !pool    ? arena_printf(d->a, "data disk \"" STR_FMT "\" is not ready on node %s",
                                       STR_ARG(storage_disk_name_of_class(class)), d->node)
                        : lacks_room(d, pool, json_path_str(claim, "spec.resources.requests.storage"), ""));
        if (!d->source)
            send_back(d, claim);
    } else if (why) {
        tell(d, claim, "Warning", "ProvisioningFailed", why);
    } else {
        pool->given += size;
        plan_create(d->p, "/api/v1/persistentvolumes", new_volume(d, claim, class, name, pool->disk.path), d->u->volumes,
                    PLAN_TOLERATE_EXISTS);
        char *message = d->source ? arena_printf(d->a, "Node %s is copying the source into volume %s", d->node, name)
                                  : arena_printf(d->a, "Successfully provisioned volume %s", name);
        if (message)
            plan_event_done(d->p, claim, d->source ? "Provisioning" : "ProvisioningSucceeded", STORAGE_LOCAL, message);
    }
    return true;
}

/* ---- clones ---- */

/* The value under which the index "local" has the clones that wait for this claim. */
static const char *clones_of(struct arena *a, const char *namespace, const char *source)
{
    const char *value = arena_printf(a, "%s/%s", namespace, source);
    return value ? value : "";
}

/* Why that claim cannot be cloned, or NULL. */
static const char *source_refusal(struct arena *a, const struct object *o, const struct json *volume)
{
    if (!o || o->deleting)
        return o ? "is being deleted" : "was not found";
    if (!volume || !storage_reserved_for(volume, object_read(o, a)))
        return "is not bound yet";
    if (!str_is(storage_annotation(volume, STORAGE_PROVISIONED_BY), STORAGE_LOCAL))
        return "does not have a volume of " STORAGE_LOCAL;
    if (storage_annotation(object_read(o, a), VOLUME_RESTORE_HOLD).n)
        return "awaits its VolumeRestore";
    return NULL;
}

static const struct json *volume_of(struct disk *d, const struct object *claim)
{
    const char *name = claim ? json_path_cstr(object_read(claim, d->a), "spec.volumeName") : "";
    return object_json(cache_get(d->u->volumes, "", name), d->a);
}

static void provision_clones(struct disk *d, const struct object *source)
{
    const char *waiting = clones_of(d->a, source->namespace, source->name);
    d->source = cache_index_count(d->u->claims, "local", waiting) ? volume_of(d, source) : NULL;
    if (!source_refusal(d->a, source, d->source))
        cache_index_each(d->u->claims, "local", waiting, provision, d);
    d->source = NULL;
}

static void enqueue_node_of(void *unit, const struct json *volume);

static void find_source(struct disk *d, struct object *o)
{
    const struct json *claim = object_json(o, d->a);
    const char *name = storage_clone_source(claim), *own = claim ? arena_printf(d->a, "pvc-%s", o->uid) : NULL;
    if (!own || !name[0] || json_path_str(claim, "spec.volumeName").n || cache_get(d->u->volumes, "", own))
        return;
    const struct object *source = cache_get(d->u->claims, o->namespace, name);
    const struct json *volume = volume_of(d, source);
    const char *why = source_refusal(d->a, source, volume);
    if (why)
        tell(d, claim, "Warning", "ProvisioningFailed", arena_printf(d->a, "the source, claim %s, %s", name, why));
    else
        enqueue_node_of(d->u, volume);
}

/* True: the volume is being updated. */
static bool repeat_copy_options(struct disk *d, struct json *volume, const struct json *claim, const char *path)
{
    static const char *const keys[] = {STORAGE_COPY_MODE, STORAGE_MAX_PAUSE_SECONDS};
    struct json *annotations = json_path(volume, "metadata.annotations");
    bool changed = false;
    for (size_t i = 0; claim && path && i < sizeof keys / sizeof keys[0]; i++) {
        const struct str value = storage_annotation(claim, keys[i]);
        changed |= !str_eq(value, storage_annotation(volume, keys[i]));
        if (value.n)
            json_set_str(d->a, annotations, keys[i], value);
        else
            json_remove(annotations, keys[i]);
    }
    if (changed)
        plan_update(d->p, path, volume, d->u->volumes);
    return changed;
}

/* ---- volumes that are there ---- */

/* A claim that asks for more than it has gets it, if it is there. */
static void grow(struct disk *d, struct json *volume, struct json *claim)
{
    const struct json *wanted = json_path(claim, "spec.resources.requests.storage");
    int64_t more = storage_claim_size(claim) - storage_volume_size(volume);
    const char *resource = more > 0 ? "persistentvolumes" : "persistentvolumeclaims";
    struct json *object = more > 0 ? volume : claim;
    char *path = ctl_object_path(d->a, NULL, "v1", resource, object, more > 0 ? NULL : "status");
    struct pool *pool = pool_of(d, storage_disk_id_of_volume(volume));
    const char *expanded = NULL;
    if (more > 0 && (!pool || more > left_in(pool))) {
        tell(d, claim, "Warning", "VolumeResizeFailed",
             pool ? lacks_room(d, pool, str_of(amount(d, more)), " more")
                  : arena_printf(d->a, "the volume's data disk is not ready on node %s", d->node));
        return;
    }
    if (more > 0) {
        pool->given += more;
        json_set_path(d->a, volume, "spec.capacity.storage", json_clone(d->a, wanted));
    } else if (quantity_text_value(json_path_str(claim, "status.capacity.storage")) < storage_volume_size(volume) &&
               str_is(json_path_str(claim, "status.phase"), "Bound")) {
        json_set_path(d->a, claim, "status.capacity", json_clone(d->a, json_path(volume, "spec.capacity")));
        expanded = arena_printf(d->a, "ExpandVolume succeeded for volume %s/%s", json_path_cstr(claim, "metadata.namespace"),
                                json_path_cstr(claim, "metadata.name"));
    } else {
        return;
    }
    if (path)
        plan_update(d->p, path, object, more > 0 ? d->u->volumes : d->u->claims);
    if (path && expanded)
        plan_event_done(d->p, claim, "VolumeResizeSuccessful", STORAGE_LOCAL, expanded);
}

/* Its node is gone for good, and the disk with it: nobody is left to remove the directory. */
static void let_go(struct disk *d, struct json *volume)
{
    struct json *list = json_path(volume, "metadata.finalizers");
    char *path = ctl_object_path(d->a, NULL, "v1", "persistentvolumes", volume, NULL);
    uint32_t at = 0;
    for (const struct json *f = json_first(list); f; f = f->next, at++)
        if (str_is(json_str(f), STORAGE_LOCAL) && path) {
            json_remove_at(list, at);
            plan_update(d->p, path, volume, d->u->volumes);
            return;
        }
}

/* True if the volume is changed. Without its class, it stays as it is. */
static bool follow_class(struct disk *d, struct json *volume, const struct json *claim, const char *path)
{
    const struct json *class = object_json(cache_get(d->u->classes, "", json_path_cstr(volume, "spec.storageClassName")), d->a);
    struct json *annotations = json_path(volume, "metadata.annotations");
    const bool kept = is_kept_when_deleted(claim, class);
    if (!class || !claim || kept == storage_keeps_deleted(volume))
        return false;
    if (kept)
        json_set_cstr(d->a, annotations, STORAGE_KEEP_DELETED, "true");
    else
        json_remove(annotations, STORAGE_KEEP_DELETED);
    plan_update(d->p, path, volume, d->u->volumes);
    return true;
}

static bool look(void *ctx, struct object *o)
{
    struct disk *d = ctx;
    struct json *volume = object_json(o, d->a);
    if (!volume || !str_is(storage_annotation(volume, STORAGE_PROVISIONED_BY), STORAGE_LOCAL))
        return true;
    struct object *claim = cache_get(d->u->claims, json_path_cstr(volume, "spec.claimRef.namespace"),
                                     json_path_cstr(volume, "spec.claimRef.name"));
    const char *phase = json_path_cstr(volume, "status.phase");
    char *path = ctl_object_path(d->a, NULL, "v1", "persistentvolumes", volume, NULL);
    if (d->object && path && cstr_eq(phase, "Bound") && follow_class(d, volume, object_json(claim, d->a), path))
        return true;
    if (o->deleting && !d->object)
        let_go(d, volume);
    else if (o->deleting && !cstr_eq(phase, "Bound") && !pool_of(d, storage_disk_id_of_volume(volume)) &&
             str_is(json_path_str(volume, "spec.persistentVolumeReclaimPolicy"), "Delete"))
        tell(d, volume, "Warning", "VolumeFailedDelete",
             arena_printf(d->a, "its data disk is not ready on node %s. If the disk is gone for good, set the volume's "
                                "persistentVolumeReclaimPolicy to Retain", d->node));
    else if (!o->deleting && path && cstr_eq(phase, "Released") &&
             str_is(json_path_str(volume, "spec.persistentVolumeReclaimPolicy"), "Delete"))
        plan_delete(d->p, path, o, NULL, d->u->volumes);
    else if (!o->deleting && claim && cstr_eq(phase, "Bound")) {
        struct json *tree = object_json(claim, d->a);
        provision_clones(d, claim);
        if (!repeat_copy_options(d, volume, tree, path))
            grow(d, volume, tree);
    }
    return true;
}

static bool count(void *ctx, struct object *o)
{
    struct disk *d = ctx;
    const struct json *volume = object_json(o, d->a);
    struct pool *pool = pool_of(d, storage_disk_id_of_volume(volume));
    if (pool)
        pool->given += storage_volume_size(volume);
    return true;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct locals *u = ctx;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    if (ns[0]) {
        find_source(&(struct disk){.u = u, .a = a, .p = p}, cache_get(u->claims, ns, name));
        return 0;
    }
    struct disk d = {.u = u, .a = a, .p = p, .node = name, .object = object_json(cache_get(u->nodes, "", name), a)};
    d.data_disks = storage_disks_of_node(a, d.object);
    d.capacities = storage_capacities_of_node(a, d.object);
    d.pools.disk.path = storage_annotation(d.object, STORAGE_LOCAL_PATH);
    d.pools.disk.capacity_bytes = storage_capacity(
        d.capacities, STR(""), quantity_text_value(json_str(json_get(json_path(d.object, "status.allocatable"), "ephemeral-storage"))));
    char *here = arena_printf(a, "node:%s", name);
    if (here) {
        cache_index_each(u->volumes, "storage", here, count, &d);
        cache_index_each(u->volumes, "storage", here, look, &d);
    }
    cache_index_each(u->claims, "local", name, provision, &d);
    return 0;
}

/* ---- what changes concern which node ---- */

/* Claims that wait for a volume of ours, by the node that the scheduler chose, or by their source. */
static void index_claim(const struct json *claim, void (*emit)(void *, const char *), void *arg)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    if (!str_is(storage_annotation(claim, STORAGE_PROVISIONER), STORAGE_LOCAL) || json_path_str(claim, "spec.volumeName").n)
        return;
    if (storage_clone_source(claim)[0])
        emit(arg, arena_printf(&a, "%s/%s", json_path_cstr(claim, "metadata.namespace"), storage_clone_source(claim)));
    else if (storage_annotation(claim, STORAGE_SELECTED_NODE).n)
        emit(arg, json_cstr(json_get(json_path(claim, "metadata.annotations"), STORAGE_SELECTED_NODE)));
}

static void enqueue(void *unit, const char *node)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, 4096);
    char *key = arena_printf(&a, "/%s", node);
    if (key)
        controller_enqueue(((struct locals *)unit)->unit.controller, key);
}

static void enqueue_node_of(void *unit, const struct json *volume)
{
    const struct json *node = json_get(json_path(volume, "metadata.labels"), STORAGE_LOCAL_NODE);
    if (node)
        enqueue(unit, json_cstr(node));
}

static void volume_changed(void *unit, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    enqueue_node_of(unit, object_json(new ? new : old, &a));
    if (!new)
        map_remove(&((struct locals *)unit)->told, str_of(old->uid));
}

static bool enqueue_clone(void *unit, struct object *claim)
{
    controller_enqueue_object(((struct locals *)unit)->unit.controller, claim);
    return true;
}

static void claim_changed(void *unit, struct object *old, struct object *new)
{
    struct locals *u = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    struct json *claim = object_json(new ? new : old, &a);
    struct object *volume = cache_get(u->volumes, "", json_path_cstr(claim, "spec.volumeName"));
    struct object *o = new ? new : old;
    if (!storage_clone_source(claim)[0])
        index_claim(claim, enqueue, unit);
    else if (str_is(storage_annotation(claim, STORAGE_PROVISIONER), STORAGE_LOCAL))
        enqueue_clone(unit, o);
    cache_index_each(u->claims, "local", clones_of(&a, o->namespace, o->name), enqueue_clone, unit);
    if (volume)
        enqueue_node_of(unit, object_json(volume, &a));
    if (!new)
        map_remove(&u->told, str_of(old->uid));
}

static bool enqueue_node(void *unit, struct object *node)
{
    enqueue(unit, node->name);
    return true;
}

static void class_changed(void *unit, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    if (new && (!old || storage_keeps_deleted(object_json(old, &a)) != storage_keeps_deleted(object_json(new, &a))))
        cache_each(((struct locals *)unit)->nodes, enqueue_node, unit);
}

static bool same_disks(struct arena *a, const struct object *old, const struct object *new)
{
    const struct json *was = object_read(old, a), *is = object_read(new, a);
    return str_eq(storage_annotation(was, DATA_DISKS_ANNOTATION), storage_annotation(is, DATA_DISKS_ANNOTATION)) &&
           str_eq(storage_annotation(was, STORAGE_NODE_ENCRYPTS), storage_annotation(is, STORAGE_NODE_ENCRYPTS)) &&
           str_eq(storage_annotation(was, STORAGE_CAPACITY_ANNOTATION), storage_annotation(is, STORAGE_CAPACITY_ANNOTATION));
}

/* Its heartbeats are no news. */
static void node_changed(void *unit, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    if (!old || !new || !same_disks(&a, old, new))
        ctl_enqueue_self(unit, old, new);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct locals *)u)->told, NULL);
}

int local_volumes_start(struct ctl *c)
{
    struct ctl_unit *unit;
    int rc = ctl_unit_new(c, sizeof(struct locals), "local-volumes", reconcile, &unit);
    if (rc < 0)
        return rc;
    struct locals *u = (struct locals *)unit;
    unit->done = done;
    rc = ctl_unit_listen(unit, "/apis/storage.k8s.io/v1/storageclasses", class_changed, &u->classes);
    if (rc == 0)
        rc = ctl_unit_listen(unit, "/api/v1/persistentvolumes", volume_changed, &u->volumes);
    if (rc == 0)
        rc = ctl_unit_listen(unit, "/api/v1/persistentvolumeclaims", claim_changed, &u->claims);
    if (rc == 0)
        rc = ctl_unit_listen(unit, "/api/v1/nodes", node_changed, &u->nodes);
    if (rc == 0)
        rc = cache_index_add(u->claims, "local", index_claim);
    return rc < 0 ? rc : cache_index_add(u->volumes, "storage", storage_index_volume);
}
