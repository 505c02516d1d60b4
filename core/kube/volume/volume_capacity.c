/* See volume_capacity.h. */
#include "kube/volume/volume_capacity.h"

#include "kube/volume/storage.h"

const struct json *storage_capacities_of_node(struct arena *a, const struct json *node)
{
    const struct str text = storage_annotation(node, STORAGE_CAPACITY_ANNOTATION);
    struct json *capacities;
    if (!text.n || json_parse(a, text, NULL, &capacities, NULL) < 0)
        return NULL;
    const struct str runtime = json_path_str(capacities, STORAGE_CAPACITY_RUNTIME);
    return runtime.n &&
                   str_eq(runtime, json_path_str(node, "status.nodeInfo.containerRuntimeVersion"))
               ? capacities
               : NULL;
}

struct str storage_capacity_key(struct str disk_id)
{
    return disk_id.n ? disk_id : STR("system");
}

int64_t storage_capacity(const struct json *capacities, struct str disk_id, int64_t max_bytes)
{
    if (!capacities)
        return max_bytes;
    const int64_t bytes = json_i64(json_get_str(capacities, storage_capacity_key(disk_id)), 0);
    return bytes < 0 ? 0 : bytes < max_bytes ? bytes : max_bytes;
}
