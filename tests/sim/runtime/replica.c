/* The call `replica` of the fake runtime. The simulator has the devices
 * (tests/sim/cluster/replicas.h); this file keeps the order of the calls. */
#include <limits.h>
#include <unistd.h>

#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "tests/sim/runtime/fake.h"

enum { SYNC_POLL_MS = 100, SECRET_BYTES = REPLICA_SECRET_DIGITS + 1 };

struct pending {
    struct list link;
    struct fake_runtime *runtime;
    struct loop_timer timer;
    struct replica_operation operation;
    char name[TABLE_TEXT], directory[TABLE_PATH], secret[SECRET_BYTES];
    char state[REPLICA_STATE_MAX_BYTES], key[REPLICA_KEY_BYTES];
    bool started;
    runtime_streams_fn *done;
    void *ctx;
};

struct sync {
    struct fake_runtime *runtime;
    struct loop_timer timer;
    char path[PATH_MAX];
    struct fake_response response;
};

static bool is_of_files(const struct pending *p)
{
    return p->operation.call.action == REPLICA_MOUNT || p->operation.call.action == REPLICA_UNMOUNT;
}

static void start_next(struct fake_runtime *r)
{
    struct pending *p, *earlier;
    LIST_EACH (p, &r->replica_calls, link) {
        bool waits = p->started;
        LIST_EACH (earlier, &r->replica_calls, link) {
            if (earlier == p)
                break;
            waits |= earlier->operation.call.port == p->operation.call.port &&
                     is_of_files(earlier) == is_of_files(p);
        }
        if (!waits) {
            p->started = true;
            loop_timer_set(r->loop, &p->timer, 0);
        }
    }
}

static void respond(const struct replica_operation *o, runtime_streams_fn *done, void *ctx)
{
    if (o->err.code)
        done(ctx, &(struct runtime_result){-o->err.code, o->err.text}, NULL);
    else
        fake_respond_fd(done, ctx, o->call.action <= REPLICA_INSPECT ? fake_file(o->out) : -1);
}

static void advance(void *ctx)
{
    struct pending *p = ctx;
    struct replica_operation *o = &p->operation;
    if (o->call.undelete && fake_undelete(p->directory, p->name, &o->err) == 0)
        o->call.undelete = false;
    o->delay_ms = 0;
    if (!o->err.code)
        fake_call(TABLE_REPLICA, (struct table_request){.replica = o});
    if (o->delay_ms) {
        loop_timer_set(p->runtime->loop, &p->timer, o->delay_ms);
        return;
    }
    list_remove(&p->link);
    respond(o, p->done, p->ctx);
    start_next(p->runtime);
    mem_free(p);
}

static struct str keep(char *to, size_t size, struct str from)
{
    ASSERT(from.n <= size);
    return str_make(from.n ? memcpy(to, from.p, from.n) : to, from.n);
}

static void replica(void *self, const struct replica_call *call, runtime_streams_fn *done,
                    void *ctx)
{
    struct fake_runtime *r = self;
    struct replica_operation status = {.call = *call, .out = STR("")};
    if (call->action == REPLICA_STATUS) {
        fake_call(TABLE_REPLICA, (struct table_request){.replica = &status});
        respond(&status, done, ctx);
        return;
    }
    struct pending *p = mem_zalloc(sizeof *p);
    ASSERT(p);
    *p = (struct pending){.runtime = r, .operation.call = *call, .done = done, .ctx = ctx};
    STR_MUST_COPY(p->name, sizeof p->name, str_of(call->name));
    STR_MUST_COPY(p->directory, sizeof p->directory, str_of(call->directory));
    STR_MUST_COPY(p->secret, sizeof p->secret, str_of(call->secret));
    p->operation.call.name = p->name;
    p->operation.call.directory = p->directory;
    p->operation.call.secret = p->secret;
    p->operation.call.state = keep(p->state, sizeof p->state, call->state);
    p->operation.call.key = keep(p->key, sizeof p->key, call->key);
    loop_timer_init(&p->timer, advance, p);
    list_push_back(&r->replica_calls, &p->link);
    start_next(r);
}

/* ---- the file systems ---- */

struct replica_files fake_replica_files(const char *path)
{
    struct replica_files files = {0};
    if (is_replicated_path(path))
        fake_call(TABLE_REPLICA_FILES, (struct table_request){.path = path, .files = &files});
    return files;
}

static bool try_response(const char *path, struct fake_response r)
{
    const int rc = fake_replica_files(path).rc;
    if (rc == -E_AGAIN)
        return false;
    if (r.done) {
        fake_respond(r.done, r.ctx, rc);
    } else if (rc == 0) {
        fake_respond_fd(r.streams, r.ctx, r.fd);
    } else {
        close(r.fd);
        r.streams(r.ctx, &(struct runtime_result){rc, err_text(rc)}, NULL);
    }
    return true;
}

static void poll_sync(void *ctx)
{
    struct sync *s = ctx;
    if (try_response(s->path, s->response))
        mem_free(s);
    else
        loop_timer_set(s->runtime->loop, &s->timer, SYNC_POLL_MS);
}

void fake_respond_synced(struct fake_runtime *r, const char *path, struct fake_response response)
{
    if (try_response(path, response))
        return;
    struct sync *s = mem_zalloc(sizeof *s);
    ASSERT(s);
    s->runtime = r;
    s->response = response;
    STR_MUST_COPY(s->path, sizeof s->path, str_of(path));
    loop_timer_init(&s->timer, poll_sync, s);
    loop_timer_set(r->loop, &s->timer, SYNC_POLL_MS);
}

void fake_replica_init(struct fake_runtime *r)
{
    list_init(&r->replica_calls);
    r->ops.replica = replica;
}
