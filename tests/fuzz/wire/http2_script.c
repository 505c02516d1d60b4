/* See http2_script.h. */
#include "tests/fuzz/wire/http2_script.h"

#include <ctype.h>

#include "lib/base/assert.h"
#include "lib/base/log.h"

enum { STEPS = 48, DIGITS = 16, FRAME_BYTES = 16384, QUEUE_BYTES = 1 << 20, TEXT_BYTES = 126 };
enum { DATA = 0, HEADERS = 1, SETTINGS = 4, CONTINUATION = 9 };
enum { END_STREAM = 1, END_HEADERS = 4 };
enum request_option { SMALL_BODY = 1, LARGE_BODY = 2, TIMEOUT = 4, CANCEL_IN_BODY = 8 };

struct request {
    void *handle; /* NULL: not in use */
    unsigned options, stream, connection;
    int status;
    size_t received_bytes;
    bool paused;    /* at some time, so its head may be from an earlier connection */
    bool delimited; /* HTTP/1.1 ends it by its head, and not by the end of the stream */
};

static struct server {
    struct simulation *sim;
    const struct http2_script_client *client;
    struct request requests[DIGITS];
    struct sent {
        size_t bytes;
        bool ended;
    } sent[DIGITS];
    int listener, fd;
    unsigned connection; /* counts them */
    size_t queued_bytes;
    bool stalled;
    bool untracked; /* raw frames may have added to a response */
} server;

/* Static, because a script makes allocations fail. */
static char queue[QUEUE_BYTES];

/* ---- requests ---- */

static void release(struct request *r)
{
    if (r->handle)
        server.client->release(r->handle);
    r->handle = NULL;
}

static bool is_tracked(const struct request *r)
{
    return r->stream && r->stream < DIGITS && r->connection == server.connection &&
           !server.untracked;
}

static void on_head(void *ctx, const struct http_head *head)
{
    struct request *r = ctx;
    ASSERT(r->handle && !r->status && head->status >= 200 && head->status <= 999);
    r->status = head->status;
    r->connection = server.connection;
    for (size_t i = 0; i < head->header_count; i++) {
        const struct http_header *h = &head->headers[i];
        if (str_eq_nocase(h->name, STR("x-stream")) && h->value.n == 1) {
            r->stream = (unsigned)h->value.p[0] % DIGITS;
            r->delimited = head->content_length >= 0 || r->status == 204 || r->status == 304;
        }
    }
}

static void on_body(void *ctx, struct str bytes)
{
    struct request *r = ctx;
    ASSERT(r->handle && r->status);
    r->received_bytes += bytes.n;
    if (is_tracked(r) && bytes.n) {
        ASSERT(r->received_bytes <= server.sent[r->stream].bytes);
        ASSERT(bytes.p[0] == (char)r->stream && memcmp(bytes.p, bytes.p + 1, bytes.n - 1) == 0);
    }
    if (r->options & CANCEL_IN_BODY)
        release(r);
}

static void on_end(void *ctx, int rc, const char *message)
{
    struct request *r = ctx;
    log_debug("stream %u: status %d, %zu bytes, %s", r->stream, r->status, r->received_bytes,
              rc ? message : "complete");
    ASSERT(r->handle && rc != -E_SYNTAX && (rc || r->status));
    if (rc == 0 && is_tracked(r) && !r->delimited)
        ASSERT(server.sent[r->stream].ended && server.sent[r->stream].bytes == r->received_bytes);
    release(r);
}

static void start(struct request *r, unsigned options)
{
    static const struct http_call_handlers handlers = {on_head, on_body, on_end, NULL};
    static const char body[CONN_HIGH + FRAME_BYTES];
    const size_t size = options & LARGE_BODY ? sizeof body : options & SMALL_BODY;
    const struct http_call_options o = {.loop = server.sim->loop,
                                        .method = size ? "POST" : "GET",
                                        .target = "/",
                                        .host = "server",
                                        .body = {body, size},
                                        .timeout_ms = options & TIMEOUT ? 30000 : 0,
                                        .handlers = &handlers,
                                        .ctx = r};
    release(r);
    *r = (struct request){.options = options};
    r->handle = server.client->start(&o, &r->stream);
}

/* ---- frames ---- */

static void put(const void *p, size_t n)
{
    if (n > sizeof queue - server.queued_bytes) {
        server.untracked = true;
        return;
    }
    memcpy(queue + server.queued_bytes, p, n);
    server.queued_bytes += n;
}

static void put_frame(unsigned type, unsigned stream, unsigned flags, struct str payload)
{
    const uint8_t head[] = {
        0, payload.n >> 8, payload.n, type, flags, 0, 0, 0, stream ? 2 * stream - 1 : 0};
    struct sent *sent = &server.sent[stream];
    put(head, sizeof head);
    put(payload.p, payload.n);
    if (type == DATA && !sent->ended)
        sent->bytes += payload.n;
    sent->ended |= type <= HEADERS && flags & END_STREAM;
}

static void put_data(unsigned stream, unsigned flags, size_t size)
{
    char bytes[FRAME_BYTES];
    put_frame(DATA, stream, flags & END_STREAM, str_make(memset(bytes, (int)stream, size), size));
}

/* RFC 7541, 6.2.2. */
static char *put_literal(char *at, struct str name, struct str value)
{
    *at++ = 0;
    *at++ = (char)name.n;
    at = mempcpy(at, name.p, name.n);
    *at++ = (char)value.n;
    return value.n ? mempcpy(at, value.p, value.n) : at;
}

static void put_headers(unsigned stream, unsigned flags, struct str text)
{
    char block[4 * TEXT_BYTES], *at = block;
    struct str field, name;
    while (str_split(&text, ',', &field) && str_split(&field, '=', &name))
        at = put_literal(at, name, field);
    at = put_literal(at, STR("x-stream"), str_make(&(char){(char)('0' + stream)}, 1));
    put_frame(HEADERS, stream, (flags & END_STREAM) | END_HEADERS,
              str_make(block, (size_t)(at - block)));
}

static void put_hex_frame(unsigned stream, unsigned flags, struct str hex)
{
    uint8_t bytes[TEXT_BYTES];
    if (hex.n < 2 || hex_decode(bytes, hex.n / 2, hex) < 0)
        return;
    server.untracked |= bytes[0] <= HEADERS || bytes[0] == CONTINUATION;
    put_frame(bytes[0], stream, flags, str_make(bytes + 1, hex.n / 2 - 1));
}

/* ---- the connection ---- */

static void disconnect(void)
{
    if (server.fd >= 0)
        server.sim->net.ops->close(server.sim->net.ctx, server.fd);
    server.fd = -1;
}

static bool accept_connection(void)
{
    const struct net net = server.sim->net;
    struct net_addr peer;
    int fd;
    if (net.ops->accept(net.ctx, server.listener, &fd, &peer) < 0)
        return false;
    for (const struct request *r = server.requests; r < server.requests + DIGITS; r++)
        server.untracked |=
            server.connection && r->handle && !r->status && (server.fd >= 0 || r->paused);
    disconnect();
    server.fd = fd;
    server.connection++;
    server.queued_bytes = 0;
    memset(server.sent, 0, sizeof server.sent);
    put_frame(SETTINGS, 0, 0, STR(""));
    return true;
}

static bool transfer(void)
{
    static char input[4 * FRAME_BYTES];
    const struct net net = server.sim->net;
    if (server.fd < 0)
        return false;
    const ssize_t n =
        server.queued_bytes ? net.ops->write(net.ctx, server.fd, queue, server.queued_bytes) : 0;
    if (n > 0) {
        server.queued_bytes -= (size_t)n;
        memmove(queue, queue + n, server.queued_bytes);
    }
    return n > 0 || (!server.stalled && net.ops->read(net.ctx, server.fd, input, sizeof input) > 0);
}

static void exchange(void)
{
    enum { LATENCY_MS = 2 };
    do {
        simulation_settle(server.sim);
        simulation_skip(server.sim, LATENCY_MS);
    } while (accept_connection() || transfer());
}

static void run_step(int letter, unsigned n, unsigned flags, struct str text)
{
    switch (tolower(letter)) {
    case 'h':
        put_headers(n, flags, text);
        break;
    case 'd':
        put_data(n, flags, text.n);
        break;
    case 'b':
        for (size_t i = 1; i <= text.n; i++)
            put_data(n, i == text.n ? flags : 0, FRAME_BYTES);
        break;
    case 'f':
        put_hex_frame(n, flags, text);
        break;
    case 'x':
        server.untracked = true;
        put(text.p, text.n);
        break;
    case 'e':
        disconnect();
        break;
    case 's':
        server.stalled = !server.stalled;
        break;
    case 't':
        simulation_skip(server.sim, n * 10000);
        break;
    case 'q':
        start(&server.requests[n], flags);
        break;
    case 'c':
        release(&server.requests[n]);
        break;
    case 'm':
        mem_fail_nth(n * DIGITS + flags);
        break;
    case 'o':
        server.requests[n].paused |= flags & 1;
        server.client->act(server.requests[n].handle, flags & 1);
        break;
    }
    if (isupper(letter))
        exchange();
}

void http2_script_run(struct simulation *sim, const struct http2_script_client *client,
                      struct str script)
{
    struct str line;
    server = (struct server){.sim = sim, .client = client, .fd = -1};
    server.listener = streams_listen(sim->streams, 0, HTTP2_SCRIPT_PORT);
    for (int i = 0; i < STEPS && str_split(&script, '\n', &line); i++)
        if (line.n >= 3 && line.n <= TEXT_BYTES)
            run_step((uint8_t)line.p[0], (uint8_t)line.p[1] % DIGITS, (uint8_t)line.p[2] % DIGITS,
                     str_make(line.p + 3, line.n - 3));
    mem_fail_nth(0);
    exchange();
    disconnect();
    sim->net.ops->close(sim->net.ctx, server.listener);
    for (const struct request *r = server.requests; r < server.requests + DIGITS; r++)
        client->act(r->handle, false);
    simulation_settle(sim);
    for (const struct request *r = server.requests; r < server.requests + DIGITS; r++)
        ASSERT(!r->handle);
}
