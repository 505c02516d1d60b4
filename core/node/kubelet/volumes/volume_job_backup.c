/*
 * The backup of the volumes that share a pod. See volume_jobs.h.
 *
 * The repository is opened first, so that no pod is frozen for a target that is away. The snapshots
 * are committed last, because a copy can be removed while restic reads it.
 */
#include "kube/volume/volume_backup.h"
#include "node/kubelet/context.h"
#include "node/kubelet/volumes/volume_jobs_int.h"

static const struct json *claims_of(const struct volume_job *j)
{
    return json_get(j->arguments, "claims");
}

static bool is_in_job(const struct volume_job *j, const char *volume)
{
    for (size_t i = 0; i < j->count; i++)
        if (cstr_eq(j->volumes[i], volume))
            return true;
    return false;
}

static void add_volumes_of_same_pods(struct volume_job *j)
{
    for (size_t i = 0; i < j->count; i++)
        for (const struct json *c = json_first(claims_of(j));
             c && j->count < VOLUME_COPY_MAX_VOLUMES; c = c->next)
            if (!is_in_job(j, c->key.p) && volume_job_is_due(j, c->key.p, false) &&
                volume_copy_share_pod(j->node, j->volumes[i], c->key.p)) {
                j->volumes[j->count] = c->key.p;
                j->results[j->count++] = json_new(&j->arena, JSON_OBJECT);
            }
}

/* Pruning reads the whole repository's metadata, so it is done once for all volumes. */
static bool is_last(struct volume_job *j)
{
    for (const struct json *c = json_first(claims_of(j)); c; c = c->next)
        if (!is_in_job(j, c->key.p) && volume_job_is_due(j, c->key.p, true))
            return false;
    return true;
}

static bool is_retry(struct volume_job *j)
{
    for (size_t i = 0; i < j->count; i++) {
        const struct json *result =
            volume_backup_result(&j->arena, volume_job_volume(j, j->volumes[i]), str_of(j->name));
        if (str_is(json_path_str(result, "request"), j->request) &&
            volume_backup_has_phase(result, "Failed"))
            return true;
    }
    return false;
}

static void committed(void *ctx, const struct operation_result *r)
{
    struct volume_job *j = ctx;
    j->operating = false;
    if (r->rc < 0)
        volume_job_fail(j, r->rc, r->message);
    else
        volume_job_end(j, "Succeeded", json_path_cstr(r->body, "warning"));
}

static void commit(struct volume_job *j)
{
    volume_copy_release(j->copy);
    j->copy = NULL;
    json_set_bool(&j->arena, j->arguments, "retry", is_retry(j));
    json_set_bool(&j->arena, j->arguments, "forget", is_last(j));
    volume_job_operate(j, OPERATION_RESTIC, "commit", committed);
}

static const char *warning_of(const struct json *body)
{
    if (!json_path_str(body, "warning").n && json_path_bool(body, "sameDisk", false))
        return "the backup is on the same disk as the volume";
    return json_path_cstr(body, "warning");
}

static void back_up_next(struct volume_job *j);

static void backed_up(void *ctx, const struct operation_result *r)
{
    struct volume_job *j = ctx;
    struct arena *a = &j->arena;
    struct json *result = j->results[j->at];
    j->operating = false;
    if (j->failure.code || r->rc == -E_BUSY || node_is_shutting_down(j->node)) {
        volume_job_fail(j, r->rc, j->failure.text);
        return;
    }
    if (r->rc < 0) { /* all fail, because a retry of one would copy it at another moment */
        volume_job_fail(j, r->rc, r->message);
        return;
    }
    const char *warning = warning_of(r->body);
    if (warning[0])
        json_set_cstr(a, result, "message", warning);
    if (json_path_str(r->body, "warning").n)
        json_set_bool(a, j->arguments, "incomplete", true);
    json_append(a, json_array_at(a, j->arguments, "snapshots"),
                json_new_str(a, json_path_str(r->body, "snapshot")));
    json_set_i64(a, result, "sizeBytes", json_path_i64(r->body, "sizeBytes", 0));
    json_set_i64(a, result, "addedBytes", json_path_i64(r->body, "addedBytes", 0));
    j->at++;
    back_up_next(j);
}

static void back_up_next(struct volume_job *j)
{
    struct arena *a = &j->arena;
    if (j->at == j->count) {
        commit(j);
        return;
    }
    const struct json *claim = json_get(claims_of(j), j->volumes[j->at]);
    json_set_str(a, j->arguments, "namespace", json_path_str(claim, "namespace"));
    json_set_str(a, j->arguments, "claim", json_path_str(claim, "name"));
    json_set_cstr(a, j->arguments, "volume", j->volumes[j->at]);
    json_set_cstr(a, j->arguments, "path", volume_copy_path(j->copy, j->at));
    json_set_bool(a, j->arguments, "live", volume_copy_is_live(j->copy, j->at));
    volume_job_operate(j, OPERATION_RESTIC, "backup", backed_up);
}

static void copy_ready(void *ctx)
{
    struct volume_job *j = ctx;
    json_set_i64(&j->arena, j->arguments, "copiedSeconds",
                 loop_realtime_ns(j->node->loop) / 1000000000);
    back_up_next(j);
}

static void copy_failed(void *ctx, int rc, const char *message)
{
    struct volume_job *j = ctx;
    err_set(&j->failure, -rc, "%s", message);
    if (!j->operating)
        volume_job_fail(j, rc, j->failure.text);
}

static void opened(void *ctx, const struct operation_result *r)
{
    struct volume_job *j = ctx;
    const struct volume_copy_request request = {
        .volumes = j->volumes, .count = j->count, .handlers = {copy_ready, copy_failed}, .ctx = j};
    j->operating = false;
    const int rc = r->rc < 0 ? r->rc : volume_copy_start(j->node, &request, &j->copy);
    if (rc < 0)
        volume_job_fail(j, rc, r->rc < 0 ? r->message : err_text(rc));
}

void volume_job_back_up(struct volume_job *j)
{
    if (!json_get(claims_of(j), j->volumes[0])) { /* its annotation is about to be removed */
        volume_job_fail(j, -E_BUSY, "");
        return;
    }
    add_volumes_of_same_pods(j);
    volume_job_operate(j, OPERATION_RESTIC, "open", opened);
}
