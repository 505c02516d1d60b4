/* See listener.h. */
#include "node/bgp/listener.h"

#include "lib/base/log.h"

enum { REBIND_MS = 5000, QUIET_MS = 60 * 1000 };

struct listen_socket {
    struct bgp_listener *listener;
    struct net_addr at;
    struct loop_fd socket;
    struct loop_timer ask;
    int64_t quiet_until_ms; /* strangers do not fill the log */
    bool complained;
};

struct bgp_listener {
    struct role_env *env;
    struct bgp_session *const *sessions;
    size_t count;
    struct listen_socket listen_sockets[2]; /* IPv4, IPv6 */
};

static int hand_over(struct bgp_listener *l, int fd, const struct net_addr *from, struct err *err)
{
    for (size_t i = 0; i < l->count; i++) {
        struct socket_guard guard;
        const struct net_addr router = bgp_session_router(l->sessions[i], &guard);
        if (!net_addr_same_ip(&router, from))
            continue;
        const int rc = sockets_admit(fd, from, &guard, err);
        if (rc == 0)
            bgp_session_accept(l->sessions[i], fd);
        return rc;
    }
    return err_set(err, E_PERM, "the address is not in bgp.peers");
}

static void on_connection(void *ctx, unsigned events)
{
    struct listen_socket *d = ctx;
    const struct role_env *env = d->listener->env;
    struct net_addr from;
    struct err why = {0};
    char text[NET_ADDR_TEXT];
    int fd;
    (void)events;
    if (env->net.ops->accept(env->net.ctx, d->socket.fd, &fd, &from) < 0 ||
        hand_over(d->listener, fd, &from, &why) == 0)
        return;
    env->net.ops->close(env->net.ctx, fd);
    if (loop_now_ms(env->loop) < d->quiet_until_ms)
        return;
    d->quiet_until_ms = loop_now_ms(env->loop) + QUIET_MS;
    log_warn("rejected a connection from %s: %s", net_addr_format(&from, false, text), why.text);
}

static int open_socket(struct listen_socket *d, int fd, struct err *err)
{
    const struct bgp_listener *l = d->listener;
    const struct net *net = &l->env->net;
    struct net_addr from;
    int early, rc = 0;
    for (size_t i = 0; i < l->count && rc == 0; i++) {
        struct socket_guard guard;
        const struct net_addr router = bgp_session_router(l->sessions[i], &guard);
        if (router.family == d->at.family)
            rc = sockets_expect(fd, &router, &guard, err);
    }
    while (rc == 0 && net->ops->accept(net->ctx, fd, &early, &from) == 0)
        net->ops->close(net->ctx, early);
    if (rc == 0 && (rc = loop_fd_add(l->env->loop, &d->socket, fd, POLL_IN)) < 0)
        err_set(err, -rc, "%s", err_text(rc));
    if (rc < 0)
        net->ops->close(net->ctx, fd);
    return rc;
}

static void bound(void *ctx, struct imsg_in *m)
{
    struct bgp_listener *l = ctx;
    struct net_addr at;
    struct err err = {0};
    struct str bytes, why;
    if (m->type != MSG_LISTEN || !imsg_get(m, TAG_LISTEN, &bytes) ||
        !start_msg_get_addr(bytes, &at))
        return;
    struct listen_socket *d = &l->listen_sockets[at.family == 6];
    const int fd = imsg_take_fd(m);
    if (fd >= 0 && open_socket(d, fd, &err) == 0)
        return;
    if (!imsg_get(m, TAG_TEXT, &why))
        why = str_of(err.text);
    if (!d->complained)
        log_warn("BGP peers cannot connect to port %u: " STR_FMT "; see bgp.port", at.port,
                 STR_ARG(why));
    d->complained = true;
    loop_timer_set(l->env->loop, &d->ask, REBIND_MS);
}

static void ask(void *ctx)
{
    struct listen_socket *d = ctx;
    unsigned char buffer[128];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, MSG_LISTEN, 0);
    start_msg_put_addr(&m, TAG_LISTEN, &d->at);
    role_env_send(d->listener->env, &m);
}

int bgp_listener_new(struct role_env *env, struct bgp_session *const *sessions, size_t count,
                     struct bgp_listener **ret_listener)
{
    const uint16_t port = (uint16_t)json_path_i64(env->settings, "bgp.port", 0);
    struct socket_guard guard;
    struct bgp_listener *l = mem_alloc(sizeof *l);
    if (!l)
        return -E_NOMEM;
    *l = (struct bgp_listener){.env = env, .sessions = sessions, .count = count};
    for (int i = 0; i < 2; i++) {
        struct listen_socket *d = &l->listen_sockets[i];
        *d = (struct listen_socket){.listener = l, .at = {.family = i ? 6 : 4, .port = port}};
        loop_fd_init(&d->socket, on_connection, d);
        loop_timer_init(&d->ask, ask, d);
    }
    for (size_t i = 0; port && i < count; i++)
        loop_timer_set(env->loop,
                       &l->listen_sockets[bgp_session_router(sessions[i], &guard).family == 6].ask,
                       0);
    role_env_on_message(env, bound, l);
    *ret_listener = l;
    return 0;
}

void bgp_listener_free(struct bgp_listener *l)
{
    if (!l)
        return;
    role_env_on_message(l->env, NULL, NULL);
    for (struct listen_socket *d = l->listen_sockets; d < l->listen_sockets + 2; d++) {
        const int fd = d->socket.fd;
        loop_timer_cancel(l->env->loop, &d->ask);
        loop_fd_remove(l->env->loop, &d->socket);
        if (fd >= 0)
            l->env->net.ops->close(l->env->net.ctx, fd);
    }
    mem_free(l);
}
