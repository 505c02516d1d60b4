/* A machine's side of an upgrade, and the invariants at each reboot. See upgrade.h. */
#include "upgrade.h"

#include <stdio.h>
#include <string.h>

#include "codec/json.h"

/* In a calm world, the leader has acted on whatever happened this long ago. */
#define NOTICED_NS (5 * SECOND)

static const char *const phase_names[] = {[IDLE] = "",
                                          [STAGING] = "Staging",
                                          [STAGED] = "Staged",
                                          [REFUSED] = "Refused",
                                          [REBOOTING] = "Rebooting",
                                          [TRIAL] = "Trial",
                                          [CONFIRMED] = "Confirmed",
                                          [ROLLED_BACK] = "RolledBack"};

static void enter(struct upgrade_world *u, struct machine *m, enum release_phase phase, int max_s)
{
    struct world *w = u->world;
    m->phase = phase;
    m->phase_ns = sim.now_ns;
    m->due_ns = sim.now_ns + (int64_t)sim_below((uint64_t)max_s * SECOND);
    trace(w, "%s: %s %s", m->kubelet.name, phase_names[phase], m->target);
}

static bool is_switching(const struct machine *m)
{
    return m->phase == REBOOTING || m->phase == TRIAL;
}

static void check_order(struct upgrade_world *u, const struct machine *m)
{
    struct world *w = u->world;
    const char *name = m->kubelet.name;
    bool steady = u->calm && !w->fleet.node_lost;
    bool leads = m->plane && m->plane == leading(w) && w->plane_count > 2 && !u->outage_ns;
    int unavailable = 1;
    for (const struct machine *o = u->machines; o < u->machines + u->machine_count; o++) {
        bool same = cstr_eq(o->request, m->request);
        bool done = cstr_eq(o->version, m->target) && !is_switching(o);
        if (configuration_on_trial(o))
            fail(w, "%s reboots while %s is reconfigured", name, o->kubelet.name);
        if (o == m)
            continue;
        unavailable += is_switching(o);
        if (is_switching(o) && (o->plane || m->plane))
            fail(w, "%s reboots while %s is not back", name, o->kubelet.name);
        if (o->plane && !done && (!m->plane || (leads && steady)))
            fail(w, "%s reboots before the control plane node %s", name, o->kubelet.name);
        if (!done && !w->fleet.node_lost && (!same || o->phase == STAGING))
            fail(w, "%s reboots before %s has staged the release", name, o->kubelet.name);
        if (same && (o->phase == REFUSED || o->phase == ROLLED_BACK) && u->calm &&
            sim.now_ns - o->phase_ns > NOTICED_NS)
            fail(w, "%s reboots after %s has failed", name, o->kubelet.name);
    }
    if (unavailable > u->max_unavailable)
        fail(w, "%s is one of %d unavailable workers", name, unavailable);
}

static void check_quorum(struct upgrade_world *u, const struct machine *m)
{
    struct world *w = u->world;
    if (m->plane && u->outage && u->outage != m->plane && w->plane_count == 3 &&
        sim.now_ns - u->outage_ns > NOTICED_NS)
        fail(w, "%s reboots while plane %d is down: no quorum", m->kubelet.name, u->outage->number);
}

static void check_prepared(struct upgrade_world *u, const struct machine *m, struct arena *a)
{
    struct store *s = m->agent.plane->store;
    const char *name = m->kubelet.name;
    const struct json *backup =
        stored_object(s, a, MACHINE_KEYS "backups/", arena_printf(a, "upgrade-%.8s", m->request));
    if (!str_is(json_path_str(backup, "status.phase"), "Ready"))
        fail(u->world, "%s reboots without a backup", name);
    if (!json_path_bool(stored_object(s, a, "/core/nodes/", name), "spec.unschedulable", false))
        fail(u->world, "%s reboots without a cordon", name);
    for (const struct json *p = stored_objects(s, a, "/core/pods/shop0/"); p; p = p->next)
        if (str_is(json_path_str(p, "spec.nodeName"), name))
            fail(u->world, "%s reboots with pod %s", name, json_path_cstr(p, "metadata.name"));
}

static void power_off(struct machine *m)
{
    m->boot_ns = sim.now_ns + SECOND + (int64_t)sim_below((sim_chance(12) ? 90 : 15) * SECOND);
    session_close(&m->agent);
    session_close(&m->kubelet.session);
    if (m->plane) {
        plane_down(m->plane, false);
        m->plane->up_at_ns = m->boot_ns;
    }
}

static void boot(struct upgrade_world *u, struct machine *m)
{
    m->boot_ns = m->kubelet.report_ns = m->kubelet.lease_ns = 0;
    if (!m->rolls_back)
        memcpy(m->previous, m->version, TEXT);
    memcpy(m->version, m->rolls_back ? m->previous : m->target, TEXT);
    enter(u, m, m->rolls_back ? ROLLED_BACK : TRIAL, 10);
    m->rolls_back = false;
}

static bool meets_fate(const struct upgrade_world *u, const struct machine *m, enum fate fate)
{
    return u->fate == fate && m == u->victim && cstr_eq(m->target, FIRST_VERSION);
}

static void follow(struct upgrade_world *u, struct machine *m, const struct json *release,
                   struct arena *a)
{
    struct str request = json_path_str(release, "request");
    bool due = m->due_ns <= sim.now_ns;
    if (request.n && !str_is(request, m->request) && !is_switching(m)) {
        str_copy(m->request, TEXT, request);
        str_copy(m->target, TEXT, json_path_str(release, "version"));
        enter(u, m, STAGING, 10);
    } else if (m->phase == STAGING && due) {
        enter(u, m, meets_fate(u, m, IS_REFUSED) ? REFUSED : STAGED, 1);
    } else if (m->phase == STAGED && json_path_bool(release, "activate", false)) {
        check_order(u, m);
        check_quorum(u, m);
        check_prepared(u, m, a);
        u->reboots++;
        enter(u, m, REBOOTING, 1); /* perhaps before it has reported that */
    } else if (due &&
               (m->phase == REBOOTING || (m->phase == TRIAL && meets_fate(u, m, ROLLS_BACK)))) {
        m->rolls_back = m->phase == TRIAL;
        power_off(m);
    } else if (m->phase == TRIAL && due && (!m->plane || m->plane->api)) {
        enter(u, m, CONFIRMED, 1);
    }
}

static void report(struct machine *m, const struct json *object, struct arena *a)
{
    const struct json *status = json_get(object, "status");
    if (str_is(json_path_str(status, "version"), m->version) &&
        str_is(json_path_str(status, "release.request"), m->request) &&
        str_is(json_path_str(status, "release.phase"), phase_names[m->phase]))
        return;
    send_request(&m->agent, "PATCH",
                 arena_printf(a, MACHINE_API "nodemachines/%s/status", m->kubelet.name),
                 arena_printf(a,
                              "{'metadata':{'resourceVersion':'%lld'},'status':{'appliance':true,"
                              "'bootID':'boot','controlPlane':%s,"
                              "'version':'%s','release':{'request':'%s','phase':'%s'}}}",
                              (long long)m->seen_revision, m->plane ? "true" : "false", m->version,
                              m->request, phase_names[m->phase]));
}

static void ignore(void *ctx, const struct client_reply *r)
{
    (void)ctx, (void)r; /* the store shows what became of it */
}

static void agent_act(struct upgrade_world *u, struct machine *m)
{
    static const char *const masters[] = {"system:masters", NULL};
    struct arena a CLEANUP_ARENA;
    arena_init(&a, 16 << 20);
    m->agent.done = ignore;
    session_check(&m->agent);
    if (!m->agent.plane && !session_open(&m->agent, NULL, "agent", masters))
        return;
    struct store *s = m->agent.plane->store;
    const char *name = m->kubelet.name;
    const struct store_value *v =
        store_get(s, str_of(arena_printf(&a, MACHINE_KEYS "nodemachines/%s", name)));
    if (m->agent.call || (v ? v->mod_revision : 0) < m->seen_revision)
        return;
    if (!v) {
        send_request(&m->agent, "POST", MACHINE_API "nodemachines",
                     arena_printf(&a, "{'metadata':{'name':'%s'}}", name));
        return;
    }
    const struct json *object = stored_object(s, &a, MACHINE_KEYS "nodemachines/", name);
    m->seen_revision = v->mod_revision;
    follow(u, m, json_path(object, "spec.release"), &a);
    if (m->agent.plane)
        report(m, object, &a);
}

void machine_act(struct upgrade_world *u, struct machine *m)
{
    int64_t now_ns = sim.now_ns;
    if (m->boot_ns > now_ns) {
        if (m->plane)
            m->plane->up_at_ns = m->boot_ns; /* healing starts every plane */
        return;
    }
    if (m->boot_ns)
        boot(u, m);
    if (m->kubelet.due_ns <= now_ns)
        kubelet_act(&m->kubelet);
    if (sim_chance(4))
        agent_act(u, m);
}
