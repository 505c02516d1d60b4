/*
 * The Verify jobs of a Backup. See volumes_int.h.
 *
 * A node's job moves on once each of its claims has been backed up again or has failed. It does not
 * wait until none is due, which never happens if runs follow each other closely. The job of a node
 * without selected claims goes, unless it has found damage.
 */
#include <stdlib.h>

#include "controlplane/backup/volumes_int.h"
#include "lib/base/limits.h"
#include "lib/codec/time.h"

enum { MAX_LISTED_REPOSITORIES = 200 };

struct verify_jobs {
    struct arena *a;
    struct json **at;
    size_t count;
};

static bool add_job(void *ctx, struct object *o)
{
    struct verify_jobs *jobs = ctx;
    if (str_starts(str_of(o->name), STR("verify-")))
        jobs->at[jobs->count++] = object_json(o, jobs->a);
    return true;
}

static struct verify_jobs jobs_of(struct volume_pass *x, const char *backup)
{
    const size_t max = cache_index_count(x->v->jobs, VOLUME_BY_BACKUP, backup);
    struct verify_jobs jobs = {x->a, arena_alloc(x->a, (max + 1) * sizeof(struct json *)), 0};
    if (jobs.at)
        cache_index_each(x->v->jobs, VOLUME_BY_BACKUP, backup, add_job, &jobs);
    return jobs;
}

static bool is_own(const struct volume_pass *x, const struct json *job)
{
    return str_eq(json_path_str(job, "spec.cluster"), x->cluster);
}

static bool has_failed(const struct json *job)
{
    return volume_backup_has_phase(json_get(job, "status"), "Failed");
}

static bool is_damaged(const struct json *job)
{
    return json_path_bool(job, "status.damaged", false);
}

static bool has_claims(const struct map *nodes, const struct json *job)
{
    return map_has(nodes, json_path_str(job, "spec.nodeName"));
}

static void advance(struct volume_pass *x, const struct volume_view *view, const char *backup,
                    struct str node, const struct volume_node_runs *runs)
{
    struct arena *a = x->a;
    const char *name = volume_job_name(a, VOLUME_JOB_VERIFY, str_of(backup), node);
    struct json *job = volume_pass_get(x, x->v->jobs, "", name);
    struct str run = json_path_str(job, "spec.time");
    if (str_cmp(run, view->run) > 0) /* a wrong clock has dated it */
        run = STR("");
    const bool exists = job != NULL, succeeded = volume_job_has_phase(job, "Succeeded");
    if ((exists && (!is_own(x, job) || !(succeeded || has_failed(job)))) ||
        str_cmp(runs->newest, run) <= 0 ||
        (runs->has_pending && str_cmp(runs->oldest_served, run) <= 0) ||
        volume_pass_is_old_node(x, node))
        return;
    if (!exists)
        job = volume_job_new(a, VOLUME_JOB_VERIFY, name);
    struct json *spec = json_get(job, "spec");
    json_set_cstr(a, spec, "backupName", backup);
    json_set_str(a, spec, "nodeName", node);
    char now[TIME_TEXT];
    time_format(plan_now_s(x->plan) * 1000 * 1000, now);
    json_set_cstr(a, spec, "dueTime", now);
    json_set_str(a, spec, "time", runs->newest);
    /* A part with damage is read again until it is intact. */
    if (succeeded && !is_damaged(job))
        json_set_i64(a, spec, "verifyPart", (json_path_i64(spec, "verifyPart", 0) + 1) & INT32_MAX);
    (exists ? volume_pass_update_job : volume_pass_create_job)(x, job);
}

void volume_verify_plan(struct volume_pass *x, const struct volume_view *view, const char *backup,
                        const struct map *nodes)
{
    const struct verify_jobs jobs = jobs_of(x, backup);
    struct map_iter it;
    struct str node;
    void *runs;
    for (size_t i = 0; i < jobs.count; i++)
        if (!is_own(x, jobs.at[i]) ||
            !(has_claims(nodes, jobs.at[i]) || (view && is_damaged(jobs.at[i]))))
            volume_pass_delete_job(x, jobs.at[i]);
    for (map_iter_init(nodes, &it); view && map_iter_next(nodes, &it, &node, &runs);)
        advance(x, view, backup, node, runs);
}

static bool is_problem(const struct json *job)
{
    return has_failed(job) || is_damaged(job);
}

static int problems_first(const void *a, const void *b)
{
    const struct json *x = *(struct json *const *)a, *y = *(struct json *const *)b;
    const int order = (int)is_problem(y) - (int)is_problem(x);
    return order ? order
                 : str_cmp(json_path_str(x, "spec.nodeName"), json_path_str(y, "spec.nodeName"));
}

void volume_verify_describe(struct volume_pass *x, const char *backup, const struct map *nodes,
                            struct json *status)
{
    struct arena *a = x->a;
    const struct verify_jobs jobs = jobs_of(x, backup);
    if (jobs.count)
        qsort(jobs.at, jobs.count, sizeof(struct json *), problems_first);
    for (size_t i = 0; i < jobs.count && i < MAX_LISTED_REPOSITORIES; i++) {
        const struct json *job = jobs.at[i];
        if (!is_own(x, job))
            continue;
        struct json *entry =
            json_append(a, json_array_at(a, status, "repositories"), json_new(a, JSON_OBJECT));
        const char *phase = volume_job_has_phase(job, "Succeeded") ? "Succeeded" : "Pending";
        json_set_str(a, entry, "node", json_path_str(job, "spec.nodeName"));
        json_set_cstr(a, entry, "phase", has_failed(job) ? "Failed" : phase);
        volume_set_message(a, entry, json_path_str(job, "status.message"));
        if (volume_job_last_run(job).n)
            json_set_str(a, entry, "time", volume_job_last_run(job));
        if (!volume_job_has_phase(job, "Succeeded") && json_path(job, "spec.dueTime"))
            json_set_str(a, entry, "dueTime", json_path_str(job, "spec.dueTime"));
        if (is_damaged(job))
            json_set_bool(a, entry, "damaged", true);
        if (is_damaged(job) && !has_claims(nodes, job))
            json_set_cstr(a, entry, "message",
                          arena_printf(a,
                                       "the node has no selected claim, so nothing verifies it "
                                       "again. To acknowledge that: kubectl delete volumejob %s",
                                       json_path_cstr(job, "metadata.name")));
    }
}
