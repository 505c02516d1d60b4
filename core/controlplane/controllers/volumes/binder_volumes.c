/*
 * Phases of volumes, and what becomes of one whose claim is gone. See binder.h.
 *
 *   Available --claim--> Bound --claim gone--> Released --policy Delete--> its provisioner deletes it
 *                                                 |
 *                                                 +--Retain--> stays as it is, with its data
 */
#include "controlplane/controllers/volumes/binder.h"

enum { CATCH_UP_MS = 500 };

static void write_status(struct binder *b, struct plan *p, struct json *volume, const char *phase,
                         const char *message)
{
    struct arena *a = plan_arena(p);
    struct json *status = json_object_at(a, volume, "status");
    char *path = ctl_object_path(a, NULL, "v1", "persistentvolumes", volume, "status");
    if (str_is(json_path_str(status, "phase"), phase) || !path)
        return;
    json_set_cstr(a, status, "phase", phase);
    json_remove(status, "message");
    if (message[0])
        json_set_cstr(a, status, "message", message);
    plan_update(p, path, volume, b->volumes);
}

static void fail(struct binder *b, struct plan *p, struct json *volume, const char *reason, const char *message)
{
    if (!message)
        return; /* out of memory: the arena tells */
    binder_tell(b, p, volume, "Warning", reason, message);
    write_status(b, p, volume, "Failed", message);
}

/* The provisioner or CSI driver of a volume deletes it, when it sees it Released. */
static void reclaim(struct binder *b, struct plan *p, struct json *volume)
{
    const char *policy = json_path_cstr(volume, "spec.persistentVolumeReclaimPolicy");
    struct str by = storage_annotation(volume, STORAGE_PROVISIONED_BY);
    if (str_is(json_path_str(volume, "status.phase"), "Failed"))
        return;
    if (cstr_eq(policy, "Recycle")) {
        fail(b, p, volume, "VolumeFailedRecycle",
             "the Recycle policy is not supported: delete the volume's data and its claimRef manually, or use "
             "persistentVolumeReclaimPolicy Retain");
        return;
    }
    bool has_deleter = by.n ? !str_starts(by, STR("kubernetes.io/")) : json_path(volume, "spec.csi") != NULL;
    if (cstr_eq(policy, "Delete") && !has_deleter && str_is(json_path_str(volume, "status.phase"), "Released"))
        fail(b, p, volume, "VolumeFailedDelete",
             arena_printf(plan_arena(p),
                          "error getting deleter volume plugin for volume \"%s\": no deletable volume plugin matched",
                          json_path_cstr(volume, "metadata.name")));
    else
        write_status(b, p, volume, "Released", "");
}

/* Its claim went to another volume: it is free again, or for a reservation by name as before. */
static void unbind(struct binder *b, struct plan *p, struct json *volume)
{
    struct json *annotations = json_path(volume, "metadata.annotations");
    char *path = ctl_object_path(plan_arena(p), NULL, "v1", "persistentvolumes", volume, NULL);
    if (storage_annotation(volume, STORAGE_BOUND_BY_CONTROLLER).n) {
        json_remove(json_get(volume, "spec"), "claimRef");
        json_remove(annotations, STORAGE_BOUND_BY_CONTROLLER);
    } else {
        json_remove(json_path(volume, "spec.claimRef"), "uid");
    }
    if (path)
        plan_update(p, path, volume, b->volumes);
}

/* The cache of claims must have reached this revision before a claim counts as gone, because that may delete its
 * data. A reference without a usable version (written by hand, or in another cluster) is no newer than its volume. */
static int64_t revision_needed(const struct json *volume)
{
    const char *phase = json_path_cstr(volume, "status.phase");
    int64_t claim = 0, own = 0;
    if (str_to_i64(json_path_str(volume, "metadata.resourceVersion"), &own) < 0)
        return 0;
    if (str_to_i64(json_path_str(volume, "spec.claimRef.resourceVersion"), &claim) == 0 && claim <= own)
        return claim;
    return cstr_eq(phase, "Pending") || cstr_eq(phase, "Available") ? own : 0;
}

static void report_mode_mismatch(struct binder *b, struct plan *p, const struct json *volume, const struct json *claim)
{
    const char *message = arena_printf(
        plan_arena(p), "Cannot bind PersistentVolume to requested PersistentVolumeClaim \"%s\" due to incompatible volumeMode.",
        json_path_cstr(claim, "metadata.name"));
    const char *to_claim = arena_printf(
        plan_arena(p), "Cannot bind PersistentVolume \"%s\" to requested PersistentVolumeClaim due to incompatible volumeMode.",
        json_path_cstr(volume, "metadata.name"));
    if (!message || !to_claim)
        return;
    binder_tell(b, p, volume, "Warning", "VolumeMismatch", message);
    binder_tell(b, p, claim, "Warning", "VolumeMismatch", to_claim);
}

void binder_volume(struct binder *b, struct plan *p, struct json *volume)
{
    struct arena *a = plan_arena(p);
    const struct json *ref = json_path(volume, "spec.claimRef");
    if (json_absent(ref) || !json_path_str(ref, "uid").n) {
        write_status(b, p, volume, "Available", "");
        return;
    }
    struct object *o = cache_get(b->claims, json_path_cstr(ref, "namespace"), json_path_cstr(ref, "name"));
    const struct json *claim = o && str_is(json_path_str(ref, "uid"), o->uid) ? object_json(o, a) : NULL;
    if (!claim && cache_revision(b->claims) < revision_needed(volume)) {
        plan_requeue(p, CATCH_UP_MS);
        return;
    }
    struct str bound = json_path_str(claim, "spec.volumeName");
    if (!claim)
        reclaim(b, p, volume);
    else if (str_eq(bound, json_path_str(volume, "metadata.name")))
        write_status(b, p, volume, "Bound", "");
    else if (bound.n && storage_annotation(volume, STORAGE_PROVISIONED_BY).n &&
             str_is(json_path_str(volume, "spec.persistentVolumeReclaimPolicy"), "Delete"))
        reclaim(b, p, volume); /* made for a claim that found another one meanwhile */
    else if (bound.n)
        unbind(b, p, volume);
    else if (!storage_same_mode(volume, claim))
        report_mode_mismatch(b, p, volume, claim);
}
