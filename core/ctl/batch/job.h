/* What the files of the Job controller share. */
#ifndef CTL_BATCH_JOB_H
#define CTL_BATCH_JOB_H

#include "ctl/batch/job_indexes.h"
#include "ctl/workloads/pods.h"

#define JOB_FINALIZER "batch.kubernetes.io/job-tracking"
#define JOB_INDEX     "batch.kubernetes.io/job-completion-index" /* annotation and label of a pod */

enum { JOB_BURST = 500 }; /* pods made, deleted or counted in one reconcile */

struct jobs {
    struct workload workload;
    struct map delays; /* key of a job -> struct job_delay */
};

struct job_pod {
    struct ctl_item item;
    int64_t index;  /* -1: none that the job has */
    bool tracked;   /* bears the finalizer: what became of it is not in the job's counters yet */
    bool noted;     /* it is in status.uncountedTerminatedPods */
    bool succeeded; /* one of these two, or it goes on */
    bool failed;
    bool ignored;    /* its failure counts for nothing, says the failure policy */
    bool fail_index; /* it ends its index, says the failure policy */
    bool active, terminating;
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
    struct job_pod *pods; /* by uid */
    size_t count;
    bool indexed, per_index, suspended;
    bool replace_failed;          /* a pod is replaced only once it has ended */
    int64_t completions;          /* -1: until one succeeds */
    int64_t succeeded, failed;    /* with those that are not in the counters yet */
    int64_t active, ready, terminating;
    struct job_indexes done;      /* indexes that have succeeded */
    struct job_indexes lost;      /* that have failed for good; empty unless per_index */
    struct job_indexes running;   /* that have an active pod */
    struct job_pod **last;        /* per_index: the last tracked pod that failed of each index, by index */
    size_t last_count;
    struct job_end end;
};

/* ---- job_pods.c ---- */
int job_look(struct job_pass *j) MUST_CHECK;
/* Index function, "job-open": uid of the Job of a pod that has not ended, or is not counted yet. */
void job_index_open(const struct json *pod, void (*emit)(void *, const char *), void *arg);
struct job_pod *job_pod_find(const struct job_pass *j, struct str uid);
/* Does the failure count of the pod's index stand nowhere else yet? Then it is not let go. */
bool job_pod_held(const struct job_pass *j, const struct job_pod *p);
int64_t job_pod_failures(const struct job_pod *p); /* of its index before it, those that count */
/* Chooses the pods to be given up. *ret_count: how many. */
int job_choose_drops(struct job_pass *j, size_t *ret_count) MUST_CHECK;
void job_drop(struct job_pass *j); /* the chosen ones */
void job_add(struct job_pass *j);
/* Gives a pod the finalizer, or takes it. */
void job_track(struct jobs *ctl, struct plan *p, const struct object *pod, bool tracked);
/* When its last container ended; for one that was deleted before, when that was. */
int64_t job_pod_end(const struct job_pass *j, const struct json *pod);

/* ---- job_delay.c: pods are replaced later and later while they fail ---- */
/* Seconds until the next pod may be made. Call it in each reconcile. */
int64_t job_delay_left(struct job_pass *j);
int64_t job_delay_of(const struct job_pass *j, int64_t failures, int64_t last_s);
/* Milliseconds for which changes of a job's pods are gathered: many pods are not looked at for each of them. */
int64_t job_gather_ms(const struct jobs *ctl, const char *key);
void job_delay_forget(struct jobs *ctl, const char *key);
void job_delays_done(struct jobs *ctl);

/* ---- job_policy.c ---- */
/* Sets ignored and fail_index of a pod that failed. Not NULL: the job fails for it, in these words. */
const char *job_failure_policy(const struct job_pass *j, struct job_pod *pod);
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
