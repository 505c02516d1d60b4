/*
 * The leader's part as release 0.4.0 has it, for a store that may not hold VolumeJobs yet
 * (kube/volume/volume_job_old_form.h). All state is in the status of Backups and VolumeRestores,
 * from where either release continues.
 */
#ifndef BACKUP_OLD_FORM_VOLUMES_H
#define BACKUP_OLD_FORM_VOLUMES_H

#include "controlplane/backup/volumes_int.h"

int old_volume_backups_reconcile(struct volume_pass *x, const char *name) MUST_CHECK;
int old_volume_restores_reconcile(struct volume_pass *x, const char *ns,
                                  const char *name) MUST_CHECK;

/* Whether that entry of status.volumes.claims brings a missing volume back after a restore. `time`
 * may be absent: a file is written before its volumes are backed up. */
static inline bool old_volume_backup_covers(const struct json *entry)
{
    return json_get(entry, "node") && !volume_backup_has_phase(entry, "Removed");
}

/* Requests the check of a restored cluster's volume, unless that is under way. */
void old_volume_check_request(struct volume_pass *x, const struct json *volume);
/* Whether the volume may lack its data without a VolumeRestore that holds its claim yet. */
bool old_volume_check_is_open(struct volume_pass *x, const struct json *volume);
/* Acts on the result. True: the claim's VolumeRestore is being created or deleted. */
bool old_volume_check_reconcile(struct volume_pass *x, const struct json *claim,
                                const struct json *volume);

#endif
