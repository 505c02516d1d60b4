/* The options of the kernel's TCP sockets, on loopback. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include "drivers/net/socket/socket.h"

static int option(int fd, int level, int name)
{
    int value = -1;
    socklen_t size = sizeof value;
    assert_int_equal(getsockopt(fd, level, name, &value, &size), 0);
    return value;
}

static int keepalive_s(int fd)
{
    assert_true(option(fd, SOL_SOCKET, SO_KEEPALIVE));
    return option(fd, IPPROTO_TCP, TCP_KEEPIDLE) +
           option(fd, IPPROTO_TCP, TCP_KEEPINTVL) * option(fd, IPPROTO_TCP, TCP_KEEPCNT);
}

static void both_ends_use_keepalive_and_a_client_may_pause(void **state)
{
    const struct net n = net_socket();
    struct net_addr at = {.family = 4, .ip = {127, 0, 0, 1}}, peer;
    int listener, client, accepted;
    (void)state;
    assert_int_equal(n.ops->listen(n.ctx, &at, 1, &listener), 0);
    assert_int_equal(n.ops->local_addr(n.ctx, listener, &at), 0);
    assert_int_equal(n.ops->connect(n.ctx, &at, &client), 0);
    struct pollfd ready = {.fd = listener, .events = POLLIN};
    assert_int_equal(poll(&ready, 1, -1), 1);
    assert_int_equal(n.ops->accept(n.ctx, listener, &accepted, &peer), 0);
    assert_int_equal(keepalive_s(client), 30);
    assert_int_equal(option(client, IPPROTO_TCP, TCP_USER_TIMEOUT), 30 * 1000);
    assert_int_equal(keepalive_s(accepted), 120);
    assert_int_equal(option(accepted, IPPROTO_TCP, TCP_USER_TIMEOUT), 0);
    n.ops->close(n.ctx, accepted);
    n.ops->close(n.ctx, client);
    n.ops->close(n.ctx, listener);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_ends_use_keepalive_and_a_client_may_pause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
