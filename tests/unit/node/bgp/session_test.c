/* BGP connection setup, collision detection and timers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "tests/unit/node/bgp/router.h"

enum { DIALLED, ACCEPTED };

static struct router *r;

/* Since the last call: the initials of messages, the codes of a NOTIFICATION, "." once closed. */
static const char *heard(int wire)
{
    static char text[64];
    struct buf *said = &r->wires[wire].from_node;
    struct bgp_message m;
    int at = 0;
    for (int n; at < 50 && (n = bgp_read(buf_str(said), &m)) > 0; buf_consume(said, (size_t)n))
        if (m.type == BGP_NOTIFICATION)
            at += snprintf(text + at, 8, "%x", m.notification.error);
        else
            text[at++] = "?OUNKR"[m.type];
    snprintf(text + at, 2, "%s", r->wires[wire].open ? "" : ".");
    return text;
}

static void say_open(int wire, uint32_t identifier)
{
    const struct bgp_open o = {
        .as = ROUTER_AS, .identifier = identifier, .hold_s = 90, .families = BGP_IPV4};
    bgp_write_open(&r->wires[wire].to_node, &o);
    router_pass(0);
}

static void confirm(int wire)
{
    bgp_write_keepalive(&r->wires[wire].to_node);
    router_pass(0);
    assert_string_equal(heard(wire), "OKUU");
}

static void in_a_collision_the_higher_identifier_keeps_its_connection(void **state)
{
    (void)state;
    for (int above = -1; above <= 1; above++) /* at 0 the node's higher AS number decides */
        for (int first = DIALLED; first <= ACCEPTED; first++) {
            const int winner = above > 0 ? ACCEPTED : DIALLED;
            r = router_open(false);
            router_connect();
            say_open(first, (uint32_t)(NODE_IDENTIFIER + above));
            say_open(!first, (uint32_t)(NODE_IDENTIFIER + above));
            assert_string_equal(heard(!winner), first == winner ? "O607." : "OK607.");
            confirm(winner);
            router_pass(8500);
            assert_int_equal(r->wire_count, 2);
            router_close();
        }
}

static void an_established_session_yields_only_when_it_proves_dead(void **state)
{
    (void)state;
    r = router_open(true);
    router_connect();
    say_open(0, UINT32_MAX);
    confirm(0);
    router_connect();
    say_open(1, UINT32_MAX);
    assert_string_equal(heard(1), "O607.");
    assert_string_equal(heard(0), "K");
    r->wires[0].ended = true;
    router_pass(0);
    router_pass(60000);
    assert_int_equal(r->wire_count, 2); /* it is passive */
    router_connect();
    say_open(2, UINT32_MAX);
    confirm(2);
    router_close();
}

static void after_the_hold_time_of_an_accepted_connection_the_node_dials(void **state)
{
    (void)state;
    r = router_open(false);
    r->wires[DIALLED].ended = true;
    router_connect();
    say_open(ACCEPTED, 1);
    confirm(ACCEPTED);
    router_pass(8999);
    assert_string_equal(heard(ACCEPTED), "K");
    router_pass(1);
    assert_string_equal(heard(ACCEPTED), "400.");
    assert_int_equal(r->wire_count, 2);
    router_pass(8000);
    assert_string_equal(heard(2), "O");
    router_close();
}

static void the_password_loses_only_its_byte_order_mark(void **state)
{
    (void)state;
    r = router_open(false);
    assert_true(str_is(r->md5_key, " secret"));
    router_close();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(in_a_collision_the_higher_identifier_keeps_its_connection),
        cmocka_unit_test(an_established_session_yields_only_when_it_proves_dead),
        cmocka_unit_test(after_the_hold_time_of_an_accepted_connection_the_node_dials),
        cmocka_unit_test(the_password_loses_only_its_byte_order_mark),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
