/* The virtual IP follows the leader, and leaves a member that cannot serve. The members run no
 * kubelet, so their stuck processes show in /problems. */
#include <signal.h>

#include "tests/sim/scenarios/observe.h"

static struct machine *holder(void)
{
    struct machine *found = NULL;
    EACH_MEMBER (m)
        found = world_has_added_address(m->id) ? m : found;
    return found;
}

static void check_holders(void *ctx)
{
    (void)ctx;
    for (;; task_sleep(20 * MS))
        EACH_MEMBER (m)
            if (world_has_added_address(m->id) && m != holder())
                sim_fail("%s and %s both have the virtual IP", m->name, holder()->name);
}

static struct response get_at(const struct machine *m, const char *path)
{
    struct world_api *api = world_api_open(m->id, world_read(WORKSTATION, KUBECONFIG), NULL);
    const struct response r = world_send(
        api, &(struct client_request){.method = "GET", .path = path, .timeout_ms = 1000});
    world_api_close(api);
    return r;
}

static const char *serves_elsewhere(const struct machine *old)
{
    const struct machine *m = holder();
    return unless(m && m != old, "no other member has the virtual IP")
               ?: owner_failure("/readyz", get_at(m, "/readyz"));
}

static const char *problems(void)
{
    EXPECT(unless(holder(), "no member has the virtual IP"));
    return get_at(holder(), "/problems").text.p;
}

static int handovers(void)
{
    int count = 0;
    EACH_MEMBER (m)
        count += log_count(m, "leadership and the virtual IP");
    return count;
}

static void start_member(struct machine *m)
{
    m->service = world_start(m->id, ARGV("keelson", "run", "--role", "control", "--data", DATA_DIR,
                                         "--config", CONFIG_FILE, "--listen", "0.0.0.0:6443",
                                         "--peer-listen", "0.0.0.0:2380"));
}

/* Returns the holder. */
static struct machine *start(void)
{
    machine_power_off(WORKER);
    EACH_MEMBER (m) {
        m->installed = false;
        append_config(m, "network: {virtual_ip: 10.0.0.100}\napi: {frontends: 2}");
        world_signal(m->service, SIGTERM);
        WITHIN(30, unless(!world_running(m->service), "the service does not stop"));
        start_member(m);
        WITHIN(30, owner_failure("/readyz", get_at(m, "/readyz")));
    }
    task_start(check_holders, NULL);
    task_sleep(10 * SECOND);
    EXPECT(serves_elsewhere(NULL));
    EXPECT(unless(holder() == current_leader(), "the leader does not have the virtual IP"));
    return holder();
}

static struct machine *other_than(const struct machine *m)
{
    return m == NODE1 ? NODE2 : NODE1;
}

/* It goes to the member whose fronts all respond, and both faults are named. */
static void stuck_vip(void)
{
    struct machine *old = start(), *other = other_than(old);
    const int64_t since_ns = sim.now_ns;
    world_hold(process_of(other, "front2"));
    signal_process(old, "vip", SIGSTOP);
    BETWEEN(since_ns, 11, 25, serves_elsewhere(old));
    const struct machine *successor = holder();
    EXPECT(unless(successor != other, "it went to a member with a stuck front"));
    BETWEEN(since_ns, 40, 60,
            matches(problems(), "\\(1 restarts\\): stuck \\(stopped by a signal"));
    BETWEEN(since_ns, 60, 70, matches(problems(), "the process front2 does not respond"));
    signal_process(other, "front2", SIGCONT);
    WITHIN(10, lacks(problems(), "front2"));
    THROUGHOUT(30, unless(holder() == successor && handovers() == 1, "it moved more than once"));
}

static void stuck_front(void)
{
    const struct machine *old = start();
    const int front = process_of(old, "front");
    world_hold(front);
    BETWEEN(sim.now_ns, 11, 25, serves_elsewhere(old));
    const struct machine *successor = holder();
    world_signal(front, SIGCONT);
    THROUGHOUT(30, unless(holder() == successor, "it moved again"));
    EXPECT(unless(holder() == current_leader(), "the leader does not have the virtual IP"));
}

static const char *kill_front_until_moved(struct machine *old)
{
    if (process_of(old, "front"))
        signal_process(old, "front", SIGKILL);
    return serves_elsewhere(old);
}

static void crash_loop(void)
{
    struct machine *old = start();
    BETWEEN(sim.now_ns, 10, 40, kill_front_until_moved(old));
    WITHIN(10, matches(problems(), "the process front failed"));
    WITHIN(35, unless(process_of(old, "front"), "front does not start again"));
}

/* It stays while no member can serve, and goes to the first that can. */
static void none_serves(void)
{
    struct machine *old = start(), *first = other_than(old);
    EACH_MEMBER (m)
        world_hold(process_of(m, "front"));
    log_await(old, "front does not respond", 70);
    EXPECT(unless(holder() == old && handovers() == 0, "it moved"));
    signal_process(first, "front", SIGCONT);
    WITHIN(15, serves_elsewhere(old));
    EXPECT(unless(holder() == first, "it went to a member that cannot serve"));
}

/* The kernel drops the address of a holder that stands still, which does not take it back. */
static void holder_stalls(void)
{
    struct machine *old = start();
    world_stall(old->id, true);
    WITHIN(4, unless(!world_has_added_address(old->id), "it still has the virtual IP"));
    WITHIN(5, serves_elsewhere(old));
    const struct machine *successor = holder();
    world_stall(old->id, false);
    THROUGHOUT(20, unless(holder() == successor, "it moved again"));
}

const struct scenario virtual_ip_scenarios[] = {
    {"virtual-ip/stuck-vip", FOUR_NODES, stuck_vip},
    {"virtual-ip/stuck-front", FOUR_NODES, stuck_front},
    {"virtual-ip/crash-loop", FOUR_NODES, crash_loop},
    {"virtual-ip/none-serves", FOUR_NODES, none_serves},
    {"virtual-ip/holder-stalls", FOUR_NODES, holder_stalls},
    {0},
};
