/* Whether a store may hold VolumeJobs (kube/volume/volume_job.h). */
#ifndef STORE_BACKUP_VOLUME_JOBS_H
#define STORE_BACKUP_VOLUME_JOBS_H

#include "controlplane/store/backup/backup.h"
#include "controlplane/store/format.h"

#define VOLUME_JOBS_NEED_FORMAT \
    "requires that all control plane nodes are confirmed on this release"

/* A store that this release has restored has no older member, even if its Nodes still list some
 * and so hold the format back. Its volumes must not come back by 0.4.0's rules. */
static inline bool store_has_volume_jobs(struct store *s)
{
    return format_allows(store_format(s), GATE_VOLUME_JOBS) ||
           store_get(s, STR(BACKUP_RESTORED_RUN_KEY));
}

#endif
