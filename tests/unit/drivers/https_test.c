/* The HTTPS client: responses of every framing, kept connections, timeouts, failover, HTTP/2. */
#include "https_fixture.h"

static void answers_come_whole_in_every_framing(void **state)
{
    (void)state;
    for (int i = 0; i < 3; i++) {
        struct reply r = ask("POST", "/echo", STR("some text"));
        assert_int_equal(r.status, 200);
        assert_string_equal(r.text, "some text");
        assert_int_equal(ask("GET", "/big", STR("")).bytes, BIG);
        assert_int_equal(ask("GET", "/chunked", STR("")).bytes, BIG);
        assert_int_equal(ask("DELETE", "/none", STR("")).status, 204);
        assert_string_equal(ask("GET", "/me", STR("")).text, "admin");
    }
    assert_int_equal(http_server_connections(fx.server), 1); /* one kept connection did all that */
}

static void a_call_that_takes_too_long_ends(void **state)
{
    (void)state;
    struct client_request q = {.method = "GET", .path = "/wait", .timeout_ms = 200};
    struct reply r = {0};
    size_t before = fx.aborted;
    assert_int_equal(client_do(&fx.client, &q, on_reply, &r, NULL), 0);
    turn_until(&r.done, 5000);
    assert_int_equal(r.rc, -E_TIMEOUT);
    for (int i = 0; i < TEST_DEADLINE_MS / 10 && fx.aborted == before; i++)
        assert_int_equal(loop_turn(fx.loop, 10), 0);
    assert_int_equal(fx.aborted, before + 1);
}

static void the_default_timeout_counts_only_silence(void **state)
{
    (void)state;
    struct client_request q = {.method = "GET", .path = "/wait"};
    struct reply r = {0};
    size_t before = fx.aborted;
    fx.waiting = NULL;
    assert_int_equal(client_do(&fx.client, &q, on_reply, &r, NULL), 0);
    while (!fx.waiting && !r.done)
        assert_int_equal(loop_turn(fx.loop, 10), 0);
    assert_false(r.done);
    http_reply(fx.waiting, 200, NULL, 0, -1);
    for (int seconds = 0; seconds < 100; seconds += 2) {
        http_reply_write(fx.waiting, STR("x"));
        skew_ns += 2000000000;
        for (int i = 0; i < 3; i++)
            assert_int_equal(loop_turn(fx.loop, 1), 0);
        assert_false(r.done);
    }
    for (int seconds = 0; seconds < 100 && !r.done; seconds += 2) {
        skew_ns += 2000000000;
        assert_int_equal(loop_turn(fx.loop, 1), 0);
    }
    assert_int_equal(r.rc, -E_TIMEOUT);
    while (fx.aborted == before)
        assert_int_equal(loop_turn(fx.loop, 10), 0);
}

static void a_cancelled_call_is_silent_and_the_server_hears_of_it(void **state)
{
    (void)state;
    struct client_request q = {.method = "GET", .path = "/wait", .timeout_ms = -1};
    struct client_call *call;
    struct reply r = {0};
    size_t begun = fx.begun, before = fx.aborted;
    assert_int_equal(client_do(&fx.client, &q, on_reply, &r, &call), 0);
    for (int i = 0; i < TEST_DEADLINE_MS / 10 && fx.begun == begun; i++)
        assert_int_equal(loop_turn(fx.loop, 10), 0);
    client_cancel(&fx.client, call);
    for (int i = 0; i < TEST_DEADLINE_MS / 10 && fx.aborted == before; i++)
        assert_int_equal(loop_turn(fx.loop, 10), 0);
    assert_int_equal(fx.aborted, before + 1);
    assert_false(r.done);
}

static void a_server_that_is_not_there_is_an_error(void **state)
{
    (void)state;
    struct client_https_options o = {.loop = fx.loop,
                                     .net = net_socket(),
                                     .tls = fx.client_tls,
                                     .server_name = "localhost",
                                     .user_agent = "test"};
    struct client c;
    struct reply r = {0};
    struct client_request q = {.method = "GET", .path = "/x"};
    assert_int_equal(net_addr_parse(STR("127.0.0.1:1"), true, &o.server), 0);
    assert_int_equal(client_https_new(&o, &c), 0);
    assert_int_equal(client_do(&c, &q, on_reply, &r, NULL), 0);
    assert_false(r.done); /* never from inside the call */
    turn_until(&r.done, 5000);
    assert_true(r.rc < 0 && r.text[0]);
    client_https_free(&c);
}

static void a_server_that_is_not_there_makes_room_for_the_next(void **state)
{
    struct client_https_options o = {
        .loop = fx.loop, .net = net_socket(), .tls = fx.client_tls, .server_name = "localhost", .user_agent = "test"};
    struct client_server servers[3] = {0};
    struct client c;
    (void)state;
    assert_int_equal(net_addr_parse(STR("127.0.0.1:1"), true, &servers[0].addr), 0); /* refuses */
    servers[1].addr = fx.plain_at;                                              /* speaks no TLS */
    servers[2].addr = fx.at;
    o.server = servers[0].addr;
    assert_int_equal(client_https_new(&o, &c), 0);
    client_https_set_servers(&c, servers, 3);
    for (int i = 0; i < 2; i++) { /* a request that may be sent only once, too */
        struct client_request q = {.method = "POST", .path = "/x", .body = STR("{}")};
        struct reply r = {0};
        assert_int_equal(client_do(&c, &q, on_reply, &r, NULL), 0);
        turn_until(&r.done, 5000);
        assert_int_equal(r.rc, 0);
        assert_int_equal(client_https_server(&c)->port, fx.at.port); /* the good one is stayed with */
    }
    client_https_set_servers(&c, &servers[2], 1); /* the others are gone: still the same */
    assert_int_equal(client_https_server(&c)->port, fx.at.port);
    client_https_set_servers(&c, servers, 1);
    struct client_request q = {.method = "GET", .path = "/x"};
    struct reply r = {0};
    assert_int_equal(client_do(&c, &q, on_reply, &r, NULL), 0);
    turn_until(&r.done, 5000);
    assert_true(r.rc < 0 && strstr(r.text, "127.0.0.1:1"));
    client_https_free(&c);
}

static void a_watch_moves_along_and_the_first_server_is_returned_to(void **state)
{
    struct client_https_options o = {.loop = fx.loop, .net = net_socket(), .tls = fx.client_tls, .server_name = "localhost",
                                     .user_agent = "test", .return_ms = 100};
    struct client_server servers[2] = {{.addr = fx.at}};
    struct client_request watch = {.method = "GET", .path = "/wait", .timeout_ms = -1};
    struct client_request slow = {.method = "GET", .path = "/wait", .timeout_ms = 200};
    struct client c;
    struct reply watched = {0}, timed_out = {0};
    (void)state;
    assert_int_equal(net_addr_parse(STR("127.0.0.2:1"), true, &servers[1].addr), 0);
    o.server = fx.at;
    assert_int_equal(client_https_new(&o, &c), 0);
    client_https_set_servers(&c, servers, 2);
    assert_int_equal(client_do(&c, &watch, on_reply, &watched, NULL), 0);
    assert_int_equal(client_do(&c, &slow, on_reply, &timed_out, NULL), 0);
    turn_until(&watched.done, 5000); /* its server has not answered the other one in time */
    assert_true(timed_out.done && timed_out.rc == -E_TIMEOUT && watched.rc == -E_CLOSED);
    assert_true(net_addr_same_ip(client_https_server(&c), &servers[1].addr));
    for (int i = 0; i < TEST_DEADLINE_MS / 10 && net_addr_same_ip(client_https_server(&c), &servers[1].addr); i++)
        assert_int_equal(loop_turn(fx.loop, 10), 0);
    assert_true(net_addr_same_ip(client_https_server(&c), &servers[0].addr));
    client_https_free(&c);
}

/* ---- HTTP/2 ---- */

static void open_watches(struct client_call **calls, struct reply *replies, size_t count)
{
    const struct client_request watch = {.method = "GET", .path = "/wait", .timeout_ms = -1};
    const size_t begun = fx.begun;
    for (size_t i = 0; i < count; i++)
        assert_int_equal(client_do(&fx.client, &watch, on_reply, &replies[i], &calls[i]), 0);
    while (fx.begun < begun + count && !replies[0].done)
        assert_int_equal(loop_turn(fx.loop, 10), 0);
    assert_false(replies[0].done);
}

/* The server takes 250 streams on one. */
static void calls_share_a_connection_while_it_has_room(void **state)
{
    enum { FEW = 20, MANY = 300 };
    static struct client_call *calls[MANY];
    static struct reply replies[MANY];
    static char large[BIG];
    const size_t before = fx.aborted;
    (void)state;
    open_watches(calls, replies, FEW);
    assert_int_equal(ask("POST", "/echo", str_make(large, sizeof large)).bytes, BIG);
    assert_int_equal(http_server_connections(fx.server), 1);
    open_watches(calls + FEW, replies + FEW, MANY - FEW);
    assert_int_equal(http_server_connections(fx.server), 2);
    for (size_t i = 0; i < MANY; i++)
        client_cancel(&fx.client, calls[i]);
    while (fx.aborted < before + MANY)
        assert_int_equal(loop_turn(fx.loop, 10), 0);
    for (int seconds = 0; seconds < 100 && http_server_connections(fx.server); seconds++) { /* idle ones close */
        skew_ns += 1000000000;
        assert_int_equal(loop_turn(fx.loop, 1), 0);
    }
    assert_int_equal(http_server_connections(fx.server), 0);
}

static void a_timeout_ends_the_connection_only_if_that_was_silent(void **state)
{
    const struct client_request slow = {.method = "GET", .path = "/wait", .timeout_ms = 20000};
    struct client_call *call;
    struct reply watched = {0};
    (void)state;
    open_watches(&call, &watched, 1);
    http_reply(fx.waiting, 200, NULL, 0, -1);
    for (int silent = 0; silent < 2; silent++) {
        struct reply r = {0};
        assert_int_equal(ask("GET", "/me", STR("")).status, 200);
        assert_false(watched.done);
        const size_t begun = fx.begun;
        assert_int_equal(client_do(&fx.client, &slow, on_reply, &r, NULL), 0);
        while (fx.begun == begun)
            assert_int_equal(loop_turn(fx.loop, 10), 0);
        assert_true(silent || ask("GET", "/me", STR("")).status == 200);
        skew_ns += 20 * (int64_t)1000000000;
        assert_int_equal(loop_turn(fx.loop, 0), 0);
        assert_true(r.done && r.rc == -E_TIMEOUT);
    }
    turn_until(&watched.done, 5000);
    assert_int_equal(watched.rc, -E_CLOSED);
    assert_int_equal(ask("GET", "/me", STR("")).status, 200);
}

static void expect_timeout_beside_watch(int timeout_ms)
{
    const struct client_request slow = {.method = "GET", .path = "/wait", .timeout_ms = timeout_ms};
    struct client_call *call;
    struct reply watched = {0}, r = {0};
    open_watches(&call, &watched, 1);
    http_reply(fx.waiting, 200, NULL, 0, -1);
    assert_int_equal(ask("GET", "/me", STR("")).status, 200);
    assert_int_equal(client_do(&fx.client, &slow, on_reply, &r, NULL), 0);
    for (int seconds = 0; seconds < 50; seconds++) {
        for (int i = 0; i < 3; i++)
            assert_int_equal(loop_turn(fx.loop, 1), 0);
        skew_ns += 1000000000;
    }
    assert_true(r.done && r.rc == -E_TIMEOUT);
    assert_false(watched.done);
    client_cancel(&fx.client, call);
}

static void a_slow_response_leaves_a_live_connection_open(void **state)
{
    (void)state;
    expect_timeout_beside_watch(20000);
    expect_timeout_beside_watch(0); /* the default, which counts silence */
}

static void calls_that_wait_for_one_connection_fail_together(void **state)
{
    struct client_https_options o = {.loop = fx.loop, .net = net_socket(), .tls = fx.client_tls,
                                     .server_name = "localhost", .user_agent = "test"};
    const struct client_request q = {.method = "GET", .path = "/x"};
    struct reply replies[3] = {0};
    struct client c;
    int silent; /* accepts nothing */
    (void)state;
    assert_int_equal(net_addr_parse(STR("127.0.0.1:0"), true, &o.server), 0);
    assert_int_equal(o.net.ops->listen(o.net.ctx, &o.server, 16, &silent), 0);
    assert_int_equal(o.net.ops->local_addr(o.net.ctx, silent, &o.server), 0);
    assert_int_equal(client_https_new(&o, &c), 0);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(client_do(&c, &q, on_reply, &replies[i], NULL), 0);
    for (int seconds = 0; seconds < 15; seconds++) { /* a connection has 10 seconds */
        for (int i = 0; i < 3; i++)
            assert_int_equal(loop_turn(fx.loop, 1), 0);
        skew_ns += 1000000000;
    }
    for (size_t i = 0; i < 3; i++)
        assert_true(replies[i].rc == -E_TIMEOUT && strstr(replies[i].text, "API server 127.0.0.1"));
    client_https_free(&c);
    close(silent);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(answers_come_whole_in_every_framing),
        cmocka_unit_test(a_call_that_takes_too_long_ends),
        cmocka_unit_test(the_default_timeout_counts_only_silence),
        cmocka_unit_test(a_cancelled_call_is_silent_and_the_server_hears_of_it),
        cmocka_unit_test(a_server_that_is_not_there_is_an_error),
        cmocka_unit_test(a_server_that_is_not_there_makes_room_for_the_next),
        cmocka_unit_test(a_watch_moves_along_and_the_first_server_is_returned_to),
    };
    const struct CMUnitTest http2[] = {
        cmocka_unit_test(answers_come_whole_in_every_framing),
        cmocka_unit_test(calls_share_a_connection_while_it_has_room),
        cmocka_unit_test(a_timeout_ends_the_connection_only_if_that_was_silent),
        cmocka_unit_test(a_slow_response_leaves_a_live_connection_open),
        cmocka_unit_test(calls_that_wait_for_one_connection_fail_together),
        cmocka_unit_test(the_default_timeout_counts_only_silence),
        cmocka_unit_test(a_cancelled_call_is_silent_and_the_server_hears_of_it),
        cmocka_unit_test(a_server_that_is_not_there_makes_room_for_the_next),
        cmocka_unit_test(a_watch_moves_along_and_the_first_server_is_returned_to),
    };
    int failed = cmocka_run_group_tests(tests, setup, teardown);
    protocols = (const char *const[]){"h2", "http/1.1", NULL};
    return failed + cmocka_run_group_tests(http2, setup, teardown);
}
