/* The link between the kubelet and the runtime, when its socket is full. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "drivers/loop/epoll.h"
#include "lib/ipc/runtime_channel.h"
#include "lib/ipc/runtime_msg.h"

enum { MESSAGES = 200 };

static unsigned descriptor_count(uint32_t id)
{
    return id % 20 ? 1 + id % 2 : 0;
}

/* An offset belongs to the open file, so a unique one identifies it. */
static off_t offset_of(uint32_t id, unsigned index)
{
    return (off_t)id * LIMIT_IMSG_FDS + index;
}

static void send_message(struct runtime_channel *channel, uint32_t id)
{
    const struct buf body = {0};
    const unsigned count = descriptor_count(id);
    int fds[LIMIT_IMSG_FDS] = {0};
    for (unsigned i = 0; i < count; i++) {
        fds[i] = memfd_create("sent", MFD_CLOEXEC);
        assert_int_equal(lseek(fds[i], offset_of(id, i), SEEK_SET), offset_of(id, i));
    }
    assert_int_equal(runtime_channel_send(channel, RUNTIME_MSG_done, id, &body, fds, count), 0);
    for (unsigned i = 0; i < count; i++)
        close(fds[i]);
}

static void on_message(void *ctx, struct imsg_in *m)
{
    uint32_t *received = ctx;
    if (m->type == RUNTIME_NOTHING)
        return;
    assert_int_equal(m->id, ++*received);
    assert_int_equal(m->fd_count, descriptor_count(m->id));
    for (unsigned i = 0; i < m->fd_count; i++)
        assert_int_equal(lseek(m->fds[i], 0, SEEK_CUR), offset_of(m->id, i));
}

static void on_closed(void *ctx)
{
    (void)ctx;
    fail();
}

static void messages_with_and_without_descriptors_keep_their_order(void **state)
{
    struct runtime_channel channels[2];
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
        send_message(&channels[0], id);
    assert_false(list_empty(&channels[0].waiting));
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
