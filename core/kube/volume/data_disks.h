/* Data disks as the scheduler, the provisioner and the kubelet see them. See lib/port/data_disk.h.
 */
#ifndef STORAGE_DATA_DISKS_H
#define STORAGE_DATA_DISKS_H

#include "lib/codec/json.h"
#include "lib/port/data_disk.h"

/* The parameter of a StorageClass that names a data disk, and the label of its volumes. */
#define STORAGE_DISK_PARAMETER "disk"
#define STORAGE_DISK_LABEL     "machine.keelson.dev/data-disk"

struct storage_disk {
    struct str id, path;
    int64_t capacity_bytes;
};

/* A Node's annotation as a tree in the arena. NULL: it has none, or a malformed one. */
const struct json *storage_disks_of_node(struct arena *a, const struct json *node);
/* False: the node has no such disk, or it is not ready. */
bool storage_disk_by_name(const struct json *disks, struct str name, struct storage_disk *ret_disk);
bool storage_disk_by_id(const struct json *disks, struct str id, struct storage_disk *ret_disk);

/* Both are empty for the system disk. The disks of a replicated volume are in its record. */
struct str storage_disk_name_of_class(const struct json *class);
struct str storage_disk_id_of_volume(const struct json *volume);

#endif
