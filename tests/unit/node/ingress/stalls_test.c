/* The role `ingress` with clients that stall and backends that misbehave. A step 't' is 61 s. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/lib/ingress_world.h"

#define GET "GET / HTTP/1.1\r\nHost: h\r\n\r\n"
enum { CLIENT = 0, BACKEND_SOCKET = 2, HOUR_S = 3600 };

static void an_http2_client_that_reads_no_answer_is_closed(void **state)
{
    struct ingress g;
    (void)state;
    world_begin(&g);
    step(&g, ' ', CLIENT,
         STR("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
             "\0\0\6\4\0\0\0\0\0\0\4\0\0\0\0"         /* SETTINGS: windows of 0 */
             "\0\0\6\1\5\0\0\0\1\x82\x86\x84\1\1h")); /* HEADERS: GET http://h/ */
    assert_int_equal(g.exchanges, 1);
    step(&g, ' ', BACKEND_SOCKET, STR("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nx"));
    assert_int_equal(g.exchanges, 0);
    for (int minute = 0; minute < 60; minute++) {
        assert_true(world.sockets[CLIENT].open);
        step(&g, 't', CLIENT, STR("\0\0\x08\6\0\0\0\0\0any ping"));
    }
    assert_false(world.sockets[CLIENT].open);
    world_end(&g);
}

static void the_body_of_an_interim_answer_holds_nothing_up(void **state)
{
    struct ingress g;
    (void)state;
    world_begin(&g);
    assert_int_equal(
        endpoints_put(&g, STR("s"), STR("[{\"ports\":{\"\":1},\"addresses\":[[\"10.0.0.1\"]]}]")),
        0);
    step(&g, 'f', CLIENT, STR(GET GET));
    step(&g, ' ', BACKEND_SOCKET, STR("HTTP/1.1 200 OK\r\nContent-Length: 65536\r\n\r\n"));
    static const char body[65536];
    step(&g, ' ', BACKEND_SOCKET, str_make(body, sizeof body));
    step(&g, ' ', BACKEND_SOCKET, STR("HTTP/1.1 199 X\r\nContent-Length: 1\r\n\r\nx"));
    assert_true(configure(&g));        /* adds an endpoint */
    world.now_ns += 61LL * 1000000000; /* the next attempt is connecting as the client reads */
    step(&g, 'f', CLIENT, STR(""));
    assert_int_equal(g.exchanges, 1);
    world_end(&g);
}

static void a_half_closed_tunnel_ends_with_its_other_side(void **state)
{
    (void)state;
    for (int first = CLIENT; first <= BACKEND_SOCKET; first += BACKEND_SOCKET) {
        struct ingress g;
        struct route_set *s;
        world_begin(&g);
        assert_int_equal(route_set_new(STR("set"),
                                       STR("{\"ports\":[{\"port\":80,\"tcp\":true}],\"routes\":[{"
                                           "\"sites\":[{\"layer\":3,\"port\":80}]," BACKEND "}]}"),
                                       &s, NULL),
                         0);
        assert_int_equal(route_table_put(&g.table, s), 0);
        listeners_settle(&g);
        step(&g, ' ', CLIENT, STR("request"));
        step(&g, 'e', first, STR(""));
        assert_true(world.sockets[CLIENT].open && world.sockets[BACKEND_SOCKET].open);
        step(&g, 'e', BACKEND_SOCKET - first, STR(""));
        assert_int_equal(g.tunnel_count, 0);
        world_end(&g);
    }
}

static void pass_seconds(struct ingress *g, int seconds)
{
    world.now_ns += seconds * 1000000000LL;
    step(g, ' ', CLIENT, STR(""));
}

static void a_busy_backend_connection_is_replaced(void **state)
{
    struct ingress g;
    (void)state;
    world_begin(&g);
    assert_int_equal(
        endpoints_put(&g, STR("s"), STR("[{\"ports\":{\"\":1},\"addresses\":[[\"10.0.0.1\"]]}]")),
        0);
    for (int i = 0; i < 3; i++) {
        world.sockets[BACKEND_SOCKET].unacknowledged = i > 0; /* closing it resets this */
        step(&g, ' ', CLIENT, STR(GET));
        assert_int_equal(world.sockets[BACKEND_SOCKET].unacknowledged, i == 1);
        step(&g, ' ', BACKEND_SOCKET, STR("HTTP/1.1 204 No Content\r\n\r\n"));
        assert_int_equal(g.exchanges, 0);
        pass_seconds(&g, 20);
    }
    world_end(&g);
}

static void an_old_http2_session_gets_no_new_request(void **state)
{
    struct ingress g;
    (void)state;
    world_begin(&g);
    assert_int_equal(
        endpoints_put(&g, STR("s"), STR("[{\"ports\":{\"\":1},\"addresses\":[[\"10.0.0.1\"]]}]")),
        0);
    for (int client = 0; client < 2; client++) {
        step(&g, ' ', client, STR("GET /2 HTTP/1.1\r\nHost: h\r\n\r\n"));
        assert_int_equal(world.sockets[BACKEND_SOCKET + 1].open, client);
        pass_seconds(&g, 40);
    }
    world_end(&g);
}

/* The peer reads from the kernel's queue for 10 times the limit, which raises no event, and then
 * stops. */
static void read_slowly_then_stall(struct ingress *g, int fd, int limit_s)
{
    world.sockets[fd].unacknowledged = 1000;
    for (int i = 0; i < 120; i++) {
        world.sockets[fd].unacknowledged--;
        pass_seconds(g, limit_s / 12);
        assert_int_equal(g->exchanges, 1);
    }
    for (int i = 0; i < 18; i++)
        pass_seconds(g, limit_s / 12);
    assert_int_equal(g->exchanges, 0);
}

static void a_client_may_read_a_response_slowly(void **state)
{
    struct ingress g;
    (void)state;
    world_begin(&g);
    step(&g, 'f', CLIENT, STR(GET));
    step(&g, ' ', BACKEND_SOCKET, STR("HTTP/1.1 200 OK\r\nContent-Length: 9999999\r\n\r\n"));
    step(&g, 'b', BACKEND_SOCKET, STR(""));
    read_slowly_then_stall(&g, CLIENT, HOUR_S);
    world_end(&g);
}

static void a_backend_may_read_a_request_slowly(void **state)
{
    struct ingress g;
    (void)state;
    world_begin(&g);
    step(&g, ' ', CLIENT, STR("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\n\r\nx"));
    read_slowly_then_stall(&g, BACKEND_SOCKET, 60);
    world_end(&g);
}

static void a_client_may_send_a_body_slowly(void **state)
{
    struct ingress g;
    (void)state;
    world_begin(&g);
    step(&g, ' ', CLIENT, STR("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 99\r\n\r\n"));
    for (int i = 0; i < 20; i++) {
        pass_seconds(&g, 50);
        step(&g, ' ', CLIENT, STR("x"));
        assert_int_equal(g.exchanges, 1);
    }
    pass_seconds(&g, 61);
    assert_int_equal(g.exchanges, 0);
    world_end(&g);
}

static void a_client_has_a_minute_to_begin_and_one_for_its_headers(void **state)
{
    struct ingress g;
    (void)state;
    world_begin(&g);
    step(&g, ' ', CLIENT, STR(""));
    pass_seconds(&g, 55);
    step(&g, ' ', CLIENT, STR("GET / HTTP/1.1\r\n"));
    pass_seconds(&g, 55);
    step(&g, ' ', CLIENT, STR("Host: h\r\n\r\n"));
    assert_int_equal(g.exchanges, 1);
    step(&g, ' ', CLIENT + 1, STR("GET / HTTP/1.1\r\n"));
    step(&g, 't', CLIENT, STR(""));
    assert_false(world.sockets[CLIENT + 1].open);
    world_end(&g);
}

static void a_client_may_read_from_a_tunnel_slowly(void **state)
{
    struct ingress g;
    (void)state;
    world_begin(&g);
    step(&g, ' ', CLIENT,
         STR("GET / HTTP/1.1\r\nHost: h\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n"));
    step(&g, ' ', BACKEND_SOCKET,
         STR("HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n"));
    world.sockets[CLIENT].unacknowledged = 1000;
    for (int i = 0; i < 120; i++) {
        world.sockets[CLIENT].unacknowledged--;
        pass_seconds(&g, HOUR_S / 12);
        assert_true(world.sockets[CLIENT].open);
    }
    for (int i = 0; i < 18 && world.sockets[CLIENT].open; i++) {
        world.now_ns += HOUR_S / 12 * 1000000000LL;
        assert_int_equal(loop_turn(g.loop, 0), 0);
    }
    assert_false(world.sockets[CLIENT].open);
    world_end(&g);
}

#define OK        "HTTP/1.1 200 OK\r\n"
#define UPGRADE   "Connection: upgrade\r\nUpgrade: websocket\r\n\r\n"
#define WEBSOCKET "GET / HTTP/1.1\r\nHost: h\r\n" UPGRADE, "HTTP/1.1 101 X\r\n" UPGRADE
#define CLOSING   "GET / HTTP/1.0\r\n\r\n"

static void responses_paused_downloads_and_quiet_streams_have_their_own_timeouts(void **state)
{
    static const struct {
        const char *settings, *request, *response;
        bool paused; /* the backend sends on, and the client reads nothing */
        int socket, limit_s;
    } rows[] = {
        {"", GET, "", false, BACKEND_SOCKET, 60},
        {"", GET, OK "\r\nevent", false, CLIENT, HOUR_S},
        {"", WEBSOCKET, false, CLIENT, HOUR_S},
        {"", GET, OK "\r\n", true, CLIENT, HOUR_S},
        {"", GET, OK "Content-Length: 9\r\n\r\n", true, CLIENT, HOUR_S},
        {"", CLOSING, OK "Content-Length: 9\r\n\r\n", true, CLIENT, HOUR_S},
        {"", GET, OK "Content-Length: 0\r\n\r\n", false, CLIENT, 180},
        {",\"readMs\":20000", GET, "", false, BACKEND_SOCKET, 20},
        {",\"readMs\":20000", GET, OK "\r\nevent", false, CLIENT, 20},
        {",\"readMs\":20000", WEBSOCKET, false, CLIENT, 20},
        {",\"readMs\":20000", GET, OK "\r\n", true, CLIENT, 60},
        {",\"readMs\":90000", GET, OK "\r\n", true, CLIENT, 90},
        {",\"readMs\":7200000", GET, OK "\r\n", true, CLIENT, 2 * HOUR_S},
        {",\"readMs\":20000,\"idleMs\":90000", WEBSOCKET, false, CLIENT, 90},
        {",\"totalMs\":30000", GET, OK "\r\n", true, CLIENT, 30},
        {",\"attemptMs\":30000", GET, OK "\r\nevent", false, CLIENT, 30},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct ingress g;
        struct route_set *s;
        char text[256];
        int seconds = 0;
        world_begin(&g);
        STR_MUST_FORMAT(text, sizeof text, "{\"routes\":[{" SITES BACKEND ",\"tries\":1%s}]}",
                        rows[i].settings);
        assert_int_equal(route_set_new(STR("set"), str_of(text), &s, NULL), 0);
        assert_int_equal(route_table_put(&g.table, s), 0);
        step(&g, rows[i].paused ? 'f' : ' ', CLIENT, str_of(rows[i].request));
        step(&g, ' ', BACKEND_SOCKET, str_of(rows[i].response));
        step(&g, rows[i].paused ? 'b' : ' ', BACKEND_SOCKET, STR(""));
        for (; world.sockets[rows[i].socket].open && seconds < 3 * HOUR_S; seconds += 5)
            pass_seconds(&g, 5);
        if (seconds != rows[i].limit_s)
            fail_msg("row %zu ends after %d s", i, seconds);
        world_end(&g);
    }
}

static void every_interim_response_counts_as_progress(void **state)
{
    struct ingress g;
    (void)state;
    world_begin(&g);
    step(&g, ' ', CLIENT, STR("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\n\r\nx"));
    for (int i = 0; i < 500; i++) {
        step(&g, ' ', BACKEND_SOCKET, STR("HTTP/1.1 102 Processing\r\n\r\n"));
        pass_seconds(&g, 30);
        assert_int_equal(g.exchanges, 1);
    }
    pass_seconds(&g, 31);
    assert_int_equal(g.exchanges, 0);
    world_end(&g);
}

static void repeated_headers_take_linear_memory(void **state)
{
    struct exchange x = {0};
    (void)state;
    arena_init(&x.arena, 512 * 1024);
    for (int i = 0; i < 1000; i++)
        forward_to_backend(&x, STR("x-a"), i ? STR("later") : STR("first"));
    assert_int_equal(x.headers.count, 1000);
    const struct str all = fields_get(&x.arena, x.headers.at, x.headers.count, STR("x-a"));
    assert_false(x.arena.failed);
    assert_int_equal(all.n, 1000 * 7 - 2);
    assert_true(str_starts(all, STR("first, later, later")));
    arena_done(&x.arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_http2_client_that_reads_no_answer_is_closed),
        cmocka_unit_test(the_body_of_an_interim_answer_holds_nothing_up),
        cmocka_unit_test(a_half_closed_tunnel_ends_with_its_other_side),
        cmocka_unit_test(a_busy_backend_connection_is_replaced),
        cmocka_unit_test(an_old_http2_session_gets_no_new_request),
        cmocka_unit_test(a_client_may_read_a_response_slowly),
        cmocka_unit_test(a_backend_may_read_a_request_slowly),
        cmocka_unit_test(a_client_may_send_a_body_slowly),
        cmocka_unit_test(a_client_has_a_minute_to_begin_and_one_for_its_headers),
        cmocka_unit_test(a_client_may_read_from_a_tunnel_slowly),
        cmocka_unit_test(responses_paused_downloads_and_quiet_streams_have_their_own_timeouts),
        cmocka_unit_test(every_interim_response_counts_as_progress),
        cmocka_unit_test(repeated_headers_take_linear_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
