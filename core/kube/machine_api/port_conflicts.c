/* See port_conflicts.h. */
#include "kube/machine_api/port_conflicts.h"

#include "lib/base/limits.h"

void port_conflicts_put(struct arena *a, struct json *patch, const struct json *node,
                        struct json *conflicts)
{
    struct json *annotations =
        json_object_at(a, json_object_at(a, patch, "metadata"), "annotations");
    CLEANUP_BUF struct buf text = {.max_bytes = LIMIT_BODY_BYTES};
    if (!json_count(conflicts)) {
        json_set(a, annotations, NODE_PORT_CONFLICTS, json_new(a, JSON_NULL));
        return;
    }
    json_set_str(a, conflicts, "release", json_path_str(node, "status.nodeInfo.osImage"));
    json_write(&text, conflicts);
    a->failed |= text.failed;
    json_set_str(a, annotations, NODE_PORT_CONFLICTS, buf_str(&text));
}

const struct json *port_conflicts_get(struct arena *a, const struct json *node)
{
    const struct str text =
        json_str(json_get(json_path(node, "metadata.annotations"), NODE_PORT_CONFLICTS));
    struct json *conflicts;
    if (!text.n || json_parse(a, text, NULL, &conflicts, NULL) < 0)
        return NULL;
    return str_eq(json_path_str(conflicts, "release"),
                  json_path_str(node, "status.nodeInfo.osImage"))
               ? conflicts
               : NULL;
}
