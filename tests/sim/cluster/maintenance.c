/* See maintenance.h. */
#include "tests/sim/cluster/maintenance.h"

#include <stdlib.h>

#include "controlplane/controllers/upgrade/upgrade.h"
#include "lib/base/assert.h"
#include "lib/base/map.h"
#include "lib/codec/time.h"
#include "tests/sim/cluster/machines.h"

enum { WATCH_S = 30, NOTICE_S = 10, LAG_S = 90, RESET_PENDING_S = 240 };

/* The objects as of one revision. */
struct state {
    int64_t revision;
    const struct json *upgrades, *machines, *nodes, *members;
};

struct observer {
    const char *path;
    const char *(*steps_of)(const struct json *object); /* as words, each between spaces */
    void (*check)(const struct state *s, const struct json *object, const char *step);
    struct map steps;          /* by the object's name, as last seen */
    int64_t revision;          /* 0: it must list again */
    const char *name, *before; /* of the object that has changed */
};

static int64_t down_revision[MACHINES]; /* by then, its loss was known; 0: it is running */
static int64_t busy_until_ns[MACHINES]; /* the owner may have uncordoned it */
static bool led_at_drain[MACHINES];
static bool wrong_clock; /* it can expire a reset at only some API servers */

static const struct json *find(const struct json *list, const char *name)
{
    JSON_EACH (item, list)
        if (cstr_eq(json_get(item, "metadata") ? name_of(item) : json_path_cstr(item, "name"),
                    name))
            return item;
    return NULL;
}

static bool is_in(const struct json *object, const char *member, const char *words)
{
    return strstr(sim_text(" %s ", words), sim_text(" %s ", json_path_cstr(object, member)));
}

static struct machine *machine_named(const char *name)
{
    EACH_NODE (m)
        if (cstr_eq(m->name, name))
            return m;
    return NULL;
}

/* ---- who is in maintenance ---- */

static bool is_out_of_service(const struct json *entry)
{
    return is_in(entry, "phase", "Draining Rebooting Trial");
}

/* Whether spec.PART has a request that the node has not begun, or reports in one of the phases. */
static bool is_open(const struct json *machine, const char *part, const char *phases)
{
    const struct json *spec = json_get(json_get(machine, "spec"), part);
    const struct json *status = json_get(json_get(machine, "status"), part);
    if (!spec || json_path_bool(spec, "expired", false))
        return false;
    if (json_equal(json_get(spec, "request"), json_get(status, "request")))
        return is_in(status, "phase", phases);
    const int64_t since_ms = time_text_ms(json_path_str(spec, "time"), 0);
    return !since_ms || (!wrong_clock &&
                         world_realtime_ns(WORKSTATION) / MS - since_ms < RESET_PENDING_S * 1000);
}

static const char *steps_of_machine(const struct json *machine)
{
    const bool resets = is_in(machine, "spec.power.action", "Reset"); /* the others only warn */
    return sim_text(
        " %s%s", is_open(machine, "configuration", "Applying Trial") ? "configuration " : "",
        resets && is_open(machine, "power", "Pending InProgress Leaving") ? "reset " : "");
}

static const char *steps_of_upgrade(const struct json *upgrade)
{
    const char *steps = json_path(upgrade, "status.startTime") ? " start " : " ";
    JSON_EACH (entry, json_path(upgrade, "status.nodes")) {
        const char *name = json_path_cstr(entry, "name");
        if (is_in(entry, "phase", "Draining") && is_in(upgrade, "status.phase", "Paused"))
            sim_fail("a paused Upgrade drains %s", name);
        if (is_in(entry, "phase", "Draining"))
            steps = sim_text("%sdrain:%s ", steps, name);
        else if (is_out_of_service(entry))
            steps = sim_text("%sreboot:%s ", steps, name);
    }
    return steps;
}

/* The deletion of a Node frees the lock. */
static void check_exclusive(const struct state *s)
{
    const char *all = "";
    int64_t count = 0, max = 1;
    bool shared = true;
    JSON_EACH (node, s->nodes) {
        const char *steps = steps_of_machine(find(s->machines, name_of(node)));
        int own = !!strstr(steps, "configuration") + !!strstr(steps, "reset");
        JSON_EACH (upgrade, s->upgrades)
            if (is_out_of_service(find(json_path(upgrade, "status.nodes"), name_of(node)))) {
                max = json_path_i64(upgrade, "spec.maxUnavailable", MACHINES);
                steps = sim_text("%supgrade ", steps);
                own++;
            }
        if (!own)
            continue;
        count += own;
        shared &= own == 1 && !strstr(steps, "configuration") && !find(s->members, name_of(node));
        all = sim_text("%s %s (%s)", all, name_of(node), steps);
    }
    if (count > (shared ? max : 1))
        sim_fail("in maintenance at once:%s", all);
}

static void check_quorum(const struct state *s, const char *name, bool leaves)
{
    int voters = (int)json_count(s->members) - leaves, available = (int)json_count(s->members) - 1;
    const char *down = NULL;
    EACH_MEMBER (m)
        if (!world_powered(m->id) && down_revision[m->id] && down_revision[m->id] < s->revision &&
            !cstr_eq(m->name, name) && find(s->members, m->name)) {
            down = m->name;
            available--;
        }
    if (down && find(s->members, name) && available <= voters / 2)
        sim_fail("the maintenance of %s begins while %s is down: no quorum", name, down);
}

static void check_machine(const struct state *s, const struct json *machine, const char *step)
{
    if (!find(s->nodes, name_of(machine)))
        return;
    check_exclusive(s);
    check_quorum(s, name_of(machine), cstr_eq(step, "reset"));
}

/* ---- upgrades ---- */

static bool is_leader(const struct state *s, const char *name)
{
    return is_in(find(s->members, name), "status.role", "Leader");
}

static void check_order(const struct state *s, const struct json *upgrade, const char *name)
{
    const struct machine *m = machine_named(name);
    bool others_wait = false;
    JSON_EACH (entry, json_path(upgrade, "status.nodes")) {
        const char *other = json_path_cstr(entry, "name"), *phase = json_path_cstr(entry, "phase");
        const bool control = find(s->members, other);
        if (is_in(entry, "phase", "Staging Refused RolledBack TimedOut"))
            sim_fail("%s is drained while %s is %s", name, other, phase);
        if (control && m && !m->control && !is_in(entry, "phase", "Upgraded Skipped"))
            sim_fail("%s is drained before the control plane node %s", name, other);
        others_wait |= control && cstr_eq(phase, "Staged");
    }
    if (m)
        led_at_drain[m->id] = others_wait && is_leader(s, name);
}

static void check_consent(const struct state *s, const struct json *upgrade, const char *name)
{
    int voters = 0;
    JSON_EACH (member, s->members)
        voters += is_in(member, "status.role", "Voter Leader");
    if (voters == 2 && json_count(s->members) == 2 && find(s->members, name) &&
        !json_path_bool(upgrade, "spec.allowQuorumLoss", false))
        sim_fail("%s, one of two members, is upgraded without allowQuorumLoss", name);
}

/* While the members change, the objects may not show who votes. */
static void check_start(const struct state *s, const struct json *upgrade)
{
    EACH_MACHINE (m)
        if (m->busy)
            return;
    JSON_EACH (entry, json_path(upgrade, "status.nodes"))
        if (is_in(entry, "phase", "Staging"))
            check_consent(s, upgrade, json_path_cstr(entry, "name"));
}

static void check_drain(const struct state *s, const struct json *upgrade, const char *name)
{
    check_exclusive(s);
    check_quorum(s, name, false);
    check_order(s, upgrade, name);
    check_consent(s, upgrade, name);
    if (!is_in(upgrade, "spec.backup", "None") && !json_path(upgrade, "status.backup"))
        sim_fail("%s is drained without a backup", name);
    JSON_EACH (node, s->nodes)
        if (json_get(json_path(node, "metadata.annotations"), UPGRADE_CORDON) &&
            !is_out_of_service(find(json_path(upgrade, "status.nodes"), name_of(node))))
            sim_fail("%s is drained while %s is still cordoned", name, name_of(node));
}

/* False: the revision is no longer in the store's history. */
static bool list_at(const char *path, int64_t revision, const struct json **ret_items)
{
    struct response r;
    path = sim_text("%s%sresourceVersionMatch=Exact&resourceVersion=%lld", path,
                    strchr(path, '?') ? "&" : "?", (long long)revision);
    while ((r = owner_request("GET", path, NULL)).status != 200 && r.status != 410)
        task_sleep(SECOND);
    *ret_items = json_get(r.body, "items");
    return r.status == 200;
}

static void check_drained(const struct state *s, const struct json *entry, const char *name)
{
    const int64_t start_ms = time_text_ms(json_path_str(entry, "startTime"), 0);
    const struct json *pods = NULL;
    list_at(sim_text("/api/v1/pods?fieldSelector=spec.nodeName%%3D%s", name), s->revision, &pods);
    JSON_EACH (pod, pods)
        if (is_in(json_first(json_path(pod, "metadata.ownerReferences")), "kind",
                  "ReplicaSet StatefulSet") &&
            is_in(pod, "status.phase", "Running") && !wrong_clock &&
            time_text_ms(json_path_str(pod, "status.startTime"), INT64_MAX) < start_ms)
            sim_fail("%s reboots with the pod %s", name, name_of(pod));
}

static void check_reboot(const struct state *s, const struct json *upgrade, const char *name)
{
    const struct machine *m = machine_named(name);
    /* A Member's role lags behind an election, but not for the length of a drain. */
    if (m && led_at_drain[m->id] && is_leader(s, name))
        sim_fail("the leader %s reboots before another control plane node", name);
    if (!m || sim.now_ns < busy_until_ns[m->id] || json_count(s->nodes) < 2)
        return;
    if (!json_path_bool(find(s->nodes, name), "spec.unschedulable", false))
        sim_fail("%s reboots without a cordon", name);
    if (!json_path_bool(upgrade, "spec.drain.skip", false) &&
        !json_path(upgrade, "spec.drain.timeoutSeconds"))
        check_drained(s, find(json_path(upgrade, "status.nodes"), name), name);
}

static void check_upgrade(const struct state *s, const struct json *upgrade, const char *step)
{
    const char *colon = strchr(step, ':');
    if (!colon)
        check_start(s, upgrade);
    else if (find(s->nodes, colon + 1))
        (step[0] == 'd' ? check_drain : check_reboot)(s, upgrade, colon + 1);
}

/* ---- observing ---- */

static int64_t revision_of(const struct json *object)
{
    return atoll(json_path_cstr(object, "metadata.resourceVersion"));
}

/* Returns whether the object's steps have changed. */
static bool remember(struct observer *o, const struct json *object)
{
    const char *steps = o->steps_of(object);
    o->name = sim_text("%s", name_of(object));
    o->before = map_get(&o->steps, str_of(o->name)) ?: " ";
    const int rc = map_set(&o->steps, str_of(o->name), (void *)steps, NULL);
    ASSERT(rc == 0);
    return !cstr_eq(steps, o->before) && !cstr_eq(steps, " ");
}

static bool take_event(void *ctx, const char *type, const struct json *object)
{
    struct observer *o = ctx;
    const bool failed = cstr_eq(type, "ERROR");
    if (!failed || json_path_i64(object, "code", 0) == 410)
        o->revision = revision_of(object);
    if (!failed && remember(o, object))
        return false;
    o->name = NULL;
    return !failed;
}

static void check_new_steps(const struct observer *o)
{
    struct state s = {.revision = o->revision};
    struct str step, rest = str_of(map_get(&o->steps, str_of(o->name)));
    if (!list_at(MACHINE_API "/upgrades", s.revision, &s.upgrades) ||
        !list_at(MACHINE_API "/nodemachines", s.revision, &s.machines) ||
        !list_at(MACHINE_API "/members", s.revision, &s.members) ||
        !list_at("/api/v1/nodes", s.revision, &s.nodes))
        return;
    const struct json *object = find(o->check == check_upgrade ? s.upgrades : s.machines, o->name);
    while (object && str_split(&rest, ' ', &step))
        if (step.n && !strstr(o->before, sim_text(" " STR_FMT " ", STR_ARG(step)))) {
            sim_trace("maintenance: %s begins " STR_FMT, o->name, STR_ARG(step));
            o->check(&s, object, sim_text(STR_FMT, STR_ARG(step)));
        }
}

static void follow(void *ctx)
{
    struct observer *o = ctx;
    for (const struct json *list;;) {
        if (!o->revision && !owner_get(o->path, &list)) {
            o->revision = revision_of(list);
            JSON_EACH (object, json_get(list, "items"))
                remember(o, object);
        }
        const char *path =
            sim_text("%s?watch=1&resourceVersion=%lld", o->path, (long long)o->revision);
        o->name = NULL;
        if (o->revision &&
            world_watch(owner_api(owner_server()), path, WATCH_S, take_event, o) == 410)
            o->revision = 0;
        if (o->name)
            check_new_steps(o);
        else
            task_sleep(500 * MS);
    }
}

static void note_faults(void *ctx)
{
    const struct machine *m = ctx;
    const struct json *list;
    for (int64_t up_ns = sim.now_ns;; task_sleep(500 * MS)) {
        if (m->busy)
            busy_until_ns[m->id] = sim.now_ns + LAG_S * SECOND;
        wrong_clock |= world_realtime_ns(m->id) != world_realtime_ns(WORKSTATION);
        if (world_powered(m->id)) {
            up_ns = sim.now_ns;
            down_revision[m->id] = 0;
        } else if (!down_revision[m->id] && sim.now_ns - up_ns > NOTICE_S * SECOND &&
                   !owner_get(MACHINE_API "/upgrades", &list) && !world_powered(m->id)) {
            down_revision[m->id] = revision_of(list);
        }
    }
}

void maintenance_observe(void)
{
    static struct observer observers[] = {
        {.path = MACHINE_API "/upgrades", .steps_of = steps_of_upgrade, .check = check_upgrade},
        {.path = MACHINE_API "/nodemachines", .steps_of = steps_of_machine, .check = check_machine},
    };
    for (size_t i = 0; i < COUNT(observers); i++)
        task_start(follow, &observers[i]);
    EACH_MACHINE (m)
        task_start(note_faults, m);
}
