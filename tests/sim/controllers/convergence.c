/* See convergence.h. Each check returns NULL, or what is still wrong with an object. */
#include "tests/sim/controllers/convergence.h"

#include <stdlib.h>

#include "lib/codec/condition.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/cluster/volumes.h"
#include "tests/sim/controllers/fleet.h"
#include "tests/sim/controllers/informers.h"
#include "tests/sim/controllers/invariants.h"
#include "tests/sim/controllers/requests.h"
#include "tests/sim/controllers/users.h"

static bool has(const struct json *object, const char *path, const char *value)
{
    return cstr_eq(json_path_cstr(object, path), value);
}

static long long number(const struct json *object, const char *path)
{
    return json_path_i64(object, path, 0);
}

static bool owns(const struct json *owner, const struct json *object)
{
    return has(json_first(json_path(object, "metadata.ownerReferences")), "uid",
               json_path_cstr(owner, "metadata.uid"));
}

static const char *has_its_owner(const struct json *object)
{
    for (enum kind kind = 0; kind < KINDS; kind++)
        JSON_EACH (owner, informer_items(kind))
            if (owns(owner, object))
                return NULL;
    return json_count(json_path(object, "metadata.ownerReferences")) ? "it outlives its owner"
                                                                     : NULL;
}

/* ---- workloads ---- */

static bool is_current(const struct json *pod, const struct json *workload)
{
    return condition_is_true(pod, "Ready") && !is_deleting(pod) &&
           has(pod, "metadata.annotations.version",
               json_path_cstr(workload, "spec.template.metadata.annotations.version"));
}

static const char *compare_counts(long long wanted, int pods, int current, long long reported)
{
    if (pods == wanted && current == wanted && reported == wanted)
        return NULL;
    return sim_text("it wants %lld pods, has %d, of which %d are current, and reports %lld", wanted,
                    pods, current, reported);
}

static const char *check_deployment(const struct json *d)
{
    const long long wanted = number(d, "spec.replicas");
    int pods = 0, current = 0;
    JSON_EACH (set, informer_items(REPLICA_SETS))
        JSON_EACH (pod, owns(d, set) ? informer_items(PODS) : NULL) {
            pods += owns(set, pod) && !has(pod, "status.phase", "Failed"); /* evicted ones stay */
            current += owns(set, pod) && is_current(pod, d);
        }
    return compare_counts(wanted, pods, current, number(d, "status.availableReplicas"))
               ?: compare_counts(wanted, pods, current, number(d, "status.updatedReplicas"));
}

static int count_pods(const struct json *set)
{
    int count = 0;
    JSON_EACH (pod, informer_items(PODS))
        count += has(pod, "metadata.labels.app", name_of(set));
    return count;
}

static bool has_current_pod(const struct json *set, const char *path, const char *value)
{
    JSON_EACH (pod, informer_items(PODS))
        if (owns(set, pod) && is_current(pod, set) && has(pod, path, value))
            return true;
    return false;
}

static const char *check_stateful_set(const struct json *set)
{
    const long long wanted = number(set, "spec.replicas");
    int current = 0;
    for (int i = 0; i < wanted; i++)
        current += has_current_pod(set, "metadata.name", sim_text("%s-%d", name_of(set), i));
    if (!has(set, "status.currentRevision", json_path_cstr(set, "status.updateRevision")))
        return "it reports an unfinished update";
    return compare_counts(wanted, count_pods(set), current, number(set, "status.replicas"));
}

static const char *check_daemon_set(const struct json *set)
{
    int current = 0;
    EACH_NODE (m)
        current += has_current_pod(set, "spec.nodeName", m->name);
    return compare_counts(machines_count(false), count_pods(set), current,
                          number(set, "status.numberReady"));
}

/* The pods of a lost node are deleted, also those that have succeeded. */
static const char *check_job(const struct json *job)
{
    int succeeded = 0, failed = 0, finalizers = 0;
    JSON_EACH (pod, informer_items(PODS))
        if (owns(job, pod)) {
            succeeded += has(pod, "status.phase", "Succeeded");
            failed += has(pod, "status.phase", "Failed");
            finalizers += (int)json_count(json_path(pod, "metadata.finalizers"));
        }
    if (condition_is_true(job, "Complete") && number(job, "status.succeeded") == JOB_COMPLETIONS &&
        (succeeded == JOB_COMPLETIONS ||
         (succeeded < JOB_COMPLETIONS && invariants_node_was_lost())) &&
        failed <= number(job, "status.failed") && !finalizers)
        return NULL;
    return sim_text(
        "it counts %lld succeeded and %lld failed pods, has %d and %d, and %d finalizers",
        number(job, "status.succeeded"), number(job, "status.failed"), succeeded, failed,
        finalizers);
}

static const char *check_budget(const struct json *budget)
{
    const bool exact = number(budget, "status.currentHealthy") == QUORUM_REPLICAS &&
                       number(budget, "status.disruptionsAllowed") == 1;
    return exact ? NULL : "it does not allow exactly one disruption";
}

/* ---- services ---- */

/* ip NULL: with any address. */
static int count_ready_endpoints(const struct json *service, const char *ip)
{
    int count = 0;
    JSON_EACH (slice, informer_items(SLICES)) {
        const struct json *label =
            json_get(json_path(slice, "metadata.labels"), "kubernetes.io/service-name");
        JSON_EACH (e, json_get(slice, "endpoints"))
            count += cstr_eq(json_cstr(label), name_of(service)) &&
                     json_path_bool(e, "conditions.ready", false) &&
                     (!ip || cstr_eq(json_cstr(json_first(json_get(e, "addresses"))), ip));
    }
    return count;
}

static const char *check_service(const struct json *service)
{
    const char *app = json_path_cstr(service, "spec.selector.app");
    int pods = 0, addresses = -1;
    if (!app[0])
        return NULL;
    JSON_EACH (pod, informer_items(PODS)) {
        if (!has(pod, "metadata.labels.app", app) || !condition_is_true(pod, "Ready"))
            continue;
        pods++;
        if (!count_ready_endpoints(service, json_path_cstr(pod, "status.podIP")))
            return sim_text("no EndpointSlice has the pod %s", name_of(pod));
    }
    JSON_EACH (e, informer_items(ENDPOINTS))
        if (cstr_eq(name_of(e), name_of(service)))
            addresses = (int)json_count(json_get(json_first(json_get(e, "subsets")), "addresses"));
    if (pods == addresses && pods == count_ready_endpoints(service, NULL))
        return NULL;
    return sim_text("it has %d ready pods; its Endpoints have %d, and its EndpointSlices %d", pods,
                    addresses, count_ready_endpoints(service, NULL));
}

/* ---- quotas and volumes ---- */

static const char *check_quota(const struct json *quota)
{
    const struct json *pods = json_path(quota, "status.used.count/pods");
    const char *used = json_cstr(pods ?: json_path(quota, "status.used.configmaps"));
    int count = 0;
    JSON_EACH (object, informer_items(pods ? PODS : CONFIG_MAPS))
        count += cstr_eq(namespace_of(object), namespace_of(quota));
    return used[0] && atoi(used) == count ? NULL : sim_text("it counts '%s' of %d", used, count);
}

static bool are_bound(const struct json *claim, const struct json *volume)
{
    return has(claim, "status.phase", "Bound") && has(volume, "status.phase", "Bound") &&
           has(claim, "spec.volumeName", name_of(volume)) &&
           has(volume, "spec.claimRef.uid", json_path_cstr(claim, "metadata.uid"));
}

static const char *check_claim(const struct json *claim)
{
    const bool waits =
        has(claim, "status.phase", "Pending") && has(claim, "spec.storageClassName", "");
    JSON_EACH (volume, informer_items(VOLUMES)) {
        if (are_bound(claim, volume))
            return NULL;
        if (waits && has(volume, "status.phase", "Available"))
            return sim_text("it waits although the volume %s is available", name_of(volume));
    }
    return has(claim, "status.phase", "Bound") ? "its volume is not bound to it" : NULL;
}

static const char *check_volume(const struct json *volume)
{
    JSON_EACH (claim, informer_items(CLAIMS))
        if (are_bound(claim, volume))
            return NULL;
    return has(volume, "status.phase", "Bound") ? "no claim is bound to it" : NULL;
}

static const char *objects_converged(void)
{
    static const char *(*const checks[KINDS])(const struct json *object) = {
        [DEPLOYMENTS] = check_deployment,
        [REPLICA_SETS] = has_its_owner,
        [STATEFUL_SETS] = check_stateful_set,
        [DAEMON_SETS] = check_daemon_set,
        [JOBS] = check_job,
        [PODS] = has_its_owner,
        [BUDGETS] = check_budget,
        [SERVICES] = check_service,
        [SLICES] = has_its_owner,
        [QUOTAS] = check_quota,
        [CLAIMS] = check_claim,
        [VOLUMES] = check_volume,
    };
    const char *reason;
    for (enum kind kind = 0; kind < KINDS; kind++)
        JSON_EACH (object, checks[kind] ? informer_items(kind) : NULL)
            if ((reason = checks[kind](object)))
                return sim_text("%s/%s: %s", namespace_of(object), name_of(object), reason);
    return NULL;
}

/* The copies cost no requests, so they come first. They count only once they are known to be
 * current. */
static const char *converged(void)
{
    const char *reason = objects_converged() ?: machines_converged();
    reason = reason ?: pods_converged() ?: volumes_converged();
    return reason ?: informers_match_members() ?: objects_converged();
}

void convergence_await(void)
{
    UNTIL(converged());
}
