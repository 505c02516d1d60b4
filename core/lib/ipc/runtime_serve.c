/* See runtime_serve.h. */
#include "lib/ipc/runtime_serve.h"

#include "lib/base/log.h"
#include "lib/ipc/runtime_channel.h"
#include "lib/ipc/runtime_msg.h"
#include "lib/port/fd.h"

enum { ARENA_BYTES = 64 * 1024 * 1024 };

struct runtime_serve {
    struct loop *loop;
    struct runtime rt;
    struct runtime_channel channel;
    uint64_t generation; /* of the link */
    struct buf body;
    struct arena arena;
};

/* A call on its way. */
struct call {
    struct runtime_serve *s;
    uint64_t generation;
    uint32_t id;
};

/* ---- answers ---- */

static bool current(const struct call *c)
{
    return c->generation == c->s->generation;
}

static void send_message(struct runtime_serve *s, enum runtime_msg_type type, uint32_t id, const void *arguments)
{
    struct packed_fds fds;
    runtime_msg_encode(type, arguments, &s->body, &fds);
    int rc = runtime_channel_send(&s->channel, type, id, &s->body, fds.at, fds.count);
    if (rc < 0 && rc != -E_UNAVAILABLE && rc != -E_CLOSED)
        log_warn("response to node: %s", err_text(rc));
}

static void send_part(struct call *c, enum runtime_msg_type type, const void *arguments)
{
    if (current(c))
        send_message(c->s, type, c->id, arguments);
}

static void send_response(struct call *c, const struct runtime_result *r, enum runtime_msg_type type,
                          const void *arguments)
{
    if (r->rc)
        send_part(c, RUNTIME_MSG_done, &(struct runtime_done_arguments){r});
    else
        send_part(c, type, arguments);
    mem_free(c);
}

#define RESPONSE(name, ...)                                                                              \
    static void on_##name(void *ctx PARAMETERS(__VA_ARGS__))                                             \
    {                                                                                                    \
        send_response(ctx, result, RUNTIME_MSG_##name, GATHER(runtime_##name##_arguments, __VA_ARGS__)); \
    }
#define PART(name, ...)                                                                      \
    static void on_##name(void *ctx PARAMETERS(__VA_ARGS__))                                 \
    {                                                                                        \
        send_part(ctx, RUNTIME_MSG_##name, GATHER(runtime_##name##_arguments, __VA_ARGS__)); \
    }
#define EVENT(name, ...)                                                                           \
    static void on_##name(void *ctx PARAMETERS(__VA_ARGS__))                                       \
    {                                                                                              \
        send_message(ctx, RUNTIME_MSG_##name, 0, GATHER(runtime_##name##_arguments, __VA_ARGS__)); \
    }
#define ENTRY(name, ...) .name = on_##name,

RUNTIME_RESPONSES(RESPONSE)
RUNTIME_PARTS(PART)
RUNTIME_STATE_PARTS(PART)
RUNTIME_EVENTS(EVENT)

/* The descriptors are ours to close, and so is a session that nobody will hear of. */
static void streams_done(void *ctx, const struct runtime_result *r, const struct runtime_streams *streams)
{
    struct call *c = ctx;
    const struct runtime_streams s = streams ? *streams : (struct runtime_streams){0, -1, -1, -1};
    if (!current(c) && s.session)
        c->s->rt.ops->session_close(c->s->rt.self, s.session);
    on_streams_done(c, r, &s);
    fd_close(s.error);
    fd_close(s.out);
    fd_close(s.in);
}

static void on_connected(void *ctx)
{
    (void)ctx;
}

static const struct runtime_state_fns state_fns = {RUNTIME_STATE_PARTS(ENTRY)};
static const struct runtime_events events = {.connected = on_connected, RUNTIME_EVENTS(ENTRY)};

/* ---- calls ---- */

static bool has_response(uint16_t type)
{
#define IS_EMPTY(...)           (true __VA_OPT__(&& false))
#define X(name, callbacks, ...) [RUNTIME_MSG_##name] = IS_EMPTY(callbacks),
    static const bool one_way[] = {RUNTIME_CALLS(X)};
#undef X
    return !runtime_msg_is_call(type) || !one_way[type];
}

static bool is_implemented(const struct runtime_ops *ops, uint16_t type)
{
    switch (type) {
#define X(name, ...)         \
    case RUNTIME_MSG_##name: \
        return ops->name != NULL;
        RUNTIME_CALLS(X)
#undef X
    }
    return false;
}

/* c: NULL unless the call has a response. */
static int execute(struct runtime_serve *s, struct imsg_in *m, struct call *c)
{
    struct runtime_callbacks to = {.state = &state_fns, .ctx = c, RUNTIME_RESPONSES(ENTRY) RUNTIME_PARTS(ENTRY)};
    union runtime_arguments a;
    to.streams_done = streams_done;
    if (!is_implemented(s->rt.ops, m->type))
        return -E_UNSUPPORTED;
    arena_clear(&s->arena);
    int rc = runtime_msg_decode(&s->arena, m, &a);
    if (rc < 0)
        return rc;
    switch (m->type) {
#define X(name, callbacks, ...)                                                         \
    case RUNTIME_MSG_##name:                                                            \
        s->rt.ops->name(s->rt.self VALUES(a.name, __VA_ARGS__) VALUES(to, callbacks)); \
        break;
        RUNTIME_CALLS(X)
#undef X
    }
    return 0;
}

static void message(void *ctx, struct imsg_in *m)
{
    struct runtime_serve *s = ctx;
    struct call *c = NULL;
    if (m->type == RUNTIME_NOTHING)
        return;
    if (has_response(m->type)) {
        if (!(c = mem_zalloc(sizeof *c))) {
            log_warn("dropped a request from node: out of memory");
            return;
        }
        *c = (struct call){s, s->generation, m->id};
    }
    int rc = execute(s, m, c);
    if (rc < 0 && c)
        on_done(c, &(struct runtime_result){rc, rc == -E_UNSUPPORTED ? "unknown call" : "malformed call"});
    else if (rc < 0 && rc != -E_UNSUPPORTED)
        log_warn("dropped a request from node: %s", err_text(rc));
}

static void closed(void *ctx)
{
    struct runtime_serve *s = ctx;
    s->generation++;
    s->rt.ops->session_close(s->rt.self, RUNTIME_ALL_SESSIONS);
}

/* ---- life ---- */

int runtime_serve_new(struct loop *loop, struct runtime rt, struct runtime_serve **ret_serve)
{
    struct runtime_serve *s = mem_zalloc(sizeof *s);
    int rc = s ? runtime_channel_init(&s->channel, loop, message, closed, s) : -E_NOMEM;
    if (rc < 0) {
        mem_free(s);
        return rc;
    }
    s->loop = loop;
    s->rt = rt;
    buf_init(&s->body, RUNTIME_BODY_MAX);
    arena_init(&s->arena, ARENA_BYTES);
    rt.ops->listen(rt.self, &events, s);
    *ret_serve = s;
    return 0;
}

void runtime_serve_free(struct runtime_serve *s)
{
    if (!s)
        return;
    runtime_channel_done(&s->channel);
    buf_done(&s->body);
    arena_done(&s->arena);
    mem_free(s);
}

int runtime_serve_attach(struct runtime_serve *s, int fd)
{
    int rc = runtime_channel_attach(&s->channel, fd);
    if (rc == 0)
        closed(s);
    return rc;
}
