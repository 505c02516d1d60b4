/* Two machines never act as one Node. A new machine gets a certificate once the name's Lease has
 * not been renewed for 20 seconds, and then observes it for 15; see controlplane/join/name_claim.h.
 */
#include "tests/sim/scenarios/observe.h"

#define FIRST (&machines[1])
#define TWIN  (&machines[2])

/* With an empty log. */
static void start_as(struct machine *m, const char *role, const char *name)
{
    const char *file;
    EXPECT(owner_run_at(NODE1->id,
                        sim_text("token create --role %s --name %s --endpoint %s", role, name,
                                 machine_endpoint(NODE1)),
                        &file));
    world_write(m->id, CONFIG_FILE, str_of(file));
    buf_clear(&m->log);
    m->name = name;
    m->control = !cstr_eq(role, "worker");
    m->installed = true;
    if (m->power_cuts)
        machine_power_on(m);
    else
        machine_restart_service(m);
}

static const char *has_logged(const struct machine *m, const char *text)
{
    return unless(log_count(m, text), "node%d has not logged \"%s\"", m->id + 1, text);
}

static const char *has_name(const struct machine *m)
{
    return has_logged(m, sim_text("node %s is registered", m->name))
               ?: matches(field(machine_node_path(m), "status.addresses"),
                          sim_text("\"10.0.0.%d\"", m->id + 1));
}

static void expect_waits(const struct machine *m, const char *why)
{
    WITHIN(20, has_logged(m, why));
    task_sleep(60 * SECOND);
    EXPECT(equals_number(log_count(m, "is registered"), 0));
}

static void start_twins(void)
{
    start_as(FIRST, "worker", "worker");
    WITHIN(15, has_name(FIRST));
    start_as(TWIN, "worker", "worker");
    expect_waits(TWIN, "is taken");
}

static void restart(void)
{
    start_twins();
    machine_power_off(FIRST);
    start_as(FIRST, "worker", "worker");
    WITHIN(10, has_name(FIRST));
    EXPECT(equals_number(log_count(FIRST, "taking it over") + log_count(FIRST, "is taken"), 0));
    expect_waits(TWIN, "is taken");
}

/* The replaced machine waits when it returns, and joins with another name. */
static void replaced(void)
{
    start_twins();
    machine_power_off(FIRST);
    BETWEEN(sim.now_ns, 25, 50, has_name(TWIN));
    start_as(FIRST, "worker", "worker");
    expect_waits(FIRST, "is taken");
    EXPECT(has_name(TWIN));
    machine_power_off(FIRST);
    start_as(FIRST, "worker", "other");
    WITHIN(15, has_name(FIRST));
}

static void copy_tree(int from, int to, const char *path)
{
    const struct str content = world_read(from, path);
    if (content.p)
        world_write(to, path, content);
    for (const char *const *name = world_list(from, path); *name; name++)
        copy_tree(from, to, sim_text("%s/%s", path, *name));
}

static void cloned_disk(void)
{
    start_as(FIRST, "worker", "worker");
    WITHIN(15, has_name(FIRST));
    machine_power_off(FIRST);
    copy_tree(FIRST->id, TWIN->id, DATA_DIR "/node");
    start_as(FIRST, "worker", "worker");
    start_as(TWIN, "worker", "worker");
    WITHIN(35, has_logged(FIRST, "is taken") ? has_logged(TWIN, "is taken") : NULL);
    const bool first_waits = log_count(FIRST, "is taken");
    expect_waits(first_waits ? FIRST : TWIN, "is taken");
    EXPECT(has_name(first_waits ? TWIN : FIRST));
}

/* A control plane node gets a worker's name once that is off, and for good. */
static void promoted(void)
{
    start_as(FIRST, "worker", "worker");
    WITHIN(15, has_name(FIRST));
    start_as(TWIN, "control-plane", "worker");
    expect_waits(TWIN, "the name worker is taken by another machine");
    EXPECT(owner_is_gone(MACHINE_API "/members/worker"));
    machine_power_off(FIRST);
    BETWEEN(sim.now_ns, 15, 120, has_name(TWIN));
    start_as(FIRST, "worker", "worker");
    expect_waits(FIRST, "is taken by a control plane node");
}

/* The founder makes no claim, and keeps its name while its kubelet is down. */
static void founder(void)
{
    world_hold(process_of(NODE1, "node"));
    task_sleep(20 * SECOND);
    start_as(FIRST, "worker", "node1");
    expect_waits(FIRST, "is taken by a control plane node");
}

const struct scenario name_scenarios[] = {
    {"lease/name-restart", ONE_NODE, restart},         {"lease/name-replaced", ONE_NODE, replaced},
    {"lease/name-cloned-disk", ONE_NODE, cloned_disk}, {"lease/name-promoted", ONE_NODE, promoted},
    {"lease/name-founder", ONE_NODE, founder},         {0},
};
