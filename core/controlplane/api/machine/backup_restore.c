/*
 * POST backups/NAME/restore?step=STEP: a restore in place (controlplane/store/backup/in_place.h).
 * NAME is that of the Backup which keeps the replaced state; it must be Ready before the commit.
 *
 *   begin&cluster=UID -> values, with a batch as the body -> plan -> commit&revision=N -> status
 *
 * All state is in the store, so each step may go to any member. A `begin` ends any other restore,
 * as do `abort` and ten minutes without a step (controlplane/backup/restoring.h). No admission
 * webhook is asked.
 */
#include "controlplane/api/machine/backups.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/object.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/backup/in_place.h"
#include "lib/base/log.h"

struct restore {
    struct in_place_merge merge;
    struct in_place_ops ops;
    struct str attempt;
    int64_t freeze_revision;         /* 0: it does not commit */
    int64_t revision, undo_revision; /* of the backup, and of the one that keeps the state */
    int64_t unsaved;                 /* objects that were written after the latter */
};

static void cancel(struct api_request *r)
{
    struct restore *x = r->state;
    in_place_merge_done(&x->merge);
}

static void respond(struct api_request *r)
{
    const struct restore *x = r->state;
    struct json *body = json_new(&r->arena, JSON_OBJECT);
    if (x->merge.volumes) {
        json_set(&r->arena, body, "volumes", x->merge.volumes);
        json_set(&r->arena, body, "objects", x->merge.objects);
    }
    if (x->freeze_revision)
        json_set_i64(&r->arena, body, "unsaved", x->unsaved);
    reply_tree(r, 200, body);
}

static bool failed(struct api_request *r, const struct store_result *result)
{
    if (result->rc == -E_CONFLICT && result->failed_compare == 0)
        fail_code(r, -E_GONE,
                  "this restore was idle for ten minutes, another one has begun, or it began at a "
                  "node of another release: start again");
    else if (result->rc == -E_CONFLICT)
        fail_code(r, -E_CONFLICT, "objects changed during the commit: try again");
    else if (result->rc < 0)
        fail_store(r, result->rc);
    return result->rc < 0;
}

static void stored(struct api_request *r, const struct store_result *result)
{
    if (!failed(r, result))
        respond(r);
}

static struct store_compare owns_area(const struct restore *x)
{
    return (struct store_compare){.kind = STORE_COMPARE_VALUE,
                                  .key = STR(IN_PLACE_ATTEMPT_KEY),
                                  .revision = store_hash(x->attempt)};
}

/* A commit that the client has repeated elsewhere must not mix its results with the newer ones. */
static struct store_compare owns_merge(const struct restore *x)
{
    return (struct store_compare){.kind = STORE_COMPARE_MOD_REVISION,
                                  .key = STR(IN_PLACE_FREEZE_KEY),
                                  .revision = x->freeze_revision};
}

/* It writes the attempt's key again, which shows that the client is alive. */
static void submit(struct api_request *r,
                   void (*done)(struct api_request *r, const struct store_result *result))
{
    struct restore *x = r->state;
    const struct store_compare compares[] = {owns_area(x), owns_merge(x)};
    x->ops.at[x->ops.count++] = (struct store_op){.key = compares[0].key, .value = x->attempt};
    request_txn(r, compares, x->freeze_revision ? 2 : 1, x->ops.at, x->ops.count, done);
}

static void begin(struct api_request *r)
{
    struct restore *x = r->state;
    struct err err = {0};
    const int rc = in_place_check(r->api->store, &r->work, url_param(&r->url, "cluster"), &err);
    in_place_begin(r->api->store, &r->work, r->url.name, STR(""), &x->ops);
    if (rc < 0)
        fail_code(r, rc, err.text);
    else
        request_txn(r, NULL, 0, x->ops.at, x->ops.count, stored);
}

static void stage(struct api_request *r)
{
    struct restore *x = r->state;
    struct err err = {0};
    const int rc = in_place_stage(r->api->store, &r->work, r->body, &x->ops, &err);
    if (rc < 0)
        fail_code(r, rc, err.text);
    else
        submit(r, stored);
}

static bool count_unsaved(void *ctx, struct store_value *v)
{
    static const char *const routine[] = {"/coordination.k8s.io/", "/core/events/", "/core/nodes/",
                                          "/" MACHINE_GROUP "/"};
    struct restore *x = ctx;
    bool counts = v->mod_revision > x->undo_revision;
    for (size_t i = 0; counts && i < sizeof routine / sizeof routine[0]; i++)
        counts = !str_starts(store_value_key(v), str_of(routine[i]));
    x->unsaved += counts;
    return true;
}

static void replace(struct api_request *r)
{
    struct restore *x = r->state;
    struct store_snapshot *now;
    const struct store_op op = in_place_commit(&r->work, x->revision);
    struct store_compare compares[2 + IN_PLACE_RESOURCES_MAX] = {owns_area(x), owns_merge(x)};
    const size_t count = 2 + in_place_unchanged(&x->merge, &r->work, compares + 2);
    if (store_snapshot_take(r->api->store, &now) < 0) {
        fail_memory(r);
        return;
    }
    store_snapshot_range(now, STR("/"), STR("0"), count_unsaved, x);
    store_snapshot_release(now);
    CLEANUP_BUF struct buf user;
    buf_init(&user, LIMIT_HEADER_BYTES);
    json_write_string(&user, str_of(r->user.name));
    log_warn("restore in place requested by user %s", buf_cstr(&user));
    request_txn(r, compares, count, &op, 1, stored);
}

static void merge_next(struct api_request *r, const struct store_result *result)
{
    struct restore *x = r->state;
    struct err err = {0};
    if (failed(r, result))
        return;
    arena_done(&r->work);
    arena_init(&r->work, LIMIT_REQUEST_ARENA);
    const int rc = in_place_merge(&x->merge, &r->work, &x->ops, &err);
    if (!x->freeze_revision)
        x->ops.count = 0;
    if (rc < 0)
        fail_code(r, rc, err.text);
    else if (rc > 0)
        submit(r, merge_next);
    else if (x->freeze_revision)
        replace(r);
    else
        respond(r);
}

static void plan(struct api_request *r)
{
    struct restore *x = r->state;
    x->merge.now_s = api_now_us(r->api) / 1000000;
    x->merge.report_arena = &r->arena;
    x->merge.objects = json_new(&r->arena, JSON_ARRAY);
    x->merge.volumes = json_new(&r->arena, JSON_ARRAY);
    if (store_snapshot_take(r->api->store, &x->merge.snapshot) < 0)
        fail_memory(r);
    else
        merge_next(r, &(struct store_result){0});
}

static void frozen(struct api_request *r, const struct store_result *result)
{
    struct restore *x = r->state;
    x->freeze_revision = result->revision;
    if (!failed(r, result))
        plan(r);
}

static void freeze(struct api_request *r)
{
    struct restore *x = r->state;
    x->ops.at[x->ops.count++] =
        (struct store_op){.key = STR(IN_PLACE_FREEZE_KEY), .value = x->attempt};
    submit(r, frozen);
}

static void commit(struct api_request *r)
{
    struct restore *x = r->state;
    const struct json *undo =
        object_load(r->api, &r->work, MACHINE_GROUP, "backups", STR(""), r->url.name, NULL);
    x->undo_revision = json_path_i64(undo, "status.revision", 0);
    if (str_to_i64(url_param(&r->url, "revision"), &x->revision) < 0 || x->revision < 1 ||
        x->revision > INT64_MAX / 4)
        fail_bad_request(r, "revision must be that of the backup");
    else if (!x->undo_revision)
        fail_bad_request(r, "the Backup " STR_FMT " must first have a file of the current state",
                         STR_ARG(r->url.name));
    else
        freeze(r);
}

static void abandon(struct api_request *r)
{
    const struct store_compare compare = owns_area(r->state);
    const struct store_op op = in_place_discard();
    request_txn(r, &compare, 1, &op, 1, stored);
}

static bool has_value(const struct api_request *r, const char *key, struct str value)
{
    const struct store_value *v = store_get(r->api->store, str_of(key));
    return v && str_eq(store_value_bytes(v), value);
}

static void status(struct api_request *r)
{
    const struct restore *x = r->state;
    struct json *body = json_new(&r->arena, JSON_OBJECT);
    json_set_cstr(&r->arena, body, "phase",
                  has_value(r, IN_PLACE_DONE_KEY, r->url.name)     ? "Restored"
                  : has_value(r, IN_PLACE_ATTEMPT_KEY, x->attempt) ? "Staging"
                                                                   : "Unknown");
    reply_tree(r, 200, body);
}

void backup_restore(struct api_request *r)
{
    static const struct {
        const char *name;
        void (*run)(struct api_request *r);
    } steps[] = {{"begin", begin},   {"values", stage},  {"plan", plan},
                 {"commit", commit}, {"abort", abandon}, {"status", status}};
    struct store_stats stats;
    store_stats(r->api->store, &stats);
    if (stats.etcd.used) {
        fail_bad_request(r, "this cluster uses store.etcd: restore a snapshot with etcd's tools, "
                            "or objects with `keelson objects restore`");
        return;
    }
    if (url_param(&r->url, "dryRun").n) {
        fail_bad_request(r, "dryRun does not apply: use the steps plan and abort");
        return;
    }
    struct restore *x = r->state = arena_zalloc(&r->arena, sizeof *x);
    if (!x || !(x->attempt = in_place_attempt(&r->arena, r->url.name)).p) {
        fail_memory(r);
        return;
    }
    r->on_cancel = cancel;
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++)
        if (str_is(url_param(&r->url, "step"), steps[i].name)) {
            steps[i].run(r);
            return;
        }
    fail_bad_request(r, "step must be begin, values, plan, commit, abort or status");
}
