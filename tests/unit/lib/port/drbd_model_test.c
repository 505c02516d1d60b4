/* The model of DRBD (tests/sim/drbd) shows the behavior that the arbiter has to expect. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/sim/drbd/drbd_model.h"

static struct drbd_model_node a, b;

static int act(struct drbd_model_node *node, enum replica_action action, uint32_t secret)
{
    const struct drbd_model_call call = {
        .action = action, .create = REPLICA_INITIAL, .secret = secret, .size_mib = 64};
    return drbd_model_act(node, node == &a ? &b : &a, &call);
}

static enum drbd_model_handshake connect_both(void)
{
    assert_int_equal(act(&a, REPLICA_CONNECT, 7), 0);
    assert_int_equal(act(&b, REPLICA_CONNECT, 7), 0);
    return drbd_model_settle(&a, &b);
}

/* Its status, and that which is read from its text. */
static void expect(const struct drbd_model_node *node, enum drbd_link link, enum drbd_disk disk,
                   bool suspended)
{
    char lines[DRBD_MODEL_PROC_BYTES], text[2 * DRBD_MODEL_PROC_BYTES];
    drbd_model_proc(node, 7800, lines);
    snprintf(text, sizeof text, DRBD_MODEL_PROC_HEADER "%s", lines);
    struct drbd_status read, status = drbd_model_status(node);
    struct err err = {0};
    assert_int_equal(drbd_status_find(str_of(text), 7800, &read, &err), 0);
    assert_true(status.link == link && read.link == link);
    assert_true(status.disk == disk && read.disk == disk);
    assert_true(status.suspended == suspended && read.suspended == suspended);
    assert_true(status.peer_disk == read.peer_disk && status.primary == read.primary);
    assert_int_equal(status.out_of_sync_bytes, read.out_of_sync_bytes);
}

static void expect_in_sync(uint32_t value)
{
    assert_int_not_equal(drbd_model_generation(&a), 0);
    assert_int_equal(drbd_model_generation(&a), drbd_model_generation(&b));
    assert_int_equal(a.copy.data[0], value);
    assert_int_equal(b.copy.data[0], value);
}

static int primary_and_secondary(void **state)
{
    (void)state;
    a = (struct drbd_model_node){.last_id = 1 << 24};
    b = (struct drbd_model_node){.last_id = 2 << 24};
    assert_int_equal(act(&a, REPLICA_PROMOTE, 0), 0);
    assert_int_equal(act(&b, REPLICA_JOIN, 0), 0);
    expect(&b, DRBD_STANDALONE, DRBD_CONSISTENT, false);
    assert_int_equal(drbd_model_write(&a, &b, 0, 1), DRBD_WRITE_DONE);
    assert_int_equal(connect_both(), DRBD_HANDSHAKE_CONNECTED);
    expect_in_sync(1);
    return 0;
}

static void suspend_with_write(void)
{
    drbd_model_cut(&a, &b);
    assert_int_equal(drbd_model_write(&a, &b, 0, 2), DRBD_WRITE_IN_FLIGHT);
    assert_true(drbd_model_notice(&a));
    expect(&a, DRBD_CONNECTING, DRBD_UP_TO_DATE, true);
    expect(&b, DRBD_CONNECTED, DRBD_UP_TO_DATE, false);
}

static void reconnection_resends_a_write(void **state)
{
    (void)state;
    suspend_with_write();
    drbd_model_settle(&a, &b);
    assert_int_equal(a.device.write[0], DRBD_WRITE_DONE);
    expect_in_sync(2);
}

static void abandon_reports_success_for_a_write_that_is_then_undone(void **state)
{
    (void)state;
    suspend_with_write();
    assert_int_equal(act(&b, REPLICA_PROMOTE, 0), 0);
    assert_int_equal(act(&a, REPLICA_ABANDON, 0), 0);
    assert_int_equal(a.device.write[0], DRBD_WRITE_DONE);
    assert_int_equal(act(&a, REPLICA_DEMOTE, 0), 0);
    expect(&a, DRBD_STANDALONE, DRBD_DISKLESS, false);
    assert_int_equal(act(&a, REPLICA_JOIN, 0), 0);
    connect_both();
    expect_in_sync(1);
}

static void rebooted_peer_gets_what_it_had_not_flushed(void **state)
{
    (void)state;
    assert_int_equal(drbd_model_write(&a, &b, 0, 2), DRBD_WRITE_DONE);
    drbd_model_power_cut(&b, &a, true);
    assert_int_equal(b.copy.data[0], 1);
    drbd_model_notice(&a);
    assert_int_equal(act(&b, REPLICA_JOIN, 0), 0);
    assert_int_equal(act(&b, REPLICA_CONNECT, 7), 0);
    assert_int_equal(drbd_model_handshake(&a, &b, true), DRBD_HANDSHAKE_RETRY);
    drbd_model_settle(&a, &b);
    expect_in_sync(2);
}

static void crashed_primary_is_the_source(void **state)
{
    (void)state;
    drbd_model_write(&a, &b, 0, 2);
    drbd_model_power_cut(&a, &b, true);
    drbd_model_power_cut(&b, &a, true);
    assert_int_equal(act(&a, REPLICA_JOIN, 0), 0);
    assert_int_equal(act(&b, REPLICA_JOIN, 0), 0);
    connect_both();
    expect_in_sync(2);
}

static void failed_disk_suspends_nothing(void **state)
{
    (void)state;
    drbd_model_disk_error(&a, &b);
    assert_int_equal(drbd_model_write(&a, &b, 0, 2), DRBD_WRITE_DONE);
    assert_int_equal(a.copy.data[0], 1);
    assert_int_equal(act(&a, REPLICA_DEMOTE, 0), 0);
    assert_int_equal(act(&a, REPLICA_JOIN, 0), 0);
    connect_both();
    expect_in_sync(2);
}

static void other_secret_or_split_brain_leaves_both_alone(void **state)
{
    (void)state;
    assert_int_equal(act(&b, REPLICA_CONNECT, 8), 0);
    assert_int_equal(drbd_model_settle(&a, &b), DRBD_HANDSHAKE_WRONG_SECRET);
    expect(&a, DRBD_STANDALONE, DRBD_UP_TO_DATE, true);
    assert_int_equal(act(&a, REPLICA_PROMOTE, 0), 0);
    assert_int_equal(act(&b, REPLICA_PROMOTE, 0), 0);
    assert_int_equal(connect_both(), DRBD_HANDSHAKE_SPLIT_BRAIN);
    expect(&b, DRBD_STANDALONE, DRBD_UP_TO_DATE, false);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup(name, primary_and_secondary)
    const struct CMUnitTest tests[] = {
        TEST(reconnection_resends_a_write),
        TEST(abandon_reports_success_for_a_write_that_is_then_undone),
        TEST(rebooted_peer_gets_what_it_had_not_flushed),
        TEST(crashed_primary_is_the_source),
        TEST(failed_disk_suspends_nothing),
        TEST(other_secret_or_split_brain_leaves_both_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
