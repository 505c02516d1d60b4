/*
 * Commands on their way: each becomes a Txn there, whose compares say the same.
 *
 *   WAITS --connection--> SENT --answer--> ANSWERED --the store has that revision--> done
 *     ^                     \--connection lost--> UNSURE --the state is known anew--> done
 *     \---------------- a compare failed that holds now: again -------/
 *
 * An unsure command is looked for in the state: a key with the very value that it was to get, changed since
 * it was sent, proves it done. It is never sent twice, as that might do it twice.
 *
 * STORE_COMPARE_VALUE asks for a hash, which etcd cannot: the value here that has it is compared by its
 * revision. When only a command in flight will store such a value, this one waits for that.
 */
#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "controlplane/external_etcd/mirror_int.h"

enum state { WAITS, SENT, ANSWERED, UNSURE };

struct txn {
    struct list link;
    struct mirror *mirror;
    enum state state;
    struct grpc_client_call *call; /* while SENT */
    int64_t deadline_ms;
    int64_t since; /* the store's revision when it was sent */
    struct store_result result;
    store_done_fn *done;
    void *ctx;
    size_t size;
    char command[];
};

static struct str bytes_of(const struct txn *t)
{
    return str_make(t->command, t->size);
}

static void finish(struct mirror *m, struct txn *t, const struct store_result *result)
{
    store_done_fn *done = t->done;
    void *ctx = t->ctx;
    list_remove(&t->link);
    ASSERT(m->txn_count > 0 && m->txn_bytes >= t->size);
    m->txn_count--;
    m->txn_bytes -= t->size;
    mem_free(t);
    done(ctx, result);
}

/* What is left to say is said from the loop. */
static void answer(struct txn *t, int rc, int64_t revision)
{
    struct mirror *m = t->mirror;
    ASSERT(t->state != ANSWERED && !t->call);
    t->state = ANSWERED;
    t->result.rc = rc;
    t->result.failed_compare = -1;
    t->result.revision = revision;
    loop_defer(m->o.loop, &m->settle);
}

/* ---- answers ---- */

static void on_answer(void *ctx, struct str bytes)
{
    struct txn *t = ctx;
    struct mirror_answer a;
    if (mirror_read(bytes, &a) < 0 || mirror_changes(&a, &t->result.changes) < 0)
        return; /* the end comes without an answer */
    t->result.revision = a.revision;
    t->result.rc = a.numbers[TXN_SUCCEEDED] ? 0 : -E_CONFLICT;
}

/* As etcd's messages say; 0: it is not known whether the command was done. */
static int code_of(enum grpc_status status, const char *message)
{
    static const struct {
        const char *part;
        int rc;
    } known[] = {{"database space exceeded", -E_NO_SPACE},
                 {"too many requests", -E_BUSY},
                 {"request is too large", -E_TOO_LARGE},
                 {"too many operations", -E_TOO_LARGE},
                 {"larger than max", -E_TOO_LARGE}};
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (str_find(str_of(message), str_of(known[i].part)) >= 0)
            return known[i].rc;
    bool refused = status == GRPC_PERMISSION_DENIED || status == GRPC_UNAUTHENTICATED ||
                   status == GRPC_INVALID_ARGUMENT || status == GRPC_UNIMPLEMENTED;
    return refused ? -E_UNAVAILABLE : 0;
}

static void on_end(void *ctx, enum grpc_status status, const char *message, bool lost)
{
    struct txn *t = ctx;
    struct mirror *m = t->mirror;
    int rc = status == GRPC_OK ? t->result.rc : lost ? 0 : code_of(status, message);
    t->call = NULL;
    if (status == GRPC_OK && t->result.revision) {
        answer(t, rc, t->result.revision);
        if (!t->result.changes && t->result.revision > store_revision(m->store))
            follow_ask(m); /* no event will tell of it */
    } else if (rc < 0) {
        if (rc == -E_NO_SPACE)
            mirror_space_rejected(m, message);
        else
            log_warn("etcd rejected a request: %s", message);
        answer(t, rc, store_revision(m->store));
    } else {
        t->state = UNSURE;
        m->unsure = true;
        mirror_drop(m, message[0] ? message : "not a valid etcd response");
    }
}

/* ---- sending ---- */

/* Will the command store a value with this hash at key? */
static bool stores(const struct txn *t, struct str key, int64_t hash)
{
    struct command_reader r;
    struct store_compare c;
    struct store_op op;
    int rc = command_read(bytes_of(t), &r);
    while (rc == 0 && command_next_compare(&r, &c) > 0)
        ;
    while (rc == 0 && command_next_op(&r, &op) > 0)
        if (!op.is_delete && str_eq(op.key, key) && store_hash(op.value) == hash)
            return true;
    return false;
}

/* 0; 1: this command must wait; -E_CONFLICT: nothing has that value. */
static int put_value_test(struct txn *t, struct buf *out, struct str key, const struct store_compare *c)
{
    struct mirror *m = t->mirror;
    const struct store_value *v = store_get(m->store, c->key);
    if (v && store_hash(store_value_bytes(v)) == c->revision) {
        mirror_put_test(out, TEST_MOD_IS, key, STR(""), v->mod_revision);
        return 0;
    }
    const struct txn *before;
    LIST_EACH(before, &m->txns, link) {
        if (before == t)
            break;
        if (stores(before, c->key, c->revision))
            return 1;
    }
    return -E_CONFLICT;
}

static int put_test(struct txn *t, struct buf *out, struct buf *key, struct buf *end, const struct store_compare *c)
{
    mirror_put_key(key, t->mirror, c->key);
    if (c->end.n)
        mirror_put_key(end, t->mirror, c->end);
    switch (c->kind) {
    case STORE_COMPARE_MOD_REVISION:
        mirror_put_test(out, TEST_MOD_IS, buf_str(key), STR(""), c->revision);
        return 0;
    case STORE_COMPARE_EXISTS:
        mirror_put_test(out, TEST_EXISTS, buf_str(key), STR(""), 0);
        return 0;
    case STORE_COMPARE_VALUE:
        return put_value_test(t, out, buf_str(key), c);
    case STORE_COMPARE_RANGE:
        mirror_put_test(out, TEST_MOD_BELOW, buf_str(key), buf_str(end), c->revision + 1);
        return 0;
    }
    return -E_UNSUPPORTED;
}

static void put_operation(const struct mirror *m, struct buf *out, struct buf *key, struct buf *end, const struct store_op *op)
{
    mirror_put_key(key, m, op->key);
    if (op->end.n)
        mirror_put_key(end, m, op->end);
    if (op->is_delete)
        mirror_put_delete(out, buf_str(key), buf_str(end));
    else
        mirror_put_put(out, buf_str(key), op->value, 0);
}

/* The command as a TxnRequest. Else as put_value_test. */
static int put_request(struct txn *t, struct buf *out)
{
    struct command_reader r;
    struct store_compare c;
    struct store_op op;
    struct buf key CLEANUP_BUF, end CLEANUP_BUF;
    buf_init(&key, 2 * STORE_KEY_MAX);
    buf_init(&end, 2 * STORE_KEY_MAX);
    int rc = command_read(bytes_of(t), &r);
    while (rc == 0 && command_next_compare(&r, &c) > 0) {
        rc = put_test(t, out, &key, &end, &c);
        buf_clear(&key);
        buf_clear(&end);
    }
    while (rc == 0 && command_next_op(&r, &op) > 0) {
        put_operation(t->mirror, out, &key, &end, &op);
        buf_clear(&key);
        buf_clear(&end);
    }
    return rc;
}

static void send_one(struct txn *t)
{
    static const struct grpc_client_handlers handlers = {on_answer, on_end};
    struct mirror *m = t->mirror;
    struct buf out;
    ASSERT(t->state == WAITS && !t->call);
    buf_init(&out, GRPC_CLIENT_SENDING_MAX - 16);
    int rc = put_request(t, &out);
    if (rc) {
        buf_done(&out);
        if (rc < 0)
            answer(t, rc, store_revision(m->store));
        return;
    }
    t->since = store_revision(m->store);
    t->result = (struct store_result){.failed_compare = -1};
    t->call = mirror_call(m, "/etcdserverpb.KV/Txn", &out, &handlers, t);
    if (t->call)
        t->state = SENT;
}

void txn_send_all(struct mirror *m)
{
    struct txn *t;
    LIST_EACH(t, &m->txns, link)
        if (t->state == WAITS && m->following)
            send_one(t);
}

/* ---- taking ---- */

/* Only keys that begin with these can be told apart there. */
static bool key_ok(struct str key)
{
    return !key.n || key.p[0] == '/' || key.p[0] == '!';
}

int txn_take(void *self, const struct command *c, size_t size, store_done_fn *done, void *ctx)
{
    struct mirror *m = self;
    for (size_t i = 0; i < c->compare_count; i++)
        if (!key_ok(c->compares[i].key) || !key_ok(c->compares[i].end))
            return -E_BAD_REQUEST;
    for (size_t i = 0; i < c->op_count; i++)
        if (!key_ok(c->ops[i].key) || !key_ok(c->ops[i].end))
            return -E_BAD_REQUEST;
    if (m->txn_count >= STORE_PENDING_MAX || m->txn_bytes >= STORE_PENDING_BYTES)
        return -E_BUSY;
    struct txn *t = mem_alloc(sizeof *t + size);
    if (!t)
        return -E_NOMEM;
    *t = (struct txn){.mirror = m, .done = done, .ctx = ctx, .size = size, .deadline_ms = loop_now_ms(m->o.loop) + ANSWER_MS};
    command_encode(c, t->command);
    list_push_back(&m->txns, &t->link);
    m->txn_count++;
    m->txn_bytes += size;
    if (m->following)
        send_one(t);
    return 0;
}

/* ---- what becomes of them ---- */

/* Was it done? Then its first put is the newest there is of that key, or nobody knows. */
static bool was_done(const struct txn *t, int64_t *ret_revision)
{
    struct command_reader r;
    struct store_compare c;
    struct store_op op;
    int rc = command_read(bytes_of(t), &r);
    while (rc == 0 && command_next_compare(&r, &c) > 0)
        ;
    while (rc == 0 && command_next_op(&r, &op) > 0) {
        const struct store_value *v = op.is_delete ? NULL : store_get(t->mirror->store, op.key);
        if (v && v->mod_revision > t->since && str_eq(store_value_bytes(v), op.value)) {
            *ret_revision = v->mod_revision;
            return true;
        }
    }
    return false;
}

/* The state is as new as any that an unsure command could have been part of. */
static void on_certain(void *ctx, int rc)
{
    struct mirror *m = ctx;
    struct txn *t, *next;
    if (rc < 0) /* their deadline ends them */
        return;
    m->unsure = false;
    LIST_EACH_SAFE(t, next, &m->txns, link) {
        int64_t revision = store_revision(m->store);
        if (t->state == UNSURE)
            answer(t, was_done(t, &revision) ? 0 : -E_TIMEOUT, revision);
    }
}

void txn_certain(struct mirror *m)
{
    if (m->unsure && read_take(m, on_certain, m) < 0)
        m->unsure = false; /* their deadline ends them */
}

void txn_over(struct mirror *m)
{
    struct txn *t;
    LIST_EACH(t, &m->txns, link)
        if (t->state == SENT) {
            t->call = NULL;
            t->state = UNSURE;
            m->unsure = true;
        }
}

void txn_settle(struct mirror *m)
{
    struct txn *t, *next;
    LIST_EACH_SAFE(t, next, &m->txns, link) { /* a callback may add some at the end, but ends none */
        if (t->state != ANSWERED || t->result.revision > store_revision(m->store))
            continue;
        if (t->result.rc == -E_CONFLICT)
            t->result.failed_compare = store_order_failed(m->store, bytes_of(t));
        if (t->result.rc == -E_CONFLICT && t->result.failed_compare < 0 && t->deadline_ms > loop_now_ms(m->o.loop)) {
            t->state = WAITS; /* what did not hold then holds by now */
            continue;
        }
        struct store_result result = t->result;
        finish(m, t, &result);
    }
}

void txn_tick(struct mirror *m)
{
    int64_t now = loop_now_ms(m->o.loop);
    struct txn *t, *next;
    LIST_EACH_SAFE(t, next, &m->txns, link) {
        if (t->deadline_ms > now || (t->state != WAITS && m->transfer_ms + ANSWER_MS > now))
            continue;
        grpc_client_cancel(t->call);
        /* An answered one waits for the store, which does not hear of it: it is done, but cannot be read. */
        struct store_result r = {t->state == WAITS ? -E_UNAVAILABLE : -E_TIMEOUT, -1, m->loaded ? store_revision(m->store) : 0, 0};
        finish(m, t, &r);
    }
}

bool txn_waits(const struct mirror *m)
{
    const struct txn *t;
    LIST_EACH(t, &m->txns, link)
        if (t->state == ANSWERED)
            return true;
    return false;
}

void txn_close(struct mirror *m)
{
    struct txn *t;
    while ((t = LIST_FIRST(&m->txns, struct txn, link))) {
        struct store_result closed = {-E_CLOSED, -1, store_revision(m->store), 0};
        finish(m, t, &closed);
    }
}
