/*
 * Keeps deleted local volumes for a day (lib/port/deleted_volume.h), lists them on the Node
 * (kube/volume/deleted_volumes.h), and restores those whose PersistentVolume is back.
 *
 *  1. The day is counted on the monotonic clock, and saved hourly. No date can shorten it.
 *  2. A volume is listed on the Node before its PersistentVolume goes. An expired one is purged
 * only once it is no longer listed, so a node that is cut off keeps what a restore was promised.
 *  3. When space is short, the oldest go first, without waiting for the API.
 *  4. Each disk has one call to the runtime at a time.
 *
 * A `directory` is a disk's directory of volumes.
 */
#ifndef NODE_VOLUMES_DELETED_H
#define NODE_VOLUMES_DELETED_H

#include "lib/port/disk_space.h"
#include "node/kubelet/types.h"

enum { DELETED_VOLUMES_KEPT_S = 24 * 3600, DELETED_VOLUMES_MAX = 200 };

struct deleted_volumes;

/* volumes: the PersistentVolumes of this node. It outlives the result. */
int deleted_volumes_new(struct node *n, struct cache *volumes,
                        struct deleted_volumes **ret_deleted) MUST_CHECK;
void deleted_volumes_free(struct deleted_volumes *d); /* accepts NULL; no `done` runs */
void deleted_volumes_sync(struct deleted_volumes *d); /* at each tick */

/* Whether a PersistentVolume is being deleted, and its directory is to be kept. */
bool deleted_volumes_takes(const struct json *volume);
/* copy: the directory of a replicated volume's copy, or NULL. */
void deleted_volumes_keep(struct deleted_volumes *d, const struct json *volume, const char *copy,
                          runtime_done_fn *done, void *ctx);
/* Also true while the deleted volumes of its disk are unknown. path: without a suffix. */
bool deleted_volumes_may_keep(const struct deleted_volumes *d, const char *path);
/* At the owner's request. path: with DELETED_VOLUME_SUFFIX. */
void deleted_volumes_purge(struct deleted_volumes *d, const char *path, runtime_done_fn *done,
                           void *ctx);
/* path: with DELETED_VOLUME_RECORD_SUFFIX. Returns its JSON, borrowed for this turn, or NULL. */
const char *deleted_volumes_record(const struct deleted_volumes *d, struct str path);
/* Files were removed at that path, which may lie in a deleted volume. */
void deleted_volumes_changed(struct deleted_volumes *d, const char *path);

/* Takes a measurement that no call has overlapped. If it shows other deleted volumes than are
 * known, they are listed again. */
void deleted_volumes_observe(struct deleted_volumes *d, const char *directory,
                             const struct disk_space *space);
/* A call is changing the disk. volume_space_invalidate follows it. */
bool deleted_volumes_busy(const struct deleted_volumes *d, const char *directory);
int64_t deleted_volumes_bytes(const struct deleted_volumes *d, const char *directory);
/* Purges the oldest until so much is freed. True: call again before anything else is given up. */
bool deleted_volumes_reclaim(struct deleted_volumes *d, const char *directory, enum disk_unit unit,
                             int64_t amount);

#endif
