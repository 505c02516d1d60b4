/* NodeUnschedulable: filters out cordoned nodes, unless the pod tolerates the unschedulable taint.
 */
#include "controlplane/scheduler/plugins/plugins.h"
#include "lib/codec/taint.h"

static bool schedulable(const struct sched_class *class, const struct sched_node *node)
{
    static struct json effect = {
        .type = JSON_STRING, .key = STR("effect"), .string = STR("NoSchedule")};
    static struct json key = {.type = JSON_STRING,
                              .key = STR("key"),
                              .string = STR("node.kubernetes.io/unschedulable"),
                              .next = &effect};
    static const struct json taint = {.type = JSON_OBJECT,
                                      .list = {.first = &key, .last = &effect, .count = 2}};
    return !node->unschedulable ||
           taint_tolerated(json_path(class->tree, "spec.tolerations"), &taint);
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    if (schedulable(p->cycle->pod.class, node))
        return SCHED_YES;
    sched_reason(p, "node(s) were unschedulable");
    return SCHED_NEVER;
}

static bool helps(void *self, const struct sched_class *waiting, const struct sched_event *event)
{
    (void)self;
    return event->change != SCHED_NODE_CHANGED || schedulable(waiting, event->node);
}

const struct sched_plugin sched_unschedulable = {
    .name = "NodeUnschedulable",
    .local = true,
    .changes = SCHED_NODE_CHANGED | SCHED_POD_CHANGED,
    .filter = filter,
    .basis = sched_tolerations_basis,
    .helps = helps,
};
