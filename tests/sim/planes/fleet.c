/*
 * The namespace "fleet" and its operator. There each workload meets one kind of change, so that
 * what it promises can be held against every revision (invariants.c):
 *
 *   web     Deployment of 4, one more and one less at most   rolled
 *   db      StatefulSet, ordered, with claims                rolled and scaled
 *   agent   DaemonSet                                        rolled
 *   quorum  StatefulSet of 3 under a budget of 2             evicted
 */
#include "planes.h"

#include <stdio.h>

#define CORE      "/api/v1/namespaces/fleet/"
#define WORKLOADS "/apis/apps/v1/namespaces/fleet/"
#define BUDGETS   "/apis/policy/v1/namespaces/fleet/poddisruptionbudgets"
#define SLICES    "/apis/discovery.k8s.io/v1/namespaces/fleet/endpointslices"

/* Bodies have ' for ", and paths and bodies # for a number. */
#define POD_SPEC \
    "'spec':{'terminationGracePeriodSeconds':1,'containers':[{'name':'main','image':'app'}]}"
#define PODS_OF(app)                                                                             \
    "'selector':{'matchLabels':{'app':'" app "'}},'template':{'metadata':{'labels':{'app':'" app \
    "'}}," POD_SPEC "}"
#define ROLL "{'spec':{'template':{'metadata':{'annotations':{'version':'#'}}}}}"

enum { BODY = 1024 };

struct act {
    const char *method, *path, *body;
};

static const struct act founding[] = {
    {"POST", "/api/v1/namespaces", "{'metadata':{'name':'fleet'}}"},
    {"POST", WORKLOADS "deployments",
     "{'metadata':{'name':'web'},'spec':{'replicas':4,'revisionHistoryLimit':1," PODS_OF(
         "web") "}}"},
    {"POST", WORKLOADS "statefulsets",
     "{'metadata':{'name':'db'},'spec':{'replicas':2,'volumeClaimTemplates':[{'metadata':{'name':'"
     "data'},"
     "'spec':{'accessModes':['ReadWriteOnce'],'resources':{'requests':{'storage':'1Gi'}}}}]"
     "," PODS_OF("db") "}}"},
    {"POST", WORKLOADS "daemonsets", "{'metadata':{'name':'agent'},'spec':{" PODS_OF("agent") "}}"},
    {"POST", BUDGETS,
     "{'metadata':{'name':'quorum'},'spec':{'minAvailable':2,'selector':{'matchLabels':{'app':'"
     "quorum'}}}}"},
    {"POST", WORKLOADS "statefulsets",
     "{'metadata':{'name':'quorum'},'spec':{'replicas':3,'podManagementPolicy':'Parallel'," PODS_OF(
         "quorum") "}}"},
    {"POST", CORE "services",
     "{'metadata':{'name':'web'},'spec':{'selector':{'app':'web'},'ports':[{'port':80}]}}"},
};

static const struct act rolls[] = {
    {"PATCH", WORKLOADS "deployments/web", ROLL},
    {"PATCH", WORKLOADS "statefulsets/db", ROLL},
    {"PATCH", WORKLOADS "daemonsets/agent", ROLL},
};
static const struct act scale = {"PATCH", WORKLOADS "statefulsets/db", "{'spec':{'replicas':#}}"};
static const struct act evict = {
    "POST", CORE "pods/quorum-#/eviction",
    "{'apiVersion':'policy/v1','kind':'Eviction','metadata':{'name':'quorum-#'}}"};

/* A path that ends in / or has // is about any object of the namespace that is of that kind. */
static const struct act mischief[] = {
    {"DELETE", CORE "pods/", ""},
    {"PATCH", CORE "pods/", "{'metadata':{'ownerReferences':null}}"},
    {"PATCH", CORE "pods//status", "{'status':{'conditions':[{'type':'Ready','status':'False'}]}}"},
    {"POST", CORE "pods", "{'metadata':{'name':'db-1#','labels':{'app':'db'}}," POD_SPEC "}"},
    {"POST", CORE "pods", "{'metadata':{'name':'agent#','labels':{'app':'agent'}}," POD_SPEC "}"},
    {"POST", CORE "pods",
     "{'metadata':{'name':'lost#','labels':{'app':'web'},'ownerReferences':[{'apiVersion':'apps/"
     "v1',"
     "'kind':'ReplicaSet','name':'gone','uid':'#','controller':true}]}," POD_SPEC "}"},
    {"POST", WORKLOADS "replicasets",
     "{'metadata':{'name':'stray#','labels':{'app':'web'}},'spec':{'replicas':#,'selector':{'"
     "matchLabels':{'stray':'#'}},"
     "'template':{'metadata':{'labels':{'app':'web','stray':'#'}}," POD_SPEC "}}}"},
    {"DELETE", WORKLOADS "replicasets/", ""},
    {"DELETE", WORKLOADS "replicasets/", "{'propagationPolicy':'Foreground'}"},
    {"PATCH", WORKLOADS "replicasets/", "{'spec':{'replicas':#}}"},
    {"PATCH", WORKLOADS "replicasets/", "{'metadata':{'ownerReferences':null}}"},
    {"PATCH", WORKLOADS "replicasets//status",
     "{'status':{'replicas':9,'readyReplicas':9,'availableReplicas':#}}"},
    {"DELETE", WORKLOADS "controllerrevisions", ""},
    {"PATCH", WORKLOADS "statefulsets/db/status",
     "{'status':{'replicas':9,'currentRevision':'none'}}"},
    {"PATCH", WORKLOADS "daemonsets/agent/status", "{'status':{'numberReady':#}}"},
    {"PATCH", BUDGETS "/quorum/status", "{'status':{'disruptionsAllowed':#}}"},
    {"DELETE", SLICES "/", ""},
    {"PATCH", SLICES "/",
     "{'endpoints':[{'addresses':['10.1.1.1#'],'conditions':{'ready':true}}]}"},
    {"PATCH", CORE "endpoints/web", "{'subsets':null}"},
    {"PATCH", CORE "services/web", "{'spec':{'selector':{'app':'agent'}}}"},
};

static void fill(char *to, size_t size, const char *from, uint64_t number, const char *name)
{
    size_t n = 0;
    for (; *from; from++) {
        if (*from == '#')
            n += (size_t)snprintf(to + n, size - n, "%llu", (unsigned long long)number);
        else
            n += (size_t)snprintf(to + n, size - n, "%c%s", *from == '\'' ? '"' : *from,
                                  *from == '/' && (from[1] == '/' || !from[1]) ? name : "");
    }
    to[n] = 0;
}

static void perform(struct session *s, const struct act *act, uint64_t number, const char *name)
{
    char path[PATH], body[BODY];
    fill(path, sizeof path, act->path, number, name);
    fill(body, sizeof body, act->body, number, "");
    trace(s->world, "operator: %s %s %.70s", act->method, path, body);
    session_call(s, act->method, path,
                 cstr_eq(act->method, "PATCH") ? "application/merge-patch+json" : NULL, body);
}

bool fleet_founded(const struct world *w)
{
    return w->fleet.step == sizeof founding / sizeof founding[0];
}

static void answered(void *ctx, const struct client_reply *r)
{
    struct world *w = ctx;
    trace(w, "operator: %d %s", r->status, r->message);
    if (!fleet_founded(w))
        w->fleet.step += r->rc == 0 || r->rc == -E_EXISTS;
}

static bool connected(struct world *w, struct session *s)
{
    static const char *const masters[] = {"system:masters", NULL};
    if (s->plane)
        return true;
    *s = (struct session){.world = w, .done = answered, .ctx = w};
    return session_open(s, NULL, "operator", masters);
}

/* A roll-out can keep only what was available when it began. */
static bool was_whole(struct fleet *f)
{
    struct arena a CLEANUP_ARENA;
    struct cache *const *seen = f->session.plane->observer.caches;
    arena_init(&a, 1 << 20);
    const struct json *web = object_json(cache_get(seen[SEEN_DEPLOYMENTS], "fleet", "web"), &a);
    const struct json *agent = object_json(cache_get(seen[SEEN_DAEMONS], "fleet", "agent"), &a);
    f->whole |= json_path_i64(web, "status.availableReplicas", 0) == 4 &&
                json_path_i64(agent, "status.numberAvailable", 0) == WORKERS;
    return f->whole;
}

void fleet_act(struct world *w)
{
    struct fleet *f = &w->fleet;
    bool hurry = !fleet_founded(w) || f->evictions;
    f->due_ns = sim.now_ns + MS * (hurry ? 50 : (int64_t)(100 + sim_below(3000)) * w->pace);
    session_check(&f->session);
    if (f->session.call || (w->quiet && fleet_founded(w)) || !connected(w, &f->session))
        return;
    if (!fleet_founded(w))
        perform(&f->session, &founding[f->step], 0, "");
    else if (f->evictions)
        perform(&f->session, &evict, --f->evictions, "");
    else if (sim_chance(3))
        f->evictions = 3;
    else if (sim_chance(4) || !was_whole(f))
        perform(&f->session, &scale, sim_below(4), "");
    else
        perform(&f->session, &rolls[sim_below(sizeof rolls / sizeof rolls[0])], ++f->version, "");
}

struct draw {
    struct world *world;
    uint64_t seen;
    const char *name;
};

static bool draw_one(void *ctx, struct object *o)
{
    struct draw *d = ctx;
    if (cstr_eq(o->namespace, "fleet") && sim_chance(++d->seen))
        d->name = o->name;
    return true;
}

void fleet_scramble(struct world *w, size_t acts)
{
    w->fleet.scrambled = true;
    for (size_t i = 0; i < acts; i++) {
        const struct act *act = &mischief[sim_below(sizeof mischief / sizeof mischief[0])];
        int kind = strstr(act->path, "/pods")          ? SEEN_PODS
                   : strstr(act->path, "/replicasets") ? SEEN_SETS
                                                       : SEEN_SLICES;
        struct session *s = &w->fleet.scramblers[i];
        struct draw d = {.world = w, .name = "none"};
        if (s->call || !connected(w, s))
            continue;
        cache_each(s->plane->observer.caches[kind], draw_one, &d);
        perform(s, act, sim_below(4), d.name);
    }
}

static void isolate(const struct plane *p, bool cut)
{
    for (int i = 0; i < p->world->plane_count; i++) {
        streams_cut(p->world->streams, p->number, i, cut);
        streams_cut(p->world->streams, i, p->number, cut);
    }
}

void fleet_depose_leader(struct world *w)
{
    static const struct act delete_agent = {
        "DELETE", CORE "pods?labelSelector=app%3Dagent&fieldSelector=spec.nodeName%3Dworker0",
        "{'gracePeriodSeconds':0}"};
    const struct plane *leader = leading(w);
    const uint64_t deletion = store_last_index(leader->store) + 1;
    const int64_t end_ns = sim.now_ns + 5 * SECOND;
    session_close(&w->fleet.session);
    if (!connected(w, &w->fleet.session))
        return;
    perform(&w->fleet.session, &delete_agent, 0, "");
    while (!w->failure[0] && sim.now_ns < end_ns && leading(w) == leader &&
           store_last_index(leader->store) <= deletion)
        run_to(w, sim.now_ns + 1);
    isolate(leader, true);
    run_to(w, sim.now_ns + 1500 * MS);
    isolate(leader, false);
}

void fleet_delete_nodes(struct world *w)
{
    static const struct act delete_nodes = {"DELETE", "/api/v1/nodes", ""};
    session_close(&w->fleet.session);
    if (!connected(w, &w->fleet.session))
        return;
    for (int i = 0; i < WORKERS; i++) {
        struct kubelet *k = &w->kubelets[i];
        session_close(&k->session);
        k->report_ns = 0;
        k->due_ns = sim.now_ns + (2 * WORKERS - 2 * k->cidr.addr.ip[2]) * SECOND;
    }
    if (w->seed % 3 == 0) { /* one is offline until its pods have been deleted by force */
        w->kubelets[sim_below(WORKERS)].due_ns += 60 * SECOND;
        map_done(&w->running, mem_free);
    }
    perform(&w->fleet.session, &delete_nodes, 0, "");
    run_to(w, sim.now_ns + SECOND);
    if (w->seed % 2 && leading(w))
        plane_down(leading(w), false);
    for (int i = 0; i < WORKERS; i++)
        run_to(w, w->kubelets[i].due_ns + 2 * SECOND);
}
