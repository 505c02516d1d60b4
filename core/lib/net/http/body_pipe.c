/* See body_pipe.h. */
#include "lib/net/http/body_pipe.h"

#include "lib/port/fd.h"

enum { WAITING_MAX_BYTES = 4 * 1024 * 1024, READ_BYTES = 64 * 1024 };

static void push(struct body_pipe *p)
{
    while (body_pipe_is_open(p) && buf_len(&p->waiting)) {
        const struct str bytes = buf_str(&p->waiting);
        const ssize_t n = fd_write(p->end.fd, bytes.p, bytes.n);
        if (n > 0) {
            buf_consume(&p->waiting, (size_t)n);
        } else if (n == -E_AGAIN) {
            loop_fd_set(p->loop, &p->end, POLL_OUT);
            return;
        } else {
            body_pipe_close(p);
        }
    }
    loop_fd_set(p->loop, &p->end, 0);
    if (p->complete)
        body_pipe_close(p);
    else
        http_request_pause(p->http, false);
}

static void pull(struct body_pipe *p)
{
    char bytes[READ_BYTES];
    const ssize_t n = fd_read(p->end.fd, bytes, sizeof bytes);
    if (n == -E_AGAIN)
        return;
    if (n <= 0) {
        body_pipe_close(p);
        p->output(p->ctx, STR(""));
        return;
    }
    p->output(p->ctx, str_make(bytes, (size_t)n));
    if (http_reply_unsent(p->http) > CONN_HIGH)
        loop_fd_set(p->loop, &p->end, 0);
}

static void on_ready(void *ctx, unsigned events)
{
    struct body_pipe *p = ctx;
    (void)events;
    if (p->output)
        pull(p);
    else
        push(p);
}

void body_pipe_init(struct body_pipe *p, struct loop *loop)
{
    *p = (struct body_pipe){.loop = loop};
    loop_fd_init(&p->end, on_ready, p);
    buf_init(&p->waiting, WAITING_MAX_BYTES);
}

bool body_pipe_is_open(const struct body_pipe *p)
{
    return p->end.fd >= 0;
}

void body_pipe_close(struct body_pipe *p)
{
    const int fd = p->end.fd;
    if (fd < 0)
        return;
    loop_fd_remove(p->loop, &p->end);
    fd_close(fd);
    buf_done(&p->waiting);
}

static int open_pipe(struct body_pipe *p, struct http_request *http, int *ret_fd)
{
    const int ours = p->output ? 0 : 1;
    int ends[2];
    int rc = fd_pipe(p->output ? FD_READER_NONBLOCKING : FD_WRITER_NONBLOCKING, ends);
    if (rc < 0)
        return rc;
    rc = loop_fd_add(p->loop, &p->end, ends[ours], p->output ? POLL_IN : 0);
    if (rc < 0) {
        fd_close(ends[0]);
        fd_close(ends[1]);
        return rc;
    }
    p->http = http;
    *ret_fd = ends[!ours];
    return 0;
}

int body_pipe_open_upload(struct body_pipe *p, struct http_request *http, int *ret_fd)
{
    return open_pipe(p, http, ret_fd);
}

void body_pipe_write(struct body_pipe *p, struct str bytes)
{
    if (!body_pipe_is_open(p) || p->output)
        return;
    buf_append_str(&p->waiting, bytes);
    if (p->waiting.failed)
        body_pipe_close(p);
    push(p);
    if (body_pipe_is_open(p) && buf_len(&p->waiting) > CONN_HIGH)
        http_request_pause(p->http, true);
}

void body_pipe_complete(struct body_pipe *p)
{
    p->complete = true;
    if (body_pipe_is_open(p) && !p->output)
        push(p);
}

int body_pipe_open_download(struct body_pipe *p, struct http_request *http,
                            void (*output)(void *ctx, struct str bytes), void *ctx, int *ret_fd)
{
    p->output = output;
    p->ctx = ctx;
    return open_pipe(p, http, ret_fd);
}

void body_pipe_drained(struct body_pipe *p)
{
    if (p->output)
        loop_fd_set(p->loop, &p->end, POLL_IN);
}
