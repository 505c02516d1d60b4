/* The operator of the upgrade scenario. See upgrade.h. */
#include "upgrade.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/json.h"

#define UPGRADES      MACHINE_API "upgrades"
#define APPS_API      "/apis/apps/v1/namespaces/shop0/"
#define BUDGETS       "/apis/policy/v1/namespaces/shop0/poddisruptionbudgets"
#define CORDONED      "worker2" /* by the operator, from the start */
#define SELECTOR(app) "'selector':{'matchLabels':{'app':'" app "'}}"
#define TEMPLATE(app, more)                                              \
    SELECTOR(app)                                                        \
    ",'template':{'metadata':{'labels':{'app':'" app "'}},'spec':{" more \
    "'containers':[{'name':'main','image':'app'}]}}"

enum { TICK_MS = 50, ARENA = 16 << 20, DB_REPLICAS = 3, WEB_REPLICAS = 6 };

/* The database has a local volume on each of three nodes. */
static const struct {
    const char *method, *path, *body;
} setup[] = {
    {"PATCH", "/api/v1/nodes/" CORDONED, "{'spec':{'unschedulable':true}}"},
    {"POST", BUDGETS,
     "{'metadata':{'name':'web'},'spec':{'maxUnavailable':1," SELECTOR("web") "}}"},
    {"POST", BUDGETS, "{'metadata':{'name':'db'},'spec':{'maxUnavailable':1," SELECTOR("db") "}}"},
    {"POST", APPS_API "deployments",
     "{'metadata':{'name':'web'},'spec':{'replicas':6," TEMPLATE("web", "") "}}"},
    {"POST", APPS_API "statefulsets",
     "{'metadata':{'name':'db'},'spec':{'replicas':3,'podManagementPolicy':'Parallel',"
     "'volumeClaimTemplates':[{'metadata':{'name':'data'},'spec':{'accessModes':['ReadWriteOnce'],"
     "'resources':{'requests':{'storage':'1Gi'}}}}]," TEMPLATE(
         "db", "'affinity':{'podAntiAffinity':{'requiredDuringSchedulingIgnoredDuringExecution':[{"
               "'topologyKey':'kubernetes.io/hostname','labelSelector':{'matchLabels':{'app':'db'}}"
               "}]}},") "}}"},
};
enum { SETUP_STEPS = sizeof setup / sizeof setup[0] };

static struct json *parse(struct arena *a, const struct store_value *v)
{
    struct json *tree;
    return v && json_parse(a, store_value_text(v, a), NULL, &tree, NULL) == 0 ? tree : NULL;
}

struct json *stored_object(struct store *s, struct arena *a, const char *prefix, const char *name)
{
    return parse(a, store_get(s, str_of(arena_printf(a, "%s%s", prefix, name))));
}

struct collection {
    struct arena *arena;
    struct json *list;
};

static bool collect(void *ctx, struct store_value *v)
{
    struct collection *c = ctx;
    json_append(c->arena, c->list, parse(c->arena, v));
    return true;
}

const struct json *stored_objects(struct store *s, struct arena *a, const char *prefix)
{
    struct collection c = {a, json_new(a, JSON_ARRAY)};
    struct store_snapshot *snap;
    if (store_snapshot_take(s, &snap))
        abort();
    store_snapshot_range(snap, str_of(prefix), str_of(arena_printf(a, "%s~", prefix)), collect, &c);
    store_snapshot_release(snap);
    return json_first(c.list);
}

void send_request(struct session *s, const char *method, const char *path, const char *body)
{
    char *text = strdup(body);
    if (!text)
        abort();
    for (char *p = text; (p = strchr(p, '\''));)
        *p = '"';
    session_call(s, method, path, cstr_eq(method, "PATCH") ? MERGE_PATCH : NULL, text);
    free(text);
}

static int serving(struct store *s, struct arena *a, const char *app)
{
    int count = 0;
    for (const struct json *p = stored_objects(s, a, arena_printf(a, "/core/pods/shop0/%s", app));
         p; p = p->next)
        count += pod_is_ready(p) && !json_path(p, "metadata.deletionTimestamp");
    return count;
}

static bool all_serve(struct store *s, struct arena *a)
{
    return serving(s, a, "web") == WEB_REPLICAS && serving(s, a, "db") == DB_REPLICAS;
}

static const char *second_version(const struct upgrade_world *u)
{
    return u->fate == ROLLS_BACK ? OLD_VERSION : "0.3.2";
}

static void check_state(struct upgrade_world *u, struct store *s, struct arena *a)
{
    struct world *w = u->world;
    int cordons = 0;
    if (!u->started || store_revision(s) <= u->checked_revision)
        return;
    u->checked_revision = store_revision(s);
    if (!w->fleet.node_lost &&
        (serving(s, a, "web") < WEB_REPLICAS - 1 || serving(s, a, "db") < DB_REPLICAS - 1))
        fail(w, "a PodDisruptionBudget is violated: %d web and %d db pods serve",
             serving(s, a, "web"), serving(s, a, "db"));
    for (const struct json *n = stored_objects(s, a, "/core/nodes/"); n; n = n->next) {
        bool cordoned = json_path_bool(n, "spec.unschedulable", false);
        if (!str_is(json_path_str(n, "metadata.name"), CORDONED))
            cordons += cordoned;
        else if (!cordoned)
            fail(w, "the operator's cordon is gone");
    }
    if (cordons > u->max_unavailable)
        fail(w, "%d nodes are cordoned", cordons);
    for (const struct json *o = stored_objects(s, a, MACHINE_KEYS "upgrades/"); o; o = o->next)
        for (const struct json *n = json_first(json_path(o, "status.nodes")); n; n = n->next)
            if (str_is(json_path_str(o, "status.phase"), "Paused") &&
                str_is(json_path_str(n, "phase"), "Draining"))
                fail(w, "a paused Upgrade drains %s", json_path_cstr(n, "name"));
}

static void answered(void *ctx, const struct client_reply *r)
{
    struct upgrade_world *u = ctx;
    trace(u->world, "operator: %d %s", r->status, r->message);
    if (u->step < SETUP_STEPS)
        u->step += r->rc == 0 || r->rc == -E_EXISTS;
}

static void create(struct upgrade_world *u, struct arena *a, const char *name, const char *version)
{
    send_request(
        &u->operator, "POST", UPGRADES,
        arena_printf(a, "{'metadata':{'name':'%s'},'spec':{'version':'%s','maxUnavailable':%d}}",
                     name, version, u->max_unavailable));
}

/* The simulated planes write no backups. */
static bool finish_backup(struct upgrade_world *u, struct store *s, struct arena *a)
{
    for (const struct json *b = stored_objects(s, a, MACHINE_KEYS "backups/"); b; b = b->next)
        if (!json_path(b, "status.phase") && sim_chance(20)) {
            send_request(&u->operator, "PATCH",
                         arena_printf(a, MACHINE_API "backups/%s/status",
                                      json_path_cstr(b, "metadata.name")),
                         "{'status':{'phase':'Ready'}}");
            return true;
        }
    return false;
}

/* Pauses and resumes it, and allows the loss of quorum when it asks for that. */
static void tend(struct upgrade_world *u, struct arena *a, const struct json *upgrade)
{
    struct world *w = u->world;
    const char *path = arena_printf(a, UPGRADES "/%s", json_path_cstr(upgrade, "metadata.name"));
    bool paused = json_path_bool(upgrade, "spec.paused", false);
    bool allowed = json_path_bool(upgrade, "spec.allowQuorumLoss", false);
    if (w->plane_count == 2 && !allowed && json_path(upgrade, "status.startTime") &&
        !cstr_eq(json_path_cstr(upgrade, "spec.version"), OLD_VERSION))
        fail(w, "an Upgrade of two control planes has started without allowQuorumLoss");
    if (!allowed && strstr(json_path_cstr(upgrade, "status.message"), "allowQuorumLoss") &&
        (w->plane_count == 2 || w->wiped)) {
        send_request(&u->operator, "PATCH", path, "{'spec':{'allowQuorumLoss':true}}");
    } else if (u->pause_ns <= sim.now_ns) {
        u->pause_ns = sim.now_ns + (int64_t)sim_below((paused ? 40 : 6) * SECOND);
        send_request(&u->operator, "PATCH", path,
                     paused ? "{'spec':{'paused':false}}" : "{'spec':{'paused':true}}");
    }
}

static void operate(struct upgrade_world *u, struct store *s, struct arena *a)
{
    const struct json *first = stored_object(s, a, MACHINE_KEYS "upgrades/", "first");
    const struct json *second = stored_object(s, a, MACHINE_KEYS "upgrades/", "second");
    bool first_ended = first ? json_path(first, "status.completionTime") != NULL : u->deleted;
    if (u->step < SETUP_STEPS) {
        send_request(&u->operator, setup[u->step].method, setup[u->step].path, setup[u->step].body);
    } else if (!u->started) {
        u->started = all_serve(s, a);
    } else if (!first && !u->deleted) {
        create(u, a, "first", FIRST_VERSION);
    } else if (!second && json_path(first, "status.startTime")) {
        create(u, a, "second", second_version(u));
    } else if (first && second && u->fate == IS_DELETED && u->reboots && sim_chance(200)) {
        u->deleted = true;
        send_request(&u->operator, "DELETE", UPGRADES "/first", "");
    } else if (!finish_backup(u, s, a) && (!first_ended || second)) {
        tend(u, a, first_ended ? second : first);
    }
}

/* The control process of one follower is down for a minute. */
static void play_outage(struct upgrade_world *u)
{
    struct world *w = u->world;
    struct plane *p = &w->planes[sim_below((uint64_t)w->plane_count)];
    if (!u->outage_ns && u->outage_end_ns && u->started && p != leading(w)) {
        u->outage = p;
        u->outage_ns = sim.now_ns;
        u->outage_end_ns = sim.now_ns + 60 * SECOND;
    }
    if (u->outage && u->outage_end_ns <= sim.now_ns)
        u->outage = NULL;
    if (u->outage) {
        plane_down(u->outage, false);
        u->outage->up_at_ns = u->outage_end_ns;
    }
}

void upgrade_act(struct world *w)
{
    static const char *const masters[] = {"system:masters", NULL};
    struct upgrade_world *u = w->upgrade;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ARENA);
    w->upgrade_due_ns = sim.now_ns + TICK_MS * MS;
    for (int i = 0; i < u->machine_count; i++)
        machine_act(u, &u->machines[i]);
    play_outage(u);
    configuration_act(u, &a);
    resets_act(u, &a);
    struct plane *leader = leading(w);
    if (!leader)
        return;
    check_state(u, leader->store, &a);
    session_check(&u->operator);
    if (!u->operator.call &&(u->operator.plane ||
                             session_open(&u->operator, NULL, "operator", masters)))
        operate(u, leader->store, &a);
}

bool upgrade_started(const struct world *w)
{
    return w->upgrade->started;
}

const char *upgrade_check_end(struct world *w)
{
    static const char *const outcomes[] = {
        [SUCCEEDS] = "Upgraded", [IS_REFUSED] = "Refused", [ROLLS_BACK] = "RolledBack"};
    static char why[400];
    struct upgrade_world *u = w->upgrade;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ARENA);
    if (!formed(w))
        return "the planes are not all there";
    struct store *s = leading(w)->store;
    const struct json *first = stored_object(s, &a, MACHINE_KEYS "upgrades/", "first");
    const struct json *second = stored_object(s, &a, MACHINE_KEYS "upgrades/", "second");
    const char *reason =
        json_path_cstr(json_first(json_path(first, "status.conditions")), "reason");
    snprintf(why, sizeof why, "first: %s; second: %s", json_path_cstr(first, "status.message"),
             json_path_cstr(second, "status.message"));
    if (!str_is(json_path_str(second, "status.phase"), "Succeeded") ||
        (u->fate != IS_DELETED && !cstr_eq(reason, outcomes[u->fate])))
        return why;
    for (const struct machine *m = u->machines; m < u->machines + u->machine_count; m++) {
        const char *name = m->kubelet.name;
        if (!cstr_eq(m->version, second_version(u)))
            return "a machine runs another release";
        if (json_path_bool(stored_object(s, &a, "/core/nodes/", name), "spec.unschedulable",
                           false) != cstr_eq(name, CORDONED))
            return "a node is left cordoned";
        if (json_path(stored_object(s, &a, MACHINE_KEYS "nodemachines/", name), "spec.release"))
            return "a request is left on a NodeMachine";
    }
    if (!u->resets.count)
        return "no reset has been accepted";
    if (json_path(
            stored_object(s, &a, "/coordination.k8s.io/leases/kube-system/", "keelson-maintenance"),
            "spec.holderIdentity"))
        return "the maintenance lock is still held";
    return all_serve(s, &a) ? configuration_check_end(u) : "the pods have not all come back";
}

void upgrade_begin(struct world *w, bool calm)
{
    struct upgrade_world *u = w->upgrade = calloc(1, sizeof *u);
    *u = (struct upgrade_world){.world = w,
                                .machine_count = w->plane_count + WORKERS,
                                .max_unavailable = 1 + (int)sim_below(2),
                                .fate = (enum fate)sim_below(FATES),
                                .calm = calm,
                                .outage_end_ns = calm && w->plane_count > 2 && sim_chance(2),
                                .operator= {.world = w, .done = answered, .ctx = u} };
    u->victim = &u->machines[sim_below((uint64_t)u->machine_count)];
    for (int i = 0; i < u->machine_count; i++) {
        struct machine *m = &u->machines[i];
        bool worker = i >= w->plane_count;
        *m = (struct machine){.kubelet = {.world = w, .session.world = w},
                              .agent.world = w,
                              .plane = worker ? NULL : &w->planes[i],
                              .version = OLD_VERSION};
        snprintf(m->kubelet.name, sizeof m->kubelet.name, "%s%d", worker ? "worker" : "plane",
                 worker ? i - w->plane_count : i);
    }
}

/* After the planes, which end the sessions. */
void upgrade_done(struct world *w)
{
    for (int i = 0; w->upgrade && i < w->upgrade->machine_count; i++)
        kubelet_done(&w->upgrade->machines[i].kubelet);
    free(w->upgrade);
}
