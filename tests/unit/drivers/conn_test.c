/* A connection on loopback after a write for which there was no memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "drivers/net/socket/socket.h"
#include "lib/base/mem.h"
#include "lib/net/conn.h"
#include "steady_poll.h"

enum { PATIENCE_MS = 1000 };

static struct {
    struct loop *loop;
    struct loop_timer patience;
    struct conn *conn;
    int listener, close_rc;
} w;

static void stop(void *ctx)
{
    (void)ctx;
    loop_stop(w.loop);
}

static void on_closed(void *ctx, int rc, const char *message)
{
    (void)message;
    w.close_rc = rc;
    stop(ctx);
}

/* Until the connection closes, or PATIENCE_MS have passed. */
static void run(void)
{
    loop_timer_set(w.loop, &w.patience, PATIENCE_MS);
    assert_int_equal(loop_run(w.loop), 0);
}

static void lose_a_write(void)
{
    mem_fail_nth(1);
    assert_int_equal(conn_write(w.conn, STR("lost")), -E_TOO_LARGE);
}

static void expect_closed_with_only(const char *sent)
{
    const struct net net = net_socket();
    struct net_addr from;
    char received[64] = "";
    int fd;
    run();
    assert_int_equal(w.close_rc, -E_TOO_LARGE);
    assert_int_equal(conn_write(w.conn, STR("after")), -E_CLOSED);
    assert_int_equal(net.ops->accept(NULL, w.listener, &fd, &from), 0);
    assert_int_equal(net.ops->read(NULL, fd, received, sizeof received - 1), strlen(sent));
    assert_string_equal(received, sent);
    net.ops->close(NULL, fd);
}

static void an_open_connection_closes(void **state)
{
    (void)state;
    assert_int_equal(conn_write(w.conn, STR("before")), 0);
    run();
    assert_true(conn_is_open(w.conn));
    lose_a_write();
    assert_int_equal(conn_write(w.conn, STR("after")), -E_CLOSED);
    conn_deadline(w.conn, 0);
    expect_closed_with_only("before");
}

static void an_opening_connection_closes(void **state)
{
    (void)state;
    assert_false(conn_is_open(w.conn));
    lose_a_write();
    expect_closed_with_only("");
}

static int setup(void **state)
{
    static const struct conn_handlers handlers = {.closed = on_closed};
    const struct net net = net_socket();
    struct net_addr addr;
    struct poll poll;
    (void)state;
    memset(&w, 0, sizeof w);
    assert_int_equal(steady_poll_open(&poll), 0);
    assert_int_equal(loop_new(poll, &w.loop), 0);
    loop_timer_init(&w.patience, stop, NULL);
    assert_int_equal(net_addr_parse(STR("127.0.0.1:0"), true, &addr), 0);
    assert_int_equal(net.ops->listen(NULL, &addr, 1, &w.listener), 0);
    assert_int_equal(net.ops->local_addr(NULL, w.listener, &addr), 0);
    const struct conn_options o = {.loop = w.loop, .net = net, .handlers = &handlers};
    return conn_connect(&o, &addr, &w.conn);
}

static int teardown(void **state)
{
    (void)state;
    conn_free(w.conn);
    net_socket().ops->close(NULL, w.listener);
    loop_timer_cancel(w.loop, &w.patience);
    loop_free(w.loop);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_open_connection_closes, setup, teardown),
        cmocka_unit_test_setup_teardown(an_opening_connection_closes, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
