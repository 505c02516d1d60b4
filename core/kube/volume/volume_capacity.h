/*
 * How many bytes all local volumes of a disk may have together, as its kubelet has measured. It
 * publishes that as an annotation of the Node, for the scheduler and the provisioner:
 *
 *   {"runtime": "keelson://VERSION", "system": BYTES, DATA-DISK-ID: BYTES}
 *
 * Releases up to 0.2.0 neither write nor remove it, so it counts only while "runtime" equals the
 * Node's containerRuntimeVersion.
 */
#ifndef STORAGE_VOLUME_CAPACITY_H
#define STORAGE_VOLUME_CAPACITY_H

#include "lib/codec/json.h"

#define STORAGE_CAPACITY_ANNOTATION "machine.keelson.dev/volume-capacity"
#define STORAGE_CAPACITY_RUNTIME    "runtime"

/* The annotation as a tree in the arena. NULL: there is none that counts. */
const struct json *storage_capacities_of_node(struct arena *a, const struct json *node);
/* The member for a data disk, or with an empty ID for the system disk. */
struct str storage_capacity_key(struct str disk_id);
/* At most max_bytes, which is also the result without capacities. 0 until the disk is measured. */
int64_t storage_capacity(const struct json *capacities, struct str disk_id, int64_t max_bytes);

#endif
