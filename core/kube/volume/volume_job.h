/*
 * VolumeJobs: a node's work on the backups of its volumes.
 *
 *   leader (controlplane/backup/volumes.h)   writes a job's spec
 *   its node (volume_jobs.h)                 gets nodemachines/NODE/volumejob?job=NAME, which has
 *                                            the secrets, does the work, and writes the status
 *   leader                                   sums that up in the Backup or the VolumeRestore
 *
 * A run is one file of a Backup in one cluster, and is named by the file's time.
 *
 *   Backup    one for each Backup and claim. Its spec.time moves to each new run
 *   Verify    one for each Backup and node. Its spec.time follows the node's backups
 *   List      resolves a VolumeRestore's spec to a point (restore_point.h). Users create them too
 *   Restore   restores that point, or undoes the last restore
 *   Check     once for each selected volume of a restored cluster: is its directory missing?
 *
 * A job only wakes the node. The route decides whether there is work, and has none for a job that
 * another cluster wrote. So a restored cluster does not act as its predecessor.
 */
#ifndef STORAGE_VOLUME_JOB_H
#define STORAGE_VOLUME_JOB_H

#include "kube/volume/volume_backup.h"

#define VOLUME_JOBS_PATH "/apis/machine.keelson.dev/v1alpha1/volumejobs"

enum volume_job_type {
    VOLUME_JOB_BACKUP,
    VOLUME_JOB_VERIFY,
    VOLUME_JOB_RESTORE,
    VOLUME_JOB_LIST,
    VOLUME_JOB_CHECK,
    VOLUME_JOB_TYPES
};

enum {
    VOLUME_JOB_MAX_POINTS = 500,    /* in a status */
    VOLUME_JOB_MESSAGE_BYTES = 512, /* that the leader takes from a node */
};

enum volume_job_type volume_job_type(const struct json *job); /* VOLUME_JOB_TYPES: it has none */

/* Of the leader's job for that subject: a claim as NAMESPACE/NAME, or for Verify a node. owner: the
 * Backup, the UID of the VolumeRestore and for List also the Backup, or "". NULL: out of memory. */
const char *volume_job_name(struct arena *a, enum volume_job_type type, struct str owner,
                            struct str subject);
/* Whether it has the form of such a name. */
bool volume_job_name_is_reserved(struct str name);
/* NAMESPACE/NAME of spec.claim. */
struct str volume_job_claim(struct arena *a, const struct json *job);
/* A job without its node. */
struct json *volume_job_new(struct arena *a, enum volume_job_type type, const char *name);

/* A user may create a List job before the cluster has an ID. */
bool volume_job_is_of_cluster(const struct json *job, struct str cluster);
/* Whether the node has reported that phase for the present spec. */
bool volume_job_has_phase(const struct json *job, const char *phase);

#endif
