/*
 * The node's part of volume backups and restores (kube/volume/volume_job.h). It runs one job of
 * each lane at a time, so that a backup never holds up a restore, and repeats one that failed after
 * a growing pause. A job whose object is deleted is stopped.
 *
 *   write  Verify    forget expired snapshots -> verify the repository
 *          Backup    open the repository -> copy the volumes that share a pod (volume_copy.h)
 *                    -> back up each -> commit the snapshots
 *   read   Check     open the volume's directory
 *          List      list each repository -> select a point
 *          Restore   wait until no pod uses the volume -> restore into staging -> replace
 *
 * It remembers nothing across a restart: a job without a reported success is simply run again.
 */
#ifndef NODE_VOLUMES_VOLUME_JOBS_H
#define NODE_VOLUMES_VOLUME_JOBS_H

#include "node/kubelet/types.h"

struct volume_jobs;

/* After n->disks, and freed before it. */
int volume_jobs_new(struct node *n, struct volume_jobs **ret_jobs) MUST_CHECK;
void volume_jobs_free(struct volume_jobs *all); /* accepts NULL */

/* Whether a restore is writing to that PersistentVolume now. Accepts NULL. */
bool volume_jobs_is_restoring(const struct volume_jobs *all, const char *volume);
/* The same, but false once the restore is canceled and can no longer change what pods see. */
bool volume_jobs_may_replace(struct volume_jobs *all, const char *volume);

#endif
