/*
 * Volumes on this machine's own disk (StorageClass local): their directories are made when a pod first
 * uses them (claims.c) and removed here, before the PersistentVolume that is deleted may go. The
 * controllers decide what is made where (ctl/volumes/local.c); a volume with policy Retain keeps its
 * directory, and deleted.h keeps others for a day.
 */
#ifndef NODE_DISKS_H
#define NODE_DISKS_H

#include "node/kubelet/types.h"

int disks_new(struct node *n, struct disks **ret_disks) MUST_CHECK;
void disks_free(struct disks *d);
struct cache *disks_volumes(const struct disks *d); /* the PersistentVolumes of this node */
/* Use this instead of a PersistentVolume's spec.local.path: see kube/volume/volume_path.h. */
const char *disks_volume_path(const struct node *n, struct arena *a, const struct json *volume);
/* The directory of a volume is there, and data may be in it: a missing one is never made again. */
void disks_made(struct disks *d, const char *volume);
void disks_cloned(struct disks *d, const char *volume); /* removes STORAGE_CLONE_OF; not retried */
/* No pod may get such a volume, which a restore may have brought back meanwhile. */
bool disks_is_removing(const struct disks *d, const char *name);

#endif
