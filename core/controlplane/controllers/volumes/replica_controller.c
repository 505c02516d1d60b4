/*
 * Reconciles a replicated volume: its record's spec, its PersistentVolume, the record's status, and
 * then its pods. See local_int.h.
 */
#include "controlplane/controllers/volumes/local_int.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/volume_backup.h"
#include "kube/volume/volume_copy.h"
#include "lib/codec/condition.h"
#include "lib/codec/quantity.h"

enum { MIB = 1 << 20 };

struct pass {
    struct local_task *d;
    struct arena *a;
    const char *name;
    const struct object *object; /* the record's */
    struct json *record;         /* as it is to be; f.record is the stored one */
    struct json *spec;
    struct json *volume;      /* or NULL */
    const struct json *claim; /* that is bound to it, or is about to be; or NULL */
    struct replica_facts f;
};

static void put_text(struct pass *x, const char *key, const char *text)
{
    if (text && text[0])
        json_set_cstr(x->a, x->spec, key, text);
    else
        json_remove(x->spec, key);
}

/* Another claim may have taken the name. */
static const struct json *find_claim(const struct pass *x)
{
    const struct object *o = cache_get(x->d->u->claims, json_path_cstr(x->spec, "claim.namespace"),
                                       json_path_cstr(x->spec, "claim.name"));
    const struct json *claim = object_json(o, x->a);
    const char *bound = json_path_cstr(claim, "spec.volumeName");
    if (claim && !bound[0] && !o->deleting)
        bound = arena_printf(x->a, "pvc-%s", o->uid);
    return bound && cstr_eq(bound, x->name) ? claim : NULL;
}

static void read_facts(struct pass *x)
{
    struct replica_facts *f = &x->f;
    for (struct replica_node *n = f->nodes; n < f->nodes + 2; n++) {
        const struct json *node = object_json(cache_get(x->d->u->nodes, "", n->name), x->a);
        n->exists = node;
        n->ready = condition_is_true(node, "Ready");
    }
    f->has_volume = x->volume;
    f->has_claim = x->claim;
    f->restoring = storage_annotation(x->claim, VOLUME_RESTORE_HOLD).n;
    f->cloning = storage_annotation(x->volume, STORAGE_CLONE_OF).n;
    f->now_ms = loop_now_ms(x->d->u->unit.client.loop);
    replica_read_pods(x->d, x->claim, f);
}

static struct replica_memory *memory_of(const struct pass *x)
{
    struct map *all = &x->d->u->memories;
    struct replica_memory *memory = map_get(all, str_of(x->name));
    if (!memory && (memory = mem_zalloc(sizeof *memory)) &&
        map_set(all, str_of(x->name), memory, NULL) < 0) {
        mem_free(memory);
        memory = NULL;
    }
    x->a->failed |= !memory;
    return memory;
}

/* ---- deletion ---- */

static bool is_unused(const struct json *volume)
{
    return json_path(volume, "metadata.deletionTimestamp") &&
           !str_is(json_path_str(volume, "status.phase"), "Bound");
}

static bool is_reclaimed(const struct json *volume)
{
    return is_unused(volume) &&
           str_is(json_path_str(volume, "spec.persistentVolumeReclaimPolicy"), "Delete");
}

static void decide_deletion(struct pass *x)
{
    const bool is_new = json_path_bool(x->spec, "new", false);
    const bool is_decided = json_path_str(x->spec, "deletion").n;
    if (x->volume && !is_unused(x->volume))
        put_text(x, "deletion", NULL);
    else if (!is_decided && is_reclaimed(x->volume))
        put_text(x, "deletion", storage_keeps_deleted(x->volume) && !is_new ? "Keep" : "Erase");
    else if (!x->volume && is_new && (!x->claim || !x->f.nodes[0].exists))
        put_text(x, "deletion", "Erase"); /* its provisioning was given up */
}

static bool volume_may_go(const struct pass *x)
{
    const struct replica_node *n = x->f.nodes;
    if (!is_reclaimed(x->volume))
        return is_unused(x->volume);
    n += !cstr_eq(n->name, storage_node_of_volume(x->volume));
    return json_path_str(x->f.record, "spec.deletion").n &&
           (!n->exists || n->report.state == REPLICA_KEPT || n->report.state == REPLICA_ERASED);
}

/* True: the record goes. The key stays while a copy that needs it may still exist. */
static bool finish(struct pass *x)
{
    const struct str deletion = json_path_str(x->f.record, "spec.deletion");
    bool is_done = deletion.n, is_erased = deletion.n;
    for (const struct replica_node *n = x->f.nodes; n < x->f.nodes + 2; n++) {
        is_done &= !n->exists || n->report.state == REPLICA_ERASED;
        is_erased &= n->report.state == REPLICA_ERASED;
    }
    if (x->volume || !(is_done || x->object->deleting))
        return false;
    if (!replica_knows_secrets(x->d))
        return true;
    const char *path = replica_record_path(x->a, x->name, "");
    replica_release_secret(x->d, x->name,
                           is_erased || str_is(deletion, "Erase") ||
                               !json_path_bool(x->spec, "encrypted", false));
    if (local_remove_finalizer(x->record, REPLICA_FINALIZER))
        plan_update(x->d->p, path, x->record, x->d->u->records);
    plan_barrier(x->d->p);
    plan_delete(x->d->p, path, x->object, NULL, x->d->u->records);
    return true;
}

/* ---- the spec ---- */

/* The provisioner creates the first one. */
static void check_secret(struct pass *x)
{
    const bool is_new = json_path_bool(x->spec, "new", false);
    if (!replica_knows_secrets(x->d) || replica_secret(x->d, x->name) || (is_new && !x->volume))
        return;
    if (json_path_bool(x->spec, "encrypted", false))
        x->f.key_missing = !is_new;
    else
        replica_create_secret(x->d, x->name);
}

static void grow(struct pass *x)
{
    const int64_t present = json_path_i64(x->record, "status.deviceBytes", 0);
    if (present > json_path_i64(x->spec, "deviceBytes", 0)) /* the spec was restored */
        json_set_i64(x->a, x->spec, "deviceBytes", present);
    const int64_t stated = storage_volume_size(x->volume), claimed = storage_claim_size(x->claim);
    const int64_t wanted = claimed > stated ? claimed : stated;
    if (wanted > json_path_i64(x->spec, "sizeBytes", 0)) {
        const char *why = replica_grow(x->d, x->record, replicated_device_bytes(wanted));
        if (why)
            local_tell(x->d, x->claim ? x->claim : x->volume, "Warning", "VolumeResizeFailed", why);
        else
            json_set_i64(x->a, x->spec, "sizeBytes", wanted);
        if (!why)
            return;
    }
    const int64_t needed =
        x->f.has_primary ? json_path_i64(x->f.nodes[0].entry, "neededBytes", 0) : 0;
    const char *why = NULL;
    if (needed > json_path_i64(x->spec, "deviceBytes", 0))
        why = needed / 2 > replicated_device_bytes(json_path_i64(x->spec, "sizeBytes", 0))
                  ? "that is more than twice the claim's size: expand the claim"
                  : replica_grow(x->d, x->record, (needed + MIB - 1) / MIB * MIB);
    put_text(x, "growthError", why);
}

/* The second node has another disk of that name, which gets a new copy. */
static bool follow_disk(struct pass *x, const struct replica_verdict *v)
{
    struct local_task *d = x->d;
    const struct replica_node *n = &x->f.nodes[1];
    if (!v->may_rebuild || n->report.state != REPLICA_UNAVAILABLE)
        return false;
    local_read_node(d, n->name);
    if (local_pool_of(d, json_path_str(replicated_copy(x->record, str_of(n->name)), "diskID")) ||
        !local_pool_named(d, json_path_str(x->spec, "disk")) ||
        local_left_in(&d->pool) < replicated_copy_bytes(json_path_i64(x->spec, "deviceBytes", 0)))
        return false;
    replica_set_peer(d, x->record, x->f.nodes[0].name);
    return true;
}

/* Returns whether the pair changes. *ret_why: why it cannot. */
static bool change_pair(struct pass *x, const struct replica_verdict *v, const char **ret_why)
{
    struct local_task *d = x->d;
    if (v->witness) {
        local_read_node(d, v->successor);
        const bool has_disk = local_pool_named(d, json_path_str(x->spec, "disk"));
        if (has_disk)
            replica_set_peer(d, x->record, v->witness);
        else
            local_wait_for_node(d, v->successor);
        return has_disk;
    }
    if (!v->replaces_peer)
        return follow_disk(x, v);
    const struct json *class = object_json(
        cache_get(d->u->classes, "", json_path_cstr(x->volume, "spec.storageClassName")), x->a);
    *ret_why = replica_choose_peer(d, x->record, class, x->f.nodes[0].name);
    return !*ret_why;
}

/* Returns why the second node cannot be replaced, or NULL. */
static const char *change_spec(struct pass *x, const struct replica_verdict *v,
                               struct replica_memory *memory)
{
    const char *no_peer = NULL;
    check_secret(x);
    put_text(x, "primary", v->primary);
    if (v->takeover)
        json_set_bool(x->a, x->spec, "takeover", true);
    else
        json_remove(x->spec, "takeover");
    if (change_pair(x, v, &no_peer)) {
        memory->deadlines_ms[REPLICA_TIMER_FIRST_REPORT] = 0;
        return NULL;
    }
    if (v->is_ready)
        json_remove(x->spec, "new");
    if (v->starts_over) {
        json_set_bool(x->a, x->spec, "new", true);
        json_remove(x->spec, "promote");
        /* The last primary has made the backups, and their repository may be on that node. */
        for (const struct replica_node *n = x->f.nodes; n < x->f.nodes + 2; n++)
            if (n->exists && cstr_eq(n->name, storage_node_of_volume(x->volume)))
                put_text(x, "primary", n->name);
    }
    if (x->volume)
        grow(x);
    return no_peer;
}

/* ---- writes ---- */

static void follow_size(struct pass *x)
{
    const int64_t size = json_path_i64(x->f.record, "spec.sizeBytes", 0);
    const struct quantity q = quantity_from_i64(size, QUANTITY_BINARY_SI);
    char text[QUANTITY_TEXT];
    if (size <= storage_volume_size(x->volume))
        return;
    quantity_format(&q, text);
    json_set_path(
        x->a, x->volume, "spec.capacity.storage",
        json_new_cstr(x->a, storage_claim_size(x->claim) == size
                                ? json_path_cstr(x->claim, "spec.resources.requests.storage")
                                : text));
}

static void write_volume(struct pass *x)
{
    const struct json *before = json_clone(x->a, x->volume);
    replica_describe_volume(x->d, x->volume, x->f.record);
    follow_size(x);
    replica_add_finalizer(x->a, x->volume, STORAGE_LOCAL);
    if (volume_may_go(x))
        local_remove_finalizer(x->volume, STORAGE_LOCAL);
    if (!json_equal(before, x->volume))
        plan_update(x->d->p,
                    ctl_object_path(x->a, NULL, "v1", "persistentvolumes", x->volume, NULL),
                    x->volume, x->d->u->volumes);
}

static void write_status(struct pass *x, const struct replica_status *s,
                         struct replica_memory *memory)
{
    struct json *status = json_object_at(x->a, x->record, "status");
    if (!s->message || (str_is(json_path_str(status, "phase"), s->phase) &&
                        str_eq(json_path_str(status, "message"), str_of(s->message))))
        return;
    json_set_cstr(x->a, status, "phase", s->phase);
    json_set_cstr(x->a, status, "message", s->message);
    plan_update(x->d->p, replica_record_path(x->a, x->name, "/status"), x->record,
                x->d->u->records);
    const char *reason = arena_printf(x->a, "Volume%s", s->phase);
    if (reason && x->claim && !s->is_passing && !(s->is_progress && memory->told_progress))
        plan_event(x->d->p, x->claim, cstr_eq(s->phase, REPLICATED_HEALTHY) ? "Normal" : "Warning",
                   reason, STORAGE_LOCAL, s->message);
    memory->told_progress = s->is_progress;
}

static void reconcile_record(struct pass *x)
{
    struct local_task *d = x->d;
    struct replica_memory *memory = memory_of(x);
    replica_set_claim(x->a, x->record, json_path_str(x->volume, "spec.claimRef.namespace"),
                      json_path_str(x->volume, "spec.claimRef.name"));
    x->claim = find_claim(x);
    replica_policy_read(x->f.record, &x->f);
    read_facts(x);
    if (x->a->failed || !memory || finish(x))
        return;
    plan_report_failures(d->p, x->claim ? x->claim : x->record, STORAGE_LOCAL);
    const struct replica_verdict v = replica_policy_decide(&x->f, memory);
    if (v.wake_ms)
        controller_enqueue_after(d->u->unit.controller, d->key, v.wake_ms);
    decide_deletion(x);
    const bool is_deleted =
        json_path_str(x->spec, "deletion").n || json_path_str(x->f.record, "spec.deletion").n;
    const char *no_peer = is_deleted ? NULL : change_spec(x, &v, memory);
    if (x->volume)
        replica_add_finalizer(x->a, x->record, REPLICA_FINALIZER);
    const bool changes_spec = !json_equal(x->record, x->f.record);
    if (x->volume)
        write_volume(x);

    const struct replica_status status = replica_policy_describe(x->a, &x->f, &v, no_peer);
    if (changes_spec)
        plan_update(d->p, replica_record_path(x->a, x->name, ""), x->record, d->u->records);
    else
        write_status(x, &status, memory);
    replica_delete_pods(d, &x->f);
}

void replica_reconcile(struct local_task *d, const char *name, struct json *volume)
{
    struct pass x = {.d = d, .a = d->a, .name = name, .volume = volume};
    x.object = cache_get(d->u->records, "", name);
    x.record = object_json(x.object, d->a);
    x.f.record = object_json(x.object, d->a);
    x.spec = json_get(x.record, "spec");
    if (d->a->failed)
        return;
    if (x.record) {
        reconcile_record(&x);
    } else if (!volume) {
        const struct object *secret = replica_secret(d, name);
        if (secret && secret->deleting)
            replica_release_secret(d, name, false);
    } else if (!is_unused(volume) || (is_reclaimed(volume) && storage_placement(d->a, volume))) {
        replica_recreate(d, volume);
    } else if (local_remove_finalizer(volume, STORAGE_LOCAL)) {
        plan_update(d->p, ctl_object_path(d->a, NULL, "v1", "persistentvolumes", volume, NULL),
                    volume, d->u->volumes);
    }
}

bool replica_is_expanded(struct local_task *d, const struct json *volume)
{
    const struct json *record =
        object_json(cache_get(d->u->records, "", json_path_cstr(volume, "metadata.name")), d->a);
    const struct json *report = replicated_report(record, json_path_str(record, "status.primary"));
    return json_path_bool(report, "mounted", false) &&
           json_path_i64(record, "status.deviceBytes", 0) >=
               replicated_device_bytes(storage_volume_size(volume));
}

void replica_reconcile_node(struct local_task *d, const char *name)
{
    const struct json *node = object_json(cache_get(d->u->nodes, "", name), d->a);
    const bool has_copies = cache_index_count(d->u->records, "node", name);
    if (!node || has_copies == str_is(storage_annotation(node, REPLICATED_NODE_HAS_COPIES), "true"))
        return;
    struct json *patch = json_new(d->a, JSON_OBJECT);
    json_set(d->a, json_object_at(d->a, json_object_at(d->a, patch, "metadata"), "annotations"),
             REPLICATED_NODE_HAS_COPIES,
             has_copies ? json_new_cstr(d->a, "true") : json_new(d->a, JSON_NULL));
    plan_patch(d->p, arena_printf(d->a, "/api/v1/nodes/%s", name), "application/merge-patch+json",
               patch, d->u->nodes, PLAN_TOLERATE_NOT_FOUND);
}
