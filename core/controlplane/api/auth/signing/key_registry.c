/* See key_registry.h. Level-triggered: every event leads to reconcile, which starts from the store.
 */
#include "controlplane/api/auth/signing/key_registry.h"

#include "controlplane/api/auth/signing/key_rules.h"
#include "controlplane/api/auth/signing/key_store.h"
#include "controlplane/api/auth/signing/secret_token.h"
#include "controlplane/api/server.h"
#include "controlplane/store/format.h"
#include "lib/base/log.h"

enum {
    WAIT_MS = 10 * 1000,
    COUNT_MS = 3600 * 1000, /* how often running time is counted */
    COUNT_IN_GRACE_MS = 20 * 1000,
    GRACE_S = 3 * 60,   /* client libraries read their token again each minute */
    OLD_GRACE_S = 3600, /* kubelets of release 0.1.0 renew only on their own schedule */
    OWN_PEM_BYTES = 64 * 1024,
};

struct key_registry {
    struct api *api; /* NULL: freed while a write is in flight */
    struct key_set set;
    int64_t set_revision; /* -1: to be loaded */
    struct signing_key own;
    struct buf own_pem;
    struct list waits;
    struct loop_task task;
    struct store_watch *watches[3];
    void (*rotate)(void *ctx);
    void *rotate_ctx;
    void (*listener)(void *ctx);
    void *listener_ctx;
    bool writing, retry;
    int failure;       /* of the last attempt to write */
    uint64_t observed; /* see observe */
    bool in_grace;
    int64_t counted_ms, elapsed_s;
    /* Every member times the longest grace period, so neither a new leader nor a failed write
     * extends it. grace_renewal: of the set in which it began. */
    int64_t grace_end_ms, grace_renewal;
};

int key_registry_get(struct key_registry *k, struct key_set **ret_set)
{
    const int64_t revision = key_store_revision(k->api->store);
    if (revision != k->set_revision) {
        k->set_revision = -1;
        key_set_done(&k->set);
        int rc = key_store_load(k->api->store, &k->set);
        /* A new cluster trusts its founder before anything is stored. */
        if (rc == 0 && !revision && !k->set.count && k->own.id[0])
            rc = key_set_add(&k->set, &k->own);
        if (rc < 0)
            return rc;
        k->set_revision = revision;
    }
    *ret_set = &k->set;
    return 0;
}

const char *key_registry_own_id(const struct key_registry *k)
{
    return k->own.id;
}

bool key_registry_may_sign(struct key_registry *k, int64_t expires_s)
{
    struct key_set *set;
    if (key_registry_get(k, &set) < 0 || !k->set_revision)
        return false;
    const struct signing_key *key = key_set_find(set, str_of(k->own.id));
    return key && key->member && !key_rules_is_retired(set, key, store_id(k->api->store)) &&
           key->expires_s >= expires_s;
}

void key_registry_wait(struct key_registry *k, struct key_wait *w)
{
    w->deadline_ms = loop_now_ms(k->api->loop) + WAIT_MS;
    list_push_back(&k->waits, &w->link);
    loop_defer(k->api->loop, &k->task);
}

static void end_waits(struct key_registry *k)
{
    struct key_wait *w, *next;
    LIST_EACH_SAFE (w, next, &k->waits, link) {
        const bool ready = key_registry_may_sign(k, w->expires_s);
        if (!ready && loop_now_ms(k->api->loop) < w->deadline_ms)
            continue;
        list_remove(&w->link);
        w->ready(w, ready ? 0 : k->failure ? k->failure : -E_UNAVAILABLE);
    }
}

struct rotations {
    struct arena *arena;
    struct json *array;
    bool failed;
};

static bool add_rotation(void *ctx, struct store_value *v)
{
    struct rotations *r = ctx;
    struct json *o;
    r->failed = json_parse(r->arena, store_value_bytes(v), NULL, &o, NULL) < 0;
    if (r->failed)
        return false;
    const struct json *name = json_first(json_path(o, "spec.keys"));
    while (name && !str_is(json_str(name), "ServiceAccount"))
        name = name->next;
    if (name)
        json_append(r->arena, r->array, o);
    return true;
}

struct json *key_registry_rotations(struct key_registry *k, struct arena *a)
{
    struct rotations r = {.arena = a, .array = json_new(a, JSON_ARRAY)};
    struct store_snapshot *snap;
    if (!r.array || store_snapshot_take(k->api->store, &snap) < 0)
        return NULL;
    store_snapshot_range(snap, STR(KEY_ROTATIONS_PREFIX), STR("/machine.keelson.dev/keyrotations0"),
                         add_rotation, &r);
    store_snapshot_release(snap);
    return r.failed || a->failed ? NULL : r.array;
}

static bool in_secret(void *ctx, struct signing_key *key)
{
    return secret_tokens_use_key(ctx, key) != 0;
}

static int64_t longest_grace_s(const struct key_set *set)
{
    int64_t longest_s = 0;
    for (size_t i = 0; i < set->count; i++)
        if (set->keys[i].grace_s > longest_s)
            longest_s = set->keys[i].grace_s;
    return longest_s;
}

/* The running time that the stored set has yet to count. */
static int64_t uncounted_s(const struct key_registry *k, const struct key_set *set)
{
    if (!k->in_grace)
        return k->elapsed_s;
    const int64_t left_ms = k->grace_end_ms - loop_now_ms(k->api->loop);
    const int64_t behind_ms = longest_grace_s(set) * 1000 - left_ms;
    return behind_ms > 0 ? behind_ms / 1000 : 0;
}

static int apply_rules(struct key_registry *k, struct key_set *set)
{
    struct store *store = k->api->store;
    struct key_wait *w;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct key_facts f = {
        .self = store_id(store),
        .former_self = store_former_id(store),
        .members = key_store_members(store),
        .own = k->own.id[0] ? &k->own : NULL,
        .now_s = api_now_us(k->api) / 1000000,
        .revision = store_revision(store),
        .leading = store_leading(store),
        .elapsed_s = uncounted_s(k, set),
        .grace_s = format_allows(store_format(store), GATE_TOKEN_RENEWAL) ? GRACE_S : OLD_GRACE_S,
        .rotations = key_registry_rotations(k, &a),
        .has_old_members = key_store_has_old_members(store),
        .in_secret = in_secret,
        .ctx = k->api,
    };
    k->elapsed_s = 0;
    LIST_EACH (w, &k->waits, link) {
        if (w->expires_s > f.wanted_expiry_s)
            f.wanted_expiry_s = w->expires_s;
    }
    return f.rotations ? key_rules_apply(set, &f) : -E_NOMEM;
}

static void note_result(struct key_registry *k, int rc)
{
    const bool transient = rc == -E_CONFLICT || rc == -E_UNAVAILABLE || rc == -E_TIMEOUT;
    if (rc < 0 && !transient && rc != k->failure)
        log_err("cannot store the service account keys, so new tokens may be refused: %s",
                err_text(rc));
    k->failure = transient ? 0 : rc;
    k->retry = k->retry || rc < 0;
}

static void saved(void *ctx, const struct store_result *r)
{
    struct key_registry *k = ctx;
    if (!k->api) {
        mem_free(k);
        return;
    }
    k->writing = false;
    note_result(k, r->rc);
    if (r->rc == 0 || r->rc == -E_CONFLICT)
        loop_defer(k->api->loop, &k->task);
}

/* Acts on the stored set, not on the one that is yet to be written. */
static void follow_stored(struct key_registry *k)
{
    struct key_set *set;
    if (key_registry_get(k, &set) < 0)
        return;
    const int64_t grace_s = longest_grace_s(set);
    if (grace_s && (!k->in_grace || set->renewal != k->grace_renewal)) {
        k->counted_ms = loop_now_ms(k->api->loop);
        k->grace_end_ms = k->counted_ms + grace_s * 1000;
        k->grace_renewal = set->renewal;
    }
    k->in_grace = grace_s > 0;
    const struct signing_key *own = key_set_find(set, str_of(k->own.id));
    if (own && key_rules_is_retired(set, own, store_id(k->api->store)) && k->rotate) {
        k->rotate(k->rotate_ctx);
        k->retry = true;
    }
    if (k->listener)
        k->listener(k->listener_ctx);
}

static void reconcile(void *ctx)
{
    struct key_registry *k = ctx;
    struct store *store = k->api->store;
    struct key_set set = {0};
    end_waits(k);
    if (k->writing || store_removed(store))
        return;
    k->retry = false;
    follow_stored(k);
    int rc = key_store_load(store, &set);
    if (rc == 0)
        rc = apply_rules(k, &set);
    if (rc == 0)
        rc = key_store_save(store, &set, buf_str(&k->own_pem), saved, k);
    key_set_done(&set);
    k->writing = rc > 0;
    if (rc <= 0)
        note_result(k, rc);
}

/* A hash of what the rules depend on and no watch reports. */
static uint64_t observe(struct store *store)
{
    const struct raft_members *members = store_members(store);
    uint64_t hash = store_format(store) * 2 + store_leading(store);
    for (uint32_t i = 0; i < members->count; i++)
        hash = hash * 31 + members->at[i].id;
    return hash;
}

void key_registry_tick(struct key_registry *k)
{
    const int64_t now_ms = loop_now_ms(k->api->loop);
    bool due = k->retry || !list_empty(&k->waits);
    if (k->rotate && observe(k->api->store) != k->observed) {
        k->observed = observe(k->api->store);
        due = true;
    }
    if (k->rotate && now_ms - k->counted_ms >= (k->in_grace ? COUNT_IN_GRACE_MS : COUNT_MS)) {
        k->elapsed_s = (now_ms - k->counted_ms) / 1000;
        k->counted_ms = now_ms;
        due = true;
    }
    if (due)
        loop_defer(k->api->loop, &k->task);
}

static void store_changed(void *ctx, const struct store_event *e)
{
    struct key_registry *k = ctx;
    const struct store_value *v = e->value ? e->value : e->previous;
    if (str_starts(store_value_key(v), STR(KEY_STORE_OLD_PREFIX)))
        k->set_revision = -1;
    loop_defer(k->api->loop, &k->task);
}

int key_registry_start(struct key_registry *k, void (*rotate)(void *ctx), void *ctx)
{
    static const char *const prefixes[] = {KEY_STORE_KEY, KEY_STORE_OLD_PREFIX,
                                           KEY_ROTATIONS_PREFIX};
    _Static_assert(sizeof prefixes / sizeof *prefixes == sizeof k->watches / sizeof *k->watches,
                   "a watch for each prefix");
    struct store *store = k->api->store;
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        int rc = store_watch_new(store, str_of(prefixes[i]), store_revision(store), store_changed,
                                 k, &k->watches[i]);
        if (rc < 0)
            return rc;
    }
    k->rotate = rotate;
    k->rotate_ctx = ctx;
    k->counted_ms = loop_now_ms(k->api->loop);
    loop_defer(k->api->loop, &k->task);
    return 0;
}

int key_registry_set_own(struct key_registry *k, struct str public_pem)
{
    struct str rest = public_pem;
    struct signing_key own = {0};
    struct buf copy;
    int rc = signing_key_next_pem(&rest, &own);
    if (rc < 0 && rc != -E_NOT_FOUND)
        return rc;
    buf_init(&copy, OWN_PEM_BYTES);
    buf_append_str(&copy, public_pem);
    if (copy.failed) {
        buf_done(&copy);
        return -E_NOMEM;
    }
    buf_done(&k->own_pem);
    k->own_pem = copy;
    k->own = own;
    k->set_revision = -1;
    if (k->rotate)
        loop_defer(k->api->loop, &k->task);
    return 0;
}

void key_registry_listen(struct key_registry *k, void (*fn)(void *ctx), void *ctx)
{
    k->listener = fn;
    k->listener_ctx = ctx;
}

int key_registry_new(struct api *api, struct key_registry **ret_registry)
{
    struct key_registry *k = mem_zalloc(sizeof *k);
    if (!k)
        return -E_NOMEM;
    k->api = api;
    k->set_revision = -1;
    list_init(&k->waits);
    loop_task_init(&k->task, reconcile, k);
    *ret_registry = k;
    return 0;
}

void key_registry_free(struct key_registry *k)
{
    struct key_wait *w;
    if (!k)
        return;
    while ((w = LIST_FIRST(&k->waits, struct key_wait, link))) {
        list_remove(&w->link);
        w->ready(w, -E_CLOSED);
    }
    for (size_t i = 0; i < sizeof k->watches / sizeof *k->watches; i++)
        if (k->watches[i])
            store_watch_free(k->watches[i]);
    loop_task_cancel(&k->task);
    key_set_done(&k->set);
    buf_done(&k->own_pem);
    k->api = NULL;
    if (!k->writing)
        mem_free(k);
}
