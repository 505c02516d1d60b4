/* The pods that use a copy. */
#include <signal.h>

#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/replicas/replicas_int.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/volume_plugin.h"

struct stop {
    struct replica *replica;
    struct pod *pod;
};

static bool names_claim(const struct pod *p, const struct json *claim)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const bool is_near = str_is(json_path_str(claim, "namespace"), p->namespace);
    const struct json *pod = is_near ? pod_tree(p, &a) : NULL;
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next)
        if (str_eq(storage_claim_name(&a, pod, v), json_path_str(claim, "name")))
            return true;
    return a.failed;
}

/* After a restart of this process, a running pod's claims are looked up again. */
static bool uses(const struct pod *p, const struct replica *r, const struct json *object)
{
    bool is_unknown = false;
    if (p->state >= POD_ENDED && !pod_any_running(p))
        return false;
    for (const struct volume *v = p->volumes->at; v < p->volumes->at + p->volumes->count; v++) {
        if (v->persistent && cstr_eq(v->persistent, r->name) && (v->recalled || volume_is_ready(v)))
            return true;
        is_unknown |= v->recalled && !v->persistent && !volume_is_ready(v);
    }
    return is_unknown && object && names_claim(p, json_path(object, "spec.claim"));
}

static bool is_overdue(const struct pod *p, int64_t now_ms)
{
    return p->state == POD_STOPPING && pod_kill_at_ms(p) < now_ms;
}

static bool has_pods(const struct replica *r, const struct json *object, int64_t alive_at_ms)
{
    const struct map *pods = &r->all->node->pods;
    struct map_iter it;
    void *pod;
    if (r->device.primary)
        for (map_iter_init(pods, &it); map_iter_next(pods, &it, NULL, &pod);)
            if (uses(pod, r, object) && !is_overdue(pod, alive_at_ms))
                return true;
    return false;
}

bool replica_has_pods(const struct replica *r, const struct json *object)
{
    return has_pods(r, object, INT64_MIN);
}

bool replica_awaits_pods(const struct replica *r, const struct json *object)
{
    return has_pods(r, object, replica_now_ms(r));
}

/* Its processes cannot exit while their I/O is suspended, but they never run again. */
static void stopped(void *ctx, const struct runtime_result *result)
{
    struct stop *stop = ctx;
    if (result->rc == 0 || result->rc == -E_NOT_FOUND) {
        volumes_forget(stop->pod);
        replica_wake(stop->replica);
    }
    stop->replica->pods_stopping--;
    pod_wake(stop->pod);
    pod_unref(stop->pod);
    mem_free(stop);
}

void replica_stop_pods(struct replica *r, const struct json *object, const char *why)
{
    const struct node *n = r->all->node;
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        struct stop *stop = uses(p, r, object) ? mem_alloc(sizeof *stop) : NULL;
        if (!stop)
            continue;
        *stop = (struct stop){r, p};
        events_pod(p, NULL, "Warning", "Killing",
                   "Killing the pod, which uses the replicated volume %s: %s", r->name, why);
        pod_ref(p);
        r->pods_stopping++;
        n->runtime->ops->container_kill(n->runtime->self, p->uid, SIGKILL, 0, stopped, stop);
    }
}

void replica_wake_pods(const struct replica *r)
{
    const struct map *pods = &r->all->node->pods;
    struct map_iter it;
    void *value;
    for (map_iter_init(pods, &it); map_iter_next(pods, &it, NULL, &value);) {
        struct pod *p = value;
        for (size_t i = 0; i < p->volumes->count; i++)
            if (p->volumes->at[i].persistent && cstr_eq(p->volumes->at[i].persistent, r->name))
                volumes_changed(p);
    }
}
