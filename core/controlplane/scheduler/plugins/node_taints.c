/* TaintToleration. Source: kubernetes.io, "Taints and Tolerations". */
#include "lib/codec/taint.h"
#include "controlplane/scheduler/plugins/plugins.h"

const struct json *sched_untolerated(struct tolerations *tolerations, const struct sched_node *node)
{
    for (struct json *t = json_first(node->taints); t; t = t->next) {
        const char *effect = json_path_cstr(t, "effect");
        if ((cstr_eq(effect, "NoSchedule") || cstr_eq(effect, "NoExecute")) &&
            !tolerations_find(tolerations, t))
            return t;
    }
    return NULL;
}

static enum sched_verdict taint_filter(struct sched_part *p, const struct sched_node *node)
{
    if (!node->taints || !sched_untolerated(p->cycle->pod.class->tolerations, node))
        return SCHED_YES;
    sched_reason(p, "node(s) had untolerated taint(s)"); /* a pod's owner may not be allowed to read them */
    return SCHED_NEVER;
}

uint64_t sched_tolerations_basis(struct sched_part *p, struct buf *key)
{
    sched_basis_member(p, "spec.tolerations", key);
    return 0;
}

static enum sched_verdict taint_pre_score(struct sched_part *p, struct sched_node *const *nodes, size_t count)
{
    (void)p;
    for (size_t i = 0; i < count; i++)
        if (nodes[i]->taints)
            return SCHED_YES;
    return SCHED_SKIP; /* all would get the same score */
}

static int64_t taint_score(struct sched_part *p, const struct sched_node *node)
{
    int64_t intolerable = 0;
    for (struct json *t = json_first(node->taints); t; t = t->next)
        if (cstr_eq(json_path_cstr(t, "effect"), "PreferNoSchedule") &&
            !tolerations_find(p->cycle->pod.class->tolerations, t))
            intolerable++;
    return intolerable;
}

static void taint_normalise(struct sched_part *p, struct sched_node *const *nodes, int64_t *scores, size_t count)
{
    (void)p, (void)nodes;
    sched_normalise(scores, count, true);
}

static bool taint_helps(void *self, const struct sched_class *waiting, const struct sched_event *event)
{
    (void)self;
    return event->change != SCHED_NODE_CHANGED ||
           !sched_untolerated(waiting->tolerations, event->node);
}

const struct sched_plugin sched_taints = {
    .name = "TaintToleration",
    .local = true,
    .weight = 3,
    .changes = SCHED_NODE_CHANGED | SCHED_POD_CHANGED,
    .filter = taint_filter,
    .basis = sched_tolerations_basis,
    .pre_score = taint_pre_score,
    .score = taint_score,
    .normalise = taint_normalise,
    .helps = taint_helps,
};
