/* The restore of a volume, or of a part of it, and its undo. See volume_jobs.h. */
#include "kube/volume/replicated.h"
#include "kube/volume/restore_point.h"
#include "kube/volume/storage.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/server/server.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/replaced.h"
#include "node/kubelet/volumes/volume_jobs_int.h"
#include "node/kubelet/volumes/volume_keys.h"
#include "node/kubelet/volumes/volumes_int.h"

/* A running pod's claims may not have been looked up yet, as after a restart of this process. A pod
 * that waits for this restore, or for a lost directory, does not count. */
static bool uses(const struct pod *p, struct arena *a, const struct json *volume)
{
    if (p->state >= POD_ENDED && !pod_any_running(p))
        return false;
    for (size_t i = 0; i < p->volumes->count; i++) {
        const struct volume *v = &p->volumes->at[i];
        if (v->state != VOLUME_PENDING &&
            str_is(str_of(v->path), disks_volume_path(p->node, a, volume)))
            return true;
    }
    if (!pod_any_running(p) ||
        !str_is(json_path_str(volume, "spec.claimRef.namespace"), p->namespace))
        return false;
    const struct json *pod = pod_tree(p, a);
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next)
        if (str_eq(storage_claim_name(a, pod, v), json_path_str(volume, "spec.claimRef.name")))
            return true;
    return a->failed;
}

static bool is_in_use(struct volume_job *j, const struct json *volume, struct err *why)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&j->node->pods, &it); map_iter_next(&j->node->pods, &it, NULL, &value);) {
        const struct pod *p = value;
        if (uses(p, &j->arena, volume))
            return err_set(why, E_BUSY,
                           "pod %s/%s is using the volume: delete it. Its replacement waits for "
                           "the restore",
                           p->namespace, p->name);
    }
    return server_is_importing(j->node->server, j->volumes[0]) &&
           err_set(why, E_BUSY, "an import into the volume is in progress");
}

static const char *text_of(const struct volume_job *j, const char *path)
{
    return json_path_cstr(j->members[0], path);
}

static void add_warning(struct volume_job *j, const char *warning)
{
    const char *before = json_path_cstr(j->results[0], "message");
    if (warning[0])
        json_set_cstr(&j->arena, j->results[0], "message",
                      arena_printf(&j->arena, "%s%s%s", before, before[0] ? "; " : "", warning));
}

static void replaced(void *ctx, int rc, const char *message)
{
    struct volume_job *j = ctx;
    if (rc < 0) {
        volume_job_fail(j, rc, message);
        return;
    }
    disks_made(j->node->disks, j->volumes[0]);
    add_warning(j, message);
    if (j->point && !json_path(j->members[0], "spec.point")) {
        json_set(&j->arena, j->results[0], "point", json_clone(&j->arena, j->point));
        json_set_cstr(&j->arena, j->results[0], "reason",
                      restore_point_reason(j->point, j->arguments));
    }
    if (j->point)
        json_set_str(&j->arena, j->results[0], "time", json_path_str(j->point, "readTime"));
    volume_job_end(j, "Succeeded", "");
}

static void discarded(void *ctx, int rc, const char *message)
{
    struct volume_job *j = ctx;
    (void)rc; /* the next attempt removes it */
    (void)message;
    volume_job_fail(j, -j->failure.code, j->failure.text);
}

static void retry(void *ctx, int rc, const char *message)
{
    (void)rc;
    (void)message;
    volume_job_end(ctx, "Pending",
                   "the node has purged what an earlier restore replaced, to make room");
}

static void commit(struct volume_job *j)
{
    if (json_path_bool(j->point, "incomplete", false))
        add_warning(j, "some files were unreadable during that backup, and are missing: an "
                       "earlier backup may have them");
    j->replacing = true;
    replaced_commit(j->node, j->volume, json_path_cstr(j->arguments, "part"),
                    text_of(j, "spec.restoreUID"), replaced, j);
}

static void staged(void *ctx, const struct operation_result *r)
{
    struct volume_job *j = ctx;
    const char *part = json_path_cstr(j->arguments, "part");
    const bool made_room = r->rc == -E_NO_SPACE && !j->canceled &&
                           replaced_make_room(j->node, j->volume, text_of(j, "spec.restoreUID"));
    if (r->rc == -E_BUSY) {
        volume_job_fail(j, r->rc, r->message);
    } else if (r->rc < 0 || j->canceled) {
        err_set(&j->failure, r->rc < 0 ? -r->rc : E_GONE, "the volume is unchanged: %s",
                r->message);
        replaced_discard(j->node, j->volume, part, made_room ? retry : discarded, j);
    } else {
        add_warning(j, json_path_cstr(r->body, "warning"));
        commit(j);
    }
}

/* NULL: the job has ended. */
static const struct json *take_volume(struct volume_job *j)
{
    const struct json *volume = volume_job_volume(j);
    struct err why = {0};
    if (!volume || j->canceled || volume_jobs_is_backing_up(j->all, j->volumes[0]) ||
        (volume_keys_encryption(j->node, volume) &&
         volume_keys_are_awaited(j->node->volume_keys))) {
        volume_job_fail(j, -E_BUSY, "");
        return NULL;
    }
    if (is_in_use(j, volume, &why) || (storage_is_replicated(volume) &&
                                       replicas_check_usable(j->node, j->volumes[0], &why) < 0)) {
        volume_job_end(j, "Pending", why.text);
        return NULL;
    }
    if (!json_path_bool(j->members[0], "spec.restore.undo", false) &&
        !replicas_make_room(j->node, j->volumes[0])) {
        volume_job_fail(j, -E_BUSY, "");
        return NULL;
    }
    j->restoring = true;
    return volume;
}

static void stage(struct volume_job *j)
{
    struct arena *a = &j->arena;
    if (!j->point || !volume_job_use_repository(j, json_path_str(j->point, "node"))) {
        volume_job_fail(j, -E_NOT_FOUND, j->point ? "its repository is unknown" : j->failure.text);
        return;
    }
    /* Its result was lost. The disk may have no room for the files a second time. */
    if (replaced_is_kept_by(j->node, j->volume, text_of(j, "spec.restoreUID"))) {
        commit(j);
        return;
    }
    json_set_str(a, j->arguments, "snapshot", json_path_str(j->point, "snapshot"));
    json_set_cstr(a, j->arguments, "path", disks_volume_path(j->node, a, j->volume));
    json_set_i64(a, j->arguments, "sizeBytes", storage_volume_size(j->volume));
    json_set_bool(a, j->arguments, "make", !storage_annotation(j->volume, STORAGE_LOCAL_MADE).n);
    json_set_i64(a, j->arguments, "encryption", volume_keys_encryption(j->node, j->volume));
    volume_job_step(j, "restore", staged);
}

/* Only a job that was meant for release 0.4.0 has no point. */
void volume_job_restore(struct volume_job *j)
{
    if (!(j->volume = take_volume(j)))
        return;
    j->point = json_path(j->members[0], "spec.point");
    j->replacing = json_path_bool(j->members[0], "spec.restore.undo", false);
    if (j->replacing)
        replaced_undo(j->node, j->volume, text_of(j, "spec.restoreUID"), replaced, j);
    else if (j->point)
        stage(j);
    else
        volume_job_find_point(j, stage);
}
