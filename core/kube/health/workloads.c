/* See workloads.h. */
#include "kube/health/workloads.h"

#include "lib/codec/condition.h"
#include "lib/codec/time.h"

enum {
    SHORT_RUN_MS = 60 * 1000, /* for each restart so far */
    RUN_MARGIN_MS = 10 * 1000,
    RUNNING_S = 5, /* with the 5 s that restarted processes must have run, an eviction interval */
    RESTARTED_S = 20, /* a container without probes is Ready until it crashes */
    MOVED_S = 2,      /* a workload's status follows its pods */
};

bool health_pod_is_active(const struct json *pod)
{
    const struct str phase = json_path_str(pod, "status.phase");
    return !str_is(phase, "Succeeded") && !str_is(phase, "Failed") &&
           !json_path_str(pod, "metadata.deletionTimestamp").n;
}

bool health_pod_is_ready(const struct json *pod)
{
    return health_pod_is_active(pod) && condition_is_true(pod, "Ready");
}

bool health_pod_was_evicted(const struct json *pod)
{
    const struct str reason = json_path_str(pod, "status.reason");
    return str_is(json_path_str(pod, "status.phase"), "Failed") && reason.n &&
           !str_is(reason, "Terminated") && !str_is(reason, "NodeShutdown") &&
           !str_is(reason, "DeadlineExceeded");
}

bool health_workload_replicas(const char *kind, const struct json *object,
                              struct health_replicas *ret_replicas)
{
    const bool daemon = cstr_eq(kind, "DaemonSet");
    if (!daemon && !cstr_eq(kind, "Deployment") && !cstr_eq(kind, "ReplicaSet") &&
        !cstr_eq(kind, "ReplicationController") && !cstr_eq(kind, "StatefulSet"))
        return false;
    ret_replicas->desired = daemon ? json_path_i64(object, "status.desiredNumberScheduled", 0)
                                   : json_path_i64(object, "spec.replicas", 1);
    ret_replicas->ready =
        json_path_i64(object, daemon ? "status.numberReady" : "status.readyReplicas", 0);
    return true;
}

static int64_t time_at(const struct json *status, const char *path)
{
    return time_text_ms(json_path_str(status, path), 0);
}

static bool is_crashing(const struct json *status, int64_t now_ms)
{
    const int64_t started_ms = time_at(status, "state.running.startedAt");
    const int64_t previous_start_ms = time_at(status, "lastState.terminated.startedAt");
    const int64_t previous_ms =
        time_at(status, "lastState.terminated.finishedAt") - previous_start_ms;
    return started_ms && previous_start_ms &&
           previous_ms / SHORT_RUN_MS < json_path_i64(status, "restartCount", 0) &&
           now_ms - started_ms < previous_ms + RUN_MARGIN_MS;
}

static void add_run(struct health_workload *w, const struct json *object, const char *path)
{
    w->runs += (uint32_t)str_hash_stable(json_path_str(object, path));
}

static void add_statuses(struct health_workload *w, const struct json *list, int64_t now_ms)
{
    for (const struct json *status = json_first(list); status; status = status->next) {
        w->crashing |= is_crashing(status, now_ms);
        add_run(w, status, "containerID");
    }
}

static void add_probe(struct health_workload *w, const struct json *probe)
{
    const int64_t seconds =
        json_path_i64(probe, "periodSeconds", 10) * json_path_i64(probe, "failureThreshold", 3) +
        json_path_i64(probe, "timeoutSeconds", 1);
    if (probe && seconds > w->probe_s)
        w->probe_s = seconds;
}

static void add_containers(struct health_workload *w, const struct json *list)
{
    for (const struct json *container = json_first(list); container; container = container->next) {
        add_probe(w, json_get(container, "readinessProbe"));
        add_probe(w, json_get(container, "livenessProbe"));
    }
}

void health_workload_add_pod(struct health_workload *w, const struct json *pod, int64_t now_ms)
{
    if (!health_pod_is_ready(pod)) {
        w->unready += health_pod_is_active(pod);
        w->evicted += health_pod_was_evicted(pod);
        return;
    }
    w->ready++;
    add_run(w, pod, "metadata.uid");
    add_run(w, condition_find(pod, "Ready"), "lastTransitionTime");
    add_statuses(w, json_path(pod, "status.initContainerStatuses"), now_ms);
    add_statuses(w, json_path(pod, "status.containerStatuses"), now_ms);
    add_containers(w, json_path(pod, "spec.initContainers"));
    add_containers(w, json_path(pod, "spec.containers"));
}

bool health_workload_is_healthy(const struct health_workload *w)
{
    return w->ready && !w->unready && !w->crashing && w->cluster.ready >= w->cluster.desired;
}

bool health_workload_has_recovered(const struct health_workload *before,
                                   const struct health_workload *now, bool can_return)
{
    if (now->ready >= before->ready)
        return true; /* what is missing elsewhere is not this node's doing */
    return !now->unready && (!can_return || now->cluster.ready >= before->cluster.ready ||
                             now->cluster.ready >= now->cluster.desired);
}

int64_t health_workload_observation_s(const struct health_workload *before,
                                      const struct health_workload *now)
{
    if (!now->ready)
        return MOVED_S;
    const int64_t min_s = now->runs == before->runs ? RUNNING_S : RESTARTED_S;
    return now->probe_s > min_s ? now->probe_s : min_s;
}
