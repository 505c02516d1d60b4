/*
 * Backups of local volumes and their restore, as the leader, the API and the nodes share them.
 *
 *   leader (controlplane/backup/volumes.h)          annotates a PersistentVolume with a request
 *   its node (volume_jobs.h)           gets nodemachines/NODE/volumejob, which has the secrets,
 *                                      runs restic, and annotates the volume with the result
 *   leader                             moves the result to the status of the Backup or the
 *                                      VolumeRestore, and removes both annotations
 *
 * A request only wakes the node. The API decides from that status whether there is a job, and has
 * none for a status that another cluster wrote. So a restored cluster does not act as its
 * predecessor, whatever annotations it has inherited.
 *
 * A restored cluster requests one check of each volume that its Backups name. The node reports
 * whether the directory is missing, and only then does the leader create a VolumeRestore.
 */
#ifndef STORAGE_VOLUME_BACKUP_H
#define STORAGE_VOLUME_BACKUP_H

#include "lib/codec/json.h"

/* Both are followed by the name of a Backup, or by one of the two below, which no Backup can have.
 * A request is the time of the backup, the UID of the VolumeRestore, or for a check a text that
 * starts with the cluster's ID. A result is the JSON text
 * {request, phase, message, time, sizeBytes, addedBytes, missing}. */
#define VOLUME_JOB_REQUEST "request.backup.machine.keelson.dev/"
#define VOLUME_JOB_RESULT  "result.backup.machine.keelson.dev/"
#define VOLUME_JOB_RESTORE "Restore"
#define VOLUME_JOB_CHECK   "Check"

/* Annotation of a claim whose VolumeRestore has not succeeded: no pod or backup gets it. */
#define VOLUME_RESTORE_HOLD "machine.keelson.dev/awaits-restore"
/* The reasons of such a claim's skipped backup, and their messages. */
#define VOLUME_BACKUP_HELD                   "AwaitingRestore"
#define VOLUME_BACKUP_RESTORE_FAILED         "RestoreFailed"
#define VOLUME_BACKUP_HELD_MESSAGE           "it awaits a VolumeRestore"
#define VOLUME_BACKUP_RESTORE_FAILED_MESSAGE "its VolumeRestore has failed, so no new pod gets it"

/* With the node's name, a Secret in kube-system. It has `password`, and the `directory` of the
 * node's repository below each target. */
#define VOLUME_REPOSITORY_SECRET_PREFIX "volume-repository-"

enum {
    VOLUME_BACKUP_MEMORY_MIB = 512,
    VOLUME_BACKUP_MIN_MEMORY_MIB = 256,
    VOLUME_BACKUP_MAX_MEMORY_MIB = 64 * 1024,
};

/* The annotation PREFIX JOB of a volume; "" if it has none. */
struct str volume_backup_annotation(const struct json *volume, const char *prefix, struct str job);
/* The result of that job in the arena, whichever request it is for; or NULL. */
const struct json *volume_backup_result(struct arena *a, const struct json *volume, struct str job);
void volume_backup_remove_results(struct json *annotations);

/* Whether the `phase` of a result or a status is that. */
bool volume_backup_has_phase(const struct json *status, const char *phase);

/* Whether that entry of status.volumes.claims brings a missing volume back after a restore. */
bool volume_backup_covers(const struct json *entry);
/* Of two Backups that cover a volume: whether the first is the one to restore it from. */
bool volume_backup_is_preferred(const struct json *backup, const struct json *other);

#endif
