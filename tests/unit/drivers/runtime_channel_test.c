/* The link between the kubelet and the runtime, when its socket is full. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sys/socket.h>
#include <unistd.h>

#include "drivers/loop/epoll.h"
#include "link/runtime_channel.h"
#include "link/runtime_msg.h"

enum { MESSAGES = 200 };

static void on_message(void *ctx, struct imsg_in *m)
{
    uint32_t *received = ctx;
    if (m->type != RUNTIME_NOTHING)
        assert_int_equal(m->id, ++*received);
}

static void on_closed(void *ctx)
{
    (void)ctx;
    fail();
}

static void messages_with_and_without_descriptors_keep_their_order(void **state)
{
    struct runtime_channel channels[2];
    const struct buf body = {0};
    struct poll poll;
    struct loop *loop;
    uint32_t received = 0;
    int ends[2];
    (void)state;
    assert_int_equal(poll_epoll_open(&poll), 0);
    assert_int_equal(loop_new(poll, &loop), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, ends), 0);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(runtime_channel_init(&channels[i], loop, on_message, on_closed, &received),
                         0);
        assert_int_equal(runtime_channel_attach(&channels[i], ends[i]), 0);
    }
    assert_int_equal(setsockopt(ends[0], SOL_SOCKET, SO_SNDBUF, &(int){4096}, sizeof(int)), 0);
    for (uint32_t id = 1; id <= MESSAGES; id++)
        assert_int_equal(runtime_channel_send(&channels[0], RUNTIME_ANSWER, id, &body,
                                              &(int){STDERR_FILENO}, id % 20 != 0),
                         0);
    for (int turn = 0; turn < 10 * MESSAGES; turn++)
        assert_int_equal(loop_turn(loop, 0), 0);
    assert_int_equal(received, MESSAGES);
    for (int i = 0; i < 2; i++)
        runtime_channel_done(&channels[i]);
    loop_free(loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(messages_with_and_without_descriptors_keep_their_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
