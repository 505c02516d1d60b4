/* The check whether a volume of a restored cluster still has its directory. See volume_jobs.h. */
#include "kube/volume/storage.h"
#include "node/kubelet/context.h"
#include "node/kubelet/volumes/volume_jobs_int.h"
#include "node/kubelet/volumes/volume_keys.h"

/* Behind any other error, such as an absent data disk, the data may still exist. */
static void opened(void *ctx, const struct runtime_result *r)
{
    struct volume_job *j = ctx;
    if (r->rc < 0 && r->rc != -E_NOT_FOUND) {
        volume_job_fail(j, r->rc, r->message);
        return;
    }
    json_set_bool(&j->arena, j->results[0], "missing", r->rc < 0);
    volume_job_end(j, "Succeeded", "");
}

void volume_job_check(struct volume_job *j)
{
    struct runtime *rt = j->node->runtime;
    const struct json *volume = volume_job_volume(j, j->volumes[0]);
    if (!volume || volume_keys_are_awaited(j->node->volume_keys)) {
        volume_job_fail(j, -E_BUSY, "");
        return;
    }
    const struct runtime_volume v = {.pod_uid = "",
                                     .name = j->volumes[0],
                                     .kind = RUNTIME_VOLUME_PATH,
                                     .fs_group = -1,
                                     .size_limit_bytes = storage_volume_size(volume),
                                     .path = json_path_cstr(volume, "spec.local.path")};
    rt->ops->volume_set(rt->self, &v, opened, j);
}
