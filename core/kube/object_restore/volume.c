/* See volume.h. */
#include "kube/object_restore/volume.h"

#include "kube/volume/storage.h"

bool restore_volume_is_retained(const struct json *volume)
{
    return str_is(json_path_str(volume, "spec.persistentVolumeReclaimPolicy"), "Retain");
}

enum restore_volume_state restore_volume_state(const struct json *claim, const struct json *stored,
                                               const struct json *live)
{
    const struct json *ref = json_path(live, "spec.claimRef");
    const bool retained = restore_volume_is_retained(live ? live : stored);
    if (!live)
        return retained ? RESTORE_VOLUME_MISSING : RESTORE_VOLUME_GONE;
    if (!json_absent(json_path(live, "metadata.deletionTimestamp")))
        return retained ? RESTORE_VOLUME_DELETING : RESTORE_VOLUME_GONE;
    if (json_absent(ref))
        return RESTORE_VOLUME_RELEASED;
    if (storage_reserved_for(live, claim))
        return RESTORE_VOLUME_READY;
    if (!str_eq(json_path_str(ref, "name"), json_path_str(claim, "metadata.name")) ||
        !str_eq(json_path_str(ref, "namespace"), json_path_str(claim, "metadata.namespace")))
        return RESTORE_VOLUME_TAKEN;
    /* Its provisioner may be erasing it at this moment, unless the volume has none. */
    return retained || str_is(json_path_str(live, "status.phase"), "Failed")
               ? RESTORE_VOLUME_RELEASED
               : RESTORE_VOLUME_GONE;
}

struct json *restore_volume_reservation(struct arena *a, const struct json *claim,
                                        const struct json *live)
{
    struct json *patch = json_new(a, JSON_OBJECT), *ref = json_new(a, JSON_OBJECT);
    json_set_cstr(a, ref, "apiVersion", "v1");
    json_set_cstr(a, ref, "kind", "PersistentVolumeClaim");
    json_set_str(a, ref, "namespace", json_path_str(claim, "metadata.namespace"));
    json_set_str(a, ref, "name", json_path_str(claim, "metadata.name"));
    json_set(a, ref, "uid", json_new(a, JSON_NULL));
    json_set(a, ref, "resourceVersion", json_new(a, JSON_NULL));
    json_set_path(a, patch, "spec.claimRef", ref);
    json_set_path(a, patch, "metadata.resourceVersion",
                  json_new_str(a, json_path_str(live, "metadata.resourceVersion")));
    return patch;
}
