/* How long the flows of a UDPRoute last, and which give way. The Service has no endpoints. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/port/ingress_identity.h"
#include "tests/lib/ingress_world.h"

enum { PRIVATE_PORT = 61000, SHARE = 16384 / 16 * 15 };

static struct listener *begin(struct ingress *g)
{
    static const char set[] =
        "{\"ports\":[{\"port\":61000,\"as\":53,\"udp\":true,\"scope\":\"s\"}],"
        "\"nodes\":[\"10.0.0.1/32\"],\"routes\":[{\"backends\":[{\"service\":\"none\"}],"
        "\"scopedSites\":[{\"layer\":4,\"port\":53,\"scope\":\"s\"}]}]}";
    struct route_set *s;
    world_begin(g);
    assert_int_equal(route_set_new(STR("udp"), str_of(set), &s, NULL), 0);
    assert_int_equal(route_table_put(&g->table, s), 0);
    listeners_settle(g);
    struct listener *l = LIST_OF(g->listeners.prev, struct listener, link);
    assert_int_equal(l->bound_port, PRIVATE_PORT);
    return l;
}

static void send_from(struct listener *l, uint8_t host, uint16_t port, uint32_t mark)
{
    const struct udp_path path = {.peer = {.family = 4, .ip = {10, 0, 0, host}, .port = port},
                                  .mark = mark};
    udp_flows_forward(&l->listen_sockets[0], &path, STR("x"));
}

static void pass_seconds(struct ingress *g, int seconds)
{
    world.now_ns += seconds * 1000000000LL;
    step(g, ' ', 0, STR(""));
}

static void only_nodes_may_send_to_the_private_port(void **state)
{
    struct ingress g;
    struct listener *l = begin(&g);
    (void)state;
    send_from(l, 2, 1, 0);
    assert_int_equal(g.udp.flows.count, 0);
    send_from(l, 1, 1, 0);
    send_from(l, 2, 1, INGRESS_DNAT_MARK);
    send_from(l, 3, 1, INGRESS_IPVS_MARK);
    assert_int_equal(g.udp.flows.count, 3);
    world_end(&g);
}

static void idle_flows_expire(void **state)
{
    struct ingress g;
    struct listener *l = begin(&g);
    (void)state;
    send_from(l, 1, 1, 0);
    send_from(l, 1, 2, 0);
    pass_seconds(&g, 20);
    send_from(l, 1, 1, 0);
    pass_seconds(&g, 20);
    assert_int_equal(g.udp.flows.count, 1);
    pass_seconds(&g, 20);
    assert_int_equal(g.udp.flows.count, 0);
    assert_false(loop_timer_armed(&g.udp.expire));
    world_end(&g);
}

static void a_flood_displaces_no_flow_of_another_namespace(void **state)
{
    static const char set[] =
        "{\"source\":{\"namespace\":\"b\"},\"nodes\":[\"10.0.0.1/32\"],"
        "\"ports\":[{\"port\":61001,\"as\":53,\"udp\":true,\"scope\":\"b\"}],"
        "\"routes\":[{\"scopedSites\":[{\"layer\":4,\"port\":53,\"scope\":\"b\"}]}]}";
    struct ingress g;
    struct listener *flooded = begin(&g);
    struct route_set *s;
    (void)state;
    assert_int_equal(route_set_new(STR("b"), str_of(set), &s, NULL), 0);
    assert_int_equal(route_table_put(&g.table, s), 0);
    listeners_settle(&g);
    g.udp.slots.shares.capacity = 32;
    for (uint16_t port = 0; port < 500; port++) {
        send_from(port % 100 ? flooded : LIST_OF(g.listeners.prev, struct listener, link), 1, port,
                  0);
        pass_seconds(&g, 0);
    }
    assert_int_equal(g.udp.flows.count, 31);
    udp_flows_close(flooded);
    assert_int_equal(g.udp.flows.count, 5);
    assert_non_null(strstr(world.notes, "UDP flows"));
    world_end(&g);
}

static void the_limit_of_flows_is_reported(void **state)
{
    struct ingress g;
    struct listener *l = begin(&g);
    (void)state;
    for (int port = 1; port <= SHARE; port++)
        send_from(l, 1, (uint16_t)port, 0);
    assert_false(l->reported_loss);
    send_from(l, 1, SHARE + 1, 0);
    pass_seconds(&g, 0);
    assert_true(l->reported_loss);
    assert_int_equal(g.udp.flows.count, SHARE);
    route_table_remove(&g.table, STR("udp"));
    listeners_settle(&g);
    assert_int_equal(g.udp.flows.count, 0);
    world_end(&g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_nodes_may_send_to_the_private_port),
        cmocka_unit_test(idle_flows_expire),
        cmocka_unit_test(a_flood_displaces_no_flow_of_another_namespace),
        cmocka_unit_test(the_limit_of_flows_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
