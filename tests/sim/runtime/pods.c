/* Pods and containers of the fake runtime; see fake.h. */
#include <limits.h>
#include <signal.h>

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "lib/port/probe_image.h"
#include "tests/sim/runtime/fake.h"

enum { CRASH_POLL_MS = 1000, HUNG_POLL_MS = 100, PROBE_MS = 100, DEFAULT_STOP_MS = 200 };

#define EACH_CONTAINER(c) \
    for (struct fake_container *c = table()->containers, *end = c + TABLE_CONTAINERS; c < end; c++)

static struct pod_table *table(void)
{
    return fake_call(TABLE_GET, (struct table_request){0});
}

struct fake_pod *fake_pod_find(const char *uid)
{
    struct fake_pod *pods = table()->pods;
    for (int i = 0; i < TABLE_PODS; i++)
        if (cstr_eq(pods[i].uid, uid))
            return &pods[i];
    return NULL;
}

static struct fake_container *find(const char *id)
{
    EACH_CONTAINER (c)
        if (cstr_eq(c->id, id))
            return c;
    return NULL;
}

static void send_signal(struct fake_container *c, int signal)
{
    fake_call(TABLE_SIGNAL, (struct table_request){.container = c, .signal = signal});
}

static void report_exits(void *ctx)
{
    struct fake_runtime *r = ctx;
    const int64_t now_ns = table()->now_ns;
    int64_t next_ms = INT64_MAX;
    EACH_CONTAINER (c) {
        if (c->unreported)
            r->events->container_exited(r->events_ctx, c->pod->uid, c->id, &c->exit);
        c->unreported = false;
        if (c->state == RUNTIME_RUNNING && (c->exit_ns - now_ns) / 1000000 < next_ms)
            next_ms = (c->exit_ns - now_ns) / 1000000 + 1;
    }
    if (next_ms <= 0) /* it hangs */
        next_ms = HUNG_POLL_MS;
    if (next_ms != INT64_MAX)
        loop_timer_set(r->loop, &r->exits, next_ms < CRASH_POLL_MS ? next_ms : CRASH_POLL_MS);
}

static void set_listener(void *self, const struct runtime_events *events, void *ctx)
{
    struct fake_runtime *r = self;
    r->events = events;
    r->events_ctx = ctx;
    report_exits(r); /* there is no link yet, so earlier exits show only in `state` */
}

static void state(void *self, const struct runtime_state_fns *fns, runtime_done_fn *done, void *ctx)
{
    struct fake_runtime *r = self;
    const struct fake_pod *pods = table()->pods;
    report_exits(r);
    for (const struct fake_pod *p = pods; p < pods + TABLE_PODS; p++) {
        if (!p->uid[0])
            continue;
        fns->pod(ctx, p->uid, p->namespace, p->name, p->addrs, p->addr_count, p->alive);
        EACH_CONTAINER (c)
            if (c->pod == p)
                fns->container(ctx, p->uid, c->id, c->name, c->attempt, c->image, c->state,
                               c->state == RUNTIME_CREATED ? NULL : &c->exit);
    }
    r->events->host_checked(r->events_ctx, "");
    fake_respond(done, ctx, 0);
}

static void pod_create(void *self, const struct runtime_pod *from, runtime_done_fn *done, void *ctx)
{
    struct fake_pod *p = fake_pod_find(from->uid) ?: fake_pod_find("");
    ASSERT(p);
    if (p->alive || fake_disk_is_full(self)) {
        fake_respond(done, ctx, p->alive ? -E_EXISTS : -E_NO_SPACE);
        return;
    }
    EACH_CONTAINER (c)
        c->exit.earlier_sandbox |= c->pod == p;
    STR_MUST_COPY(p->uid, sizeof p->uid, str_of(from->uid));
    STR_MUST_COPY(p->namespace, sizeof p->namespace, str_of(from->namespace));
    STR_MUST_COPY(p->name, sizeof p->name, str_of(from->name));
    memcpy(p->addrs, from->addrs, sizeof p->addrs);
    p->addr_count = from->addr_count;
    p->alive = true;
    fake_respond(done, ctx, 0);
}

/* -E_BUSY: a process cannot exit yet. */
static int kill_pod(struct fake_pod *p)
{
    int rc = 0;
    p->alive = false;
    EACH_CONTAINER (c)
        if (c->pod == p) {
            send_signal(c, SIGKILL);
            c->unreported = false;
            rc = c->hung ? -E_BUSY : rc;
        }
    return rc;
}

static void pod_stop(void *self, const char *uid, runtime_done_fn *done, void *ctx)
{
    struct fake_pod *p = fake_pod_find(uid);
    const int rc = p ? kill_pod(p) : 0;
    (void)self;
    if (p && rc == 0)
        p->addr_count = 0;
    fake_respond(done, ctx, rc);
}

static void pod_remove(void *self, const char *uid, runtime_done_fn *done, void *ctx)
{
    struct fake_pod *p = fake_pod_find(uid);
    char path[PATH_MAX];
    const int rc = p ? kill_pod(p) : 0;
    (void)self;
    if (p && rc == 0) {
        EACH_CONTAINER (c)
            if (c->pod == p)
                *c = (struct fake_container){0};
        *p = (struct fake_pod){0};
        STR_MUST_FORMAT(path, sizeof path, POD_FILES "/%s", uid);
        fake_call(TABLE_REMOVE_TREE, (struct table_request){.path = path});
    }
    fake_respond(done, ctx, rc);
}

static void pod_file(void *self, const char *uid, const char *name, struct str content,
                     runtime_done_fn *done, void *ctx)
{
    (void)self, (void)name, (void)content;
    fake_respond(done, ctx, fake_pod_find(uid) ? 0 : -E_NOT_FOUND);
}

static int64_t argument(const struct json *args, const char *name, int64_t otherwise)
{
    for (const struct json *arg = json_first(args); arg; arg = arg->next) {
        struct str rest = json_str(arg), key;
        int64_t value;
        if (str_split(&rest, '=', &key) && str_is(key, name) && str_to_i64(rest, &value) == 0)
            return value;
    }
    return otherwise;
}

static void read_spec(struct fake_container *c, struct str text)
{
    struct arena a CLEANUP_ARENA;
    struct json *spec;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const int rc = json_parse(&a, text, NULL, &spec, NULL);
    ASSERT(rc == 0);
    const struct json *args = json_path(spec, "process.args");
    const bool is_probe = str_is(json_str(json_first(args)), "/" PROBE_PROGRAM);
    c->program = (struct fake_program){.ready_ms = argument(args, "ready", 0),
                                       .exit_ms = argument(args, "exit", is_probe ? PROBE_MS : 0),
                                       .stop_ms = argument(args, "stop", DEFAULT_STOP_MS),
                                       .failure = is_probe ? table()->probe_failure : NULL};
    c->pod->volume[0] = '\0';
    for (const struct json *m = json_first(json_get(spec, "mounts")); m; m = m->next) {
        struct str rest = json_path_str(m, "source"), kind;
        if (!str_split(&rest, ':', &kind) || !str_is(kind, "existing"))
            continue;
        memcpy(c->pod->other_volume, c->pod->volume, sizeof c->pod->volume);
        STR_MUST_COPY(c->pod->volume, sizeof c->pod->volume, rest);
    }
}

static void container_create(void *self, const struct runtime_container *from,
                             runtime_done_fn *done, void *ctx)
{
    struct fake_pod *p = fake_pod_find(from->pod_uid);
    struct fake_container *c = find("");
    const int rc = !p || !p->alive           ? -E_NOT_FOUND
                   : find(from->id)          ? -E_EXISTS
                   : fake_disk_is_full(self) ? -E_NO_SPACE
                                             : 0;
    ASSERT(c);
    if (rc == 0) {
        *c = (struct fake_container){.pod = p, .attempt = from->attempt, .state = RUNTIME_CREATED};
        STR_MUST_COPY(c->id, sizeof c->id, str_of(from->id));
        STR_MUST_COPY(c->name, sizeof c->name, str_of(from->name));
        STR_MUST_COPY(c->image, sizeof c->image, str_of(from->image_id));
        read_spec(c, from->oci_spec_json);
    }
    fake_respond(done, ctx, rc);
}

static void container_start(void *self, const char *id, runtime_done_fn *done, void *ctx)
{
    struct fake_container *c = find(id);
    const int rc = !c || !c->pod->alive          ? -E_NOT_FOUND
                   : c->state != RUNTIME_CREATED ? -E_CONFLICT
                                                 : 0;
    if (rc == 0)
        fake_call(TABLE_START, (struct table_request){.container = c});
    fake_respond(done, ctx, rc);
    report_exits(self);
}

static void container_kill(void *self, const char *id, int signal, uint8_t stop_reason,
                           runtime_done_fn *done, void *ctx)
{
    struct fake_runtime *r = self;
    struct fake_pod *p = fake_pod_find(id);
    struct fake_container *c = find(id);
    fake_respond(done, ctx, p || !signal || (c && c->state == RUNTIME_RUNNING) ? 0 : -E_NOT_FOUND);
    if (p && p->alive) {
        kill_pod(p);
        r->events->pod_died(r->events_ctx, id);
    }
    if (c && stop_reason)
        c->exit.stop_reason = stop_reason;
    if (c && signal)
        send_signal(c, signal);
    report_exits(r);
}

static void container_remove(void *self, const char *id, runtime_done_fn *done, void *ctx)
{
    struct fake_container *c = find(id);
    (void)self;
    if (c) {
        send_signal(c, SIGKILL);
        *c = (struct fake_container){0};
    }
    fake_respond(done, ctx, 0);
}

static void container_update(void *self, const char *id, struct str resources,
                             runtime_done_fn *done, void *ctx)
{
    (void)self, (void)id, (void)resources;
    fake_respond(done, ctx, 0);
}

static void exec(void *self, const struct runtime_exec *e, runtime_streams_fn *done, void *ctx)
{
    struct fake_runtime *r = self;
    const struct fake_container *c = find(e->container_id);
    if (!c || c->state != RUNTIME_RUNNING) {
        done(ctx, &(struct runtime_result){-E_NOT_FOUND, "the container is not running"}, NULL);
        return;
    }
    done(ctx, &(struct runtime_result){0, ""},
         &(struct runtime_streams){.session = ++r->sessions, .in = -1, .out = -1, .error = -1});
    r->events->exec_exited(r->events_ctx, r->sessions,
                           &(struct runtime_exit){.code = table()->now_ns < c->ready_ns});
}

static void session_close(void *self, uint64_t session)
{
    (void)self, (void)session;
}

/* The pod's UID, which is what the probe pod must report. */
static void termination_open(void *self, const char *id, runtime_streams_fn *done, void *ctx)
{
    const struct fake_container *c = find(id);
    const char *message = !c ? NULL : c->exit.code == 0 ? c->pod->uid : c->program.failure;
    (void)self;
    fake_respond_fd(done, ctx, fake_file(str_of(message ?: "")));
}

void fake_pods_init(struct fake_runtime *r)
{
    loop_timer_init(&r->exits, report_exits, r);
    r->ops.listen = set_listener;
    r->ops.state = state;
    r->ops.pod_create = pod_create;
    r->ops.pod_stop = pod_stop;
    r->ops.pod_remove = pod_remove;
    r->ops.pod_file = pod_file;
    r->ops.container_create = container_create;
    r->ops.container_start = container_start;
    r->ops.container_kill = container_kill;
    r->ops.container_remove = container_remove;
    r->ops.container_update = container_update;
    r->ops.exec = exec;
    r->ops.session_close = session_close;
    r->ops.termination_open = termination_open;
}
