/* Who reaches the port of a replicated volume's copy, with real packets on loopback addresses. */
#include "drivers/rules/replica_filter.h"

#include <arpa/inet.h>
#include <net/if.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <sys/ioctl.h>

#include <cmocka.h>

#include "tests/lib/needs.h"

#define OWN   "127.0.0.1"
#define PEER  "127.0.0.2"
#define OTHER "127.0.0.3"

enum { PORT = 29000 };

static struct sockaddr_in socket_address(const char *ip, uint16_t port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = inet_addr(ip)};
}

/* On loopback, the kernel refuses a connection to a closed port before connect returns. */
static bool reaches(const char *from, const char *to, uint16_t port)
{
    const struct sockaddr_in source = socket_address(from, 0), target = socket_address(to, port);
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    assert_int_equal(bind(fd, (const void *)&source, sizeof source), 0);
    assert_int_equal(connect(fd, (const void *)&target, sizeof target), -1);
    const bool responded = poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, 200) == 1;
    close(fd);
    return responded;
}

static void allow(uint16_t port, const char *peer_ip)
{
    struct net_addr own, peer;
    struct err err = {0};
    assert_int_equal(net_addr_parse(STR(OWN), false, &own), 0);
    assert_int_equal(net_addr_parse(str_of(peer_ip), false, &peer), 0);
    own.port = port;
    if (replica_filter_allow(&own, &peer, &err) < 0)
        fail_msg("%s", err.text);
}

static void only_the_present_peer_reaches_each_port(void **state)
{
    struct ifreq loopback = {.ifr_name = "lo", .ifr_flags = IFF_UP};
    struct err err = {0};
    (void)state;
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    const int fd = socket(AF_INET, SOCK_DGRAM, 0);
    assert_int_equal(ioctl(fd, SIOCSIFFLAGS, &loopback), 0);
    close(fd);

    assert_int_equal(replica_filter_remove(PORT, &err), 0);
    allow(PORT, PEER);
    allow(PORT + 1, OTHER);
    assert_true(reaches(PEER, OWN, PORT) && !reaches(OTHER, OWN, PORT) && !reaches(OWN, OWN, PORT));
    assert_true(reaches(OTHER, OWN, PORT + 1) && !reaches(PEER, OWN, PORT + 1));
    assert_true(reaches(OTHER, OWN, PORT + 2) && reaches(OTHER, PEER, PORT));

    allow(PORT, OTHER);
    assert_true(reaches(OTHER, OWN, PORT) && !reaches(PEER, OWN, PORT));

    assert_int_equal(replica_filter_remove(PORT, &err), 0);
    assert_true(reaches(PEER, OWN, PORT) && !reaches(PEER, OWN, PORT + 1));
}

int main(void)
{
    if (needs_skip("replica_filter_test", NEED_NET_NAMESPACE | NEED_NFTABLES))
        return 0;
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_the_present_peer_reaches_each_port)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
