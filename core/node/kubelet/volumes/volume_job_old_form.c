/*
 * The annotations of kube/volume/volume_job_old_form.h, as VolumeJobs that exist only here. Their
 * name is VOLUME/NAME. A backup's run is its generation; another request is the job's UID.
 */
#include "kube/volume/volume_job_old_form.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/time.h"
#include "node/kubelet/context.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/volume_jobs_int.h"

static struct json *job_of(struct arena *a, const struct json *volume, const char *name,
                           struct str request)
{
    const enum volume_job_type type = cstr_eq(name, VOLUME_JOB_OLD_RESTORE) ? VOLUME_JOB_RESTORE
                                      : cstr_eq(name, VOLUME_JOB_OLD_CHECK) ? VOLUME_JOB_CHECK
                                                                            : VOLUME_JOB_BACKUP;
    const char *volume_name = json_path_cstr(volume, "metadata.name");
    const struct json *result = volume_job_old_result(a, volume, name);
    struct json *job = volume_job_new(a, type, arena_printf(a, "%s/%s", volume_name, name));
    struct json *metadata = json_get(job, "metadata"), *spec = json_get(job, "spec");
    const int64_t generation = type == VOLUME_JOB_BACKUP ? time_text_ms(request, 0) : 1;
    json_set_str(a, metadata, "uid", type == VOLUME_JOB_BACKUP ? str_of(name) : request);
    json_set_i64(a, metadata, "generation", generation);
    json_set_cstr(a, spec, "volumeName", volume_name);
    json_set(a, spec, "claim", json_clone(a, json_path(volume, "spec.claimRef")));
    json_set_str(a, spec, type == VOLUME_JOB_BACKUP ? "time" : "restoreUID", request);
    if (str_eq(json_path_str(result, "request"), request)) {
        json_set_path(a, job, "status.phase", json_new_str(a, json_path_str(result, "phase")));
        json_set_path(a, job, "status.observedGeneration", json_new_i64(a, generation));
    }
    return job;
}

static const char *annotation_of(const struct json *job)
{
    return strchr(json_path_cstr(job, "metadata.name"), '/') + 1;
}

static struct str request_of(const struct json *job)
{
    return json_path_str(job, volume_job_type(job) == VOLUME_JOB_BACKUP ? "spec.time"
                                                                        : "spec.restoreUID");
}

/* For each request of `listed`, takes what `now` has of that name. */
static void take_requests(struct volume_jobs *all, struct arena *a, const struct json *listed,
                          const struct json *now)
{
    for (const struct json *m = json_first(json_path(listed, "metadata.annotations")); m;
         m = m->next) {
        if (!str_starts(m->key, STR(VOLUME_JOB_OLD_REQUEST)))
            continue;
        const char *name = m->key.p + strlen(VOLUME_JOB_OLD_REQUEST);
        const struct str request = volume_job_old_request(now, name);
        const struct json *job = job_of(a, request.n ? now : listed, name, request);
        struct object *object = NULL;
        if (a->failed || (request.n && object_new(job, &object) < 0)) {
            log_warn("volume %s: out of memory", json_path_cstr(listed, "metadata.name"));
            return;
        }
        volume_jobs_set(all, json_path_cstr(job, "metadata.name"), object, true);
        object_unref(object);
    }
}

void volume_job_old_volume_changed(void *all, struct object *old, struct object *new)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *now =
        new && object_mentions(new, STR(VOLUME_JOB_OLD_REQUEST)) ? object_read(new, &a) : NULL;
    if (old && object_mentions(old, STR(VOLUME_JOB_OLD_REQUEST)))
        take_requests(all, &a, object_json(old, &a), now);
    take_requests(all, &a, now, now);
}

const char *volume_job_old_query(struct volume_job *j)
{
    if (j->arena.failed)
        return NULL;
    return volume_job_type(j->members[0]) == VOLUME_JOB_RESTORE
               ? arena_printf(&j->arena, "restore=%s", j->volumes[0])
               : arena_printf(&j->arena, "backup=%s", annotation_of(j->members[0]));
}

static bool take_backup(struct volume_job *j, struct str partners)
{
    struct arena *a = &j->arena;
    const struct json *claims = json_get(j->arguments, "claims");
    for (const struct json *c = json_first(claims); c; c = c->next)
        if (json_get(c, "time"))
            json_set_bool(a, j->arguments, "hasBackups", true);
    for (struct str name; partners.n && str_split(&partners, ',', &name);) {
        const struct json *entry = json_get_str(claims, name);
        const struct object *o =
            entry ? cache_get(disks_volumes(j->node->disks), "", entry->key.p) : NULL;
        if (o)
            volume_job_add_member(j, job_of(a, object_json(o, a), annotation_of(j->members[0]),
                                            request_of(j->members[0])));
    }
    json_remove(j->arguments, "claims");
    return json_get(claims, j->volumes[0]) != NULL;
}

bool volume_job_old_take_response(struct volume_job *j, struct str partners)
{
    struct arena *a = &j->arena;
    if (!str_eq(json_path_str(j->arguments, "request"), request_of(j->members[0])))
        return false;
    if (volume_job_type(j->members[0]) == VOLUME_JOB_BACKUP)
        return take_backup(j, partners);
    struct json *repository = json_append(a, json_array_at(a, j->arguments, "repositories"),
                                          json_clone(a, json_get(j->arguments, "secrets")));
    json_set_cstr(a, repository, "node", j->node->o.node_name);
    return true;
}

void volume_job_old_report(struct volume_job *j, struct arena *a, struct json **ret_body,
                           const char **ret_path)
{
    const struct json *job = j->members[j->at];
    struct json *patch = json_new(a, JSON_OBJECT), *result = json_clone(a, j->results[j->at]);
    const char *key = arena_printf(a, VOLUME_JOB_OLD_RESULT "%s", annotation_of(job));
    json_set_str(a, result, "request", request_of(job));
    json_set_cstr(a, json_object_at(a, json_object_at(a, patch, "metadata"), "annotations"),
                  key ? key : "", node_json_text(a, result));
    *ret_body = patch;
    *ret_path = client_path(a, NULL, "v1", NULL, "persistentvolumes", j->volumes[j->at], NULL);
}

bool volume_job_old_is_last(struct volume_job *j)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&j->all->orders, &it); map_iter_next(&j->all->orders, &it, NULL, &value);) {
        const struct volume_order *order = value;
        bool is_member = false;
        for (size_t i = 0; i < j->count; i++)
            is_member |= volume_jobs_order_of(j->all, j->members[i]) == order;
        if (!is_member && !order->succeeded && !order->failed &&
            cstr_eq(order->object->uid, annotation_of(j->members[0])))
            return false;
    }
    return true;
}
