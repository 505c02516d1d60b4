/* See reported.h. */
#include "node/kubelet/status/reported.h"

#include "kube/health/node.h"
#include "kube/health/workloads.h"
#include "lib/base/limits.h"
#include "lib/codec/condition.h"
#include "node/kubelet/admit.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/probes/probes.h"
#include "node/kubelet/static_pods.h"
#include "node/kubelet/status/register.h"
#include "node/kubelet/status/status_int.h"

/* A container stays ready across a restart of the kubelet, up to its probe's failureThreshold. */
static bool has_only_failed_probes(const struct pod *p)
{
    for (size_t i = 0; i < p->container_count; i++)
        if (probes_count(p->containers[i], PROBE_READINESS, PROBE_FAILED) &&
            !probes_count(p->containers[i], PROBE_READINESS, PROBE_PASSED))
            return true;
    return false;
}

static bool is_outdated(const struct pod *p)
{
    const struct object *o = p->source == POD_SOURCE_STATIC ? static_pods_mirror_of(p) : p->object;
    if (p->api_gone || p->is_probe || p->source == POD_SOURCE_CRI ||
        (p->status->hash && p->status->conditions[CONDITION_READY].value == CONDITION_TRUE &&
         !has_only_failed_probes(p)))
        return false;
    if (!o) /* the leader would take a static pod for removed */
        return static_pods_awaits_mirror(p);
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    return health_pod_is_ready(object_json(o, &a)) || a.failed;
}

static bool has_unreported_condition(struct node *n)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct object *o = cache_get(n->self, "", n->o.node_name);
    const struct json *node = o ? object_json(o, &a) : NULL;
    return (admit_check_all(n, NULL) < 0 && !condition_is_true(node, HEALTH_PODS_DO_NOT_FIT)) ||
           (admit_check_recovered(n, NULL) < 0 && !condition_is_true(node, HEALTH_PODS_FORBIDDEN));
}

int node_check_reported(struct node *n, struct err *err)
{
    struct map_iter it;
    void *value;
    if (!node_recovered(n) || !registration_reported_ready(n->registration) ||
        has_unreported_condition(n))
        return err_set(err, E_AGAIN,
                       "the node is not Ready: its kubelet has not reported its current status");
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        const struct pod *p = value;
        if (is_outdated(p))
            return err_set(err, E_AGAIN,
                           "the pod %s/%s is not ready, and its status is out of date",
                           p->namespace, p->name);
    }
    return 0;
}
