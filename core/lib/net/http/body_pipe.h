/*
 * Carries the body of a request to another process, or that process's output into the response,
 * through a pipe. The faster side waits for the slower one, so the memory in use is bounded.
 */
#ifndef WIRE_HTTP_BODY_PIPE_H
#define WIRE_HTTP_BODY_PIPE_H

#include "lib/net/http/http_server.h"

struct body_pipe {
    struct loop *loop;
    struct loop_fd end;        /* ours; its fd is -1 when it is closed */
    struct http_request *http; /* in use until the pipe is closed */
    struct buf waiting;        /* for room in the pipe */
    bool complete;             /* the request's body has arrived */
    void (*output)(void *ctx, struct str bytes);
    void *ctx;
};

void body_pipe_init(struct body_pipe *p, struct loop *loop);
/* Harmless twice. The other process sees the end of its input, or cannot write any more. */
void body_pipe_close(struct body_pipe *p);
bool body_pipe_is_open(const struct body_pipe *p);

/* Both return the other process's end, which blocks and is the caller's. */

int body_pipe_open_upload(struct body_pipe *p, struct http_request *http, int *ret_fd) MUST_CHECK;
/* Once the reader has gone, the rest of the body is dropped. */
void body_pipe_write(struct body_pipe *p, struct str bytes);
void body_pipe_complete(struct body_pipe *p);

/* `output` writes the bytes to the response. At the end it gets none, and may free the pipe. */
int body_pipe_open_download(struct body_pipe *p, struct http_request *http,
                            void (*output)(void *ctx, struct str bytes), void *ctx,
                            int *ret_fd) MUST_CHECK;
void body_pipe_drained(struct body_pipe *p); /* the response has room again */

#endif
