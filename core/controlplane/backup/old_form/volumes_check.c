/*
 * Brings back the volumes that a restored cluster lacks. See volumes.h.
 *
 *   request a check -> the node has the directory ---------------------------> remove the request
 *                   `> it is missing -> create a VolumeRestore -> claim held -'
 *
 * This happens once, so the owner can delete or replace that VolumeRestore. A volume that is lost
 * later is left to the owner: nobody has asked for its older data.
 */
#include "controlplane/backup/old_form/volumes.h"
#include "controlplane/store/backup/in_place.h"
#include "kube/volume/storage.h"
#include "lib/codec/time.h"

static struct str request_of(const struct json *volume)
{
    return volume_job_old_request(volume, VOLUME_JOB_OLD_CHECK);
}

static const struct json *result_of(struct volume_pass *x, const struct json *volume)
{
    const struct json *result = volume_job_old_result(x->a, volume, VOLUME_JOB_OLD_CHECK);
    return str_eq(json_path_str(result, "request"), request_of(volume)) ? result : NULL;
}

/* A node responds to each request once, so the one for a second Backup must differ. */
void old_volume_check_request(struct volume_pass *x, const struct json *volume)
{
    if (!volume_pass_node_of(volume).n || !storage_annotation(volume, STORAGE_LOCAL_MADE).n ||
        str_starts(request_of(volume), x->cluster))
        return;
    volume_pass_request(x, volume, VOLUME_JOB_OLD_CHECK,
                        str_of(arena_printf(x->a, STR_FMT "-%s", STR_ARG(x->cluster),
                                            json_path_cstr(volume, "metadata.resourceVersion"))));
}

/* After a failed check, the backup is tried, so that its failure tells the owner why. */
bool old_volume_check_is_open(struct volume_pass *x, const struct json *volume)
{
    return request_of(volume).n && !volume_backup_has_phase(result_of(x, volume), "Failed");
}

struct search {
    struct arena *a;
    struct str ns, name;
    const struct json *backup;
};

static bool consider_backup(void *ctx, struct object *o)
{
    struct search *s = ctx;
    const struct json *backup = object_json(o, s->a);
    for (const struct json *c = json_first(json_path(backup, "status.volumes.claims")); c;
         c = c->next)
        if (str_eq(json_path_str(c, "name"), s->name) &&
            str_eq(json_path_str(c, "namespace"), s->ns) && old_volume_backup_covers(c) &&
            (!s->backup || volume_backup_is_preferred(backup, s->backup)))
            s->backup = backup;
    return true;
}

static const char *restores_path(struct volume_pass *x, const struct json *claim, const char *name)
{
    return client_path(x->a, "machine.keelson.dev", "v1alpha1",
                       json_path_cstr(claim, "metadata.namespace"), "volumerestores", name, NULL);
}

/* As of the restored file, so that the data fits the objects. False: no Backup has the claim. */
static bool create_restore(struct volume_pass *x, const struct json *claim)
{
    struct arena *a = x->a;
    struct search s = {a, json_path_str(claim, "metadata.namespace"),
                       json_path_str(claim, "metadata.name"), NULL};
    const struct store_value *restored = store_get(x->v->store, STR(IN_PLACE_DONE_KEY));
    cache_each(x->v->backups, consider_backup, &s);
    if (!s.backup)
        return a->failed;
    struct json *restore = json_new(a, JSON_OBJECT), *spec = json_object_at(a, restore, "spec");
    json_set_cstr(a, restore, "apiVersion", "machine.keelson.dev/v1alpha1");
    json_set_cstr(a, restore, "kind", "VolumeRestore");
    json_set_str(a, json_object_at(a, restore, "metadata"), "name", s.name);
    json_set_str(a, spec, "backupName", json_path_str(s.backup, "metadata.name"));
    if (restored && time_text_ms(store_value_bytes(restored), 0))
        json_set_str(a, spec, "time", store_value_bytes(restored));
    json_set_bool(a, spec, "allowLate", true); /* a retry's data is better than older, or none */
    const char *path = restores_path(x, claim, NULL);
    plan_report_failures(x->plan, claim, "backup-controller");
    if (!a->failed)
        plan_create(x->plan, path, restore, x->v->restores, PLAN_TOLERATE_EXISTS);
    return true;
}

bool old_volume_check_reconcile(struct volume_pass *x, const struct json *claim,
                                const struct json *volume)
{
    if (!request_of(volume).n)
        return false;
    if (!str_starts(request_of(volume), x->cluster)) { /* the predecessor had not finished it */
        old_volume_check_request(x, volume);
        return false;
    }
    const struct json *result = result_of(x, volume);
    if (!volume_backup_has_phase(result, "Succeeded"))
        return false;
    const char *name = json_path_cstr(claim, "metadata.name");
    const struct object *o =
        cache_get(x->v->restores, json_path_cstr(claim, "metadata.namespace"), name);
    const struct json *status = o ? json_get(object_json(o, x->a), "status") : NULL;
    const struct str began = json_path_str(status, "cluster");
    if (json_path_bool(result, "missing", false)) {
        if (began.n && !str_eq(began, x->cluster)) {
            plan_delete(x->plan, restores_path(x, claim, name), o, NULL, x->v->restores);
            return true;
        }
        if (!o && create_restore(x, claim))
            return true;
        if (o && !volume_backup_has_phase(status, "Succeeded") &&
            !storage_annotation(claim, VOLUME_RESTORE_HOLD).n)
            return false;
    }
    volume_pass_request(x, volume, VOLUME_JOB_OLD_CHECK, STR(""));
    return false;
}
