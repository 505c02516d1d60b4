/* See deleted_volumes.h. */
#include "kube/volume/deleted_volumes.h"

#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_path.h"

bool storage_keeps_deleted(const struct json *object)
{
    return str_is(storage_annotation(object, STORAGE_KEEP_DELETED), "true");
}

const struct json *storage_deleted_volumes(struct arena *a, const struct json *node)
{
    const struct str text = storage_annotation(node, STORAGE_DELETED_VOLUMES);
    struct json *volumes;
    return text.n && json_parse(a, text, NULL, &volumes, NULL) == 0 && json_is(volumes, JSON_OBJECT)
               ? volumes
               : NULL;
}

const char *storage_node_of_volume(const struct json *volume)
{
    return json_cstr(json_get(json_path(volume, "metadata.labels"), STORAGE_LOCAL_NODE));
}

bool storage_node_keeps(struct arena *a, const struct json *node, const struct json *volume)
{
    const struct json *kept = storage_deleted_volumes(a, node);
    if (!storage_is_replicated(volume))
        return json_get(
            kept, storage_volume_path(a, volume, storage_annotation(node, STORAGE_LOCAL_PATH)));
    const char *end = arena_printf(a, "/%s", json_path_cstr(volume, "metadata.name"));
    for (const struct json *m = json_first(kept); m && end; m = m->next)
        if (json_path_bool(m, "replicated", false) && str_ends(m->key, str_of(end)))
            return true;
    return false;
}
