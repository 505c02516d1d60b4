/* What volume_jobs.c (which job runs), volume_job.c (its start and report) and the types share. */
#ifndef NODE_VOLUMES_VOLUME_JOBS_INT_H
#define NODE_VOLUMES_VOLUME_JOBS_INT_H

#include "kube/client/cache.h"
#include "kube/volume/volume_job.h"
#include "lib/base/backoff.h"
#include "lib/base/map.h"
#include "lib/port/machine_operation.h"
#include "node/kubelet/volumes/volume_copy.h"
#include "node/kubelet/volumes/volume_jobs.h"

enum { VOLUME_JOB_POLL_MS = 2000, VOLUME_LANE_IDLE_MS = 30 * 1000 };

enum volume_lane { VOLUME_LANE_READ, VOLUME_LANE_WRITE, VOLUME_LANES };

/* A VolumeJob of this node, and its attempts. */
struct volume_order {
    struct object *object;
    enum volume_job_type type;
    int64_t generation;
    bool is_old_form; /* the object stands for an annotation */
    bool succeeded;   /* in that generation */
    bool failed;      /* the last attempt */
    int64_t retry_ms; /* monotonic */
    int64_t last_ms;  /* when the last attempt began, or else the job came */
    struct backoff backoff;
};

struct volume_jobs {
    struct node *node;
    struct cache *jobs;
    struct cache_listener *job_listener, *volume_listener;
    struct loop_timer look;
    struct map orders; /* by the object's name */
    struct volume_job *running[VOLUME_LANES];
    int64_t paused_until_ms[VOLUME_LANES];
    int64_t idle_at_ms[VOLUME_LANES]; /* when restic's cache is removed; 0: there is none */
};

/* One attempt. Only a backup has several members. */
struct volume_job {
    struct volume_jobs *all;
    struct node *node;
    struct arena arena;
    enum volume_lane lane;
    bool is_old_form;
    struct json *arguments;                              /* from the route; they have secrets */
    const struct json *members[VOLUME_COPY_MAX_VOLUMES]; /* VolumeJobs */
    const char *volumes[VOLUME_COPY_MAX_VOLUMES];
    struct json *results[VOLUME_COPY_MAX_VOLUMES]; /* their new status */
    int64_t sizes[VOLUME_COPY_MAX_VOLUMES]; /* of the volumes, which may be deleted meanwhile */
    size_t count, at;
    struct err failure; /* to report once the step in progress has ended */
    struct volume_copy *copy;
    struct client_call *call;
    struct loop_timer timer;
    operation_done_fn *step_done;        /* of the running step of restic, or NULL */
    void (*listed)(struct volume_job *); /* see volume_job_find_point */
    struct json *points;
    const struct json *point, *volume; /* of a restore */
    bool restoring;                    /* it writes to the volume or beside it */
    bool replacing;                    /* and it is too late to cancel that */
    bool reporting, canceled;
};

/* ---- volume_jobs.c ---- */

/* Takes a new or changed job; or without an object, its end. */
void volume_jobs_set(struct volume_jobs *all, const char *name, struct object *job,
                     bool is_old_form);
/* NULL: that job is gone. */
struct volume_order *volume_jobs_order_of(struct volume_jobs *all, const struct json *job);
/* result: the job's new status. NULL: it could not be tried. */
void volume_jobs_note(struct volume_jobs *all, const struct json *job, const struct json *result);
bool volume_jobs_is_backing_up(const struct volume_jobs *all, const char *volume);

/* ---- volume_job.c ---- */

void volume_job_start(struct volume_jobs *all, const struct volume_order *order,
                      enum volume_lane lane);
/* Ends the lane's step, if there is one, and removes restic's cache. */
void volume_job_stop_lane(struct node *n, enum volume_lane lane);
void volume_job_free(struct volume_job *j);
/* It ends as soon as it can, without a report. */
void volume_job_cancel(struct volume_job *j);
void volume_job_add_member(struct volume_job *j, const struct json *job);
/* The PersistentVolume of the first member in the job's arena, or NULL. */
const struct json *volume_job_volume(struct volume_job *j);
/* A step of OPERATION_RESTIC. `done` gets the job, also if the request fails. */
void volume_job_step(struct volume_job *j, const char *action, operation_done_fn *done);
/* Gives that phase to each member, and the message to those that have none; reports the results,
 * and frees the job. */
void volume_job_end(struct volume_job *j, const char *phase, const char *message);
/* The same as a failure; or without a report, if rc says that the node is busy or shutting down. */
void volume_job_fail(struct volume_job *j, int rc, const char *message);

/* ---- the types ---- */

void volume_job_back_up(struct volume_job *j);
void volume_job_verify(struct volume_job *j);
void volume_job_restore(struct volume_job *j);
void volume_job_list(struct volume_job *j);
void volume_job_check(struct volume_job *j);
/* Sets j->points, and j->point or else j->failure; then calls `listed`, unless the job fails. */
void volume_job_find_point(struct volume_job *j, void (*listed)(struct volume_job *));
/* Makes the later steps use that node's repository. False: the job has none of it. */
bool volume_job_use_repository(struct volume_job *j, struct str node);

/* ---- volume_job_old_form.c: kube/volume/volume_job_old_form.h ---- */

void volume_job_old_volume_changed(void *all, struct object *old, struct object *new);
/* The query for the route. NULL: out of memory. */
const char *volume_job_old_query(struct volume_job *j);
/* Turns the route's response into that for a VolumeJob. False: it is for another request. */
bool volume_job_old_take_response(struct volume_job *j, struct str partners);
/* Of the result of the member j->at; body and path are in the arena. */
void volume_job_old_report(struct volume_job *j, struct arena *a, struct json **ret_body,
                           const char **ret_path);
/* Whether no other backup of the Backup is yet to be tried. No Verify job follows them. */
bool volume_job_old_is_last(struct volume_job *j);

#endif
