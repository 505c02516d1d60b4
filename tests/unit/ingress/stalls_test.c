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
    assert_int_equal(endpoints_put(&g, STR("s"), STR("{\"\":[\"10.0.0.1:1\"]}")), 0);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_http2_client_that_reads_no_answer_is_closed),
        cmocka_unit_test(the_body_of_an_interim_answer_holds_nothing_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
