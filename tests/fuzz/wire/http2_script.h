/*
 * A scripted HTTP/2 server, and the requests of the client under test. A script has one step per
 * line: a letter, a digit N, a digit F and a text.
 *
 * The server queues a frame with the flags F on the Nth stream of its newest connection (0: on the
 * connection itself). A capital letter also sends the queue and runs the loop.
 *
 *   h  HEADERS; the text is name=value,...       d  DATA, as long as the text
 *   b  as many DATA frames of 16 KiB             f  any frame: type and payload in hex
 *   x  the text itself, without framing          e  the server closes the connection
 *   s  the server stops or resumes reading       t  N * 10 seconds pass
 *   q  request N starts, with the options F      c  request N is cancelled
 *   m  allocation N * 16 + F from now fails      o  the target's own action
 *
 * Properties: handlers run in the order head, body, end; a response has only the bytes of its own
 * stream, and all of them if it succeeds; every request ends once the server is gone.
 */
#ifndef TESTS_FUZZ_WIRE_HTTP2_SCRIPT_H
#define TESTS_FUZZ_WIRE_HTTP2_SCRIPT_H

#include "lib/net/http/http_client.h"
#include "tests/fuzz/simulation.h"

enum { HTTP2_SCRIPT_PORT = 1 };

struct http2_script_client {
    /* Returns the request, or NULL if none can start. Sets *ret_stream to the N of its stream,
     * unless the response will have the server's header x-stream. */
    void *(*start)(const struct http_call_options *o, unsigned *ret_stream);
    void (*release)(void *request);
    /* request may be NULL. At the end of a script it is called for each one, with false. */
    void (*act)(void *request, bool flag);
};

/* Every request has been released when it returns. */
void http2_script_run(struct simulation *sim, const struct http2_script_client *client,
                      struct str script);

#endif
