/* A port's DHCP lease on a simulated clock: renewal, expiry, the saved lease and conflicts. The
 * test stands in for the rest of the process `lease`. tests/cluster/machine/lease_test.py runs all
 * of it against dnsmasq. */
#include <fcntl.h>
#include <stdlib.h>

#include "cmd/main/lease/lease_int.h"
#include "tests/unit/cmd/main/dhcp_lan.h"

#define LEASE_FILE "020000000007-0"

enum {
    LEASE_S = 3600,
    T1_S = LEASE_S / 2,
    T2_S = LEASE_S * 7 / 8,
    MINUTE_S = 60,
    MIN_LEASE_S = 120
};
enum { STEP_MS = 100 }; /* the precision of measured times */

static const struct link_info eth0 = {.name = "eth0", .mac = {2, 0, 0, 0, 0, 7}, .carrier = true};
static const struct host_interface with_dhcp = {.dhcp = true};
static char directory[] = "/tmp/keelson-dhcp-XXXXXX";
static struct role_env env;
static struct lease_role role;
static struct lease_port *port;
static int losses; /* of the address in use */

/* ---- the rest of the process ---- */

bool lease_reached(struct lease_role *r, int64_t deadline_ms)
{
    if (deadline_ms > lan.now_ms &&
        (!loop_timer_armed(&r->timer) || r->timer.due_ns / 1000000 > deadline_ms))
        loop_timer_set(env.loop, &r->timer, deadline_ms - lan.now_ms);
    return deadline_ms <= lan.now_ms;
}

void lease_reconcile_soon(struct lease_role *r)
{
    loop_timer_set(env.loop, &r->timer, 0);
}

void lease_failed(struct lease_role *r, const char *subject, const struct err *err)
{
    (void)r;
    fail_msg("%s: %s", subject, err->text);
}

int64_t lease_time_now_s(const struct lease_role *r)
{
    (void)r;
    return 1800000000 + lan.now_ms / 1000;
}

void lease_link_set_mtu(struct lease_role *r, const struct link_info *link, uint32_t mtu)
{
    (void)r, (void)link, (void)mtu;
}

void ntp_client_retry(struct ntp_client *c)
{
    (void)c;
}

static void reconcile(void *ctx)
{
    (void)ctx;
    lease_port_reconcile(port, &eth0);
    lease_port_save(port);
}

/* ---- fixtures ---- */

/* The last byte of the address in use, or 0. */
static int address(void)
{
    return lease_port_lease(port) ? lease_port_lease(port)->address.addr.ip[3] : 0;
}

/* Until *what differs, or for so long. Returns the seconds that have passed. */
static int run(int seconds, const int *what)
{
    const int64_t since_ms = lan.now_ms, until_ms = since_ms + seconds * 1000LL;
    const int before = what ? *what : 0;
    while (lan.now_ms < until_ms && (!what || *what == before)) {
        const int had = address();
        assert_int_equal(loop_turn(env.loop, what ? STEP_MS : (int)(until_ms - lan.now_ms)), 0);
        losses += had && !address();
    }
    return (int)((lan.now_ms - since_ms) / 1000);
}

static void boot(void)
{
    role.started_ms = lan.now_ms;
    port = lease_port_new(&role, &with_dhcp, &eth0);
    lease_reconcile_soon(&role);
    run(1, NULL);
}

static void reboot_after(int seconds)
{
    lease_port_free(port);
    lan.now_ms += seconds * 1000LL;
    boot();
}

static int open_role(void **state)
{
    (void)state;
    assert_non_null(mkdtemp(directory));
    env.loop = lan_loop();
    role = (struct lease_role){.env = &env, .dir_fd = open(directory, O_RDONLY | O_DIRECTORY)};
    loop_timer_init(&role.timer, reconcile, NULL);
    return lwip_stack_new(env.loop, &role.lwip);
}

static int close_role(void **state)
{
    (void)state;
    lwip_stack_free(role.lwip);
    loop_timer_cancel(env.loop, &role.timer);
    loop_free(env.loop);
    unlinkat(role.dir_fd, ".spare", 0);
    close(role.dir_fd);
    return rmdir(directory);
}

static int first_boot(void **state)
{
    (void)state;
    lan = (struct lan){lan.real, lan.now_ms, lan.fd, .lease_s = LEASE_S, .offered = FIRST_ADDRESS};
    losses = 0;
    boot();
    assert_int_equal(address(), FIRST_ADDRESS);
    return 0;
}

static int erase(void **state)
{
    (void)state;
    assert_int_equal(lan.heard[RELEASE], 0);
    lease_port_free(port);
    return unlinkat(role.dir_fd, LEASE_FILE, 0);
}

/* ---- tests; lwIP counts a lease's time in minutes ---- */

static void a_lease_is_renewed_at_half_its_time(void **state)
{
    const struct dhcp_lease *lease = lease_port_lease(port);
    char text[NET_ADDR_TEXT];
    (void)state;
    assert_string_equal(net_addr_format(&lease->address.addr, false, text), "192.168.7.50");
    assert_string_equal(net_addr_format(&lease->routes[0].via, false, text), "192.168.7.1");
    assert_int_equal(lease->address.bits, 24);
    assert_int_equal(lease->dns_count, 1);
    assert_int_equal(lan.heard[REQUEST], 1);
    for (int i = 1; i <= 4; i++) {
        assert_in_range(run(LEASE_S, &lan.heard[REQUEST]), T1_S - MINUTE_S - 2, T1_S + MINUTE_S);
        assert_int_equal(lan.unicast_requests, i);
    }
    assert_int_equal(losses, 0);
}

static void the_shortest_lease_is_renewed_in_time(void **state)
{
    (void)state;
    lan.lease_s = MIN_LEASE_S;
    reboot_after(0);
    run(LEASE_S, NULL);
    assert_in_range(lan.unicast_requests, LEASE_S / MIN_LEASE_S, LEASE_S / MINUTE_S + 1);
    assert_int_equal(losses, 0);
}

static void without_its_server_it_is_rebound_and_then_expires(void **state)
{
    (void)state;
    lan.server_is_off = true;
    run(T2_S - 2 * MINUTE_S, NULL);
    assert_true(lan.unicast_requests > 0);
    assert_int_equal(lan.heard[REQUEST], 1 + lan.unicast_requests);
    run(3 * MINUTE_S, NULL);
    assert_true(lan.heard[REQUEST] > 1 + lan.unicast_requests);
    const int left_s = LEASE_S - T2_S - MINUTE_S;
    assert_in_range(run(LEASE_S, &losses), left_s - 2, left_s);
    lan.server_is_off = false;
    run(2 * MINUTE_S, NULL);
    assert_int_equal(address(), FIRST_ADDRESS);
}

static void a_saved_lease_is_used_until_it_expires(void **state)
{
    (void)state;
    lan.server_is_off = true;
    reboot_after(LEASE_S - 100);
    run(3, NULL);
    assert_int_equal(address(), 0); /* a server may still respond */
    run(2, NULL);
    assert_int_equal(address(), FIRST_ADDRESS);
    assert_in_range(run(LEASE_S, &losses), 91, 94);

    reboot_after(LEASE_S);
    run(MINUTE_S, NULL);
    assert_int_equal(address(), 0);
    lan.requested = 0;
    run(2 * MINUTE_S, &lan.heard[DISCOVER]);
    assert_int_equal(lan.requested, FIRST_ADDRESS);
}

static void dhcp_waits_30_seconds_for_the_disk(void **state)
{
    const int dir_fd = role.dir_fd;
    (void)state;
    role.dir_fd = -1;
    reboot_after(0);
    assert_in_range(run(MINUTE_S, &lan.heard[DISCOVER]), 29, 30);
    role.dir_fd = dir_fd;
}

static void an_address_of_another_host_is_declined(void **state)
{
    (void)state;
    lan.stranger_address = FIRST_ADDRESS;
    assert_in_range(run(MINUTE_S, &losses), 1, 6);
    assert_int_equal(port->conflict_mac[5], STRANGER);
    assert_in_range(run(MINUTE_S, &lan.heard[DISCOVER]), 9, 10);
    run(MINUTE_S, NULL);
    assert_int_equal(address(), FIRST_ADDRESS + 1);
    assert_int_equal(lan.heard[DECLINE], 1);
    assert_int_equal(losses, 1);
}

/* The other host has just got the same address, and uses it at once. */
static void start_newcomer(void)
{
    lan.stranger_address = FIRST_ADDRESS;
    lan_send_arp(1, STRANGER, FIRST_ADDRESS, (uint8_t[]){0, 0, 0, 0, 0, 0, 192, 168, 7, SERVER});
}

static void an_address_in_use_outlasts_the_check_of_another_node(void **state)
{
    (void)state;
    run(30, NULL); /* probes and announcements */
    start_newcomer();
    run(3, NULL); /* until that node would give way */
    lan.stranger_address = 0;
    run(20, NULL);
    assert_int_equal(losses, 0);
    start_newcomer();
    assert_in_range(run(30, &losses), 4, 7);
}

static void an_idle_port_seldom_wakes_up(void **state)
{
    (void)state;
    run(20, NULL); /* probes and announcements */
    lan.waits = 0;
    run(20, NULL);
    assert_in_range(lan.waits, 1, 25);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, first_boot, erase)
    const struct CMUnitTest tests[] = {
        TEST(a_lease_is_renewed_at_half_its_time),
        TEST(the_shortest_lease_is_renewed_in_time),
        TEST(without_its_server_it_is_rebound_and_then_expires),
        TEST(a_saved_lease_is_used_until_it_expires),
        TEST(dhcp_waits_30_seconds_for_the_disk),
        TEST(an_address_of_another_host_is_declined),
        TEST(an_address_in_use_outlasts_the_check_of_another_node),
        TEST(an_idle_port_seldom_wakes_up),
    };
    return cmocka_run_group_tests(tests, open_role, close_role);
}
