/* See machines.h. */
#include "tests/sim/cluster/machines.h"

#include <signal.h>

#include "lib/codec/condition.h"
#include "tests/sim/cluster/backups.h"
#include "tests/sim/cluster/encryption.h"
#include "tests/sim/cluster/existing_disks.h"
#include "tests/sim/cluster/mirrors.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/cluster/replicas.h"
#include "tests/sim/cluster/restic.h"
#include "tests/sim/cluster/slots.h"
#include "tests/sim/cluster/volumes.h"

struct machine machines[MACHINES];

struct machine *machines_next(struct machine *previous, bool only_control)
{
    for (struct machine *m = previous ? previous + 1 : machines; m < machines + MACHINES; m++)
        if (m->joined && (m->control || !only_control))
            return m;
    return NULL;
}

unsigned machines_count(bool only_control)
{
    unsigned count = 0;
    EACH_NODE (m)
        count += m->control || !only_control;
    return count;
}

const char *machine_endpoint(const struct machine *m)
{
    return sim_text("10.0.0.%d:%d", world_address(m->id, 0).ip[3], API_PORT);
}

const char *machine_node_path(const struct machine *m)
{
    return sim_text("/api/v1/nodes/%s", m->name);
}

const char *machine_member_path(const struct machine *m)
{
    return sim_text(MACHINE_API "/members/%s", m->name);
}

static void start_service(struct machine *m)
{
    if (m->installed && !m->power_cuts && !m->shutting_down && !world_running(m->service))
        m->service = world_start(m->id, ARGV("keelson", "run", "--data", DATA_DIR, "--config",
                                             CONFIG_FILE, "--listen", "0.0.0.0:6443",
                                             m->control ? "--peer-listen" : NULL, "0.0.0.0:2380"));
}

static void manage_services(void *ctx)
{
    (void)ctx;
    for (;; task_sleep(2 * SECOND))
        EACH_MACHINE (m)
            start_service(m);
}

void machine_restart_service(struct machine *m)
{
    const int pid = m->service;
    sim_trace("node%d: the service restarts as %s", m->id + 1, m->name);
    world_signal(pid, SIGTERM);
    UNTIL(world_running(pid) ? "the service does not stop" : NULL);
    m->installed = true;
    start_service(m);
}

void machine_power_off(struct machine *m)
{
    if (m->power_cuts++)
        return;
    pods_power_off(m->id);
    restic_power_off(m->id);
    world_power(m->id, false);
    replicas_power_off(m->id);
}

void machine_power_on(struct machine *m)
{
    if (--m->power_cuts)
        return;
    world_power(m->id, true);
    slots_boot(m);
    start_service(m);
}

void machine_wipe(struct machine *m)
{
    sim_trace("node%d is wiped", m->id + 1);
    volumes_give_up(m->id);
    if (m->control)
        backups_lose_holder();
    replicas_wipe(m->id);
    mirrors_wipe(m->id);
    containers_wipe(m->id);
    slots_erase(m);
    world_remove(m->id, DATA_DIR);
    m->installed = false;
}

/* The incidents of tests/lib/incidents.py. */
static void check_log(int machine, const char *line)
{
    struct machine *m = machine < MACHINES ? &machines[machine] : &(struct machine){.joined = true};
    m->log_lines++;
    if (!m->log.max_bytes)
        buf_init(&m->log, SIZE_MAX / 2);
    buf_printf(&m->log, "%s\n", line);
    if ((strstr(line, "was killed by signal") && !m->killed) ||
        (strstr(line, "ended with status") && !m->disk_full && m->joined) ||
        strstr(line, "keeps requesting restarts") ||
        (strstr(line, "the API rejected") && strstr(line, "as invalid")))
        sim_fail("node%d logs: %s", machine + 1, line);
}

static void check_exit(int machine, const char *name, int status)
{
    const struct machine *m = &machines[machine];
    if (machine < MACHINES && cstr_eq(name, "keelson") && !world_running(m->service) && status &&
        m->joined && !m->killed && !m->disk_full)
        sim_fail("the service of node%d exits with status %d", machine + 1, status);
}

static long serve_call(int machine, int operation, void *argument)
{
    if (operation == APPLIANCE_CALL)
        return slots_serve(&machines[machine], argument) || restic_serve(machine, argument) ||
               encryption_serve(machine, argument) || existing_disks_serve(argument) ||
               mirrors_serve(machine, argument);
    if (replicas_serve(machine, (enum table_call)operation, argument))
        return 0;
    const long table = containers_call(machine, operation, argument);
    if (operation == TABLE_START) {
        struct fake_container *c = ((struct table_request *)argument)->container;
        if (!slots_run_containers(&machines[machine], c->pod->name))
            containers_crash(c);
    }
    return table;
}

void machines_init(const char *program)
{
    world_init(&(struct world_options){
        .program = program, .call = serve_call, .log = check_log, .exited = check_exit});
    for (int i = 0; i < MACHINES; i++)
        machines[i] = (struct machine){.id = i, .name = sim_text("node%d", i + 1)};
    slots_init();
    machines[0].control = machines[0].joined = machines[0].installed = true;
    world_write(0, CONFIG_FILE, STR("name: node1\n"));
    task_start(manage_services, NULL);
    UNTIL(world_read(0, DATA_DIR "/admin.kubeconfig").n ? NULL : "there is no kubeconfig");
    world_write(WORKSTATION, KUBECONFIG, world_read(0, DATA_DIR "/admin.kubeconfig"));
    owner_connect();
    UNTIL(machine_is_ready(&machines[0]));
}

static const char *votes(const struct machine *m)
{
    const struct json *member;
    const char *reason = owner_get(machine_member_path(m), &member);
    const char *role = json_path_cstr(member, "status.role");
    if (reason || ((cstr_eq(role, "Voter") || cstr_eq(role, "Leader")) &&
                   json_path_bool(member, "status.connected", false)))
        return reason;
    return sim_text("the Member %s (%s) is not a connected voter", m->name, role);
}

const char *machine_is_ready(const struct machine *m)
{
    const struct json *node;
    const char *reason = owner_get(machine_node_path(m), &node);
    if (reason || !condition_is_true(node, "Ready"))
        return reason ?: sim_text("the Node %s is not Ready", m->name);
    return m->control ? votes(m) : NULL;
}

static const char *has_one_for_each(const char *path, const char *list, bool only_control)
{
    const struct json *object;
    const char *reason = owner_get(path, &object), *names = "";
    if (reason || json_count(json_get(object, list)) == machines_count(only_control))
        return reason;
    JSON_EACH (item, json_get(object, list))
        names = sim_text("%s %s%s", names, name_of(item),
                         json_cstr(json_first(json_get(item, "addresses"))));
    return sim_text("%s should have %u %s, but has:%s", path, machines_count(only_control), list,
                    names);
}

static const char *have_no_taints(void)
{
    const struct json *nodes;
    const char *reason = owner_list("/api/v1/nodes", &nodes);
    JSON_EACH (node, nodes)
        JSON_EACH (taint, json_path(node, "spec.taints"))
            reason = sim_text("the Node %s has the taint %s", name_of(node),
                              json_path_cstr(taint, "key"));
    return reason;
}

static const char *maintenance_lock_is_free(void)
{
    const struct response r = owner_request(
        "GET", "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/keelson-maintenance",
        NULL);
    const char *holder = json_path_cstr(r.body, "spec.holderIdentity");
    if (holder[0])
        return sim_text("%s holds the maintenance lock", holder);
    return r.status == 404 ? NULL : owner_failure("the maintenance lock", r);
}

const char *machines_converged(void)
{
    const char *reason = have_no_taints();
    EACH_NODE (m)
        reason = reason ?: machine_is_ready(m);
    reason = reason ?: has_one_for_each("/api/v1/nodes", "items", false);
    reason = reason ?: has_one_for_each(MACHINE_API "/nodemachines", "items", false);
    reason =
        reason
            ?: has_one_for_each("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases",
                                "items", false);
    reason = reason ?: has_one_for_each(MACHINE_API "/members", "items", true);
    reason = reason
                 ?: has_one_for_each(
                        "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes",
                        "endpoints", true);
    return reason ?: maintenance_lock_is_free();
}
