/* See volumes.h. This file has the life cycle, and which change concerns which key. */
#include "controlplane/backup/volumes_int.h"

#include "controlplane/backup/uploads.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_backup.h"
#include "lib/base/limits.h"
#include "lib/base/mem.h"

enum { WAIT_MS = 100, GATHER_MS = 100 };

const struct json *volume_pass_volume_of(struct volume_pass *x, const struct json *claim)
{
    const struct object *o = cache_get(x->v->volumes, "", json_path_cstr(claim, "spec.volumeName"));
    const struct json *volume = o ? object_json(o, x->a) : NULL;
    return str_eq(json_path_str(volume, "spec.claimRef.uid"), json_path_str(claim, "metadata.uid"))
               ? volume
               : NULL;
}

struct str volume_pass_node_of(const struct json *volume)
{
    return str_is(storage_annotation(volume, STORAGE_PROVISIONED_BY), STORAGE_LOCAL)
               ? json_str(json_get(json_path(volume, "metadata.labels"), STORAGE_LOCAL_NODE))
               : STR("");
}

void volume_pass_request(struct volume_pass *x, const struct json *volume, const char *job,
                         struct str request)
{
    struct arena *a = x->a;
    if (str_eq(volume_backup_annotation(volume, VOLUME_JOB_REQUEST, str_of(job)), request) &&
        (request.n || !volume_backup_annotation(volume, VOLUME_JOB_RESULT, str_of(job)).n))
        return;
    struct json *patch = json_new(a, JSON_OBJECT);
    struct json *to = json_object_at(a, json_object_at(a, patch, "metadata"), "annotations");
    const char *request_key = arena_printf(a, VOLUME_JOB_REQUEST "%s", job);
    const char *result_key = arena_printf(a, VOLUME_JOB_RESULT "%s", job);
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

/* ---- changes ---- */

static bool has_volumes(const struct object *backup)
{
    return backup && object_mentions(backup, STR("volumes"));
}

static bool enqueue_backup(void *ctx, struct object *o)
{
    if (has_volumes(o))
        controller_enqueue_after(((struct volume_backups *)ctx)->controller, o->name, GATHER_MS);
    return true;
}

static bool enqueue_object(void *ctx, struct object *o)
{
    controller_enqueue_object(((struct volume_backups *)ctx)->controller, o);
    return true;
}

static void backup_changed(void *ctx, struct object *old, struct object *new)
{
    if (has_volumes(old) || has_volumes(new))
        controller_enqueue(((struct volume_backups *)ctx)->controller, new ? new->name : old->name);
}

static void restore_changed(void *ctx, struct object *old, struct object *new)
{
    enqueue_object(ctx, new ? new : old);
    cache_each(((struct volume_backups *)ctx)->backups, enqueue_backup, ctx);
}

static bool enqueue_claim(void *ctx, struct object *o)
{
    const struct volume_backups *v = ctx;
    if (cache_get(v->restores, o->namespace, o->name) ||
        object_mentions(o, STR(VOLUME_RESTORE_HOLD)))
        enqueue_object(ctx, o);
    return true;
}

static void claim_changed(void *ctx, struct object *old, struct object *new)
{
    enqueue_claim(ctx, new ? new : old);
    cache_each(((struct volume_backups *)ctx)->backups, enqueue_backup, ctx);
}

/* Also for the jobs of objects that are gone, so that their annotations are removed. */
static bool enqueue_jobs(void *ctx, struct object *o)
{
    const struct volume_backups *v = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *volume = object_json(o, &a);
    const char *ns = json_path_cstr(volume, "spec.claimRef.namespace");
    const char *name = json_path_cstr(volume, "spec.claimRef.name");
    const char *claim = arena_printf(&a, "%s/%s", ns, name);
    if (claim && cache_get(v->restores, ns, name))
        controller_enqueue(v->controller, claim);
    for (const struct json *m = json_first(json_path(volume, "metadata.annotations")); m && claim;
         m = m->next) {
        if (!str_starts(m->key, STR(VOLUME_JOB_REQUEST)) &&
            !str_starts(m->key, STR(VOLUME_JOB_RESULT)))
            continue;
        const char *job = strchr(m->key.p, '/') + 1;
        const bool of_claim = cstr_eq(job, VOLUME_JOB_RESTORE) || cstr_eq(job, VOLUME_JOB_CHECK);
        controller_enqueue_after(v->controller, of_claim ? claim : job, GATHER_MS);
    }
    return true;
}

static void volume_changed(void *ctx, struct object *old, struct object *new)
{
    enqueue_jobs(ctx, new ? new : old);
    cache_each(((struct volume_backups *)ctx)->backups, enqueue_backup, ctx);
}

void volume_backups_look(struct volume_backups *v)
{
    if (!v)
        return;
    cache_each(v->backups, enqueue_backup, v);
    cache_each(v->restores, enqueue_object, v);
    if (v->claims)
        cache_each(v->claims, enqueue_claim, v);
    if (v->volumes)
        cache_each(v->volumes, enqueue_jobs, v);
}

/* ---- life cycle ---- */

static int watch(struct volume_backups *v, size_t index, const char *path, struct cache **cache)
{
    static const struct cache_handlers handlers[VOLUME_BACKUPS_CACHES] = {
        {.changed = backup_changed},
        {.changed = restore_changed},
        {.changed = claim_changed},
        {.changed = volume_changed}};
    const int rc = *cache ? 0 : cache_new(v->client, path, NULL, NULL, cache);
    return rc < 0 || v->listeners[index]
               ? rc
               : cache_listen(*cache, &handlers[index], v, &v->listeners[index]);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct volume_pass x = {.v = ctx, .plan = p, .a = a};
    const char *ns, *name;
    if (!store_leading(x.v->store))
        return 0;
    int rc = watch(x.v, 2, "/api/v1/persistentvolumeclaims", &x.v->claims);
    if (rc < 0 || (rc = watch(x.v, 3, "/api/v1/persistentvolumes", &x.v->volumes)) < 0)
        return err_set(err, -rc, "cannot watch claims and volumes: %s", err_text(rc));
    rc = uploads_cluster_id(x.v->store, &x.cluster, err);
    if (rc == -E_AGAIN || !cache_synced(x.v->claims) || !cache_synced(x.v->volumes)) {
        plan_requeue(p, WAIT_MS);
        return 0;
    }
    if (rc < 0)
        return rc;
    if (!strchr(key, '/'))
        rc = volume_backups_reconcile(&x, key);
    else if ((rc = controller_key(a, key, &ns, &name)) == 0)
        rc = volume_restores_reconcile(&x, ns, name);
    return rc < 0 || a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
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
    if (rc < 0 || (rc = watch(v, 0, NULL, &v->backups)) < 0 ||
        (rc = watch(v, 1, VOLUME_RESTORES_PATH, &v->restores)) < 0 ||
        (rc = controller_await(v->controller, backups)) < 0 ||
        (rc = controller_await(v->controller, v->restores)) < 0) {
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
    cache_free(v->restores);
    cache_free(v->claims);
    cache_free(v->volumes);
    mem_free(v);
}
