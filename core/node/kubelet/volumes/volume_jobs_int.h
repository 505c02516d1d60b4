/* What volume_jobs.c (which job runs, and its report) shares with the kinds of job. */
#ifndef NODE_VOLUMES_VOLUME_JOBS_INT_H
#define NODE_VOLUMES_VOLUME_JOBS_INT_H

#include "kube/client/client.h"
#include "lib/port/machine_operation.h"
#include "node/kubelet/volumes/volume_copy.h"
#include "node/kubelet/volumes/volume_jobs.h"

struct volume_job {
    struct volume_jobs *all;
    struct node *node;
    struct arena arena;
    const char *name;       /* of a Backup, VOLUME_JOB_RESTORE or VOLUME_JOB_CHECK */
    const char *request;    /* that the results are for */
    struct json *arguments; /* of OPERATION_RESTIC; they have secrets */
    const char *volumes[VOLUME_COPY_MAX_VOLUMES];
    struct json *results[VOLUME_COPY_MAX_VOLUMES];
    size_t count, at;
    struct err failure; /* to report once the operation in progress has ended */
    struct volume_copy *copy;
    struct client_call *call;
    bool operating, restoring, canceled;
};

void volume_job_back_up(struct volume_job *j);
void volume_job_restore(struct volume_job *j);
void volume_job_check(struct volume_job *j);
/* Whether its VolumeRestore was deleted in time. Once true, the job discards what it restores. */
bool volume_job_is_canceled(struct volume_job *j);

/* The PersistentVolume in the job's arena, or NULL. */
const struct json *volume_job_volume(struct volume_job *j, const char *name);
/* Whether the volume has this job's request, and no success or, with `untried`, no result. */
bool volume_job_is_due(struct volume_job *j, const char *name, bool untried);
/* `done` gets the job, also if the request fails. action: for OPERATION_RESTIC; otherwise NULL. */
void volume_job_operate(struct volume_job *j, enum machine_operation operation, const char *action,
                        operation_done_fn *done);
/* Gives that phase to each volume that has none yet, reports the results, and frees the job. */
void volume_job_end(struct volume_job *j, const char *phase, const char *message);
/* The same as a failure; or without a report, if rc says that the node is busy or shutting down. */
void volume_job_fail(struct volume_job *j, int rc, const char *message);

#endif
