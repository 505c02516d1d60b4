/*
 * The kernel's verdicts under random policies against a slow reference, and what a pod may say of
 * itself. A node, its pods and two machines outside are network namespaces. Needs root. SEED=N
 * tries one seed, SEEDS=N so many.
 *
 * Nothing waits for a packet that is not to come: on one processor packets keep their order, so all
 * is there once a last one has arrived, which the node sends.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <fcntl.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <netpacket/packet.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "drivers/netif/netif.h"
#include "drivers/rules/policy.h"
#include "kube/machine_api/address_group.h"
#include "node/kubelet/policy/policy_table.h"
#include "policy_reference.h"
#include "tests/lib/needs.h"
#include "tests/lib/waiting.h"

enum { NODE = REF_ENDS, PAYLOAD = 24, KINDS = REF_PROTOCOLS * REF_PORTS, LAST = KINDS };
static const uint8_t protocols[REF_PROTOCOLS] = {IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP, 253};
static const uint8_t magic[] = {0xfe, 0xed, 0x42}; /* with a number, how each of our packets ends */

static struct end {
    int space, wire /* sees and sends frames */, raw[2][REF_PROTOCOLS];
    struct net_addr addrs[2];
} ends[REF_ENDS + 1];
static struct arena arena;

static void enter(int end)
{
    assert_int_equal(setns(ends[end].space, CLONE_NEWNET), 0);
}

PRINTF_LIKE(2, 3) static void must(int end, const char *format, ...)
{
    char command[512];
    va_list args;
    va_start(args, format);
    vsnprintf(command, sizeof command, format, args);
    va_end(args);
    enter(end);
    if (system(command) != 0)
        fail_msg("%s", command);
}

static void make_end(int i)
{
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    ends[i].space = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
    must(i, "echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad");
    for (int six = 0; six < 2; six++) {
        for (int p = 0; p < REF_PROTOCOLS; p++)
            ends[i].raw[six][p] = socket(six ? AF_INET6 : AF_INET, SOCK_RAW, protocols[p]);
        if (i != NODE)
            assert_int_equal(
                net_addr_parse(str_of(ref_address(i, six)), false, &ends[i].addrs[six]), 0);
    }
}

static void tap(int i, const char *link)
{
    const struct timeval limit = {TEST_DEADLINE_S, 0};
    const int yes = 1;
    enter(i);
    struct sockaddr_ll at = {.sll_family = AF_PACKET,
                             .sll_protocol = htons(ETH_P_ALL),
                             .sll_ifindex = (int)if_nametoindex(link)};
    ends[i].wire = socket(AF_PACKET, SOCK_RAW, 0);
    setsockopt(ends[i].wire, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    setsockopt(ends[i].wire, SOL_PACKET, PACKET_IGNORE_OUTGOING, &yes, sizeof yes);
    assert_int_equal(bind(ends[i].wire, (struct sockaddr *)&at, sizeof at), 0);
}

static int setup(void **state)
{
    const struct net_prefix four = {{4, {10, 244}, 0, 0}, 24}, six = {{6, {0xfd}, 0, 0}, 64};
    struct err err = {0};
    cpu_set_t one;
    (void)state;
    CPU_ZERO(&one);
    CPU_SET(sched_getcpu(), &one);
    assert_int_equal(sched_setaffinity(0, sizeof one, &one), 0);
    for (int i = 0; i <= NODE; i++)
        make_end(i);
    assert_int_equal(netif_node_setup(&six, &(struct net_addr){0}, &err), 0);
    assert_int_equal(netif_node_setup(&four, &(struct net_addr){0}, &err), 0);
    for (int i = 0; i < REF_PODS; i++)
        if (netif_pod_attach(ref_address(i, false), ends[i].space, ends[i].addrs, 2, &err) < 0)
            fail_msg("%s", err.text);
    must(NODE, "ip link add lan up type bridge && ip addr add 192.0.2.1/24 dev lan && ip addr add "
               "2001:db8::1/64 dev lan");
    for (int i = REF_PODS; i < REF_ENDS; i++) {
        must(NODE, "ip link add out%d master lan up type veth peer name eth0 netns /proc/%d/fd/%d",
             i, getpid(), ends[i].space);
        must(i,
             "ip link set eth0 up && ip addr add %s/24 dev eth0 && ip addr add %s/64 dev eth0 && "
             "ip route add default via 192.0.2.1 && ip route add default via 2001:db8::1",
             ref_address(i, false), ref_address(i, true));
    }
    for (int i = 0; i < REF_ENDS; i++)
        tap(i, "eth0");
    return 0;
}

/* ---- packets ---- */

static void send_packet(const struct ref_packet *p, int number)
{
    uint8_t bytes[PAYLOAD] = {1, 1, (uint8_t)(p->port >> 8), (uint8_t)p->port, 0, PAYLOAD};
    struct sockaddr_in four = {.sin_family = AF_INET};
    struct sockaddr_in6 six = {.sin6_family = AF_INET6};
    memcpy(&four.sin_addr, ends[p->to].addrs[0].ip, 4);
    memcpy(&six.sin6_addr, ends[p->to].addrs[1].ip, 16);
    memcpy(bytes + PAYLOAD - 4, magic, sizeof magic);
    bytes[PAYLOAD - 1] = (uint8_t)number;
    assert_int_equal(sendto(ends[p->from].raw[p->six][p->protocol], bytes, sizeof bytes, 0,
                            p->six ? (struct sockaddr *)&six : (struct sockaddr *)&four,
                            p->six ? sizeof six : sizeof four),
                     PAYLOAD);
}

/* The numbers of what has arrived before LAST, as bits. Errors that quote a packet are longer. */
static unsigned arrived(int end)
{
    uint8_t frame[256];
    for (unsigned numbers = 0;;) {
        const ssize_t n = recv(ends[end].wire, frame, sizeof frame, 0);
        assert_true(n > ETH_HLEN);
        if (n > ETH_HLEN + 40 + PAYLOAD || memcmp(frame + n - 4, magic, sizeof magic) != 0)
            continue;
        if (frame[n - 1] == LAST)
            return numbers;
        numbers |= 1u << frame[n - 1];
    }
}

/* Every protocol and port from one end to another. Returns how many passed. */
static int compare(const struct ref_world *w, struct ref_packet p, int last_from, const char *story)
{
    unsigned wanted = 0;
    for (int i = 0; i < KINDS; i++) {
        p.protocol = i / REF_PORTS;
        p.port = REF_PORT + i % REF_PORTS;
        /* Without ports, packets in both directions would be one established connection. */
        if (p.protocol == REF_OTHER && (p.from < p.to) == p.six)
            continue;
        wanted |= (unsigned)ref_allows(w, &p) << i;
        send_packet(&p, i);
    }
    send_packet(&(struct ref_packet){last_from, p.to, REF_TCP, 1, p.six}, LAST);
    const unsigned seen = arrived(p.to);
    if (seen != wanted) {
        puts(story);
        fail_msg("%s to %s: %03x passed, not %03x", ref_address(p.from, p.six),
                 ref_address(p.to, p.six), seen, wanted);
    }
    return __builtin_popcount(seen);
}

/* open: there is no policy, and neighbours may have yet to find each other. */
static int compare_all(const struct ref_world *w, bool open, const char *story)
{
    int passed = 0;
    for (int i = 0; i < 2 * REF_ENDS * REF_ENDS; i++) {
        const struct ref_packet p = {
            .from = i / 2 / REF_ENDS, .to = i / 2 % REF_ENDS, .six = i % 2};
        if (p.from != p.to && (p.from < REF_PODS || p.to < REF_PODS))
            passed += compare(w, p, open ? p.from : NODE, story);
    }
    return passed;
}

/* ---- policies ---- */

static struct buf members, given;
static uint32_t groups;

static uint32_t find_group(void *world, const char *namespace, const struct json *spec)
{
    struct json *addresses = json_new(&arena, JSON_ARRAY);
    struct address_group g;
    assert_int_equal(address_group_init(&g, &arena, namespace, spec), 0);
    for (const struct json *pod = json_first(json_get(world, "pods")); pod; pod = pod->next) {
        const struct named_ports ports = named_ports_of(&arena, pod);
        address_group_add(
            &g, &arena, pod, &ports,
            json_get(json_get(world, "namespaces"), json_path_cstr(pod, "metadata.namespace")),
            addresses);
    }
    struct policy_entry e = {.kind = POLICY_MEMBER, .number = ++groups};
    for (const struct json *j = json_first(addresses); j; j = j->next) {
        assert_int_equal(net_addr_parse(json_str(j), json_get(spec, "port"), &e.first), 0);
        buf_append(&members, &e, sizeof e);
    }
    return groups;
}

/* As a change of the world before, unless it is to be or has to be whole. */
static void enforce(struct str text, bool whole)
{
    struct policy_pod pods[REF_PODS];
    struct json *world;
    struct err err = {0};
    arena_init(&arena, 1 << 24);
    assert_int_equal(json_parse(&arena, text, NULL, &world, &err), 0);
    struct policy_input in = {&arena, pods, REF_PODS, find_group, world, 0, {0}, false};
    buf_init(&in.entries, 1 << 24);
    for (uint32_t i = 0; i < REF_PODS; i++) {
        const struct json *pod = json_at(json_get(world, "pods"), i);
        pods[i] = (struct policy_pod){.namespace = json_path_cstr(pod, "metadata.namespace"),
                                      .addrs = ends[i].addrs,
                                      .addr_count = 2};
        policy_pod_read(&pods[i], in.arena, pod);
    }
    buf_init(&members, 1 << 24);
    groups = 0;
    int number = 0;
    for (struct json *j = json_first(json_get(world, "policies")); j; j = j->next) {
        json_set_cstr(&arena, json_get(j, "metadata"), "uid", arena_printf(&arena, "%d", number++));
        policy_table_add(&in, j);
    }
    buf_append_str(&in.entries, buf_str(&members));
    whole |= !buf_len(&given) || !buf_len(&in.entries);
    const struct policy_table t = policy_table_of(&in.entries, whole ? NULL : &given);
    enter(NODE);
    if (policy_apply(&t, NULL, &err) < 0)
        fail_msg("%s", err.text);
    buf_done(&members);
    buf_done(&given);
    given = in.entries;
    arena_done(&arena);
}

static unsigned long setting(const char *name, unsigned long otherwise)
{
    const char *text = getenv(name);
    return text ? strtoul(text, NULL, 10) : otherwise;
}

static void the_kernel_agrees_with_the_reference(void **state)
{
    static const struct ref_world none;
    const unsigned long first = setting("SEED", 1),
                        seeds = setting("SEEDS", getenv("SEED") ? 1 : 60);
    const unsigned long each = (unsigned long)compare_all(&none, true, "no policies");
    unsigned long passed = 0;
    (void)state;
    for (unsigned long seed = first; seed < first + seeds; seed++) {
        struct ref_world w;
        struct buf text CLEANUP_BUF = {0};
        buf_init(&text, 1 << 20);
        ref_draw(&w, seed);
        ref_write(&w, &text);
        enforce(buf_str(&text), seed % 5 == 0);
        must(NODE, "nft list ruleset >/dev/null");
        buf_printf(&text, "\nagain: SEED=%lu SEEDS=5 build/asan/tests/unit/drivers/policy_test",
                   seed - seed % 5);
        passed += (unsigned long)compare_all(&w, false, buf_cstr(&text));
    }
    printf("# %lu of %lu packets passed\n", passed, each * seeds);
    enforce(STR("{}"), true);
    compare_all(&none, false, "no policies any more");
    must(NODE, "! nft list tables | grep policy");
}

/* ---- who a pod says it is ---- */

struct frame { /* from the first pod; whose addresses it has */
    uint16_t type;
    int mac, ip, arp_mac;
    bool past_gateway;
};

static void send_frame(struct frame f, int number)
{
    uint8_t bytes[ETH_ZLEN] = {
        0xff, 0xff, 0xff, 0xff, 0xff, 0xff, [12] = (uint8_t)(f.type >> 8), (uint8_t)f.type};
    uint8_t *header = bytes + ETH_HLEN;
    netif_mac(&ends[f.mac].addrs[0], bytes + ETH_ALEN);
    if (f.type == ETH_P_ARP) {
        netif_mac(&ends[f.arp_mac].addrs[0], header + 8);
        memcpy(header + 14, ends[f.ip].addrs[0].ip, 4);
    } else if (f.type == ETH_P_IPV6) {
        netif_mac(&ends[NODE].addrs[0], bytes);
        memcpy(header + 8, ends[f.ip].addrs[1].ip, 16);
    } else {
        if (!f.past_gateway)
            netif_mac(&ends[NODE].addrs[0], bytes);
        memcpy(header + 12, ends[f.ip].addrs[0].ip, 4);
    }
    memcpy(bytes + sizeof bytes - 4, magic, sizeof magic);
    bytes[sizeof bytes - 1] = (uint8_t)number;
    assert_int_equal(send(ends[0].wire, bytes, sizeof bytes, 0), sizeof bytes);
}

static void a_pod_speaks_only_as_itself_and_only_to_the_node(void **state)
{
    static const struct frame frames[] = {
        {ETH_P_IP, 0, 0, 0, false},   {ETH_P_ARP, 0, 0, 0, false},
        {ETH_P_IPV6, 0, 0, 0, false}, /* true */
        {ETH_P_IP, 1, 0, 0, false},   {ETH_P_IP, 0, 1, 0, false},
        {ETH_P_IPV6, 0, 1, 0, false}, {ETH_P_ARP, 0, 1, 0, false},
        {ETH_P_ARP, 0, 0, 1, false},  {ETH_P_ARP, 0, NODE, 0, false},
        {ETH_P_IP, 0, 0, 0, true},    {ETH_P_8021Q, 0, 0, 0, false},
    };
    struct err err = {0};
    (void)state;
    ends[NODE].addrs[0] = (struct net_addr){.family = 4, .ip = {10, 244, 0, 1}};
    /* br_netfilter would drop these frames for their incomplete IP headers. */
    must(NODE, "for f in /proc/sys/net/bridge/*-call-*; do [ ! -e $f ] || echo 0 >$f; done");
    tap(NODE, NETIF_BRIDGE);
    for (size_t i = 0; i < sizeof frames / sizeof frames[0]; i++)
        send_frame(frames[i], (int)i);
    send_frame(frames[0], LAST);
    assert_int_equal(arrived(NODE), 7);
    send_packet(&(struct ref_packet){NODE, 1, REF_TCP, 1, false}, LAST);
    assert_int_equal(arrived(1), 2); /* the true ARP, which is for all */
    for (int i = 0; i < REF_PODS; i++)
        assert_int_equal(netif_pod_detach(ref_address(i, false), &err), 0);
    must(NODE, "test $(nft list table bridge keelson | grep -c chain) = 1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_kernel_agrees_with_the_reference),
        cmocka_unit_test(a_pod_speaks_only_as_itself_and_only_to_the_node),
    };
    if (needs_skip("policy_test", NEED_POD_NETWORK | NEED_IPV6))
        return 0;
    return cmocka_run_group_tests(tests, setup, NULL);
}
