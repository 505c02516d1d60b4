/* The jobs of nodes that run 0.4.0: kube/volume/volume_job_old_form.h. See volumes_int.h. */
#include "controlplane/backup/volumes_int.h"
#include "lib/base/limits.h"
#include "lib/codec/time.h"

bool volume_pass_is_old_node(struct volume_pass *x, struct str node)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct store_value *v = store_get(
        x->v->store,
        arena_join(&a, (struct str[]){STR("/machine.keelson.dev/nodemachines/"), node}, 2));
    struct json *object = NULL;
    if (v && json_parse(&a, store_value_bytes(v), &json_options_trusted, &object, NULL) < 0)
        x->a->failed = true;
    return volume_job_old_form_is_needed(object);
}

void volume_pass_request(struct volume_pass *x, const struct json *volume, const char *name,
                         struct str request)
{
    struct arena *a = x->a;
    if (str_eq(volume_job_old_request(volume, name), request) &&
        (request.n || !volume_job_old_result(a, volume, name)))
        return;
    struct json *patch = json_new(a, JSON_OBJECT);
    struct json *to = json_object_at(a, json_object_at(a, patch, "metadata"), "annotations");
    const char *request_key = arena_printf(a, VOLUME_JOB_OLD_REQUEST "%s", name);
    const char *result_key = arena_printf(a, VOLUME_JOB_OLD_RESULT "%s", name);
    const char *path =
        arena_printf(a, "/api/v1/persistentvolumes/%s", json_path_cstr(volume, "metadata.name"));
    if (a->failed)
        return;
    json_set(a, to, request_key, request.n ? json_new_str(a, request) : json_new(a, JSON_NULL));
    if (!request.n)
        json_set(a, to, result_key, json_new(a, JSON_NULL));
    plan_patch(x->plan, path, "application/merge-patch+json", patch, x->v->volumes,
               PLAN_TOLERATE_NOT_FOUND);
}

/* A node responds to each request once, so that of a later check must differ. */
static struct str request_of(struct volume_pass *x, const struct json *job,
                             const struct json *volume)
{
    if (volume_job_type(job) == VOLUME_JOB_BACKUP)
        return json_path_str(job, "spec.time");
    if (volume_job_type(job) == VOLUME_JOB_RESTORE)
        return json_path_str(job, "spec.restoreUID");
    const struct str present = volume_job_old_request(volume, VOLUME_JOB_OLD_CHECK);
    return str_starts(present, x->cluster)
               ? present
               : str_of(arena_printf(x->a, STR_FMT "-%s", STR_ARG(x->cluster),
                                     json_path_cstr(job, "metadata.uid")));
}

static void take_number(struct arena *a, struct json *status, const struct json *result,
                        const char *name)
{
    json_remove(status, name);
    if (json_path_i64(result, name, 0) > 0)
        json_set_i64(a, status, name, json_path_i64(result, name, 0));
}

static void take_time(struct arena *a, struct json *status, struct str text)
{
    char time[TIME_TEXT];
    time_format(time_text_ms(text, 0) * 1000, time);
    if (time_text_ms(text, 0) > 0)
        json_set_cstr(a, status, "time", time);
}

/* The result of a backup may be for an earlier run, if the node was still busy with it. */
static void take_result(struct volume_pass *x, const struct json *job, struct str request,
                        const struct json *result)
{
    struct arena *a = x->a;
    const struct str answered = json_path_str(result, "request");
    const bool is_backup = volume_job_type(job) == VOLUME_JOB_BACKUP;
    const bool is_earlier = is_backup && str_cmp(answered, request) < 0 &&
                            str_cmp(answered, json_path_str(job, "spec.dueTime")) >= 0;
    const bool succeeded = volume_backup_has_phase(result, "Succeeded");
    if (!is_earlier && !str_eq(answered, request))
        return;
    struct json *updated = json_clone(a, job), *status = json_object_at(a, updated, "status");
    const char *phase = volume_backup_has_phase(result, "Pending") ? "Pending" : "Failed";
    if (succeeded) {
        phase = is_earlier ? "Pending" : "Succeeded";
        take_time(a, status, is_backup ? answered : json_path_str(result, "time"));
        take_number(a, status, result, "sizeBytes");
        take_number(a, status, result, "addedBytes");
    }
    if (json_path_bool(result, "missing", false))
        json_set_bool(a, status, "missing", true);
    json_set_cstr(a, status, "phase", phase);
    json_set_i64(a, status, "observedGeneration", json_path_i64(job, "metadata.generation", 0));
    volume_set_message(a, status, json_path_str(result, "message"));
    const char *path =
        arena_printf(a, VOLUME_JOBS_PATH "/%s/status", json_path_cstr(job, "metadata.name"));
    if (!a->failed && !json_equal(updated, job))
        plan_update(x->plan, path, updated, x->v->jobs);
}

struct mirror {
    struct volume_pass *x;
    const char *name;
    const struct json *job; /* NULL: no volume is to have the annotations */
};

static bool mirror_to_volume(void *ctx, struct object *o)
{
    const struct mirror *m = ctx;
    const bool is_own = str_is(json_path_str(m->job, "spec.volumeName"), o->name);
    if (!is_own && !object_mentions(o, STR(".backup.machine.keelson.dev/")))
        return true;
    const struct json *volume = object_json(o, m->x->a);
    const struct str request = is_own ? request_of(m->x, m->job, volume) : STR("");
    if (is_own)
        take_result(m->x, m->job, request, volume_job_old_result(m->x->a, volume, m->name));
    volume_pass_request(m->x, volume, m->name, request);
    return true;
}

void volume_pass_mirror(struct volume_pass *x, struct str claim, const char *name,
                        const struct json *job)
{
    struct mirror m = {x, name, NULL};
    if (job && !volume_job_has_phase(job, "Succeeded")) {
        plan_requeue(x->plan, VOLUME_RELEASE_POLL_MS); /* the node may roll back */
        if (volume_pass_is_old_node(x, json_path_str(job, "spec.nodeName")))
            m.job = job;
    }
    if (claim.n)
        cache_index_each(x->v->volumes, VOLUME_BY_CLAIM, claim.p, mirror_to_volume, &m);
}
