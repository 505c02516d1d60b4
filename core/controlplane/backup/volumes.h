/*
 * The leader's part of volume backups and restores (kube/volume/volume_job.h).
 *
 * For a Backup with spec.volumes, it stores a password for each node that has a selected claim,
 * writes the jobs of each run, and keeps status.volumes. For a VolumeRestore, it holds the claim,
 * resolves the spec to a point, and has that restored. In a restored cluster, it creates one for
 * each volume that is missing. It watches claims and volumes only once there is such an object.
 */
#ifndef BACKUP_VOLUMES_H
#define BACKUP_VOLUMES_H

#include "controlplane/store/store.h"
#include "kube/client/controller.h"

struct volume_backups;

/* The client, the store and the cache of Backups outlive the result. */
int volume_backups_new(struct client *client, struct store *store, struct cache *backups,
                       struct volume_backups **ret_volumes) MUST_CHECK;
void volume_backups_free(struct volume_backups *v); /* accepts NULL, as the next */
void volume_backups_look(struct volume_backups *v); /* the leader has changed */

/* Whether a file of the Backup, written now, would have all that a restore of its volumes needs. */
bool volume_backups_are_ready(const struct volume_backups *v, const struct json *backup);

#endif
