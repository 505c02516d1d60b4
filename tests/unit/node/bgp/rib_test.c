/* Which of the peers' routes are chosen, and for how long. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/node/bgp/router.h"

#define ORIGIN        "\x40\1\1\0"
#define PATH(as)      "\x40\2\4\2\1\xfd" as
#define LONG_PATH(as) "\x40\2\6\2\2\xfd\1\xfd" as
#define HOP(last)     "\x40\3\4\12\0\0" last
#define PODS          "\30\12\364\2" /* 10.244.2.0/24 */

static struct bgp_rib rib;
static struct bgp_rib_peer *peers[2];
static struct buf changes;
static const struct bgp_open graceful = {.restart_s = 5, .restarts = BGP_IPV4};

static void changed(void *ctx, const struct net_prefix *to, const struct net_addr *next_hop)
{
    char text[NET_PREFIX_TEXT];
    (void)ctx;
    buf_printf(&changes, "%s>%d ", net_prefix_format(to, text), next_hop ? next_hop->ip[3] : 0);
}

static void converged(void *ctx)
{
    (void)ctx;
    buf_puts(&changes, "converged");
}

static void expect_changes(const char *wanted)
{
    assert_string_equal(buf_cstr(&changes), wanted);
    buf_clear(&changes);
}

static unsigned update(int peer, struct str withdrawn, struct str attributes, struct str reachable)
{
    const struct bgp_message m = {
        .withdrawn = withdrawn, .attributes = attributes, .reachable = reachable};
    struct bgp_update u;
    const unsigned error =
        bgp_update_read(&m, &(struct bgp_receiver){.as = 0xfd09, .identifier = 1}, &u);
    return error ? error : bgp_rib_update(peers[peer], &u);
}

static void advertise(int peer, struct str attributes, struct str prefixes, const char *wanted)
{
    assert_int_equal(update(peer, STR(""), attributes, prefixes), 0);
    expect_changes(wanted);
}

static int setup(void **state)
{
    (void)state;
    rib = (struct bgp_rib){.loop = router_open(true)->env.loop,
                           .cluster = {{{.family = 4, .ip = {10, 244}}, 16}},
                           .changed = changed,
                           .converged = converged};
    buf_init(&changes, 4096);
    for (int i = 0; i < 2; i++)
        bgp_rib_established(peers[i] = bgp_rib_add_peer(&rib, "peer"), &graceful, BGP_IPV4);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    bgp_rib_done(&rib);
    buf_done(&changes);
    router_close();
    return mem_live_count() == 0 ? 0 : -1;
}

static void the_best_route_within_the_cluster_cidr_is_chosen(void **state)
{
    (void)state;
    advertise(0, STR(ORIGIN LONG_PATH("\2") HOP("\7")), STR("\0\10\12\30\12\365\2" PODS),
              "10.244.2.0/24>7 ");
    advertise(1, STR(ORIGIN PATH("\2") HOP("\6")), STR(PODS), "10.244.2.0/24>6 ");
    assert_int_equal(update(1, STR(PODS), STR(""), STR("")), 0);
    expect_changes("10.244.2.0/24>7 ");
    advertise(0, STR(""), STR(""), "");
    advertise(1, STR(""), STR(""), "converged");
}

static void loops_and_malformed_attributes_withdraw_the_route(void **state)
{
    const struct str bad[] = {STR(ORIGIN LONG_PATH("\11") HOP("\7")), STR(PATH("\2") HOP("\7")),
                              STR(ORIGIN PATH("\2")), STR(ORIGIN PATH("\2") "\x40\3\4\12\364\3\1")};
    (void)state;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        advertise(0, STR(ORIGIN PATH("\2") HOP("\7")), STR(PODS), "10.244.2.0/24>7 ");
        advertise(0, bad[i], STR(PODS), "10.244.2.0/24>0 ");
    }
    assert_int_equal(update(0, STR("\41\1\1\1\1\1"), STR(""), STR("")), BGP_BAD_NETWORK);
    assert_int_equal(update(0, STR(""), STR("\x40\1\2\0"), STR("")), BGP_BAD_ATTRIBUTES);
}

static void a_restarting_peer_keeps_its_routes_for_its_restart_time(void **state)
{
    (void)state;
    advertise(0, STR(ORIGIN PATH("\2") HOP("\7")), STR(PODS), "10.244.2.0/24>7 ");
    bgp_rib_closed(peers[0], true);
    router_pass(4000);
    expect_changes("");
    router_pass(1001);
    expect_changes("10.244.2.0/24>0 ");
    advertise(1, STR(ORIGIN PATH("\2") HOP("\6")), STR(PODS), "10.244.2.0/24>6 ");
    bgp_rib_closed(peers[1], true);
    bgp_rib_established(peers[1], &graceful, BGP_IPV4); /* without its forwarding state */
    expect_changes("10.244.2.0/24>0 ");
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        T(the_best_route_within_the_cluster_cidr_is_chosen),
        T(loops_and_malformed_attributes_withdraw_the_route),
        T(a_restarting_peer_keeps_its_routes_for_its_restart_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
