/*
 * One pass over a claim and the VolumeRestore of its name. See volumes.h.
 *
 *   hold the claim -> request the restore -> record the node's result -> release the claim
 *
 * The claim is released only after the status says Succeeded, or the VolumeRestore is deleted. So
 * no pod has written to the volume when a node repeats a restore.
 */
#include "controlplane/backup/volumes_int.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_backup.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

static void set_hold(struct volume_pass *x, const struct json *claim, bool held)
{
    struct arena *a = x->a;
    if (!claim || held == (storage_annotation(claim, VOLUME_RESTORE_HOLD).n > 0))
        return;
    struct json *patch = json_new(a, JSON_OBJECT);
    const char *path =
        client_path(a, NULL, "v1", json_path_cstr(claim, "metadata.namespace"),
                    "persistentvolumeclaims", json_path_cstr(claim, "metadata.name"), NULL);
    json_set(a, json_object_at(a, json_object_at(a, patch, "metadata"), "annotations"),
             VOLUME_RESTORE_HOLD, held ? json_new_cstr(a, "true") : json_new(a, JSON_NULL));
    if (!a->failed)
        plan_patch(x->plan, path, "application/merge-patch+json", patch, x->v->claims,
                   PLAN_TOLERATE_NOT_FOUND);
}

static void set_phase(struct arena *a, struct json *status, const char *phase, const char *message)
{
    char text[VOLUME_MESSAGE_BYTES];
    str_shorten(text, sizeof text, str_of(message));
    json_set_cstr(a, status, "phase", phase);
    if (text[0])
        json_set_cstr(a, status, "message", text);
}

/* True: the node is to work on it. */
static bool describe(struct volume_pass *x, const struct json *restore, const struct json *claim,
                     const struct json *volume, struct json *status)
{
    struct arena *a = x->a;
    const struct str node = volume_pass_node_of(volume);
    const struct json *result = volume_backup_result(a, volume, STR(VOLUME_JOB_RESTORE));
    const struct str began = json_path_str(restore, "status.cluster");
    json_set_str(a, status, "cluster", began.n ? began : x->cluster);
    if (began.n && !str_eq(began, x->cluster)) {
        set_phase(a, status, "Failed",
                  "it began before the cluster was restored, and does not run again: delete it");
    } else if (!volume) {
        set_phase(a, status, "Pending",
                  claim ? "waiting until the claim is bound, which may take a pod that uses it"
                        : "waiting for the PersistentVolumeClaim of this name");
    } else if (!node.n) {
        set_phase(a, status, "Failed", "the claim's volume is not a local one");
    } else if (!str_eq(json_path_str(result, "request"), json_path_str(restore, "metadata.uid"))) {
        set_phase(a, status, "Pending",
                  arena_printf(a, "waiting for node " STR_FMT " to restore it", STR_ARG(node)));
        return true;
    } else {
        set_phase(a, status,
                  volume_backup_has_phase(result, "Succeeded") ? "Succeeded"
                  : volume_backup_has_phase(result, "Pending") ? "Pending"
                                                               : "Failed",
                  json_path_cstr(result, "message"));
        if (time_text_ms(json_path_str(result, "time"), 0))
            json_set_str(a, status, "time", json_path_str(result, "time"));
        return true;
    }
    return false;
}

static struct json *find(struct volume_pass *x, struct cache *cache, const char *ns,
                         const char *name)
{
    const struct object *o = cache_get(cache, ns, name);
    return o ? object_json(o, x->a) : NULL;
}

int volume_restores_reconcile(struct volume_pass *x, const char *ns, const char *name)
{
    struct json *restore = find(x, x->v->restores, ns, name);
    const struct json *claim = find(x, x->v->claims, ns, name);
    const struct json *volume = claim ? volume_pass_volume_of(x, claim) : NULL;
    if (volume && volume_check_reconcile(x, claim, volume))
        return 0;
    const struct json *before = json_get(restore, "status");
    struct json *status = json_new(x->a, JSON_OBJECT);
    const char *path =
        client_path(x->a, "machine.keelson.dev", "v1alpha1", ns, "volumerestores", name, "status");
    const bool active = restore && !volume_backup_has_phase(before, "Succeeded");
    const bool due = active && describe(x, restore, claim, volume, status);
    if (x->a->failed)
        return -E_NOMEM;
    if (restore)
        plan_report_failures(x->plan, restore, "backup-controller");
    set_hold(x, claim, active);
    plan_barrier(x->plan);
    if (active && (!before || !json_equal(status, before))) {
        json_set(x->a, restore, "status", status);
        plan_update(x->plan, path, restore, x->v->restores);
    } else if (volume) {
        volume_pass_request(x, volume, VOLUME_JOB_RESTORE,
                            due ? json_path_str(restore, "metadata.uid") : STR(""));
    }
    return 0;
}
