/*
 * One pass over a Backup. It has the claims that need a write reconciled, and sums up their jobs in
 * status.volumes. See volumes_int.h.
 *
 * The status moves to a new run only once the claims have their jobs, because nodes begin then, and
 * must see all volumes of a pod. Likewise, it becomes this cluster's only once they have their
 * checks.
 */
#include "controlplane/backup/default_backup.h"
#include "controlplane/backup/volumes_int.h"
#include "controlplane/store/backup/backup.h"
#include "lib/base/limits.h"
#include "lib/codec/time.h"
#include "lib/loop/loop.h"
#include "lib/port/zone_dir.h"

enum {
    ASSIGN_WAIT_MS = 30 * 1000,  /* then the run begins without the claims whose writes fail */
    STUCK_MS = 24 * 3600 * 1000, /* then its node's verification no longer waits for a claim */
    MAX_PREDECESSORS = 16,
};

struct pass {
    struct volume_pass *x;
    struct volume_view *view; /* NULL: only its jobs are left */
    const char *name;
    struct volume_listed *listed;
    size_t count, max;
    struct map seen;  /* the keys of those claims that have an entry or a job */
    struct map nodes; /* of selected claims -> struct volume_node_runs */
    struct json *counts;
    bool truncated, awaits_jobs, awaits_checks;
};

static void note_node(struct pass *p, const struct volume_claim *c)
{
    struct arena *a = p->x->a;
    const struct str node = volume_pass_node_of(c->volume), last = volume_job_last_run(c->job);
    struct volume_node_runs *runs = map_get(&p->nodes, node);
    if (!runs &&
        (!(runs = arena_zalloc(a, sizeof *runs)) || map_set(&p->nodes, node, runs, NULL) < 0))
        a->failed = true;
    if (!c->skipped)
        volume_pass_ensure_password(p->x, node);
    if (a->failed || !c->has_job)
        return;
    if (str_cmp(last, runs->newest) > 0)
        runs->newest = arena_str(a, last);
    const int64_t now_ms = plan_now_s(p->x->plan) * 1000;
    if (volume_job_has_phase(c->job, "Succeeded") ||
        volume_backup_has_phase(json_get(c->job, "status"), "Failed") ||
        now_ms - time_text_ms(json_path_str(c->job, "spec.dueTime"), now_ms) > STUCK_MS)
        return;
    if (!runs->has_pending || str_cmp(last, runs->oldest_served) < 0)
        runs->oldest_served = arena_str(a, last);
    runs->has_pending = true;
}

static void count_phase(struct pass *p, const struct json *entry)
{
    static const char *const phases[][2] = {{"Failed", "failed"},
                                            {"Pending", "pending"},
                                            {"Succeeded", "succeeded"},
                                            {"Waiting", "waiting"}};
    const char *name = "skipped";
    for (size_t i = 0; i < sizeof phases / sizeof phases[0]; i++)
        if (volume_backup_has_phase(entry, phases[i][0]))
            name = phases[i][1];
    json_set_i64(p->x->a, p->counts, name, json_i64(json_get(p->counts, name), 0) + 1);
}

/* Anybody can create any number of claims without data, so those get no tree. */
static void list_claim(struct pass *p, const struct volume_claim *c, const char *ns,
                       const char *name)
{
    const bool is_bare = c->skipped && !c->job && !json_get(c->entry, "node");
    struct json *entry = is_bare ? NULL : volume_entry_new(p->x->a, p->view, c);
    if (c->selected)
        count_phase(p, entry);
    if (c->selected && volume_pass_node_of(c->volume).n)
        note_node(p, c);
    if (entry) {
        ns = json_path_cstr(entry, "namespace");
        name = json_path_cstr(entry, "name");
    }
    if ((entry || is_bare) && p->count < p->max)
        p->listed[p->count++] = (struct volume_listed){.ns = ns, .name = name, .entry = entry};
}

static void visit(struct pass *p, const char *ns, const char *name)
{
    CLEANUP_ARENA struct arena scratch;
    arena_init(&scratch, LIMIT_RECONCILE_ARENA);
    struct volume_pass x = *p->x;
    x.a = &scratch;
    const struct volume_claim c = volume_claim_examine(&x, p->view, p->name, ns, name);
    const char *key = arena_printf(&scratch, "%s/%s/%s", p->name, ns, name);
    if (scratch.failed || map_has(&p->seen, c.key) ||
        ((c.entry || c.job) && map_set(&p->seen, c.key, p, NULL) < 0)) {
        p->x->a->failed |= !map_has(&p->seen, c.key);
        return;
    }
    if (c.step != VOLUME_CLAIM_DONE)
        controller_enqueue(p->x->v->controller, key);
    p->awaits_checks |= c.step == VOLUME_CLAIM_CHECK;
    p->awaits_jobs |= c.is_due;
    if (p->view)
        list_claim(p, &c, ns, name);
}

static bool visit_claim(void *ctx, struct object *o)
{
    struct pass *p = ctx;
    if (volume_backup_has_namespace(p->view->backup, str_of(o->namespace)))
        visit(p, o->namespace, o->name);
    return !p->x->a->failed;
}

static void visit_unless_seen(struct pass *p, struct arena *scratch, const struct json *claim)
{
    const char *ns = json_path_cstr(claim, "namespace"), *name = json_path_cstr(claim, "name");
    if (claim && !map_has(&p->seen, str_of(arena_printf(scratch, "%s/%s", ns, name))))
        visit(p, ns, name);
    p->x->a->failed |= scratch->failed;
}

static bool visit_job(void *ctx, struct object *o)
{
    CLEANUP_ARENA struct arena scratch;
    arena_init(&scratch, LIMIT_RECONCILE_ARENA);
    const struct json *job = object_json(o, &scratch);
    const bool is_backup = volume_job_type(job) == VOLUME_JOB_BACKUP;
    visit_unless_seen(ctx, &scratch, is_backup ? json_path(job, "spec.claim") : NULL);
    return true;
}

static void visit_all(struct pass *p)
{
    struct volume_backups *v = p->x->v;
    if (p->view) {
        p->max = cache_count(v->claims) + cache_count(v->jobs) +
                 json_count(json_get(p->view->status, "claims"));
        if (!(p->listed = arena_alloc(p->x->a, (p->max + 1) * sizeof *p->listed)))
            return;
        cache_each(v->claims, visit_claim, p);
        for (const struct json *c = json_first(json_get(p->view->status, "claims")); c; c = c->next)
            visit_unless_seen(p, p->x->a, c);
    }
    cache_index_each(v->jobs, VOLUME_BY_BACKUP, p->name, visit_job, p);
}

/* ---- the status ---- */

static struct str stored_text(const struct pass *p, struct str key)
{
    const struct store_value *v = store_get(p->x->v->store, key);
    return v ? store_value_bytes(v) : STR("");
}

static void put_predecessors(struct pass *p, struct json *status)
{
    struct arena *a = p->x->a;
    struct json *list = json_new(a, JSON_ARRAY);
    if (p->view->is_inherited)
        json_append(a, list,
                    volume_backup_predecessor(a, p->view->backup,
                                              stored_text(p, STR(BACKUP_RESTORED_RUN_KEY)),
                                              &zone_dir));
    for (const struct json *e = json_first(json_get(p->view->status, "predecessors"));
         e && json_count(list) < MAX_PREDECESSORS; e = e->next)
        json_append(a, list, json_clone(a, e));
    if (json_count(list))
        json_set(a, status, "predecessors", list);
}

static struct json *describe_bare(struct pass *p, const struct volume_listed *l)
{
    CLEANUP_ARENA struct arena scratch;
    arena_init(&scratch, LIMIT_RECONCILE_ARENA);
    struct volume_pass x = *p->x;
    x.a = &scratch;
    const struct volume_claim c = volume_claim_examine(&x, p->view, p->name, l->ns, l->name);
    p->x->a->failed |= scratch.failed;
    return volume_entry_new(p->x->a, p->view, &c);
}

static struct json *new_status(struct pass *p)
{
    struct arena *a = p->x->a;
    struct json *status = json_new(a, JSON_OBJECT);
    const size_t count = volume_entries_choose(p->listed, p->count, &p->truncated);
    for (size_t i = 0; i < count; i++)
        json_append(a, json_array_at(a, status, "claims"),
                    p->listed[i].entry ? p->listed[i].entry : describe_bare(p, &p->listed[i]));
    json_set_str(a, status, "cluster", p->x->cluster);
    if (p->view->run.n)
        json_set_str(a, status, "time", p->view->run);
    if (p->view->revision)
        json_set_i64(a, status, "revision", p->view->revision);
    if (json_count(p->counts))
        json_set(a, status, "counts", p->counts);
    if (p->truncated || json_path_bool(p->view->status, "truncated", false))
        json_set_bool(a, status, "truncated", true);
    put_predecessors(p, status);
    volume_verify_describe(p->x, p->name, &p->nodes, status);
    return status;
}

static bool must_wait(struct pass *p)
{
    struct volume_view *view = p->view;
    const int64_t now_ms = loop_now_ms(p->x->v->client->loop);
    if (!p->awaits_jobs || !view->has_new_run) {
        view->wait_until_ms = 0;
        return p->awaits_checks;
    }
    if (!view->wait_until_ms)
        view->wait_until_ms = now_ms + ASSIGN_WAIT_MS;
    if (now_ms < view->wait_until_ms)
        plan_requeue(p->x->plan, view->wait_until_ms - now_ms);
    return now_ms < view->wait_until_ms;
}

static void update_status(struct pass *p, struct json *backup)
{
    struct arena *a = p->x->a;
    const struct json *before = json_path(backup, "status.volumes");
    struct json *status = p->view ? new_status(p) : NULL;
    const char *path = arena_printf(a, BACKUPS_PATH "/%s/status", p->name);
    if (a->failed || (status ? before && json_equal(status, before) : !before))
        return;
    json_remove(json_get(backup, "status"), "volumes");
    if (status)
        json_set_path(a, backup, "status.volumes", status);
    plan_barrier(p->x->plan); /* a file is written once the status is, and needs the passwords */
    plan_update(p->x->plan, path, backup, p->x->v->backups);
}

int volume_status_reconcile(struct volume_pass *x, const char *name)
{
    struct pass p = {.x = x, .name = name, .counts = json_new(x->a, JSON_OBJECT)};
    const int rc = volume_view_get(x, name, &p.view);
    if (rc < 0)
        return rc;
    struct json *backup = volume_pass_get(x, x->v->backups, "", name);
    if (backup)
        plan_report_failures(x->plan, backup, VOLUME_COMPONENT);
    visit_all(&p);
    if (!x->a->failed && !(p.view && must_wait(&p))) {
        update_status(&p, backup);
        plan_barrier(x->plan);
        volume_verify_plan(x, p.view, name, &p.nodes);
    }
    map_done(&p.seen, NULL);
    map_done(&p.nodes, NULL);
    return 0;
}
