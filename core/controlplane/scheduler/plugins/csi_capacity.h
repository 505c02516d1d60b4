/*
 * Storage capacity tracking for VolumeBinding: a driver whose CSIDriver sets storageCapacity gets
 * claims only for nodes where a CSIStorageCapacity has room. Source: KEP-1472.
 *
 * Each of the two caches is opened when the first StorageClass or CSIDriver needs it.
 */
#ifndef SCHED_PLUGINS_CSI_CAPACITY_H
#define SCHED_PLUGINS_CSI_CAPACITY_H

#include "controlplane/scheduler/plugins/plugins.h"

struct csi_capacity {
    struct sched_host *host;
    struct cache *drivers, *capacities;
    struct cache_listener *driver_listener, *capacity_listener;
    uint64_t generation; /* goes up when any result may change */
};

void csi_capacity_done(struct csi_capacity *c);

/* Opens the caches that a StorageClass needs, so that its first pod does not wait for them. */
void csi_capacity_prepare(struct csi_capacity *c, const struct json *class);
/* 1 if the provisioner reports its capacity, else 0. -E_AGAIN: a cache has not synced, and pods
 * that VolumeBinding rejects are retried when it has; -E_NOMEM. */
int csi_capacity_tracked(struct csi_capacity *c, const char *provisioner) MUST_CHECK;
/* The largest capacity in bytes from which the node can get a volume of this size; -1: there is
 * none. Only for the classes of provisioners that report it. */
int64_t csi_capacity_on_node(const struct csi_capacity *c, const char *class_name,
                             int64_t size_bytes, const struct sched_node *node);

#endif
