/* Joining a cluster. */
#include <signal.h>

#include "lib/codec/json_format.h"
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

/* As if the survivor of a quorum recovery had been interrupted before it deleted this Member. */
static void former_member_remains(void)
{
    const char *former = NULL;
    nodes_recover_quorum();
    EACH_NODE (m) {
        const struct json *list =
            m->control ? json_path(fetch(machine_member_path(m)), "spec.former") : NULL;
        former = former ?: list ? json_cstr(json_first(list)) : NULL;
    }
    EXPECT(matches(former, "^[0-9a-f]{16} "));
    const int64_t since_ns = sim.now_ns;
    EXPECT(owner_apply(
        MACHINE_API "/members/lost",
        sim_text("apiVersion: " MACHINE_VERSION "\nkind: Member\n"
                 "metadata: {name: lost}\nspec: {id: '%.16s', address: '10.0.0.9:2380'}",
                 former)));
    BETWEEN(since_ns, 0, 5, owner_is_gone(MACHINE_API "/members/lost"));
}

const struct scenario joining_scenarios[] = {
    {"join/former-member-remains", FOUR_NODES, former_member_remains},
    {"join/member-is-edited", ONE_NODE, member_is_edited},
    {0},
};
