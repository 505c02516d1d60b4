/* Two nodes with a pod each, as network namespaces on one wire: the runtime dies before each of its
 * changes to the kernel in turn, and a pod and a neighbour send what they should not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <fcntl.h>
#include <linux/if_ether.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netpacket/packet.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "drivers/netif/netif.h"
#include "drivers/rules/rules.h"

enum { NODE, PEER, POD, PEERS_POD, NEW_POD, SPACES, PORT = 7000, UDP_PORT = 8285, DIED = 9 };

static int spaces[SPACES];
static int changes_left = -1;

/* Takes the place of libc's, through which all of netlink goes. */
ssize_t send(int fd, const void *p, size_t n, int flags)
{
    const struct nlmsghdr *h = p;
    if (changes_left >= 0 && (h->nlmsg_flags & NLM_F_ACK || h->nlmsg_len < n) && !changes_left--)
        _exit(DIED);
    return sendto(fd, p, n, flags, NULL, 0);
}

static void enter(int space)
{
    assert_int_equal(setns(spaces[space], CLONE_NEWNET), 0);
}

static const char *run(int space, const char *command)
{
    static char out[64 * 1024];
    enter(space);
    FILE *f = popen(command, "r");
    out[fread(out, 1, sizeof out - 1, f)] = 0;
    assert_int_equal(pclose(f), 0);
    return out;
}

static struct net_addr pod_address(int node, int family, uint8_t host)
{
    return family ? (struct net_addr){6, {0xfd, [7] = (uint8_t)node, [15] = host}, PORT, 0}
                  : (struct net_addr){4, {10, 244, (uint8_t)node, host}, PORT, 0};
}

static struct tunnel_end end_of(int node)
{
    return (struct tunnel_end){
        .pods = {{pod_address(node, 0, 0), 24}, {pod_address(node, 1, 0), 64}},
        .address = {{4, {192, 0, 2, (uint8_t)(node + 1)}, 0, 0},
                    {6, {0xfc, [15] = (uint8_t)(node + 1)}, 0, 0}}};
}

static const struct net_prefix cluster[] = {{{4, {10, 244}, 0, 0}, 16}, {{6, {0xfd}, 0, 0}, 56}};
static const struct net_addr service = {4, {10, 96, 0, 7}, PORT, 0};

static int route(int node, enum tunnel_kind kind, unsigned open)
{
    const struct runtime_route r = {.peer = end_of(!node), .kind = kind};
    const struct runtime_routes all = {.at = &r,
                                       .count = 1,
                                       .self = end_of(node),
                                       .cluster = {cluster[0], cluster[1]},
                                       .open = open,
                                       .guarded = ~0u,
                                       .refilter = true,
                                       .udp_port = UDP_PORT};
    return netif_routes_apply(&all, NULL, NULL);
}

static int start_node(int node)
{
    const struct tunnel_end e = end_of(node);
    const struct net_addr none = {0}, backend = pod_address(PEER, 0, 2);
    const struct rules_service s = {
        .protocol = RULES_UDP, .vip = service, .backends = &backend, .backend_count = 1};
    const struct rules_table t = {.services = &s,
                                  .service_count = 1,
                                  .pods = {e.pods[0], e.pods[1]},
                                  .cluster = {cluster[0], cluster[1]}};
    for (int i = 0; i < 2; i++)
        if (netif_node_setup(&e.pods[i], &none, NULL) || rules_begin(&e.pods[i], &cluster[i], NULL))
            return -1;
    return rules_apply(&t, NULL) || route(node, TUNNEL_AUTO, (unsigned)node << TUNNEL_VXLAN);
}

static int attach(int node, int space, const char *uid, uint8_t host)
{
    const struct net_addr own[] = {pod_address(node, 0, host), pod_address(node, 1, host)};
    return netif_pod_attach(uid, spaces[space], own, 2, NULL);
}

static int setup(void **state)
{
    char command[256];
    cpu_set_t one; /* packets arrive in the order in which they were sent */
    (void)state;
    CPU_ZERO(&one);
    CPU_SET(sched_getcpu(), &one);
    assert_int_equal(sched_setaffinity(0, sizeof one, &one), 0);
    for (int i = 0; i < SPACES; i++) {
        assert_int_equal(unshare(CLONE_NEWNET), 0);
        spaces[i] = open("/proc/self/ns/net", O_RDONLY);
        run(i, "ip link set lo up && sysctl -qw net.ipv6.conf.default.accept_dad=0 "
               "net.ipv4.conf.all.rp_filter=0");
    }
    snprintf(command, sizeof command,
             "ip link add eth0 type veth peer name eth0 netns /proc/self/fd/%d", spaces[PEER]);
    run(NODE, command);
    for (int node = NODE; node <= PEER; node++) {
        snprintf(command, sizeof command,
                 "ip addr add 192.0.2.%d/24 dev eth0 && ip addr add fc00::%d/64 dev eth0 && ip "
                 "link set eth0 up",
                 node + 1, node + 1);
        run(node, command);
        assert_int_equal(start_node(node) || attach(node, POD + node, "pod", 2), 0);
    }
    return 0;
}

/* ---- packets ---- */

static int socket_in(int space, int domain, int type, int protocol)
{
    const struct timeval limit = {20, 0};
    enter(space);
    int fd = socket(domain, type, protocol);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit), 0);
    return fd;
}

static int listen_in(int space, uint16_t port)
{
    const struct sockaddr_in6 any = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    int fd = socket_in(space, AF_INET6, SOCK_DGRAM, 0);
    assert_int_equal(bind(fd, (const struct sockaddr *)&any, sizeof any), 0);
    return fd;
}

/* protocol 0: UDP. */
static void say(int space, int protocol, struct net_addr to, char word)
{
    struct sockaddr_in four = {.sin_family = AF_INET, .sin_port = htons(to.port)};
    struct sockaddr_in6 six = {.sin6_family = AF_INET6, .sin6_port = htons(to.port)};
    memcpy(&four.sin_addr, to.ip, 4);
    memcpy(&six.sin6_addr, to.ip, 16);
    int fd = socket_in(space, to.family == 6 ? AF_INET6 : AF_INET, protocol ? SOCK_RAW : SOCK_DGRAM,
                       protocol);
    assert_int_equal(to.family == 6
                         ? sendto(fd, &word, 1, 0, (struct sockaddr *)&six, sizeof six)
                         : sendto(fd, &word, 1, 0, (struct sockaddr *)&four, sizeof four),
                     1);
    close(fd);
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
    const int fd = listen_in(to, PORT);
    say(from, 0, at, 'y');
    return heard(fd) == 'y';
}

static bool flows(void)
{
    bool all = reaches(POD, PEERS_POD, service);
    for (int i = 0; i < 2; i++)
        all = all && reaches(POD, PEERS_POD, pod_address(PEER, i, 2)) &&
              reaches(PEERS_POD, POD, pod_address(NODE, i, 2));
    return all;
}

/* ---- deaths ---- */

static int restart(void)
{
    return start_node(NODE);
}

static int to_tunnel(void)
{
    return route(NODE, TUNNEL_VXLAN, 1u << TUNNEL_VXLAN);
}

static int from_tunnel(void)
{
    return route(NODE, TUNNEL_AUTO, 0);
}

static int add_pod(void)
{
    return attach(NODE, NEW_POD, "new", 3) || netif_pod_limit("new", 1000000, 1000000, NULL);
}

static int remove_pod(void)
{
    return netif_pod_detach("new", NULL);
}

static void sweep(const char *name, int (*before)(void), int (*work)(void))
{
    static const char look[] =
        "printf '%s\\n' 'route show table all proto 107' addr 'neigh show nud permanent' | "
        "ip -br -b - | sed 's/@if[0-9]*//; s/fe80[^ ]*.64//; s/ [A-Z]* / /; s/  */ /g' | sort; "
        "nft list ruleset | sort";
    int status = DIED << 8, n;
    enter(NODE);
    assert_int_equal(before() || work(), 0);
    char *whole = strdup(run(NODE, look));
    for (n = 0; WEXITSTATUS(status) == DIED; n++) {
        assert_int_equal(before(), 0);
        const pid_t pid = fork();
        if (pid == 0) {
            changes_left = n;
            _exit(work() != 0);
        }
        waitpid(pid, &status, 0);
        if (!flows())
            fail_msg("%s, cut short after %d changes: packets are lost", name, n);
        enter(NODE);
        assert_int_equal(work(), 0);
        assert_string_equal(run(NODE, look), whole);
    }
    free(whole);
    printf("# %s: %d deaths\n", name, n - 1);
    assert_true(status == 0 && n > 2);
}

static void a_death_at_any_step_loses_no_packet_and_the_next_try_ends_the_same(void **state)
{
    (void)state;
    sweep("a restart", from_tunnel, restart);
    sweep("to a tunnel", from_tunnel, to_tunnel);
    sweep("from a tunnel", to_tunnel, from_tunnel);
    sweep("a new pod", remove_pod, add_pod);
    sweep("a pod's end", add_pod, remove_pod);
}

static void a_tunnel_whose_port_is_taken_does_not_open_and_holds_up_no_route(void **state)
{
    const int other = listen_in(NODE, UDP_PORT);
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
    assert_int_equal(from_tunnel(), 0);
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
    static const int protocols[] = {0, IPPROTO_IPIP, IPPROTO_IPV6};
    (void)state;
    for (int i = 0; i < 9; i++) {
        const int protocol = protocols[i % 3], space = i < 3 ? NODE : PEER;
        struct net_addr to = i < 6 ? end_of(space).address[0] : pod_address(PEER, 0, 1);
        const int fd =
            protocol ? socket_in(space, AF_INET, SOCK_RAW, protocol) : listen_in(space, UDP_PORT);
        to.port = UDP_PORT;
        say(POD, protocol, to, 'n');
        say(!space, protocol, to, 'y');
        assert_int_equal(heard(fd), 'y');
    }
}

static void neither_a_neighbour_nor_a_tunnel_leads_to_loopback_or_past_the_pods(void **state)
{
    const int fd = listen_in(NODE, PORT);
    (void)state;
    assert_int_equal(to_tunnel(), 0);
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
        cmocka_unit_test(a_death_at_any_step_loses_no_packet_and_the_next_try_ends_the_same),
        cmocka_unit_test(a_tunnel_whose_port_is_taken_does_not_open_and_holds_up_no_route),
        cmocka_unit_test(to_a_node_without_an_ipv6_address_that_family_alone_takes_the_tunnel),
        cmocka_unit_test(a_pod_advertises_no_router_and_no_neighbour_but_itself),
        cmocka_unit_test(a_pod_sends_no_packets_of_a_tunnel_to_any_node),
        cmocka_unit_test(neither_a_neighbour_nor_a_tunnel_leads_to_loopback_or_past_the_pods),
    };
    if (geteuid() != 0) {
        printf("1..0 # SKIP network namespaces need root\n");
        return 0;
    }
    return cmocka_run_group_tests(tests, setup, NULL);
}
