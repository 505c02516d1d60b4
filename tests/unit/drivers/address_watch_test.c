/* The list of addresses against the kernel, in a network namespace. Needs root. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <net/if.h>
#include <netinet/icmp6.h>
#include <poll.h>
#include <unistd.h>

#include "drivers/loop/epoll.h"
#include "drivers/netif/address_watch.h"
#include "tests/lib/needs.h"
#include "tests/lib/waiting.h"

static struct loop *loop;
static struct address_watch watch;

static void sh(const char *command)
{
    assert_int_equal(system(command), 0); /* NOLINT(cert-env33-c) */
}

static void changed(void *ctx)
{
    (void)ctx;
}

static const struct host_address *find(const char *text)
{
    const struct host_addresses all = address_list_get(&watch.list);
    struct net_addr ip;
    assert_int_equal(net_addr_parse(str_of(text), false, &ip), 0);
    for (size_t i = 0; i < all.count; i++)
        if (net_addr_same_ip(&all.at[i].prefix.addr, &ip))
            return &all.at[i];
    return NULL;
}

static size_t count_with(unsigned flags)
{
    const struct host_addresses all = address_list_get(&watch.list);
    size_t count = 0;
    for (size_t i = 0; i < all.count; i++)
        count += (all.at[i].flags & flags) == flags;
    return count;
}

#define UNTIL(condition)                                                          \
    for (const int64_t end = loop_now_ms(loop) + TEST_DEADLINE_MS; !(condition);) \
    assert_true(loop_turn(loop, 1000) >= 0 && loop_now_ms(loop) < end)

static int setup(void **state)
{
    struct poll poll;
    (void)state;
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    sh("set -e; ip link add eth0 up type veth peer name far; ip link set far up;"
       "ip addr add 192.0.2.2/24 dev eth0 valid_lft 900 preferred_lft 900");
    assert_int_equal(poll_epoll_open(&poll), 0);
    assert_int_equal(loop_new(poll, &loop), 0);
    assert_int_equal(address_watch_open(&watch, loop, changed, NULL, NULL), 0);
    UNTIL(!loop_timer_armed(&watch.timer));
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    address_watch_close(&watch);
    loop_free(loop);
    return 0;
}

static void addresses_have_their_flags(void **state)
{
    (void)state;
    sh("set -e; ip addr add 192.0.2.3/24 dev eth0 label eth0:1; ip tuntap add vpn mode tun;"
       "ip addr add 100.64.0.2 peer 100.64.0.1 dev vpn;"
       "ip addr add fd01::1/64 dev eth0 nodad preferred_lft 0;"
       "echo 120 >/proc/sys/net/ipv6/conf/eth0/dad_transmits;"
       "ip addr add fd01::3/64 dev far nodad; ip addr add fd01::3/64 dev eth0");
    UNTIL(find("fd01::3"));
    assert_int_equal(find("192.0.2.2")->flags, ADDRESS_DYNAMIC);
    assert_int_equal(find("192.0.2.2")->link_flags, 0);
    assert_int_equal(find("192.0.2.3")->flags, ADDRESS_SECONDARY);
    assert_string_equal(find("192.0.2.3")->name, "eth0:1");
    assert_int_equal(find("100.64.0.2")->link_flags,
                     HOST_LINK_TUNNEL | HOST_LINK_DOWN | HOST_LINK_NO_CARRIER);
    assert_int_equal(find("fd01::1")->flags, ADDRESS_DEPRECATED);
    UNTIL(count_with(ADDRESS_DUPLICATE | ADDRESS_TENTATIVE));
    sh("echo 2 >/proc/sys/net/ipv6/conf/eth0/use_tempaddr &&"
       "ip addr add fd02::1/64 dev eth0 mngtmpaddr");
    UNTIL(count_with(ADDRESS_TEMPORARY));
}

static void ports_and_routes_describe_a_link(void **state)
{
    (void)state;
    sh("set -e; ip link add br0 up type bridge; ip link add veth1 up master br0 type veth;"
       "ip addr add 198.51.100.2/24 dev br0");
    UNTIL(find("198.51.100.2"));
    assert_true(find("198.51.100.2")->link_flags & HOST_LINK_INTERNAL);
    sh("ip link set eth0 master br0");
    UNTIL(!(find("198.51.100.2")->link_flags & HOST_LINK_INTERNAL));
    sh("ip route add default metric 5 nexthop via 192.0.2.1 nexthop via 198.51.100.1");
    UNTIL(find("198.51.100.2")->default_route == 6);
    sh("ip link del br0");
    UNTIL(!find("198.51.100.2"));
}

static void expect_no_read(void)
{
    do {
        assert_true(loop_turn(loop, 0) >= 0);
        assert_false(loop_timer_armed(&watch.timer));
    } while (recv(watch.fd, &(char){0}, 1, MSG_PEEK | MSG_DONTWAIT) > 0);
}

static void pods_and_renewals_cause_no_read(void **state)
{
    (void)state;
    sh("set -e; ip link add pod up type veth; ip addr add fe80::1/64 dev pod;"
       "ip route add 10.244.0.2 dev pod; ip link del pod;"
       "ip addr change 192.0.2.2/24 dev eth0 valid_lft 990 preferred_lft 990");
    expect_no_read();
}

static void advertise_deprecated_prefix(void)
{
    const struct {
        struct nd_router_advert router;
        struct nd_opt_prefix_info prefix;
    } packet = {.router = {.nd_ra_type = ND_ROUTER_ADVERT},
                .prefix = {.nd_opt_pi_type = ND_OPT_PREFIX_INFORMATION,
                           .nd_opt_pi_len = 4,
                           .nd_opt_pi_prefix_len = 64,
                           .nd_opt_pi_flags_reserved = ND_OPT_PI_FLAG_AUTO,
                           .nd_opt_pi_valid_time = htonl(3600),
                           .nd_opt_pi_prefix.s6_addr = {0xfd, 0x03}}};
    const struct sockaddr_in6 all_nodes = {.sin6_family = AF_INET6,
                                           .sin6_addr.s6_addr = {0xff, 0x02, [15] = 1},
                                           .sin6_scope_id = if_nametoindex("far")};
    const int fd = socket(AF_INET6, SOCK_RAW, IPPROTO_ICMPV6);
    assert_int_equal(setsockopt(fd, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &(int){255}, sizeof(int)),
                     0);
    assert_int_equal(
        sendto(fd, &packet, sizeof packet, 0, (const void *)&all_nodes, sizeof all_nodes),
        sizeof packet);
    close(fd);
}

static void an_advertisement_does_not_revive_a_deprecated_address(void **state)
{
    (void)state;
    sh("set -e; cd /proc/sys/net/ipv6/conf; echo 0 >far/accept_ra; echo 2 >eth0/accept_ra;"
       "echo 1 >eth0/accept_ra_from_local; ip addr add fe80::1/64 dev far nodad;"
       "for i in eth0 far; do until ip -6 addr show dev $i | grep -q ff:fe; do sleep 0.1; done; "
       "done");
    advertise_deprecated_prefix();
    UNTIL(count_with(ADDRESS_DEPRECATED) && !count_with(ADDRESS_TENTATIVE) &&
          !loop_timer_armed(&watch.timer));
    advertise_deprecated_prefix();
    assert_int_equal(poll(&(struct pollfd){watch.fd, POLLIN, 0}, 1, TEST_DEADLINE_MS), 1);
    expect_no_read();
}

static void lost_notifications_cause_a_read(void **state)
{
    (void)state;
    assert_int_equal(setsockopt(watch.fd, SOL_SOCKET, SO_RCVBUF, &(int){1}, sizeof(int)), 0);
    sh("for i in 1 2 3 4; do ip link add type veth; done; ip addr add 203.0.113.2/24 dev eth0");
    UNTIL(find("203.0.113.2"));
}

int main(void)
{
    if (needs_skip("address_watch_test", NEED_NET_NAMESPACE | NEED_IPV6 | NEED_TUN))
        return 0;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(addresses_have_their_flags, setup, teardown),
        cmocka_unit_test_setup_teardown(ports_and_routes_describe_a_link, setup, teardown),
        cmocka_unit_test_setup_teardown(pods_and_renewals_cause_no_read, setup, teardown),
        cmocka_unit_test_setup_teardown(an_advertisement_does_not_revive_a_deprecated_address,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(lost_notifications_cause_a_read, setup, teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
