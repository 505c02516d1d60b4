/* See pods.h. */
#include "tests/sim/cluster/pods.h"

#include "lib/codec/condition.h"
#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/replicas.h"
#include "tests/sim/cluster/replicated.h"
#include "tests/sim/cluster/volumes.h"
#include "tests/sim/cluster/workloads.h"

#define EACH_CONTAINER(c, machine) \
    for (struct fake_container *c = NULL; (c = containers_next(machine, c));)

/* Pods of `web` that were lost unplanned since all were last serving. The control plane may not
 * know of that yet, so they count as available. */
static int unplanned_losses;

static bool serves_web(const struct fake_container *c)
{
    return str_starts(str_of(c->pod->name), STR("web-")) && !c->stopping &&
           sim.now_ns >= c->ready_ns;
}

static void check_budget(const struct fake_container *lost, bool planned)
{
    int serving = 0;
    if (!serves_web(lost))
        return;
    EACH_MACHINE (m)
        EACH_CONTAINER (c, m->id)
            serving += serves_web(c);
    if (serving >= WEB_REPLICAS)
        unplanned_losses = 0;
    if (!planned)
        unplanned_losses++;
    else if (serving - 1 + unplanned_losses < WEB_MIN_AVAILABLE)
        sim_fail("%s is stopped, which leaves %d pods serving; the disruption budget requires %d",
                 lost->pod->name, serving - 1, WEB_MIN_AVAILABLE);
}

static void starting(int machine, const struct fake_container *started)
{
    const struct fake_pod *p = started->pod;
    EACH_MACHINE (m)
        EACH_CONTAINER (c, m->id)
            if (cstr_eq(c->pod->namespace, p->namespace) && cstr_eq(c->pod->name, p->name) &&
                !replicated_may_linger(m->id, p->name))
                sim_fail("two pods run as %s/%s: %s on node%d and %s on node%d", p->namespace,
                         p->name, c->pod->uid, m->id + 1, p->uid, machine + 1);
    replicas_check_start(machine, started);
    volumes_write_row(machine, started);
}

static void stopping(int machine, const struct fake_container *c)
{
    check_budget(c, !machines[machine].disrupted);
    volumes_write_row(machine, c);
}

void pods_observe(void)
{
    containers_observe(&(struct container_hooks){starting, stopping, volumes_check_removal,
                                                 volumes_check_move, volumes_check_replacement});
}

void pods_power_off(int machine)
{
    EACH_CONTAINER (c, machine) {
        check_budget(c, false);
        c->stopping = true;
    }
    containers_power_off(machine);
}

void pods_crash_one(int machine)
{
    struct fake_container *chosen = NULL;
    uint64_t seen = 0;
    EACH_CONTAINER (c, machine)
        if (sim_below(++seen) == 0)
            chosen = c;
    if (!chosen)
        return;
    sim_trace("fault: the container of %s crashes", chosen->pod->name);
    check_budget(chosen, false);
    containers_crash(chosen);
}

static const struct json *find_object(const struct json *pods, const char *uid)
{
    JSON_EACH (pod, pods)
        if (cstr_eq(json_path_cstr(pod, "metadata.uid"), uid))
            return pod;
    return NULL;
}

const char *pods_check_objects(void)
{
    const int64_t since_ns = sim.now_ns;
    const struct json *pods;
    const char *reason = owner_list("/api/v1/pods", &pods);
    if (reason)
        return reason;
    EACH_NODE (m)
        EACH_CONTAINER (c, m->id) {
            const bool ran_throughout = c->ready_ns - c->program.ready_ms * MS < since_ns;
            const bool is_probe = cstr_eq(c->pod->namespace, "kube-node-lease");
            if (ran_throughout && !is_probe && !find_object(pods, c->pod->uid) &&
                !replicated_may_linger(m->id, c->pod->name))
                sim_fail("the pod %s/%s (%s) runs on %s, but has no object", c->pod->namespace,
                         c->pod->name, c->pod->uid, m->name);
        }
    return NULL;
}

const char *pods_have_stopped(int machine, const char *node)
{
    const struct json *pods;
    const char *reason =
        owner_list(sim_text("/api/v1/pods?fieldSelector=spec.nodeName%%3D%s", node), &pods);
    EACH_CONTAINER (c, machine)
        if (find_object(pods, c->pod->uid))
            reason = sim_text("the pod %s of %s still runs", c->pod->name, node);
    return reason;
}

static const char *matches_runtime(const struct json *pod)
{
    const char *phase = json_path_cstr(pod, "status.phase");
    const bool ended = cstr_eq(phase, "Succeeded") || cstr_eq(phase, "Failed");
    bool runs = false;
    EACH_NODE (m)
        EACH_CONTAINER (c, m->id)
            runs |= cstr_eq(c->pod->uid, json_path_cstr(pod, "metadata.uid")) &&
                    cstr_eq(m->name, json_path_cstr(pod, "spec.nodeName"));
    if (!is_deleting(pod) && (ended ? !runs : runs && condition_is_true(pod, "Ready")))
        return NULL;
    return sim_text("the pod %s/%s is %s and %s on \"%s\", and %s. %s", namespace_of(pod),
                    name_of(pod), is_deleting(pod) ? "Terminating" : phase,
                    condition_is_true(pod, "Ready") ? "ready" : "not ready",
                    json_path_cstr(pod, "spec.nodeName"), runs ? "runs" : "does not run",
                    json_path_cstr(condition_find(pod, "PodScheduled"), "message"));
}

const char *pods_converged(void)
{
    const struct json *pods;
    const char *reason = owner_list("/api/v1/pods", &pods);
    JSON_EACH (pod, pods)
        reason = reason ?: matches_runtime(pod);
    EACH_NODE (m) {
        const struct fake_pod *all = containers_table(m->id)->pods;
        for (const struct fake_pod *p = all; !reason && p < all + TABLE_PODS; p++)
            if (p->uid[0] && !find_object(pods, p->uid))
                reason = sim_text("%s still has the deleted pod %s", m->name, p->name);
    }
    return reason;
}
