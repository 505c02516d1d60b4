/* The virtual address: taken when nobody has it, given up with leading, silence or a standstill, and
 * neighbours always end with the right holder. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "lib/net/vip.h"

enum { NODES = 3, NOBODY = -1 };

static const struct net_addr four = {.family = 4, .ip = {192, 0, 2, 100}};
static const struct net_addr six = {.family = 6, .ip = {0x20, 1, 0xd, 0xb8, [15] = 100}};

struct node {
    struct vip vip;
    int64_t due_ms, until_ms; /* of the next step; of the address, by the kernel */
    bool paused;
};

struct lan {
    struct node nodes[NODES];
    struct net_addr addr;
    int64_t now_ms;
    int leader;
    int neighbour; /* whom somebody on the LAN believes to have it */
    unsigned frames;
};

static void init(struct lan *l, const struct net_addr *addr)
{
    *l = (struct lan){.addr = *addr, .now_ms = 100000, .leader = NOBODY, .neighbour = NOBODY};
    for (int i = 0; i < NODES; i++)
        vip_init(&l->nodes[i].vip, addr, (uint8_t[]){2, 0, 0, 0, 0, (uint8_t)i});
}

static bool has(const struct lan *l, int i)
{
    return l->nodes[i].until_ms > l->now_ms;
}

static int holders(const struct lan *l)
{
    int n = 0;
    for (int i = 0; i < NODES; i++)
        n += has(l, i);
    return n;
}

static void spread(struct lan *l, int from, enum neighbor_kind kind);

static void step(struct lan *l, int i)
{
    struct node *n = &l->nodes[i];
    struct vip_todo todo;
    int64_t wait_ms = vip_step(&n->vip, l->now_ms, &todo);
    n->due_ms = wait_ms < 0 ? INT64_MAX : l->now_ms + wait_ms;
    if (todo.drop)
        n->until_ms = 0;
    if (todo.hold)
        n->until_ms = l->now_ms + VIP_LEASE_S * 1000;
    if (todo.send)
        spread(l, i, todo.send);
}

/* The kernel of who has it answers a probe, whether the program stands still or not. */
static void spread(struct lan *l, int from, enum neighbor_kind kind)
{
    uint8_t frame[NEIGHBOR_FRAME];
    size_t n = neighbor_frame(kind, l->nodes[from].vip.mac, &l->addr, frame);
    l->frames++;
    if (kind == NEIGHBOR_ANNOUNCEMENT)
        l->neighbour = from;
    for (int i = 0; i < NODES; i++) {
        if (i == from)
            continue;
        if (!l->nodes[i].paused) {
            vip_hear(&l->nodes[i].vip, str_make(frame, n), l->now_ms);
            l->nodes[i].due_ms = l->now_ms;
        }
        if (kind == NEIGHBOR_PROBE && has(l, i)) {
            uint8_t answer[NEIGHBOR_FRAME];
            size_t size = neighbor_frame(NEIGHBOR_ANNOUNCEMENT, l->nodes[i].vip.mac, &l->addr, answer);
            vip_hear(&l->nodes[from].vip, str_make(answer, size), l->now_ms);
        }
    }
}

static void run(struct lan *l, int64_t ms)
{
    for (int64_t end_ms = l->now_ms + ms; l->now_ms < end_ms; l->now_ms += 10)
        for (int i = 0; i < NODES; i++) {
            if (l->nodes[i].paused)
                continue;
            if (i == l->leader && l->now_ms % 1000 == 0) {
                vip_leads(&l->nodes[i].vip, l->now_ms);
                l->nodes[i].due_ms = l->now_ms;
            }
            if (l->nodes[i].due_ms <= l->now_ms)
                step(l, i);
        }
}

static void lead(struct lan *l, int i)
{
    int old = l->leader;
    l->leader = i;
    if (old != NOBODY && !l->nodes[old].paused) {
        vip_follows(&l->nodes[old].vip);
        step(l, old);
    }
    if (i != NOBODY) {
        vip_leads(&l->nodes[i].vip, l->now_ms);
        step(l, i);
    }
}

static void it_goes_with_the_leader(void **state)
{
    static const struct net_addr *const addrs[] = {&four, &six};
    (void)state;
    for (int a = 0; a < 2; a++) {
        struct lan l;
        init(&l, addrs[a]);
        run(&l, 1000);
        assert_int_equal(holders(&l), 0);
        for (int round = 0; round < 6; round++) {
            lead(&l, round % NODES);
            run(&l, 400);
            assert_true(holders(&l) == 1 && has(&l, l.leader));
            assert_int_equal(l.neighbour, l.leader);
            run(&l, 20000);
            assert_true(holders(&l) == 1 && has(&l, l.leader));
        }
        lead(&l, NOBODY);
        assert_int_equal(holders(&l), 0);
    }
}

static void who_stands_still_loses_it_and_does_not_take_it_back(void **state)
{
    struct lan l;
    (void)state;
    init(&l, &four);
    lead(&l, 0);
    run(&l, 5000);
    l.nodes[0].paused = true;
    l.leader = NOBODY;
    lead(&l, 1);
    run(&l, 1000);
    assert_true(has(&l, 0) && !has(&l, 1)); /* its kernel still answers: nobody takes it from there */
    run(&l, 4000);
    assert_true(holders(&l) == 1 && has(&l, 1));
    l.nodes[0].paused = false;
    vip_leads(&l.nodes[0].vip, l.now_ms); /* what its control believes for a moment */
    step(&l, 0);
    run(&l, 500);
    vip_follows(&l.nodes[0].vip);
    run(&l, 500);
    assert_true(holders(&l) == 1 && has(&l, 1));
    assert_int_equal(l.neighbour, 1);
}

static void of_two_holders_the_right_one_has_the_last_word(void **state)
{
    struct lan l;
    (void)state;
    init(&l, &four);
    lead(&l, 1);
    run(&l, 20000);
    /* A whole machine stood still, its kernel too, and goes on with the address. */
    l.nodes[0].vip.state = VIP_HELD;
    l.nodes[0].vip.led_ms = l.now_ms;
    l.nodes[0].until_ms = l.now_ms + 3000;
    l.neighbour = 0;
    vip_follows(&l.nodes[0].vip);
    step(&l, 0);
    run(&l, 50);
    assert_true(holders(&l) == 1 && has(&l, 1));
    assert_int_equal(l.neighbour, 1);
}

static void silence_of_control_ends_it(void **state)
{
    struct lan l;
    (void)state;
    init(&l, &four);
    lead(&l, 2);
    run(&l, 5000);
    l.leader = NOBODY; /* and nobody says so */
    run(&l, VIP_LEASE_S * 1000 + 20);
    assert_int_equal(holders(&l), 0);
    assert_int_equal(l.nodes[2].vip.state, VIP_AWAY);
    lead(&l, 2); /* it was only busy */
    run(&l, 300);
    assert_true(has(&l, 2));
}

static void an_address_in_use_is_left_alone_and_asked_for_seldom(void **state)
{
    struct lan l;
    (void)state;
    init(&l, &six);
    l.nodes[0].paused = true; /* somebody's machine */
    l.nodes[0].until_ms = INT64_MAX;
    lead(&l, 1);
    run(&l, 20000);
    assert_false(has(&l, 1));
    assert_in_range(l.frames, 3 * 10, 3 * 25);
    assert_true(l.nodes[1].vip.refused > 8);
    assert_memory_equal(l.nodes[1].vip.other, l.nodes[0].vip.mac, NEIGHBOR_MAC);
    l.nodes[0].until_ms = 0;
    run(&l, 1500);
    assert_true(has(&l, 1));
}

static void frames_are_as_the_standards_say(void **state)
{
    static const uint8_t mac[] = {2, 0, 0, 0, 0, 7};
    static const uint8_t arp[] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2, 0, 0, 0, 0, 7, 8, 6, 0, 1, 8, 0, 6, 4, 0, 1,
                                  2, 0, 0, 0, 0, 7, 192, 0, 2, 100, 0, 0, 0, 0, 0, 0, 192, 0, 2, 100};
    uint8_t f[NEIGHBOR_FRAME], who[NEIGHBOR_MAC];
    (void)state;
    assert_int_equal(neighbor_frame(NEIGHBOR_ANNOUNCEMENT, mac, &four, f), sizeof arp);
    assert_memory_equal(f, arp, sizeof arp);
    size_t n = neighbor_frame(NEIGHBOR_ANNOUNCEMENT, mac, &six, f);
    assert_int_equal(n, 14 + 40 + 32);
    assert_memory_equal(f, ((uint8_t[]){0x33, 0x33, 0, 0, 0, 1}), 6);
    uint32_t sum = 58 + 32; /* all of it with its checksum gives ones */
    for (size_t i = 14 + 8; i < n; i += 2)
        sum += (uint32_t)f[i] << 8 | f[i + 1];
    while (sum >> 16)
        sum = (sum & 0xffff) + (sum >> 16);
    assert_int_equal(sum, 0xffff);
    assert_int_equal(neighbor_read(str_make(f, n), &six, who), NEIGHBOR_ANNOUNCEMENT);
    assert_memory_equal(who, mac, 6);
    for (size_t i = 0; i < 14 + 40 + 24; i++)
        assert_int_equal(neighbor_read(str_make(f, i), &six, who), 0);
    n = neighbor_frame(NEIGHBOR_PROBE, mac, &six, f);
    assert_memory_equal(f, ((uint8_t[]){0x33, 0x33, 0xff, 0, 0, 100}), 6);
    assert_int_equal(neighbor_read(str_make(f, n), &six, who), NEIGHBOR_PROBE);
    assert_int_equal(neighbor_read(str_make(f, n), &four, who), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_goes_with_the_leader),
        cmocka_unit_test(who_stands_still_loses_it_and_does_not_take_it_back),
        cmocka_unit_test(of_two_holders_the_right_one_has_the_last_word),
        cmocka_unit_test(silence_of_control_ends_it),
        cmocka_unit_test(an_address_in_use_is_left_alone_and_asked_for_seldom),
        cmocka_unit_test(frames_are_as_the_standards_say),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
