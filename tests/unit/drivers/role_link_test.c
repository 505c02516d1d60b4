/* A link delivers messages of all sizes in order, and a burst in several turns of the loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "drivers/loop/epoll.h"
#include "lib/base/prng.h"
#include "lib/ipc/role_link.h"

enum { TAG = 1, MAX_BYTES = 60 * 1024 };

struct pair {
    struct loop *loop;
    struct role_link *from, *to;
    int from_fd;
    uint32_t sent, received;
    size_t sent_bytes, received_bytes;
    bool drained, closed;
};

static void on_message(void *ctx, struct imsg_in *m)
{
    struct pair *p = ctx;
    struct str bytes;
    assert_int_equal(m->id, p->received++);
    assert_true(imsg_get(m, TAG, &bytes));
    assert_true(bytes.p[0] == (char)m->id && bytes.p[bytes.n - 1] == (char)m->id);
    p->received_bytes += bytes.n;
}

static void on_closed(void *ctx, int rc)
{
    struct pair *p = ctx;
    assert_int_equal(rc, -E_CLOSED);
    assert_null(p->from);
    p->closed = true;
}

static void on_drained(void *ctx)
{
    struct pair *p = ctx;
    p->drained = true;
}

static int open_pair(void **state)
{
    static const struct role_link_handlers handlers = {on_message, on_closed, on_drained};
    static struct pair p;
    struct poll poll;
    int fds[2];
    p = (struct pair){0};
    *state = &p;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, fds) < 0)
        return -1;
    p.from_fd = fds[0];
    return poll_epoll_open(&poll) || loop_new(poll, &p.loop) ||
           role_link_new(p.loop, fds[0], &handlers, &p, &p.from) ||
           role_link_new(p.loop, fds[1], &handlers, &p, &p.to);
}

static int close_pair(void **state)
{
    struct pair *p = *state;
    role_link_free(p->from);
    role_link_free(p->to);
    loop_free(p->loop);
    return 0;
}

static void send_bytes(struct pair *p, size_t size)
{
    static char bytes[MAX_BYTES], buffer[LIMIT_IMSG_BYTES];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, 1, p->sent);
    imsg_put(&m, TAG, str_make(memset(bytes, (char)p->sent++, size), size));
    assert_int_equal(role_link_send(p->from, &m), 0);
    p->sent_bytes += size;
    p->drained &= !role_link_queued(p->from);
}

/* Returns the most messages that one turn delivered. */
static uint32_t deliver_all(struct pair *p)
{
    uint32_t most = 0;
    for (uint32_t turn = 0; p->received < p->sent; turn++) {
        const uint32_t before = p->received;
        assert_true(turn < p->sent);
        assert_int_equal(loop_turn(p->loop, 0), 0);
        most = p->received - before > most ? p->received - before : most;
    }
    assert_int_equal(p->received_bytes, p->sent_bytes);
    assert_int_equal(role_link_queued(p->from), 0);
    assert_true(p->drained);
    return most;
}

static void messages_keep_their_order_while_the_socket_fills(void **state)
{
    struct pair *p = *state;
    struct prng r;
    prng_init(&r, 1);
    for (int i = 0; i < 3000; i++) {
        send_bytes(p, 1 + prng_next(&r) % (prng_next(&r) % 8 ? 2000 : MAX_BYTES));
        if (prng_next(&r) % 40 == 0)
            assert_int_equal(loop_turn(p->loop, 0), 0);
    }
    deliver_all(p);
}

static void a_burst_is_delivered_in_several_turns(void **state)
{
    struct pair *p = *state;
    for (int i = 0; i < 192; i++)
        send_bytes(p, 450);
    assert_in_range(deliver_all(p), 1, 96);
}

/* Each in a system call of its own. Returns the most messages that one turn delivered. */
static uint32_t deliver_batches(struct pair *p, int count)
{
    char buffer[100];
    for (int i = 0; i < count; i++) {
        struct imsg_out m;
        const char byte = (char)p->sent;
        imsg_begin(&m, buffer, sizeof buffer, 1, p->sent++);
        imsg_put(&m, TAG, str_make(&byte, 1));
        assert_int_equal(imsg_send(p->from_fd, &m), 0);
        p->sent_bytes++;
    }
    p->drained = true;
    return deliver_all(p);
}

static void a_link_that_saves_reads_still_takes_a_backlog_together(void **state)
{
    struct pair *p = *state;
    deliver_batches(p, 1);
    assert_int_equal(deliver_batches(p, 2), 2);
    role_link_save_reads(p->to);
    deliver_batches(p, 1);
    assert_int_equal(deliver_batches(p, 2), 1);
    assert_true(deliver_batches(p, 40) > 20);
    assert_int_equal(deliver_batches(p, 2), 2);
}

static void the_last_messages_arrive_although_a_send_finds_the_peer_gone(void **state)
{
    struct pair *p = *state;
    struct imsg_out m;
    char buffer[100];
    for (int i = 0; i < 3; i++)
        send_bytes(p, MAX_BYTES / 6 * 4);
    assert_int_equal(role_link_queued(p->from), 0);
    role_link_free(p->from);
    p->from = NULL;
    imsg_begin(&m, buffer, sizeof buffer, 1, 0);
    assert_int_equal(role_link_send(p->to, &m), 0);
    assert_int_equal(loop_turn(p->loop, 0), 0);
    assert_true(p->closed);
    assert_int_equal(p->received, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(messages_keep_their_order_while_the_socket_fills, open_pair,
                                        close_pair),
        cmocka_unit_test_setup_teardown(a_link_that_saves_reads_still_takes_a_backlog_together,
                                        open_pair, close_pair),
        cmocka_unit_test_setup_teardown(a_burst_is_delivered_in_several_turns, open_pair,
                                        close_pair),
        cmocka_unit_test_setup_teardown(
            the_last_messages_arrive_although_a_send_finds_the_peer_gone, open_pair, close_pair),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
