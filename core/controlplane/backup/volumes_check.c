/*
 * Brings back the volumes that a restored cluster lacks. See volumes_int.h.
 *
 *   Check job -> the node has the directory ---------------------------> delete the job
 *             `> it is missing -> create a VolumeRestore -> claim held -'
 *
 * This happens once, so the owner can delete or replace that VolumeRestore. A volume that is lost
 * later is left to the owner: nobody has asked for its older data.
 */
#include "controlplane/backup/volumes_int.h"
#include "controlplane/store/backup/backup.h"
#include "controlplane/store/backup/in_place.h"
#include "kube/volume/storage.h"
#include "lib/codec/time.h"

enum { WAIT_MS = 200 };

bool volume_restore_is_inherited(const struct volume_pass *x, const struct json *restore)
{
    const struct str began = json_path_str(restore, "status.cluster");
    const struct store_value *restored = store_get(x->v->store, STR(BACKUP_RESTORED_RUN_KEY));
    uint64_t revision;
    if (began.n)
        return !str_eq(began, x->cluster);
    return restored &&
           str_to_u64(json_path_str(restore, "metadata.resourceVersion"), &revision) == 0 &&
           revision < (uint64_t)restored->mod_revision;
}

struct search {
    struct volume_pass *x;
    const struct json *claim;
    const struct json *backup; /* the one to restore it from, or NULL */
    bool waits;                /* for a Backup that has not recorded its predecessor yet */
};

static bool consider_backup(void *ctx, struct object *o)
{
    struct search *s = ctx;
    struct volume_view *view = NULL;
    if (object_mentions(o, STR("volumes")) && volume_view_get(s->x, o->name, &view) < 0)
        s->x->a->failed = true;
    s->waits |= view && view->is_inherited;
    if (view && volume_backup_selects(s->x->a, view->backup, s->claim) &&
        (!s->backup || volume_backup_is_preferred(view->backup, s->backup)))
        s->backup = view->backup;
    return true;
}

static const char *restores_path(struct volume_pass *x, const struct json *claim, const char *name)
{
    return client_path(x->a, "machine.keelson.dev", "v1alpha1",
                       json_path_cstr(claim, "metadata.namespace"), "volumerestores", name, NULL);
}

/* As of the restored file, so that the data fits the objects. A cluster that 0.4.0 has restored
 * knows only that file's time. */
static void create_restore(struct volume_pass *x, const struct json *claim,
                           const struct json *backup)
{
    struct arena *a = x->a;
    const struct json *file = json_first(json_path(backup, "status.volumes.predecessors"));
    const struct store_value *restored = store_get(x->v->store, STR(IN_PLACE_DONE_KEY));
    struct json *restore = json_new(a, JSON_OBJECT), *spec = json_object_at(a, restore, "spec");
    json_set_cstr(a, restore, "apiVersion", "machine.keelson.dev/v1alpha1");
    json_set_cstr(a, restore, "kind", "VolumeRestore");
    json_set_path(a, restore, "metadata.name", json_clone(a, json_path(claim, "metadata.name")));
    json_set_str(a, spec, "backupName", json_path_str(backup, "metadata.name"));
    json_set_bool(a, spec, "allowLate", true); /* a retry's data is better than older, or none */
    if (json_get(file, "time")) {
        json_set_str(a, spec, "time", json_path_str(file, "time"));
        json_set_path(a, spec, "source.cluster", json_clone(a, json_get(file, "cluster")));
        json_set_bool(a, spec, "allowOtherBackups", true);
        if (json_get(file, "dueTime"))
            json_set_path(a, spec, "source.notBefore", json_clone(a, json_get(file, "dueTime")));
    } else if (restored && time_text_ms(store_value_bytes(restored), 0)) {
        json_set_str(a, spec, "time", store_value_bytes(restored));
    }
    const char *path = restores_path(x, claim, NULL);
    plan_report_failures(x->plan, claim, VOLUME_COMPONENT);
    if (!a->failed)
        plan_create(x->plan, path, restore, x->v->restores, PLAN_TOLERATE_EXISTS);
}

static bool act_on_result(struct volume_pass *x, const struct json *claim, const struct json *job)
{
    const char *name = json_path_cstr(claim, "metadata.name");
    const struct object *o =
        cache_get(x->v->restores, json_path_cstr(claim, "metadata.namespace"), name);
    const struct json *restore = o ? object_json(o, x->a) : NULL;
    struct search s = {.x = x, .claim = claim};
    cache_each(x->v->backups, consider_backup, &s);
    if (s.waits || x->a->failed) {
        plan_requeue(x->plan, WAIT_MS);
        return false;
    }
    if (json_path_bool(job, "status.missing", false)) {
        if (o && volume_restore_is_inherited(x, restore)) {
            plan_delete(x->plan, restores_path(x, claim, name), o, NULL, x->v->restores);
            return true;
        }
        if (!o && s.backup) {
            create_restore(x, claim, s.backup);
            return true;
        }
        if (o && !volume_backup_has_phase(json_get(restore, "status"), "Succeeded") &&
            !storage_annotation(claim, VOLUME_RESTORE_HOLD).n)
            return false;
    }
    plan_barrier(x->plan);
    volume_pass_delete_job(x, job);
    return false;
}

bool volume_check_reconcile(struct volume_pass *x, struct str key, const struct json *claim,
                            const struct json *volume)
{
    const struct json *job = volume_pass_job(x, VOLUME_JOB_CHECK, STR(""), key);
    const bool is_local = volume_pass_node_of(volume).n > 0;
    if (volume_pass_is_job_of(x, job, volume)) {
        volume_pass_mirror(x, key, VOLUME_JOB_OLD_CHECK, job);
        return volume_job_has_phase(job, "Succeeded") && act_on_result(x, claim, job);
    }
    /* It is the predecessor's or 0.4.0's, and unfinished; or the node was renamed. */
    const bool is_open = is_local && (volume_job_old_request(volume, VOLUME_JOB_OLD_CHECK).n ||
                                      json_equal(json_path(job, "spec.volumeName"),
                                                 json_path(volume, "metadata.name")));
    if (job) {
        volume_pass_delete_job(x, job);
        plan_barrier(x->plan);
    }
    if (is_open)
        volume_pass_create_job(x, volume_pass_new_job(x, VOLUME_JOB_CHECK, STR(""), volume));
    else
        volume_pass_mirror(x, key, VOLUME_JOB_OLD_CHECK, NULL);
    return false;
}
