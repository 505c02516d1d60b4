/* Who reaches a pod through which address and port, with real packets: a node, a pod of it and a machine
 * outside, as network namespaces. Needs root. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <arpa/inet.h>
#include <fcntl.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "drivers/netif/netif.h"
#include "drivers/rules/policy.h"
#include "drivers/rules/rules.h"
#include "tests/lib/needs.h"
#include "tests/lib/waiting.h"
#include "tests/lib/rule_ids.h"

#define NODE "192.0.2.1"
#define OUTSIDE "192.0.2.2"
#define GATEWAY "10.244.0.1"
#define POD "10.244.0.2"

enum { SILENCE_MS = 700, PORT = 8080 };

static int node, pod, outside; /* network namespaces */
static int server[2];          /* in the pod: TCP and UDP */

static int make_space(void)
{
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    return open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
}

static void enter(int space)
{
    assert_int_equal(setns(space, CLONE_NEWNET), 0);
}

static void must(const char *command)
{
    if (system(command) != 0)
        fail_msg("%s", command);
}

static struct net_prefix prefix(const char *text)
{
    struct net_prefix p;
    assert_int_equal(net_prefix_parse(str_of(text), &p), 0);
    return p;
}

static struct net_addr addr(const char *ip, uint16_t port)
{
    struct net_addr a;
    assert_int_equal(net_addr_parse(str_of(ip), false, &a), 0);
    a.port = port;
    return a;
}

static struct sockaddr_in at(const char *ip, uint16_t port)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons(port)};
    inet_pton(AF_INET, ip, &a.sin_addr);
    return a;
}

/* Only the wait for a packet that must not arrive is short. */
static void set_wait(int fd, bool arrives)
{
    const struct timeval limit = {arrives ? TEST_DEADLINE_S : 0, SILENCE_MS * 1000};
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
}

static int open_socket(int space, int type)
{
    enter(space);
    int fd = socket(AF_INET, type, 0);
    set_wait(fd, true);
    return fd;
}

/* A new link drops packets until a kernel worker has activated it, and ARP retries later than SILENCE_MS. */
static void wait_for_links(void)
{
    const struct sockaddr_in to = at(POD, PORT);
    enter(outside);
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (const struct sockaddr *)&to, sizeof to), 0);
    assert_int_equal(close(accept(server[0], NULL, NULL)), 0);
    close(fd);
}

static int setup(void **state)
{
    char command[256];
    struct err err = {0};
    struct net_prefix pods = prefix("10.244.0.0/24");
    struct net_addr none = {0}, own = addr(POD, 0);
    struct sockaddr_in any = at("0.0.0.0", PORT);
    (void)state;
    outside = make_space();
    node = make_space();
    snprintf(command, sizeof command,
             "ip link set lo up && ip link add eth0 type veth peer name eth0 netns /proc/%d/fd/%d && "
             "ip addr add " NODE "/24 dev eth0 && ip link set eth0 up", (int)getpid(), outside);
    must(command);
    enter(outside);
    must("ip addr add " OUTSIDE "/24 dev eth0 && ip link set eth0 up && ip route add default via " NODE);
    enter(node);
    if (netif_node_setup(&pods, &none, &err) < 0)
        fail_msg("%s", err.text);
    pod = make_space();
    enter(node);
    assert_int_equal(netif_pod_attach("pod", pod, &own, 1, &err), 0);
    for (int i = 0; i < 2; i++) {
        server[i] = open_socket(pod, i ? SOCK_DGRAM : SOCK_STREAM);
        assert_int_equal(bind(server[i], (struct sockaddr *)&any, sizeof any), 0);
    }
    assert_int_equal(listen(server[0], 8), 0);
    wait_for_links();
    return 0;
}

static void apply(const struct rules_service *services, size_t count)
{
    struct rules_table t = {.services = services, .service_count = count, .pods = {prefix("10.244.0.0/24")},
                            .cluster = {prefix("10.244.0.0/16")}};
    struct err err = {0};
    enter(node);
    if (rules_apply(with_rule_ids(&t), NULL, &err) < 0)
        fail_msg("%s", err.text);
}

/* Whom the pod sees when somebody connects to an address; "": nobody arrives. */
static const char *tcp(int from, const char *ip, uint16_t port, bool arrives)
{
    static char text[INET_ADDRSTRLEN];
    struct sockaddr_in to = at(ip, port), peer;
    socklen_t n = sizeof peer;
    int fd = open_socket(from, SOCK_STREAM);
    text[0] = 0;
    set_wait(fd, arrives);
    set_wait(server[0], arrives);
    if (connect(fd, (struct sockaddr *)&to, sizeof to) == 0) {
        int got = accept(server[0], (struct sockaddr *)&peer, &n);
        if (got >= 0)
            inet_ntop(AF_INET, &peer.sin_addr, text, sizeof text);
        close(got);
    }
    close(fd);
    return text;
}

#define assert_tcp(from, ip, port, seen) assert_string_equal(tcp(from, ip, port, (seen)[0]), seen)

/* A datagram there and its answer back, on a socket that is kept: does it come back? */
static bool echo(int fd, const char *ip, uint16_t port, bool arrives)
{
    struct sockaddr_in to = at(ip, port), peer;
    socklen_t n = sizeof peer;
    char byte = 'x';
    set_wait(fd, arrives);
    set_wait(server[1], arrives);
    if (sendto(fd, &byte, 1, 0, (struct sockaddr *)&to, sizeof to) != 1 ||
        recvfrom(server[1], &byte, 1, 0, (struct sockaddr *)&peer, &n) != 1)
        return false;
    return sendto(server[1], &byte, 1, 0, (struct sockaddr *)&peer, n) == 1 && recv(fd, &byte, 1, 0) == 1;
}

static bool udp(int from, const char *ip, uint16_t port, bool arrives)
{
    int fd = open_socket(from, SOCK_DGRAM);
    bool back = echo(fd, ip, port, arrives);
    close(fd);
    return back;
}

static void a_port_of_the_node_is_reached_from_everywhere(void **state)
{
    const struct net_addr to = addr(POD, PORT);
    const struct rules_service open[] = {
        {.protocol = RULES_TCP, .vip = {.port = 80}, .node_port = true, .backends = &to, .backend_count = 1},
        {.protocol = RULES_UDP, .vip = {.port = 80}, .node_port = true, .backends = &to, .backend_count = 1}};
    (void)state;
    apply(open, 2);
    assert_tcp(outside, NODE, 80, OUTSIDE); /* the pod sees who asks */
    assert_tcp(node, NODE, 80, NODE);
    assert_tcp(node, "127.0.0.1", 80, GATEWAY);
    assert_tcp(pod, NODE, 80, GATEWAY); /* itself */
    assert_true(udp(outside, NODE, 80, true));
    assert_true(udp(node, NODE, 80, true));
    assert_true(udp(node, "127.0.0.1", 80, true));
    apply(NULL, 0);
    assert_tcp(outside, NODE, 80, "");
    assert_false(udp(node, NODE, 80, false));
}

static void reach_from_loopback(int space, const char *ip)
{
    const struct net_addr to = addr(ip, PORT);
    const struct sockaddr_in any = at("0.0.0.0", PORT);
    const struct rules_service open[] = {
        {.protocol = RULES_TCP, .vip = {.port = 94}, .node_port = true, .backends = &to, .backend_count = 1, .affinity_s = 9},
        {.protocol = RULES_UDP, .vip = {.port = 94}, .node_port = true, .backends = &to, .backend_count = 1, .masquerade = true}};
    const int in_pod[] = {server[0], server[1]}, fd = open_socket(node, SOCK_DGRAM);
    for (int i = 0; i < 2; i++) {
        server[i] = open_socket(space, i ? SOCK_DGRAM : SOCK_STREAM);
        setsockopt(server[i], SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
        assert_int_equal(bind(server[i], (const struct sockaddr *)&any, sizeof any), 0);
    }
    assert_int_equal(listen(server[0], 8), 0);
    apply(open, 2);
    must("! grep -q 1 /proc/sys/net/ipv4/conf/all/route_localnet /proc/sys/net/ipv4/conf/eth0/route_localnet");
    assert_tcp(node, "127.0.0.1", 94, NODE);
    for (int i = 0; i < 2; i++)
        assert_true(echo(fd, "127.0.0.1", 94, true));
    for (int i = 0; i < 2; i++) {
        close(server[i]);
        server[i] = in_pod[i];
    }
    close(fd);
}

/* Otherwise a veth link neither computes nor verifies checksums. */
static void disable_checksum_offload(int space)
{
    const int fd = open_socket(space, SOCK_DGRAM);
    for (int rx = 0; rx < 2; rx++) {
        struct ethtool_value off = {.cmd = rx ? ETHTOOL_SRXCSUM : ETHTOOL_STXCSUM};
        struct ifreq request = {.ifr_name = "eth0", .ifr_data = (void *)&off};
        assert_int_equal(ioctl(fd, SIOCETHTOOL, &request), 0);
    }
    close(fd);
}

static void a_node_port_at_loopback_reaches_any_machine(void **state)
{
    (void)state;
    reach_from_loopback(outside, OUTSIDE);
    reach_from_loopback(node, NODE);
    disable_checksum_offload(node);
    disable_checksum_offload(outside);
    reach_from_loopback(outside, OUTSIDE);
}

/* CVE-2019-9946 */
static void a_host_port_takes_neither_a_node_port_nor_another_address(void **state)
{
    const struct net_addr to = addr(POD, PORT);
    const struct rules_service open[] = {
        {.protocol = RULES_TCP, .vip = addr(NODE, 91), .host_port = true, .backends = &to, .backend_count = 1},
        {.protocol = RULES_TCP, .vip = addr(OUTSIDE, 92), .host_port = true, .backends = &to, .backend_count = 1},
        {.protocol = RULES_TCP, .vip = {.port = 93}, .node_port = true, .host_port = true, .backends = &to, .backend_count = 1},
        {.protocol = RULES_TCP, .vip = {.port = 91}, .node_port = true, .masquerade = true, .backends = &to, .backend_count = 1}};
    (void)state;
    apply(open, 3);
    assert_tcp(outside, NODE, 91, OUTSIDE);
    assert_tcp(node, OUTSIDE, 92, "");
    assert_tcp(outside, NODE, 93, OUTSIDE);
    apply(open, 4);
    assert_tcp(outside, NODE, 91, GATEWAY); /* only the Service masquerades */
}

static void a_port_of_one_address_is_not_on_the_others(void **state)
{
    const struct net_addr to = addr(POD, PORT);
    const struct rules_service open[] = {
        {.protocol = RULES_TCP, .vip = addr("127.0.0.1", 81), .backends = &to, .backend_count = 1},
        {.protocol = RULES_TCP, .vip = addr(NODE, 82), .backends = &to, .backend_count = 1}};
    (void)state;
    apply(open, 2);
    assert_tcp(node, "127.0.0.1", 81, GATEWAY);
    assert_tcp(node, NODE, 81, "");
    assert_tcp(outside, NODE, 81, "");
    assert_tcp(node, "127.0.0.1", 82, "");
    assert_tcp(outside, NODE, 82, OUTSIDE);
}

/* The bridge routes loopback addresses: a pod that sends there must find nobody. */
static void what_listens_on_loopback_is_the_nodes_own(void **state)
{
    struct sockaddr_in own = at("127.0.0.1", 83);
    (void)state;
    apply(NULL, 0);
    int fd = open_socket(node, SOCK_DGRAM);
    assert_int_equal(bind(fd, (struct sockaddr *)&own, sizeof own), 0);
    enter(pod);
    must("sysctl -qw net.ipv4.conf.all.route_localnet=1; ip link set lo down; ip addr flush dev lo; "
         "ip route flush table local 127.0.0.0/8; ip route add 127.0.0.1 via " GATEWAY " dev eth0 onlink src " POD);
    int from = open_socket(pod, SOCK_DGRAM);
    char byte = 'x';
    if (sendto(from, &byte, 1, 0, (struct sockaddr *)&own, sizeof own) != 1)
        fail_msg("the pod cannot send to the node's loopback: the test shows nothing");
    set_wait(fd, false);
    assert_int_equal(recv(fd, &byte, 1, 0), -1);
    enter(pod);
    must("ip route del 127.0.0.1; ip link set lo up");
    close(from);
    close(fd);
}

/* CVE-2020-8558, also where somebody else has let the card route such addresses. */
static void nor_does_a_neighbour_reach_loopback(void **state)
{
    struct sockaddr_in own = at("127.0.0.1", 88);
    char byte = 'x';
    (void)state;
    apply(NULL, 0);
    must("sysctl -qw net.ipv4.conf.eth0.route_localnet=1");
    const int fd = open_socket(node, SOCK_DGRAM), from = open_socket(outside, SOCK_DGRAM);
    assert_int_equal(bind(fd, (struct sockaddr *)&own, sizeof own), 0);
    must("sysctl -qw net.ipv4.conf.eth0.route_localnet=1");
    assert_int_equal(sendto(from, &byte, 1, 0, (struct sockaddr *)&own, sizeof own), 1);
    set_wait(fd, false);
    assert_int_equal(recv(fd, &byte, 1, 0), -1);
    enter(node);
    must("nft delete table ip keelson"); /* it was the rule that held */
    assert_int_equal(sendto(from, &byte, 1, 0, (struct sockaddr *)&own, sizeof own), 1);
    set_wait(fd, true);
    assert_int_equal(recv(fd, &byte, 1, 0), 1);
    close(from);
    close(fd);
}

static void a_flow_outlives_a_policy_but_not_its_pod(void **state)
{
    const struct policy_entry closed[] = {{.kind = POLICY_INGRESS}, {.kind = POLICY_POD, .first = addr(POD, 0)}, {.kind = POLICY_FRESH, .first = addr(POD, 0)}};
    struct err err = {0};
    const int fd = open_socket(outside, SOCK_DGRAM);
    (void)state;
    apply(NULL, 0);
    assert_true(echo(fd, POD, PORT, true));
    assert_int_equal(policy_apply(&(struct policy_table){.at = closed, .count = 2}, NULL, &err), 0);
    assert_true(echo(fd, POD, PORT, true));
    assert_int_equal(policy_apply(&(struct policy_table){.at = closed, .count = 3}, NULL, &err), 0);
    assert_false(echo(fd, POD, PORT, false));
    assert_int_equal(policy_apply(&(struct policy_table){0}, NULL, &err), 0);
    close(fd);
}

static void a_flow_older_than_its_port_is_sent_anew(void **state)
{
    const struct net_addr to = addr(POD, PORT);
    const struct rules_service open = {
        .protocol = RULES_UDP, .vip = {.port = 84}, .node_port = true, .backends = &to, .backend_count = 1};
    struct sockaddr_in own = at("0.0.0.0", 84);
    (void)state;
    apply(NULL, 0);
    int listener = open_socket(node, SOCK_DGRAM); /* no error comes back that would end the flow */
    assert_int_equal(bind(listener, (struct sockaddr *)&own, sizeof own), 0);
    int fd = open_socket(outside, SOCK_DGRAM);
    assert_false(echo(fd, NODE, 84, false));
    apply(&open, 1);
    assert_true(echo(fd, NODE, 84, true));
    apply(NULL, 0);
    assert_false(echo(fd, NODE, 84, false)); /* and it does not outlive it */
    close(fd);
    close(listener);
}

static void with_a_local_policy_only_the_node_and_its_pods_are_sent_elsewhere(void **state)
{
    const struct net_addr to = addr(POD, PORT); /* stands for a pod of another node: not among the backends */
    struct rules_service s = {
        .protocol = RULES_TCP, .vip = addr("203.0.113.5", 80), .local = true, .inside = &to, .inside_count = 1};
    (void)state;
    apply(&s, 1);
    assert_tcp(outside, "203.0.113.5", 80, "");
    assert_tcp(pod, "203.0.113.5", 80, GATEWAY);
    enter(node);
    must("ip route add 203.0.113.5 via " OUTSIDE);
    assert_tcp(node, "203.0.113.5", 80, NODE);
    s.backends = &to;
    s.backend_count = 1;
    apply(&s, 1);
    assert_tcp(outside, "203.0.113.5", 80, OUTSIDE);
}

static void only_clients_of_the_source_ranges_are_let_in(void **state)
{
    const struct net_addr to = addr(POD, PORT);
    struct net_prefix ranges[] = {prefix("198.51.100.0/24"), prefix("2001:db8::/32")};
    struct rules_service s = {.protocol = RULES_TCP, .vip = addr("203.0.113.6", 80), .masquerade = true, .backends = &to,
                              .backend_count = 1, .sources = ranges, .source_count = 2};
    (void)state;
    apply(&s, 1);
    assert_tcp(outside, "203.0.113.6", 80, "");
    assert_tcp(pod, "203.0.113.6", 80, "");
    ranges[0] = prefix(OUTSIDE "/31");
    apply(&s, 1);
    assert_tcp(outside, "203.0.113.6", 80, GATEWAY);
}

static void change(const struct rules_service *from, const struct rules_service *to)
{
    struct rules_table t = {to, to != NULL, {prefix("10.244.0.0/24")}, {prefix("10.244.0.0/16")}, {0}, true, from, from != NULL, ""};
    struct err err = {0};
    enter(node);
    if (rules_apply(with_rule_ids(&t), NULL, &err) < 0)
        fail_msg("%s", err.text);
}

static void a_service_changes_from_any_form_to_any_other_and_its_neighbour_stays(void **state)
{
    const struct net_addr to[] = {addr(POD, PORT), addr(POD, PORT)};
    const struct net_prefix range = prefix(OUTSIDE "/32");
    const struct rules_service plain = {.protocol = RULES_TCP, .vip = addr(NODE, 85), .backends = to, .backend_count = 1};
    struct rules_service other = plain, forms[] = {plain, plain, plain, plain, plain, plain};
    const char *const seen[] = {OUTSIDE, GATEWAY, "", GATEWAY, OUTSIDE, OUTSIDE};
    enum { FORMS = sizeof forms / sizeof forms[0] };
    struct err err = {0};
    (void)state;
    forms[1].masquerade = true, forms[1].backend_count = 2;
    forms[2].backend_count = 0;
    forms[3].affinity_s = 600, forms[3].masquerade = true;
    forms[4].local = true, forms[4].inside = to, forms[4].inside_count = 2;
    forms[4].sources = &range, forms[4].source_count = 1;
    forms[5].node_port = true;
    other.vip.port = 86;
    apply(&other, 1);
    for (int i = 0; i < FORMS * FORMS; i++) {
        change(NULL, &forms[i / FORMS]);
        change(&forms[i / FORMS], &forms[i % FORMS]);
        assert_tcp(outside, NODE, 85, seen[i % FORMS]);
        change(&forms[i % FORMS], NULL);
        assert_tcp(outside, NODE, 85, "");
    }
    enter(node);
    must("all=$(nft list table ip keelson) && ! echo \"$all\" | grep -v expires | grep -w 85"); /* nothing is left */
    must("test $(nft list map ip keelson backends | grep -c " POD ") = 1");
    assert_int_equal(rules_begin(&range, &range, &err), 0); /* as when a role starts again */
    assert_tcp(outside, NODE, 86, OUTSIDE);
}

static void a_flow_follows_the_changes_of_its_service(void **state)
{
    const struct net_addr to = addr(POD, PORT), deaf = addr(POD, PORT + 1);
    struct rules_service good = {.protocol = RULES_UDP, .vip = addr(NODE, 87), .backends = &to, .backend_count = 1};
    struct rules_service bad = good;
    int fd = open_socket(outside, SOCK_DGRAM);
    (void)state;
    bad.backends = &deaf;
    apply(&bad, 1);
    assert_false(echo(fd, NODE, 87, false));
    change(&bad, &good);
    assert_true(echo(fd, NODE, 87, true));
    change(&good, NULL);
    assert_false(echo(fd, NODE, 87, false));
    close(fd);
}

static char rejected[256]; /* " INDEX" of each */

static void note_rejection(void *ctx, size_t index, const char *reason)
{
    (void)ctx;
    assert_non_null(strstr(reason, "nftables: "));
    snprintf(rejected + strlen(rejected), sizeof rejected - strlen(rejected), " %zu", index);
}

static const struct rejections noted = {note_rejection, NULL};

/* The kernel takes no second value for a key of a map. */
static void a_service_that_the_kernel_rejects_blocks_no_other(void **state)
{
    const struct net_addr to = addr(POD, PORT), deaf = addr(POD, 9);
    struct rules_service all[20];
    const struct rules_table t = {.services = all, .service_count = 20, .pods = {prefix("10.244.0.0/24")}};
    struct err err = {0};
    (void)state;
    for (uint16_t i = 0; i < 20; i++)
        all[i] = (struct rules_service){.protocol = RULES_TCP, .vip = addr("10.96.0.9", 100 + i), .backends = &to, .backend_count = 1};
    all[7].vip = all[3].vip;
    all[7].backends = &deaf;
    all[7].affinity_id = all[7].list_ids[RULES_BACKENDS] = 7;
    apply(NULL, 0);
    assert_true(rules_apply(with_rule_ids(&t), NULL, &(struct err){0}) < 0);
    rejected[0] = 0;
    assert_int_equal(rules_apply(with_rule_ids(&t), &noted, &err), 0);
    assert_string_equal(rejected, " 7");
    for (uint16_t i = 0; i < 20; i++)
        if (i != 7)
            assert_tcp(outside, "10.96.0.9", 100 + i, OUTSIDE);
}

/* Ranges that overlap show it, since the kernel would reject them in a set. */
static void only_a_rule_with_many_ranges_has_a_set(void **state)
{
    struct policy_entry entries[64] = {{.kind = POLICY_INGRESS, .number = 1},
                                       {.kind = POLICY_POD, .first = addr(POD, 0)},
                                       {.kind = POLICY_RULE},
                                       {.kind = POLICY_PORTS}};
    struct policy_table t = {.at = entries, .count = 64};
    struct err err = {0};
    (void)state;
    for (uint8_t i = 4; i < 64; i++) {
        const struct net_addr one =
            i == 63 ? addr(OUTSIDE, 0) : (struct net_addr){.family = 4, .ip = {198, 18, i}};
        entries[i] = (struct policy_entry){.kind = POLICY_PEERS, .first = one, .last = one};
    }
    enter(node);
    assert_int_equal(policy_apply(&t, NULL, &err), 0);
    assert_tcp(outside, POD, PORT, OUTSIDE);
    entries[4].last = addr("198.18.5.9", 0);
    entries[5].last = addr("198.18.5.99", 0);
    t = (struct policy_table){
        .at = entries, .count = 6, .partial = true, .former = entries, .former_count = 64};
    enter(node);
    assert_int_equal(policy_apply(&t, NULL, &err), 0);
    assert_tcp(outside, POD, PORT, "");
    enter(node);
    assert_int_equal(policy_apply(&(struct policy_table){0}, NULL, &err), 0);
}

#define EIGHT(x) x, x, x, x, x, x, x, x

/* The kernel takes no set of intervals that overlap. */
static void a_policy_that_the_kernel_rejects_isolates_and_blocks_no_other(void **state)
{
    const struct policy_entry pod_entry = {.kind = POLICY_POD, .first = addr(POD, 0)};
    const struct policy_entry range = {
        .kind = POLICY_PEERS, .first = addr("192.0.2.0", 0), .last = addr("192.0.2.99", 0)};
    const struct policy_entry entries[] = {
        {.kind = POLICY_INGRESS, .number = 1},
        pod_entry,
        {.kind = POLICY_RULE},
        EIGHT(range),
        EIGHT(range),
        EIGHT(range),
        EIGHT(range),
        {.kind = POLICY_PEERS, .first = addr("192.0.2.50", 0), .last = addr("192.0.2.200", 0)},
        {.kind = POLICY_PORTS},
        {.kind = POLICY_INGRESS, .number = 2},
        pod_entry,
        {.kind = POLICY_RULE},
        {.kind = POLICY_GROUP, .number = 1},
        {.kind = POLICY_PORTS},
        {.kind = POLICY_MEMBER, .number = 1, .first = addr(OUTSIDE, 0)}};
    const struct {
        size_t count;
        const char *client;
    } steps[] = {{37, ""}, {43, OUTSIDE}, {0, OUTSIDE}};
    struct err err = {0};
    (void)state;
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        enter(node);
        rejected[0] = 0;
        assert_int_equal(policy_apply(&(struct policy_table){.at = entries, .count = steps[i].count}, &noted, &err), 0);
        assert_string_equal(rejected, steps[i].count ? " 0" : "");
        assert_tcp(outside, POD, PORT, steps[i].client);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_port_of_the_node_is_reached_from_everywhere),
        cmocka_unit_test(a_node_port_at_loopback_reaches_any_machine),
        cmocka_unit_test(a_host_port_takes_neither_a_node_port_nor_another_address),
        cmocka_unit_test(a_port_of_one_address_is_not_on_the_others),
        cmocka_unit_test(what_listens_on_loopback_is_the_nodes_own),
        cmocka_unit_test(nor_does_a_neighbour_reach_loopback),
        cmocka_unit_test(a_flow_outlives_a_policy_but_not_its_pod),
        cmocka_unit_test(a_flow_older_than_its_port_is_sent_anew),
        cmocka_unit_test(with_a_local_policy_only_the_node_and_its_pods_are_sent_elsewhere),
        cmocka_unit_test(only_clients_of_the_source_ranges_are_let_in),
        cmocka_unit_test(a_service_changes_from_any_form_to_any_other_and_its_neighbour_stays),
        cmocka_unit_test(a_flow_follows_the_changes_of_its_service),
        cmocka_unit_test(a_service_that_the_kernel_rejects_blocks_no_other),
        cmocka_unit_test(only_a_rule_with_many_ranges_has_a_set),
        cmocka_unit_test(a_policy_that_the_kernel_rejects_isolates_and_blocks_no_other),
    };
    if (needs_skip("ports_test", NEED_POD_NETWORK))
        return 0;
    return cmocka_run_group_tests(tests, setup, NULL);
}
