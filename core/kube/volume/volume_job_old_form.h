/*
 * A volume job as release 0.4.0 has it: a request and a result, as annotations of the
 * PersistentVolume. Delete this module and its users with GATE_VOLUME_JOBS.
 *
 * - Below that format, the leader knows only this form (controlplane/backup/old_form), and so nodes
 *   of this release serve it too.
 * - From that format on, the leader copies the jobs of nodes that run 0.4.0 to this form, and their
 *   results back. The stored format says nothing about workers.
 *
 * The node gets the secrets from nodemachines/NODE/volumejob?backup=NAME or ?restore=VOLUME. It
 * chooses the snapshot of a restore itself.
 */
#ifndef STORAGE_VOLUME_JOB_OLD_FORM_H
#define STORAGE_VOLUME_JOB_OLD_FORM_H

#include "kube/volume/volume_job.h"

/* Both are followed by the name of a Backup, or by one of the two below, which no Backup can have.
 * A request is the time of the backup, the UID of the VolumeRestore, or for a check a text that
 * starts with the cluster's ID. A result is the JSON text
 * {request, phase, message, time, sizeBytes, addedBytes, missing}. */
#define VOLUME_JOB_OLD_REQUEST "request.backup.machine.keelson.dev/"
#define VOLUME_JOB_OLD_RESULT  "result.backup.machine.keelson.dev/"
#define VOLUME_JOB_OLD_RESTORE "Restore"
#define VOLUME_JOB_OLD_CHECK   "Check"

/* Whether that NodeMachine runs a release that knows only this form. False for NULL. */
bool volume_job_old_form_is_needed(const struct json *machine);

/* The request of that name on a volume; "" if it has none. */
struct str volume_job_old_request(const struct json *volume, const char *name);
/* The result of that name in the arena, whichever request it is for; or NULL. */
const struct json *volume_job_old_result(struct arena *a, const struct json *volume,
                                         const char *name);
void volume_job_old_remove_results(struct json *annotations);

#endif
