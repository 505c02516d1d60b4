/* See volumes.h. This file has the life cycle, and which change concerns which key. */
#include "controlplane/backup/volumes_int.h"

#include "controlplane/backup/old_form/volumes.h"
#include "controlplane/backup/uploads.h"
#include "controlplane/store/backup/volume_jobs.h"
#include "lib/base/limits.h"
#include "lib/base/mem.h"
#include "lib/codec/time.h"

enum {
    WAIT_MS = 100,
    GATHER_MS = 100,
    GATHER_MS_PER_VOLUME = 2,
    CLAIMS_PER_GATHER_MS = 10,
    LIST_KEPT_MS = 10 * 60 * 1000,
    UNANSWERED_LIST_KEPT_MS = 24 * 3600 * 1000,
};

/* ---- changes ---- */

static bool has_volumes(const struct object *backup)
{
    return backup && object_mentions(backup, STR("volumes"));
}

/* A pass over a Backup reads all its volumes, so the pause grows with them, and the cost of a run
 * does not grow with their square. */
static void enqueue_status(struct volume_backups *v, const char *backup)
{
    const size_t volumes = v->volumes ? cache_count(v->volumes) : 0;
    const size_t claims = v->claims ? cache_count(v->claims) : 0;
    controller_enqueue_after(
        v->controller, backup,
        GATHER_MS + (int64_t)(volumes * GATHER_MS_PER_VOLUME + claims / CLAIMS_PER_GATHER_MS));
}

static bool enqueue_backup(void *ctx, struct object *o)
{
    if (has_volumes(o))
        enqueue_status(ctx, o->name);
    return true;
}

static void enqueue_backups(struct volume_backups *v)
{
    cache_each(v->backups, enqueue_backup, v);
}

static bool enqueue_object(void *ctx, struct object *o)
{
    controller_enqueue_object(((struct volume_backups *)ctx)->controller, o);
    return true;
}

static void enqueue_key(struct volume_backups *v, const char *key)
{
    if (key)
        controller_enqueue(v->controller, key);
}

static void backup_changed(void *ctx, struct object *old, struct object *new)
{
    if (has_volumes(old) || has_volumes(new))
        enqueue_key(ctx, new ? new->name : old->name);
}

static void restore_changed(void *ctx, struct object *old, struct object *new)
{
    enqueue_object(ctx, new ? new : old);
    enqueue_backups(ctx);
}

static bool has_jobs(const struct volume_backups *v, const char *claim)
{
    return !claim || cache_index_count(v->jobs, VOLUME_BY_CLAIM, claim) > 0;
}

static bool enqueue_claim(void *ctx, struct object *o)
{
    const struct volume_backups *v = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (cache_get(v->restores, o->namespace, o->name) ||
        has_jobs(v, arena_printf(&a, "%s/%s", o->namespace, o->name)) ||
        object_mentions(o, STR(VOLUME_RESTORE_HOLD)))
        enqueue_object(ctx, o);
    return true;
}

static void claim_changed(void *ctx, struct object *old, struct object *new)
{
    if (old)
        volume_view_forget_claim(ctx, old);
    enqueue_claim(ctx, new ? new : old);
    enqueue_backups(ctx);
}

/* Also for the annotations of objects that are gone, so that they are removed. */
static bool enqueue_volume(void *ctx, struct object *o)
{
    struct volume_backups *v = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *volume = object_read(o, &a);
    const char *ns = json_path_cstr(volume, "spec.claimRef.namespace");
    const char *name = json_path_cstr(volume, "spec.claimRef.name");
    const char *claim = arena_printf(&a, "%s/%s", ns, name);
    if (!claim || !ns[0])
        return true;
    if (cache_get(v->restores, ns, name) || has_jobs(v, claim))
        enqueue_key(v, claim);
    for (const struct json *m = json_first(json_path(volume, "metadata.annotations")); m;
         m = m->next) {
        if (!str_starts(m->key, STR(VOLUME_JOB_OLD_REQUEST)) &&
            !str_starts(m->key, STR(VOLUME_JOB_OLD_RESULT)))
            continue;
        const char *job = strchr(m->key.p, '/') + 1;
        if (cstr_eq(job, VOLUME_JOB_OLD_RESTORE) || cstr_eq(job, VOLUME_JOB_OLD_CHECK)) {
            enqueue_key(v, claim);
        } else if (job[0]) {
            enqueue_status(v, job);
            enqueue_key(v, arena_printf(&a, "%s/%s", job, claim));
        }
    }
    return true;
}

static void volume_changed(void *ctx, struct object *old, struct object *new)
{
    enqueue_volume(ctx, new ? new : old);
    enqueue_backups(ctx);
}

static bool enqueue_job(void *ctx, struct object *o)
{
    struct volume_backups *v = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *job = object_read(o, &a);
    const enum volume_job_type type = volume_job_type(job);
    const char *backup = json_path_cstr(job, "spec.backupName");
    const struct str claim = volume_job_claim(&a, job);
    if (type == VOLUME_JOB_BACKUP || type == VOLUME_JOB_VERIFY)
        enqueue_status(v, backup);
    if (type == VOLUME_JOB_BACKUP)
        enqueue_key(v, arena_printf(&a, "%s/" STR_FMT, backup, STR_ARG(claim)));
    else if (type == VOLUME_JOB_CHECK || json_path_str(job, "spec.restoreUID").n)
        enqueue_key(v, claim.n ? claim.p : NULL);
    else if (type != VOLUME_JOB_VERIFY)
        enqueue_key(v, arena_printf(&a, "/%s", o->name));
    if (type == VOLUME_JOB_CHECK)
        enqueue_backups(v);
    return true;
}

static void job_changed(void *ctx, struct object *old, struct object *new)
{
    enqueue_job(ctx, new ? new : old);
}

void volume_backups_look(struct volume_backups *v)
{
    if (!v)
        return;
    map_done(&v->turns, mem_free);
    enqueue_backups(v);
    cache_each(v->restores, enqueue_object, v);
    cache_each(v->jobs, enqueue_job, v);
    if (v->claims)
        cache_each(v->claims, enqueue_claim, v);
    if (v->volumes)
        cache_each(v->volumes, enqueue_volume, v);
}

/* ---- indexes ---- */

static void emit_claim(const struct json *claim, void (*emit)(void *, const char *), void *arg)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (claim)
        emit(arg, arena_printf(&a, "%s/%s", json_path_cstr(claim, "namespace"),
                               json_path_cstr(claim, "name")));
}

static void index_volume_by_claim(const struct json *volume, void (*emit)(void *, const char *),
                                  void *arg)
{
    emit_claim(json_path(volume, "spec.claimRef"), emit, arg);
}

static void index_restore_by_claim(const struct json *restore, void (*emit)(void *, const char *),
                                   void *arg)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    for (const struct json *c = json_first(json_path(restore, "status.point.claims")); c;
         c = c->next)
        emit(arg, arena_printf(&a, "%s/" STR_FMT, json_path_cstr(restore, "metadata.namespace"),
                               STR_ARG(c->key)));
}

static void index_job_by_claim(const struct json *job, void (*emit)(void *, const char *),
                               void *arg)
{
    if (volume_job_type(job) != VOLUME_JOB_BACKUP)
        emit_claim(json_path(job, "spec.claim"), emit, arg);
}

static void index_job_by_backup(const struct json *job, void (*emit)(void *, const char *),
                                void *arg)
{
    if (json_path_str(job, "spec.backupName").n)
        emit(arg, json_path_cstr(job, "spec.backupName"));
}

/* ---- reconciles ---- */

/* A client that is interrupted leaves its List job behind. */
static void expire_list(struct volume_pass *x, const char *name)
{
    const struct json *job = volume_pass_get(x, x->v->jobs, "", name);
    const bool answered =
        volume_job_has_phase(job, "Succeeded") || volume_job_has_phase(job, "Failed");
    const int64_t age_ms = plan_now_s(x->plan) * 1000 -
                           time_text_ms(json_path_str(job, "metadata.creationTimestamp"), 0);
    const int64_t left_ms = (answered ? LIST_KEPT_MS : UNANSWERED_LIST_KEPT_MS) - age_ms;
    if (job && (left_ms <= 0 || !volume_job_is_of_cluster(job, x->cluster)))
        volume_pass_delete_job(x, job);
    else if (job)
        plan_requeue(x->plan, left_ms);
}

static int dispatch(struct volume_pass *x, const char *key)
{
    const bool uses_jobs = store_has_volume_jobs(x->v->store);
    char *first = arena_strdup(x->a, key), *second = first ? strchr(first, '/') : NULL;
    if (!second)
        return uses_jobs ? volume_status_reconcile(x, key) : old_volume_backups_reconcile(x, key);
    *second++ = 0;
    char *third = strchr(second, '/');
    if (third) {
        *third++ = 0;
        return uses_jobs ? volume_claim_reconcile(x, second, third, first) : 0;
    }
    if (first[0])
        return (uses_jobs ? volume_restores_reconcile : old_volume_restores_reconcile)(x, first,
                                                                                       second);
    expire_list(x, second);
    return 0;
}

/* ---- life cycle ---- */

enum { BACKUPS, RESTORES, JOBS, CLAIMS, VOLUMES };

static int watch(struct volume_backups *v, size_t index, const char *path, struct cache **cache)
{
    static const struct cache_handlers handlers[VOLUME_BACKUPS_CACHES] = {
        [BACKUPS] = {.changed = backup_changed},
        [RESTORES] = {.changed = restore_changed},
        [JOBS] = {.changed = job_changed},
        [CLAIMS] = {.changed = claim_changed},
        [VOLUMES] = {.changed = volume_changed}};
    if (v->listeners[index])
        return 0;
    int rc = *cache ? 0 : cache_new(v->client, path, NULL, NULL, cache);
    if (rc == 0 && index == VOLUMES)
        rc = cache_index_add(*cache, VOLUME_BY_CLAIM, index_volume_by_claim);
    if (rc == 0 && index == RESTORES)
        rc = cache_index_add(*cache, VOLUME_BY_CLAIM, index_restore_by_claim);
    if (rc == 0 && index == JOBS &&
        (rc = cache_index_add(*cache, VOLUME_BY_CLAIM, index_job_by_claim)) == 0)
        rc = cache_index_add(*cache, VOLUME_BY_BACKUP, index_job_by_backup);
    return rc < 0 ? rc : cache_listen(*cache, &handlers[index], v, &v->listeners[index]);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct volume_pass x = {.v = ctx, .plan = p, .a = a};
    if (!store_leading(x.v->store))
        return 0;
    int rc = watch(x.v, CLAIMS, "/api/v1/persistentvolumeclaims", &x.v->claims);
    if (rc < 0 || (rc = watch(x.v, VOLUMES, "/api/v1/persistentvolumes", &x.v->volumes)) < 0)
        return err_set(err, -rc, "cannot watch claims and volumes: %s", err_text(rc));
    rc = uploads_cluster_id(x.v->store, &x.cluster, err);
    if (rc == -E_AGAIN || !cache_synced(x.v->claims) || !cache_synced(x.v->volumes)) {
        plan_requeue(p, WAIT_MS);
        return 0;
    }
    if (rc < 0)
        return rc;
    return dispatch(&x, key) < 0 || a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

int volume_backups_new(struct client *client, struct store *store, struct cache *backups,
                       struct volume_backups **ret_volumes)
{
    struct volume_backups *v = mem_zalloc(sizeof *v);
    if (!v)
        return -E_NOMEM;
    *v = (struct volume_backups){.client = client, .store = store, .backups = backups};
    const struct controller_options o = {
        .client = client, .name = "volume-backups", .reconcile = reconcile, .ctx = v};
    int rc = controller_new(&o, &v->controller);
    if (rc < 0 || (rc = watch(v, BACKUPS, NULL, &v->backups)) < 0 ||
        (rc = watch(v, RESTORES, VOLUME_RESTORES_PATH, &v->restores)) < 0 ||
        (rc = watch(v, JOBS, VOLUME_JOBS_PATH, &v->jobs)) < 0 ||
        (rc = controller_await(v->controller, backups)) < 0 ||
        (rc = controller_await(v->controller, v->restores)) < 0 ||
        (rc = controller_await(v->controller, v->jobs)) < 0) {
        volume_backups_free(v);
        return rc;
    }
    *ret_volumes = v;
    return 0;
}

void volume_backups_free(struct volume_backups *v)
{
    if (!v)
        return;
    controller_free(v->controller);
    for (size_t i = 0; i < VOLUME_BACKUPS_CACHES; i++)
        cache_unlisten(v->listeners[i]);
    map_done(&v->views, volume_view_free);
    map_done(&v->turns, mem_free);
    cache_free(v->restores);
    cache_free(v->jobs);
    cache_free(v->claims);
    cache_free(v->volumes);
    mem_free(v);
}
