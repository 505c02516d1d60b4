/*
 * StorageVersionMigration: each object of a resource gets an empty patch, by which the API server
 * stores it in today's storage version. Then a definition's status.storedVersions names that one
 * alone, so that older versions can be removed from it.
 *
 *   new --listed--> Running --all patched--> Succeeded
 *    '--no such resource--> Failed <--a patch is refused--'
 *
 * Progress is kept in memory: another leader, or a change of the definition, begins again.
 * Source: KEP-4192.
 */
#include "controlplane/controllers/scaling/target.h"
#include "kube/schema/schema.h"
#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/codec/condition.h"

#define MERGE "application/merge-patch+json"

enum { LANES = 16, LISTING_MS = 50, RETRY_MS = 1000, UNKNOWN_S = 2 };

struct migrator {
    struct ctl_unit unit;
    struct cache *migrations, *definitions;
    struct map runs; /* key -> struct run */
};

struct resource {
    const char *group, *version, *plural; /* version NULL: it is not served */
    const struct json *definition;        /* NULL: built in */
    const char *storage_version;          /* of the definition */
};

struct lane {
    struct run *run;
    struct client_call *call;
    struct object *object; /* not patched yet; NULL: the lane is free */
};

struct run {
    struct migrator *unit;
    char *key;
    uint64_t basis;        /* of the migration's uid and the definition's generation */
    struct cache *listing; /* until the objects are known */
    struct object **left;
    size_t left_count;
    int64_t revision; /* of the list */
    struct lane lanes[LANES];
    struct err trouble; /* with the last patch that failed */
    bool refused;       /* for good */
};

static void run_free(void *run)
{
    struct run *r = run;
    if (!r)
        return;
    for (size_t i = 0; i < LANES; i++) {
        if (r->lanes[i].call)
            client_cancel(&r->unit->unit.client, r->lanes[i].call);
        object_unref(r->lanes[i].object);
    }
    while (r->left_count)
        object_unref(r->left[--r->left_count]);
    cache_free(r->listing);
    mem_free(r->left);
    mem_free(r->key);
    mem_free(r);
}

static struct resource resource_of(struct migrator *u, struct arena *a,
                                   const struct json *migration)
{
    struct resource r = {.group = json_path_cstr(migration, "spec.resource.group"),
                         .plural = json_path_cstr(migration, "spec.resource.resource")};
    const unsigned needed = SCHEMA_LIST | SCHEMA_PATCH;
    for (size_t i = 0; i < schema_resource_count() && !r.version; i++) {
        const struct schema_resource *s = schema_resource_at(i);
        if (cstr_eq(schema_resource_group(s), r.group) &&
            cstr_eq(schema_resource_plural(s), r.plural) &&
            (schema_resource_verbs(s) & needed) == needed)
            r.version = schema_resource_version(s);
    }
    const char *name = arena_printf(a, "%s.%s", r.plural, r.group);
    const struct json *d = name ? object_json(cache_get(u->definitions, "", name), a) : NULL;
    if (cstr_eq(json_path_cstr(d, "spec.group"), r.group))
        r.definition = d;
    for (const struct json *v = json_first(json_path(r.definition, "spec.versions")); v;
         v = v->next) {
        bool storage = json_path_bool(v, "storage", false);
        if (storage)
            r.storage_version = json_path_cstr(v, "name");
        if (json_path_bool(v, "served", false) && (storage || !r.version))
            r.version = json_path_cstr(v, "name");
    }
    return r;
}

static struct run *recall(struct migrator *u, struct arena *a, const char *key, const char *uid,
                          const struct resource *of)
{
    uint64_t basis =
        str_hash(str_of(uid)) + (uint64_t)json_path_i64(of->definition, "metadata.generation", 0);
    struct run *r = map_get(&u->runs, str_of(key));
    if (r && r->basis == basis)
        return r;
    run_free(map_remove(&u->runs, str_of(key)));
    char *path = client_path(a, of->group, of->version, NULL, of->plural, NULL, NULL);
    r = path ? mem_alloc(sizeof *r) : NULL;
    if (!r)
        return NULL;
    *r = (struct run){.unit = u, .key = mem_strdup(key), .basis = basis};
    if (r->key && cache_new_metadata(&u->unit.client, path, &r->listing) == 0 &&
        map_set(&u->runs, str_of(key), r, NULL) == 0)
        return r;
    run_free(r);
    return NULL;
}

static bool take(void *run, struct object *o)
{
    struct run *r = run;
    r->left[r->left_count++] = object_ref(o);
    return true;
}

static int take_listing(struct run *r)
{
    r->left = mem_calloc(cache_count(r->listing) + 1, sizeof(struct object *));
    if (!r->left)
        return -E_NOMEM;
    cache_each(r->listing, take, r);
    r->revision = cache_revision(r->listing);
    cache_free(r->listing);
    r->listing = NULL;
    return 0;
}

static void on_patched(void *ctx, const struct client_reply *reply)
{
    struct lane *l = ctx;
    struct run *r = l->run;
    struct object *o = l->object;
    ASSERT(l->call && o);
    l->call = NULL;
    if (reply->rc == 0 || reply->rc == -E_NOT_FOUND) {
        object_unref(o);
        l->object = NULL;
    } else if (!r->refused) {
        err_set(&r->trouble, -reply->rc, "%s%s%s: %s", o->namespace, o->namespace[0] ? "/" : "",
                o->name, reply->message);
        r->refused = reply->status / 100 == 4 && reply->status != 409 && reply->status != 429;
    }
    controller_enqueue_after(r->unit->unit.controller, r->key,
                             l->object && !r->refused ? RETRY_MS : 0);
}

/* Not through the plan, which does not say which of its writes were done. 1: some are in progress.
 */
static int patch_more(struct run *r, struct arena *a, const struct resource *of)
{
    bool busy = false;
    for (struct lane *l = r->lanes; l < r->lanes + LANES; l++) {
        if (!l->object && r->left_count)
            *l = (struct lane){.run = r, .object = r->left[--r->left_count]};
        busy |= l->object != NULL;
        if (!l->object || l->call)
            continue;
        struct client_request q = {.method = "PATCH", .content_type = MERGE, .body = STR("{}")};
        q.path = client_path(a, of->group, of->version, l->object->namespace, of->plural,
                             l->object->name, NULL);
        int rc = q.path ? client_do(&r->unit->unit.client, &q, on_patched, l, &l->call) : -E_NOMEM;
        if (rc < 0)
            return rc;
    }
    return busy;
}

static void report(struct migrator *u, struct plan *p, struct json *migration, const char *type,
                   const char *message)
{
    struct arena *a = plan_arena(p);
    struct json *status = json_object_at(a, migration, "status");
    bool running = cstr_eq(type, "Running");
    const char *reason =
        arena_printf(a, "StorageVersionMigration%s", running ? "InProgress" : type);
    char *path = ctl_object_path(a, "storagemigration.k8s.io", "v1", "storageversionmigrations",
                                 migration, "status");
    if (!path || !reason || !message)
        return;
    const char *now = plan_now_text(p);
    const struct condition_update stopped = {
        .type = "Running", .status = "False", .reason = reason, .message = "", .now = now};
    const struct condition_update update = {
        .type = type, .status = "True", .reason = reason, .message = message, .now = now};
    if (!running)
        condition_set(a, status, &stopped);
    if (condition_set(a, status, &update))
        plan_update(p, path, migration, u->migrations);
}

static void forget_old_versions(struct migrator *u, struct plan *p, const struct resource *of)
{
    struct arena *a = plan_arena(p);
    struct json *patch = json_new(a, JSON_OBJECT);
    if (json_count(json_path(of->definition, "status.storedVersions")) < 2)
        return;
    char *path = ctl_object_path(a, "apiextensions.k8s.io", "v1", "customresourcedefinitions",
                                 of->definition, "status");
    json_set_path(a, patch, "metadata.resourceVersion",
                  json_clone(a, json_path(of->definition, "metadata.resourceVersion")));
    json_append(a, json_array_at(a, json_object_at(a, patch, "status"), "storedVersions"),
                json_new_cstr(a, of->storage_version));
    if (path)
        plan_patch(p, path, MERGE, patch, u->definitions, PLAN_TOLERATE_NOTHING);
    plan_barrier(p);
}

static int advance(struct run *r, struct plan *p, struct json *migration, const struct resource *of)
{
    struct arena *a = plan_arena(p);
    if (r->listing && !cache_synced(r->listing)) {
        plan_requeue(p, LISTING_MS);
        return 0;
    }
    int rc = r->listing ? take_listing(r) : 0;
    if (rc == 0 && !r->refused)
        rc = patch_more(r, a, of);
    if (rc < 0)
        return rc;
    if (!json_path_str(migration, "status.resourceVersion").n)
        json_set_path(a, migration, "status.resourceVersion",
                      json_new_str(a, str_of(arena_printf(a, "%lld", (long long)r->revision))));
    if (r->refused) {
        report(r->unit, p, migration, "Failed",
               arena_printf(a, "%s; fix that, then create another migration", r->trouble.text));
    } else if (rc >
               0) { /* the first trouble stays: each change of the status brings a new attempt */
        const char *said = json_path_cstr(condition_find(migration, "Running"), "message");
        report(r->unit, p, migration, "Running", said[0] ? said : r->trouble.text);
    } else {
        forget_old_versions(r->unit, p, of);
        report(r->unit, p, migration, "Succeeded", "");
    }
    return 0;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct migrator *u = ctx;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    const struct object *o = cache_get(u->migrations, ns, name);
    struct json *migration = object_json(o, a);
    if (!migration || o->deleting || condition_is_true(migration, "Succeeded") ||
        condition_is_true(migration, "Failed")) {
        run_free(map_remove(&u->runs, str_of(key)));
        return 0;
    }
    const struct resource of = resource_of(u, a, migration);
    if (of.version) {
        struct run *r = recall(u, a, key, o->uid, &of);
        return r ? advance(r, p, migration, &of) : -E_NOMEM;
    }
    if (plan_now_s(p) < ctl_time(json_path(migration, "metadata.creationTimestamp")) + UNKNOWN_S)
        plan_requeue(p, RETRY_MS); /* its definition may come in the same breath */
    else
        report(u, p, migration, "Failed",
               arena_printf(
                   a,
                   "spec.resource: no resource \"%s\" is stored in group \"%s\"; see `kubectl "
                   "api-resources`",
                   of.plural, of.group));
    return 0;
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct migrator *)u)->runs, run_free);
}

int storage_migration_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct migrator), "storage-migration", reconcile, &u);
    if (rc < 0)
        return rc;
    struct migrator *m = (struct migrator *)u;
    u->done = done;
    rc = ctl_unit_listen(u, "/apis/storagemigration.k8s.io/v1/storageversionmigrations",
                         ctl_enqueue_self, &m->migrations);
    return rc < 0 ? rc : scaling_definitions(u, &m->definitions);
}
