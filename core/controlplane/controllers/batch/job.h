/* What the files of the Job controller share. */
#ifndef CTL_BATCH_JOB_H
#define CTL_BATCH_JOB_H

#include "controlplane/controllers/batch/job_indexes.h"
#include "controlplane/controllers/workloads/owned_pods.h"

#define JOB_FINALIZER "batch.kubernetes.io/job-tracking"
#define JOB_INDEX     "batch.kubernetes.io/job-completion-index" /* annotation and label of a pod */

enum { JOB_BURST = 500 }; /* pods made, deleted or counted in one reconcile */

struct jobs {
    struct workload workload;
    struct map delays; /* key of a job -> struct job_delay */
};

/* Of the roster. Busy: no other pod is made for its index. */
enum job_fact { JOB_ACTIVE, JOB_BUSY, JOB_READY, JOB_TERMINATING, JOB_TRACKED };

struct job_pod {
    struct object *object;
    const struct workload_standing *standing;
    int64_t end_s;                      /* when its last container ended, or it was deleted */
    int64_t failures, ignored_failures; /* of its index before it */
    int64_t index;  /* -1: none that the job has */
    bool tracked;   /* bears the finalizer: what became of it is not in the job's counters yet */
    bool noted;     /* it is in status.uncountedTerminatedPods */
    bool succeeded; /* one of these two, or it goes on */
    bool failed;
    bool ignored;    /* its failure counts for nothing, says the failure policy */
    bool fail_index; /* it ends its index, says the failure policy */
    bool fail_job;
    bool active;
    bool dropped;  /* by this reconcile */
    bool released; /* its finalizer is taken by this reconcile */
};

/* How a job ends: the condition that announces it. */
struct job_end {
    const char *type; /* "SuccessCriteriaMet", "FailureTarget"; NULL: it goes on */
    const char *reason, *message;
};

/* One reconcile of one job. */
struct job_pass {
    struct jobs *ctl;
    struct arena *arena;
    struct plan *plan;
    const char *key;
    const struct object *object;
    struct json *job;
    const struct json *spec;
    struct json *status;
    const struct json *before; /* the status as it was */
    struct owned_pods *owned_pods; /* its weight: restarts of containers */
    struct job_pod *pods;  /* those that this reconcile is about, by uid */
    size_t count;
    bool indexed, per_index, suspended;
    bool replace_failed;          /* a pod is replaced only once it has ended */
    int64_t completions;          /* -1: until one succeeds */
    int64_t succeeded, failed;    /* with those that are not in the counters yet */
    int64_t active, ready, terminating;
    struct job_indexes done;      /* indexes that have succeeded */
    struct job_indexes lost;      /* that have failed for good; empty unless per_index */
    struct job_pod **last;        /* per_index: the last tracked pod that failed of each index, by index */
    size_t last_count;
    struct job_end end;
};

/* ---- job_pods.c ---- */
/* As owned_pods_open. */
int job_read_pods(struct job_pass *j) MUST_CHECK;
/* Takes the pods that are to be counted or tracked; or all. */
int job_look(struct job_pass *j, bool all) MUST_CHECK;
bool job_has_surplus(const struct job_pass *j);
struct job_pod *job_pod_find(const struct job_pass *j, struct str uid);
/* Does the failure count of the pod's index stand nowhere else yet? Then it is not let go. */
bool job_pod_held(const struct job_pass *j, const struct job_pod *p);
/* Chooses the pods to be given up. *ret_count: how many. */
int job_choose_drops(struct job_pass *j, size_t *ret_count) MUST_CHECK;
void job_drop(struct job_pass *j); /* the chosen ones */
void job_add(struct job_pass *j);
/* Gives a pod the finalizer, or takes it. */
void job_track(struct jobs *ctl, struct plan *p, const struct object *pod, bool tracked);

/* ---- job_delay.c: pods are replaced later and later while they fail ---- */
/* Seconds until the next pod may be made. Call it in each reconcile. */
int64_t job_delay_left(struct job_pass *j);
/* False: that needs to see all pods, the counted ones too. */
bool job_delay_known(const struct job_pass *j);
int64_t job_delay_of(const struct job_pass *j, int64_t failures, int64_t last_s);
/* Milliseconds for which changes of a job's pods are gathered: the status of a large job is not written for each. */
int64_t job_gather_ms(const struct jobs *ctl, const char *key);
void job_delay_forget(struct jobs *ctl, const char *key);
void job_delays_done(struct jobs *ctl);

/* ---- job_policy.c ---- */
/* Sets ignored and fail_index of a pod that failed. Not NULL: the job fails for it, in these words. */
const char *job_failure_policy(const struct job_pass *j, struct job_pod *pod, const struct json *tree);
/* Not NULL: the job has succeeded, by the rule that is named. */
const char *job_success_policy(const struct job_pass *j);

/* ---- job_status.c ---- */
/* What has succeeded and failed so far, pods included that are not in the counters yet. */
int job_count(struct job_pass *j) MUST_CHECK;
/* Counts what has ended, exactly once, writes the status and only then lets the counted pods go. */
void job_account(struct job_pass *j);
/* True: it changed. */
bool job_condition_set(struct job_pass *j, const char *type, bool is_true, const char *reason, const char *message);
const struct json *job_condition(const struct json *job, const char *type); /* that is True, or NULL */

#endif
