/* Connections and the HTTP server with a peer that reads slowly or not at all. One simulated
 * socket, whose kernel takes megabytes at once, and a simulated clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/net/http/http_server.h"
#include "lib/port/crypto.h"
#include "lib/port/tls.h"

enum { SEND_QUEUE = 2 * 1024 * 1024, PAYLOAD = 3 * 1024 * 1024, SLOW = 4096, TURNS = 8 };
static const char payload[PAYLOAD];

struct world {
    struct loop *loop;
    struct conn *conn;
    int64_t now_s;
    /* The socket. */
    unsigned events;
    void *tag;
    bool open, reset, backpressure_allowed;
    struct str input;
    size_t read;
    size_t queued, acknowledged, rate; /* rate: bytes that the peer reads per second */
    /* What the handlers saw. */
    size_t received;
    int rc;
};

static int64_t now_ns(void *ctx)
{
    return ((struct world *)ctx)->now_s * 1000000000;
}

static int poll_set(void *ctx, int fd, unsigned events, void *tag)
{
    struct world *w = ctx;
    (void)fd;
    w->events = events;
    w->tag = tag;
    return 0;
}

/* Like Linux, it reports room only when a third of the send queue is free. */
static int poll_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    const struct world *w = ctx;
    (void)timeout_ms, (void)max;
    unsigned ready = w->events & ((w->input.n || w->reset ? POLL_IN : 0) |
                                  (w->queued <= SEND_QUEUE / 3 * 2 || w->reset ? POLL_OUT : 0));
    *ret_events = (struct poll_event){w->tag, ready | (w->reset ? POLL_ERR : 0)};
    return ready != 0;
}

static void poll_close(void *ctx)
{
    (void)ctx;
}

static ssize_t net_read(void *ctx, int fd, void *p, size_t n)
{
    struct world *w = ctx;
    (void)fd;
    if (!w->input.n)
        return w->reset ? 0 : -E_AGAIN;
    n = n < w->input.n ? n : w->input.n;
    memcpy(p, w->input.p, n);
    w->read += n;
    w->input = str_make(w->input.p + n, w->input.n - n);
    return (ssize_t)n;
}

static ssize_t net_write(void *ctx, int fd, const void *p, size_t n)
{
    struct world *w = ctx;
    (void)fd, (void)p;
    if (w->reset)
        return -E_CLOSED;
    n = n < SEND_QUEUE - w->queued ? n : SEND_QUEUE - w->queued;
    w->queued += n;
    return n ? (ssize_t)n : -E_AGAIN;
}

/* Input stands for one waiting connection, which then is the socket. */
static int net_accept(void *ctx, int listen_fd, int *ret_fd, struct net_addr *ret_peer)
{
    struct world *w = ctx;
    if (!w->input.n)
        return -E_AGAIN;
    w->input = STR("");
    w->open = true;
    *ret_fd = listen_fd + 1;
    *ret_peer = (struct net_addr){.family = 4};
    return 0;
}

static int net_shutdown(void *ctx, int fd)
{
    (void)ctx, (void)fd;
    return 0;
}

static void net_close(void *ctx, int fd)
{
    (void)fd;
    ((struct world *)ctx)->open = false;
}

static size_t net_unacknowledged(void *ctx, int fd)
{
    (void)fd;
    return ((struct world *)ctx)->queued;
}

static void net_allow_backpressure(void *ctx, int fd)
{
    (void)fd;
    ((struct world *)ctx)->backpressure_allowed = true;
}

static const struct net_ops net = {.read = net_read,
                                   .write = net_write,
                                   .accept = net_accept,
                                   .shutdown_write = net_shutdown,
                                   .close = net_close,
                                   .unacknowledged = net_unacknowledged,
                                   .allow_backpressure = net_allow_backpressure};

static void on_data(void *ctx, struct str bytes)
{
    ((struct world *)ctx)->received += bytes.n;
}

static void on_closed(void *ctx, int rc, const char *message)
{
    (void)message;
    ((struct world *)ctx)->rc = rc;
}

static int begin(void **state)
{
    static const struct poll_ops poll = {now_ns, now_ns, poll_set, poll_wait, poll_close};
    static const struct conn_handlers handlers = {.data = on_data, .closed = on_closed};
    struct world *w = test_malloc(sizeof *w);
    *w = (struct world){.open = true, .rate = SLOW};
    assert_int_equal(loop_new((struct poll){&poll, w}, &w->loop), 0);
    struct conn_options o = {.loop = w->loop, .net = {&net, w}, .handlers = &handlers, .ctx = w};
    assert_int_equal(conn_adopt(&o, 0, &w->conn), 0);
    *state = w;
    return 0;
}

static int end(void **state)
{
    struct world *w = *state;
    conn_free(w->conn);
    loop_free(w->loop);
    test_free(w);
    return 0;
}

/* Returns the seconds until the socket was closed, at most `seconds`. The peer sends `chatter`
 * every second. */
static int run(struct world *w, int seconds, struct str chatter)
{
    for (int passed = 0; passed < seconds; passed++) {
        for (int i = 0; i < TURNS; i++)
            assert_int_equal(loop_turn(w->loop, 0), 0);
        if (!w->open)
            return passed;
        const size_t n = w->rate < w->queued ? w->rate : w->queued;
        w->queued -= n;
        w->acknowledged += n;
        w->input = chatter.n ? chatter : w->input;
        w->now_s++;
    }
    return seconds;
}

static void a_finishing_connection_waits_for_a_slow_reader(void **state)
{
    struct world *w = *state;
    assert_int_equal(conn_write(w->conn, str_make(payload, PAYLOAD)), 0);
    conn_finish(w->conn);
    assert_in_range(run(w, 2000, STR("ping")), PAYLOAD / SLOW + 10, PAYLOAD / SLOW + 14);
    assert_int_equal(w->acknowledged, PAYLOAD);
    assert_true(w->read >= 4 * PAYLOAD / SLOW); /* unread input would make the close a reset */
    assert_int_equal(w->rc, 0);
}

static void a_finishing_connection_drops_a_stalled_reader(void **state)
{
    struct world *w = *state;
    assert_int_equal(conn_write(w->conn, str_make(payload, PAYLOAD)), 0);
    conn_finish(w->conn);
    assert_int_equal(run(w, 100, STR("ping")), 100);
    w->rate = 0;
    assert_in_range(run(w, 2000, STR("ping")), CONN_STALL_MS / 1000, CONN_STALL_MS / 1000 + 4);
    assert_int_equal(w->rc, -E_TIMEOUT);
}

static void a_fixed_deadline_ignores_progress(void **state)
{
    struct world *w = *state;
    assert_int_equal(conn_write(w->conn, str_make(payload, PAYLOAD)), 0);
    conn_deadline(w->conn, 20000);
    assert_int_equal(run(w, 100, STR("x")), 20);
}

static void a_receiving_deadline_counts_silence_unless_paused(void **state)
{
    struct world *w = *state;
    conn_progress_deadline(w->conn, 20000, CONN_RECEIVING);
    assert_int_equal(run(w, 100, STR("x")), 100);
    conn_pause(w->conn, true);
    assert_int_equal(run(w, 100, STR("")), 100);
    conn_pause(w->conn, false);
    assert_int_equal(conn_write(w->conn, str_make(payload, PAYLOAD)), 0);
    assert_in_range(run(w, 100, STR("")), 20, 21);
    assert_int_equal(w->rc, -E_TIMEOUT);
}

static void kept_input_survives_a_reset(void **state)
{
    struct world *w = *state;
    conn_keep_input(w->conn);
    conn_pause(w->conn, true);
    w->input = str_make(payload, PAYLOAD);
    w->reset = true;
    assert_int_equal(conn_write(w->conn, STR("ping")), 0);
    assert_int_equal(run(w, 100, STR("")), 100);
    assert_int_equal(conn_write(w->conn, STR("ping")), -E_CLOSED);
    conn_pause(w->conn, false);
    assert_true(run(w, 100, STR("")) < 100);
    assert_int_equal(w->received, PAYLOAD);
    assert_int_equal(w->rc, -E_CLOSED);
}

static void the_kernels_limit_is_lifted_only_for_bulk(void **state)
{
    struct world *w = *state;
    conn_allow_backpressure(w->conn);
    assert_int_equal(conn_write(w->conn, STR("a keystroke")), 0);
    run(w, 1, STR(""));
    assert_false(w->backpressure_allowed);
    assert_int_equal(conn_write(w->conn, str_make(payload, PAYLOAD)), 0);
    assert_true(w->backpressure_allowed);
    w->backpressure_allowed = false; /* the next request on this connection costs no system call */
    conn_allow_backpressure(w->conn);
    assert_int_equal(conn_write(w->conn, STR("another request")), 0);
    run(w, 1, STR(""));
    assert_false(w->backpressure_allowed);
}

static void on_request(void *ctx, struct http_request *r, const struct http_head *head)
{
    (void)ctx, (void)r, (void)head;
}

static void on_complete(void *ctx, struct http_request *r)
{
    (void)ctx;
    http_reply_whole(r, 200, "text/plain", str_make(payload, PAYLOAD));
}

static void on_aborted(void *ctx, struct http_request *r)
{
    (void)ctx, (void)r;
}

/* Returns the seconds until the server closes the connection. */
static int serve(struct world *w, bool http2, struct str request, struct str chatter)
{
    static const struct http_server_handlers handlers = {
        .begin = on_request, .complete = on_complete, .aborted = on_aborted};
    const struct http_server_options o = {.loop = w->loop, .listen_fd = -1, .handlers = &handlers};
    struct http_server *server;
    assert_int_equal(http_server_new(&o, &server), 0);
    assert_int_equal(http_server_take(server, w->conn, &(struct net_addr){.family = 4}, http2), 0);
    w->conn = NULL;
    w->input = request;
    const int seconds = run(w, 2000, chatter);
    http_server_free(server);
    return seconds;
}

#define GET "GET / HTTP/1.1\r\nHost: h\r\n\r\n"

static void an_http1_response_reaches_a_slow_reader(void **state)
{
    struct world *w = *state;
    assert_in_range(serve(w, false, STR(GET), STR("")), PAYLOAD / SLOW + 180, PAYLOAD / SLOW + 230);
    assert_true(w->acknowledged > PAYLOAD && !w->queued);
}

static void an_http1_reader_that_stalls_is_dropped(void **state)
{
    struct world *w = *state;
    w->rate = 0;
    assert_in_range(serve(w, false, STR(GET), STR("")), 180, 181);
}

static void an_http2_response_reaches_a_slow_reader(void **state)
{
    struct world *w = *state;
    const struct str request = STR("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                                   "\0\0\6\4\0\0\0\0\0\0\4\1\0\0\0"        /* SETTINGS: 16 MB */
                                   "\0\0\4\x08\0\0\0\0\0\1\0\0\0"          /* WINDOW_UPDATE */
                                   "\0\0\6\1\5\0\0\0\1\x82\x86\x84\1\1h"); /* GET http://h/ */
    assert_in_range(serve(w, true, request, STR("")), PAYLOAD / SLOW + 180, PAYLOAD / SLOW + 230);
    assert_true(w->acknowledged > PAYLOAD && !w->queued);
}

static void a_slow_request_head_is_cut_off(void **state)
{
    assert_in_range(serve(*state, false, STR("GET / HTTP/1.1\r\nX: "), STR("y")), 10, 11);
}

static struct tls_context *server_context(void)
{
    const struct cert_profile profile = {
        .common_name = "server", .use = CERT_USE_SERVER, .not_before_s = 1, .not_after_s = 2};
    CLEANUP_BUF struct buf cert_pem, key_pem;
    struct crypto_key *key;
    struct tls_context *tls;
    buf_init(&cert_pem, SLOW);
    buf_init(&key_pem, SLOW);
    assert_int_equal(crypto_key_generate(&key, NULL), 0);
    assert_int_equal(crypto_key_private_pem(key, &key_pem), 0);
    assert_int_equal(cert_issue(&profile, key, key, STR(""), &cert_pem, NULL), 0);
    crypto_key_free(key);
    const struct tls_config config = {
        .server = true, .cert_chain_pem = buf_str(&cert_pem), .key_pem = buf_str(&key_pem)};
    assert_int_equal(tls_context_new(&config, &tls, NULL), 0);
    return tls;
}

static void a_handshake_has_as_long_as_a_request_head(void **state)
{
    static const struct http_server_handlers handlers = {.begin = on_request};
    struct world *w = *state;
    const struct http_server_options o = {.loop = w->loop,
                                          .net = {&net, w},
                                          .tls = server_context(),
                                          .head_ms = 60 * 1000,
                                          .handlers = &handlers};
    struct http_server *server;
    conn_free(w->conn);
    w->conn = NULL;
    assert_int_equal(http_server_new(&o, &server), 0);
    w->input = STR("connection");
    assert_in_range(run(w, 100, STR("")), 60, 61);
    http_server_free(server);
    tls_context_free(o.tls);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_finishing_connection_waits_for_a_slow_reader, begin, end),
        cmocka_unit_test_setup_teardown(a_finishing_connection_drops_a_stalled_reader, begin, end),
        cmocka_unit_test_setup_teardown(a_fixed_deadline_ignores_progress, begin, end),
        cmocka_unit_test_setup_teardown(a_receiving_deadline_counts_silence_unless_paused, begin,
                                        end),
        cmocka_unit_test_setup_teardown(kept_input_survives_a_reset, begin, end),
        cmocka_unit_test_setup_teardown(the_kernels_limit_is_lifted_only_for_bulk, begin, end),
        cmocka_unit_test_setup_teardown(an_http1_response_reaches_a_slow_reader, begin, end),
        cmocka_unit_test_setup_teardown(an_http1_reader_that_stalls_is_dropped, begin, end),
        cmocka_unit_test_setup_teardown(an_http2_response_reaches_a_slow_reader, begin, end),
        cmocka_unit_test_setup_teardown(a_slow_request_head_is_cut_off, begin, end),
        cmocka_unit_test_setup_teardown(a_handshake_has_as_long_as_a_request_head, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
