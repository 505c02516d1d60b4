/*
 * Job: pods that run to their end, as many of them as must succeed.
 *
 * One reconcile decides whether the job goes on, which pods are made or given up, and what is counted; the
 * status is written first, so that whatever becomes of the rest, nothing is counted twice or lost. How the
 * job ends is announced in a condition (SuccessCriteriaMet, FailureTarget); Complete or Failed follow when
 * its last pod has ended.
 *
 * Source: kubernetes.io, "Jobs"; KEP-2307, KEP-3329, KEP-3850, KEP-3939, KEP-3998, KEP-4368.
 */
#include "controlplane/controllers/batch/job.h"

#include "lib/base/limits.h"

static const struct workload_kind kind = {
    .group = "batch",
    .api_version = "batch/v1",
    .kind = "Job",
    .plural = "jobs",
    .collection = "/apis/batch/v1/jobs",
    .component = "job-controller",
    .finalizer = JOB_FINALIZER,
};

enum { LONGEST_RETRY_MS = 60 * 1000, LONGEST_WAIT_S = 1800 };

/* ---- pods that no job counts any more ---- */

/* Index function: "NAMESPACE/JOB" of a tracked pod; "NAMESPACE/-", which no job is called, without a job. */
static void index_tracked(const struct json *pod, void (*emit)(void *, const char *), void *arg)
{
    struct arena a = {0};
    const struct json *f = json_first(json_path(pod, "metadata.finalizers")),
                      *owner = ctl_controller_of(pod);
    while (f && !str_is(json_str(f), JOB_FINALIZER))
        f = f->next;
    if (!f)
        return;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *key = arena_printf(&a, "%s/%s", json_path_cstr(pod, "metadata.namespace"),
                                   cstr_eq(json_path_cstr(owner, "kind"), kind.kind) ? json_path_cstr(owner, "name") : "-");
    if (key)
        emit(arg, key);
    arena_done(&a);
}

struct release {
    struct jobs *ctl;
    struct plan *plan;
    const struct object *job; /* that is there now, or NULL */
    bool finished;
    size_t count;
};

/* A pod whose job is not known waits until it is deleted or an orphan: the job may only be very new. */
static bool release_one(void *ctx, struct object *pod)
{
    struct release *r = ctx;
    bool own = r->job && cstr_eq(pod->controller_uid, r->job->uid);
    if (!(own ? r->finished : pod->deleting || !pod->controller_uid[0]))
        return true;
    job_track(r->ctl, r->plan, pod, false);
    if (++r->count == JOB_BURST)
        plan_requeue(r->plan, 1);
    return r->count < JOB_BURST;
}

static void enqueue_key(void *ctx, const char *key)
{
    struct jobs *ctl = ctx;
    controller_enqueue(ctl->workload.unit.controller, key);
}

static bool enqueue_soon(void *ctx, struct object *job)
{
    struct jobs *ctl = ctx;
    struct buf key CLEANUP_BUF;
    buf_init(&key, 1024);
    buf_printf(&key, "%s/%s", job->namespace, job->name);
    controller_enqueue_after(ctl->workload.unit.controller, buf_cstr(&key), job_gather_ms(ctl, buf_cstr(&key)));
    return true;
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct jobs *ctl = unit;
    if (old && new && old->controller_uid[0] && cstr_eq(old->controller_uid, new->controller_uid))
        cache_index_each(ctl->workload.owners, "uid", new->controller_uid, enqueue_soon, ctl);
    else
        workload_pod_changed(unit, old, new);
    if (!new || cache_index_count(ctl->workload.owners, "uid", new->controller_uid))
        return;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    index_tracked(object_read(new, &a), enqueue_key, ctl);
}

/* ---- how it ends ---- */

static void fail(struct job_pass *j, const char *reason, const char *message)
{
    j->end = (struct job_end){"FailureTarget", reason, message};
}

/* Containers that are restarted in their pods count, too. */
static bool restarted_too_often(const struct job_pass *j)
{
    int64_t restarts = j->owned_pods->weight, limit = json_path_i64(j->spec, "backoffLimit", 6);
    if (!cstr_eq(json_path_cstr(j->spec, "template.spec.restartPolicy"), "OnFailure"))
        return false;
    return limit ? restarts >= limit : restarts > 0;
}

static bool past_deadline(struct job_pass *j)
{
    const struct json *limit = json_get(j->spec, "activeDeadlineSeconds"), *start = json_get(j->status, "startTime");
    if (json_absent(limit) || json_absent(start) || j->suspended)
        return false;
    int64_t elapsed = plan_now_s(j->plan) - ctl_time(start), left = json_i64(limit, 0) - (elapsed > 0 ? elapsed : 0);
    if (left > 0) /* even if this reconcile fails */
        controller_enqueue_after(j->ctl->workload.unit.controller, j->key, (left < LONGEST_WAIT_S ? left : LONGEST_WAIT_S) * 1000);
    return left <= 0;
}

static void judge_indexes(struct job_pass *j)
{
    int64_t lost = job_indexes_total(&j->lost);
    const struct json *most = json_get(j->spec, "maxFailedIndexes");
    if (!json_absent(most) && lost > json_i64(most, 0))
        fail(j, "MaxFailedIndexesExceeded", "Job has exceeded the specified maximal number of failed indexes");
    else if (lost && lost + job_indexes_total(&j->done) >= j->completions)
        fail(j, "FailedIndexes", "Job has failed indexes");
    const char *met = j->end.type ? NULL : job_success_policy(j);
    if (met)
        j->end = (struct job_end){"SuccessCriteriaMet", "SuccessPolicy", met};
}

/* What was announced once stands. */
static void recall_end(struct job_pass *j)
{
    static const char *const types[] = {"SuccessCriteriaMet", "FailureTarget"};
    for (size_t i = 0; i < 2 && !j->end.type; i++) {
        const struct json *c = job_condition(j->job, types[i]);
        if (c)
            j->end = (struct job_end){types[i], json_path_cstr(c, "reason"), json_path_cstr(c, "message")};
    }
}

static void judge(struct job_pass *j)
{
    if (j->end.type)
        return;
    if (j->failed > json_path_i64(j->spec, "backoffLimit", 6) || restarted_too_often(j))
        fail(j, "BackoffLimitExceeded", "Job has reached the specified backoff limit");
    else if (past_deadline(j))
        fail(j, "DeadlineExceeded", "Job was active longer than specified deadline");
    else if (j->indexed)
        judge_indexes(j);
    bool enough = j->completions < 0 ? j->succeeded > 0 : j->succeeded >= j->completions;
    if (!j->end.type && enough && j->active == 0)
        j->end = (struct job_end){"SuccessCriteriaMet", "CompletionsReached", "Reached expected number of succeeded pods"};
}

/* ---- one reconcile ---- */

static void set_suspended(struct job_pass *j)
{
    const char *component = kind.component;
    if (j->suspended) {
        if (job_condition_set(j, "Suspended", true, "JobSuspended", "Job suspended")) {
            plan_event(j->plan, j->job, "Normal", "Suspended", component, "Job suspended");
            json_remove(j->status, "startTime");
        }
    } else if (job_condition_set(j, "Suspended", false, "JobResumed", "Job resumed")) {
        plan_event(j->plan, j->job, "Normal", "Resumed", component, "Job resumed");
        json_set_cstr(j->arena, j->status, "startTime", plan_now_text(j->plan));
    }
}

/* A pod that was to be given up, and stays after all, is counted again. */
static void track_again(struct job_pass *j)
{
    for (size_t i = 0; i < j->count; i++)
        if (j->pods[i].active && !j->pods[i].tracked && !j->pods[i].dropped)
            job_track(j->ctl, j->plan, j->pods[i].object, true);
}

/* Pods that simply run are of no concern, unless some must go. */
static bool concerns_all(const struct job_pass *j)
{
    if (j->object->deleting)
        return j->active && j->owned_pods->counts[JOB_TRACKED];
    return job_has_surplus(j) || (!j->end.type && !job_delay_known(j));
}

static int look_and_count(struct job_pass *j, bool all)
{
    int rc = job_look(j, all);
    return rc < 0 ? rc : job_count(j);
}

static int run(struct job_pass *j)
{
    size_t drops = 0;
    recall_end(j);
    int rc = look_and_count(j, false);
    if (rc < 0)
        return rc;
    if (!j->suspended && json_absent(json_get(j->status, "startTime")))
        json_set_cstr(j->arena, j->status, "startTime", plan_now_text(j->plan));
    judge(j);
    if (concerns_all(j))
        rc = look_and_count(j, true);
    if (rc == 0 && !j->object->deleting)
        rc = job_choose_drops(j, &drops);
    if (rc < 0)
        return rc;
    if (!j->end.type && !j->object->deleting)
        set_suspended(j);
    job_account(j);
    if (j->object->deleting)
        return 0;
    if (drops)
        job_drop(j);
    else if (!j->end.type)
        job_add(j);
    if (!j->end.type)
        track_again(j);
    return 0;
}

static struct job_pass begin(struct jobs *ctl, struct arena *a, struct plan *p, const char *key, const struct object *o)
{
    struct json *job = object_json(o, a);
    const struct json *spec = json_get(job, "spec"), *completions = json_get(spec, "completions");
    struct job_pass j = {.ctl = ctl, .arena = a, .plan = p, .key = key, .object = o, .job = job, .spec = spec};
    j.before = json_clone(a, json_get(job, "status"));
    j.status = json_object_at(a, job, "status");
    j.indexed = cstr_eq(json_path_cstr(spec, "completionMode"), "Indexed");
    j.per_index = j.indexed && !json_absent(json_get(spec, "backoffLimitPerIndex"));
    j.suspended = json_path_bool(spec, "suspend", false);
    j.replace_failed = cstr_eq(json_path_cstr(spec, "podReplacementPolicy"), "Failed") ||
                       !json_absent(json_get(spec, "podFailurePolicy"));
    j.completions = json_absent(completions) ? -1 : json_i64(completions, 0);
    return j;
}

static bool managed_elsewhere(const struct json *job)
{
    const struct json *by = json_path(job, "spec.managedBy");
    return !json_absent(by) && !str_is(json_str(by), "kubernetes.io/job-controller");
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct jobs *ctl = ctx;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct release release = {.ctl = ctl, .plan = p, .job = cache_get(ctl->workload.owners, ns, name)};
    struct job_pass j = release.job ? begin(ctl, a, p, key, release.job) : (struct job_pass){0};
    if (release.job && !j.job)
        return -E_NOMEM;
    if (managed_elsewhere(j.job))
        return 0;
    if (release.job)
        plan_report_failures(p, j.job, kind.component);
    if (plan_failure(p, "POST")) /* a quota may be raised at any time */
        controller_enqueue_after(ctl->workload.unit.controller, key, LONGEST_RETRY_MS);
    release.finished = job_condition(j.job, "Complete") || job_condition(j.job, "Failed");
    bool runs = release.job && !release.finished;
    if (runs && (rc = job_read_pods(&j)) <= 0)
        return rc;
    if (!runs || (int64_t)cache_index_count(ctl->workload.pods, "job-tracked", key) > j.owned_pods->counts[JOB_TRACKED])
        cache_index_each(ctl->workload.pods, "job-tracked", key, release_one, &release);
    if (runs)
        return run(&j);
    if (release.job)
        owned_pods_forget(&ctl->workload, release.job->uid);
    job_delay_forget(ctl, key);
    return 0;
}

static void done(struct ctl_unit *u)
{
    job_delays_done((struct jobs *)u);
    owned_pods_done(u);
}

int job_start(struct ctl *c)
{
    struct workload *w;
    int rc = workload_new(c, sizeof(struct jobs), "job", &kind, reconcile, pod_changed, &w);
    if (rc < 0)
        return rc;
    rc = owned_pods_init(w);
    w->unit.done = done;
    return rc < 0 ? rc : cache_index_add(w->pods, "job-tracked", index_tracked);
}
