/* Between two nodes: tunnels that cannot be had, and a pod and a neighbour that send what they
 * should not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <linux/if_ether.h>
#include <net/if.h>
#include <netpacket/packet.h>
#include <stdio.h>
#include <unistd.h>

#include "drivers/netif/netif.h"
#include "drivers/netif/tunnel.h"
#include "kernel-glue/netlink/conntrack.h"
#include "tests/fault/two_nodes.h"
#include "tests/lib/needs.h"

static int setup(void **state)
{
    (void)state;
    nodes_make();
    return 0;
}

/* The last byte of the next packet. Closes the socket. */
static char heard(int fd)
{
    char bytes[256];
    const ssize_t n = recv(fd, bytes, sizeof bytes, 0);
    close(fd);
    return n > 0 ? bytes[n - 1] : 0;
}

static bool reaches(int from, int to, struct net_addr at)
{
    const int fd = listen_in(to, SOCK_DGRAM, PORT);
    say(from, 0, at, 'y');
    return heard(fd) == 'y';
}

static bool flows(void)
{
    bool all = true;
    for (int i = 0; i < 2; i++)
        all = all && reaches(POD, PEERS_POD, pod_address(PEER, i, 2)) &&
              reaches(PEERS_POD, POD, pod_address(NODE, i, 2));
    return all;
}

static void a_tunnel_whose_port_is_taken_does_not_open_and_holds_up_no_route(void **state)
{
    const int other = listen_in(NODE, SOCK_DGRAM, UDP_PORT);
    (void)state;
    assert_int_equal(route(NODE, TUNNEL_AUTO, 1u << TUNNEL_UDP), -E_UNAVAILABLE);
    assert_true(flows());
    close(other);
}

static void to_a_node_without_an_ipv6_address_that_family_alone_takes_the_tunnel(void **state)
{
    struct runtime_route r = {.peer = end_of(PEER)};
    const struct runtime_routes one = {.at = &r, .count = 1, .partial = true, .self = end_of(NODE)};
    (void)state;
    r.peer.address[1].family = 0;
    enter(NODE);
    assert_int_equal(netif_routes_apply(&one, NULL, NULL), 0);
    assert_string_equal(run(NODE, "ip route show table all proto 107 | cut -d' ' -f5"),
                        "eth0\nkeelson-vxlan\n");
    assert_true(flows());
    enter(NODE);
    assert_int_equal(route(NODE, TUNNEL_AUTO, 0), 0);
}

static bool note_port(void *ports, const struct conntrack_flow *f)
{
    ((bool *)ports)[f->to.port] = true;
    return false;
}

static void only_what_is_inside_of_vxlan_is_tracked(void **state)
{
    static bool ports[UINT16_MAX + 1];
    (void)state;
    enter(NODE);
    assert_int_equal(route(NODE, TUNNEL_VXLAN, 1u << TUNNEL_VXLAN), 0);
    assert_true(flows());
    for (int node = PEER; node >= NODE; node--) {
        enter(node);
        assert_int_equal(
            conntrack_forget(&(struct conntrack_filter){.family = 4}, note_port, ports, NULL), 0);
    }
    assert_true(ports[PORT] && !ports[TUNNEL_PORT]);
    assert_int_equal(route(NODE, TUNNEL_AUTO, 0), 0);
}

/* ---- hostile neighbours ---- */

struct discovery {
    uint8_t type, source, target,
        mac;     /* hosts of the node's range: 1 the gateway, 2 the pod itself */
    bool hidden; /* behind an extension header */
};

static int wire(int space, const char *link)
{
    const int fd = socket_in(space, AF_PACKET, SOCK_RAW, 0);
    const struct sockaddr_ll at = {AF_PACKET, htons(ETH_P_IPV6),
                                   .sll_ifindex = (int)if_nametoindex(link)};
    assert_int_equal(bind(fd, (const struct sockaddr *)&at, sizeof at), 0);
    return fd;
}

static void put_mac(uint8_t host, uint8_t *to)
{
    const struct net_addr a = pod_address(NODE, 0, host);
    netif_mac(&a, to);
}

/* Its number is its hop limit, which is 255 in real ones. */
static void send_discovery(int fd, struct discovery d, uint8_t number)
{
    uint8_t frame[ETH_HLEN + 80] = {[12] = 0x86, 0xdd, 0x60}, *ip = frame + ETH_HLEN;
    uint8_t *icmp = ip + (d.hidden ? 48 : 40);
    put_mac(1, frame);
    put_mac(2, frame + ETH_ALEN);
    ip[5] = d.hidden ? 40 : 32;
    ip[6] = d.hidden ? IPPROTO_DSTOPTS : IPPROTO_ICMPV6;
    ip[7] = number;
    memcpy(ip + 8, pod_address(NODE, 1, d.source).ip, 16);
    memcpy(ip + 24, pod_address(NODE, 1, 1).ip, 16);
    ip[40] = IPPROTO_ICMPV6;
    icmp[0] = d.type;
    memcpy(icmp + 8, pod_address(NODE, 1, d.target).ip, 16);
    put_mac(d.mac, icmp + 26);
    assert_true(send(fd, frame, ETH_HLEN + 40u + ip[5], 0) > 0);
}

static void a_pod_advertises_no_router_and_no_neighbour_but_itself(void **state)
{
    enum { FIRST = 100 };
    static const struct discovery frames[] = {
        {134, 2, 2, 2, false}, {134, 2, 2, 2, true}, /* CVE-2020-10749 */
        {137, 2, 3, 2, false}, {136, 2, 1, 2, false}, {136, 2, 3, 2, false},
        {136, 2, 3, 2, true},  {136, 2, 2, 3, false}, {135, 3, 1, 2, false},
        {135, 2, 1, 3, false}, {136, 2, 2, 2, false} /* the true one */};
    const int count = sizeof frames / sizeof frames[0], in = wire(NODE, NETIF_BRIDGE),
              out = wire(POD, "eth0");
    uint8_t frame[256] = {0};
    (void)state;
    for (int i = 0; i < count; i++)
        send_discovery(out, frames[i], (uint8_t)(FIRST + i));
    while (frame[ETH_HLEN + 7] < FIRST || frame[ETH_HLEN + 7] == 255)
        assert_true(recv(in, frame, sizeof frame, 0) > 0);
    assert_int_equal(frame[ETH_HLEN + 7] - FIRST, count - 1);
}

static void a_pod_sends_no_packets_of_a_tunnel_to_any_node(void **state)
{
    static const int protocols[] = {0, IPPROTO_IPIP, IPPROTO_IPV6, IPPROTO_GRE};
    (void)state;
    for (int i = 0; i < 12; i++) {
        const int protocol = protocols[i % 4], space = i < 4 ? NODE : PEER;
        struct net_addr to = i < 8 ? end_of(space).address[0] : pod_address(PEER, 0, 1);
        const int fd = protocol ? socket_in(space, AF_INET, SOCK_RAW, protocol)
                                : listen_in(space, SOCK_DGRAM, UDP_PORT);
        to.port = UDP_PORT;
        say(POD, protocol, to, 'n');
        say(!space, protocol, to, 'y');
        assert_int_equal(heard(fd), 'y');
    }
}

static void neither_a_neighbour_nor_a_tunnel_leads_to_loopback_or_past_the_pods(void **state)
{
    const int fd = listen_in(NODE, SOCK_DGRAM, PORT);
    (void)state;
    assert_int_equal(route(NODE, TUNNEL_VXLAN, 1u << TUNNEL_VXLAN), 0);
    run(NODE, "ip addr add 198.51.100.1 dev lo; sysctl -qw net.ipv4.conf.all.route_localnet=1");
    enter(PEER);
    assert_int_equal(route(PEER, TUNNEL_VXLAN, 0), 0);
    run(PEER,
        "ip route add 198.51.100.1 via 10.244.0.0 dev keelson-vxlan onlink && ip addr flush dev lo "
        "&& "
        "sysctl -qw net.ipv4.conf.all.route_localnet=1 && ip route add 127.0.0.1 via 192.0.2.1");
    say(PEER, 0, (struct net_addr){4, {127, 0, 0, 1}, PORT, 0}, 'l'); /* CVE-2020-8558 */
    say(PEER, 0, (struct net_addr){4, {198, 51, 100, 1}, PORT, 0}, 't');
    say(PEER, 0, pod_address(NODE, 0, 1), 'y');
    assert_int_equal(heard(fd), 'y');
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_tunnel_whose_port_is_taken_does_not_open_and_holds_up_no_route),
        cmocka_unit_test(to_a_node_without_an_ipv6_address_that_family_alone_takes_the_tunnel),
        cmocka_unit_test(only_what_is_inside_of_vxlan_is_tracked),
        cmocka_unit_test(a_pod_advertises_no_router_and_no_neighbour_but_itself),
        cmocka_unit_test(a_pod_sends_no_packets_of_a_tunnel_to_any_node),
        cmocka_unit_test(neither_a_neighbour_nor_a_tunnel_leads_to_loopback_or_past_the_pods),
    };
    if (needs_skip("network_test", NEED_POD_NETWORK | NEED_IPV6 | NEED_VXLAN))
        return 0;
    return cmocka_run_group_tests(tests, setup, NULL);
}
