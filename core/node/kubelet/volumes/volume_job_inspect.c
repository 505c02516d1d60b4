/* The jobs that change nothing: Check and List. See volume_jobs.h. */
#include <stdlib.h>

#include "kube/volume/replicated.h"
#include "kube/volume/restore_point.h"
#include "kube/volume/storage.h"
#include "node/kubelet/context.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/replaced.h"
#include "node/kubelet/volumes/volume_jobs_int.h"
#include "node/kubelet/volumes/volume_keys.h"

/* ---- Check ---- */

/* Behind any other error, such as an absent data disk, the data may still exist. */
static void opened(void *ctx, const struct runtime_result *r)
{
    struct volume_job *j = ctx;
    if (r->rc < 0 && r->rc != -E_NOT_FOUND) {
        volume_job_fail(j, r->rc, r->message);
        return;
    }
    json_set_bool(&j->arena, j->results[0], "missing", r->rc < 0);
    volume_job_end(j, "Succeeded", "");
}

void volume_job_check(struct volume_job *j)
{
    struct runtime *rt = j->node->runtime;
    const struct json *volume = volume_job_volume(j);
    if (replicas_are_lost(j->node, j->volumes[0])) {
        opened(j, &(struct runtime_result){-E_NOT_FOUND, ""});
        return;
    }
    if (!volume || volume_keys_are_awaited(j->node->volume_keys) ||
        (storage_is_replicated(volume) &&
         replicas_check_usable(j->node, j->volumes[0], NULL) < 0)) {
        volume_job_fail(j, -E_BUSY, "");
        return;
    }
    const struct runtime_volume v = {.pod_uid = "",
                                     .name = j->volumes[0],
                                     .kind = RUNTIME_VOLUME_PATH,
                                     .fs_group = -1,
                                     .size_limit_bytes = storage_volume_size(volume),
                                     .path = disks_volume_path(j->node, &j->arena, volume)};
    rt->ops->volume_set(rt->self, &v, opened, j);
}

/* ---- points ---- */

bool volume_job_use_repository(struct volume_job *j, struct str node)
{
    const struct json *r = json_first(json_get(j->arguments, "repositories"));
    while (r && !str_eq(json_path_str(r, "node"), node))
        r = r->next;
    struct json *secrets = json_object_at(&j->arena, j->arguments, "secrets");
    json_set_str(&j->arena, secrets, "password", json_path_str(r, "password"));
    json_set_str(&j->arena, secrets, "directory", json_path_str(r, "directory"));
    json_set_bool(&j->arena, j->arguments, "hasBackups", json_path_bool(r, "hasBackups", false));
    return r != NULL;
}

static struct str repository_at(const struct volume_job *j)
{
    return json_path_str(json_at(json_get(j->arguments, "repositories"), (uint32_t)j->at), "node");
}

static void list_next(struct volume_job *j);

/* A repository that cannot be read may have the right point, so no other one is taken. */
static void repository_listed(void *ctx, const struct operation_result *r)
{
    struct volume_job *j = ctx;
    if (r->rc < 0) {
        err_set(&j->failure, -r->rc, "%s", r->message);
        if (json_count(json_get(j->arguments, "repositories")) > 1)
            (void)!err_wrap(&j->failure, r->rc,
                            "the repository of node " STR_FMT ", which --source-node can leave out",
                            STR_ARG(repository_at(j)));
        volume_job_fail(j, r->rc, j->failure.text);
        return;
    }
    for (const struct json *p = json_first(json_get(r->body, "points")); p; p = p->next)
        if (json_equal(json_get(p, "backupName"), json_get(j->arguments, "backup")))
            json_set_str(&j->arena, json_append(&j->arena, j->points, json_clone(&j->arena, p)),
                         "node", repository_at(j));
    if (json_path_str(r->body, "warning").n)
        json_set_str(&j->arena, j->arguments, "listWarning", json_path_str(r->body, "warning"));
    j->at++;
    list_next(j);
}

/* A run that is listed is passed over only because it was read after the time that is asked for. */
static void expect_last_run_if_lost(struct volume_job *j)
{
    const struct str run = json_path_str(j->arguments, "lastRun");
    const struct json *p = json_first(j->points);
    while (p && !str_eq(json_path_str(p, "time"), run))
        p = p->next;
    if (run.n && !p)
        json_set_str(&j->arena, j->arguments, "notBefore", run);
}

static void list_next(struct volume_job *j)
{
    if (j->at < json_count(json_get(j->arguments, "repositories"))) {
        volume_job_use_repository(j, repository_at(j));
        volume_job_step(j, "list", repository_listed);
        return;
    }
    j->at = 0;
    if (j->arena.failed) {
        volume_job_fail(j, -E_NOMEM, "out of memory");
        return;
    }
    /* A snapshot that was left out may be that of the time that is asked for. */
    if (json_get(j->arguments, "listWarning") && !json_path_str(j->arguments, "notBefore").n)
        json_set_str(&j->arena, j->arguments, "notBefore", json_path_str(j->arguments, "time"));
    if (!json_path_str(j->arguments, "notBefore").n)
        expect_last_run_if_lost(j);
    const int rc = restore_point_select(j->points, j->arguments, &j->point, &j->failure);
    if (rc < 0 && json_get(j->arguments, "listWarning"))
        (void)!err_wrap(&j->failure, rc, "%s", json_path_cstr(j->arguments, "listWarning"));
    j->listed(j);
}

void volume_job_find_point(struct volume_job *j, void (*listed)(struct volume_job *))
{
    j->listed = listed;
    j->points = json_new(&j->arena, JSON_ARRAY);
    list_next(j);
}

/* ---- List ---- */

static int newest_first(const void *a, const void *b)
{
    const struct json *x = *(const struct json *const *)a, *y = *(const struct json *const *)b;
    const int order = str_cmp(json_path_str(y, "time"), json_path_str(x, "time"));
    return order ? order : str_cmp(json_path_str(x, "snapshot"), json_path_str(y, "snapshot"));
}

static void put_points(struct volume_job *j, struct json *status)
{
    struct arena *a = &j->arena;
    const struct json **all = arena_alloc(a, (json_count(j->points) + 1) * sizeof(struct json *));
    size_t count = 0;
    if (!all)
        return;
    for (const struct json *p = json_first(j->points); p; p = p->next)
        all[count++] = p;
    qsort(all, count, sizeof(struct json *), newest_first);
    for (size_t i = 0; i < count && i < VOLUME_JOB_MAX_POINTS; i++)
        json_remove(json_append(a, json_array_at(a, status, "points"), json_clone(a, all[i])),
                    "claims");
    if (count > VOLUME_JOB_MAX_POINTS)
        json_set_i64(a, status, "omittedPoints", (int64_t)(count - VOLUME_JOB_MAX_POINTS));
}

static void put_undo(struct volume_job *j, struct json *status)
{
    const struct json *volume = volume_job_volume(j);
    struct json *replaced = volume ? replaced_describe(j->node, &j->arena, volume) : NULL;
    if (replaced)
        json_set(&j->arena, status, "replaced", replaced);
    const int64_t limit = volume ? replaced_keep_limit(j->node, volume) : -1;
    json_set_bool(&j->arena, status, "undoable", limit >= 0);
    if (limit > 0 && limit < storage_volume_size(volume))
        json_set_i64(&j->arena, status, "undoLimitBytes", limit);
}

/* A VolumeRestore without a point is retried, since its backup may still come. */
static void report_points(struct volume_job *j)
{
    struct arena *a = &j->arena;
    struct json *status = j->results[0];
    const bool is_of_restore = json_path_str(j->members[0], "spec.restoreUID").n > 0;
    if (!is_of_restore) {
        put_points(j, status);
        put_undo(j, status);
    }
    if (j->point) {
        json_set(a, status, "point", json_clone(a, j->point));
        json_set_cstr(a, status, "reason", restore_point_reason(j->point, j->arguments));
    }
    json_set_bool(a, status, "missing", !j->point);
    volume_job_end(j, !j->point && is_of_restore ? "Failed" : "Succeeded",
                   j->point ? json_path_cstr(j->arguments, "listWarning") : j->failure.text);
}

void volume_job_list(struct volume_job *j)
{
    if (!json_path_bool(j->members[0], "spec.restore.undo", false)) {
        volume_job_find_point(j, report_points);
        return;
    }
    put_undo(j, j->results[0]);
    volume_job_end(j, "Succeeded", "");
}
