/* NodeDeclaredFeatures: filters out nodes whose kubelet lacks a feature that the pod uses. Source:
 * KEP-5328. */
#include "controlplane/scheduler/plugins/plugins.h"

static bool restarts_all(const struct json *containers)
{
    for (const struct json *c = json_first(containers); c; c = c->next)
        for (const struct json *r = json_first(json_get(c, "restartPolicyRules")); r; r = r->next)
            if (str_is(json_path_str(r, "action"), "RestartAllContainers"))
                return true;
    return false;
}

static enum sched_verdict pre_filter(struct sched_part *p)
{
    const struct json *spec = json_get(p->cycle->pod.class->tree, "spec");
    return restarts_all(json_get(spec, "containers")) ||
                   restarts_all(json_get(spec, "initContainers"))
               ? SCHED_YES
               : SCHED_SKIP;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    if (node->features & SCHED_RESTART_ALL_CONTAINERS)
        return SCHED_YES;
    sched_reason(p, "node(s) didn't match Pod's required features");
    return SCHED_NEVER;
}

static uint64_t basis(struct sched_part *p, struct buf *key)
{
    (void)p;
    buf_puts(key, "RestartAllContainers");
    return 0;
}

const struct sched_plugin sched_declared_features = {
    .name = "NodeDeclaredFeatures",
    .local = true,
    .changes = SCHED_NODE_CHANGED,
    .pre_filter = pre_filter,
    .filter = filter,
    .basis = basis,
};
