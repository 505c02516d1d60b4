/*
 * The account of a Job: each pod that ended is counted once, however often a reconcile is cut short. Its uid is
 * written into status.uncountedTerminatedPods, then its finalizer is taken, then the uid becomes one in a
 * counter; until that finalizer is gone nobody can delete the pod. For an indexed job the index does for
 * successes what the uid does. Source: KEP-2307.
 */
#include "controlplane/controllers/batch/job.h"
#include "lib/codec/condition.h"

const struct json *job_condition(const struct json *job, const char *type)
{
    const struct json *c = ctl_condition(job, type);
    return cstr_eq(json_path_cstr(c, "status"), "True") ? c : NULL;
}

bool job_condition_set(struct job_pass *j, const char *type, bool is_true, const char *reason, const char *message)
{
    const struct json *c = condition_list_find(json_get(j->status, "conditions"), type);
    const struct condition_update update = {
        .type = type, .status = condition_status(is_true), .reason = reason, .message = message,
        .now = plan_now_text(j->plan), .other_time = CONDITION_PROBE_TIME};
    if (c ? cstr_eq(json_path_cstr(c, "status"), update.status) : !is_true)
        return false;
    return condition_set(j->arena, j->status, &update);
}

/* ---- what there is to count ---- */

static int64_t count_noted(struct job_pass *j, const char *list)
{
    const struct json *noted = json_path(j->status, list);
    for (const struct json *uid = json_first(noted); uid; uid = uid->next) {
        struct job_pod *p = job_pod_find(j, json_str(uid));
        if (p)
            p->noted = true;
    }
    return json_count(noted);
}

static bool counts(const struct job_pass *j, const struct job_pod *p)
{
    return p->tracked && !p->noted && (!j->indexed || p->index >= 0);
}

static bool loses_index(const struct job_pass *j, const struct job_pod *p)
{
    return p->failed && p->tracked && p->index >= 0 &&
           (p->fail_index || (!p->ignored && p->failures >= json_path_i64(j->spec, "backoffLimitPerIndex", 0)));
}

static int count_indexes(struct job_pass *j)
{
    int64_t *done = arena_alloc(j->arena, (j->count + 1) * sizeof *done);
    int64_t *lost = arena_alloc(j->arena, (j->count + 1) * sizeof *lost);
    size_t n = 0, m = 0;
    if (!done || !lost)
        return -E_NOMEM;
    /* An index that had two pods may both succeed and fail. The first result stands. */
    struct job_indexes before = job_indexes_parse(j->arena, json_path_str(j->status, "failedIndexes"), j->completions);
    for (size_t i = 0; i < j->count; i++) {
        const struct job_pod *p = &j->pods[i];
        if (p->succeeded && p->tracked && p->index >= 0 && !job_indexes_has(&before, p->index))
            done[n++] = p->index;
    }
    struct job_indexes now = job_indexes_of(j->arena, done, n);
    j->done = job_indexes_parse(j->arena, json_path_str(j->status, "completedIndexes"), j->completions);
    j->done = job_indexes_join(j->arena, &j->done, &now);
    j->succeeded = job_indexes_total(&j->done);
    for (size_t i = 0; i < j->count && j->per_index; i++)
        if (loses_index(j, &j->pods[i]) && !job_indexes_has(&j->done, j->pods[i].index))
            lost[m++] = j->pods[i].index;
    j->lost = job_indexes_of(j->arena, lost, m);
    j->lost = job_indexes_join(j->arena, &before, &j->lost);
    return 0;
}

int job_count(struct job_pass *j)
{
    j->succeeded = json_path_i64(j->status, "succeeded", 0) + count_noted(j, "uncountedTerminatedPods.succeeded");
    j->failed = json_path_i64(j->status, "failed", 0) + count_noted(j, "uncountedTerminatedPods.failed");
    for (size_t i = 0; i < j->count; i++) {
        struct job_pod *p = &j->pods[i];
        const char *why = p->fail_job && !j->end.type ? job_failure_policy(j, p, object_json(p->object, j->arena)) : NULL;
        if (why)
            j->end = (struct job_end){"FailureTarget", "PodFailurePolicy", why};
        j->succeeded += p->succeeded && counts(j, p);
        j->failed += p->failed && !p->ignored && counts(j, p);
    }
    return j->indexed ? count_indexes(j) : 0;
}

/* ---- counting ---- */

static void set_count(struct job_pass *j, const char *name, int64_t v)
{
    if (v)
        json_set_i64(j->arena, j->status, name, v);
    else
        json_remove(j->status, name);
}

/* Pods that were noted and have lost their finalizer since, or are gone, are counted now. */
static void settle(struct job_pass *j, struct json *noted, const char *list, const char *counter)
{
    struct json *uids = json_get(noted, list), *left = json_new(j->arena, JSON_ARRAY);
    int64_t settled = 0;
    for (const struct json *uid = json_first(uids); uid; uid = uid->next) {
        const struct job_pod *p = job_pod_find(j, json_str(uid));
        if (p && p->tracked)
            json_append(j->arena, left, json_clone(j->arena, uid));
        else
            settled++;
    }
    json_remove(noted, list);
    if (json_count(left))
        json_set(j->arena, noted, list, left);
    set_count(j, counter, json_path_i64(j->status, counter, 0) + settled);
}

/* Is the job done with this pod? */
static bool leaves(const struct job_pass *j, const struct job_pod *p)
{
    if (!p->tracked || p->released)
        return false;
    return p->succeeded || j->end.type || j->object->deleting || (p->failed && !job_pod_held(j, p));
}

static void note_pod(struct job_pass *j, struct json *noted, const struct job_pod *p)
{
    bool ends_badly = cstr_eq(j->end.type, "FailureTarget"); /* then what still runs has failed, too */
    const char *list = p->succeeded ? "succeeded" : "failed";
    if (!counts(j, p) || (p->succeeded ? j->indexed : p->ignored || !(p->failed || ends_badly)))
        return;
    json_append(j->arena, json_array_at(j->arena, noted, list), json_new_cstr(j->arena, p->object->uid));
}

static void set_indexes(struct job_pass *j)
{
    const char *done = job_indexes_text(j->arena, &j->done);
    set_count(j, "succeeded", j->succeeded);
    if (done[0])
        json_set_cstr(j->arena, j->status, "completedIndexes", done);
    else
        json_remove(j->status, "completedIndexes");
    if (j->per_index)
        json_set_cstr(j->arena, j->status, "failedIndexes", job_indexes_text(j->arena, &j->lost));
}

/* ---- the end ---- */

static void tell_end(struct job_pass *j, bool complete)
{
    const char *component = j->ctl->workload.kind->component;
    if (!complete) {
        plan_event(j->plan, j->job, "Warning", j->end.reason, component, j->end.message);
        return;
    }
    if (j->completions >= 0 && j->succeeded > j->completions)
        plan_event(j->plan, j->job, "Warning", "TooManySucceededPods", component, "Too many succeeded pods recorded");
    plan_event(j->plan, j->job, "Normal", "Completed", component, "Job completed");
}

/* The end is announced at once, and comes when every pod has ended and is counted. */
static void end(struct job_pass *j, const struct json *noted)
{
    bool complete = cstr_eq(j->end.type, "SuccessCriteriaMet"), open = json_count(noted) > 0 || j->active || j->terminating;
    if (!j->end.type)
        return;
    job_condition_set(j, j->end.type, true, j->end.reason, j->end.message);
    if (open || j->owned_pods->counts[JOB_TRACKED])
        return;
    job_condition_set(j, complete ? "Complete" : "Failed", true, j->end.reason, j->end.message);
    if (json_absent(json_get(j->status, "startTime")) && j->completions != 0) /* it ends while suspended */
        json_set_cstr(j->arena, j->status, "startTime", plan_now_text(j->plan));
    /* Another machine's clock may have been ahead when it began. */
    struct str start = json_path_str(j->status, "startTime"), now = str_of(plan_now_text(j->plan));
    if (complete)
        json_set_str(j->arena, j->status, "completionTime", str_cmp(now, start) < 0 ? start : now);
    tell_end(j, complete);
}

void job_account(struct job_pass *j)
{
    struct json *noted = json_object_at(j->arena, j->status, "uncountedTerminatedPods");
    size_t leaving = 0;
    settle(j, noted, "succeeded", "succeeded");
    settle(j, noted, "failed", "failed");
    for (size_t i = 0; i < j->count && leaving < JOB_BURST; i++) {
        struct job_pod *p = &j->pods[i];
        if (!leaves(j, p))
            continue;
        note_pod(j, noted, p);
        p->released = true;
        leaving++;
    }
    if (leaving == JOB_BURST)
        plan_requeue(j->plan, 1);
    if (j->indexed)
        set_indexes(j);
    set_count(j, "active", j->active);
    json_set_i64(j->arena, j->status, "ready", j->ready);
    json_set_i64(j->arena, j->status, "terminating", j->terminating);
    end(j, noted);
    char *path = ctl_object_path(j->arena, "batch", "v1", "jobs", j->job, "status");
    if (path && !json_equal(j->before, j->status))
        plan_update(j->plan, path, j->job, j->ctl->workload.owners);
    plan_barrier(j->plan);
    for (size_t i = 0; i < j->count; i++)
        if (j->pods[i].released)
            job_track(j->ctl, j->plan, j->pods[i].object, false);
}
