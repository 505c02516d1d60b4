/* See volume_restore.h. */
#include "kube/object_restore/volume_restore.h"

#include "kube/volume/volume_backup.h"
#include "lib/base/limits.h"
#include "lib/net/url.h"

const char *restore_path(struct arena *a, const char *prefix, const char *name, const char *suffix)
{
    CLEANUP_BUF struct buf encoded = {0};
    buf_init(&encoded, LIMIT_BODY_BYTES);
    url_encode(&encoded, str_of(name));
    if (!prefix || encoded.failed)
        return NULL;
    return arena_printf(a, "%s%s%s", prefix, buf_cstr(&encoded), suffix);
}

const char *volume_restore_path(struct arena *a, const char *ns, const char *claim)
{
    const char *path = restore_path(a, "/apis/" VOLUME_RESTORE_API_VERSION "/namespaces/", ns,
                                    claim ? "/volumerestores/" : "/volumerestores");
    return claim ? restore_path(a, path, claim, "") : path;
}

int volume_restore_conflict(const char *ns, const char *claim, struct err *err)
{
    return err_set(err, E_EXISTS,
                   "another restore of %s has not finished: kubectl delete volumerestore %s "
                   "--namespace %s cancels it",
                   claim, claim, ns);
}

int volume_restore_create(const struct volume_restore_api *api, const char *ns, const char *claim,
                          const struct json *spec, const struct json *annotations, struct err *err)
{
    struct arena *a = api->arena;
    struct json *old = NULL, *restore = json_new(a, JSON_OBJECT);
    const char *path = volume_restore_path(a, ns, claim);
    int rc = api->send(api->ctx, "GET", path, NULL, &old, err);
    if (rc == 0 && !volume_backup_has_phase(json_get(old, "status"), "Succeeded"))
        return json_equal(json_get(old, "spec"), spec) ? 0
                                                       : volume_restore_conflict(ns, claim, err);
    if (rc == 0)
        rc = api->send(api->ctx, "DELETE", path, NULL, NULL, err);
    if (rc < 0 && rc != -E_NOT_FOUND)
        return rc;
    json_set_cstr(a, restore, "apiVersion", VOLUME_RESTORE_API_VERSION);
    json_set_cstr(a, restore, "kind", "VolumeRestore");
    json_set_cstr(a, json_object_at(a, restore, "metadata"), "name", claim);
    if (annotations)
        json_set_path(a, restore, "metadata.annotations", json_clone(a, annotations));
    json_set(a, restore, "spec", json_clone(a, spec));
    return api->send(api->ctx, "POST", volume_restore_path(a, ns, NULL), restore, NULL, err);
}
