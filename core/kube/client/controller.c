/*
 * Runs reconciles and performs their plans. See controller.h.
 *
 * A key:  queued -> (unsettled? queued again soon) -> reconcile -> batch, batch ... -> done
 * "Unsettled": a cache does not show the key's last write yet.
 */
#include "kube/client/controller.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "kube/client/cache_int.h"
#include "kube/client/failing_keys.h"
#include "kube/client/not_found.h"
#include "kube/client/plan_int.h"
#include "kube/client/queue_metrics.h"
#include "lib/codec/json_lazy.h"
#include "lib/codec/status_cause.h"
#include "lib/loop/activity.h"

enum { DEFAULT_WORKERS = 4, UNSETTLED_MS = 5, SETTLE_PATIENCE_MS = 5000, MAX_AWAITED = 16 };
enum { EVENTS_IN_FLIGHT = 32 };
enum { BATCH_BYTES = 512 * 1024 }; /* so that one object's writes do not fill the store's queue */

/* A write whose appearance a key waits for. */
struct pending {
    struct list link;
    const struct cache *cache;
    int64_t revision;  /* create, update, patch */
    char *uid;         /* delete: gone or deleting */
    char *namespace, *name;
    int64_t give_up_ms; /* a cache that lags longer does not block for ever */
};

struct key_state {
    struct list pending;
};

/* Of the write that ended a key's last plan. */
struct failure {
    const char *method;
    bool transient;
    char message[];
};

/* A plan being performed. */
struct run {
    struct controller *controller;
    struct arena arena;
    struct plan plan;
    struct plan_write *next; /* first write not yet sent */
    struct key_state *state;
    unsigned in_flight;
    int rc;
    char resource[FAILING_RESOURCE_BYTES]; /* of the object that the key names, or "" */
    char error[FAILING_ERROR_BYTES];       /* the first that health should know of, or "" */
    char *key;
    struct list link;
};

struct sent {
    struct run *run;
    struct plan_write *write;
    struct client_call *call;
};

struct controller {
    struct client *client;
    const char *name, *component;
    controller_reconcile_fn *reconcile;
    void *ctx;
    struct queue *queue;
    struct event_recorder *events;
    struct map states; /* key -> struct key_state, only while it has pending writes */
    struct loop_timer sweep; /* of the states; armed while there are any */
    struct map failures; /* key -> struct failure */
    struct failing_keys failing;
    struct list runs;
    const struct cache *awaited[MAX_AWAITED];
    size_t awaited_count;
};

/* ---- settling ---- */

static void pending_free(struct pending *p)
{
    list_remove(&p->link);
    mem_free(p->uid);
    mem_free(p->namespace);
    mem_free(p->name);
    mem_free(p);
}

static void state_free(void *state)
{
    struct key_state *s = state;
    while (!list_empty(&s->pending))
        pending_free(LIST_FIRST(&s->pending, struct pending, link));
    mem_free(s);
}

static bool pending_settled(const struct controller *c, const struct pending *p)
{
    if (loop_now_ms(c->client->loop) >= p->give_up_ms)
        return true;
    if (!p->uid)
        return cache_revision(p->cache) >= p->revision;
    struct object *o = cache_get(p->cache, p->namespace, p->name);
    return !o || o->deleting || !cstr_eq(o->uid, p->uid);
}

static bool settled(struct controller *c, const char *key)
{
    struct key_state *s = map_get(&c->states, str_of(key));
    struct pending *p, *next;
    if (!s)
        return true;
    LIST_EACH_SAFE(p, next, &s->pending, link)
        if (pending_settled(c, p))
            pending_free(p);
    if (!list_empty(&s->pending))
        return false;
    map_remove(&c->states, str_of(key));
    state_free(s);
    if (!c->states.count)
        loop_timer_cancel(c->client->loop, &c->sweep);
    return true;
}

/* A key may never come back, as when the write has deleted its object. */
static void sweep_states(void *ctx)
{
    struct controller *c = ctx;
    struct map_iter it;
    struct str key;
    void *state;
    for (map_iter_init(&c->states, &it); map_iter_next(&c->states, &it, &key, &state);) {
        const struct list *all = &((struct key_state *)state)->pending;
        if (list_empty(all) || loop_now_ms(c->client->loop) >= LIST_OF(all->prev, struct pending, link)->give_up_ms)
            state_free(map_remove(&c->states, key));
    }
    if (c->states.count)
        loop_timer_set(c->client->loop, &c->sweep, SETTLE_PATIENCE_MS);
}

static struct key_state *state_of(struct controller *c, const char *key)
{
    struct key_state *s = map_get(&c->states, str_of(key));
    if (s)
        return s;
    s = mem_zalloc(sizeof *s);
    if (!s)
        return NULL;
    list_init(&s->pending);
    if (map_set(&c->states, str_of(key), s, NULL) < 0) {
        mem_free(s);
        return NULL;
    }
    if (!loop_timer_armed(&c->sweep))
        loop_timer_set(c->client->loop, &c->sweep, SETTLE_PATIENCE_MS);
    return s;
}

/* Out of memory here only costs a reconcile on older state, which is safe if wasteful. */
static void remember(struct run *r, const struct plan_write *w, int64_t revision)
{
    struct controller *c = r->controller;
    if (!w->seen || (!w->uid && revision <= cache_revision(w->seen)))
        return;
    struct key_state *s = state_of(c, r->key);
    struct pending *p = s ? mem_zalloc(sizeof *p) : NULL;
    if (!p)
        return;
    p->cache = w->seen;
    p->revision = revision;
    p->give_up_ms = loop_now_ms(c->client->loop) + SETTLE_PATIENCE_MS;
    if (w->uid) {
        p->uid = mem_strdup(w->uid);
        p->namespace = mem_strdup(w->namespace);
        p->name = mem_strdup(w->name);
    }
    list_push_back(&s->pending, &p->link);
    if (w->uid && (!p->uid || !p->namespace || !p->name))
        pending_free(p);
}

/* ---- performing ---- */

static void run_free(struct run *r)
{
    list_remove(&r->link);
    arena_done(&r->arena);
    mem_free(r->key);
    mem_free(r);
}

static void run_finish(struct run *r)
{
    struct controller *c = r->controller;
    if (r->rc == 0)
        mem_free(map_remove(&c->failures, str_of(r->key)));
    else if (r->plan.on_failure)
        r->plan.on_failure(c->ctx, r->key);
    if (r->error[0])
        failing_keys_add(&c->failing, r->key, r->resource, r->error);
    else
        failing_keys_remove(&c->failing, r->key);
    for (const struct plan_event *e = r->plan.first_event; e; e = e->next)
        if (r->rc == 0 || (e->always && !r->arena.failed))
            event_record(c->events, &e->event);
    if (r->rc == 0 && r->plan.requeue_ms > 0)
        queue_add_after(c->queue, r->key, r->plan.requeue_ms);
    queue_done(c->queue, r->key, r->rc);
    run_free(r);
}

static void perform(struct run *r);

static bool is_transient(int status)
{
    return status == 0 || status == 429 || status == 503 || status == 504;
}

/* status: of the response, or 0. A write that the API refuses says nothing about the others up to
 * the next barrier, which may be for other namespaces. Were they dropped, they would never be sent. */
static void fail(struct run *r, int rc, int status)
{
    if (r->rc == 0)
        r->rc = rc;
    if (is_transient(status))
        r->next = NULL;
}

static void note_error(struct run *r, const struct plan_write *w, const char *message)
{
    if (!r->error[0])
        str_shorten_format(r->error, sizeof r->error, "%s %s: %s", w->method, w->path, message);
}

static bool tolerated(const struct plan_write *w, int rc)
{
    return (rc == -E_EXISTS && w->tolerate & PLAN_TOLERATE_EXISTS) ||
           (rc == -E_NOT_FOUND && w->tolerate & PLAN_TOLERATE_NOT_FOUND) ||
           w->tolerate & PLAN_TOLERATE_ANY;
}

static int64_t revision_of(struct str body)
{
    struct arena a CLEANUP_ARENA;
    struct json *tree = NULL;
    int64_t revision = 0;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse_lazily(&a, str_trim(body), &tree) < 0 ||
        str_to_i64(json_path_str(tree, "metadata.resourceVersion"), &revision) < 0)
        return 0;
    return revision;
}

/* Out of memory: the next reconcile is told nothing. */
static void remember_failure(struct run *r, const struct plan_write *w, const struct client_reply *reply)
{
    struct map *all = &r->controller->failures;
    size_t n = strlen(reply->message) + 1;
    struct failure *f = mem_alloc(sizeof *f + n);
    void *old = NULL;
    if (!f)
        return;
    f->method = w->method; /* a literal */
    f->transient = is_transient(reply->status);
    memcpy(f->message, reply->message, n);
    if (map_set(all, str_of(r->key), f, &old) < 0)
        mem_free(f);
    mem_free(old);
}

static void record_failure(struct controller *c, const struct plan_event *e, const char *cause)
{
    char message[EVENT_MESSAGE_BYTES];
    if (!e)
        return;
    struct api_event event = e->event;
    str_shorten_format(message, sizeof message, "%s: %s", event.message, cause);
    event.message = message;
    event_record(c->events, &event);
}

/* Stale caches and outages pass by themselves. */
static bool rejected(const struct client_reply *reply)
{
    return reply->rc == -E_FORBIDDEN || reply->status == 400 || reply->status == 413 ||
           reply->status == 422 || reply->status == 500 || reply->status == 507;
}

static bool namespace_terminates(const struct client_reply *reply)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return reply->status == 403 &&
           status_cause_find(&a, reply->body, STATUS_CAUSE_NAMESPACE_TERMINATING);
}

/* Whether the object has changed or was deleted since the reconcile read it. A patch without a
 * cache may name an object that never existed, which the user must be told. */
static bool was_stale(const struct plan_write *w, const struct client_reply *reply)
{
    bool was_read = cstr_eq(w->method, "PUT") || (cstr_eq(w->method, "PATCH") && w->seen);
    return reply->rc == -E_CONFLICT || (was_read && client_object_not_found(reply));
}

/* By a quota, a policy, validation or another object of that name; not by a failure of the server. */
static bool is_refusal(const struct client_reply *reply)
{
    return (reply->status / 100 == 4 && reply->status != 429) || reply->status == 507;
}

static void on_written(void *ctx, const struct client_reply *reply)
{
    struct sent *s = ctx;
    struct run *r = s->run;
    struct plan_write *w = s->write;

    mem_free(s);
    w->sent = NULL;
    r->in_flight--;
    if (reply->rc == 0) {
        if (w->done_event)
            event_record(r->controller->events, &w->done_event->event);
        if (w->seen)
            remember(r, w, w->uid ? 0 : revision_of(reply->body));
    } else if (!tolerated(w, reply->rc)) {
        bool terminates = namespace_terminates(reply), expected = terminates || was_stale(w, reply);
        if (!terminates && !(w->may_be_refused && is_refusal(reply)))
            note_error(r, w, reply->message);
        if (!expected)
            log_warn("%s %s: %s %s: %s", r->controller->name, r->key, w->method, w->path,
                     reply->message);
        if (r->rc == 0 && !expected) {
            remember_failure(r, w, reply);
            if (w->failed_event || rejected(reply))
                record_failure(r->controller, w->failed_event ? w->failed_event : r->plan.failed_event, reply->message);
        }
        fail(r, reply->rc, reply->status);
    }
    if (r->in_flight == 0)
        perform(r);
}

static int send_write(struct run *r, struct plan_write *w)
{
    struct client *client = r->controller->client;
    struct client_request q = {
        .method = w->method, .path = w->path, .content_type = w->content_type, .body = w->body};
    struct sent *s = mem_alloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    s->run = r;
    s->write = w;
    int rc = client_do(client, &q, on_written, s, &s->call);
    if (rc < 0) {
        mem_free(s);
        return rc;
    }
    w->sent = s;
    r->in_flight++;
    return 0;
}

/* Sends up to the next barrier; the answers bring us back here. */
static void perform(struct run *r)
{
    for (size_t bytes = 0; r->next;) {
        struct plan_write *w = r->next;
        if ((w->after_barrier || bytes >= BATCH_BYTES) && r->in_flight)
            return;
        if (w->after_barrier && r->rc < 0)
            break;
        bytes += w->body.n;
        r->next = w->next;
        int rc = send_write(r, w);
        if (rc < 0 && !tolerated(w, rc)) {
            note_error(r, w, err_text(rc));
            fail(r, rc, 0);
        }
    }
    if (r->in_flight == 0)
        run_finish(r);
}

static bool all_synced(const struct controller *c)
{
    for (size_t i = 0; i < c->awaited_count; i++)
        if (!cache_synced(c->awaited[i]))
            return false;
    return true;
}

static struct activity activity_of(const struct controller *c, const char *key)
{
    struct activity a = {.component = c->component, .key = key, .guessed = true};
    for (size_t i = 0; i < c->awaited_count && !a.name; i++) {
        const struct object *o = cache_get_by_queue_key(c->awaited[i], key);
        if (o) {
            a.resource = c->awaited[i]->path;
            a.namespace = o->namespace;
            a.name = o->name;
        }
    }
    return a;
}

/* Known once the reconcile has read the object that its key names. */
static const char *resource_read(struct loop *loop)
{
    const struct activity *a = activity_current(loop);
    const char *slash = a && !a->guessed && a->resource ? strrchr(a->resource, '/') : NULL;
    return slash ? slash + 1 : "";
}

static void work(void *ctx, const char *key)
{
    struct controller *c = ctx;
    if (!all_synced(c)) { /* no other key could go on either */
        queue_pause(c->queue, UNSETTLED_MS);
        queue_add(c->queue, key);
        queue_done(c->queue, key, 0);
        return;
    }
    if (!settled(c, key)) {
        queue_add_after(c->queue, key, UNSETTLED_MS);
        queue_done(c->queue, key, 0);
        return;
    }
    const struct activity activity = activity_of(c, key);
    ACTIVITY_AS(c->client->loop, &activity);
    if (!activity_allowed(c->client->loop)) {
        failing_keys_remove(&c->failing, key); /* the quarantine reports it */
        queue_done(c->queue, key, 0);
        return;
    }
    struct run *r = mem_zalloc(sizeof *r);
    char *copy = r ? mem_strdup(key) : NULL;
    if (!copy) {
        mem_free(r);
        queue_done(c->queue, key, -E_NOMEM);
        return;
    }
    struct err err = {0};
    r->controller = c;
    r->key = copy;
    list_push_back(&c->runs, &r->link);
    arena_init(&r->arena, LIMIT_RECONCILE_ARENA);
    plan_init(&r->plan, &r->arena, loop_realtime_ns(c->client->loop));
    const struct failure *f = map_get(&c->failures, str_of(key));
    if (f) {
        r->plan.failed_method = f->method;
        r->plan.transient = f->transient;
        r->plan.failure = arena_strdup(&r->arena, f->message);
    }
    r->rc = c->reconcile(c->ctx, r->key, &r->arena, &r->plan, &err);
    str_shorten(r->resource, sizeof r->resource, str_of(resource_read(c->client->loop)));
    if (r->rc == 0 && (r->plan.failed || r->arena.failed))
        r->rc = -E_NOMEM;
    if (r->rc == -E_NOMEM && !err.code)
        err_set(&err, E_NOMEM, "out of memory, or the objects need more than %d MiB", LIMIT_RECONCILE_ARENA >> 20);
    if (r->rc < 0) {
        const char *cause = err.code ? err.text : err_text(r->rc);
        log_warn("%s %s: %s", c->name, r->key, cause);
        str_shorten(r->error, sizeof r->error, str_of(cause));
        record_failure(c, r->plan.failed_event, cause);
    }
    r->next = r->rc == 0 ? r->plan.first : NULL;
    perform(r);
}

/* ---- life ---- */

int controller_new(const struct controller_options *o, struct controller **ret_controller)
{
    struct controller *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    c->client = o->client;
    c->name = o->name;
    c->component = activity_component(o->client->loop) ? activity_component(o->client->loop) : o->name;
    c->reconcile = o->reconcile;
    c->ctx = o->ctx;
    list_init(&c->runs);
    loop_timer_init(&c->sweep, sweep_states, c);
    int rc = queue_new(o->client->loop, o->workers ? o->workers : DEFAULT_WORKERS, work, c, &c->queue);
    if (rc == 0)
        rc = event_recorder_new(o->client, EVENTS_IN_FLIGHT, &c->events);
    if (rc < 0) {
        controller_free(c);
        return rc;
    }
    failing_keys_init(&c->failing, o->client->loop, c->queue, c->name);
    *ret_controller = c;
    return 0;
}

void controller_free(struct controller *c)
{
    if (!c)
        return;
    while (!list_empty(&c->runs)) {
        struct run *r = LIST_FIRST(&c->runs, struct run, link);
        for (struct plan_write *w = r->plan.first; w; w = w->next) {
            struct sent *s = w->sent;
            if (s) {
                client_cancel(c->client, s->call);
                mem_free(s);
            }
        }
        run_free(r);
    }
    failing_keys_done(&c->failing);
    queue_free(c->queue);
    event_recorder_free(c->events);
    loop_timer_cancel(c->client->loop, &c->sweep);
    map_done(&c->states, state_free);
    map_done(&c->failures, mem_free);
    mem_free(c);
}

void controller_enqueue(struct controller *c, const char *key)
{
    queue_add(c->queue, key);
}

void controller_enqueue_after(struct controller *c, const char *key, int64_t delay_ms)
{
    queue_add_after(c->queue, key, delay_ms);
}

void controller_enqueue_object(struct controller *c, const struct object *o)
{
    struct buf key CLEANUP_BUF;
    buf_init(&key, LIMIT_OBJECT_BYTES);
    buf_printf(&key, "%s/%s", o->namespace, o->name);
    if (!key.failed)
        queue_add(c->queue, buf_cstr(&key));
}

int controller_await(struct controller *c, const struct cache *cache)
{
    if (c->awaited_count == MAX_AWAITED)
        return -E_LIMIT;
    c->awaited[c->awaited_count++] = cache;
    return 0;
}

int controller_key(struct arena *a, const char *key, const char **ret_ns, const char **ret_name)
{
    struct str rest = str_of(key), ns = {0};
    if (!str_split(&rest, '/', &ns) || !rest.p || rest.n == 0)
        return -E_SYNTAX;
    char *ns_copy = arena_strndup(a, ns.p, ns.n), *name = arena_strndup(a, rest.p, rest.n);
    if (!ns_copy || !name)
        return -E_NOMEM;
    *ret_ns = ns_copy;
    *ret_name = name;
    return 0;
}

void controller_write_metric(const struct controller *c, enum queue_metric which, struct buf *out)
{
    queue_write_metric(c->queue, c->name, which, out);
}
