/*
 * DefaultStorageClass: a claim that names no class gets the default one
 * (plugin/pkg/admission/storage/storageclass/setdefault).
 */
#include "controlplane/api/admission/default_class.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"

int admit_default_storage_class(struct write *w)
{
    if (!w->is_create || w->subresource[0] || schema_resource_group(w->resource)[0] ||
        !cstr_eq(schema_resource_plural(w->resource), "persistentvolumeclaims"))
        return 0;
    if (!json_absent(json_path(w->object, "spec.storageClassName")) ||
        json_get(json_path(w->object, "metadata.annotations"),
                 "volume.beta.kubernetes.io/storage-class"))
        return 0;
    const struct json *class = default_storage_class(w->api, w->a);
    if (class)
        json_set_str(w->a, json_object_at(w->a, w->object, "spec"), "storageClassName",
                     json_path_str(class, "metadata.name"));
    return w->a->failed ? fail_memory(w->r) : 0;
}
