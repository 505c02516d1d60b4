/* See output.h. */
#include "drivers/repair/output.h"

#include <errno.h>
#include <poll.h>
#include <unistd.h>

enum { ROW_MAX_BYTES = 1024 * 1024 };

static int reader_has_gone(struct err *err)
{
    return err_set(err, E_CLOSED, "the client has gone");
}

int output_write(int fd, struct str bytes, struct err *err)
{
    while (bytes.n) {
        const ssize_t n = write(fd, bytes.p, bytes.n);
        if (n < 0 && errno != EINTR)
            return errno == EPIPE ? reader_has_gone(err)
                                  : err_set_errno(err, "cannot write the response");
        if (n > 0)
            bytes = str_make(bytes.p + n, bytes.n - (size_t)n);
    }
    return 0;
}

int output_row(int fd, struct arena *a, const struct json *row, struct err *err)
{
    CLEANUP_BUF struct buf line;
    buf_init(&line, ROW_MAX_BYTES);
    if (!a->failed)
        json_write(&line, row);
    buf_putc(&line, '\n');
    if (a->failed || line.failed)
        return err_set(err, E_NOMEM, "out of memory");
    arena_clear(a);
    return output_write(fd, buf_str(&line), err);
}

int output_wait(int fd, int input_fd, int timeout_ms, struct err *err)
{
    struct pollfd fds[] = {{.fd = fd}, {.fd = input_fd, .events = POLLIN}};
    if (poll(fds, 2, timeout_ms) < 0 && errno != EINTR)
        return err_set_errno(err, "poll");
    return fds[0].revents ? reader_has_gone(err) : 0;
}
