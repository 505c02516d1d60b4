/* See volume_path.h. */
#include "kube/volume/volume_path.h"

#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"

#define DIRECTORY_NAME "/volumes/" /* in a data directory; that of a data disk has another name */

const char *storage_volume_path(struct arena *a, const struct json *volume, struct str directory)
{
    const char *path = json_path_cstr(volume, "spec.local.path"), *slash = strrchr(path, '/');
    if (directory.n && storage_is_replicated(volume))
        return replicated_path(a, json_path_str(volume, "metadata.name"), directory);
    if (!directory.n || !slash || !str_is(json_path_str(volume, "metadata.name"), slash + 1) ||
        !str_ends(str_make(path, (size_t)(slash + 1 - path)), STR(DIRECTORY_NAME)) ||
        !str_is(storage_annotation(volume, STORAGE_PROVISIONED_BY), STORAGE_LOCAL))
        return path;
    const char *here = arena_printf(a, STR_FMT "%s", STR_ARG(directory), slash);
    return here ? here : "";
}
