/* See volume_jobs.h. This file chooses the next job, fetches it, and reports its results. */
#include "node/kubelet/volumes/volume_jobs_int.h"

#include "kube/volume/data_disks.h"
#include "kube/volume/volume_backup.h"
#include "lib/base/backoff.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/context.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/volume_space.h"

enum {
    POLL_MS = 2000,
    GATHER_MS = 300, /* the leader annotates the volumes one by one */
    FIRST_RETRY_MS = 10 * 1000,
    MAX_RETRY_MS = 3600 * 1000,
    KEY_BYTES = 400,
    REQUEST_BYTES = 64,
};

struct attempts { /* of one request of one volume */
    char request[REQUEST_BYTES];
    int64_t retry_ms; /* monotonic; INT64_MAX: it has succeeded */
    int64_t last_ms;  /* when the last one began, also for an earlier request */
    struct backoff backoff;
    bool failed; /* the last one, also of an earlier request: pruning does not wait for it */
};

struct volume_jobs {
    struct node *node;
    struct cache_listener *listener;
    struct loop_timer look, report;
    struct map attempts; /* by VOLUME/JOB */
    struct volume_job *job;
};

/* NULL: out of memory, or the texts are none that the leader writes. */
static struct attempts *attempts_of(struct volume_jobs *all, const char *volume, const char *job,
                                    struct str request)
{
    char key[KEY_BYTES];
    if (strlen(volume) + strlen(job) + 2 > sizeof key || request.n >= REQUEST_BYTES)
        return NULL;
    STR_MUST_FORMAT(key, sizeof key, "%s/%s", volume, job);
    struct attempts *t = map_get(&all->attempts, str_of(key));
    if (!t && (!(t = mem_zalloc(sizeof *t)) || map_set(&all->attempts, str_of(key), t, NULL) < 0)) {
        mem_free(t);
        return NULL;
    }
    if (!str_is(request, t->request)) {
        *t = (struct attempts){.last_ms = t->last_ms, .failed = t->failed};
        STR_MUST_COPY(t->request, sizeof t->request, request);
    }
    return t;
}

/* NULL: the volume has no such request, or it has succeeded. */
static struct attempts *pending(struct volume_jobs *all, struct arena *a, const struct json *volume,
                                const char *job)
{
    const struct str request = volume_backup_annotation(volume, VOLUME_JOB_REQUEST, str_of(job));
    const struct json *result = volume_backup_result(a, volume, str_of(job));
    if (!request.n || (str_eq(json_path_str(result, "request"), request) &&
                       volume_backup_has_phase(result, "Succeeded")))
        return NULL;
    struct attempts *t = attempts_of(all, json_path_cstr(volume, "metadata.name"), job, request);
    return t && t->retry_ms != INT64_MAX ? t : NULL;
}

const struct json *volume_job_volume(struct volume_job *j, const char *name)
{
    const struct object *o = cache_get(disks_volumes(j->node->disks), "", name);
    return o ? object_json(o, &j->arena) : NULL;
}

bool volume_job_is_due(struct volume_job *j, const char *name, bool untried)
{
    const struct attempts *t = attempts_of(j->all, name, j->name, str_of(j->request));
    return t && t->retry_ms != INT64_MAX && !(untried && t->failed);
}

/* ---- the end of a job ---- */

static void job_free(struct volume_job *j)
{
    struct node *n = j->node;
    if (j->call)
        client_cancel(n->client, j->call);
    if (j->operating)
        n->o.operations.cancel(n->o.operations.self, j);
    volume_copy_release(j->copy);
    loop_timer_cancel(n->loop, &j->all->report);
    j->all->job = NULL;
    arena_done(&j->arena);
    mem_free(j);
}

static void finish(struct volume_job *j)
{
    loop_timer_set(j->node->loop, &j->all->look, 0);
    job_free(j);
}

static void report_next(void *ctx);

static void reported(void *ctx, const struct client_reply *r)
{
    struct volume_job *j = ctx;
    const bool again = r->rc < 0 && volume_job_volume(j, j->volumes[j->at]);
    j->call = NULL;
    if (again && !j->failure.code)
        log_warn("volume %s: cannot report a backup or restore: %s", j->volumes[j->at], r->message);
    j->failure.code = again ? E_UNAVAILABLE : 0;
    j->at += !again;
    loop_timer_set(j->node->loop, &j->all->report, again ? POLL_MS : 0);
}

static void report_next(void *ctx)
{
    struct volume_job *j = ((struct volume_jobs *)ctx)->job;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (j->at == j->count) {
        finish(j);
        return;
    }
    struct json *patch = json_new(&a, JSON_OBJECT);
    const char *key = arena_printf(&a, VOLUME_JOB_RESULT "%s", j->name);
    json_set_cstr(&a, json_object_at(&a, json_object_at(&a, patch, "metadata"), "annotations"),
                  key ? key : "", node_json_text(&a, j->results[j->at]));
    const struct client_request q = {
        .method = "PATCH",
        .content_type = "application/merge-patch+json",
        .body = str_of(node_json_text(&a, patch)),
        .path = client_path(&a, NULL, "v1", NULL, "persistentvolumes", j->volumes[j->at], NULL)};
    if (a.failed || client_do(j->node->client, &q, reported, j, &j->call) < 0)
        loop_timer_set(j->node->loop, &j->all->report, POLL_MS);
}

static void note_result(struct volume_job *j, const char *volume, const struct json *result)
{
    struct attempts *t = attempts_of(j->all, volume, j->name, str_of(j->request));
    const int64_t now_ms = loop_now_ms(j->node->loop);
    const char *what = cstr_eq(j->name, VOLUME_JOB_RESTORE) ? "restore"
                       : cstr_eq(j->name, VOLUME_JOB_CHECK) ? "check"
                                                            : "backup";
    if (t && volume_backup_has_phase(result, "Succeeded")) {
        log_info("volume %s: its %s has succeeded", volume, what);
        t->failed = false;
        t->retry_ms = INT64_MAX;
    } else if (t && volume_backup_has_phase(result, "Failed")) {
        log_warn("volume %s: its %s has failed: %s", volume, what,
                 json_path_cstr(result, "message"));
        t->failed = true;
        t->retry_ms = now_ms + backoff_next(&t->backoff, FIRST_RETRY_MS, MAX_RETRY_MS);
    } else if (t) {
        t->retry_ms = now_ms + POLL_MS;
    }
}

void volume_job_end(struct volume_job *j, const char *phase, const char *message)
{
    struct arena *a = &j->arena;
    volume_copy_release(j->copy);
    j->copy = NULL;
    j->restoring = false;
    for (size_t i = 0; i < j->count; i++) {
        struct json *result = j->results[i];
        json_set_cstr(a, result, "request", j->request);
        if (!json_get(result, "phase")) {
            json_set_cstr(a, result, "phase", phase);
            if (message[0])
                json_set_cstr(a, result, "message", message);
        }
        note_result(j, j->volumes[i], result);
    }
    j->at = 0;
    j->failure.code = 0;
    loop_timer_set(j->node->loop, &j->all->report, 0);
}

static void postpone(struct volume_job *j)
{
    for (size_t i = 0; i < j->count; i++)
        note_result(j, j->volumes[i], NULL);
    finish(j);
}

void volume_job_fail(struct volume_job *j, int rc, const char *message)
{
    if (rc == -E_BUSY || node_is_shutting_down(j->node))
        postpone(j);
    else
        volume_job_end(j, "Failed", message);
}

/* ---- its start ---- */

void volume_job_operate(struct volume_job *j, enum machine_operation operation, const char *action,
                        operation_done_fn *done)
{
    const struct machine_operations *o = &j->node->o.operations;
    if (action)
        json_set_cstr(&j->arena, j->arguments, "action", action);
    const int rc =
        j->arena.failed ? -E_NOMEM : o->request(o->self, operation, j->arguments, -1, done, j);
    j->operating = true;
    if (rc < 0)
        done(j, &(struct operation_result){.rc = rc, .message = err_text(rc), .fd = -1});
}

static bool find_disk(struct volume_job *j)
{
    struct arena *a = &j->arena;
    const struct str name = json_path_str(j->arguments, "disk");
    const struct json *node = object_json(cache_get(j->node->self, "", j->node->o.node_name), a);
    struct storage_disk disk;
    if (name.n && !storage_disk_by_name(storage_disks_of_node(a, node), name, &disk)) {
        err_set(&j->failure, E_NOT_FOUND, "the data disk \"" STR_FMT "\" is not ready on node %s",
                STR_ARG(name), j->node->o.node_name);
        return false;
    }
    if (name.n)
        json_set_str(a, j->arguments, "diskPath", disk.path);
    return true;
}

/* Only 404 is the owner's to fix. 409 means that the annotation is ahead of the status, or stale.
 */
static void fetched(void *ctx, const struct client_reply *r)
{
    struct volume_job *j = ctx;
    struct json *response = NULL;
    j->call = NULL;
    if (r->rc == -E_NOT_FOUND) {
        volume_job_fail(j, r->rc, r->message);
        return;
    }
    if (r->rc < 0 || json_parse(&j->arena, r->body, &json_options_trusted, &response, NULL) < 0 ||
        !str_is(json_path_str(response, "job.request"), j->request)) {
        postpone(j);
        return;
    }
    j->arguments = json_get(response, "job");
    json_set_cstr(&j->arena, j->arguments, "node", j->node->o.node_name);
    json_set_i64(&j->arena, j->arguments, "keepBytes",
                 volume_space_keep(j->node->volume_space, DISK_BYTES));
    if (!find_disk(j))
        volume_job_fail(j, -E_NOT_FOUND, j->failure.text);
    else if (cstr_eq(j->name, VOLUME_JOB_RESTORE))
        volume_job_restore(j);
    else
        volume_job_back_up(j);
}

struct choice {
    struct volume_jobs *all;
    int64_t now_ms, wake_ms;
    struct attempts *attempts; /* NULL: nothing is due */
    const char *volume;
    char job[KEY_BYTES];
    bool any; /* volume has a request */
};

static void start(struct volume_jobs *all, const struct choice *c)
{
    struct volume_job *j = all->job = mem_zalloc(sizeof *j);
    c->attempts->last_ms = c->now_ms;
    if (!j) {
        loop_timer_set(all->node->loop, &all->look, POLL_MS);
        return;
    }
    struct arena *a = &j->arena;
    const bool restores = cstr_eq(c->job, VOLUME_JOB_RESTORE);
    *j = (struct volume_job){.all = all, .node = all->node, .count = 1};
    arena_init(a, LIMIT_RECONCILE_ARENA);
    j->name = arena_strdup(a, c->job);
    j->request = arena_strdup(a, c->attempts->request);
    j->volumes[0] = arena_strdup(a, c->volume);
    j->results[0] = json_new(a, JSON_OBJECT);
    if (!a->failed && cstr_eq(c->job, VOLUME_JOB_CHECK)) {
        volume_job_check(j);
        return;
    }
    const struct client_request q = {
        .method = "GET",
        .path = arena_printf(
            a, "/apis/machine.keelson.dev/v1alpha1/nodemachines/%s/volumejob?%s=%s",
            j->node->o.node_name, restores ? "restore" : "backup", restores ? c->volume : c->job)};
    if (a->failed || client_do(j->node->client, &q, fetched, j, &j->call) < 0) {
        c->attempts->retry_ms = c->now_ms + POLL_MS;
        finish(j);
    }
}

static int urgency(const char *job)
{
    return cstr_eq(job, VOLUME_JOB_CHECK) ? 2 : cstr_eq(job, VOLUME_JOB_RESTORE);
}

/* The one that has waited longest, so that a short schedule starves no volume. */
static bool is_before(const struct choice *c, const struct attempts *t, const char *job)
{
    if (!c->attempts || urgency(job) != urgency(c->job))
        return !c->attempts || urgency(job) > urgency(c->job);
    return t->last_ms < c->attempts->last_ms;
}

static bool consider(void *ctx, struct object *o)
{
    struct choice *c = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *volume =
        object_mentions(o, STR(VOLUME_JOB_REQUEST)) ? object_json(o, &a) : NULL;
    for (const struct json *m = json_first(json_path(volume, "metadata.annotations")); m;
         m = m->next) {
        if (!str_starts(m->key, STR(VOLUME_JOB_REQUEST)))
            continue;
        const char *job = m->key.p + strlen(VOLUME_JOB_REQUEST);
        struct attempts *t = pending(c->all, &a, volume, job);
        c->any = true;
        if (t && t->retry_ms > c->now_ms) {
            c->wake_ms = t->retry_ms < c->wake_ms ? t->retry_ms : c->wake_ms;
        } else if (t && is_before(c, t, job)) {
            c->attempts = t;
            c->volume = o->name;
            STR_MUST_COPY(c->job, sizeof c->job, str_of(job));
        }
    }
    return true;
}

static void look(void *ctx)
{
    struct volume_jobs *all = ctx;
    struct node *n = all->node;
    struct choice c = {.all = all, .now_ms = loop_now_ms(n->loop), .wake_ms = INT64_MAX};
    if (all->job || node_is_shutting_down(n))
        return;
    cache_each(disks_volumes(n->disks), consider, &c);
    if (c.attempts && node_recovered(n) && !node_is_offline(n)) {
        start(all, &c);
    } else if (c.attempts || c.wake_ms != INT64_MAX) {
        loop_timer_set(n->loop, &all->look, c.attempts ? POLL_MS : c.wake_ms - c.now_ms);
    } else if (!c.any) {
        map_done(&all->attempts, mem_free);
        map_init(&all->attempts);
    }
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    struct volume_jobs *all = ctx;
    if ((old && object_mentions(old, STR(VOLUME_JOB_REQUEST))) ||
        (new && object_mentions(new, STR(VOLUME_JOB_REQUEST))))
        loop_timer_set(all->node->loop, &all->look, GATHER_MS);
}

bool volume_jobs_is_restoring(const struct volume_jobs *all, const char *volume)
{
    return all && all->job && all->job->restoring && cstr_eq(all->job->volumes[0], volume);
}

bool volume_jobs_may_replace(struct volume_jobs *all, const char *volume)
{
    return volume_jobs_is_restoring(all, volume) && !volume_job_is_canceled(all->job);
}

int volume_jobs_new(struct node *n, struct volume_jobs **ret_jobs)
{
    static const struct cache_handlers handlers = {.changed = changed};
    struct volume_jobs *all = mem_zalloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    all->node = n;
    map_init(&all->attempts);
    loop_timer_init(&all->look, look, all);
    loop_timer_init(&all->report, report_next, all);
    const int rc = cache_listen(disks_volumes(n->disks), &handlers, all, &all->listener);
    if (rc < 0)
        volume_jobs_free(all);
    else
        *ret_jobs = all;
    return rc;
}

void volume_jobs_free(struct volume_jobs *all)
{
    if (!all)
        return;
    if (all->job)
        job_free(all->job);
    cache_unlisten(all->listener);
    loop_timer_cancel(all->node->loop, &all->look);
    map_done(&all->attempts, mem_free);
    mem_free(all);
}
