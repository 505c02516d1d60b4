/* Resolving the name of a registry ends even if no name server responds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "loop/loop.h"
#include "pull/io.h"

struct world {
    int64_t now_ns;
    bool no_route;
};

static int64_t now_ns(void *ctx)
{
    return ((struct world *)ctx)->now_ns;
}

static int poll_set(void *ctx, int fd, unsigned events, void *tag)
{
    (void)ctx, (void)fd, (void)events, (void)tag;
    return 0;
}

/* No descriptor ever becomes ready, so a wait without a timeout would never end. */
static int poll_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    (void)ret_events, (void)max;
    assert_true(timeout_ms >= 0);
    ((struct world *)ctx)->now_ns += (int64_t)timeout_ms * 1000000;
    return 0;
}

static void poll_close(void *ctx)
{
    (void)ctx;
}

static int udp_open(void *ctx, const struct net_addr *at, int *ret_fd)
{
    (void)ctx, (void)at;
    *ret_fd = 3;
    return 0;
}

static ssize_t send_to(void *ctx, int fd, const void *p, size_t n, const struct net_addr *to)
{
    (void)fd, (void)p, (void)to;
    return ((struct world *)ctx)->no_route ? -E_UNAVAILABLE : (ssize_t)n;
}

static void udp_close(void *ctx, int fd)
{
    (void)ctx, (void)fd;
}

static int resolve_in(struct world *w)
{
    static const struct poll_ops poll_ops = {now_ns, now_ns, poll_set, poll_wait, poll_close};
    static const struct net_ops net_ops = {
        .udp_open = udp_open, .send_to = send_to, .close = udp_close};
    struct pull_io io = {.net = {&net_ops, w}, .resolver_count = 1};
    struct net_addr addrs[PULL_ADDRS];
    struct err err = {0};
    size_t count;
    assert_int_equal(net_addr_parse(STR("192.0.2.53"), false, &io.resolvers[0]), 0);
    assert_int_equal(loop_new((struct poll){&poll_ops, w}, &io.loop), 0);
    int rc = pull_resolve(&io, "registry.example", 443, addrs, &count, &err);
    loop_free(io.loop);
    return rc;
}

static void a_silent_name_server_times_out(void **state)
{
    struct world w = {0};
    (void)state;
    assert_int_equal(resolve_in(&w), -E_TIMEOUT);
    assert_true(w.now_ns < 5000000000LL);
}

static void an_unreachable_name_server_fails(void **state)
{
    struct world w = {.no_route = true};
    (void)state;
    assert_int_equal(resolve_in(&w), -E_UNAVAILABLE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_silent_name_server_times_out),
        cmocka_unit_test(an_unreachable_name_server_fails),
    };
    return cmocka_run_group_tests_name("resolve", tests, NULL, NULL);
}
