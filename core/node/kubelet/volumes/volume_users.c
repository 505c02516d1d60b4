/* See volume_users.h. */
#include "node/kubelet/volumes/volume_users.h"

#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/volumes.h"

static bool mounts(const struct pod *p, struct str path)
{
    for (size_t i = 0; i < volumes_count(p); i++) {
        const struct str root = str_of(volumes_at(p, i).claim_path);
        if (root.n && str_starts(path, root) && (path.n == root.n || path.p[root.n] == '/'))
            return true;
    }
    return false;
}

/* For a pod whose claims have not been looked up yet, as after a restart of this process. */
static bool names_claim(const struct pod *p, struct str namespace, struct str claim)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *pod = claim.n && str_is(namespace, p->namespace) ? pod_tree(p, &a) : NULL;
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next)
        if (str_eq(storage_claim_name(&a, pod, v), claim))
            return true;
    return a.failed;
}

struct volume_use volume_use_of(const struct node *n, struct arena *a, const struct json *volume)
{
    return (struct volume_use){str_of(disks_volume_path(n, a, volume)),
                               json_path_str(volume, "spec.claimRef.namespace"),
                               json_path_str(volume, "spec.claimRef.name")};
}

bool volume_is_used_by(const struct volume_use *use, const struct pod *p)
{
    return (p->state < POD_ENDED || pod_any_running(p)) &&
           (mounts(p, use->path) || names_claim(p, use->namespace, use->claim));
}
