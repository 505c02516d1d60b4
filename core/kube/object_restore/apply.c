/*
 * One attempt at one object (run_int.h). An object takes two writes: a create or update as
 * RESTORE_MANAGER, and a patch that completes it, once its owners exist.
 */
#include "kube/object_restore/run_int.h"
#include "kube/object_restore/volume.h"
#include "kube/object_restore/volume_restore.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_encryption.h"
#include "lib/codec/condition.h"
#include "lib/codec/time.h"

static const char *empty_volumes_hint(const struct restore_step *t)
{
    return t->run->options.in_console ? "restoring claims without their data accepts the loss"
                                      : "--empty-volumes accepts the loss of its data";
}

static const char *overwrite_hint(const struct restore_step *t)
{
    return t->entry->requested && !t->run->options.in_console
               ? "it differs from the backup; --overwrite replaces it"
               : "it differs from the backup";
}

static void add_note(struct restore_step *t, const char *note)
{
    if (note)
        buf_printf(&t->notes, "%s%s", buf_len(&t->notes) ? "; " : "", note);
}

/* ---- requests ---- */

/* name: NULL for the collection. */
static const char *path_of(struct restore_step *t, const struct restore_type *type,
                           const char *version, const char *name, const char *query)
{
    struct arena *a = &t->arena;
    const char *path = type->group[0] ? restore_path(a, "/apis/", type->group, "/") : "/api/";
    path = restore_path(a, path, version, type->namespaced ? "/namespaces/" : "/");
    if (type->namespaced)
        path = restore_path(a, path, t->run->plan->request.ns, "/");
    path = restore_path(a, path, type->plural, name ? "/" : query);
    return name ? restore_path(a, path, name, query) : path;
}

static int get_node(struct restore_step *t, const char *name, struct json **ret_node,
                    struct err *err)
{
    return restore_send(t, "GET", restore_path(&t->arena, "/api/v1/nodes/", name, ""), NULL,
                        ret_node, err);
}

/* *ret_object is NULL if there is none. */
static int get(struct restore_step *t, const struct restore_type *type, const char *version,
               const char *name, struct json **ret_object, struct err *err)
{
    *ret_object = NULL;
    const int rc =
        restore_send(t, "GET", path_of(t, type, version, name, ""), NULL, ret_object, err);
    return rc == -E_NOT_FOUND ? 0 : rc;
}

static bool is_deleting(const struct json *live)
{
    return !json_absent(json_path(live, "metadata.deletionTimestamp"));
}

static int load(struct restore_step *t, const struct restore_entry *e, struct json **ret_stored,
                struct err *err)
{
    const struct restore_options *o = &t->run->options;
    struct str text;
    const int rc = o->load(o->ctx, e, &t->arena, &text, err);
    return rc < 0 ? rc : json_parse(&t->arena, text, &json_options_trusted, ret_stored, err);
}

/* ---- owners ---- */

struct owners {
    struct json *references; /* to those that exist, with their present UIDs */
    bool pending;            /* the plan has another, which does not exist yet */
};

static int follow_owner(struct restore_step *t, const struct json *reference, struct owners *owners,
                        struct err *err)
{
    struct restore_run *r = t->run;
    struct arena *a = &t->arena;
    const struct restore_type *type = restore_types_of_reference(&r->plan->types, reference);
    const struct restore_entry *planned =
        restore_plan_find_uid(r->plan, json_path_str(reference, "uid"));
    const char *name = json_path_cstr(reference, "name");
    const char *kind = json_path_cstr(reference, "kind");
    const char *version = type ? restore_type_version(type, STR("")) : NULL;
    struct json *live = NULL;
    const int rc = version ? get(t, type, version, name, &live, err) : 0;
    if (rc < 0)
        return err_wrap(err, rc, "its owner %s %s", kind, name);
    if (json_path_str(live, "metadata.uid").n && !is_deleting(live)) {
        struct json *copy = json_append(a, owners->references, json_clone(a, reference));
        json_set_str(a, copy, "uid", json_path_str(live, "metadata.uid"));
        json_set_str(a, copy, "apiVersion", json_path_str(live, "apiVersion"));
    } else if (planned && planned->selected && !planned->rule.skip &&
               (planned->state != RESTORE_PRESENT || r->options.dry_run)) {
        owners->pending = true;
    } else {
        add_note(t, arena_printf(a, "without its owner %s %s, which is gone", kind, name));
    }
    return 0;
}

/* A reference to an old UID would make the garbage collector delete the object. */
static int follow_owners(struct restore_step *t, struct owners *ret_owners, struct err *err)
{
    const struct json *reference = json_first(json_path(t->stored, "metadata.ownerReferences"));
    int rc = 0;
    *ret_owners = (struct owners){.references = json_new(&t->arena, JSON_ARRAY)};
    if (t->entry->rule.rank == RESTORE_RANK_HISTORY)
        return 0;
    for (; reference && rc == 0; reference = reference->next)
        rc = follow_owner(t, reference, ret_owners, err);
    return rc;
}

static int complete(struct restore_step *t, const struct json *live, const struct owners *owners,
                    struct err *err)
{
    struct restore_entry *e = t->entry;
    struct arena *a = &t->arena;
    e->incomplete = owners->pending && !t->run->options.dry_run;
    if (owners->pending || t->run->options.dry_run)
        return 0;
    const struct json *patch = restore_object_completion(a, t->stored, live, owners->references);
    const int rc =
        restore_send(t, "PATCH", path_of(t, e->type, t->version, e->name, ""), patch, NULL, err);
    return rc < 0 ? err_wrap(err, rc, "it exists, but lacks its owners or field managers") : 0;
}

static int resume(struct restore_step *t, const struct json *live, struct err *err)
{
    struct owners owners;
    const int rc = follow_owners(t, &owners, err);
    return rc < 0 ? rc : complete(t, live, &owners, err);
}

/* What the garbage collector is about to delete does not count as existing. */
static int await_collection(struct restore_step *t, const struct json *live, struct err *err)
{
    const struct json *references = json_path(live, "metadata.ownerReferences");
    for (const struct json *ref = json_first(references); ref; ref = ref->next) {
        const struct restore_entry *owner =
            restore_plan_find_uid(t->run->plan, json_path_str(ref, "uid"));
        const char *version = owner ? restore_type_version(owner->type, STR("")) : NULL;
        struct json *found;
        if (!version || !owner->selected)
            return 0;
        const int rc = get(t, owner->type, version, owner->name, &found, err);
        if (rc < 0 || str_eq(json_path_str(found, "metadata.uid"), json_path_str(ref, "uid")))
            return rc;
    }
    return json_count(references)
               ? err_set(err, E_AGAIN, "the garbage collector has yet to delete the old one")
               : 0;
}

/* ---- volumes ---- */

static int reserve_volume(struct restore_step *t, const struct restore_type *type, const char *name,
                          const struct json *live, struct err *err)
{
    struct restore_run *r = t->run;
    const char *path = path_of(t, type, "v1", name, r->options.dry_run ? "?dryRun=All" : "");
    const int rc = restore_send(t, "PATCH", path,
                                restore_volume_reservation(&t->arena, t->wanted, live), NULL, err);
    if (rc < 0)
        return err_wrap(err, rc, "its volume %s", name);
    if (t->response == t->last_response) /* and not again for each later response */
        restore_report(r, RESTORE_OUTCOME_RESERVED, RESTORE_VOLUMES, name,
                       json_path(live, "spec.claimRef")
                           ? ""
                           : "it was free; check that it still has the data");
    return 0;
}

/* The volume may have moved to its other node since the backup. */
static bool record_is_kept(struct restore_step *t, const struct json *stored)
{
    struct json *record = NULL;
    struct err ignored = {0};
    const char *path = restore_path(&t->arena, REPLICATED_VOLUMES_PATH "/",
                                    json_path_cstr(stored, "metadata.name"), "");
    return restore_send(t, "GET", path, NULL, &record, &ignored) == 0 && replicated_is_kept(record);
}

/* 1: the node has kept the data of this deleted volume. A released one would be deleted again. */
static int find_kept_data(struct restore_step *t, const struct json *stored, struct err *err)
{
    const char *name = storage_node_of_volume(stored);
    struct json *node = NULL;
    if (!name[0] || str_is(json_path_str(stored, "status.phase"), "Released"))
        return 0;
    if (storage_is_replicated(stored) && record_is_kept(t, stored))
        return 1;
    const int rc = get_node(t, name, &node, err);
    if (rc == -E_NOT_FOUND || (rc == -E_FORBIDDEN && !storage_keeps_deleted(stored)))
        return 0;
    return rc < 0 ? err_wrap(err, rc, "cannot tell whether node %s has kept its data", name)
                  : storage_node_keeps(&t->arena, node, stored);
}

static int check_volume_data(struct restore_step *t, struct err *err)
{
    if (restore_volume_is_retained(t->stored))
        return 0;
    const int kept = find_kept_data(t, t->stored, err);
    if (kept == 0)
        return err_set(err, E_GONE, "its data is gone: its reclaim policy was not Retain");
    t->remark = "its node has kept the data, which comes back";
    return kept < 0 ? kept : 0;
}

static int recreate_volume(struct restore_step *t, struct restore_entry *volume, struct err *err)
{
    if (volume->state == RESTORE_PENDING)
        t->prerequisite = volume;
    return volume->state == RESTORE_PRESENT
               ? 0
               : err_set(err, E_NOT_FOUND, "its volume %s was not restored", volume->name);
}

/* A claim keeps its data source for ever, but must not be filled from it again. */
static void request_new_volume(struct restore_step *t)
{
    struct json *spec = json_get(t->wanted, "spec");
    json_remove(spec, "volumeName");
    json_remove(spec, "dataSource");
    json_remove(spec, "dataSourceRef");
}

static struct json *volume_restore_spec(struct restore_step *t, const char *node)
{
    const struct restore_run *r = t->run;
    struct arena *a = &t->arena;
    struct json *spec = json_new(a, JSON_OBJECT);
    char time[TIME_TEXT];
    time_format(r->options.time_s * 1000000, time);
    json_set_cstr(a, spec, "backupName", r->options.volumes_from);
    json_set_cstr(a, spec, "time", time);
    json_set_bool(a, spec, "allowLate", true);
    if (node[0])
        json_set_path(a, spec, "source.node", json_new_cstr(a, node));
    if (r->options.cluster_id && r->options.cluster_id[0])
        json_set_path(a, spec, "source.cluster", json_new_cstr(a, r->options.cluster_id));
    return spec;
}

static int send_for_step(void *ctx, const char *method, const char *path, const struct json *body,
                         struct json **ret_object, struct err *err)
{
    return restore_send(ctx, method, path, body, ret_object, err);
}

/* The status is only a hint: a repository can have backups that it does not list. */
static int announce_data(struct restore_step *t, struct err *err)
{
    const struct restore_run *r = t->run;
    struct json *backup = NULL;
    const char *path = restore_path(&t->arena, "/apis/" VOLUME_RESTORE_API_VERSION "/backups/",
                                    r->options.volumes_from, "");
    const int rc = restore_send(t, "GET", path, NULL, &backup, err);
    if (rc < 0 && rc != -E_NOT_FOUND && rc != -E_FORBIDDEN)
        return err_wrap(err, rc, "the Backup %s", r->options.volumes_from);
    bool listed = rc == -E_FORBIDDEN;
    for (const struct json *c = json_first(json_path(backup, "status.volumes.claims")); c;
         c = c->next)
        listed |= json_get(c, "time") && str_is(json_path_str(c, "name"), t->entry->name) &&
                  str_is(json_path_str(c, "namespace"), r->plan->request.ns);
    add_note(t, r->options.in_console ? "its data follows from the volume backup"
                                      : "its data follows: see kubectl get volumerestores");
    if (!listed)
        add_note(t, arena_printf(&t->arena, "THAT MAY FAIL: the Backup %s lists no backup of it",
                                 r->options.volumes_from));
    return 0;
}

/* Before the claim is created, so that no pod gets it empty. The claim returns to its node, which
 * may be the only one with the repository, and so binds without a pod. */
static int restore_data(struct restore_step *t, const struct json *volume, struct err *err)
{
    const char *node = storage_node_of_volume(volume);
    const char *source = storage_is_replicated(volume) ? "" : node; /* either may have the backup */
    struct restore_run *r = t->run;
    struct arena *a = &t->arena;
    struct json *found;
    int rc = get_node(t, node, &found, err);
    if (rc < 0 && rc != -E_NOT_FOUND && rc != -E_FORBIDDEN)
        return err_wrap(err, rc, "its node %s", node);
    if (rc == 0)
        json_set_cstr(a, json_object_at(a, json_get(t->wanted, "metadata"), "annotations"),
                      STORAGE_SELECTED_NODE, node);
    request_new_volume(t);
    if ((rc = announce_data(t, err)) < 0 || r->options.dry_run)
        return rc;
    const struct volume_restore_api api = {a, send_for_step, t};
    return volume_restore_create(&api, r->plan->request.ns, t->entry->name,
                                 volume_restore_spec(t, source), NULL, err);
}

/* Whether an earlier run with the same backup has called restore_data(). */
static bool has_volume_restore(struct restore_step *t, struct err *err)
{
    struct restore_run *r = t->run;
    struct json *restore = NULL;
    const char *path = volume_restore_path(&t->arena, r->plan->request.ns, t->entry->name);
    return r->options.volumes_from && restore_send(t, "GET", path, NULL, &restore, err) == 0 &&
           json_equal(json_get(restore, "spec"),
                      volume_restore_spec(t, json_path_cstr(restore, "spec.source.node")));
}

/* Makes the claim's volume wait for it. live_claim: NULL if the claim is about to be created. */
static int recover_volume(struct restore_step *t, const struct json *live_claim, struct err *err)
{
    struct restore_run *r = t->run;
    const char *name = json_path_cstr(t->wanted, "spec.volumeName");
    const struct restore_type *type = map_get(&r->plan->types.by_name, STR(RESTORE_VOLUMES));
    struct restore_entry *volume = restore_plan_find(r->plan, RESTORE_VOLUMES, str_of(name));
    struct json *stored = NULL, *live = NULL;
    int rc = volume ? load(t, volume, &stored, err) : 0;
    if (rc < 0 || (rc = get(t, type, "v1", name, &live, err)) < 0)
        return err_wrap(err, rc, "its volume %s", name);
    enum restore_volume_state state =
        restore_volume_state(live_claim ? live_claim : t->wanted, stored, live);
    if (state == RESTORE_VOLUME_GONE && storage_keeps_deleted(live))
        return err_set(err, E_AGAIN, "its volume %s is still being deleted", name);
    if (state == RESTORE_VOLUME_GONE && !live && (rc = find_kept_data(t, stored, err)) < 0)
        return err_wrap(err, rc, "its volume %s", name);
    state = rc > 0 ? RESTORE_VOLUME_MISSING : state;
    if (state == RESTORE_VOLUME_RELEASED)
        return reserve_volume(t, type, name, live, err);
    if (state == RESTORE_VOLUME_DELETING)
        return err_set(err, E_BUSY, "its volume %s is still being deleted", name);
    if (state == RESTORE_VOLUME_MISSING ||
        (state == RESTORE_VOLUME_READY && volume && restore_object_is_incomplete(live)))
        return recreate_volume(t, volume, err);
    if (state == RESTORE_VOLUME_READY)
        return 0;
    const char *why = state == RESTORE_VOLUME_GONE ? "is gone" : "belongs to another claim";
    if (live_claim)
        return err_set(err, E_GONE, "it exists, but its volume %s %s: delete the claim", name, why);
    const struct json *node = json_get(json_path(stored, "metadata.labels"), STORAGE_LOCAL_NODE);
    if (storage_is_encrypted(stored)) /* its class may not say so */
        json_set_cstr(&t->arena,
                      json_object_at(&t->arena, json_get(t->wanted, "metadata"), "annotations"),
                      STORAGE_ENCRYPTED, "true");
    if (r->options.volumes_from && node && storage_annotation(stored, STORAGE_LOCAL_MADE).n)
        return restore_data(t, stored, err);
    if (!r->options.empty_volumes)
        return err_set(err, E_GONE, "its volume %s %s; %s", name, why, empty_volumes_hint(t));
    add_note(t, arena_printf(&t->arena, "WITHOUT ITS DATA: volume %s %s", name, why));
    request_new_volume(t);
    return 0;
}

/* A StatefulSet replaces a missing claim at once, with an empty volume. */
static int check_claim(struct restore_step *t, const struct json *live, struct err *err)
{
    const char *name = json_path_cstr(t->wanted, "spec.volumeName");
    if (str_is(json_path_str(live, "spec.volumeName"), name))
        return str_is(json_path_str(live, "status.phase"), "Lost") ? recover_volume(t, live, err)
                                                                   : 0;
    if (has_volume_restore(t, err))
        return 0;
    if (!t->run->options.empty_volumes)
        return err_set(err, E_EXISTS,
                       "it exists, but not with its volume %s: stop its pods and delete it, "
                       "or %s",
                       name, empty_volumes_hint(t));
    add_note(t, arena_printf(&t->arena, "WITHOUT ITS DATA: its volume was %s", name));
    return 0;
}

static bool is_bound_claim(const struct restore_step *t)
{
    return t->entry->rule.rank == RESTORE_RANK_CLAIM &&
           json_path_str(t->wanted, "spec.volumeName").n;
}

/* A StatefulSet with whenScaled: Delete would erase the volumes of pods that it has no room for. */
static int check_scale_down(struct restore_step *t, struct err *err)
{
    const struct json *spec = json_get(t->wanted, "spec");
    struct json *pods;
    if (!json_count(json_get(spec, "volumeClaimTemplates")) ||
        !str_is(json_path_str(spec, "persistentVolumeClaimRetentionPolicy.whenScaled"), "Delete"))
        return 0;
    const char *path = path_of(t, map_get(&t->run->plan->types.by_name, STR("pods")), "v1", NULL,
                               "?labelSelector=statefulset.kubernetes.io/pod-name");
    const int rc = restore_send(t, "GET", path, NULL, &pods, err);
    if (rc < 0)
        return err_wrap(err, rc, "its pods");
    for (const struct json *pod = json_first(json_get(pods, "items")); pod; pod = pod->next)
        if (restore_set_removes_pod(t->wanted, pod))
            return err_set(err, E_INVALID,
                           "it would scale down and erase the volumes of pod %s: remove that pod "
                           "first, by scaling down yourself",
                           json_path_cstr(pod, "metadata.name"));
    return 0;
}

/* ---- one object ---- */

/* The server cannot validate an object against what a dry run has not really created. */
static bool lacks_dry_run_result(const struct restore_run *r, int rc, const struct err *err)
{
    return r->options.dry_run && r->counts[RESTORE_OUTCOME_CREATED] &&
           (rc == -E_NOT_FOUND ||
            (rc == -E_FORBIDDEN && strstr(err->text, "error looking up service account")));
}

static int write_object(struct restore_step *t, enum restore_outcome outcome, struct err *err)
{
    struct restore_run *r = t->run;
    const struct restore_entry *e = t->entry;
    struct json *meta = json_get(t->wanted, "metadata"), *live = NULL;
    struct owners owners;
    int rc = follow_owners(t, &owners, err);
    if (rc < 0 || (rc = check_scale_down(t, err)) < 0)
        return rc;
    json_remove(meta, "ownerReferences");
    if (json_count(owners.references))
        json_set(&t->arena, meta, "ownerReferences", owners.references);
    const char *path =
        path_of(t, e->type, t->version, outcome == RESTORE_OUTCOME_CREATED ? NULL : e->name,
                r->options.dry_run ? "?fieldManager=" RESTORE_MANAGER "&dryRun=All"
                                   : "?fieldManager=" RESTORE_MANAGER);
    for (const char *released = ""; released;) {
        rc = restore_send(t, outcome == RESTORE_OUTCOME_CREATED ? "POST" : "PUT", path, t->wanted,
                          &live, err);
        released = rc == -E_INVALID && cstr_eq(e->type->name, "services")
                       ? restore_service_release(t->wanted, t->response->tree)
                       : NULL;
        add_note(t, released);
    }
    if (lacks_dry_run_result(r, rc, err))
        add_note(t, "not validated");
    else if (rc < 0)
        return rc;
    t->progress.outcome = outcome;
    t->progress.written = true;
    add_note(t, t->remark);
    return complete(t, live, &owners, err);
}

static int create(struct restore_step *t, struct err *err)
{
    const struct restore_entry *obstacle = restore_entry_obstacle(t->entry);
    if (obstacle)
        return err_set(err, E_NOT_FOUND, "it needs %s/%s, which failed", obstacle->type->name,
                       obstacle->name);
    const int rc = t->entry->rule.rank == RESTORE_RANK_VOLUME ? check_volume_data(t, err)
                   : is_bound_claim(t)                        ? recover_volume(t, NULL, err)
                                                              : 0;
    return rc < 0 ? rc : write_object(t, RESTORE_OUTCOME_CREATED, err);
}

static int reconcile_existing(struct restore_step *t, const struct json *live, struct err *err)
{
    struct arena *a = &t->arena;
    const struct restore_entry *e = t->entry;
    const bool overwrite = t->run->options.overwrite && e->requested;
    if (is_deleting(live))
        return err_set(err, E_BUSY, "it is still being deleted: wait until it is gone");
    int rc = await_collection(t, live, err);
    if (rc < 0 || (is_bound_claim(t) && (rc = check_claim(t, live, err)) < 0))
        return rc;
    if (e->rule.never_replaced) {
        add_note(t, overwrite ? "never replaced" : NULL);
    } else if (restore_object_differs(a, e->type, t->wanted, live)) {
        if (overwrite || restore_object_is_placeholder(e->type, t->stored, live)) {
            if (e->rule.rank == RESTORE_RANK_WORKLOAD)
                add_note(t, restore_workload_effect(t->wanted, live));
            restore_object_replace(a, e->type, t->wanted, live);
            return write_object(t, RESTORE_OUTCOME_REPLACED, err);
        }
        add_note(t, overwrite_hint(t));
    }
    return restore_object_is_incomplete(live) ? resume(t, live, err) : 0;
}

static int load_step(struct restore_step *t, struct err *err)
{
    const struct restore_type *type = t->entry->type;
    const int rc = load(t, t->entry, &t->stored, err);
    if (rc < 0)
        return rc;
    if (!type->kind)
        return err_set(err, E_UNSUPPORTED,
                       "the backup has no CRD for it: use the release that wrote the backup");
    if (!(t->version = restore_type_version(type, json_path_str(t->stored, "apiVersion"))))
        return err_set(err, E_UNSUPPORTED, "it was stored as %s, which its CRD must serve",
                       json_path_cstr(t->stored, "apiVersion"));
    return 0;
}

/* The cluster's CRD may serve other versions than the backup's. */
static int await_definition(struct restore_step *t, const struct json *crd, struct err *err)
{
    if (t->run->options.dry_run && !crd)
        return 0;
    if (!condition_is_true(crd, "Established"))
        return err_set(err, E_AGAIN, "it is not established: see its conditions");
    const int rc = restore_types_define(&t->run->plan->types, crd);
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

static int attempt_restore(struct restore_step *t, struct err *err)
{
    struct arena *a = &t->arena;
    const struct restore_entry *e = t->entry;
    struct json *live;
    int rc = load_step(t, err);
    if (rc < 0)
        return rc;
    t->wanted = json_clone(a, t->stored);
    t->remark = restore_object_prepare(a, e->type, t->version, t->wanted);
    const bool was_written = t->progress.written;
    if ((rc = get(t, e->type, t->version, e->name, &live, err)) == 0 && !was_written)
        rc = live ? reconcile_existing(t, live, err) : create(t, err);
    else if (rc == 0 && restore_object_is_incomplete(live))
        rc = resume(t, live, err);
    if (rc == 0 && e->rule.rank == RESTORE_RANK_DEFINITION)
        return await_definition(t, t->progress.written == was_written ? live : NULL, err);
    /* Somebody who administers one namespace can do without these. */
    const bool optional = e->rule.rank == RESTORE_RANK_HISTORY
                              ? !e->named
                              : e->rule.rank <= RESTORE_RANK_NAMESPACE && !e->requested;
    if (rc == -E_FORBIDDEN && optional && !t->progress.written) {
        t->progress.outcome = RESTORE_OUTCOME_SKIPPED;
        add_note(t, err->text);
        return 0;
    }
    return rc;
}

static int attempt_completion(struct restore_step *t, struct err *err)
{
    const struct restore_entry *e = t->entry;
    struct json *live;
    int rc = load_step(t, err);
    if (rc < 0 || (rc = get(t, e->type, t->version, e->name, &live, err)) < 0)
        return rc;
    return live ? resume(t, live, err)
                : err_set(err, E_NOT_FOUND, "something has deleted it again");
}

int restore_attempt(struct restore_step *t, struct err *err)
{
    return t->completes ? attempt_completion(t, err) : attempt_restore(t, err);
}
