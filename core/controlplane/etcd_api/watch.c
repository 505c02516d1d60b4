/* See watch.h. */
#include "controlplane/etcd_api/watch.h"

#include "lib/base/assert.h"

enum {
    QUEUE_MAX = 14 * 1024 * 1024,     /* one watcher's, of one revision: it goes into one message */
    QUEUES_MAX = 64 * 1024 * 1024,    /* of all watchers */
    FRAGMENT = 1024 * 1024,
    WATCHERS_MAX = 500 * 1000,
    AGAIN_MS = 5,
    LARGE_BYTES = 16 * 1024,
};

struct watch_queue {
    struct buf events; /* encoded, each as a field of WatchResponse */
    size_t complete;   /* bytes: of revisions of which no more will come */
};

static void flush_soon(struct watch_stream *s)
{
    loop_defer(s->etcd->o.loop, &s->flush);
}

static bool stalled(const struct watch_stream *s)
{
    return grpc_unsent(s->call) > GRPC_UNSENT_HIGH;
}

/* ---- what happened ---- */

static void queue_drop(struct watcher *w)
{
    if (!w->queue)
        return;
    w->stream->etcd->watch_bytes -= buf_len(&w->queue->events);
    buf_done(&w->queue->events);
    mem_free(w->queue);
    w->queue = NULL;
}

static void make_dirty(struct watcher *w)
{
    if (list_empty(&w->dirty))
        list_push_back(&w->stream->dirty, &w->dirty);
    flush_soon(w->stream);
}

static void unwatch(struct watcher *w)
{
    store_watch_free(w->watch);
    w->watch = NULL;
    make_dirty(w);
}

static bool wants(const struct watcher *w, const struct store_event *e)
{
    struct space_range r = {{w->bytes, w->from_n}, {w->bytes + w->from_n, w->to_n}, w->one};
    if (e->revision < w->start || (e->value ? w->no_put : w->no_delete))
        return false;
    return space_range_has(&r, store_value_key(e->value ? e->value : e->previous));
}

static void append(struct watcher *w, const struct store_event *e)
{
    struct etcd *etcd = w->stream->etcd;
    if (!w->queue) {
        w->queue = mem_zalloc(sizeof *w->queue);
        if (w->queue)
            buf_init(&w->queue->events, QUEUE_MAX);
    }
    size_t before = w->queue ? buf_len(&w->queue->events) : 0;
    if (w->queue)
        msg_put_event(&w->queue->events, 11, e, w->prev_kv);
    w->broken = !w->queue || w->queue->events.failed;
    if (w->queue)
        etcd->watch_bytes += buf_len(&w->queue->events) - before;
    if (w->broken)
        unwatch(w);
    else
        make_dirty(w);
}

/* A large event reaches its watchers over several turns: the others resume from the history. */
static bool fits_turn(struct watcher *w, const struct store_event *e)
{
    struct etcd *etcd = w->stream->etcd;
    const size_t bytes = (e->value ? e->value->size : 0) + (w->prev_kv && e->previous ? e->previous->size : 0);
    if (bytes < LARGE_BYTES || !wants(w, e))
        return true;
    if (etcd_turn_is_full(etcd, &etcd->events))
        return false;
    etcd->events.bytes += bytes;
    return true;
}

static void on_event(void *ctx, const struct store_event *e)
{
    struct watcher *w = ctx;
    if (e->revision != w->revision) {
        w->revision = e->revision;
        w->seen = w->skip = 0;
        if (w->queue)
            w->queue->complete = buf_len(&w->queue->events);
    }
    if (w->skip) {
        w->skip--;
        return;
    }
    if (stalled(w->stream) || w->stream->etcd->watch_bytes > QUEUES_MAX || !fits_turn(w, e)) {
        w->skip = w->seen;
        unwatch(w);
        return;
    }
    w->seen++;
    if (wants(w, e))
        append(w, e);
}

/* ---- sending ---- */

static void watcher_free(struct watcher *w)
{
    store_watch_free(w->watch);
    queue_drop(w);
    list_remove(&w->link);
    list_remove(&w->dirty);
    ASSERT(w->stream->count > 0 && w->stream->etcd->watcher_count > 0);
    w->stream->count--;
    w->stream->etcd->watcher_count--;
    mem_free(w);
}

static void stream_free(struct watch_stream *s)
{
    struct watcher *w, *next;
    LIST_EACH_SAFE(w, next, &s->watchers, link)
        watcher_free(w);
    loop_task_cancel(&s->flush);
    loop_timer_cancel(s->etcd->o.loop, &s->again);
    list_remove(&s->link);
    mem_free(s);
}

struct reply {
    int64_t id;
    bool created, cancelled, fragment;
    int64_t compact_revision;
    const char *reason; /* NULL: none */
    struct str events;
};

/* False: the stream is gone. */
static bool reply(struct watch_stream *s, const struct reply *r)
{
    struct buf out CLEANUP_BUF;
    struct msg_header header = etcd_header(s->etcd);
    grpc_message_init(&out);
    msg_put_header(&out, &header);
    protowire_put_i64(&out, 2, r->id);
    protowire_put_bool(&out, 3, r->created);
    protowire_put_bool(&out, 4, r->cancelled);
    protowire_put_i64(&out, 5, r->compact_revision);
    if (r->reason)
        protowire_put_bytes(&out, 6, str_of(r->reason));
    protowire_put_bool(&out, 7, r->fragment);
    buf_append_str(&out, r->events);
    if (grpc_send(s->call, &out))
        return true;
    stream_free(s);
    return false;
}

static bool send_fragments(struct watcher *w, struct str events)
{
    while (events.n) {
        struct protowire_field f;
        struct str rest = events;
        while (events.n - rest.n < FRAGMENT && protowire_next(&rest, &f) > 0)
            ;
        struct reply r = {.id = w->id,
                          .fragment = rest.n > 0,
                          .events = str_make(events.p, events.n - rest.n)};
        if (!reply(w->stream, &r))
            return false;
        events = rest;
    }
    return true;
}

/* Sends what is complete. False: the stream is gone. */
static bool send_queue(struct watcher *w)
{
    bool live = w->watch && store_watch_live(w->watch);
    struct str events = w->queue ? buf_str(&w->queue->events) : STR("");
    events.n = !w->queue || live ? events.n : w->queue->complete;
    if (!events.n)
        return true;
    if (w->fragment && events.n > FRAGMENT) {
        if (!send_fragments(w, events))
            return false;
    } else if (!reply(w->stream, &(struct reply){.id = w->id, .events = events})) {
        return false;
    }
    if (events.n == buf_len(&w->queue->events)) {
        queue_drop(w);
    } else {
        w->stream->etcd->watch_bytes -= events.n;
        buf_consume(&w->queue->events, events.n);
        w->queue->complete = 0;
    }
    return true;
}

static bool cancel(struct watcher *w, const char *reason, int64_t compact_revision)
{
    struct watch_stream *s = w->stream;
    struct reply r = {.id = w->id, .cancelled = true, .reason = reason, .compact_revision = compact_revision};
    watcher_free(w);
    return reply(s, &r);
}

/* 0, -E_EXPIRED, -E_NOMEM */
static int watch_from(struct watcher *w)
{
    struct space_range r = {{w->bytes, w->from_n}, {w->bytes + w->from_n, w->to_n}, w->one};
    return store_watch_new(w->stream->etcd->store, watch_prefix(&r), w->revision - 1, on_event, w, &w->watch);
}

/* The least revision from which a watch may begin. */
static int64_t oldest(const struct etcd *e)
{
    int64_t kept = store_compacted_under(e->store, STR(SPACE_ALL)) + 1;
    int64_t asked = etcd_compacted(e);
    return kept > asked ? kept : asked;
}

/* False: the stream is gone. */
static bool settle(struct watcher *w)
{
    struct watch_stream *s = w->stream;
    if (!send_queue(w))
        return false;
    if (w->broken)
        return cancel(w, "etcdserver: too many events in one revision", 0);
    if (!w->watch && !stalled(s) && !etcd_turn_is_full(s->etcd, &s->etcd->events)) {
        int rc = watch_from(w);
        if (rc == -E_EXPIRED)
            return cancel(w, "etcdserver: mvcc: required revision has been compacted", oldest(s->etcd));
    }
    bool rest = w->queue || !w->watch;
    if (!rest)
        list_remove(&w->dirty);
    else
        loop_timer_set(s->etcd->o.loop, &s->again, AGAIN_MS);
    return true;
}

/* Told when every watcher has been told all there is. */
static void tell_progress(struct watch_stream *s)
{
    struct watcher *w;
    LIST_EACH(w, &s->watchers, link) {
        if (!w->watch || w->queue || !store_watch_live(w->watch)) {
            loop_timer_set(s->etcd->o.loop, &s->again, AGAIN_MS);
            return;
        }
    }
    s->progress = false;
    (void)!reply(s, &(struct reply){.id = -1});
}

static void flush(void *ctx)
{
    struct watch_stream *s = ctx;
    struct watcher *w, *next;
    LIST_EACH_SAFE(w, next, &s->dirty, dirty) {
        if (stalled(s))
            return; /* drained comes */
        if (!settle(w))
            return;
    }
    if (s->progress && !stalled(s))
        tell_progress(s);
}

void watch_drained(void *ctx, struct grpc_call *c)
{
    struct watch_stream *s = grpc_call_ctx(c);
    (void)ctx;
    if (s)
        flush_soon(s);
}

/* ---- requests ---- */

static struct watcher *find(struct watch_stream *s, int64_t id)
{
    struct watcher *w;
    LIST_EACH(w, &s->watchers, link)
        if (w->id == id)
            return w;
    return NULL;
}

static int watcher_new(struct watch_stream *s, const struct watch_create *c, const struct space_range *r,
                       struct watcher **ret_watcher)
{
    int64_t now = store_revision(s->etcd->store);
    struct watcher *w = mem_zalloc(sizeof *w + r->from.n + r->to.n);
    if (!w)
        return -E_NOMEM;
    *w = (struct watcher){
        .stream = s,
        .start = c->start > 0 ? c->start : now + 1,
        .from_n = (uint16_t)r->from.n,
        .to_n = (uint16_t)r->to.n,
        .one = r->one,
        .prev_kv = c->prev_kv,
        .progress = c->progress,
        .fragment = c->fragment,
        .no_put = c->no_put,
        .no_delete = c->no_delete,
        .id = c->id,
    };
    w->revision = w->start < now + 1 ? w->start : now + 1;
    memcpy(w->bytes, r->from.p, r->from.n);
    memcpy(w->bytes + r->from.n, r->to.p, r->to.n);
    while (!c->id && s->ids_given && find(s, s->next_id))
        s->next_id++;
    if (c->id)
        s->ids_given = true;
    else
        w->id = s->next_id++;
    list_init(&w->dirty);
    list_push_back(&s->watchers, &w->link);
    s->count++;
    s->etcd->watcher_count++;
    *ret_watcher = w;
    return 0;
}

static const char *create_problem(const struct watch_stream *s, const struct watch_create *c)
{
    if (s->etcd->watcher_count >= WATCHERS_MAX)
        return "etcdserver: too many watchers";
    if (c->id && find((struct watch_stream *)s, c->id))
        return "mvcc: duplicate watch ID provided on the WatchStream";
    return NULL;
}

/* False: the stream is gone. */
static bool create(struct watch_stream *s, const struct watch_create *c)
{
    struct arena a CLEANUP_ARENA;
    struct space_range r;
    struct watcher *w;
    arena_init(&a, 16 * STORE_KEY_MAX);
    const char *problem = create_problem(s, c);
    int rc = problem ? 0 : space_range(&a, c->key.n ? c->key : STR("\0"), c->end, &r);
    if (!problem && !rc && !r.one && str_cmp(r.from, r.to) >= 0)
        problem = "mvcc: watcher range is empty";
    if (!problem && !rc)
        rc = watcher_new(s, c, &r, &w);
    if (rc == -E_TOO_LARGE)
        problem = "etcdserver: key is too long: at most 1022 bytes";
    else if (rc)
        problem = "out of memory";
    if (problem)
        return reply(s, &(struct reply){.id = -1, .created = true, .cancelled = true, .reason = problem});
    if (!reply(s, &(struct reply){.id = w->id, .created = true}))
        return false;
    if (w->start < oldest(s->etcd) || (rc = watch_from(w)) == -E_EXPIRED)
        return cancel(w, "etcdserver: mvcc: required revision has been compacted", oldest(s->etcd));
    if (rc)
        return cancel(w, "out of memory", 0);
    return true;
}

static struct watch_stream *watch_stream_new(struct etcd *e, struct grpc_call *c)
{
    struct watch_stream *s = mem_zalloc(sizeof *s);
    if (!s)
        return NULL;
    s->etcd = e;
    s->call = c;
    list_init(&s->watchers);
    list_init(&s->dirty);
    list_push_back(&e->streams, &s->link);
    loop_task_init(&s->flush, flush, s);
    loop_timer_init(&s->again, flush, s);
    grpc_call_set_ctx(c, s);
    return s;
}

void watch_message(void *ctx, struct grpc_call *c, struct str m)
{
    struct etcd *e = ctx;
    struct watch_stream *s = grpc_call_ctx(c);
    struct watch_request r;
    int rc = watch_request_decode(m, &r);
    if (!s && !rc)
        s = watch_stream_new(e, c);
    if (rc || !s) {
        if (s)
            stream_free(s);
        grpc_finish(c, GRPC_INTERNAL, rc ? "malformed protobuf" : "out of memory");
        return;
    }
    if (r.kind == WATCH_REQUEST_CREATE) {
        (void)!create(s, &r.create);
    } else if (r.kind == WATCH_REQUEST_CANCEL) {
        struct watcher *w = find(s, r.cancel_id);
        if (w)
            (void)!cancel(w, NULL, 0);
    } else if (r.kind == WATCH_REQUEST_PROGRESS) {
        s->progress = true;
        flush_soon(s);
    }
}

void watch_ended(void *ctx, struct grpc_call *c)
{
    struct watch_stream *s = grpc_call_ctx(c);
    (void)ctx;
    if (s)
        stream_free(s);
    grpc_finish(c, GRPC_OK, "");
}

void watch_gone(void *ctx, struct grpc_call *c)
{
    struct watch_stream *s = grpc_call_ctx(c);
    (void)ctx;
    if (s)
        stream_free(s);
}

void watch_streams_progress(struct etcd *e)
{
    struct watch_stream *s, *next;
    LIST_EACH_SAFE(s, next, &e->streams, link) {
        struct watcher *w;
        bool there = true;
        LIST_EACH(w, &s->watchers, link) {
            if (w->progress && w->watch && !w->queue && store_watch_live(w->watch) && !stalled(s))
                there = reply(s, &(struct reply){.id = w->id});
            if (!there)
                break;
        }
    }
}
