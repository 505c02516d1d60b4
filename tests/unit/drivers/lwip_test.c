/*
 * A lease from Debian's dnsmasq on a real wire, a veth pair between two network namespaces. Needs
 * root. The clock of the loop runs 30 times as fast as the world's, so that minutes pass in
 * seconds. tests/unit/main/dhcp_lease_test.c has the other cases, on a simulated clock.
 */
#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "drivers/net/lwip/lwip.h"
#include "kernel-glue/boot/packet.h"
#include "steady_poll.h"
#include "tests/lib/needs.h"

enum { FASTER = 30 };

/* ---- a clock that hurries ---- */

static struct poll real;
static pid_t servers[4];
static size_t server_count;

static int64_t fast_now(void *ctx)
{
    return real.ops->monotonic_ns(ctx) * FASTER;
}

static int fast_wait(void *ctx, int timeout_ms, struct poll_event *events, int max)
{
    int ms = timeout_ms > 0 ? (timeout_ms + FASTER - 1) / FASTER : timeout_ms;
    return real.ops->wait(ctx, ms, events, max);
}

static struct loop *fast_loop(void)
{
    static struct poll_ops ops;
    struct loop *l;
    assert_int_equal(steady_poll_open(&real), 0);
    ops = *real.ops;
    ops.monotonic_ns = fast_now;
    ops.wait = fast_wait;
    assert_int_equal(loop_new((struct poll){&ops, real.ctx}, &l), 0);
    return l;
}

/* ---- the far side ---- */

static int home, far; /* namespaces */

static void run(const char *command)
{
    if (system(command) != 0)
        fail_msg("%s", command);
}

static int make_wire(void **state)
{
    (void)state;
    if (unshare(CLONE_NEWNET) < 0)
        return -1;
    home = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
    if (unshare(CLONE_NEWNET) < 0)
        return -1;
    far = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
    char command[300];
    snprintf(command, sizeof command,
             "ip link set lo up; ip link add far0 type veth peer name near0 netns /proc/%d/fd/%d && ip addr add "
             "192.168.7.1/24 dev far0 && ip link set far0 up",
             getpid(), home);
    run(command);
    setns(home, CLONE_NEWNET);
    run("ip link set near0 address 02:00:00:00:00:01 up"); /* lwIP derives delays from the address */
    /* A new link drops packets until a kernel worker has activated it. */
    for (int side = 0; side < 2; side++) {
        setns(side ? home : far, CLONE_NEWNET);
        run("until ip link show type veth | grep -q 'state UP'; do sleep 0.01; done");
    }
    return 0;
}

/* Runs fn in a child on the far side until the end of the test. */
static void serve(void (*fn)(void))
{
    pid_t pid = fork();
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        setns(far, CLONE_NEWNET);
        fn();
        _exit(0);
    }
    servers[server_count++] = pid;
    while (waiting_task_busy(pid)) /* until it waits for a packet */
        usleep(1000);
}

static int stop_servers(void **state)
{
    (void)state;
    while (server_count) {
        kill(servers[--server_count], SIGKILL);
        waitpid(servers[server_count], NULL, 0);
    }
    return 0;
}

/* ---- the near side ---- */

struct near {
    struct loop *loop;
    struct lwip_stack *stack;
    struct lwip_port *port;
    struct dhcp_lease lease;
    int leases, losses;
};

static void leased(void *ctx, const struct dhcp_lease *l, struct str message)
{
    struct near *n = ctx;
    (void)message;
    n->lease = *l;
    n->leases++;
}

static void lost(void *ctx)
{
    ((struct near *)ctx)->losses++;
}

static void conflict(void *ctx, const uint8_t mac[6])
{
    (void)mac;
    lost(ctx);
}

static bool is_local_mac(void *ctx, const uint8_t mac[6])
{
    (void)ctx;
    (void)mac;
    return false;
}

static const struct lwip_events events = {leased, lost, conflict, is_local_mac};

static void begin(struct near *n)
{
    struct packet_card card;
    struct err err = {0};
    *n = (struct near){.loop = fast_loop()};
    struct lwip_port_options o = {.host_name = "near", .events = &events, .ctx = n};
    if (packet_open("near0", PACKET_LEASE, &o.packet_fd, &card, &err) < 0)
        fail_msg("%s", err.text);
    memcpy(o.mac, card.mac, 6);
    assert_int_equal(lwip_stack_new(n->loop, &n->stack), 0);
    assert_int_equal(lwip_port_new(n->stack, &o, &n->port), 0);
}

/* Turns the loop for this many of its own seconds, or until *what is at least `least`. */
static void turn(struct near *n, int seconds, const int *what, int least)
{
    int64_t end = loop_now_ms(n->loop) + (int64_t)seconds * 1000;
    while (loop_now_ms(n->loop) < end && !(what && *what >= least))
        assert_int_equal(loop_turn(n->loop, 100), 0);
}

static void end(struct near *n)
{
    lwip_port_free(n->port);
    lwip_stack_free(n->stack);
    loop_free(n->loop);
}

static void dnsmasq(void)
{
    int null = open("/dev/null", O_WRONLY);
    dup2(null, 1);
    dup2(null, 2);
    execlp(access("/usr/sbin/dnsmasq", X_OK) == 0 ? "/usr/sbin/dnsmasq" : "dnsmasq", "dnsmasq", "-k", "--port=0",
           "--interface=far0", "--bind-interfaces", "--user=root", "--leasefile-ro", "--no-ping", "--conf-file=/dev/null",
           "--dhcp-range=192.168.7.100,192.168.7.110,255.255.255.0,2m", "--pid-file=", (char *)NULL);
    _exit(127);
}

static void a_real_server_leases_too(void **state)
{
    struct near n;
    char text[NET_ADDR_TEXT];
    (void)state;
    serve(dnsmasq);
    begin(&n);
    assert_int_equal(lwip_port_start_dhcp(n.port, NULL), 0);
    turn(&n, 120, &n.leases, 1);
    assert_int_equal(n.leases, 1);
    net_addr_format(&n.lease.address.addr, false, text);
    assert_int_equal(strncmp(text, "192.168.7.1", 11), 0);
    turn(&n, 200, NULL, 0);
    assert_int_equal(n.losses, 0);
    end(&n);
}

int main(void)
{
    if (needs_skip("lwip_test", NEED_NET_NAMESPACE))
        return 0;
    const struct CMUnitTest tests[] = {
        NEEDING(NEED_DNSMASQ | NEED_SETUID,
                cmocka_unit_test_teardown(a_real_server_leases_too, stop_servers)),
    };
    return cmocka_run_group_tests(tests, make_wire, NULL);
}
