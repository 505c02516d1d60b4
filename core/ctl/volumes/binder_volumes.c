/*
 * Phases of volumes, and what becomes of one whose claim is gone. See binder.h.
 *
 *   Available --claim--> Bound --claim gone--> Released --policy Delete--> its provisioner deletes it
 *                                                 |
 *                                                 +--Retain--> stays as it is, with its data
 */
#include "ctl/volumes/binder.h"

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

/* Volumes made by a provisioner are its to delete, when it sees them Released. */
static void reclaim(struct binder *b, struct plan *p, struct json *volume)
{
    const char *policy = json_path_cstr(volume, "spec.persistentVolumeReclaimPolicy");
    struct str by = storage_annotation(volume, STORAGE_PROVISIONED_BY);
    if (str_is(json_path_str(volume, "status.phase"), "Failed"))
        return;
    if (cstr_eq(policy, "Recycle")) {
        fail(b, p, volume, "VolumeFailedRecycle",
             "the Recycle policy is not supported: delete the volume's data and its claimRef manually, or use "
             "persistentVolumeReclaimPolicy Delete or Retain");
        return;
    }
    if (cstr_eq(policy, "Delete") && !by.n && str_is(json_path_str(volume, "status.phase"), "Released"))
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

void binder_volume(struct binder *b, struct plan *p, struct json *volume)
{
    struct arena *a = plan_arena(p);
    const struct json *ref = json_path(volume, "spec.claimRef");
    if (json_absent(ref) || !json_path_str(ref, "uid").n) {
        write_status(b, p, volume, "Available", "");
        return;
    }
    struct object *o = cache_get(b->claims, json_path_cstr(ref, "namespace"), json_path_cstr(ref, "name"));
    int64_t version = 0;
    if (str_to_i64(json_path_str(ref, "resourceVersion"), &version) == 0 && !o &&
        cache_revision(b->claims) < version) {
        plan_requeue(p, CATCH_UP_MS); /* the claim is newer than what we know */
        return;
    }
    const struct json *claim = o && str_is(json_path_str(ref, "uid"), o->uid) ? object_json(o, a) : NULL;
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
}
