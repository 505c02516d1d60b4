/* The role `ingress` among made-up sockets, under a clock that the test moves. Sockets 0 and 1 are
 * clients, the others backends. For one file of a program. */
#ifndef TESTS_LIB_INGRESS_WORLD_H
#define TESTS_LIB_INGRESS_WORLD_H

#include <stdlib.h>

#include "lib/base/str_buffer.h"
#include "lib/port/machine_report.h"
#include "node/ingress/ingress_int.h"

#define SITES   "\"sites\":[{\"port\":80}],"
#define BACKEND "\"backends\":[{\"service\":\"s\"}]"
#ifndef SOCKETS
#define SOCKETS 8
#endif
enum { TURNS = 4 };

static const char routes[] =
    "{\"ports\":[{\"port\":80,\"trusted\":[\"10.0.0.0/8\"]}],\"routes\":["
    "{" SITES BACKEND ",\"cookie\":{\"name\":\"c\"}},"
    "{" SITES BACKEND ",\"pathType\":3,\"path\":\"^/r(.*)\",\"target\":\"/$1?$1\",\"bodyBytes\":9},"
    "{" SITES BACKEND ",\"path\":\"/a\",\"users\":{\"u\":\"$apr1$s$h\"}},"
    "{" SITES "\"path\":\"/2\",\"backends\":[{\"service\":\"s\",\"http2\":true}]},"
    "{" SITES BACKEND ",\"path\":\"/i\",\"cors\":{\"origins\":[\"h*p\"],\"headers\":\"*\"},"
    "\"inquiry\":{\"service\":\"s\",\"host\":\"h\",\"method\":\"GET\",\"target\":\"/?$host\","
    "\"headers\":[\"u\"],\"signIn\":\"$request_uri\"}},"
    "{\"sites\":[{\"layer\":2,\"port\":80}]," BACKEND "}]}";

static struct world {
    int64_t now_ns;
    void (*written)(int fd, struct str bytes); /* may be NULL */
    char notes[REPORT_POOLS_BYTES];
    struct socket {
        bool open, ended, full;
        unsigned events;
        void *tag;
        struct str input;
        size_t unacknowledged;
    } sockets[SOCKETS];
} world;

static int64_t now_ns(void *ctx)
{
    return ((struct world *)ctx)->now_ns;
}

static struct socket *socket_of(void *ctx, int fd)
{
    struct socket *s = &((struct world *)ctx)->sockets[fd];
    if (!s->open)
        abort();
    return s;
}

static int poll_set(void *ctx, int fd, unsigned events, void *tag)
{
    socket_of(ctx, fd)->events = events;
    socket_of(ctx, fd)->tag = tag;
    return 0;
}

static int poll_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    int n = 0;
    (void)ctx, (void)timeout_ms;
    for (const struct socket *s = world.sockets; s < world.sockets + SOCKETS && n < max; s++) {
        unsigned ready =
            s->events & ((s->input.n || s->ended ? POLL_IN : 0) | (s->full ? 0 : POLL_OUT));
        if (ready)
            ret_events[n++] = (struct poll_event){s->tag, ready};
    }
    return n;
}

static void poll_close(void *ctx)
{
    for (int fd = 0; fd < SOCKETS; fd++)
        if (((struct world *)ctx)->sockets[fd].open)
            abort();
}

static int net_connect(void *ctx, const struct net_addr *to, int *ret_fd)
{
    (void)ctx, (void)to;
    for (int fd = 2; fd < SOCKETS; fd++)
        if (!world.sockets[fd].open) {
            world.sockets[ *ret_fd = fd].open = true;
            return 0;
        }
    return -E_LIMIT;
}

static int net_state(void *ctx, int fd)
{
    return socket_of(ctx, fd)->ended ? -E_CLOSED : 0;
}

static ssize_t net_read(void *ctx, int fd, void *p, size_t n)
{
    struct socket *s = socket_of(ctx, fd);
    if (!s->input.n)
        return s->ended ? 0 : -E_AGAIN;
    n = n < s->input.n ? n : s->input.n;
    memcpy(p, s->input.p, n);
    s->input = str_make(s->input.p + n, s->input.n - n);
    return (ssize_t)n;
}

static ssize_t net_write(void *ctx, int fd, const void *p, size_t n)
{
    if (net_state(ctx, fd) || socket_of(ctx, fd)->full)
        return net_state(ctx, fd) ? -E_CLOSED : -E_AGAIN;
    if (world.written)
        world.written(fd, str_make(p, n));
    return (ssize_t)n;
}

static size_t net_unacknowledged(void *ctx, int fd)
{
    return socket_of(ctx, fd)->unacknowledged;
}

static void net_close(void *ctx, int fd)
{
    *socket_of(ctx, fd) = (struct socket){0};
}

static bool configure(struct ingress *g)
{
    struct route_set *s;
    return route_set_new(STR("set"), str_of(routes), &s, NULL) == 0 &&
           route_table_put(&g->table, s) == 0 &&
           endpoints_put(
               g, STR("s"),
               STR("[{\"ports\":{\"\":1},\"addresses\":[[\"10.0.0.1\",\"10.0.0.2\"]]}]")) == 0;
}

static void step(struct ingress *g, char what, int fd, struct str bytes)
{
    static const char bulk[3 * BACKLOG_BYTES];
    struct socket *s = &world.sockets[fd];
    if (fd < 2 && !s->open) {
        s->open = true;
        detection_start(LIST_FIRST(&g->listeners, struct listener, link), fd,
                        &(struct net_addr){.family = 4, .ip = {10 + fd}});
    }
    s->input = what == 'b' ? str_make(bulk, sizeof bulk) : bytes.n ? bytes : s->input;
    s->ended |= what == 'e';
    s->full ^= what == 'f';
    if (what == 't')
        world.now_ns += 61LL * 1000000000;
    if (what == 'm')
        mem_fail_nth(bytes.n % 64);
    if (what == 'u')
        buffer_limit_enforce(g);
    if (what == 'r')
        configure(g);
    if (what == 'g' && endpoints_put(g, STR("s"), STR("")) < 0)
        abort();
    for (int i = 0; what != 'w' && i < TURNS; i++) /* 'w': together with the next step */
        if (loop_turn(g->loop, 0) < 0)
            abort();
}

static void keep_notes(void *ctx, struct str text)
{
    (void)ctx;
    str_shorten(world.notes, sizeof world.notes, text);
}

static void world_begin(struct ingress *g)
{
    static const struct poll_ops poll = {now_ns, now_ns, poll_set, poll_wait, poll_close};
    static const struct net_ops net = {.connect = net_connect,
                                       .connect_result = net_state,
                                       .read = net_read,
                                       .write = net_write,
                                       .shutdown_write = net_state,
                                       .close = net_close,
                                       .unacknowledged = net_unacknowledged};
    static struct role_env env = {.net = {&net, &world}, .sockets = {[ROLE_SOCKET_DIR] = -1}};
    world = (struct world){0};
    if (loop_new((struct poll){&poll, &world}, &env.loop) < 0)
        abort();
    ingress_init(g, &env);
    g->pool_notes.publish = keep_notes;
    g->asking = true; /* there is no supervisor */
    if (!configure(g))
        abort();
    listeners_settle(g);
}

static void world_end(struct ingress *g)
{
    mem_fail_nth(0);
    ingress_done(g);
    loop_free(g->loop);
}

#endif
