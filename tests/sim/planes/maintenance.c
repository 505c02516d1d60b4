/*
 * While the cluster is upgraded and reconfigured, two operators request resets at the same moment,
 * each at any API server. A machine works on its reset for a while and then reports Failed, so that
 * the cluster keeps its size. See upgrade.h.
 */
#include "upgrade.h"

enum { RESETS_MAX = 12 };

static void ignore(void *ctx, const struct client_reply *r)
{
    (void)ctx, (void)r; /* the store shows what became of it */
}

static bool reconnect(struct world *w, struct session *s)
{
    static const char *const masters[] = {"system:masters", NULL};
    s->world = w;
    s->done = ignore;
    session_check(s);
    if (s->call)
        return false;
    session_close(s);
    return session_open(s, NULL, "resetter", masters);
}

static const struct json *machine_object(struct store *s, struct arena *a, const struct machine *m)
{
    return stored_object(s, a, MACHINE_KEYS "nodemachines/", m->kubelet.name);
}

/* Whether spec.PART has a request that the node has not begun, or reports in one of two phases. */
static bool is_open(const struct json *machine, const char *part, const char *phase,
                    const char *next_phase)
{
    const struct json *spec = json_get(json_get(machine, "spec"), part);
    const struct json *status = json_get(json_get(machine, "status"), part);
    return spec && !json_path_bool(spec, "expired", false) &&
           (!str_eq(json_path_str(spec, "request"), json_path_str(status, "request")) ||
            str_is(json_path_str(status, "phase"), phase) ||
            str_is(json_path_str(status, "phase"), next_phase));
}

static bool is_in_upgrade(const struct json *upgrades, const char *name)
{
    for (const struct json *o = upgrades; o; o = o->next)
        for (const struct json *n = json_first(json_path(o, "status.nodes")); n; n = n->next) {
            struct str phase = json_path_str(n, "phase");
            if (str_is(json_path_str(n, "name"), name) &&
                (str_is(phase, "Draining") || str_is(phase, "Rebooting") || str_is(phase, "Trial")))
                return true;
        }
    return false;
}

/* Returns the number of disruptions. A wrong clock can expire a reset at only some API servers. */
static int check_disruptions(struct upgrade_world *u, struct store *s, struct arena *a)
{
    const struct json *upgrades = stored_objects(s, a, MACHINE_KEYS "upgrades/");
    const char *names = "";
    int count = 0, max = u->max_unavailable;
    for (const struct machine *m = u->machines; m < u->machines + u->machine_count; m++) {
        const struct json *object = machine_object(s, a, m);
        bool upgraded = is_in_upgrade(upgrades, m->kubelet.name);
        bool configured = is_open(object, "configuration", "Applying", "Trial");
        bool reset = is_open(object, "power", "InProgress", "Leaving") && !u->resets.wrong_clock;
        int own = upgraded + configured + reset;
        if (!own)
            continue;
        count += own;
        if (m->plane || configured || own > 1)
            max = 1;
        names = arena_printf(a, "%s %s%s%s%s", names, m->kubelet.name, upgraded ? ":upgrade" : "",
                             configured ? ":configuration" : "", reset ? ":reset" : "");
    }
    if (count > max)
        fail(u->world, "disrupted at once:%s", names);
    return count;
}

static void agent_act(struct upgrade_world *u, struct store *s, struct arena *a,
                      const struct machine *m)
{
    const struct json *object = machine_object(s, a, m);
    const bool begun = json_path(object, "status.power");
    if (!is_open(object, "power", "InProgress", "Leaving") ||
        !reconnect(u->world, &u->resets.agent))
        return;
    u->resets.count += begun;
    trace(u->world, "%s: reset %s", m->kubelet.name, begun ? "ends" : "begins");
    send_request(&u->resets.agent, "PATCH",
                 arena_printf(a, MACHINE_API "nodemachines/%s/status", m->kubelet.name),
                 arena_printf(a, "{'status':{'power':{'request':'%s','phase':'%s'}}}",
                              json_path_cstr(object, "spec.power.request"),
                              begun ? "Failed" : "InProgress"));
}

static const struct machine *any_machine(struct upgrade_world *u)
{
    return &u->machines[sim_below((uint64_t)u->machine_count)];
}

static void request_reset(struct upgrade_world *u, struct store *s, struct arena *a,
                          struct session *session)
{
    const char *name = any_machine(u)->kubelet.name;
    const char *uid = json_path_cstr(stored_object(s, a, "/core/nodes/", name), "metadata.uid");
    if (reconnect(u->world, session))
        send_request(session, "POST", arena_printf(a, MACHINE_API "nodemachines/%s/reset", name),
                     arena_printf(a, "{'nodeUID':'%s'}", uid));
}

void resets_act(struct upgrade_world *u, struct arena *a)
{
    struct world *w = u->world;
    struct resets *r = &u->resets;
    const struct plane *leader = leading(w);
    for (int i = 0; i < w->plane_count; i++)
        r->wrong_clock |= w->planes[i].clock_off_ns != 0;
    if (!leader || !u->started)
        return;
    if (store_revision(leader->store) > r->checked_revision) {
        r->checked_revision = store_revision(leader->store);
        r->disruptions = check_disruptions(u, leader->store, a);
    }
    if (sim_chance(2))
        agent_act(u, leader->store, a, any_machine(u));
    /* More often while the lock is free, when the controllers contend for it too. */
    if (r->count < RESETS_MAX && sim_chance(r->disruptions ? 60 : 30)) {
        request_reset(u, leader->store, a, &r->operators[0]);
        request_reset(u, leader->store, a, &r->operators[1]);
    }
}
