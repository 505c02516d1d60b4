/* See volume_copy.h. */
#include "kube/volume/volume_copy.h"

#include "kube/volume/storage.h"

int storage_copy_options(const struct json *volume, struct storage_copy_options *ret_options,
                         struct err *err)
{
    const struct str mode = storage_annotation(volume, STORAGE_COPY_MODE);
    const struct str pause = storage_annotation(volume, STORAGE_MAX_PAUSE_SECONDS);
    struct storage_copy_options o = {.live = str_is(mode, "live")};
    if (mode.n && !o.live && !str_is(mode, "consistent"))
        return err_set(err, E_INVALID,
                       "the annotation " STORAGE_COPY_MODE " must be consistent or live");
    if (pause.n && (str_to_i64(pause, &o.max_pause_s) < 0 || o.max_pause_s < 1 ||
                    o.max_pause_s > STORAGE_LONGEST_PAUSE_S))
        return err_set(err, E_INVALID,
                       "the annotation " STORAGE_MAX_PAUSE_SECONDS " must be a number from 1 to %d",
                       STORAGE_LONGEST_PAUSE_S);
    *ret_options = o;
    return 0;
}

const char *storage_clone_source(const struct json *claim)
{
    const struct json *source = json_path(claim, "spec.dataSource");
    return str_is(json_path_str(source, "kind"), "PersistentVolumeClaim") &&
                   !json_path_str(source, "apiGroup").n
               ? json_path_cstr(source, "name")
               : "";
}

bool storage_is_local_clone(const struct json *claim, const struct json *class)
{
    return storage_clone_source(claim)[0] &&
           str_is(json_path_str(class, "provisioner"), STORAGE_LOCAL);
}
