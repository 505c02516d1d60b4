/* Port 53 of cluster DNS leads to its sockets, with real packets. Needs root. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <sched.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "drivers/netif/netif.h"
#include "drivers/rules/dns_port.h"
#include "drivers/rules/rules.h"
#include "lib/port/dns_socket.h"
#include "tests/lib/needs.h"
#include "tests/lib/waiting.h"

static const struct net_addr dns = {.family = 4, .ip = {192, 0, 2, 10}};
static const struct net_prefix pods = {{.family = 4, .ip = {198, 51, 100}}, 24};

static struct sockaddr_in at(uint16_t port)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons(port)};
    memcpy(&a.sin_addr, dns.ip, sizeof a.sin_addr);
    return a;
}

static int open_socket(int type, uint16_t port)
{
    const struct timeval limit = {.tv_sec = TEST_DEADLINE_S};
    const struct sockaddr_in own = at(port);
    const int fd = socket(AF_INET, type, 0);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit), 0);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit), 0);
    assert_int_equal(bind(fd, (const struct sockaddr *)&own, sizeof own), 0);
    return fd;
}

static int connect_to_port_53(int type)
{
    const struct sockaddr_in to = at(53);
    const int fd = open_socket(type, 0);
    assert_int_equal(connect(fd, (const struct sockaddr *)&to, sizeof to), 0);
    return fd;
}

static void round_trip(int client, int server)
{
    struct sockaddr_in from;
    socklen_t size = sizeof from;
    char byte;
    assert_int_equal(send(client, "q", 1, 0), 1);
    assert_int_equal(recvfrom(server, &byte, 1, 0, (struct sockaddr *)&from, &size), 1);
    assert_int_equal(sendto(server, "r", 1, 0, (struct sockaddr *)&from, size), 1);
    assert_int_equal(recv(client, &byte, 1, 0), 1);
}

/* With a table as 0.1.0 leaves it. */
static void enter_node(void)
{
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    assert_int_equal(netif_node_setup(&pods, &dns, NULL), 0);
    assert_int_equal(rules_apply(&(struct rules_table){.pods = {pods}}, NULL, NULL), 0);
}

static void one_flow_survives_an_upgrade_and_a_rollback(void **state)
{
    (void)state;
    enter_node();
    const int released = open_socket(SOCK_DGRAM, 53), client = connect_to_port_53(SOCK_DGRAM);
    const int server = open_socket(SOCK_DGRAM, CLUSTER_DNS_SOCKET_PORT);
    round_trip(client, released);
    assert_int_equal(dns_port_ensure(&dns, NULL), 0);
    round_trip(client, server);
    assert_int_equal(rules_apply(&(struct rules_table){.pods = {pods}, .dns = dns}, NULL, NULL), 0);
    round_trip(client, server);
    assert_int_equal(rules_apply(&(struct rules_table){.pods = {pods}}, NULL, NULL), 0);
    round_trip(client, released);
}

/* Last, since the process stays in the user namespace. */
static void the_port_is_mapped_in_a_user_namespace(void **state)
{
    (void)state;
    assert_int_equal(unshare(CLONE_NEWUSER), 0);
    enter_node();
    assert_int_equal(rules_apply(&(struct rules_table){.pods = {pods}, .dns = dns}, NULL, NULL), 0);
    round_trip(connect_to_port_53(SOCK_DGRAM), open_socket(SOCK_DGRAM, CLUSTER_DNS_SOCKET_PORT));
    assert_int_equal(listen(open_socket(SOCK_STREAM, CLUSTER_DNS_SOCKET_PORT), 1), 0);
    connect_to_port_53(SOCK_STREAM);
}

int main(void)
{
    if (needs_skip("dns_port_test", NEED_POD_NETWORK))
        return 0;
    const struct CMUnitTest tests[] = {
        NEEDING(NEED_PACKET_REWRITING,
                cmocka_unit_test(one_flow_survives_an_upgrade_and_a_rollback)),
        NEEDING(NEED_USER_NAMESPACE, cmocka_unit_test(the_port_is_mapped_in_a_user_namespace))};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
