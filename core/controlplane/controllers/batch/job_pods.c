/* The pods of a Job: what became of each, which are given up, which are made. */
#include <stdio.h>
#include <stdlib.h>

#include "controlplane/controllers/batch/job.h"
#include "kube/machine_api/machine_power.h"

#define FAILURES         "batch.kubernetes.io/job-index-failure-count"
#define IGNORED_FAILURES "batch.kubernetes.io/job-index-ignored-failure-count"
#define INDEX_VARIABLE   "JOB_COMPLETION_INDEX"

enum { NAME_BASE = 58 }; /* of a generated name, before its random suffix */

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
    struct str text = json_str(json_get(json_path(pod, "metadata.annotations"), key));
    return str_to_i64(text, &v) < 0 || v < 0 || v > INT32_MAX ? otherwise : v;
}

static int64_t end_of(const struct job_pass *j, const struct json *pod)
{
    static const char *const lists[] = {"status.initContainerStatuses", "status.containerStatuses"};
    int64_t last = 0;
    for (size_t l = !ctl_pod_finished(pod); l < 2; l++) /* a sidecar ends last */
        for (const struct json *c = json_first(json_path(pod, lists[l])); c; c = c->next) {
            int64_t at = ctl_time(json_path(c, "state.terminated.finishedAt"));
            last = at > last ? at : last;
        }
    int64_t deleted = ctl_time(json_path(pod, "metadata.deletionTimestamp")) -
                      json_path_i64(pod, "metadata.deletionGracePeriodSeconds", 0);
    last = last ? last : deleted > 0 ? deleted : ctl_time(json_get(ctl_condition(pod, "Ready"), "lastTransitionTime"));
    return last ? last : plan_now_s(j->plan);
}

static int64_t restarts_of(const struct json *pod)
{
    static const char *const lists[] = {"status.initContainerStatuses", "status.containerStatuses"};
    int64_t restarts = 0;
    for (size_t l = 0; l < 2 && !ctl_pod_finished(pod); l++)
        for (const struct json *c = json_first(json_path(pod, lists[l])); c; c = c->next)
            restarts += json_path_i64(c, "restartCount", 0);
    const int64_t by_shutdowns = note(pod, POD_SHUTDOWN_RESTARTS, 0);
    return restarts > by_shutdowns ? restarts - by_shutdowns : 0;
}

static struct owned_pod_facts judge(void *ctx, struct arena *a, struct owned_pod *m, const struct ctl_item *item)
{
    const struct job_pass *j = ctx;
    const struct json *pod = item->tree;
    const char *phase = json_path_cstr(pod, "status.phase");
    bool going = item->object->deleting, terminating = going && !ctl_pod_finished(pod);
    struct job_pod p = {.object = item->object, .standing = &m->standing, .tracked = tracked(pod), .end_s = end_of(j, pod)};
    p.index = j->indexed ? note(pod, JOB_INDEX, -1) : -1;
    p.failures = note(pod, FAILURES, 0);
    p.ignored_failures = note(pod, IGNORED_FAILURES, 0);
    p.succeeded = cstr_eq(phase, "Succeeded");
    /* One that was deleted may never come to its end: nobody runs it any more. */
    p.failed = cstr_eq(phase, "Failed") || (going && !p.succeeded && !j->replace_failed);
    p.fail_job = p.failed && p.tracked && job_failure_policy(j, &p, pod);
    p.active = ctl_pod_active(pod);
    m->kept = mem_dup(&p, sizeof p);
    a->failed |= !m->kept;
    unsigned facts = p.active << JOB_ACTIVE | (p.active || (terminating && j->replace_failed)) << JOB_BUSY |
                     (p.active && ctl_pod_ready(pod)) << JOB_READY | terminating << JOB_TERMINATING | p.tracked << JOB_TRACKED;
    return (struct owned_pod_facts){facts, .open = p.active != p.tracked, .ordinal = p.index, .weight = restarts_of(pod)};
}

int job_read_pods(struct job_pass *j)
{
    static const char *const basis[] = {"spec.podReplacementPolicy", "spec.podFailurePolicy", "spec.completionMode", NULL};
    const struct owned_pods_rules rules = {judge, j, basis, .ranked = 1u << JOB_ACTIVE | 1u << JOB_BUSY};
    int rc = owned_pods_open(&j->ctl->workload, j->plan, j->job, &rules, &j->owned_pods);
    if (rc <= 0)
        return rc;
    j->active = j->owned_pods->counts[JOB_ACTIVE];
    j->ready = j->owned_pods->counts[JOB_READY];
    j->terminating = j->owned_pods->counts[JOB_TERMINATING];
    return 1;
}

static int by_uid(const void *pa, const void *pb)
{
    const struct job_pod *a = pa, *b = pb;
    return strcmp(a->object->uid, b->object->uid);
}

struct job_pod *job_pod_find(const struct job_pass *j, struct str uid)
{
    size_t low = 0, high = j->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        int c = str_cmp(str_of(j->pods[middle].object->uid), uid);
        if (c == 0)
            return &j->pods[middle];
        if (c < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

/* Failures of the index that a pod belongs to, with its own. */
static int64_t failures_with(const struct job_pod *p)
{
    return p->failures + p->ignored_failures + 1;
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
    size_t kept = 0;
    j->last_count = 0;
    j->last = arena_alloc(j->arena, (j->count + 1) * sizeof *j->last);
    if (!j->last)
        return -E_NOMEM;
    for (size_t i = 0; i < j->count; i++) {
        struct job_pod *p = &j->pods[i];
        if (p->index >= 0 && p->failed && p->tracked && j->per_index)
            j->last[j->last_count++] = p;
    }
    qsort(j->last, j->last_count, sizeof *j->last, by_index);
    for (size_t i = 0; i < j->last_count; i++)
        if (i + 1 == j->last_count || j->last[i + 1]->index != j->last[i]->index)
            j->last[kept++] = j->last[i];
    j->last_count = kept;
    return 0;
}

static void take(struct job_pass *j, const struct owned_pod *m)
{
    struct job_pod *p = &j->pods[j->count];
    if (!m->kept)
        return;
    *p = *(const struct job_pod *)m->kept;
    p->index = p->index < j->completions ? p->index : -1;
    j->count++;
}

int job_look(struct job_pass *j, bool all)
{
    const struct owned_pods *r = j->owned_pods;
    const struct owned_pod *m;
    struct map_iter it;
    void *value;
    size_t open = 0;
    LIST_EACH(m, &r->open, open)
        open++;
    j->count = 0;
    j->pods = arena_alloc(j->arena, ((all ? r->pods.count : open) + 1) * sizeof *j->pods);
    if (!j->pods)
        return -E_NOMEM;
    if (all)
        for (map_iter_init(&r->pods, &it); map_iter_next(&r->pods, &it, NULL, &value);)
            take(j, value);
    else
        LIST_EACH(m, &r->open, open)
            take(j, m);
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
    return j->per_index && predecessor(j, p->index) == p && !owned_pods_at(j->owned_pods, JOB_ACTIVE, p->index) &&
           !job_indexes_has(&j->done, p->index) && !job_indexes_has(&j->lost, p->index);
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

bool job_has_surplus(const struct job_pass *j)
{
    return j->active > wanted(j) || (j->indexed && j->active > owned_pods_count(j->owned_pods, JOB_ACTIVE, 0, j->completions));
}

static int expendable(const void *a, const void *b, void *now_s)
{
    char x[WORKLOAD_RANK_BYTES], y[WORKLOAD_RANK_BYTES];
    workload_rank((*(struct job_pod *const *)a)->standing, *(int64_t *)now_s, x);
    workload_rank((*(struct job_pod *const *)b)->standing, *(int64_t *)now_s, y);
    return memcmp(x, y, sizeof x);
}

int job_choose_drops(struct job_pass *j, size_t *ret_count)
{
    int64_t surplus = j->active - wanted(j), dropped = 0, now_s = plan_now_s(j->plan);
    size_t count = 0;
    if (!job_has_surplus(j))
        return 0;
    struct job_pod **of = arena_alloc(j->arena, (size_t)j->active * sizeof *of);
    if (!of)
        return -E_NOMEM;
    for (size_t i = 0; i < j->count; i++)
        if (j->pods[i].active)
            of[count++] = &j->pods[i];
    if (surplus < j->active)
        qsort_r(of, count, sizeof *of, expendable, &now_s);
    if (j->indexed)
        dropped = drop_duplicates(of, count);
    for (size_t i = 0; i < count && dropped < surplus; i++) {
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
            job_track(j->ctl, j->plan, j->pods[i].object, false);
    plan_barrier(j->plan);
    n = 0;
    for (size_t i = 0; i < j->count && n < JOB_BURST; i++)
        if (j->pods[i].dropped && ++n)
            workload_delete(&j->ctl->workload, j->plan, j->job, &(struct ctl_item){.object = j->pods[i].object});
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
    /* A long name is cut before the index. */
    char *base = text ? arena_printf(a, "%.*s-%s", (int)(NAME_BASE - 2 - strlen(text)), name, text) : NULL;
    char *pod_name = base ? ctl_random_name(j->ctl->workload.unit.ctl, a, base) : NULL;
    char *prefix = base ? arena_printf(a, "%s-", base) : NULL;
    const struct job_pod *before = predecessor(j, index);
    if (!host || !pod_name || !prefix)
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
    int64_t failures = before ? before->failures + !before->ignored : 0;
    int64_t ignored = before ? before->ignored_failures + before->ignored : 0;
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
    if (!tracked(pod))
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
    const struct job_indexes over = job_indexes_join(j->arena, &j->done, &j->lost);
    size_t count = 0;
    for (size_t i = 0; i <= over.count && count < most; i++) {
        int64_t n = i ? over.at[i - 1].last + 1 : 0, end = i < over.count ? over.at[i].first : j->completions;
        while (count < most && (n = owned_pods_gap(j->owned_pods, JOB_BUSY, n, end)) >= 0)
            ret_values[count++] = n++;
    }
    return count;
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
    for (int64_t i = 0; i < missing && workload_has_room(j->plan, made); i++) {
        const struct job_pod *before = j->indexed ? predecessor(j, index[i]) : NULL;
        delay = before ? job_delay_of(j, failures_with(before), before->end_s) : 0;
        if (delay > 0)
            plan_requeue(j->plan, delay * 1000);
        else
            make(j, made++, j->indexed ? index[i] : -1);
    }
}
