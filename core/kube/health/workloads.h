/* Whether a workload is ready, and whether it is as ready as before a change to one node. */
#ifndef HEALTH_WORKLOADS_H
#define HEALTH_WORKLOADS_H

#include "lib/codec/json.h"

/* Neither finished nor being deleted. */
bool health_pod_is_active(const struct json *pod);
/* Active and Ready. */
bool health_pod_is_ready(const struct json *pod);
/* Its node has evicted or rejected it. A shutdown does not count. */
bool health_pod_was_evicted(const struct json *pod);

/* A workload is ready if ready >= desired. */
struct health_replicas {
    int64_t desired, ready;
};

/* Of a Deployment, ReplicaSet, ReplicationController, StatefulSet or DaemonSet; false for other
 * kinds. */
bool health_workload_replicas(const char *kind, const struct json *object,
                              struct health_replicas *ret_replicas);

/* A workload as the trial of one node sees it. Start with zeros. */
struct health_workload {
    struct health_replicas cluster; /* set by the caller */
    /* Its pods on the node */
    int64_t ready, unready, evicted;
    bool crashing;   /* a container has not outlasted its previous, short run */
    uint32_t runs;   /* a hash that changes when a ready pod is replaced, restarts or flaps */
    int64_t probe_s; /* the longest time that a probe needs to report a failure */
};

void health_workload_add_pod(struct health_workload *w, const struct json *pod, int64_t now_ms);
/* Whether it runs on the node and is not broken, so that a change must keep it ready. */
bool health_workload_is_healthy(const struct health_workload *w);

/* The next two read cluster.ready, ready and runs of `before`. */
/* Whether the pods that it had on the node are ready again, there or elsewhere. If they cannot
 * return, as to a node that its owner has cordoned, only those that are on the node count. */
bool health_workload_has_recovered(const struct health_workload *before,
                                   const struct health_workload *now, bool can_return);
/* How long it must stay so, with the same `runs`, for a failure to have shown. */
int64_t health_workload_observation_s(const struct health_workload *before,
                                      const struct health_workload *now);

#endif
