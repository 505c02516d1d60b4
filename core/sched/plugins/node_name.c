/* NodeName: a pod that names its node runs there or nowhere. The API takes such a pod for bound, so
 * none is ever queued: that holds in every profile, also one that turns this plugin off, as it does
 * upstream. */
#include "sched/plugins/plugins.h"

static bool enqueue(const struct json *pod)
{
    return !json_path_str(pod, "spec.nodeName").n;
}

const struct sched_plugin sched_node_name = {.name = "NodeName", .enqueue = enqueue};
