/* Which ARP packets amount to an address conflict. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "drivers/net/lwip/conflict.h"

static const struct net_prefix ours = {{.family = 4, .ip = {192, 0, 2, 70}}, 28};
static struct conflict_check check;
static int64_t now_ms;

static enum conflict_input arp(uint8_t host, const struct net_addr *sender)
{
    uint8_t packet[28] = {0, 1, 8, 0, 6, 4, 0, 1, 2, 0, 0, 0, 0, host};
    memcpy(packet + 14, sender->ip, 4);
    memcpy(packet + 24, ours.addr.ip, 4);
    return conflict_check_input(&check, str_make(packet, sizeof packet), now_ms);
}

/* Host 1 claims the address twice, and then responds to the probes that are marked with x. */
static enum conflict_step outcome(const char *for_ours, const char *for_others)
{
    assert_int_equal(arp(1, &ours.addr), CONFLICT_STARTED);
    assert_int_equal(arp(1, &ours.addr), CONFLICT_NOTED);
    for (size_t i = 0; for_ours[i]; i++) {
        assert_int_equal(conflict_check_step(&check, now_ms += CONFLICT_STEP_MS), CONFLICT_PROBE);
        assert_true(net_prefix_contains(&ours, &check.control));
        arp(for_others[i] == 'x' ? 1 : 2, &check.control);
        if (for_ours[i] == 'x')
            arp(1, &ours.addr);
    }
    return conflict_check_step(&check, now_ms += CONFLICT_STEP_MS);
}

static int reset(void **state)
{
    (void)state;
    check = (struct conflict_check){.address = ours};
    return 0;
}

static void probes_and_occasional_announcements_are_harmless(void **state)
{
    (void)state;
    for (int i = 0; i < 10; i++, now_ms += 30000) {
        assert_int_equal(arp(1, &(struct net_addr){0}), CONFLICT_NOTED);
        assert_int_equal(outcome(".x.", "..."), CONFLICT_NONE);
    }
}

static void an_owner_is_found_despite_a_lost_packet_and_a_second_address(void **state)
{
    (void)state;
    assert_int_equal(outcome("x.x", "x.."), CONFLICT_FOUND);
}

static void a_host_that_keeps_claiming_is_found_without_responding(void **state)
{
    (void)state;
    assert_int_equal(outcome("...", "..."), CONFLICT_NONE);
    assert_int_equal(outcome("...", "..."), CONFLICT_NONE);
    assert_int_equal(outcome("...", "..."), CONFLICT_FOUND);
}

static void a_proxy_is_ignored_but_hides_no_owner(void **state)
{
    (void)state;
    assert_int_equal(outcome("xxx", "x.x"), CONFLICT_PROXY);
    assert_int_equal(arp(1, &ours.addr), CONFLICT_NOTED);
    assert_int_equal(arp(2, &ours.addr), CONFLICT_STARTED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(probes_and_occasional_announcements_are_harmless, reset),
        cmocka_unit_test_setup(an_owner_is_found_despite_a_lost_packet_and_a_second_address, reset),
        cmocka_unit_test_setup(a_host_that_keeps_claiming_is_found_without_responding, reset),
        cmocka_unit_test_setup(a_proxy_is_ignored_but_hides_no_owner, reset),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
