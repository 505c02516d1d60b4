/*
 * The backup of the volumes that share a pod, and the care of the repository. See volume_jobs.h.
 *
 * The repository is opened first, so that no pod is frozen for a target that is away. The snapshots
 * are committed last, because a copy can be removed while restic reads it.
 */
#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "lib/port/crypto.h"
#include "node/kubelet/context.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/volume_jobs_int.h"

enum {
    ATTEMPT_BYTES = 8,
    MAX_STORED_BACKUPS = 2500, /* with the longest names, these fit into a step's arguments */
};

static const char *expiry_warning(struct volume_job *j, const struct operation_result *r)
{
    const char *text =
        r->rc < 0 ? arena_printf(&j->arena, "old backups could not be deleted: %s", r->message)
                  : "";
    return text ? text : "";
}

static void succeed(struct volume_job *j, const char *warning)
{
    for (size_t i = 0; i < j->count; i++)
        json_set_str(&j->arena, j->results[i], "time", json_path_str(j->members[i], "spec.time"));
    volume_job_end(j, "Succeeded", warning);
}

/* ---- Backup ---- */

static void expired_after_last(void *ctx, const struct operation_result *r)
{
    succeed(ctx, expiry_warning(ctx, r));
}

static void committed(void *ctx, const struct operation_result *r)
{
    struct volume_job *j = ctx;
    if (r->rc < 0)
        volume_job_fail(j, r->rc, r->message);
    else if (j->is_old_form && volume_job_old_is_last(j))
        volume_job_step(j, "expire", expired_after_last);
    else
        succeed(j, "");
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
    if (j->failure.code || r->rc < 0) { /* all fail: a retry of one would be of another moment */
        volume_job_fail(j, r->rc, j->failure.code ? j->failure.text : r->message);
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
        volume_copy_release(j->copy);
        j->copy = NULL;
        volume_job_step(j, "commit", committed);
        return;
    }
    const struct json *claim = json_path(j->members[j->at], "spec.claim");
    json_set_str(a, j->arguments, "namespace", json_path_str(claim, "namespace"));
    json_set_str(a, j->arguments, "claim", json_path_str(claim, "name"));
    json_set_cstr(a, j->arguments, "volume", j->volumes[j->at]);
    json_set_i64(a, j->arguments, "sizeBytes", j->sizes[j->at]);
    json_set_cstr(a, j->arguments, "path", volume_copy_path(j->copy, j->at));
    json_set_bool(a, j->arguments, "live", volume_copy_is_live(j->copy, j->at));
    volume_job_step(j, "backup", backed_up);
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
    if (!j->step_done)
        volume_job_fail(j, rc, j->failure.text);
}

static void opened(void *ctx, const struct operation_result *r)
{
    struct volume_job *j = ctx;
    const struct volume_copy_request request = {
        .volumes = j->volumes, .count = j->count, .handlers = {copy_ready, copy_failed}, .ctx = j};
    int rc = r->rc < 0 ? r->rc : j->canceled ? -E_BUSY : 0;
    for (size_t i = 0; i < j->count && rc == 0; i++) {
        const struct object *volume = cache_get(disks_volumes(j->node->disks), "", j->volumes[i]);
        j->sizes[i] = storage_volume_size(object_json(volume, &j->arena));
        rc = volume_jobs_is_restoring(j->all, j->volumes[i]) ? -E_BUSY : 0;
    }
    if (rc == 0)
        rc = volume_copy_start(j->node, &request, &j->copy);
    if (rc < 0)
        volume_job_fail(j, rc, r->rc < 0 ? r->message : err_text(rc));
}

void volume_job_back_up(struct volume_job *j)
{
    struct arena *a = &j->arena;
    uint8_t random[ATTEMPT_BYTES];
    char attempt[2 * ATTEMPT_BYTES + 1];
    bool is_retry = false;
    for (size_t i = 0; i < j->count; i++)
        is_retry |= volume_job_has_phase(j->members[i], "Failed");
    crypto_random(random, sizeof random);
    hex_encode(attempt, random, sizeof random);
    json_set_cstr(a, j->arguments, "attempt", attempt);
    json_set_bool(a, j->arguments, "retry", is_retry);
    json_set_str(a, j->arguments, "time", json_path_str(j->members[0], "spec.time"));
    volume_job_step(j, "open", opened);
}

/* ---- Verify ---- */

/* Damage also keeps restic from deleting, and says more. */
static void verified(void *ctx, const struct operation_result *r)
{
    struct volume_job *j = ctx;
    const bool damaged = json_path_bool(r->body, "damaged", false);
    if (r->rc < 0) {
        volume_job_fail(j, r->rc, r->message);
        return;
    }
    json_set_bool(&j->arena, j->results[0], "damaged", damaged);
    if (damaged)
        volume_job_end(j, "Succeeded", json_path_cstr(r->body, "warning"));
    else if (j->failure.code)
        volume_job_fail(j, -E_IO, j->failure.text);
    else
        succeed(j, json_path_cstr(r->body, "warning"));
}

/* The last backup of each of the Backup's claims on this node, as their jobs have reported it. */
static void put_stored(struct volume_job *j)
{
    struct json *stored = json_array_at(&j->arena, j->arguments, "stored");
    struct map_iter it;
    void *value;
    map_iter_init(&j->all->orders, &it);
    while (json_count(stored) < MAX_STORED_BACKUPS &&
           map_iter_next(&j->all->orders, &it, NULL, &value)) {
        const struct volume_order *order = value;
        CLEANUP_ARENA struct arena scratch;
        arena_init(&scratch, LIMIT_REQUEST_ARENA);
        const struct json *job =
            order->type == VOLUME_JOB_BACKUP ? object_read(order->object, &scratch) : NULL;
        j->arena.failed |= scratch.failed;
        if (!json_path(job, "status.time") ||
            !json_equal(json_path(job, "spec.cluster"), json_get(j->arguments, "cluster")) ||
            !json_equal(json_path(job, "spec.backupName"), json_get(j->arguments, "backup")))
            continue;
        struct json *entry =
            json_append(&j->arena, stored, json_clone(&j->arena, json_path(job, "spec.claim")));
        json_set_str(&j->arena, entry, "time", json_path_str(job, "status.time"));
    }
}

static void expired(void *ctx, const struct operation_result *r)
{
    struct volume_job *j = ctx;
    if (r->rc < 0)
        err_set(&j->failure, -r->rc, "%s", expiry_warning(j, r));
    if (r->rc == -E_BUSY) {
        volume_job_fail(j, r->rc, "");
        return;
    }
    put_stored(j);
    volume_job_step(j, "verify", verified);
}

static void opened_to_verify(void *ctx, const struct operation_result *r)
{
    if (r->rc < 0)
        volume_job_fail(ctx, r->rc, r->message);
    else
        volume_job_step(ctx, "expire", expired);
}

void volume_job_verify(struct volume_job *j)
{
    json_set_bool(&j->arena, j->arguments, "retry",
                  volume_backup_has_phase(json_get(j->members[0], "status"), "Failed"));
    volume_job_step(j, "open", opened_to_verify);
}
