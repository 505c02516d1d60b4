/* See directory_size.h. */
#include "node/kubelet/volumes/directory_size.h"

#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/volumes/volume_plugin.h"

enum { INTERVAL_MS = 10 * 60 * 1000, PAUSE_PER_WALK_MS = 100 };

static void measured(void *ctx, const struct runtime_result *r, const struct runtime_usage *u)
{
    struct volume *v = ctx;
    const int64_t now_ms = loop_now_ms(v->pod->node->loop);
    v->size.known = r->rc == 0 && u && u->inodes >= 0; /* otherwise the walk did not finish */
    v->size.bytes = v->size.known ? u->fs_bytes : 0;
    v->size.due_ms = now_ms + INTERVAL_MS + (now_ms - v->size.began_ms) * PAUSE_PER_WALK_MS;
    pod_unref(v->pod);
}

int64_t volume_directory_size(struct pod *p, const char *name)
{
    for (size_t i = 0; p && i < p->volumes->count; i++) {
        struct volume *v = &p->volumes->at[i];
        const struct runtime *rt = p->node->runtime;
        const int64_t now_ms = loop_now_ms(p->node->loop);
        if (!cstr_eq(v->name, name) || !v->path || v->plugin)
            continue;
        if (now_ms >= v->size.due_ms) {
            v->size.began_ms = now_ms;
            v->size.due_ms = INT64_MAX;
            pod_ref(p);
            rt->ops->usage(rt->self, v->path, measured, v);
        }
        return v->size.known ? v->size.bytes : -1;
    }
    return -1;
}
