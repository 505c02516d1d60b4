/*
 * This node's copies of replicated volumes (docs/internals/replication.md). For each record that
 * names the node, it observes the device, asks the arbiter (kube/volume/replica_arbiter.h), and
 * performs the decision. A node without a copy has no watch and no timer.
 *
 * `volume` is the name of a PersistentVolume, and of its record.
 */
#ifndef NODE_REPLICAS_REPLICAS_H
#define NODE_REPLICAS_REPLICAS_H

#include "lib/base/buf.h"
#include "node/kubelet/types.h"

struct replicas;

/* n->self outlives the result. */
int replicas_new(struct node *n, struct replicas **ret_replicas) MUST_CHECK;
void replicas_free(struct replicas *m);      /* accepts NULL */
void replicas_connected(struct replicas *m); /* the runtime has started */

/* 0 if the volume is mounted here, and may be used. Otherwise -E_UNAVAILABLE with the reason; the
 * pods that wait for it are woken when that changes. */
int replicas_check_usable(const struct node *n, const char *volume, struct err *err) MUST_CHECK;
/* Whether both nodes report that they have no copy, as after a restore on other machines. */
bool replicas_are_lost(const struct node *n, const char *volume);
/* Whether a pod's volume is one of this node's copies. volume may be NULL. */
bool replicas_has(const struct node *n, const char *volume);
/* NULL: no record of that name has a copy here. */
const struct json *replicas_record(const struct node *n, struct arena *a, const char *volume);

/* Before a restore or an import: has the device grown, so that the new data fits beside the
 * present. Call it until it returns true, which it also does if the device cannot grow. */
bool replicas_make_room(struct node *n, const char *volume);

/* The directory of volumes that has the copy; that of the system disk if it is unknown. */
const char *replicas_directory(const struct node *n, const char *volume);
/* The name of the volume whose copy has that clean path, or lies around it; or NULL. */
const char *replicas_owner_of(const struct node *n, struct arena *a, const char *path);
/* Whether it is certain that neither a record nor a device of this node has that name. */
bool replicas_disown(const struct node *n, const char *volume);
/* The Node's data disks (kube/volume/data_disks.h), and the file system of each usable volume. */
const struct json *replicas_and_data_disks(const struct node *n, struct arena *a,
                                           const struct json *node);
/* Appends the copies in that directory as grants (lib/port/disk_space.h). False: they are unknown.
 */
bool replicas_put_grants(const struct node *n, const char *directory, struct buf *fields);

/* For shutdown: whether a device is configured that no pod uses. */
bool replicas_any_idle(const struct node *n);

#endif
