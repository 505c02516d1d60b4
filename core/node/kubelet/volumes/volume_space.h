/*
 * Divides the node's disks. Local volumes are granted only what could be filled without eviction:
 * what is free or in volumes already, less the eviction threshold, a margin for the node's own
 * files to grow, and the pods' requests (kube/volume/volume_capacity.h). The appliance's hostPaths
 * get what is left after the grants (lib/port/disk_space.h). Deleted volumes (deleted.h) count as
 * free, and are purged once their space is granted.
 */
#ifndef NODE_VOLUMES_VOLUME_SPACE_H
#define NODE_VOLUMES_VOLUME_SPACE_H

#include "kube/client/cache.h"
#include "lib/port/disk_space.h"
#include "lib/port/machine_usage.h"
#include "node/kubelet/types.h"

/* The margin is the smaller of these. hostPaths may always use a part of it. */
enum { VOLUME_SPACE_MARGIN_PERCENT = 5, VOLUME_SPACE_MARGIN_MAX_BYTES = 1 << 30 };

struct volume_space;

/* volumes: the PersistentVolumes of this node. It and n->self outlive the result. */
int volume_space_new(struct node *n, struct cache *volumes,
                     struct volume_space **ret_space) MUST_CHECK;
void volume_space_free(struct volume_space *s); /* accepts NULL */

void volume_space_sync(struct volume_space *s, const struct machine_usage *u); /* at each tick */
/* Measures now, even if that is slow. Due when the runtime connects, before any pod starts. */
void volume_space_refresh(struct volume_space *s);
/* Deleted volumes have changed: measures again, and discards the measurements in progress. */
void volume_space_invalidate(struct volume_space *s);
/* deleted_volumes_reclaim for the system disk. Also true until it is known whether it has any. */
bool volume_space_reclaim(struct volume_space *s, enum disk_unit unit, int64_t amount);
/* The most data that could replace a volume of that size while its present data is kept, if the
 * deleted volumes in its directory went first; -1 if that is less than it may have now. It assumes
 * that the volume is as full as it can be. */
int64_t volume_space_keep_limit(const struct volume_space *s, const char *path, int64_t size_bytes);
/* Adds the capacities to a Node, or to a patch of it. */
void volume_space_annotate(const struct volume_space *s, struct arena *a, struct json *node);

/* What must stay free of the system disk: the eviction threshold, reservations and the margin. */
int64_t volume_space_keep(const struct volume_space *s, enum disk_unit unit);
/* Of the system disk, as last measured. */
const struct disk_space *volume_space_system(const struct volume_space *s);
/* A message while hostPaths have reached their quota; otherwise NULL. */
const char *volume_space_host_paths_full(const struct volume_space *s);
/* A message while a claim's volume has no directory on a disk that is present; otherwise NULL. */
const char *volume_space_missing_data(const struct volume_space *s, struct arena *a);

#endif
