/* Nodes that run another kubelet, such as upstream's. They have no NodeMachine and no local
 * volumes, and their kubelet has only upstream's endpoints. */
#ifndef CLIENT_FOREIGN_NODE_H
#define CLIENT_FOREIGN_NODE_H

#include "lib/codec/json.h"

/* False until its kubelet has reported a container runtime. */
static inline bool node_is_foreign(const struct json *node)
{
    const struct str runtime = json_path_str(node, "status.nodeInfo.containerRuntimeVersion");
    return str_find(runtime, STR("://")) > 0 && !str_starts(runtime, STR("keelson://"));
}

#endif
