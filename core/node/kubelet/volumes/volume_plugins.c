/* Dispatch to the plugins of volumes that are mounted on the node. See volumes_int.h. */
#include "node/kubelet/context.h"
#include "node/kubelet/csi/csi.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/volumes/nfs.h"
#include "node/kubelet/volumes/volumes_int.h"

static const struct volume_plugin *const plugins[] = {
    &csi_volume_plugin,
    &nfs_plugin,
    NULL,
};

const struct volume_plugin *volume_plugin_find(const struct json *holder)
{
    for (size_t i = 0; plugins[i]; i++)
        if (!json_absent(json_get(holder, plugins[i]->kind)))
            return plugins[i];
    return NULL;
}

void volume_plugin_set_up(struct step *s, struct volume *v, const struct json *holder,
                          const struct json *persistent, const struct json *claim)
{
    v->plugin = volume_plugin_find(holder);
    const struct json *source = json_get(holder, v->plugin->kind);
    v->read_only |= json_path_bool(source, "readOnly", false);
    v->plugin->set_up(s, v, source, persistent, claim);
}

bool volumes_has_path(const struct json *volume)
{
    return volumes_is_claim(volume) || volume_plugin_find(volume);
}

bool volumes_tear_down(struct step *s)
{
    struct pod_volumes *all = s->pod->volumes;
    bool done = true;
    if (all->torn_down)
        return true;
    /* The containers of an orphan, or of a pod that was rejected, end only with its sandbox. */
    if ((!s->spec || pod_any_running(s->pod)) && sandbox_is_running(s->pod))
        return false;
    for (size_t i = 0; i < all->count; i++)
        if (all->at[i].plugin && volume_is_busy(&all->at[i]))
            return false; /* the end of the call wakes the pod */
    for (size_t i = 0; plugins[i]; i++)
        done &= plugins[i]->tear_down(s);
    all->torn_down = done;
    return done;
}

bool volumes_any_mounted(const struct pod *p)
{
    for (size_t i = 0; i < p->volumes->count && !p->volumes->torn_down; i++)
        if (p->volumes->at[i].plugin || replicas_has(p->node, p->volumes->at[i].persistent))
            return true;
    return false;
}

bool volumes_unmounted(const struct node *n)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        const struct pod *p = value;
        if (p->state == POD_ENDED && !p->volumes->torn_down)
            return false;
    }
    for (size_t i = 0; plugins[i]; i++)
        if (plugins[i]->has_node_mounts && plugins[i]->has_node_mounts(n))
            return false;
    return !replicas_any_idle(n);
}
