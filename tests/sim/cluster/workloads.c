/* See workloads.h. */
#include "tests/sim/cluster/workloads.h"

#include "kube/volume/volume_encryption.h"
#include "lib/codec/condition.h"
#include "lib/codec/json_format.h"
#include "tests/sim/cluster/owner.h"
#include "tests/sim/cluster/replicated.h"
#include "tests/sim/cluster/volumes.h"

#define CACHE APPS_API "/statefulsets/cache"
#define MOUNT "volumeMounts: [{name: " CLAIM_TEMPLATE ", mountPath: /data}]"
#define CLAIM_WITH(metadata)                                                        \
    "volumeClaimTemplates: [{metadata: {name: " CLAIM_TEMPLATE metadata "}, spec: " \
    "{accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Mi}}}}]"
#define CLAIM CLAIM_WITH("")

enum { CACHE_REPLICAS = 3, JOB_COMPLETIONS = 3 };

struct workload {
    const char *kind, *namespace, *name;
    int replicas;
    const char *container, *pod, *spec; /* further fields */
};

static const struct workload workloads[] = {
    {"Deployment", "default", "web", WEB_REPLICAS,
     "args: [ready=3000, stop=500], readinessProbe: {exec: {command: [ready]}, periodSeconds: 4}",
     "", ""},
    {"StatefulSet", "default", "db", DB_REPLICAS, "args: [stop=4000], " MOUNT, "",
     "podManagementPolicy: Parallel, " CLAIM},
    {"StatefulSet", "default", "cache", CACHE_REPLICAS, "args: [stop=6000], " MOUNT, "",
     "persistentVolumeClaimRetentionPolicy: {whenScaled: Delete}, " CLAIM},
    {"StatefulSet", "tools", "wiki", 1, "args: [stop=3000]",
     "tolerations: [{operator: Exists, effect: NoExecute, tolerationSeconds: 1}]", ""},
};
static const struct workload shop = {
    "StatefulSet", "shop", "db", 1, "args: [stop=20000], " MOUNT, "", CLAIM};

static const struct workload orders = {
    "StatefulSet",
    "default",
    "orders",
    1,
    "args: [stop=2000], " MOUNT,
    "",
    "volumeClaimTemplates: [{metadata: {name: " CLAIM_TEMPLATE
    "}, spec: {storageClassName: " REPLICATED_CLASS
    ", accessModes: [ReadWriteOncePod], resources: {requests: {storage: 64Mi}}}}]"};

static const struct workload vault = {
    "StatefulSet",
    "default",
    "vault",
    1,
    MOUNT,
    "",
    CLAIM_WITH(", annotations: {" STORAGE_ENCRYPTED ": \"true\"}")};

static const char *path_of(const struct workload *w)
{
    return sim_text("/apis/apps/v1/namespaces/%s/%s/%s", w->namespace,
                    cstr_eq(w->kind, "Deployment") ? "deployments" : "statefulsets", w->name);
}

static const char *apply_namespace(const char *name)
{
    return owner_apply(sim_text("/api/v1/namespaces/%s", name),
                       sim_text("apiVersion: v1\nkind: Namespace\nmetadata: {name: %s}", name));
}

static const char *apply(const struct workload *w)
{
    const char *yaml =
        sim_text("apiVersion: apps/v1\nkind: %s\nmetadata: {name: %s}\n"
                 "spec: {replicas: %d, selector: {matchLabels: {app: %s}},\n"
                 "  template: {metadata: {labels: {app: %s}},\n"
                 "    spec: {containers: [{name: main, image: \"app:1\", %s}], %s}}, %s}",
                 w->kind, w->name, w->replicas, w->name, w->name, w->container, w->pod, w->spec);
    return apply_namespace(w->namespace) ?: owner_apply(path_of(w), yaml);
}

static void create(const struct workload *w)
{
    UNTIL(apply(w));
}

void workloads_create(void)
{
    const char *budget =
        sim_text("apiVersion: policy/v1\nkind: PodDisruptionBudget\nmetadata: {name: web}\n"
                 "spec: {minAvailable: %d, selector: {matchLabels: {app: web}}}",
                 WEB_MIN_AVAILABLE);
    for (size_t i = 0; i < COUNT(workloads); i++)
        create(&workloads[i]);
    UNTIL(owner_apply("/apis/policy/v1/namespaces/default/poddisruptionbudgets/web", budget));
    UNTIL(owner_apply(CORE_API "/services/web",
                      "apiVersion: v1\nkind: Service\nmetadata: {name: web}\n"
                      "spec: {selector: {app: web}, ports: [{port: 80}]}"));
    UNTIL(apply_namespace("writes"));
}

void workloads_create_orders(void)
{
    create(&orders);
}

void workloads_create_shop(void)
{
    create(&shop);
}

void workloads_start_job(void)
{
    const char *name = owner_new_name("job");
    const char *yaml = sim_text(
        "apiVersion: batch/v1\nkind: Job\nmetadata: {name: %s}\n"
        "spec: {completions: %d, backoffLimit: 50, template: {spec: {restartPolicy: Never,\n"
        "  containers: [{name: main, image: \"app:1\", args: [exit=2000]}]}}}",
        name, JOB_COMPLETIONS);
    UNTIL(owner_apply(sim_text("/apis/batch/v1/namespaces/default/jobs/%s", name), yaml));
}

const char *workloads_start_pod(void)
{
    const char *name = owner_new_name("task");
    return owner_apply(
        sim_text(CORE_API "/pods/%s", name),
        sim_text("apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\n"
                 "spec: {restartPolicy: Never, automountServiceAccountToken: false,\n"
                 "  containers: [{name: main, image: \"app:1\", args: [exit=15000, stop=15000]}]}",
                 name));
}

const char *workloads_evict(const struct json *pod)
{
    const char *path =
        sim_text("/api/v1/namespaces/%s/pods/%s/eviction", namespace_of(pod), name_of(pod));
    const char *body = json_format_arena(
        &sim.arena,
        "{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"%s\"}}",
        name_of(pod));
    const struct response r = owner_request("POST", path, body);
    return r.status == 404 ? NULL : owner_failure(path, r);
}

void workloads_replace_web_pods(void)
{
    const struct json *pods;
    UNTIL(owner_list(CORE_API "/pods?labelSelector=app%3Dweb", &pods));
    JSON_EACH (pod, pods)
        UNTIL(workloads_evict(pod));
}

static const char *is_rolled_out(const char *path)
{
    const struct json *w;
    const char *reason = owner_get(path, &w);
    const long long wanted = json_path_i64(w, "spec.replicas", 0),
                    all = json_path_i64(w, "status.replicas", 0),
                    ready = json_path_i64(w, "status.readyReplicas", 0);
    if (reason || all != wanted || ready != wanted)
        return reason
                   ?: sim_text("%s wants %lld pods, and has %lld, of which %lld are ready", path,
                               wanted, all, ready);
    if (!json_equal(json_path(w, "metadata.generation"), json_path(w, "status.observedGeneration")))
        return sim_text("the status of %s is of another generation", path);
    return NULL;
}

const char *workloads_run_vault(void)
{
    return apply(&vault) ?: is_rolled_out(path_of(&vault));
}

static const char *scale_cache(int replicas)
{
    return owner_patch(CACHE,
                       json_format_arena(&sim.arena, "{\"spec\":{\"replicas\":%d}}", replicas));
}

const char *workloads_scale_cache_up(void)
{
    return scale_cache(CACHE_REPLICAS);
}

static const char *cache_keeps_claims(void)
{
    const struct json *claims;
    const char *reason =
        owner_list(CORE_API "/persistentvolumeclaims?labelSelector=app%3Dcache", &claims);
    JSON_EACH (claim, claims)
        if (is_deleting(claim) || json_count(json_path(claim, "metadata.ownerReferences")))
            reason = sim_text("the claim %s is still to be deleted", name_of(claim));
    return reason;
}

static void allow_cache_deletion(bool allowed)
{
    for (int i = 1; i < CACHE_REPLICAS; i++)
        volumes_allow_deletion(sim_text("cache-%d", i), allowed);
}

void workloads_scale_cache(void (*meanwhile)(void))
{
    allow_cache_deletion(true);
    UNTIL(scale_cache(1));
    meanwhile();
    UNTIL(scale_cache(CACHE_REPLICAS) ?: volumes_start_empty() ?: is_rolled_out(CACHE) ?: cache_keeps_claims());
    allow_cache_deletion(false);
}

static const char *jobs_are_complete(void)
{
    const struct json *jobs;
    const char *reason = owner_list("/apis/batch/v1/jobs", &jobs);
    JSON_EACH (job, jobs) {
        const long long succeeded = json_path_i64(job, "status.succeeded", 0);
        if (!condition_is_true(job, "Complete") || succeeded != JOB_COMPLETIONS)
            reason =
                sim_text("%s has %lld of %d completions", name_of(job), succeeded, JOB_COMPLETIONS);
    }
    return reason;
}

static const char *web_has_endpoints(void)
{
    const struct json *pods, *slices = NULL;
    const char *reason = owner_list(CORE_API "/pods?labelSelector=app%3Dweb", &pods)
                             ?: owner_list("/apis/discovery.k8s.io/v1/endpointslices"
                                           "?labelSelector=kubernetes.io/service-name%3Dweb",
                                           &slices);
    int all = 0, right = 0;
    JSON_EACH (slice, slices)
        JSON_EACH (endpoint, json_get(slice, "endpoints")) {
            all++;
            JSON_EACH (pod, pods)
                right += condition_is_true(pod, "Ready") &&
                         json_path_bool(endpoint, "conditions.ready", false) &&
                         json_equal(json_first(json_get(endpoint, "addresses")),
                                    json_path(pod, "status.podIP"));
        }
    if (reason || (all == WEB_REPLICAS && right == all))
        return reason;
    return sim_text("the Service web has %d endpoints, of which %d are ready pods", all, right);
}

static const char *no_claim_is_terminating(void)
{
    const struct json *claims;
    const char *reason = owner_list("/api/v1/persistentvolumeclaims", &claims);
    JSON_EACH (claim, claims)
        if (is_deleting(claim))
            reason = sim_text("the claim %s is terminating", name_of(claim));
    return reason;
}

const char *workloads_converged(void)
{
    const char *reason = jobs_are_complete() ?: no_claim_is_terminating();
    for (size_t i = 0; i < COUNT(workloads); i++)
        reason = reason ?: is_rolled_out(path_of(&workloads[i]));
    if (!reason && owner_is_gone("/api/v1/namespaces/shop"))
        reason = is_rolled_out(path_of(&shop));
    return reason ?: web_has_endpoints();
}
