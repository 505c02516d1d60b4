/* When `tunnel: auto` leaves a direct route: two monitors on a simulated network and clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "fake_world.h"
#include "node/kubelet/network/fallback_monitor.h"

enum { SETTLE_MS = 20 * 1000, LONG_MS = 10 * 60 * 1000, MANY = 5000, FDS = 1024 };

static struct world w;
static struct simulation {
    struct host {
        struct fallback_monitor monitor;
        struct tunnel_end end;
        struct fallback routes; /* as its kernel has them */
        unsigned moves, changes;
        int64_t moved_ms;
        bool unpinned;
    } hosts[2];
    struct network {
        bool drops[2], no_vxlan, no_probes, down, routed;
        bool refused; /* the peer is on the link, but the kernel accepts no route through it */
    } net;
    bool responds[FDS];
    unsigned probes;
    uint64_t boot;
} s;

/* The third byte of each address is the number of its host. */
static struct host *sender(const struct net_addr *to)
{
    return &s.hosts[!to->ip[2]];
}

static enum next_hop next_hop(const struct net_addr *from, const struct net_addr *to)
{
    const struct host *h = sender(to);
    const bool six = to->family == 6;
    if (to->ip[1] != 244)
        return s.net.routed ? NEXT_HOP_GATEWAY : NEXT_HOP_ON_LINK;
    const bool vxlan = s.net.routed || s.net.refused ||
                       (h->routes.tunneled[six] && (!from || h->unpinned)) ||
                       (h->routes.standby && !six && !to->ip[3]);
    return vxlan ? NEXT_HOP_VXLAN : NEXT_HOP_GATEWAY;
}

static bool responds(const struct net_addr *from, const struct net_addr *to, bool vxlan_only)
{
    if (s.net.down || !from)
        return !s.net.down;
    if (s.net.no_probes)
        return false;
    if (!vxlan_only && next_hop(from, to) != NEXT_HOP_VXLAN)
        return !s.net.drops[to->family == 6];
    return !s.net.no_vxlan && sender(to)->routes.standby && next_hop(NULL, from) == NEXT_HOP_VXLAN;
}

static int send_probe(const struct net_addr *from, const struct net_addr *to, bool vxlan_only)
{
    const int fd = open("/dev/null", O_WRONLY | O_CLOEXEC);
    assert_in_range(fd, 0, FDS - 1);
    s.responds[fd] = responds(from, to, vxlan_only);
    s.probes++;
    return fd;
}

static bool finish(int fd)
{
    assert_int_equal(close(fd), 0);
    return s.responds[fd];
}

static bool target(void *ctx, const char *name, struct fallback_target *ret_target)
{
    const struct host *h = ctx;
    (void)name;
    *ret_target = (struct fallback_target){&h->end, &s.hosts[h == s.hosts].end, 10250, s.boot};
    return true;
}

static void install(struct host *h, struct fallback f)
{
    if (memcmp(f.tunneled, h->routes.tunneled, sizeof f.tunneled) != 0) {
        h->moves++;
        h->moved_ms = loop_now_ms(w.clock.loop);
    }
    h->routes = f;
    h->unpinned = false;
}

static void changed(void *ctx, const char *name, const struct fallback *before,
                    const struct fallback *after)
{
    struct host *h = ctx;
    (void)name, (void)before;
    h->changes++;
    install(h, *after);
}

static void track(struct host *h, const char *name)
{
    struct fallback_target t;
    struct fallback f;
    target(h, name, &t);
    assert_int_equal(fallback_monitor_track(&h->monitor, name, &t, &f), 0);
    install(h, f);
}

static void start(struct host *h)
{
    static const struct route_probe probe = {next_hop, send_probe, finish, NULL};
    h->monitor = (struct fallback_monitor){
        .loop = w.clock.loop, .probe = &probe, .target = target, .changed = changed, .ctx = h};
    fallback_monitor_init(&h->monitor);
    track(h, "peer");
}

static void stop(struct host *h)
{
    fallback_monitor_done(&h->monitor);
    fallback_monitor_init(&h->monitor);
}

static int setup(void **state)
{
    (void)state;
    s = (struct simulation){0};
    world_init(&w);
    world_start_node(&w);
    for (uint8_t i = 0; i < 2; i++)
        s.hosts[i].end = (struct tunnel_end){
            .pods = {{{.family = 4, .ip = {10, 244, i}}, 24},
                     {{.family = 6, .ip = {0xfd, 244, i}}, 64}},
            .address = {{.family = 4, .ip = {10, 0, i, 5}}, {.family = 6, .ip = {0xfd, 0, i, 5}}}};
    for (int i = 0; i < 2; i++) {
        start(&s.hosts[i]);
        world_run(&w, 3333);
    }
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    stop(&s.hosts[0]);
    stop(&s.hosts[1]);
    world_done(&w);
    return mem_live_count() == 0 ? 0 : -1;
}

static void run(struct network net, int64_t ms)
{
    s.net = net;
    world_run(&w, ms);
}

static void expect_both(bool ipv4, bool ipv6, unsigned moves)
{
    for (const struct host *h = s.hosts; h < s.hosts + 2; h++) {
        assert_int_equal(h->routes.tunneled[0], ipv4);
        assert_int_equal(h->routes.tunneled[1], ipv6);
        assert_int_equal(h->moves, moves);
    }
}

static void each_family_follows_the_network_on_both_nodes_at_once(void **state)
{
    (void)state;
    run((struct network){.drops = {false, true}}, SETTLE_MS);
    expect_both(false, true, 1);
    run((struct network){.drops = {true, true}}, SETTLE_MS);
    expect_both(true, true, 2);
    run((struct network){0}, SETTLE_MS);
    expect_both(false, false, 3);
    assert_in_range(s.hosts[0].moved_ms - s.hosts[1].moved_ms + 50, 0, 100);
    world_run(&w, 2 * SETTLE_MS);
    assert_false(s.hosts[0].routes.standby || s.hosts[1].routes.standby);
}

static void harmless_states_open_no_tunnel(void **state)
{
    (void)state;
    run((struct network){.no_vxlan = true}, LONG_MS);
    run((struct network){.down = true}, LONG_MS);
    run((struct network){0}, SETTLE_MS);
    s.probes = 0;
    run((struct network){.routed = true}, LONG_MS);
    run((struct network){.refused = true}, LONG_MS);
    assert_int_equal(s.probes + s.hosts[0].changes + s.hosts[1].changes, 0);
}

static void no_route_moves_without_a_response_through_the_tunnel(void **state)
{
    (void)state;
    run((struct network){.no_probes = true}, LONG_MS);
    s.probes = 0;
    run((struct network){.drops = {true, true}, .no_vxlan = true}, LONG_MS);
    assert_in_range(s.probes, 1, 2 * FALLBACK_PROBES * (LONG_MS / 10000 + 1));
    stop(&s.hosts[1]); /* as a peer of 0.3.0 */
    s.hosts[1].routes = (struct fallback){0};
    run((struct network){.drops = {true, true}}, LONG_MS);
    expect_both(false, false, 0);
}

static void the_tunnel_outlasts_restarts_outages_and_a_removed_rule(void **state)
{
    const struct network filtered = {.drops = {true}};
    (void)state;
    run(filtered, SETTLE_MS);
    stop(&s.hosts[0]);
    world_run(&w, LONG_MS);
    start(&s.hosts[0]);
    run((struct network){.down = true}, LONG_MS);
    s.hosts[1].unpinned = true;
    run(filtered, LONG_MS);
    expect_both(true, false, 1);
    assert_false(s.hosts[1].unpinned);
}

static void the_tunnel_stays_open_while_the_peer_uses_it(void **state)
{
    (void)state;
    run((struct network){.drops = {true}}, SETTLE_MS);
    stop(&s.hosts[1]);
    run((struct network){0}, LONG_MS);
    assert_true(s.hosts[0].routes.standby);
}

static void occasional_losses_and_responses_move_nothing(void **state)
{
    const unsigned all = (1u << FALLBACK_PROBES) - 1, lost = all & ~(1u << FALLBACK_DIRECT4);
    struct fallback direct = {.standby = true}, unsent = direct;
    struct fallback tunneled = {.standby = true, .tunneled = {true}};
    (void)state;
    for (int i = 0; i < 1000; i++) {
        direct = fallback_step(direct, all, i % 3 ? lost : all);
        tunneled = fallback_step(tunneled, all, i % 6 ? all : lost);
        unsent = fallback_step(unsent, lost, lost);
        assert_true(!direct.tunneled[0] && !unsent.tunneled[0] && tunneled.tunneled[0]);
    }
}

static void thousands_of_peers_cost_two_rounds_a_second(void **state)
{
    char name[16];
    (void)state;
    stop(&s.hosts[1]);
    for (int i = 0; i < MANY; i++) {
        snprintf(name, sizeof name, "n%d", i);
        s.hosts[1].end.pods[0].addr.ip[0] = (uint8_t)i; /* spreads their rounds */
        track(&s.hosts[0], name);
    }
    s.probes = 0;
    world_run(&w, SETTLE_MS);
    assert_in_range(s.probes, 1, 2 * 25 * SETTLE_MS / 1000);
    world_run(&w, LONG_MS);
    s.probes = 0;
    world_run(&w, 2560 * 1000);
    assert_in_range(s.probes, 2 * MANY, 2 * 2 * 2560);
    assert_int_equal(s.hosts[0].changes, 0);
}

static void a_peer_that_has_rebooted_is_probed_at_once(void **state)
{
    (void)state;
    for (s.probes = 0; !s.probes;)
        world_run(&w, 100);
    world_run(&w, 100);
    s.probes = 0;
    for (; s.boot <= 2; s.boot += 2) {
        track(&s.hosts[0], "peer");
        world_run(&w, 1000);
        assert_int_equal(s.probes > 0, s.boot > 0);
    }
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(each_family_follows_the_network_on_both_nodes_at_once),
        T(harmless_states_open_no_tunnel),
        T(no_route_moves_without_a_response_through_the_tunnel),
        T(the_tunnel_outlasts_restarts_outages_and_a_removed_rule),
        T(the_tunnel_stays_open_while_the_peer_uses_it),
        cmocka_unit_test(occasional_losses_and_responses_move_nothing),
        T(thousands_of_peers_cost_two_rounds_a_second),
        T(a_peer_that_has_rebooted_is_probed_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
