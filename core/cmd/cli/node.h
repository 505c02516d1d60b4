/* What several commands read from Node and NodeMachine objects. */
#ifndef CLI_NODE_H
#define CLI_NODE_H

#include "lib/codec/condition.h"
#include "lib/codec/json.h"

static inline const char *object_name(const struct json *object)
{
    return json_path_cstr(object, "metadata.name");
}

static inline bool node_is_ready(const struct json *node)
{
    return condition_is_true(node, "Ready");
}

static inline bool node_is_control_plane(const struct json *node)
{
    return json_get(json_path(node, "metadata.labels"), "node-role.kubernetes.io/control-plane");
}

/* The item of a list with this name, or NULL. */
static inline const struct json *list_find(const struct json *list, const char *name)
{
    for (const struct json *item = json_first(json_get(list, "items")); item; item = item->next)
        if (cstr_eq(object_name(item), name))
            return item;
    return NULL;
}

#endif
