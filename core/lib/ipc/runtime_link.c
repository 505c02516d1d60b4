/* See runtime_link.h. */
#include "lib/ipc/runtime_link.h"

#include "lib/base/log.h"
#include "lib/ipc/runtime_channel.h"
#include "lib/ipc/runtime_msg.h"
#include "lib/port/fd.h"

enum { ARENA_BYTES = 32 * 1024 * 1024 };

struct call {
    struct list link;
    uint32_t id;
    struct runtime_callbacks to;
};

struct runtime_link {
    struct loop *loop;
    struct runtime_channel channel;
    struct list calls, failed; /* failed: never sent, answered at the next turn */
    struct loop_task fail_task, connected_task;
    uint32_t last_id;
    const struct runtime_events *events;
    void *events_ctx;
    struct buf body;
    struct arena arena;
};

/* ---- answers ---- */

/* Calls the member `name` of *to, which is in scope with ctx and a, unless either is NULL. */
#define DELIVER(name, ...)                              \
    case RUNTIME_MSG_##name:                            \
        if (to && to->name)                             \
            to->name(ctx VALUES(a->name, __VA_ARGS__)); \
        break;

static void deliver_state(const struct runtime_state_fns *to, void *ctx, uint16_t type, const union runtime_arguments *a)
{
    switch (type) {
        RUNTIME_STATE_PARTS(DELIVER)
    }
}

static void deliver_event(const struct runtime_events *to, void *ctx, uint16_t type, const union runtime_arguments *a)
{
    switch (type) {
        RUNTIME_EVENTS(DELIVER)
    }
}

static void deliver(const struct runtime_callbacks *to, uint16_t type, const union runtime_arguments *a)
{
    void *ctx = to->ctx;
    switch (type) {
        RUNTIME_RESPONSES(DELIVER)
        RUNTIME_PARTS(DELIVER)
    default:
        deliver_state(to->state, ctx, type, a);
    }
}

/* The one that ends the call if it succeeds; RUNTIME_NOTHING if it has no response. */
static enum runtime_msg_type response_type(const struct runtime_callbacks *to)
{
#define X(name, ...) \
    if (to->name)    \
        return RUNTIME_MSG_##name;
    RUNTIME_RESPONSES(X)
#undef X
    return RUNTIME_NOTHING;
}

static void fail(const struct runtime_callbacks *to, int rc, const char *message)
{
    const struct runtime_result r = {rc, message};
    union runtime_arguments a;
    memset(&a, 0, sizeof a);
    a.done.result = &r; /* every response begins with it */
    deliver(to, response_type(to), &a);
}

static void fail_all(struct list *calls, int rc, const char *message)
{
    struct list taken;
    struct call *c;
    list_init(&taken); /* callbacks may make new calls */
    while ((c = LIST_FIRST(calls, struct call, link))) {
        list_remove(&c->link);
        list_push_back(&taken, &c->link);
    }
    while ((c = LIST_FIRST(&taken, struct call, link))) {
        list_remove(&c->link);
        fail(&c->to, rc, message);
        mem_free(c);
    }
}

static struct call *find(struct runtime_link *l, uint32_t id)
{
    struct call *c;
    LIST_EACH(c, &l->calls, link)
        if (c->id == id)
            return c;
    return NULL;
}

static void op_session_close(void *self, uint64_t session);

static void finish(struct runtime_link *l, const struct runtime_callbacks *to, struct imsg_in *m)
{
    union runtime_arguments a;
    const int rc = runtime_msg_decode(&l->arena, m, &a);
    if (rc == 0 && m->type == response_type(to)) {
        deliver(to, m->type, &a);
    } else if (rc == 0 && a.done.result->rc < 0) {
        fail(to, a.done.result->rc, a.done.result->message);
    } else if (rc == -E_LIMIT && m->type == RUNTIME_MSG_streams_done) {
        if (a.streams_done.streams->session)
            op_session_close(l, a.streams_done.streams->session);
        fail(to, rc, "the kubelet has too many open files");
    } else if (rc == -E_NOMEM) {
        fail(to, rc, "out of memory");
    } else {
        fail(to, -E_SYNTAX, "malformed response");
    }
}

static void message(void *ctx, struct imsg_in *m)
{
    struct runtime_link *l = ctx;
    struct call *c = m->id ? find(l, m->id) : NULL;
    union runtime_arguments a;
    if (m->type == RUNTIME_NOTHING || (m->id && !c))
        return;
    arena_clear(&l->arena);
    if (c && (m->type == RUNTIME_MSG_done || m->type == response_type(&c->to))) {
        list_remove(&c->link);
        finish(l, &c->to, m);
        mem_free(c);
        return;
    }
    const int rc = runtime_msg_decode(&l->arena, m, &a);
    if (rc < 0)
        log_warn("dropped a message from runtime: %s", err_text(rc));
    else if (c)
        deliver(&c->to, m->type, &a);
    else
        deliver_event(l->events, l->events_ctx, m->type, &a);
}

static void closed(void *ctx)
{
    struct runtime_link *l = ctx;
    fail_all(&l->calls, -E_UNAVAILABLE, "the connection to the runtime was lost");
}

static void run_failed(void *ctx)
{
    fail_all(&((struct runtime_link *)ctx)->failed, -E_UNAVAILABLE, "the runtime is not running");
}

/* ---- calls ---- */

static void send_call(struct runtime_link *l, enum runtime_msg_type type, const void *arguments,
                      const struct runtime_callbacks *to)
{
    struct packed_fds fds;
    struct call *c = NULL;
    runtime_msg_encode(type, arguments, &l->body, &fds);
    if (response_type(to) == RUNTIME_NOTHING) {
        int rc = runtime_channel_send(&l->channel, type, 0, &l->body, fds.at, fds.count);
        (void)rc; /* without a link there is no session either */
    } else if ((c = mem_zalloc(sizeof *c))) {
        c->id = ++l->last_id ? l->last_id : ++l->last_id;
        c->to = *to;
        int rc = runtime_channel_send(&l->channel, type, c->id, &l->body, fds.at, fds.count);
        list_push_back(rc < 0 ? &l->failed : &l->calls, &c->link);
        if (rc < 0)
            loop_defer(l->loop, &l->fail_task);
    } else {
        fail(to, -E_NOMEM, "out of memory");
    }
    while (fds.count)
        fd_close(fds.at[--fds.count]);
}

static void op_listen(void *self, const struct runtime_events *events, void *ctx)
{
    struct runtime_link *l = self;
    l->events = events;
    l->events_ctx = ctx;
    if (l->channel.link)
        loop_defer(l->loop, &l->connected_task);
}

#define OP(name, callbacks, ...)                                                              \
    static void op_##name(void *self PARAMETERS(__VA_ARGS__) PARAMETERS(callbacks))           \
    {                                                                                         \
        send_call(self, RUNTIME_MSG_##name, GATHER(runtime_##name##_arguments, __VA_ARGS__), \
                  GATHER(runtime_callbacks, callbacks));                                      \
    }
#define ENTRY(name, ...) .name = op_##name,

RUNTIME_CALLS(OP)

static const struct runtime_ops ops = {.listen = op_listen, RUNTIME_CALLS(ENTRY)};

/* ---- life ---- */

static void tell_connected(void *ctx)
{
    struct runtime_link *l = ctx;
    if (l->events && l->channel.link)
        l->events->connected(l->events_ctx);
}

int runtime_link_new(struct loop *loop, struct runtime_link **ret_link)
{
    struct runtime_link *l = mem_zalloc(sizeof *l);
    int rc = l ? runtime_channel_init(&l->channel, loop, message, closed, l) : -E_NOMEM;
    if (rc < 0) {
        mem_free(l);
        return rc;
    }
    l->loop = loop;
    list_init(&l->calls);
    list_init(&l->failed);
    loop_task_init(&l->fail_task, run_failed, l);
    loop_task_init(&l->connected_task, tell_connected, l);
    buf_init(&l->body, RUNTIME_BODY_MAX);
    arena_init(&l->arena, ARENA_BYTES);
    *ret_link = l;
    return 0;
}

static void drop_all(struct list *calls)
{
    struct call *c;
    while ((c = LIST_FIRST(calls, struct call, link))) {
        list_remove(&c->link);
        mem_free(c);
    }
}

void runtime_link_free(struct runtime_link *l)
{
    if (!l)
        return;
    l->events = NULL;
    runtime_channel_done(&l->channel);
    drop_all(&l->calls);
    drop_all(&l->failed);
    loop_task_cancel(&l->fail_task);
    loop_task_cancel(&l->connected_task);
    buf_done(&l->body);
    arena_done(&l->arena);
    mem_free(l);
}

int runtime_link_attach(struct runtime_link *l, int fd)
{
    int rc = runtime_channel_attach(&l->channel, fd);
    if (rc < 0)
        return rc;
    closed(l); /* what was asked over the old one */
    loop_defer(l->loop, &l->connected_task);
    return 0;
}

struct runtime runtime_link_runtime(struct runtime_link *l)
{
    return (struct runtime){&ops, l};
}
