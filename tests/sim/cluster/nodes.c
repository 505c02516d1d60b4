/* See nodes.h. */
#include "tests/sim/cluster/nodes.h"

#include "lib/codec/json_format.h"
#include "tests/sim/cluster/backups.h"
#include "tests/sim/cluster/credentials.h"
#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/cluster/slots.h"
#include "tests/sim/cluster/workloads.h"

enum { MIN_MEMBERS = 3 };

static bool changing_members; /* a lock; taken before that of a machine */

static struct machine *claim(bool only_control)
{
    for (;; task_sleep(MS)) {
        struct machine *m = &machines[sim_below(MACHINES)];
        if (m->joined && !m->busy && (m->control || !only_control)) {
            m->busy = true;
            return m;
        }
    }
}

/* With the version, so that a request that is delivered late has no effect. */
static const char *cordon(const struct machine *m, bool on)
{
    const struct json *node;
    const char *reason = owner_get(machine_node_path(m), &node);
    if (reason || json_path_bool(node, "spec.unschedulable", false) == on)
        return reason;
    return owner_patch(
        machine_node_path(m),
        json_format_arena(
            &sim.arena,
            "{\"metadata\":{\"resourceVersion\":\"%s\"},\"spec\":{\"unschedulable\":%s}}",
            json_path_cstr(node, "metadata.resourceVersion"), on ? "true" : "false"));
}

static const char *evict_all(const struct machine *m)
{
    const struct json *pods;
    const char *reason =
        owner_list(sim_text("/api/v1/pods?fieldSelector=spec.nodeName%%3D%s", m->name), &pods);
    JSON_EACH (pod, pods)
        reason = (is_deleting(pod) ? NULL : workloads_evict(pod))
                     ?: sim_text("%s still has the pod %s", m->name, name_of(pod));
    return reason;
}

/* An Upgrade that has cordoned the node first may uncordon it meanwhile. */
static void drain(const struct machine *m)
{
    UNTIL(cordon(m, true) ?: evict_all(m));
}

void nodes_drain_locked(const struct machine *m)
{
    drain(m);
    owner_pause(10000);
    UNTIL(cordon(m, false));
}

void nodes_drain(void)
{
    struct machine *m = claim(false);
    nodes_drain_locked(m);
    m->busy = false;
}

void nodes_keep_cordoned(void (*meanwhile)(void))
{
    const struct json *node;
    struct machine *m = claim(false);
    UNTIL(cordon(m, true));
    meanwhile();
    UNTIL(owner_get(machine_node_path(m), &node));
    if (!json_path_bool(node, "spec.unschedulable", false))
        sim_fail("the owner's cordon of %s is gone", m->name);
    UNTIL(cordon(m, false));
    m->busy = false;
}

static const char *member_endpoints(void)
{
    const char *text = "";
    EACH_MEMBER (m)
        text = sim_text("%s,%s", text, machine_endpoint(m));
    return text + 1;
}

/* The owner writes a new join file only if the CA that it names is revoked, or the members change.
 * `basis` records those. */
static const char *start_with_token(struct machine *m, const char **basis)
{
    const char *now = sim_text("%u %s", credentials_revoked_cas(), member_endpoints()), *file;
    if (cstr_eq(now, *basis))
        return NULL;
    const char *reason =
        owner_run_at(owner_server(),
                     sim_text("token create --role %s --name %s --endpoint %s",
                              m->control ? "control-plane" : "worker", m->name, member_endpoints()),
                     &file);
    if (reason)
        return reason;
    *basis = now;
    world_write(m->id, CONFIG_FILE, str_of(file));
    machine_restart_service(m);
    return NULL;
}

static void join(struct machine *m)
{
    const char *basis = NULL;
    UNTIL(start_with_token(m, &basis) ?: machine_is_ready(m));
    m->joined = true;
}

void nodes_add(bool control)
{
    if (control)
        owner_lock(&changing_members);
    EACH_MACHINE (m)
        if (!m->joined && !m->busy) {
            m->busy = true;
            m->control = control;
            join(m);
            m->busy = false;
            break;
        }
    if (control)
        changing_members = false;
}

void nodes_join(void)
{
    nodes_add(sim_below(3) != 0);
}

static void lose(struct machine *m)
{
    m->joined = false;
    machine_power_off(m);
    machine_wipe(m);
    machine_power_on(m);
}

static void delete_object(const char *path)
{
    UNTIL(owner_delete(path) ?: owner_is_gone(path));
}

/* Keeps enough members to lose one. */
static void add_spares(void)
{
    while (machines_count(true) < MIN_MEMBERS) {
        changing_members = false;
        nodes_add(true);
        owner_lock(&changing_members);
    }
}

void nodes_remove(void)
{
    owner_lock(&changing_members);
    add_spares();
    struct machine *m = claim(false);
    drain(m);
    m->joined = false;
    if (m->control)
        delete_object(machine_member_path(m));
    lose(m);
    delete_object(machine_node_path(m));
    m->busy = changing_members = false;
}

void nodes_replace(void)
{
    owner_lock(&changing_members);
    add_spares();
    struct machine *m = claim(true);
    lose(m);
    owner_pause(60000);
    delete_object(machine_member_path(m));
    delete_object(machine_node_path(m));
    join(m);
    m->busy = changing_members = false;
}

static struct response query(const struct machine *m)
{
    return world_send(
        owner_api(m->id),
        &(struct client_request){.method = "GET", .path = CORE_API, .timeout_ms = 40000});
}

const char *nodes_recover(const struct machine *survivor)
{
    const struct response r = query(survivor);
    const char *path = r.status == 503 ? strstr(r.message, MACHINE_API) : NULL;
    if (!path)
        return owner_failure("the survivor", r);
    path = sim_text("%.*s", (int)strcspn(path, "'"), path);
    return owner_failure(path, world_request(owner_api(survivor->id), "POST", path, NULL))
               ?: "the survivor is recovering";
}

/* A recovery may lose writes that reached only the lost members. To keep the invariants exact,
 * those members acknowledge nothing more once the survivor has caught up. */
void nodes_recover_quorum(void)
{
    struct machine *lost[MACHINES];
    size_t count = 0;
    owner_lock(&changing_members);
    while (count + 1 < machines_count(true))
        lost[count++] = claim(true);
    for (size_t i = 0; i < count; i++) {
        lost[i]->joined = false;
        world_cut(lost[i]->id, WORKSTATION, true);
    }
    const struct machine *survivor = machines_next(NULL, true);
    UNTIL(owner_failure("the survivor", query(survivor)));
    for (size_t i = 0; i < count; i++)
        lose(lost[i]);
    task_sleep(2 * SECOND);
    UNTIL(nodes_recover(survivor));
    for (size_t i = 0; i < count; i++) {
        world_cut(lost[i]->id, WORKSTATION, false);
        delete_object(machine_node_path(lost[i]));
    }
    for (size_t i = 0; i < count; i++) {
        join(lost[i]);
        lost[i]->busy = false;
    }
    changing_members = false;
}

static void change_name_in_file(struct machine *m, const char *old_name)
{
    const char *text = world_read(m->id, CONFIG_FILE).p;
    const char *at = strstr(strstr(text, "name:"), old_name);
    world_write(
        m->id, CONFIG_FILE,
        str_of(sim_text("%.*s%s%s", (int)(at - text), text, m->name, at + strlen(old_name))));
    machine_restart_service(m);
}

void nodes_rename(void)
{
    struct machine *m = claim(false);
    const char *old_name = m->name, *old_node = machine_node_path(m);
    const struct json *node;
    m->name = owner_new_name("renamed");
    m->disrupted = true;
    if (m->control)
        change_name_in_file(m, old_name);
    else
        join(m);
    UNTIL(owner_get(machine_node_path(m), &node));
    if (sim_below(2)) { /* as one does in other distributions, once its pods have stopped */
        UNTIL(pods_have_stopped(m->id, old_name));
        UNTIL(owner_delete(old_node));
    }
    UNTIL(owner_is_gone(old_node) ?: machine_is_ready(m));
    m->busy = false;
}

static void restart(struct machine *m, bool drains)
{
    if (drains)
        drain(m);
    machine_restart_service(m);
    task_sleep(2 * SECOND);
    UNTIL(machine_is_ready(m) ?: cordon(m, false));
}

void nodes_restart(void)
{
    const bool drains = sim_below(3) == 0;
    backups_download();
    for (int control = 1; control >= 0; control--)
        EACH_NODE (m) {
            owner_lock(&m->busy);
            if (m->joined && m->control == control)
                restart(m, drains);
            m->busy = false;
        }
}

/* From the ISO, without a drain. Its state stays, but a staged release is lost. */
void nodes_reinstall(void)
{
    struct machine *m = claim(false);
    UNTIL(slots_are_switching(m) ? "it is between two releases" : NULL);
    machine_power_off(m);
    slots_reinstall(m);
    task_sleep((int64_t)(30 + sim_below(90)) * SECOND);
    machine_power_on(m);
    m->busy = false;
}

struct reset {
    struct machine *machine;
    const char *body;
    bool insists; /* otherwise a refusal ends it, unless an earlier request may have been stored */
};

/* The other copy of a replicated volume has failed since the request. */
static const char *cancel_blocked_reset(const struct machine *m)
{
    const char *path = sim_text(MACHINE_API "/nodemachines/%s", m->name);
    const struct json *machine, *events;
    if (owner_get(path, &machine) ||
        owner_list(sim_text("/api/v1/events?fieldSelector=involvedObject.uid%%3D%s",
                            json_path_cstr(machine, "metadata.uid")),
                   &events))
        return NULL;
    JSON_EACH (event, events)
        if (strstr(json_path_cstr(event, "message"), "cancel it by deleting the NodeMachine"))
            return owner_delete_object(path, machine) ?: "the reset is canceled";
    return NULL;
}

static const char *request_reset(struct reset *r)
{
    struct machine *m = r->machine;
    const char *reason = m->joined ? NULL : cancel_blocked_reset(m);
    if (!m->installed || reason)
        return reason;
    const struct response response =
        owner_request("POST", sim_text(MACHINE_API "/nodemachines/%s/reset", m->name), r->body);
    r->insists |= response.status != 409;
    if (!r->insists)
        return NULL;
    m->joined = false;
    m->disrupted = true;
    return owner_failure("the reset", response) ?: "the machine is not erased yet";
}

static void reset(void *ctx)
{
    UNTIL(request_reset(ctx));
}

void nodes_reset(void)
{
    struct reset resets[2];
    owner_lock(&changing_members);
    add_spares();
    for (size_t i = 0; i < COUNT(resets); i++) {
        const struct json *node;
        struct machine *m = claim(false);
        UNTIL(owner_get(machine_node_path(m), &node));
        resets[i] = (struct reset){.machine = m,
                                   .body = json_format_arena(&sim.arena, "{\"nodeUID\":\"%s\"}",
                                                             json_path_cstr(node, "metadata.uid")),
                                   .insists = i == 0};
    }
    owner_pause(60000);
    struct task *rival = task_start(reset, &resets[1]);
    reset(&resets[0]);
    task_join(rival);
    for (const struct reset *r = resets; r < resets + COUNT(resets); r++) {
        if (!r->machine->joined) {
            UNTIL(owner_is_gone(machine_node_path(r->machine)));
            join(r->machine);
        }
        r->machine->busy = false;
    }
    changing_members = false;
}
