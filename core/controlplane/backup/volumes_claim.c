/*
 * One claim in one Backup: whether it can be backed up, and its job. See volumes_int.h.
 *
 * A claim has a Backup job from the first run that finds it usable, for as long as it stays so. One
 * that becomes usable during a run waits for the next, so that a run's data is of about one time.
 */
#include "controlplane/backup/volumes_int.h"
#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "lib/base/mem.h"

struct selection {
    int64_t resource_version;
    bool selected;
};

/* ---- views ---- */

void volume_view_free(void *ctx)
{
    struct volume_view *view = ctx;
    if (!view)
        return;
    object_unref(view->object);
    map_done(&view->entries, NULL);
    map_done(&view->selected, mem_free);
    arena_done(&view->arena);
    mem_free(view);
}

void volume_view_forget_claim(struct volume_backups *v, const struct object *claim)
{
    struct map_iter it;
    void *view;
    for (map_iter_init(&v->views, &it); map_iter_next(&v->views, &it, NULL, &view);)
        mem_free(map_remove(&((struct volume_view *)view)->selected, str_of(claim->uid)));
}

static int view_read(struct volume_view *view, struct object *o, struct str cluster)
{
    struct arena *a = &view->arena;
    arena_init(a, LIMIT_RECONCILE_ARENA);
    view->object = object_ref(o);
    view->backup = object_json(o, a);
    view->status = json_path(view->backup, "status.volumes");
    view->run = json_path_str(view->backup, "status.time");
    view->revision = json_path_i64(view->backup, "status.revision", 0);
    if (!view->run.n || view->revision < json_path_i64(view->status, "revision", 0)) {
        view->run = json_path_str(view->status, "time"); /* its file is lost: no run is repeated */
        view->revision = json_path_i64(view->status, "revision", 0);
    }
    view->is_new = !str_eq(json_path_str(view->status, "cluster"), cluster);
    view->is_inherited = view->is_new && json_get(view->status, "cluster");
    view->has_new_run =
        !view->is_new && view->run.n && !str_eq(view->run, json_path_str(view->status, "time"));
    for (struct json *c = json_first(json_get(view->status, "claims")); c; c = c->next) {
        const char *key =
            arena_printf(a, "%s/%s", json_path_cstr(c, "namespace"), json_path_cstr(c, "name"));
        if (!key || map_set(&view->entries, str_of(key), c, NULL) < 0)
            return -E_NOMEM;
    }
    return a->failed ? -E_NOMEM : 0;
}

int volume_view_get(struct volume_pass *x, const char *name, struct volume_view **ret_view)
{
    struct object *o = cache_get(x->v->backups, "", name);
    struct volume_view *old = map_get(&x->v->views, str_of(name));
    if (old && old->object == o) {
        *ret_view = old;
        return 0;
    }
    struct volume_view *view = o ? mem_zalloc(sizeof *view) : NULL;
    int rc = !o ? 0 : view ? view_read(view, o, x->cluster) : -E_NOMEM;
    const bool has_volumes = rc == 0 && view && json_path(view->backup, "spec.volumes");
    if (has_volumes && old &&
        json_equal(json_path(old->backup, "spec.volumes"),
                   json_path(view->backup, "spec.volumes"))) {
        view->selected = old->selected;
        view->wait_until_ms = old->wait_until_ms;
        map_init(&old->selected);
    }
    volume_view_free(map_remove(&x->v->views, str_of(name)));
    if (!has_volumes || (rc = map_set(&x->v->views, str_of(name), view, NULL)) < 0) {
        volume_view_free(view);
        view = NULL;
    }
    if (rc == 0)
        *ret_view = view;
    return rc;
}

/* ---- a claim ---- */

static bool is_selected(struct volume_pass *x, struct volume_view *view, const struct object *claim)
{
    if (!view || !claim || !volume_backup_has_namespace(view->backup, str_of(claim->namespace)))
        return false;
    if (!json_path(view->backup, "spec.volumes.selector"))
        return true;
    struct selection *s = map_get(&view->selected, str_of(claim->uid));
    if (!s && (!(s = mem_zalloc(sizeof *s)) ||
               map_set(&view->selected, str_of(claim->uid), s, NULL) < 0)) {
        mem_free(s);
        x->a->failed = true;
        return false;
    }
    if (s->resource_version != claim->resource_version) {
        s->selected = volume_backup_selects(x->a, view->backup, object_json(claim, x->a));
        s->resource_version = x->a->failed ? 0 : claim->resource_version;
    }
    return s->selected;
}

struct bound {
    struct arena *a;
    const char *claim_uid;
    const struct json *volume;
};

static bool keep_if_bound(void *ctx, struct object *o)
{
    struct bound *b = ctx;
    const struct json *volume = object_json(o, b->a);
    if (str_is(json_path_str(volume, "spec.claimRef.uid"), b->claim_uid) &&
        (!b->volume || volume_backup_has_phase(json_get(volume, "status"), "Bound")))
        b->volume = volume;
    return true;
}

static bool has_data(const struct json *volume)
{
    return volume_pass_node_of(volume).n && storage_annotation(volume, STORAGE_LOCAL_MADE).n;
}

/* After a failed check the data may still be there, so the backup is tried. */
static void find_obstacle(struct volume_claim *c, const struct json *restore,
                          const struct json *check)
{
    const struct json *status = json_get(restore, "status");
    if (c->volume && !volume_pass_node_of(c->volume).n) {
        c->skipped = "it is not a local volume";
    } else if (volume_backup_has_phase(status, "Failed")) {
        c->skipped = VOLUME_BACKUP_RESTORE_FAILED_MESSAGE;
        c->reason = VOLUME_BACKUP_RESTORE_FAILED;
    } else if (restore && !volume_backup_has_phase(status, "Succeeded")) {
        c->skipped = VOLUME_BACKUP_HELD_MESSAGE;
        c->reason = VOLUME_BACKUP_HELD;
    } else if (check && !volume_job_has_phase(check, "Failed")) {
        c->skipped = "the cluster was restored, and its node has not found its data yet";
    } else if (!has_data(c->volume)) {
        c->skipped = "no pod has used it yet";
    }
    c->check_failure = json_path_str(check, "status.message");
}

struct str volume_job_last_run(const struct json *job)
{
    const struct str run = json_path_str(job, "status.time");
    return str_cmp(run, json_path_str(job, "spec.time")) <= 0 ? run : STR("");
}

/* A restore finds the repository by the status, so a job goes only once that has its result. */
static bool is_recorded(const struct volume_view *view, const struct volume_claim *c)
{
    return !view || json_path_bool(view->status, "truncated", false) ||
           str_cmp(json_path_str(c->entry, "time"), volume_job_last_run(c->job)) >= 0;
}

/* The entry says so if the run began before the format rose, or if the job was deleted. */
static bool is_in_run(const struct volume_view *view, const struct volume_claim *c)
{
    return view->has_new_run ||
           (!view->is_new && json_get(c->entry, "dueTime") &&
            json_equal(json_get(c->entry, "volumeName"), json_path(c->volume, "metadata.name")));
}

struct volume_claim volume_claim_examine(struct volume_pass *x, struct volume_view *view,
                                         const char *backup, const char *ns, const char *name)
{
    const struct object *claim = cache_get(x->v->claims, ns, name);
    struct volume_claim c = {.key = str_of(arena_printf(x->a, "%s/%s", ns, name)),
                             .selected = is_selected(x, view, claim)};
    const struct json *check = NULL;
    c.entry = view ? map_get(&view->entries, c.key) : NULL;
    c.job = volume_pass_job(x, VOLUME_JOB_BACKUP, str_of(backup), c.key);
    if (c.selected && c.key.n) {
        struct bound b = {x->a, claim->uid, NULL};
        cache_index_each(x->v->volumes, VOLUME_BY_CLAIM, c.key.p, keep_if_bound, &b);
        c.volume = b.volume;
        check = c.volume ? volume_pass_job(x, VOLUME_JOB_CHECK, STR(""), c.key) : NULL;
        find_obstacle(&c, volume_pass_get(x, x->v->restores, ns, name), check);
    }
    const bool usable = c.selected && !c.skipped;
    c.has_job = usable && volume_pass_is_job_of(x, c.job, c.volume);
    c.is_due = usable && is_in_run(view, &c) &&
               !(c.has_job && str_eq(json_path_str(c.job, "spec.time"), view->run));
    if (c.selected && view->is_inherited && has_data(c.volume) &&
        !volume_pass_is_job_of(x, check, c.volume))
        c.step = VOLUME_CLAIM_CHECK;
    else if (c.job && !c.has_job && (c.is_due || is_recorded(view, &c)))
        c.step = VOLUME_CLAIM_DELETE;
    else if (c.is_due)
        c.step = VOLUME_CLAIM_ASSIGN;
    return c;
}

static void assign(struct volume_pass *x, const struct volume_view *view, struct volume_claim *c,
                   const char *backup)
{
    struct arena *a = x->a;
    struct json *job =
        c->job ? c->job : volume_pass_new_job(x, VOLUME_JOB_BACKUP, str_of(backup), c->volume);
    struct json *spec = json_get(job, "spec");
    const struct str last = volume_job_last_run(job);
    struct str due = json_path_str(c->job ? spec : c->entry, "dueTime");
    if (c->job && str_cmp(last, due) >= 0) /* the runs up to `last` are served */
        due = str_eq(last, json_path_str(spec, "time")) ? view->run : json_path_str(spec, "time");
    json_set_cstr(a, spec, "backupName", backup);
    json_set_str(a, spec, "dueTime", due.n && str_cmp(due, view->run) < 0 ? due : view->run);
    json_set_str(a, spec, "time", view->run);
    if (!c->job) { /* the volume may have moved to a node that has had no job yet */
        volume_pass_ensure_password(x, volume_pass_node_of(c->volume));
        plan_barrier(x->plan);
    }
    (c->job ? volume_pass_update_job : volume_pass_create_job)(x, job);
}

static void create_check(struct volume_pass *x, const struct volume_claim *c)
{
    const struct json *inherited = volume_pass_job(x, VOLUME_JOB_CHECK, STR(""), c->key);
    if (inherited)
        volume_pass_delete_job(x, inherited);
    else
        volume_pass_create_job(x, volume_pass_new_job(x, VOLUME_JOB_CHECK, STR(""), c->volume));
}

int volume_claim_reconcile(struct volume_pass *x, const char *ns, const char *name,
                           const char *backup)
{
    struct volume_view *view;
    const int rc = volume_view_get(x, backup, &view);
    if (rc < 0)
        return rc;
    struct volume_claim c = volume_claim_examine(x, view, backup, ns, name);
    if (x->a->failed)
        return -E_NOMEM;
    if (view)
        plan_report_failures(x->plan, view->backup, VOLUME_COMPONENT);
    if (c.step == VOLUME_CLAIM_CHECK)
        create_check(x, &c);
    else if (c.step == VOLUME_CLAIM_DELETE)
        volume_pass_delete_job(x, c.job);
    else if (c.step == VOLUME_CLAIM_ASSIGN)
        assign(x, view, &c, backup);
    else
        volume_pass_mirror(x, c.key, backup, c.has_job ? c.job : NULL);
    return 0;
}
