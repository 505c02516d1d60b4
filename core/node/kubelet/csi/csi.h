/*
 * CSI volumes on the node (github.com/container-storage-interface/spec), with the paths, records
 * and API protocols of upstream's kubelet.
 *
 *   drivers.c, node_info.c    registered drivers; CSINode, and the Node's annotation and labels
 *   pod_volumes.c             the volume plugin: what pods need
 *   recovery.c                what an earlier kubelet left, from the records on disk
 *   in_use.c                  the Node's volumesInUse and volumesAttached
 *   volume.c, schedule.c      the state of each volume, and the choice of its next operation
 *   operation.c               runs one: set_up.c, tear_down.c, expand.c, stats.c
 *   messages.c, paths.c       requests, responses and directories
 *
 * The manager is created when it is first needed, so a node without drivers pays nothing.
 */
#ifndef NODE_CSI_CSI_H
#define NODE_CSI_CSI_H

#include "node/kubelet/types.h"

struct volume_plugin;
extern const struct volume_plugin csi_volume_plugin;

/* When the node is Ready, and at each tick: begins or repeats the recovery if it is needed. */
void csi_sync(struct node *n);
void csi_free(struct node *n); /* before plugins_free */

struct csi_registration {
    const char *path; /* of the registrar's socket */
    struct str name, endpoint;
    const struct json *versions;
    /* Once, from the loop, unless the driver is deregistered first. failure: NULL, or why. */
    void (*done)(struct node *n, const char *path, const char *failure);
};
int csi_driver_register(struct node *n, const struct csi_registration *r,
                        struct err *err) MUST_CHECK;
void csi_driver_deregister(struct node *n, const char *path); /* harmless for any other path */

struct csi_stats {
    bool has_usage, has_condition, abnormal;
    struct runtime_room usage;
};
/* The last statistics of a pod's volume, by its index. NULL: it is not a CSI volume. */
const struct csi_stats *csi_stats_of(const struct pod *p, size_t index);

#endif
