/* The store's public face. The way of a command is told in replica.c, its effect in apply.c. */
#include "controlplane/store/store.h"

#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "controlplane/store/order.h"
#include "controlplane/store/store_int.h"
#include "controlplane/store/value.h"

enum { CATCH_UP_MS = 0, TICK_MS = 50 };

/* ---- opening and closing ---- */

static void on_watch_task(void *ctx)
{
    struct store *s = ctx;
    if (watch_catch_up(&s->watches))
        loop_timer_set(s->o.loop, &s->watch_timer, CATCH_UP_MS);
    history_trim(&s->history, watch_pinned(&s->watches), loop_now_ms(s->o.loop));
}

/* A timer that set itself again would run many times in one turn. */
static void on_watch_timer(void *ctx)
{
    struct store *s = ctx;
    loop_defer(s->o.loop, &s->watch_task);
}

static void set_defaults(struct store_options *o)
{
    if (!o->history_revisions)
        o->history_revisions = 10 * 1000;
    if (!o->history_bytes)
        o->history_bytes = 4 * 1024 * 1024;
    if (!o->snapshot_after_bytes)
        o->snapshot_after_bytes = 16 * 1024 * 1024;
    if (!o->segment_bytes)
        o->segment_bytes = 8 * 1024 * 1024;
    if (!o->min_free_bytes)
        o->min_free_bytes = 8 * 1024 * 1024;
    if (!o->tick_ms)
        o->tick_ms = TICK_MS;
}

int store_open(const struct store_options *o, struct store **ret_store, struct err *err)
{
    struct store *s = mem_zalloc(sizeof(*s));
    if (!s) {
        if (o->order.ops)
            o->order.ops->close(o->order.self);
        else
            o->disk.ops->done(o->disk.ctx);
        seal_free(o->seal);
        return err_set(err, E_NOMEM, "store: out of memory");
    }
    s->o = *o;
    s->disk = o->disk;
    set_defaults(&s->o);
    s->revision = 1;
    packer_init(&s->packer, o->order.ops ? (struct store_packing){0} : o->packing);
    list_init(&s->pending);
    list_init(&s->readers);
    list_init(&s->held_snapshots);
    history_init(&s->history, &s->o, 0);
    watch_index_init(&s->watches, &s->history);
    loop_fd_init(&s->fd, replica_on_fd, s);
    loop_task_init(&s->flush, replica_on_flush, s);
    loop_task_init(&s->watch_task, on_watch_task, s);
    loop_timer_init(&s->watch_timer, on_watch_timer, s);
    loop_timer_init(&s->retry, replica_on_retry, s);
    loop_timer_init(&s->tick, replica_on_tick, s);
    loop_timer_init(&s->mark_timer, replica_on_quiet, s);
    s->raft.id = o->order.id;
    int rc = o->order.ops ? 0 : replica_open(s, err);
    if (rc) {
        store_close(s);
        return rc;
    }
    *ret_store = s;
    return 0;
}

void store_close(struct store *s)
{
    if (!s)
        return;
    s->closing = true;
    if (s->o.order.ops)
        s->o.order.ops->close(s->o.order.self);
    else
        replica_close(s);
    loop_task_cancel(&s->flush);
    loop_task_cancel(&s->watch_task);
    loop_timer_cancel(s->o.loop, &s->watch_timer);
    loop_timer_cancel(s->o.loop, &s->retry);
    loop_timer_cancel(s->o.loop, &s->tick);
    loop_timer_cancel(s->o.loop, &s->mark_timer);
    if (s->change_ready)
        s->change_ready(s->change_ctx, -E_CLOSED);
    if (s->seal_done)
        store_seal_changed(s, -E_CLOSED);
    forward_close(s);
    watch_index_done(&s->watches);
    history_done(&s->history);
    tree_unref(s->root);
    tree_unref(s->replacement.root);
    packer_done(&s->packer);
    shares_clear(&s->shares);
    if (!s->o.order.ops)
        s->disk.ops->done(s->disk.ctx);
    seal_free(s->o.seal);
    mem_free(s);
}

/* ---- replicas ---- */

size_t store_max_ops(const struct store *s)
{
    return s->o.order.ops ? STORE_ETCD_OPS_MAX : STORE_OPS_MAX;
}

uint64_t store_id(const struct store *s)
{
    return s->raft.id;
}

bool store_damaged(const struct store *s)
{
    return !raft_whole(&s->raft);
}

uint64_t store_leader(const struct store *s)
{
    return s->removed ? 0 : s->raft.leader;
}

uint64_t store_pending_bytes(const struct store *s)
{
    return s->pending_bytes;
}

bool store_leading(const struct store *s)
{
    return s->leading;
}

bool store_current(const struct store *s)
{
    return !s->o.order.ops && replica_alone(s) && s->leading && !s->replacement.due;
}

const struct raft_members *store_members(const struct store *s)
{
    return &s->raft.members;
}

uint64_t store_member_match(const struct store *s, uint64_t id)
{
    if (s->raft.role != RAFT_LEADER)
        return 0;
    for (uint32_t i = 0; i < s->raft.peer_count; i++)
        if (s->raft.peers[i].id == id)
            return s->raft.peers[i].match;
    return id == s->raft.id ? s->raft.persisted : 0;
}

uint64_t store_last_index(const struct store *s)
{
    return raft_last_index(&s->raft);
}

uint64_t store_applied(const struct store *s)
{
    return s->applied;
}

uint64_t store_term(const struct store *s)
{
    return s->raft.hard.term;
}

int store_change_members(struct store *s, const struct raft_members *members, store_ready_fn *ready,
                         void *ctx)
{
    struct raft_event event = {.kind = RAFT_CHANGE, .members = members};
    if (s->failed || s->closing)
        return -E_CLOSED;
    if (s->o.order.ops)
        return -E_UNSUPPORTED;
    if (s->change_ready)
        return -E_BUSY;
    int rc = replica_step(s, &event);
    if (rc)
        return rc;
    s->change_ready = ready;
    s->change_ctx = ctx;
    s->change_index = raft_last_index(&s->raft);
    s->change_term = s->raft.hard.term;
    s->change_deadline_ms = loop_now_ms(s->o.loop) + ANSWER_MS;
    replica_flush_soon(s);
    return 0;
}

int store_transfer(struct store *s, uint64_t to)
{
    struct raft_event event = {.kind = RAFT_TRANSFER, .peer = to};
    if (s->failed || s->closing)
        return -E_CLOSED;
    if (s->o.order.ops)
        return -E_UNSUPPORTED;
    int rc = replica_step(s, &event);
    if (!rc)
        replica_flush_soon(s);
    return rc;
}

/* ---- sealing ---- */

int store_seal_change(struct store *s, struct seal *next, store_ready_fn *done, void *ctx)
{
    int rc = s->failed || s->closing ? -E_CLOSED : !s->o.seal ? -E_UNSUPPORTED : s->seal_done ? -E_BUSY : 0;
    if (rc) {
        seal_free(next);
        return rc;
    }
    s->seal_done = done;
    s->seal_ctx = ctx;
    worker_seal(&s->worker, next);
    if (s->o.synchronous)
        replica_flush_soon(s);
    return 0;
}

void store_seal_changed(struct store *s, int rc)
{
    store_ready_fn *done = s->seal_done;
    s->seal_done = NULL;
    done(s->seal_ctx, rc);
}

/* ---- reading ---- */

int64_t store_revision(const struct store *s)
{
    return s->revision;
}

int64_t store_compacted(const struct store *s)
{
    return s->history.compacted;
}

int64_t store_compacted_under(const struct store *s, struct str prefix)
{
    return history_compacted(&s->history, prefix);
}

struct store_value *store_get(struct store *s, struct str key)
{
    return tree_get(s->root, key);
}

/* ---- writing ---- */

static int pending_new(struct store *s, const struct command *c, size_t size,
                       struct pending **ret_pending)
{
    struct pending *p = mem_zalloc(sizeof(*p) + c->op_count * sizeof(struct store_value *));
    if (!p)
        return -E_NOMEM;
    p->op_count = c->op_count;
    int rc = raft_entry_new(RAFT_ENTRY_COMMAND, COMMAND_ORIGIN_BYTES + size, &p->entry);
    for (size_t i = 0; !rc && i < c->op_count; i++)
        if (!c->ops[i].is_delete)
            rc = store_value_new(c->ops[i].key, c->ops[i].value, s->o.attach_free, &p->values[i]);
    if (rc) {
        pending_free(p);
        return rc;
    }
    p->sequence = ++s->sequence;
    command_origin_write(p->entry->bytes, (struct command_origin){s->session, p->sequence});
    command_encode(c, p->entry->bytes + COMMAND_ORIGIN_BYTES);
    *ret_pending = p;
    return 0;
}

static int order_txn(struct store *s, const struct command *c, size_t size, store_done_fn *done, void *ctx)
{
    int rc = s->o.order.ops->txn(s->o.order.self, c, size, done, ctx);
    for (size_t i = 0; !rc && i < c->op_count; i++) /* made anew when somebody wants it */
        if (c->ops[i].attached)
            s->o.attach_free(c->ops[i].attached);
    return rc;
}

static int submit(struct store *s, struct command c, bool as_leader, store_done_fn *done, void *ctx)
{
    int rc = 0;
    if (s->failed || s->closing)
        return -E_CLOSED;
    if (s->removed || (as_leader && !s->leading))
        return -E_UNAVAILABLE;
    size_t size = command_size(&c, &rc);
    if (!rc && c.op_count > 0)
        rc = store_admit(s, &c);
    if (!rc && s->o.order.ops)
        return order_txn(s, &c, size, done, ctx);
    if (rc)
        return rc;
    if (s->pending_count >= STORE_PENDING_MAX || s->pending_bytes >= STORE_PENDING_BYTES)
        return -E_BUSY;
    struct pending *p;
    rc = pending_new(s, &c, size, &p);
    if (rc)
        return rc;
    for (size_t i = 0; i < c.op_count; i++)
        if (p->values[i])
            p->values[i]->attached = c.ops[i].attached;
    p->only_term = as_leader ? s->applied_term : 0;
    p->done = done;
    p->ctx = ctx;
    forward_add(s, p);
    return 0;
}

int store_txn(struct store *s, const struct store_compare *compares, size_t compare_count,
              const struct store_op *ops, size_t op_count, store_done_fn *done, void *ctx)
{
    return submit(s, (struct command){compares, compare_count, ops, op_count}, false, done, ctx);
}

int store_txn_as_leader(struct store *s, const struct store_compare *compares, size_t compare_count,
                        const struct store_op *ops, size_t op_count, store_done_fn *done, void *ctx)
{
    return submit(s, (struct command){compares, compare_count, ops, op_count}, true, done, ctx);
}

/* ---- watching ---- */

int store_watch_new(struct store *s, struct str prefix, int64_t after,
                    void (*fn)(void *ctx, const struct store_event *e), void *ctx,
                    struct store_watch **ret_watch)
{
    if (after < store_compacted_under(s, prefix))
        return -E_EXPIRED;
    if (after > s->revision)
        return -E_BAD_REQUEST;
    struct store_watch *w;
    int rc = watch_add(&s->watches, prefix, history_find(&s->history, prefix, after), fn, ctx, &w);
    if (rc)
        return rc;
    if (watch_catching(&s->watches))
        loop_defer(s->o.loop, &s->watch_task);
    *ret_watch = w;
    return 0;
}

int store_changes(struct store *s, int64_t after, void (*fn)(void *ctx, const struct store_event *e),
                  void *ctx)
{
    if (after < s->history.compacted)
        return -E_EXPIRED;
    if (after > s->revision)
        return -E_BAD_REQUEST;
    const struct history *h = &s->history;
    for (const struct store_event *e = history_at(h, history_find(h, STR(""), after)); e; e = history_after(h, e))
        fn(ctx, e);
    return 0;
}

int store_cursor_peek(struct store *s, struct str prefix, struct store_cursor *cursor, struct store_event *ret_event)
{
    const struct history *h = &s->history;
    if (cursor->after < history_compacted(h, prefix))
        return -E_EXPIRED;
    if (!cursor->sequence)
        cursor->sequence = history_find(h, prefix, cursor->after);
    unsigned skipped = 0;
    for (const struct store_event *e = history_at(h, cursor->sequence); e; e = history_after(h, e)) {
        *cursor = (struct store_cursor){e->revision - 1, e->sequence};
        if (str_starts(store_event_key(e), prefix)) {
            *ret_event = *e;
            return 1;
        }
        if (++skipped == WATCH_CATCH_UP_EVENTS)
            return -E_AGAIN;
    }
    *cursor = (struct store_cursor){s->revision, h->next};
    return 0;
}

void store_watch_free(struct store_watch *w)
{
    if (w)
        watch_remove(watch_index_of(w), w);
}

void store_stats(const struct store *s, struct store_stats *ret_stats)
{
    *ret_stats = (struct store_stats){
        .keys = tree_total(s->root),
        .value_bytes = s->value_bytes,
        .used_bytes = store_used(s),
        .quota_bytes = s->o.quota_bytes,
        .quota_reached = s->o.quota_bytes && store_used(s) >= s->o.quota_bytes,
        .history_events = s->history.count,
        .held_bytes = s->held_values.bytes,
        .history_bytes = s->history.bytes,
        .log_bytes = s->log_bytes,
        .syncs = s->syncs,
        .commits = s->commits,
        .snapshots = s->snapshots,
        .free_bytes = s->free_bytes,
        .seal_key = s->sealing.number,
        .seal_generation = s->sealing.generation,
        .seal_made_s = s->sealing.made_s,
        .sealed = s->sealing.count,
    };
    if (s->o.order.ops)
        s->o.order.ops->stats(s->o.order.self, ret_stats);
}
