/* SchedulingGates: a pod with gates is not looked at. Source: KEP-3521. */
#include "controlplane/scheduler/plugins/plugins.h"

static bool enqueue(const struct json *pod)
{
    return json_count(json_path(pod, "spec.schedulingGates")) == 0;
}

const struct sched_plugin sched_gates = {
    .name = "SchedulingGates",
    .changes = SCHED_POD_CHANGED,
    .enqueue = enqueue,
};
