/* See fleet.h. */
#include "tests/sim/controllers/fleet.h"

#include "lib/base/assert.h"
#include "tests/sim/controllers/informers.h"
#include "tests/sim/controllers/requests.h"

#define WORKLOADS "/apis/apps/v1/namespaces/fleet/"
#define BUDGET    "/apis/policy/v1/namespaces/fleet/poddisruptionbudgets"
#define SLICE     "/apis/discovery.k8s.io/v1/namespaces/fleet/endpointslices/"
#define POD_SPEC  "spec: {containers: [{name: main, image: 'app:1', args: [stop=1500]}]}"

enum { CHANGES = 20, MAX_SCRAMBLES = 32 };

static void create(const char *resource, const char *name, const char *spec, const char *container)
{
    request_create(sim_text(WORKLOADS "%s", resource),
                   sim_text("metadata: {name: %s}\nspec: {selector: {matchLabels: {app: %s}},\n"
                            "  template: {metadata: {labels: {app: %s}}, spec: {containers: [\n"
                            "    {name: main, image: 'app:1', args: [stop=1500], %s}]}}, %s}",
                            name, name, name, container, spec));
}

void fleet_create(void)
{
    request_create("/api/v1/namespaces", "metadata: {name: fleet}");
    create("deployments", "site", sim_text("replicas: %d, revisionHistoryLimit: 1", SITE_REPLICAS),
           "");
    create("daemonsets", "agent", "", "");
    create("statefulsets", "db",
           "replicas: 2, volumeClaimTemplates: [{metadata: {name: data},\n"
           "  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Mi}}}}]",
           "volumeMounts: [{name: data, mountPath: /data}]");
    create("statefulsets", "quorum",
           sim_text("replicas: %d, podManagementPolicy: Parallel", QUORUM_REPLICAS), "");
    request_create(BUDGET, sim_text("metadata: {name: quorum}\nspec: {minAvailable: %d,\n"
                                    "  selector: {matchLabels: {app: quorum}}}",
                                    QUORUM_REPLICAS - 1));
    request_create(FLEET_API "services",
                   "{metadata: {name: site}, spec: {selector: {app: site}, ports: [{port: 80}]}}");
}

static void evict_quorum(void)
{
    for (int i = 0; i < QUORUM_REPLICAS; i++, task_sleep(50 * MS))
        request(
            "POST", sim_text(FLEET_API "pods/quorum-%d/eviction", i),
            sim_text("{apiVersion: policy/v1, kind: Eviction, metadata: {name: quorum-%d}}", i));
}

void fleet_operate(int64_t duration_ns)
{
    static const char *const rolled[] = {WORKLOADS "deployments/site", WORKLOADS "daemonsets/agent",
                                         WORKLOADS "statefulsets/db"};
    for (const int64_t end_ns = sim.now_ns + duration_ns; sim.now_ns < end_ns;) {
        if (sim_chance(4))
            evict_quorum();
        else if (sim_chance(3))
            request("PATCH", WORKLOADS "statefulsets/db",
                    sim_text("spec: {replicas: %d}", (int)sim_below(4)));
        else
            request("PATCH", DRAW(rolled),
                    sim_text("spec: {template: {metadata: {annotations: {version: %s}}}}",
                             owner_new_name("v")));
        task_sleep((int64_t)sim_below((uint64_t)(2 * duration_ns / CHANGES)));
    }
}

/* In a path, * is the name of any object of that kind. In a body, # is a digit. */
static const struct scramble {
    const char *method, *path, *body;
} scrambles[] = {
    {"DELETE", FLEET_API "pods/*", ""},
    {"PATCH", FLEET_API "pods/*", "metadata: {ownerReferences: null}"},
    {"PATCH", FLEET_API "pods/*/status", "status: {conditions: [{type: Ready, status: 'False'}]}"},
    {"POST", FLEET_API "pods", "metadata: {name: db-1#, labels: {app: db}}\n" POD_SPEC},
    {"POST", FLEET_API "pods", "metadata: {name: agent#, labels: {app: agent}}\n" POD_SPEC},
    {"POST", FLEET_API "pods",
     "metadata: {name: lost#, labels: {app: site}, ownerReferences: [\n"
     "  {apiVersion: apps/v1, kind: ReplicaSet, name: gone, uid: '#', controller: "
     "true}]}\n" POD_SPEC},
    {"POST", WORKLOADS "replicasets",
     "metadata: {name: stray#, labels: {app: site}}\n"
     "spec: {replicas: #, selector: {matchLabels: {stray: '#'}},\n"
     "  template: {metadata: {labels: {app: site, stray: '#'}}, " POD_SPEC "}}"},
    {"DELETE", WORKLOADS "replicasets/*", ""},
    {"DELETE", WORKLOADS "replicasets/*", "propagationPolicy: Foreground"},
    {"PATCH", WORKLOADS "replicasets/*", "spec: {replicas: #}"},
    {"PATCH", WORKLOADS "replicasets/*", "metadata: {ownerReferences: null}"},
    {"PATCH", WORKLOADS "replicasets/*/status",
     "status: {replicas: 9, readyReplicas: 9, availableReplicas: #}"},
    {"DELETE", WORKLOADS "controllerrevisions", ""},
    {"PATCH", WORKLOADS "statefulsets/db/status", "status: {replicas: 9, currentRevision: none}"},
    {"PATCH", WORKLOADS "daemonsets/agent/status", "status: {numberReady: #}"},
    {"PATCH", BUDGET "/quorum/status", "status: {disruptionsAllowed: #}"},
    {"DELETE", SLICE "*", ""},
    {"PATCH", SLICE "*", "endpoints: [{addresses: [10.1.1.1#], conditions: {ready: true}}]"},
    {"PATCH", FLEET_API "endpoints/site", "subsets: null"},
    {"PATCH", FLEET_API "services/site", "spec: {selector: {app: agent}}"},
};

static const char *draw_name(const char *path)
{
    const enum kind kind = strstr(path, "/pods")          ? PODS
                           : strstr(path, "/replicasets") ? REPLICA_SETS
                                                          : SLICES;
    const char *name = "none";
    uint64_t seen = 0;
    JSON_EACH (object, informer_items(kind))
        if (cstr_eq(namespace_of(object), "fleet") && sim_chance(++seen))
            name = name_of(object);
    return name;
}

static const char *replace_all(const char *text, char mark, const char *with)
{
    for (const char *at; (at = strchr(text, mark));)
        text = sim_text("%.*s%s%s", (int)(at - text), text, with, at + 1);
    return text;
}

static void scramble(void *ctx)
{
    const struct scramble *s = &DRAW(scrambles);
    const char *digit = sim_text("%d", (int)sim_below(4));
    (void)ctx;
    const struct response r = request(s->method, replace_all(s->path, '*', draw_name(s->path)),
                                      replace_all(s->body, '#', digit));
    if (r.status == 400 || r.status == 422)
        sim_fail("%s %s is invalid: %s", s->method, s->path, r.message);
}

void fleet_scramble(int requests)
{
    struct task *tasks[MAX_SCRAMBLES];
    ASSERT(requests <= MAX_SCRAMBLES);
    for (int i = 0; i < requests; i++)
        tasks[i] = task_start(scramble, NULL);
    for (int i = 0; i < requests; i++)
        task_join(tasks[i]);
}
