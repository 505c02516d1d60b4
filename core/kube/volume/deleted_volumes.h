/*
 * Which local volumes are kept after their deletion, as the API shows it.
 *
 * The owner annotates a StorageClass with STORAGE_KEEP_DELETED, and the provisioner copies that to
 * the class's bound volumes. A node lists what it keeps in STORAGE_DELETED_VOLUMES on its Node:
 *
 *   {PATH: {"namespace", "claim", "storageClassName", "accessModes", "capacity", "deleted",
 *           "encrypted", "hasMetadata"}}
 *
 * PATH is where the volume lay (volume_path.h). All members may be missing. When a PersistentVolume
 * with that name and path exists again, the node gives it the data.
 */
#ifndef STORAGE_DELETED_VOLUMES_H
#define STORAGE_DELETED_VOLUMES_H

#include "lib/codec/json.h"

#define STORAGE_KEEP_DELETED    "machine.keelson.dev/keep-deleted"
#define STORAGE_DELETED_VOLUMES "machine.keelson.dev/deleted-volumes"

/* Of a StorageClass or a PersistentVolume. */
bool storage_keeps_deleted(const struct json *object);
/* A Node's annotation as a tree in the arena. NULL: it has none, or a malformed one. */
const struct json *storage_deleted_volumes(struct arena *a, const struct json *node);
/* The name of the node that has a local volume; "" for any other volume. */
const char *storage_node_of_volume(const struct json *volume);
/* Whether that Node, which may be NULL, lists the volume. */
bool storage_node_keeps(struct arena *a, const struct json *node, const struct json *volume);

#endif
