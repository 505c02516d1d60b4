/* Which change concerns which replicated volume. See local_int.h. */
#include "controlplane/controllers/volumes/local_int.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"

enum { RECHECK_MS = 100 };

typedef void emit_fn(void *arg, const char *value);

/* ---- indexes of records ---- */

static void index_node(const struct json *record, emit_fn *emit, void *arg)
{
    for (const struct json *c = json_first(json_path(record, "spec.copies")); c; c = c->next)
        emit(arg, json_path_cstr(c, "node"));
}

static void index_claim(const struct json *record, emit_fn *emit, void *arg)
{
    char key[LABELS_VALUE];
    const char *namespace = json_path_cstr(record, "spec.claim.namespace");
    const char *name = json_path_cstr(record, "spec.claim.name");
    if (namespace[0] && name[0] && str_format(key, sizeof key, "%s/%s", namespace, name))
        emit(arg, key);
}

static void index_port(const struct json *record, emit_fn *emit, void *arg)
{
    char text[LABELS_VALUE];
    STR_MUST_FORMAT(text, sizeof text, "%lld", (long long)json_path_i64(record, "spec.port", 0));
    emit(arg, text);
}

/* ---- changes ---- */

static void enqueue_key(void *unit, const char *key)
{
    controller_enqueue(((struct locals *)unit)->unit.controller, key);
}

static void enqueue_name(struct locals *u, const char *namespace, const char *name)
{
    char key[LABELS_VALUE];
    if (str_format(key, sizeof key, "%s/%s", namespace, name))
        enqueue_key(u, key);
}

static void enqueue_node(void *unit, const char *name)
{
    enqueue_name(unit, REPLICA_NODE_KEYS, name);
}

static bool enqueue_record(void *unit, struct object *o)
{
    ctl_enqueue_self(unit, NULL, o);
    return true;
}

static void enqueue_of_claim(void *unit, const char *key)
{
    if (key)
        cache_index_each(((struct locals *)unit)->records, "claim", key, enqueue_record, unit);
}

static void record_changed(void *unit, struct object *old, struct object *new)
{
    struct locals *u = unit;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *was = object_read(old, &a), *is = object_read(new, &a);
    if (local_ledger_update_record(&u->ledger, old, new) || !new)
        local_enqueue_waiting(u, NULL, LOCAL_GATHER_MS);
    if (!json_equal(json_path(was, "spec.copies"), json_path(is, "spec.copies"))) {
        index_node(was, enqueue_node, u);
        index_node(is, enqueue_node, u);
    }
    index_claim(is ? is : was, enqueue_key, u);
    ctl_enqueue_self(u, old, new);
    if (!new)
        mem_free(map_remove(&u->memories, str_of(old->name)));
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    const struct locals *u = unit;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (cache_count(u->records))
        storage_index_pod_claims(object_read(new ? new : old, &a), enqueue_of_claim, unit);
}

static void secret_changed(void *unit, struct object *old, struct object *new)
{
    const char *name = (new ? new : old)->name;
    if (str_starts(str_of(name), STR(REPLICATED_SECRET_PREFIX)))
        enqueue_name(unit, "", name + STR(REPLICATED_SECRET_PREFIX).n);
}

void replica_claim_changed(struct locals *u, const struct object *claim)
{
    char key[LABELS_VALUE];
    if (str_format(key, sizeof key, "%s/%s", claim->namespace, claim->name))
        enqueue_of_claim(u, key);
}

static bool is_news(const struct json *was, const struct json *is)
{
    static const char *const paths[] = {"metadata.annotations", "metadata.labels", "spec",
                                        "status.allocatable", "status.nodeInfo"};
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++)
        if (!json_equal(json_path(was, paths[i]), json_path(is, paths[i])))
            return true;
    return !was || !is || condition_is_true(was, "Ready") != condition_is_true(is, "Ready");
}

void replica_node_changed(struct locals *u, const char *name, const struct json *was,
                          const struct json *is)
{
    const bool has_copies = cache_index_count(u->records, "node", name);
    if (is && has_copies != str_is(storage_annotation(is, REPLICATED_NODE_HAS_COPIES), "true"))
        enqueue_node(u, name);
    if ((!has_copies && !u->waiting.count) || !is_news(was, is))
        return;
    cache_index_each(u->records, "node", name, enqueue_record, u);
    local_enqueue_waiting(u, LOCAL_ANY_NODE, LOCAL_GATHER_MS);
}

/* ---- life ---- */

bool replica_knows_secrets(struct local_task *d)
{
    static const struct cache_handlers handlers = {.changed = secret_changed};
    struct locals *u = d->u;
    if (!u->secrets)
        d->a->failed |= cache_new(&u->unit.client, REPLICA_SECRETS_PATH, "type=" REPLICA_FINALIZER,
                                  NULL, &u->secrets) < 0;
    if (u->secrets && !u->secrets_listener)
        d->a->failed |= cache_listen(u->secrets, &handlers, u, &u->secrets_listener) < 0;
    if (u->secrets && cache_synced(u->secrets))
        return true;
    plan_requeue(d->p, RECHECK_MS);
    return false;
}

int replica_start(struct locals *u)
{
    int rc;
    if ((rc = ctl_unit_listen(&u->unit, REPLICATED_VOLUMES_PATH, record_changed, &u->records)) <
            0 ||
        (rc = cache_index_add(u->records, "node", index_node)) < 0 ||
        (rc = cache_index_add(u->records, "claim", index_claim)) < 0 ||
        (rc = cache_index_add(u->records, "port", index_port)) < 0 ||
        (rc = ctl_unit_listen(&u->unit, "/api/v1/pods", pod_changed, &u->pods)) < 0)
        return rc;
    return cache_index_add(u->pods, "claim", storage_index_pod_claims);
}

void replica_done(struct locals *u)
{
    cache_unlisten(u->secrets_listener);
    cache_free(u->secrets);
    map_done(&u->memories, mem_free);
}
