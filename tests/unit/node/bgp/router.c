/* See router.h. */
#include "tests/unit/node/bgp/router.h"

#include "lib/base/assert.h"

enum { WIRE_BYTES = 1 << 24, TURNS = 4 };

static struct router r;

static int64_t now_ns(void *ctx)
{
    (void)ctx;
    return r.now_ms * 1000000;
}

static int watch(void *ctx, int fd, unsigned events, void *tag)
{
    (void)ctx;
    r.wires[fd].events = events;
    r.wires[fd].tag = tag;
    return 0;
}

static int ready(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    int count = 0;
    (void)ctx, (void)timeout_ms;
    for (const struct wire *w = r.wires; w < r.wires + r.wire_count && count < max; w++) {
        const unsigned events = POLL_OUT | (w->ended || buf_len(&w->to_node) ? POLL_IN : 0);
        if (w->events & events)
            ret_events[count++] = (struct poll_event){w->tag, w->events & events};
    }
    return count;
}

static void all_closed(void *ctx)
{
    (void)ctx;
    for (int i = 0; i < r.wire_count; i++)
        ASSERT(!r.wires[i].open);
}

static ssize_t wire_read(void *ctx, int fd, void *p, size_t n)
{
    const struct str waiting = buf_str(&r.wires[fd].to_node);
    (void)ctx;
    if (!waiting.n)
        return r.wires[fd].ended ? 0 : -E_AGAIN;
    n = n < waiting.n ? n : waiting.n;
    memcpy(p, waiting.p, n);
    buf_consume(&r.wires[fd].to_node, n);
    return (ssize_t)n;
}

static ssize_t wire_write(void *ctx, int fd, const void *p, size_t n)
{
    (void)ctx;
    buf_append(&r.wires[fd].from_node, p, n);
    return r.wires[fd].ended ? -E_CLOSED : (ssize_t)n;
}

static int wire_address(void *ctx, int fd, struct net_addr *ret_addr)
{
    (void)ctx, (void)fd;
    *ret_addr = r.env.start.net.addrs[0];
    return 0;
}

static void wire_close(void *ctx, int fd)
{
    (void)ctx;
    ASSERT(r.wires[fd].open);
    r.wires[fd].open = false;
}

/* In the driver's place. */
int sockets_connect_guarded(const struct net_addr *to, const struct socket_guard *guard,
                            int *ret_fd, struct err *err)
{
    (void)to;
    if (guard)
        r.md5_key = guard->md5_key;
    if (r.wire_count == ROUTER_WIRES)
        return err_set(err, E_LIMIT, "no more wires");
    struct wire *w = &r.wires[r.wire_count];
    buf_init(&w->to_node, WIRE_BYTES);
    buf_init(&w->from_node, WIRE_BYTES);
    w->open = true;
    *ret_fd = r.wire_count++;
    return 0;
}

void router_connect(void)
{
    int fd = -1;
    if (sockets_connect_guarded(NULL, NULL, &fd, NULL) == 0)
        bgp_session_accept(r.session, fd);
    router_pass(0);
}

void router_pass(int64_t ms)
{
    r.now_ms += ms;
    for (int i = 0; i < TURNS; i++)
        ASSERT(loop_turn(r.env.loop, 0) >= 0);
}

struct router *router_open(bool passive)
{
    static const struct poll_ops poll = {now_ns, now_ns, watch, ready, all_closed};
    static const struct net_ops net = {
        .read = wire_read, .write = wire_write, .local_addr = wire_address, .close = wire_close};
    static struct bgp_route route = {.to = {{4, {192, 0, 2}, 0, 0}, 24}};
    struct json *settings;
    r = (struct router){
        .env = {.net = {&net, NULL},
                .start.net = {.addrs = {{4, {10, 0, 0, 5}, 0, 0}}, .addr_count = 1}}};
    arena_init(&r.env.arena, WIRE_BYTES);
    const char *text =
        arena_printf(&r.env.arena,
                     "{\"bgp\":{\"as\":65001,\"hold_time_seconds\":9,\"restart_time_seconds\":120},"
                     "\"peer\":{\"address\":\"10.0.0.1\",\"as\":%d,\"passive\":%s,"
                     "\"password\":\"\\ufeff secret\"}}",
                     ROUTER_AS, passive ? "true" : "false");
    ASSERT(json_parse(&r.env.arena, str_of(text), NULL, &settings, NULL) == 0);
    r.env.settings = settings;
    ASSERT(loop_new((struct poll){&poll, NULL}, &r.env.loop) == 0);
    ASSERT(map_set(&r.routes, STR("192.0.2.0/24"), &route, NULL) == 0);
    ASSERT(bgp_session_new(&r.env, json_get(settings, "peer"), &r.routes, &r.session) == 0);
    router_pass(1);
    return &r;
}

void router_close(void)
{
    bgp_session_free(r.session);
    loop_free(r.env.loop);
    map_done(&r.routes, NULL);
    arena_done(&r.env.arena);
    for (int i = 0; i < r.wire_count; i++) {
        buf_done(&r.wires[i].to_node);
        buf_done(&r.wires[i].from_node);
    }
}
