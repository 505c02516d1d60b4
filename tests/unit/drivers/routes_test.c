/* Routes between nodes with real packets: two nodes and a router as network namespaces on one wire. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <arpa/inet.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "drivers/netif/netif.h"
#include "drivers/rules/rules.h"
#include "tests/lib/needs.h"
#include "tests/lib/waiting.h"

enum { NODES = 2, SILENCE_S = 3 };

static int space[NODES], pod[NODES]; /* network namespaces */

static void must(const char *command)
{
    if (system(command) != 0)
        fail_msg("%s", command);
}

static void enter(int node)
{
    assert_int_equal(setns(space[node], CLONE_NEWNET), 0);
}

/* What a command prints on a node, without the line's end. */
static const char *ask(int node, const char *command)
{
    static char out[4096];
    enter(node);
    FILE *f = popen(command, "r");
    size_t n = fread(out, 1, sizeof out - 1, f);
    pclose(f);
    while (n && (out[n - 1] == '\n' || out[n - 1] == ' '))
        n--;
    out[n] = 0;
    return out;
}

static struct net_prefix prefix(const char *text)
{
    struct net_prefix p;
    assert_int_equal(net_prefix_parse(str_of(text), &p), 0);
    return p;
}

static struct net_addr addr(const char *text)
{
    struct net_addr a;
    assert_int_equal(net_addr_parse(str_of(text), false, &a), 0);
    return a;
}

static struct runtime_route route(const char *to, const char *via)
{
    return (struct runtime_route){.peer = {.pods = {prefix(to)}, .address = {addr(via ? via : "0.0.0.0")}}, .gone = !via};
}

static struct runtime_routes round_of(int node, const struct runtime_route *r, size_t n)
{
    return (struct runtime_routes){.at = r, .count = n, .cluster = {prefix("10.244.0.0/16")},
                                   .self = (node ? route("10.244.2.0/24", "192.0.2.2") : route("10.244.1.0/24", "192.0.2.1")).peer};
}

static int routes(int node, const struct runtime_route *r, size_t n, struct err *err)
{
    const struct runtime_routes all = round_of(node, r, n);
    enter(node);
    return netif_routes_apply(&all, NULL, err);
}

/* One change on the first node; via NULL: the route goes. */
static void change(const char *to, const char *via)
{
    const struct runtime_route r = route(to, via);
    struct runtime_routes one = round_of(0, &r, 1);
    struct err err = {0};
    enter(0);
    one.partial = true;
    if (netif_routes_apply(&one, NULL, &err) < 0)
        fail_msg("%s", err.text);
}

/* Each node: 192.0.2.N on the wire, pods 10.244.N.0/24, one of which is .2 in a namespace of its own. */
static void make_node(int node)
{
    char command[256], pods[32];
    struct err err = {0};
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    space[node] = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
    must("ip link set lo up");
    if (node == 0)
        must("ip link add eth0 type veth peer name other");
    else {
        enter(0);
        snprintf(command, sizeof command, "ip link set other netns /proc/%d/fd/%d name eth0", (int)getpid(), space[node]);
        must(command);
        enter(node);
    }
    snprintf(command, sizeof command, "ip addr add 192.0.2.%d/24 dev eth0 && ip link set eth0 up", node + 1);
    must(command);
    snprintf(pods, sizeof pods, "10.244.%d.0/24", node + 1);
    struct net_prefix p = prefix(pods);
    struct net_addr none = {0}, in = p.addr;
    struct rules_table t = {.pods = {p}, .cluster = {prefix("10.244.0.0/16")}};
    in.ip[3] = 2;
    assert_int_equal(netif_node_setup(&p, &none, &err), 0);
    assert_int_equal(rules_apply(&t, NULL, &err), 0);
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    pod[node] = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
    enter(node);
    assert_int_equal(netif_pod_attach(node ? "pod-b" : "pod-a", pod[node], &in, 1, &err), 0);
}

static int setup(void **state)
{
    (void)state;
    for (int i = 0; i < NODES; i++)
        make_node(i);
    return 0;
}

/* Who the pod of node 1 sees when the pod of node 0 connects to it; "" when nothing arrives. */
static const char *seen_from(int wait_s)
{
    static char text[INET_ADDRSTRLEN];
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(8080)}, peer;
    struct timeval limit = {wait_s, 0};
    socklen_t n = sizeof peer;
    text[0] = 0;
    assert_int_equal(setns(pod[1], CLONE_NEWNET), 0);
    int server = socket(AF_INET, SOCK_STREAM, 0), one = 1;
    setsockopt(server, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    assert_int_equal(bind(server, (struct sockaddr *)&at, sizeof at), 0);
    assert_int_equal(listen(server, 1), 0);
    assert_int_equal(setns(pod[0], CLONE_NEWNET), 0);
    int client = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(client, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    inet_pton(AF_INET, "10.244.2.2", &at.sin_addr);
    if (connect(client, (struct sockaddr *)&at, sizeof at) == 0) {
        int fd = accept(server, (struct sockaddr *)&peer, &n);
        inet_ntop(AF_INET, &peer.sin_addr, text, sizeof text);
        close(fd);
    }
    close(client);
    close(server);
    return text;
}

static void pods_of_two_nodes_reach_each_other_under_their_own_addresses(void **state)
{
    struct runtime_route there = route("10.244.2.0/24", "192.0.2.2");
    struct runtime_route back = route("10.244.1.0/24", "192.0.2.1");
    struct err err = {0};
    (void)state;
    assert_string_equal(seen_from(SILENCE_S), "");
    assert_int_equal(routes(0, &there, 1, &err), 0);
    assert_int_equal(routes(1, &back, 1, &err), 0);
    assert_int_equal(routes(1, &back, 1, &err), 0); /* again is the same */
    assert_string_equal(seen_from(TEST_DEADLINE_S), "10.244.1.2");
    assert_string_equal(ask(0, "ip -o route show proto 107"), "10.244.2.0/24 via 192.0.2.2 dev eth0 metric 700");
    /* Outside of the cluster's range the node's address is what others see. */
    struct rules_table alone = {.pods = {prefix("10.244.1.0/24")}};
    enter(0);
    assert_int_equal(rules_apply(&alone, NULL, &err), 0);
    assert_string_equal(seen_from(TEST_DEADLINE_S), "192.0.2.1");
    alone.cluster[0] = prefix("10.244.0.0/16");
    enter(0);
    assert_int_equal(rules_apply(&alone, NULL, &err), 0);
    assert_string_equal(seen_from(TEST_DEADLINE_S), "10.244.1.2");
}

static void what_is_no_more_is_removed_and_others_routes_stay(void **state)
{
    struct runtime_route r[] = {route("10.244.3.0/24", "192.0.2.3"), route("10.244.4.0/24", "192.0.2.4")};
    struct err err = {0};
    (void)state;
    enter(0);
    must("ip route add 10.244.9.0/24 via 192.0.2.9");
    assert_int_equal(routes(0, r, 2, &err), 0);
    assert_string_equal(ask(0, "ip -o route show proto 107 | cut -d' ' -f1-3 | tr '\\n' ,"),
                        "10.244.3.0/24 via 192.0.2.3,10.244.4.0/24 via 192.0.2.4,");
    r[1].peer.address[0] = addr("192.0.2.44"); /* the node's address has changed */
    assert_int_equal(routes(0, &r[1], 1, &err), 0);
    assert_string_equal(ask(0, "ip -o route show proto 107 | cut -d' ' -f1-3"), "10.244.4.0/24 via 192.0.2.44");
    assert_int_equal(routes(0, NULL, 0, &err), 0);
    assert_string_equal(ask(0, "ip -o route show proto 107"), "");
    assert_string_equal(ask(0, "ip -o route show 10.244.9.0/24"), "10.244.9.0/24 via 192.0.2.9 dev eth0");
}

static void an_address_without_a_way_is_told_and_the_others_are_routed(void **state)
{
    struct runtime_route r[] = {route("10.244.5.0/24", "203.0.113.5"),
                                route("10.244.6.0/24", "192.0.2.6"),
                                route("10.244.7.0/24", "192.0.2.1")};
    struct err err = {0};
    (void)state;
    enter(0);
    assert_int_equal(routes(0, r, 3, &err), -E_UNAVAILABLE);
    assert_non_null(strstr(err.text, "10.244.5.0/24 via 203.0.113.5: this node has no route to the address"));
    assert_non_null(strstr(err.text, "10.244.7.0/24 via 192.0.2.1")); /* the node's own */
    assert_string_equal(ask(0, "ip -o route show proto 107 | cut -d' ' -f1-3"), "10.244.6.0/24 via 192.0.2.6");
    /* A node that moves away takes its old route with it. */
    r[1].peer.address[0] = addr("203.0.113.6");
    assert_int_equal(routes(0, &r[1], 1, &err), -E_UNAVAILABLE);
    assert_string_equal(ask(0, "ip -o route show proto 107"), "");
}

static void a_node_behind_a_router_is_a_peer_of_the_tunnel_while_it_is_there(void **state)
{
    static const char peers[] = "{ bridge fdb show dev keelson-vxlan; ip -4 neigh show dev keelson-vxlan; } | xargs";
    struct err err = {0};
    (void)state;
    enter(0);
    must("ip route add 203.0.113.0/24 via 192.0.2.254");
    change("10.244.5.0/24", "203.0.113.5");
    change("10.244.6.0/24", "203.0.113.6");
    change("10.244.5.0/24", "203.0.113.55");
    change("10.244.6.0/24", "192.0.2.6");
    assert_string_equal(ask(0, peers), "0a:6b:0a:f4:05:00 dst 203.0.113.55 self permanent "
                                       "10.244.5.0 lladdr 0a:6b:0a:f4:05:00 PERMANENT");
    must("ip link show keelson-vxlan | grep -q ' mtu 1450 '");
    change("10.244.5.0/24", NULL);
    assert_string_equal(ask(0, peers), "");
    assert_string_equal(ask(0, "ip -o route show proto 107 | cut -d' ' -f1-3"), "10.244.6.0/24 via 192.0.2.6");
    assert_int_equal(routes(0, NULL, 0, &err), 0);
    assert_string_equal(ask(0, "ip link show type vxlan"), "");
}

/* Tailscale's routes have the global scope, so the kernel accepts no gateway on them. */
static void a_peer_that_cannot_be_a_gateway_is_reached_through_the_tunnel(void **state)
{
    struct err err = {0};
    (void)state;
    enter(0);
    must("ip route add 100.64.0.2 dev eth0 scope global table 52 && ip rule add priority 5270 lookup 52");
    change("10.244.5.0/24", "100.64.0.2");
    assert_string_equal(ask(0, "ip -o route show proto 107 | cut -d' ' -f1-5"), "10.244.5.0/24 via 10.244.5.0 dev keelson-vxlan");
    must("ip link show keelson-vxlan | grep -q ' mtu 1450 ' && ip rule del priority 5270");
    assert_int_equal(routes(0, NULL, 0, &err), 0);
}

static void a_pod_sends_no_packets_of_our_tunnel(void **state)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(4789)};
    struct timeval limit = {TEST_DEADLINE_S, 0};
    uint8_t header[8] = {8};
    (void)state;
    inet_pton(AF_INET, "192.0.2.2", &at.sin_addr);
    enter(1);
    int server = socket(AF_INET, SOCK_DGRAM, 0);
    setsockopt(server, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    assert_int_equal(bind(server, (struct sockaddr *)&at, sizeof at), 0);
    assert_int_equal(setns(pod[0], CLONE_NEWNET), 0);
    int client = socket(AF_INET, SOCK_DGRAM, 0);
    for (header[6] = 107; header[6] <= 108; header[6]++)
        assert_int_equal(sendto(client, header, sizeof header, 0, (struct sockaddr *)&at, sizeof at), sizeof header);
    assert_int_equal(recv(server, header, sizeof header, 0), sizeof header);
    assert_int_equal(header[6], 108); /* somebody else's */
    close(client);
    close(server);
}

static void another_range_leaves_one_address_on_the_bridge(void **state)
{
    struct net_prefix p = prefix("10.244.8.0/24");
    struct net_addr none = {0};
    struct err err = {0};
    (void)state;
    enter(0);
    assert_int_equal(netif_node_setup(&p, &none, &err), 0);
    assert_string_equal(ask(0, "ip -o -4 addr show dev keelson0 | tr -s ' ' | cut -d' ' -f4"), "10.244.8.1/24");
}

/* A packet that is too large for the way out is lost, and often nobody says so. */
static void pods_have_the_mtu_of_the_way_out(void **state)
{
    struct net_addr in = addr("10.244.8.9");
    struct err err = {0};
    (void)state;
    enter(0);
    must("ip link set eth0 mtu 1400; ip route add default via 192.0.2.254 dev eth0");
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    int inside = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
    enter(0);
    assert_int_equal(netif_pod_attach("pod-c", inside, &in, 1, &err), 0);
    assert_int_equal(setns(inside, CLONE_NEWNET), 0);
    must("ip link show eth0 | grep -q ' mtu 1400 '");
    close(inside);
}

int main(void)
{
    if (needs_skip("routes_test", NEED_POD_NETWORK))
        return 0;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pods_of_two_nodes_reach_each_other_under_their_own_addresses),
        cmocka_unit_test(what_is_no_more_is_removed_and_others_routes_stay),
        cmocka_unit_test(an_address_without_a_way_is_told_and_the_others_are_routed),
        NEEDING(NEED_VXLAN, cmocka_unit_test(a_node_behind_a_router_is_a_peer_of_the_tunnel_while_it_is_there)),
        NEEDING(NEED_VXLAN, cmocka_unit_test(a_peer_that_cannot_be_a_gateway_is_reached_through_the_tunnel)),
        cmocka_unit_test(a_pod_sends_no_packets_of_our_tunnel),
        cmocka_unit_test(another_range_leaves_one_address_on_the_bridge),
        cmocka_unit_test(pods_have_the_mtu_of_the_way_out),
    };
    return cmocka_run_group_tests(tests, setup, NULL);
}
