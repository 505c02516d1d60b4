/* lib/port/fd.h, lib/port/message_socket.h and lib/port/device_node.h, on the kernel. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <sys/socket.h>

#include "lib/port/device_node.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/message_socket.h"

static int file_of(struct str content)
{
    int fd;
    assert_int_equal(file_memory("test", content, &fd, NULL), 0);
    return fd;
}

static void whole_files_are_read_up_to_the_limit(void **state)
{
    static const size_t sizes[] = {2, 16383, 16384, 16385, 32768};
    static char bytes[32768];
    (void)state;
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (char)(i % 251);
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        CLEANUP_ARENA struct arena a;
        CLEANUP_BUF struct buf out;
        struct str content = str_make(bytes, sizes[i]), got;
        const int fd = file_of(content);
        arena_init(&a, 1 << 20);
        buf_init(&out, content.n);
        assert_int_equal(fd_read_all(fd, content.n - 1, &a, &got, NULL), -E_TOO_LARGE);
        assert_int_equal(fd_read_all(fd, content.n, &a, &got, NULL), 0);
        assert_true(str_eq(got, content) && !got.p[got.n]);
        assert_int_equal(fd_read_to_buf(fd, &out, NULL), 0);
        assert_true(str_eq(buf_str(&out), content));
        assert_int_equal(fd_read_to_buf(fd, &out, NULL), -E_TOO_LARGE);
        fd_close(fd);
    }
}

static void reads_leave_a_shared_offset_alone(void **state)
{
    const int fd = file_of(STR("abcdef")), other = file_of(STR("abcdef"));
    char got[8];
    int copy;
    (void)state;
    assert_int_equal(fd_duplicate(fd, &copy), 0);
    assert_false(fd_files_differ(fd, copy));
    assert_true(fd_files_differ(fd, other));
    assert_int_equal(fd_size(fd), 6);
    assert_int_equal(fd_read_at(fd, 4, got, sizeof got), 2);
    assert_int_equal(fd_read(copy, got, 1), 1);
    assert_memory_equal(got, "af", 2);
    assert_int_equal(fd_seek_end(fd), 6);
    assert_int_equal(fd_read(copy, got, 1), 0);
    fd_close(fd);
    fd_close(copy);
    fd_close(other);
}

static void a_pipe_blocks_only_at_the_other_end(void **state)
{
    int ends[2];
    char byte;
    (void)state;
    assert_int_equal(fd_pipe(FD_READER_NONBLOCKING, ends), 0);
    assert_false(fcntl(ends[1], F_GETFL) & O_NONBLOCK);
    assert_int_equal(fd_size(ends[0]), -E_BAD_REQUEST);
    assert_int_equal(fd_read(ends[0], &byte, 1), -E_AGAIN);
    assert_int_equal(fd_wait_readable(ends[0], 0), -E_TIMEOUT);
    assert_int_equal(fd_wait_readable(-1, 0), -E_TIMEOUT);
    fd_close(ends[1]);
    assert_int_equal(fd_wait_readable(ends[0], 0), 0);
    assert_int_equal(fd_read(ends[0], &byte, 1), 0);
    fd_close(ends[0]);
}

static void an_empty_message_leaves_no_descriptor_open(void **state)
{
    int pair[2], ends[2], fds[LIMIT_IMSG_FDS];
    struct received_message m;
    char byte;
    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, pair), 0);
    assert_int_equal(fd_pipe(FD_READER_NONBLOCKING, ends), 0);
    assert_int_equal(message_socket_send(pair[0], STR(""), STR(""), &ends[1], 1), 0);
    fd_close(ends[1]);
    assert_int_equal(message_socket_receive(pair[1], &byte, 1, fds, &m), -E_CLOSED);
    assert_int_equal(fd_read(ends[0], &byte, 1), 0);
    fd_close(ends[0]);
    fd_close(pair[0]);
    fd_close(pair[1]);
}

static void only_device_nodes_are_described(void **state)
{
    struct device_node node;
    (void)state;
    assert_int_equal(device_node_read("/dev/null", &node, NULL), 0);
    assert_true(cstr_eq(node.type, "c") && node.major == 1 && node.minor == 3);
    assert_int_equal(device_node_read("/dev", &node, NULL), -E_INVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(whole_files_are_read_up_to_the_limit),
        cmocka_unit_test(reads_leave_a_shared_offset_alone),
        cmocka_unit_test(a_pipe_blocks_only_at_the_other_end),
        cmocka_unit_test(an_empty_message_leaves_no_descriptor_open),
        cmocka_unit_test(only_device_nodes_are_described),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
