/*
 * CronJob: a Job at each time of a schedule, by the clock of spec.timeZone.
 *
 * A job's name holds its time, so that none is made twice; status.lastScheduleTime follows once the job is
 * there. When several times were missed, the last of them is made up for. What runs is listed in status.active: the jobs that were made here, not those that a person
 * made from the CronJob.
 *
 * Source: kubernetes.io, "CronJob"; KEP-19, KEP-3140.
 */
#include <stdio.h>
#include <stdlib.h>

#include "kube/client/plan_outcome.h"
#include "lib/base/limits.h"
#include "lib/codec/time.h"
#include "lib/codec/cron.h"
#include "controlplane/controllers/ctl_int.h"

#define COMPONENT "cronjob-controller"
#define TIME_NOTE "batch.kubernetes.io/cronjob-scheduled-timestamp"

enum { BURST = 500, MANY_MISSED = 100 };
enum { LOOK_S = 300 }; /* the machine's clock may be set meanwhile */

struct cronjobs {
    struct ctl_unit unit;
    struct cache *crons, *jobs;
    struct map told;      /* ctl_tell_once */
    struct map summaries; /* uid of a Job -> struct job_summary */
};

/* All that is read of a Job. It is kept, so that a long history is not decoded in each reconcile. */
struct job_summary {
    struct object *object; /* valid during a reconcile */
    int64_t resource_version;
    const char *end; /* "Complete", "Failed" or NULL */
    int64_t start_s, completion_s;
    bool scheduled; /* not made by hand */
    bool active;    /* as this reconcile finds */
};

/* One reconcile of one CronJob. */
struct cron_pass {
    struct cronjobs *ctl;
    struct arena *arena;
    struct plan *plan;
    const struct object *object;
    struct json *cron, *status;
    const struct json *spec, *before;
    const char *key;
    struct job_summary *jobs; /* its own, the latest first */
    size_t job_count, active_count;
    const struct zone *zone;
    struct cron schedule;
    int rc;
};

static void tell(struct cron_pass *c, const char *type, const char *reason, const char *message)
{
    ctl_tell_once(&c->ctl->told, c->plan, c->cron, type, reason, COMPONENT, message ? message : "");
}

/* ---- its jobs ---- */

static const char *end_of(const struct json *job)
{
    static const char *const types[] = {"Complete", "Failed"};
    for (size_t i = 0; i < 2; i++)
        if (cstr_eq(json_path_cstr(ctl_condition(job, types[i]), "status"), "True"))
            return types[i];
    return NULL;
}

static const struct job_summary *summary_of(struct cronjobs *ctl, const struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct job_summary *s = map_get(&ctl->summaries, str_of(o->uid));
    if (s && s->resource_version == o->resource_version)
        return s;
    mem_free(map_remove(&ctl->summaries, str_of(o->uid)));
    const struct json *job = object_json(o, &a), *start = json_path(job, "status.startTime");
    const struct job_summary read = {
        .resource_version = o->resource_version,
        .end = end_of(job),
        .start_s = json_absent(start) ? INT64_MAX : ctl_time(start),
        .completion_s = ctl_time(json_path(job, "status.completionTime")),
        .scheduled = json_get(json_path(job, "metadata.annotations"), TIME_NOTE) != NULL,
    };
    s = job && !a.failed ? mem_dup(&read, sizeof read) : NULL;
    if (s && map_set(&ctl->summaries, str_of(o->uid), s, NULL) == 0)
        return s;
    mem_free(s);
    return NULL;
}

static bool take_job(void *ctx, struct object *o)
{
    struct cron_pass *c = ctx;
    const struct job_summary *s = summary_of(c->ctl, o);
    if (!s) {
        c->rc = -E_NOMEM;
        return false;
    }
    c->jobs[c->job_count] = *s;
    c->jobs[c->job_count++].object = o;
    return true;
}

static int later_first(const void *pa, const void *pb)
{
    const struct job_summary *a = pa, *b = pb;
    if (a->start_s != b->start_s)
        return a->start_s > b->start_s ? -1 : 1;
    return strcmp(b->object->name, a->object->name);
}

static void set_time(struct cron_pass *c, const char *field, int64_t time_s)
{
    char text[TIME_TEXT];
    time_format(time_s * 1000000, text);
    json_set_cstr(c->arena, c->status, field, text);
}

static void look_at_job(struct cron_pass *c, struct job_summary *job, bool listed)
{
    const char *name = job->object->name;
    job->active = !job->end && (listed || (job->scheduled && !job->object->deleting));
    c->active_count += job->active;
    if (job->end && listed)
        plan_event(c->plan, c->cron, "Normal", "SawCompletedJob", COMPONENT,
                   arena_printf(c->arena, "Saw completed job: %s, condition: %s", name, job->end));
    else if (!job->end && !listed && !job->scheduled)
        tell(c, "Warning", "UnexpectedJob",
             arena_printf(c->arena, "Saw a job that the controller did not create or forgot: %s", name));
    if (cstr_eq(job->end, "Complete") && job->completion_s > ctl_time(json_get(c->status, "lastSuccessfulTime")))
        set_time(c, "lastSuccessfulTime", job->completion_s);
}

static int look(struct cron_pass *c)
{
    struct map listed = {0};
    c->jobs = arena_alloc(c->arena, (cache_index_count(c->ctl->jobs, "controller", c->object->uid) + 1) * sizeof *c->jobs);
    if (!c->jobs)
        return -E_NOMEM;
    cache_index_each(c->ctl->jobs, "controller", c->object->uid, take_job, c);
    qsort(c->jobs, c->job_count, sizeof *c->jobs, later_first);
    for (struct json *a = json_first(json_get(c->before, "active")); a && c->rc == 0; a = a->next) {
        c->rc = map_set(&listed, json_path_str(a, "uid"), a, NULL);
        if (!cache_get(c->ctl->jobs, c->object->namespace, json_path_cstr(a, "name")))
            plan_event(c->plan, c->cron, "Normal", "MissingJob", COMPONENT,
                       arena_printf(c->arena, "Active job went missing: %s", json_path_cstr(a, "name")));
    }
    for (size_t i = 0; i < c->job_count; i++)
        look_at_job(c, &c->jobs[i], map_has(&listed, str_of(c->jobs[i].object->uid)));
    map_done(&listed, NULL);
    return c->rc;
}

/* The oldest first. */
static void list_active(struct cron_pass *c)
{
    struct arena *a = c->arena;
    json_remove(c->status, "active");
    for (size_t i = c->job_count; i-- > 0;) {
        const struct object *o = c->jobs[i].object;
        if (!c->jobs[i].active)
            continue;
        struct json *ref = json_append(a, json_array_at(a, c->status, "active"), json_new(a, JSON_OBJECT));
        const char *version = arena_printf(a, "%lld", (long long)o->resource_version);
        json_set_cstr(a, ref, "apiVersion", "batch/v1");
        json_set_cstr(a, ref, "kind", "Job");
        json_set_cstr(a, ref, "name", o->name);
        json_set_cstr(a, ref, "namespace", o->namespace);
        json_set_cstr(a, ref, "resourceVersion", version ? version : "");
        json_set_cstr(a, ref, "uid", o->uid);
    }
}

static void delete_job(struct cron_pass *c, const struct object *job)
{
    struct json *options = json_new(c->arena, JSON_OBJECT);
    char *path = client_path(c->arena, "batch", "v1", job->namespace, "jobs", job->name, NULL);
    char *message = arena_printf(c->arena, "Deleted job %s", job->name);
    json_set_cstr(c->arena, options, "propagationPolicy", "Background");
    if (!path || !message)
        return;
    plan_delete(c->plan, path, job, options, c->ctl->jobs);
    plan_event_done(c->plan, c->cron, "SuccessfulDelete", COMPONENT, message);
    plan_event_failed(c->plan, c->cron, "FailedDelete", COMPONENT, "Deleted job");
}

/* Of the jobs that ended so, the latest `limit` stay. */
static void keep_latest(struct cron_pass *c, const char *end, const char *limit)
{
    const struct json *most = json_get(c->spec, limit);
    int64_t seen = 0, deleted = 0;
    for (size_t i = 0; i < c->job_count && !json_absent(most) && deleted < BURST; i++) {
        const struct job_summary *job = &c->jobs[i];
        if (cstr_eq(job->end, end) && ++seen > json_i64(most, 0) && !job->object->deleting) {
            delete_job(c, job->object);
            deleted++;
        }
    }
}

/* Before the status is written, which then no longer lists them. */
static void delete_active(struct cron_pass *c)
{
    for (size_t i = 0; i < c->job_count; i++)
        if (c->jobs[i].active) {
            delete_job(c, c->jobs[i].object);
            c->jobs[i].active = false;
        }
    plan_barrier(c->plan);
}

/* ---- its times ---- */

static const char *mail_time(struct arena *a, int64_t time_s)
{
    static const char days[] = "ThuFriSatSunMonTueWed", months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    int64_t day = time_s / 86400, rest = time_s % 86400, year;
    int month, date;
    time_civil_from_days(day, &year, &month, &date);
    const char *text = arena_printf(a, "%.3s, %02d %.3s %lld %02d:%02d:%02d +0000", days + day % 7 * 3, date,
                                    months + (month - 1) * 3, (long long)year, (int)(rest / 3600),
                                    (int)(rest / 60 % 60), (int)(rest % 60));
    return text ? text : "";
}

/* "2026-03-29T09:00:00+02:00" */
static const char *local_time(struct cron_pass *c, int64_t time_s)
{
    const struct zone *zone = c->schedule.zone ? c->schedule.zone : c->zone;
    int32_t offset = zone_offset(zone, time_s, NULL), distance = offset < 0 ? -offset : offset;
    char text[TIME_TEXT];
    time_format((time_s + offset) * 1000000, text);
    const char *all = offset ? arena_printf(c->arena, "%.19s%c%02d:%02d", text, offset < 0 ? '-' : '+', distance / 3600,
                                            distance / 60 % 60)
                             : arena_strdup(c->arena, text);
    return all ? all : "";
}

static bool read_schedule(struct cron_pass *c)
{
    const struct json *zone = json_get(c->spec, "timeZone");
    struct str text = json_path_str(c->spec, "schedule");
    struct err why = {0};
    if (!json_absent(zone) && zone_find(&c->ctl->unit.ctl->zones, c->arena, json_str(zone), &c->zone, &why) < 0) {
        tell(c, "Warning", "UnknownTimeZone", arena_printf(c->arena, "invalid timeZone: \"%s\": %s", json_cstr(zone), why.text));
        return false;
    }
    if (cron_parse(text, &c->ctl->unit.ctl->zones, c->arena, &c->schedule, &why) < 0) {
        tell(c, "Warning", "UnparseableSchedule",
             arena_printf(c->arena, "unparseable schedule: \"" STR_FMT "\" : %s", STR_ARG(text), why.text));
        return false;
    }
    return true;
}

/* The last time that was not acted on; 0: none. The next one wakes us. */
static int64_t due_time(struct cron_pass *c)
{
    const struct json *last = json_get(c->status, "lastScheduleTime"), *deadline = json_get(c->spec, "startingDeadlineSeconds");
    int64_t now = plan_now_s(c->plan), missed = 0, due = 0, next = 0;
    int64_t from = ctl_time(json_absent(last) ? json_path(c->cron, "metadata.creationTimestamp") : last);
    int64_t at = json_absent(deadline) || c->schedule.every_s ? from : now - json_i64(deadline, 0);
    at = at > from ? at : from;
    bool none = cron_last(&c->schedule, at * 1000000, now * 1000000, c->zone, &due) < 0;
    for (next = at * 1000000; !none && missed <= MANY_MISSED && next <= now * 1000000; missed++)
        if (cron_next(&c->schedule, next, c->zone, &next) < 0)
            break;
    if (missed > MANY_MISSED)
        tell(c, "Warning", "TooManyMissedTimes",
             "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew");
    if (cron_next(&c->schedule, !c->schedule.every_s ? now * 1000000 : none ? at * 1000000 : due, c->zone, &next) == 0) {
        int64_t wait = next / 1000000 - now;
        /* Even if this reconcile fails. */
        controller_enqueue_after(c->ctl->unit.controller, c->key, (wait < LOOK_S ? wait : LOOK_S) * 1000);
    } else {
        tell(c, "Warning", "InvalidSchedule",
             arena_printf(c->arena, "invalid schedule: %s : no such time within five years", json_path_cstr(c->spec, "schedule")));
    }
    return none ? 0 : due / 1000000;
}

/* ---- the next job ---- */

static struct json *make_job(struct cron_pass *c, const char *name, int64_t due)
{
    static const char *const taken[] = {"labels", "annotations"};
    struct arena *a = c->arena;
    const struct json *template = json_get(c->spec, "jobTemplate");
    struct json *job = json_new(a, JSON_OBJECT), *meta = json_object_at(a, job, "metadata");
    json_set_cstr(a, job, "apiVersion", "batch/v1");
    json_set_cstr(a, job, "kind", "Job");
    json_set_cstr(a, meta, "name", name);
    json_set_cstr(a, meta, "namespace", c->object->namespace);
    for (size_t i = 0; i < 2; i++) {
        const struct json *from = json_get(json_get(template, "metadata"), taken[i]);
        if (!json_absent(from))
            json_set(a, meta, taken[i], json_clone(a, from));
    }
    json_set_cstr(a, json_object_at(a, meta, "annotations"), TIME_NOTE, local_time(c, due));
    json_append(a, json_array_at(a, meta, "ownerReferences"),
                ctl_owner_reference(a, "batch/v1", "CronJob", c->object->name, c->object->uid));
    json_set(a, job, "spec", json_clone(a, json_get(template, "spec")));
    return job;
}

static void start_job(struct cron_pass *c, const char *name, int64_t due)
{
    char *path = client_path(c->arena, "batch", "v1", c->object->namespace, "jobs", NULL, NULL);
    char *message = arena_printf(c->arena, "Created job %s", name);
    if (!path || !message)
        return;
    plan_create(c->plan, path, make_job(c, name, due), c->ctl->jobs, PLAN_TOLERATE_EXISTS);
    plan_event_done(c->plan, c->cron, "SuccessfulCreate", COMPONENT, message);
    plan_event_failed(c->plan, c->cron, "FailedCreate", COMPONENT, "Error creating job");
    plan_may_be_refused(c->plan);
}

/* The time for which a job is to begin now; 0: none. */
static int64_t run_schedule(struct cron_pass *c, const char **ret_name)
{
    const struct json *deadline = json_get(c->spec, "startingDeadlineSeconds");
    if (c->object->deleting || json_path_bool(c->spec, "suspend", false) || !read_schedule(c))
        return 0;
    int64_t due = due_time(c);
    *ret_name = arena_printf(c->arena, "%s-%lld", c->object->name, (long long)(due / 60));
    if (!due || !*ret_name)
        return 0;
    if (cache_get(c->ctl->jobs, c->object->namespace, *ret_name)) {
        set_time(c, "lastScheduleTime", due);
        return 0;
    }
    if (!json_absent(deadline) && json_i64(deadline, 0) < plan_now_s(c->plan) - due) {
        tell(c, "Warning", "MissSchedule",
             arena_printf(c->arena, "Missed scheduled time to start a job: %s", mail_time(c->arena, due)));
        return 0;
    }
    if (cstr_eq(json_path_cstr(c->spec, "concurrencyPolicy"), "Forbid") && c->active_count) {
        tell(c, "Normal", "JobAlreadyActive",
             "Not starting job because prior execution is running and concurrency policy is Forbid");
        return 0;
    }
    return due;
}

/* ---- one reconcile ---- */

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct cron_pass c = {.ctl = ctx, .arena = a, .plan = p, .key = key};
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    c.object = cache_get(c.ctl->crons, ns, name);
    c.cron = c.object ? object_json(c.object, a) : NULL;
    if (!c.cron)
        return c.object ? -E_NOMEM : 0;
    c.spec = json_get(c.cron, "spec");
    c.status = json_object_at(a, c.cron, "status");
    c.before = json_clone(a, c.status);
    plan_report_failures(p, c.cron, COMPONENT);
    rc = look(&c);
    if (rc < 0)
        return rc;
    const char *next = NULL;
    int64_t due = run_schedule(&c, &next);
    if (due && cstr_eq(json_path_cstr(c.spec, "concurrencyPolicy"), "Replace"))
        delete_active(&c);
    list_active(&c);
    char *path = ctl_object_path(a, "batch", "v1", "cronjobs", c.cron, "status");
    if (path && !json_equal(c.before, c.status))
        plan_update(p, path, c.cron, c.ctl->crons);
    plan_barrier(p);
    if (due) /* first, so that an old Job that cannot be deleted does not stop the schedule */
        start_job(&c, next, due);
    if (!c.object->deleting) {
        keep_latest(&c, "Complete", "successfulJobsHistoryLimit");
        keep_latest(&c, "Failed", "failedJobsHistoryLimit");
    }
    return 0;
}

static void cron_changed(void *unit, struct object *old, struct object *new)
{
    struct cronjobs *ctl = unit;
    if (new)
        ctl_enqueue_self(unit, old, new);
    else
        map_remove(&ctl->told, str_of(old->uid));
}

static bool enqueue_one(void *ctx, struct object *o)
{
    struct cronjobs *ctl = ctx;
    controller_enqueue_object(ctl->unit.controller, o);
    return true;
}

static void job_changed(void *unit, struct object *old, struct object *new)
{
    struct cronjobs *ctl = unit;
    const struct object *job = new ? new : old;
    if (old)
        mem_free(map_remove(&ctl->summaries, str_of(old->uid)));
    if (old && new && old->controller_uid[0] && !cstr_eq(old->controller_uid, new->controller_uid))
        cache_index_each(ctl->crons, "uid", old->controller_uid, enqueue_one, ctl);
    if (job->controller_uid[0])
        cache_index_each(ctl->crons, "uid", job->controller_uid, enqueue_one, ctl);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct cronjobs *)u)->told, NULL);
    map_done(&((struct cronjobs *)u)->summaries, mem_free);
}

int cronjob_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct cronjobs), "cronjob", reconcile, &u);
    if (rc < 0)
        return rc;
    struct cronjobs *ctl = (struct cronjobs *)u;
    u->done = done;
    rc = ctl_unit_listen(u, "/apis/batch/v1/cronjobs", cron_changed, &ctl->crons);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/apis/batch/v1/jobs", job_changed, &ctl->jobs);
    if (rc == 0)
        rc = cache_index_add(ctl->crons, "uid", ctl_index_uid);
    return rc < 0 ? rc : cache_index_add(ctl->jobs, "controller", cache_index_controller);
}
