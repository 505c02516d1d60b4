/*
 * Names and rules of CSI attachments that the attach/detach controller, the API server and the
 * kubelet share. Names are upstream's, because sidecars and drivers compute them too.
 *
 * The kubelet lists a volume in its Node's status.volumesInUse before it mounts it, and mounts only
 * what status.volumesAttached lists. The controller removes a volume from volumesAttached before it
 * deletes the VolumeAttachment.
 */
#ifndef STORAGE_ATTACHMENT_H
#define STORAGE_ATTACHMENT_H

#include "lib/codec/json.h"

/* Annotation of a Node whose kubelet leaves attaching to the controller. */
#define ATTACHMENT_MANAGED_NODE   "volumes.kubernetes.io/controller-managed-attach-detach"
#define ATTACHMENT_OUT_OF_SERVICE "node.kubernetes.io/out-of-service"
#define ATTACHMENT_VOLUME_PREFIX  "kubernetes.io/csi/"

/* Annotations of the controller's VolumeAttachments: attachment_volume_name, and "true" if no other
 * node may have the volume. The API server enforces the latter. */
#define ATTACHMENT_VOLUME    "machine.keelson.dev/volume"
#define ATTACHMENT_EXCLUSIVE "machine.keelson.dev/exclusive"
/* The namespace of the claim, against whose share of the store the attachment counts. */
#define ATTACHMENT_NAMESPACE "machine.keelson.dev/claim-namespace"

/* "kubernetes.io/csi/DRIVER^HANDLE", as a Node's status lists it. NULL: out of memory. */
const char *attachment_volume_name(struct arena *a, struct str driver, struct str handle);
/* "csi-SHA256", the name of the VolumeAttachment. NULL: out of memory. */
const char *attachment_name(struct arena *a, struct str driver, struct str handle, struct str node);

/* driver: the CSIDriver, or NULL if there is none. */
bool attachment_required(const struct json *driver);
/* Whether a PersistentVolume's access modes limit it to one node. */
bool attachment_exclusive(const struct json *volume);

bool attachment_node_ready(const struct json *node);
bool attachment_node_out_of_service(const struct json *node);
/* Whether status.volumesAttached, or status.volumesInUse, has the volume. */
bool attachment_node_lists(const struct json *node, struct str volume_name);
bool attachment_node_uses(const struct json *node, struct str volume_name);
/* How long to collect changes to those lists, on a node with that many volumes. A write costs in
 * proportion to the lists' length, so longer lists are written less often. */
int64_t attachment_list_delay_ms(size_t volume_count);

#endif
