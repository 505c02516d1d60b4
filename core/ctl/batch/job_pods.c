/* The pods of a Job: what became of each, which are given up, which are made. */
#include <stdio.h>
#include <stdlib.h>

#include "ctl/batch/job.h"

#define FAILURES         "batch.kubernetes.io/job-index-failure-count"
#define IGNORED_FAILURES "batch.kubernetes.io/job-index-ignored-failure-count"
#define INDEX_VARIABLE   "JOB_COMPLETION_INDEX"

enum { COUNTED_READ_MOST = 16 };

/* ---- what is there ---- */

static bool tracked(const struct json *pod)
{
    for (const struct json *f = json_first(json_path(pod, "metadata.finalizers")); f; f = f->next)
        if (str_is(json_str(f), JOB_FINALIZER))
            return true;
    return false;
}

static int64_t note(const struct json *pod, const char *key, int64_t otherwise)
{
    int64_t v;
    return str_to_i64(json_str(json_get(json_path(pod, "metadata.annotations"), key)), &v) < 0 || v < 0 ? otherwise : v;
}

static void look(struct job_pass *j, struct job_pod *p)
{
    const struct json *pod = p->item.tree;
    const char *phase = json_path_cstr(pod, "status.phase");
    bool going = p->item.object->deleting;
    p->tracked = tracked(pod);
    p->index = j->indexed ? note(pod, JOB_INDEX, -1) : -1;
    p->index = p->index < j->completions ? p->index : -1;
    p->succeeded = cstr_eq(phase, "Succeeded");
    /* One that was deleted may never come to its end: nobody runs it any more. */
    p->failed = cstr_eq(phase, "Failed") || (going && !p->succeeded && !j->replace_failed);
    p->active = ctl_pod_active(pod);
    p->terminating = going && !ctl_pod_finished(pod);
    j->active += p->active;
    j->ready += p->active && ctl_pod_ready(pod);
    j->terminating += p->terminating;
}

static int by_uid(const void *pa, const void *pb)
{
    const struct job_pod *a = pa, *b = pb;
    return strcmp(a->item.object->uid, b->item.object->uid);
}

struct job_pod *job_pod_find(const struct job_pass *j, struct str uid)
{
    size_t low = 0, high = j->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        int c = str_cmp(str_of(j->pods[middle].item.object->uid), uid);
        if (c == 0)
            return &j->pods[middle];
        if (c < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

int64_t job_pod_failures(const struct job_pod *p)
{
    return note(p->item.tree, FAILURES, 0);
}

/* Failures of the index that a pod belongs to, with its own. */
static int64_t failures_with(const struct job_pod *p)
{
    return job_pod_failures(p) + note(p->item.tree, IGNORED_FAILURES, 0) + 1;
}

static int by_index(const void *pa, const void *pb)
{
    const struct job_pod *a = *(struct job_pod *const *)pa, *b = *(struct job_pod *const *)pb;
    int64_t x = a->index, y = b->index;
    if (x == y) {
        x = failures_with(a);
        y = failures_with(b);
    }
    return (x > y) - (x < y);
}

static int look_at_indexes(struct job_pass *j)
{
    int64_t *running = arena_alloc(j->arena, (j->count + 1) * sizeof *running);
    size_t n = 0, kept = 0;
    j->last = arena_alloc(j->arena, (j->count + 1) * sizeof *j->last);
    if (!running || !j->last)
        return -E_NOMEM;
    for (size_t i = 0; i < j->count; i++) {
        struct job_pod *p = &j->pods[i];
        if (p->index >= 0 && p->active)
            running[n++] = p->index;
        if (p->index >= 0 && p->failed && p->tracked && j->per_index)
            j->last[j->last_count++] = p;
    }
    j->running = job_indexes_of(j->arena, running, n);
    qsort(j->last, j->last_count, sizeof *j->last, by_index);
    for (size_t i = 0; i < j->last_count; i++)
        if (i + 1 == j->last_count || j->last[i + 1]->index != j->last[i]->index)
            j->last[kept++] = j->last[i];
    j->last_count = kept;
    return 0;
}

void job_index_open(const struct json *pod, void (*emit)(void *, const char *), void *arg)
{
    const struct json *owner = ctl_controller_of(pod);
    if (cstr_eq(json_path_cstr(owner, "kind"), "Job") && (tracked(pod) || !ctl_pod_finished(pod)))
        emit(arg, json_path_cstr(owner, "uid"));
}

/* Pods that are counted tell only a new leader how long to back off: not worth reading when they are many. */
int job_look(struct job_pass *j)
{
    struct ctl_list pods;
    struct ctl_claimant who = workload_claimant(&j->ctl->workload, j->plan, j->job);
    if (json_path_i64(j->status, "succeeded", 0) + json_path_i64(j->status, "failed", 0) >= COUNTED_READ_MOST)
        who.index = "job-open";
    int rc = ctl_claim(j->plan, &who, &pods);
    if (rc < 0)
        return rc;
    j->pods = arena_zalloc(j->arena, (pods.count + 1) * sizeof *j->pods);
    if (!j->pods)
        return -E_NOMEM;
    for (size_t i = 0; i < pods.count; i++) {
        j->pods[i].item = pods.at[i];
        look(j, &j->pods[i]);
    }
    j->count = pods.count;
    qsort(j->pods, j->count, sizeof *j->pods, by_uid);
    return j->indexed ? look_at_indexes(j) : 0;
}

/* The last pod of an index that failed and is not counted yet. */
static struct job_pod *predecessor(const struct job_pass *j, int64_t index)
{
    size_t low = 0, high = j->last_count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (j->last[middle]->index < index)
            low = middle + 1;
        else
            high = middle;
    }
    return low < j->last_count && j->last[low]->index == index ? j->last[low] : NULL;
}

bool job_pod_held(const struct job_pass *j, const struct job_pod *p)
{
    return j->per_index && predecessor(j, p->index) == p && !job_indexes_has(&j->running, p->index) &&
           !job_indexes_has(&j->done, p->index) && !job_indexes_has(&j->lost, p->index);
}

int64_t job_pod_end(const struct job_pass *j, const struct json *pod)
{
    int64_t last = 0;
    for (const struct json *c = json_first(json_path(pod, "status.containerStatuses")); c; c = c->next) {
        int64_t at = ctl_time(json_path(c, "state.terminated.finishedAt"));
        last = at > last ? at : last;
    }
    int64_t deleted = ctl_time(json_path(pod, "metadata.deletionTimestamp")) -
                      json_path_i64(pod, "metadata.deletionGracePeriodSeconds", 0);
    last = last ? last : deleted > 0 ? deleted : ctl_time(json_get(ctl_condition(pod, "Ready"), "lastTransitionTime"));
    return last ? last : plan_now_s(j->plan);
}

/* ---- giving up ---- */

/* The dearest pod of each index stays; others of the index, and those of no index, go. */
static int64_t drop_duplicates(struct job_pod **of, size_t count)
{
    struct map seen = {0};
    int64_t n = 0;
    char key[24];
    for (size_t i = count; i-- > 0;) {
        struct job_pod *p = of[i];
        snprintf(key, sizeof key, "%lld", (long long)p->index);
        p->dropped = p->index < 0 || map_has(&seen, str_of(key)) || map_set(&seen, str_of(key), p, NULL) < 0;
        n += p->dropped;
    }
    map_done(&seen, NULL);
    return n;
}

static int64_t wanted(const struct job_pass *j)
{
    int64_t parallelism = json_path_i64(j->spec, "parallelism", 1);
    if (j->suspended || j->end.type)
        return 0;
    if (j->completions < 0)
        return j->succeeded ? j->active : parallelism;
    int64_t left = j->completions - j->succeeded;
    left = left < parallelism ? left : parallelism;
    return left > 0 ? left : 0;
}

int job_choose_drops(struct job_pass *j, size_t *ret_count)
{
    int64_t surplus = j->active - wanted(j), dropped = 0;
    struct ctl_list active = {0};
    if (j->active == 0 || (surplus <= 0 && !j->indexed))
        return 0;
    active.at = arena_alloc(j->arena, (size_t)j->active * sizeof *active.at);
    struct job_pod **of = arena_alloc(j->arena, (size_t)j->active * sizeof *of);
    if (!active.at || !of)
        return -E_NOMEM;
    for (size_t i = 0; i < j->count; i++)
        if (j->pods[i].active)
            active.at[active.count++] = j->pods[i].item;
    int rc = workload_sort(j->plan, &active);
    if (rc < 0)
        return rc;
    for (size_t i = 0; i < active.count; i++)
        of[i] = job_pod_find(j, str_of(active.at[i].object->uid));
    if (j->indexed)
        dropped = drop_duplicates(of, active.count);
    for (size_t i = 0; i < active.count && dropped < surplus; i++) {
        dropped += !of[i]->dropped;
        of[i]->dropped = true;
    }
    *ret_count = (size_t)dropped;
    return 0;
}

void job_track(struct jobs *ctl, struct plan *p, const struct object *pod, bool tracked)
{
    struct arena *a = plan_arena(p);
    struct json *patch = json_new(a, JSON_OBJECT), *meta = json_object_at(a, patch, "metadata");
    char *path = client_path(a, NULL, "v1", pod->namespace, "pods", pod->name, NULL);
    json_set_cstr(a, meta, "uid", pod->uid);
    json_append(a, json_array_at(a, meta, tracked ? "finalizers" : "$deleteFromPrimitiveList/finalizers"),
                json_new_cstr(a, JOB_FINALIZER));
    if (path)
        plan_patch(p, path, "application/strategic-merge-patch+json", patch, ctl->workload.pods, PLAN_TOLERATE_NOT_FOUND);
}

/* Without the finalizer first: what is given up is no failure. */
void job_drop(struct job_pass *j)
{
    size_t n = 0;
    for (size_t i = 0; i < j->count && n < JOB_BURST; i++)
        if (j->pods[i].dropped && ++n && j->pods[i].tracked && !j->pods[i].released)
            job_track(j->ctl, j->plan, j->pods[i].item.object, false);
    plan_barrier(j->plan);
    n = 0;
    for (size_t i = 0; i < j->count && n < JOB_BURST; i++)
        if (j->pods[i].dropped && ++n)
            workload_delete(&j->ctl->workload, j->plan, j->job, &j->pods[i].item);
    if (n == JOB_BURST)
        plan_requeue(j->plan, 1);
}

/* ---- making ---- */

/* Each container learns the index from the pod's label, unless it has such a variable. */
static void set_variables(struct arena *a, struct json *containers)
{
    for (struct json *c = json_first(containers); c; c = c->next) {
        struct json *v = json_first(json_get(c, "env"));
        while (v && !str_is(json_path_str(v, "name"), INDEX_VARIABLE))
            v = v->next;
        if (v)
            continue;
        v = json_append(a, json_array_at(a, c, "env"), json_new(a, JSON_OBJECT));
        json_set_cstr(a, v, "name", INDEX_VARIABLE);
        json_set_path(a, v, "valueFrom.fieldRef.fieldPath", json_new_cstr(a, "metadata.labels['" JOB_INDEX "']"));
    }
}

static void set_index(struct job_pass *j, struct json *pod, int64_t index)
{
    struct arena *a = j->arena;
    struct json *meta = json_get(pod, "metadata"), *notes = json_object_at(a, meta, "annotations");
    const char *name = j->object->name, *text = arena_printf(a, "%lld", (long long)index);
    char *host = arena_printf(a, "%s-%lld", name, (long long)index);
    char *pod_name = host ? ctl_random_name(j->ctl->workload.unit.ctl, a, host) : NULL;
    char *prefix = host ? arena_printf(a, "%s-", host) : NULL;
    const struct job_pod *before = predecessor(j, index);
    if (!text || !pod_name || !prefix)
        return;
    json_set_cstr(a, meta, "name", pod_name);
    json_set_cstr(a, meta, "generateName", prefix);
    json_set_cstr(a, notes, JOB_INDEX, text);
    json_set_cstr(a, json_object_at(a, meta, "labels"), JOB_INDEX, text);
    json_set_cstr(a, json_get(pod, "spec"), "hostname", host);
    set_variables(a, json_path(pod, "spec.containers"));
    set_variables(a, json_path(pod, "spec.initContainers"));
    if (!j->per_index)
        return;
    int64_t failures = before ? job_pod_failures(before) + !before->ignored : 0;
    int64_t ignored = before ? note(before->item.tree, IGNORED_FAILURES, 0) + before->ignored : 0;
    json_set_cstr(a, notes, FAILURES, arena_printf(a, "%lld", (long long)failures));
    if (ignored)
        json_set_cstr(a, notes, IGNORED_FAILURES, arena_printf(a, "%lld", (long long)ignored));
}

static void make(struct job_pass *j, int64_t at, int64_t index)
{
    struct workload *w = &j->ctl->workload;
    struct json *pod = workload_pod(w, j->plan, j->job, json_get(j->spec, "template"));
    if (!pod)
        return;
    json_append(j->arena, json_array_at(j->arena, json_get(pod, "metadata"), "finalizers"),
                json_new_cstr(j->arena, JOB_FINALIZER));
    if (index >= 0)
        set_index(j, pod, index);
    workload_pace(j->plan, at);
    workload_create(w, j->plan, j->job, pod);
}

/* The lowest indexes that nobody works on. */
static size_t free_indexes(struct job_pass *j, size_t most, int64_t *ret_values)
{
    int64_t *going = arena_alloc(j->arena, (j->count + 1) * sizeof *going);
    size_t n = 0;
    for (size_t i = 0; going && j->replace_failed && i < j->count; i++)
        if (j->pods[i].index >= 0 && j->pods[i].terminating)
            going[n++] = j->pods[i].index;
    struct job_indexes busy = job_indexes_of(j->arena, going, n);
    busy = job_indexes_join(j->arena, &busy, &j->running);
    busy = job_indexes_join(j->arena, &busy, &j->done);
    busy = job_indexes_join(j->arena, &busy, &j->lost);
    return job_indexes_missing(&busy, j->completions, most, ret_values);
}

void job_add(struct job_pass *j)
{
    int64_t delay = job_delay_left(j), made = 0, index[JOB_BURST];
    int64_t missing = wanted(j) - j->active - (j->replace_failed ? j->terminating : 0);
    if (missing <= 0)
        return;
    if (delay > 0 && !j->per_index) {
        plan_requeue(j->plan, delay * 1000);
        return;
    }
    if (missing > JOB_BURST)
        plan_requeue(j->plan, 1);
    missing = missing < JOB_BURST ? missing : JOB_BURST;
    if (j->indexed)
        missing = (int64_t)free_indexes(j, (size_t)missing, index);
    for (int64_t i = 0; i < missing; i++) {
        const struct job_pod *before = j->indexed ? predecessor(j, index[i]) : NULL;
        delay = before ? job_delay_of(j, failures_with(before), job_pod_end(j, before->item.tree)) : 0;
        if (delay > 0)
            plan_requeue(j->plan, delay * 1000);
        else
            make(j, made++, j->indexed ? index[i] : -1);
    }
}
