/* One attempt of a job: its request to the route, its steps of restic, and its report. See
 * volume_jobs.h. */
#include "node/kubelet/volumes/volume_jobs_int.h"

#include "kube/volume/data_disks.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/context.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/replaced.h"
#include "node/kubelet/volumes/volume_space.h"
#include "node/kubelet/volumes/volume_users.h"

static const char *const lane_names[VOLUME_LANES] = {
    [VOLUME_LANE_READ] = "read", [VOLUME_LANE_WRITE] = "write"};

const struct json *volume_job_volume(struct volume_job *j)
{
    const struct object *o = cache_get(disks_volumes(j->node->disks), "", j->volumes[0]);
    return o ? object_json(o, &j->arena) : NULL;
}

void volume_job_add_member(struct volume_job *j, const struct json *job)
{
    if (j->count == VOLUME_COPY_MAX_VOLUMES)
        return;
    j->members[j->count] = job;
    j->volumes[j->count] = json_path_cstr(job, "spec.volumeName");
    j->results[j->count++] = json_new(&j->arena, JSON_OBJECT);
}

void volume_job_free(struct volume_job *j)
{
    struct node *n = j->node;
    if (j->call)
        client_cancel(n->client, j->call);
    n->o.operations.cancel(n->o.operations.self, j);
    if (j->restoring)
        replaced_cancel(n, j);
    volume_copy_release(j->copy);
    loop_timer_cancel(n->loop, &j->timer);
    j->all->running[j->lane] = NULL;
    arena_done(&j->arena);
    mem_free(j);
}

static void finish(struct volume_job *j)
{
    loop_timer_set(j->node->loop, &j->all->look, 0);
    volume_job_free(j);
}

/* ---- the report ---- */

/* What an earlier attempt has said goes, except for what describes the last success. */
static struct json *status_patch(struct arena *a, const struct json *job, const struct json *result)
{
    static const char *const transient[] = {"message", "missing",  "omittedPoints",
                                            "point",   "points",   "replaced",
                                            "reason",  "undoable", "undoLimitBytes"};
    struct json *patch = json_new(a, JSON_OBJECT);
    struct json *status = json_set(a, patch, "status", json_clone(a, result));
    json_set_path(a, patch, "metadata.uid", json_clone(a, json_path(job, "metadata.uid")));
    json_set_i64(a, status, "observedGeneration", json_path_i64(job, "metadata.generation", 0));
    for (size_t i = 0; i < sizeof transient / sizeof transient[0]; i++)
        if (!json_get(status, transient[i]))
            json_set(a, status, transient[i], json_new(a, JSON_NULL));
    return patch;
}

static const char *status_path(struct arena *a, const struct json *job)
{
    return arena_printf(a, VOLUME_JOBS_PATH "/%s/status", json_path_cstr(job, "metadata.name"));
}

static int send_patch(struct volume_job *j, struct arena *a, const char *path,
                      const struct json *body, client_reply_fn *done)
{
    const struct client_request q = {.method = "PATCH",
                                     .content_type = "application/merge-patch+json",
                                     .body = str_of(node_json_text(a, body)),
                                     .path = path};
    return a->failed ? -E_NOMEM : client_do(j->node->client, &q, done, j, &j->call);
}

/* A result that the API refuses would block the lane for ever, so the job counts as failed. */
static void reported(void *ctx, const struct client_reply *r)
{
    struct volume_job *j = ctx;
    const struct json *job = j->members[j->at];
    const bool is_refused = r->status >= 400 && r->status < 500 && r->status != 429;
    const bool again = r->rc < 0 && !is_refused && volume_jobs_order_of(j->all, job);
    j->call = NULL;
    if (r->rc < 0 && !j->failure.code && volume_jobs_order_of(j->all, job))
        log_warn("volume job %s: cannot report its result: %s",
                 json_path_cstr(job, "metadata.name"), r->message);
    j->failure.code = again ? E_UNAVAILABLE : 0;
    if (is_refused) {
        json_set_cstr(&j->arena, j->results[j->at], "phase", "Failed");
        json_set_cstr(&j->arena, j->results[j->at], "message", r->message);
    }
    if (!again)
        volume_jobs_note(j->all, job, j->results[j->at++]);
    loop_timer_set(j->node->loop, &j->timer, again ? VOLUME_JOB_POLL_MS : 0);
}

/* A partner that was copied again still has its earlier backup of the run. */
static bool keeps_success(const struct volume_job *j)
{
    return volume_job_has_phase(j->members[j->at], "Succeeded") &&
           !volume_backup_has_phase(j->results[j->at], "Succeeded");
}

static void report_next(struct volume_job *j)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    while (j->at < j->count && keeps_success(j))
        j->at++;
    if (j->at == j->count) {
        finish(j);
        return;
    }
    struct json *body = status_patch(&a, j->members[j->at], j->results[j->at]);
    const char *path = status_path(&a, j->members[j->at]);
    if (j->is_old_form)
        volume_job_old_report(j, &a, &body, &path);
    if (send_patch(j, &a, path, body, reported) < 0)
        loop_timer_set(j->node->loop, &j->timer, VOLUME_JOB_POLL_MS);
}

static void postpone(struct volume_job *j)
{
    for (size_t i = 0; i < j->count; i++)
        volume_jobs_note(j->all, j->members[i], NULL);
    finish(j);
}

void volume_job_end(struct volume_job *j, const char *phase, const char *message)
{
    struct arena *a = &j->arena;
    for (size_t i = 0; i < j->count; i++) {
        json_set_cstr(a, j->results[i], "phase", phase);
        if (message[0] && !json_get(j->results[i], "message"))
            json_set_cstr(a, j->results[i], "message", message);
    }
    if (j->canceled || a->failed) {
        postpone(j);
        return;
    }
    volume_copy_release(j->copy);
    j->copy = NULL;
    j->restoring = false;
    j->reporting = true;
    j->at = 0;
    j->failure.code = 0;
    loop_timer_set(j->node->loop, &j->timer, 0);
}

void volume_job_fail(struct volume_job *j, int rc, const char *message)
{
    for (size_t i = 0; i < j->count; i++) {
        json_remove(j->results[i], "message");
        json_remove(j->results[i], "sizeBytes");
        json_remove(j->results[i], "addedBytes");
    }
    if (rc == -E_BUSY || node_is_shutting_down(j->node))
        postpone(j);
    else
        volume_job_end(j, "Failed", message);
}

/* ---- steps ---- */

static void stopped(void *ctx, const struct operation_result *r)
{
    (void)ctx;
    if (r->rc < 0 && r->rc != -E_BUSY)
        log_warn("cannot stop restic: %s", r->message);
}

void volume_job_stop_lane(struct node *n, enum volume_lane lane)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct machine_operations *o = &n->o.operations;
    struct json *arguments = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, arguments, "action", "stop");
    json_set_cstr(&a, arguments, "lane", lane_names[lane]);
    if (!a.failed)
        (void)!o->request(o->self, OPERATION_RESTIC, arguments, -1, stopped, NULL);
}

/* A busy lane has a step that an earlier process of this node began, and nobody awaits. */
static void step_ended(void *ctx, const struct operation_result *r)
{
    struct volume_job *j = ctx;
    operation_done_fn *done = j->step_done;
    j->step_done = NULL;
    j->all->idle_at_ms[j->lane] = loop_now_ms(j->node->loop) + VOLUME_LANE_IDLE_MS;
    loop_timer_cancel(j->node->loop, &j->timer);
    if (r->rc == -E_BUSY)
        volume_job_stop_lane(j->node, j->lane);
    done(j, r);
}

void volume_job_step(struct volume_job *j, const char *action, operation_done_fn *done)
{
    const struct machine_operations *o = &j->node->o.operations;
    json_set_cstr(&j->arena, j->arguments, "action", action);
    int rc = j->arena.failed ? -E_NOMEM : j->canceled ? -E_GONE : 0;
    if (rc == 0)
        rc = o->request(o->self, OPERATION_RESTIC, j->arguments, -1, step_ended, j);
    if (rc == 0)
        j->step_done = done;
    else
        done(j, &(struct operation_result){.rc = rc, .message = err_text(rc), .fd = -1});
}

/* A stop can come before the step has begun, so it is repeated until the step ends. */
static void on_timer(void *ctx)
{
    struct volume_job *j = ctx;
    if (j->reporting) {
        report_next(j);
    } else if (j->step_done) {
        volume_job_stop_lane(j->node, j->lane);
        loop_timer_set(j->node->loop, &j->timer, VOLUME_JOB_POLL_MS);
    } else if (j->copy) {
        postpone(j);
    }
}

void volume_job_cancel(struct volume_job *j)
{
    if (j->reporting)
        return;
    j->canceled = true;
    loop_timer_set(j->node->loop, &j->timer, 0);
}

/* ---- the start ---- */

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

static void run(struct volume_job *j)
{
    static void (*const types[VOLUME_JOB_TYPES])(struct volume_job *) = {
        [VOLUME_JOB_BACKUP] = volume_job_back_up,  [VOLUME_JOB_VERIFY] = volume_job_verify,
        [VOLUME_JOB_RESTORE] = volume_job_restore, [VOLUME_JOB_LIST] = volume_job_list,
        [VOLUME_JOB_CHECK] = volume_job_check,
    };
    json_set_cstr(&j->arena, j->arguments, "node", j->node->o.node_name);
    json_set_i64(&j->arena, j->arguments, "keepBytes",
                 volume_space_keep(j->node->volume_space, DISK_BYTES));
    if (j->canceled || j->arena.failed || volume_job_type(j->members[0]) == VOLUME_JOB_TYPES)
        postpone(j);
    else if (!find_disk(j))
        volume_job_fail(j, -E_NOT_FOUND, j->failure.text);
    else
        types[volume_job_type(j->members[0])](j);
}

/* The names of the volumes that are to be copied with the job's, with commas between. */
static const char *partners_of(struct volume_job *j)
{
    const char *text = "";
    if (volume_job_type(j->members[0]) != VOLUME_JOB_BACKUP)
        return text;
    const struct json *names =
        volume_partners(j->node, &j->arena, volume_job_volume(j), VOLUME_COPY_MAX_VOLUMES - 1);
    for (const struct json *name = json_first(names); name && text; name = name->next)
        text = arena_printf(&j->arena, "%s%s%s", text, text[0] ? "," : "", json_cstr(name));
    return text ? text : "";
}

static bool take_members(struct volume_job *j)
{
    const struct json *first = json_first(json_get(j->arguments, "members"));
    if (!json_equal(json_path(first, "metadata.uid"), json_path(j->members[0], "metadata.uid")))
        return false;
    j->count = 0;
    for (const struct json *job = first; job; job = job->next)
        volume_job_add_member(j, job);
    json_remove(j->arguments, "members");
    return true;
}

/* Only 404 is the owner's to fix. 409 means that the job is ahead of the status, or stale. */
static void fetched(void *ctx, const struct client_reply *r)
{
    struct volume_job *j = ctx;
    struct json *response = NULL;
    j->call = NULL;
    if (r->rc == -E_NOT_FOUND) {
        volume_job_fail(j, r->rc, r->message);
        return;
    }
    if (r->rc == 0 && json_parse(&j->arena, r->body, &json_options_trusted, &response, NULL) == 0)
        j->arguments = json_get(response, "job");
    if (j->is_old_form ? volume_job_old_take_response(j, str_of(partners_of(j))) : take_members(j))
        run(j);
    else
        postpone(j);
}

void volume_job_start(struct volume_jobs *all, const struct volume_order *order,
                      enum volume_lane lane)
{
    struct volume_job *j = all->running[lane] = mem_zalloc(sizeof *j);
    if (!j)
        return;
    struct arena *a = &j->arena;
    *j = (struct volume_job){
        .all = all, .node = all->node, .lane = lane, .is_old_form = order->is_old_form};
    arena_init(a, LIMIT_RECONCILE_ARENA);
    loop_timer_init(&j->timer, on_timer, j);
    volume_job_add_member(j, object_json(order->object, a));
    if (j->is_old_form && order->type == VOLUME_JOB_CHECK && !a->failed) {
        volume_job_check(j);
        return;
    }
    const char *query =
        j->is_old_form ? volume_job_old_query(j)
                       : arena_printf(a, "job=%s&volumes=%s", order->object->name, partners_of(j));
    const struct client_request q = {
        .method = "GET",
        .path = arena_printf(a, "/apis/machine.keelson.dev/v1alpha1/nodemachines/%s/volumejob?%s",
                             j->node->o.node_name, query ? query : "")};
    if (a->failed || client_do(j->node->client, &q, fetched, j, &j->call) < 0)
        volume_job_free(j);
}
