/* NodeName: a pod with spec.nodeName runs only on that node. The API treats such a pod as bound, so
 * it is never queued. As upstream, that holds even in a profile that disables this plugin. */
#include "controlplane/scheduler/plugins/plugins.h"

static bool enqueue(const struct json *pod)
{
    return !json_path_str(pod, "spec.nodeName").n;
}

const struct sched_plugin sched_node_name = {.name = "NodeName", .enqueue = enqueue};
