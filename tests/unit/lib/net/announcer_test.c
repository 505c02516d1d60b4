/* Three nodes and a client on a simulated link: who answers for each address, and what the client
 * remembers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/net/announcer.h"
#include "lib/net/octets.h"

enum {
    NODES = 3,
    ADDRESSES = 300 /* more than one claim holds */,
    SENDER_AT = 11,
    NUMBER_AT = 30, /* the last two bytes of the address that is told */
    NUMBER6_AT = 76
};

static struct announcer nodes[NODES];
static int64_t now_ms, due_ms[NODES];
static bool dead[NODES], apart[NODES] /* from other nodes, not from the client */;
static bool ipv6;
static struct buf wire;
static int remembered[ADDRESSES], arp_frames;

static struct net_addr address(int i)
{
    if (ipv6)
        return (struct net_addr){.family = 6, .ip = {0xfd, [14] = (uint8_t)(i >> 8), (uint8_t)i}};
    return (struct net_addr){.family = 4, .ip = {10, 0, (uint8_t)(i >> 8), (uint8_t)i}};
}

static void send_frame(void *ctx, struct str frame)
{
    const uint8_t *f = (const uint8_t *)frame.p;
    (void)ctx;
    buf_append(&wire, &frame.n, sizeof frame.n);
    buf_append_str(&wire, frame);
    if (f[13] == (ipv6 ? 0xdd : 0x06)) {
        remembered[octets_get16(f + (ipv6 ? NUMBER6_AT : NUMBER_AT))] = f[SENDER_AT];
        arp_frames++;
    }
}

static void deliver(void)
{
    uint8_t frame[1514];
    for (size_t n; buf_len(&wire);) {
        memcpy(&n, buf_str(&wire).p, sizeof n);
        memcpy(frame, buf_str(&wire).p + sizeof n, n);
        buf_consume(&wire, sizeof n + n);
        for (int i = 0; i < NODES; i++)
            if (!dead[i] && !apart[i] && !apart[frame[SENDER_AT]])
                announcer_hear(&nodes[i], str_make(frame, n), now_ms);
    }
}

static void run(int64_t ms)
{
    for (const int64_t end = now_ms + ms; now_ms < end; now_ms++) {
        for (int i = 0; i < NODES; i++)
            if (!dead[i] && now_ms >= due_ms[i])
                due_ms[i] = now_ms + announcer_step(&nodes[i], now_ms);
        deliver();
    }
}

/* Exactly one answers for each address, and the client knew which. Returns the node's share. */
static int share_of(int node)
{
    static const uint8_t client[NEIGHBOR_MAC] = {4};
    uint8_t frame[NEIGHBOR_FRAME];
    int share = 0;
    for (int k = 0; k < ADDRESSES; k++) {
        const struct net_addr addr = address(k);
        const size_t n = neighbor_frame(NEIGHBOR_PROBE, client, &addr, frame);
        const int before = remembered[k];
        arp_frames = 0;
        for (int i = 0; i < NODES; i++)
            if (!dead[i])
                announcer_hear(&nodes[i], str_make(frame, n), now_ms);
        assert_int_equal(arp_frames, 1);
        assert_int_equal(before, remembered[k]);
        share += remembered[k] == node;
    }
    return share;
}

static int setup(void **state)
{
    (void)state;
    buf_init(&wire, 1 << 20);
    for (int i = 0; i < NODES; i++) {
        nodes[i] = (struct announcer){
            .mac = {2, 0, 0, 0, 0, (uint8_t)i}, .ipv6 = ipv6, .send = send_frame};
        for (int k = 0; k < ADDRESSES; k++) {
            const struct net_addr addr = address(k);
            assert_int_equal(announcer_add(&nodes[i], &addr, now_ms), 0);
        }
    }
    run(6000);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (int i = 0; i < NODES; i++)
        announcer_done(&nodes[i]);
    buf_done(&wire);
    return 0;
}

static void addresses_are_spread_and_at_rest_there_is_no_arp(void **state)
{
    (void)state;
    for (int i = 0; i < NODES; i++)
        assert_in_range(share_of(i), ADDRESSES / 4, ADDRESSES / 2);
    arp_frames = 0;
    run(5000);
    assert_int_equal(arp_frames, 0);
}

static void they_move_within_600_ms_and_not_back(void **state)
{
    (void)state;
    dead[0] = dead[1] = true;
    run(600);
    assert_int_equal(share_of(2), ADDRESSES);
    for (int i = 0; i < 2; i++) {
        dead[i] = false;
        announcer_restart(&nodes[i], now_ms);
    }
    run(5000);
    assert_int_equal(share_of(2), ADDRESSES);
}

static void after_a_partition_one_has_each_and_the_client_knows_who(void **state)
{
    (void)state;
    apart[0] = true;
    run(6000);
    apart[0] = false;
    run(500);
    share_of(0);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        T(addresses_are_spread_and_at_rest_there_is_no_arp),
        T(they_move_within_600_ms_and_not_back),
        T(after_a_partition_one_has_each_and_the_client_knows_who),
    };
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    ipv6 = true;
    return failed + cmocka_run_group_tests(tests, NULL, NULL);
}
