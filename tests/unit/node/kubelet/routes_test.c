/* Routes to other nodes' pods as the node asks for them, and what it says when it cannot have them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "fake_world.h"
#include "tests/lib/allocations.h"

static struct world w;
static struct arena a;

static int setup(void **state)
{
    (void)state;
    world_init(&w);
    arena_init(&a, 1 << 26);
    world_start_node(&w);
    world_run(&w, 2000);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_done(&w);
    arena_done(&a);
    return mem_live_count() == 0 ? 0 : -1;
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

static void put_node(const char *name, const char *range, const char *address)
{
    char text[512];
    snprintf(text, sizeof text,
             "{\"apiVersion\":\"v1\",\"kind\":\"Node\",\"metadata\":{\"name\":\"%s\",\"uid\":\"u-%s\"},"
             "\"spec\":{\"podCIDR\":\"%s\",\"podCIDRs\":[\"%s\"]},"
             "\"status\":{\"addresses\":[{\"type\":\"Hostname\",\"address\":\"%s\"},"
             "{\"type\":\"InternalIP\",\"address\":\"fd00::1\"},{\"type\":\"InternalIP\",\"address\":\"%s\"}]}}",
             name, name, range, range, name, address);
    api_put(&w, "nodes", "", name, text);
    world_run(&w, 500);
}

/* The condition PodRoutesReady of the node; "(absent)": it has none. */
static const char *condition(const char *what)
{
    char path[128];
    snprintf(path, sizeof path, "status.conditions.4.%s", what);
    return api_text(&w, &a, "nodes", "", "n1", path);
}

static void routes_follow_the_nodes(void **state)
{
    (void)state;
    assert_int_equal(rt_count(&w, "routes_apply."), 1); /* those of a former time go */
    assert_string_equal(condition("type"), "(absent)");
    put_node("n3", "10.244.3.0/24", "192.168.1.7");
    assert_int_equal(rt_count(&w, "routes_apply changes 10.244.3.0/24>192.168.1.7."), 1);
    put_node("n2", "10.244.2.0/24", "192.168.1.6");
    assert_int_equal(rt_count(&w, "routes_apply changes 10.244.2.0/24>192.168.1.6."), 1);
    assert_string_equal(condition("type"), "PodRoutesReady");
    assert_string_equal(condition("status"), "True");
    unsigned before = rt_count(&w, "routes_apply");
    put_node("n2", "10.244.2.0/24", "192.168.1.6"); /* a heartbeat changes no route */
    assert_int_equal(rt_count(&w, "routes_apply"), before);
    put_node("n2", "10.244.2.0/24", "192.168.1.66"); /* its address has changed */
    assert_int_equal(rt_count(&w, "routes_apply changes 10.244.2.0/24>192.168.1.66."), 1);
    api_remove(&w, "nodes", "", "n2");
    world_run(&w, 500);
    assert_int_equal(rt_count(&w, "routes_apply changes 10.244.2.0/24>."), 1);
    world_restart_node(&w); /* all are asked for again */
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "routes_apply 10.244.3.0/24>192.168.1.7."), 1);
}

static void pods_that_wait_at_the_start_come_after_the_tunnels_that_give_their_mtu(void **state)
{
    (void)state;
    world_done(&w);
    world_init(&w);
    api_put_pod(&w, "p1", "\"containers\":[{\"name\":\"app\",\"image\":\"reg/img:1\"}]");
    world_start_node(&w);
    world_run(&w, 2000);
    assert_non_null(strstr(strstr(buf_cstr(&w.rt.log), "routes_apply"), "pod_create"));
}

static void what_is_not_a_nodes_gets_no_route(void **state)
{
    (void)state;
    put_node("n2", "10.244.2.0/24", "192.168.1.6");
    unsigned before = rt_count(&w, "routes_apply");
    put_node("bad1", "0.0.0.0/0", "192.168.1.9");       /* everything */
    put_node("bad2", "10.96.0.0/24", "192.168.1.9");    /* the services */
    put_node("bad3", "10.244.0.0/25", "192.168.1.9");   /* this node's own */
    put_node("z-bad4", "10.244.2.128/25", "192.168.1.9"); /* a part of n2's */
    put_node("bad5", "10.244.5.0/24", "10.244.0.9");    /* by way of a pod */
    put_node("bad6", "none", "192.168.1.9");
    assert_int_equal(rt_count(&w, "routes_apply") - before, 0);
    assert_string_equal(condition("status"), "False");
    const char *all = condition("message");
    static const char *const names[] = {"bad1", "bad2", "bad3", "z-bad4", "bad5"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        assert_non_null(strstr(all, names[i]));
    api_remove(&w, "nodes", "", "n2"); /* its range is free for the next */
    world_run(&w, 500);
    assert_int_equal(rt_count(&w, "routes_apply changes 10.244.2.0/24> 10.244.2.128/25>192.168.1.9."), 1);
}

static void a_node_that_cannot_be_reached_is_told_and_tried_again(void **state)
{
    (void)state;
    w.rt.routes_error = "10.244.2.0/24 by way of 203.0.113.5: the address is on no network of this node";
    put_node("n2", "10.244.2.0/24", "203.0.113.5");
    assert_string_equal(condition("status"), "False");
    assert_string_equal(condition("reason"), "NoDirectRoute");
    assert_string_equal(condition("message"), w.rt.routes_error);
    assert_string_equal(api_text(&w, &a, "nodes", "", "n1", "status.conditions.3.status"), "True");
    put_node("n4", "10.244.4.0/24", "192.168.1.8"); /* does not wait for the next try */
    assert_int_equal(rt_count(&w, "routes_apply changes 10.244.4.0/24>192.168.1.8."), 1);
    w.rt.routes_error = NULL;
    world_run(&w, 45 * 1000);
    assert_int_equal(rt_count(&w, "routes_apply 10.244.2.0/24>203.0.113.5 10.244.4.0/24>192.168.1.8."), 1);
    assert_string_equal(condition("status"), "True");
}

/* The least of several, since the node's own heartbeat may come between. */
static unsigned cost_of_a_change(void)
{
    unsigned least = ALLOCATIONS_MOST;
    for (int i = 0; i < 4; i++) {
        allocations_begin();
        put_node("n2", "10.244.2.0/24", i % 2 ? "192.168.1.6" : "192.168.1.66");
        const unsigned cost = allocations_end();
        least = cost < least ? cost : least;
    }
    return least;
}

static void a_change_costs_the_same_among_a_thousand_nodes(void **state)
{
    char name[16], range[32];
    (void)state;
    const unsigned alone = cost_of_a_change();
    for (int i = 0; i < 1000; i++) {
        snprintf(name, sizeof name, "many%d", i);
        snprintf(range, sizeof range, "10.244.%d.%d/26", 3 + i / 4, i % 4 * 64);
        put_node(name, range, "192.168.1.9");
    }
    assert_in_range(cost_of_a_change(), 1, alone);
    assert_int_equal(rt_count(&w, "routes_apply changes 10.244.2.0/24>192.168.1.66."), 4);
    w.rt.routes_error = "one is out of reach";
    put_node("bad", "10.96.0.0/24", "192.168.1.9");
    assert_in_range(cost_of_a_change(), 1, alone + 5); /* and the words for what is wrong */
    assert_int_equal(rt_count(&w, "routes_apply changes 10.244.2.0/24>192.168.1.66."), 6);
}

static void annotate(const char *node, const char *key, const char *value)
{
    struct buf text CLEANUP_BUF = {0};
    struct json *tree;
    assert_int_equal(json_parse(&a, str_of(api_get(&w, "nodes", "", node)), NULL, &tree, NULL), 0);
    json_set_cstr(&a, json_object_at(&a, json_get(tree, "metadata"), "annotations"), key, value);
    buf_init(&text, 1 << 20);
    json_write(&text, tree);
    api_put(&w, "nodes", "", node, buf_cstr(&text));
    world_run(&w, 100);
}

static void a_kind_is_used_within_100_ms_of_being_offered_and_kept_while_another_node_needs_it(void **state)
{
    static const char wish[] = "machine.keelson.dev/tunnel", open[] = "machine.keelson.dev/tunnels-open";
    (void)state;
    put_node("n2", "10.244.2.0/24", "192.168.1.6");
    assert_null(strstr(api_get(&w, "nodes", "", "n1"), open));
    w.rt.routes_error = "this kernel lacks the module sit";
    annotate("n1", wish, "ipip");
    world_run(&w, 1000);
    assert_string_equal(condition("message"), w.rt.routes_error);
    assert_null(strstr(api_get(&w, "nodes", "", "n1"), open));
    w.rt.routes_error = NULL;
    world_run(&w, 60 * 1000);
    assert_non_null(strstr(api_get(&w, "nodes", "", "n1"), "open\":\"ipip,auto\""));
    assert_int_equal(rt_count(&w, " by "), 0);
    annotate("n2", open, "ipip");
    assert_int_equal(rt_count(&w, "routes_apply changes 10.244.2.0/24>192.168.1.6 by ipip."), 1);
    annotate("n1", wish, "udp");
    world_restart_node(&w);
    world_run(&w, 60 * 1000);
    assert_non_null(strstr(api_get(&w, "nodes", "", "n1"), "open\":\"udp,ipip\""));
    assert_int_equal(rt_count(&w, " by udp"), 0);
    annotate("n2", open, "udp,ipip,of-a-later-release");
    assert_int_equal(rt_count(&w, " by udp"), 1);
}

static void a_new_key_gets_four_more_handshakes_and_belongs_to_one_node(void **state)
{
    static const char name[] = "machine.keelson.dev/wireguard-key", key[] = "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";
    (void)state;
    put_node("n2", "10.244.2.0/24", "192.168.1.6");
    put_node("n3", "10.244.3.0/24", "192.168.1.7");
    annotate("n2", name, key);
    world_run(&w, 500);
    assert_int_equal(rt_count(&w, "routes_apply changes 10.244.2.0/24>192.168.1.6."), 4);
    world_run(&w, 60 * 1000);
    assert_int_equal(rt_count(&w, "routes_apply changes 10.244.2.0/24>192.168.1.6."), 6);
    annotate("n3", name, key);
    world_run(&w, 500);
    assert_string_equal(condition("message"), "node n3: its WireGuard key is used by another node");
    annotate("n3", name, "no key");
    world_run(&w, 500);
    assert_string_equal(condition("status"), "True");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(routes_follow_the_nodes),
        T(pods_that_wait_at_the_start_come_after_the_tunnels_that_give_their_mtu),
        T(a_change_costs_the_same_among_a_thousand_nodes),
        T(a_kind_is_used_within_100_ms_of_being_offered_and_kept_while_another_node_needs_it),
        T(a_new_key_gets_four_more_handshakes_and_belongs_to_one_node),
        T(what_is_not_a_nodes_gets_no_route),
        T(a_node_that_cannot_be_reached_is_told_and_tried_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
