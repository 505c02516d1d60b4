/* See data_disks.h. */
#include "kube/volume/data_disks.h"

#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"

const struct json *storage_disks_of_node(struct arena *a, const struct json *node)
{
    const struct str text = storage_annotation(node, DATA_DISKS_ANNOTATION);
    struct json *disks;
    return text.n && json_parse(a, text, NULL, &disks, NULL) == 0 && json_is(disks, JSON_OBJECT)
               ? disks
               : NULL;
}

static bool read_disk(const struct json *entry, struct storage_disk *ret_disk)
{
    const struct str path = json_path_str(entry, "path");
    const struct storage_disk disk = {data_disk_id_of_directory(path), path,
                                      json_path_i64(entry, "capacityBytes", 0)};
    if (!disk.id.n || disk.capacity_bytes <= 0)
        return false;
    *ret_disk = disk;
    return true;
}

bool storage_disk_by_name(const struct json *disks, struct str name, struct storage_disk *ret_disk)
{
    return read_disk(json_get_str(disks, name), ret_disk);
}

bool storage_disk_by_id(const struct json *disks, struct str id, struct storage_disk *ret_disk)
{
    for (const struct json *entry = json_first(disks); entry; entry = entry->next)
        if (str_eq(data_disk_id_of_directory(json_path_str(entry, "path")), id))
            return read_disk(entry, ret_disk);
    return false;
}

struct str storage_disk_name_of_class(const struct json *class)
{
    return json_path_str(class, "parameters." STORAGE_DISK_PARAMETER);
}

struct str storage_disk_id_of_volume(const struct json *volume)
{
    if (storage_is_replicated(volume))
        return STR("");
    return data_disk_id_of_volume(json_path_str(volume, "spec.local.path"));
}
