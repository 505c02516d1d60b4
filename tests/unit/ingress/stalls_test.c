/* The role `ingress` with clients that stall and backends that misbehave. A step 't' is 61 s. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/lib/ingress_world.h"

#define GET "GET / HTTP/1.1\r\nHost: h\r\n\r\n"
enum { CLIENT = 0, BACKEND_SOCKET = 2 };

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
    for (int minute = 0; minute < 3; minute++) {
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

/* The peer reads from the kernel's queue for 10 minutes, which raises no event, and then stops. */
static void read_slowly_then_stall(struct ingress *g, int fd)
{
    world.sockets[fd].unacknowledged = 1000;
    for (int i = 0; i < 120; i++) {
        world.sockets[fd].unacknowledged--;
        pass_seconds(g, 5);
        assert_int_equal(g->exchanges, 1);
    }
    for (int i = 0; i < 18; i++)
        pass_seconds(g, 5);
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
    read_slowly_then_stall(&g, CLIENT);
    world_end(&g);
}

static void a_backend_may_read_a_request_slowly(void **state)
{
    struct ingress g;
    (void)state;
    world_begin(&g);
    step(&g, ' ', CLIENT, STR("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\n\r\nx"));
    read_slowly_then_stall(&g, BACKEND_SOCKET);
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
        pass_seconds(&g, 5);
        assert_true(world.sockets[CLIENT].open);
    }
    for (int i = 0; i < 18 && world.sockets[CLIENT].open; i++) {
        world.now_ns += 5000000000LL;
        assert_int_equal(loop_turn(g.loop, 0), 0);
    }
    assert_false(world.sockets[CLIENT].open);
    world_end(&g);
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
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
