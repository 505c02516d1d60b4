/*
 * One pass over a claim and the VolumeRestore of its name. See volumes_int.h.
 *
 *   hold the claim -> List jobs -> record the point -> Restore job -> record its result -> release
 *
 * Jobs follow only a stored status, so the point never changes once a node has seen it. The claim
 * is released only after the status says Succeeded, or the VolumeRestore is deleted. So no pod has
 * written to the volume when a node repeats a restore.
 */
#include "controlplane/backup/volumes_int.h"
#include "kube/volume/restore_point.h"
#include "lib/codec/time.h"

enum { OTHER_BACKUP_WAIT_MS = 3 * 60 * 1000 };

struct pass {
    struct volume_pass *x;
    struct arena *a;
    struct str key, node;
    const struct json *restore, *spec, *claim, *volume;
    struct json *status;
    struct json *wanted;          /* jobs, by name */
    const struct json *restoring; /* the Restore job, once it exists */
    const struct json *best;      /* of the List jobs that have a point */
    const char *earlier;          /* the claim for whose sake a point was left out, or NULL */
    bool awaits_lists;
};

static void set_phase(struct pass *p, const char *phase, const char *message)
{
    json_set_cstr(p->a, p->status, "phase", phase);
    volume_set_message(p->a, p->status, str_of(message));
}

static struct json *new_job(struct pass *p, enum volume_job_type type, struct str backup)
{
    const char *uid = json_path_cstr(p->restore, "metadata.uid");
    struct json *job = volume_pass_new_job(
        p->x, type, str_of(arena_printf(p->a, "%s/" STR_FMT, uid, STR_ARG(backup))), p->volume);
    json_set_path(p->a, job, "spec.restoreUID", json_new_cstr(p->a, uid));
    json_set_path(p->a, job, "spec.restore", json_clone(p->a, p->spec));
    return job;
}

static const struct json *find_job(struct pass *p, const struct json *job)
{
    const struct json *stored =
        volume_pass_get(p->x, p->x->v->jobs, "", json_path_cstr(job, "metadata.name"));
    return volume_pass_is_job_of(p->x, stored, p->volume) ? stored : NULL;
}

/* Returns the stored one, or NULL. */
static const struct json *want_job(struct pass *p, struct json *job)
{
    json_set(p->a, p->wanted, json_path_cstr(job, "metadata.name"), job);
    return find_job(p, job);
}

/* ---- the point ---- */

/* Another Backup's run is never the one that was asked for, even if it has the same time. */
static int distance_of(const struct pass *p, const struct json *list)
{
    const struct str reason = json_path_str(list, "status.reason");
    if (reason.n)
        return str_is(reason, RESTORE_POINT_OLDER) ? 1 : 2;
    return !json_equal(json_path(list, "spec.restore.backupName"), json_get(p->spec, "backupName"));
}

static const struct json *choice_of(struct pass *p, const struct json *job)
{
    struct json *choice = json_new(p->a, JSON_OBJECT);
    json_set(p->a, choice, "point", json_clone(p->a, json_path(job, "status.point")));
    if (distance_of(p, job))
        json_set_cstr(p->a, choice, "reason",
                      distance_of(p, job) == 1 ? RESTORE_POINT_OLDER : RESTORE_POINT_OTHER_CLUSTER);
    return choice;
}

static void take_point(struct pass *p, const struct json *choice)
{
    json_set(p->a, p->status, "point", json_clone(p->a, json_get(choice, "point")));
    if (json_get(choice, "reason"))
        json_set_str(p->a, p->status, "reason", json_path_str(choice, "reason"));
}

static bool is_better(const struct pass *p, const struct json *list, const struct json *than)
{
    int order = than ? distance_of(p, than) - distance_of(p, list) : 1;
    if (!order)
        order = str_cmp(json_path_str(list, "status.point.time"),
                        json_path_str(than, "status.point.time"));
    if (!order)
        order = str_cmp(json_path_str(than, "spec.restore.backupName"),
                        json_path_str(list, "spec.restore.backupName"));
    return order > 0;
}

/* until: "", or the last run that counts, in place of the spec's time. */
static const struct json *want_list(struct pass *p, struct str backup, const char *until)
{
    struct json *job = new_job(
        p, VOLUME_JOB_LIST,
        str_of(arena_printf(p->a, STR_FMT "%s%s", STR_ARG(backup), until[0] ? "/" : "", until)));
    struct json *spec = json_path(job, "spec.restore");
    json_set_str(p->a, spec, "backupName", backup);
    if (until[0] && json_path_str(spec, "source.cluster").n && !json_path(spec, "source.notBefore"))
        json_set_path(p->a, spec, "source.notBefore", json_clone(p->a, json_get(spec, "time")));
    if (until[0])
        json_set_cstr(p->a, spec, "time", until);
    return want_job(p, job);
}

/* Whether its point was committed too late for another claim of the pod. */
static bool is_too_late(struct pass *p, const struct json *list)
{
    if (!volume_job_has_phase(list, "Succeeded") ||
        str_cmp(json_path_str(list, "status.point.time"),
                json_path_str(list, "spec.restore.time")) > 0)
        return false;
    const char *earlier = volume_moment_find_earlier(p->x, p->restore, choice_of(p, list));
    if (earlier)
        p->earlier = earlier;
    return earlier != NULL;
}

static const struct json *list_backup(struct pass *p, struct str backup)
{
    const struct json *list = want_list(p, backup, "");
    while (is_too_late(p, list)) {
        char until[TIME_TEXT];
        time_format((time_text_ms(json_path_str(list, "status.point.time"), 0) - 1000) * 1000,
                    until);
        list = want_list(p, backup, until);
    }
    if (volume_job_has_phase(list, "Succeeded") &&
        str_eq(json_path_str(list, "status.point.backupName"), backup) &&
        is_better(p, list, p->best))
        p->best = list;
    return list;
}

/* The volumes of a pod would choose different runs if one of them gave up after a single error. But
 * another Backup's target may be lost with the machine, so its failure holds nothing up long. */
static bool is_awaited(struct pass *p, const struct json *list)
{
    if (!volume_job_has_phase(list, "Failed"))
        return !volume_job_has_phase(list, "Succeeded");
    const int64_t left_ms = time_text_ms(json_path_str(list, "metadata.creationTimestamp"), 0) +
                            OTHER_BACKUP_WAIT_MS -
                            loop_realtime_ns(p->x->v->client->loop) / 1000000;
    if (left_ms <= 0 || json_path_bool(list, "status.missing", false))
        return false;
    plan_requeue(p->x->plan, left_ms);
    return true;
}

static bool list_other_backup(void *ctx, struct object *o)
{
    struct pass *p = ctx;
    struct volume_view *view = NULL;
    if (object_mentions(o, STR("volumes")) && volume_view_get(p->x, o->name, &view) < 0)
        p->a->failed = true;
    if (!view || str_is(json_path_str(p->spec, "backupName"), o->name) ||
        !volume_backup_selects(p->a, view->backup, p->claim))
        return true;
    p->awaits_lists |= is_awaited(p, list_backup(p, str_of(o->name)));
    return true;
}

static const char *explain_failure(struct pass *p, const struct json *list)
{
    if (!p->earlier || !json_path_bool(list, "status.missing", false))
        return json_path_cstr(list, "status.message");
    return arena_printf(p->a,
                        "its only backup was finished after the claim %s of the same pod had taken "
                        "an earlier one: delete both VolumeRestores, and restore both claims again",
                        p->earlier);
}

/* Other Backups count only once the named one is known to lack the run. */
static void resolve(struct pass *p)
{
    const struct json *list = list_backup(p, json_path_str(p->spec, "backupName"));
    const bool lacks_run =
        p->best ? distance_of(p, p->best) > 0 : json_path_bool(list, "status.missing", false);
    if (lacks_run && json_path_bool(p->spec, "allowOtherBackups", false))
        cache_each(p->x->v->backups, list_other_backup, p);
    if (p->best && !p->awaits_lists && volume_moment_take_turn(p->x, p->restore))
        take_point(p, volume_moment_join(p->x, p->restore, choice_of(p, p->best)));
    if (!p->best && !p->awaits_lists && volume_job_has_phase(list, "Failed"))
        set_phase(p, "Failed", explain_failure(p, list));
    else
        set_phase(p, "Pending",
                  arena_printf(p->a, "waiting for node " STR_FMT " to find the backup",
                               STR_ARG(p->node)));
}

/* ---- the restore ---- */

/* A node on 0.4.0 chooses by itself, and reports only when the data was read. */
static void judge_unresolved(struct pass *p, struct str read)
{
    const struct str run = json_path_str(p->spec, "source.notBefore");
    if (json_path_str(p->spec, "source.cluster").n &&
        str_cmp(read, run.n ? run : json_path_str(p->spec, "time")) < 0)
        json_set_cstr(p->a, p->status, "reason", RESTORE_POINT_OLDER);
}

static void take_success(struct pass *p, const struct json *job)
{
    const struct str read = json_path_str(job, "status.time");
    const char *warning = json_path_cstr(job, "status.message");
    if (read.n)
        json_set_str(p->a, p->status, "time", read);
    if (!json_get(p->status, "point") && json_path(job, "status.point"))
        take_point(p, choice_of(p, job));
    else if (!json_get(p->status, "point"))
        judge_unresolved(p, read);
    const char *why = restore_point_explain(p->a, p->status);
    set_phase(p, "Succeeded",
              arena_printf(p->a, "%s%s%s", why, why[0] && warning[0] ? "; " : "", warning));
}

static void follow(struct pass *p, struct json *wanted)
{
    const struct json *point = json_get(p->status, "point");
    if (point)
        json_set_path(p->a, wanted, "spec.point", json_clone(p->a, point));
    const struct json *job = p->restoring = want_job(p, wanted);
    const char *message = json_path_cstr(job, "status.message");
    if (volume_job_has_phase(job, "Succeeded"))
        take_success(p, job);
    else if (volume_job_has_phase(job, "Failed"))
        set_phase(p, "Failed", message);
    else if (message[0])
        set_phase(p, "Pending", message);
    else
        set_phase(
            p, "Pending",
            arena_printf(p->a, "waiting for node " STR_FMT " to restore it", STR_ARG(p->node)));
}

/* Of an annotation that was written before the format rose. */
static bool take_old_success(struct pass *p)
{
    const struct json *result = volume_job_old_result(p->a, p->volume, VOLUME_JOB_OLD_RESTORE);
    if (!volume_backup_has_phase(result, "Succeeded") ||
        !json_equal(json_get(result, "request"), json_path(p->restore, "metadata.uid")))
        return false;
    struct json *job = json_new(p->a, JSON_OBJECT);
    if (time_text_ms(json_path_str(result, "time"), 0))
        json_set_path(p->a, job, "status.time", json_new_str(p->a, json_path_str(result, "time")));
    json_set_path(p->a, job, "status.message",
                  json_new_str(p->a, json_path_str(result, "message")));
    take_success(p, job);
    return true;
}

static void describe_for_node(struct pass *p)
{
    struct json *job = new_job(p, VOLUME_JOB_RESTORE, STR(""));
    const bool is_old = volume_pass_is_old_node(p->x, p->node);
    const bool is_resolved = json_get(p->status, "point") || json_path_bool(p->spec, "undo", false);
    if (is_old && (is_resolved || json_path_str(p->spec, "snapshot").n))
        set_phase(p, "Failed",
                  arena_printf(p->a,
                               "node " STR_FMT " runs a release that can neither restore a given "
                               "snapshot nor undo a restore: upgrade it",
                               STR_ARG(p->node)));
    else if (is_old || is_resolved || find_job(p, job))
        follow(p, job);
    else
        resolve(p);
    if (is_old && !json_count(p->wanted))
        plan_requeue(p->x->plan, VOLUME_RELEASE_POLL_MS);
}

static void describe(struct pass *p)
{
    const struct str began = json_path_str(p->status, "cluster");
    if (volume_restore_is_inherited(p->x, p->restore)) {
        json_set_str(p->a, p->status, "cluster", began.n ? began : STR("unknown"));
        set_phase(p, "Failed",
                  "it began before the cluster was restored, and does not run again: delete it");
        return;
    }
    json_set_str(p->a, p->status, "cluster", p->x->cluster);
    if (!p->volume)
        set_phase(p, "Pending",
                  p->claim ? "waiting until the claim is bound, which may take a pod that uses it"
                           : "waiting for the PersistentVolumeClaim of this name");
    else if (!p->node.n)
        set_phase(p, "Failed", "the claim's volume is not a local one");
    else if (!take_old_success(p))
        describe_for_node(p);
}

/* ---- the pass ---- */

static bool delete_unless_wanted(void *ctx, struct object *o)
{
    struct pass *p = ctx;
    const struct json *job = object_json(o, p->a);
    if (!json_path_str(job, "spec.restoreUID").n)
        return true;
    if (!json_remove(p->wanted, o->name) || !volume_pass_is_job_of(p->x, job, p->volume))
        volume_pass_delete_job(p->x, job);
    return true;
}

static void write_jobs(struct pass *p)
{
    cache_index_each(p->x->v->jobs, VOLUME_BY_CLAIM, p->key.p, delete_unless_wanted, p);
    for (const struct json *job = json_first(p->wanted); job; job = job->next)
        volume_pass_create_job(p->x, job);
    if (!json_count(p->wanted))
        volume_pass_mirror(p->x, p->key, VOLUME_JOB_OLD_RESTORE, p->restoring);
}

int volume_restores_reconcile(struct volume_pass *x, const char *ns, const char *name)
{
    struct arena *a = x->a;
    struct json *restore = volume_pass_get(x, x->v->restores, ns, name);
    const struct json *before = json_get(restore, "status");
    struct pass p = {.x = x,
                     .a = a,
                     .key = str_of(arena_printf(a, "%s/%s", ns, name)),
                     .restore = restore,
                     .spec = json_get(restore, "spec"),
                     .claim = volume_pass_get(x, x->v->claims, ns, name),
                     .status = before ? json_clone(a, before) : json_new(a, JSON_OBJECT),
                     .wanted = json_new(a, JSON_OBJECT)};
    volume_moment_end_turn(x->v, ns, name);
    p.volume = p.claim ? volume_pass_volume_of(x, p.claim) : NULL;
    p.node = volume_pass_node_of(p.volume);
    if (a->failed || volume_check_reconcile(x, p.key, p.claim, p.volume))
        return 0;
    const bool active = restore && !volume_backup_has_phase(before, "Succeeded");
    const char *path =
        client_path(a, "machine.keelson.dev", "v1alpha1", ns, "volumerestores", name, "status");
    if (active)
        describe(&p);
    if (a->failed)
        return -E_NOMEM;
    if (restore)
        plan_report_failures(x->plan, restore, VOLUME_COMPONENT);
    volume_pass_hold(x, p.claim, active);
    plan_barrier(x->plan);
    if (active && (!before || !json_equal(p.status, before))) {
        json_set(a, restore, "status", p.status);
        plan_update(x->plan, path, restore, x->v->restores);
    } else {
        write_jobs(&p);
    }
    return 0;
}
