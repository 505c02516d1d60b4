/* Joining a cluster. */
#include <signal.h>

#include "codec/json_format.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/scenarios/observe.h"

enum { EDITORS = 4, EDITS = 40 };

static void edit_member(void *ctx)
{
    (void)ctx;
    for (int edits = 0; edits < EDITS;) {
        const char *patch = json_format_arena(
            &sim.arena, "{\"metadata\":{\"labels\":{\"edit\":\"%s\"}}}", owner_new_name("edit"));
        edits += !owner_patch(machine_member_path(NODE2), patch);
    }
}

/* So that the edits begin before the leader has sealed the keys. */
static void delay_keys(void *ctx)
{
    (void)ctx;
    log_await(NODE2, "joining the cluster", 10);
    signal_process(NODE1, "keys", SIGSTOP);
    task_sleep(SECOND);
    signal_process(NODE1, "keys", SIGCONT);
}

/* The leader's writes of the Member's status, which carries the keys, then meet conflicts. */
static void member_is_edited(void)
{
    const int64_t since_ns = sim.now_ns;
    world_disk_delay(NODE1->id, 30 * MS);
    for (int i = 0; i < EDITORS; i++)
        task_start(edit_member, NULL);
    task_start(delay_keys, NULL);
    nodes_add(true);
    EXPECT(has_taken(since_ns, 0, 60));
}

const struct scenario joining_scenarios[] = {
    {"join/member-is-edited", ONE_NODE, member_is_edited},
    {0},
};
