/*
 * The provisioner of the class `local`: directories on the nodes' system and data disks. A volume is an object
 * that this controller makes and a directory that its node makes when the first pod mounts it, and
 * removes before the object goes (core/node/volumes/disks.c).
 *
 * A key is a claim, or "/NAME" of a volume that no claim uses any more. A reconcile reads only that
 * object and those that it names, so no claim can hold up another. The node measures how many bytes
 * its disks have (storage/volume_capacity.h), and local_ledger.h knows how many are given.
 * local_int.h names the files for replicated volumes.
 */
#include "lib/codec/quantity.h"
#include "controlplane/controllers/volumes/local_int.h"
#include "kube/client/plan_outcome.h"
#include "kube/volume/claim_metadata.h"
#include "kube/volume/data_disks.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_capacity.h"
#include "kube/volume/volume_backup.h"
#include "kube/volume/volume_copy.h"
#include "kube/volume/volume_encryption.h"
#include "lib/base/limits.h"
#include "lib/release/format_gate.h"
#include "kube/volume/storage_class.h"

enum { OBJECT_BYTES = LIMIT_REQUEST_ARENA };
enum { FORMAT_CHECK_MS = 60 * 1000 };

void local_read_node(struct local_task *d, const char *name)
{
    d->node = name;
    d->object = object_json(cache_get(d->u->nodes, "", name), d->a);
    d->data_disks = storage_disks_of_node(d->a, d->object);
    d->capacities = storage_capacities_of_node(d->a, d->object);
}

const struct local_pool *local_pool_of(struct local_task *d, struct str id)
{
    struct storage_disk *disk = &d->pool.disk;
    *disk = (struct storage_disk){
        .id = STR(""),
        .path = storage_annotation(d->object, STORAGE_LOCAL_PATH),
        .capacity_bytes = quantity_text_value(json_str(json_get(json_path(d->object, "status.allocatable"), "ephemeral-storage")))};
    if (id.n && !storage_disk_by_id(d->data_disks, id, disk))
        return NULL;
    disk->capacity_bytes = storage_capacity(d->capacities, id, disk->capacity_bytes);
    d->a->failed |= local_ledger_complete(&d->u->ledger, d->u->volumes, d->u->records) < 0;
    d->pool.given = local_ledger_given(&d->u->ledger, d->node, id);
    return &d->pool;
}

const struct local_pool *local_pool_named(struct local_task *d, struct str name)
{
    struct storage_disk disk;
    return !name.n ? local_pool_of(d, STR("")) : storage_disk_by_name(d->data_disks, name, &disk) ? local_pool_of(d, disk.id) : NULL;
}

int64_t local_left_in(const struct local_pool *pool)
{
    return pool->disk.capacity_bytes - pool->given;
}

void local_wait_for_node(struct local_task *d, const char *name)
{
    char *node = mem_strdup(name);
    mem_free(map_remove(&d->u->waiting, str_of(d->key)));
    if (!node || map_set(&d->u->waiting, str_of(d->key), node, NULL) < 0) {
        mem_free(node);
        d->a->failed = true;
    }
}

void local_enqueue_waiting(struct locals *u, const char *node, int64_t delay_ms)
{
    struct map_iter it;
    struct str key;
    void *awaited;
    char claim[LABELS_VALUE];
    for (map_iter_init(&u->waiting, &it); map_iter_next(&u->waiting, &it, &key, &awaited);)
        if ((!node || cstr_eq(node, awaited)) && str_copy(claim, sizeof claim, key))
            controller_enqueue_after(u->unit.controller, claim, delay_ms);
}

static void withdraw(void *unit, const char *claim)
{
    struct locals *u = unit;
    if (local_ledger_withdraw(&u->ledger, claim))
        local_enqueue_waiting(u, NULL, LOCAL_GATHER_MS);
}

void local_promise(struct local_task *d, const char *volume, int64_t bytes, int64_t volume_bytes)
{
    const struct local_promise what = {d->key, d->node, volume, d->pool.disk.id, bytes, volume_bytes, d->port};
    d->a->failed |= local_ledger_promise(&d->u->ledger, &what) < 0;
    plan_on_failure(d->p, withdraw);
}

void local_tell(struct local_task *d, const struct json *about, const char *type, const char *reason, const char *message)
{
    if (message)
        ctl_tell_once(&d->u->told, d->p, about, type, reason, STORAGE_LOCAL, message);
}

const char *local_amount(struct local_task *d, int64_t bytes)
{
    char text[QUANTITY_TEXT];
    struct quantity q = quantity_from_i64(bytes > 0 ? bytes & ~0xfffffLL : 0, QUANTITY_BINARY_SI);
    quantity_format(&q, text);
    return arena_strdup(d->a, text);
}

static const char *lacks_room(struct local_task *d, const struct local_pool *pool, struct str wanted, const char *more)
{
    return arena_printf(d->a, "%snode %s has %s left for volumes, but the claim requests " STR_FMT "%s",
                        pool->disk.id.n ? "the data disk of " : "", d->node, local_amount(d, local_left_in(pool)), STR_ARG(wanted), more);
}

/* ---- claims that wait ---- */

bool local_is_encrypted(const struct local_task *d, const struct json *claim, const struct json *class)
{
    return str_is(json_path_str(json_get(class, "parameters"), STORAGE_ENCRYPTED_PARAMETER), "true") ||
           str_is(storage_annotation(d->object, STORAGE_NODE_ENCRYPTS), "true") || storage_is_encrypted(d->source) ||
           storage_is_encrypted(claim);
}

/* What only the node can tell, it reports on the claim itself. */
static const char *encryption_refusal(struct local_task *d, const struct json *claim, const struct json *class)
{
    if (!local_is_encrypted(d, claim, class))
        return NULL;
    if (!format_allows(ctl_format(d->u->unit.ctl), GATE_ENCRYPTED_VOLUMES)) {
        plan_requeue(d->p, FORMAT_CHECK_MS);
        return "volumes cannot be encrypted until the cluster's upgrade is complete";
    }
    return storage_annotation(d->object, STORAGE_NODE_ENCRYPTS).n ? NULL
                                                                  : "the selected node's release cannot encrypt volumes: upgrade it";
}

static const char *replication_refusal(struct local_task *d, const struct json *class)
{
    if (!storage_class_replicates(class))
        return NULL;
    if (!format_allows(ctl_format(d->u->unit.ctl), GATE_REPLICATED_VOLUMES)) {
        plan_requeue(d->p, FORMAT_CHECK_MS);
        return "volumes cannot be replicated until the cluster's upgrade is complete";
    }
    return storage_node_replicates(d->object) ? NULL : "the selected node's release cannot replicate volumes: upgrade it";
}

/* What a directory on one machine cannot be. NULL: nothing. */
static const char *refusal(struct local_task *d, const struct json *claim, const struct json *class)
{
    if (!str_is(json_path_str(class, "provisioner"), STORAGE_LOCAL))
        return "the claim's StorageClass does not exist, or is not one of " STORAGE_LOCAL;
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
    const char *why = storage_class_fault(d->a, class);
    if (why)
        return why;
    if (!storage_annotation(d->object, STORAGE_LOCAL_PATH).n)
        return arena_printf(d->a, "node %s has no storage for volumes", d->node);
    why = replication_refusal(d, class);
    return why ? why : encryption_refusal(d, claim, class);
}

void local_add_affinity(struct arena *a, struct json *affinity, const char *name, const struct json *node)
{
    const struct json *host = json_get(json_path(node, "metadata.labels"), "kubernetes.io/hostname");
    struct json *x = json_new(a, JSON_OBJECT), *term = json_new(a, JSON_OBJECT);
    json_set_cstr(a, x, "key", host ? "kubernetes.io/hostname" : "metadata.name");
    json_set_cstr(a, x, "operator", "In");
    json_append(a, json_array_at(a, x, "values"), json_new_cstr(a, host ? json_cstr(host) : name));
    json_append(a, json_array_at(a, term, host ? "matchExpressions" : "matchFields"), x);
    json_append(a, json_array_at(a, json_object_at(a, affinity, "required"), "nodeSelectorTerms"), term);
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

bool local_annotate(struct local_task *d, struct json *volume, const char *key, struct str value)
{
    struct json *annotations = json_path(volume, "metadata.annotations");
    if (str_eq(value, storage_annotation(volume, key)))
        return false;
    if (value.n)
        json_set_str(d->a, annotations, key, value);
    else
        json_remove(annotations, key);
    return true;
}

static bool repeat_metadata(struct local_task *d, struct json *volume, const struct json *claim)
{
    const struct str text = storage_keeps_deleted(volume) ? storage_claim_metadata(d->a, claim) : STR("");
    if (!text.n || format_allows(ctl_format(d->u->unit.ctl), GATE_CLAIM_METADATA))
        return local_annotate(d, volume, STORAGE_CLAIM_METADATA, text);
    plan_requeue(d->p, FORMAT_CHECK_MS);
    return false;
}

struct json *local_new_volume(struct local_task *d, const struct json *claim, const struct json *class, const char *name)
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
    repeat_metadata(d, v, claim);
    if (local_is_encrypted(d, claim, class))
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
    char *path = arena_printf(a, STR_FMT "/%s", STR_ARG(d->pool.disk.path), name);
    json_set_cstr(a, json_object_at(a, spec, "local"), "path", path ? path : "");
    local_add_affinity(a, json_object_at(a, spec, "nodeAffinity"), d->node, d->object);
    return v;
}

void local_create_volume(struct local_task *d, const struct json *claim, const struct json *volume)
{
    const char *name = json_path_cstr(volume, "metadata.name");
    plan_create(d->p, "/api/v1/persistentvolumes", volume, d->u->volumes, PLAN_TOLERATE_EXISTS);
    plan_event_failed(d->p, claim, "ProvisioningFailed", STORAGE_LOCAL, "cannot create the volume");
    char *message = d->source ? arena_printf(d->a, "Node %s is copying the source into volume %s", d->node, name)
                              : arena_printf(d->a, "Successfully provisioned volume %s", name);
    if (message)
        plan_event_done(d->p, claim, d->source ? "Provisioning" : "ProvisioningSucceeded", STORAGE_LOCAL, message);
}

/* The scheduler looks for another node. */
static void send_back(struct local_task *d, struct json *claim)
{
    char *path = ctl_object_path(d->a, NULL, "v1", "persistentvolumeclaims", claim, NULL);
    json_remove(json_path(claim, "metadata.annotations"), STORAGE_SELECTED_NODE);
    if (path)
        plan_update(d->p, path, claim, d->u->claims);
}

static void provision(struct local_task *d, struct json *claim, const char *name)
{
    struct str class_name = storage_class_of(claim);
    const struct json *class = object_json(cache_get(d->u->classes, "", class_name.n ? class_name.p : ""), d->a);
    const int64_t size = storage_class_bytes(class, storage_claim_size(claim));
    const bool is_placed = cache_get(d->u->records, "", name); /* by an earlier attempt */
    const struct local_pool *pool = local_pool_named(d, storage_disk_name_of_class(class));
    const char *why = refusal(d, claim, class);
    if (!d->object || (!why && !is_placed && (!pool || size > local_left_in(pool)))) {
        local_tell(d, claim, "Warning", "ProvisioningFailed",
             !d->object ? arena_printf(d->a, "node \"%.253s\" not found", d->node)
             : !pool    ? arena_printf(d->a, "data disk \"" STR_FMT "\" is not ready on node %s",
                                       STR_ARG(storage_disk_name_of_class(class)), d->node)
                        : lacks_room(d, pool, json_path_str(claim, "spec.resources.requests.storage"),
                                     storage_class_replicates(class) ? ", and replication needs about 3% and 35Mi more" : ""));
        if (d->source)
            local_wait_for_node(d, d->node);
        else
            send_back(d, claim);
    } else if (why) {
        local_tell(d, claim, "Warning", "ProvisioningFailed", why);
        local_wait_for_node(d, d->node);
    } else if (is_placed || storage_class_replicates(class)) {
        replica_provision(d, claim, class, name);
    } else {
        local_promise(d, name, size, size);
        local_create_volume(d, claim, local_new_volume(d, claim, class, name));
    }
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

static struct object *volume_of(struct local_task *d, const struct json *claim)
{
    return cache_get(d->u->volumes, "", json_path_cstr(claim, "spec.volumeName"));
}

static void provision_clone(struct local_task *d, struct json *claim, const char *name)
{
    const char *source_name = storage_clone_source(claim);
    const struct object *source = cache_get(d->u->claims, json_path_cstr(claim, "metadata.namespace"), source_name);
    const struct object *o = volume_of(d, object_json(source, d->a));
    const struct json *volume = object_json(o, d->a);
    const char *why = source_refusal(d->a, source, volume);
    if (why) {
        local_tell(d, claim, "Warning", "ProvisioningFailed", arena_printf(d->a, "the source, claim %s, %s", source_name, why));
    } else if (!o->deleting && str_is(json_path_str(volume, "status.phase"), "Bound")) {
        d->source = volume;
        local_read_node(d, storage_node_of_volume(volume));
        provision(d, claim, name);
    }
}

/* Only the node of a clone's volume fills it, and a replicated source can fail over before that. */
static void check_source(struct local_task *d, const struct json *claim, const struct json *volume)
{
    const struct str name = storage_annotation(volume, STORAGE_CLONE_OF);
    const struct json *source = name.n ? object_json(cache_get(d->u->volumes, "", name.p), d->a) : NULL;
    const char *from = storage_node_of_volume(volume), *to = storage_node_of_volume(source);
    if (storage_is_replicated(source) && !cstr_eq(from, to))
        local_tell(d, claim, "Warning", "ProvisioningFailed",
                   arena_printf(d->a, "the source has moved from node %s to %s before it was copied: delete this claim, and "
                                      "create it again", from, to));
}

/* ---- volumes that are there ---- */

/* A bad value, which an older release has accepted, may be too long for the volume. The node reports either. */
static bool repeat_copy_options(struct local_task *d, struct json *volume, const struct json *claim)
{
    static const char *const keys[] = {STORAGE_COPY_MODE, STORAGE_MAX_PAUSE_SECONDS};
    enum { VALUE_MAX_BYTES = 64 };
    bool changed = false;
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        const struct str value = storage_annotation(claim, keys[i]);
        changed |= local_annotate(d, volume, keys[i], value.n > VALUE_MAX_BYTES ? STR("too long") : value);
    }
    return changed;
}

/* A claim that asks for more than it has gets it, if it is there. */
static void grow(struct local_task *d, struct json *volume, struct json *claim)
{
    const struct json *wanted = json_path(claim, "spec.resources.requests.storage");
    int64_t more = storage_claim_size(claim) - storage_volume_size(volume);
    if (storage_is_replicated(volume) && (more > 0 || !replica_is_expanded(d, volume)))
        return; /* replica_controller.c grows it */
    const char *resource = more > 0 ? "persistentvolumes" : "persistentvolumeclaims";
    struct json *object = more > 0 ? volume : claim;
    char *path = ctl_object_path(d->a, NULL, "v1", resource, object, more > 0 ? NULL : "status");
    if (more > 0)
        local_read_node(d, storage_node_of_volume(volume));
    const struct local_pool *pool = more > 0 ? local_pool_of(d, storage_disk_id_of_volume(volume)) : NULL;
    const char *expanded = NULL;
    if (more > 0 && (!pool || more > local_left_in(pool))) {
        local_tell(d, claim, "Warning", "VolumeResizeFailed",
             pool ? lacks_room(d, pool, str_of(local_amount(d, more)), " more")
                  : arena_printf(d->a, "the volume's data disk is not ready on node %s", d->node));
        local_wait_for_node(d, d->node);
        return;
    }
    if (more > 0) {
        local_promise(d, json_path_cstr(volume, "metadata.name"), more, storage_claim_size(claim));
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

bool local_remove_finalizer(struct json *object, const char *finalizer)
{
    struct json *list = json_path(object, "metadata.finalizers");
    uint32_t at = 0;
    for (const struct json *f = json_first(list); f; f = f->next, at++)
        if (str_is(json_str(f), finalizer)) {
            json_remove_at(list, at);
            return true;
        }
    return false;
}

/* Its node is gone for good, and the disk with it: nobody is left to remove the directory. */
static void let_go(struct local_task *d, struct json *volume)
{
    if (local_remove_finalizer(volume, STORAGE_LOCAL))
        plan_update(d->p, ctl_object_path(d->a, NULL, "v1", "persistentvolumes", volume, NULL), volume, d->u->volumes);
}

/* True if the volume is changed. Without its class, it stays as it is. */
static bool follow_class(struct local_task *d, struct json *volume, const struct json *claim)
{
    const struct json *class = object_json(cache_get(d->u->classes, "", json_path_cstr(volume, "spec.storageClassName")), d->a);
    const bool kept = is_kept_when_deleted(claim, class);
    return class && kept != storage_keeps_deleted(volume) &&
           local_annotate(d, volume, STORAGE_KEEP_DELETED, kept ? STR("true") : STR(""));
}

static bool is_ours(const struct json *volume)
{
    return str_is(storage_annotation(volume, STORAGE_PROVISIONED_BY), STORAGE_LOCAL) && storage_node_of_volume(volume)[0];
}

static void reconcile_bound(struct local_task *d, struct json *claim)
{
    const struct object *o = volume_of(d, claim);
    struct json *volume = object_json(o, d->a);
    if (!is_ours(volume) || !str_is(json_path_str(volume, "status.phase"), "Bound") || !storage_reserved_for(volume, claim))
        return;
    bool changed = follow_class(d, volume, claim);
    changed |= repeat_metadata(d, volume, claim);
    changed |= !o->deleting && repeat_copy_options(d, volume, claim);
    if (changed)
        plan_update(d->p, ctl_object_path(d->a, NULL, "v1", "persistentvolumes", volume, NULL), volume, d->u->volumes);
    else if (!o->deleting)
        grow(d, volume, claim);
}

static bool waits_for_volume(const struct json *claim)
{
    return str_is(storage_annotation(claim, STORAGE_PROVISIONER), STORAGE_LOCAL) && !json_path_str(claim, "spec.volumeName").n;
}

static void reconcile_claim(struct local_task *d, const struct object *o)
{
    struct json *claim = object_json(o, d->a);
    const char *name = claim ? arena_printf(d->a, "pvc-%s", o->uid) : NULL;
    const struct str node = storage_annotation(claim, STORAGE_SELECTED_NODE);
    if (!name)
        return;
    plan_report_failures(d->p, claim, STORAGE_LOCAL);
    if (!waits_for_volume(claim)) {
        reconcile_bound(d, claim);
    } else if (o->deleting) {
        return;
    } else if (cache_get(d->u->volumes, "", name)) {
        check_source(d, claim, object_json(cache_get(d->u->volumes, "", name), d->a));
    } else if (storage_clone_source(claim)[0]) {
        provision_clone(d, claim, name);
    } else if (node.n) {
        local_read_node(d, node.p);
        provision(d, claim, name);
    }
}

static void reconcile_volume(struct local_task *d, const struct object *o)
{
    struct json *volume = object_json(o, d->a);
    const char *phase = json_path_cstr(volume, "status.phase");
    const bool deletes = str_is(json_path_str(volume, "spec.persistentVolumeReclaimPolicy"), "Delete");
    if (is_ours(volume) && !o->deleting && deletes && cstr_eq(phase, "Released")) {
        plan_delete(d->p, ctl_object_path(d->a, NULL, "v1", "persistentvolumes", volume, NULL), o, NULL, d->u->volumes);
        return;
    }
    if (!volume || storage_is_replicated(volume)) {
        replica_reconcile(d, d->key + 1, volume);
        return;
    }
    if (!is_ours(volume) || !o->deleting)
        return;
    local_read_node(d, storage_node_of_volume(volume));
    if (!d->object)
        let_go(d, volume);
    else if (deletes && !cstr_eq(phase, "Bound") && !local_pool_of(d, storage_disk_id_of_volume(volume)))
        local_tell(d, volume, "Warning", "VolumeFailedDelete",
             arena_printf(d->a, "its data disk is not ready on node %s. If the disk is gone for good, set the volume's "
                                "persistentVolumeReclaimPolicy to Retain", d->node));
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct local_task d = {.u = ctx, .a = a, .p = p, .key = key};
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    withdraw(d.u, key);
    mem_free(map_remove(&d.u->waiting, str_of(key)));
    if (cstr_eq(ns, REPLICA_NODE_KEYS))
        replica_reconcile_node(&d, name);
    else if (ns[0])
        reconcile_claim(&d, cache_get(d.u->claims, ns, name));
    else
        reconcile_volume(&d, cache_get(d.u->volumes, "", name));
    return 0;
}

/* ---- what changes concern which key ---- */

/* Clones that wait for a volume of ours, by their source. */
static void index_clone(const struct json *claim, void (*emit)(void *, const char *), void *arg)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    if (storage_clone_source(claim)[0] && waits_for_volume(claim))
        emit(arg, arena_printf(&a, "%s/%s", json_path_cstr(claim, "metadata.namespace"), storage_clone_source(claim)));
}

static bool enqueue(void *unit, struct object *o)
{
    controller_enqueue_object(((struct locals *)unit)->unit.controller, o);
    return true;
}

static void enqueue_with_clones(struct locals *u, struct object *claim)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    enqueue(u, claim);
    cache_index_each(u->claims, "local", clones_of(&a, claim->namespace, claim->name), enqueue, u);
}

static void volume_changed(void *unit, struct object *old, struct object *new)
{
    struct locals *u = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    const struct json *volume = object_read(new ? new : old, &a);
    struct object *claim = cache_get(u->claims, json_path_cstr(volume, "spec.claimRef.namespace"),
                                     json_path_cstr(volume, "spec.claimRef.name"));
    if (local_ledger_update(&u->ledger, old, new))
        local_enqueue_waiting(u, NULL, LOCAL_GATHER_MS);
    if (claim)
        enqueue_with_clones(u, claim);
    if (!new)
        map_remove(&u->told, str_of(old->uid));
    if (storage_is_replicated(volume) || (new && is_ours(volume)))
        enqueue(u, new ? new : old);
}

static void claim_changed(void *unit, struct object *old, struct object *new)
{
    struct locals *u = unit;
    enqueue_with_clones(u, new ? new : old);
    replica_claim_changed(u, new ? new : old);
    if (!new)
        map_remove(&u->told, str_of(old->uid));
}

static void class_changed(void *unit, struct object *old, struct object *new)
{
    struct locals *u = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    if (new && (!old || !cstr_eq(old->uid, new->uid) ||
                storage_keeps_deleted(object_json(old, &a)) != storage_keeps_deleted(object_read(new, &a))))
        cache_each(u->claims, enqueue, u);
}

static bool enqueue_if_deleting(void *unit, struct object *volume)
{
    return !volume->deleting || enqueue(unit, volume);
}

static bool same_annotation(const struct json *was, const struct json *is, const char *key)
{
    return str_eq(storage_annotation(was, key), storage_annotation(is, key));
}

/* Its heartbeats are no news, and its capacity, which changes with each volume, is news only to those that wait. */
static void node_changed(void *unit, struct object *old, struct object *new)
{
    struct locals *u = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, OBJECT_BYTES);
    const char *name = (new ? new : old)->name, *here = arena_printf(&a, "node:%s", name);
    const struct json *was = object_read(old, &a), *is = object_read(new, &a);
    const bool other_disks = !was || !is || !same_annotation(was, is, DATA_DISKS_ANNOTATION);
    if (other_disks && here)
        cache_index_each(u->volumes, "storage", here, enqueue_if_deleting, u);
    if (other_disks || !same_annotation(was, is, STORAGE_NODE_ENCRYPTS) || !same_annotation(was, is, STORAGE_LOCAL_PATH) ||
        !same_annotation(was, is, STORAGE_CAPACITY_ANNOTATION) || storage_node_replicates(was) != storage_node_replicates(is))
        local_enqueue_waiting(u, name, 0);
    replica_node_changed(u, name, was, is);
}

static void done(struct ctl_unit *unit)
{
    struct locals *u = (struct locals *)unit;
    map_done(&u->told, NULL);
    map_done(&u->waiting, mem_free);
    local_ledger_done(&u->ledger);
    replica_done(u);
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
        rc = replica_start(u);
    if (rc == 0)
        rc = cache_index_add(u->claims, "local", index_clone);
    return rc < 0 ? rc : cache_index_add(u->volumes, "storage", storage_index_volume);
}
