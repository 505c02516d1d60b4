/*
 * Transcripts of the main flows of a replicated volume: two arbiters take turns on one record and
 * on the model of DRBD. tests/sim/replicas explores all other orders.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/sim/replicas/world.h"

enum { A, B };

static struct world w;
static char transcript[1024];

static void apply(struct move move)
{
    const char *violation = world_apply(&w, move);
    if (violation)
        fail_msg("%s after: %s", violation, transcript);
}

static void happen(enum move_kind kind, unsigned node, unsigned argument)
{
    apply((struct move){
        .kind = kind, .node = node, .argument = argument, .faults = kind >= FIRST_FAULT});
}

/* Reports are left out. */
static void note(struct move move, const struct replica_decision *d)
{
    const char *what = "";
    if (move.kind == DECIDE && move.argument & DO_STEP)
        what = step_names[d->step];
    else if (move.kind == DECIDE && d->change != REPLICA_CHANGE_REPORT)
        what = change_names[d->change];
    const size_t used = strlen(transcript);
    if (what[0])
        snprintf(transcript + used, sizeof transcript - used, "%s%c%s%s", used ? ", " : "",
                 'a' + move.node, what, move.argument & TIMERS ? " later" : "");
}

static bool advance(enum move_class class)
{
    struct move moves[MAX_MOVES];
    const unsigned count = world_moves(&w, class, 0, moves);
    for (unsigned i = 0; i < count; i++) {
        const struct world before = w;
        if (moves[i].fair)
            apply(moves[i]);
        if (memcmp(&before, &w, sizeof w) != 0) {
            const struct replica_decision d =
                node_decide(&before, moves[i].node, moves[i].argument & TIMERS);
            note(moves[i], &d);
            return true;
        }
    }
    return false;
}

static void run(void)
{
    transcript[0] = '\0';
    for (unsigned moves = 0; advance(PROMPT) || advance(TIMEOUT); moves++)
        assert_true(moves < 200);
    assert_null(check_rest(&w));
}

static void expect(const char *expected)
{
    run();
    assert_string_equal(transcript, expected);
}

static int healthy_on_a(void **state)
{
    (void)state;
    w = world_new();
    run();
    return 0;
}

static void creation(void **state)
{
    (void)state;
    assert_string_equal(transcript,
                        "a claim, a promote, a mount, b join, a connect, b connect, a confirm");
}

static void dead_primary(void **state)
{
    (void)state;
    happen(DEATH, A, 0);
    expect("b claim later, b promote, b mount");
}

static void dead_secondary(void **state)
{
    (void)state;
    happen(DEATH, B, 0);
    expect("a claim, a promote");
}

static void short_partition_needs_no_epoch(void **state)
{
    (void)state;
    happen(PARTITION, A, 0);
    expect("");
}

static void handover(void **state)
{
    (void)state;
    happen(MOVE, B, 0);
    expect("a unmount, a demote, b claim, b promote, a join, a connect, b connect, b confirm, "
           "b mount");
}

static void withdrawn_handover(void **state)
{
    (void)state;
    happen(MOVE, B, 0);
    happen(POD_END, A, 0);
    happen(DECIDE, A, DO_STEP);
    happen(DECIDE, A, DO_STEP);
    assert_false(w.nodes[A].drbd.device.primary);
    happen(MOVE, A, 0);
    expect("a claim, a promote, a mount, b join, a connect, b connect, a confirm");
}

static void loss_of_all_power(void **state)
{
    (void)state;
    happen(BLACKOUT, A, 0);
    expect("b meet, a join, b join, a connect, b connect, a claim, a promote, a mount, b join, "
           "a connect, b connect, a confirm");
}

static void expansion(void **state)
{
    (void)state;
    happen(RESIZE, A, 0);
    expect("a claim, a promote, a mount, b join, a connect, b connect, a confirm");
}

static void restore_of_the_store(void **state)
{
    (void)state;
    happen(RESTORE, NOBODY, 0);
    expect("a claim, a promote, b join, a connect, b connect, a confirm");
}

static void deletion_keeps_one_copy_that_can_be_undeleted(void **state)
{
    (void)state;
    happen(DELETE, A, REPLICA_DELETE_KEEP);
    expect("a claim, a promote, a unmount, a demote, a down, a keep, b down, b erase");
    happen(UNDELETE, A, 0);
    expect("a claim, a promote, a mount, b join, a connect, b connect, a confirm");
}

static void deletion_ends_without_the_primary(void **state)
{
    (void)state;
    happen(DEATH, A, 0);
    happen(DELETE, A, REPLICA_DELETE_KEEP);
    while (advance(PROMPT) || advance(TIMEOUT)) {
    }
    assert_true(w.nodes[B].kept && w.record.primary == B);
}

static void rolled_back_disk_is_not_the_sole_copy(void **state)
{
    (void)state;
    struct replica_record r = {
        .epoch = 5, .id = 55, .primary = REPLICA_SELF, .self = {.epoch = 4, .id = 44}};
    const struct replica_local l = {.presence = REPLICA_PRESENT,
                                    .stored = {.epoch = 4, .id = 44, .sole = true}};
    assert_int_equal(replica_decide(&r, &l, 1).step, REPLICA_STEP_PROMOTE);
    r.epoch = 6;
    r.self = (struct replica_report){.epoch = 5, .id = 45};
    assert_int_equal(replica_decide(&r, &l, 1).step, REPLICA_STEP_NONE);
}

/* In the model, received blocks are durable at once. */
static void peer_is_current_only_with_the_same_generation(void **state)
{
    (void)state;
    struct replica_record r = {
        .epoch = 4, .id = 44, .primary = REPLICA_SELF, .peer.state = REPLICA_IN_SYNC};
    struct replica_local l = {.presence = REPLICA_PRESENT,
                              .stored = {.epoch = 4, .id = 44},
                              .device = {.link = DRBD_CONNECTED,
                                         .disk = DRBD_UP_TO_DATE,
                                         .peer_disk = DRBD_UP_TO_DATE,
                                         .primary = true}};
    for (l.generation = 0; l.generation < 3; l.generation++)
        for (r.peer.generation = 0; r.peer.generation < 3; r.peer.generation++)
            assert_int_equal(replica_decide(&r, &l, 1).next.peer_current,
                             l.generation && l.generation == r.peer.generation);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup(name, healthy_on_a)
    const struct CMUnitTest tests[] = {
        TEST(creation),
        TEST(dead_primary),
        TEST(dead_secondary),
        TEST(short_partition_needs_no_epoch),
        TEST(handover),
        TEST(withdrawn_handover),
        TEST(loss_of_all_power),
        TEST(expansion),
        TEST(restore_of_the_store),
        TEST(deletion_keeps_one_copy_that_can_be_undeleted),
        TEST(deletion_ends_without_the_primary),
        TEST(peer_is_current_only_with_the_same_generation),
        TEST(rolled_back_disk_is_not_the_sole_copy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
