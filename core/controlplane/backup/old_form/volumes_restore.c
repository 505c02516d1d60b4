/*
 * One pass over a claim and the VolumeRestore of its name. See volumes.h.
 *
 *   hold the claim -> request the restore -> record the node's result -> release the claim
 *
 * The claim is released only after the status says Succeeded, or the VolumeRestore is deleted. So
 * no pod has written to the volume when a node repeats a restore.
 */
#include "controlplane/backup/old_form/volumes.h"
#include "kube/volume/storage.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

static void set_phase(struct arena *a, struct json *status, const char *phase, const char *message)
{
    char text[VOLUME_JOB_MESSAGE_BYTES];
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
    const struct json *result = volume_job_old_result(a, volume, VOLUME_JOB_OLD_RESTORE);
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

int old_volume_restores_reconcile(struct volume_pass *x, const char *ns, const char *name)
{
    struct json *restore = volume_pass_get(x, x->v->restores, ns, name);
    const struct json *claim = volume_pass_get(x, x->v->claims, ns, name);
    const struct json *volume = claim ? volume_pass_volume_of(x, claim) : NULL;
    if (volume && old_volume_check_reconcile(x, claim, volume))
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
    volume_pass_hold(x, claim, active);
    plan_barrier(x->plan);
    if (active && (!before || !json_equal(status, before))) {
        json_set(x->a, restore, "status", status);
        plan_update(x->plan, path, restore, x->v->restores);
    } else if (volume) {
        volume_pass_request(x, volume, VOLUME_JOB_OLD_RESTORE,
                            due ? json_path_str(restore, "metadata.uid") : STR(""));
    }
    return 0;
}
