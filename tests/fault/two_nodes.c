/* See two_nodes.h. */
#include "tests/fault/two_nodes.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <sys/time.h>
#include <unistd.h>

#include "drivers/netif/netif.h"
#include "drivers/rules/rules.h"
#include "lib/base/assert.h"
#include "tests/lib/waiting.h"

static const struct net_prefix cluster[] = {{{4, {10, 244}, 0, 0}, 16}, {{6, {0xfd}, 0, 0}, 56}};
static int spaces[SPACES];

void enter(int space)
{
    ASSERT(setns(spaces[space], CLONE_NEWNET) == 0);
}

const char *run(int space, const char *command)
{
    static char out[128 * 1024];
    enter(space);
    FILE *f = popen(command, "r");
    out[fread(out, 1, sizeof out - 1, f)] = 0;
    ASSERT(pclose(f) == 0);
    return out;
}

struct net_addr pod_address(int node, int family, uint8_t host)
{
    return family ? (struct net_addr){6, {0xfd, [7] = (uint8_t)node, [15] = host}, PORT, 0}
                  : (struct net_addr){4, {10, 244, (uint8_t)node, host}, PORT, 0};
}

struct tunnel_end end_of(int node)
{
    return (struct tunnel_end){
        .pods = {{pod_address(node, 0, 0), 24}, {pod_address(node, 1, 0), 64}},
        .address = {{4, {192, 0, 2, (uint8_t)(node + 1)}, 0, 0},
                    {6, {0xfc, [15] = (uint8_t)(node + 1)}, 0, 0}}};
}

struct rules_table table_of(int node)
{
    const struct tunnel_end e = end_of(node);
    return (struct rules_table){.pods = {e.pods[0], e.pods[1]},
                                .cluster = {cluster[0], cluster[1]}};
}

struct runtime_routes routes_of(int node, const struct runtime_route *to_other, unsigned open)
{
    return (struct runtime_routes){.at = to_other,
                                   .count = to_other != NULL,
                                   .self = end_of(node),
                                   .cluster = {cluster[0], cluster[1]},
                                   .open = open,
                                   .guarded = ~0u,
                                   .refilter = true,
                                   .udp_port = UDP_PORT};
}

int route(int node, enum tunnel_kind kind, unsigned open)
{
    const struct runtime_route r = {.peer = end_of(!node), .kind = kind};
    const struct runtime_routes all = routes_of(node, &r, open);
    return netif_routes_apply(&all, NULL, NULL);
}

int set_up_node(int node)
{
    const struct tunnel_end e = end_of(node);
    const struct net_addr none = {0};
    for (int i = 0; i < 2; i++)
        if (netif_node_setup(&e.pods[i], &none, NULL) || rules_begin(&e.pods[i], &cluster[i], NULL))
            return -1;
    return 0;
}

int attach(int node, int space, const char *uid, uint8_t host)
{
    const struct net_addr own[] = {pod_address(node, 0, host), pod_address(node, 1, host)};
    return netif_pod_attach(uid, spaces[space], own, 2, NULL);
}

void nodes_make(void)
{
    char command[256];
    cpu_set_t one; /* packets arrive in the order in which they were sent */
    CPU_ZERO(&one);
    CPU_SET(sched_getcpu(), &one);
    ASSERT(sched_setaffinity(0, sizeof one, &one) == 0);
    for (int i = 0; i < SPACES; i++) {
        ASSERT(unshare(CLONE_NEWNET) == 0);
        spaces[i] = open("/proc/self/ns/net", O_RDONLY);
        run(i, "ip link set lo up && sysctl -qw net.ipv6.conf.default.accept_dad=0 "
               "net.ipv4.conf.all.rp_filter=0");
    }
    snprintf(command, sizeof command,
             IP " link add eth0 type veth peer name eth0 netns /proc/self/fd/%d", spaces[PEER]);
    run(NODE, command);
    for (int node = NODE; node <= PEER; node++) {
        snprintf(command, sizeof command,
                 "ip addr add 192.0.2.%d/24 dev eth0 && ip addr add fc00::%d/64 dev eth0 && ip "
                 "link set eth0 up",
                 node + 1, node + 1);
        run(node, command);
        ASSERT(set_up_node(node) == 0 && attach(node, POD + node, "pod", 2) == 0);
        ASSERT(route(node, TUNNEL_AUTO, (unsigned)node << TUNNEL_VXLAN) == 0);
    }
}

/* ---- packets ---- */

int socket_in(int space, int domain, int type, int protocol)
{
    const struct timeval limit = {TEST_DEADLINE_S, 0};
    enter(space);
    int fd = socket(domain, type, protocol);
    ASSERT(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) == 0);
    return fd;
}

int listen_in(int space, int type, uint16_t port)
{
    const struct sockaddr_in6 any = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    int fd = socket_in(space, AF_INET6, type, 0);
    ASSERT(bind(fd, (const struct sockaddr *)&any, sizeof any) == 0);
    return fd;
}

int connect_from(int space, int type, int protocol, struct net_addr to)
{
    struct sockaddr_in four = {.sin_family = AF_INET, .sin_port = htons(to.port)};
    struct sockaddr_in6 six = {.sin6_family = AF_INET6, .sin6_port = htons(to.port)};
    memcpy(&four.sin_addr, to.ip, 4);
    memcpy(&six.sin6_addr, to.ip, 16);
    int fd = socket_in(space, to.family == 6 ? AF_INET6 : AF_INET, type, protocol);
    const int rc = to.family == 6 ? connect(fd, (struct sockaddr *)&six, sizeof six)
                                  : connect(fd, (struct sockaddr *)&four, sizeof four);
    ASSERT(rc == 0);
    return fd;
}

void say(int space, int protocol, struct net_addr to, char word)
{
    const int fd = connect_from(space, protocol ? SOCK_RAW : SOCK_DGRAM, protocol, to);
    ASSERT(write(fd, &word, 1) == 1);
    close(fd);
}
