/* See role_env.h. */
#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/role_env.h"

#include <stdarg.h>
#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/ipc/outbound_client.h"
#include "lib/port/fd.h"

static void take_link(struct role_env *env, struct imsg_in *m)
{
    uint64_t peer;
    int fd = imsg_take_fd(m);
    if (fd < 0)
        return;
    if (!imsg_get_u64(m, TAG_PEER, &peer) || peer >= ROLE__COUNT) {
        fd_close(fd);
        return;
    }
    fd_close(env->links[peer].fd);
    env->links[peer].fd = fd;
    loop_defer(env->loop, &env->deliver);
}

static void take_socket(struct role_env *env, struct imsg_in *m)
{
    uint64_t which;
    int fd = imsg_take_fd(m);
    if (fd < 0)
        return;
    if (!imsg_get_u64(m, TAG_SOCKET, &which) || which >= ROLE_SOCKET__COUNT || env->sockets[which] >= 0)
        fd_close(fd);
    else
        env->sockets[which] = fd;
}

static void deliver_links(void *ctx)
{
    struct role_env *env = ctx;
    for (int i = 0; i < ROLE__COUNT; i++) {
        struct role_env_link *l = &env->links[i];
        int fd = l->fd;
        if (fd < 0 || !l->fn)
            continue;
        l->fd = -1;
        l->fn(l->ctx, fd);
    }
}

static void stop(struct role_env *env)
{
    env->stopping = true;
    if (env->stop_fn)
        env->stop_fn(env->stop_ctx);
    else
        loop_stop(env->loop);
}

static void take_format(struct role_env *env, struct imsg_in *m)
{
    if (!imsg_get_u64(m, TAG_VALUE, &env->start.stored_format))
        return;
    if (env->sockets[ROLE_SOCKET_DISK_KEY] < 0)
        env->sockets[ROLE_SOCKET_DISK_KEY] = imsg_take_fd(m);
    if (env->key_hook.fn)
        env->key_hook.fn(env->key_hook.ctx);
    if (env->format_hook.fn)
        env->format_hook.fn(env->format_hook.ctx);
}

static void send_empty(struct role_env *env, enum start_msg_type type)
{
    unsigned char buffer[64];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, type, 0);
    role_env_send(env, &m);
}

static void handle(struct role_env *env, struct imsg_in *m)
{
    struct machine_net net;
    switch (m->type) {
    case MSG_LINK: take_link(env, m); break;
    case MSG_SOCKET: take_socket(env, m); break;
    case MSG_ADDRS:
        if (machine_net_get(m, &net) < 0)
            break;
        env->start.net = net;
        if (env->addrs_fn)
            env->addrs_fn(env->addrs_ctx);
        break;
    case MSG_FORMAT: take_format(env, m); break;
    case MSG_STOP: stop(env); break;
    case MSG_PING:
    case MSG_REPORT:
        if (m->type == MSG_PING)
            send_empty(env, MSG_PING);
        if (env->report_fn)
            env->report_fn(env->report_ctx, m);
        break;
    default:
        if (env->message_fn)
            env->message_fn(env->message_ctx, m);
        else
            log_warn("unknown message %u from the supervisor", m->type);
    }
    imsg_close_fds(m);
}

static void readable(void *ctx, unsigned events)
{
    struct role_env *env = ctx;
    struct imsg_in m;
    (void)events;
    for (int i = 0; i < 16; i++) {
        int rc = imsg_recv(env->control_fd, env->buffer, LIMIT_IMSG_BYTES, &m);
        if (rc == -E_AGAIN)
            return;
        if (rc < 0) { /* nobody is left to restart anything: not even this role */
            loop_fd_remove(env->loop, &env->control);
            stop(env);
            return;
        }
        handle(env, &m);
    }
}

static int wait_for_start(struct role_env *env, struct err *err)
{
    for (;;) {
        struct imsg_in m;
        if (fd_wait_readable(env->control_fd, 30000) < 0)
            return err_set(err, E_TIMEOUT, "timed out waiting for the supervisor");
        int rc = imsg_recv(env->control_fd, env->buffer, LIMIT_IMSG_BYTES, &m);
        if (rc == -E_AGAIN)
            continue;
        if (rc < 0)
            return err_set(err, -rc, "control socket: %s", err_text(rc));
        if (m.type == MSG_START)
            return start_msg_get(&m, &env->start) < 0 ? err_set(err, E_SYNTAX, "malformed start message") : 0;
        handle(env, &m);
    }
}

int role_env_open(struct role_env *env, enum role_id role, int control_fd, struct poll poller, struct net net,
                  struct err *err)
{
    int rc;
    *env = (struct role_env){.role = role, .control_fd = control_fd, .net = net};
    for (int i = 0; i < ROLE__COUNT; i++)
        env->links[i].fd = -1;
    for (int i = 0; i < ROLE_SOCKET__COUNT; i++)
        env->sockets[i] = -1;
    loop_task_init(&env->deliver, deliver_links, env);
    loop_fd_init(&env->control, readable, env);
    env->buffer = mem_alloc(LIMIT_IMSG_BYTES);
    if (!env->buffer)
        return err_set(err, E_NOMEM, "out of memory");
    if ((rc = loop_new(poller, &env->loop)) < 0)
        return err_set(err, -rc, "event loop: %s", err_text(rc));
    arena_init(&env->arena, 64 * START_SETTINGS);
    if ((rc = wait_for_start(env, err)) < 0)
        return rc;
    if ((rc = loop_fd_add(env->loop, &env->control, env->control_fd, POLL_IN)) < 0)
        return err_set(err, -rc, "control socket: %s", err_text(rc));
    return 0;
}

void role_env_close(struct role_env *env)
{
    outbound_client_free(env->outbound);
    for (int i = 0; i < ROLE__COUNT; i++)
        fd_close(env->links[i].fd);
    for (int i = 0; i < ROLE_SOCKET__COUNT; i++)
        fd_close(env->sockets[i]);
    if (env->loop) {
        loop_fd_remove(env->loop, &env->control);
        loop_task_cancel(&env->deliver);
        loop_free(env->loop);
    }
    arena_done(&env->arena);
    mem_free(env->buffer);
}

int role_env_loop(struct role_env *env, struct err *err)
{
    int rc = env->stopping ? 0 : loop_run(env->loop);
    return rc < 0 ? err_set(err, -rc, "event loop: %s", err_text(rc)) : 0;
}

int role_env_socket(struct role_env *env, enum role_socket which)
{
    ASSERT(which < ROLE_SOCKET__COUNT);
    int fd = env->sockets[which];
    env->sockets[which] = -1;
    return fd;
}

int role_env_url_client(struct role_env *env, struct url_client **ret_client, struct err *err)
{
    int rc = env->outbound ? 0 : outbound_client_of_role(env, &env->outbound, err);
    if (rc == 0)
        *ret_client = outbound_client_urls(env->outbound);
    return rc;
}

void role_env_on_link(struct role_env *env, enum role_id peer, void (*fn)(void *ctx, int fd), void *ctx)
{
    ASSERT(peer < ROLE__COUNT);
    env->links[peer].fn = fn;
    env->links[peer].ctx = ctx;
    loop_defer(env->loop, &env->deliver);
}

void role_env_on_addrs(struct role_env *env, void (*fn)(void *ctx), void *ctx)
{
    env->addrs_fn = fn;
    env->addrs_ctx = ctx;
}

void role_env_on_stop(struct role_env *env, void (*fn)(void *ctx), void *ctx)
{
    env->stop_fn = fn;
    env->stop_ctx = ctx;
}

void role_env_on_message(struct role_env *env, void (*fn)(void *ctx, struct imsg_in *m), void *ctx)
{
    env->message_fn = fn;
    env->message_ctx = ctx;
}

void role_env_send(struct role_env *env, const struct imsg_out *m)
{
    int rc = imsg_send(env->control_fd, m);
    if (rc < 0 && rc != -E_CLOSED)
        log_warn("message %d to the supervisor: %s", m->n ? m->p[2] : 0, err_text(rc));
}

void role_env_demand(struct role_env *env, enum role_id role, bool wanted)
{
    unsigned char buffer[64];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, MSG_DEMAND, 0);
    imsg_put_u64(&m, TAG_PEER, role);
    imsg_put_u64(&m, TAG_VALUE, wanted);
    role_env_send(env, &m);
}

void role_env_ready(struct role_env *env)
{
    send_empty(env, MSG_READY);
}

void role_env_status(struct role_env *env, const char *fmt, ...)
{
    unsigned char buffer[512];
    char text[256];
    struct imsg_out m;
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    imsg_begin(&m, buffer, sizeof buffer, MSG_STATUS, 0);
    imsg_put_cstr(&m, TAG_TEXT, text);
    role_env_send(env, &m);
}
