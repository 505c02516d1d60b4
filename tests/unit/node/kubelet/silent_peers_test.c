/* Which peers a kubelet finds silent, on a network that the test breaks and with a fake clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <unistd.h>

#include "fake_world.h"
#include "kube/health/paths.h"
#include "kube/machine_api/dns_endpoints.h"
#include "kube/machine_api/silent_nodes.h"
#include "lib/base/prng.h"
#include "lib/port/route_probe.h"

enum { PEERS = 100, FDS = 1024, DETECT_MS = 4300, RETURN_MS = 1600, MINUTE_MS = 60 * 1000 };

#define BEHIND_NAT "\"" NODE_BEHIND_NAT "\":\"true\","

static struct world w;
static struct arena a;
static struct network {
    struct host { /* number i is 192.168.2.i, with the pods 10.244.i.0/24 */
        bool off, port_closed;
        unsigned probes;
    } hosts[PEERS + 1];
    unsigned loss_percent, probes;
    bool cannot_send, responds[FDS];
    struct prng prng;
    int pipe[2]; /* its read end never becomes writable */
} net;

static enum next_hop next_hop(const struct net_addr *from, const struct net_addr *to)
{
    (void)from, (void)to;
    return NEXT_HOP_UNKNOWN;
}

static bool is_lost(void)
{
    return prng_below(&net.prng, 100) < net.loss_percent;
}

static int send_probe(const struct net_addr *from, const struct net_addr *to, bool vxlan_only)
{
    const bool to_pod = to->ip[0] == 10;
    struct host *h = &net.hosts[to->ip[to_pod ? 2 : 3]];
    (void)from, (void)vxlan_only;
    assert_int_equal(to->port, 10250);
    if (net.cannot_send)
        return -E_UNAVAILABLE;
    const bool responds = !h->off && (to_pod || !h->port_closed) && !is_lost() && !is_lost();
    const int fd = dup(net.pipe[responds]);
    assert_in_range(fd, 0, FDS - 1);
    net.responds[fd] = responds;
    net.probes++;
    h->probes++;
    return fd;
}

static bool finish(int fd)
{
    assert_int_equal(close(fd), 0);
    return net.responds[fd];
}

static void put_node(const char *name, int number, const char *ready, const char *annotations)
{
    api_put(
        &w, "nodes", "", name,
        arena_printf(&a,
                     "{\"metadata\":{\"name\":\"%s\",\"annotations\":{%s\"" HEALTH_PATHS_ANNOTATION
                     "\":\"{\\\"addresses\\\":[\\\"10.244.%d.254\\\"]}\"}},"
                     "\"spec\":{\"podCIDRs\":[\"10.244.%d.0/24\"]},\"status\":{\"addresses\":["
                     "{\"type\":\"InternalIP\",\"address\":\"192.168.2.%d\"}],"
                     "\"daemonEndpoints\":{\"kubeletEndpoint\":{\"Port\":10250}},\"conditions\":["
                     "{\"type\":\"Ready\",\"status\":\"%s\"},{\"type\":\"" HEALTH_PATHS_CONDITION
                     "\",\"reason\":\"PathsChecked\"}]}}",
                     name, annotations, number, number, number, ready));
}

/* They follow the node's own name, n1. */
static void put_peer(int number, const char *ready, const char *annotations)
{
    put_node(arena_printf(&a, "p%03d", number), number, ready, annotations);
}

static void add_peers(int count)
{
    for (int i = 1; i <= count; i++)
        put_peer(i, "True", "");
    world_run(&w, MINUTE_MS);
}

static int setup(void **state)
{
    static const struct route_probe probe = {next_hop, send_probe, finish, NULL};
    (void)state;
    net = (struct network){0};
    prng_init(&net.prng, 1);
    assert_int_equal(pipe(net.pipe), 0);
    arena_init(&a, 1 << 28);
    world_init(&w);
    w.route_probe = &probe;
    world_start_node(&w);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_done(&w);
    arena_done(&a);
    close(net.pipe[0]);
    close(net.pipe[1]);
    return mem_live_count() == 0 ? 0 : -1;
}

static const char *reported(void)
{
    struct json *lease;
    const struct str text = str_of(api_get(&w, "leases", "kube-node-lease", "n1"));
    assert_int_equal(json_parse(&a, text, NULL, &lease, NULL), 0);
    const struct json *value =
        json_get(json_path(lease, "metadata.annotations"), SILENT_NODES_ANNOTATION);
    return value ? json_cstr(value) : "absent";
}

static size_t silent_count(void)
{
    return node_silent_nodes(w.node)->names.count;
}

static void expect_none_silent_for(int64_t ms)
{
    for (; ms > 0; ms -= 50) {
        world_run(&w, 50);
        assert_int_equal(silent_count(), 0);
    }
}

static void switch_off(int first, int last, bool off)
{
    for (int i = first; i <= last; i++)
        net.hosts[i].off = off;
}

static void each_of_fifteen_peers_is_reported_in_time_and_withdrawn(void **state)
{
    (void)state;
    add_peers(15);
    for (int i = 1; i <= 15; i++) {
        const struct net_addr addr = {.family = 4, .ip = {192, 168, 2, (uint8_t)i}};
        world_run(&w, 370);
        assert_string_equal(reported(), "absent");
        net.hosts[i].off = true;
        world_run(&w, DETECT_MS);
        assert_string_equal(reported(), arena_printf(&a, "p%03d", i));
        assert_true(silent_nodes_have_endpoint(node_silent_nodes(w.node), NULL, &addr));
        net.hosts[i].off = false;
        world_run(&w, RETURN_MS);
        assert_int_equal(silent_count(), 0);
    }
}

static void a_pause_of_two_seconds_or_packet_loss_is_no_silence(void **state)
{
    (void)state;
    add_peers(3);
    for (int i = 0; i < 30; i++) {
        switch_off(1, 3, true);
        expect_none_silent_for(2000);
        switch_off(1, 3, false);
        expect_none_silent_for(1050);
    }
    net.loss_percent = 10;
    expect_none_silent_for(30ll * MINUTE_MS);
}

static void neither_is_a_stall_of_the_node_or_a_lack_of_sockets(void **state)
{
    (void)state;
    add_peers(1);
    net.hosts[1].off = true;
    expect_none_silent_for(1600);
    w.clock.now_ns += 30 * 1000000000ll;
    expect_none_silent_for(100);
    net.hosts[1].off = false;
    expect_none_silent_for(5000);
    net.cannot_send = true;
    expect_none_silent_for(MINUTE_MS);
}

static void a_peer_whose_pods_respond_is_not_silent(void **state)
{
    (void)state;
    add_peers(1);
    net.hosts[1].port_closed = true;
    expect_none_silent_for(MINUTE_MS);
}

static void a_peer_that_has_never_responded_is_not_silent_and_gets_few_probes(void **state)
{
    (void)state;
    net.hosts[1].off = true;
    add_peers(1);
    net.probes = 0;
    expect_none_silent_for(MINUTE_MS);
    assert_in_range(net.probes, 2, 8);
}

static void a_peer_that_moves_or_is_deleted_is_not_silent_any_more(void **state)
{
    (void)state;
    add_peers(2);
    switch_off(1, 3, true);
    world_run(&w, DETECT_MS);
    assert_string_equal(reported(), "p001,p002");
    put_peer(1, "Unknown", "");
    api_remove(&w, "nodes", "", "p002");
    world_run(&w, 100);
    assert_string_equal(reported(), "p001");
    put_node("p001", 3, "True", "");
    expect_none_silent_for(MINUTE_MS);
    assert_string_equal(reported(), "absent");
}

/* It may have moved to another machine, or have been another node's all along. */
static void a_further_address_of_a_silent_peer_is_not_avoided(void **state)
{
    static const char *const addresses[] = {"192.168.2.1", "fd00::1", "192.168.2.2", "fd00::2"};
    struct net_addr addr;
    (void)state;
    add_peers(1);
    api_replace(&w, &a, "nodes", "", "p001", "\"192.168.2.1\"}",
                "\"192.168.2.1\"},{\"type\":\"InternalIP\",\"address\":\"192.168.2.2\"},"
                "{\"type\":\"InternalIP\",\"address\":\"fd00::1\"},"
                "{\"type\":\"InternalIP\",\"address\":\"fd00::2\"}");
    net.hosts[1].off = true;
    world_run(&w, DETECT_MS);
    for (size_t i = 0; i < 4; i++) {
        assert_int_equal(net_addr_parse(str_of(addresses[i]), false, &addr), 0);
        assert_int_equal(silent_nodes_have_endpoint(node_silent_nodes(w.node), NULL, &addr), i < 2);
    }
}

static void a_node_behind_nat_neither_probes_nor_is_probed(void **state)
{
    (void)state;
    add_peers(2);
    put_peer(1, "True", BEHIND_NAT);
    switch_off(1, 2, true);
    world_run(&w, MINUTE_MS);
    assert_string_equal(reported(), "p002");
    put_node("n1", 0, "True", BEHIND_NAT);
    world_run(&w, 100);
    net.probes = 0;
    expect_none_silent_for(MINUTE_MS);
    assert_int_equal(net.probes, 0);
}

static void after_a_restart_a_checked_peer_is_avoided_but_not_reported(void **state)
{
    (void)state;
    add_peers(2);
    switch_off(1, 2, true);
    world_run(&w, DETECT_MS);
    put_node("n1", 0, "True", "");
    api_replace(&w, &a, "nodes", "", "n1", "{\\\"addresses",
                "{\\\"working\\\":[\\\"node/p002\\\"],\\\"addresses");
    world_restart_node(&w);
    world_run(&w, DETECT_MS);
    assert_int_equal(silent_count(), 1);
    assert_true(map_has(&node_silent_nodes(w.node)->names, STR("p002")));
    assert_string_equal(reported(), "absent");
}

static void an_idle_node_renews_no_more_often_and_a_hung_renewal_delays_no_report(void **state)
{
    (void)state;
    add_peers(3);
    const unsigned before = api_count(&w, "PATCH", "/leases/");
    world_run(&w, MINUTE_MS);
    assert_int_equal(api_count(&w, "PATCH", "/leases/") - before, 6);
    w.api.hangs = "/leases/";
    while (api_count(&w, "PATCH", "/leases/") - before == 6)
        world_run(&w, 50);
    w.api.hangs = NULL;
    net.hosts[2].off = true;
    world_run(&w, DETECT_MS);
    assert_string_equal(reported(), "p002");
}

static void among_a_hundred_the_next_three_ready_are_watched_with_bounded_probes(void **state)
{
    (void)state;
    add_peers(PEERS);
    for (int i = 1; i <= 5; i++)
        put_peer(i, "Unknown", "");
    net.probes = 0;
    world_run(&w, MINUTE_MS);
    assert_in_range(net.probes, 1, 12 * 60);
    switch_off(6, 8, true);
    world_run(&w, DETECT_MS);
    assert_string_equal(reported(), "p006,p007,p008");
    net.hosts[77].off = true;
    world_run(&w, 15 * 1000);
    assert_string_equal(reported(), "p006,p007,p008,p077");
}

static void a_node_that_was_cut_off_from_a_hundred_finds_all_again_at_once(void **state)
{
    (void)state;
    add_peers(PEERS);
    switch_off(1, PEERS, true);
    net.probes = 0;
    world_run(&w, MINUTE_MS);
    assert_in_range(net.probes, 1, 50 * 60);
    assert_int_equal(silent_count(), PEERS);
    assert_int_equal(strlen(reported()), 5 * SILENT_NODES_MAX - 1);
    assert_memory_equal(reported(), "p001,p002,p003,", 15);
    switch_off(1, PEERS, false);
    world_run(&w, RETURN_MS);
    assert_string_equal(reported(), "absent");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(each_of_fifteen_peers_is_reported_in_time_and_withdrawn),
        TEST(a_pause_of_two_seconds_or_packet_loss_is_no_silence),
        TEST(neither_is_a_stall_of_the_node_or_a_lack_of_sockets),
        TEST(a_peer_whose_pods_respond_is_not_silent),
        TEST(a_peer_that_has_never_responded_is_not_silent_and_gets_few_probes),
        TEST(a_peer_that_moves_or_is_deleted_is_not_silent_any_more),
        TEST(a_further_address_of_a_silent_peer_is_not_avoided),
        TEST(a_node_behind_nat_neither_probes_nor_is_probed),
        TEST(after_a_restart_a_checked_peer_is_avoided_but_not_reported),
        TEST(an_idle_node_renews_no_more_often_and_a_hung_renewal_delays_no_report),
        TEST(among_a_hundred_the_next_three_ready_are_watched_with_bounded_probes),
        TEST(a_node_that_was_cut_off_from_a_hundred_finds_all_again_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
