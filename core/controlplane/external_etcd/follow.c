/*
 * The state. First all keys below the prefix as of one revision, in parts; then a watch from the next
 * revision on, which a new connection takes up where the last one ended.
 *
 * A revision is applied when all its events are here: etcd splits large answers anywhere (`fragment`).
 * A watch that has nothing to say is asked how far it is: it answers when all before that was sent.
 * Since etcd 3.5.22 it does not answer until etcd has reached the revision that the watch begins with, so
 * not while nobody writes. A linearizable read then shows that the watch has missed nothing.
 */
#include "controlplane/external_etcd/mirror_int.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "controlplane/store/reopen.h"
#include "controlplane/store/value.h"

enum {
    LIMIT_LEAST = 8, /* keys in one part */
    LIMIT_MOST = 8192,
    PART_BYTES = 1024 * 1024, /* what a part is to have */
    QUIET_MS = 2000,
    PROBE_MS = QUIET_MS + TICK_MS, /* the progress request has had no response */
};

/* The keys of the store: PREFIX/ to PREFIX0. `from` is etcd's own, "": from the first on. */
static void put_range(struct mirror *m, struct buf *out, struct mirror_wanted w, bool watch)
{
    char end[sizeof m->prefix];
    STR_MUST_FORMAT(end, sizeof end, "%s", m->prefix);
    end[strlen(end) - 1] = '/' + 1;
    if (!w.key.n)
        w.key = str_of(m->prefix);
    w.end = str_of(end);
    if (watch)
        mirror_put_watch(out, &w);
    else
        mirror_put_wanted(out, &w);
}

/* The store's key in one of etcd's. */
static struct str own_key(const struct mirror *m, struct str key)
{
    size_t n = strlen(m->prefix);
    size_t from = key.n > n && key.p[n] == '!' ? n : n - 1;
    return key.n >= n ? str_make(key.p + from, key.n - from) : STR("");
}

static bool same_cluster(struct mirror *m, const struct mirror_answer *a)
{
    if (!m->cluster)
        m->cluster = a->cluster;
    if (m->cluster == a->cluster)
        return true;
    if (m->loaded)
        mirror_fail(m, "the etcd cluster ID changed to %llx (was %llx): reloading the state",
                    (unsigned long long)a->cluster, (unsigned long long)m->cluster);
    else
        mirror_drop(m, "its endpoints belong to different etcd clusters");
    return false;
}

/* ---- all of it ---- */

static void load_reset(struct mirror *m)
{
    tree_unref(m->root);
    m->root = NULL;
    m->load_revision = 0;
    m->limit = LIMIT_LEAST;
    buf_clear(&m->next);
}

static void load_next(struct mirror *m);

static int load_one(struct mirror *m, const struct mirror_kv *kv)
{
    struct store_value *v, *old = NULL;
    int rc = store_value_new(own_key(m, kv->key), kv->value, m->o.attach_free, &v);
    if (rc)
        return rc;
    v->create_revision = kv->create_revision;
    v->mod_revision = kv->mod_revision;
    v->version = kv->version;
    rc = tree_put(&m->root, v, &old);
    store_value_unref(v);
    store_value_unref(old);
    return rc;
}

static void on_part(void *ctx, struct str bytes)
{
    struct mirror *m = ctx;
    struct mirror_answer a;
    struct mirror_kv kv;
    int rc = mirror_read(bytes, &a);
    if (rc == 0 && !same_cluster(m, &a))
        return;
    while (rc == 0 && (rc = mirror_next_kv(&a, &kv)) > 0) {
        rc = load_one(m, &kv);
        buf_clear(&m->next);
        buf_append_str(&m->next, kv.key);
        buf_append(&m->next, "", 1); /* the least key behind it */
    }
    if (rc < 0) {
        load_reset(m);
        mirror_drop(m, err_text(rc));
        return;
    }
    if (!m->load_revision)
        m->load_revision = a.revision;
    if (bytes.n < PART_BYTES / 2 && m->limit < LIMIT_MOST)
        m->limit *= 2;
    else if (bytes.n > 2 * PART_BYTES && m->limit > LIMIT_LEAST)
        m->limit /= 2;
    if (!a.numbers[RANGE_MORE])
        buf_clear(&m->next);
}

static void watch_begin(struct mirror *m);

static void on_part_end(void *ctx, enum grpc_status status, const char *message, bool lost)
{
    struct mirror *m = ctx;
    m->load = NULL;
    if (!lost && status == GRPC_RESOURCE_EXHAUSTED && m->limit > 1) {
        m->limit = m->limit > 4 ? m->limit / 4 : 1;
        load_next(m);
    } else if (!lost && status == GRPC_OUT_OF_RANGE) { /* compacted meanwhile */
        load_reset(m);
        load_next(m);
    } else if (status != GRPC_OK) {
        mirror_drop(m, message);
    } else if (buf_len(&m->next)) {
        load_next(m);
    } else if (m->load_revision) {
        struct tree_node *root = m->root;
        m->root = NULL;
        log_info("etcd: %llu keys below %s as of revision %lld", (unsigned long long)tree_total(root), m->prefix,
                 (long long)m->load_revision);
        store_order_load(m->store, root, m->load_revision);
        m->loaded = true;
        watch_begin(m);
    }
}

static void load_next(struct mirror *m)
{
    static const struct grpc_client_handlers handlers = {on_part, on_part_end};
    struct mirror_wanted w = {.key = buf_str(&m->next), .revision = m->load_revision, .limit = m->limit};
    struct buf out;
    buf_init(&out, 64 * 1024);
    put_range(m, &out, w, false);
    m->load = mirror_call(m, "/etcdserverpb.KV/Range", &out, &handlers, m);
}

/* ---- each change ---- */

static void remember_last(struct mirror *m, const struct store_op *op)
{
    buf_clear(&m->last_key);
    mirror_put_key(&m->last_key, m, op->key);
    m->last_revision = m->last_key.failed ? 0 : m->op_revision;
    m->last_deleted = op->is_delete;
}

static int apply_staged(struct mirror *m)
{
    int rc = 0;
    if (m->op_count)
        rc = store_order_apply(m->store, m->op_revision, m->ops, m->op_count);
    if (m->op_count && rc == 0)
        remember_last(m, &m->ops[m->op_count - 1]);
    m->op_count = 0;
    arena_clear(&m->kept);
    return rc;
}

static int stage(struct mirror *m, const struct mirror_kv *kv)
{
    int rc = m->op_count && kv->mod_revision != m->op_revision ? apply_staged(m) : 0;
    if (!rc && kv->mod_revision <= store_revision(m->store)) {
        mirror_fail(m, "etcd delivered revision %lld out of order (a bug of etcd before 3.4.25 and 3.5.8): "
                       "reloading the state",
                    (long long)kv->mod_revision);
        return -E_CORRUPT;
    }
    if (!rc && m->op_count == m->op_capacity) {
        size_t capacity = m->op_capacity ? 2 * m->op_capacity : 64;
        struct store_op *p = mem_realloc(m->ops, capacity * sizeof *p);
        if (!p)
            return -E_NOMEM;
        m->ops = p;
        m->op_capacity = capacity;
    }
    if (rc)
        return rc;
    if (!kv->is_deleted)
        mirror_space_available(m);
    m->op_revision = kv->mod_revision;
    m->ops[m->op_count++] = (struct store_op){.is_delete = kv->is_deleted, .key = own_key(m, kv->key), .value = kv->value};
    return 0;
}

/* The rest of a revision comes with the next message: what is here of it outlives this one. */
static int keep_staged(struct mirror *m)
{
    for (size_t i = 0; i < m->op_count; i++) {
        struct store_op *op = &m->ops[i];
        struct str key = arena_str(&m->kept, op->key), value = arena_str(&m->kept, op->value);
        if (!key.p || !value.p)
            return -E_NOMEM;
        op->key = key;
        op->value = value;
    }
    return 0;
}

/* The watch cannot go on. */
static void on_canceled(struct mirror *m, const struct mirror_answer *a)
{
    char text[300];
    if (a->numbers[WATCH_COMPACTED]) {
        str_shorten_format(text, sizeof text, "etcd has compacted the history after revision %lld",
                           (long long)store_revision(m->store));
        m->failed = true;
        store_request_reopen(m->store, text);
        return;
    }
    str_shorten_format(text, sizeof text, "the watch was canceled: " STR_FMT, a->reason.n > 200 ? 200 : (int)a->reason.n, a->reason.p);
    mirror_drop(m, text);
}

static void on_news(void *ctx, struct str bytes)
{
    struct mirror *m = ctx;
    struct mirror_answer a;
    struct mirror_kv kv;
    bool events = false;
    if (mirror_dropped(m)) /* a change may be missing: none after it is applied */
        return;
    int rc = mirror_read(bytes, &a);
    m->heard_ms = loop_now_ms(m->o.loop);
    if (rc == 0 && !same_cluster(m, &a))
        return;
    if (rc == 0 && a.numbers[WATCH_CANCELED]) {
        on_canceled(m, &a);
        return;
    }
    if (rc == 0 && a.numbers[WATCH_CREATED]) {
        m->following = true;
        mirror_useful(m);
        txn_certain(m);
    }
    while (rc == 0 && (rc = mirror_next_event(&a, &kv)) > 0) {
        events = true;
        rc = stage(m, &kv);
    }
    if (rc == 0)
        rc = a.numbers[WATCH_FRAGMENT] ? keep_staged(m) : apply_staged(m);
    if (rc < 0) {
        mirror_drop(m, err_text(rc));
        return;
    }
    if (!events && !a.numbers[WATCH_CREATED]) {
        m->progress_ms = 0;
        store_order_advance(m->store, a.revision);
    }
    loop_defer(m->o.loop, &m->settle);
}

static void on_news_end(void *ctx, enum grpc_status status, const char *message, bool lost)
{
    struct mirror *m = ctx;
    (void)status;
    (void)lost;
    m->watch = NULL;
    mirror_drop(m, message[0] ? message : "the watch ended");
}

static void watch_begin(struct mirror *m)
{
    static const struct grpc_client_handlers handlers = {on_news, on_news_end};
    struct mirror_wanted w = {.revision = store_revision(m->store) + 1};
    struct buf out CLEANUP_BUF;
    buf_init(&out, 1024);
    put_range(m, &out, w, true);
    struct grpc_client_request r = {
        .path = "/etcdserverpb.Watch/Watch", .message = buf_str(&out), .more = true, .with_leader = true};
    int rc = out.failed ? -E_NOMEM : grpc_client_send(m->client, &r, &handlers, m, &m->watch);
    m->heard_ms = loop_now_ms(m->o.loop);
    if (rc < 0)
        mirror_drop(m, err_text(rc));
}

void follow_ask(struct mirror *m)
{
    char bytes[8];
    struct buf out = {.data = bytes, .cap = sizeof bytes, .max_bytes = sizeof bytes};
    if (!m->following || m->progress_ms)
        return;
    mirror_put_progress(&out);
    int rc = grpc_client_write(m->watch, buf_str(&out));
    if (rc < 0)
        mirror_drop(m, err_text(rc));
    m->progress_ms = loop_now_ms(m->o.loop);
}

/* If etcd is ahead, the watch owes a response, and its silence goes on counting. */
static void on_probed(void *ctx, struct str bytes)
{
    struct mirror *m = ctx;
    struct mirror_answer a;
    if (mirror_read(bytes, &a) == 0 && a.revision && a.revision <= store_revision(m->store))
        m->heard_ms = loop_now_ms(m->o.loop);
}

static void on_probe_end(void *ctx, enum grpc_status status, const char *message, bool lost)
{
    struct mirror *m = ctx;
    (void)lost;
    m->probe = NULL;
    if (status != GRPC_OK)
        mirror_drop(m, message);
}

static void probe(struct mirror *m)
{
    static const struct grpc_client_handlers handlers = {on_probed, on_probe_end};
    struct mirror_wanted w = {.key = str_of(m->prefix), .count_only = true};
    struct buf out;
    buf_init(&out, 1024);
    mirror_put_wanted(&out, &w);
    m->probe = mirror_call(m, "/etcdserverpb.KV/Range", &out, &handlers, m);
}

/* ---- is it still the same state? ---- */

static void on_checked(void *ctx, struct str bytes)
{
    struct mirror *m = ctx;
    struct mirror_answer a;
    struct mirror_kv kv;
    int rc = mirror_read(bytes, &a);
    if (rc == 0 && !same_cluster(m, &a))
        return;
    m->last_there = rc == 0 && mirror_next_kv(&a, &kv) > 0 && (m->last_deleted || kv.mod_revision == m->last_revision);
}

static void went_back(struct mirror *m)
{
    mirror_fail(m, "etcd lacks revision %lld (was it restored from a snapshot?): reloading the state",
                (long long)store_revision(m->store));
}

/* Its answer is as new as anything that was ever told, so a revision that it does not know is gone. Whether
 * it was compacted the watch will say. */
static void on_check_end(void *ctx, enum grpc_status status, const char *message, bool lost)
{
    struct mirror *m = ctx;
    m->check = NULL;
    if (lost || (status != GRPC_OK && status != GRPC_OUT_OF_RANGE))
        mirror_drop(m, message);
    else if (status == GRPC_OK ? m->last_revision && m->last_there == m->last_deleted : strstr(message, "future") != NULL)
        went_back(m);
    else if (!mirror_dropped(m) && !m->failed)
        watch_begin(m);
}

/* The key that changed last, as of the revision that the store has: unchanged since. */
static void check_begin(struct mirror *m)
{
    static const struct grpc_client_handlers handlers = {on_checked, on_check_end};
    struct mirror_wanted w = {.key = m->last_revision ? buf_str(&m->last_key) : str_of(m->prefix), .revision = store_revision(m->store)};
    struct buf out;
    buf_init(&out, 64 * 1024);
    mirror_put_wanted(&out, &w);
    m->last_there = false;
    m->check = mirror_call(m, "/etcdserverpb.KV/Range", &out, &handlers, m);
}

/* ---- connections ---- */

void follow_begin(struct mirror *m)
{
    if (m->loaded)
        check_begin(m);
    else
        load_next(m);
}

void follow_over(struct mirror *m)
{
    m->following = false;
    m->load = m->watch = m->check = m->probe = NULL;
    m->progress_ms = 0;
    m->op_count = 0;
    arena_clear(&m->kept);
}

void follow_tick(struct mirror *m)
{
    int64_t now = loop_now_ms(m->o.loop);
    if (!m->watch)
        return;
    if (mirror_waited_ms(m, m->heard_ms) > STALL_MS) {
        mirror_drop(m, "it does not respond");
        return;
    }
    /* One that is behind does not answer at all, and is asked again. */
    if (m->progress_ms && now - m->progress_ms > SOON_MS)
        m->progress_ms = 0;
    if (now - m->heard_ms > QUIET_MS || read_waits(m) || txn_waits(m))
        follow_ask(m);
    if (now - m->heard_ms > PROBE_MS && m->following && !m->probe)
        probe(m);
}

void follow_done(struct mirror *m)
{
    tree_unref(m->root);
    mem_free(m->ops);
    arena_done(&m->kept);
    buf_done(&m->next);
    buf_done(&m->last_key);
}
