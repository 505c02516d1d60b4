/* The restore of a volume, or of a part of it. See volume_jobs.h. */
#include "kube/volume/storage.h"
#include "kube/volume/volume_backup.h"
#include "lib/base/limits.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/server/server.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/volume_jobs_int.h"
#include "node/kubelet/volumes/volume_keys.h"
#include "node/kubelet/volumes/volumes_int.h"

/* A running pod's claims may not have been looked up yet, as after a restart of this process. A pod
 * that waits for this restore, or for a lost directory, does not count. */
static bool uses(const struct pod *p, struct arena *a, const struct json *volume)
{
    if (p->state >= POD_ENDED && !pod_any_running(p))
        return false;
    for (size_t i = 0; i < p->volumes->count; i++) {
        const struct volume *v = &p->volumes->at[i];
        if (v->state != VOLUME_PENDING &&
            str_eq(str_of(v->path), json_path_str(volume, "spec.local.path")))
            return true;
    }
    if (!pod_any_running(p) ||
        !str_is(json_path_str(volume, "spec.claimRef.namespace"), p->namespace))
        return false;
    const struct json *pod = pod_tree(p, a);
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next)
        if (str_eq(storage_claim_name(a, pod, v), json_path_str(volume, "spec.claimRef.name")))
            return true;
    return a->failed;
}

static bool is_in_use(struct volume_job *j, const struct json *volume, struct err *why)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&j->node->pods, &it); map_iter_next(&j->node->pods, &it, NULL, &value);) {
        const struct pod *p = value;
        if (uses(p, &j->arena, volume))
            return err_set(why, E_BUSY,
                           "pod %s/%s is using the volume: delete it. Its replacement waits for "
                           "the restore",
                           p->namespace, p->name);
    }
    return server_is_importing(j->node->server, j->volumes[0]) &&
           err_set(why, E_BUSY, "an import into the volume is in progress");
}

static void finished(void *ctx, const struct operation_result *r)
{
    struct volume_job *j = ctx;
    j->operating = false;
    if (j->failure.code) {
        volume_job_fail(j, -j->failure.code, j->failure.text);
    } else if (r->rc < 0) {
        volume_job_fail(j, r->rc, r->message);
    } else {
        disks_made(j->node->disks, j->volumes[0]);
        volume_job_end(j, "Succeeded", json_path_cstr(j->arguments, "warning"));
    }
}

bool volume_job_is_canceled(struct volume_job *j)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *volume =
        object_json(cache_get(disks_volumes(j->node->disks), "", j->volumes[0]), &a);
    const struct str request =
        volume_backup_annotation(volume, VOLUME_JOB_REQUEST, STR(VOLUME_JOB_RESTORE));
    if (!json_path_str(j->arguments, "part").n && !json_get(j->arguments, "replace"))
        j->canceled |= !str_is(request, j->request);
    return j->canceled;
}

static void restored(void *ctx, const struct operation_result *r)
{
    struct volume_job *j = ctx;
    if (r->rc < 0)
        err_set(&j->failure, -r->rc, "the volume is unchanged: %s", r->message);
    else if (volume_job_is_canceled(j))
        err_set(&j->failure, E_GONE, "its VolumeRestore was deleted");
    else
        json_set_str(&j->arena, j->results[0], "time", json_path_str(r->body, "time"));
    json_set_str(&j->arena, j->arguments, "warning", json_path_str(r->body, "warning"));
    json_set_bool(&j->arena, j->arguments, "replace", !j->failure.code);
    if (r->rc == -E_BUSY || json_path_str(j->arguments, "part").n)
        finished(j, r);
    else
        volume_job_operate(j, OPERATION_FINISH_IMPORT, NULL, finished);
}

void volume_job_restore(struct volume_job *j)
{
    struct arena *a = &j->arena;
    const struct json *volume = volume_job_volume(j, j->volumes[0]);
    struct err why = {0};
    const enum runtime_encryption encryption = volume_keys_encryption(j->node, volume);
    if (!volume || (encryption && volume_keys_are_awaited(j->node->volume_keys))) {
        volume_job_fail(j, -E_BUSY, "");
        return;
    }
    if (is_in_use(j, volume, &why)) {
        volume_job_end(j, "Pending", why.text);
        return;
    }
    j->restoring = true;
    json_set_str(a, j->arguments, "path", json_path_str(volume, "spec.local.path"));
    json_set_i64(a, j->arguments, "sizeBytes", storage_volume_size(volume));
    json_set_bool(a, j->arguments, "make", !storage_annotation(volume, STORAGE_LOCAL_MADE).n);
    json_set_i64(a, j->arguments, "encryption", encryption);
    volume_job_operate(j, OPERATION_RESTIC, "restore", restored);
}
