/*
 * Replicated volumes as the API shows them (docs/storage/replicated-volumes.md).
 *
 * Such a volume is a PersistentVolume of STORAGE_LOCAL with the annotation STORAGE_REPLICATED. Its
 * label STORAGE_LOCAL_NODE follows the primary, and its node affinity has the nodes with a current
 * copy. The ReplicatedVolume of the same name is its record
 * (kube/schema/replicated-volume-api.tsv). The controller writes the spec, status.phase and
 * status.message. The two nodes write the rest of the status (replica_record.h). Every write has a
 * resourceVersion.
 */
#ifndef STORAGE_REPLICATED_H
#define STORAGE_REPLICATED_H

#include "lib/codec/json.h"

#define REPLICATED_VOLUMES_PATH "/apis/machine.keelson.dev/v1alpha1/replicatedvolumes"

#define REPLICATED_CONTROLLER_USER "system:serviceaccount:kube-system:local-volumes-controller"

/* Of a StorageClass: "1" or "2". */
#define STORAGE_REPLICAS_PARAMETER "replicas"
/* On a PersistentVolume: "true". */
#define STORAGE_REPLICATED "machine.keelson.dev/replicated"
/* On a PersistentVolume: the copies, disk, port and deviceBytes of its record's spec, as JSON. */
#define STORAGE_PLACEMENT "machine.keelson.dev/placement"
/* Before a node's name: the key of a label of each record that has a copy there. A node may list
 * and watch the records with its label, and update their status. */
#define REPLICATED_NODE_LABEL_PREFIX "copy.machine.keelson.dev/"
/* On a Node: "true" while a record names it. Only then does the node watch the records. */
#define REPLICATED_NODE_HAS_COPIES "machine.keelson.dev/has-replicas"
/* On a Node, by its kubelet: its containerRuntimeVersion. Only then can it hold a copy. */
#define REPLICATED_NODE_SUPPORT "machine.keelson.dev/replication"

/* The Secret with a volume's REPLICA_KEY_BYTES, from which its nodes derive the connection secrets
 * and the encryption key. They may get it. Its name ends with the volume's. */
#define REPLICATED_SECRET_NAMESPACE "kube-system"
#define REPLICATED_SECRET_PREFIX    "replicated-volume-"
#define REPLICATED_SECRET_KEY       "key"

/* status.phase. Its message says why, and what the owner can do. */
#define REPLICATED_PROVISIONING "Provisioning"
#define REPLICATED_HEALTHY      "Healthy"  /* both copies are current and connected */
#define REPLICATED_DEGRADED     "Degraded" /* pods can use it, but one copy is not current */
#define REPLICATED_WAITING      "Waiting"  /* no copy can be the primary */
#define REPLICATED_DELETED      "Deleted"

bool storage_is_replicated(const struct json *volume);
bool storage_class_replicates(const struct json *class);

/* STORAGE_PLACEMENT as a tree in the arena. NULL: it has none, or a malformed one. */
struct json *storage_placement(struct arena *a, const struct json *volume);
/* What a new claim of that size takes of each disk that it is on. */
int64_t storage_class_bytes(const struct json *class, int64_t size_bytes);
/* allowedTopologies: whether a term matches the labels of a Node. */
bool storage_class_allows(const struct json *class, const struct json *labels);
bool storage_node_replicates(const struct json *node);

/* Where the primary has the volume's files, given its directory of volumes (STORAGE_LOCAL_PATH).
 * "" if the arena has failed. */
const char *replicated_path(struct arena *a, struct str name, struct str directory);

/* Of a device whose file system holds that many bytes of files. */
int64_t replicated_device_bytes(int64_t size_bytes);
/* What each of its copies takes of a disk, with DRBD's metadata. */
int64_t replicated_copy_bytes(int64_t device_bytes);

/* The node's entry of spec.copies, or of status.copies; NULL if there is none. */
const struct json *replicated_copy(const struct json *record, struct str node);
const struct json *replicated_report(const struct json *record, struct str node);
/* Whether its node has no files of the volume. A Missing copy may have some, which a promotion of
 * the other has given up: if that has failed, they are the only data. */
bool replicated_is_absent(const struct json *report);
/* What the copy of that node of spec.copies takes of its disk; 0 once it is kept or erased. */
int64_t replicated_taken_bytes(const struct json *record, struct str node);
/* The other node of spec.copies; empty if `node` is not one of them. */
struct str replicated_peer(const struct json *record, struct str node);
/* Whether `name`, as the node has stored it, is its peer in the spec, which may have been renamed.
 */
bool replicated_is_peer(const struct json *record, struct str node, struct str name);
/* Whether the record says that the node's copy has all acknowledged writes. */
bool replicated_is_current(const struct json *record, struct str node);
/* Whether one of its nodes keeps the data of the deleted volume. */
bool replicated_is_kept(const struct json *record);
/* Whether erasing the node's copy may lose data: the other one is not known to be current, or
 * both are, but the volume is not Healthy. */
bool replicated_is_last_copy(const struct json *record, struct str node);

#endif
